//! Distributed transactions on this target: as the leader of some and a participant in others.
//!
//! The protocol stands in `daos_wire::tx`; what survives a crash is kept by VOS. Here: which keys are held
//! ([`locks`]), where large values come from ([`staging`]) and go ([`far`]), the leader's way to a decision and how the others
//! hear of it ([`leader`]), a participant's promise and how it is kept ([`participant`]), also without its leader ([`orphans`]),
//! what is remembered afterwards ([`after`]), and what happens with all that after a restart ([`recovery`]).
//!
//! # Why reads stay valid
//! A read at epoch R moves the engine's clock past R, and changes take their epoch when they are committed, so nothing
//! appears at or before R later, except a transaction that was prepared before: for its outcome the read waits. A
//! commit checks that nothing it has read was changed after R, and from then on holds the keys until the
//! outcome's epoch is known here.
//!
//! All replicas check, not only the one that was read: each knows of every change, and holds the keys of those whose outcome
//! it doesn't know.
//!
//! A restart doesn't take the clock back before R: the store remembers it ([`crate::target::share::Store::remember`]).

mod after;
mod far;
pub mod leader;
pub mod locks;
mod orphans;
pub mod participant;
pub mod peers;
pub mod recovery;
mod staging;

pub use far::move_far;

use crate::object::{answer, fail, reply};
use crate::target::Target;
use crate::target::handles::Grant;
use crate::target::share::{Opened, Share};
use daos_common::{Der, Epoch, Error, OperationId, Result};
use daos_fabric::{Incoming, Task};
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::tx::{TxEpochReply, TxEpochRequest, TxHeader, TxPart, TxParty, TxTarget, TxWrite, with_data};
use locks::Locks;
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};
use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::time::Duration;
use uuid::Uuid;

/// How long a request outside transactions waits for the outcome of one, before its sender is asked to come again. Less
/// than the closing of a share waits for requests.
const LOCK_PATIENCE: Duration = Duration::from_secs(4);
/// Requests of a target that may wait so.
const WAITING_MAX: usize = 256;

/// The transactions of one container on this target.
#[derive(Default)]
pub struct Transactions {
    /// Keys held.
    pub locks: Locks,
    /// Results of checks of uncertainty windows.
    pub certain: crate::object::Certain,
    /// Data that waits for its parts.
    pub staging: staging::Staging,
    /// Newest epoch at which a prepared one was committed here since the start.
    pub newest: Cell<Epoch>,
    /// Those that are prepared here, for other leaders.
    prepared: RefCell<FxHashMap<Uuid, Rc<Prepared>>>,
    /// Those that this target leads and has not decided, or has yet to tell of their abort.
    led: RefCell<FxHashMap<Uuid, leader::Led>>,
    /// Those that are committed, and not all know.
    after: after::After,
}

/// One that is prepared here.
struct Prepared {
    promise: Promise,
    /// The leader's latest try that this target knows; 0 after a restart.
    attempt: Cell<Epoch>,
    /// Epoch of the entry.
    epoch: Epoch,
    part: TxPart,
    /// Asks for the outcome as long as this lives.
    _watch: Task<()>,
}

/// What a participant knows of a transaction beside its part.
#[derive(Serialize, Deserialize)]
struct Promise {
    leader: TxParty,
    participants: Vec<TxParty>,
    /// Version of the pool map that it was placed by.
    map_version: u32,
    operation: OperationId,
}

/// Body of a prepared entry in VOS.
#[derive(Serialize, Deserialize)]
struct PreparedBody<'a> {
    promise: Promise,
    /// The part as it was sent, still encoded.
    #[serde(borrow, with = "serde_bytes")]
    part: &'a [u8],
}

/// Body of a committed entry in VOS.
#[derive(Serialize, Deserialize)]
enum Kept {
    /// This target tells the others.
    Led { others: Vec<TxTarget> },
    /// The leader does.
    Followed { leader: TxTarget, participants: Vec<TxTarget>, map_version: u32 },
}

/// Serves a message about transactions.
pub async fn serve(target: &Rc<Target>, opcode: Opcode, incoming: Incoming) {
    let outcome = match opcode {
        Opcode::TxEpoch => epoch(target, &incoming).await,
        Opcode::TxStage => {
            let outcome = Box::pin(staging::stage(target, &incoming)).await;
            // It tells of nothing that has to be durable.
            return reply(target, incoming, outcome);
        }
        Opcode::TxCommit => leader::commit(target, &incoming).await,
        Opcode::TxStatus => leader::status(target, &incoming).await,
        Opcode::TxKept => after::kept(target, &incoming),
        Opcode::TxPrepare => participant::prepare(target, &incoming).await,
        Opcode::TxDecide => participant::decide(target, &incoming),
        other => return fail(target, incoming, &Der::UNREG.err(format!("{other:?} is no transaction's message"))),
    };
    answer(target, incoming, outcome).await;
}

/// Gives an epoch to read at.
async fn epoch(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: TxEpochRequest = wire::decode(incoming.message.body())?;
    let (_, grant) = target.grant(request.pool, request.cont_handle).await?;
    grant.check_read()?;
    wire::encode(&TxEpochReply { epoch: target.clock.now() })
}

/// What a message of a client's transaction is about, its rights checked.
struct Session {
    share: Rc<Share>,
    grant: Grant,
    cont: Uuid,
    opened: Opened,
}

impl Session {
    /// On a full target, frees what earlier removals left before their reserved space runs out.
    async fn make_space_for_removal(&self, target: &Rc<Target>, part: &TxPart) {
        /// Well within the time that a leader waits for a participant.
        const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);
        const WANTED_BYTES: u64 = 64 << 10;
        if self.opened.vos.is_short_of_removal_space() && daos_vos::is_removal(&part.writes) {
            let deadline = std::time::Instant::now() + TIMEOUT;
            Box::pin(crate::target::aggregation::relieve(target, &self.share, WANTED_BYTES, deadline)).await;
        }
    }

    async fn open(target: &Rc<Target>, header: &TxHeader, part: &TxPart) -> Result<Session> {
        let (share, grant) = target.grant(header.pool, header.cont_handle).await?;
        target.ensure_map(&share, header.map_version).await?;
        if share.map.has_losses() {
            Box::pin(target.confirm_unclean(&share, grant.cont)).await;
        }
        if !part.writes.is_empty() {
            grant.check_write()?;
        }
        if !part.reads.is_empty() {
            grant.check_read()?;
            target.catch_up(&share).await?;
            if header.read_epoch == 0 && !part.reads.iter().all(|read| read.scope.is_presumed()) {
                return Err(Der::INVAL.err(format!("transaction {} has read at no epoch", header.tx)));
            }
        }
        // After the await: from here on the container cannot be destroyed under the request.
        let opened = share.opened(grant.cont)?;
        share.history(grant.cont).check_serving()?;
        Ok(Session { share, grant, cont: grant.cont, opened })
    }

    /// That a part was placed by the newest map, and its shards may be used by that.
    ///
    /// # Errors
    /// `STALE`; as [`crate::target::map::KnownMap::check_usable`].
    fn check_map(&self, header: &TxHeader, part: &TxPart) -> Result<()> {
        self.share.check_map_version(header.map_version)?;
        if !self.share.map.has_losses() {
            return Ok(());
        }
        let written = part.writes.iter().filter_map(|write| match write {
            TxWrite::Update { oid, .. } | TxWrite::Punch { oid, .. } => Some(*oid),
            _ => None,
        });
        self.share.map.check_usable(self.cont, written.chain(part.reads.iter().map(|read| read.oid)))
    }

    /// That the data of a part has checksums as the container has them, and is what they were made of, if it is to be verified.
    /// What is staged was verified then.
    ///
    /// # Errors
    /// `CSUM`; `INVAL`.
    fn check_sums(&self, target: &Target, part: &TxPart) -> Result<()> {
        let (mut sums, mut elsewhere, mut is_staged) = (None, false, false);
        for write in &part.writes {
            match write {
                TxWrite::Elsewhere => elsewhere = true,
                TxWrite::Staged(_) => is_staged = true,
                TxWrite::Sums(of_next) => sums = Some(of_next),
                TxWrite::Far => return Err(Der::INVAL.err("a message says where a transaction's data is stored")),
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

    /// Waits while `blocked` says so, if the transaction is one that waits.
    ///
    /// # Errors
    /// `TX_BUSY`: it takes too long.
    async fn until_free(&self, target: &Target, header: &TxHeader, blocked: impl Fn(&Locks) -> bool) -> Result<()> {
        match header.waits {
            true => self.opened.dtx.wait_while(target, blocked).await,
            false => Ok(()),
        }
    }

    /// Locks a part, whose data is checked, and checks what it read; the epoch at or after which it takes effect.
    ///
    /// # Errors
    /// `TX_RESTART`: something read has changed, or another transaction is at work on it.
    fn take(&self, target: &Target, header: &TxHeader, part: &TxPart) -> Result<Epoch> {
        // What the client has seen is before what it changes, also where no read of it came by here.
        target.clock.merge(header.read_epoch)?;
        let (dtx, vos) = (&self.opened.dtx, &self.opened.vos);
        let epoch = target.clock.now();
        dtx.locks.take(header.tx, epoch, part)?;
        let reads = if planted::is(Bug::ReadsNotValidated) { &[] } else { part.reads.as_slice() };
        let valid = vos.validate(header.read_epoch, reads);
        if valid.is_err() {
            dtx.locks.give_back(header.tx);
        }
        valid.map(|()| epoch)
    }
}

impl Transactions {
    /// Whether nothing is prepared here that was placed by a map older than `version`.
    pub fn is_past(&self, version: u32) -> bool {
        self.prepared.borrow().values().all(|prepared| prepared.promise.map_version >= version)
    }

    /// Waits while `blocked` says so, for the outcome of transactions.
    ///
    /// # Errors
    /// `TX_BUSY`: it takes too long, or too many wait; the sender may come again.
    pub async fn wait_while(&self, target: &Target, mut blocked: impl FnMut(&Locks) -> bool) -> Result<()> {
        if self.locks.is_empty() || !blocked(&self.locks) {
            return Ok(());
        }
        let _place = target.waiting.enter(WAITING_MAX).ok_or_else(busy)?;
        let deadline = target.runtime.now() + LOCK_PATIENCE;
        let mut timeout = Box::pin(target.runtime.sleep(LOCK_PATIENCE));
        while blocked(&self.locks) {
            let changed = self.locks.changed();
            futures_util::future::select(changed, &mut timeout).await;
            if target.runtime.now() >= deadline {
                return Err(busy());
            }
        }
        Ok(())
    }

    fn prepared(&self, tx: Uuid) -> Option<Rc<Prepared>> {
        self.prepared.borrow().get(&tx).cloned()
    }
}

fn busy() -> Error {
    Der::TX_BUSY.err("a transaction whose outcome is not known yet holds the key")
}

/// Requests that wait, counted.
#[derive(Clone, Default)]
pub struct Places(Rc<Cell<usize>>);

/// One place; dropped, it is free.
pub struct Place(Rc<Cell<usize>>);

impl Places {
    /// A place, unless `limit` are taken.
    pub fn enter(&self, limit: usize) -> Option<Place> {
        if self.0.get() >= limit {
            return None;
        }
        self.0.set(self.0.get() + 1);
        Some(Place(self.0.clone()))
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.0.set(self.0.get() - 1);
    }
}

/// What a task in the background goes back to after each pause: nothing, once the share is closed, the container
/// destroyed or the engine stopping.
struct Anchor {
    target: Weak<Target>,
    share: Weak<Share>,
    cont: Uuid,
}

impl Anchor {
    fn new(target: &Rc<Target>, share: &Rc<Share>, cont: Uuid) -> Anchor {
        Anchor { target: Rc::downgrade(target), share: Rc::downgrade(share), cont }
    }

    fn here(&self) -> Option<(Rc<Target>, Opened)> {
        let target = self.target.upgrade()?;
        let opened = self.share.upgrade()?.known(self.cont)?;
        Some((target, opened))
    }

    fn all(&self) -> Option<(Rc<Target>, Rc<Share>, Opened)> {
        let (target, opened) = self.here()?;
        Some((target, self.share.upgrade()?, opened))
    }

    fn pool(&self) -> Option<Uuid> {
        self.share.upgrade().map(|share| share.pool)
    }
}

/// Checks a part as the requests of single operations are checked.
fn check_part(part: &TxPart) -> Result<()> {
    use crate::object::{check_iods, check_key, check_punch};
    use daos_wire::tx::ReadScope;
    for read in &part.reads {
        match &read.scope {
            ReadScope::Object => {}
            ReadScope::Presumed { dkey, .. } => check_key("dkey", dkey)?,
            ReadScope::Dkey(dkey) => check_key("dkey", dkey)?,
            ReadScope::Akey { dkey, akey, recxs } => {
                check_key("dkey", dkey)?;
                check_key("akey", akey)?;
                if recxs.iter().any(|recx| recx.nr == 0 || recx.idx.checked_add(recx.nr).is_none()) {
                    return Err(Der::INVAL.err("extents that are empty or overflow"));
                }
            }
        }
    }
    let (mut elsewhere, mut is_staged) = (false, false);
    for write in &part.writes {
        match write {
            TxWrite::Punch { .. } if elsewhere || is_staged => return Err(Der::INVAL.err("a punch with data")),
            TxWrite::Staged(_) => is_staged = true,
            TxWrite::Elsewhere => elsewhere = true,
            TxWrite::Update { dkey, iods, data, .. } => {
                check_key("dkey", dkey)?;
                check_iods(iods)?;
                let bytes = with_data(iods, std::mem::take(&mut elsewhere));
                let bytes =
                    bytes.iter().try_fold(0u64, |sum, iod| Ok::<_, Error>(sum.saturating_add(iod.data_bytes()?)))?;
                let bytes = if std::mem::take(&mut is_staged) { 0 } else { bytes };
                if data.len() as u64 != bytes {
                    let given = data.len();
                    return Err(Der::INVAL.err(format!("{given} bytes came for descriptors of {bytes}")));
                }
            }
            TxWrite::Sums(_) => {}
            TxWrite::Far => return Err(Der::INVAL.err("a part that names space of the target")),
            TxWrite::Punch { dkeys, akeys, .. } => check_punch(dkeys, akeys)?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Kept, PreparedBody};
    use daos_common::{IodKind, checksum, stored};
    use daos_wire::tx::{Premise, ReadScope, TxPart, TxWrite};

    /// Aim: what is stored changes only with a new version and its fixtures.
    #[test]
    fn stored_format() {
        daos_formats::Format::new("dtx", stored::VERSION)
            .variants::<IodKind>()
            .variants::<checksum::Kind>()
            .variants::<Premise>()
            .variants::<ReadScope>()
            .variants::<TxWrite>()
            .record::<PreparedBody>("prepared")
            .record::<TxPart>("part")
            .record::<Kept>("committed")
            .check();
    }
}
