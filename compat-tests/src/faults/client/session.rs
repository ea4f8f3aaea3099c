//! What all workloads share: an open container, and the timing of operations.

use super::protocol::{Kind, Message, now_ns, tell, wrong};
use crate::class::Class;
use daos_api::{Container, Object, ObjectMode, Pool, generate_oid};
use daos_common::{ObjectId, flags};
use rand::rngs::StdRng;
use std::cell::Cell;

/// Label of the pool.
pub const POOL: &str = "tank";
/// An operation that takes longer is told, and counts as one that wasn't served.
const SLOW_NS: u64 = 1_000_000_000;
/// High half of the object ids of workloads: not one of those that libdfs gives out.
pub(super) const OID_HIGH: u64 = 9;

/// A workload.
pub trait Workload {
    /// Does one operation or transaction. Errors are no news here: [`Session::timed`] has told them.
    fn step(&mut self, random: &mut StdRng);

    /// Reads everything back, as often as it takes, and compares; how many places.
    fn check(&mut self) -> u64;
}

/// An open container, and the line to the harness.
pub struct Session {
    pub(super) pool: Pool,
    pub(super) cont: Container,
    pub(super) class: Class,
    pub(super) operations: Cell<u64>,
}

impl Session {
    pub(super) fn open(class: &Class) -> Session {
        let pool = Pool::connect(POOL, None, true).expect("the pool");
        let cont = Container::open(pool.as_ref(), &class.to_string(), flags::OPEN_RW as u32);
        let cont = cont.expect("the container");
        Session { pool, cont, class: class.clone(), operations: Cell::new(0) }
    }

    /// Class of all objects: in as many groups as fit.
    pub(super) fn class(&self) -> u32 {
        self.class.widest().id()
    }

    /// Opens an object that only this workload has.
    pub(super) fn object(&self, kind: Kind, number: u64) -> (ObjectId, Object) {
        let user = ObjectId { lo: (kind as u64) << 16 | number, hi: OID_HIGH };
        let oid = generate_oid(self.cont.as_ref(), user, 0, self.class(), 0).expect("an object id");
        (oid, Object::open(self.cont.as_ref(), oid, ObjectMode::ReadWrite).expect("an object"))
    }

    /// Compares the shards of an object.
    pub(super) fn verify(&self, oid: ObjectId) {
        if !self.until_done("verify", || self.cont.as_ref().verify(oid, u64::MAX)) {
            wrong(format!("object {oid}: its shards differ"));
        }
    }

    /// Does an operation, and tells if it failed or took long.
    pub(super) fn timed<T, E: std::fmt::Debug>(
        &self,
        operation: &str,
        act: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, E> {
        let began = now_ns();
        let result = act();
        let ended_ns = now_ns();
        self.operations.set(self.operations.get() + 1);
        let error = result.as_ref().err().map(|error| format!("{error:?}"));
        if error.is_some() || ended_ns - began > SLOW_NS {
            tell(&Message::Slow { operation: operation.to_owned(), ended_ns, took_ns: ended_ns - began, error });
        }
        result
    }

    /// As [`Session::timed`], again and again until it succeeds: for reading back. The harness ends a run that takes forever.
    pub(super) fn until_done<T, E: std::fmt::Debug>(
        &self,
        operation: &str,
        mut act: impl FnMut() -> Result<T, E>,
    ) -> T {
        loop {
            if let Ok(done) = self.timed(operation, &mut act) {
                return done;
            }
            std::thread::sleep(std::time::Duration::from_millis(100));
        }
    }
}
