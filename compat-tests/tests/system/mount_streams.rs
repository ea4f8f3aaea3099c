//! Readahead and write-behind of a mount.

use crate::dfuse::{Mount, there_is_fuse};
use crate::harness::{System, metrics_numbers};
use crate::mount_leases::QUIET;
use daos_compat_tests::requests::Engines;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::FileExt;

const MIB: usize = 1 << 20;

/// Differs from page to page.
fn pattern(bytes: usize) -> Vec<u8> {
    Vec::from_iter((0..bytes / 4096).map(|page| [(page % 251) as u8; 4096])).concat()
}

fn read_on(file: &mut File, bytes: usize) -> Vec<u8> {
    let mut data = vec![0; bytes];
    data.chunks_mut(64 << 10).try_for_each(|piece| file.read_exact(piece)).expect("a read");
    data
}

/// Aim: a sequential reader fetches whole transfers, and a page fault at most 256 KiB.
#[test]
fn only_sequential_readers_fetch_far_ahead() {
    const FAULTS: &str = "import mmap, os, sys
view = mmap.mmap(os.open(sys.argv[1], os.O_RDONLY), 0, prot=mmap.PROT_READ)
assert all(view[mib << 20] == mib * 256 % 251 for mib in (18, 2, 26, 10))";
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--targets", "1"]);
    let [writer, reader, mapper] = ["writer", "reader", "mapper"].map(|name| Mount::new(&system, name, &[]));
    let data = pattern(32 * MIB);
    fs::write(writer.path("file"), &data).expect("a write");
    std::thread::sleep(QUIET);
    let engines = Engines { numbers: &metrics_numbers(&system), daos_metrics: &|| system.command("daos_metrics") };
    let mut file = File::open(reader.path("file")).expect("a file");
    let requests = engines.during(|| assert!(read_on(&mut file, data.len()) == data));
    assert!(requests[0] < 80, "{requests:?}");
    let mut python = system.command("python3");
    python.args(["-c", FAULTS]).arg(mapper.path("file"));
    let bytes = engines.bytes_fetched_during(|| assert!(python.status().expect("it runs").success()));
    assert!((1..=4 * (257 << 10)).contains(&bytes), "{bytes} bytes");
}

/// Aim: what was read ahead gives way to writes and truncations, of this mount and of another.
#[test]
fn readahead_is_never_stale() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&[]);
    let mounts = [Mount::new(&system, "reader", &["--enable-wb-cache"]), Mount::new(&system, "other", &[])];
    for case in 0..4 {
        let name = case.to_string();
        let mut data = pattern(10 * MIB);
        fs::write(mounts[1].path(&name), &data).expect("a write");
        let writer = File::options().write(true).open(mounts[case % 2].path(&name)).expect("a file");
        std::thread::sleep(QUIET);
        let mut reader = File::open(mounts[0].path(&name)).expect("a file");
        assert!(read_on(&mut reader, 4 * MIB) == data[..4 * MIB]);
        if case < 2 {
            data[6 * MIB..][..3].copy_from_slice(b"new");
            writer.write_all_at(b"new", 6 * MIB as u64).expect("a write");
        } else {
            data[6 * MIB..].fill(0);
            [6, 10].iter().try_for_each(|mib| writer.set_len(mib * MIB as u64)).expect("a truncation");
        }
        std::thread::sleep(QUIET);
        assert!(read_on(&mut reader, 6 * MIB) == data[4 * MIB..], "case {case}");
    }
}

/// Aim: large and small writes that overlap take effect in their order, and another mount waits for those under way.
#[test]
fn writes_behind_keep_their_order() {
    if !there_is_fuse() {
        return;
    }
    let system = System::start_in_memory(&["--size", "1G"]);
    let mounts = [Mount::new(&system, "writer", &["--enable-wb-cache"]), Mount::new(&system, "other", &[])];
    for seed in 0..4 {
        let mut random = StdRng::seed_from_u64(seed);
        let file = File::create_new(mounts[0].path(&seed.to_string())).expect("a file");
        let mut expected = pattern(6 * MIB);
        file.write_all_at(&expected, 0).expect("a write");
        for value in 0..40 {
            let offset = random.random_range(0..16) * MIB / 4;
            let part = &mut expected[offset..][..[100, 300_000, MIB, 2 * MIB][random.random_range(0..4)]];
            part.fill(value);
            file.write_all_at(part, offset as u64).expect("a write");
        }
        assert!(fs::read(mounts[1].path(&seed.to_string())).expect("a read") == expected, "seed {seed}");
    }
}
