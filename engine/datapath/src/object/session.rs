//! What the header of an object request opens: pool shard, container, rights, and the epoch to read or write at.

use crate::files::conditions::Files;
use crate::io::read::Source;
use crate::runtime::faults;
use crate::shard::epochs::History;
use crate::shard::handles::Grant;
use crate::shard::leases::{Access, User};
use crate::shard::locks::{Locks, Newest};
use crate::shard::lost::LostShard;
use crate::shard::pool_shard::{Opened, PoolShard};
use crate::shard::transactions::Transactions;
use crate::xstream::state::Target;
use daos_common::ids::EPOCH_MAX;
use daos_common::oclass::ObjectClass;
use daos_common::{Der, Epoch, Result, UnitOid, flags, lost};
use daos_vos::{Question, VosCont};
use daos_wire::object::{ObjFetchRequest, ObjHeader};
use daos_wire::tx::ReadScope;
use std::rc::Rc;
use uuid::Uuid;

/// An epoch that is further ahead than this, an hour, is no clock's: a program has made it up to read the present, as upstream lets it.
const FAR_FUTURE: Epoch = 3600 * daos_common::hlc::MAX_OFFSET;

/// What the header of a request opens.
pub(crate) struct Session {
    pub(crate) shard: Rc<PoolShard>,
    pub(crate) grant: Grant,
    pub(crate) cont: VosCont,
    pub(crate) dtx: Rc<Transactions>,
    pub(crate) history: Rc<History>,
    pub(crate) oid: UnitOid,
    handle: Uuid,
}

impl Session {
    pub(crate) async fn open(target: &Rc<Target>, header: &ObjHeader) -> Result<Session> {
        let (shard, grant) = target.grant(header.pool, header.cont_handle).await?;
        target.ensure_map(&shard, header.map_version).await?;
        if shard.map.has_losses() {
            Box::pin(target.confirm_unclean(&shard, grant.cont)).await;
            shard.check_map_version(header.map_version)?;
            shard.map.check_usable(grant.cont, std::iter::once(header.oid))?;
        }
        shard.check_map_version(header.map_version)?;
        // After the awaits: from here on the container cannot be destroyed under the request.
        let Opened { vos: cont, dtx } = shard.opened(grant.cont)?;
        let history = shard.history(grant.cont);
        history.check_serving()?;
        if faults::strikes(faults::SHARD_FAIL) {
            return Err(Der::IO.err("an injected fault"));
        }
        Ok(Session { shard, grant, cont, dtx, history, oid: header.oid, handle: header.cont_handle })
    }

    pub(crate) fn files<'a>(&'a self, target: &'a Rc<Target>) -> Files<'a> {
        Files {
            target,
            shard: &self.shard,
            cont: self.grant.cont,
            handle: self.handle,
            vos: &self.cont,
            dtx: &self.dtx,
        }
    }

    pub(crate) fn user(&self) -> User {
        User { cont: self.grant.cont, handle: self.handle }
    }

    fn may_meet_leases(&self, access: Access) -> bool {
        self.shard.leases.concerns(access) && self.grant.may_meet_leases()
    }

    /// Registers the shard at the home of its file, if a change of its dkeys needs that.
    ///
    /// # Errors
    /// As [`Files::register`]; `STALE`.
    pub(crate) async fn register(&self, target: &Rc<Target>, header: &ObjHeader) -> Result<()> {
        let files = self.files(target);
        let Some(shard) = files.unregistered(&self.grant, self.oid, header.flags)? else { return Ok(()) };
        Box::pin(files.register(shard)).await?;
        self.shard.check_map_version(header.map_version)
    }

    /// That it is registered, right before such a change.
    ///
    /// # Errors
    /// As [`Files::require_registered`].
    pub(crate) fn require_registered(&self, target: &Rc<Target>, header: &ObjHeader) -> Result<()> {
        let files = self.files(target);
        files.require_registered(files.unregistered(&self.grant, self.oid, header.flags)?)
    }

    /// The epoch to write at: the caller's, or this moment. One further ahead than a peer's clock may be is refused, so
    /// that what a store remembers as its newest epoch follows the time of day.
    pub(crate) fn write_epoch(target: &Target, header: &ObjHeader) -> Result<Epoch> {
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
    /// `TX_RESTART`: an epoch whose state is no longer kept, or a version in its uncertainty window; `DATA_LOSS`.
    pub(crate) async fn read_epoch(
        &self,
        target: &Rc<Target>,
        header: &ObjHeader,
        scope: Scope<'_>,
    ) -> Result<(Epoch, Epoch)> {
        if self.may_meet_leases(Access::Read) {
            Box::pin(self.until_written_back(target, header)).await?;
        }
        // Others may be written without this target.
        let has_others = || is_protected(self.oid) || self.shard.map.is_moving();
        if has_others() {
            target.catch_up(&self.shard).await?;
            self.shard.check_map_version(header.map_version)?;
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
            Scope::Fetched(request) => {
                locks.blocks_fetch(self.oid, &request.dkey, (header.flags, &request.iods), epoch)
            }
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
        target.lock_waiters.wait_while(&self.dtx.locks, blocked).await?;
        if epoch != EPOCH_MAX {
            // An epoch that the caller hasn't asked for is no reason to restart.
            let kept = match scope {
                Scope::Container => self.history.check_read(&self.cont, epoch),
                _ => self.history.check_read_of(&self.cont, self.oid, epoch),
            };
            kept.map_err(|error| if epoch == asked { error } else { Der::TX_BUSY.err(error.message()) })?;
        }
        if has_others() {
            target.check_lease(&self.shard)?;
        }
        if self.shard.map.has_losses() && header.flags & flags::SALVAGE == 0 {
            self.check_not_lost(scope, epoch)?;
        }
        if header.flags & flags::IN_HEAD != 0 {
            self.files(target).check_in_head(self.oid, epoch)?;
        }
        let told = if epoch == EPOCH_MAX { target.clock.now() } else { epoch };
        if header.flags & flags::IN_TRANSACTION != 0 {
            self.shard.store()?.remember(told)?;
        }
        Ok((epoch, told))
    }

    /// Waits while another handle has an exclusive lease on the object.
    ///
    /// # Errors
    /// `TX_RESTART`: the holder's writes come after the epoch of the reader's transaction; `TX_BUSY`.
    async fn until_written_back(&self, target: &Target, header: &ObjHeader) -> Result<()> {
        let (leases, user) = (&self.shard.leases, self.user());
        if leases.clear_way(user, self.oid.oid, Access::Read, target.runtime.now()).is_none() {
            return Ok(());
        }
        target.lease_waiters.around(leases, (user, Access::Read), &[self.oid.oid], async || Ok(())).await?;
        match header.flags & flags::IN_TRANSACTION != 0
            && header.epoch != 0
            && leases.was_exclusive(user.cont, self.oid.oid)
        {
            true => Err(Der::TX_RESTART.err(format!("object {}: another client has held back writes", self.oid.oid))),
            false => Ok(()),
        }
    }

    /// That a read doesn't depend on lost data.
    #[cold]
    fn check_not_lost(&self, scope: Scope<'_>, epoch: Epoch) -> Result<()> {
        match (scope, self.lost(epoch)?) {
            (Scope::Container, _) if self.shard.map.lost_groups(self.grant.cont)?.is_some() => {
                Err(lost::objects_unknown())
            }
            (_, None) | (Scope::Container, _) => Ok(()),
            (Scope::Object, Some(_)) => Err(lost::data_loss(self.oid.oid.file())),
            (Scope::Dkey(dkey), Some(lost)) => lost.check(dkey, Question::All),
            (Scope::Fetched(ObjFetchRequest { header, dkey, iods, .. }), Some(lost)) => {
                lost.check_conditions(header.flags, dkey, iods)?;
                iods.iter().try_for_each(|iod| lost.check(dkey, Question::Value(iod)))
            }
        }
    }

    /// The shard, if it lacks lost data at an epoch; 0 means the newest.
    ///
    /// # Errors
    /// As [`LostShard::at`].
    #[inline]
    pub(crate) fn lost(&self, epoch: Epoch) -> Result<Option<LostShard<'_>>> {
        if !self.shard.map.has_losses() {
            return Ok(None);
        }
        let epoch = if epoch == 0 { EPOCH_MAX } else { epoch };
        LostShard::at(&self.shard.map, self.grant.cont, &self.cont, self.oid, epoch)
    }

    /// Waits while a transaction holds one of the dkeys, or anything of the shard (`None`), or another handle a lease on the object.
    ///
    /// # Errors
    /// `TX_BUSY`: it takes too long.
    pub(crate) async fn until_free<K: AsRef<[u8]>>(&self, target: &Target, dkeys: Option<&[K]>) -> Result<()> {
        let wait = async || {
            target.lock_waiters.wait_while(&self.dtx.locks, |locks| locks.blocks_change(self.oid, dkeys)).await
        };
        wait().await?;
        if self.may_meet_leases(Access::Write) {
            let (leases, objects) = (&self.shard.leases, [self.oid.oid]);
            Box::pin(target.lease_waiters.around(leases, (self.user(), Access::Write), &objects, wait)).await?;
        }
        Ok(())
    }

    pub(crate) fn check_write(&self) -> Result<()> {
        self.grant.check_write()?;
        match is_protected(self.oid) {
            false => Ok(()),
            true => Err(Der::INVAL.err(format!("object {}: a change of it is one of all its group", self.oid.oid))),
        }
    }

    /// A value of the session's object.
    pub(crate) fn source<'a>(&'a self, target: &'a Target, dkey: &'a [u8], akey: &'a [u8]) -> Source<'a> {
        Source { target, shard: &self.shard, cont: self.grant.cont, oid: self.oid, dkey, akey }
    }
}

/// How much of a shard a read looks at.
#[derive(Clone, Copy)]
pub(crate) enum Scope<'a> {
    Dkey(&'a [u8]),
    /// Some records of a dkey.
    Fetched(&'a ObjFetchRequest),
    Object,
    /// Shards of the container on this target.
    Container,
}

/// Whether others have something of the same data.
pub(super) fn is_protected(oid: UnitOid) -> bool {
    ObjectClass::from_id(oid.oid.class()).is_ok_and(|class| class.is_replicated() || class.is_erasure())
}
