//! Waiting for a condition in a running system.

use std::time::{Duration, Instant};

/// Timeout of a wait. Only a hang reaches it, also on a loaded machine.
pub const LIMIT: Duration = Duration::from_secs(150);

/// Waits until a condition holds that is cheap to check. One that runs a program is for [`Waiting::wait_for`].
pub fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let outcome = retry(LIMIT, Duration::from_millis(20), || holds().then_some(()).ok_or(()));
    assert!(outcome.is_ok(), "{what}: not after {LIMIT:?}");
}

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
    const LIMIT: Duration = LIMIT;
    /// The pause between two checks. Most run a tool, and would take a whole core from other tests without it.
    const PAUSE: Duration = Duration::from_millis(250);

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
