//! The same layers over the in-memory network: loss, cuts, crashes, garbage, and that a seed repeats.

mod common;

use common::request;
use daos_common::Der;
use daos_fabric::{Access, Endpoint, MemoryConfig, MemoryNetwork, Request, Runtime};
use daos_wire as wire;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

/// A runtime that echoes, in a task per request.
fn echo(network: &MemoryNetwork, name: &str) -> Runtime {
    let runtime = Runtime::new(network.open(name).unwrap()).unwrap();
    let endpoint = runtime.endpoint().clone();
    runtime
        .spawn(async move {
            loop {
                let incoming = endpoint.accept().await;
                let (body, payload) = (incoming.message.body().to_vec(), incoming.message.payload().to_vec());
                incoming.reply(&body, &[&payload]);
            }
        })
        .detach();
    runtime
}

fn client(network: &MemoryNetwork) -> (Runtime, Endpoint) {
    let runtime = Runtime::new(network.open("client").unwrap()).unwrap();
    let endpoint = runtime.endpoint().clone();
    (runtime, endpoint)
}

/// Aim: calls of every length work as over a real provider, long ones by pulling.
#[test]
fn echo_of_every_size() {
    let network = MemoryNetwork::new(MemoryConfig::default());
    let server = echo(&network, "server");
    let (runtime, endpoint) = client(&network);
    let peer = endpoint.peer("memory://server").unwrap();
    for len in [0, 1, 4096, 36 * 1024 - 64, 36 * 1024, 1 << 20] {
        let body: Vec<u8> = (0..len).map(|i| (i * 7) as u8).collect();
        let call = endpoint.call(&peer, request(6, &body, &[]));
        let reply = network.block_on(&[&runtime, &server], call).unwrap().unwrap();
        assert!(reply.message.body() == body, "{len}");
    }
}

/// Aim: memory is read and written across, and only within what is open, in the way it is open.
#[test]
fn transfers() {
    let network = MemoryNetwork::new(MemoryConfig::default());
    let server = Runtime::new(network.open("server").unwrap()).unwrap();
    let (runtime, endpoint) = client(&network);
    let mut there: Vec<u8> = (0..3_000_000).map(|i| (i % 251) as u8).collect();
    let expected = there.clone();
    let half = there.len() / 2;
    let (left, right) = there.split_at_mut(half);
    let regions = [(left.as_mut_ptr(), left.len()), (right.as_mut_ptr(), right.len())];
    // SAFETY: `there` outlives the registration and is not used meanwhile.
    let exposed = unsafe { server.endpoint().expose(&regions, Access::RemoteRead) }.unwrap();
    let remote = exposed.descriptors();
    let peer = endpoint.peer("memory://server").unwrap();
    let mut here = vec![0u8; 2_000_000];
    // SAFETY: `here` outlives the transfers.
    let (read, write) = unsafe {
        let read = endpoint.rma_read(&peer, &remote, 500_000, here.as_mut_ptr(), here.len());
        let read = network.block_on(&[&runtime, &server], read).unwrap();
        let write = endpoint.rma_write(&peer, &remote, 0, here.as_ptr(), 1);
        (read, network.block_on(&[&runtime, &server], write).unwrap())
    };
    read.unwrap();
    assert!(here == expected[500_000..2_500_000]);
    assert_eq!(write.unwrap_err().code(), Der::IO);
    drop(exposed);
    // SAFETY: as above.
    let read = unsafe { endpoint.rma_read(&peer, &remote, 0, here.as_mut_ptr(), 10) };
    assert_eq!(network.block_on(&[&runtime, &server], read).unwrap().unwrap_err().code(), Der::IO);
}

/// Aim: a crashed peer is UNREACH at once; a cut one TIMEDOUT in virtual time; both answer again afterwards.
#[test]
fn crash_and_cut() {
    let network = MemoryNetwork::new(MemoryConfig::default());
    let server = echo(&network, "server");
    let (runtime, endpoint) = client(&network);
    let peer = endpoint.peer("memory://server").unwrap();
    let call = || endpoint.call(&peer, Request { timeout: Duration::from_secs(600), ..request(6, b"x", &[]) });
    assert!(network.block_on(&[&runtime, &server], call()).unwrap().is_ok());

    network.cut("client", "server").unwrap();
    let error = network.block_on(&[&runtime, &server], call()).unwrap().err().unwrap();
    assert_eq!(error.code(), Der::TIMEDOUT);
    assert!(network.elapsed() >= Duration::from_secs(600));
    network.heal();
    assert!(network.block_on(&[&runtime, &server], call()).unwrap().is_ok());

    let before = network.elapsed();
    let open_call = call();
    network.crash("server").unwrap();
    let error = network.block_on(&[&runtime, &server], open_call).unwrap().err().unwrap();
    assert_eq!(error.code(), Der::UNREACH, "{error}");
    assert!(network.elapsed() - before < Duration::from_secs(5));
    drop(server);
    let server = echo(&network, "server");
    // The first call tells that the server is another one now, or is answered by it.
    let first = network.block_on(&[&runtime, &server], call()).unwrap();
    if let Err(error) = first {
        assert_eq!(error.code(), Der::UNREACH, "{error}");
    }
    assert!(network.block_on(&[&runtime, &server], call()).unwrap().is_ok());
}

/// Aim: what is sent to a peer that is cut off, for longer than one may be stuck, arrives when it is back.
#[test]
fn cut_off_for_long() {
    let network = MemoryNetwork::new(MemoryConfig::default());
    let server = echo(&network, "server");
    let (runtime, endpoint) = client(&network);
    let peer = endpoint.peer("memory://server").unwrap();
    let ask = || endpoint.call(&peer, Request { timeout: Duration::from_secs(120), ..request(6, b"x", &[]) });
    let wait = |time| network.block_on(&[&runtime, &server], runtime.sleep(time)).unwrap();
    network.cut("client", "server").unwrap();
    let lost = ask();
    wait(Duration::from_secs(3));
    assert!(endpoint.silence(&peer) > Duration::from_secs(2));
    let held = ask();
    wait(Duration::from_secs(50));
    network.heal();
    network.block_on(&[&runtime, &server], held).unwrap().unwrap();
    let lost = network.block_on(&[&runtime, &server], lost).unwrap();
    assert_eq!(lost.err().unwrap().code(), Der::NOREPLY);
    assert!(network.elapsed() < Duration::from_secs(56), "{:?}", network.elapsed());
}

/// Aim: a peer isn't silent for the time in which the caller did something else, but one that stays so is found out.
#[test]
fn absence_is_no_silence() {
    let network = MemoryNetwork::new(MemoryConfig::default());
    let server = Runtime::new(network.open("server").unwrap()).unwrap();
    let (runtime, endpoint) = client(&network);
    let peer = endpoint.peer("memory://server").unwrap();
    network.cut("client", "server").unwrap();
    let _call = endpoint.call(&peer, Request { timeout: Duration::from_secs(120), ..request(6, b"x", &[]) });
    let silences = [(); 8].map(|()| {
        network.block_on(&[&server], server.sleep(Duration::from_secs(5))).unwrap();
        runtime.turn();
        endpoint.silence(&peer)
    });
    assert!(silences[0] < Duration::from_millis(500) && silences[7] >= Duration::from_secs(2), "{silences:?}");
}

/// Aim: messages with garbage content are dropped and counted; a wrong protocol version is answered PROTO.
#[test]
fn garbage() {
    let network = MemoryNetwork::new(MemoryConfig::default());
    let server = echo(&network, "server");
    let (runtime, endpoint) = client(&network);
    let mut state = 12345u64;
    println!("seed {state}");
    for round in 0..2000usize {
        let mut bytes = vec![0u8; round % 300];
        for byte in &mut bytes {
            state = state.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
            *byte = (state >> 40) as u8;
        }
        // Half of them begin like a message and go wrong later.
        if round % 2 == 0 && bytes.len() > 4 {
            bytes[..4].copy_from_slice(&[0x05, 0xda, 1, (round % 6) as u8]);
        }
        network.inject("server", &bytes).unwrap();
    }
    let peer = endpoint.peer("memory://server").unwrap();
    let call = endpoint.call(&peer, request(6, b"alive", &[]));
    assert_eq!(network.block_on(&[&runtime, &server], call).unwrap().unwrap().message.body(), b"alive");
    let counted = server.endpoint().statistics();
    assert_eq!(counted.malformed, 2000, "{counted:?}");
}

/// Aim: with loss, calls that are tried again all succeed, and the same seed gives the same history.
#[test]
fn loss_and_determinism() {
    let run = |seed| {
        let config = MemoryConfig { seed, lost_per_million: 200_000, ..MemoryConfig::default() };
        let network = MemoryNetwork::new(config);
        let servers: Vec<Runtime> = (0..3).map(|i| echo(&network, &format!("server{i}"))).collect();
        let (runtime, endpoint) = client(&network);
        let history = Rc::new(RefCell::new(Vec::new()));
        let tasks: Vec<_> = (0..60u32)
            .map(|number| {
                let (endpoint, history, network) = (endpoint.clone(), history.clone(), network.clone());
                runtime.spawn(async move {
                    let peer = endpoint.peer(&format!("memory://server{}", number % 3)).unwrap();
                    loop {
                        let timeout = Duration::from_millis(5);
                        let body = wire::encode(&number).unwrap();
                        let call = endpoint.call(&peer, Request { opcode: 6, body, payload: &[], timeout });
                        match call.await {
                            Ok(reply) => break assert_eq!(wire::decode::<u32>(reply.message.body()).unwrap(), number),
                            Err(error) => assert_eq!(error.code(), Der::TIMEDOUT),
                        }
                    }
                    history.borrow_mut().push((number, network.elapsed()));
                })
            })
            .collect();
        let all: Vec<&Runtime> = std::iter::once(&runtime).chain(&servers).collect();
        network
            .block_on(&all, async {
                for task in tasks {
                    task.await;
                }
            })
            .unwrap();
        history.take()
    };
    println!("seeds 7 and 8");
    let first = run(7);
    assert_eq!(first.len(), 60);
    assert_eq!(first, run(7));
    assert_ne!(first, run(8));
}

/// Aim: a future that nothing can complete is reported, not waited for.
#[test]
fn nothing_left_to_happen() {
    let network = MemoryNetwork::new(MemoryConfig::default());
    let (runtime, endpoint) = client(&network);
    let error = network.block_on(&[&runtime], endpoint.accept()).err().unwrap();
    assert_eq!(error.code(), Der::TIMEDOUT);
}

/// Aim: what is sent while more is to come goes out together, once the peer is known to understand it, and so do the answers; a
/// call that is given up takes no other with it, and garbage behind a message doesn't harm it.
#[test]
fn batches() {
    let network = MemoryNetwork::new(MemoryConfig::default());
    let server = echo(&network, "server");
    let (runtime, endpoint) = client(&network);
    let peer = endpoint.peer("memory://server").unwrap();
    let sent = || network.sent().into_iter().map(|(_, sent)| sent.messages).collect::<Vec<_>>();
    let calls = |count: u8| {
        runtime.start();
        let mut calls: Vec<_> =
            (0..count).map(|number| endpoint.call(&peer, request(6, &[number; 4000], &[]))).collect();
        drop(calls.remove(1));
        let replies = network.block_on(&[&runtime, &server], futures_util::future::join_all(calls)).unwrap();
        for (reply, number) in replies.into_iter().zip((0..count).filter(|number| *number != 1)) {
            assert_eq!(reply.unwrap().body(), [number; 4000]);
        }
    };
    calls(3);
    let [server_sent, client_sent] = sent()[..] else { panic!() };
    assert_eq!(client_sent, 3);
    // 9 of 4,064 bytes fit.
    calls(20);
    assert_eq!(sent()[1], client_sent + 3);
    assert!(sent()[0] <= server_sent + 3, "{:?}", sent());

    let known = server.endpoint().statistics();
    // An answer that nobody waits for, and what isn't a message.
    let mut bytes = vec![0x05, 0xda, 1, 2];
    bytes.resize(48, 0);
    bytes.extend([1; 60]);
    network.inject("server", &bytes).unwrap();
    network.block_on(&[&runtime, &server], endpoint.call(&peer, request(6, b"", &[]))).unwrap().unwrap();
    let counted = server.endpoint().statistics();
    assert_eq!((counted.malformed, counted.stale), (known.malformed + 1, known.stale + 1));
}

/// Aim: every message, and every read or write of remote memory, counts once for whoever sent it, with its bytes.
#[test]
fn traffic() {
    let network = MemoryNetwork::new(MemoryConfig::default());
    let server = echo(&network, "server");
    let (runtime, endpoint) = client(&network);
    let peer = endpoint.peer("memory://server").unwrap();
    let sent = || network.sent().into_iter().map(|(_, sent)| (sent.messages, sent.bytes)).collect::<Vec<_>>();
    let call = |body: &[u8]| {
        let call = endpoint.call(&peer, request(6, body, &[]));
        network.block_on(&[&runtime, &server], call).unwrap().unwrap();
    };
    call(&[7; 100]);
    // A header of 48 bytes; in the request, the sender's name too.
    assert_eq!(sent(), [(1, 148), (1, 48 + 6 + 100)]);
    let long = 1 << 20;
    call(&vec![7; long]);
    // Each message is pulled: the server reads the request, the client the answer, and each says when it has.
    let [(server_messages, server_bytes), (client_messages, client_bytes)] = sent()[..] else { panic!() };
    assert_eq!((server_messages, client_messages), (1 + 3, 1 + 3));
    let long = long as u64;
    assert!((long..long + 1000).contains(&server_bytes) && (long..long + 1000).contains(&client_bytes));
}

/// Aim: a server forgets the clients that have gone, and serves one that it has forgotten like any other.
#[test]
fn idle_peers_are_forgotten() {
    let network = MemoryNetwork::new(MemoryConfig::default());
    let server = echo(&network, "server");
    let ask = |runtime: &Runtime| {
        let peer = runtime.endpoint().peer("memory://server").unwrap();
        let call = runtime.endpoint().call(&peer, request(6, b"there?", &[]));
        assert_eq!(network.block_on(&[runtime, &server], call).unwrap().unwrap().message.body(), b"there?");
    };
    let open = |number| Runtime::new(network.open(&format!("client{number}")).unwrap()).unwrap();
    let clients: Vec<Runtime> = (0..100).map(open).collect();
    clients.iter().for_each(ask);
    assert_eq!(server.endpoint().peers(), 100);
    network.block_on(&[&server], server.sleep(Duration::from_secs(20))).unwrap();
    assert_eq!(server.endpoint().peers(), 0);
    ask(&clients[7]);
}
