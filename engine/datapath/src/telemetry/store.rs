//! Metrics of a store's WAL, checkpoints and aggregation, under upstream's names. They are published once a second.

use daos_metrics::{Counter, Gauge, Metrics};
use daos_vos::AggregationCounts;
use daos_wal::{BLOCK, Log};
use std::time::Duration;

/// Name, description, units, and how it is read.
type OfLog = (&'static str, &'static str, &'static str, fn(&Log) -> u64);
type OfAggregation = (&'static str, &'static str, fn(&AggregationCounts) -> u64);

const OF_LOG: [OfLog; 10] = [
    ("vos_wal/wal_sz", "size of the last group commit", "bytes", |log| log.stats().group.bytes),
    ("vos_wal/wal_qd", "commits in the last group", "commits", |log| log.stats().group.count),
    ("vos_wal/wal_dur", "duration of the last group commit", "us", |log| log.stats().group.took.as_micros() as u64),
    ("vos_wal/wal_waiters", "requests that wait for the WAL", "requests", Log::waiters),
    ("vos_wal/replay_size", "WAL replayed at the start", "bytes", |log| log.stats().replay.bytes),
    ("vos_wal/replay_transactions", "commits replayed", "commits", |log| log.stats().replay.count),
    ("vos_wal/replay_time", "duration of the replay", "us", |log| log.stats().replay.took.as_micros() as u64),
    ("checkpoint/duration", "duration of the last checkpoint", "us", |log| {
        log.stats().checkpoint.took.as_micros() as u64
    }),
    ("checkpoint/dirty_chunks", "pages of the last checkpoint", "4KiB", |log| log.stats().checkpoint.count),
    ("checkpoint/wal_purged", "WAL freed by the last checkpoint", "4KiB", |log| log.stats().checkpoint.bytes / BLOCK),
];

const OF_AGGREGATION: [OfAggregation; 6] = [
    ("obj_scanned", "objects aggregated", |it| it.scanned[0]),
    ("dkey_scanned", "dkeys aggregated", |it| it.scanned[1]),
    ("akey_scanned", "akeys aggregated", |it| it.scanned[2]),
    ("obj_skipped", "objects that needed no aggregation", |it| it.skipped[0]),
    ("dkey_skipped", "dkeys that needed no aggregation", |it| it.skipped[1]),
    ("uncommitted", "passes cut short by a prepared transaction", |it| it.uncommitted),
];

/// Those of one pool shard.
#[derive(Debug)]
pub struct StoreMetrics {
    of_log: [Gauge; OF_LOG.len()],
    of_aggregation: [Counter; OF_AGGREGATION.len()],
    pass: Gauge,
}

impl StoreMetrics {
    pub(super) fn new(pool: &Metrics, target: u32) -> StoreMetrics {
        StoreMetrics {
            of_log: OF_LOG.map(|(name, text, units, _)| pool.gauge(&format!("{name}/tgt_{target}"), text, units)),
            of_aggregation: OF_AGGREGATION
                .map(|(name, text, _)| pool.counter(&format!("vos_aggregation/{name}/tgt_{target}"), text, "")),
            pass: pool.gauge(
                &format!("vos_aggregation/epr_duration/tgt_{target}"),
                "duration of the last pass over a container",
                "us",
            ),
        }
    }

    pub(crate) fn publish(&self, log: Option<&Log>, counts: &AggregationCounts) {
        self.of_log.iter().zip(OF_LOG).for_each(|(gauge, (.., read))| gauge.set(log.map_or(0, read)));
        self.of_aggregation.iter().zip(OF_AGGREGATION).for_each(|(counter, (.., read))| _ = counter.swap(read(counts)));
    }

    pub(crate) fn note_pass(&self, took: Duration) {
        self.pass.set(took.as_micros() as u64);
    }
}
