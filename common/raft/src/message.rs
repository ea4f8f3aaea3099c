//! The messages between replicas. Names and order are part of both wire formats, so where openraft's types differ from those of
//! released versions, they are converted here.

use crate::types::{Config, LogId, SnapshotMeta, Types, Vote};
use daos_common::{Der, Result};
use openraft::NodeId;
use openraft::raft::{AppendError, AppendResult, SnapshotResponse, VoteResponse};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// A request of one replica to another.
#[derive(Serialize, Deserialize)]
#[serde(bound = "C::State: Serialize + DeserializeOwned")]
pub enum Message<C: Types> {
    /// Entries, or a heartbeat.
    Append(AppendRequest<C>),
    /// A candidate asks for a vote.
    Vote(VoteRequest<C::NodeId>),
    /// The whole state, for a replica that is behind the compacted log.
    Snapshot {
        /// The leader's.
        vote: Vote<C::NodeId>,
        /// What it holds.
        meta: SnapshotMeta<C::NodeId, C::Node>,
        /// The content.
        state: Box<C::State>,
    },
    /// Pre-vote: does the receiver miss its leader too?
    Hello,
}

/// Entries, and the one before them.
pub type AppendRequest<C> = openraft::raft::AppendEntriesRequest<Config<C>>;

/// A candidate's request.
#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
pub struct VoteRequest<I: NodeId> {
    /// The vote that it asks for.
    pub vote: Vote<I>,
    /// The end of its log.
    pub last_log_id: Option<LogId<I>>,
}

/// The answer to a [`Message`]. It is encoded without a tag: the sender knows what it asked.
#[derive(Serialize)]
#[serde(untagged, bound = "")]
#[allow(missing_docs)]
pub enum Reply<C: Types> {
    Append(AppendReply<C::NodeId>),
    Vote(VoteResponse<Config<C>>),
    Snapshot(SnapshotReply<C>),
    MissesLeader(bool),
}

/// The receiver's vote.
pub type SnapshotReply<C> = SnapshotResponse<Config<C>>;

/// The answer to an [`AppendRequest`].
#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
pub enum AppendReply<I: NodeId> {
    /// The receiver has all entries.
    Success,
    /// It has those up to this one.
    PartialSuccess(Option<LogId<I>>),
    /// It lacks the entry before them.
    Conflict,
    /// It follows a later leader.
    HigherVote(Vote<I>),
}

impl<I: NodeId> AppendReply<I> {
    /// The reply to a request whose entries end with `last`.
    pub(crate) fn new<C: Types<NodeId = I>>(result: AppendResult<Config<C>>, last: &Option<LogId<I>>) -> Self {
        match result {
            Ok(accepted) if accepted == *last => AppendReply::Success,
            Ok(accepted) => AppendReply::PartialSuccess(accepted),
            Err(AppendError::Conflict { .. }) => AppendReply::Conflict,
            Err(AppendError::HigherVote(vote)) => AppendReply::HigherVote(vote),
        }
    }

    /// What it means for the request that was sent.
    pub(crate) fn result<C: Types<NodeId = I>>(self, sent: &AppendRequest<C>) -> Result<AppendResult<Config<C>>> {
        let (previous, last) = (sent.prev_log_id.clone(), sent.last_log_id());
        match (self, previous) {
            (AppendReply::Success, _) => Ok(Ok(last)),
            (AppendReply::PartialSuccess(accepted), previous) if previous <= accepted && accepted <= last => {
                Ok(Ok(accepted))
            }
            (AppendReply::Conflict, Some(log_id)) => Ok(Err(AppendError::Conflict { log_id, hint: None })),
            (AppendReply::HigherVote(vote), _) => Ok(Err(AppendError::HigherVote(vote))),
            _ => Err(Der::PROTO.err("a replica's answer is about other entries than it was sent")),
        }
    }
}
