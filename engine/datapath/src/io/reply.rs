//! Decoding a request and answering it.

use crate::xstream::state::Target;
use daos_common::{Der, Error, Result};
use daos_fabric::Incoming;
use daos_wire as wire;
use serde::de::DeserializeOwned;

/// The body of an answer, and what it has to wait for.
pub(crate) enum Answer {
    /// Until all that is committed here is durable.
    Settled(Vec<u8>),
    /// The same, but nobody is in a hurry: it causes no flush of its own.
    SettledLazily(Vec<u8>),
    /// Nothing: no crash can undo what it tells.
    Now(Vec<u8>),
}

impl Answer {
    pub(crate) async fn send(self, target: &Target, incoming: Incoming) {
        match self {
            Answer::Settled(body) => answer(target, incoming, Ok(body)).await,
            Answer::SettledLazily(body) => {
                let outcome = target.settled_lazily(&incoming).await.map(|()| body);
                reply(target, incoming, outcome);
            }
            Answer::Now(body) => reply(target, incoming, Ok(body)),
        }
    }
}

/// Answers a request when all that it may tell of is durable.
pub(crate) async fn answer<B: AsRef<[u8]>>(target: &Target, incoming: Incoming, outcome: Result<B>) {
    let outcome = target.settled(&incoming).await.and(outcome);
    reply(target, incoming, outcome);
}

/// Answers a request at once.
pub(crate) fn reply<B: AsRef<[u8]>>(target: &Target, incoming: Incoming, outcome: Result<B>) {
    match outcome {
        Ok(body) => incoming.reply(body.as_ref(), &[]),
        Err(error) => fail(target, incoming, &error),
    }
}

/// As [`reply`], with a payload behind a body of the given length.
pub(crate) fn reply_with_payload(target: &Target, incoming: Incoming, outcome: Result<(Vec<u8>, usize)>) {
    match outcome {
        Ok((answer, body_len)) => incoming.reply_whole(answer, body_len),
        Err(error) => fail(target, incoming, &error),
    }
}

pub(crate) fn fail(target: &Target, incoming: Incoming, error: &Error) {
    target.counters.errors.add(1);
    if error.code() == Der::PROTO {
        target.counters.malformed.add(1);
    }
    tracing::debug!("{error}");
    match wire::pool_of(incoming.message.body()) {
        // The sender would take it for a missing key. The pool's service knows whether the pool is gone, or only this part of it.
        Some(pool) if error.code() == Der::NONEXIST && target.shards.get(pool).is_err() => {
            incoming.fail(&Der::STALE.err(error.message()))
        }
        Some(pool) if !error.code().is_routine() => incoming.fail(&target.error_for_sender(pool, error.clone())),
        _ => incoming.fail(error),
    }
}

pub(crate) fn decode<T: DeserializeOwned>(target: &Target, incoming: &Incoming) -> Result<T> {
    wire::decode(incoming.message.body()).map_err(|error| error.at(format!("target {}", target.index)))
}
