//! Process exit: mappings are written back, the summary is printed, and connections are closed.

use crate::hook::frame::Frame;
use crate::hook::raw;
use crate::hook::stack::on_own_stack;
use crate::{mounted, process, report, settings, standalone, teardown};

/// The end of the process: what is mapped is written, connections are closed.
pub fn exit(frame: &mut Frame) {
    if !process::is_borrower() {
        frame.hold_signals();
        on_own_stack(leave).unwrap_or_else(|_| leave());
    }
}

fn leave() {
    process::busy(|| {
        standalone::leave();
        report::summarise();
    });
    report::flush();
    process::busy(disconnect);
}

fn disconnect() {
    teardown::begin();
    mounted::close_all();
    standalone::disconnect();
}

/// Does most of [`exit`] when the first thread ends, because its connections and the fabric library are destroyed soon after. Later calls
/// still work, over new connections, but are slow; so the program's stdio buffers are flushed now.
pub fn end_of_thread() {
    if !is_first_thread_at_rest() {
        return;
    }
    flush_and_summarise();
    process::busy(|| {
        standalone::write_back_mappings();
        disconnect();
    });
}

/// Says the summary of a program whose first thread never connects.
struct Summary;

impl Drop for Summary {
    fn drop(&mut self) {
        // Without a mount every call that is served is counted, so a wrapper such as timeout(1) has nothing to tell.
        if is_first_thread_at_rest() && (settings::get().standalone.is_none() || report::has_counts()) {
            flush_and_summarise();
        }
    }
}

fn is_first_thread_at_rest() -> bool {
    raw::numbers(libc::SYS_gettid, 0, 0, 0) == raw::process() && !process::is_busy()
}

fn flush_and_summarise() {
    // SAFETY: NULL is for all streams.
    unsafe { libc::fflush(std::ptr::null_mut()) };
    process::busy(report::summarise);
    report::flush();
}

/// Has the summary said before the program's exit handlers run, in which many close stderr. To be called by the first thread.
pub fn summarise_at_exit() {
    thread_local! {
        static SUMMARY: Summary = const { Summary };
    }
    SUMMARY.with(|_| ());
}
