//! Clock and random numbers of a simulated thread: what the standard library and all crates ask the system for. Every other
//! thread of the process gets the system's.

use std::cell::Cell;
use std::ffi::{c_int, c_uint, c_void};
use std::time::Duration;

/// The wall clock at the beginning: 2026-01-01.
const WALL_START: Duration = Duration::from_secs(1_767_225_600);
/// The monotonic clock at the beginning.
const START: Duration = Duration::from_secs(1_000_000);

#[derive(Clone, Copy)]
struct Own {
    random: u64,
    elapsed: Duration,
    /// How far the wall clock is ahead.
    ahead: Duration,
    /// Seconds by which it is wrong besides.
    step_s: i64,
}

thread_local! {
    static OWN: Cell<Option<Own>> = const { Cell::new(None) };
}

/// Makes this thread a simulated one, at the beginning of time and without files.
pub fn enter(seed: u64) {
    OWN.set(Some(Own { random: seed, elapsed: Duration::ZERO, ahead: Duration::ZERO, step_s: 0 }));
    crate::disk::enter();
}

/// Sets the time that has passed, and how far the wall clock of whoever runs next is ahead.
pub fn set_time(elapsed: Duration, ahead: Duration) {
    OWN.set(OWN.get().map(|own| Own { elapsed, ahead, step_s: 0, ..own }));
}

/// Has the wall clock be wrong by so many seconds, until the next [`set_time`].
pub fn step_wall_clock(step_s: i64) {
    OWN.set(OWN.get().map(|own| Own { step_s, ..own }));
}

fn next_random(own: &mut Own) -> u64 {
    // SplitMix64.
    own.random = own.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mixed = (own.random ^ (own.random >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

/// In the place of libc's function.
///
/// # Safety
/// As getrandom(2).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn getrandom(buffer: *mut c_void, len: usize, flags: c_uint) -> isize {
    let Some(mut own) = OWN.get() else {
        // SAFETY: the caller's contract.
        return unsafe { libc::syscall(libc::SYS_getrandom, buffer, len, flags) as isize };
    };
    // SAFETY: `len` bytes of room, by the caller's contract.
    let bytes = unsafe { std::slice::from_raw_parts_mut(buffer.cast::<u8>(), len) };
    for chunk in bytes.chunks_mut(8) {
        chunk.copy_from_slice(&next_random(&mut own).to_le_bytes()[..chunk.len()]);
    }
    OWN.set(Some(own));
    len as isize
}

/// In the place of libc's function.
///
/// # Safety
/// As clock_gettime(2).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, time: *mut libc::timespec) -> c_int {
    let Some(own) = OWN.get() else {
        // SAFETY: the caller's contract.
        return unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) as c_int };
    };
    let now = match clock {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => {
            Duration::from_secs(WALL_START.as_secs().saturating_add_signed(own.step_s)) + own.elapsed + own.ahead
        }
        _ => START + own.elapsed,
    };
    let now = libc::timespec { tv_sec: now.as_secs() as i64, tv_nsec: i64::from(now.subsec_nanos()) };
    // SAFETY: room for a timespec, by the caller's contract.
    unsafe { time.write(now) };
    0
}
