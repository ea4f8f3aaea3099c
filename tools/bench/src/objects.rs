//! Objects and arrays: latency with one operation under way, rate with 32, bandwidth of parts of 1 MiB with 8.

use crate::Setting;
use crate::interleave::{Series, median, take};
use crate::limits::Bare;
use crate::queue::Queue;
use crate::report::{Goal, Row};
use daos_api::{
    Array, ContRef, Container, FetchValue, Object, ObjectMode, PoolRef, PropList, UpdateValue, generate_oid,
};
use daos_common::flags::OPEN_RW;
use daos_common::{ObjectId, Result, oclass};
use daos_fabric::bench::RmaDirection;
use daos_sys as sys;
use std::ptr;
use std::time::Instant;

const VALUE_BYTES: usize = 4096;
const PART_BYTES: usize = 1 << 20;
const RATE_DEPTH: usize = 32;
const BANDWIDTH_DEPTH: usize = 8;
/// Operations of a round with one under way, and with many.
const CALLS: usize = 4000;
const OPERATIONS: usize = 16_000;
const PARTS: usize = 256;
/// Parts of 1 MiB that are written before anything is measured: more than twelve rounds take.
const TOUCHED: usize = 4608;
const MIB: f64 = (1 << 20) as f64;

/// The figures of this module.
pub fn measure(setting: &Setting, _: PoolRef, cont: &Container) -> Result<Vec<Row>> {
    let (bare, cont) = (Bare::new(setting), cont.as_ref());
    let mut rows = Vec::new();

    let object = open(cont, 1000)?;
    let [ping, update, fetch] = take(setting.rounds(), |round| {
        let [update, fetch] = latency(&object, round)?;
        Ok([bare.ping_pong(VALUE_BYTES)?, update, fetch])
    })?;
    object.punch(sys::DAOS_TX_NONE, 0)?;
    let row = |name, series, goal| Row::beside(name, series, "µs", "bare ping-pong", &ping).reaching(goal);
    rows.push(row("4 KiB update, depth 1, p50", &update, Goal::RatioAtMost(1.35)));
    rows.push(row("4 KiB fetch, depth 1, p50", &fetch, Goal::RatioAtMost(1.3)));

    let mut rates = Values::new(cont, 1001)?;
    let [messages, update, fetch] = take(setting.rounds(), |round| {
        Ok([bare.message_rate(VALUE_BYTES, RATE_DEPTH)?, rates.update(round)?, rates.fetch(round)?])
    })?;
    rates.object.punch(sys::DAOS_TX_NONE, 0)?;
    let row = |name, series: &Series| {
        Row::beside(name, series, "op/s", "bare messages", &messages).reaching(Goal::RatioAtLeast(0.6))
    };
    rows.push(row("4 KiB update, depth 32", &update));
    rows.push(row("4 KiB fetch, depth 32", &fetch));

    let mut parts = Parts::new(cont, 1002, PART_BYTES, BANDWIDTH_DEPTH)?;
    // Kept through all rounds: a virtual machine gives freed memory back to its host while the next figure is taken.
    let mut memory = vec![2; PARTS * PART_BYTES];
    let mut rma = |direction| bare.rma(direction, PART_BYTES, BANDWIDTH_DEPTH, &mut memory);
    // The engine reads what is written, and writes what is read.
    let [rma_read, write, summed, rma_write, read] = take(setting.rounds(), |_| {
        let write = [rma(RmaDirection::Read)?, parts.write(PARTS)?, rma(RmaDirection::SummedRead)?];
        let read = [rma(RmaDirection::Write)?, parts.read(PARTS)?];
        parts.empty()?;
        Ok([write[0], write[1], write[2], read[0], read[1]])
    })?;
    let goal = Goal::RatioAtLeast(0.85);
    rows.push(Row::beside("1 MiB array write, depth 8", &write, "MiB/s", "bare RMA read", &rma_read).reaching(goal));
    rows.push(Row::beside("bare RMA read of what its source sums", &summed, "MiB/s", "bare RMA read", &rma_read));
    rows.push(Row::beside("1 MiB array read, depth 8", &read, "MiB/s", "bare RMA write", &rma_write).reaching(goal));
    Ok(rows)
}

/// Writes once to the space that is measured later: the first write to a page of tmpfs or of a sparse file costs more.
pub fn touch(pool: PoolRef) -> Result<()> {
    let name = Container::create(pool, &mut PropList::new())?.to_string();
    let cont = Container::open(pool, &name, OPEN_RW as u32)?;
    Parts::new(cont.as_ref(), 1, PART_BYTES, BANDWIDTH_DEPTH)?.write(TOUCHED)?;
    drop(cont);
    Container::destroy(pool, &name, true)
}

/// Median times in µs of updating and fetching 4 KiB.
pub fn latency(object: &Object, round: usize) -> Result<[f64; 2]> {
    let (value, mut back) = ([7u8; VALUE_BYTES], [0u8; VALUE_BYTES]);
    let dkeys: Vec<String> = (0..CALLS).map(|number| format!("latency-{round}-{number}")).collect();
    let times = |call: &mut dyn FnMut(&[u8]) -> Result<()>| -> Result<f64> {
        let mut times = Vec::with_capacity(CALLS);
        for dkey in &dkeys {
            let started = Instant::now();
            call(dkey.as_bytes())?;
            times.push(started.elapsed().as_secs_f64() * 1e6);
        }
        Ok(median(times))
    };
    let update = times(&mut |dkey| object.update(sys::DAOS_TX_NONE, 0, dkey, &[(b"a", UpdateValue::Single(&value))]))?;
    let fetch = times(&mut |dkey| {
        let mut akeys: [(&[u8], _); 1] = [(b"a", FetchValue::Single { room: &mut back, size: 0 })];
        object.fetch(sys::DAOS_TX_NONE, 0, dkey, &mut akeys)
    })?;
    Ok([update, fetch])
}

/// Buffers of one operation in flight. The list that has the slot never grows: they stay where they are until it completes.
struct Slot {
    dkey_text: String,
    dkey: sys::d_iov_t,
    iov: sys::d_iov_t,
    sgl: sys::d_sg_list_t,
    iod: sys::daos_iod_t,
    range: sys::daos_range_t,
    array_iod: sys::daos_array_iod_t,
    data: Vec<u8>,
}

impl Slot {
    fn new(bytes: usize) -> Slot {
        Slot {
            dkey_text: String::new(),
            dkey: sys::d_iov_t::default(),
            iov: sys::d_iov_t::default(),
            sgl: sys::d_sg_list_t::default(),
            iod: sys::daos_iod_t::default(),
            range: sys::daos_range_t::default(),
            array_iod: sys::daos_array_iod_t::default(),
            data: vec![7; bytes],
        }
    }

    /// Has the descriptions point at each other, where the slot is now.
    fn join(&mut self) {
        self.iov = iov(&mut self.data);
        self.sgl = sys::d_sg_list_t { sg_nr: 1, sg_nr_out: 0, sg_iovs: &mut self.iov };
        self.array_iod.arr_nr = 1;
        self.array_iod.arr_rgs = &mut self.range;
    }

    fn describe_value(&mut self, dkey: String) {
        static AKEY: &[u8] = b"a";
        self.dkey_text = dkey;
        // SAFETY: only a pointer is made; the library reads keys.
        self.dkey = iov(unsafe { self.dkey_text.as_bytes_mut() });
        self.iod.iod_name = sys::d_iov_t { iov_buf: AKEY.as_ptr() as *mut _, iov_buf_len: 1, iov_len: 1 };
        self.iod.iod_type = sys::DAOS_IOD_SINGLE;
        self.iod.iod_nr = 1;
        self.iod.iod_size = self.data.len() as u64;
        self.join();
    }

    fn describe_part(&mut self, number: usize) {
        self.range = sys::daos_range_t { rg_idx: (number * self.data.len()) as u64, rg_len: self.data.len() as u64 };
        self.join();
    }
}

fn iov(bytes: &mut [u8]) -> sys::d_iov_t {
    sys::d_iov_t { iov_buf: bytes.as_mut_ptr().cast(), iov_buf_len: bytes.len(), iov_len: bytes.len() }
}

/// Single values of 4 KiB, 32 under way on one event queue.
struct Values {
    object: Object,
    queue: Queue,
    slots: Vec<Slot>,
}

impl Values {
    fn new(cont: ContRef, number: u64) -> Result<Values> {
        let slots = (0..RATE_DEPTH).map(|_| Slot::new(VALUE_BYTES)).collect();
        Ok(Values { object: open(cont, number)?, queue: Queue::new(RATE_DEPTH)?, slots })
    }

    /// Updates per second.
    fn update(&mut self, round: usize) -> Result<f64> {
        let (handle, none) = (self.object.raw(), sys::DAOS_TX_NONE);
        self.run(round, |slot, event| {
            // SAFETY: the slot's buffers stay in their place until the event completes.
            unsafe { sys::daos_obj_update(handle, none, 0, &mut slot.dkey, 1, &mut slot.iod, &mut slot.sgl, event) }
        })
    }

    /// Fetches per second, of what the round's updates left.
    fn fetch(&mut self, round: usize) -> Result<f64> {
        let (handle, none, no_map) = (self.object.raw(), sys::DAOS_TX_NONE, ptr::null_mut());
        self.run(round, |slot, event| {
            // SAFETY: as above.
            unsafe {
                sys::daos_obj_fetch(handle, none, 0, &mut slot.dkey, 1, &mut slot.iod, &mut slot.sgl, no_map, event)
            }
        })
    }

    fn run(&mut self, round: usize, launch: impl Fn(&mut Slot, *mut sys::daos_event_t) -> i32) -> Result<f64> {
        let started = Instant::now();
        self.queue.run(OPERATIONS, |number, slot, event| {
            let slot = &mut self.slots[slot];
            slot.describe_value(format!("rate-{round}-{number}"));
            launch(slot, event)
        })?;
        Ok(OPERATIONS as f64 / started.elapsed().as_secs_f64())
    }
}

/// An array that is written and read in parts, some under way.
pub struct Parts {
    array: Array,
    queue: Queue,
    slots: Vec<Slot>,
    part_bytes: usize,
}

impl Parts {
    /// Parts of `part_bytes`, `depth` under way.
    pub fn new(cont: ContRef, number: u64, part_bytes: usize, depth: usize) -> Result<Parts> {
        Parts::of_class(cont, number, oclass::S1, part_bytes, depth)
    }

    /// As [`Parts::new`], in an array of another class than S1.
    pub fn of_class(cont: ContRef, number: u64, class: u32, part_bytes: usize, depth: usize) -> Result<Parts> {
        let kind = sys::DAOS_OT_ARRAY_BYTE as u8;
        let oid = generate_oid(cont, ObjectId { lo: number, hi: 0 }, kind, class, 0)?;
        let array = Array::open_with_attr(cont, oid, sys::DAOS_TX_NONE, ObjectMode::ReadWrite, 1, PART_BYTES as u64)?;
        let slots = (0..depth).map(|_| Slot::new(part_bytes)).collect();
        Ok(Parts { array, queue: Queue::new(depth)?, slots, part_bytes })
    }

    /// Writes so many parts one behind the other; MiB per second.
    pub fn write(&mut self, count: usize) -> Result<f64> {
        let (handle, none) = (self.array.raw(), sys::DAOS_TX_NONE);
        self.run(count, |slot, event| {
            // SAFETY: as in `Values::update`.
            unsafe { sys::daos_array_write(handle, none, &mut slot.array_iod, &mut slot.sgl, event) }
        })
    }

    /// Begins to write one part, and doesn't poll until [`Parts::finish`].
    pub fn start_write(&mut self) -> Result<()> {
        let (handle, none, slot) = (self.array.raw(), sys::DAOS_TX_NONE, &mut self.slots[0]);
        slot.describe_part(0);
        // SAFETY: as in `Values::update`.
        self.queue
            .start(|event| unsafe { sys::daos_array_write(handle, none, &mut slot.array_iod, &mut slot.sgl, event) })
    }

    /// Waits for that write.
    pub fn finish(&mut self) -> Result<()> {
        self.queue.finish()
    }

    /// Reads so many pieces of `piece_bytes` that are spread evenly over the first part, in one call.
    pub fn read_strided(&mut self, pieces: usize, piece_bytes: usize) -> Result<()> {
        let (stride, slot) = ((self.part_bytes / pieces) as u64, &mut self.slots[0]);
        let range = |piece: u64| sys::daos_range_t { rg_idx: piece * stride, rg_len: piece_bytes as u64 };
        let mut ranges: Vec<_> = (0..pieces as u64).map(range).collect();
        slot.describe_part(0);
        slot.iov.iov_len = pieces * piece_bytes;
        let mut iod =
            sys::daos_array_iod_t { arr_nr: pieces as u64, arr_rgs: ranges.as_mut_ptr(), ..Default::default() };
        // SAFETY: without an event the call waits, and all that it is given outlives it.
        let rc = unsafe {
            sys::daos_array_read(self.array.raw(), sys::DAOS_TX_NONE, &mut iod, &mut slot.sgl, std::ptr::null_mut())
        };
        daos_api::check(rc, "a strided read")
    }

    /// Reads them; MiB per second.
    pub fn read(&mut self, count: usize) -> Result<f64> {
        let (handle, none) = (self.array.raw(), sys::DAOS_TX_NONE);
        self.run(count, |slot, event| {
            // SAFETY: as in `Values::update`.
            unsafe { sys::daos_array_read(handle, none, &mut slot.array_iod, &mut slot.sgl, event) }
        })
    }

    /// Empties the array: versions of earlier rounds would fill the pool.
    pub fn empty(&self) -> Result<()> {
        self.array.set_size(sys::DAOS_TX_NONE, 0)
    }

    fn run(&mut self, count: usize, launch: impl Fn(&mut Slot, *mut sys::daos_event_t) -> i32) -> Result<f64> {
        let started = Instant::now();
        self.queue.run(count, |number, slot, event| {
            let slot = &mut self.slots[slot];
            slot.describe_part(number);
            launch(slot, event)
        })?;
        Ok((count * self.part_bytes) as f64 / MIB / started.elapsed().as_secs_f64())
    }
}

/// An object of class S1: on one target.
pub fn open(cont: ContRef, number: u64) -> Result<Object> {
    let kind = sys::DAOS_OT_MULTI_HASHED as u8;
    let oid = generate_oid(cont, ObjectId { lo: number, hi: 0 }, kind, oclass::S1, 0)?;
    Object::open(cont, oid, ObjectMode::ReadWrite)
}
