//! What small reads and writes cost on the devices, with metadata on SSD and default properties.

use crate::dfuse::{Mount, there_is_fuse};
use crate::harness::System;
use crate::tools::ask;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::FileExt;

const BLOCK: usize = 4096;
const FILE_BLOCKS: usize = 8192;

fn start() -> System {
    System::start(&["--engines", "2", "--targets", "1", "--size", "128M", "--data-size", "1500M", "--md-on-ssd"])
}

/// Mounts a new container with two replicas.
fn mount(system: &System, label: &str) -> Mount {
    let properties = "--properties=rd_fac:1,rd_lvl:rank";
    ask(system, "daos", &["container", "create", "dev", label, "--type=POSIX", properties]);
    fs::create_dir(system.path(label)).expect("a directory");
    Mount::at(system, system.path(label), &["--disable-caching", "dev", label])
}

fn aggregate(system: &System, label: &str) {
    let status = system.command(env!("CARGO_BIN_EXE_file-checks")).args(["aggregate", label]).status();
    assert!(status.expect("it runs").success());
}

/// The blocks that the engines move during some work, by a counter of `/proc/PID/io`.
fn device_blocks(system: &System, counter: &str, work: impl FnOnce()) -> usize {
    let of_engine = |pid: i32| -> usize {
        let text = fs::read_to_string(format!("/proc/{pid}/io")).expect("its counters");
        text.lines().find_map(|line| line.strip_prefix(counter)?.trim().parse().ok()).expect("the counter")
    };
    let total = || system.engines().into_iter().map(of_engine).sum::<usize>();
    let before = total();
    work();
    (total() - before) / BLOCK
}

/// Aim: reading a block reads one, also where aggregation has joined small writes; overwriting 6 % of a file doesn't copy it.
#[test]
fn blocks_cost_blocks() {
    const SMALL_WRITES: usize = 256;
    if !there_is_fuse() {
        return;
    }
    let system = start();
    let mount = mount(&system, "c");
    let file = File::create_new(mount.path("file")).expect("a file");
    let mut expected = vec![1; FILE_BLOCKS * BLOCK];
    let (large, small) = expected.split_at((FILE_BLOCKS - SMALL_WRITES) * BLOCK);
    file.write_all_at(large, 0).expect("a write");
    for (block, offset) in small.chunks(BLOCK).zip((large.len() as u64..).step_by(BLOCK)) {
        file.write_all_at(block, offset).expect("a write");
    }
    aggregate(&system, "c");
    for first in [0, FILE_BLOCKS - SMALL_WRITES] {
        let read = |block| file.read_exact_at(&mut [0; BLOCK], (block * BLOCK) as u64).expect("a read");
        let blocks = device_blocks(&system, "read_bytes:", || (first..first + SMALL_WRITES).for_each(read));
        println!("{blocks} blocks for {SMALL_WRITES} reads");
        assert!((SMALL_WRITES..2 * SMALL_WRITES).contains(&blocks));
    }

    let mut random = StdRng::seed_from_u64(1);
    let overwrites = FILE_BLOCKS / 16;
    let blocks = device_blocks(&system, "write_bytes:", || {
        for _ in 0..overwrites {
            let offset = random.random_range(0..FILE_BLOCKS) * BLOCK;
            expected[offset..][..BLOCK].fill(2);
            file.write_all_at(&[2; BLOCK], offset as u64).expect("a write");
        }
        aggregate(&system, "c");
    });
    println!("{blocks} blocks for {overwrites} overwrites");
    assert!((4 * overwrites..=12 * overwrites).contains(&blocks));
    assert!(fs::read(mount.path("file")).expect("a read") == expected);
}

/// Aim: zeros are written ahead of small writes to a data tier in a file, once, and never over the data of writers beside them.
#[test]
fn prefill_spares_data() {
    const WRITES: usize = 1024;
    if !there_is_fuse() {
        return;
    }
    // Without a WAL, only data goes to the device.
    let system = System::start(&["--targets", "1", "--size", "128M", "--data-size", "1500M"]);
    let mount = Mount::new(&system, "mount", &["--disable-caching"]);
    let write = |writer: usize, size_of: fn(usize) -> usize| {
        let path = mount.path(&writer.to_string());
        let mut file = File::create_new(&path).expect("a file");
        let mut expected = Vec::new();
        for number in 0..WRITES {
            let piece = vec![1 + ((writer + number) % 255) as u8; size_of(number)];
            file.write_all(&piece).expect("a write");
            expected.extend(piece);
        }
        assert!(fs::read(path).expect("a read") == expected, "writer {writer}");
    };
    let blocks = device_blocks(&system, "write_bytes:", || write(0, |_| BLOCK));
    println!("{blocks} blocks for {WRITES} writes");
    // Aggregation may have joined them meanwhile.
    assert!((WRITES * 3 / 2..WRITES * 7 / 2).contains(&blocks));
    std::thread::scope(|scope| {
        for writer in 1..5 {
            scope.spawn(move || write(writer, |number| if number % 100 == 0 { 50 * BLOCK } else { BLOCK }));
        }
    });
}

/// Aim: a container's default chunk holds whole stripes, and one that is asked for stays.
#[test]
fn default_chunks_are_whole_stripes() {
    let system = System::start_in_memory(&["--engines", "3", "--targets", "1", "--size", "128M"]);
    for (label, option, chunk_bytes) in [
        ("coded", "--hints=file:max", 2 << 20),
        ("replicated", "--hints=file:single", 1 << 20),
        ("chosen", "--chunk-size=1MiB", 1 << 20),
    ] {
        let properties = "--properties=rd_fac:1,rd_lvl:rank,ec_cell_sz:1MiB";
        ask(&system, "daos", &["container", "create", "dev", label, "--type=POSIX", properties, option]);
        assert_eq!(ask(&system, "daos", &["container", "query", "dev", label])["chunk_size"], chunk_bytes, "{label}");
    }
}
