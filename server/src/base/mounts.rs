//! The mount table of this host.

use std::path::Path;

/// The options of the file system that is mounted exactly there, separated by commas.
pub fn mount_options(path: &Path) -> Option<String> {
    let (path, table) = (path.canonicalize().ok()?, std::fs::read_to_string("/proc/self/mountinfo").ok()?);
    let is_there = |line: &&str| line.split(' ').nth(4).is_some_and(|field| Path::new(&unescape(field)) == path);
    table.lines().rfind(is_there)?.rsplit(' ').next().map(str::to_owned)
}

/// Removes a directory with all in it, unless something is mounted in there.
///
/// # Errors
/// `ResourceBusy`, naming the mount point; what the file system says.
pub fn remove_unmounted(dir: &Path) -> std::io::Result<()> {
    let place = dir.canonicalize()?;
    let table = std::fs::read("/proc/self/mountinfo")?;
    let table = String::from_utf8_lossy(&table);
    let mut mount_points = table.lines().filter_map(|line| line.split(' ').nth(4)).map(unescape);
    match mount_points.find(|it| Path::new(it).starts_with(&place)) {
        Some(found) => {
            Err(std::io::Error::new(std::io::ErrorKind::ResourceBusy, format!("{found:?} is mounted; unmount it")))
        }
        None => std::fs::remove_dir_all(dir),
    }
}

/// Undoes the octal escapes of the mount table.
fn unescape(field: &str) -> String {
    field.replace("\\040", " ").replace("\\011", "\t").replace("\\012", "\n").replace("\\134", "\\")
}

/// `f_type` of tmpfs and of ramfs.
const MEMORY_FILE_SYSTEMS: [u32; 2] = [0x0102_1994, 0x8584_58f6];

/// Whether a path is in a file system in memory, or will be when it is created.
pub fn is_in_memory(path: &Path) -> bool {
    let found = path.ancestors().find_map(|existing| rustix::fs::statfs(existing).ok());
    found.is_some_and(|stat| MEMORY_FILE_SYSTEMS.contains(&(stat.f_type as u32)))
}
