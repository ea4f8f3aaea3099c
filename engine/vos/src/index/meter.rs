//! The usage of an open container. It isn't stored: a scan counts it when it is first asked for (`maintenance::usage`).
//!
//! From then on each change is counted if it is at or before the place that the scan has reached; the scan will find the others. So writes
//! and aggregation go on meanwhile, and the result is exact. A container whose usage nobody asks for pays one branch for each change.

use super::btree::Words;
use super::object::{is_directory, object_key};
use crate::media::tally::Account;
use crate::types::Usage;
use daos_common::UnitOid;
use daos_common::oclass::ObjectClass;
use std::cell::Cell;
use std::rc::Rc;

/// An object's record, or its dkeys with these first two words. They are in the order of the trees.
pub(crate) type Position = (Words, Option<[u64; 2]>);

/// Behind every position.
pub(crate) const END: Position = ([u64::MAX; 3], Some([u64::MAX; 2]));

/// How much of a container is counted, and what that has come to.
#[derive(Default)]
pub(crate) struct Meter {
    pub(crate) usage: Rc<Cell<Usage>>,
    /// The last position that is counted.
    pub(crate) reached: Cell<Option<Position>>,
}

/// Whether a shard is the one of its redundancy group that counts objects and entries.
pub(crate) fn is_first_of_group(oid: UnitOid) -> bool {
    let group_size = ObjectClass::from_id(oid.oid.class()).map_or(1, |class| class.group_size(u32::MAX));
    oid != oid.parity() && oid.shard.is_multiple_of(group_size)
}

impl Meter {
    #[inline]
    pub(crate) fn is_on(&self) -> bool {
        self.reached.get().is_some()
    }

    /// What changes to an object's record, or to a dkey and all below it, count towards; `None` where the scan has yet to come.
    pub(crate) fn account(&self, oid: UnitOid, dkey: Option<&Words>) -> Option<Account> {
        if Some((object_key(oid), dkey.map(|words| [words[0], words[1]]))) > self.reached.get() {
            return None;
        }
        let counts_object = is_first_of_group(oid);
        let counts_keys = counts_object && is_directory(oid);
        Some(Account { usage: self.usage.clone(), counts_object, counts_keys })
    }
}
