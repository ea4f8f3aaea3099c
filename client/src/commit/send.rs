//! Commits of transactions: parts by target, the leader, retries.
//!
//! The parts are made anew for every attempt, by the newest pool map. An attempt whose answer was lost may have taken
//! effect; every target that took part in it knows then, so that another leader answers as the first would have.
//!
//! What is written to a replicated object is in the part of every replica, what was read of it in that of every whole one: each
//! knows of all changes before they are acknowledged, and each speaks for the others if they are lost. Shards of erasure-coded
//! objects get all changes, too, but each only its part of the data ([`crate::commit::parity`]). A change outside any
//! transaction is one of its own then ([`change_replicas`]).

use super::frames;
use super::own_writes::OwnWrites;
use super::parity::{ShardPart, Shortcuts};
use super::staging::{Draft, Staging, UNSTAGED_MAX_BYTES, Update};
use super::{column, removal};
use super::{parity, read_only};
use crate::container::handle::Container;
use crate::object::handle::Object;
use crate::object::route;
use crate::object::route::{Route, beyond_redundancy};
use crate::pool::targets::TargetRequest;
use crate::read::fetch::DAMAGED_MAX;
use crate::rpc::retry::Retry;
use crate::runtime::context::Context;
use crate::runtime::operation::Operation;
use crate::tx::sets::{Change, Committing, Layouts, Write};
use crate::tx::transaction::{RESTARTS_MAX, Transaction, pause_before};
use daos_common::checksum::Sums;
use daos_common::placement::{LAYOUT_VERSION, Layout, ShardPlace};
use daos_common::{Der, Epoch, Error, ObjectId, Result, UnitOid, flags};
use daos_erasure::Cell;
use daos_erasure::Stripes;
use daos_wire::direct::encode_parts;
use daos_wire::tx::{
    PARTS_MAX_BYTES, Peek, Precondition, ReadScope, TxCommitReply, TxCommitRequest, TxDeltaRequest, TxGroup, TxHeader,
    TxRead, TxTarget, TxWrite,
};
use daos_wire::{Opcode, decode, encode};
use rustc_hash::FxHashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use uuid::Uuid;

/// Commits, and gives the epoch. Targets that know the operation have carried it out.
async fn commit(
    context: &Rc<Context>,
    container: &Arc<Container>,
    work: &mut Committing,
    operation: &Operation,
) -> Result<Epoch> {
    let presumes = work.reads.iter().any(|read| read.scope.is_presumed());
    let has_to_read = || Der::TX_RESTART.err("an engine of an older version can't check what a transaction presumes");
    if context.lacks_preconditions.get() && presumes {
        return Err(has_to_read());
    }
    let (mut retry, mut is_first) = (Retry::patient(context), true);
    loop {
        let map_version = renew(container, &mut work.layouts)?;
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
        let staging = std::mem::take(&mut is_first).then(|| Staging {
            context,
            container,
            operation: operation.id(),
            timeout: retry.limit() / 2,
        });
        let Message { leader, opcode, body, payload } = match message(container, work, header, staging).await {
            Err(error) if error.code() == Der::UNREACH => {
                Box::pin(container.pool.look_for_map(context)).await;
                retry.patiently(context, error).await.map_err(beyond_redundancy)?;
                continue;
            }
            message => message?,
        };
        let (payload, timeout) = ([payload.as_slice()], retry.remaining());
        let request = TargetRequest {
            to: leader,
            others: &|| false,
            writes_back: false,
            opcode,
            body,
            payload: &payload,
            timeout,
        };
        let sent = context.send_to_target(&container.pool, request).await;
        let error = match sent {
            Ok(reply) => {
                let TxCommitReply { epoch, instead } = decode(reply.message.body())?;
                if instead.is_empty() {
                    return Ok(epoch);
                }
                work.instead = instead;
                return Err(
                    Der::TX_RESTART.err("a dkey isn't as the transaction presumes, or another one is at work on it")
                );
            }
            Err(error) if matches!(error.code(), Der::PROTO | Der::NOTSUPPORTED) && presumes => {
                context.lacks_preconditions.set(true);
                return Err(has_to_read());
            }
            Err(error) => error.at(format_args!("transaction {}", operation.transaction())),
        };
        if !Box::pin(container.pool.was_stale(context, map_version, &error)).await? {
            Box::pin(container.pool.back_off(context, &mut retry, error)).await?;
        }
    }
}

/// One attempt of a commit.
struct Message {
    leader: TxTarget,
    opcode: Opcode,
    body: Vec<u8>,
    payload: Vec<u8>,
}

/// # Errors
/// `UNREACH`: too few shards are in service; `NOTSUPPORTED`: too few for its shortcut; `REC2BIG`.
async fn message(
    container: &Container,
    work: &Committing,
    header: TxHeader,
    staging: Option<Staging<'_>>,
) -> Result<Message> {
    if work.is_column_update {
        let (request, payload) = column::request(container, work, header)?;
        return Ok(Message {
            leader: request.leader,
            opcode: Opcode::TxCommitColumn,
            body: encode(&request)?,
            payload,
        });
    }
    if work.delta.is_some() && !parity::suits_delta(container, work) {
        return Err(Der::NOTSUPPORTED.err("a parity delta takes a group with all shards in service"));
    }
    let mut drafts = parts(container, work)?;
    let large = drafts.iter().map(Draft::large_bytes).sum();
    check_size(large)?;
    if let Some(staging) = staging.filter(|_| large > UNSTAGED_MAX_BYTES && work.delta.is_none()) {
        Box::pin(staging.run(&mut drafts)).await;
    }
    let staged: u64 = drafts.iter().map(Draft::staged_bytes).sum();
    let (parts, payload) = encode_parts(drafts.into_iter().map(Draft::finish));
    // It has to fit when it is sent again, too.
    check_size(staged + payload.len() as u64)?;
    let leader = parts.first().map(|place| place.target).ok_or_else(|| Der::INVAL.err("nothing to commit"))?;
    let (opcode, body) = match work.delta.map(Stripes::cell_records) {
        Some(cell_records) => (Opcode::TxCommitDelta, encode(&TxDeltaRequest { header, parts, cell_records })?),
        None => (
            Opcode::TxCommit,
            encode(&TxCommitRequest { header, parts, peek: peek(work), unlink: work.unlink.clone() })?,
        ),
    };
    Ok(Message { leader, opcode, body, payload })
}

/// Commits as a new operation, with the parity of what it writes; the epoch.
///
/// # Errors
/// As [`Transaction::commit`].
pub(crate) async fn commit_with_parity(
    context: &Rc<Context>,
    container: &Arc<Container>,
    work: &mut Committing,
) -> Result<Epoch> {
    parity::complete(context, container, work, Shortcuts::default()).await?;
    loop {
        match commit(context, container, work, &Operation::begin(context)).await {
            Err(error) if matches!(error.code(), Der::TGT_RETRY | Der::DATA_LOSS) => {
                if !Box::pin(removal::widen(context, container, work)).await? {
                    let restarts = error.code() == Der::TGT_RETRY || work.unlink.is_some();
                    return Err(if restarts { Der::TX_RESTART.err(error.message()) } else { error });
                }
            }
            outcome => return outcome,
        }
    }
}

/// What to ask for in case of a refusal: the dkeys that a transaction presumes are taken to be alike.
fn peek(work: &Committing) -> Option<Peek> {
    work.reads.iter().find_map(|read| match &read.scope {
        ReadScope::Presumed { precondition: Precondition::Begins { akey, bytes, .. }, .. } => {
            Some(Peek { akey: akey.clone(), bytes: bytes.len() as u64 })
        }
        _ => None,
    })
}

fn check_size(bytes: u64) -> Result<()> {
    if bytes > PARTS_MAX_BYTES as u64 {
        return Err(Der::REC2BIG.err(format!("a transaction of {bytes} bytes; at most {PARTS_MAX_BYTES}")));
    }
    Ok(())
}

/// Changes all replicas of an object, or none, as this operation; the epoch.
///
/// # Errors
/// As [`Object::update`]; `REC2BIG`: more than a transaction may hold.
pub(crate) async fn change_replicas(
    object: &Object,
    context: &Rc<Context>,
    mut operation: Operation,
    route: Route,
    change: Change,
) -> Result<Epoch> {
    let mut writes = vec![Write { oid: object.oid(), route, change }];
    let (mut damaged, mut restarts, mut tried_column) = (0, 0, None);
    let mut shortcuts = Shortcuts {
        delta: !context.lacks_deltas.get(),
        absent: !object.is_rewritten.load(Ordering::Relaxed),
        is_new: false,
    };
    let epoch = loop {
        let mut work = Committing::of_object(object, writes);
        let is_likely_new = |cell: &Cell| shortcuts.absent && (shortcuts.is_new || cell.recx.idx == 0);
        let cell = column::cell_of(object.container(), &work).filter(|cell| shortcuts.delta && !is_likely_new(cell));
        tried_column = cell.map(|cell| cell.column).or(tried_column);
        (work.is_column_update, work.column) = (cell.is_some(), tried_column);
        let completed = if cell.is_some() {
            Ok(())
        } else {
            parity::complete(context, object.container(), &mut work, shortcuts).await
        };
        // The operation stays the same until a leader has refused it: an attempt without an answer may have taken effect.
        let (outcome, mut is_refused) = match completed {
            Ok(()) => (commit(context, object.container(), &mut work, &operation).await, true),
            Err(error) => (Err(error), false),
        };
        match outcome.as_ref().map_err(Error::code) {
            Err(Der::CSUM) if damaged < DAMAGED_MAX => {
                outcome.as_ref().err().iter().for_each(|error| tracing::warn!("{error}; it is sent again"));
                damaged += 1;
            }
            // The second time its dkey has other akeys.
            Err(Der::NEED_TX) if shortcuts.is_new => shortcuts = Shortcuts::default(),
            Err(Der::NEED_TX) => (shortcuts.absent, shortcuts.is_new) = (true, true),
            Err(code @ (Der::UNREG | Der::NOTSUPPORTED | Der::TX_RESTART))
                if work.delta.is_some() || work.is_column_update =>
            {
                context.lacks_deltas.set(context.lacks_deltas.get() || code == Der::UNREG);
                (shortcuts, is_refused) = (Shortcuts::default(), code == Der::TX_RESTART);
            }
            Err(Der::TX_RESTART) if work.reads.iter().any(|read| read.scope.is_presumed()) => {
                object.is_rewritten.store(true, Ordering::Relaxed);
                shortcuts.absent = false;
            }
            // Something in the same rows has changed in between.
            Err(Der::TX_RESTART) if restarts < RESTARTS_MAX => {
                restarts += 1;
                // A column update doesn't restart, and may be possible by now.
                shortcuts.delta |= tried_column.is_some() && is_refused;
                let pause = pause_before(restarts as u32, Uuid::new_v4().as_u64_pair().0);
                context.runtime().sleep(pause).await;
            }
            _ => break outcome?,
        }
        writes = work.writes;
        if is_refused {
            operation = Operation::begin(context);
        }
    };
    object.container().see_epoch(epoch);
    Ok(epoch)
}

/// Places anew what was placed by an older pool map than the newest; the oldest version that any is of then.
fn renew(container: &Container, layouts: &mut Layouts) -> Result<u32> {
    let newest = container.pool.map_version();
    for (oid, layout) in layouts.iter_mut().filter(|(_, layout)| layout.version < newest) {
        *layout = route::place(container, *oid)?;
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
        Group { oid, index: route::group_of(layout, route).0, needed: layout.needed }
    }
}

/// The parts of a transaction, and where they are.
#[derive(Default)]
struct Parts {
    parts: Vec<Draft>,
    index_of: FxHashMap<TxTarget, usize>,
    groups: FxHashMap<(ObjectId, u32), TxGroup>,
}

impl Parts {
    /// Adds to the part of each shard of an erasure-coded group.
    fn of_coded(
        &mut self,
        container: &Container,
        work: &Committing,
        oid: ObjectId,
        route: Route,
        add: impl Fn(ShardPart, &mut Draft) -> Result<()>,
    ) -> Result<()> {
        let (Some(stripes), layout) = (container.stripes(oid), &work.layouts[&oid]) else { return Ok(()) };
        let group = Group::of(layout, oid, route);
        shards(container, work, oid, route)?.iter().try_for_each(|place| {
            let (target, oid) = address(oid, place);
            add(
                ShardPart { oid, index: place.shard % layout.group_size, stripes, scheme: container.scheme },
                self.of(target, group, place),
            )
        })
    }

    /// The part of a shard's target, which speaks for the shard's group unless the shard is incomplete.
    fn of(&mut self, target: TxTarget, group: Group, place: &ShardPlace) -> &mut Draft {
        let number = self.groups.len() as u32;
        let group = *self.groups.entry((group.oid, group.index)).or_insert(TxGroup { number, needed: group.needed });
        let index = *self.index_of.entry(target).or_insert_with(|| {
            self.parts.push(Draft::new(target));
            self.parts.len() - 1
        });
        let draft = &mut self.parts[index];
        if !place.rebuilding && !draft.groups.contains(&group) {
            draft.groups.push(group);
        }
        draft
    }
}

/// The shards that a change of a group has to reach, the leader first. That knows of an earlier attempt as a column update.
fn shards(container: &Container, work: &Committing, oid: ObjectId, route: Route) -> Result<Vec<ShardPlace>> {
    let layout = &work.layouts[&oid];
    let places = route::replicas(layout, oid, route, container.leading_shard(layout))?;
    match work.column {
        Some(column) if places[0].shard % layout.group_size < layout.needed => {
            route::replicas(layout, oid, route, column as usize)
        }
        _ => Ok(places),
    }
}

/// The parts by target: that of the first write first.
fn parts(container: &Container, work: &Committing) -> Result<Vec<Draft>> {
    let mut parts = Parts::default();
    for write in &work.writes {
        let (stripes, data) = (container.stripes(write.oid), &write.change.memory());
        let sums = match (&write.change, container.scheme, stripes) {
            (Change::Update { iods, .. }, Some(scheme), None) => {
                Some(Sums::of(scheme, iods, &data.as_slices(data.len()))?)
            }
            _ => None,
        };
        let layout = &work.layouts[&write.oid];
        let group = Group::of(layout, write.oid, write.route);
        let places = shards(container, work, write.oid, write.route)?;
        let knows_all =
            |place: &ShardPlace| (place.shard % layout.group_size) as usize >= container.leading_shard(layout);
        for place in places.iter().copied() {
            let (target, oid) = address(write.oid, &place);
            let (draft, index) = (parts.of(target, group, &place), place.shard % layout.group_size);
            let share = stripes.map(|stripes| ShardPart { oid, index, stripes, scheme: container.scheme });
            match &write.change {
                Change::Update { dkey, flags, iods, .. } => {
                    let unknown = if knows_all(&places[0]) && !knows_all(&place) { flags::AT_END } else { 0 };
                    let flags = checked(*flags & !unknown, place.rebuilding);
                    let update = Update { oid, dkey, flags, iods, elsewhere: false, data };
                    match share {
                        Some(share) => share.of_update(&update, draft)?,
                        None => draft.add(&update, sums.clone()),
                    }
                }
                Change::Punch { dkeys, akeys, flags } => {
                    let flags = checked(*flags, place.rebuilding);
                    let punch = TxWrite::Punch { oid, dkeys: dkeys.clone(), akeys: akeys.clone(), flags };
                    match share {
                        Some(share) => share.of_punch(punch, &mut draft.part.writes),
                        None => draft.part.writes.push(punch),
                    }
                }
            }
        }
    }
    let parity_flags = if work.writes.iter().all(|write| write.change.is_cleanup()) { flags::WITH_PUNCH } else { 0 };
    for parity in &work.parity {
        parts.of_coded(container, work, parity.oid, parity.route, |shard, draft| {
            shard.of_parity(parity, parity_flags, draft)
        })?;
    }
    for read in &work.reads {
        let layout = &work.layouts[&read.oid];
        let group = Group::of(layout, read.oid, read.route);
        for place in shards(container, work, read.oid, read.route)?.iter().filter(|place| !place.rebuilding) {
            let (target, oid) = address(read.oid, place);
            parts.of(target, group, place).part.reads.push(TxRead { oid, scope: read.scope.clone() });
        }
    }
    Ok(parts.parts)
}

/// The flags of a write for a shard; one that is `incomplete` can't check conditions.
fn checked(flags: u64, incomplete: bool) -> u64 {
    if incomplete { flags & !(flags::COND_MASK | flags::LAYOUT_CONDITIONS) } else { flags }
}

impl Transaction {
    /// [`Transaction::commit`], once no file has to leave its head.
    pub(crate) async fn commit_as_it_is(&self, context: &Rc<Context>) -> Result<()> {
        let Some(mut committing) = self.state().begin_commit(self.fixed.is_some())? else { return Ok(()) };
        let outcome = match self.container.upgrade() {
            Some(container) if committing.writes.is_empty() => {
                Box::pin(read_only::validate(context, &container, &committing)).await.map(|()| committing.read_epoch)
            }
            Some(container) if container.is_framed => {
                match Box::pin(frames::encode(context, &container, &mut committing)).await {
                    Ok(_frames) => Box::pin(commit_with_parity(context, &container, &mut committing)).await,
                    Err(error) => Err(error),
                }
            }
            Some(container) => {
                let changes = committing.writes.iter().map(|write| (write.oid, &write.change));
                let own = OwnWrites::begin(context, &container, changes, committing.unlink.is_some());
                let outcome = commit_with_parity(context, &container, &mut committing).await;
                own.into_iter().for_each(|own| own.end(&outcome));
                outcome
            }
            None => Err(Der::NO_HDL.err("the container was closed")),
        };
        self.state().end_commit(&outcome, committing.instead);
        if let (Ok(epoch), Some(container)) = (&outcome, self.container.upgrade()) {
            container.see_epoch(*epoch);
        }
        outcome.map(drop)
    }
}
