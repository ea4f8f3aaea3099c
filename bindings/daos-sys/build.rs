//! Makes the bindings from the public headers, and has programs linked with the C libraries. In the project's tree, which a git or path
//! dependency sees too, that is done by import libraries; a packaged crate takes the installed libraries, which pkg-config finds.
//!
//! An import library has the soname and the symbols of the real library and nothing behind them: a program can be
//! linked with `-ldaos` before, and without, building the real one. Calling into it traps.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{env, fs};

/// A library of the C ABI.
struct Library {
    /// Its name in the symbol table, and that of its file without `.so`.
    name: &'static str,
    soname: &'static str,
}

const LIBRARIES: [Library; 5] = [
    Library { name: "libduns", soname: "libduns.so" },
    Library { name: "libdfs", soname: "libdfs.so" },
    Library { name: "libdaos", soname: "libdaos.so.2" },
    Library { name: "libdaos_common", soname: "libdaos_common.so" },
    Library { name: "libgurt", soname: "libgurt.so.4" },
];

fn main() {
    let here = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it"));
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it"));
    let include = here.join("../../include");
    let table = here.join("../../compat-tests/abi/functions.tsv");
    println!("cargo:rerun-if-changed=wrapper.h");
    println!("cargo:rerun-if-changed=extensions.h");
    if !table.exists() {
        return make_bindings(&here, &link_installed(), &out);
    }
    println!("cargo:rerun-if-changed={}", include.display());
    println!("cargo:rerun-if-changed={}", table.display());

    make_bindings(&here, &include, &out);
    let import_dir = out.join("import");
    fs::create_dir_all(&import_dir).expect("can't make the folder of the import libraries");
    make_import_libraries(&table, &import_dir);
    link_imports(&out);
    println!("cargo:import_dir={}", import_dir.display());
    println!("cargo:include={}", include.display());
}

/// Links those import libraries that a program calls.
///
/// Only libraries and search paths reach the link of a dependent, and `cargo run` puts search paths into `LD_LIBRARY_PATH`. So the
/// search path holds just a linker script, and the import libraries lie below it, where the loader doesn't look.
fn link_imports(out: &Path) {
    let files = LIBRARIES.map(|library| format!("import/{}.so", library.name)).join(" ");
    fs::write(out.join("libdaos_imports.so"), format!("INPUT(AS_NEEDED({files}))\n"))
        .expect("can't write the linker script");
    println!("cargo:rustc-link-search=native={}", out.display());
    println!("cargo:rustc-link-lib=dylib=daos_imports");
}

/// Links the installed libraries; the folder of their headers.
fn link_installed() -> PathBuf {
    for library in ["duns", "dfs", "daos"] {
        if let Err(error) = pkg_config::probe_library(library) {
            panic!(
                "{error}\nThe DAOS libraries are needed: install daos-dev, or name their lib/pkgconfig in PKG_CONFIG_PATH."
            );
        }
    }
    pkg_config::get_variable("daos", "includedir").expect("daos.pc names the headers").into()
}

fn make_bindings(here: &Path, include: &Path, out: &Path) {
    // A regular expression, and the path may be below `c++`.
    let literal: String = include.to_string_lossy().chars().flat_map(char::escape_unicode).collect();
    bindgen::Builder::default()
        .header(here.join("wrapper.h").to_str().expect("UTF-8 path"))
        .clang_arg(format!("-I{}", include.display()))
        .allowlist_file(format!("{literal}/(daos|gurt|cart)[^/]*(/.*)?"))
        .allowlist_file(".*/extensions\\.h")
        // bindgen takes the values for i32; lib.rs has them as the u64 that they are.
        .blocklist_item("DAOS_EPOCH_MAX|DFS_MAX_FSIZE")
        .default_enum_style(bindgen::EnumVariation::Consts)
        .prepend_enum_name(false)
        .derive_default(true)
        .derive_copy(true)
        .derive_debug(true)
        .layout_tests(false)
        .generate_comments(true)
        .merge_extern_blocks(true)
        .use_core()
        .generate()
        .expect("bindgen can't read the headers (see its message above; libclang is needed: apt install libclang-dev)")
        .write_to_file(out.join("bindings.rs"))
        .expect("can't write bindings.rs");
}

fn make_import_libraries(table: &Path, import_dir: &Path) {
    let text = fs::read_to_string(table).unwrap_or_else(|e| panic!("can't read {}: {e}", table.display()));
    let mut sources: BTreeMap<&str, String> = BTreeMap::new();
    for line in text.lines().skip(1) {
        let column: Vec<&str> = line.split('\t').collect();
        let [_, library, symbol, _, kind, _, _, note] = column[..] else { panic!("symbol table: {line}") };
        let source = sources.entry(library).or_default();
        match kind {
            "function" | "weak alias symbol" => writeln!(source, "void {symbol}(void) {{ __builtin_trap(); }}"),
            "data object" => {
                let size: usize = note.trim_start_matches("size ").parse().expect("a data object has its size");
                writeln!(source, "char {symbol}[{size}] __attribute__((aligned(8)));")
            }
            _ => Ok(()),
        }
        .expect("a String takes everything");
    }
    let compiler = cc::Build::new().get_compiler();
    for Library { name: library, soname } in LIBRARIES {
        let file = format!("{library}.so");
        let source = import_dir.join(format!("{library}.c"));
        fs::write(&source, &sources[library]).expect("can't write the import library's source");
        let mut command = compiler.to_command();
        command.args(["-shared", "-fPIC", "-fno-builtin", "-w", "-g0", "-O1", "-nostdlib"]);
        command.arg(format!("-Wl,-soname,{soname}"));
        let status =
            command.arg(&source).arg("-o").arg(import_dir.join(&file)).status().expect("can't run the C compiler");
        assert!(status.success(), "the C compiler can't make the import library {file}");
    }
}
