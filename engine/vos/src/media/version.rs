//! Epochs and versions: the order of writes.

use daos_common::Epoch;

/// An epoch: a timestamp of the hybrid logical clock. The API converts from and to [`Epoch`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Hlc(pub(crate) Epoch);

impl Hlc {
    /// Before every write.
    pub(crate) const MIN: Hlc = Hlc(0);
    /// A read at this epoch sees every write.
    pub(crate) const MAX: Hlc = Hlc(Epoch::MAX);

    pub(crate) fn previous(self) -> Option<Hlc> {
        self.0.checked_sub(1).map(Hlc)
    }

    pub(crate) fn next(self) -> Option<Hlc> {
        self.0.checked_add(1).map(Hlc)
    }

    /// A version below all writes of this epoch.
    pub(crate) fn start(self) -> Version {
        Version { epoch: self, seq: Seq(0) }
    }

    /// A version above all writes of this epoch.
    pub(crate) fn end(self) -> Version {
        Version { epoch: self, seq: Seq(u64::MAX) }
    }
}

/// Orders the writes of one epoch: the number of the local transaction times 65536, plus the number of the write in it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Seq(pub(crate) u64);

/// When something was written. The default is below every write.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Version {
    pub(crate) epoch: Hlc,
    pub(crate) seq: Seq,
}

impl Version {
    /// The version `writes` later in the same local transaction.
    #[must_use]
    pub(crate) fn plus(self, writes: usize) -> Version {
        Version { seq: Seq(self.seq.0 + writes as u64), ..self }
    }
}

/// The versions that a read can see: those up to its epoch that no punch of a key on its path hides.
#[derive(Clone, Copy, Debug)]
pub(crate) struct View {
    pub(crate) epoch: Hlc,
    /// Versions at or below this are hidden.
    pub(crate) floor: Version,
}

impl View {
    /// All versions up to an epoch.
    pub(crate) fn at(epoch: Hlc) -> View {
        View { epoch, floor: Version::default() }
    }

    /// Without the versions at or below `floor`.
    #[must_use]
    pub(crate) fn above(self, floor: Version) -> View {
        View { floor: self.floor.max(floor), ..self }
    }

    pub(crate) fn contains(self, version: Version) -> bool {
        version.epoch <= self.epoch && version > self.floor
    }
}
