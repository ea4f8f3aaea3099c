//! Operations that are sent again.

use super::audit::audit;
use super::{config, object, put, single};
use crate::{Decision, Durability, Known, VosCont, VosPool};
use daos_common::hlc::UNITS_PER_NS;
use daos_common::{Epoch, OperationId};
use daos_wire::tx::TxWrite;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use uuid::Uuid;

fn id(session: u64, slot: u32, sequence: u32) -> OperationId {
    OperationId { session, slot, sequence }
}

/// Carries an operation out in one of the ways there are.
fn carry_out(cont: &VosCont, way: u32, epoch: Epoch, operation: OperationId) {
    let (value, tx) = ([single(b"a", 1)], Uuid::from_u128(u128::from(epoch)));
    let writes = [TxWrite::Update {
        oid: object(1),
        dkey: b"d".into(),
        flags: 0,
        iods: value.to_vec().into(),
        data: b"x".to_vec(),
    }];
    let decision = Decision { tx, epoch, operation, body: None, found_at: 0 };
    match way {
        0 => cont.reserve_update(object(1), epoch, b"d", 0, &value).unwrap().commit_as(operation, epoch).unwrap(),
        1 => cont.punch_as(operation, object(1), epoch, &[b"d"], &[], 0).unwrap(),
        2 => drop(cont.dtx().validate_and_decide(&decision, (0, &[]), &writes, &mut cont.out_of_line()).unwrap()),
        _ => {
            cont.dtx().prepare(tx, epoch, b"", &writes).unwrap();
            assert!(cont.dtx().commit_decided(&decision, &writes).unwrap());
        }
    }
}

/// Aim: an operation is known as done from the step that carries it out, whatever kind it is, also when the store was opened
/// anew; earlier ones of its slot are over; one without an identity is always new.
#[test]
fn known_from_the_step_that_did_it() {
    let seed = daos_seeds::seed();
    println!("seed {seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("vos-0");
    let mut pool = VosPool::create(&config(&path, 16 << 20)).unwrap();
    let mut newest: BTreeMap<(u64, u32), u32> = BTreeMap::new();
    let mut epochs = BTreeMap::new();
    for epoch in 1..3000 {
        let cont = pool.container(Uuid::nil(), true).unwrap();
        let (session, slot) = (random.random_range(1..40), random.random_range(0..8));
        let last = newest.entry((session, slot)).or_insert(0);
        let next = *last + random.random_range(1..3);
        assert_eq!(cont.resends().operation(id(session, slot, next)).unwrap(), Known::New);
        carry_out(&cont, random.random_range(0..4), epoch, id(session, slot, next));
        *last = next;
        epochs.insert((session, slot), epoch);
        if random.random_ratio(1, 500) {
            drop((cont, pool));
            pool = VosPool::open(&path, Durability::Process).unwrap();
        }
    }
    let cont = pool.container(Uuid::nil(), false).unwrap();
    for ((session, slot), last) in newest {
        let known = |sequence| cont.resends().operation(id(session, slot, sequence)).unwrap();
        let done = Known::Done(epochs[&(session, slot)]);
        assert_eq!([known(last), known(last - 1), known(last + 1)], [done, Known::Over, Known::New]);
    }
    carry_out(&cont, 0, 3001, OperationId::NONE);
    assert_eq!(cont.resends().operation(OperationId::NONE).unwrap(), Known::New);
    // Another store takes over what it doesn't know better.
    let other = pool.container(Uuid::from_u128(1), true).unwrap();
    let all = cont.resends().operations(None, usize::MAX).unwrap();
    let newer = OperationId { sequence: all[0].0.sequence + 1, ..all[0].0 };
    carry_out(&other, 0, 4000, newer);
    let mut after = None;
    loop {
        let some = cont.resends().operations(after, 7).unwrap();
        other.resends().learn_operations(&some).unwrap();
        after = some.last().map(|(id, _)| *id);
        if some.len() < 7 {
            break;
        }
    }
    assert_eq!(other.resends().operation(newer).unwrap(), Known::Done(4000));
    assert!(all[1..] == other.resends().operations(None, usize::MAX).unwrap()[1..]);
    audit(&pool);
}

/// Aim: an entry is not looked for where it was, when its node has moved or is free: the old bytes there still seem sound.
#[test]
fn entries_are_followed_when_the_tree_changes() {
    let dir = tempfile::tempdir().unwrap();
    let pool = VosPool::create(&config(&dir.path().join("vos-0"), 16 << 20)).unwrap();
    let cont = pool.container(Uuid::nil(), true).unwrap();
    let mut epoch = 0;
    for round in 1..80 {
        let mut done = Vec::new();
        for operation in (0..round).map(|slot| id(1, slot, round)) {
            epoch += 1;
            assert_eq!(cont.resends().operation(operation).unwrap(), Known::New);
            carry_out(&cont, 0, epoch, operation);
            assert_eq!(cont.resends().operation(operation).unwrap(), Known::Done(epoch));
            done.push((operation, epoch));
        }
        assert_eq!(cont.resends().operations(None, usize::MAX).unwrap(), done);
    }
    audit(&pool);
    assert_eq!(cont.resends().forget_operations(Epoch::MAX).unwrap(), 79);
    assert!((0..79).all(|slot| cont.resends().operation(id(1, slot, 79)).unwrap() == Known::New));
}

/// Aim: one that was given up and comes late doesn't hide the one that followed it.
#[test]
fn late_ones_hide_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let pool = VosPool::create(&config(&dir.path().join("vos-0"), 16 << 20)).unwrap();
    let cont = pool.container(Uuid::nil(), true).unwrap();
    carry_out(&cont, 0, 5, id(1, 1, 7));
    carry_out(&cont, 0, 6, id(1, 1, 6));
    assert_eq!(cont.resends().operation(id(1, 1, 7)).unwrap(), Known::Done(5));
}

/// Aim: what no client can send again is forgotten, the rest not, and a destroyed container gives the space back.
#[test]
fn old_ones_are_forgotten() {
    let dir = tempfile::tempdir().unwrap();
    let pool = VosPool::create(&config(&dir.path().join("vos-0"), 16 << 20)).unwrap();
    let empty = pool.space().arena_free;
    let cont = pool.container(Uuid::nil(), true).unwrap();
    let minute = 60_000_000_000 * UNITS_PER_NS;
    for number in 0..2000 {
        let at = if number % 2 == 0 { 100 * minute } else { 115 * minute };
        carry_out(&cont, 0, at + number, id(number + 1, 0, 1));
    }
    let forgotten: usize = (0..4).map(|_| cont.resends().forget_operations(116 * minute).unwrap()).sum();
    assert_eq!(forgotten, 1000);
    assert_eq!((0..8).map(|_| cont.resends().forget_operations(117 * minute).unwrap()).sum::<usize>(), 0);
    for number in 0..2000 {
        let known = if number % 2 == 0 { Known::New } else { Known::Done(115 * minute + number) };
        assert_eq!(cont.resends().operation(id(number + 1, 0, 1)).unwrap(), known);
    }
    put(&cont, object(3), 200 * minute, b"d", &[single(b"a", 1)], b"v").unwrap();
    audit(&pool);
    drop(cont);
    pool.destroy_container(Uuid::nil()).unwrap();
    while !pool.reclaim(100).unwrap() {}
    assert_eq!(pool.space().arena_free, empty);
}
