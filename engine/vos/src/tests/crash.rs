//! Crashes at every store and flush of random changes, replayed from what the arena did.
//!
//! | crash | what it leaves |
//! |---|---|
//! | a kill | all stores before it, and a part of the one it comes in |
//! | a power loss | what was flushed and waited for; of every other word, any value that it had since |
//! | a kill while the log is replayed | the same, of the next open |
//!
//! After each the store is opened, checked whole (`check`), and its contents, hidden versions and all, must be those from
//! before or after one of the transactions that were under way, never earlier than what was acknowledged. That the
//! contents without a crash are the right ones is what `model` shows.
//!
//! `VOS_CRASH_POINTS` says how many crashes; `SEED` replays a run.

use super::audit::audit;
use super::{config, env, object, put, single};
use crate::media::arena::RECORD_OPENING;
use crate::media::arena::map::Event;
use crate::media::bytes;
use crate::{Aggregation, Decision, Durability, OutOfLine, PoolConfig, TxState, VosCont, VosPool};
use daos_common::{Iod, IodKind, OperationId, Recx};
use daos_wire::tx::TxWrite;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Instant;
use uuid::Uuid;

const ARENA: u64 = 256 << 10;

fn random_iods(rng: &mut StdRng) -> (Vec<Iod>, Vec<u8>) {
    let mut iods = Vec::new();
    for akey in 0..rng.random_range(1..4u8) {
        let size = if rng.random_bool(0.1) { 0 } else { rng.random_range(1..200) };
        if akey == 2 {
            let recxs = vec![Recx { idx: rng.random_range(0..50), nr: rng.random_range(1..20) }];
            let size = if size == 0 { 0 } else { 7 };
            iods.push(Iod { akey: vec![b'a', akey].into(), kind: IodKind::Array, size, recxs, flags: 0 });
        } else {
            iods.push(single(&[b's', akey], size));
        }
    }
    let bytes = iods.iter().map(|iod| iod.data_bytes().unwrap()).sum::<u64>();
    let data = (0..bytes).map(|_| rng.random()).collect();
    (iods, data)
}

/// The writes that a transaction's body, a seed, stands for. `stage` gets the data of updates that have none.
fn writes_of(body: &[u8], mut stage: impl FnMut(&[Iod], &[u8])) -> Vec<TxWrite> {
    let mut rng = StdRng::seed_from_u64(u64::from_le_bytes(body.try_into().unwrap()));
    let mut writes = Vec::new();
    for _ in 0..rng.random_range(1..4) {
        let (oid, dkey) = (object(rng.random_range(0..3)), vec![b'd', rng.random_range(0..60)]);
        if rng.random_bool(0.2) {
            writes.push(TxWrite::Punch { oid, dkeys: vec![dkey], akeys: Vec::new(), flags: 0 });
        } else {
            let (iods, mut data) = random_iods(&mut rng);
            if rng.random_bool(0.4) {
                stage(&iods, &std::mem::take(&mut data));
                writes.push(TxWrite::Staged(0));
            }
            writes.push(TxWrite::Update { oid, dkey: dkey.into(), flags: 0, iods: iods.into(), data });
        }
    }
    writes
}

/// Adds places to `space`, and fills those in the arena.
pub(super) fn stage(cont: &VosCont, space: &mut OutOfLine, iods: &[Iod], mut data: &[u8]) {
    let mut staged = cont.stage(iods).unwrap();
    for index in 0..staged.places().len() {
        let place = staged.places()[index];
        let (bytes, own) = (staged.bytes_mut(place), data.split_off(..place.len() as usize).unwrap());
        bytes.copy_from_slice(&own[..bytes.len()]);
    }
    space.add(staged);
}

/// One random change of a transaction's state.
fn change_transaction(rng: &mut StdRng, pool: &VosPool, cont: &VosCont) -> daos_common::Result<()> {
    let entries = cont.dtx().transactions()?;
    // As the engine's clock has it: never where versions were merged.
    let epoch = pool.newest_epoch()?.max(cont.conflicts().aggregated_to()?) + rng.random_range(1..300);
    let body = rng.random::<u64>().to_le_bytes();
    let Some(entry) = entries.choose(rng).filter(|_| entries.len() > 5 || rng.random_bool(0.5)) else {
        let (tx, far) = (Uuid::from_u128(rng.random()), &mut cont.out_of_line());
        let writes = writes_of(&body, |iods, data| stage(cont, far, iods, data));
        let decision = Decision { tx, epoch, operation: OperationId::NONE, body: Some(&body), found_at: 0 };
        return match rng.random_range(0..4) {
            0 => cont.apply_with(epoch, &writes, far),
            1 => cont.dtx().validate_and_decide(&decision, (0, &[]), &writes, far).map(drop),
            _ => cont.dtx().prepare_with(tx, epoch, &body, &writes, far).map(drop),
        };
    };
    let writes = writes_of(&entry.body, |_, _| ());
    match (entry.state, rng.random_range(0..5)) {
        (TxState::Committed, _) => cont.dtx().forget(&[entry.tx]),
        (TxState::Prepared, 0) => cont.dtx().abort_prepared(entry.tx).map(drop),
        (TxState::Prepared, 1) => cont.dtx().decide(entry.tx, epoch, &body, &writes).map(drop),
        (TxState::Prepared, 2) => {
            let prepared = entries.iter().filter(|entry| entry.state == TxState::Prepared);
            let prepared = Vec::from_iter(prepared.map(|entry| (entry.tx, writes_of(&entry.body, |_, _| ()))));
            let decision =
                |tx, epoch| Decision { tx, epoch, operation: OperationId::NONE, body: Some(&body), found_at: 0 };
            let batch = prepared.iter().zip(epoch..).map(|((tx, writes), epoch)| (decision(*tx, epoch), &writes[..]));
            cont.dtx().commit_batch(&Vec::from_iter(batch)).map(drop)
        }
        (TxState::Prepared, _) => cont.dtx().commit_prepared(entry.tx, epoch, &writes).map(drop),
    }
}

/// One random change.
pub(super) fn change(rng: &mut StdRng, pool: &VosPool, cont: &VosCont) {
    let oid = object(rng.random_range(0..3));
    let epoch = match rng.random_bool(0.3) {
        true => pool.newest_epoch().unwrap() + rng.random_range(1..300),
        false => rng.random_range(1..40),
    };
    let dkey = vec![b'd', rng.random_range(0..60)];
    let result = match rng.random_range(0..28) {
        20..28 => change_transaction(rng, pool, cont),
        19 if pool.format() >= crate::Format::V9 => {
            let reach = *daos_common::reach::Reach::ALL.choose(rng).unwrap();
            cont.register(oid, crate::Registration { reach, since: epoch, changed: epoch, unless_punched: false })
        }
        0 => cont.punch(oid, epoch, &[], &[], 0),
        1..4 => cont.punch(oid, epoch, &[&dkey], &[], 0),
        4 => cont.punch(oid, epoch, &[&dkey], &[b"s\0"], 0),
        5 => {
            let other = Uuid::from_u128(2);
            let temporary = pool.container(other, true).unwrap();
            put(&temporary, oid, epoch, &dkey, &[single(b"x", 3)], b"abc").unwrap();
            pool.destroy_container(other)
        }
        6..8 => pool.reclaim(2).map(|_| ()),
        8 => cont.aggregate_with_io(&mut Aggregation::new(0..=rng.random_range(0..60)), 30).map(|step| {
            if let crate::Aggregated::Rewrite(rewrite) = step {
                super::blob::Blob::of(pool).rewrite(pool, *rewrite);
            }
        }),
        _ => {
            let (iods, data) = random_iods(rng);
            put(cont, oid, epoch, &dkey, &iods, &data)
        }
    };
    result.unwrap();
}

/// What may be on persistent memory: durable words, and for others every value they had since.
struct Medium {
    current: Vec<u8>,
    durable: Vec<u8>,
    loose: BTreeMap<usize, (Vec<u64>, usize)>,
}

impl Medium {
    fn take(&mut self, event: &Event) {
        match event {
            Event::Store { off, bytes } => {
                let off = *off as usize;
                self.current[off..off + bytes.len()].copy_from_slice(bytes);
                for word in off / 8..(off + bytes.len()).div_ceil(8) {
                    let value = bytes::word(&self.current, word * 8);
                    self.loose.entry(word).or_default().0.push(value);
                }
            }
            Event::Flush { off, len } => {
                let (first, end) = (*off as usize / 64 * 8, (*off + *len).div_ceil(64) as usize * 8);
                for (_, (values, flushed)) in self.loose.range_mut(first..end) {
                    *flushed = values.len();
                }
            }
            Event::Drain => {
                let durable = &mut self.durable;
                self.loose.retain(|word, (values, flushed)| {
                    if *flushed > 0 {
                        bytes::set_word(durable, word * 8, values[*flushed - 1]);
                        values.drain(..std::mem::take(flushed));
                    }
                    !values.is_empty()
                });
            }
        }
    }

    /// What a power loss may leave: of the loose words, about this part as they were at some time.
    fn after_power_loss(&self, rng: &mut StdRng, lucky: f64) -> Vec<u8> {
        let mut image = self.durable.clone();
        for (word, (values, _)) in &self.loose {
            if rng.random_bool(lucky) {
                bytes::set_word(&mut image, word * 8, values[rng.random_range(0..values.len())]);
            }
        }
        image
    }
}

/// A store whose every crash is tried, and how many were.
pub(super) struct Harness {
    rng: StdRng,
    pub(super) pool: VosPool,
    cont: VosCont,
    /// What else has to hold after each crash.
    pub(super) verify: Box<dyn Fn(&VosPool)>,
    medium: Medium,
    crashed: PathBuf,
    kills: u64,
    losses: u64,
    replays: u64,
}

fn apply(image: &mut [u8], event: &Event) {
    if let Event::Store { off, bytes } = event {
        image[*off as usize..][..bytes.len()].copy_from_slice(bytes);
    }
}

impl Harness {
    pub(super) fn new(dir: &std::path::Path, seed: u64, create: fn(&PoolConfig) -> VosPool) -> Harness {
        let mut rng = StdRng::seed_from_u64(seed);
        let path = dir.join("vos-0");
        let config = PoolConfig { blob_bytes: 8 << 20, blob_threshold_bytes: 150, ..config(&path, ARENA) };
        let pool = create(&config);
        let cont = pool.container(Uuid::from_u128(1), true).unwrap();
        for _ in 0..rng.random_range(0..200) {
            change(&mut rng, &pool, &cont);
        }
        let image = std::fs::read(&path).unwrap();
        let medium = Medium { current: image.clone(), durable: image, loose: BTreeMap::new() };
        let crashed = dir.join("crashed");
        Harness { rng, pool, cont, verify: Box::new(|_| ()), medium, crashed, kills: 0, losses: 0, replays: 0 }
    }

    pub(super) fn points(&self) -> u64 {
        self.kills + self.losses + self.replays
    }

    /// The digest of what is there after a crash that left `image`; sometimes crashes again while the log is replayed.
    fn recovered(&mut self, image: &[u8]) -> u64 {
        let open = |image: &[u8]| {
            std::fs::write(&self.crashed, image).unwrap();
            VosPool::open(&self.crashed, Durability::Process).unwrap()
        };
        if self.rng.random_bool(0.1) {
            RECORD_OPENING.set(true);
            let pool = open(image);
            RECORD_OPENING.set(false);
            let events = pool.inner().state.borrow_mut().arena.recorder.take().unwrap();
            drop(pool);
            if !events.is_empty() {
                let mut again = image.to_vec();
                events[..self.rng.random_range(0..events.len())].iter().for_each(|event| apply(&mut again, event));
                self.replays += 1;
                return audit(&open(&again));
            }
        }
        let pool = open(image);
        let digest = audit(&pool);
        (self.verify)(&pool);
        digest
    }

    /// One change, with a crash at each of its events.
    pub(super) fn round(&mut self, change: impl FnOnce(&mut StdRng, &VosPool, &VosCont)) {
        let before = audit(&self.pool);
        self.pool.inner().state.borrow_mut().arena.recorder = Some(Vec::new());
        change(&mut self.rng, &self.pool, &self.cont);
        let events = self.pool.inner().state.borrow_mut().arena.recorder.take().unwrap();
        let applied_off = self.pool.inner().state.borrow().arena.layout().log_off + 32;
        // Some changes are several transactions: what stands between two of them is allowed too.
        let mut allowed = vec![before];
        let mut whole = self.medium.current.clone();
        for event in &events {
            apply(&mut whole, event);
            if matches!(event, Event::Store { off, .. } if *off == applied_off) {
                allowed.push(self.recovered(&whole));
            }
        }
        assert_eq!(allowed.last(), Some(&audit(&self.pool)));
        // The state that a kill has left, and the number of transactions that are done.
        let (mut last, mut done) = (0, 0);
        for event in &events {
            if let Event::Store { off, bytes } = event {
                let digest = self.kill_within(*off as usize, bytes);
                last = last.max(done);
                let index = allowed[last..].iter().position(|state| *state == digest);
                last += index.expect("half of a change, or a committed one is gone");
                done += usize::from(*off == applied_off);
            }
            self.medium.take(event);
            for lucky in [0.0, self.rng.random_range(0.0..1.0)] {
                let image = self.medium.after_power_loss(&mut self.rng, lucky);
                let digest = self.recovered(&image);
                self.losses += 1;
                assert!(
                    allowed[done..].contains(&digest),
                    "half of a change survived a power loss, or a committed one is gone"
                );
            }
        }
    }

    /// A kill may come between any two instructions of a copy; one word is one instruction.
    fn kill_within(&mut self, off: usize, bytes: &[u8]) -> u64 {
        let words = bytes.len() == 8;
        let part = if words { 8 * self.rng.random_range(0..2) } else { self.rng.random_range(0..=bytes.len()) };
        let mut torn = self.medium.current.clone();
        torn[off..][..part].copy_from_slice(&bytes[..part]);
        self.kills += 1;
        self.recovered(&torn)
    }
}

/// Aim: whatever store a crash comes before or within, and whatever unflushed words survive a power loss, after the
/// next open the store holds all of the last transaction or nothing of it, also of the entries of prepared and committed
/// ones, its space maps are exact, and it remembers an epoch as late as any that it holds.
#[test]
fn all_or_nothing_at_every_store() {
    let seed = daos_seeds::seed();
    let points = env("VOS_CRASH_POINTS", 2000);
    println!("SEED={seed} VOS_CRASH_POINTS={points}");
    let dir = tempfile::tempdir().unwrap();
    let mut harness = Harness::new(dir.path(), seed, |config| VosPool::create_any_size(config).unwrap());
    let (start, mut changes) = (Instant::now(), 0);
    while harness.points() < points {
        harness.round(change);
        changes += 1;
    }
    let Harness { kills, losses, replays, .. } = harness;
    println!(
        "{} crashes in {changes} changes: {kills} kills, {losses} power losses, {replays} kills during replay; \
         0 violations; {:.1} s",
        kills + losses + replays,
        start.elapsed().as_secs_f64()
    );
}
