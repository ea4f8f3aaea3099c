//! Whether a thread that waits for a lock or for the servers has been given a signal. It is read from `/proc`.
//!
//! The kernel turns EINTR for a lock into ERESTARTSYS, which only the delivery of a signal undoes: any other thread would return errno
//! 512. A signal for a process is given to one of its threads, and `/proc` doesn't say which. So the answer is yes only where the
//! kernel had no other choice; in doubt, the signal stays pending until the wait ends.

/// Signals that are first offered to the thread that caused them. The others are first offered to the main thread.
const OF_ANY_THREAD: u64 = bit(libc::SIGCHLD) | bit(libc::SIGPROF) | bit(libc::SIGVTALRM) | bit(libc::SIGXCPU);

const fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

/// What `/proc/TID/status` says.
#[derive(PartialEq, Eq)]
struct Status {
    is_main: bool,
    /// It sleeps so that a signal would wake it, or has ended.
    is_idle: bool,
    is_running: bool,
    is_blocked: bool,
    /// How often it has gone to sleep.
    sleeps: u64,
    /// Signals that it neither blocks nor ignores.
    accepted: u64,
    pending: u64,
    pending_for_process: u64,
}

impl Status {
    fn of(thread: u32) -> Option<Status> {
        // A thread's name need not be UTF-8.
        let bytes = std::fs::read(format!("/proc/{thread}/status")).ok()?;
        let text = String::from_utf8_lossy(&bytes);
        let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(":\t"));
        let mask = |name| u64::from_str_radix(field(name)?, 16).ok();
        Some(Status {
            is_main: field("Pid")? == field("Tgid")?,
            is_idle: field("State")?.starts_with(['S', 'Z']),
            is_running: field("State")?.starts_with('R'),
            is_blocked: field("State")?.starts_with('D'),
            sleeps: field("voluntary_ctxt_switches")?.parse().ok()?,
            accepted: !(mask("SigBlk")? | mask("SigIgn")?),
            pending: mask("SigPnd")?,
            pending_for_process: mask("ShdPnd")?,
        })
    }
}

/// Whether a thread will handle a signal when its call returns. `false` where it can't be seen, as from another PID namespace.
pub fn is_interrupted(thread: u32) -> bool {
    let Some(own) = Status::of(thread) else { return false };
    let shared = own.pending_for_process & own.accepted;
    own.pending & own.accepted != 0
        || (own.is_main && shared & !OF_ANY_THREAD != 0)
        || (shared != 0 && left_to(thread).is_some_and(|signals| signals != 0))
}

/// Whether a signal is ending a thread's process: the kernel then gives each of its threads SIGKILL.
pub fn is_killed(thread: u32) -> bool {
    Status::of(thread).is_some_and(|own| own.pending & bit(libc::SIGKILL) != 0)
}

/// Whether a thread runs or is ready to. `None`: it can't be seen.
pub fn is_running(thread: u32) -> Option<bool> {
    Status::of(thread).map(|status| status.is_running)
}

/// Whether a thread sleeps uninterruptibly, as it does for a locked page. `None`: it can't be seen.
pub fn is_blocked(thread: u32) -> Option<bool> {
    Status::of(thread).map(|status| status.is_blocked)
}

/// The number that `/proc` has for the calling thread.
pub fn own_thread() -> Option<u32> {
    std::fs::read_link("/proc/thread-self").ok()?.file_name()?.to_str()?.parse().ok()
}

/// Whether a signal that ends dfuse itself is pending.
pub fn is_ending() -> bool {
    let ending = bit(libc::SIGTERM) | bit(libc::SIGINT) | bit(libc::SIGHUP);
    Status::of(std::process::id()).is_some_and(|own| own.pending_for_process & ending != 0)
}

/// The process's pending signals that no other thread can have been given: each blocks them, or has slept through them.
fn left_to(thread: u32) -> Option<u64> {
    let tasks = std::fs::read_dir(format!("/proc/{thread}/task")).ok()?;
    let others = tasks.filter_map(|task| task.ok()?.file_name().to_str()?.parse().ok()).filter(|id| *id != thread);
    let others: Vec<_> = others.map(|id| Some((id, Status::of(id)?))).collect::<Option<_>>()?;
    let own = Status::of(thread)?;
    let mut left = own.pending_for_process & own.accepted;
    for (id, before) in others {
        let after = Status::of(id)?;
        if !(before.is_idle && before == after) {
            left &= !(before.accepted | after.accepted) & before.pending_for_process & after.pending_for_process;
        }
    }
    Some(left)
}
