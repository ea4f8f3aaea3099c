//! Crashes of a real process: `kill -9` at random moments.

use super::audit::audit;
use super::{config, env, get, object, put, single};
use crate::{Durability, TxState, VosPool};
use daos_wire::tx::TxWrite;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::io::{BufRead, BufReader};
use std::path::Path;
use uuid::Uuid;

const CHILD: &str = "VOS_KILLED_CHILD";
const CONT: Uuid = Uuid::from_u128(5);

fn prepared_id(number: u64) -> Uuid {
    Uuid::from_u64_pair(1, number)
}

fn decided_id(number: u64) -> Uuid {
    Uuid::from_u64_pair(2, number)
}

/// The writes of the transactions of a number.
fn numbered(oid: u64, bytes: &[u8]) -> [TxWrite; 1] {
    let (dkey, data) = (bytes.to_vec(), bytes.to_vec());
    [TxWrite::Update { oid: object(oid), dkey: dkey.into(), flags: 0, iods: vec![single(b"n", 8)].into(), data }]
}

/// The process that is killed: writes numbered updates of two akeys, prepares a transaction and decides another, and
/// says so after each.
#[test]
fn killed_child() {
    let Ok(path) = std::env::var(CHILD) else { return };
    let pool = VosPool::open(Path::new(&path), Durability::Process).unwrap();
    let cont = pool.container(CONT, true).unwrap();
    let mut number = get(&pool, &cont, object(1), u64::MAX, b"last", single(b"n", 0)).unwrap();
    number.resize(8, 0);
    let mut number = u64::from_le_bytes(number.try_into().unwrap());
    for entry in cont.dtx().transactions().unwrap() {
        match entry.state {
            TxState::Prepared => {
                cont.dtx().commit_prepared(entry.tx, entry.epoch, &numbered(3, &entry.body)).unwrap();
            }
            TxState::Committed => cont.dtx().forget(&[entry.tx]).unwrap(),
        }
    }
    loop {
        number += 1;
        let bytes = number.to_le_bytes();
        let data = [bytes, bytes].concat();
        put(&cont, object(2), number, &(number % 1000).to_le_bytes(), &[single(b"n", 8)], &bytes).unwrap();
        put(&cont, object(1), number, b"last", &[single(b"n", 8), single(b"m", 8)], &data).unwrap();
        cont.dtx().prepare(prepared_id(number), number, &bytes, &numbered(3, &bytes)).unwrap();
        cont.dtx().decide(decided_id(number), number, &bytes, &numbered(4, &bytes)).unwrap();
        println!("acknowledged {number}");
        let last = (number - 1).to_le_bytes();
        cont.dtx().commit_prepared(prepared_id(number - 1), number, &numbered(3, &last)).unwrap();
        cont.dtx().forget(&[decided_id(number - 1)]).unwrap();
        if number.is_multiple_of(5000) {
            // Room for more: everything is written anew from here on.
            pool.destroy_container(CONT).unwrap();
            while !pool.reclaim(100).unwrap() {}
            std::process::exit(0);
        }
    }
}

/// Aim: kill -9 at random moments loses no acknowledged update, prepare or decision and tears none.
#[test]
fn survives_kill_9() {
    let kills = env("VOS_KILLS", 12);
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("vos-0");
    drop(VosPool::create(&config(&path, 16 << 20)).unwrap());
    let seed = daos_seeds::seed();
    println!("SEED={seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    for _ in 0..kills {
        let mut child = std::process::Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "tests::kill::killed_child", "--nocapture", "--test-threads=1"])
            .env(CHILD, &path)
            .stdout(std::process::Stdio::piped())
            .stderr(std::process::Stdio::null())
            .spawn()
            .unwrap();
        let out = child.stdout.take().unwrap();
        let reader = std::thread::spawn(move || {
            let lines = BufReader::new(out).lines().map_while(|line| line.ok());
            let acknowledged = lines.filter_map(|line| line.strip_prefix("acknowledged ")?.parse::<u64>().ok());
            acknowledged.last().unwrap_or(0)
        });
        std::thread::sleep(std::time::Duration::from_millis(rng.random_range(30..120)));
        let _ = child.kill();
        let status = child.wait().unwrap();
        let acknowledged = reader.join().unwrap();
        let pool = VosPool::open(&path, Durability::Process).unwrap();
        audit(&pool);
        if status.success() || pool.containers().unwrap().is_empty() {
            continue;
        }
        let cont = pool.container(CONT, true).unwrap();
        let n = get(&pool, &cont, object(1), u64::MAX, b"last", single(b"n", 0)).unwrap();
        let m = get(&pool, &cont, object(1), u64::MAX, b"last", single(b"m", 0)).unwrap();
        assert_eq!(n, m, "a torn update");
        if acknowledged == 0 {
            continue;
        }
        let number = u64::from_le_bytes(n.try_into().unwrap());
        assert!(number >= acknowledged, "update {acknowledged} was acknowledged, {number} is the last");
        let bytes = acknowledged.to_le_bytes();
        let written = |oid| get(&pool, &cont, object(oid), u64::MAX, &bytes, single(b"n", 0)).unwrap() == bytes;
        // A number later, the one is committed and the other forgotten.
        let prepared = cont.dtx().outcome(prepared_id(acknowledged)).unwrap();
        assert!(prepared.as_ref().is_none_or(|entry| entry.state == TxState::Prepared && entry.body == bytes));
        assert_ne!(prepared.is_some(), written(3), "prepared transaction {acknowledged}");
        let decided = cont.dtx().outcome(decided_id(acknowledged)).unwrap();
        assert!(written(4) && (number > acknowledged || decided.is_some()), "decided transaction {acknowledged}");
        for old in acknowledged.saturating_sub(900).max(1)..=acknowledged {
            let dkey = (old % 1000).to_le_bytes();
            let found = get(&pool, &cont, object(2), old, &dkey, single(b"n", 0)).unwrap();
            assert_eq!(found, old.to_le_bytes(), "acknowledged update {old}");
        }
    }
}
