//! Starting a program: it gets the session and the working directory, and may lie in the container itself.

use super::permissions::User;
use super::walk::{self, Last, Place};
use super::{cache, cwd, maps, outside, session};
use crate::process;
use crate::program::Program;
use crate::settings::{DIRECTORY_VARIABLE, SESSION_VARIABLE};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry::PATH_MAX;
use daos_dfs::ops::io;
use std::ffi::CString;
use std::io::Write;
use std::os::fd::{FromRawFd, IntoRawFd};

/// Longest first line of a script that the kernel looks at.
const SCRIPT_LINE_MAX: usize = 256;
/// Interpreters that are scripts themselves, in a row.
const INTERPRETERS_MAX: usize = 4;
/// Read from a program at a time.
const PART_BYTES: usize = 4 << 20;

/// Makes a program one that the kernel can start, and that goes on where this one is.
///
/// # Errors
/// As execve(2).
pub fn prepare(program: &mut Program) -> Result<()> {
    let fd = session::get().map(|session| session.fd.to_string());
    program.set_variable(SESSION_VARIABLE.as_bytes(), fd.as_ref().map(String::as_bytes))?;
    program.set_variable(DIRECTORY_VARIABLE.as_bytes(), cwd::hand_on().as_deref())?;
    if !process::is_borrower() {
        maps::write_back_all();
    }
    for _ in 0..=INTERPRETERS_MAX {
        let path = program.path.to_bytes().to_vec();
        let is_named = !path.is_empty() || program.flags as i32 & libc::AT_EMPTY_PATH != 0;
        if !is_named || outside::leads_in(program.from, &path, true, |_, _| ()).is_none() {
            return Ok(());
        }
        let from = program.from;
        let read = || read(from, &path);
        let found = if process::is_borrower() { process::in_helper(read) } else { read() }?;
        let contents = match found.split_first() {
            Some((b'P', contents)) => contents,
            Some((_, [])) | None => return Ok(()),
            Some((_, elsewhere)) => return program.run(libc::AT_FDCWD, elsewhere, 0),
        };
        let Some((interpreter, argument)) = script_line(contents)? else {
            program.is_copy = true;
            return program.run(copy_of(&path, contents)?, b"", libc::AT_EMPTY_PATH);
        };
        // The interpreter gets a name by which it finds the script, as from the kernel.
        let script = match &path[..] {
            _ if from == libc::AT_FDCWD || path.starts_with(b"/") => path.clone(),
            [] => format!("/dev/fd/{from}").into_bytes(),
            _ => [format!("/dev/fd/{from}/").as_bytes(), &path].concat(),
        };
        let head = [Some(interpreter.clone()), argument, Some(script)].into_iter().flatten();
        let head = head.map(|text| program.keep(text)).collect::<Result<Vec<_>>>()?;
        program.arguments.splice(..program.arguments.len().min(1), head);
        program.run(libc::AT_FDCWD, &interpreter, 0)?;
    }
    Errno::err(libc::ELOOP)
}

impl Program {
    fn run(&mut self, from: i32, path: &[u8], flags: i32) -> Result<()> {
        (self.from, self.path, self.flags) = (from, CString::new(path).map_err(|_| Errno(libc::EINVAL))?, flags as u64);
        Ok(())
    }
}

/// `P` and the contents of a program of the container, or `E` and the path of one elsewhere, if it has another there.
fn read(from: i32, path: &[u8]) -> Result<Vec<u8>> {
    let file = match walk::find_given(from, path, Last::Followed)? {
        Place::Elsewhere(path) => return Ok([b"E", &path.unwrap_or_default()[..]].concat()),
        Place::Here(mut spot) => spot.open_file()?,
    };
    if file.inode.kind() != libc::S_IFREG {
        return Errno::err(libc::EACCES);
    }
    User::effective().check_file(&file, libc::X_OK)?;
    cache::write_back_file(&file)?;
    let mut found = b"P".to_vec();
    loop {
        let at = found.len();
        found.resize(at + PART_BYTES, 0);
        let read = io::read_at(&file.connection.dfs, &file.node, at as u64 - 1, &mut found[at..])?;
        found.truncate(at + read);
        if read < PART_BYTES {
            return Ok(found);
        }
    }
}

/// Interpreter and argument of a script.
type ScriptLine = (Vec<u8>, Option<Vec<u8>>);

/// What the first line says; `None` for no script.
fn script_line(contents: &[u8]) -> Result<Option<ScriptLine>> {
    let Some(line) = contents.strip_prefix(b"#!") else { return Ok(None) };
    let line =
        line[..line.len().min(SCRIPT_LINE_MAX)].split(|byte| *byte == b'\n').next().unwrap_or_default().trim_ascii();
    if line.is_empty() || line.len() >= PATH_MAX {
        return Errno::err(libc::ENOEXEC);
    }
    let end = line.iter().position(u8::is_ascii_whitespace).unwrap_or(line.len());
    let argument = line[end..].trim_ascii();
    Ok(Some((line[..end].to_vec(), (!argument.is_empty()).then(|| argument.to_vec()))))
}

/// A file in memory with a program: the kernel can run that.
fn copy_of(path: &[u8], contents: &[u8]) -> Result<i32> {
    let name = path.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
    let name = CString::new(&name[..name.len().min(200)]).map_err(|_| Errno(libc::EINVAL))?;
    // SAFETY: a C string that the kernel copies.
    let fd = unsafe { libc::memfd_create(name.as_ptr(), libc::MFD_CLOEXEC) };
    if fd < 0 {
        return Errno::err(libc::ENOMEM);
    }
    // SAFETY: fresh, and ours alone.
    let mut file = unsafe { std::fs::File::from_raw_fd(fd) };
    file.write_all(contents)?;
    Ok(file.into_raw_fd())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: the first line of a script is cut as the kernel cuts it.
    #[test]
    fn script_lines() {
        let line = |text: &str| script_line(text.as_bytes());
        assert_eq!(line("ELF"), Ok(None));
        assert_eq!(line("#!/bin/sh\nx"), Ok(Some((b"/bin/sh".to_vec(), None))));
        assert_eq!(line("#! /usr/bin/env -S a b \n"), Ok(Some((b"/usr/bin/env".to_vec(), Some(b"-S a b".to_vec())))));
        assert_eq!(line("#!\n"), Err(Errno(libc::ENOEXEC)));
    }
}
