//! Appends by several processes: every piece stands whole, none is lost, and each process's are in order.

use crate::{Place, create, open, pool};
use daos_api::Container;
use daos_dfs::layout::entry::PATH_MAX;
use daos_dfs::mount::dfs::Dfs;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::io;
use std::process::Command;

const PROCESSES: u64 = 4;
/// Pieces of one process; each has a length of its own.
const PIECES: u64 = 40;
const SMALLEST: u64 = 24;

pub fn run(program: &str) {
    let place = Place::new(false);
    let dfs = place.mount(false);
    let file = create(&dfs, &dfs.root, "log");
    let uuid = dfs.cont_uuid.to_string();
    let children: Vec<_> = (0..PROCESSES)
        .map(|number| {
            Command::new(program).args(["append-writer", &uuid, &number.to_string()]).spawn().expect("it runs")
        })
        .collect();
    for mut child in children {
        assert!(child.wait().expect("it ends").success());
    }
    check(&read_all(&dfs, &file));
    more_than_a_transaction(&dfs);
}

/// One of the processes.
pub fn writer(arguments: &[String]) {
    let [uuid, number] = arguments else { panic!("container and number are missing") };
    let number: u64 = number.parse().expect("a number");
    let pool = pool();
    let cont = Container::open(pool.as_ref(), uuid, daos_common::flags::OPEN_RW as u32).expect("the container");
    let dfs = Dfs::mount(pool.as_ref(), cont.as_ref(), libc::O_RDWR, crate::NOW).expect("a mount");
    let file = open(&dfs, &dfs.root, "log", libc::O_RDWR).expect("the file");
    for piece in 0..PIECES {
        let offset = append(&dfs, &file, &piece_of(number, piece));
        assert!(offset >= piece * SMALLEST, "piece {piece} stands at {offset}");
    }
}

/// Writer, number and length as u64s, then bytes that tell the writer.
fn piece_of(number: u64, piece: u64) -> Vec<u8> {
    // Some are larger than a message holds.
    let length = SMALLEST + (piece * 977 + number * 131) % if piece.is_multiple_of(8) { 100_000 } else { 500 };
    let mut bytes = vec![b'A' + number as u8; length as usize];
    for (place, value) in bytes.as_chunks_mut::<8>().0.iter_mut().zip([number, piece, length]) {
        *place = value.to_le_bytes();
    }
    bytes
}

fn check(log: &[u8]) {
    let mut next = [0; PROCESSES as usize];
    let mut at = 0;
    while at < log.len() {
        let number = u64::from_le_bytes(log[at..at + 8].try_into().expect("8 bytes"));
        assert!(number < PROCESSES, "no piece begins at {at}");
        let piece = piece_of(number, next[number as usize]);
        assert!(log[at..].starts_with(&piece), "at {at} is not the next piece of writer {number}");
        next[number as usize] += 1;
        at += piece.len();
    }
    assert_eq!(next, [PIECES; PROCESSES as usize]);
}

/// A piece too long for one transaction still stands whole behind the end.
fn more_than_a_transaction(dfs: &Dfs) {
    let file = create(dfs, &dfs.root, "long");
    let long: Vec<u8> = (0..17u32 << 20).map(|index| (index / 4096) as u8 | 1).collect();
    assert_eq!(append(dfs, &file, b"short"), 0);
    assert_eq!(append(dfs, &file, &long), 5);
    assert_eq!(append(dfs, &file, b"end"), 5 + long.len() as u64);
    assert_eq!(append(dfs, &file, b""), 8 + long.len() as u64);
    assert!(read_all(dfs, &file) == [b"short", &long[..], b"end"].concat());
}

fn append(dfs: &Dfs, file: &Node, bytes: &[u8]) -> u64 {
    // Two parts, to see that a list is taken in order.
    let (first, second) = bytes.split_at(bytes.len() / 3);
    io::append(dfs, file, daos_api::Buffers::of_parts(&[first, second])).expect("an append")
}

fn read_all(dfs: &Dfs, file: &Node) -> Vec<u8> {
    let size = file.file().expect("a file").size(dfs.tx).expect("a size");
    let mut bytes = vec![0; size as usize + PATH_MAX];
    let read = io::read_at(dfs, file, 0, &mut bytes).expect("a read") as u64;
    assert_eq!(read, size);
    bytes.truncate(read as usize);
    bytes
}
