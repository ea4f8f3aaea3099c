//! Notes of objects that were filled from others.

use super::audit::audit;
use super::{config, put, single};
use crate::{Discard, Durability, VosPool};
use daos_common::{Epoch, UnitOid};
use std::fs::File;
use std::os::unix::fs::FileExt;
use uuid::Uuid;

/// An epoch with all bits that one has.
const NOTED: Epoch = 0xf123_4567_89ab_0000;

fn object(number: u64) -> UnitOid {
    UnitOid { shard: (number % 3) as u32, layout: 3, ..crate::tests::object(number) }
}

/// Aim: a note outlives a restart, goes with the first version of its object that is dropped, and with the container; none leaks.
#[test]
fn notes_go_before_the_data() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("vos-0");
    let mut pool = VosPool::create(&config(&path, 16 << 20)).unwrap();
    let cont = pool.container(Uuid::nil(), true).unwrap();
    assert!(!cont.rebuild_log().forget_rebuilt().unwrap());
    for number in 1..=300 {
        put(&cont, object(number), 10, b"d", &[single(b"a", 1)], b"x").unwrap();
        cont.rebuild_log().note_rebuilt(&[object(number)], NOTED).unwrap();
    }
    cont.rebuild_log().note_rebuilt(&[object(7), object(9)], NOTED + (5 << 16) + 3).unwrap();
    drop((cont, pool));
    pool = VosPool::open(&path, Durability::Process).unwrap();
    let cont = pool.container(Uuid::nil(), false).unwrap();
    let until = |number| cont.rebuild_log().rebuilt_until(&[object(number)]).unwrap();
    assert_eq!([until(7), until(8), until(301)], [Some(NOTED + (5 << 16)), Some(NOTED), None]);
    let all = |numbers: [u64; 2]| cont.rebuild_log().rebuilt_until(&numbers.map(object)).unwrap();
    assert_eq!([all([9, 7]), all([9, 8]), all([9, 301])], [Some(NOTED + (5 << 16)), Some(NOTED), None]);
    audit(&pool);
    let mut pass = Discard::object(object(7), 15);
    assert!(!cont.discard(&mut pass, 1).unwrap());
    assert_eq!([until(7), until(8)], [None, Some(NOTED)]);
    while !cont.discard(&mut pass, 1).unwrap() {}
    cont.rebuild_log().note_torn(&[object(9)]).unwrap();
    while !cont.discard(&mut Discard::object(object(9), 15), 100).unwrap() {}
    assert_eq!((until(9), cont.rebuild_log().is_torn(object(9))), (None, Ok(true)));
    // One without data may have a note, too.
    cont.rebuild_log().note_rebuilt(&[object(400)], NOTED).unwrap();
    while !cont.discard(&mut Discard::object(object(400), Epoch::MAX), 1).unwrap() {}
    assert_eq!(until(400), None);
    audit(&pool);
    assert!(cont.rebuild_log().forget_rebuilt().unwrap());
    while cont.rebuild_log().forget_rebuilt().unwrap() {}
    assert_eq!(until(8), None);
    cont.rebuild_log().note_rebuilt(&[object(8)], NOTED).unwrap();
    drop(cont);
    pool.destroy_container(Uuid::nil()).unwrap();
    while !pool.reclaim(10).unwrap() {}
    audit(&pool);
}

/// Aim: a store isn't tracked after release 0.3 has committed to it, until tracking is resumed.
#[test]
fn an_older_release_ends_tracking() {
    /// The last word of the log's header, which that release never writes.
    const TRACKED_AT: u64 = 8192 + 56;
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("vos-0");
    let open = || VosPool::open(&path, Durability::Process).unwrap();
    VosPool::create(&config(&path, 16 << 20)).unwrap().remember_epoch(10).unwrap();
    assert_eq!(open().tracked_since(), Ok(Some(1)));

    let file = File::options().read(true).write(true).open(&path).unwrap();
    let mut word = [0; 8];
    file.read_exact_at(&mut word, TRACKED_AT).unwrap();
    open().remember_epoch(20).unwrap();
    file.write_all_at(&word, TRACKED_AT).unwrap();
    open().remember_epoch(30).unwrap();
    assert_eq!(open().tracked_since(), Ok(None));

    open().track_since(40).unwrap();
    open().remember_epoch(50).unwrap();
    assert_eq!(open().tracked_since(), Ok(Some(40)));
}
