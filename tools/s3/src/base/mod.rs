//! Configuration, access keys, users, errors, metrics, and the text of requests.

pub mod config;
pub mod error;
pub mod keys;
pub mod metrics;
pub mod request;
pub mod users;
pub mod watched;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a mutex whose contents are valid at every step, also after a panic.
pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
