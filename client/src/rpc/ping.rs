//! Ping: measures an engine's latency and bandwidth with echoed messages, for `daos health net-test`.

use crate::runtime::context::Context;
use daos_common::{Der, Rank, Result};
use daos_wire::Opcode;
use futures_util::future::join_all;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

/// Sends `count` messages with `payload_bytes` each to one context of a rank (0: its services, `1 + i`: target `i`),
/// `in_flight` at a time; how long each took to come back, `None` for those that didn't.
///
/// # Errors
/// `OOG`: the system has no such rank; `STALE`: the rank has no such context; `UNREACH`, `TIMEDOUT`: a first message, which
/// isn't counted, gets no answer.
pub async fn ping(
    context: &Rc<Context>,
    (rank, number): (Rank, u32),
    payload_bytes: usize,
    count: usize,
    in_flight: usize,
) -> Result<Vec<Option<Duration>>> {
    if !context.system().rank_uris().iter().any(|(known, _)| *known == rank) {
        return Err(Der::OOG.err(format!("the system has no rank {rank}")));
    }
    let (payload, limit) = (vec![0x5a; payload_bytes], context.system().operation_timeout());
    let parts = [&payload[..]];
    let send = || context.send(rank, number, Opcode::Ping, Vec::new(), &parts, limit);
    send().await?;
    let (next, times) = (Cell::new(0), RefCell::new(vec![None; count]));
    let sender = || async {
        while next.get() < count {
            let at = next.replace(next.get() + 1);
            let began = context.runtime().now();
            let whole = send().await.is_ok_and(|reply| reply.message.payload() == payload);
            times.borrow_mut()[at] = whole.then(|| context.runtime().now().duration_since(began));
        }
    };
    join_all((0..in_flight.max(1)).map(|_| sender())).await;
    Ok(times.into_inner())
}
