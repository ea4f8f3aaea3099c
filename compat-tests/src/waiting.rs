//! Waiting for a condition in a running system.

use std::time::{Duration, Instant};

/// Repeats `attempt` until it succeeds.
///
/// # Errors
/// That of the first attempt that ends after `limit`.
pub fn retry<T, E>(limit: Duration, pause: Duration, mut attempt: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    let began = Instant::now();
    loop {
        match attempt() {
            Err(_) if began.elapsed() < limit => std::thread::sleep(pause),
            outcome => return outcome,
        }
    }
}

/// A system under test.
pub trait Waiting {
    /// How long a condition may take to hold.
    const LIMIT: Duration;
    /// The pause between two checks.
    const PAUSE: Duration;

    /// What helps to find out why a condition doesn't hold.
    fn diagnosis(&self) -> String {
        String::new()
    }

    /// Waits until a condition holds.
    ///
    /// # Panics
    /// If it doesn't within [`Waiting::LIMIT`].
    fn wait_for(&self, what: &str, mut holds: impl FnMut() -> bool) {
        let outcome = retry(Self::LIMIT, Self::PAUSE, || holds().then_some(()).ok_or(()));
        assert!(outcome.is_ok(), "{what}: not after {:?}\n{}", Self::LIMIT, self.diagnosis());
    }
}
