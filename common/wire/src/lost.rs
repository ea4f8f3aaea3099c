//! Loss records ([`daos_common::lost`]).

use super::pool::PoolMapReply;
use daos_common::Epoch;
use daos_common::lost::LostData;
use serde::{Deserialize, Serialize};

/// The container attribute in which the pool service keeps the epoch of the newest loss record that it has dropped: 8 bytes, little-endian.
/// The service omits it from listings, so that clients don't copy or remove it. A service of release 0.3 lists it, and never writes it.
pub const LAST_LOSS_ATTRIBUTE: &str = "\u{1}daos.last_loss";

/// A pool's map with its loss records. They are too large to be added to a message that older engines have to read.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolLostReply {
    /// The newest map.
    pub news: PoolMapReply,
    /// The records that go with it.
    pub lost: LostData,
}

/// A container's losses.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ContLossesReply {
    /// When each was recorded, oldest first.
    pub epochs: Vec<Epoch>,
    /// A recovery is pending that will record another.
    pub is_pending: bool,
    /// An epoch some seconds after the last loss that was accepted or recorded, even if release 0.3 has forgotten it. Since version 26.
    pub all_before: Option<Epoch>,
}
