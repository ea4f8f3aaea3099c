//! The scrubber: verifies everything that is stored with checksums, again and again, on the target's own thread.
//!
//! | pool property | what |
//! |---|---|
//! | `scrub` | `off`; `lazy`: goes on only while the target has no request; `timed`: spreads a pass over its time |
//! | `scrub_freq` | seconds from the beginning of a pass to that of the next |
//! | `scrub_thresh` | damaged values and extents in one pass after which the target is put into the state "drain"; 0: never |
//!
//! A target in that state is still read from and written to; its data does not move elsewhere yet. Its scrubber ends.
//!
//! Others get their turn after each value or extent, and inside of large ones. Cost when it is off: a question to the pool service
//! every [`ASK_EVERY`].

use crate::io::read::{Run, Source};
use crate::runtime::variables;
use crate::shard::pool_shard::PoolShard;
use crate::telemetry::scrub::Scrubs;
use crate::xstream::state::Target;
use daos_common::{Der, Result};
use daos_fabric::Runtime;
use daos_vos::{Scrub, Scrubbed, Summed};
use daos_wire::pool::{ScrubMode, ScrubReply};
use std::cell::OnceCell;
use std::rc::{Rc, Weak};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Between questions for the pool's properties.
const ASK_EVERY: Duration = Duration::from_secs(10);
/// When there was no answer.
const ASK_AGAIN: Duration = Duration::from_secs(1);
/// Between looks at whether the target is idle, or the next value is due.
const PAUSE: Duration = Duration::from_millis(50);
/// Entries without checksums that are passed before others get their turn.
const ENTRIES: usize = 64;

/// The scrubber of one pool shard.
struct Scrubber {
    target: Weak<Target>,
    /// Weak: closing the pool shard ends it.
    shard: Weak<PoolShard>,
    runtime: Runtime,
    pool: Uuid,
    /// Made when there is something to count.
    metrics: OnceCell<Scrubs>,
    settings: ScrubReply,
    asked: Option<Instant>,
    /// Values and extents in the last pass.
    before: u64,
}

/// How a pass ended.
#[derive(PartialEq, Eq)]
enum End {
    /// Everything was verified.
    Complete,
    /// It is switched off now.
    Off,
    /// The pool shard is closed, or the target marked.
    Over,
}

/// Scrubs a pool shard as long as it is open.
pub fn run_in_background(target: &Rc<Target>, shard: &Rc<PoolShard>) {
    if variables::text("DAOS_CSUM_SCRUB_DISABLED").is_some_and(|value| value != "0") {
        return;
    }
    let scrubber = Scrubber {
        target: Rc::downgrade(target),
        shard: Rc::downgrade(shard),
        runtime: target.runtime.clone(),
        pool: shard.pool,
        metrics: OnceCell::new(),
        settings: ScrubReply::default(),
        asked: None,
        before: 0,
    };
    target.runtime.spawn(scrubber.run()).detach();
}

impl Scrubber {
    async fn run(mut self) {
        // The service of a new pool has yet to begin: every target of a large one would ask for nothing.
        self.runtime.sleep(ASK_AGAIN).await;
        while self.learn().await {
            if self.settings.mode == ScrubMode::Off {
                self.runtime.sleep(if self.asked.is_some() { ASK_EVERY } else { ASK_AGAIN }).await;
                continue;
            }
            let started = Instant::now();
            let Some(target) = self.target.upgrade() else { return };
            self.metrics.get_or_init(|| Scrubs::new(&target.pool_metrics, self.pool, target.index)).begin();
            drop(target);
            match self.pass(started).await {
                Ok(End::Complete) => self.metrics.get().into_iter().for_each(|all| all.complete(started.elapsed())),
                Ok(End::Off) => continue,
                Ok(End::Over) => return,
                Err(error) => tracing::error!("scrubbing pool {}: {error}", self.pool),
            }
            while self.settings.mode != ScrubMode::Off && started.elapsed() < self.period() {
                self.runtime.sleep(ASK_EVERY.min(self.period())).await;
                if !self.learn().await {
                    return;
                }
            }
        }
    }

    fn period(&self) -> Duration {
        Duration::from_secs(self.settings.frequency_s.max(1))
    }

    /// Asks for the pool's properties if that is due; `false` when the pool shard is closed.
    async fn learn(&mut self) -> bool {
        if self.asked.is_none_or(|asked| asked.elapsed() >= ASK_EVERY) {
            let Some(target) = self.target.upgrade().filter(|_| self.shard.strong_count() > 0) else { return false };
            match async { target.service.get()?.scrub_settings(self.pool).await }.await {
                Ok(settings) => (self.settings, self.asked) = (settings, Some(Instant::now())),
                Err(error) => tracing::debug!("scrubber of pool {}: {error}", self.pool),
            }
        }
        self.shard.strong_count() > 0
    }

    /// Verifies everything once.
    async fn pass(&mut self, started: Instant) -> Result<End> {
        let Some(shard) = self.shard.upgrade() else { return Ok(End::Over) };
        let conts = shard.store()?.vos.containers()?;
        drop(shard);
        let (mut values, mut damaged) = (0, 0);
        for cont in conts.into_iter().filter(|cont| !self.settings.skipped.contains(cont)).collect::<Vec<_>>() {
            let mut place = Scrub::default();
            loop {
                self.wait_for_turn(started, values).await;
                if !self.learn().await {
                    return Ok(End::Over);
                }
                if self.settings.mode == ScrubMode::Off {
                    return Ok(End::Off);
                }
                let (Some(target), Some(shard)) = (self.target.upgrade(), self.shard.upgrade()) else {
                    return Ok(End::Over);
                };
                let Some(opened) = shard.existing(cont)? else { break };
                match opened.vos.next_stored(&mut place, ENTRIES) {
                    Ok(Scrubbed::More) => {}
                    Ok(Scrubbed::Done) => break,
                    Ok(Scrubbed::Value(stored)) => {
                        values += 1;
                        damaged += u64::from(!self.is_sound(&target, &shard, cont, &stored).await);
                    }
                    Err(error) if error.code() == Der::CONT_NONEXIST => break,
                    Err(error) => return Err(error),
                }
                if damaged > 0 && damaged == self.settings.threshold {
                    tracing::error!("target {}: pool {}: {damaged} damaged values", target.index, self.pool);
                    return target.service.get()?.report_damaged(self.pool, target.index).await.map(|()| End::Over);
                }
            }
        }
        self.before = values;
        Ok(End::Complete)
    }

    /// Verifies one value or extent; what damage is found is logged and counted by the reader.
    async fn is_sound(&self, target: &Target, shard: &PoolShard, cont: Uuid, stored: &Summed) -> bool {
        let Summed { oid, dkey, akey, fetch, .. } = stored;
        let source = Source { target, shard, cont, oid: *oid, dkey, akey };
        let metrics = self.metrics.get();
        let count = |run: Run<'_>| {
            if let (Run::Bytes(bytes), Some(metrics)) = (run, metrics) {
                metrics.checksums.add(1);
                metrics.bytes.add(bytes.len() as u64);
            }
        };
        match source.each_run(fetch, 0, count).await {
            Err(error) if error.code() == Der::CSUM => {
                metrics.into_iter().for_each(|metrics| metrics.damaged.add(1));
                false
            }
            Err(error) => {
                tracing::error!("scrubbing pool {}, container {cont}, object {}: {error}", self.pool, oid.oid);
                true
            }
            Ok(()) => true,
        }
    }

    /// Gives others their turn; waits until the target is idle, or the next of the values is due.
    async fn wait_for_turn(&self, started: Instant, values: u64) {
        let requests = || self.target.upgrade().map(|target| target.load.accepted.get());
        let before = requests();
        self.runtime.sleep(Duration::ZERO).await;
        // Most requests are over as soon as they have come.
        if self.settings.mode == ScrubMode::Lazy && requests() != before {
            self.runtime.sleep(PAUSE).await;
        }
        let until_learning = Instant::now() + ASK_EVERY;
        let is_due = || match self.settings.mode {
            ScrubMode::Lazy => self.target.upgrade().is_none_or(|target| target.load.requests.used() == 0),
            ScrubMode::Timed if self.before > 0 => {
                let shard = (values as f64 / self.before as f64).min(1.0);
                started.elapsed() >= self.period().mul_f64(shard)
            }
            ScrubMode::Timed | ScrubMode::Off => true,
        };
        while !is_due() && Instant::now() < until_learning {
            self.runtime.sleep(PAUSE).await;
        }
    }
}
