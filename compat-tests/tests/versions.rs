//! The release's number: every file that states it has that of the workspace, and package managers take it for an upgrade.

use std::path::Path;

const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// What the packages of releases 0.1 and 0.2 are numbered.
const UPSTREAM: &str = "2.9.100";

fn read(path: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)).expect(path)
}

/// What follows `start` in the first line that begins with it.
fn stated(path: &str, start: &str) -> String {
    let text = read(path);
    let found = text.lines().find_map(|line| line.strip_prefix(start));
    found.unwrap_or_else(|| panic!("{path} has no {start}")).trim().trim_matches('"').to_owned()
}

/// Aim: a release misses none of the places with its number.
#[test]
fn files_state_the_release() {
    assert_eq!(stated("CHANGELOG.md", "## "), RELEASE);
    assert_eq!(stated("packaging/daos.spec", "Version:"), RELEASE);
    assert_eq!(stated("pydaos/pyproject.toml", "version ="), format!("{UPSTREAM}+{RELEASE}"));
    assert!(stated("debian/changelog", "daos ").contains(&format!(":{RELEASE}) ")));
    for page in ["docs/install.md", "docs/upgrading.md"] {
        assert!(read(page).contains(&format!("daos-{RELEASE}-linux")), "{page}");
    }
}

/// Aim: Debian packages and RPMs have the epoch that sorts them after those of the first releases, and RPMs require each other with it.
#[test]
fn packages_are_upgrades() {
    assert!(stated("debian/changelog", "daos ").starts_with("(1:"));
    assert_eq!(stated("packaging/daos.spec", "Epoch:"), "1");
    assert!(!read("packaging/daos.spec").contains("= %{version}"));
}

/// Aim: a Rust program that has `version = "0.1"` beside its `path` or `git`, as `cargo add` wrote it, still resolves.
#[test]
fn libraries_stay_compatible_for_cargo() {
    let minor = env!("CARGO_PKG_VERSION_MINOR");
    for library in ["common", "bindings", "bindings/daos-sys", "bindings/object-store"] {
        assert_eq!(stated(&format!("{library}/Cargo.toml"), "version ="), format!("0.1.{minor}"), "{library}");
    }
}
