//! The mount table of this host.

use std::path::Path;

/// The options of the file system that is mounted exactly there, separated by commas.
pub fn mount_options(path: &Path) -> Option<String> {
    let (path, table) = (path.canonicalize().ok()?, std::fs::read_to_string("/proc/self/mountinfo").ok()?);
    let is_there = |line: &&str| line.split(' ').nth(4).is_some_and(|field| Path::new(&unescape(field)) == path);
    table.lines().rfind(is_there)?.rsplit(' ').next().map(str::to_owned)
}

/// Undoes the octal escapes of the mount table.
fn unescape(field: &str) -> String {
    field.replace("\\040", " ").replace("\\011", "\t").replace("\\134", "\\")
}
