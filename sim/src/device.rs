//! Simulated block devices under the engine's real block tiers: a volatile cache, errors, stalls, bit rot, and lost or misdirected writes.

use daos_blob::{BLOCK, emulated};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Enough for three targets of the two largest pools in the life of a site.
const DEVICE_BYTES: u64 = 640 << 20;

/// The content of a device, by offset. Blocks of zeros are left out.
pub type Image = BTreeMap<u64, Arc<[u8]>>;

/// How a device treats requests.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Behaviour {
    /// As it should.
    Sound,
    /// This share of all requests fails.
    Errors(f64),
    /// Writes and flushes fail.
    ReadOnly,
    /// Nothing is answered.
    Stalled,
    /// This share of the writes is acknowledged and dropped.
    LosesWrites(f64),
    /// This share of the writes goes to another place that holds data.
    MisdirectsWrites(f64),
}

/// A device, which outlives its engine.
pub struct Device {
    flush_time: Duration,
    state: Mutex<State>,
}

struct State {
    blocks: Image,
    /// What the medium has of the blocks that are newer in the cache.
    unflushed: BTreeMap<u64, Option<Arc<[u8]>>>,
    /// Blocks that can't be read until they are written again.
    unreadable: BTreeSet<u64>,
    behaviour: Behaviour,
    random: StdRng,
}

impl State {
    fn put(&mut self, at: u64, block: Option<Arc<[u8]>>) -> Option<Arc<[u8]>> {
        match block {
            Some(block) => self.blocks.insert(at, block),
            None => self.blocks.remove(&at),
        }
    }

    fn some_block(&mut self) -> Option<u64> {
        self.blocks.keys().copied().choose(&mut self.random)
    }

    fn fails(&mut self) -> bool {
        matches!(self.behaviour, Behaviour::Errors(share) if self.random.random_bool(share))
    }
}

fn io_error() -> io::Result<()> {
    Err(io::Error::from_raw_os_error(libc::EIO))
}

impl Device {
    /// A blank one.
    pub fn new(mut random: StdRng) -> Arc<Device> {
        let flush_time = Duration::from_micros(100 << random.random_range(0..6));
        let (blocks, unflushed, unreadable) = Default::default();
        let state = State { blocks, unflushed, unreadable, behaviour: Behaviour::Sound, random };
        Arc::new(Device { flush_time, state: Mutex::new(state) })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets how it treats requests from now on.
    pub fn behave(&self, behaviour: Behaviour) {
        self.state().behaviour = behaviour;
    }

    /// How it treats requests.
    pub fn behaviour(&self) -> Behaviour {
        self.state().behaviour
    }

    /// A copy of its content.
    pub fn image(&self) -> Image {
        self.state().blocks.clone()
    }

    /// Replaces its content.
    pub fn restore(&self, image: Image) {
        let mut state = self.state();
        state.blocks = image;
        state.unflushed.clear();
    }

    /// Loses about half of the blocks in its cache.
    pub fn lose_power(&self) {
        let mut state = self.state();
        for (at, old) in std::mem::take(&mut state.unflushed) {
            if state.random.random() {
                state.put(at, old);
            }
        }
    }

    /// Flips a bit of some block that holds data.
    pub fn flip_bit(&self) {
        let mut state = self.state();
        let Some(at) = state.some_block() else { return };
        let mut block = state.blocks[&at].to_vec();
        block[state.random.random_range(0..BLOCK as usize)] ^= 1 << state.random.random_range(0..8);
        state.put(at, Some(block.into()));
    }

    /// Makes some block that holds data unreadable.
    pub fn break_sector(&self) {
        let mut state = self.state();
        let at = state.some_block();
        state.unreadable.extend(at);
    }

    /// Makes all blocks readable again.
    pub fn mend_sectors(&self) {
        self.state().unreadable.clear();
    }
}

impl emulated::Disk for Device {
    fn bytes(&self) -> u64 {
        DEVICE_BYTES
    }

    fn latency(&self, is_durable: bool) -> Duration {
        if is_durable { self.flush_time } else { Duration::from_micros(40) }
    }

    fn is_stalled(&self) -> bool {
        self.state().behaviour == Behaviour::Stalled
    }

    fn read(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        let (mut state, range) = (self.state(), offset..offset + into.len() as u64);
        if state.fails() || state.unreadable.range(range.clone()).next().is_some() {
            return io_error();
        }
        for (at, part) in range.step_by(BLOCK as usize).zip(into.chunks_mut(BLOCK as usize)) {
            part.copy_from_slice(state.blocks.get(&at).map_or(&[0; BLOCK as usize], |block| block));
        }
        Ok(())
    }

    fn write(&self, mut offset: u64, data: &[u8], is_durable: bool) -> io::Result<()> {
        let mut state = self.state();
        let (behaviour, fails) = (state.behaviour, state.fails());
        match behaviour {
            Behaviour::ReadOnly => return io_error(),
            Behaviour::LosesWrites(share) if state.random.random_bool(share) => return Ok(()),
            Behaviour::MisdirectsWrites(share) if state.random.random_bool(share) => {
                offset = state.some_block().unwrap_or(0);
            }
            _ => {}
        }
        for (at, block) in (offset..).step_by(BLOCK as usize).zip(data.chunks(BLOCK as usize)) {
            // A write that fails may have reached any of its blocks.
            if fails && state.random.random() {
                continue;
            }
            let old = state.put(at, (block != [0; BLOCK as usize]).then(|| block.into()));
            state.unreadable.remove(&at);
            if is_durable {
                state.unflushed.remove(&at);
            } else {
                state.unflushed.entry(at).or_insert(old);
            }
        }
        if fails { io_error() } else { Ok(()) }
    }

    fn flush(&self) -> io::Result<()> {
        let mut state = self.state();
        if state.fails() || state.behaviour == Behaviour::ReadOnly {
            drop(state);
            self.lose_power();
            return io_error();
        }
        state.unflushed.clear();
        Ok(())
    }
}
