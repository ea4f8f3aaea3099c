//! Checksums end to end, from a client that makes and verifies them: damage on the media and on the way is always found.

use super::data::write_nvme;
use super::world::{POOL, World, code, header, operation};
use daos_common::checksum::{Covered, Kind, Scheme, Sums, Verifier};
use daos_common::pool_map::ComponentState;
use daos_common::props::{Prop, PropValue};
use daos_common::props::{co, po};
use daos_common::{Der, Iod, IodKind, Rank, Recx, Result, flags};
use daos_fabric::Access;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::object::{DataPath, ObjFetchReply, ObjFetchRequest, ObjUpdateReply, ObjUpdateRequest};
use daos_wire::pool::{PoolHandleRequest, PoolMapReply};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::collections::HashMap;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// A container with checksums, and who writes to it.
struct Client {
    world: World,
    pool_handle: Uuid,
    handle: Uuid,
    scheme: Scheme,
}

impl Client {
    fn new(kind: Kind, pool_props: &[(u32, u64)]) -> Client {
        let mut world = World::empty(write_nvme);
        // Past epochs are read as long as a test takes.
        world.aggregation_gap = Duration::from_secs(180);
        world.start();
        world.create_pool_with(64 << 20, pool_props);
        let (pool_handle, _) = world.connect("alice@", flags::OPEN_RW).unwrap();
        let kind = Prop { number: co::CSUM, value: PropValue::Number(kind as u64) };
        world.create_cont_with(pool_handle, "summed", kind).unwrap();
        let (handle, reply) = world.open_cont(pool_handle, "summed", flags::OPEN_RW).unwrap();
        Client { world, pool_handle, handle, scheme: reply.scheme.unwrap() }
    }

    fn update(&self, dkey: u8, iod: Iod, bytes: &[u8], sums: Option<Sums>) -> Result<u64> {
        let endpoint = self.world.runtime.endpoint();
        let mut copy = bytes.to_vec();
        let inline = bytes.len() <= wire::INLINE_MAX_BYTES;
        // SAFETY: `copy` lives until the end of this function, and is not touched.
        let exposed = unsafe { endpoint.expose(&[(copy.as_mut_ptr(), copy.len())], Access::RemoteRead) }.unwrap();
        let data = if inline { DataPath::Inline } else { DataPath::Bulk(exposed.descriptors()) };
        let (operation, header) = (operation(), header(self.handle, 7));
        let request =
            ObjUpdateRequest { header, operation, dkey: vec![dkey].into(), iods: vec![iod].into(), data, sums };
        let payload = if inline { bytes } else { &[] };
        let reply = self.world.send(1, Opcode::ObjUpdate as u16, wire::encode(&request).unwrap(), &[payload])?;
        Ok(wire::decode::<ObjUpdateReply>(reply.body())?.epoch)
    }

    fn put(&self, dkey: u8, iod: Iod, bytes: &[u8]) -> u64 {
        let sums = Sums::of(self.scheme, std::slice::from_ref(&iod), &[bytes]).unwrap();
        self.update(dkey, iod, bytes, Some(sums)).unwrap()
    }

    /// Reads as a client does: the data where there is some, verified by the checksums that came.
    fn fetch(&self, epoch: u64, dkey: u8, iod: &Iod, room: u64) -> Result<Vec<u8>> {
        let endpoint = self.world.runtime.endpoint();
        let mut bytes = vec![0; room as usize];
        let inline = bytes.len() <= wire::INLINE_MAX_BYTES;
        // SAFETY: `bytes` outlives the exposure and isn't touched meanwhile.
        let exposed = unsafe { endpoint.expose(&[(bytes.as_mut_ptr(), bytes.len())], Access::RemoteWrite) }.unwrap();
        let data = if inline { DataPath::Inline } else { DataPath::Bulk(exposed.descriptors()) };
        let mut header = header(self.handle, 7);
        header.epoch = epoch;
        let (iods, rooms) = (vec![iod.clone()], vec![room]);
        let request = ObjFetchRequest {
            header,
            dkey: vec![dkey].into(),
            iods: iods.into(),
            data,
            rooms: rooms.into(),
            verify: false,
        };
        let reply = self.world.send(1, Opcode::ObjFetch as u16, wire::encode(&request).unwrap(), &[])?;
        drop(exposed);
        if inline {
            bytes[..reply.payload().len()].copy_from_slice(reply.payload());
        }
        let answer: ObjFetchReply = wire::decode(reply.body())?;
        let found = &answer.iods[0];
        let recx = Recx { idx: 0, nr: 1 };
        let chunks = found.covers.iter().map(|bytes| Covered { iod: 0, recx, bytes: *bytes });
        let mut verifier = Verifier::new(self.scheme.kind, chunks, &found.sums);
        let mut data = Vec::new();
        match iod.kind {
            IodKind::Single => data.extend(&bytes[..found.size as usize]),
            IodKind::Array => {
                for part in &found.present {
                    let at = ((part.idx - iod.recxs[0].idx) * found.size) as usize;
                    data.extend(&bytes[at..at + (part.nr * found.size) as usize]);
                }
            }
        }
        verifier.add(&request.iods, &data)?;
        verifier.end()?;
        Ok(data)
    }
}

fn array(idx: u64, nr: u64) -> Iod {
    Iod { akey: b"a".into(), kind: IodKind::Array, size: 1, recxs: vec![Recx { idx, nr }], flags: 0 }
}

fn single(size: u64) -> Iod {
    Iod { akey: b"s".into(), kind: IodKind::Single, size, recxs: Vec::new(), flags: 0 }
}

/// The files that hold the targets' data, arenas and data tier.
fn media(dir: &Path) -> Vec<PathBuf> {
    let (mut files, mut folders) = (vec![dir.join("bdev")], vec![dir.join("scm")]);
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            match entry.is_dir() {
                true => folders.push(entry),
                false if entry.metadata().unwrap().len() >= 16 << 20 => files.push(entry),
                false => {}
            }
        }
    }
    files
}

/// Where each aligned word of random data is: file and offset.
fn index(media: &[PathBuf]) -> HashMap<[u8; 8], (usize, u64)> {
    let mut places = HashMap::new();
    for (file, path) in media.iter().enumerate() {
        let bytes = std::fs::read(path).unwrap();
        let words = bytes.as_chunks::<8>().0.iter().enumerate().filter(|(_, word)| **word != [0; 8]);
        places.extend(words.map(|(number, word)| (*word, (file, number as u64 * 8))));
    }
    places
}

fn flip(path: &Path, at: u64, bit: u8) {
    let file = std::fs::File::options().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, at).unwrap();
    file.write_all_at(&[byte[0] ^ 1 << bit], at).unwrap();
}

/// Aim: a bit that flips in a file of the arena or of the data tier is found by the next fetch of data around it, small or large,
/// of whole chunks or parts, of extents written over one another, of single values, and of a past epoch.
#[test]
fn flips_on_the_media_are_found() {
    let seed = daos_seeds::seed();
    println!("SEED={seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    let client = Client::new(Kind::Crc32, &[]);
    let mut epochs = vec![0];
    for round in 0..60 {
        let small = round % 2 == 0;
        let (idx, nr) = (rng.random_range(0..150_000), rng.random_range(1..if small { 3000 } else { 90_000 }));
        for iod in [array(idx, nr), single(nr % 20_000 + 8)] {
            let bytes: Vec<u8> = (0..iod.data_bytes().unwrap()).map(|_| rng.random()).collect();
            let epoch = client.put(round % 3, iod, &bytes);
            if round % 20 == 19 {
                epochs.push(epoch);
            }
        }
    }
    let files = media(client.world.dir.path());
    let places = index(&files);
    let (mut injected, mut found) = ([0; 2], [0; 2]);
    while injected.iter().sum::<u32>() < 300 {
        let (dkey, epoch) = (rng.random_range(0..3), epochs[rng.random_range(0..epochs.len())]);
        let nr = if rng.random_bool(0.5) { rng.random_range(16..9000) } else { rng.random_range(20_000..150_000) };
        let (iod, room) = match rng.random_bool(0.2) {
            true => (single(0), 20_008),
            false => (array(rng.random_range(0..150_000), nr), nr),
        };
        let data = client.fetch(epoch, dkey, &iod, room).unwrap();
        let at = rng.random_range(0..data.len().max(1));
        let mut words = data[at..].windows(8).take(8);
        let Some(&(file, offset)) = words.find_map(|word| places.get(word)) else { continue };
        let bit = rng.random_range(0..8);
        flip(&files[file], offset, bit);
        injected[usize::from(file == 0)] += 1;
        let outcome = client.fetch(epoch, dkey, &iod, room);
        found[usize::from(file == 0)] += u32::from(outcome.is_err_and(|error| error.code() == Der::CSUM));
        flip(&files[file], offset, bit);
        assert!(client.fetch(epoch, dkey, &iod, room).unwrap() == data);
    }
    let missed = injected[0] + injected[1] - found[0] - found[1];
    println!("arena, data tier: injected {injected:?}, found {found:?}, missed {missed}");
    assert!(missed == 0 && injected.iter().all(|count| *count > 10));
}

/// Aim: data that isn't what its checksums were made of is refused and not stored, whether it comes in the message, by RMA to the
/// arena or by RMA to the data tier; so are missing checksums and those of another kind.
#[test]
fn damaged_updates_are_refused() {
    let client = Client::new(Kind::Sha256, &[]);
    for (number, bytes) in [100usize, 20_000, 300_000, 5_000_000].into_iter().enumerate() {
        let data: Vec<u8> = (0..bytes).map(|at| ((at * 31) >> 3) as u8).collect();
        for iod in [array(777, bytes as u64), single(bytes as u64)] {
            let sums = Sums::of(client.scheme, std::slice::from_ref(&iod), &[&data]).unwrap();
            for at in [0, bytes / 2, bytes - 1] {
                let mut changed = data.clone();
                changed[at] ^= 1;
                let outcome = client.update(number as u8, iod.clone(), &changed, Some(sums.clone()));
                assert_eq!(code(outcome), Der::CSUM, "byte {at} of {bytes}");
            }
            assert_eq!(client.fetch(0, number as u8, &iod, bytes as u64).unwrap(), b"");
            assert_eq!(code(client.update(number as u8, iod.clone(), &data, None)), Der::INVAL);
            let other = Sums { scheme: Scheme { kind: Kind::Crc32, ..client.scheme }, bytes: sums.bytes.clone() };
            assert_eq!(code(client.update(number as u8, iod.clone(), &data, Some(other))), Der::INVAL);
            client.update(number as u8, iod.clone(), &data, Some(sums)).unwrap();
            assert!(client.fetch(0, number as u8, &iod, bytes as u64).unwrap() == data);
        }
    }
}

/// Aim: the scrubber finds damaged data that nobody reads, and the target is drained once there is as much as the pool
/// allows.
#[test]
fn scrubbing() {
    const TIMED: u64 = 2;
    scrubs(TIMED);
}

/// Aim: so does one that waits for the target to be idle.
#[test]
fn lazy_scrubbing() {
    const LAZY: u64 = 1;
    scrubs(LAZY);
}

fn scrubs(mode: u64) {
    let client = Client::new(Kind::Crc64, &[(po::SCRUB_MODE, mode), (po::SCRUB_FREQ, 1), (po::SCRUB_THRESH, 2)]);
    let mut rng = StdRng::seed_from_u64(1);
    let values: Vec<Vec<u8>> = [600, 9000, 40_000].map(|bytes| (0..bytes).map(|_| rng.random()).collect()).into();
    for (dkey, value) in values.iter().enumerate() {
        client.put(dkey as u8, array(5, value.len() as u64), value);
    }
    // One that only goes on when it has waited in vain doesn't get through these.
    (10..200).for_each(|dkey| _ = client.put(dkey, array(0, 1), b"x"));
    let states = || -> Vec<ComponentState> {
        let request = PoolHandleRequest { pool: POOL, handle: client.pool_handle };
        let reply: PoolMapReply = client.world.ask(0, Opcode::PoolMapFetch, &request).unwrap();
        reply.map.targets_of(Rank(0)).iter().map(|target| target.state).collect()
    };
    let files = media(client.world.dir.path());
    let places = index(&files);
    let damage = |value: &[u8]| {
        let (file, at) = value[100..].windows(8).find_map(|word| places.get(word)).unwrap();
        flip(&files[*file], *at, 3);
    };
    damage(&values[0]);
    std::thread::sleep(Duration::from_secs(3));
    assert_eq!(states(), [ComponentState::UpIn; 2], "one is less than two");
    damage(&values[2]);
    let deadline = Instant::now() + Duration::from_secs(60);
    while states()[0] == ComponentState::UpIn {
        assert!(Instant::now() < deadline, "{:?}", states());
        std::thread::sleep(Duration::from_millis(200));
    }
    assert_eq!(states()[1], ComponentState::UpIn);
    assert_eq!(code(client.fetch(0, 1, &array(5, 9000), 9000)), Der::STALE, "clients fetch the new map");
}
