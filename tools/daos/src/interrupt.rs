//! Lets a command that makes a temporary snapshot or container remove it before SIGINT, SIGTERM or SIGHUP ends the process.
//!
//! The signal cancels the command's work ([`ObjectTable::cancel_all`]), which then unwinds as after any failure.

use daos_api::ObjectTable;
use daos_common::Result;
use nix::sys::signal::{SigSet, Signal, raise};
use std::sync::OnceLock;
use std::time::Duration;

/// How long cleaning up may take: the system may not answer.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(20);

static RECEIVED: OnceLock<Signal> = OnceLock::new();

/// Defers the signals until [`deliver`]. The process must have no other thread yet.
pub fn defer() -> Result<()> {
    let wanted = [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP];
    let signals: SigSet = wanted.into_iter().filter(|signal| !is_ignored(*signal)).collect();
    signals.thread_block().map_err(std::io::Error::from)?;
    std::thread::Builder::new().name("signals".into()).spawn(move || {
        if let Ok(signal) = signals.wait() {
            RECEIVED.get_or_init(|| signal);
            ObjectTable::cancel_all();
            std::thread::sleep(CLEANUP_TIMEOUT);
            deliver();
        }
    })?;
    Ok(())
}

/// Ends the process by the deferred signal, if one has come.
pub fn deliver() {
    if let Some(&signal) = RECEIVED.get() {
        // Neither call fails for a valid signal.
        let _ = SigSet::from(signal).thread_unblock().and_then(|()| raise(signal));
    }
}

/// As SIGHUP is under `nohup`. A signal that is blocked would be received all the same.
fn is_ignored(signal: Signal) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    mask.is_some_and(|mask| mask & (1 << (signal as i32 - 1)) != 0)
}
