//! What a replicated service tells this crate about its types.

use crate::runtime::DriverRuntime;
use daos_common::Error;
use openraft::impls::OneshotResponder;
use openraft::{
    AnyError, Entry, EntryPayload, ErrorSubject, ErrorVerb, NodeId, RaftTypeConfig, StorageError, StorageIOError,
};

/// A proposal that names the version of the state that it was derived from.
pub trait Guarded: Clone {
    /// That version.
    fn base(&self) -> u64;

    /// About its encoded size. With the default, appends are bounded only by their number of entries and by the transport.
    fn bytes(&self) -> u64 {
        0
    }
}

/// The types of a replicated service. A proposal is answered with whether it took effect.
pub trait Types:
    RaftTypeConfig<
        D: Guarded,
        R = bool,
        Entry = Entry<Self>,
        SnapshotData: Clone,
        AsyncRuntime = DriverRuntime,
        Responder = OneshotResponder<Self>,
    >
{
}

/// About the encoded size of an entry's payload.
pub(crate) fn entry_bytes<C: Types>(entry: &Entry<C>) -> u64 {
    match &entry.payload {
        EntryPayload::Normal(proposal) => proposal.bytes(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

/// Turns an error of a store into openraft's, which stops the replica.
pub(crate) fn write_error<I: NodeId>(subject: ErrorSubject<I>) -> impl FnOnce(Error) -> StorageError<I> {
    move |error| StorageIOError::new(subject, ErrorVerb::Write, AnyError::error(&error)).into()
}
