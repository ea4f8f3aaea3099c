//! Boxing of large futures without a copy.

use std::pin::Pin;

/// As `Box::pin(make())`, but allocates first, which lets the compiler build the future in place.
///
/// `Box::pin` copies all of it from the stack, although a future that has not started is almost all uninitialised.
#[inline(always)]
pub(crate) fn boxed<F>(make: impl FnOnce() -> F) -> Pin<Box<F>> {
    Box::into_pin(Box::write(Box::new_uninit(), make()))
}
