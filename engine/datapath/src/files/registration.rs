//! Registers the groups of a file at its home (`daos_common::reach`).
//!
//! A new or punched shard registers before it gets a dkey. That is no transaction: it is idempotent, and counts only when every shard of
//! home that takes writes has it, by one pool map. It waits for their locks, so a removal either sees it or makes it fail.
//!
//! Cost: for the first write to each further group of a file, one RPC to each shard of home.

use super::conditions::Files;
use crate::runtime::log_scope::LogScope;
use crate::shard::files::Registered;
use crate::shard::handles::Grant;
use crate::shard::leases::{Access, User};
use crate::shard::pool_shard::PoolShard;
use crate::xstream::state::Target;
use daos_common::ids::TYPE_BYTE_ARRAY;
use daos_common::oclass::ObjectClass;
use daos_common::placement::{LAYOUT_VERSION, Layout, ShardPlace, Spread};
use daos_common::reach::Reach;
use daos_common::{Der, Epoch, Error, Result, UnitOid, flags};
use daos_failpoints::fail_point;
use daos_failpoints::planted::{self, Bug};
use daos_vos::{Format, Registration};
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::object::ObjRegisterRequest;
use daos_wire::rebuild::RebuildCont;
use daos_wire::tx::{TxEpochReply, TxPart, TxTarget, TxWrite};
use futures_util::future::join_all;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Timeout for an answer of home.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Shards that an upgrade registers at once.
const CONCURRENT: usize = 64;

/// A shard that has to register before a change.
#[derive(Clone, Copy)]
pub(crate) struct Unregistered {
    oid: UnitOid,
    spread: Spread,
    unless_punched: bool,
    writer: Uuid,
}

/// Whether a shard is of a byte array with several groups.
fn may_need_registration(oid: UnitOid) -> bool {
    oid.oid.type_byte() == TYPE_BYTE_ARRAY && oid.oid.groups() > 1 && oid.oid.redundancy() != 0 && !oid.is_parity()
}

impl Files<'_> {
    /// The shard of a change of dkeys with these flags, if it has to register first.
    ///
    /// # Errors
    /// `INPROGRESS`: the grant is from a pool service of an older version, and is asked for anew.
    #[inline]
    pub(crate) fn unregistered(&self, grant: &Grant, oid: UnitOid, flags: u64) -> Result<Option<Unregistered>> {
        if !may_need_registration(oid) || self.vos.is_in_use(oid)? {
            return Ok(None);
        }
        if self.shard.store()?.vos.format() < Format::V9 && !grant.layout.is_some_and(|it| it.is_upgraded) {
            return Ok(None);
        }
        let Some(layout) = grant.layout else {
            self.shard.handles.revoke_container(self.cont);
            return Err(Der::INPROGRESS.err("the pool is being upgraded"));
        };
        let (groups, size) = self.shard.map.placer(layout.spread)?.geometry(oid.oid)?;
        let is_done =
            matches!(self.dtx.files.registered.get(oid), Some(Registered::Done(by)) if by == self.shard.map.version());
        let is_needed = layout.is_posix
            && !is_done
            && oid.shard / size != Reach::home(groups)
            && !self.shard.map.predates_loss(self.cont, oid.oid);
        Ok(is_needed.then_some(Unregistered {
            oid,
            spread: layout.spread,
            unless_punched: flags & flags::COND_NEVER_PUNCHED != 0,
            writer: self.handle,
        }))
    }

    /// Those of a part.
    ///
    /// # Errors
    /// As [`Files::unregistered`].
    pub(crate) fn unregistered_of(&self, grant: &Grant, part: &TxPart) -> Result<Vec<Unregistered>> {
        let mut all = Vec::<Unregistered>::new();
        for write in &part.writes {
            let found = match write {
                TxWrite::Update { oid, flags, .. } => self.unregistered(grant, *oid, *flags)?,
                TxWrite::Punch { oid, dkeys, .. } if !dkeys.is_empty() => self.unregistered(grant, *oid, 0)?,
                _ => None,
            };
            if let Some(new) = found.filter(|it| all.last().is_none_or(|last| last.oid != it.oid)) {
                all.push(new);
            }
        }
        Ok(all)
    }

    /// Has a shard that is about to be punched register again, since home is punched too. Not if other `writes` of the same transaction
    /// need the registration: its next attempt would wait for a new one, and so on.
    pub(crate) fn forget_registration(&self, oid: UnitOid, writes: &[TxWrite]) {
        let table = &self.dtx.files.registered;
        let needs_it = |write: &TxWrite| match write {
            TxWrite::Update { oid: other, .. } => *other == oid,
            TxWrite::Punch { oid: other, dkeys, .. } => *other == oid && !dkeys.is_empty(),
            _ => false,
        };
        if may_need_registration(oid)
            && matches!(table.get(oid), Some(Registered::Done(_)))
            && !writes.iter().any(needs_it)
        {
            table.remove(oid);
        }
    }

    /// Registers a shard. The caller holds no locks.
    ///
    /// # Errors
    /// `NONEXIST`: the file was removed; `NOSPACE`; `INPROGRESS`: home can't be reached.
    pub(crate) async fn register(&self, it: Unregistered) -> Result<()> {
        let version = Home { target: self.target, shard: self.shard, cont: self.cont }.register_new(it).await?;
        self.dtx.files.registered.set(it.oid, Registered::Done(version));
        Ok(())
    }

    /// Refuses a change for now if shards have to register, which they do in the background: its transaction may hold locks at home.
    ///
    /// # Errors
    /// `TX_BUSY`; that of the last attempt, as [`Files::register`].
    pub(crate) fn require_registered(&self, shards: impl IntoIterator<Item = Unregistered>) -> Result<()> {
        let (table, mut outcome) = (&self.dtx.files.registered, Ok(()));
        for it in shards {
            outcome = Err(Der::TX_BUSY.err("the shard is being registered at the home of its file"));
            match table.get(it.oid) {
                Some(Registered::InProgress) => continue,
                Some(Registered::Failed(error)) => {
                    table.remove(it.oid);
                    return Err(error);
                }
                _ => table.set(it.oid, Registered::InProgress),
            }
            let (target, shard, cont, dtx) = (self.target.clone(), self.shard.clone(), self.cont, self.dtx.clone());
            let task = async move {
                let done = Home { target: &target, shard: &shard, cont }.register_new(it).await;
                dtx.files.registered.set(it.oid, done.map_or_else(Registered::Failed, Registered::Done));
            };
            self.target.runtime.spawn(LogScope::current().over(task)).detach();
        }
        outcome
    }
}

/// The way to the homes of a container's files.
struct Home<'a> {
    target: &'a Target,
    shard: &'a PoolShard,
    cont: Uuid,
}

impl Home<'_> {
    /// The version of the pool map by which it was done.
    async fn register_new(&self, Unregistered { oid, spread, unless_punched, writer }: Unregistered) -> Result<u32> {
        let layout = self.shard.map.placer(spread)?.layout(oid.oid)?;
        let request = ObjRegisterRequest { unless_punched, writer: Some(writer), ..self.request(&layout, oid) };
        let epoch = self.send(&layout, request).await?;
        fail_point!(Registered, self.target.address().rank);
        // A snapshot that has the data has the registration.
        self.target.clock.merge(epoch).map(|()| layout.version)
    }

    fn request(&self, layout: &Layout, oid: UnitOid) -> ObjRegisterRequest {
        let (pool, reach) = (self.shard.pool, Reach::covering(oid.shard / layout.group_size, layout.groups));
        ObjRegisterRequest {
            pool,
            cont: self.cont,
            map_version: layout.version,
            oid,
            reach,
            unless_punched: false,
            is_existing: false,
            writer: None,
        }
    }

    /// Sends a request to each shard of home; the latest of their epochs.
    async fn send(&self, layout: &Layout, request: ObjRegisterRequest) -> Result<Epoch> {
        let (home, oid) = (Reach::home(layout.groups), request.oid);
        let away = |why: &dyn std::fmt::Display| {
            Der::INPROGRESS.err(format!("object {}: the group of its first chunk can't be reached: {why}", oid.oid))
        };
        if !layout.can_read(home) {
            return Err(away(&"too few of its targets are in service; reintegrate them, or set the container healthy"));
        }
        let ask = async |place: &ShardPlace| {
            let body = wire::encode(&ObjRegisterRequest { oid: UnitOid { shard: place.shard, ..oid }, ..request })?;
            let to = TxTarget { rank: place.rank, target: place.index };
            let reply = self.target.peers.call(to, Opcode::ObjRegister, &body, &[], TIMEOUT).await?;
            Ok::<_, Error>(wire::decode::<TxEpochReply>(reply.message.body())?.epoch)
        };
        let count = if planted::is(Bug::RegisteredAtOneShard) { 1 } else { usize::MAX };
        let answers = join_all(layout.places(home).filter(|place| !place.failed).take(count).map(ask)).await;
        answers.into_iter().try_fold(0, |latest, answer| match answer {
            Ok(epoch) => Ok(epoch.max(latest)),
            Err(error) if matches!(error.code(), Der::NONEXIST | Der::NOSPACE) => Err(error),
            Err(error) => Err(away(&error)),
        })
    }
}

/// Stores a registration at a shard of home, whose store has format 9.
///
/// # Errors
/// `STALE`; `TX_BUSY`; `INPROGRESS`: the container is being rolled back, or the group is frozen; as [`daos_vos::VosCont::register`].
pub(crate) async fn store(target: &Rc<Target>, shard: &Rc<PoolShard>, request: ObjRegisterRequest) -> Result<Vec<u8>> {
    let ObjRegisterRequest { cont, map_version, oid, reach, unless_punched, is_existing, writer, .. } = request;
    target.ensure_map(shard, map_version).await?;
    let (_room, opened) = (shard.store()?.admit(0).await?, shard.opened(cont)?);
    let wait = async || {
        target.lock_waiters.wait_while(&opened.dtx.locks, |locks| locks.blocks_change::<&[u8]>(oid, Some(&[]))).await
    };
    // Who has cached the file's size has leased only the groups within reach.
    let (user, file) = (User { cont, handle: writer.unwrap_or_default() }, [oid.oid]);
    let leased = if planted::is(Bug::ReachNotRecalled) { &[][..] } else { &file };
    target.lease_waiters.around(&shard.leases, (user, Access::Write), leased, wait).await?;
    shard.check_map_version(map_version)?;
    match is_existing {
        // A container stays unclean until its owner sets it healthy, which must not hold up the upgrade of the pool.
        true => shard.map.check_unfrozen(cont, std::iter::once(oid))?,
        false => shard.map.check_usable(cont, std::iter::once(oid))?,
    }
    let epoch = target.clock.now();
    let _under_way = shard.history(cont).begin_write(epoch)?;
    let since = if is_existing { 1 } else { epoch };
    opened.vos.register(oid, Registration { reach, since, changed: epoch, unless_punched })?;
    wire::encode(&TxEpochReply { epoch })
}

/// Which of the shards that exist are registered.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Existing {
    All,
    /// Those without redundancy: nobody did it for a target that missed the upgrade.
    Unprotected,
}

/// Registers the next of a container's shards that this target leads; where to go on, unless that was all. The store has format 9.
///
/// # Errors
/// As [`Files::register`]; `TX_BUSY`.
pub(crate) async fn register_existing(
    target: &Target,
    shard: &PoolShard,
    cont: &RebuildCont,
    which: Existing,
    after: Option<UnitOid>,
) -> Result<Option<UnitOid>> {
    let Some(opened) = shard.existing(cont.cont)?.filter(|_| !planted::is(Bug::ExistingNotRegistered)) else {
        return Ok(None);
    };
    if after.is_none() {
        let began = target.clock.now();
        target.lock_waiters.wait_while(&opened.dtx.locks, |locks| locks.blocks_listing(began)).await?;
    }
    let (home, placer) = (Home { target, shard, cont: cont.cont }, shard.map.placer(cont.spread)?);
    let register = async |&(oid, _): &(UnitOid, Epoch)| {
        let is_wanted = |class: ObjectClass| which == Existing::All || class.tolerated_failures() == 0;
        if !may_need_registration(oid)
            || oid.layout != LAYOUT_VERSION
            || shard.map.predates_loss(cont.cont, oid.oid)
            || !ObjectClass::from_id(oid.oid.class()).is_ok_and(is_wanted)
        {
            return Ok(());
        }
        let is_removed =
            !opened.vos.has_dkey_records(oid)? && opened.vos.query_key(oid, Epoch::MAX, 0, &[], &[])?.punched_at != 0;
        let layout = placer.layout(oid.oid)?;
        let leader =
            layout.group(oid.shard / layout.group_size).iter().find(|place| !place.failed && !place.rebuilding);
        let request = ObjRegisterRequest { is_existing: true, ..home.request(&layout, oid) };
        match is_removed || request.reach == Reach::Home || leader.is_none_or(|leader| leader.shard != oid.shard) {
            true => Ok(()),
            false => home.send(&layout, request).await.map(drop),
        }
    };
    let objects = opened.vos.objects(after, CONCURRENT)?;
    join_all(objects.iter().map(register)).await.into_iter().collect::<Result<()>>()?;
    Ok(objects.get(CONCURRENT - 1).map(|(oid, _)| *oid))
}
