//! Plain loads that are measured: 1 MiB writes and reads of arrays by several threads, and small updates one after another.

use super::session::{OID_HIGH, Session};
use crate::class::Class;
use crate::client::transaction::NONE;
use clap::{Args, ValueEnum};
use daos_api::{ContRef, Extent, FetchValue, Object, ObjectMode, UpdateValue, generate_oid};
use daos_common::ObjectId;
use daos_common::oclass::S1;
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

const THREADS: u64 = 4;
/// Objects that are written and read; enough that all targets have about as much of them.
const OBJECTS: u64 = 32;
const PIECE_BYTES: usize = 1 << 20;
const SMALL_BYTES: usize = 4096;
/// Numbers of the objects, behind those of the workloads.
const FIRST_OBJECT: u64 = 1 << 32;

/// What is done.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Action {
    /// Writes so many MiB.
    Write,
    /// Reads them.
    Read,
    /// Writes as many to one target, without redundancy.
    WriteOne,
    /// Updates 4 KiB at a time for so many seconds.
    Small,
}

/// What a load is told.
#[derive(Clone, Args)]
pub struct Load {
    /// What it does.
    #[arg(long)]
    pub action: Action,
    /// Class of its objects, and label of the container.
    #[arg(long)]
    pub class: Class,
    /// MiB, or seconds.
    #[arg(long)]
    pub amount: u64,
}

/// What it answers.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Measured {
    /// MiB a second.
    pub mib_s: f64,
    /// Of small updates: median and 99th percentile, in microseconds.
    pub p50_us: f64,
    /// See `p50_us`.
    pub p99_us: f64,
}

/// Runs it, and prints what was measured as JSON.
pub fn run(load: &Load) {
    daos_api::init().expect("the library starts");
    let session = Session::open(&load.class);
    let measured = match load.action {
        Action::Small => small(&session, Duration::from_secs(load.amount)),
        action => Measured { mib_s: stream(&session, action, load.amount), ..Measured::default() },
    };
    println!("{}", serde_json::to_string(&measured).expect("JSON"));
}

fn object(cont: ContRef, class: u32, number: u64) -> Object {
    let user = ObjectId { lo: FIRST_OBJECT + number, hi: OID_HIGH };
    let oid = generate_oid(cont, user, 0, class, 0).expect("an object id");
    Object::open(cont, oid, ObjectMode::ReadWrite).expect("an object")
}

fn stream(session: &Session, action: Action, mib: u64) -> f64 {
    // One object when one target is to be written to.
    let is_one = action == Action::WriteOne;
    let (class, numbers) = if is_one { (S1, OBJECTS..OBJECTS + 1) } else { (session.class(), 0..OBJECTS) };
    let (cont, began) = (session.cont.as_ref(), Instant::now());
    std::thread::scope(|scope| {
        for thread in 0..THREADS {
            let numbers = numbers.clone();
            scope.spawn(move || {
                let objects: Vec<Object> = numbers.map(|number| object(cont, class, number)).collect();
                let mut bytes = vec![thread as u8; PIECE_BYTES];
                for piece in (thread..mib).step_by(THREADS as usize) {
                    let (dkey, object) = (piece.to_le_bytes(), &objects[piece as usize % objects.len()]);
                    if action == Action::Read {
                        let extent = Extent { index: 0, bytes: &mut bytes[..] };
                        let mut akeys: [(&[u8], _); 1] = [(b"data", FetchValue::Bytes { extent, found: false })];
                        object.fetch(NONE, 0, &dkey, &mut akeys).expect("a read");
                    } else {
                        let extent = Extent { index: 0, bytes: &bytes[..] };
                        object.update(NONE, 0, &dkey, &[(b"data", UpdateValue::Bytes(&[extent]))]).expect("a write");
                    }
                }
            });
        }
    });
    mib as f64 / began.elapsed().as_secs_f64()
}

fn small(session: &Session, time: Duration) -> Measured {
    let (object, bytes, began) =
        (object(session.cont.as_ref(), session.class(), OBJECTS + 1), [7; SMALL_BYTES], Instant::now());
    let mut took = Vec::new();
    while began.elapsed() < time {
        let (key, before) = (took.len() as u64 % 1000, Instant::now());
        let value = UpdateValue::Single(&bytes);
        object.update(NONE, 0, &key.to_le_bytes(), &[(b"small", value)]).expect("an update");
        took.push(before.elapsed());
    }
    took.sort_unstable();
    let at = |part: f64| took[((took.len() - 1) as f64 * part) as usize].as_secs_f64() * 1e6;
    Measured { p50_us: at(0.5), p99_us: at(0.99), ..Measured::default() }
}
