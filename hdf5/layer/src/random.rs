//! Numbers that no other process is likely to choose. A forked child draws its own.

use std::hash::{BuildHasher, RandomState};

pub fn random_number() -> u64 {
    RandomState::new().hash_one((std::process::id(), std::time::SystemTime::now()))
}
