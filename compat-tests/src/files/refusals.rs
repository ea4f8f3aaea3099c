//! A call that fails has changed nothing: the engines refuse each of its RPCs in turn, those between targets too.
//!
//! The three causes take turns. Each engine counts for itself, and one that has refused
//! lets one more request pass at the next attempt.

use crate::calls::{ADDING, Call, EXEMPT, IN_STEPS, LOCK, WITH_UNDO};
use crate::fixture::{Fixture, Mounted, Tree, noise, read_tree, timeless};
use daos_api::{Der, Fault, NO_TX, set_fault};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::superblock;
use daos_dfs::mount::dfs::{Dfs, Ids};
use daos_dfs::ops::locks::Locks;
use daos_dfs::ops::open::OpenRequest;
use daos_dfs::ops::{attr, io, names, open, size};

/// Faults of the engine (`daos_datapath::runtime::faults`).
const REFUSE_NTH: u64 = 0x1_0f00;
const REFUSE_END: u64 = 0x1_0f01;
const CAUSES: [i32; 3] = [libc::ENOSPC, libc::EDQUOT, libc::EPERM];

pub fn run(labels: &[String]) {
    let pool = crate::pool();
    let ranks = (0..).take_while(|rank| set_fault(Some(*rank), Fault::Value(0)).is_ok()).count();
    let mut results = vec![None; ADDING.len() + EXEMPT.len()];
    for (turn, label) in labels.iter().enumerate() {
        let mounted = Mounted::new(&pool, label);
        if ranks == 1 && turn == 0 {
            long_cuts(&mounted.dfs);
        }
        for (call, first) in
            ADDING.iter().chain(EXEMPT).zip(&mut results).filter(|(call, _)| ranks == 1 || call.0 != WITH_UNDO)
        {
            print!("{label}: {}: ", call.0);
            for mut tree in refuse_each(&mounted.dfs, call, turn, ranks) {
                tree.values_mut().for_each(|(stat, _)| stat.blocks = 0);
                assert_eq!(&tree, first.get_or_insert_with(|| tree.clone()), "every success has the same result");
            }
        }
    }
}

/// Refuses one RPC after the other until the call has no more; the trees that its successes have left.
fn refuse_each(dfs: &Dfs, (name, call): &Call, turn: usize, ranks: usize) -> Vec<Tree> {
    let may_change = IN_STEPS.iter().find(|(other, _)| other == name).map_or(&[][..], |(_, paths)| paths);
    let (mut results, mut nth, mut failures, mut has_more) = (Vec::new(), 0, 0, true);
    let mut numbers = vec![1; ranks];
    while has_more {
        let it = Fixture::new(dfs, "top").expect("a tree");
        let (mut before, beside) = (read_tree(dfs, &it.top), beside_tree(&it));
        loop {
            nth += 1;
            let outcome;
            let cause = CAUSES[(nth + turn) % CAUSES.len()];
            (outcome, has_more) = refusing(&mut numbers, cause, || call(&it));
            let Err(error) = outcome else { break };
            failures += 1;
            assert_eq!((error, has_more), (Errno(cause), true), "RPC {nth}");
            assert_eq!(beside_tree(&it), beside, "RPC {nth}");
            let mut after = read_tree(dfs, &it.top);
            if after != before {
                [&mut before, &mut after]
                    .into_iter()
                    .for_each(|tree| tree.retain(|path, _| !may_change.contains(&&path[..])));
                assert_eq!(after, before, "RPC {nth} was refused with {error:?}");
                call(&it).expect("repeating the call completes it");
                break;
            }
        }
        results.push(timeless(read_tree(dfs, &it.top)));
        names::remove(dfs, &dfs.root, b"top", true).expect("removed");
    }
    println!("{failures} failures in {} RPCs", nth - 1);
    assert!(failures > 0);
    results
}

/// Cutting more chunks than a transaction holds leaves the beginning of the file, wherever it stops.
fn long_cuts(dfs: &Dfs) {
    let (mode, flags, owner) = (libc::S_IFREG | 0o600, libc::O_CREAT | libc::O_RDWR, Ids::of_process());
    let request = OpenRequest { mode, flags, class: 0, chunk_bytes: 10, target: None, owner };
    let (file, data) = (open::open(dfs, &dfs.root, b"long", request).expect("a file").0, noise(3000));
    for length in [u64::MAX, 3000] {
        io::write_at(dfs, &file, 0, &data).expect("written");
        let (mut numbers, mut is_done) = ([1], false);
        while !is_done {
            let (outcome, was_refused) = refusing(&mut numbers, libc::ENOSPC, || size::punch(dfs, &file, 15, length));
            let mut left = vec![0; size::of(dfs, &file).expect("a size") as usize];
            io::read_at(dfs, &file, 0, &mut left).expect("read");
            is_done = outcome.is_ok();
            assert!(data.starts_with(&left) && if is_done { left.len() == 15 } else { was_refused && left.len() > 15 });
        }
    }
}

/// What a call can change outside its tree: the superblock, the root's inode, and locks.
fn beside_tree(it: &Fixture<'_>) -> String {
    let blocker = Locks::default().blocker(it.dfs, it.file.oid, &LOCK);
    format!("{:?}", (superblock::open(&it.dfs.super_object, NO_TX), attr::root_inode(it.dfs), blocker))
}

/// Makes a call while each rank refuses the request with its number; also whether one did, whose number is then the next.
fn refusing(numbers: &mut [u64], cause: i32, call: impl FnOnce() -> Result<()>) -> (Result<()>, bool) {
    set_fault(None, Fault::Value(cause as u64)).expect("the engines inject faults");
    for (rank, number) in (0..).zip(&*numbers) {
        set_fault(Some(rank), Fault::Place(REFUSE_NTH, *number)).expect("set");
    }
    let (outcome, mut was_refused) = (call(), false);
    for (rank, number) in (0..).zip(numbers) {
        match set_fault(Some(rank), Fault::Place(REFUSE_END, 0)) {
            Ok(()) => *number += u64::from(!std::mem::replace(&mut was_refused, true)),
            Err(error) => assert_eq!(error.code(), Der::NONEXIST),
        }
    }
    (outcome, was_refused)
}
