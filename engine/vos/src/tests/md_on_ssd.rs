//! MD-on-SSD: image and records make the same store again, whatever has changed.

use super::audit::audit;
use super::crash::{change, stage};
use super::{config, env, object, single};
use crate::{Memory, PAGE_BYTES, Recovery, VosPool, Wal};
use daos_common::Result;
use daos_wire::tx::TxWrite;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;
use uuid::Uuid;

const ARENA: u64 = 256 << 10;

/// A WAL in memory.
#[derive(Default)]
struct Records(RefCell<Vec<Vec<u8>>>);

impl Wal for Records {
    fn append(&self, changes: [&[u8]; 2]) -> Result<()> {
        self.0.borrow_mut().push(changes.concat());
        Ok(())
    }

    fn appended(&self) -> u64 {
        self.0.borrow().len() as u64
    }

    fn durable(&self) -> u64 {
        self.appended()
    }
}

/// Scattered places on a device where something else was before.
fn on_device(path: &Path) -> Memory {
    std::fs::write(path, vec![0x5a; 2 * ARENA as usize]).unwrap();
    let device = std::fs::File::options().read(true).write(true).open(path).unwrap();
    let (page, half) = (PAGE_BYTES, ARENA / 2);
    Memory::Device(device, vec![(ARENA, half), (3 * page, page), (0, page), (8 * page, half)])
}

fn rebuilt(memory: &Memory, image: &[u8], records: &[Vec<u8>]) -> u64 {
    let mut rebuild = Recovery::begin(memory, ARENA).unwrap();
    rebuild.put_pages(0, image).unwrap();
    records.iter().for_each(|record| rebuild.replay(record).unwrap());
    audit(&rebuild.finish(Rc::<Records>::default()).unwrap())
}

/// Aim: a checkpoint whose pages are of different moments, and the records since its oldest, give the very store, after every
/// kind of change; all trees and space maps are sound.
#[test]
fn image_and_records_make_the_store() {
    let seed = daos_seeds::seed();
    let rounds = env("VOS_JOURNAL_ROUNDS", 150);
    println!("SEED={seed} VOS_JOURNAL_ROUNDS={rounds}");
    let mut rng = StdRng::seed_from_u64(seed);
    let dir = tempfile::tempdir().unwrap();
    let wal = Rc::new(Records::default());
    let path = dir.path().join("vos-0");
    let pool =
        VosPool::create_with_wal(&config(&path, ARENA), &Memory::from(&*path), Rc::<Records>::clone(&wal)).unwrap();
    assert!(!path.exists());
    let mut image = vec![0; ARENA as usize];
    let (mut next, mut begun, mut complete) = (0, 0, None);
    let cont = pool.container(Uuid::from_u128(1), true).unwrap();
    for _ in 0..rounds {
        change(&mut rng, &pool, &cont);
        // Some steps of a checkpoint; what changes behind it waits for the next.
        for _ in 0..rng.random_range(0..20) {
            let Some(page) = pool.next_changed_page(next) else {
                complete = Some(begun);
                (next, begun) = (0, wal.0.borrow().len());
                break;
            };
            let at = (page * PAGE_BYTES) as usize;
            pool.take_page(page, image[at..].first_chunk_mut().unwrap()).unwrap();
            next = page + 1;
        }
        if let Some(since) = complete {
            let path = dir.path().join("again");
            for memory in [Memory::from(&*path), on_device(&path)] {
                let found = rebuilt(&memory, &image, &wal.0.borrow()[since..]);
                assert_eq!(found, audit(&pool), "an image with the records from {since} on, {memory:?}");
            }
        }
    }
    assert!(complete.is_some());
}

/// Aim: staged data is in the record that prepares it or writes it.
#[test]
fn staged_data_is_in_a_record() {
    let (dir, wal) = (tempfile::tempdir().unwrap(), Rc::new(Records::default()));
    let path = dir.path().join("vos-0");
    let memory = Memory::from(&*path);
    let pool = VosPool::create_with_wal(&config(&path, ARENA), &memory, Rc::<Records>::clone(&wal)).unwrap();
    let mut image = vec![0; ARENA as usize];
    (0..).zip(image.as_chunks_mut().0).for_each(|(page, bytes)| pool.take_page(page, bytes).unwrap());
    let check = || assert_eq!(rebuilt(&memory, &image, &wal.0.borrow()), audit(&pool));
    let cont = pool.container(Uuid::from_u128(1), true).unwrap();
    let (iods, far) = (vec![single(b"a", 20_000)], &mut cont.out_of_line());
    let update =
        TxWrite::Update { oid: object(1), dkey: b"d".into(), flags: 0, iods: iods.clone().into(), data: Vec::new() };
    let writes = [TxWrite::Staged(0), update];
    stage(&cont, far, &iods, &[1; 20_000]);
    cont.apply_with(1, &writes, far).unwrap();
    check();
    stage(&cont, far, &iods, &[2; 20_000]);
    cont.dtx().prepare_with(Uuid::from_u128(1 << 100), 2, b"", &writes, far).unwrap();
    check();
    assert!(cont.dtx().commit_prepared(Uuid::from_u128(1 << 100), 2, &writes).unwrap());
    check();
}
