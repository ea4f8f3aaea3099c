//! Keys with values of 100 B beside Redis, on the same machine: one request under way, and 32. Ours go through one event
//! queue, those to Redis through one connection; in both a request follows as soon as an answer has come.
//!
//! A put of ours survives the death of every process (class `ram`), as a SET does with Redis' log, which is synced every second. Without
//! that log, Redis loses all; the figure is there to compare with.

use crate::Setting;
use crate::interleave::take;
use crate::queue::Queue;
use crate::redis::{Redis, Request};
use crate::report::{Goal, Row};
use daos_api::{ContRef, Container, PoolRef, check, generate_oid};
use daos_common::{Der, ObjectId, Result, oclass};
use daos_sys as sys;
use std::ffi::CString;
use std::ptr;
use std::time::Instant;

const VALUE_BYTES: usize = 100;
const DEPTHS: [usize; 2] = [1, 32];
/// Requests of a round for each one under way.
const OPERATIONS: [usize; 2] = [4000, 16_000];

/// The figures of this module.
pub fn measure(setting: &Setting, _: PoolRef, cont: &Container) -> Result<Vec<Row>> {
    let mut logged = Redis::start(true)?;
    let mut forgetful = Redis::start(false)?;
    let mut rows = Vec::new();
    for (depth, count) in DEPTHS.into_iter().zip(OPERATIONS) {
        let mut ours = KeyValues::open(cont.as_ref(), depth)?;
        let [put, get, logged_set, logged_get, set, forgetful_get] = take(setting.rounds(), |round| {
            let keys: Vec<CString> = (0..count).flat_map(|key| CString::new(format!("key-{round}-{key}"))).collect();
            let value = [b'v'; VALUE_BYTES];
            Ok([
                ours.run(&keys, Request::Set)?,
                ours.run(&keys, Request::Get)?,
                logged.run(&keys, &value, depth, Request::Set)?,
                logged.run(&keys, &value, depth, Request::Get)?,
                forgetful.run(&keys, &value, depth, Request::Set)?,
                forgetful.run(&keys, &value, depth, Request::Get)?,
            ])
        })?;
        let log = "Redis, appendfsync everysec";
        let goal = Goal::RatioAtLeast(1.0);
        let name = |what| format!("KV {what} of {VALUE_BYTES} B, depth {depth}");
        rows.push(Row::beside(name("put"), &put, "op/s", log, &logged_set).reaching(goal));
        rows.push(Row::beside(name("put"), &put, "op/s", "Redis without a log", &set));
        rows.push(Row::beside(name("get"), &get, "op/s", log, &logged_get).reaching(goal));
        rows.push(Row::beside(name("get"), &get, "op/s", "Redis without a log", &forgetful_get));
    }
    Ok(rows)
}

/// A key-value object, and room for requests under way.
struct KeyValues {
    handle: sys::daos_handle_t,
    queue: Queue,
    values: Vec<[u8; VALUE_BYTES]>,
    sizes: Vec<u64>,
}

impl KeyValues {
    fn open(cont: ContRef, depth: usize) -> Result<KeyValues> {
        let kind = sys::DAOS_OT_KV_HASHED as u8;
        let oid = generate_oid(cont, ObjectId { lo: 3000 + depth as u64, hi: 0 }, kind, oclass::S1, 0)?;
        let mut handle = sys::DAOS_HDL_INVAL;
        let oid = sys::daos_obj_id_t { lo: oid.lo, hi: oid.hi };
        // SAFETY: `handle` is live.
        let rc = unsafe { sys::daos_kv_open(cont.raw(), oid, sys::DAOS_OO_RW, &mut handle, ptr::null_mut()) };
        check(rc, "daos_kv_open")?;
        let (values, sizes) = (vec![[b'v'; VALUE_BYTES]; depth], vec![0; depth]);
        Ok(KeyValues { handle, queue: Queue::new(depth)?, values, sizes })
    }

    /// Requests per second.
    fn run(&mut self, keys: &[CString], request: Request) -> Result<f64> {
        let (handle, none) = (self.handle, sys::DAOS_TX_NONE);
        let started = Instant::now();
        self.queue.run(keys.len(), |number, slot, event| {
            let (key, value) = (keys[number].as_ptr(), self.values[slot].as_mut_ptr().cast());
            let size = &mut self.sizes[slot];
            *size = VALUE_BYTES as u64;
            // SAFETY: key, value and size stay in their place until the event completes, and the slot is nobody else's.
            unsafe {
                match request {
                    Request::Set => sys::daos_kv_put(handle, none, 0, key, *size, value, event),
                    Request::Get => sys::daos_kv_get(handle, none, 0, key, size, value, event),
                }
            }
        })?;
        let rate = keys.len() as f64 / started.elapsed().as_secs_f64();
        match self.sizes.iter().all(|size| *size == VALUE_BYTES as u64) {
            true => Ok(rate),
            false => Err(Der::MISC.err("a value has another size than it was put with")),
        }
    }
}

impl Drop for KeyValues {
    fn drop(&mut self) {
        // SAFETY: the handle is ours, and nothing is under way.
        unsafe { sys::daos_kv_close(self.handle, ptr::null_mut()) };
    }
}
