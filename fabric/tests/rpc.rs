//! Calls over a real provider between two threads of this process.

mod common;

use common::{Server, open, request};
use daos_common::{Der, Error};
use daos_fabric::Request;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Aim: body and payload come back unchanged, at every length around the limits of a message.
#[test]
fn echo_of_every_size() {
    let server = Server::echo();
    let runtime = open();
    let peer = runtime.endpoint().peer(&server.uri).unwrap();
    for (body_len, payload_len) in [
        (0, 0),
        (1, 0),
        (0, 1),
        (100, 4096),
        (16 * 1024, 16 * 1024),
        (36 * 1024 - 64, 0),
        (36 * 1024 - 63, 0),
        (0, 40_000),
        (3 << 20, 1 << 20),
    ] {
        let body: Vec<u8> = (0..body_len).map(|i| (i * 7) as u8).collect();
        let payload: Vec<u8> = (0..payload_len).map(|i| (i * 13) as u8).collect();
        let parts: [&[u8]; 2] = payload.split_at(payload_len / 3).into();
        let reply = runtime.block_on(runtime.endpoint().call(&peer, request(6, &body, &parts))).unwrap();
        assert!(reply.message.body() == body && reply.message.payload() == payload, "{body_len} {payload_len}");
    }
    assert_eq!(runtime.endpoint().statistics().malformed, 0);
}

/// Aim: a failed request's code and text arrive; an unanswered one is NOREPLY.
#[test]
fn errors_travel() {
    let server = Server::start(|_, incoming| async move {
        match incoming.opcode {
            1 => incoming.fail(&Error::new(Der::NOSPACE, "target 3 is full")),
            _ => drop(incoming),
        }
    });
    let runtime = open();
    let peer = runtime.endpoint().peer(&server.uri).unwrap();
    let error = runtime.block_on(runtime.endpoint().call(&peer, request(1, b"", &[]))).err().unwrap();
    assert_eq!((error.code(), error.message()), (Der::NOSPACE, "target 3 is full"));
    let error = runtime.block_on(runtime.endpoint().call(&peer, request(2, b"", &[]))).err().unwrap();
    assert_eq!(error.code(), Der::NOREPLY);
}

/// Aim: a call that is not answered ends at its time, and its late answer disturbs nothing.
#[test]
fn timeout_and_late_reply() {
    let has_timed_out = Arc::new(AtomicBool::new(false));
    let may_answer = has_timed_out.clone();
    let server = Server::start(move |runtime, incoming| {
        let may_answer = may_answer.clone();
        async move {
            while incoming.opcode == 1 && !may_answer.load(Ordering::Relaxed) {
                runtime.sleep(Duration::from_millis(1)).await;
            }
            incoming.reply(b"late", &[]);
        }
    });
    let runtime = open();
    let endpoint = runtime.endpoint();
    let peer = endpoint.peer(&server.uri).unwrap();
    runtime.block_on(endpoint.call(&peer, request(2, b"", &[]))).unwrap();
    let start = Instant::now();
    let slow = Request { timeout: Duration::from_millis(50), ..request(1, b"", &[]) };
    let error = runtime.block_on(endpoint.call(&peer, slow)).err().unwrap();
    assert_eq!(error.code(), Der::TIMEDOUT);
    assert!(start.elapsed() >= Duration::from_millis(50));
    has_timed_out.store(true, Ordering::Relaxed);
    while endpoint.statistics().stale == 0 {
        runtime.wait(Duration::from_secs(1));
    }
    assert_eq!(endpoint.statistics().stale, 1);
    assert!(runtime.block_on(endpoint.call(&peer, request(2, b"", &[]))).is_ok());
}

/// Aim: an endpoint calls itself as it does others, with answers of every size.
#[test]
fn calls_itself() {
    let server = Server::start(|runtime, incoming| async move {
        let len = u64::from_le_bytes(incoming.message.body().try_into().unwrap()) as usize;
        if incoming.opcode == 1 {
            return incoming.reply(&[], &[&vec![7; len]]);
        }
        let own = runtime.endpoint().peer(&runtime.endpoint().uri()).unwrap();
        let reply = runtime.endpoint().call(&own, request(1, incoming.message.body(), &[])).await.unwrap();
        incoming.reply(&(reply.message.payload().len() as u64).to_le_bytes(), &[]);
    });
    let runtime = open();
    let peer = runtime.endpoint().peer(&server.uri).unwrap();
    for len in [0u64, 4096, 1 << 20] {
        let call = runtime.endpoint().call(&peer, request(2, &len.to_le_bytes(), &[]));
        assert_eq!(runtime.block_on(call).unwrap().message.body(), len.to_le_bytes());
    }
}
