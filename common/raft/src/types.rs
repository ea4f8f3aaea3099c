//! What a replicated service tells this crate about its types.

use crate::runtime::DriverRuntime;
use openraft::impls::leader_id_adv::LeaderId;
use openraft::impls::{BoxedErrorSource, InlineBatch, ProgressResponder};
use openraft::{ChangeMembers, EntryPayload, Membership, Node, NodeId, RaftTypeConfig};
use std::fmt::Debug;
use std::marker::PhantomData;

/// A proposal that names the version of the state that it was derived from.
pub trait Guarded: openraft::AppData + Clone {
    /// That version.
    fn base(&self) -> u64;

    /// About its encoded size. With the default, appends are bounded only by their number of entries and by the transport.
    fn bytes(&self) -> u64 {
        0
    }
}

/// The types of a replicated service. A proposal is answered with whether it took effect.
pub trait Types: Copy + Default + Ord + Debug + 'static {
    /// Names a replica.
    type NodeId: NodeId;
    /// Where a replica is found.
    type Node: Node + Default;
    /// A change of the state.
    type Proposal: Guarded;
    /// The content of a snapshot.
    type State: Clone + 'static;
}

/// Those types as openraft takes them.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Config<C>(PhantomData<C>);

impl<C: Types> RaftTypeConfig for Config<C> {
    type D = C::Proposal;
    type R = bool;
    type NodeId = C::NodeId;
    type Node = C::Node;
    type Term = u64;
    type LeaderId = LeaderId<u64, C::NodeId>;
    type Vote = Vote<C::NodeId>;
    type Membership = Membership<C::NodeId, C::Node>;
    type MembershipEdit = ChangeMembers<C::NodeId, C::Node>;
    type Payload = Payload<C>;
    type Entry = Entry<C>;
    type Responder<T: openraft::OptionalSend + 'static> = ProgressResponder<Self, T>;
    type Batch<T: openraft::OptionalSend + 'static> = InlineBatch<T>;
    type AsyncRuntime = DriverRuntime;
    type ErrorSource = BoxedErrorSource;
}

/// A term, and the replica that leads in it.
pub type Leader<I> = LeaderId<u64, I>;
/// Whom a replica follows.
pub type Vote<I> = openraft::Vote<Leader<I>>;
/// Term, leader and index of an entry.
pub type LogId<I> = openraft::LogId<Leader<I>>;
/// The replicas, and the entry that names them.
pub type Members<I, N> = openraft::StoredMembership<Leader<I>, Membership<I, N>>;
/// What an entry holds.
pub type Payload<C> = EntryPayload<<C as Types>::Proposal, Membership<<C as Types>::NodeId, <C as Types>::Node>>;
/// An entry of the log.
pub type Entry<C> = openraft::Entry<Leader<<C as Types>::NodeId>, Payload<C>>;
/// The point of the log at which a snapshot was taken.
pub type SnapshotMeta<I, N> = openraft::SnapshotMeta<Leader<I>, Membership<I, N>>;
/// The state at one point of the log.
pub type Snapshot<C> = openraft::type_config::alias::SnapshotOf<Config<C>, <C as Types>::State>;

/// About the encoded size of an entry's payload.
pub(crate) fn entry_bytes<C: Types>(entry: &Entry<C>) -> u64 {
    match &entry.payload {
        EntryPayload::Normal(proposal) => proposal.bytes(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}
