//! A copy of a metrics segment, read without trust: an address that leads out of it, or in circles, ends the reading.

use crate::segment::engine_ids;
use daos_common::telemetry::{Bucket, Header, Histogram, MAGIC, Metric, Node, Stats, VERSION, key, kind};
use std::mem::offset_of;

/// Most folders above a metric.
const DEPTH_MAX: usize = 32;
/// Longest text in bytes.
const TEXT_MAX: u64 = 256;
/// Most buckets of a distribution.
const BUCKETS_MAX: u64 = 1024;

/// The words of a segment.
pub struct Snapshot {
    words: Vec<u64>,
    /// Address of the first word in the writer.
    base: u64,
}

/// A metric as it was.
#[derive(Debug, PartialEq)]
pub struct Value {
    /// Names from below the root on, divided by `/`.
    pub path: String,
    /// [`kind`].
    pub kind: i32,
    /// What it is.
    pub description: String,
    /// The number; of a duration, its nanoseconds.
    pub value: u64,
    /// Statistics, of gauges and durations that have them.
    pub stats: Option<Summary>,
    /// Greatest value and count of each bucket of the distribution.
    pub buckets: Vec<(u64, u64)>,
}

/// Statistics of values.
#[derive(Clone, Copy, Debug, PartialEq)]
#[allow(missing_docs)]
pub struct Summary {
    pub min: u64,
    pub max: u64,
    pub sum: u64,
    pub sum_of_squares: f64,
    pub samples: u64,
}

/// The words in use of the shared segment with this key, as they are now; `None` if process `pid` has made none of at most so many bytes,
/// or it can't be read.
fn read(key: i32, pid: Option<u32>, bytes_max: usize) -> Option<Vec<u64>> {
    // SAFETY: plain system calls; the segment is mapped for reading only, aligned to a page, read within its size while it is
    // mapped, and with volatile reads, for its owner writes to it.
    unsafe {
        let segment = libc::shmget(key, 0, 0);
        let mut state: libc::shmid_ds = std::mem::zeroed();
        if segment < 0
            || libc::shmctl(segment, libc::IPC_STAT, &raw mut state) != 0
            || pid.is_some_and(|pid| state.shm_cpid as u32 != pid)
            || state.shm_segsz > bytes_max
        {
            return None;
        }
        let at = libc::shmat(segment, std::ptr::null(), libc::SHM_RDONLY);
        if at as isize == -1 {
            return None;
        }
        let word = |index: usize| at.cast::<u64>().add(index).read_volatile();
        let (all, field) = (state.shm_segsz / 8, offset_of!(Header, used) / 8);
        let used =
            if field < all { usize::try_from(word(field)).map_or(all, |bytes| all.min(bytes.div_ceil(8))) } else { 0 };
        let words = (0..used).map(word).collect();
        libc::shmdt(at);
        Some(words)
    }
}

impl Snapshot {
    /// Of the segment with this key that process `pid` made, if it has at most so many bytes.
    pub fn of(key: i32, pid: u32, bytes_max: usize) -> Option<Snapshot> {
        read(key, Some(pid), bytes_max).and_then(Snapshot::new)
    }

    /// Of the segment with this key, whoever made it.
    pub fn with_key(key: i32, bytes_max: usize) -> Option<Snapshot> {
        read(key, None, bytes_max).and_then(Snapshot::new)
    }

    /// Its size.
    pub fn bytes(&self) -> usize {
        self.words.len() * 8
    }

    /// Of engine `instance` of this host, process `pid`.
    pub fn of_engine(instance: u32, pid: u32) -> Option<Snapshot> {
        engine_ids(instance).find_map(|id| Snapshot::of(key(id as i32), pid, usize::MAX))
    }

    /// Of the words of a segment; `None` if they aren't one.
    pub fn new(words: Vec<u64>) -> Option<Snapshot> {
        let word = |offset: usize| words.get(offset / 8).copied();
        let is_ours = word(offset_of!(Header, magic))? == MAGIC && word(offset_of!(Header, version))? as u32 == VERSION;
        let base = word(offset_of!(Header, base))?;
        is_ours.then_some(Snapshot { words, base })
    }

    /// The word of a field, by the address of what it belongs to.
    fn word(&self, address: u64, field: usize) -> Option<u64> {
        let offset = address.checked_sub(self.base)?.checked_add(field as u64)?;
        self.words.get(usize::try_from(offset / 8).ok()?).copied()
    }

    /// A field of 4 bytes.
    fn half(&self, address: u64, field: usize) -> Option<i32> {
        let word = self.word(address, field)?;
        let shift = (address.wrapping_sub(self.base).wrapping_add(field as u64) % 8) * 8;
        Some((word >> shift) as u32 as i32)
    }

    fn text(&self, address: u64) -> String {
        let byte = |at: u64| {
            let offset = address.checked_sub(self.base)?.checked_add(at)?;
            let word = self.words.get(usize::try_from(offset / 8).ok()?)?;
            Some((word >> (offset % 8 * 8)) as u8).filter(|byte| *byte != 0)
        };
        let bytes: Vec<u8> = (0..TEXT_MAX).map_while(byte).collect();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// What the writer is called: the name of the root.
    pub fn name(&self) -> String {
        let root = self.word(self.base, offset_of!(Header, root)).unwrap_or(0);
        self.word(root, offset_of!(Node, name)).map(|name| self.text(name)).unwrap_or_default()
    }

    /// All metrics.
    pub fn values(&self) -> Vec<Value> {
        let root = self.word(self.base, offset_of!(Header, root)).unwrap_or(0);
        let first = self.word(root, offset_of!(Node, child)).unwrap_or(0);
        let nodes_max = self.words.len() * 8 / size_of::<Node>();
        let (mut values, mut looked_at, mut waiting) = (Vec::new(), 0, vec![(first, String::new(), 0)]);
        while let Some((node, folder, depth)) = waiting.pop() {
            looked_at += 1;
            let Some(kind) = self.half(node, offset_of!(Node, kind)) else { continue };
            if looked_at > nodes_max || depth > DEPTH_MAX {
                break;
            }
            let address = |field: usize| self.word(node, field).filter(|address| *address != 0);
            let name = address(offset_of!(Node, name)).map(|name| self.text(name)).unwrap_or_default();
            let path = if folder.is_empty() { name } else { format!("{folder}/{name}") };
            if let Some(sibling) = address(offset_of!(Node, sibling)) {
                waiting.push((sibling, folder, depth));
            }
            // Below a metric stand the counters of its distribution.
            if kind & kind::DIRECTORY != 0 {
                waiting.extend(address(offset_of!(Node, child)).map(|child| (child, path, depth + 1)));
            } else if let Some(metric) = address(offset_of!(Node, metric)) {
                values.extend(self.value(metric, path, kind));
            }
        }
        values
    }

    fn value(&self, metric: u64, path: String, kind: i32) -> Option<Value> {
        let data = |at: usize| self.word(metric, offset_of!(Metric, data) + at * 8);
        let value = match kind & kind::DURATION != 0 {
            true => data(0)?.saturating_mul(1_000_000_000).saturating_add(data(1)?),
            false => data(0)?,
        };
        let part = |field: usize| self.word(metric, field).filter(|address| *address != 0);
        let stats = part(offset_of!(Metric, stats)).and_then(|stats| {
            Some(Summary {
                min: self.word(stats, offset_of!(Stats, min))?,
                max: self.word(stats, offset_of!(Stats, max))?,
                sum: self.word(stats, offset_of!(Stats, sum))?,
                sum_of_squares: f64::from_bits(self.word(stats, offset_of!(Stats, sum_of_squares))?),
                samples: self.word(stats, offset_of!(Stats, samples))?,
            })
        });
        let buckets = part(offset_of!(Metric, histogram)).map(|histogram| self.buckets(histogram)).unwrap_or_default();
        let description = part(offset_of!(Metric, description)).map(|text| self.text(text)).unwrap_or_default();
        Some(Value { path, kind, description, value, stats, buckets })
    }

    fn buckets(&self, histogram: u64) -> Vec<(u64, u64)> {
        let first = self.word(histogram, offset_of!(Histogram, buckets)).unwrap_or(0);
        let count = self.half(histogram, offset_of!(Histogram, count)).unwrap_or(0).max(0) as u64;
        let bucket = |at: u64| {
            let bucket = first.checked_add(at * size_of::<Bucket>() as u64)?;
            let counter = self.word(self.word(bucket, offset_of!(Bucket, node))?, offset_of!(Node, metric))?;
            Some((self.word(bucket, offset_of!(Bucket, max))?, self.word(counter, offset_of!(Metric, data))?))
        };
        (0..count.min(BUCKETS_MAX)).map_while(bucket).collect()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A segment with a folder `io` and in it a gauge with a distribution, laid out by hand.
    pub fn sample() -> Vec<u64> {
        const BASE: u64 = 0x7000_0000;
        let mut words = vec![0u64; 256];
        let mut put = |address: u64, field: usize, value: u64| words[((address - BASE) as usize + field) / 8] = value;
        let at = |slot: u64| BASE + slot * 128;
        let name = |text: &str| text.bytes().rev().fold(0u64, |word, byte| word << 8 | u64::from(byte));
        put(BASE, offset_of!(Header, magic), MAGIC);
        put(BASE, offset_of!(Header, version), u64::from(VERSION));
        put(BASE, offset_of!(Header, base), BASE);
        put(BASE, offset_of!(Header, root), at(1));
        put(at(1), offset_of!(Node, child), at(2));
        for (node, text, kind) in [(at(2), "io", kind::DIRECTORY), (at(3), "tgt_1", kind::STATS_GAUGE)] {
            put(node, offset_of!(Node, name), node + 96);
            put(node, 96, name(text));
            put(node, offset_of!(Node, kind), kind as u64);
        }
        put(at(2), offset_of!(Node, child), at(3));
        put(at(3), offset_of!(Node, metric), at(4));
        put(at(4), offset_of!(Metric, data), 7);
        put(at(4), offset_of!(Metric, stats), at(5));
        put(at(5), offset_of!(Stats, sum), 30);
        put(at(5), offset_of!(Stats, samples), 3);
        put(at(4), offset_of!(Metric, histogram), at(6));
        put(at(6), offset_of!(Histogram, buckets), at(7));
        put(at(6), offset_of!(Histogram, fast), 2 << 32);
        for (bucket, max, count) in [(0u64, 15u64, 1u64), (1, u64::MAX, 2)] {
            let (place, node, counter) = (at(7) + bucket * 24, at(8 + bucket), at(10 + bucket));
            put(place, offset_of!(Bucket, max), max);
            put(place, offset_of!(Bucket, node), node);
            put(node, offset_of!(Node, metric), counter);
            put(counter, offset_of!(Metric, data), count);
        }
        words
    }

    /// Aim: a value comes with its path, statistics and distribution.
    #[test]
    fn values_are_read() {
        let values = Snapshot::new(sample()).unwrap().values();
        assert_eq!(values.len(), 1, "{values:?}");
        assert_eq!((values[0].path.as_str(), values[0].value, values[0].stats.unwrap().samples), ("io/tgt_1", 7, 3));
        assert_eq!(values[0].buckets, [(15, 1), (u64::MAX, 2)]);
    }

    /// Aim: whatever word of a segment is wrong, or cut off, reading ends.
    #[test]
    fn damage_ends_the_reading() {
        assert!(Snapshot::new(vec![0; 64]).is_none() && Snapshot::new(Vec::new()).is_none());
        let good = sample();
        for at in 1..good.len() {
            for wrong in [u64::MAX, 0x7000_0100, 0x7000_0180, 1] {
                let mut words = good.clone();
                words[at] = wrong;
                let _ = Snapshot::new(words).map(|snapshot| snapshot.values());
            }
            let _ = Snapshot::new(good[..at].to_vec()).map(|snapshot| snapshot.values());
        }
    }
}
