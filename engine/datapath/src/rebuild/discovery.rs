//! Source discovery: while shards move in a large pool, each target learns who has objects for it without asking all others.
//!
//! Every target scans its objects and sends an offer to each target that gets some. The targets form a tree. A reduction up the tree
//! and a broadcast down tell each one that all offers were made, and a fingerprint of those that were made to it. Offers are kept in
//! memory only: a target whose own don't match, as after a restart, asks all others.
//!
//! The resend tables are merged on the same way. Every target needs all of them, since an operation may have left no object to offer.
//!
//! Each step runs when a neighbour asks for its outcome, and is cached until the pool map changes. So it depends on no other target's
//! rebuild, and a restarted target does its steps again.
//!
//! Cost per container: an RPC for each pair of targets between which objects move, two for each target, and two more every
//! [`POLL_TIME`] while the scans last.

use super::scan::look;
use super::source::open;
use crate::shard::offers::Scope;
use crate::shard::pool_shard::{Opened, PoolShard};
use crate::shard::scan_cache::ENTRIES_MAX;
use crate::xstream::lifetime::while_open;
use crate::xstream::state::Target;
use daos_common::placement::Spread;
use daos_common::pool_map::PoolMap;
use daos_common::{Der, Epoch, OperationId, Result, pool_map};
use daos_fabric::Incoming;
use daos_failpoints as failpoints;
use daos_failpoints::planted::Bug;
use daos_failpoints::{fail_point, planted};
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::rebuild::{Gathered, RebuildCont, RebuildGatherRequest, RebuildOfferRequest};
use daos_wire::tx::TxTarget;
use futures_util::future::{Either, LocalBoxFuture, select, try_join, try_join_all};
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;
use xxhash_rust::xxh3::xxh3_64;

/// How long a neighbour's request waits for the outcome before it is told to come again, and the timeout of all requests.
const POLL_TIME: Duration = Duration::from_secs(3);
const TIMEOUT: Duration = Duration::from_secs(20);
/// Offers under way at once.
const OFFERS: usize = 32;
/// Entries of the resend table that are read in one step, and the most that are merged: 25 MB.
const OPERATIONS: usize = 4096;
const OPERATIONS_MAX: usize = 1 << 20;

/// The most targets that simply ask each other, which needs no wait for the slowest scan; and the children of a target in the tree.
fn shape() -> (usize, usize) {
    if failpoints::in_small_steps() { (6, 2) } else { (32, 16) }
}

/// What a target has to know before it pulls a container.
pub(super) struct Sources {
    /// Those that have objects for it; `None`: any may have some.
    pub(super) targets: Option<Vec<TxTarget>>,
    /// The epoch of the offers, and the resend tables of all.
    pub(super) gathered: Rc<Gathered>,
}

/// Finds the sources of this target; `None`: it has to ask all targets, also for their resend tables.
///
/// # Errors
/// As [`crate::rebuild::scan::list`], of any target.
pub(super) async fn find(
    target: &Rc<Target>,
    shard: &Rc<PoolShard>,
    map: &Arc<PoolMap>,
    cont: &RebuildCont,
) -> Result<Option<Sources>> {
    // Else only a few are rebuilt, and those have shards from nearly all others.
    if !shard.map.all_rebuild() || map.targets.iter().filter(|it| it.state.takes_part()).count() <= shape().0 {
        return Ok(None);
    }
    let node = Node::new(target, shard, map.clone(), cont.cont, cont.spread)?;
    let gathered = node.outcome(Scope::Pool).await?;
    if gathered.is_incomplete {
        return Ok(None);
    }
    let offered = shard.offers.sources(cont.cont);
    let expected = gathered.offers.iter().find(|(to, _)| *to as usize == node.position).map_or(0, |(_, sum)| *sum);
    let has_all = offered.iter().map(|source| hash(*source)).fold(0, u64::wrapping_add) == expected;
    let targets = offered.iter().filter_map(|id| map.targets.get(*id as usize)).map(address).collect();
    Ok(Some(Sources { targets: (has_all || planted::is(Bug::LostOffersIgnored)).then_some(targets), gathered }))
}

/// Takes a source's offer.
///
/// # Errors
/// `STALE`: it works by an older map.
pub async fn take_offer(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: RebuildOfferRequest = wire::decode(incoming.message.body())?;
    let shard = target.shards.get(request.pool)?;
    target.ensure_map(&shard, request.map_version).await?;
    current_map(&shard, request.map_version)?;
    shard.offers.add(request.cont, request.source);
    wire::encode(&())
}

/// Answers a neighbour in the tree: the payload behind its body, and the length of that body.
///
/// # Errors
/// `AGAIN`: the outcome isn't known yet; as [`find`].
pub async fn answer(target: &Rc<Target>, incoming: &Incoming) -> Result<(Vec<u8>, usize)> {
    let request: RebuildGatherRequest = wire::decode(incoming.message.body())?;
    let shard = target.shards.get(request.pool)?;
    target.ensure_map(&shard, request.map_version).await?;
    let node = Node::new(target, &shard, current_map(&shard, request.map_version)?, request.cont, request.spread)?;
    let outcome = node.outcome(if request.child.is_some() { Scope::Pool } else { Scope::Subtree });
    let Either::Left((gathered, _)) = select(pin!(outcome), pin!(target.runtime.sleep(POLL_TIME))).await else {
        return Err(Der::AGAIN.err("the targets are still scanning their objects"));
    };
    let mut gathered = Gathered::clone(&*gathered?);
    if let Some(child) = request.child {
        gathered.offers.retain(|(to, _)| ancestors(*to as usize).any(|above| above == child as usize));
    }
    let body = wire::encode(&())?;
    let body_len = body.len();
    Ok((wire::encode_behind(body, &gathered)?, body_len))
}

fn current_map(shard: &PoolShard, version: u32) -> Result<Arc<PoolMap>> {
    let stale = || Der::STALE.err(format!("pool {}: map version {version}, now {}", shard.pool, shard.map.version()));
    shard.map.get().filter(|map| map.version == version).ok_or_else(stale)
}

fn address(target: &pool_map::Target) -> TxTarget {
    TxTarget { rank: target.rank, target: target.index }
}

fn hash(source: u32) -> u64 {
    xxh3_64(&source.to_le_bytes())
}

/// A position, and all above it up to the root.
fn ancestors(position: usize) -> impl Iterator<Item = usize> {
    std::iter::successors(Some(position), |position| Some(position.checked_sub(1)? / shape().1))
}

/// This target in the tree of one pool map, for one container.
#[derive(Clone)]
struct Node {
    target: Rc<Target>,
    shard: Rc<PoolShard>,
    map: Arc<PoolMap>,
    cont: Uuid,
    spread: Spread,
    /// Numbers in the pool map of those who take part, ascending: the tree, level by level.
    members: Rc<[u32]>,
    position: usize,
}

impl Node {
    fn new(target: &Rc<Target>, shard: &Rc<PoolShard>, map: Arc<PoolMap>, cont: Uuid, spread: Spread) -> Result<Node> {
        let members: Rc<[u32]> = map.targets.iter().filter(|it| it.state.takes_part()).map(|it| it.id).collect();
        let position = shard.map.target(target.address()).and_then(|own| members.binary_search(&own.id).ok());
        let position = position.ok_or_else(|| Der::STALE.err("this target takes no part in the rebuild"))?;
        Ok(Node { target: target.clone(), shard: shard.clone(), map, cont, spread, members, position })
    }

    fn member(&self, position: usize) -> TxTarget {
        address(&self.map.targets[self.members[position] as usize])
    }

    /// The outcome of a gathering, which is started if it has to be.
    fn outcome(&self, scope: Scope) -> LocalBoxFuture<'_, Result<Rc<Gathered>>> {
        async move {
            current_map(&self.shard, self.map.version)?;
            let (outcome, is_new) = self.shard.offers.subscribe(self.cont, scope);
            if is_new {
                self.target.runtime.spawn(self.clone().gather(scope)).detach();
            }
            let outcome = outcome.await;
            current_map(&self.shard, self.map.version)?;
            outcome.map_err(|_| Der::STALE.err("the pool map has changed"))?
        }
        .boxed_local()
    }

    async fn gather(self, scope: Scope) {
        let work = async {
            match (scope, ancestors(self.position).nth(1)) {
                (Scope::Subtree, _) => self.gather_subtree().await.map(Rc::new),
                (Scope::Pool, None) => self.outcome(Scope::Subtree).await,
                (Scope::Pool, Some(parent)) => self.ask(parent, Some(self.position as u32)).await.map(Rc::new),
            }
        };
        let outcome = match while_open(&self.target, &self.shard, work).await {
            Err(error) if error.code() == Der::UNREG => Ok(Rc::new(incomplete())),
            outcome => outcome,
        };
        if self.shard.map.version() == self.map.version {
            self.shard.offers.finish(self.cont, scope, outcome);
        }
    }

    async fn gather_subtree(&self) -> Result<Gathered> {
        let first = self.position * shape().1 + 1;
        let children = (first..self.members.len().min(first + shape().1)).map(|child| self.ask(child, None));
        let (own, mut all) = try_join(self.offer(), try_join_all(children)).await?;
        all.push(own);
        Ok(merge(all))
    }

    async fn ask(&self, neighbour: usize, child: Option<u32>) -> Result<Gathered> {
        let (pool, cont, map_version, spread) = (self.shard.pool, self.cont, self.map.version, self.spread);
        let body = wire::encode(&RebuildGatherRequest { pool, cont, map_version, spread, child })?;
        loop {
            self.target.shards.get(pool)?;
            match self.target.peers.call(self.member(neighbour), Opcode::RebuildGather, &body, &[], TIMEOUT).await {
                Err(error) if error.code() == Der::AGAIN => {}
                reply => return wire::decode(reply?.message.payload()),
            }
        }
    }

    /// Makes this target's offers.
    async fn offer(&self) -> Result<Gathered> {
        let (pool, cont, map_version) = (self.shard.pool, self.cont, self.map.version);
        let (_, opened) = open(&self.target, pool, cont, map_version).await?;
        let epoch = self.target.clock.now();
        self.target.lock_waiters.wait_while(&opened.dtx.locks, |locks| locks.blocks_listing(epoch)).await?;
        let (receivers, source) = (self.scan(&opened, epoch).await?, self.members[self.position]);
        let body = &wire::encode(&RebuildOfferRequest { pool, cont, map_version, source })?;
        let send = |to: &usize| self.target.peers.call(self.member(*to), Opcode::RebuildOffer, body, &[], TIMEOUT);
        stream::iter(&receivers).map(send).buffer_unordered(OFFERS).try_for_each(async |_| Ok(())).await?;
        fail_point!(
            OffersMade,
            self.target.address().rank,
            receivers.first().map_or(failpoints::Rank::NONE, |to| self.member(*to).rank)
        );
        let offers = receivers.iter().map(|to| (*to as u32, hash(source))).collect();
        let operations = self.operations(&opened).await?;
        // No crash may take back an operation that others have learned of.
        self.shard.store()?.settled().await?;
        Ok(Gathered { is_incomplete: false, epoch, offers, operations })
    }

    /// The positions of those who get objects from this target. What they will ask for is cached, as far as there is room.
    async fn scan(&self, opened: &Opened, epoch: Epoch) -> Result<BTreeSet<usize>> {
        let (mut receivers, mut after, mut entries) = (BTreeSet::new(), None, 0);
        loop {
            self.target.shards.get(self.shard.pool)?;
            current_map(&self.shard, self.map.version)?;
            let found = look(&self.target, &self.shard, &opened.vos, (self.cont, self.spread), after, epoch)?;
            receivers.extend(found.entries.keys().filter_map(|id| self.members.binary_search(id).ok()));
            let (before, is_last) = (std::mem::replace(&mut after, found.upto), found.is_last);
            entries += found.count;
            if entries <= ENTRIES_MAX / 2 {
                self.shard.scan_cache.add((self.cont, self.spread), before, found);
            }
            if is_last {
                return Ok(receivers);
            }
            self.target.runtime.sleep(Duration::ZERO).await;
        }
    }

    async fn operations(&self, opened: &Opened) -> Result<Vec<(OperationId, Epoch)>> {
        let mut all: Vec<(OperationId, Epoch)> = Vec::new();
        loop {
            let more = opened.vos.resends().operations(all.last().map(|(id, _)| *id), OPERATIONS)?;
            all.extend(&more);
            if more.len() < OPERATIONS || all.len() > OPERATIONS_MAX {
                return Ok(all);
            }
            self.target.runtime.sleep(Duration::ZERO).await;
        }
    }
}

fn incomplete() -> Gathered {
    Gathered { is_incomplete: true, ..Gathered::default() }
}

fn merge(all: Vec<Gathered>) -> Gathered {
    let (mut epoch, mut offers, mut slots) = (Epoch::MAX, BTreeMap::<u32, u64>::new(), BTreeMap::new());
    for gathered in all {
        epoch = epoch.min(gathered.epoch);
        for (to, sum) in gathered.offers {
            offers.entry(to).and_modify(|all| *all = all.wrapping_add(sum)).or_insert(sum);
        }
        for operation @ (id, _) in gathered.operations {
            slots.entry((id.session, id.slot)).and_modify(|last| *last = operation.max(*last)).or_insert(operation);
        }
        if gathered.is_incomplete || slots.len() > OPERATIONS_MAX {
            return incomplete();
        }
    }
    Gathered {
        is_incomplete: false,
        epoch,
        offers: offers.into_iter().collect(),
        operations: slots.into_values().collect(),
    }
}
