//! The check of the system that runs on this host, if any.

use crate::system::checker::Checker;
use daos_common::{Der, Result};
use daos_proto::chk::CheckPoolStatus as PoolStatus;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::{Mutex, OwnedMutexGuard};

/// The check that is under way on this server, if one is.
#[derive(Default)]
pub struct Checking {
    serial: Arc<Mutex<()>>,
    pub(crate) stops: AtomicBool,
}

impl Checking {
    /// # Errors
    /// `ALREADY`: one is under way.
    pub(crate) fn begin(&self) -> Result<OwnedMutexGuard<()>> {
        let serial = Arc::clone(&self.serial).try_lock_owned();
        let serial =
            serial.map_err(|_| Der::ALREADY.err("a check is under way; `dmg check query` says how far it is"))?;
        self.stops.store(false, Ordering::Relaxed);
        Ok(serial)
    }

    /// Has it stop, and waits until it has.
    pub(crate) async fn stop(&self) {
        self.stops.store(true, Ordering::Relaxed);
        drop(self.serial.lock().await);
    }

    /// Whether what the database has of a check is true: one is under way, or waits for decisions.
    pub(crate) fn is_alive(&self, checker: &Checker) -> bool {
        let mut waiting = checker.pools.values().filter(|check| !check.is_over());
        self.serial.try_lock().is_err() || waiting.all(|check| check.status == PoolStatus::CpsPending as i32)
    }
}
