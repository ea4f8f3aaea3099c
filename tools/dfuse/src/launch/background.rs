//! Serving in the background: the program starts itself again, detached, and ends when that says that the mount is ready.

use crate::base::log::log;
use nix::unistd;
use std::io::{BufRead, BufReader, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};

/// Tells the program that it is the one in the background.
pub const FLAG: &str = "--detached";
const JOURNAL: &str = "/run/systemd/journal/stdout";
const READY: &str = "ready";

/// Starts the program again with these arguments and waits until its mount is ready. If it fails, it has said why.
///
/// # Errors
/// What starting gives.
pub fn launch(arguments: &[std::ffi::OsString]) -> std::io::Result<ExitCode> {
    let mut child = Command::new(std::env::current_exe()?)
        .arg(FLAG)
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()?;
    let mut said = String::new();
    if let Some(output) = child.stdout.take() {
        BufReader::new(output).read_line(&mut said)?;
    }
    if said.trim_end() == READY {
        return Ok(ExitCode::SUCCESS);
    }
    let status = child.wait()?;
    if status.code().is_none() {
        log!("the process in the background ended before the mount was ready: {status}");
    }
    Ok(ExitCode::FAILURE)
}

/// Leaves the terminal and its process group.
///
/// # Errors
/// What the system calls give.
pub fn detach() -> std::io::Result<()> {
    // Fails only for the leader of a group, which a new child isn't.
    unistd::setsid()?;
    Ok(())
}

/// Tells who launched this that the mount is ready. Later messages go to the file that D_LOG_FILE names, or else to the journal.
///
/// # Errors
/// What the system calls give.
pub fn ready() -> std::io::Result<()> {
    let mut output = std::io::stdout().lock();
    writeln!(output, "{READY}")?;
    output.flush()?;
    let null = std::fs::File::options().read(true).write(true).open("/dev/null")?;
    let log = std::env::var_os("D_LOG_FILE").map(|path| std::fs::File::options().append(true).create(true).open(path));
    unistd::chdir("/")?;
    unistd::dup2_stdout(&null)?;
    let log = log.and_then(Result::ok).map(OwnedFd::from).or_else(|| open_journal(Path::new(JOURNAL)).ok());
    unistd::dup2_stderr(log.unwrap_or_else(|| null.into()))?;
    Ok(())
}

/// A stream whose lines become entries of systemd's journal.
fn open_journal(socket: &Path) -> std::io::Result<OwnedFd> {
    let mut stream = UnixStream::connect(socket)?;
    // Identifier, unit, priority (warning), no level prefixes, and no copies for syslog, the kernel's log and the console.
    stream.write_all(b"dfuse\n\n4\n0\n0\n0\n0\n")?;
    Ok(stream.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::net::UnixListener;

    /// Aim: journald gets the seven lines of its header before the first message.
    #[test]
    fn journal_header() {
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("stdout");
        let journal = UnixListener::bind(&socket).unwrap();
        std::fs::File::from(open_journal(&socket).unwrap()).write_all(b"message\n").unwrap();
        let text = std::io::read_to_string(journal.accept().unwrap().0).unwrap();
        assert_eq!((text.lines().next(), text.lines().nth(7)), (Some("dfuse"), Some("message")));
    }
}
