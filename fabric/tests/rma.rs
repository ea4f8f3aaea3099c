//! Bulk transfer both ways over a real provider: the server reads and writes the caller's memory.

mod common;

use common::{Server, open, request};
use daos_common::Der;
use daos_fabric::{Access, Endpoint, FabricConfig, Runtime};
use daos_wire as wire;
use daos_wire::object::BulkDesc;
use futures_util::FutureExt;
use std::time::Duration;

const UPDATE: u16 = 60;
const FETCH: u16 = 61;
const BEYOND: u16 = 62;

/// A server that stores what it pulls from the caller and pushes it back, regions and offsets as asked.
fn store() -> Server {
    let stored = std::sync::Arc::new(std::sync::Mutex::new(Vec::<u8>::new()));
    Server::start(move |runtime, incoming| {
        let stored = stored.clone();
        async move {
            let endpoint = runtime.endpoint().clone();
            let (offset, len, remote): (u64, u64, Vec<BulkDesc>) = wire::decode(incoming.message.body()).unwrap();
            let peer = incoming.peer().clone();
            let mut data = vec![0u8; len as usize];
            let result = match incoming.opcode {
                // SAFETY: `data` lives, untouched, until the transfer is over.
                UPDATE | BEYOND => unsafe {
                    endpoint.rma_read(&peer, &remote, offset, data.as_mut_ptr(), data.len()).await
                },
                _ => {
                    data.copy_from_slice(&stored.lock().unwrap());
                    // SAFETY: as above.
                    unsafe { endpoint.rma_write(&peer, &remote, offset, data.as_ptr(), data.len()).await }
                }
            };
            *stored.lock().unwrap() = data;
            match result {
                Ok(()) => incoming.reply(b"", &[]),
                Err(error) => incoming.fail(&error),
            }
        }
    })
}

fn bytes(len: usize, seed: u64) -> Vec<u8> {
    let mut state = seed | 1;
    (0..len)
        .map(|_| {
            state = state.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
            (state >> 33) as u8
        })
        .collect()
}

/// Aim: data of several regions, of lengths around the segment size, comes through whole in both directions.
#[test]
fn update_and_fetch() {
    let server = store();
    let runtime = open();
    let endpoint = runtime.endpoint();
    let peer = endpoint.peer(&server.uri).unwrap();
    for (seed, lens) in
        [(1, vec![1]), (2, vec![4096]), (3, vec![100, 0, 1 << 20, 7]), (4, vec![5 << 20, 3 << 20]), (5, vec![64; 300])]
    {
        let total: usize = lens.iter().sum();
        let sent = bytes(total, seed);
        let call = |opcode, memory: &mut [u8], access| {
            let mut at = 0;
            let regions: Vec<(*mut u8, usize)> = (lens.iter())
                .map(|&len| {
                    let region = memory[at..].as_mut_ptr();
                    at += len;
                    (region, len)
                })
                .collect();
            // SAFETY: the memory outlives the call, which ends after the transfer.
            let exposed = unsafe { endpoint.expose(&regions, access) }.unwrap();
            let body = wire::encode(&(0u64, total as u64, exposed.descriptors())).unwrap();
            runtime.block_on(endpoint.call(&peer, request(opcode, &body, &[]))).map(|_| exposed.complete())
        };
        let mut memory = sent.clone();
        call(UPDATE, &mut memory, Access::RemoteRead).unwrap();
        let mut memory = vec![0u8; total];
        call(FETCH, &mut memory, Access::RemoteWrite).unwrap();
        assert!(memory == sent, "lengths {lens:?}");
    }
}

/// Aim: a transfer at an offset touches exactly its bytes.
#[test]
fn offsets() {
    let server = store();
    let runtime = open();
    let endpoint = runtime.endpoint();
    let peer = endpoint.peer(&server.uri).unwrap();
    let mut memory = bytes(3000, 9);
    let regions: Vec<(*mut u8, usize)> = memory.chunks_mut(1000).map(|part| (part.as_mut_ptr(), part.len())).collect();
    // SAFETY: `memory` outlives the calls.
    let exposed = unsafe { endpoint.expose(&regions, Access::RemoteRead) }.unwrap();
    let body = wire::encode(&(900u64, 1200u64, exposed.descriptors())).unwrap();
    runtime.block_on(endpoint.call(&peer, request(UPDATE, &body, &[]))).unwrap();
    drop(exposed);
    let mut target = vec![0u8; 3000];
    let regions: Vec<(*mut u8, usize)> = target.chunks_mut(1000).map(|part| (part.as_mut_ptr(), part.len())).collect();
    // SAFETY: `target` outlives the calls.
    let exposed = unsafe { endpoint.expose(&regions, Access::RemoteWrite) }.unwrap();
    let body = wire::encode(&(900u64, 1200u64, exposed.descriptors())).unwrap();
    runtime.block_on(endpoint.call(&peer, request(FETCH, &body, &[]))).unwrap();
    exposed.complete();
    assert!(target[900..2100] == memory[900..2100]);
    assert!(target[..900].iter().chain(&target[2100..]).all(|&byte| byte == 0));
}

/// Aim: who only begins large writes, and never waits, has the data of the earlier ones read meanwhile; small ones cost no look.
#[test]
fn large_offers_move_earlier_ones_on() {
    let (server, runtime, mut memory) = (store(), open(), vec![1u8; 1 << 20]);
    let endpoint = runtime.endpoint();
    let peer = endpoint.peer(&server.uri).unwrap();
    let mut open = Vec::new();
    let mut begin = |len| {
        // SAFETY: `memory` outlives the registrations.
        let exposed = unsafe { endpoint.expose(&[(memory.as_mut_ptr(), len)], Access::RemoteRead) }.unwrap();
        let body = wire::encode(&(0u64, 4096u64, exposed.descriptors())).unwrap();
        open.push(exposed);
        let call = endpoint.call(&peer, request(UPDATE, &body, &[]));
        std::thread::sleep(Duration::from_millis(10));
        call
    };
    runtime.block_on(begin(1 << 20)).unwrap();
    let answers = || endpoint.statistics().received;
    let before = answers();
    let mut calls: Vec<_> = (0..10).map(|_| begin(4096)).collect();
    assert_eq!(answers(), before);
    while answers() == before {
        assert!(calls.len() < 500, "nothing was read");
        calls.push(begin(1 << 20));
    }
    calls.into_iter().for_each(|call| drop(runtime.block_on(call).unwrap()));
}

/// Aim: outside of the regions is INVAL without a byte moved; a closed region is an error, and the connection works on.
#[test]
fn wrong_regions() {
    let server = store();
    let runtime = open();
    let endpoint = runtime.endpoint();
    let peer = endpoint.peer(&server.uri).unwrap();
    let mut memory = vec![1u8; 4096];
    // SAFETY: `memory` outlives the calls.
    let exposed = unsafe { endpoint.expose(&[(memory.as_mut_ptr(), 4096)], Access::RemoteRead) }.unwrap();
    let descriptors = exposed.descriptors();
    for (offset, len) in [(0u64, 4097u64), (4096, 1), (u64::MAX, 1)] {
        let body = wire::encode(&(offset, len, &descriptors)).unwrap();
        let error = runtime.block_on(endpoint.call(&peer, request(BEYOND, &body, &[]))).err().unwrap();
        assert_eq!(error.code(), Der::INVAL, "{error}");
    }
    drop(exposed);
    let body = wire::encode(&(0u64, 4096u64, &descriptors)).unwrap();
    let gone = daos_fabric::Request { timeout: Duration::from_secs(2), ..request(UPDATE, &body, &[]) };
    let result = runtime.block_on(endpoint.call(&peer, gone)).map(|_| ());
    println!("closed region: {result:?}");
    // The shm provider reads another process's memory by its address and looks at no key.
    assert!(result.is_err() || common::config().provider == "ofi+shm");
    let deadline = std::time::Instant::now() + Duration::from_secs(5);
    loop {
        // SAFETY: as above.
        let exposed = unsafe { endpoint.expose(&[(memory.as_mut_ptr(), 4096)], Access::RemoteRead) }.unwrap();
        let body = wire::encode(&(0u64, 4096u64, exposed.descriptors())).unwrap();
        match runtime.block_on(endpoint.call(&peer, request(UPDATE, &body, &[]))) {
            Ok(_) => return,
            Err(error) if std::time::Instant::now() < deadline => println!("after a closed region: {error}"),
            Err(error) => panic!("{error}"),
        }
    }
}

/// Aim: no key of a region follows from the one before.
#[test]
fn keys_are_unpredictable() {
    let (runtime, mut memory) = (open(), [0u8; 64]);
    let key = |_| {
        // SAFETY: `memory` outlives the registrations.
        unsafe { runtime.endpoint().expose(&[(memory.as_mut_ptr(), 64)], Access::RemoteRead) }.unwrap().descriptors()[0]
            .key
    };
    let keys: Vec<u64> = (0..100).map(key).collect();
    let steps: std::collections::BTreeSet<u64> = keys.windows(2).map(|pair| pair[1].wrapping_sub(pair[0])).collect();
    assert!(steps.len() > 90, "{keys:?}");
}

/// Aim: over shared memory, a peer that writes after a transfer was given up reaches neither its memory nor that of the next transfer,
/// and its write ends.
#[test]
fn late_writes_land_nowhere() {
    let config = FabricConfig { provider: "ofi+shm".into(), ..FabricConfig::default() };
    let [owner, writer] = [(); 2].map(|()| Runtime::new(Endpoint::open(&config).unwrap()).unwrap());
    let (peer, data) = (writer.endpoint().peer(&owner.endpoint().uri()).unwrap(), vec![9u8; 1 << 20]);
    let mut memories = [vec![1u8; 1 << 20], vec![1u8; 1 << 20]];
    let expose = |memory: &mut [u8]| {
        // SAFETY: the memory outlives the registration.
        unsafe { owner.endpoint().expose(&[(memory.as_mut_ptr(), memory.len())], Access::RemoteWrite) }.unwrap()
    };
    let write = |remote: &[BulkDesc], len| {
        // SAFETY: `data` outlives the transfer, which is awaited.
        let mut write = std::pin::pin!(unsafe { writer.endpoint().rma_write(&peer, remote, 0, data.as_ptr(), len) });
        let deadline = std::time::Instant::now() + Duration::from_secs(10);
        while write.as_mut().now_or_never().is_none() {
            assert!(std::time::Instant::now() < deadline, "a write of {len} bytes never ended");
            owner.endpoint().progress();
            writer.endpoint().progress();
        }
        owner.endpoint().progress();
    };
    let given_up = expose(&mut memories[0]);
    write(&given_up.descriptors(), data.len());
    let late = given_up.descriptors();
    drop(given_up);
    let next = expose(&mut memories[1]);
    write(&next.descriptors(), 100_000);
    write(&late, data.len());
    next.complete();
    assert!(memories[0].iter().all(|byte| *byte == 1));
    assert!(memories[1][..100_000] == data[..100_000] && memories[1][100_000..].iter().all(|byte| *byte == 1));
}
