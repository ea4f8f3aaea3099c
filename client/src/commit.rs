//! Commits of transactions: parts by target, the leader, retries.
//!
//! The parts are made anew for every attempt, by the newest pool map. An attempt whose answer was lost may have taken
//! effect; every target that took part in it knows then, so that another leader answers as the first would have.
//!
//! What is written to a replicated object is in the part of every replica, what was read of it in that of every whole one: each
//! knows of all changes before they are acknowledged, and each speaks for the others if they are lost. Shards of erasure-coded
//! objects get all changes, too, but each only its part of the data ([`crate::parity`]). A change outside any
//! transaction is one of its own then ([`Object::change_replicas`]).

use crate::container::Container;
use crate::context::Context;
use crate::io::DAMAGED_MAX;
use crate::object::{self, Object, Route, beyond_redundancy};
use crate::operation::Operation;
use crate::parity::{self, Share};
use crate::rpc::{Retry, TargetRequest, is_passing};
use crate::transaction::{Change, Committing, Layouts, RESTARTS_MAX, Write, pause_before};
use daos_common::checksum::Sums;
use daos_common::placement::{LAYOUT_VERSION, Layout, ShardPlace};
use daos_common::wire::tx::{
    PARTS_MAX_BYTES, TxCommitRequest, TxEpochReply, TxGroup, TxHeader, TxPart, TxRead, TxTarget, TxWrite, encode_parts,
};
use daos_common::wire::{Opcode, decode, encode};
use daos_common::{Der, Epoch, ObjectId, Result, UnitOid, flags};
use rustc_hash::FxHashMap;
use std::rc::Rc;
use std::sync::Arc;
use uuid::Uuid;

/// Commits, and gives the epoch. Targets that know the operation have carried it out.
pub(crate) async fn commit(
    context: &Rc<Context>,
    container: &Arc<Container>,
    work: &mut Committing,
    operation: &Operation,
) -> Result<Epoch> {
    let presumes = work.reads.iter().any(|read| read.scope.is_presumed());
    let has_to_read = || Der::TX_RESTART.err("an engine of an older version can't check what a transaction presumes");
    if context.lacks_premises.get() && presumes {
        return Err(has_to_read());
    }
    let mut retry = Retry::patient(context);
    loop {
        let (map_version, parts) = match parts(container, work) {
            Err(error) if error.code() == Der::UNREACH => {
                Box::pin(container.pool.look_for_map(context)).await;
                retry.patiently(context, error).await.map_err(beyond_redundancy)?;
                continue;
            }
            parts => parts?,
        };
        let (parts, payload) = encode_parts(parts)?;
        let leader = parts.first().map(|place| place.target).ok_or_else(|| Der::INVAL.err("nothing to commit"))?;
        let header = TxHeader {
            pool: container.pool.uuid,
            cont_handle: container.handle,
            map_version,
            tx: operation.transaction(),
            operation: operation.id(),
            read_epoch: work.read_epoch,
            read_version: work.read_version,
            waits: work.waits,
        };
        let body = encode(&TxCommitRequest { header, parts })?;
        if payload.len() > PARTS_MAX_BYTES {
            let bytes = payload.len();
            return Err(Der::REC2BIG.err(format!("a transaction of {bytes} bytes; at most {PARTS_MAX_BYTES}")));
        }
        let (payload, timeout) = ([payload.as_slice()], retry.remaining());
        let request = TargetRequest {
            to: leader,
            others: &|| false,
            writes_back: false,
            opcode: Opcode::TxCommit,
            body,
            payload: &payload,
            timeout,
        };
        let sent = context.send_to_target(&container.pool, request).await;
        let error = match sent {
            Ok(reply) => return Ok(decode::<TxEpochReply>(reply.message.body())?.epoch),
            Err(error) if matches!(error.code(), Der::PROTO | Der::NOTSUPPORTED) && presumes => {
                context.lacks_premises.set(true);
                return Err(has_to_read());
            }
            Err(error) => error.at(format_args!("transaction {}", operation.transaction())),
        };
        if error.code() == Der::STALE {
            Box::pin(container.pool.refresh_map(context, map_version)).await?;
            if container.pool.map_version() > map_version {
                continue;
            }
        }
        if is_passing(error.code()) {
            Box::pin(container.pool.look_for_map(context)).await;
        }
        retry.after(context, error).await?;
    }
}

impl Object {
    /// Changes all replicas, or none, as this operation.
    ///
    /// # Errors
    /// As [`Object::update`]; `REC2BIG`: more than a transaction may hold.
    pub(crate) async fn change_replicas(
        &self,
        context: &Rc<Context>,
        mut operation: Operation,
        route: Route,
        change: Change,
    ) -> Result<()> {
        let mut writes = vec![Write { oid: self.oid(), route, change }];
        let (mut damaged, mut restarts) = (0, 0);
        let epoch = loop {
            let (reads, parity) = (Vec::new(), Vec::new());
            let layouts = Layouts::from_iter([(self.oid(), self.current_layout().into_owned())]);
            let mut work = Committing { read_epoch: 0, read_version: 0, reads, writes, layouts, parity, waits: true };
            let outcome = match parity::complete(context, self.container(), &mut work).await {
                Ok(()) => commit(context, self.container(), &mut work, &operation).await,
                Err(error) => Err(error),
            };
            match outcome {
                Err(error) if error.code() == Der::CSUM && damaged < DAMAGED_MAX => {
                    tracing::warn!("{error}; it is sent again");
                    damaged += 1;
                }
                // Something in the same rows has changed in between.
                Err(error) if error.code() == Der::TX_RESTART && restarts < RESTARTS_MAX => {
                    restarts += 1;
                    let pause = pause_before(restarts as u32, Uuid::new_v4().as_u64_pair().0);
                    context.runtime().sleep(pause).await;
                }
                outcome => break outcome?,
            }
            (writes, operation) = (work.writes, Operation::begin(context));
        };
        self.container().see_epoch(epoch);
        Ok(())
    }
}

/// Places anew what was placed by an older pool map than the newest; the oldest version that any is of then.
fn renew(container: &Container, layouts: &mut Layouts) -> Result<u32> {
    let newest = container.pool.map_version();
    for (oid, layout) in layouts.iter_mut().filter(|(_, layout)| layout.version < newest) {
        *layout = object::place(container, *oid)?;
    }
    Ok(layouts.values().map(|layout| layout.version).min().unwrap_or(newest))
}

fn address(oid: ObjectId, place: &ShardPlace) -> (TxTarget, UnitOid) {
    let target = TxTarget { rank: place.rank, target: place.index };
    (target, UnitOid { oid, shard: place.shard, layout: LAYOUT_VERSION })
}

/// A redundancy group of an object.
#[derive(Clone, Copy)]
struct Group {
    oid: ObjectId,
    index: u32,
    /// [`TxGroup::needed`].
    needed: u32,
}

impl Group {
    fn of(layout: &Layout, oid: ObjectId, route: Route) -> Group {
        Group { oid, index: object::group_of(layout, route).0, needed: layout.needed }
    }
}

/// What a target gets of a transaction, and the redundancy groups that it speaks for.
type Speaker = (TxPart, Vec<TxGroup>);

/// The parts of a transaction, and where they are.
#[derive(Default)]
struct Parts {
    parts: Vec<Speaker>,
    index_of: FxHashMap<TxTarget, usize>,
    groups: FxHashMap<(ObjectId, u32), TxGroup>,
}

impl Parts {
    /// The part of a shard's target, which speaks for the shard's group unless the shard is incomplete.
    fn of(&mut self, target: TxTarget, group: Group, place: &ShardPlace) -> &mut TxPart {
        let number = self.groups.len() as u32;
        let group = *self.groups.entry((group.oid, group.index)).or_insert(TxGroup { number, needed: group.needed });
        let index = *self.index_of.entry(target).or_insert_with(|| {
            self.parts.push((TxPart { target, reads: Vec::new(), writes: Vec::new() }, Vec::new()));
            self.parts.len() - 1
        });
        let (part, groups) = &mut self.parts[index];
        if !place.rebuilding && !groups.contains(&group) {
            groups.push(group);
        }
        part
    }
}

/// The version of the pool map, and the parts by target: that of the first write first.
fn parts(container: &Container, work: &mut Committing) -> Result<(u32, Vec<Speaker>)> {
    let version = renew(container, &mut work.layouts)?;
    let mut parts = Parts::default();
    for write in &work.writes {
        let mut sums = None;
        let (stripes, bytes) = (container.stripes(write.oid), parity::bytes_of(&write.change));
        let layout = &work.layouts[&write.oid];
        let group = Group::of(layout, write.oid, write.route);
        for place in object::replicas(layout, write.oid, write.route)? {
            let (target, oid) = address(write.oid, &place);
            let part = parts.of(target, group, &place);
            if let Some(stripes) = stripes {
                let share = Share { oid, index: place.shard % layout.group_size, stripes, scheme: container.scheme };
                match &write.change {
                    Change::Update { dkey, flags, iods, .. } => {
                        let flags = checked(*flags, place.rebuilding);
                        share.of_update((dkey, flags), iods, &bytes, &mut part.writes)?;
                    }
                    Change::Punch { .. } => {
                        share.of_punch(to_wire(write, &bytes, oid, place.rebuilding), &mut part.writes)
                    }
                }
                continue;
            }
            let write = to_wire(write, &bytes, oid, place.rebuilding);
            if let (TxWrite::Update { iods, data, .. }, Some(scheme)) = (&write, container.scheme) {
                let sums = match &sums {
                    Some(made) => made,
                    None => sums.insert(Sums::of(scheme, iods, &[data])?),
                };
                part.writes.push(TxWrite::Sums(sums.clone()));
            }
            part.writes.push(write);
        }
    }
    for parity in &work.parity {
        let Some(stripes) = container.stripes(parity.oid) else { continue };
        let layout = &work.layouts[&parity.oid];
        let group = Group::of(layout, parity.oid, parity.route);
        for place in object::replicas(layout, parity.oid, parity.route)? {
            let (target, oid) = address(parity.oid, &place);
            let share = Share { oid, index: place.shard % layout.group_size, stripes, scheme: container.scheme };
            share.of_parity(parity, &mut parts.of(target, group, &place).writes)?;
        }
    }
    for read in &work.reads {
        let layout = &work.layouts[&read.oid];
        let group = Group::of(layout, read.oid, read.route);
        for place in object::replicas(layout, read.oid, read.route)?.iter().filter(|place| !place.rebuilding) {
            let (target, oid) = address(read.oid, place);
            parts.of(target, group, place).reads.push(TxRead { oid, scope: read.scope.clone() });
        }
    }
    Ok((version, parts.parts))
}

/// The flags of a write for a shard; one that is `incomplete` can't check conditions.
fn checked(flags: u64, incomplete: bool) -> u64 {
    if incomplete { flags & !flags::COND_MASK } else { flags }
}

/// A write, whose data is `bytes`, as a replica gets it.
fn to_wire(write: &Write, bytes: &[u8], oid: UnitOid, incomplete: bool) -> TxWrite {
    match &write.change {
        Change::Update { dkey, flags, iods, .. } => {
            let (flags, data) = (checked(*flags, incomplete), bytes.to_vec());
            TxWrite::Update { oid, dkey: dkey.clone(), flags, iods: iods.clone(), data }
        }
        Change::Punch { dkeys, akeys, flags } => {
            TxWrite::Punch { oid, dkeys: dkeys.clone(), akeys: akeys.clone(), flags: checked(*flags, incomplete) }
        }
    }
}
