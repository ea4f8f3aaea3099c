//! Aim: devices keep what they were told to keep, through reopening, torn writes, dropped futures and errors.

use super::*;
use daos_common::Der;
use rand::rngs::StdRng;
use rand::{Rng, RngExt, SeedableRng};
use rustix::event::{PollFd, PollFlags};
use std::collections::HashMap;
use std::future::Future;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use uuid::Uuid;

const MIB: u64 = 1 << 20;
/// More than SPDK's default pools serve.
const RINGS: u32 = 40;

/// The tests that hold for every backend, in a module for each.
macro_rules! suite {
    ($($test:ident),*) => {
        suite!(@in io_uring, IoUring, $($test),*);
        suite!(@in threads, Threads, $($test),*);
        #[cfg(feature = "spdk")]
        suite!(@in spdk, Spdk, $($test),*);
    };
    (@in $module:ident, $backend:ident, $($test:ident),*) => {
        mod $module {
            $(#[test]
            fn $test() {
                super::Backend::$backend.choose();
                super::$test();
            })*
        }
    };
}

suite!(
    formatting,
    writing_behind,
    memory_on_a_device,
    damage,
    full,
    reading_and_writing,
    dropped_futures,
    injected_errors,
    health,
    deletion_under_way,
    model,
    killed,
    growth,
    discards,
    bursts,
    many_rings,
    devices_in_turn,
    small_transfers
);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Backend {
    /// Both on files; or on the block device `BLOB_DEVICE`, **whose content is destroyed**.
    IoUring,
    Threads,
    /// Its aio driver; or the controllers of `BLOB_CONTROLLERS`, two PCI addresses, **whose contents are destroyed**.
    Spdk,
}

thread_local! {
    static BACKEND: std::cell::Cell<Backend> = const { std::cell::Cell::new(Backend::IoUring) };
}

impl Backend {
    fn choose(self) {
        BACKEND.set(self);
        // With memory for only a part of `bursts`.
        let settings =
            SpdkSettings { targets: RINGS, drives: 1, devices: 1, share_bytes: None, iobuf: IobufCounts::default() };
        let share_bytes = Some(settings.least_bytes() + 24 * MIB);
        SpdkSettings { share_bytes, ..settings }.apply(std::time::Duration::from_secs(60));
    }
}

fn new_ring(depth: u32) -> daos_common::Result<Ring> {
    if BACKEND.get() == Backend::Threads { Ring::on_threads(depth) } else { Ring::new(depth) }
}

/// Runs a future as the engine does: sleep on the ring's descriptor, then take completions.
fn run<T>(ring: &Ring, future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    loop {
        if let Poll::Ready(value) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return value;
        }
        wait(ring);
        ring.poll();
    }
}

fn wait(ring: &Ring) {
    if ring.must_be_polled() {
        return std::thread::sleep(std::time::Duration::from_micros(50));
    }
    let timeout = rustix::event::Timespec { tv_sec: 10, tv_nsec: 0 };
    let ready = rustix::event::poll(&mut [PollFd::new(ring, PollFlags::IN)], Some(&timeout)).unwrap();
    assert!(ready > 0, "no completion for ten seconds");
}

fn settle(ring: &Ring) {
    while ring.in_flight() > 0 {
        wait(ring);
        ring.poll();
    }
}

fn is_spdk() -> bool {
    BACKEND.get() == Backend::Spdk
}

/// How the engine is to reach a file, or the controller that stands in for it.
fn device_at(path: &Path) -> PathBuf {
    match std::env::var("BLOB_CONTROLLERS") {
        _ if !is_spdk() => std::env::var_os("BLOB_DEVICE").map_or_else(|| path.to_owned(), PathBuf::from),
        Ok(both) => both.split(' ').nth(path.ends_with("second").into()).unwrap().into(),
        Err(_) => format!("aio:{}", path.display()).into(),
    }
}

/// A formatted file in a directory of its own.
fn formatted(bytes: u64) -> (tempfile::TempDir, PathBuf) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("bdev");
    format_at(&path, bytes);
    (folder, path)
}

fn format_at(path: &Path, bytes: u64) {
    std::fs::File::create(path).unwrap().set_len(bytes).unwrap();
    Device::format(&device_at(path), bytes, true).unwrap();
}

fn id(pool: u128, target: u32) -> BlobId {
    BlobId { pool: Uuid::from_u128(pool), target, kind: Kind::Data }
}

fn filled(ring: &Ring, bytes: usize, seed: u64) -> Buffer {
    let mut buffer = ring.buffer(bytes);
    StdRng::seed_from_u64(seed).fill_bytes(&mut buffer);
    buffer
}

fn code<T>(result: daos_common::Result<T>) -> Option<Der> {
    result.err().map(|error| error.code())
}

/// Aim: formatting refuses formatted and foreign files, force overrides, a second engine is kept out.
fn formatting() {
    let (_folder, path) = formatted(16 * MIB);
    assert_eq!(code(Device::format(&device_at(&path), 16 * MIB, false)), Some(Der::EXIST));
    let device = Device::open(&device_at(&path)).unwrap();
    assert_eq!(code(Device::open(&device_at(&path))), Some(Der::BUSY));
    assert_eq!(code(Device::format(&device_at(&path), 16 * MIB, true)), Some(Der::BUSY));
    device.create_blob(id(1, 0), MIB).unwrap();
    drop(device);
    Device::format(&device_at(&path), 16 * MIB, true).unwrap();
    assert!(Device::open(&device_at(&path)).unwrap().blobs().is_empty());
    let used = rustix::fs::stat(&path).unwrap().st_blocks as u64 * 512;
    assert!(is_spdk() || used >= 16 * MIB, "only {used} bytes are allocated");

    let foreign = path.with_file_name("foreign");
    // SPDK sees only whole blocks.
    let precious = "precious".repeat(if is_spdk() { 512 } else { 1 });
    std::fs::write(&foreign, &precious).unwrap();
    assert_eq!(code(Device::format(&device_at(&foreign), 16 * MIB, false)), Some(Der::EXIST));
    assert_eq!(std::fs::read_to_string(&foreign).unwrap(), precious);
    assert_eq!(code(Device::open(&device_at(&foreign))), Some(Der::DF_INVAL));
    assert_eq!(code(Device::open(&device_at(&path.with_file_name("none")))), Some(Der::NONEXIST));
    assert_eq!(code(Device::format(&device_at(&path), MIB, true)), Some(Der::NOSPACE));
}

/// Aim: what was written behind is there after a flush, and a flush that fails says so.
fn writing_behind() {
    let (_folder, path) = formatted(16 * MIB);
    let device = Device::open(&device_at(&path)).unwrap();
    device.create_blob(id(1, 0), MIB).unwrap();
    let ring = new_ring(4).unwrap();
    let blob = device.blob(id(1, 0), &ring).unwrap();
    run(&ring, blob.flush()).unwrap();
    let writes = (0..8u64).map(|at| blob.write_behind(at * 8192, filled(&ring, 8192, at)));
    run(&ring, futures_util::future::try_join_all(writes)).unwrap();
    run(&ring, blob.flush()).unwrap();
    for at in 0..8u64 {
        let (found, range) = run(&ring, blob.read(at * 8192, 8192)).unwrap();
        assert_eq!(found[range], filled(&ring, 8192, at)[..]);
    }
    // A write that completes after a flush has begun is for the next.
    let mut late = pin!(blob.write_behind(0, filled(&ring, 4096, 9)));
    assert!(late.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    run(&ring, blob.flush()).unwrap();
    run(&ring, late).unwrap();
    ring.inject(Some(Box::new(|_, _, _| -5)));
    for _ in 0..2 {
        assert_eq!(code(run(&ring, blob.flush())), Some(Der::IO));
    }
    ring.inject(None);
}

/// Aim: the places of a blob are where its bytes are; once they are mapped, writes don't wait for a flush of the whole device.
fn memory_on_a_device() {
    let (_folder, path) = formatted(16 * MIB);
    let device = Device::open(&device_at(&path)).unwrap();
    let memory = BlobId { kind: Kind::Memory, ..id(1, 0) };
    assert!(device.places(memory).unwrap().is_none());
    device.create_blob(memory, 2 * MIB).unwrap();
    device.create_blob(id(1, 0), MIB).unwrap();
    let ring = new_ring(8).unwrap();
    let blob = device.blob(memory, &ring).unwrap();
    run(&ring, blob.write(MIB, filled(&ring, 4096, 3))).unwrap();
    if is_spdk() {
        let refusal = device.places(memory).unwrap_err();
        return assert!(refusal.code() == Der::NOTSUPPORTED && refusal.message().contains("--mem-ratio"), "{refusal}");
    }
    let (file, places) = device.places(memory).unwrap().unwrap();
    assert_eq!(places.iter().map(|place| place.1).sum::<u64>(), blob.bytes());
    let mut blocks = places.iter().flat_map(|(start, bytes)| (*start..start + bytes).step_by(4096));
    let mut found = ring.buffer(4096);
    file.read_exact_at(&mut found, blocks.nth(256).unwrap()).unwrap();
    assert!(found[..] == filled(&ring, 4096, 3)[..]);

    let data = device.blob(id(1, 0), &ring).unwrap();
    run(&ring, data.write_behind(0, filled(&ring, 4096, 4))).unwrap();
    ring.inject(Some(Box::new(|_, _, _| -5)));
    run(&ring, data.flush()).unwrap();
    ring.inject(None);
}

/// Aim: truncation, a lost superblock, a lost table copy and the loss of both are told apart or survived.
fn damage() {
    let (_folder, path) = formatted(16 * MIB);
    let device = Device::open(&device_at(&path)).unwrap();
    device.create_blob(id(1, 0), MIB).unwrap();
    device.create_blob(id(1, 1), MIB).unwrap();
    drop(device);
    let file = std::fs::OpenOptions::new().read(true).write(true).open(&path).unwrap();
    let blobs = || Device::open(&device_at(&path)).map(|device| device.blobs().len());

    // Both copies have the last change.
    let plan = crate::format::Superblock::plan(16 * MIB).unwrap();
    let mut copy = vec![0u8; 4096];
    file.read_exact_at(&mut copy, plan.table_offset(0)).unwrap();
    file.write_all_at(&[0xff; 40], plan.table_offset(0) + 20).unwrap();
    assert_eq!(blobs().unwrap(), 2);
    file.write_all_at(&[0xff; 40], plan.table_offset(1) + 20).unwrap();
    assert_eq!(code(blobs()), Some(Der::DF_INVAL));
    file.write_all_at(&copy, plan.table_offset(0)).unwrap();
    assert_eq!(blobs().unwrap(), 2);

    file.write_all_at(&[0; 64], 0).unwrap();
    assert_eq!(blobs().unwrap(), 2);
    file.set_len(15 * MIB).unwrap();
    let error = Device::open(&device_at(&path)).unwrap_err();
    assert!(error.code() == Der::DF_INVAL && error.message().contains("truncated"), "{error}");
    // SPDK's aio driver takes only files of whole blocks.
    file.set_len(6000).unwrap();
    assert_eq!(code(blobs()), Some(if is_spdk() { Der::IO } else { Der::DF_INVAL }));
    file.set_len(0).unwrap();
    assert_eq!(code(blobs()), Some(Der::DF_INVAL));
}

/// Aim: a full device says so, space comes back, repeated creation and deletion are harmless.
fn full() {
    let (_folder, path) = formatted(16 * MIB);
    let device = Device::open(&device_at(&path)).unwrap();
    let (total, free) = device.space();
    assert_eq!(total, free);
    device.create_blob(id(1, 0), total - device.cluster_bytes()).unwrap();
    device.create_blob(id(1, 0), total - device.cluster_bytes()).unwrap();
    assert_eq!(code(device.create_blob(id(1, 0), 1)), Some(Der::EXIST));
    assert_eq!(code(device.create_blob(id(1, 1), device.cluster_bytes() + 1)), Some(Der::NOSPACE));
    device.create_blob(id(1, 1), 1).unwrap();
    assert_eq!(device.space().1, 0);
    assert_eq!(code(device.create_blob(id(1, 2), u64::MAX)), Some(Der::NOSPACE));
    device.delete_blob(id(1, 0)).unwrap();
    device.delete_blob(id(1, 0)).unwrap();
    assert_eq!(device.space().1, total - device.cluster_bytes());
}

/// Aim: reads at any offset return exactly what was written, across runs of a fragmented blob.
fn reading_and_writing() {
    let (_folder, path) = formatted(16 * MIB);
    let device = Device::open(&device_at(&path)).unwrap();
    let cluster = device.cluster_bytes();
    for target in 0..20 {
        device.create_blob(id(1, target), cluster).unwrap();
    }
    for target in (0..20).step_by(2) {
        device.delete_blob(id(1, target)).unwrap();
    }
    let pieces = device.space().1 / cluster;
    device.create_blob(id(2, 0), pieces * cluster).unwrap();
    let ring = new_ring(4).unwrap();
    let blob = device.blob(id(2, 0), &ring).unwrap();
    let size = 8 * cluster as usize - 100;
    let data = filled(&ring, size, 1).to_vec();
    run(&ring, blob.write(cluster, filled(&ring, size, 1))).unwrap();
    for (at, len) in [(0, 1), (1, 4096), (4095, 2), (100, size - 100), (cluster as usize - 1, 2), (5000, 0)] {
        let (buffer, range) = run(&ring, blob.read(cluster + at as u64, len)).unwrap();
        assert!(buffer[range] == data[at..at + len], "at {at}");
    }
    let (padding, range) = run(&ring, blob.read(cluster + size as u64, 100)).unwrap();
    assert_eq!(padding[range], [0; 100]);
    assert_eq!(code(run(&ring, blob.read(blob.bytes(), 1))), Some(Der::INVAL));
    assert_eq!(code(run(&ring, blob.read(u64::MAX, 2))), Some(Der::INVAL));
    assert_eq!(code(run(&ring, blob.write(100, ring.buffer(10)))), Some(Der::INVAL));
    assert_eq!(code(run(&ring, blob.write(blob.bytes() - 4096, ring.buffer(4097)))), Some(Der::INVAL));
    assert_eq!(code(device.blob(id(9, 9), &ring).map(drop)), Some(Der::NONEXIST));
}

/// Aim: dropping futures at any moment loses no memory and disturbs no other request; more requests than depth wait.
fn dropped_futures() {
    let (_folder, path) = formatted(16 * MIB);
    let device = Device::open(&device_at(&path)).unwrap();
    device.create_blob(id(1, 0), 4 * MIB).unwrap();
    let ring = new_ring(2).unwrap();
    let blob = device.blob(id(1, 0), &ring).unwrap();
    let mut context = Context::from_waker(Waker::noop());
    for round in 0..50u64 {
        let mut kept = Box::pin(blob.write(2 * MIB, filled(&ring, 8192, round)));
        assert!(kept.as_mut().poll(&mut context).is_pending());
        let mut dropped: Vec<_> = (0..8).map(|at| Box::pin(blob.read(at * 65536, 65536))).collect();
        for future in &mut dropped {
            assert!(future.as_mut().poll(&mut context).is_pending());
        }
        let mut writes: Vec<_> = (0..3).map(|at| Box::pin(blob.write(at * 8192, filled(&ring, 8192, at)))).collect();
        for future in &mut writes {
            let _ = future.as_mut().poll(&mut context);
        }
        drop(dropped);
        drop(writes);
        run(&ring, kept).unwrap();
        let (buffer, range) = run(&ring, blob.read(2 * MIB, 8192)).unwrap();
        assert!(buffer[range] == filled(&ring, 8192, round)[..]);
    }
    settle(&ring);
    assert_eq!(ring.in_flight(), 0);
    // The ring, the blob and the device go while requests are in flight.
    let mut last: Vec<_> = (0..4).map(|at| Box::pin(blob.read(at * 65536, 65536))).collect();
    for future in &mut last {
        assert!(future.as_mut().poll(&mut context).is_pending());
    }
    drop((last, blob, ring, device));
    Device::open(&device_at(&path)).unwrap();
}

/// Aim: errors of the device come out with device and place; interrupted and short transfers continue.
fn injected_errors() {
    let (_folder, path) = formatted(16 * MIB);
    let device = Device::open(&device_at(&path)).unwrap();
    device.create_blob(id(1, 0), 4 * MIB).unwrap();
    let ring = new_ring(8).unwrap();
    let blob = device.blob(id(1, 0), &ring).unwrap();
    let mut calls = 0;
    ring.inject(Some(Box::new(move |_, _, result| {
        calls += 1;
        match calls {
            1 => -4,
            2 => -11,
            3 => result.min(4096),
            _ => result,
        }
    })));
    run(&ring, blob.write(0, filled(&ring, 65536, 4))).unwrap();
    ring.inject(None);
    let (buffer, range) = run(&ring, blob.read(0, 65536)).unwrap();
    assert!(buffer[range] == filled(&ring, 65536, 4)[..]);
    drop(blob);
    // Each takes the device offline. It opens again although handles of the old one are left.
    let mut device = device;
    for answer in [-5, -28, 0, 100] {
        let blob = device.blob(id(1, 0), &ring).unwrap();
        ring.inject(Some(Box::new(move |_, _, _| answer)));
        assert!(!device.release());
        let error = run(&ring, blob.write(8192, filled(&ring, 4096, 3))).unwrap_err();
        assert_eq!(error.code(), Der::IO);
        assert!(
            error.message().contains(device_at(&path).to_str().unwrap()) && error.message().contains("at 8192"),
            "{error}"
        );
        ring.inject(None);
        assert!(device.release());
        drop(device);
        device = Device::open(&device_at(&path)).unwrap();
        assert_eq!(code(run(&ring, blob.read(0, 1))), Some(Der::IO));
    }
}

/// Aim: failures are counted by kind; a device marked faulty is read from and refuses writes and new blobs until it is fit again.
fn health() {
    let (_folder, path) = formatted(16 * MIB);
    let device = Device::open(&device_at(&path)).unwrap();
    device.create_blob(id(1, 0), 4 * MIB).unwrap();
    let ring = new_ring(8).unwrap();
    let blob = device.blob(id(1, 0), &ring).unwrap();
    run(&ring, blob.write(0, filled(&ring, 4096, 7))).unwrap();
    assert_eq!(device.errors(), Errors::default());

    device.set_faulty(true);
    assert_eq!(code(run(&ring, blob.write(0, filled(&ring, 4096, 8)))), Some(Der::NVME_IO));
    assert_eq!(code(device.create_blob(id(1, 1), MIB)), Some(Der::NVME_IO));
    let (buffer, range) = run(&ring, blob.read(0, 4096)).unwrap();
    assert!(buffer[range] == filled(&ring, 4096, 7)[..]);
    assert!(!blob.is_writable());
    run(&ring, blob.for_accepted_writes().write(0, filled(&ring, 4096, 9))).unwrap();
    device.set_faulty(false);
    run(&ring, blob.write(0, filled(&ring, 4096, 8))).unwrap();

    ring.inject(Some(Box::new(|_, offset, result| if offset > 0 { -5 } else { result })));
    assert_eq!(code(run(&ring, blob.read(0, 4096))), Some(Der::IO));
    assert_eq!(code(run(&ring, blob.write(4096, filled(&ring, 4096, 8)))), Some(Der::IO));
    blob.note_damaged();
    assert_eq!(device.errors(), Errors { reads: 1, writes: 1, checksums: 1 });
}

/// Aim: a deleted blob's handle is refused, and its clusters are not given away while a request is in flight.
fn deletion_under_way() {
    let (_folder, path) = formatted(16 * MIB);
    let device = Device::open(&device_at(&path)).unwrap();
    let (total, _) = device.space();
    device.create_blob(id(1, 0), total).unwrap();
    let ring = new_ring(8).unwrap();
    let blob = device.blob(id(1, 0), &ring).unwrap();
    device.delete_blob(id(1, 0)).unwrap();
    assert_eq!(code(run(&ring, blob.read(0, 1))), Some(Der::NONEXIST));
    assert_eq!(code(device.create_blob(id(2, 0), total)), Some(Der::NOSPACE));
    drop(blob);
    device.create_blob(id(2, 0), total).unwrap();
}

/// Aim: against a model, random creation, deletion, writes, reads and reopening never lose or mix data.
fn model() {
    let seed = daos_seeds::seed();
    let steps = std::env::var("BLOB_STEPS").ok().and_then(|text| text.parse().ok()).unwrap_or(400);
    println!("SEED={seed} BLOB_STEPS={steps}");
    let mut rng = StdRng::seed_from_u64(seed);
    let (_folder, path) = formatted(24 * MIB);
    let mut device = Some(Device::open(&device_at(&path)).unwrap());
    let mut ring = new_ring(8).unwrap();
    let mut model: HashMap<BlobId, Vec<u8>> = HashMap::new();
    for _ in 0..steps {
        let open = device.as_ref().unwrap();
        let some = model.keys().nth(rng.random_range(0..model.len().max(1))).copied();
        match (rng.random_range(0..10), some) {
            (0, _) => {
                let new = id(rng.random_range(0..3), rng.random_range(0..3));
                let bytes = rng.random_range(1..3 * MIB);
                let rounded = bytes.next_multiple_of(open.cluster_bytes());
                match open.create_blob(new, bytes) {
                    Ok(()) => {
                        let blob = open.blob(new, &ring).unwrap();
                        let zeros = ring.buffer(rounded as usize);
                        let size = model.entry(new).or_insert_with(|| zeros.to_vec()).len();
                        assert_eq!(size as u64, rounded);
                        let mut now = ring.buffer(rounded as usize);
                        now.copy_from_slice(&model[&new]);
                        run(&ring, blob.write(0, now)).unwrap();
                    }
                    Err(error) if error.code() == Der::EXIST => assert_ne!(model[&new].len() as u64, rounded),
                    Err(error) => assert_eq!(error.code(), Der::NOSPACE),
                }
            }
            (1, Some(id)) => {
                open.delete_blob(id).unwrap();
                model.remove(&id);
            }
            (2, _) => {
                device = None;
                ring = new_ring(rng.random_range(1..9)).unwrap();
                device = device.or_else(|| Some(Device::open(&device_at(&path)).unwrap()));
                let mut sizes: Vec<_> =
                    device.as_ref().unwrap().blobs().into_iter().map(|(id, size)| (id.pool, id.target, size)).collect();
                let mut expected: Vec<_> =
                    model.iter().map(|(id, data)| (id.pool, id.target, data.len() as u64)).collect();
                sizes.sort();
                expected.sort();
                assert_eq!(sizes, expected);
            }
            (3..6, Some(id)) => {
                let data = model.get_mut(&id).unwrap();
                let block = rng.random_range(0..data.len() / 4096) * 4096;
                let len = rng.random_range(0..=(data.len() - block).min(300_000));
                let buffer = filled(&ring, len, rng.random());
                let padded = len.next_multiple_of(4096);
                data[block..block + len].copy_from_slice(&buffer);
                data[block + len..block + padded].fill(0);
                let blob = open.blob(id, &ring).unwrap();
                run(&ring, blob.write(block as u64, buffer)).unwrap();
            }
            (_, Some(id)) => {
                let data = &model[&id];
                let at = rng.random_range(0..data.len());
                let len = rng.random_range(0..=(data.len() - at).min(300_000));
                let blob = open.blob(id, &ring).unwrap();
                let (buffer, range) = run(&ring, blob.read(at as u64, len)).unwrap();
                assert!(buffer[range] == data[at..at + len], "{id} at {at}");
            }
            _ => {}
        }
    }
}

/// Aim: what a disk gains while it is open is taken into use, and holds data.
fn growth() {
    let (_folder, path) = formatted(16 * MIB);
    let device = Device::open(&device_at(&path)).unwrap();
    let before = device.space().0;
    std::fs::File::options().write(true).open(&path).unwrap().set_len(32 * MIB).unwrap();
    assert!(device.grow().unwrap() && device.space().0 >= before + 16 * MIB);
    device.create_blob(id(1, 0), before + 16 * MIB).unwrap();
    let ring = new_ring(8).unwrap();
    let blob = device.blob(id(1, 0), &ring).unwrap();
    write_and_verify(&ring, &blob, blob.bytes() - MIB, MIB as usize, 1);
}

fn verify(ring: &Ring, blob: &Blob, offset: u64, bytes: usize, seed: u64) {
    let (buffer, range) = run(ring, blob.read(offset, bytes)).unwrap();
    assert!(buffer[range] == filled(ring, bytes, seed)[..], "{bytes} bytes at {offset}");
}

fn write_and_verify(ring: &Ring, blob: &Blob, offset: u64, bytes: usize, seed: u64) {
    run(ring, blob.write(offset, filled(ring, bytes, seed))).unwrap();
    verify(ring, blob, offset, bytes, seed);
}

/// Aim: a discard reaches a drive, leaves a file as it is, and spares what is around it.
fn discards() {
    let (_folder, path) = formatted(16 * MIB);
    let device = Device::open(&device_at(&path)).unwrap();
    device.create_blob(id(1, 0), 3 * MIB).unwrap();
    let ring = new_ring(8).unwrap();
    let blob = device.blob(id(1, 0), &ring).unwrap();
    (0..3).for_each(|at| write_and_verify(&ring, &blob, at * MIB, MIB as usize, at));
    let middle = MIB..2 * MIB;
    drop(blob.discard(vec![middle]));
    [0, 2].into_iter().for_each(|at| verify(&ring, &blob, at * MIB, MIB as usize, at));
    let (buffer, range) = run(&ring, blob.read(MIB, MIB as usize)).unwrap();
    assert_eq!([blob.can_discard(), buffer[range].iter().all(|byte| *byte == 0)], [is_spdk(); 2]);
}

/// Aim: more data in flight than SPDK has memory for arrives whole, and leaves the device online.
fn bursts() {
    let (_folder, path) = formatted(96 * MIB);
    let device = Device::open(&device_at(&path)).unwrap();
    device.create_blob(id(1, 0), 72 * MIB).unwrap();
    let ring = new_ring(128).unwrap();
    let blob = device.blob(id(1, 0), &ring).unwrap();
    let bytes = 9 * MIB as usize - 4096;
    let writes = (0..8).map(|at| blob.write(at * 9 * MIB, filled(&ring, bytes, at)));
    run(&ring, futures_util::future::try_join_all(writes)).unwrap();
    let reads = (0..8).map(|at| blob.read(at * 9 * MIB, bytes));
    for (at, (buffer, range)) in (0..).zip(run(&ring, futures_util::future::try_join_all(reads)).unwrap()) {
        assert!(buffer[range] == filled(&ring, bytes, at)[..], "part {at}");
    }
}

/// Aim: the threads of many targets use one device at once.
fn many_rings() {
    let (_folder, path) = formatted(64 * MIB);
    let (device, backend) = (Device::open(&device_at(&path)).unwrap(), BACKEND.get());
    device.create_blob(id(1, 0), u64::from(RINGS) * MIB).unwrap();
    let (all_open, device) = (&std::sync::Barrier::new(RINGS as usize), &device);
    let target = move |number: u64| {
        backend.choose();
        let ring = new_ring(8).unwrap();
        let blob = device.blob(id(1, 0), &ring).unwrap();
        let written = run(&ring, blob.write(number * MIB, filled(&ring, 65536, number)));
        all_open.wait();
        written.unwrap();
        verify(&ring, &blob, number * MIB, 65536, number);
    };
    std::thread::scope(|scope| (0..RINGS.into()).for_each(|number| _ = scope.spawn(move || target(number))));
}

/// Aim: a ring whose devices are closed and opened in turn reaches the right one each time.
fn devices_in_turn() {
    let (_folder, first) = formatted(16 * MIB);
    let second = first.with_file_name("second");
    format_at(&second, 16 * MIB);
    let ring = new_ring(8).unwrap();
    for (turn, path) in (0..12).zip([&first, &second].into_iter().cycle()) {
        let device = Device::open(&device_at(path)).unwrap();
        device.create_blob(id(1, 0), MIB).unwrap();
        let blob = device.blob(id(1, 0), &ring).unwrap();
        if turn >= 2 {
            verify(&ring, &blob, 0, 8192, turn - 2);
        }
        write_and_verify(&ring, &blob, 0, 8192, turn);
    }
}

/// Aim: small durable writes and reads copy nothing. A tracer finds the system calls of each thousand between two of `getppid`.
fn small_transfers() {
    let (_folder, path) = formatted(16 * MIB);
    let device = Device::open(&device_at(&path)).unwrap();
    device.create_blob(id(1, 0), MIB).unwrap();
    let ring = new_ring(8).unwrap();
    let blob = device.blob(id(1, 0), &ring).unwrap();
    // Without sleeping, as a busy target.
    let spin = |future: std::pin::Pin<&mut dyn Future<Output = ()>>| {
        let mut future = future;
        while future.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
            ring.poll();
        }
    };
    let write = || spin(pin!(async { blob.write(0, ring.buffer(4096)).await.unwrap() }));
    let read = || spin(pin!(async { drop(blob.read(0, 4096).await.unwrap()) }));
    let rounds = if std::env::var_os("BLOB_BENCH").is_some() { 1000 } else { 3 };
    // Channels are made and buffers registered at first use.
    (0..3).for_each(|_| write());
    #[cfg(feature = "spdk")]
    let bounced = crate::spdk::dma::BOUNCES_TAKEN.get();
    for transfer in [&write as &dyn Fn(), &read] {
        std::hint::black_box(rustix::process::getppid());
        (0..rounds).for_each(|_| transfer());
    }
    std::hint::black_box(rustix::process::getppid());
    #[cfg(feature = "spdk")]
    assert_eq!(crate::spdk::dma::BOUNCES_TAKEN.get(), bounced);
    assert_eq!(ring.in_flight(), 0);
}

/// Aim: figures, not a check: throughput beside plain positional reads and writes of the same file. Long with BLOB_BENCH set.
#[test]
fn throughput() {
    let rounds: u64 = if std::env::var_os("BLOB_BENCH").is_some() { 40 } else { 2 };
    let (_folder, path) = formatted(256 * MIB);
    let device = Device::open(&device_at(&path)).unwrap();
    device.create_blob(id(1, 0), 200 * MIB).unwrap();
    let ring = new_ring(32).unwrap();
    let blob = device.blob(id(1, 0), &ring).unwrap();
    let plain = std::fs::OpenOptions::new().read(true).write(true).custom_direct().open(&path).unwrap();
    for size in [4096u64, 1 << 20] {
        let count = (rounds * 16).min(190 * MIB / size);
        let bytes = (count * size) as f64 / 1e6;
        let speed = |name: &str, start: std::time::Instant| {
            let seconds = start.elapsed().as_secs_f64();
            println!(
                "{name:>28} {size:>8} B: {:8.1} MB/s, {:8.1} us each",
                bytes / seconds,
                seconds * 1e6 / count as f64
            );
        };
        let mut buffer = filled(&ring, size as usize, 1);
        let start = std::time::Instant::now();
        for at in 0..count {
            plain.write_all_at(&buffer, 64 * MIB + at * size).unwrap();
            plain.sync_data().unwrap();
        }
        speed("pwrite + fdatasync", start);
        let start = std::time::Instant::now();
        for at in 0..count {
            run(&ring, blob.write(at * size, filled(&ring, size as usize, 1))).unwrap();
        }
        speed("blob write, one by one", start);
        let start = std::time::Instant::now();
        for first in (0..count).step_by(16) {
            let writes = (first..count.min(first + 16)).map(|at| blob.write(at * size, ring.buffer(size as usize)));
            run(&ring, futures_util::future::try_join_all(writes)).unwrap();
        }
        speed("blob write, 16 at a time", start);
        let start = std::time::Instant::now();
        for at in 0..count {
            run(&ring, blob.write(at * size, filled(&ring, size as usize, 1))).unwrap();
        }
        speed("blob rewrite, one by one", start);
        let start = std::time::Instant::now();
        for at in 0..count {
            plain.read_exact_at(&mut buffer, 64 * MIB + at * size).unwrap();
        }
        speed("pread", start);
        let start = std::time::Instant::now();
        for at in 0..count {
            run(&ring, blob.read(at * size, size as usize)).unwrap();
        }
        speed("blob read, one by one", start);
        let start = std::time::Instant::now();
        for first in (0..count).step_by(16) {
            let reads = (first..count.min(first + 16)).map(|at| blob.read(at * size, size as usize));
            run(&ring, futures_util::future::try_join_all(reads)).unwrap();
        }
        speed("blob read, 16 at a time", start);
    }
}

trait CustomDirect {
    fn custom_direct(&mut self) -> &mut Self;
}

impl CustomDirect for std::fs::OpenOptions {
    fn custom_direct(&mut self) -> &mut Self {
        std::os::unix::fs::OpenOptionsExt::custom_flags(self, rustix::fs::OFlags::DIRECT.bits() as i32)
    }
}

/// The engine that [`killed`] kills: says what is done only after it is.
#[test]
fn killed_child() {
    let Some(path) = std::env::var_os("BLOB_CHILD") else { return };
    let device = Device::open(path.as_ref()).unwrap();
    let ring = new_ring(8).unwrap();
    for turn in 0..u32::MAX {
        let id = id(7, turn % 12);
        device.delete_blob(id).unwrap();
        device.create_blob(id, 2 * MIB).unwrap();
        let blob = device.blob(id, &ring).unwrap();
        for block in 0..8 {
            run(&ring, blob.write(block * 131_072, filled(&ring, 131_072, u64::from(turn) << 8 | block))).unwrap();
        }
        println!("done {turn}");
    }
}

/// Aim: what an engine reported as done is there after `kill -9`, and the device opens at once.
fn killed() {
    use std::io::BufRead;
    let (_folder, path) = formatted(32 * MIB);
    for kill_after in [1, 4, 9] {
        let mut child = std::process::Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "tests::killed_child", "--nocapture"])
            .env("BLOB_CHILD", device_at(&path))
            .stdout(std::process::Stdio::piped())
            .spawn()
            .unwrap();
        let lines = std::io::BufReader::new(child.stdout.take().unwrap()).lines();
        let done =
            lines.filter_map(|line| line.unwrap().rsplit_once("done ").and_then(|(_, turn)| turn.parse::<u32>().ok()));
        let last = done.take(kill_after).last().unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
        let device = Device::open(&device_at(&path)).unwrap();
        let ring = new_ring(8).unwrap();
        // Turns after the last one heard of may have replaced the oldest blobs; the last four are certain.
        for turn in last.saturating_sub(3)..=last {
            let blob = device.blob(id(7, turn % 12), &ring).unwrap();
            for block in 0..8 {
                let (buffer, range) = run(&ring, blob.read(block * 131_072, 131_072)).unwrap();
                let expected = filled(&ring, 131_072, u64::from(turn) << 8 | block);
                assert!(buffer[range] == expected[..], "turn {turn} block {block}");
            }
        }
    }
}
