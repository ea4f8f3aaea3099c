//! The switch of the bugs that `daos-failpoints` plants in this crate. It is there only with the feature `planted`.

use std::cell::Cell;

thread_local! {
    /// The name of the bug that is planted on this thread.
    pub static PLANTED: Cell<&'static str> = const { Cell::new("") };
}

/// Whether that bug is planted; never without the feature.
#[inline(always)]
pub(crate) fn is(bug: &str) -> bool {
    cfg!(feature = "planted") && PLANTED.get() == bug
}
