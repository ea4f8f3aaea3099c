//! Messages by which engines compare their clocks, and get around broken links. All since version 22.

use daos_common::{Epoch, Rank};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Answer to a SWIM message. Before version 22 it ended after the first field.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SwimReply {
    /// Version of the engine's group map.
    pub version: u32,
    /// As [`ClockReading::time`]; 0: not told.
    pub time: Epoch,
}

/// The engines whose probes of a rank have failed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Suspicion {
    /// The suspect.
    pub rank: Rank,
    /// Its incarnation number in SWIM, which it raises to refute a suspicion.
    pub refutations: u16,
    /// The first few of them.
    pub witnesses: Vec<Rank>,
}

/// An engine's clocks at one moment.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ClockReading {
    /// The time that it makes epochs from; its host's until that is set.
    pub time: Epoch,
    /// Whether it has made epochs since its start, so that `time` can't go back.
    pub is_used: bool,
    /// The newest epoch in the stores that it has opened; 0 without any.
    pub stored: Epoch,
    /// Its host's time of day.
    pub host: Epoch,
    /// Seconds since that has last stepped, if it has.
    pub since_step_s: Option<u64>,
}

/// Tells an engine, by a detour, that it doesn't answer the sender directly.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LinkProbe {
    /// The sender.
    pub from: Rank,
    /// Whether that has lasted long enough for the link to count as broken.
    pub is_broken: bool,
}

/// A request for context 0 of a rank that the sender can't reach. The answer is that rank's.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DetourRequest {
    /// The rank.
    pub to: Rank,
    /// Number of the operation.
    pub opcode: u16,
    /// Its encoded request.
    pub body: Vec<u8>,
    /// How long the sender waits.
    pub timeout_ms: u32,
    /// How many more engines it may pass.
    pub hops: u8,
}

/// Asks for the right to serve reads of a pool for a few seconds.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LeaseRequest {
    /// The pool.
    pub pool: Uuid,
    /// Who asks.
    pub rank: Rank,
    /// The ranks to which its links are broken.
    pub unreachable: Vec<Rank>,
}

/// A granted lease.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LeaseReply {
    /// It holds for targets that have at least this version of the pool map.
    pub map_version: u32,
}

/// Tells an engine that large probes of its targets keep failing, while those of another engine work.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FailedProbes {
    /// The engine that has probed.
    pub from: Rank,
    /// Targets of the receiver.
    pub targets: Vec<u32>,
}
