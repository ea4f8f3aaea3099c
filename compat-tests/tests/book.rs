//! The documentation: every page is in the book, every link leads somewhere, every example is run.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

fn tree() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Names and texts of the pages.
fn pages() -> Vec<(String, String)> {
    let files = fs::read_dir(tree().join("docs")).expect("docs").flatten().map(|entry| entry.path());
    let pages = files.filter(|path| path.extension().is_some_and(|it| it == "md"));
    let name = |path: &Path| path.file_stem().expect("a name").to_string_lossy().into_owned();
    pages.map(|path| (name(&path), fs::read_to_string(&path).expect("a page"))).collect()
}

/// Targets of the links outside a text's examples, without what is behind `#`.
fn links(text: &str) -> impl Iterator<Item = &str> {
    let after_labels = text.split("```").step_by(2).flat_map(|prose| prose.split("](").skip(1));
    let targets = after_labels.filter_map(|rest| rest.split_once(')')).map(|(target, _)| target);
    targets.map(|target| target.split('#').next().unwrap_or_default()).filter(|target| !target.is_empty())
}

/// Aim: readers of the book get to each page, and from each page to where it points.
#[test]
fn pages_are_linked() {
    let summary = fs::read_to_string(tree().join("docs/SUMMARY.md")).expect("a summary");
    let listed: BTreeSet<&str> = links(&summary).collect();
    for (name, text) in pages() {
        assert!(name == "SUMMARY" || listed.contains(format!("{name}.md").as_str()), "{name} is missing in SUMMARY.md");
        for link in links(&text).filter(|link| !link.starts_with("http")) {
            assert!(tree().join("docs").join(link).exists(), "{name}.md: {link} isn't there");
        }
    }
    let readme = fs::read_to_string(tree().join("README.md")).expect("a README");
    for link in links(&readme).filter(|link| !link.starts_with("http")) {
        assert!(tree().join(link).exists(), "README.md: {link} isn't there");
    }
}

/// Aim: whoever looks for a function finds its header: each that programs include has its place in the table, once.
#[test]
fn headers_are_listed() {
    let table = fs::read_to_string(tree().join("docs/api.md")).expect("a page on the C API");
    let rows: String = table.lines().filter(|line| line.starts_with("| `")).collect();
    let headers = fs::read_dir(tree().join("include")).expect("headers").flatten();
    let names = headers.map(|header| header.file_name().to_string_lossy().into_owned());
    for name in names.filter(|name| name.ends_with(".h")) {
        assert_eq!(rows.matches(&format!("`{name}`")).count(), 1, "{name} in docs/api.md");
    }
}

/// Aim: a page with examples is among those that `make quickstart` runs, or a script of another target takes its commands from it.
#[test]
fn examples_are_run() {
    let makefile = fs::read_to_string(tree().join("Makefile")).expect("a Makefile");
    let run = makefile.lines().find_map(|line| line.strip_prefix("PAGES = ")).expect("pages");
    let run: BTreeSet<&str> = run.split(' ').collect();
    let called = makefile.split_whitespace().filter(|word| word.starts_with("compat-tests/") && word.ends_with(".sh"));
    let mut scripts: String =
        called.clone().map(|path| fs::read_to_string(tree().join(path)).expect("a script")).collect();
    // A script's tests are in the directory of its name.
    scripts.extend(
        called.filter_map(|path| fs::read_to_string(tree().join(path).with_extension("").join("test_page.py")).ok()),
    );
    for (name, text) in pages() {
        let is_run = run.contains(name.as_str()) || scripts.contains(&format!("docs/{name}.md\""));
        assert_eq!(text.contains("```"), is_run, "{name}.md has examples, or is run");
    }
}
