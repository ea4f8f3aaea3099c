//! `daos filesystem query` and `evict`: what dfuse has in memory.

use daos_api::dfuse::{self, Usage};
use daos_cli::Outcome;
use daos_common::{Der, Error, Result};
use serde_json::json;
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::time::Duration;

/// Tells what the mount of a path has in memory, and whether an inode is.
pub fn query(path: &Path, inode: Option<u64>) -> Result<Outcome> {
    let usage = open(path).and_then(|file| dfuse::query(file.as_fd(), inode.unwrap_or(0)));
    let usage = usage.map_err(|error| told(error, path))?;
    let (mut json, mut text) = (figures(&usage), text_of(&usage));
    match inode {
        Some(inode) => {
            json["resident"] = json!(usage.is_resident);
            text.push_str(&format!(" Inode {inode} {}resident\n", if usage.is_resident { "" } else { "not " }));
        }
        None => json["statistics"] = json!({}),
    }
    Ok(Outcome::new(json, text))
}

/// Has the mount of a path forget it.
pub fn evict(path: &Path) -> Result<Outcome> {
    let evicted = open(path).and_then(|file| Ok((dfuse::evict(file.as_fd())?, file.metadata()?.ino())));
    let (usage, inode) = evicted.map_err(|error| told(error, path))?;
    let mut json = figures(&usage);
    json["inode"] = json!(inode);
    Ok(Outcome::new(json, format!("{} Evicted inode: {inode}\n", text_of(&usage))))
}

fn open(path: &Path) -> io::Result<File> {
    File::options().read(true).custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK).open(path)
}

fn told(error: io::Error, path: &Path) -> Error {
    match error.raw_os_error() {
        Some(libc::ENOTTY | libc::ENOSYS | libc::EOPNOTSUPP) => {
            Der::INVAL.err(format!("{} lies in no mount of dfuse", path.display()))
        }
        _ => Error::from(error).at(path.display()),
    }
}

fn figures(usage: &Usage) -> serde_json::Value {
    json!({
        "inodes": usage.inodes, "open_files": usage.open_files, "pools": usage.pools, "containers": usage.containers,
    })
}

fn text_of(usage: &Usage) -> String {
    let Usage { inodes, open_files, pools, containers, .. } = usage;
    format!(
        "DFuse descriptor usage.\n      Pools: {pools}\n Containers: {containers}\n     Inodes: {inodes}\n Open files: {open_files}\n"
    )
}

/// Repeats what open handles forbid, for a moment: dfuse closes its own only after `umount` has returned.
pub fn once_closed(attempt: impl Fn() -> Result<()>) -> Result<()> {
    const PAUSE: Duration = Duration::from_millis(50);
    const REPEATS: u32 = 40;
    for _ in 0..REPEATS {
        match attempt() {
            Err(error) if error.code() == Der::BUSY => std::thread::sleep(PAUSE),
            ended => return ended,
        }
    }
    attempt()
}
