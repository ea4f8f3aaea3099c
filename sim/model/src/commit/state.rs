//! The state of the commit model, and its translation into the arguments of `daos_dtx`.

use daos_common::pool_map::ComponentState;
use daos_common::{Der, Epoch, OperationId, Rank, Result};
use daos_dtx::fence::Fence;
use daos_dtx::leader::Progress;
use daos_dtx::participant::Held;
use daos_dtx::{MapView, Promise, Standing};
use daos_wire::tx::{TxGroup, TxOutcome, TxParty, TxTarget};
use std::ops::{Index, IndexMut};
use std::sync::LazyLock;

pub type ShardId = u8;
/// A client, and its one transaction.
pub type TxId = u8;
/// An epoch of a logical clock.
pub type Tick = u8;

pub const SHARDS: [ShardId; 3] = [0, 1, 2];
pub const TXS: [TxId; 2] = [0, 1];

/// An array that is indexed by the small IDs.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Each<T, const N: usize>(pub [T; N]);

#[derive(Clone, PartialEq, Eq, Hash, Default)]
pub struct World {
    pub shards: Each<Shard, 3>,
    pub clients: Each<Client, 2>,
    /// Sorted, since they arrive in any order.
    pub network: Vec<Message>,
    /// The pool service's.
    pub map: Map,
    pub faults: u8,
    pub resends: u8,
    /// What the last step has done, for the `sometimes` properties.
    pub event: Option<Event>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Event {
    ResumeCommitted,
    ResumeAborted,
    ResyncCommitted,
    ResyncAborted,
    LateAbortIgnored,
    ResendRecognised,
    ResendCommitted,
    ResendRefused,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Shard {
    pub store: Each<Stored, 2>,
    /// The store as of its last flush.
    pub disk: Each<Stored, 2>,
    pub memory: Each<Memory, 2>,
    pub map: Map,
    pub clock: Tick,
}

/// What a store has of one transaction.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Stored {
    pub entry: Option<Entry>,
    /// The epoch of its writes, which is in the resend table too.
    pub applied: Option<Tick>,
    pub is_applied_twice: bool,
}

/// An entry of the DTX table.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Entry {
    Prepared(Part),
    /// Committed, and this shard tells the others.
    Led(Part),
    /// Committed, and the leader tells the others.
    Followed(Part),
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Part {
    pub placement: Placement,
    pub epoch: Tick,
}

/// What a crash loses of one transaction.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Memory {
    /// That the prepared part stands for.
    pub attempt: Tick,
    pub running: Option<Running>,
    /// The attempt whose abort is being told.
    pub aborting: Option<Tick>,
    pub round: Option<Round>,
    pub fence: Option<SmallFence>,
}

/// A small [`Fence`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SmallFence {
    pub map: Map,
    pub attempt: Tick,
}

/// A refusal that waits for its fences.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Fencing {
    pub fence: SmallFence,
    pub is_awaited: Each<bool, 3>,
}

/// An attempt at its leader.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Running {
    /// Its epoch is the attempt's number.
    pub part: Part,
    pub progress: Progress,
    pub votes: Each<Option<Vote>, 3>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Vote {
    Prepared(Tick),
    Conflict,
    InProgress,
    Stale,
    Silent,
}

/// A round of questions, with what its shard knew when it began.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Round {
    pub part: Part,
    pub attempt: Tick,
    pub map: Map,
    pub answers: Each<Option<Outcome>, 3>,
}

/// A small [`TxOutcome`].
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Outcome {
    Committed(Tick),
    Prepared(Tick),
    Aborted,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Client {
    pub map: Map,
    pub has_sent: bool,
    pub awaits: Option<ShardId>,
    pub acknowledged: Option<Tick>,
    pub is_refused: bool,
    pub has_resent: bool,
    /// Of the request that it waits for.
    pub fencing: Option<Fencing>,
    /// For the invariants: the participant whose vote alone gave the acknowledged epoch.
    pub latest_voter: Option<ShardId>,
    /// For the invariants: a crash has lost a decision to commit.
    pub is_decision_lost: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Message {
    pub tx: TxId,
    pub from: ShardId,
    pub to: ShardId,
    pub body: Body,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Body {
    Prepare { attempt: Tick, map: Map },
    Abort { attempt: Tick },
    Commit { epoch: Tick, is_found: bool, is_final: bool },
}

/// The pool map: version 1 has all shards, and version 2 has lost one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Map {
    pub lost: Option<ShardId>,
}

/// The parties of an attempt.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Placement {
    pub leader: ShardId,
    pub map: Map,
}

impl World {
    pub fn post(&mut self, message: Message) {
        if let Err(at) = self.network.binary_search(&message) {
            self.network.insert(at, message);
        }
    }

    /// The shards whose data counts.
    pub fn survivors(&self) -> impl Iterator<Item = &Shard> {
        self.map.members().map(|id| &self.shards[id])
    }
}

impl Shard {
    pub fn flush(&mut self) {
        self.disk = self.store;
    }

    /// A new epoch, later than `seen`.
    pub fn tick_after(&mut self, seen: Tick) -> Tick {
        self.clock = self.clock.max(seen) + 1;
        self.clock
    }

    /// The part that waits here for an outcome from elsewhere.
    pub fn held(&self, tx: TxId) -> Option<Part> {
        self.store[tx].prepared().filter(|_| self.memory[tx].running.is_none())
    }

    /// Whether the other transaction holds the key.
    pub fn blocks(&self, tx: TxId) -> bool {
        self.store[1 - tx].prepared().is_some() || self.memory[1 - tx].running.is_some()
    }

    pub fn apply(&mut self, tx: TxId, epoch: Tick, entry: Entry) {
        self.clock = self.clock.max(epoch);
        self.store[tx] =
            Stored { entry: Some(entry), applied: Some(epoch), is_applied_twice: self.store[tx].applied.is_some() };
    }
}

impl Stored {
    pub fn prepared(&self) -> Option<Part> {
        if let Some(Entry::Prepared(part)) = self.entry { Some(part) } else { None }
    }

    /// Whether the writes are applied, or still can be.
    pub fn has_writes(&self) -> bool {
        self.applied.is_some() || self.prepared().is_some()
    }
}

impl Part {
    pub fn held(self, attempt: Tick) -> Held<'static> {
        let attempt = if attempt == Tick::MAX { Epoch::MAX } else { attempt.into() };
        Held { promise: self.placement.promise(), attempt, epoch: self.epoch.into() }
    }
}

impl Placement {
    pub fn participants(self) -> impl Iterator<Item = ShardId> {
        self.map.members().filter(move |id| *id != self.leader)
    }

    pub fn promise(self) -> &'static Promise {
        static ALL: LazyLock<[[Promise; 4]; 3]> = LazyLock::new(|| {
            SHARDS.map(|leader| {
                [Some(0), Some(1), Some(2), None].map(|lost| Placement { leader, map: Map { lost } }.make_promise())
            })
        });
        &ALL[usize::from(self.leader)][usize::from(self.map.lost.unwrap_or(3))]
    }

    fn make_promise(self) -> Promise {
        let party =
            |id| TxParty { target: target(id), groups: [TxGroup { number: 0, needed: 1 }].into_iter().collect() };
        let participants = self.participants().map(party).collect();
        Promise {
            leader: party(self.leader),
            participants,
            map_version: self.map.version(),
            operation: OperationId::NONE,
        }
    }
}

impl Map {
    pub fn members(self) -> impl Iterator<Item = ShardId> {
        SHARDS.into_iter().filter(move |id| self.lost != Some(*id))
    }
}

impl MapView for Map {
    fn version(&self) -> u32 {
        1 + u32::from(self.lost.is_some())
    }

    fn standing(&self, of: TxTarget) -> Option<Standing> {
        Some(match self.lost.map(target) == Some(of) {
            true => Standing { state: ComponentState::Down, out_version: 2, is_blank: false, recency: (2, u32::MAX) },
            false => {
                Standing { state: ComponentState::UpIn, out_version: 0, is_blank: false, recency: (u32::MAX, u32::MAX) }
            }
        })
    }

    fn accepted(&self) -> Option<u32> {
        None
    }
}

impl SmallFence {
    pub fn real(self) -> Fence {
        Fence { map_version: self.map.version(), attempt: self.attempt.into() }
    }
}

impl Vote {
    pub fn real(self) -> Result<Epoch> {
        match self {
            Vote::Prepared(epoch) => Ok(epoch.into()),
            Vote::Conflict => Err(Der::TX_RESTART.into()),
            Vote::InProgress => Err(Der::INPROGRESS.into()),
            Vote::Stale => Err(Der::STALE.into()),
            Vote::Silent => Err(Der::TIMEDOUT.into()),
        }
    }
}

impl Outcome {
    /// `None` for "undecided", which is as good as no answer.
    pub fn of(real: TxOutcome) -> Option<Outcome> {
        match real {
            TxOutcome::Committed(epoch) => Some(Outcome::Committed(epoch as Tick)),
            TxOutcome::Prepared(epoch) => Some(Outcome::Prepared(epoch as Tick)),
            TxOutcome::Aborted => Some(Outcome::Aborted),
            TxOutcome::Undecided => None,
        }
    }

    pub fn real(self) -> TxOutcome {
        match self {
            Outcome::Committed(epoch) => TxOutcome::Committed(epoch.into()),
            Outcome::Prepared(epoch) => TxOutcome::Prepared(epoch.into()),
            Outcome::Aborted => TxOutcome::Aborted,
        }
    }
}

pub fn target(id: ShardId) -> TxTarget {
    TxTarget { rank: Rank(id.into()), target: 0 }
}

impl<T: Copy + Default, const N: usize> Default for Each<T, N> {
    fn default() -> Self {
        Each([T::default(); N])
    }
}

impl<T, const N: usize> Index<u8> for Each<T, N> {
    type Output = T;

    fn index(&self, id: u8) -> &T {
        &self.0[usize::from(id)]
    }
}

impl<T, const N: usize> IndexMut<u8> for Each<T, N> {
    fn index_mut(&mut self, id: u8) -> &mut T {
        &mut self.0[usize::from(id)]
    }
}
