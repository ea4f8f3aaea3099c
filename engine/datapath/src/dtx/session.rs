//! What a transaction's message opens, and the checks that leader and participants both make.

use crate::background::quota::Limited;
use crate::background::relief;
use crate::files::conditions::Files;
use crate::shard::epochs::WriteGuard;
use crate::shard::handles::Grant;
use crate::shard::leases::{Access, User};
use crate::shard::locks::Locks;
use crate::shard::lost;
use crate::shard::pool_shard::{Opened, PoolShard};
use crate::shard::quota::Admitted;
use crate::xstream::state::Target;
use daos_common::Error;
use daos_common::{Der, Epoch, Result};
use daos_vos::Priority;
use daos_wire::tx::{TxHeader, TxPart, TxWrite, with_data};
use futures_util::future::{Either, select};
use std::cell::{Cell, LazyCell};
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// With two parity shards, two column updates can wait for each other; for so long.
const ROWS_TIMEOUT: Duration = Duration::from_millis(50);

/// What a message of a client's transaction is about, its rights checked.
pub(crate) struct Session {
    pub(crate) shard: Rc<PoolShard>,
    pub(crate) grant: Grant,
    pub(crate) cont: Uuid,
    pub(crate) opened: Opened,
    handle: Uuid,
    /// The store's count of refused allocations when the message came.
    refusals: u64,
    /// The [`Locks::generation`] in which nothing was in the way of the message's part.
    free_in: Cell<Option<u64>>,
}

impl Session {
    /// On a full target, frees what earlier removals left before their reserved space runs out.
    pub(crate) async fn make_space_for_removal(&self, target: &Rc<Target>, header: &TxHeader, part: &TxPart) {
        if Priority::of_writes(&part.writes) == Priority::Data {
            return;
        }
        let data =
            part.writes.iter().map(|write| if let TxWrite::Update { data, .. } = write { data.len() } else { 0 });
        // The prepared entry holds a second copy.
        let bytes = 2 * data.sum::<usize>() as u64;
        if self.opened.vos.is_short_after(bytes) {
            let _limit = self.protect_reads(target, header);
            relief::refill_reserve(target, &self.shard, bytes).await;
        }
    }

    /// Keeps aggregation from passing what a transaction has read: that would restart it, and every later attempt too.
    fn protect_reads(&self, target: &Target, header: &TxHeader) -> Option<WriteGuard> {
        let has_read = (1..target.clock.now()).contains(&header.read_epoch);
        has_read.then(|| self.shard.history(self.cont).begin_write(header.read_epoch + 1).ok()).flatten()
    }

    /// The answer to a part that has failed. If this target had no space and aggregation frees some, the client is to send it again.
    #[cold]
    pub(crate) async fn relieve(&self, target: &Rc<Target>, header: &TxHeader, encoded: &[u8], error: Error) -> Error {
        let attempt = async {
            let vos = &self.shard.store()?.vos;
            if error.code() != Der::NOSPACE || vos.refusals() == self.refusals {
                return Ok(false);
            }
            let (part, mut iods, mut elsewhere) = (daos_wire::decode::<TxPart>(encoded)?, Vec::new(), false);
            for write in &part.writes {
                match write {
                    TxWrite::Elsewhere => elsewhere = true,
                    TxWrite::Update { iods: more, .. } => {
                        iods.extend_from_slice(&with_data(more, std::mem::take(&mut elsewhere)))
                    }
                    _ => {}
                }
            }
            let (mut needed, _limit) = (vos.needed_for(&iods), self.protect_reads(target, header));
            // The prepared entry holds a second copy.
            needed.arena *= 2;
            relief::relieve(target, &self.shard, needed, target.runtime.now() + relief::PART_TIMEOUT).await
        };
        match attempt.await {
            Ok(true) => {
                Der::TX_BUSY.err(format!("target {}: the transaction has waited for aggregation", target.index))
            }
            Ok(false) => error,
            Err(other) => other,
        }
    }

    /// Has a part count against the container's quota, if it has one.
    ///
    /// # Errors
    /// As [`Limited::admit_writes`].
    pub(crate) async fn admit(&self, target: &Rc<Target>, part: &TxPart) -> Result<Option<Admitted>> {
        let Some(allowance) = self.shard.allowances.of(self.cont) else { return Ok(None) };
        let limited = Limited { target, shard: &self.shard, cont: self.cont, vos: &self.opened.vos, allowance };
        Box::pin(limited.admit_writes(&part.writes)).await.map(Some)
    }

    pub(crate) async fn open(target: &Rc<Target>, header: &TxHeader, part: &TxPart) -> Result<Session> {
        let (shard, grant) = target.grant(header.pool, header.cont_handle).await?;
        target.ensure_map(&shard, header.map_version).await?;
        if shard.map.has_losses() {
            Box::pin(target.confirm_unclean(&shard, grant.cont)).await;
        }
        if !part.writes.is_empty() {
            grant.check_write()?;
        }
        if !part.reads.is_empty() {
            grant.check_read()?;
            target.catch_up(&shard).await?;
            if header.read_epoch == 0 && !part.reads.iter().all(|read| read.scope.is_presumed()) {
                return Err(Der::INVAL.err(format!("transaction {} has read at no epoch", header.tx)));
            }
        }
        // After the await: from here on the container cannot be destroyed under the request.
        let opened = shard.opened(grant.cont)?;
        shard.history(grant.cont).check_serving()?;
        Ok(Session {
            refusals: shard.store()?.vos.refusals(),
            shard,
            grant,
            cont: grant.cont,
            opened,
            handle: header.cont_handle,
            free_in: Cell::new(None),
        })
    }

    /// That a part was placed by the newest map, and its shards may be used by that.
    ///
    /// # Errors
    /// `STALE`; as [`crate::shard::pool_map::KnownMap::check_usable`] and [`lost::check_part`].
    pub(crate) fn check_map(&self, header: &TxHeader, part: &TxPart) -> Result<()> {
        self.shard.check_map_version(header.map_version)?;
        if !self.shard.map.has_losses() {
            return Ok(());
        }
        let written = part.writes.iter().filter_map(|write| match write {
            TxWrite::Update { oid, .. } | TxWrite::Punch { oid, .. } => Some(*oid),
            _ => None,
        });
        self.shard.map.check_usable(self.cont, written.chain(part.reads.iter().map(|read| read.oid)))?;
        lost::check_part(&self.shard.map, self.cont, &self.opened.vos, part)
    }

    /// That the data of a part has checksums as the container has them, and is what they were made of, if it is to be verified.
    /// What is staged was verified then.
    ///
    /// # Errors
    /// `CSUM`; `INVAL`.
    pub(crate) fn check_sums(&self, target: &Target, part: &TxPart) -> Result<()> {
        let (mut sums, mut elsewhere, mut is_staged) = (None, false, false);
        for write in &part.writes {
            match write {
                TxWrite::Elsewhere => elsewhere = true,
                TxWrite::Staged(_) => is_staged = true,
                TxWrite::Sums(of_next) => sums = Some(of_next),
                TxWrite::OutOfLine => return Err(Der::INVAL.err("a message says where a transaction's data is stored")),
                TxWrite::Punch { .. } => (sums, elsewhere) = (None, false),
                TxWrite::Update { iods, data, .. } => {
                    self.grant.check_scheme(sums)?;
                    let has_data = !std::mem::take(&mut is_staged);
                    let verified = sums.take().filter(|_| has_data && self.grant.verify_updates);
                    let iods = with_data(iods, std::mem::take(&mut elsewhere));
                    if let Err(error) = verified.map_or(Ok(()), |sums| sums.verify(&iods, data)) {
                        target.counters.damaged_updates.add(u64::from(error.code() == Der::CSUM));
                        return Err(error);
                    }
                }
            }
        }
        Ok(())
    }

    /// Waits as [`Session::until_unlocked`], and until other handles have no lease on what a part writes.
    ///
    /// # Errors
    /// `TX_BUSY`: it takes too long.
    pub(crate) async fn until_free(
        &self,
        target: &Target,
        (header, part): (&TxHeader, &TxPart),
        blocked: impl Fn(&Locks) -> bool,
    ) -> Result<()> {
        let wait = async || self.until_unlocked(target, (header, part), &blocked).await;
        wait().await?;
        if self.shard.leases.concerns(Access::Write) {
            Box::pin(self.until_unleased(target, part, wait)).await?;
        }
        Ok(())
    }

    /// Runs `wait` until other handles have no lease on what a part writes right afterwards.
    ///
    /// # Errors
    /// `TX_BUSY`: it takes too long; those of `wait`.
    pub(crate) async fn until_unleased(
        &self,
        target: &Target,
        part: &TxPart,
        wait: impl AsyncFnMut() -> Result<()>,
    ) -> Result<()> {
        let written = part.writes.iter().filter(|_| self.grant.may_meet_leases()).filter_map(|write| match write {
            TxWrite::Update { oid, .. } | TxWrite::Punch { oid, .. } => Some(oid.oid),
            _ => None,
        });
        let (user, mut objects) = (User { cont: self.cont, handle: self.handle }, written.collect::<Vec<_>>());
        objects.dedup();
        target.lease_waiters.around(&self.shard.leases, (user, Access::Write), &objects, wait).await
    }

    /// Waits while `blocked`, which includes [`Locks::blocks`], says so, if the transaction is one that waits. Any other waits only until
    /// deferred holders have asked their leaders, since it must not be restarted for an update that was acknowledged before it began.
    ///
    /// # Errors
    /// `TX_BUSY`: it takes too long.
    async fn until_unlocked(
        &self,
        target: &Target,
        (header, part): (&TxHeader, &TxPart),
        blocked: impl Fn(&Locks) -> bool,
    ) -> Result<()> {
        let (locks, arrival) = (&self.opened.dtx.locks, LazyCell::new(|| target.clock.now()));
        match header.waits {
            true => target
                .lock_waiters
                .wait_while(locks, blocked)
                .await
                .map(|()| self.free_in.set(Some(locks.generation()))),
            false => {
                target.lock_waiters.wait_while(locks, |locks| locks.blocks(part) && locks.has_deferred(*arrival)).await
            }
        }
    }

    pub(crate) fn files<'a>(&'a self, target: &'a Rc<Target>) -> Files<'a> {
        Files {
            target,
            shard: &self.shard,
            cont: self.cont,
            handle: self.handle,
            vos: &self.opened.vos,
            dtx: &self.opened.dtx,
        }
    }

    /// At a parity shard, waits a little for the column updates that hold the rows of a part. Others may be waiting for its data shard.
    ///
    /// # Errors
    /// `TX_BUSY`.
    pub(crate) async fn until_rows_free(&self, target: &Target, part: &TxPart) -> Result<()> {
        let (dtx, mut timeout) = (&self.opened.dtx, None);
        let busy = || Der::TX_BUSY.err("another transaction is at work on the same rows");
        while let Some(holder) = dtx.locks.blocker(part) {
            let timeout = timeout.get_or_insert_with(|| Box::pin(target.runtime.sleep(ROWS_TIMEOUT)));
            if dtx.prepared(holder).is_none() || matches!(select(dtx.locks.changed(), timeout).await, Either::Right(_))
            {
                return Err(busy());
            }
        }
        self.free_in.set(Some(dtx.locks.generation()));
        if dtx.locks.is_awaited(part) { Err(busy()) } else { Ok(()) }
    }

    /// Locks a part, whose data is checked, and checks what it read; the epoch at or after which it takes effect.
    ///
    /// # Errors
    /// `TX_RESTART`: something read has changed, or another transaction is at work on it; as [`Files::check`].
    pub(crate) fn take(&self, target: &Rc<Target>, header: &TxHeader, part: &TxPart) -> Result<Epoch> {
        // What the client has seen is before what it changes, also where no read of it came by here.
        target.clock.merge(header.read_epoch)?;
        let (dtx, vos) = (&self.opened.dtx, &self.opened.vos);
        let epoch = target.clock.now();
        match self.free_in.take() == Some(dtx.locks.generation()) {
            true => dtx.locks.take_free(header.tx, epoch, part)?,
            false => dtx.locks.take(header.tx, epoch, part)?,
        }
        let valid =
            vos.conflicts().validate(header.read_epoch, &part.reads).and_then(|()| self.files(target).check_part(part));
        if valid.is_err() {
            dtx.locks.give_back(header.tx);
        }
        valid.map(|()| epoch)
    }
}
