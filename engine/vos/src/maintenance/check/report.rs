//! What a consistency check reports.

use daos_common::{Epoch, UnitOid};
use std::fmt;
use uuid::Uuid;

/// What is wrong.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// Space that is marked as used and that nothing uses: lost until it is freed by hand.
    Leak,
    /// Space that two things use: one of them has overwritten the other, or will.
    DoubleUse,
    /// Space in use that is marked as free: the next updates overwrite it.
    MarkedFree,
    /// Something is said to be outside of its tier, or where nothing can begin.
    OutOfRange,
    /// Entries of a tree in a wrong order, or not as the node above says: look-ups miss keys.
    Order,
    /// A checksum, or a key that is not the one it is filed under.
    Checksum,
    /// What is there can't be read as what it should be: all below it is lost.
    Unreadable,
    /// A number that contradicts others: an epoch later than any that the store remembers, an impossible size.
    Contradiction,
}

impl Fault {
    /// Its name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Fault::Leak => "leak",
            Fault::DoubleUse => "double use",
            Fault::MarkedFree => "used but marked free",
            Fault::OutOfRange => "out of range",
            Fault::Order => "wrong order",
            Fault::Checksum => "checksum",
            Fault::Unreadable => "unreadable",
            Fault::Contradiction => "contradiction",
        }
    }

    /// What it means for whoever uses the store.
    pub fn meaning(self) -> &'static str {
        match self {
            Fault::Leak => "space is lost, no data",
            Fault::DoubleUse => "data of one of the two is overwritten",
            Fault::MarkedFree => "the next updates overwrite data",
            Fault::OutOfRange => "data can't be reached",
            Fault::Order => "keys or extents may not be found",
            Fault::Checksum => "what is stored has changed",
            Fault::Unreadable => "all below is lost",
            Fault::Contradiction => "reads may give wrong versions",
        }
    }
}

/// Where in the tree of containers, objects and keys; what isn't known or doesn't apply is `None`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TreePlace {
    /// The container.
    pub container: Option<Uuid>,
    /// The object.
    pub object: Option<UnitOid>,
    /// The dkey.
    pub dkey: Option<Vec<u8>>,
    /// The akey.
    pub akey: Option<Vec<u8>>,
}

impl fmt::Display for TreePlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(container) = self.container else { return f.write_str("store") };
        write!(f, "container {container}")?;
        if let Some(object) = self.object {
            write!(f, " object {}.{}.{}", object.oid, object.shard, object.layout)?;
        }
        for (name, key) in [("dkey", &self.dkey), ("akey", &self.akey)] {
            if let Some(key) = key {
                write!(f, " {name} \"{}\"", key[..key.len().min(64)].escape_ascii())?;
            }
        }
        Ok(())
    }
}

/// One thing that is wrong.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Finding {
    /// Of which kind.
    pub fault: Fault,
    /// Where.
    pub place: TreePlace,
    /// What exactly, with offsets in bytes.
    pub text: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}: {} ({})", self.fault.name(), self.place, self.text, self.fault.meaning())
    }
}

/// What a store holds, hidden versions included.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Counts {
    /// Containers.
    pub containers: u64,
    /// Containers that are destroyed and not yet freed.
    pub destroyed: u64,
    /// Objects.
    pub objects: u64,
    /// Dkeys.
    pub dkeys: u64,
    /// Akeys.
    pub akeys: u64,
    /// Versions of single values, punched ones included.
    pub singles: u64,
    /// Extents, punched ones included.
    pub extents: u64,
    /// Transactions, prepared or committed.
    pub transactions: u64,
    /// Nodes of all trees.
    pub nodes: u64,
    /// Bytes in use in the arena, in whole units of 16.
    pub arena_bytes: u64,
    /// Bytes in use on the data tier, in whole units of 4096.
    pub blob_bytes: u64,
}

/// What a check came to.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct CheckReport {
    /// What is wrong; the first 1000 findings.
    pub findings: Vec<Finding>,
    /// Findings beyond those.
    pub more: u64,
    /// What was seen.
    pub counts: Counts,
    /// The newest epoch of anything seen.
    pub newest_epoch: Epoch,
}

impl CheckReport {
    /// Nothing is wrong.
    pub fn is_sound(&self) -> bool {
        self.findings.is_empty()
    }

    pub(crate) fn add(&mut self, finding: Finding) {
        if self.findings.len() < FINDINGS { self.findings.push(finding) } else { self.more += 1 }
    }
}

/// Findings that are kept; more are counted.
const FINDINGS: usize = 1000;
