//! The working directory and the contents of directories.

use super::attributes::inode_number;
use super::{Outcome, at_work};
use crate::gate::Frame;
use crate::open_file::{Listing, OpenFile, locked};
use crate::walk::joined;
use crate::{process, raw, settings};
use daos_dfs::dir;
use daos_dfs::errno::{Errno, Result};
use std::sync::Arc;

/// Entries fetched at a time.
const BATCH: usize = 128;

/// `getcwd`
pub fn current(frame: &mut Frame) -> Outcome {
    if !process::folder_may_be_ours() {
        return Outcome::Pass;
    }
    at_work(frame, |frame| {
        let Some(folder) = process::folder() else { return Ok(Outcome::Pass) };
        let folder = &folder.path;
        let [room, bytes, ..] = frame.arguments;
        if folder.len() >= bytes as usize {
            return Errno::err(libc::ERANGE);
        }
        let room: *mut u8 = std::ptr::with_exposed_provenance_mut(room as usize);
        // SAFETY: the caller's buffer has room for the path and its NUL.
        unsafe {
            std::ptr::copy_nonoverlapping(folder.as_ptr(), room, folder.len());
            room.add(folder.len()).write(0);
        }
        Ok(Outcome::Done(folder.len() as i64 + 1))
    })
}

/// Makes a directory of ours the working directory. The kernel goes to the folder that stands for the container, if there is
/// one: where a program ends up that we don't see.
pub fn enter(folder: Arc<OpenFile>) -> Result<Outcome> {
    let mut text = joined(settings::get().mounts[folder.mount].point.iter().map(Vec::as_slice));
    text.push(0);
    // SAFETY: a C string.
    unsafe { raw::call(libc::SYS_chdir, [text.as_ptr().addr() as u64, 0, 0, 0, 0, 0]) };
    process::set_folder(Some(folder));
    Ok(Outcome::Done(0))
}

/// Notes that the kernel's working directory is the program's, if it changed.
pub fn leave(result: i64) -> Outcome {
    if result == 0 {
        process::set_folder(None);
    }
    Outcome::Done(result)
}

/// `getdents64`: as many entries as there is room for, with types and numbers.
pub fn list(frame: &mut Frame, fd: i32, file: &Arc<OpenFile>) -> Result<Outcome> {
    let (room, bytes) = (frame.arguments[1] as usize, frame.arguments[2] as usize);
    let (connection, node) = file.open_node()?;
    node.directory()?;
    let _held = file.hold_offset();
    let mut listing = locked(&file.listing);
    let start = raw::seek(fd, 0, libc::SEEK_CUR).max(0) as usize;
    if start == 0 {
        let dots = [".", ".."].map(|name| (name.into(), inode_number(node.oid), libc::DT_DIR));
        *listing = Listing { entries: dots.into(), ..Listing::default() };
    }
    let (mut at, mut written) = (start, 0);
    loop {
        let Some((name, number, kind)) = listing.entries.get(at) else {
            if listing.anchor.is_eof() {
                break;
            }
            for (name, inode) in dir::read_entries(&connection.dfs, &node, &mut listing.anchor, BATCH)? {
                listing.entries.push((name, inode_number(inode.oid), (inode.mode >> 12) as u8));
            }
            continue;
        };
        // Two numbers of 64 bits, a length, a type; the name with its NUL; whole words.
        let length = (19 + name.len() + 1).next_multiple_of(8);
        if written + length > bytes {
            if written == 0 {
                return Errno::err(libc::EINVAL);
            }
            break;
        }
        let mut record = vec![0; length];
        record[..8].copy_from_slice(&number.to_ne_bytes());
        record[8..16].copy_from_slice(&(at as u64 + 1).to_ne_bytes());
        record[16..18].copy_from_slice(&(length as u16).to_ne_bytes());
        record[18] = *kind;
        record[19..19 + name.len()].copy_from_slice(name);
        // SAFETY: the caller's buffer, within its length.
        unsafe {
            let to: *mut u8 = std::ptr::with_exposed_provenance_mut(room + written);
            std::ptr::copy_nonoverlapping(record.as_ptr(), to, length);
        }
        written += length;
        at += 1;
    }
    raw::seek(fd, at as i64, libc::SEEK_SET);
    Ok(Outcome::Done(written as i64))
}
