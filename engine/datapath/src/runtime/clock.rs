//! The engine's hybrid logical clock, from which all its epochs come.
//!
//! Its physical part is the time since the host's boot plus an offset, so a step of the time of day doesn't reach it, and a suspended host
//! loses no time. The service thread sets the offset in agreement with the other engines. Until then the engine doesn't serve.
//!
//! | an epoch from | may be ahead by |
//! |---|---|
//! | a request ([`Clock::merge`]) | [`MAX_OFFSET`] |
//! | a store, or a peer's commit ([`Clock::admit_stored`], [`Clock::start_after`]) | [`Clock::max_jump`] |
//!
//! Cost of an epoch: one reading of the kernel's clock and one compare-and-swap.

use daos_common::hlc::{self, LOGICAL_MASK, MAX_OFFSET, START_MAX, UNITS_PER_NS};
use daos_common::{Der, Epoch, Error, Result};
use std::sync::atomic::Ordering::{AcqRel, Acquire, Release};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// A second, in the unit of epochs.
pub const SECOND: Epoch = 1_000_000_000 * UNITS_PER_NS;
/// [`Clock::max_jump`], unless `DAOS_CLOCK_MAX_JUMP` says otherwise.
pub const DEFAULT_MAX_JUMP: Duration = Duration::from_secs(3600);
/// Senders of epochs that are too far ahead retry for so long, because this clock may be about to catch up.
const GRACE: Epoch = 4 * SECOND;
/// The least time between the beginnings of two such periods.
const GRACE_EVERY: Epoch = 10 * SECOND;

/// The clock, shared by the engine's threads. Its epochs strictly increase.
#[derive(Debug, Default)]
pub struct Clock {
    /// The newest epoch given or seen.
    last: AtomicU64,
    /// Added to [`uptime`], modulo 2^64.
    offset: AtomicU64,
    /// The newest epoch found in stores, and the newest of those that was admitted.
    stored: AtomicU64,
    admitted: AtomicU64,
    /// The uptime at which the last grace period began.
    grace_began: AtomicU64,
    is_set: AtomicBool,
    is_settling: AtomicBool,
    has_peers: AtomicBool,
    max_jump: Epoch,
}

impl Clock {
    /// A clock that is not set.
    pub fn new(max_jump: Duration) -> Clock {
        Clock { max_jump: units(max_jump), ..Clock::default() }
    }

    /// An epoch later than every one that this clock has given or seen.
    pub fn now(&self) -> Epoch {
        let physical = self.time().unwrap_or(0) & !LOGICAL_MASK;
        let next = |last: Epoch| physical.max(last + 1);
        next(self.last.try_update(AcqRel, Acquire, |last| Some(next(last))).unwrap_or_else(|last| last))
    }

    /// Makes the clock later than the epoch of a request.
    ///
    /// # Errors
    /// It is more than [`MAX_OFFSET`] ahead: `INPROGRESS` while that may be this clock's fault, then `HLC_SYNC`.
    pub fn merge(&self, seen: Epoch) -> Result<()> {
        if seen <= self.newest() {
            return Ok(());
        }
        let ahead = (seen & !LOGICAL_MASK).saturating_sub(self.time().ok_or_else(not_set)?);
        if ahead > MAX_OFFSET {
            return Err(self.refusal(ahead));
        }
        self.last.fetch_max(seen, AcqRel);
        Ok(())
    }

    #[cold]
    fn refusal(&self, ahead: Epoch) -> Error {
        let now = uptime();
        if now.saturating_sub(self.grace_began.load(Acquire)) > GRACE_EVERY {
            self.grace_began.store(now, Release);
        }
        let may_pass = self.has_peers.load(Acquire) && now.saturating_sub(self.grace_began.load(Acquire)) < GRACE;
        let code = if may_pass { Der::INPROGRESS } else { Der::HLC_SYNC };
        code.err(format!("an epoch is {:.1?} ahead of this engine's clock; synchronise the clocks (NTP)", span(ahead)))
    }

    /// Makes the clock later than an epoch that is committed.
    ///
    /// # Errors
    /// `HLC_SYNC`: it is [too far ahead](Clock::is_too_far); `INPROGRESS`: the clock is not set.
    pub fn start_after(&self, bound: Epoch) -> Result<()> {
        if bound <= self.newest() {
            return Ok(());
        }
        let ahead = bound.saturating_sub(self.time().ok_or_else(not_set)?);
        if self.is_too_far(bound) {
            return Err(Der::HLC_SYNC.err(format!(
                "its newest epoch is {} s ahead of the system's clock; correct the hosts' clocks if they are behind, or have all \
                 engines jump there by a larger DAOS_CLOCK_MAX_JUMP",
                ahead / SECOND
            )));
        }
        if ahead > MAX_OFFSET {
            self.set(bound);
        }
        self.last.fetch_max(bound, AcqRel);
        Ok(())
    }

    /// Takes note of a store's newest epoch, and starts after it if the clock is set.
    ///
    /// # Errors
    /// `DF_INVAL`: no sound store has such an epoch; `HLC_SYNC`: it is [too far ahead](Clock::is_too_far).
    pub fn admit_stored(&self, bound: Epoch) -> Result<()> {
        if bound > START_MAX {
            return Err(Der::DF_INVAL.err("an epoch after the year 2056 on the media; they are damaged"));
        }
        // An empty store counts too.
        self.stored.fetch_max(bound.max(1), AcqRel);
        if self.time().is_none() || bound <= self.newest() {
            return Ok(());
        }
        let was_used = self.is_used();
        self.start_after(bound)?;
        if !was_used {
            self.admitted.fetch_max(bound, AcqRel);
        }
        Ok(())
    }

    /// Forgets the epochs of stores that were refused. Those that still exist are noted when they are next opened.
    pub fn forget_refused(&self) {
        self.stored.fetch_min(self.newest(), AcqRel);
    }

    /// Whether an epoch is more than [`Clock::max_jump`] ahead.
    pub fn is_too_far(&self, epoch: Epoch) -> bool {
        self.time().is_some_and(|time| epoch > time.saturating_add(self.max_jump).min(START_MAX))
    }

    /// How far a store or a minority of the engines may move the clock.
    pub fn max_jump(&self) -> Epoch {
        self.max_jump
    }

    /// The physical time, once it is set. It is no epoch: it may go back.
    pub fn time(&self) -> Option<Epoch> {
        self.is_set.load(Acquire).then(|| uptime().wrapping_add(self.offset.load(Acquire)))
    }

    /// Sets the physical time. Epochs don't go back with it.
    pub fn set(&self, time: Epoch) {
        self.offset.store(time.clamp(SECOND, START_MAX).wrapping_sub(uptime()), Release);
        self.is_set.store(true, Release);
    }

    /// The newest epoch given or seen.
    pub fn newest(&self) -> Epoch {
        self.last.load(Acquire)
    }

    /// The newest epoch found in stores; 0 without any.
    pub fn stored(&self) -> Epoch {
        self.stored.load(Acquire)
    }

    /// Whether it has given or merged an epoch. Until then it may be set back without harm.
    pub fn is_used(&self) -> bool {
        self.is_set.load(Acquire) && self.newest() > self.admitted.load(Acquire)
    }

    /// Tells whether the system has other engines.
    pub fn set_has_peers(&self, has_peers: bool) {
        self.has_peers.store(has_peers, Release);
    }

    /// Tells whether it has jumped, and other engines are yet to follow.
    pub fn set_settling(&self, is_settling: bool) {
        self.is_settling.store(is_settling, Release);
    }

    /// That targets may serve: transactions rely on clocks that are within [`MAX_OFFSET`] of each other.
    ///
    /// # Errors
    /// `INPROGRESS`.
    #[inline]
    pub fn check_settled(&self) -> Result<()> {
        if self.is_settling.load(Acquire) { Err(not_set()) } else { Ok(()) }
    }
}

/// The error for requests that come while the engines agree on the time.
#[cold]
pub fn not_set() -> Error {
    Der::INPROGRESS.err("the engine is comparing its clock with the others'")
}

/// The host's time of day; 0 if it is outside the range of epochs.
pub fn host_time() -> Epoch {
    let time = hlc::from_unix(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default());
    if time < START_MAX { time } else { 0 }
}

/// The time since the host's boot, including suspensions.
pub fn uptime() -> Epoch {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is valid for writing. Every supported kernel has this clock.
    unsafe { libc::clock_gettime(libc::CLOCK_BOOTTIME, &raw mut time) };
    time.tv_sec as u64 * SECOND + time.tv_nsec as u64 * UNITS_PER_NS
}

/// A duration in the unit of epochs.
pub fn units(duration: Duration) -> Epoch {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX).saturating_mul(UNITS_PER_NS)
}

/// A difference of epochs as a duration.
pub fn span(units: Epoch) -> Duration {
    Duration::from_nanos(units / UNITS_PER_NS)
}
