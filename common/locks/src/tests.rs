//! Tests of the table and its mirror against a model.

use crate::mirror::{Mirror, Remote, State, Verdict};
use crate::owners::{Lock, Owners};
use crate::table::{self, ROOT_AKEY, ROOT_ENTRIES, Source, Writes};
use crate::{BATCH, Change, Entry, Outcome, Range, Reply, Request, encode, root};
use daos_common::{Der, ObjectId, Result};
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};

const OVERFLOW: ObjectId = ObjectId { lo: 0, hi: 7 };

#[derive(Clone, Default)]
struct Stored {
    values: BTreeMap<Vec<u8>, Vec<u8>>,
    reads: usize,
}

impl Source for &mut Stored {
    const VISITS_MAX: u32 = 4096;

    fn value(&mut self, akey: &[u8]) -> Result<Vec<u8>> {
        self.reads += 1;
        Ok(self.values.get(akey).cloned().unwrap_or_default())
    }
}

impl Stored {
    fn apply(&mut self, change: Change) -> Result<Outcome> {
        let (outcome, writes) = table::apply(&request(change), &mut *self)?;
        match writes {
            Writes::None => {}
            Writes::Punch => self.values.clear(),
            Writes::Akeys { update, punch } => {
                assert!(update.contains_key(ROOT_AKEY) && update.values().all(|value| value.len() < 4096));
                self.values.extend(update);
                for akey in punch {
                    self.values.remove(&akey);
                }
            }
        }
        Ok(outcome)
    }

    fn root(&self) -> Vec<Entry> {
        self.values.get(ROOT_AKEY).map_or(Vec::new(), |bytes| root::unpack(bytes).unwrap())
    }

    fn with(entries: impl Iterator<Item = Entry>) -> Stored {
        let mut stored = Stored::default();
        for batch in Vec::from_iter(entries).chunks(BATCH) {
            assert_eq!(stored.apply(Change { add: batch.into(), ..Change::default() }).unwrap(), Outcome::Done);
        }
        stored
    }
}

fn request(change: Change) -> Request {
    Request { change, is_dry_run: false, overflow: OVERFLOW, renews_overflow: true }
}

fn entry(session: u64, range: Range, tag: u64) -> Entry {
    Entry { range, session: ObjectId { lo: session, hi: u64::MAX }, tag, pid: 0 }
}

fn byte(at: u64) -> Entry {
    entry(at, Range { first: at, last: at, exclusive: true }, at)
}

fn adding(entry: Entry) -> Change {
    Change { add: vec![entry], ..Change::default() }
}

fn removing(entries: &[Entry]) -> Change {
    Change { remove: entries.into(), ..Change::default() }
}

/// Mostly short, and rarely as long as the file.
fn some_range(random: &mut StdRng, bytes: u64) -> Range {
    let (first, longest) = (random.random_range(0..bytes), if random.random_ratio(1, 300) { bytes } else { 3 });
    Range { first, last: (first + random.random_range(0..longest)).min(bytes - 1), exclusive: random.random() }
}

/// Aim: a table that grows to three levels and empties again answers as a list does, and its root blocks whatever it blocks.
#[test]
fn a_table_is_a_list() {
    let mut random = StdRng::seed_from_u64(daos_seeds::seed());
    let (mut stored, mut model, mut most) = (Stored::default(), BTreeSet::<Entry>::new(), 0);
    for tag in 0..8000 {
        let new = entry(random.random_range(0..20), some_range(&mut random, 50_000), tag);
        let blocks = |other: &&Entry| other.session != new.session && other.range.conflicts_with(new.range);
        let blockers = Vec::from_iter(model.iter().filter(blocks));
        assert!(blockers.is_empty() || stored.root().iter().any(|other| blocks(&other)));
        let old = model.iter().copied().sample(&mut random, (tag % 2 + tag / 4000) as usize);
        let change = Change { require: old.clone(), remove: old.clone(), add: vec![new] };
        match stored.apply(change.clone()).unwrap() {
            Outcome::Blocked(found) => {
                assert_eq!(found.len(), blockers.len().min(BATCH));
                assert!(found.iter().all(|entry| blockers.contains(&entry)));
            }
            outcome => {
                assert_eq!((outcome, blockers.len()), (Outcome::Done, 0));
                assert_eq!(table::apply(&request(change), &mut stored).unwrap(), (Outcome::Done, Writes::None));
                model.insert(new);
                for gone in old {
                    model.remove(&gone);
                    assert_eq!(
                        stored.apply(Change { require: vec![gone], ..Change::default() }).unwrap(),
                        Outcome::Missing
                    );
                }
            }
        }
        assert!(stored.values.len() <= 2 * model.len(), "pages leak");
        most = most.max(stored.values.len());
    }
    assert!(most > 34, "{most} pages");
    for entry in model {
        assert_eq!(stored.apply(removing(&[entry])).unwrap(), Outcome::Done);
    }
    assert!(stored.values.is_empty());
}

/// Aim: among 100,000 sessions, with the same range or disjoint ones, a change reads the root and one page of each of four levels.
#[test]
fn a_change_reads_few_pages() {
    let reader = |session| entry(session, Range { exclusive: false, ..Range::ALL }, 0);
    for make in [reader, byte] {
        let mut stored = Stored::with((0..100_000).map(|number| make(2 * number)));
        for change in [adding(make(77_777)), removing(&[make(50_000)])] {
            stored.reads = 0;
            assert_eq!((stored.apply(change).unwrap(), stored.reads), (Outcome::Done, 5));
        }
    }
}

/// Aim: the tree takes entries only from who renews its session, and begins anew once an old client has removed its bounds.
#[test]
fn the_tree_lasts_as_its_session() {
    let mut stored = Stored::with((0..500).map(byte));
    let unrenewed = Request { renews_overflow: false, ..request(adding(byte(600))) };
    assert_eq!(table::apply(&unrenewed, &mut stored).unwrap(), (Outcome::RootFull, Writes::None));
    let without_bounds = root::pack(&stored.root()[..ROOT_ENTRIES]);
    stored.values.insert(ROOT_AKEY.into(), without_bounds);
    for at in 100..400 {
        assert_eq!(stored.apply(Change { require: vec![byte(at)], ..Change::default() }).unwrap(), Outcome::Missing);
        assert_eq!(stored.apply(adding(entry(1, byte(at).range, 0))).unwrap(), Outcome::Done);
    }
}

/// Aim: any client can write a table, so damaged and cyclic ones give an answer or an error, and no panic.
#[test]
fn damage_is_survived() {
    let mut random = StdRng::seed_from_u64(daos_seeds::seed());
    let (sound, mut errors) = (Stored::with((0..120).map(|at| byte(2 * at))), 0);
    for _ in 0..3000 {
        let mut stored = sound.clone();
        let other = sound.values.values().choose(&mut random).unwrap();
        let value = stored.values.values_mut().choose(&mut random).unwrap();
        let at = random.random_range(0..value.len());
        match random.random_range(0..4) {
            0 => value.truncate(at),
            1 => value.clone_from(other),
            _ => value[at] = random.random::<u8>() >> random.random_range(0..8),
        }
        let at = 2 * random.random_range(0..120);
        if let Err(error) = stored.apply(Change { remove: vec![byte(at)], ..adding(byte(at + 1)) }) {
            assert!(matches!(error.code(), Der::IO | Der::NOTSUPPORTED), "{error}");
            errors += 1;
        }
    }
    assert!(errors > 0);
}

/// Aim: a table that has lost any one page, with a loss of data, goes on without the locks in it.
#[test]
fn a_missing_page_is_empty() {
    let sound = Stored::with((0..200).map(byte));
    for akey in sound.values.keys() {
        let mut stored = sound.clone();
        stored.values.remove(akey);
        let whole = adding(entry(999, Range::ALL, 0));
        while let Outcome::Blocked(blockers) = stored.apply(whole.clone()).unwrap() {
            stored.apply(removing(&blockers)).unwrap();
        }
        assert_eq!(stored.apply(adding(byte(150))).unwrap(), Outcome::Blocked(whole.add));
    }
}

/// Aim: the root is that of the releases, pages change only with their version, and the longest reply fits its limit.
#[test]
fn formats() {
    let small = |at| Entry { session: ObjectId { lo: 1, hi: 2 }, tag: 3, pid: 4, ..byte(at) };
    let words = [1 | 1 << 32, 1, 2, 3, 5, 5, 2 | 4 << 32].map(u64::to_le_bytes).concat();
    assert_eq!(root::pack(&[small(5)]), words);
    assert_eq!(Stored::with((0..65).map(small)).values[&b"page-0"[..]], [1, 0, 1, 64, 64, 1, 1, 2, 3, 4]);
    let children = [[1, 64, 64, 1, 1, 2, 3, 4, 0, 1, 64, 79, 1], [2, 80, 80, 1, 1, 2, 3, 4, 0, 1, 80, 96, 1]];
    assert_eq!(Stored::with((0..97).map(small)).values[&b"page-0"[..]], [&[1, 1, 2], children.as_flattened()].concat());
    let outcome = Outcome::Blocked(vec![Entry { pid: u32::MAX, ..byte(u64::MAX) }; BATCH]);
    assert!(encode(&Reply { outcome, epoch: u64::MAX }).len() <= Reply::BYTES_MAX);
}

/// Aim: after any locks and unlocks each byte is held as a byte-by-byte model says, neighbours are joined, and conflicts are found.
#[test]
fn owners_follow_fcntl() {
    let mut random = StdRng::seed_from_u64(daos_seeds::seed());
    let (mut owners, mut model) = (Owners::default(), [[None; 64]; 3]);
    for _ in 0..10_000 {
        let (owner, Range { first, last, exclusive }) = (random.random_range(0..3), some_range(&mut random, 64));
        let (lock, bytes) =
            (Lock { first, last, exclusive, owner: owner as u64, pid: 0 }, first as usize..=last as usize);
        let blocks =
            |other: usize| other != owner && model[other][bytes.clone()].iter().flatten().any(|it| exclusive || *it);
        assert_eq!(owners.blocker(&lock).is_some(), (0..3).any(blocks));
        let mode = random.random::<bool>().then_some(exclusive);
        owners.apply(&if mode.is_some() { owners.locking(lock) } else { owners.unlocking(lock.owner, first..=last) });
        model[owner][bytes].fill(mode);
        let (mut seen, own) = ([None; 64], Vec::from_iter(owners.of(lock.owner, 0..=u64::MAX)));
        own.iter().for_each(|it| seen[it.first as usize..=it.last as usize].fill(Some(it.exclusive)));
        assert_eq!(seen, model[owner]);
        assert_eq!(own.len(), seen.chunk_by(PartialEq::eq).filter(|run| run[0].is_some()).count());
    }
}

/// A table behind a network that delays requests and loses replies.
struct Network {
    stored: Stored,
    random: StdRng,
    tags: u64,
    /// Requests that have not arrived yet.
    delayed: Vec<Change>,
}

impl Remote for Network {
    type Error = ();

    fn new_entry(&mut self, range: Range) -> Entry {
        self.tags += 1;
        entry(1, range, self.tags)
    }

    fn apply(&mut self, change: &Change) -> Result<Verdict, ()> {
        if self.random.random_ratio(1, 40) {
            self.delayed.push(change.clone());
            return Err(());
        }
        match self.stored.apply(change.clone()).unwrap() {
            _ if self.random.random_ratio(1, 40) => Err(()),
            Outcome::Done => Ok(Verdict::Done),
            Outcome::Missing => Ok(Verdict::Lost),
            other => panic!("{other:?}"),
        }
    }
}

impl Network {
    /// What is in the way of another session.
    fn blockers(&mut self, range: Range) -> Vec<Entry> {
        let request = Request { is_dry_run: true, ..request(adding(entry(2, range, 0))) };
        match table::apply(&request, &mut self.stored).unwrap() {
            (Outcome::Blocked(blockers), _) => blockers,
            _ => Vec::new(),
        }
    }

    fn reclaim(&mut self, mirror: &mut Mirror) -> Verdict {
        let verdict = (0..).find_map(|_| mirror.reclaim(self).ok()).unwrap();
        while mirror.collect_garbage(self).is_err() {}
        for change in std::mem::take(&mut self.delayed) {
            self.stored.apply(change).unwrap();
        }
        while mirror.sweep(self).is_err() || mirror.needs_repair() {}
        verdict
    }
}

/// Aim: whatever messages are lost, held locks stay stored and nothing else remains. A lock counts as lost exactly if it was removed
/// before its reclaim.
#[test]
fn a_mirror_keeps_what_is_held() {
    const BYTES: u64 = 600;
    let mut random = StdRng::seed_from_u64(daos_seeds::seed());
    let network =
        &mut Network { stored: Stored::default(), random: StdRng::from_rng(&mut random), tags: 0, delayed: Vec::new() };
    let mirror = &mut Mirror::default();
    for steps in [5, 20, 500].repeat(12) {
        let mut owners = Owners::default();
        for _ in 0..steps {
            let Range { first, last, exclusive } = some_range(&mut random, BYTES);
            let lock = Lock { first, last, exclusive, owner: random.random_range(0..2), pid: 0 };
            let verdict = match (random.random_range(0..50), mirror.state()) {
                (0..15, _) => {
                    let edit = owners.unlocking(lock.owner, first..=last);
                    owners.apply(&edit);
                    mirror.unlock(network, &edit)
                }
                (15..20, _) => mirror.collect_garbage(network).map(|()| Verdict::Done),
                (20, State::Exact) => mirror.delegate(network),
                (20..23, _) | (_, State::Stale) => mirror.reclaim(network),
                _ => {
                    let edit = owners.locking(lock);
                    mirror.lock(network, &edit).inspect(|_| owners.apply(&edit))
                }
            };
            assert_eq!(verdict.unwrap_or(Verdict::Done), Verdict::Done);
            let rival = Lock { owner: 9, last: first, exclusive: true, ..lock };
            assert!(owners.blocker(&rival).is_none() || !network.blockers(rival.into()).is_empty());
        }
        let late = removing(&network.blockers(Range::ALL));
        assert_eq!(network.reclaim(mirror), Verdict::Done);
        network.stored.apply(late).unwrap();
        for (at, exclusive) in (0..BYTES).flat_map(|at| [(at, false), (at, true)]) {
            let rival = Lock { first: at, last: at, exclusive, owner: 9, pid: 0 };
            assert_eq!(owners.blocker(&rival).is_none(), network.blockers(rival.into()).is_empty());
        }
        if let Some(victim) = owners.iter().choose(&mut random) {
            let taken = removing(&network.blockers(Range { exclusive: true, ..victim.into() }));
            network.stored.apply(taken).unwrap();
            assert_eq!(network.reclaim(mirror), Verdict::Lost);
        }
        assert!(mirror.is_empty() && network.stored.values.is_empty());
    }
}

/// Aim: these versions of the formats have fixtures.
#[test]
fn stored_format() {
    daos_formats::Format::new("lock-root", crate::root::VERSION).check();
    daos_formats::Format::new("lock-pages", crate::codec::VERSION).record::<crate::tree::Node<Entry>>("page").check();
}
