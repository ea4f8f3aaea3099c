//! Admission control against its limits, with peers on a network in memory.

use super::*;
use daos_fabric::{MemoryConfig, MemoryNetwork};
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use rand::{RngExt, SeedableRng, rngs::StdRng};

const LIMIT: u64 = 6400;

fn set_up(peers: usize) -> (Rc<Admission>, Vec<Peer>) {
    let network = MemoryNetwork::new(MemoryConfig::default());
    let runtime = Runtime::new(network.open("target").unwrap()).unwrap();
    let peer = |number| {
        let client = network.open(&format!("client{number}")).unwrap();
        runtime.endpoint().peer(&client.uri()).unwrap()
    };
    let peers = (0..peers).map(peer).collect();
    (Admission::new(LIMIT, runtime), peers)
}

/// Asks for an amount, and gets in line.
fn ask<'a>(admission: &'a Rc<Admission>, peer: &'a Peer, amount: u64) -> LocalBoxFuture<'a, Admitted> {
    let mut waiter = admission.take(peer, amount).boxed_local();
    assert!((&mut waiter).now_or_never().is_none(), "{amount} was given at once");
    waiter
}

/// Aim: a peer that asks for all gets half; those who wait get in by turns, and a small request before them.
#[test]
fn peers_take_turns() {
    let (admission, peers) = set_up(5);
    let take = |peer: usize, amount| admission.take(&peers[peer], amount).now_or_never().expect("it is free");
    let greedy = take(0, 10 * LIMIT);
    assert_eq!(admission.used(), LIMIT / 2);
    let _more = ask(&admission, &peers[0], 1);
    let mut others: Vec<Admitted> = (0..4).map(|_| take(1, LIMIT / 8)).collect();
    let mut long_queue: Vec<_> = (0..3).map(|_| ask(&admission, &peers[2], LIMIT / 8)).collect();
    let mut single = ask(&admission, &peers[3], LIMIT / 8);
    drop(take(4, LIMIT / 64));
    others.truncate(2);
    let admitted = [(&mut long_queue[0]).now_or_never(), (&mut single).now_or_never()];
    assert!(admitted.iter().all(Option::is_some) && (&mut long_queue[1]).now_or_never().is_none());
    drop(greedy);
}

/// Aim: whatever is taken, given up and returned, the limits hold, nobody waits while nothing is used, and nothing stays behind.
#[test]
fn limits_hold() {
    let seed = daos_seeds::seed();
    println!("seed {seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let (admission, peers) = set_up(6);
    let (mut waiting, mut held) = (Vec::new(), Vec::<Admitted>::new());
    for step in 0.. {
        match random.random_range(if step < 5000 { 0..10 } else { 5..10 }) {
            0..5 => {
                let bits = random.random_range(1..13);
                let amount = random.random_range(1..1 << bits);
                waiting.push(admission.take(&peers[random.random_range(0..peers.len())], amount).boxed_local());
            }
            5 if !waiting.is_empty() => drop(waiting.swap_remove(random.random_range(0..waiting.len()))),
            _ if !held.is_empty() => drop(held.swap_remove(random.random_range(0..held.len()))),
            _ => {}
        }
        waiting.retain_mut(|waiter| waiter.now_or_never().map(|admitted| held.push(admitted)).is_none());
        let of = |peer: &Peer| held.iter().filter(|it| it.peer == peer.id()).map(|it| it.amount).sum::<u64>();
        assert!(peers.iter().all(|peer| of(peer) <= LIMIT / 2));
        assert_eq!(admission.used(), peers.iter().map(of).sum::<u64>());
        assert!(admission.used() <= LIMIT + LIMIT / 4);
        assert!(waiting.is_empty() || !held.is_empty(), "{} wait for nothing", waiting.len());
        if step >= 5000 && held.is_empty() {
            break;
        }
    }
    assert!(admission.accounts.borrow().is_empty());
}
