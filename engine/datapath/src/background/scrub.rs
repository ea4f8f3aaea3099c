//! The scrubber: verifies everything that is stored with checksums, again and again, on the target's own thread, and has damage repaired.
//! `docs/scrubbing.md` has the pool's properties and the limits.
//!
//! No position is stored. A pass begins at a random object of a random container and wraps around, so restarts starve no object.
//!
//! Cost between passes, and when it is off: a question to the pool service every [`ASK_EVERY`].

use crate::io::read::{Run, Source, is_bad_copy};
use crate::repair::{poison, worker};
use crate::runtime::log_scope::LogScope;
use crate::runtime::variables;
use crate::shard::pool_shard::PoolShard;
use crate::shard::repairs::Verdict;
use crate::telemetry::scrub::Scrubs;
use crate::xstream::lifetime::while_open;
use crate::xstream::state::Target;
use daos_common::{Der, Result, UnitOid, hash};
use daos_fabric::Runtime;
use daos_vos::{Scrub, Scrubbed, Summed};
use daos_wire::pool::{ScrubMode, ScrubReply};
use std::rc::{Rc, Weak};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Between questions for the pool's properties.
const ASK_EVERY: Duration = Duration::from_secs(10);
/// When there was no answer.
const ASK_AGAIN: Duration = Duration::from_secs(1);
/// A lazy scrubber leaves the first minutes of a pool shard to recovery and rebuild.
const LAZY_DELAY: Duration = Duration::from_secs(300);
/// Shorter rests are saved up, which bounds the thread's wake-ups; and a stalled device earns no longer one.
const REST_MIN: Duration = Duration::from_millis(20);
const REST_MAX: Duration = Duration::from_secs(10);
/// Entries that are passed before others get their turn.
const ENTRIES: usize = 64;

/// The rest that is owed for a step, by the limits on the share of time and on the rate.
fn rest_after(mode: ScrubMode, is_busy: bool, worked: Duration, bytes: u64) -> Duration {
    let (percent, bytes_per_s) = match mode {
        ScrubMode::Timed => (25, 256 << 20),
        _ => (if is_busy { 2 } else { 5 }, 32 << 20),
    };
    let by_rate = Duration::from_secs_f64(bytes as f64 / f64::from(bytes_per_s));
    ((worked * 100 / percent).max(by_rate) - worked).min(REST_MAX)
}

/// The scrubber of one pool shard. Its methods return `None` when the pass is to end: the pool shard is closed, or the schedule has changed.
struct Scrubber {
    target: Weak<Target>,
    shard: Weak<PoolShard>,
    runtime: Runtime,
    pool: Uuid,
    /// Made when there is something to count.
    metrics: Option<Scrubs>,
    settings: ScrubReply,
    asked: Option<Instant>,
    /// Values and extents in the last pass.
    before: u64,
}

/// A pass under way.
struct Pass {
    started: Instant,
    values: u64,
    /// Values and extents that this target has damaged beyond repair.
    lost: u64,
    /// Rest that is owed.
    owed: Duration,
    /// The target's count of requests at the last rest, and whether some had come since the one before.
    served: u64,
    is_busy: bool,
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
        metrics: None,
        settings: ScrubReply::default(),
        asked: None,
        before: 0,
    };
    target.runtime.spawn(LogScope::task("scrub", shard.pool).over(scrubber.run())).detach();
}

impl Scrubber {
    async fn run(mut self) {
        // The service of a new pool has yet to begin: every target of a large one would ask for nothing.
        while self.asked.is_none() && self.open().is_some() {
            self.runtime.sleep(ASK_AGAIN).await;
            self.learn().await;
        }
        if self.settings.mode == ScrubMode::Lazy {
            self.rest(LAZY_DELAY.min(self.period())).await;
        }
        while self.open().is_some() {
            if self.settings.mode == ScrubMode::Off {
                self.rest(ASK_EVERY).await;
            } else if Box::pin(self.pass()).await.is_none() {
                self.before = 0;
            }
        }
    }

    fn open(&self) -> Option<(Rc<Target>, Rc<PoolShard>)> {
        self.target.upgrade().zip(self.shard.upgrade().filter(|shard| shard.store().is_ok()))
    }

    fn period(&self) -> Duration {
        Duration::from_secs(self.settings.frequency_s.clamp(1, u32::MAX.into()))
    }

    /// Asks for the pool's properties if that is due.
    async fn learn(&mut self) -> Option<()> {
        let target = self.open()?.0;
        let schedule = (self.settings.mode, self.settings.frequency_s);
        if self.asked.is_none_or(|asked| self.runtime.now() >= asked + ASK_EVERY) {
            match async { target.service.get()?.scrub_settings(self.pool).await }.await {
                Ok(settings) => (self.settings, self.asked) = (settings, Some(self.runtime.now())),
                Err(error) => {
                    tracing::debug!("scrubber of pool {}: {error}", self.pool);
                    self.asked = self.asked.map(|_| self.runtime.now());
                }
            }
        }
        (schedule == (self.settings.mode, self.settings.frequency_s)).then_some(())
    }

    async fn rest(&mut self, mut time: Duration) -> Option<()> {
        loop {
            self.runtime.sleep(time.min(ASK_EVERY)).await;
            self.learn().await?;
            time = time.saturating_sub(ASK_EVERY);
            if time.is_zero() {
                return Some(());
            }
        }
    }

    /// Verifies everything once, and waits until the next pass is due.
    async fn pass(&mut self) -> Option<()> {
        let (target, shard) = self.open()?;
        self.metrics.get_or_insert_with(|| Scrubs::new(&target.pool_metrics, self.pool, target.index)).begin();
        let listed = shard.store().and_then(|store| store.vos.containers());
        let mut conts =
            listed.inspect_err(|error| tracing::error!("scrubbing pool {}: {error}", self.pool)).unwrap_or_default();
        let (seed, started) = (target.clock.now(), self.runtime.now());
        drop((target, shard));
        conts.retain(|cont| !self.settings.skipped.contains(cont));
        conts.sort_by_key(|cont| hash::mix(seed, cont.as_u64_pair().1));
        let mut pass = Pass { started, values: 0, lost: 0, owed: Duration::ZERO, served: 0, is_busy: false };
        for cont in conts {
            let Some(oid) = self.random_object(&mut pass, cont, seed).await? else { continue };
            for mut place in Scrub::split_at(oid) {
                while self.step(&mut pass, cont, &mut place).await? {}
            }
        }
        let took = self.runtime.now().duration_since(started);
        self.metrics.iter().for_each(|metrics| metrics.complete(took));
        self.before = pass.values;
        self.rest(self.period().saturating_sub(took)).await
    }

    /// One of a container's objects, if it has any.
    async fn random_object(&mut self, pass: &mut Pass, cont: Uuid, seed: u64) -> Option<Option<UnitOid>> {
        let (mut chosen, mut after) = (None, None);
        loop {
            let began = self.runtime.now();
            let opened = self.open()?.1.existing(cont);
            let objects =
                opened.and_then(|opened| opened.map_or(Ok(Vec::new()), |opened| opened.vos.objects(after, ENTRIES)));
            let objects =
                objects.inspect_err(|error| tracing::error!("scrubbing container {cont}: {error}")).unwrap_or_default();
            let Some((last, _)) = objects.last() else { return Some(chosen) };
            after = Some(*last);
            chosen = objects
                .iter()
                .map(|(oid, _)| *oid)
                .chain(chosen)
                .min_by_key(|it| hash::mix(seed ^ it.oid.hi, it.oid.lo));
            self.throttle(pass, self.runtime.now().duration_since(began), 0).await?;
        }
    }

    /// Verifies the next value or extent; whether there may be more.
    async fn step(&mut self, pass: &mut Pass, cont: Uuid, place: &mut Scrub) -> Option<bool> {
        let ((target, shard), mut began, mut bytes) = (self.open()?, self.runtime.now(), 0);
        let lost_before = pass.lost;
        let next = shard
            .existing(cont)
            .and_then(|it| it.map_or(Ok(Scrubbed::Done), |opened| opened.vos.next_stored(place, ENTRIES)));
        match next {
            Ok(Scrubbed::More) => {}
            Ok(Scrubbed::Done) => return Some(false),
            Ok(Scrubbed::Value(stored)) => {
                let source = Source {
                    target: &target,
                    shard: &shard,
                    cont,
                    oid: stored.oid,
                    dkey: &stored.dkey,
                    akey: &stored.akey,
                };
                (pass.values, bytes) = (pass.values + 1, stored.fetch.iods[0].places[0].len());
                match while_open(&target, &shard, self.verify(&source, &stored)).await {
                    Ok(()) => {}
                    Err(error) if is_bad_copy(&error) => {
                        self.metrics.iter().for_each(|metrics| metrics.damaged.add(1));
                        pass.lost += u64::from(is_lost_here(&source, &stored).await);
                        began = self.runtime.now();
                    }
                    Err(error) => tracing::error!("scrubbing container {cont}, object {}: {error}", stored.oid.oid),
                }
            }
            Err(error) if error.code() == Der::CONT_NONEXIST => return Some(false),
            Err(error) => {
                tracing::error!("scrubbing pool {}, container {cont}: {error}", self.pool);
                if !place.skip_object() {
                    return Some(false);
                }
            }
        }
        let worked = self.runtime.now().duration_since(began);
        drop(shard);
        if pass.lost > lost_before && pass.lost == self.settings.threshold {
            tracing::error!(
                "target {}: pool {}: {} values are damaged beyond repair",
                target.index,
                self.pool,
                pass.lost
            );
            if let Err(error) = async { target.service.get()?.report_damaged(self.pool, target.index).await }.await {
                tracing::warn!("target {}: pool {}: it isn't drained: {error}", target.index, self.pool);
            }
        }
        drop(target);
        self.throttle(pass, worked, bytes).await.map(|()| true)
    }

    /// Damage is logged and queued for repair by the reader.
    async fn verify(&self, source: &Source<'_>, stored: &Summed) -> Result<()> {
        let count = |run: Run<'_>| {
            if let (Run::Bytes(bytes), Some(metrics)) = (run, &self.metrics) {
                metrics.checksums.add(1);
                metrics.bytes.add(bytes.len() as u64);
            }
        };
        source.each_run(&stored.fetch, 0, count).await
    }

    /// Gives others their turn after a step, and rests if that is due.
    async fn throttle(&mut self, pass: &mut Pass, worked: Duration, bytes: u64) -> Option<()> {
        pass.owed += rest_after(self.settings.mode, pass.is_busy, worked, bytes);
        if self.settings.mode == ScrubMode::Timed && self.before > 0 {
            let due = pass.started + self.period().mul_f64((pass.values as f64 / self.before as f64).min(1.0));
            pass.owed = pass.owed.max(due.duration_since(self.runtime.now()));
        }
        if pass.owed < REST_MIN {
            return self.rest(Duration::ZERO).await;
        }
        let served = self.target.upgrade()?.load.served.get();
        pass.is_busy = std::mem::replace(&mut pass.served, served) != served;
        self.rest(std::mem::take(&mut pass.owed)).await
    }
}

/// Waits for the repair of a damaged version, which keeps the queue short; whether it has failed, and this target did the damage.
async fn is_lost_here(source: &Source<'_>, stored: &Summed) -> bool {
    let (suspect, checks) = (source.suspect(), &stored.fetch.iods[0].checks);
    if source.shard.repairs.verdict(&suspect) == Verdict::Unrepairable {
        source.shard.repairs.retry(|queued| *queued == suspect, source.target.runtime.now());
    }
    let is_poisoned = |index: usize| {
        checks.kind.is_some_and(|kind| poison::is_marked(kind, checks.chunks[index].stored.len(), checks.sum(index)))
    };
    worker::await_verdict(source.target, source.shard, &suspect).await == Verdict::Unrepairable
        && !(0..checks.chunks.len()).any(is_poisoned)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: rests keep the scrubber within its share of time and its rate, and a busy target still gets a share.
    #[test]
    fn rests_keep_the_limits() {
        let rest_ms = |mode, is_busy, bytes| rest_after(mode, is_busy, Duration::from_millis(1), bytes).as_millis();
        assert_eq!(
            [rest_ms(ScrubMode::Lazy, false, 0), rest_ms(ScrubMode::Lazy, true, 0), rest_ms(ScrubMode::Timed, true, 0)],
            [19, 49, 3]
        );
        assert_eq!([rest_ms(ScrubMode::Lazy, false, 32 << 20), rest_ms(ScrubMode::Timed, false, 256 << 20)], [999; 2]);
    }
}
