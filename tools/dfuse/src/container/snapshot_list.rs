//! The snapshots of a container, under the names that `.snap` shows.
//!
//! Every use asks the pool service, so a snapshot that was made or destroyed elsewhere counts at once. Cost: one round trip, and two
//! more when the container has changed.

use crate::base::sync::locked;
use daos_api::{ContRef, PropList, Snapshot};
use daos_common::props::co;
use daos_dfs::errno::Result;
use std::collections::HashSet;
use std::sync::{Arc, Mutex};

/// Snapshots, oldest first, each with a name that a directory entry can have.
pub type Shown = Arc<[Snapshot]>;

/// Changes with the list: the number of snapshots, the newest one's epoch, and the container's last change.
type Version = (u32, u64, u64);

/// The list as it was last read.
#[derive(Default)]
pub struct SnapshotList(Mutex<Option<(Version, Shown)>>);

impl SnapshotList {
    /// The list as it is now.
    ///
    /// # Errors
    /// What the pool service gives.
    pub fn current(&self, cont: ContRef) -> Result<Shown> {
        let info = cont.query(&mut PropList::query(&[co::LAYOUT_TYPE]))?;
        let version = (info.snapshots, info.last_snapshot, info.modify_time);
        if let Some((_, shown)) = locked(&self.0).as_ref().filter(|(known, _)| *known == version) {
            return Ok(shown.clone());
        }
        let shown = with_entry_names(cont.snapshots()?);
        *locked(&self.0) = Some((version, shown.clone()));
        Ok(shown)
    }
}

/// Names a snapshot by its epoch, as `daos container list-snap` writes it, unless its own name is a file name and no epoch of another.
fn with_entry_names(snapshots: Vec<Snapshot>) -> Shown {
    let spelled = |snapshot: &Snapshot| format!("{:#x}", snapshot.epoch);
    let epochs: HashSet<String> = snapshots.iter().map(spelled).collect();
    let is_usable = |name: &str| !matches!(name, "" | "." | "..") && !name.contains('/') && !epochs.contains(name);
    let named = |it: Snapshot| if is_usable(&it.name) { it } else { Snapshot { name: spelled(&it), ..it } };
    snapshots.into_iter().map(named).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: every snapshot gets a file name, and no two get the same.
    #[test]
    fn names_are_distinct_file_names() {
        let stored = ["daily", "", "a/b", "..", "0x2", "0x99"];
        let snapshots = stored.iter().zip(1..).map(|(name, epoch)| Snapshot { epoch, name: (*name).into() });
        let shown = with_entry_names(snapshots.collect());
        let names: Vec<&str> = shown.iter().map(|snapshot| &snapshot.name[..]).collect();
        assert_eq!(names, ["daily", "0x2", "0x3", "0x4", "0x5", "0x99"]);
    }
}
