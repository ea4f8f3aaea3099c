//! Aim: every function of the C libraries is called by a test. (The crash test calls all of them, but does not look at what they do.)
//!
//! For C programs the compiler decides: a function counts if the object file refers to it, directly or through a macro. In models
//! and unit tests in Rust, its name has to stand before a parenthesis, outside of comments and strings.

use daos_export::build::{TABLE, without_comments_and_strings};
use object::{Object, ObjectSymbol};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

const LIBRARIES: [&str; 6] = ["libdaos", "libdaos_common", "libgurt", "libdfs", "libduns", "libds3"];

fn tree() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn files(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display())) {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            files(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "c" || extension == "rs") {
            found.push(path);
        }
    }
}

/// The undefined symbols of a C file, once it is compiled.
fn called_by_c(source: &Path) -> BTreeSet<String> {
    let compiled = tempfile::NamedTempFile::new().expect("a temporary file");
    let mut cc = Command::new("cc");
    cc.args(["-c", "-w", "-D_GNU_SOURCE", "-I"]).arg(tree().join("include")).arg(source).arg("-o").arg(compiled.path());
    assert!(cc.status().expect("cc runs").success(), "{} does not compile", source.display());
    let bytes = std::fs::read(compiled.path()).expect("the object file");
    let file = object::File::parse(&*bytes).expect("an object file");
    let undefined = file.symbols().filter(ObjectSymbol::is_undefined);
    undefined.filter_map(|symbol| symbol.name().ok().map(str::to_owned)).collect()
}

/// The names that Rust code calls.
fn called_by_rust(source: &str) -> BTreeSet<String> {
    let is_in_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let code = without_comments_and_strings(source);
    let called = |(at, _): (usize, &str)| {
        let before = code[..at].trim_end_matches(is_in_name);
        (!before.ends_with("fn ")).then(|| code[before.len()..at].to_owned())
    };
    code.match_indices('(').filter_map(called).filter(|name| !name.is_empty()).collect()
}

/// What the tests in a file call: a C program, a model, or what follows the mark of unit tests.
fn called_by(path: &Path) -> BTreeSet<String> {
    if path.extension().is_some_and(|extension| extension == "c") {
        return called_by_c(path);
    }
    let text = std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let is_model = path.components().any(|part| part.as_os_str() == "models");
    let tests = if is_model { Some(0) } else { text.find("#[cfg(test)]") };
    tests.map(|at| called_by_rust(&text[at..])).unwrap_or_default()
}

#[test]
fn every_function_is_called_by_a_test() {
    let mut sources = Vec::new();
    for folder in ["compat-tests/c", "compat-tests/abi", "compat-tests/src/models", "libdaos", "demo"] {
        files(&tree().join(folder), &mut sources);
    }
    // A library's own C sources are no tests.
    sources.retain(|path| !path.ends_with("gurt/src/variadic.c"));
    let called: BTreeSet<String> = sources.iter().flat_map(|path| called_by(path)).collect();
    let mut without = Vec::new();
    let mut checked = 0;
    for line in TABLE.lines().skip(1) {
        let column: Vec<&str> = line.split('\t').collect();
        let (library, symbol, kind) = (column[1], column[2], column[4]);
        if kind != "function" || !LIBRARIES.contains(&library) {
            continue;
        }
        checked += 1;
        if !called.contains(symbol) {
            without.push(symbol);
        }
    }
    assert!(checked > 500, "only {checked} functions found");
    assert!(without.is_empty(), "{} functions that no test calls: {}", without.len(), without.join(" "));
}

/// Aim: a name in a comment, a string or a declaration is no call, in either language.
#[test]
fn only_calls_count() {
    let rust = "// in_comment()\nfn declared() { let _ = (\"in_string()\", mentioned); sys::called(1); }";
    assert_eq!(called_by_rust(rust), BTreeSet::from(["called".to_owned()]));
    let c =
        "int called(void), declared(void);\n/* in_comment() */ int main(void) { return *\"in_string()\" + called(); }";
    let source = tempfile::Builder::new().suffix(".c").tempfile().expect("a temporary file");
    std::fs::write(&source, c).expect("written");
    let mut found = called_by_c(source.path());
    found.retain(|name| !name.starts_with('_'));
    assert_eq!(found, BTreeSet::from(["called".to_owned()]));
}
