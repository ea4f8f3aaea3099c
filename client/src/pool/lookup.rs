//! Finds pools and their services.
//!
//! A process may outlive all ranks that it knew at its start. So it asks the management ranks first, and then a few others, which are
//! different ones in each round: every engine can ask the management service. A pool's own ranks know its service without that.

use crate::rpc::retry::TIMEOUT;
use crate::runtime::context::Context;
use daos_common::pool_map::PoolMap;
use daos_common::{Rank, Result};
use daos_wire::mgmt::{PoolFindReply, PoolFindRequest};
use daos_wire::{Opcode, decode, encode};
use futures_util::StreamExt;
use futures_util::future::select;
use futures_util::stream::FuturesUnordered;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Other ranks that are asked in one round.
const OTHERS: usize = 3;
/// How long the management service has before a pool's ranks are asked too.
const HEAD_START: Duration = Duration::from_millis(250);

/// Sends a request that an engine answers from the system database.
pub(super) async fn ask_system<Q: Serialize, R: DeserializeOwned>(
    context: &Rc<Context>,
    opcode: Opcode,
    body: &Q,
) -> Result<R> {
    let candidates = || {
        let (management, mut others) = (context.system().management_ranks(), context.system().known_ranks());
        others.retain(|rank| !management.contains(rank));
        [management, &sample(&others)].concat()
    };
    let mut ranks = candidates();
    let timeout = if ranks.len() > 1 { TIMEOUT } else { Duration::MAX };
    Ok(context.call_moving_service(&mut ranks, opcode, body, timeout, async || Some(candidates())).await?.0)
}

/// The ranks that a pool's service is on now, if anybody says.
pub(super) async fn service_ranks(context: &Rc<Context>, pool: Uuid, map: Option<&PoolMap>) -> Option<Vec<Rank>> {
    let of_system = async {
        let found: PoolFindReply =
            ask_system(context, Opcode::PoolFind, &PoolFindRequest { pool: pool.to_string() }).await.ok()?;
        Some(found.service_ranks)
    };
    let of_pool = async {
        let map = map?;
        context.runtime().sleep(HEAD_START).await;
        let ask = async |rank| {
            let reply = context.send(rank, 0, Opcode::PoolServiceRanks, encode(&pool)?, &[], TIMEOUT).await?;
            decode(reply.message.body())
        };
        let serving = Vec::from_iter(map.ranks().filter(|rank| map.targets_of(*rank).iter().any(|it| it.is_read())));
        let answers = FuturesUnordered::from_iter(sample(&serving).into_iter().map(ask));
        answers.filter_map(|answer: Result<Vec<Rank>>| std::future::ready(answer.ok())).next().await
    };
    match select(pin!(of_system), pin!(of_pool)).await.factor_first() {
        (None, other) => other.await,
        (found, _) => found,
    }
}

/// A few of these ranks, far apart, and by chance.
fn sample(ranks: &[Rank]) -> Vec<Rank> {
    if ranks.len() <= OTHERS {
        return ranks.to_vec();
    }
    let first = Uuid::new_v4().as_u128() as usize % ranks.len();
    (0..OTHERS).map(|number| ranks[(first + number * ranks.len() / OTHERS) % ranks.len()]).collect()
}
