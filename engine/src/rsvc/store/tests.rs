//! The store against a model, with losses of power at any write or flush; damage; migration.

use super::file::{STRIPE_BYTES, VERSION};
use super::migration::{CONTAINER, DKEY, OBJECT, single};
use super::*;
use crate::node::service_disk::ServiceDisk;
use crate::rsvc::types::{Applied, Proposal, Records, Types, released};
use daos_common::{Rank, stored};
use daos_raft::{Entry, Leader, LogId, Vote};
use daos_vos::{Durability, PoolConfig, VosPool};
use openraft::{EntryPayload, LogIdOptionExt};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex, MutexGuard};

#[derive(Default)]
struct Disk(Mutex<DiskState>);

#[derive(Default)]
struct DiskState {
    /// Writes and flushes until all fail.
    fuse: Option<u32>,
    is_full: bool,
    written_bytes: usize,
    /// What unflushed writes replaced.
    undo: Vec<(File, u64, Vec<u8>)>,
}

impl Disk {
    fn state(&self) -> MutexGuard<'_, DiskState> {
        self.0.lock().unwrap()
    }

    fn operate(&self) -> io::Result<MutexGuard<'_, DiskState>> {
        let mut state = self.state();
        state.fuse = state.fuse.map(|left| left.checked_sub(1).ok_or(io::ErrorKind::Other)).transpose()?;
        Ok(state)
    }

    fn lose_power(&self, random: &mut StdRng) {
        for (file, offset, old) in self.state().undo.drain(..).rev() {
            let cut = random.random_range(0..old.len());
            let lost = [0..0, 0..cut, cut..old.len(), 0..old.len()][random.random_range(0..4)].clone();
            file.write_all_at(&old[lost.clone()], offset + lost.start as u64).unwrap();
        }
    }
}

impl ServiceDisk for Disk {
    fn lock(&self, _: &File) -> io::Result<()> {
        Ok(())
    }

    fn write(&self, file: &File, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let (mut state, mut old) = (self.operate()?, vec![0; bytes.len()]);
        file.read_exact_at(&mut old, offset)?;
        state.undo.push((file.try_clone()?, offset, old));
        state.written_bytes += bytes.len();
        file.write_all_at(bytes, offset)
    }

    fn flush(&self, file: &File) -> io::Result<()> {
        let mut state = self.operate()?;
        if file.metadata()?.is_file() {
            state.undo.clear();
        }
        Ok(())
    }

    fn allocate(&self, file: &File, bytes: u64) -> io::Result<()> {
        if self.state().is_full { Err(rustix::io::Errno::NOSPC.into()) } else { file.set_len(bytes) }
    }
}

fn rig() -> (tempfile::TempDir, Arc<Disk>, Place) {
    let (directory, disk) = (tempfile::tempdir().unwrap(), Arc::new(Disk::default()));
    let (path, pool) = (directory.path().join("rdb-pool"), Uuid::from_u128(1));
    (
        directory,
        disk.clone(),
        Place {
            path,
            pool,
            disk,
            durability: Durability::Power,
            provisioning: daos_vos::Provisioning::Thick,
            limit_bytes: 4 << 20,
        },
    )
}

fn log_id(index: u64) -> LogId<u32> {
    LogId::new(Leader { term: 1, node_id: 0 }, index)
}

fn entry(index: u64, write: Write) -> Entry<Types> {
    Entry::<Types> {
        log_id: log_id(index),
        payload: EntryPayload::Normal(Proposal { base: index, writes: vec![write].into() }),
    }
}

/// Appends a write and applies it.
fn commit(wal: &mut Wal, key: u8, value: Option<Vec<u8>>) {
    wal.append(vec![Item::Entry(entry(wal.content.log.last().next_index(), (vec![key], value)))]).unwrap();
    wal.advance(wal.content.latest());
    wal.step().unwrap();
}

/// The whole history; a write is a key and a length.
#[derive(Clone, Default)]
struct Model {
    vote: Option<Vote<u32>>,
    log: Vec<(u8, usize)>,
    committed: u64,
}

impl Model {
    fn push(&mut self, random: &mut StdRng) -> Entry<Types> {
        let most = [1, 100, 200_000][random.random_range(0..3)];
        let (key, length) = (random.random_range(0..12), random.random_range(0..most));
        self.log.push((key, length));
        entry(self.log.len() as u64 - 1, (vec![key], (length > 0).then(|| vec![key + 1; length])))
    }

    fn matches(&self, content: &Content) -> bool {
        let newest = std::collections::BTreeMap::from_iter(self.log.iter().copied());
        let records = newest
            .into_iter()
            .filter(|(_, length)| *length > 0)
            .map(|(key, length)| (vec![key], vec![key + 1; length]));
        (self.vote, self.log.len() as u64) == (content.log.vote, content.log.last().next_index())
            && content.image.applied.log.next_index() <= self.committed
            && content.latest().to_records() == records.collect::<Records>()
    }

    /// Does the same random thing to itself and to a store.
    fn operate(&mut self, wal: &mut Wal, random: &mut StdRng) -> Result<()> {
        let uncommitted = random.random_range(self.committed..=self.log.len() as u64);
        match random.random_range(0..16) {
            0 => wal.begin_checkpoint(),
            1 => {
                let mut image = wal.content.latest();
                image.catch_up(&[self.push(random), self.push(random)]);
                self.committed = self.log.len() as u64;
                wal.install(image)
            }
            2 => {
                self.log.truncate(uncommitted as usize);
                let vote = *self.vote.insert(Vote::new(random.random(), 1));
                wal.append(vec![Item::Vote(vote), Item::Truncate(uncommitted)])
            }
            3..8 => {
                let mut image = wal.content.image.clone();
                image.catch_up(wal.content.log.entries.range(..uncommitted).map(|(_, entry)| entry));
                self.committed = uncommitted;
                wal.advance(image);
                wal.step()
            }
            _ => wal.append(vec![Item::Entry(self.push(random)), Item::Entry(self.push(random))]),
        }
    }
}

/// Aim: after a kill or a loss of power at any point, also of recovery, the store has all that it acknowledged, and the interrupted
/// operation whole or not at all.
#[test]
fn crashes_lose_nothing() {
    for seed in 0..5 {
        let ((_directory, disk, place), random) = (rig(), &mut StdRng::seed_from_u64(seed));
        let (mut wal, mut model) = (Wal::create(&place, Rank(0)).unwrap(), Model::default());
        for crash in 0..40 {
            disk.state().fuse = Some(random.random_range(0..60));
            let mut next = model.clone();
            while next.operate(&mut wal, random).is_ok() {
                model = next.clone();
            }
            wal = loop {
                if random.random_bool(0.7) {
                    disk.lose_power(random);
                }
                disk.state().fuse = Some(random.random_range(0..20));
                match Wal::open(&place) {
                    Ok(wal) => break wal,
                    Err(error) => assert_eq!(disk.state().fuse, Some(0), "seed {seed}, crash {crash}: {error}"),
                }
            };
            let found = [model, next].into_iter().find(|model| model.matches(&wal.content));
            model = found.unwrap_or_else(|| panic!("seed {seed}, crash {crash}"));
        }
    }
}

/// Aim: a flipped bit or a zeroed sector anywhere, the last frame included, is reported or changes nothing.
#[test]
fn damage_is_never_served() {
    let (_directory, _, place) = rig();
    let mut wal = Wal::create(&place, Rank(0)).unwrap();
    commit(&mut wal, 1, Some(vec![1; 40]));
    wal.rewrite().unwrap();
    (2..4).for_each(|key| commit(&mut wal, key, Some(vec![key; 40])));
    let (records, whole) = (wal.content.latest().to_records(), std::fs::read(&place.path).unwrap());
    let (file, starts) = (File::options().write(true).open(&place.path).unwrap(), [0, STRIPE_BYTES as usize]);
    let mut reported = 0;
    for sector in starts.into_iter().flat_map(|start| (start..start + 8192).step_by(512)) {
        for (at, bytes) in
            (sector..sector + 80).map(|at| (at, vec![whole[at] ^ (1 << (at % 8))])).chain([(sector, vec![0; 512])])
        {
            file.write_all_at(&bytes, at as u64).unwrap();
            match Wal::open(&place) {
                Ok(wal) => assert_eq!(wal.content.latest().to_records(), records, "byte {at}"),
                Err(error) => reported += usize::from(error.code() == Der::DF_INVAL),
            }
            starts.iter().for_each(|&start| file.write_all_at(&whole[start..start + 8192], start as u64).unwrap());
        }
    }
    assert!(reported > 120, "{reported}");
    let code = |place: &Place| Wal::open(place).err().map(|error| error.code());
    assert_eq!(code(&Place { pool: Uuid::from_u128(2), ..place.clone() }), Some(Der::DF_INVAL));
    let newer = [&whole[..8], &[2], &whole[9..32]].concat();
    file.write_all_at(&[&newer[..], &crc32c::crc32c(&newer).to_le_bytes()].concat(), 0).unwrap();
    assert_eq!(code(&place), Some(Der::DF_INCOMPT));
    file.set_len(5000).unwrap();
    assert_eq!(code(&place), Some(Der::DF_INVAL));
}

/// Aim: many times a store's size passes through it on a full file system, at a cost proportional to the changes.
#[test]
fn checkpoints_need_no_space() {
    let (_directory, disk, place) = rig();
    let mut wal = Wal::create(&place, Rank(0)).unwrap();
    disk.state().is_full = true;
    (0..2000).for_each(|number| commit(&mut wal, (number % 110) as u8, Some(vec![number as u8; 10_000])));
    assert!(wal.reserve().is_stuck && disk.state().written_bytes < 3 * 2000 * 10_000);
    assert!(Wal::open(&place).unwrap().content.latest().to_records() == wal.content.latest().to_records());
}

/// Writes a VOS store that is full, and has an entry too large for VOS to apply. Returns its records after that entry.
fn wedged_store(Place { path, pool, .. }: Place) -> Records {
    let durability = Durability::Process;
    let config =
        PoolConfig { path, pool, arena_bytes: 16 << 20, blob_bytes: 0, blob_threshold_bytes: u64::MAX, durability };
    let vos = VosPool::create(&config).unwrap();
    let (container, mut epochs) = (vos.container(CONTAINER, true).unwrap(), 1..);
    let mut put = |key: &[u8], value: &[u8]| {
        let iods = [single(key, value.len() as u64)];
        let mut update = container.reserve_update(OBJECT, epochs.next().unwrap(), DKEY, 0, &iods)?;
        if let Some(&place) = update.places().first() {
            update.bytes_mut(place).copy_from_slice(value);
        }
        update.commit().map(drop)
    };
    let writes = (0..70_000u32)
        .map(|key| (key.to_be_bytes().to_vec(), None))
        .chain([(b"new".to_vec(), Some(vec![1]))])
        .collect();
    let entry =
        released::Entry { log_id: log_id(6), payload: EntryPayload::Normal(released::Proposal { base: 3, writes }) };
    let encoded = stored::encode(&entry).unwrap();
    assert!(stored::encode(&stored::decode::<Entry<Types>>(&encoded).unwrap()).unwrap() == encoded);
    put(b"r/entry/\0\0\0\0\0\0\0\x06", &encoded).unwrap();
    put(b"r/rank", &stored::encode(&Rank(4)).unwrap()).unwrap();
    put(b"r/vote", &stored::encode(&Vote::new_committed(1, 4u32)).unwrap()).unwrap();
    put(b"r/applied", &stored::encode(&Applied { log: Some(log_id(5)), version: 3, ..Default::default() }).unwrap())
        .unwrap();
    [(&[0; 4], &b"doomed"[..]), (b"gone", b"x"), (b"gone", b"")]
        .iter()
        .for_each(|(key, value)| put(*key, value).unwrap());
    let filling = (0..).map(|number| (format!("a/{number}").into_bytes(), vec![number as u8; 60_000]));
    filling.take_while(|(key, value)| put(key, value).is_ok()).chain([(b"new".to_vec(), vec![1])]).collect()
}

/// Aim: a wedged VOS store is converted whole, even if it is larger than the limit, and interrupted attempts do no harm.
#[test]
fn vos_stores_are_converted() {
    let ((_directory, disk, place), random) = (rig(), &mut StdRng::seed_from_u64(0));
    let records = wedged_store(place.clone());
    disk.state().is_full = true;
    assert_eq!(Wal::open(&place).err().unwrap().code(), Der::NOSPACE);
    for fuse in [Some(1), Some(40), None] {
        *disk.state() = DiskState { fuse, ..Default::default() };
        assert_eq!(Wal::open(&place).is_ok(), fuse.is_none());
        disk.lose_power(random);
    }
    assert!(migration::read(&place).unwrap().is_none());
    let content = Wal::open(&place).unwrap().content;
    assert_eq!((content.rank, content.log.vote), (Rank(4), Some(Vote::new_committed(1, 4))));
    assert!(records.len() > 128 && content.latest().to_records() == records);
}

/// Aim: what is stored changes only with a new version and its fixtures.
#[test]
fn stored_format() {
    daos_formats::Format::new("service-store", VERSION)
        .variants::<daos_raft::Payload<Types>>()
        .record::<Item>("item")
        .check();
}
