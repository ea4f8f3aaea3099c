//! Whether the kernel may be relying on a promise of a file's attributes, which this mount's next change of the contents ends.
//!
//! A lease covers the groups that the file had when it was read. The mount's own change recalls nothing, and may add a group or move
//! the file out of its head. Other clients can then write there without a recall. The kernel forgets the size only after a `write`
//! returns, and not at all when it writes a mapped page. So it is notified before the change, and caches nothing during it.
//!
//! Cost: one notification for the first change after attributes were promised.

/// The state of one file.
#[derive(Clone, Debug, Default)]
pub struct Promised {
    is_offered: bool,
    /// Writes, truncations and allocations in progress.
    changes: usize,
}

impl Promised {
    /// Notes an answer that may get a promise, before it asks for one. `false`: the kernel must not cache it.
    pub fn offer(&mut self) -> bool {
        self.is_offered |= self.changes == 0;
        self.changes == 0
    }

    /// Notes the start of a change. `true`: the kernel has to be notified first, and [`Promised::withdrawn`] called.
    pub fn begin_change(&mut self) -> bool {
        self.changes += 1;
        self.is_offered
    }

    /// Notes that the kernel has dropped the attributes. Changes that have begun until now have notified it themselves.
    pub fn withdrawn(&mut self) {
        self.is_offered = false;
    }

    pub fn end_change(&mut self) {
        assert!(self.changes > 0, "each change ends once");
        self.changes -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: no change starts while the kernel may have promised attributes, and none are promised until the last change has ended.
    #[test]
    fn changes_and_promises_exclude_each_other() {
        let mut promised = Promised::default();
        assert!(promised.offer());
        assert!(promised.begin_change());
        assert!(promised.begin_change(), "the first notification may not have arrived");
        promised.withdrawn();
        promised.end_change();
        assert!(!promised.offer());
        promised.end_change();
        assert!(!promised.begin_change(), "nothing was promised since");
        promised.end_change();
        assert!(promised.offer() && promised.begin_change());
    }
}
