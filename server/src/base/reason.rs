//! The engines' reasons for failures. Their answers travel through the server with only a status; the message is kept beside the call
//! of the control plane that has asked, and goes to its caller with that status.

use daos_common::{Der, Error, Result};
use daos_proto::Message;
use daos_proto::drpc::Reason;
use std::sync::{Arc, Mutex, PoisonError};

tokio::task_local! {
    static LAST: Arc<Mutex<Option<Reason>>>;
}

/// Has work keep the reasons that it gets: with those of the current call, if it is a part of one.
pub fn kept<F: Future>(work: F) -> impl Future<Output = F::Output> {
    LAST.scope(LAST.try_with(Arc::clone).unwrap_or_default(), work)
}

/// Notes the reason behind an engine's answer, if it has one.
pub fn note(answer: &[u8]) {
    if let Some(reason) = Reason::decode(answer).ok().filter(|reason| reason.rc != 0) {
        // Nobody waits for what the server does by itself.
        let _ = LAST.try_with(|last| *last.lock().unwrap_or_else(PoisonError::into_inner) = Some(reason));
    }
}

/// What stands first in most answers.
#[derive(Clone, PartialEq, Message)]
struct Answer {
    /// As wide as any number that others have there.
    #[prost(int64, tag = "1")]
    status: i64,
}

/// The status in an answer: 0, or the negative number of an error.
pub fn status_in(answer: &impl Message) -> i32 {
    let first = Answer::decode(answer.encode_to_vec().as_slice()).map_or(0, |answer| answer.status);
    // Other numbers there mean something else.
    first.min(0) as i32
}

/// An answer that has only this status.
///
/// # Errors
/// `PROTO`: such answers have none.
pub fn failed<R: Message + Default>(code: Der) -> Result<R> {
    R::decode(Answer { status: code.rc().into() }.encode_to_vec().as_slice())
        .map_err(|error| Der::PROTO.err(error.to_string()))
}

/// The outcome that a status of engines stands for.
///
/// # Errors
/// The status, with the engine's reason where that is known.
pub fn of_status(status: i32, what: impl std::fmt::Display) -> Result<()> {
    Error::from_status(status, &what).map_err(|error| {
        let last = LAST.try_with(|last| last.lock().unwrap_or_else(PoisonError::into_inner).clone());
        match last.ok().flatten().filter(|reason| reason.rc == status) {
            Some(reason) => error.code().err(reason.text),
            None => error,
        }
    })
}
