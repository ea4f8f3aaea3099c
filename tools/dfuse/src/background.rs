//! Serving in the background: the program starts itself again, detached, and ends when that says that the mount is ready.

use nix::unistd;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, ExitCode, Stdio};

/// Tells the program that it is the one in the background.
pub const FLAG: &str = "--detached";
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
        eprintln!("dfuse: the process in the background ended before the mount was ready: {status}");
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

/// Tells who launched this that the mount is ready. Later messages go to the file that D_LOG_FILE names, if it does.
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
    unistd::dup2_stderr(log.and_then(Result::ok).as_ref().unwrap_or(&null))?;
    Ok(())
}
