//! The few things asked of the operating system that need unsafe code: the fence around them.
//!
//! Everything else in this crate is safe Rust.
#![allow(unsafe_code)]

use std::net::Ipv4Addr;
use std::os::unix::process::CommandExt;

/// The host's short name: up to the first dot; "localhost" when it has none.
pub fn host_name() -> String {
    let uname = rustix::system::uname();
    let name = uname.nodename().to_string_lossy();
    match name.split('.').next() {
        Some(short) if !short.is_empty() => short.to_string(),
        _ => "localhost".to_string(),
    }
}

/// A network interface with an IPv4 address.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Interface {
    /// Name, e.g. `eth0`.
    pub name: String,
    /// Its first IPv4 address.
    pub address: Ipv4Addr,
}

/// The interfaces that are up and have an IPv4 address, each once.
///
/// # Errors
/// What `getifaddrs` says.
pub fn interfaces() -> std::io::Result<Vec<Interface>> {
    let up = daos_os::interfaces::list()?.into_iter().filter(|interface| interface.is_up);
    Ok(up.filter_map(|interface| Some(Interface { address: interface.ipv4()?, name: interface.name })).collect())
}

/// Makes the kernel kill the child with SIGKILL when this process dies.
///
/// The kernel ties this to the *thread* that forks. Children are started from the runtime's workers and the main
/// thread, which live as long as the process (nothing here uses `block_in_place`).
pub fn die_with_parent(command: &mut std::process::Command) {
    let parent = std::process::id();
    // SAFETY: the closure runs between fork and exec and makes two system calls only, both async-signal-safe; it
    // neither allocates nor takes locks (`from_raw_os_error` and the constant error don't either).
    unsafe {
        command.pre_exec(move || {
            if libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL) != 0 {
                return Err(std::io::Error::last_os_error());
            }
            // The parent may have died before the call above took effect.
            match libc::getppid() as u32 == parent {
                true => Ok(()),
                false => Err(std::io::Error::from_raw_os_error(libc::ESRCH)),
            }
        });
    }
}

/// Gives the child a session of its own, so that a terminal's signals don't reach it. Where Linux schedules by sessions (autogroups), the
/// programs that are started beside this one then can't take its share of the processor. If this process has a positive nice value, which
/// counts only within a session there, the child just gets a process group.
pub fn in_own_session(command: &mut std::process::Command) {
    // SAFETY: the closure runs between fork and exec, and only makes system calls without pointers.
    unsafe {
        command.pre_exec(|| {
            let is_niced = libc::getpriority(libc::PRIO_PROCESS, 0) > 0;
            let result = if is_niced { libc::setpgid(0, 0) } else { libc::setsid() };
            if result < 0 { Err(std::io::Error::last_os_error()) } else { Ok(()) }
        });
    }
}

/// Makes this process the parent of orphaned descendants, so that none of them gets out of sight.
pub fn adopt_orphans() {
    // SAFETY: PR_SET_CHILD_SUBREAPER takes one integer and touches no memory of ours.
    unsafe { libc::prctl(libc::PR_SET_CHILD_SUBREAPER, 1) };
}

/// Undoes an ignored SIGCHLD, which is inherited, and with which no child can be waited for.
pub fn keep_exit_statuses() {
    // SAFETY: the default action needs no handler.
    unsafe { libc::signal(libc::SIGCHLD, libc::SIG_DFL) };
}

/// Whether this process ignores a signal, as it does SIGHUP under `nohup`.
pub fn is_ignored(signal: i32) -> bool {
    // SAFETY: all zeros are a valid `sigaction`.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    // SAFETY: without a new action, the call only fills `action`.
    unsafe { libc::sigaction(signal, std::ptr::null(), &mut action) == 0 && action.sa_sigaction == libc::SIG_IGN }
}

/// Sends `signal` to process `pid`; `false` when there is no such process of ours.
pub fn signal(pid: u32, signal: i32) -> bool {
    match i32::try_from(pid) {
        // SAFETY: kill touches no memory; `pid` is positive, so it names one process.
        Ok(pid) if pid > 0 => unsafe { libc::kill(pid, signal) == 0 },
        _ => false,
    }
}

/// Whether the main thread of process `pid` is exiting, or has exited.
pub fn is_exiting(pid: u32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    // The flags are the seventh field after the name, which may contain anything.
    let flags = stat.rsplit_once(')').and_then(|(_, fields)| fields.split_whitespace().nth(6)?.parse::<u32>().ok());
    flags.is_some_and(|flags| flags & libc::PF_EXITING.unsigned_abs() != 0)
}

/// Collects one child that has ended, if there is one, other than those that someone waits for.
pub fn reap(pid: u32) {
    if let Ok(pid) = i32::try_from(pid) {
        // SAFETY: a null status pointer is allowed; the call doesn't block.
        unsafe { libc::waitpid(pid, std::ptr::null_mut(), libc::WNOHANG) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a process counts as exiting from its end until it is waited for, and not while it runs.
    #[test]
    fn exiting_processes_are_recognised() {
        let mut child = std::process::Command::new("sleep").arg("600").spawn().unwrap();
        assert!(!is_exiting(child.id()));
        child.kill().unwrap();
        while !is_exiting(child.id()) {
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
        child.wait().unwrap();
    }

    /// Aim: loopback is found with its address, and no interface twice.
    #[test]
    fn loopback_is_listed_once() {
        let list = interfaces().unwrap();
        let lo: Vec<_> = list.iter().filter(|interface| interface.name == "lo").collect();
        assert_eq!(lo.len(), 1);
        assert!(lo[0].address.is_loopback());
    }
}
