//! What an open file knows about its own removal by another client.

use daos_api::{ArrayStat, AtSnapshot, TxRef};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{LazyLock, OnceLock};
use std::time::{Duration, Instant};

/// How long writes rely on the condition alone.
pub(crate) const CHECKED_FOR: Duration = Duration::from_secs(10);

/// What an open file knows about its own removal.
#[derive(Debug)]
pub(crate) struct Liveness {
    /// When it was last known to exist, by [`clock_ms`].
    pub(crate) checked_ms: AtomicU64,
    /// The last state of a replaced file.
    pub(crate) past: OnceLock<Past>,
    /// A delayed write has landed after its removal, so its object no longer looks removed.
    pub(crate) is_revived: AtomicBool,
}

/// A file just before its removal.
#[derive(Debug)]
pub(crate) struct Past {
    pub(crate) reader: AtSnapshot,
    pub(crate) stat: ArrayStat,
}

impl Liveness {
    /// Of a file that was just found.
    pub fn now() -> Liveness {
        Liveness { checked_ms: AtomicU64::new(clock_ms()), past: OnceLock::new(), is_revived: false.into() }
    }

    /// Knows no more than another handle of the file does.
    pub fn take_from(&self, other: &Liveness) {
        self.checked_ms.store(other.checked_ms.load(Ordering::Relaxed), Ordering::Relaxed);
    }

    /// The transaction to read in, once the file is known to be replaced.
    pub fn past(&self) -> Option<TxRef> {
        self.past.get().map(|past| past.reader.tx())
    }

    /// How many of some bytes a read has to ask for. Behind a replaced file's end are shards that don't know of it, and refuse.
    pub fn readable_bytes(&self, offset: u64, wanted: usize) -> usize {
        self.past.get().map_or(wanted, |past| past.stat.size.saturating_sub(offset).min(wanted as u64) as usize)
    }
}

pub(crate) fn clock_ms() -> u64 {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    // 0 is too long ago from the start.
    (START.elapsed() + CHECKED_FOR).as_millis() as u64
}
