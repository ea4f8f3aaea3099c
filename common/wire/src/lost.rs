//! Loss records ([`daos_common::lost`]).

use super::pool::PoolMapReply;
use daos_common::Epoch;
use daos_common::lost::LostData;
use serde::{Deserialize, Serialize};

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
}
