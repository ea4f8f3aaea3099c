//! The place of a file that has a head (`daos_common::head`), and its transitions.
//!
//! The head stores the place as a [`HeadRecord`]. That consists of ordinary versions, so it is replicated, rebuilt, kept in snapshots and
//! rolled back with the data.
//!
//! ```text
//!   Head ───── promotion: one transaction copies the contents and writes the marker ─────▶ Body
//!     │                                                                                     ▲
//!     └── no record, and a loss is accepted ──▶ Unrecorded ── a writer adds the marker ─────┘
//! ```
//!
//! Invariants:
//!
//! - At each epoch, only one of the two parts has contents.
//! - A head checks the place under its locks, for every read and write. So a client may always assume [`Place::Head`].
//! - A body checks nothing. That is safe because a file never returns to its head, except by its removal, after which its ID isn't used
//!   again, or by a rollback, which makes a new version of the pool map. So a client may cache the other places for one version.

use crate::refusal::Refusal;
use daos_common::Error;

/// The flag of an update of a head whose client handles [`Refusal::HeadsFull`]. It continues `daos_common::flags`. Since version 26.
pub const MAY_PROMOTE: u64 = 1 << 45;

/// What a head stores at some epoch.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum HeadRecord {
    /// Nothing: creating a file writes only its directory entry.
    Missing,
    /// The file, which may be empty.
    Contents,
    /// The marker of a promotion.
    Marker,
}

/// Which part has a file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub enum Place {
    /// The head.
    #[default]
    Head,
    /// The body, though the head has no marker: it may have lost that. Release 0.3 writes such files without adding one.
    Unrecorded,
    /// The body.
    Body,
}

/// Whether a head can take a change.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Fit {
    /// It can.
    Head,
    /// It can't.
    OnlyBody,
}

/// What a writer does next.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Step {
    /// Sends the change to the head, which may refuse it and tell another place.
    WriteHead,
    /// Makes the place [`Place::Body`].
    Promote,
    /// Sends the change to the body.
    WriteBody,
}

impl Place {
    /// The place by a head's record. A file that `predates_loss` may be older than a loss that its container has accepted.
    pub fn of(record: HeadRecord, predates_loss: bool) -> Place {
        match record {
            HeadRecord::Marker => Place::Body,
            HeadRecord::Missing if predates_loss => Place::Unrecorded,
            HeadRecord::Missing | HeadRecord::Contents => Place::Head,
        }
    }

    /// How the head refuses reads and writes; `None` if it serves them.
    pub fn refusal(self) -> Option<Refusal> {
        match self {
            Place::Head => None,
            Place::Unrecorded => Some(Refusal::Unrecorded),
            Place::Body => Some(Refusal::Promoted),
        }
    }

    /// The place that a head has told by an error.
    pub fn told_by(error: &Error) -> Option<Place> {
        [Place::Body, Place::Unrecorded].into_iter().find(|place| place.refusal().is_some_and(|it| it.matches(error)))
    }

    /// The next step of a writer that knows or assumes this place.
    pub fn step(self, fit: Fit) -> Step {
        match (self, fit) {
            (Place::Head, Fit::Head) => Step::WriteHead,
            (Place::Head, Fit::OnlyBody) | (Place::Unrecorded, _) => Step::Promote,
            (Place::Body, _) => Step::WriteBody,
        }
    }
}
