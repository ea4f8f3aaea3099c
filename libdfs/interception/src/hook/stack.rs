//! Stacks of our own for the calls that are served here. The caller's may be as small as 16 KiB, as in glibc's threads for `aio_write`.
//!
//! Free stacks are kept in slots, which takes no lock: this runs in signal handlers, and across forks.

use super::raw;
use daos_dfs::errno::Result;
use std::arch::naked_asm;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicU64, Ordering};

/// Of address space, with the guard. Only what is used takes memory.
const STACK_BYTES: u64 = 2 << 20;
const GUARD_BYTES: u64 = 64 << 10;

/// Addresses of free stacks; 0: none.
static FREE: [AtomicU64; 256] = [const { AtomicU64::new(0) }; 256];

struct Stack {
    base: u64,
}

impl Stack {
    fn take() -> Result<Stack> {
        let filled = FREE.iter().filter(|slot| slot.load(Ordering::Relaxed) != 0);
        if let Some(base) = filled.map(|slot| slot.swap(0, Ordering::Acquire)).find(|base| *base != 0) {
            return Ok(Stack { base });
        }
        let access = (libc::PROT_READ | libc::PROT_WRITE) as u64;
        let flags = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE | libc::MAP_STACK) as u64;
        // SAFETY: a new mapping, wherever there is space.
        let base = raw::checked(unsafe { raw::call(libc::SYS_mmap, [0, STACK_BYTES, access, flags, u64::MAX, 0]) })?;
        // SAFETY: a part of that mapping. Without its guard it is still a stack.
        unsafe { raw::call(libc::SYS_mprotect, [base, GUARD_BYTES, libc::PROT_NONE as u64, 0, 0, 0]) };
        Ok(Stack { base })
    }
}

impl Drop for Stack {
    fn drop(&mut self) {
        if !FREE.iter().any(|slot| slot.compare_exchange(0, self.base, Ordering::Release, Ordering::Relaxed).is_ok()) {
            // SAFETY: its own mapping, on which nothing runs any more.
            unsafe { raw::call(libc::SYS_munmap, [self.base, STACK_BYTES, 0, 0, 0, 0]) };
        }
    }
}

/// Runs `work` on a large stack.
///
/// # Errors
/// ENOMEM: there is no address space for one.
pub fn on_own_stack<T>(work: impl FnOnce() -> T) -> Result<T> {
    extern "C" fn enter(run: &mut &mut dyn FnMut()) {
        run();
    }
    let stack = Stack::take()?;
    let mut work = Some(work);
    let mut outcome = None;
    let mut run: &mut dyn FnMut() = &mut || outcome = work.take().map(|work| catch_unwind(AssertUnwindSafe(work)));
    // SAFETY: the stack is ours until the call returns, its top is aligned, and no panic leaves `run`.
    unsafe { call_on(&mut run, enter, stack.base + STACK_BYTES) };
    Ok(outcome.expect("it has run").unwrap_or_else(|panic| resume_unwind(panic)))
}

/// Calls `function(argument)` with the stack pointer at `top`.
#[unsafe(naked)]
unsafe extern "C" fn call_on(
    argument: &mut &mut dyn FnMut(),
    function: extern "C" fn(&mut &mut dyn FnMut()),
    top: u64,
) {
    naked_asm!("push rbp", "mov rbp, rsp", "mov rsp, rdx", "call rsi", "leave", "ret")
}
