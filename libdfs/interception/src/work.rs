//! The critical section in which an intercepted call is served.

use crate::hook::frame::{Frame, Outcome};
use crate::hook::stack::on_own_stack;
use crate::{process, report};
use daos_dfs::errno::{Errno, Result};

/// Runs `work` while handled signals and forks wait. The system calls of `work` itself are not intercepted.
pub fn at_work(frame: &mut Frame, work: impl FnOnce(&mut Frame) -> Result<Outcome>) -> Outcome {
    frame.hold_signals();
    let done = on_own_stack(|| {
        let done = process::busy(|| work(frame));
        report::flush();
        done
    });
    done.and_then(|done| done).unwrap_or_else(|Errno(errno)| Outcome::failed(errno))
}
