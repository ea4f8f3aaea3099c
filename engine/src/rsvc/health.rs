//! Health conditions of a pool service's replicas.

use super::admission::Space;
use super::store::Store;
use crate::node::conditions::{Condition, Kind, Severity};
use crate::node::state::Node;
use std::rc::Rc;
use uuid::Uuid;

/// One condition, which holds at most as long as this value lives.
pub(crate) struct Alarm {
    node: Rc<Node>,
    kind: Kind,
    subject: String,
}

impl Alarm {
    /// Not raised so far.
    pub fn new(node: &Rc<Node>, kind: Kind, subject: String) -> Alarm {
        Alarm { node: node.clone(), kind, subject }
    }

    pub fn raise(&self, severity: Severity, detail: String, remedy: &str) {
        let (kind, subject, remedy) = (self.kind, self.subject.clone(), remedy.to_owned());
        self.node.conditions.raise(Condition { kind, severity, subject, detail, remedy });
    }

    pub fn clear(&self) {
        self.node.conditions.clear(self.kind, &self.subject);
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        self.clear();
    }
}

/// The conditions of a running replica.
pub(super) struct Health {
    hung: Alarm,
    file_system: Alarm,
    full: Alarm,
}

impl Health {
    pub fn new(node: &Rc<Node>, pool: Uuid) -> Health {
        Health {
            hung: Alarm::new(node, Kind::ServiceReplica, format!("service store of pool {pool}")),
            file_system: Alarm::new(node, Kind::ServiceSpace, format!("service store of pool {pool}")),
            full: Alarm::new(node, Kind::ServiceSpace, format!("service of pool {pool}")),
        }
    }

    /// Raises and clears them. Only the leader gives `space`.
    pub fn update(&self, store: &Store, space: Option<Space>) {
        let path = store.place.path.display();
        match store.flushes.is_hung() {
            true => self.hung.raise(
                Severity::Warning,
                format!("writes to {path} hang, so this replica neither leads nor counts for the quorum"),
                "check the disk under that file; the replica goes on when it responds",
            ),
            false => self.hung.clear(),
        }
        match store.ceiling_bytes() {
            Some(bytes) => self.file_system.raise(
                Severity::Warning,
                format!("{path} can't grow, which limits the service to {} MiB", bytes >> 20),
                "free space in the file system of that file",
            ),
            None => self.file_system.clear(),
        }
        match space.map(|space| space.used_bytes * 100 / space.usable_bytes().max(1)) {
            Some(percent @ 90..) => self.full.raise(
                if percent >= 99 { Severity::Error } else { Severity::Warning },
                format!("the service's store is {}% full", percent.min(100)),
                "destroy containers, snapshots or attributes, run `dmg pool evict`, or raise DAOS_MD_CAP in the engines' env_vars",
            ),
            _ => self.full.clear(),
        }
    }
}
