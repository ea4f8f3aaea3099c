//! The seed of a randomised test. It is fixed, so that a test fails by a change and not by chance; `make soak` sets `FRESH_SEEDS` to
//! draw new ones. A test prints its seed, and `SEED` repeats it.
#![forbid(unsafe_code)]

use std::hash::{BuildHasher, RandomState};

const FIXED: u64 = 20_261_230;
/// Tests hand seeds to C programs as an `int`, and count upwards from them.
const FRESH_MAX: u64 = 1 << 30;

/// `SEED`; else a new one if `FRESH_SEEDS` is set; else the same in each run.
///
/// # Panics
/// `SEED` is no number.
pub fn seed() -> u64 {
    choose(|name| std::env::var(name).ok())
}

/// The seeds or rounds of a test: `short` in `make test`, `long` in `make soak`.
pub fn short_or_long<T>(short: T, long: T) -> T {
    if std::env::var_os("FRESH_SEEDS").is_some() { long } else { short }
}

fn choose(variable: impl Fn(&str) -> Option<String>) -> u64 {
    match (variable("SEED"), variable("FRESH_SEEDS")) {
        (Some(given), _) => given.parse().expect("SEED is a number"),
        (None, Some(_)) => 1 + RandomState::new().hash_one(()) % FRESH_MAX,
        (None, None) => FIXED,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: seeds differ only when fresh ones are asked for, and a given one wins.
    #[test]
    fn choices() {
        let with = |set: &[&str]| choose(|name| set.contains(&name).then(|| "7".to_owned()));
        assert_eq!([with(&[]), with(&["SEED"]), with(&["SEED", "FRESH_SEEDS"])], [FIXED, 7, 7]);
        let first = with(&["FRESH_SEEDS"]);
        assert!((0..8).any(|_| with(&["FRESH_SEEDS"]) != first));
    }
}
