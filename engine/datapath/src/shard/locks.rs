//! DTX lock table of one container on one target, in memory only.
//!
//! A transaction takes all its locks at once, when it is prepared or starts to commit, and releases them when its outcome is applied. It
//! never waits: one that meets a lock is restarted, so there is no deadlock. Requests outside transactions do wait ([`Locks::changed`]).
//!
//! A lock covers a dkey or a whole object shard, for reading or writing. A write lock carries the epoch after which the transaction takes
//! effect; readers at earlier epochs pass.
//!
//! Transactions that read, or write unconditionally, disjoint records of a dkey's arrays share its lock, so a chunk of a file takes many
//! writes at once. Such a lock may never become free. To avoid starvation the leader admits no further holder once another waits
//! ([`Locks::must_queue`]), and a reader doesn't wait for writers that came after it ([`Newest`]).
//!
//! Plain updates of a redundancy group do wait for their keys, at the leader first. Two that share a lock there must share it at every
//! other shard, however their extents are cut into EC cells; otherwise they could deadlock.
//!
//! Cost: while nothing is locked, a request reads one counter.

use daos_common::{Der, Epoch, Iod, IodKind, Key, Recx, Result, UnitOid, flags};
use daos_wire::tx::{ReadScope, TxPart, TxWrite};
use futures_channel::oneshot;
use rustc_hash::{FxHashMap as HashMap, FxHashSet as HashSet};
use smallvec::SmallVec;
use std::cell::{Cell, RefCell};
use std::hash::{BuildHasher, RandomState};
use uuid::Uuid;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A part that has more reads and writes locks whole dkeys: they are compared pair by pair.
const NAMED_MAX: usize = 32;

/// Locks of one container.
#[derive(Default)]
pub struct Locks {
    table: RefCell<Table>,
}

#[derive(Default)]
struct Table {
    objects: HashMap<UnitOid, ObjectLocks>,
    held: HashMap<Uuid, Held>,
    waiting: Vec<oneshot::Sender<()>>,
    /// Wakes the task that has deferred holders ask their leaders.
    watcher: Option<oneshot::Sender<()>>,
    /// The holder of the records that the last check has met, if it was about records.
    in_the_way: Cell<Option<Uuid>>,
    hasher: DkeyHasher,
    generation: u64,
}

/// Locks are by the hash of their dkey: a collision is only a needless conflict. Clients choose the keys, so it has a random seed.
struct DkeyHasher(u64);

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct DkeyHash(u64);

impl Default for DkeyHasher {
    fn default() -> DkeyHasher {
        DkeyHasher(RandomState::new().hash_one(()))
    }
}

impl DkeyHasher {
    fn of(&self, dkey: &[u8]) -> DkeyHash {
        DkeyHash(xxh3_64_with_seed(dkey, self.0))
    }
}

/// How a holder learns of its commit.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Notice {
    Prompt,
    /// It may be committed without knowing it; see [`Locks::defer`].
    Deferred,
    /// The same, and somebody waits for it.
    Wanted,
}

/// What one transaction holds.
struct Held {
    epoch: Epoch,
    writes: bool,
    notice: Notice,
    keys: SmallVec<[(UnitOid, Option<DkeyHash>); 2]>,
}

#[derive(Default)]
struct ObjectLocks {
    whole: Lock,
    dkeys: HashMap<DkeyHash, Lock>,
}

#[derive(Default)]
struct Lock {
    holders: Vec<Holder>,
    /// A transaction waits for all of them to end.
    is_awaited: Cell<bool>,
}

struct Holder {
    tx: Uuid,
    epoch: Epoch,
    mode: Mode,
    /// [`Records`].
    records: Option<(Key, u64, Extents)>,
}

/// Beginnings of extents in order, each with the furthest end so far.
struct Extents(SmallVec<[(u64, u64); 1]>);

impl Extents {
    fn of(recxs: &[Recx]) -> Extents {
        if let [only] = recxs {
            return Extents(SmallVec::from_buf([(only.idx, only.idx + only.nr)]));
        }
        let mut all: SmallVec<_> = recxs.iter().map(|recx| (recx.idx, recx.idx + recx.nr)).collect();
        all.sort_unstable();
        let mut furthest = 0;
        for (_, end) in &mut all {
            furthest = furthest.max(*end);
            *end = furthest;
        }
        Extents(all)
    }

    fn meet(&self, recx: &Recx) -> bool {
        let before = &self.0[..self.0.partition_point(|(idx, _)| *idx < recx.idx + recx.nr)];
        before.last().is_some_and(|(_, end)| *end > recx.idx)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
enum Mode {
    Read,
    Write,
}

/// An akey, the bytes of its records if they are written, and extents.
type Records<'a> = (&'a [u8], u64, &'a [Recx]);

/// Something that a part locks.
#[derive(Clone, Copy)]
struct Claim<'a> {
    oid: UnitOid,
    /// `None`: the whole shard.
    dkey: Option<&'a [u8]>,
    mode: Mode,
    /// `None`: all of the dkey.
    records: Option<Records<'a>>,
}

impl<'a> Claim<'a> {
    #[inline(always)]
    fn of_update(oid: UnitOid, dkey: &'a [u8], flags: u64, iods: &'a [Iod]) -> Claim<'a> {
        let (dkey, records) = match iods {
            _ if flags & flags::AT_END != 0 => (None, None),
            [Iod { kind: IodKind::Array, akey, size: size @ 1.., recxs, .. }] if flags & flags::COND_ON_KEYS == 0 => {
                (Some(dkey), Some((&akey[..], *size, &recxs[..])))
            }
            _ => (Some(dkey), None),
        };
        Claim { oid, dkey, mode: Mode::Write, records }
    }
}

type Claims<'a> = SmallVec<[Claim<'a>; 1]>;

/// The epoch for a read of the newest state that meets locks.
///
/// Those who hold them when it comes may have been acknowledged, so it waits for them, which takes the clock past their epochs. It
/// reads at the time of then, and for that waits for those who have come meanwhile; all others take effect later.
#[derive(Default)]
pub struct Newest {
    epoch: Epoch,
    rounds: u32,
}

impl Newest {
    /// The epoch, or `None` while the read has to wait. `blocks` tells whether one at an epoch has to.
    pub fn epoch(&mut self, now: impl Fn() -> Epoch, blocks: impl Fn(Epoch) -> bool) -> Option<Epoch> {
        if !blocks(Epoch::MAX) {
            return Some(Epoch::MAX);
        }
        while self.rounds == 0 || !blocks(self.epoch) {
            if self.rounds == 2 {
                return Some(self.epoch);
            }
            (self.epoch, self.rounds) = (now(), self.rounds + 1);
        }
        None
    }
}

impl Locks {
    /// Whether nothing is locked.
    pub fn is_empty(&self) -> bool {
        self.table.borrow().held.is_empty()
    }

    /// Checks that a part could be locked now.
    ///
    /// # Errors
    /// `TX_RESTART`: another transaction holds a key of it.
    pub fn check(&self, part: &TxPart) -> Result<()> {
        if self.is_empty() {
            return Ok(());
        }
        self.table.borrow().check(&claims(part))
    }

    /// Whether a part could not be locked now.
    pub fn blocks(&self, part: &TxPart) -> bool {
        self.table.borrow().blocked(&claims(part)).is_some()
    }

    /// As [`Locks::blocks`], or it would keep a key held for which others have to wait; it is one of those then. For leaders only:
    /// who waits there holds nothing.
    pub fn must_queue(&self, part: &TxPart) -> bool {
        let (table, mut must) = (self.table.borrow(), false);
        for claim in &claims(part) {
            table.find_near::<()>(claim, |lock| {
                if lock.is_awaited.get() || lock.refuses(claim) {
                    lock.is_awaited.set(true);
                    must = true;
                }
                None
            });
        }
        must
    }

    /// Whether a transaction [queues](Locks::must_queue) for a key of a part.
    pub fn is_awaited(&self, part: &TxPart) -> bool {
        let table = self.table.borrow();
        !table.waiting.is_empty()
            && claims(part)
                .iter()
                .any(|claim| table.find_near(claim, |lock| lock.is_awaited.get().then_some(())).is_some())
    }

    /// A transaction that keeps a part from being locked now.
    pub fn blocker(&self, part: &TxPart) -> Option<Uuid> {
        let table = self.table.borrow();
        claims(part).iter().find_map(|claim| table.blocker(claim, Epoch::MAX))
    }

    /// Changes whenever locks are taken.
    pub fn generation(&self) -> u64 {
        self.table.borrow().generation
    }

    /// Locks what a part reads and writes, all or nothing. It will take effect at or after `epoch`.
    ///
    /// # Errors
    /// `TX_RESTART`: another transaction holds a key of it.
    pub fn take(&self, tx: Uuid, epoch: Epoch, part: &TxPart) -> Result<()> {
        self.take_if(tx, epoch, part, Table::check)
    }

    /// As [`Locks::take`], of a part that nothing has blocked in this [generation](Locks::generation).
    ///
    /// # Errors
    /// `INPROGRESS`: it has locks already.
    pub fn take_free(&self, tx: Uuid, epoch: Epoch, part: &TxPart) -> Result<()> {
        debug_assert!(!self.blocks(part));
        self.take_if(tx, epoch, part, |_, _| Ok(()))
    }

    fn take_if(
        &self,
        tx: Uuid,
        epoch: Epoch,
        part: &TxPart,
        check: impl Fn(&Table, &[Claim<'_>]) -> Result<()>,
    ) -> Result<()> {
        let mut table = self.table.borrow_mut();
        let claims = claims(part);
        if table.held.contains_key(&tx) {
            return Err(Der::INPROGRESS.err(format!("transaction {tx} is under way here")));
        }
        check(&table, &claims).map(|()| table.insert(tx, epoch, &claims))
    }

    /// The epoch that a transaction has its locks at, if it has some.
    pub fn epoch_of(&self, tx: Uuid) -> Option<Epoch> {
        self.table.borrow().held.get(&tx).map(|held| held.epoch)
    }

    /// The earliest epoch of all holders.
    pub fn oldest_epoch(&self) -> Option<Epoch> {
        self.table.borrow().held.values().map(|held| held.epoch).min()
    }

    /// Locks what a transaction held before this process began.
    pub fn restore(&self, tx: Uuid, epoch: Epoch, part: &TxPart) {
        self.table.borrow_mut().insert(tx, epoch, &claims(part));
    }

    /// Gives back what a transaction holds, if it holds anything, and wakes all who wait.
    pub fn give_back(&self, tx: Uuid) {
        let waiting = {
            let mut table = self.table.borrow_mut();
            let Some(held) = table.held.remove(&tx) else { return };
            for &(oid, dkey) in &held.keys {
                table.remove(tx, oid, dkey);
            }
            assert!(!table.held.is_empty() || table.objects.is_empty(), "a lock outlives its transaction");
            std::mem::take(&mut table.waiting)
        };
        for waiter in waiting {
            // One that gave up needs no news.
            let _ = waiter.send(());
        }
    }

    /// Marks a holder whose leader defers telling its commit. As soon as it [is wanted](Locks::is_wanted), it has to ask its leader, and to
    /// call [`Locks::asked`].
    pub fn defer(&self, tx: Uuid) {
        self.table.borrow_mut().held.entry(tx).and_modify(|held| held.notice = Notice::Deferred);
    }

    /// Whether somebody waits for a deferred holder.
    pub fn is_wanted(&self, tx: Uuid) -> bool {
        self.table.borrow().held.get(&tx).is_some_and(|held| held.notice == Notice::Wanted)
    }

    /// Resolves when somebody begins to wait for a deferred holder. For one caller at a time.
    pub fn wanted(&self) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        self.table.borrow_mut().watcher = Some(sender);
        receiver
    }

    /// Notes that a holder has asked its leader, so that it is deferred no longer.
    pub fn asked(&self, tx: Uuid) {
        let mut table = self.table.borrow_mut();
        if table
            .held
            .get_mut(&tx)
            .is_some_and(|held| std::mem::replace(&mut held.notice, Notice::Prompt) != Notice::Prompt)
        {
            table.waiting.clear();
        }
    }

    /// Whether a deferred holder has its locks since this epoch or before.
    pub fn has_deferred(&self, until: Epoch) -> bool {
        let table = self.table.borrow();
        table.in_the_way.take();
        table.held.values().any(|held| held.notice != Notice::Prompt && held.epoch <= until)
    }

    /// Whether a change of dkeys, or of the whole shard (`None`), has to wait.
    pub fn blocks_change<K: AsRef<[u8]>>(&self, oid: UnitOid, dkeys: Option<&[K]>) -> bool {
        let table = self.table.borrow();
        let Some(object) = table.objects.get(&oid) else { return false };
        let free = |lock: &Lock| lock.holders.is_empty();
        let open = match dkeys {
            None => object.dkeys.values().all(free),
            Some(dkeys) => dkeys.iter().all(|dkey| object.dkeys.get(&table.hasher.of(dkey.as_ref())).is_none_or(free)),
        };
        !(open && free(&object.whole))
    }

    /// Whether a read at `epoch` of a dkey, or of the whole shard (`None`), has to wait: its answer depends on the outcome
    /// of a transaction.
    pub fn blocks_read(&self, oid: UnitOid, dkey: Option<&[u8]>, epoch: Epoch) -> bool {
        let table = self.table.borrow();
        let Some(object) = table.objects.get(&oid) else { return false };
        let open = |lock: &Lock| lock.holders.iter().all(|holder| holder.mode == Mode::Read || epoch < holder.epoch);
        let free = match dkey {
            None => object.dkeys.values().all(open),
            Some(dkey) => object.dkeys.get(&table.hasher.of(dkey)).is_none_or(open),
        };
        !(free && open(&object.whole))
    }

    /// As [`Locks::blocks_read`], of a fetch: one that names a few records without conditions passes writers of other records.
    pub fn blocks_fetch(&self, oid: UnitOid, dkey: &[u8], (flags, iods): (u64, &[Iod]), epoch: Epoch) -> bool {
        let [Iod { kind: IodKind::Array, akey, size: 1.., recxs, flags: own }] = iods else {
            return self.blocks_read(oid, Some(dkey), epoch);
        };
        if (flags | own) & flags::COND_MASK != 0 || recxs.len() > NAMED_MAX {
            return self.blocks_read(oid, Some(dkey), epoch);
        }
        let claim = Claim { oid, dkey: Some(dkey), mode: Mode::Read, records: Some((&akey[..], 0, &recxs[..])) };
        let table = self.table.borrow();
        table.blocker(&claim, epoch).is_some()
    }

    /// Whether a read at `epoch` of whatever the container holds has to wait.
    pub fn blocks_listing(&self, epoch: Epoch) -> bool {
        self.table.borrow().held.values().any(|held| held.writes && epoch >= held.epoch)
    }

    /// Resolves when something was given back. Deferred holders that may be in the way of the last check are made to ask their leaders.
    pub fn changed(&self) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        let mut table = self.table.borrow_mut();
        if table.waiting.len() == table.waiting.capacity() {
            table.waiting.retain(|waiter| !waiter.is_canceled());
        }
        table.waiting.push(sender);
        let Table { held, watcher, in_the_way, .. } = &mut *table;
        let want = |held: &mut Held| {
            if held.notice == Notice::Deferred {
                held.notice = Notice::Wanted;
                watcher.take();
            }
        };
        match in_the_way.take().and_then(|tx| held.get_mut(&tx)) {
            Some(one) => [one].into_iter().for_each(want),
            None => held.values_mut().for_each(want),
        }
        receiver
    }
}

impl Table {
    fn check(&self, claims: &[Claim<'_>]) -> Result<()> {
        match self.blocked(claims) {
            None => Ok(()),
            Some(oid) => Err(Der::TX_RESTART.err(format!("another transaction is at work on object {}", oid.oid))),
        }
    }

    /// A shard of which something is refused.
    fn blocked(&self, claims: &[Claim<'_>]) -> Option<UnitOid> {
        claims.iter().find(|claim| self.blocker(claim, Epoch::MAX).is_some()).map(|claim| claim.oid)
    }

    /// A holder since `epoch` or before that refuses a claim.
    fn blocker(&self, claim: &Claim<'_>, epoch: Epoch) -> Option<Uuid> {
        let refuses = |holder: &&Holder| epoch >= holder.epoch && holder.refuses(claim);
        let holder = self.find_near(claim, |lock| lock.holders.iter().find(refuses));
        self.in_the_way.set(holder.filter(|_| claim.records.is_some()).map(|holder| holder.tx));
        holder.map(|holder| holder.tx)
    }

    /// Looks at the locks that a claim may meet, until something is found.
    #[inline]
    fn find_near<'a, T>(&'a self, claim: &Claim<'_>, mut look: impl FnMut(&'a Lock) -> Option<T>) -> Option<T> {
        let object = self.objects.get(&claim.oid)?;
        let found = match claim.dkey {
            Some(dkey) => object.dkeys.get(&self.hasher.of(dkey)).and_then(&mut look),
            None => object.dkeys.values().find_map(&mut look),
        };
        found.or_else(|| look(&object.whole))
    }

    fn insert(&mut self, tx: Uuid, epoch: Epoch, claims: &[Claim<'_>]) {
        self.generation += 1;
        let mut keys = SmallVec::new();
        for &Claim { oid, dkey, mode, records } in claims {
            let dkey = dkey.map(|dkey| self.hasher.of(dkey));
            keys.push((oid, dkey));
            let object = self.objects.entry(oid).or_default();
            let lock = match dkey {
                None => &mut object.whole,
                Some(dkey) => object.dkeys.entry(dkey).or_default(),
            };
            let records = records.map(|(akey, size, recxs)| (akey.into(), size, Extents::of(recxs)));
            lock.holders.push(Holder { tx, epoch, mode, records });
        }

        let writes = claims.iter().any(|claim| claim.mode == Mode::Write);
        let before = self.held.insert(tx, Held { epoch, writes, notice: Notice::Prompt, keys });
        assert!(before.is_none(), "transaction {tx} takes its locks twice");
    }

    fn remove(&mut self, tx: Uuid, oid: UnitOid, dkey: Option<DkeyHash>) {
        let Some(object) = self.objects.get_mut(&oid) else { return };
        let Some(lock) = dkey.map_or(Some(&mut object.whole), |dkey| object.dkeys.get_mut(&dkey)) else { return };
        lock.holders.retain(|holder| holder.tx != tx);
        if lock.holders.is_empty() {
            match dkey {
                None => lock.is_awaited.set(false),
                Some(dkey) => drop(object.dkeys.remove(&dkey)),
            }
        }
        if object.whole.holders.is_empty() && object.dkeys.is_empty() {
            self.objects.remove(&oid);
        }
    }
}

impl Lock {
    fn refuses(&self, claim: &Claim<'_>) -> bool {
        self.holders.iter().any(|holder| holder.refuses(claim))
    }
}

impl Holder {
    fn refuses(&self, claim: &Claim<'_>) -> bool {
        if self.mode.max(claim.mode) == Mode::Read {
            return false;
        }
        let (Some((akey, size, held)), Some(wanted)) = (&self.records, claim.records) else { return true };
        // An array has records of one size: both could be prepared, but only the first committed.
        let is_other_size = self.mode == claim.mode && *size != wanted.1;
        akey[..] == *wanted.0 && (is_other_size || wanted.2.iter().any(|recx| held.meet(recx)))
    }
}

/// What a sound part locks. Most are a single update, which needs no allocation.
#[inline]
fn claims(part: &TxPart) -> Claims<'_> {
    let is_marker = |write: &TxWrite| matches!(write, TxWrite::Sums(_) | TxWrite::OutOfLine | TxWrite::Elsewhere);
    match (&part.reads[..], &part.writes[..]) {
        ([], [before @ .., TxWrite::Update { oid, dkey, flags, iods, .. }]) if before.iter().all(is_marker) => {
            Claims::from_buf([Claim::of_update(*oid, dkey, *flags, iods)])
        }
        _ => collect_claims(part).into(),
    }
}

fn collect_claims(part: &TxPart) -> Vec<Claim<'_>> {
    let mut claims = Vec::with_capacity(part.reads.len() + part.writes.len());
    for read in &part.reads {
        let (dkey, records) = match &read.scope {
            ReadScope::Object => (None, None),
            ReadScope::Presumed { dkey, .. } => (Some(&dkey[..]), None),
            ReadScope::Dkey(dkey) => (Some(&dkey[..]), None),
            ReadScope::Akey { dkey, akey, recxs } => {
                (Some(&dkey[..]), (!recxs.is_empty()).then(|| (&akey[..], 0, &recxs[..])))
            }
        };
        claims.push(Claim { oid: read.oid, dkey, mode: Mode::Read, records });
    }
    let punch = |oid: &UnitOid, dkey| Claim { oid: *oid, dkey, mode: Mode::Write, records: None };
    for write in &part.writes {
        match write {
            TxWrite::Update { oid, dkey, flags, iods, .. } => claims.push(Claim::of_update(*oid, dkey, *flags, iods)),
            TxWrite::Sums(_) | TxWrite::OutOfLine | TxWrite::Elsewhere | TxWrite::Staged(_) => {}
            TxWrite::Punch { oid, dkeys, .. } if dkeys.is_empty() => claims.push(punch(oid, None)),
            TxWrite::Punch { oid, dkeys, .. } => claims.extend(dkeys.iter().map(|dkey| punch(oid, Some(dkey)))),
        }
    }
    if claims.len() > NAMED_MAX {
        let mut seen = HashSet::default();
        claims.retain(|claim| seen.insert((claim.oid, claim.dkey, claim.mode)));
        claims.iter_mut().for_each(|claim| claim.records = None);
    }
    claims
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::{ObjectId, Rank};
    use daos_wire::tx::{TxRead, TxTarget};
    use futures_util::FutureExt;
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    fn oid(lo: u64) -> UnitOid {
        UnitOid { oid: ObjectId { lo, hi: 0 }, shard: 0, layout: 1 }
    }

    fn part(reads: &[(u64, Option<u8>)], writes: &[(u64, Option<u8>)]) -> TxPart {
        let reads = reads.iter().map(|(object, dkey)| TxRead {
            oid: oid(*object),
            scope: dkey.map_or(ReadScope::Object, |dkey| ReadScope::Dkey(vec![dkey])),
        });
        let writes = writes.iter().map(|(object, dkey)| TxWrite::Punch {
            oid: oid(*object),
            dkeys: dkey.iter().map(|dkey| vec![*dkey]).collect(),
            akeys: Vec::new(),
            flags: 0,
        });
        let target = TxTarget { rank: Rank(0), target: 0 };
        TxPart { target, reads: reads.collect(), writes: writes.collect() }
    }

    /// Aim: what stands in whose way, between dkeys, the whole shard and other shards, before and after the epoch.
    #[test]
    fn who_waits_for_whom() {
        let locks = Locks::default();
        let (one, two) = (Uuid::from_u128(1), Uuid::from_u128(2));
        assert!(locks.is_empty() && !locks.blocks_change::<Vec<u8>>(oid(1), None));
        locks.take(one, 100, &part(&[(1, Some(7))], &[(1, Some(8))])).unwrap();
        assert!(!locks.is_empty());
        // Readers of what is read pass, writers wait; readers of what is written wait from the epoch on.
        assert!(!locks.blocks_read(oid(1), Some(&[7]), Epoch::MAX));
        assert!(locks.blocks_change(oid(1), Some(&[vec![9], vec![7]])));
        assert!(!locks.blocks_change(oid(1), Some(&[vec![9]])) && !locks.blocks_change::<Vec<u8>>(oid(2), None));
        assert!(locks.blocks_read(oid(1), Some(&[8]), 100) && !locks.blocks_read(oid(1), Some(&[8]), 99));
        assert!(locks.blocks_read(oid(1), None, 100) && !locks.blocks_read(oid(1), None, 99));
        assert!(locks.blocks_listing(100) && !locks.blocks_listing(99));
        assert!(locks.blocks_change::<Vec<u8>>(oid(1), None));
        // Other transactions: readers share, everything else is refused.
        for (reads, writes) in [
            (vec![(1, Some(8))], vec![]),
            (vec![], vec![(1, Some(7))]),
            (vec![(1, None)], vec![]),
            (vec![], vec![(1, None)]),
        ] {
            let refused = locks.take(two, 101, &part(&reads, &writes)).unwrap_err();
            assert_eq!(refused.code(), Der::TX_RESTART, "{reads:?} {writes:?}");
            assert!(locks.check(&part(&reads, &writes)).is_err());
        }
        locks.take(two, 101, &part(&[(1, Some(7)), (2, None)], &[(1, Some(9))])).unwrap();
        let mut waiter = locks.changed();
        assert!((&mut waiter).now_or_never().is_none());
        locks.give_back(one);
        assert!(waiter.now_or_never().is_some());
        assert!(locks.blocks_change(oid(1), Some(&[vec![7]])) && !locks.blocks_read(oid(1), Some(&[8]), 100));
        assert!(locks.blocks_change(oid(2), Some(&[vec![1]])) && !locks.blocks_read(oid(2), None, 500));
        locks.give_back(two);
        locks.give_back(two);
        assert!(locks.is_empty() && locks.table.borrow().objects.is_empty());
    }

    /// Aim: random takes and returns keep the rule that a writer is alone, and leave nothing behind.
    #[test]
    fn writers_are_alone() {
        let seed = daos_seeds::seed();
        println!("seed {seed}");
        let mut random = StdRng::seed_from_u64(seed);
        let locks = Locks::default();
        let mut held: HashMap<Uuid, TxPart> = HashMap::default();
        for number in 0..4000u128 {
            let mut some = |most: usize| -> Vec<(u64, Option<u8>)> {
                let key = |random: &mut StdRng| {
                    (random.random_range(0..3), random.random_bool(0.8).then(|| random.random_range(0..4)))
                };
                (0..random.random_range(0..=most)).map(|_| key(&mut random)).collect()
            };
            let mut wanted = part(&some(3), &some(2));
            if random.random_bool(0.9) {
                let mut recx = || Recx { idx: random.random_range(0..12), nr: random.random_range(1..4) };
                let (read, written) = (recx(), recx());
                wanted = of_records(random.random_range(0..2), &[read][..random.random_range(0..2)], written);
            }
            let clash = held.values().any(|other| overlap(&wanted, other));
            let taken = locks.take(Uuid::from_u128(number), 1, &wanted);
            assert_eq!(taken.is_err(), clash, "{wanted:?} against {held:?}");
            if taken.is_ok() {
                held.insert(Uuid::from_u128(number), wanted);
            }
            if random.random_bool(0.5) {
                let victim = held.keys().next().copied();
                if let Some(victim) = victim {
                    held.remove(&victim);
                    locks.give_back(victim);
                }
            }
        }
        held.keys().for_each(|tx| locks.give_back(*tx));
        assert!(locks.is_empty() && locks.table.borrow().objects.is_empty());
    }

    /// The model: whether one writes what the other reads or writes.
    fn overlap(one: &TxPart, other: &TxPart) -> bool {
        let ([read, written], [read2, written2]) = (records(one), records(other));
        !(written.is_disjoint(&written2) && written.is_disjoint(&read2) && read.is_disjoint(&written2))
    }

    /// Every record that a part reads, and writes: shard, dkey, akey, index.
    fn records(part: &TxPart) -> [HashSet<[u64; 4]>; 2] {
        let all = |oid: &UnitOid, dkey: Option<&[u8]>, some: Option<(&[u8], Recx)>| {
            let all = (0..4 * 2 * 16).map(|number| [oid.oid.lo, number / 32, number / 16 % 2, number % 16]);
            let is_among = |it: &[u64; 4], (akey, recx): (&[u8], Recx)| {
                akey == [it[2] as u8] && (recx.idx..recx.idx + recx.nr).contains(&it[3])
            };
            let of_dkey = all.filter(|it| dkey.is_none_or(|dkey| dkey == [it[1] as u8]));
            of_dkey.filter(|it| some.is_none_or(|some| is_among(it, some))).collect::<Vec<_>>()
        };
        let read = part.reads.iter().flat_map(|TxRead { oid, scope }| match scope {
            ReadScope::Akey { dkey, akey, recxs } => all(oid, Some(dkey), Some((akey, recxs[0]))),
            ReadScope::Dkey(dkey) => all(oid, Some(dkey), None),
            _ => all(oid, None, None),
        });
        let written = part.writes.iter().flat_map(|write| match write {
            TxWrite::Update { oid, dkey, iods, .. } => all(oid, Some(dkey), Some((&iods[0].akey, iods[0].recxs[0]))),
            TxWrite::Punch { oid, dkeys, .. } => all(oid, dkeys.first().map(Vec::as_slice), None),
            _ => Vec::new(),
        });
        [read.collect(), written.collect()]
    }

    /// A part that reads and writes bytes of an array in dkey 0 of shard 0.
    fn of_records(akey: u8, reads: &[Recx], written: Recx) -> TxPart {
        let scope = |recx: &Recx| ReadScope::Akey { dkey: vec![0], akey: vec![akey], recxs: vec![*recx] };
        let reads = reads.iter().map(|recx| TxRead { oid: oid(0), scope: scope(recx) }).collect();
        let iod = Iod { akey: vec![akey].into(), kind: IodKind::Array, size: 1, recxs: vec![written], flags: 0 };
        let (dkey, iods) = (vec![0].into(), vec![iod].into());
        let writes = vec![TxWrite::Update { oid: oid(0), dkey, flags: 0, iods, data: Vec::new() }];
        TxPart { reads, writes, ..part(&[], &[]) }
    }

    fn of_record(idx: u64) -> TxPart {
        of_records(0, &[], Recx { idx, nr: 1 })
    }

    /// Aim: a write of other records doesn't join if the outcome of the holder's could make it fail, or if it names very much.
    #[test]
    fn only_plain_writes_join() {
        let locks = Locks::default();
        locks.take(Uuid::from_u128(1), 1, &of_record(0)).unwrap();
        let blocks = |change: fn(&mut u64, &mut Iod)| {
            let mut part = of_record(1);
            let TxWrite::Update { flags, iods, .. } = &mut part.writes[0] else { panic!() };
            change(flags, &mut iods[0]);
            locks.blocks(&part)
        };
        assert!(!blocks(|_, _| ()));
        assert!(blocks(|flags, _| *flags = flags::COND_AKEY_INSERT));
        assert!(blocks(|_, iod| iod.size = 2) && blocks(|_, iod| iod.size = 0));
        assert!(blocks(|_, iod| iod.kind = IodKind::Single));
        let writes = (1..100).flat_map(|idx| of_record(idx).writes).collect();
        assert!(locks.blocks(&TxPart { writes, ..of_record(1) }));
    }

    /// Aim: extents count as they are, however many, in whatever order, and one within another.
    #[test]
    fn many_extents() {
        let mut recxs: Vec<Recx> = (0..100).map(|number| Recx { idx: number * 37 % 100 * 3, nr: 2 }).collect();
        recxs.push(Recx { idx: 100, nr: 50 });
        let held = Extents::of(&recxs);
        for idx in 0..310 {
            assert_eq!(held.meet(&Recx { idx, nr: 1 }), recxs.iter().any(|it| (it.idx..it.idx + it.nr).contains(&idx)));
        }
    }

    /// Aim: once somebody waits for a key, a leader lets nobody join until it was free; a participant does.
    #[test]
    fn who_waits_gets_a_turn() {
        let locks = Locks::default();
        locks.take(Uuid::from_u128(1), 1, &of_record(0)).unwrap();
        assert!(!locks.must_queue(&of_record(1)));
        assert!(locks.must_queue(&part(&[], &[(0, Some(0))])));
        assert!(locks.must_queue(&of_record(1)) && !locks.blocks(&of_record(1)));
        locks.give_back(Uuid::from_u128(1));
        locks.take(Uuid::from_u128(2), 2, &of_record(0)).unwrap();
        assert!(!locks.must_queue(&of_record(1)));
    }

    /// Aim: a reader gets past writers that never end, at an epoch after the commit of those that it met first, and before all
    /// that still hold the key.
    #[test]
    fn readers_get_past_endless_writers() {
        let (locks, mut newest) = (Locks::default(), Newest::default());
        let mut step = |now: u64| {
            locks.take(Uuid::from_u128(now.into()), now * 10, &of_record(now)).unwrap();
            locks.give_back(Uuid::from_u128((now - 2).into()));
            newest.epoch(|| now * 10 + 5, |epoch| locks.blocks_read(oid(0), Some(&[0]), epoch))
        };
        assert_eq!([2, 3, 4, 5, 6].map(&mut step), [None, None, None, None, Some(45)]);
        assert_eq!(newest.epoch(|| 70, |_| false), Some(Epoch::MAX));
    }
}
