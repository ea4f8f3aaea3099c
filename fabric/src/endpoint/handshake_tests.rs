//! Authentication on the network in memory.

use super::*;
use crate::{MemoryConfig, MemoryNetwork, Runtime};
use std::time::Duration;

const MEMBER: Trust = Trust { secret: Some([7; 32]), is_enforced: true };

/// A network with a server that answers whether it trusts a request, and with the body that it got.
struct World {
    network: MemoryNetwork,
    server: Runtime,
}

impl World {
    fn new() -> World {
        let network = MemoryNetwork::new(MemoryConfig::default());
        World { server: World::server(&network), network }
    }

    fn server(network: &MemoryNetwork) -> Runtime {
        let server = Runtime::new(network.open("server").unwrap()).unwrap();
        let endpoint = server.endpoint().clone();
        endpoint.set_trust(MEMBER);
        let serve = async move {
            loop {
                let incoming = endpoint.accept().await;
                let answer =
                    [&[u8::from(incoming.is_trusted()), incoming.opcode as u8], incoming.message.body()].concat();
                incoming.reply(&answer, &[]);
            }
        };
        server.spawn(serve).detach();
        server
    }

    fn caller(&self, name: &str, trust: Trust) -> Runtime {
        let caller = Runtime::new(self.network.open(name).unwrap()).unwrap();
        caller.endpoint().set_trust(trust);
        caller
    }

    /// Whether a request is trusted; with a proof if `proves`, else as it is.
    fn is_trusted(&self, caller: &Runtime, request: Request<'_>, proves: bool) -> Result<bool> {
        let (endpoint, runtimes) = (caller.endpoint(), [caller, &self.server]);
        let peer = endpoint.peer("memory://server").unwrap();
        let reply = match proves {
            true => self.network.block_on(&runtimes, endpoint.call_authenticated(&peer, request)),
            false => self.network.block_on(&runtimes, endpoint.call(&peer, request)),
        };
        let reply = reply.unwrap()?;
        assert!(reply.body()[0] == 0 || reply.body()[1..] == *b"\x05body", "{:?}", reply.body());
        Ok(reply.body()[0] == 1)
    }
}

fn request() -> Request<'static> {
    Request { opcode: 5, body: b"body".to_vec(), payload: &[], timeout: Duration::from_secs(5) }
}

/// Aim: only the secret makes a request trusted, until that isn't enforced; the handshake is made once.
#[test]
fn only_the_secret_is_trusted() {
    let world = World::new();
    let member = world.caller("member", MEMBER);
    assert!((0..10).all(|_| world.is_trusted(&member, request(), true).unwrap()));
    assert_eq!(member.endpoint().statistics().sent, 11);
    assert!(!world.is_trusted(&member, request(), false).unwrap());
    let others = [Trust::default(), Trust { secret: Some([8; 32]), is_enforced: false }];
    let others = [world.caller("client", others[0]), world.caller("foreign", others[1])];
    assert!(others.iter().all(|other| !world.is_trusted(other, request(), true).unwrap()));
    world.server.endpoint().set_trust(Trust { is_enforced: false, ..MEMBER });
    assert!(others.iter().all(|other| world.is_trusted(other, request(), true).unwrap()));
    world.server.endpoint().set_trust(Trust { secret: None, is_enforced: true });
    assert_eq!(world.is_trusted(&member, request(), true).unwrap_err().code(), Der::INPROGRESS);
}

/// Aim: a recorded request counts once: not again, not changed, not from another address, and not after a restart of either side.
#[test]
fn recorded_requests_are_worthless() {
    let mut world = World::new();
    let (member, other) = (world.caller("member", MEMBER), world.caller("other", Trust::default()));
    assert!(world.is_trusted(&member, request(), true).unwrap());
    let (mut recorded, peer) = (request(), member.endpoint().peer("memory://server").unwrap());
    member.endpoint().core.keys.prove(&peer.entry.session, &mut recorded);
    let copy = || Request { body: recorded.body.clone(), ..recorded };
    for at in 0..recorded.body.len() {
        let mut changed = copy();
        changed.body[at] ^= 1;
        assert!(!world.is_trusted(&member, changed, false).unwrap(), "byte {at}");
    }
    assert!(!world.is_trusted(&member, Request { opcode: recorded.opcode + 1, ..copy() }, false).unwrap());
    assert!(!world.is_trusted(&member, Request { payload: &[b"more"], ..copy() }, false).unwrap());
    let is_stale =
        |world: &World, caller: &Runtime| world.is_trusted(caller, copy(), false).unwrap_err().code() == Der::EP_OLD;
    assert!(is_stale(&world, &other));
    assert!(world.is_trusted(&member, copy(), false).unwrap());
    assert!(is_stale(&world, &member));

    world.network.crash("member").unwrap();
    let member = world.caller("member", MEMBER);
    assert!(world.is_trusted(&member, request(), true).unwrap() && is_stale(&world, &member));
    drop(std::mem::replace(&mut world.server, other));
    world.server = World::server(&world.network);
    member.endpoint().expect_another("memory://server");
    assert!(is_stale(&world, &member) && world.is_trusted(&member, request(), true).unwrap());
}
