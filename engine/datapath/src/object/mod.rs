//! Object requests, on the thread of the target that owns the shard.
//!
//! A request is checked whole before anything is touched: body, handle and right, map version, clock, keys, counts,
//! sizes against the data that came or the room there is. A malformed one is answered with an error and counted.

mod count;
mod fetch;
mod pipeline;
mod query;
pub mod read;
mod strided;
mod transfer;
mod uncertainty;
mod update;
mod verify;

pub use count::Counts;
pub use uncertainty::Certain;
pub(crate) use update::Arrival;

use crate::dtx::Transactions;
use crate::dtx::locks::{Locks, Newest};
use crate::faults;
use crate::target::Target;
use crate::target::handles::Grant;
use crate::target::history::History;
use crate::target::share::{Opened, Share};
use daos_common::ids::EPOCH_MAX;
use daos_common::oclass::ObjectClass;
use daos_common::{Der, Epoch, Error, Iod, IodKind, Result, UnitOid, flags};
use daos_fabric::Incoming;
use daos_vos::VosCont;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::object::{
    BulkDesc, DataPath, IODS_MAX, KEY_MAX_BYTES, ObjFetchRequest, ObjHeader, RECXS_MAX, REGIONS_MAX,
};
use daos_wire::tx::ReadScope;
use read::Source;
use serde::de::DeserializeOwned;
use std::rc::Rc;

/// An epoch that is further ahead than this, an hour, is no clock's: a program has made it up to read the present, as upstream lets it.
const FAR_FUTURE: Epoch = 3600 * daos_common::hlc::MAX_OFFSET;

/// Dkeys or akeys in one punch.
const PUNCHED_KEYS_MAX: usize = 64 * 1024;

/// Serves one object request.
pub async fn serve(target: &Rc<Target>, opcode: Opcode, incoming: Incoming) {
    match opcode {
        Opcode::ObjUpdate => {
            let _timed = target.updates.begin_at(target.runtime.endpoint().looked_at());
            let outcome = update::update(target, &incoming).await;
            answer(target, incoming, outcome).await;
        }
        Opcode::ObjPunch => {
            let outcome = update::punch(target, &incoming).await;
            answer(target, incoming, outcome).await;
        }
        Opcode::ObjFetch => {
            let _timed = target.fetches.begin_at(target.runtime.endpoint().looked_at());
            fetch::fetch(target, incoming).await;
        }
        Opcode::ObjList => {
            let outcome = Box::pin(query::list(target, &incoming)).await;
            answer(target, incoming, outcome).await;
        }
        Opcode::ObjQueryKey => {
            let outcome = query::query_key(target, &incoming).await;
            answer(target, incoming, outcome).await;
        }
        Opcode::ObjKeyAnchor => {
            let outcome = Box::pin(query::key_anchor(target, &incoming)).await;
            answer(target, incoming, outcome).await;
        }
        Opcode::ObjPipeline => {
            let outcome = Box::pin(pipeline::run(target, &incoming)).await;
            answer(target, incoming, outcome).await;
        }
        Opcode::TxValidate => {
            let outcome = Box::pin(uncertainty::validate(target, &incoming)).await;
            answer(target, incoming, outcome).await;
        }
        Opcode::ObjVerify => {
            let outcome = Box::pin(verify::verify(target, &incoming)).await;
            answer(target, incoming, outcome).await;
        }
        other => {
            let message = format!("{other:?} is served by context 0, not by target {}", target.index);
            fail(target, incoming, &Der::BAD_TARGET.err(message));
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

pub(crate) fn fail(target: &Target, incoming: Incoming, error: &Error) {
    target.counters.errors.add(1);
    if error.code() == Der::PROTO {
        target.counters.malformed.add(1);
    }
    tracing::debug!("operation {}: {error}", incoming.opcode);
    incoming.fail(error);
}

fn decode<T: DeserializeOwned>(target: &Target, incoming: &Incoming) -> Result<T> {
    wire::decode(incoming.message.body()).map_err(|error| error.at(format!("target {}", target.index)))
}

/// What the header of a request opens.
struct Session {
    share: Rc<Share>,
    grant: Grant,
    cont: VosCont,
    dtx: Rc<Transactions>,
    history: Rc<History>,
    oid: UnitOid,
}

impl Session {
    async fn open(target: &Rc<Target>, header: &ObjHeader) -> Result<Session> {
        let (share, grant) = target.grant(header.pool, header.cont_handle).await?;
        target.ensure_map(&share, header.map_version).await?;
        if share.map.has_losses() {
            Box::pin(target.confirm_unclean(&share, grant.cont)).await;
            share.check_map_version(header.map_version)?;
            share.map.check_usable(grant.cont, std::iter::once(header.oid))?;
        }
        share.check_map_version(header.map_version)?;
        // After the awaits: from here on the container cannot be destroyed under the request.
        let Opened { vos: cont, dtx } = share.opened(grant.cont)?;
        let history = share.history(grant.cont);
        history.check_serving()?;
        if faults::strikes(faults::SHARD_FAIL) {
            return Err(Der::IO.err("an injected fault"));
        }
        Ok(Session { share, grant, cont, dtx, history, oid: header.oid })
    }

    /// The epoch to write at: the caller's, or this moment. One further ahead than a peer's clock may be is refused, so
    /// that what a store remembers as its newest epoch follows the time of day.
    fn write_epoch(target: &Target, header: &ObjHeader) -> Result<Epoch> {
        match header.epoch {
            0 => Ok(target.clock.now()),
            EPOCH_MAX => Err(Der::INVAL.err("an update at epoch 2^64-1")),
            epoch => target.clock.merge(epoch).map(|()| epoch),
        }
    }

    /// The epoch to read at and the one to report: 0 and the largest mean the newest. Waits while the answer about
    /// `scope` depends on the outcome of a transaction. No change gets this epoch or an earlier one afterwards: the read
    /// can be repeated.
    ///
    /// # Errors
    /// `INPROGRESS`: the engine is cut off from the others; `TX_BUSY`: the outcome takes too long; `HLC_SYNC`: the epoch is further ahead than a peer's clock may be;
    /// `TX_RESTART`: an epoch whose state is no longer kept, or a version in its uncertainty window.
    async fn read_epoch(&self, target: &Rc<Target>, header: &ObjHeader, scope: Scope<'_>) -> Result<(Epoch, Epoch)> {
        // Others may be written without this target.
        let has_others = || is_protected(self.oid) || self.share.map.is_moving();
        if has_others() {
            target.catch_up(&self.share).await?;
            self.share.check_map_version(header.map_version)?;
        }
        let asked = match header.epoch {
            0 | EPOCH_MAX => EPOCH_MAX,
            epoch if epoch.saturating_sub(FAR_FUTURE) > target.clock.now() => EPOCH_MAX,
            epoch => {
                target.clock.merge(epoch)?;
                epoch
            }
        };
        if header.flags & flags::UNCERTAIN != 0 && asked != EPOCH_MAX {
            let scopes: Vec<_> = match scope {
                Scope::Fetched(request) => ReadScope::of_fetch(header.flags, &request.dkey, &request.iods).collect(),
                scope => scope.read_scope().into_iter().collect(),
            };
            Box::pin(self.check_certain(target, header, scopes)).await?;
        }
        let blocks = |locks: &Locks, epoch| match scope {
            Scope::Dkey(dkey) => locks.blocks_read(self.oid, Some(dkey), epoch),
            Scope::Fetched(request) => locks.blocks_read(self.oid, Some(&request.dkey), epoch),
            Scope::Object => locks.blocks_read(self.oid, None, epoch),
            Scope::Container => locks.blocks_listing(epoch),
        };
        let (mut epoch, mut newest) = (asked, Newest::default());
        let blocked = |locks: &Locks| {
            if asked != EPOCH_MAX {
                return blocks(locks, asked);
            }
            let found = newest.epoch(|| target.clock.now(), |at| blocks(locks, at));
            epoch = found.unwrap_or(asked);
            found.is_none()
        };
        self.dtx.wait_while(target, blocked).await?;
        if epoch != EPOCH_MAX {
            // An epoch that the caller hasn't asked for is no reason to restart.
            let kept = self.history.check_read(&self.cont, epoch);
            kept.map_err(|error| if epoch == asked { error } else { Der::TX_BUSY.err(error.message()) })?;
        }
        if has_others() {
            target.check_contact(&self.share)?;
        }
        let told = if epoch == EPOCH_MAX { target.clock.now() } else { epoch };
        if header.flags & flags::IN_TRANSACTION != 0 {
            self.share.store()?.remember(told)?;
        }
        Ok((epoch, told))
    }

    /// Waits while a transaction holds one of the dkeys, or anything of the shard (`None`).
    ///
    /// # Errors
    /// `TX_BUSY`: it takes too long.
    async fn until_free<K: AsRef<[u8]>>(&self, target: &Target, dkeys: Option<&[K]>) -> Result<()> {
        self.dtx.wait_while(target, |locks| locks.blocks_change(self.oid, dkeys)).await
    }

    fn check_write(&self) -> Result<()> {
        self.grant.check_write()?;
        match is_protected(self.oid) {
            false => Ok(()),
            true => Err(Der::INVAL.err(format!("object {}: a change of it is one of all its group", self.oid.oid))),
        }
    }

    /// A value of the session's object.
    fn source<'a>(&'a self, target: &'a Target, dkey: &'a [u8], akey: &'a [u8]) -> Source<'a> {
        Source { target, share: &self.share, cont: self.grant.cont, oid: self.oid, dkey, akey }
    }
}

/// Whether others have something of the same data.
fn is_protected(oid: UnitOid) -> bool {
    ObjectClass::from_id(oid.oid.class()).is_ok_and(|class| class.is_replicated() || class.is_erasure())
}

/// How much of a shard a read looks at.
#[derive(Clone, Copy)]
enum Scope<'a> {
    Dkey(&'a [u8]),
    /// Some records of a dkey.
    Fetched(&'a ObjFetchRequest),
    Object,
    /// Shards of the container on this target.
    Container,
}

/// Checks what a punch names.
///
/// # Errors
/// `INVAL`.
pub(crate) fn check_punch(dkeys: &[Vec<u8>], akeys: &[Vec<u8>]) -> Result<()> {
    if dkeys.len() > PUNCHED_KEYS_MAX || akeys.len() > PUNCHED_KEYS_MAX {
        return Err(Der::INVAL.err(format!("more than {PUNCHED_KEYS_MAX} keys in one punch")));
    }
    if !akeys.is_empty() && dkeys.len() != 1 {
        return Err(Der::INVAL.err(format!("a punch of akeys names one dkey, not {}", dkeys.len())));
    }
    dkeys.iter().try_for_each(|key| check_key("dkey", key))?;
    akeys.iter().try_for_each(|key| check_key("akey", key))
}

pub(crate) fn check_key(what: &str, key: &[u8]) -> Result<()> {
    match key.len() {
        0 => Err(Der::INVAL.err(format!("empty {what}"))),
        len if len as u64 > KEY_MAX_BYTES => {
            Err(Der::INVAL.err(format!("{what} of {len} bytes; at most {KEY_MAX_BYTES}")))
        }
        _ => Ok(()),
    }
}

/// Checks what descriptors say by themselves and adds up their data.
pub(crate) fn check_iods(iods: &[Iod]) -> Result<u64> {
    if iods.is_empty() || iods.len() > IODS_MAX {
        return Err(Der::INVAL.err(format!("{} I/O descriptors; 1 to {IODS_MAX} are allowed", iods.len())));
    }
    let recxs: usize = iods.iter().map(|iod| iod.recxs.len()).sum();
    if recxs > RECXS_MAX {
        return Err(Der::INVAL.err(format!("{recxs} extents; at most {RECXS_MAX}")));
    }
    let mut total = 0u64;
    for iod in iods {
        check_key("akey", &iod.akey)?;
        let sound = match iod.kind {
            IodKind::Single => iod.recxs.is_empty(),
            IodKind::Array => iod.recxs.iter().all(|recx| recx.nr > 0 && recx.idx.checked_add(recx.nr).is_some()),
        };
        if !sound {
            return Err(Der::INVAL.err("extents that are empty, overflow, or stand with a single value"));
        }
        total = total.saturating_add(iod.data_bytes()?);
    }
    Ok(total)
}

/// Checks the peer's regions against what is to be moved.
pub(crate) fn check_regions(regions: &[BulkDesc], needed: u64) -> Result<()> {
    if regions.len() > REGIONS_MAX {
        return Err(Der::INVAL.err(format!("{} memory regions; at most {REGIONS_MAX}", regions.len())));
    }
    let sum = regions.iter().try_fold(0u64, |sum, region| {
        region.addr.checked_add(region.len)?;
        sum.checked_add(region.len)
    });
    match sum {
        Some(sum) if sum >= needed => Ok(()),
        Some(sum) => Err(Der::INVAL.err(format!("memory regions of {sum} bytes for {needed} bytes of data"))),
        None => Err(Der::INVAL.err("memory regions overflow 64 bits")),
    }
}

/// The peer's regions, if the data goes by RMA.
fn regions(data: &DataPath) -> Option<&[BulkDesc]> {
    match data {
        DataPath::Inline => None,
        DataPath::Bulk(regions) => Some(regions),
    }
}
