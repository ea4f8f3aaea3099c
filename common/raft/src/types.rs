//! What a replicated service tells this crate about its types.

use crate::runtime::DriverRuntime;
use daos_common::Error;
use openraft::impls::OneshotResponder;
use openraft::{AnyError, Entry, ErrorSubject, ErrorVerb, NodeId, RaftTypeConfig, StorageError, StorageIOError};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A proposal that names the version of the state that it was derived from.
pub trait Guarded: Clone {
    /// That version.
    fn base(&self) -> u64;
}

/// The types of a replicated service. A proposal is answered with whether it took effect.
pub trait Types:
    RaftTypeConfig<
        D: Guarded,
        R = bool,
        Entry = Entry<Self>,
        SnapshotData: Clone + Serialize + DeserializeOwned,
        AsyncRuntime = DriverRuntime,
        Responder = OneshotResponder<Self>,
    >
{
}

/// Turns an error of a store into openraft's, which stops the replica.
pub(crate) fn write_error<I: NodeId>(subject: ErrorSubject<I>) -> impl FnOnce(Error) -> StorageError<I> {
    move |error| StorageIOError::new(subject, ErrorVerb::Write, AnyError::error(&error)).into()
}
