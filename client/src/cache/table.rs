//! The leases of a container handle, each with what is cached under it.
//!
//! Contents are used only while every target has granted their lease, and are dropped when a token changes. What was read is stored only
//! if no write of this handle was under way meanwhile.

use super::contents::{Contents, EntryWrite, FileStat};
use super::exclusive::Exclusives;
use daos_common::{Epoch, ObjectId, Recx};
use daos_failpoints::planted::{self, Bug};
use daos_wire::lease::{Lease, Mode, QUIET, TERM, Token};
use daos_wire::tx::TxTarget;
use futures_channel::oneshot;
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How long a promise holds ([`Table::promise`]): a recall waits for it.
pub const PROMISE_TIME: Duration = Duration::from_millis(40);
/// A lease with less than this left is renewed before it is used, so that a promise can follow.
const MARGIN: Duration = Duration::from_millis(100);
/// By how much the clocks of two machines may drift apart in a term.
const DRIFT: Duration = Duration::from_millis(10);
/// Least time before an exclusive lease that was refused is asked for again.
const BACKOFF_MIN: Duration = Duration::from_millis(4);
/// How long nothing of an object is cached after a write that has timed out, and may still arrive.
const DOUBT_TIME: Duration = Duration::from_secs(120);
/// Memory of all contents, and of a lease without any.
const BYTES_MAX: usize = 128 << 20;
const LEASE_BYTES: usize = 1024;
/// Stores after which the memory is added up.
const STORES_PER_COUNT: usize = 1024;

/// The cache of a container handle.
#[derive(Default)]
pub(crate) struct Cache(Mutex<Table>);

impl Cache {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Names a time in which nobody else has changed an object. Never 0.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Generation(pub u64);

#[derive(Default)]
pub(crate) struct Table {
    leases: FxHashMap<ObjectId, Leased>,
    pub(crate) exclusives: Exclusives,
    /// Until when each target that is watched may recall something.
    pub(crate) watched: BTreeMap<TxTarget, Instant>,
    /// Those of them that have no watch yet.
    pub(crate) unwatched: Vec<TxTarget>,
    /// Who waits for that list or for the end.
    pub(crate) server: Option<oneshot::Sender<()>>,
    pub(crate) is_ended: bool,
    /// The source of generations and versions.
    counter: u64,
    stores: usize,
}

#[derive(Default)]
struct Leased {
    map_version: u32,
    grants: BTreeMap<TxTarget, Grant>,
    /// When the first of them expires.
    until: Option<Instant>,
    promised_until: Option<Instant>,
    /// When it may be asked for again, in each mode.
    retry_at: [Option<Instant>; 2],
    /// Since when the exclusive mode has been refused without a pause.
    refused_since: Option<Instant>,
    /// Who waits for the answers that are under way.
    asking: Option<Vec<oneshot::Sender<()>>>,
    /// It was recalled while they were.
    is_overtaken: bool,
    generation: u64,
    /// Changes with the generation, and at the start and the end of each write.
    version: u64,
    writes: u32,
    contents: Contents,
}

#[derive(Clone, Copy)]
struct Grant {
    token: Token,
    until: Instant,
    exclusive_until: Option<Instant>,
}

/// A lease that is needed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Need {
    pub(crate) oid: ObjectId,
    pub(crate) map_version: u32,
    pub(crate) targets: Vec<TxTarget>,
}

/// What to do about a [`Need`].
pub(crate) enum Step {
    /// Nothing: it is held, or can't be had now.
    None,
    /// Somebody else is asking for it.
    Wait(oneshot::Receiver<()>),
    /// Ask these, and call [`Table::answered`].
    Ask(Vec<(TxTarget, Option<Token>)>),
}

/// The right to store what is read next.
#[derive(Clone, Copy)]
pub(crate) struct Ticket {
    oid: ObjectId,
    version: u64,
}

/// A write of this handle to one leased object.
pub(crate) struct Write {
    pub(crate) oid: ObjectId,
    pub(crate) scope: WriteScope,
    pub(crate) generation: u64,
    /// The lease's version once the write had begun, if no other was under way.
    pub(crate) alone_at: Option<u64>,
}

/// What of the contents a write changes.
pub(crate) enum WriteScope {
    Entries(Vec<EntryWrite>),
    File(ObjectId),
    /// Cells of a head, with what was cached of its file before.
    Head {
        file: ObjectId,
        cells: Recx,
        before: Option<FileStat>,
    },
    All,
}

/// How a write has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Committed(Epoch),
    Refused,
    Unknown,
}

impl Table {
    /// The contents of an object, if they can be used now.
    pub(crate) fn valid(&mut self, oid: ObjectId, now: Instant) -> Option<&mut Contents> {
        self.leases.get_mut(&oid).filter(|leased| leased.lasts(now + MARGIN)).map(|leased| &mut leased.contents)
    }

    /// What `look` finds in the contents of an object. No other client changes that within [`PROMISE_TIME`].
    pub(crate) fn promise<T>(
        &mut self,
        oid: ObjectId,
        now: Instant,
        look: impl FnOnce(&Contents) -> Option<T>,
    ) -> Option<(T, Generation)> {
        let leased = self.leases.get_mut(&oid).filter(|leased| leased.lasts(now + PROMISE_TIME))?;
        let found = look(&leased.contents)?;
        leased.promised_until = leased.promised_until.max(Some(now + PROMISE_TIME));
        Some((found, Generation(leased.generation)))
    }

    /// A ticket, if a lease is held.
    pub(crate) fn ticket(&self, need: &Need, now: Instant) -> Option<Ticket> {
        let leased = self.leases.get(&need.oid).filter(|leased| leased.lasts(now + MARGIN) && leased.covers(need))?;
        Some(Ticket { oid: need.oid, version: leased.version })
    }

    /// The generation of a lease that is held.
    pub(crate) fn generation(&self, need: &Need, now: Instant) -> Option<Generation> {
        let leased = self.leases.get(&need.oid).filter(|leased| leased.lasts(now) && leased.covers(need))?;
        Some(Generation(leased.generation))
    }

    /// Until when a lease is exclusive.
    pub(crate) fn exclusive_until(&self, need: &Need) -> Option<Instant> {
        let leased = self.leases.get(&need.oid).filter(|leased| leased.covers(need))?;
        need.targets.iter().map(|to| leased.grants[to].exclusive_until).min().flatten()
    }

    /// Has `fill` store what was read since a ticket was taken, unless that may be out of date.
    pub(crate) fn store(&mut self, ticket: Ticket, now: Instant, fill: impl FnOnce(&mut Contents)) {
        if let Some(leased) =
            self.leases.get_mut(&ticket.oid).filter(|it| it.version == ticket.version && it.writes == 0)
        {
            fill(&mut leased.contents);
        }
        self.count_store(now);
    }

    /// What it takes to have a lease in a mode.
    pub(crate) fn step(&mut self, need: &Need, mode: Mode, now: Instant) -> Step {
        if self.is_ended {
            return Step::None;
        }
        self.count_store(now);
        let leased = self.leases.entry(need.oid).or_default();
        if let Some(waiting) = &mut leased.asking {
            let (sender, receiver) = oneshot::channel();
            waiting.push(sender);
            return Step::Wait(receiver);
        }
        if need.map_version < leased.map_version || leased.retry_at[mode as usize].max(leased.retry_at[0]) > Some(now) {
            return Step::None;
        }
        if need.map_version > leased.map_version {
            leased.map_version = need.map_version;
            leased.drop_grants(&mut self.counter);
        }
        let is_fresh = |grant: &Grant| match mode {
            Mode::Shared => grant.until > now + MARGIN || planted::is(Bug::LeaseOutlivesTerm),
            Mode::Exclusive => grant.exclusive_until > Some(now + TERM / 2),
        };
        let others = leased.grants.keys().filter(|_| mode == Mode::Shared);
        let asked: BTreeMap<_, _> = (need.targets.iter().chain(others))
            .filter(|to| !leased.grants.get(to).is_some_and(is_fresh))
            .map(|to| (*to, leased.grants.get(to).map(|grant| grant.token)))
            .collect();
        if asked.is_empty() {
            return Step::None;
        }
        (leased.asking, leased.is_overtaken) = (Some(Vec::new()), false);
        Step::Ask(asked.into_iter().collect())
    }

    /// Takes the answers to a [`Step::Ask`], which was begun at `asked`.
    pub(crate) fn answered(
        &mut self,
        oid: ObjectId,
        mode: Mode,
        asked: Instant,
        answers: &[(TxTarget, Option<Token>)],
        now: Instant,
    ) {
        let leased = self.leases.get_mut(&oid).expect("a lease that is being asked for is kept");
        leased.asking = None;
        let (until, mut is_changed) = (asked + TERM - DRIFT, false);
        if answers.iter().any(|(_, token)| token.is_none()) {
            leased.back_off(mode, now);
        } else if mode == Mode::Exclusive {
            leased.refused_since = None;
        }
        for (to, token) in answers {
            let Some(token) = *token else { continue };
            if self.watched.insert(*to, now + TERM).is_none() {
                self.unwatched.push(*to);
                self.server = None;
            }
            if !leased.is_overtaken {
                let before = leased.grants.get(to).filter(|grant| grant.token == token);
                is_changed |= before.is_none();
                let exclusive_until =
                    if mode == Mode::Exclusive { Some(until) } else { before.and_then(|it| it.exclusive_until) };
                leased.grants.insert(*to, Grant { token, until, exclusive_until });
            }
        }
        leased.until = leased.grants.values().map(|grant| grant.until).min();
        if is_changed {
            leased.drop_contents(&mut self.counter);
        }
    }

    /// Ends a lease. Gives what is to be released, and from when on.
    pub(crate) fn recall(&mut self, oid: ObjectId, now: Instant) -> (Vec<(TxTarget, Lease)>, Instant) {
        let Some(leased) = self.leases.get_mut(&oid) else { return (Vec::new(), now) };
        let granted = leased.grants.iter().filter(|(_, grant)| grant.until > now);
        let granted = granted.map(|(to, grant)| (*to, Lease { oid, token: grant.token })).collect();
        (leased.is_overtaken, leased.retry_at[0]) = (true, leased.retry_at[0].max(Some(now + QUIET)));
        leased.drop_grants(&mut self.counter);
        (granted, leased.promised_until.unwrap_or(now).max(now))
    }

    /// All that is leased.
    pub(crate) fn objects(&self) -> Vec<ObjectId> {
        self.leases.keys().copied().collect()
    }

    /// Takes out what a write changes.
    pub(crate) fn begin_write(&mut self, write: &mut Write) {
        let leased = self.leases.entry(write.oid).or_default();
        match &mut write.scope {
            WriteScope::Entries(entries) => entries.iter_mut().for_each(|entry| leased.contents.begin_write(entry)),
            WriteScope::File(file) => drop(leased.contents.files.remove(file)),
            WriteScope::Head { file, before, .. } => *before = leased.contents.files.remove(file),
            WriteScope::All => leased.drop_contents(&mut self.counter),
        }
        self.counter += 1;
        write.alone_at = (leased.writes == 0).then_some(self.counter);
        (write.generation, leased.version, leased.writes) = (leased.generation, self.counter, leased.writes + 1);
    }

    /// Puts back what is known afterwards.
    pub(crate) fn end_write(&mut self, write: &Write, outcome: Outcome, now: Instant) {
        let leased = self.leases.get_mut(&write.oid).expect("a lease that is being written under is kept");
        assert!(leased.writes > 0, "each write ends once");
        let was_alone = write.alone_at == Some(leased.version);
        self.counter += 1;
        (leased.version, leased.writes) = (self.counter, leased.writes - 1);
        match &write.scope {
            _ if outcome == Outcome::Unknown => {
                leased.retry_at[0] = Some(now + DOUBT_TIME);
                leased.drop_grants(&mut self.counter);
            }
            WriteScope::Entries(entries) if write.generation == leased.generation => {
                end_entries(&mut leased.contents, entries, outcome)
            }
            WriteScope::Entries(_) | WriteScope::All => leased.drop_contents(&mut self.counter),
            WriteScope::Head { file, cells, before: Some(before) } if was_alone && cells.idx >= before.size => {
                if let Outcome::Committed(max_epoch) = outcome {
                    let (size, stored) = (cells.idx + cells.nr, before.stored + cells.nr);
                    leased.contents.put_file(*file, FileStat { size, max_epoch, stored, chunk_cells: None });
                }
            }
            WriteScope::File(_) | WriteScope::Head { .. } => {}
        }
        if leased.grants.is_empty() && leased.is_idle(now) {
            self.leases.remove(&write.oid);
        }
        self.count_store(now);
    }

    /// Now and then, makes space: first by the leases that expired longest ago, then by the contents of any.
    fn count_store(&mut self, now: Instant) {
        self.stores += 1;
        if !self.stores.is_multiple_of(STORES_PER_COUNT) {
            return;
        }
        let mut bytes: usize = self.leases.values().map(|leased| LEASE_BYTES + leased.contents.bytes).sum();
        if bytes <= BYTES_MAX {
            return;
        }
        let mut by_age: Vec<_> = self.leases.iter().map(|(oid, leased)| (leased.until, *oid)).collect();
        by_age.sort_unstable();
        for (_, oid) in by_age {
            let Some(leased) = self.leases.get_mut(&oid).filter(|_| bytes > BYTES_MAX / 4 * 3) else { break };
            bytes -= LEASE_BYTES + leased.contents.bytes;
            leased.drop_contents(&mut self.counter);
            if leased.is_idle(now) && leased.grants.values().all(|grant| grant.until <= now) {
                self.leases.remove(&oid);
            }
        }
    }
}

fn end_entries(contents: &mut Contents, entries: &[EntryWrite], outcome: Outcome) {
    for entry in entries {
        let changes_keys = contents.end_write(entry, outcome != Outcome::Refused);
        let Outcome::Committed(epoch) = outcome else { continue };
        contents.times = contents.times.zip(changes_keys).map(|(mut times, changes_keys)| {
            times.written = times.written.max(epoch);
            times.keys_changed = times.keys_changed.max(if changes_keys { epoch } else { 0 });
            times
        });
    }
}

impl Leased {
    fn lasts(&self, until: Instant) -> bool {
        self.until.is_some_and(|end| end > until || planted::is(Bug::LeaseOutlivesTerm))
    }

    fn covers(&self, need: &Need) -> bool {
        self.map_version == need.map_version && need.targets.iter().all(|to| self.grants.contains_key(to))
    }

    /// Notes a refusal. Asking for the exclusive mode recalls the leases in its way, and they are usually released within milliseconds.
    /// So the wait is as long as the refusals have lasted, up to [`QUIET`].
    fn back_off(&mut self, mode: Mode, now: Instant) {
        let wait = match mode {
            Mode::Shared => QUIET,
            Mode::Exclusive => {
                let since = self.refused_since.filter(|_| self.is_backing_off(now)).unwrap_or(now);
                self.refused_since = Some(since);
                now.saturating_duration_since(since).clamp(BACKOFF_MIN, QUIET)
            }
        };
        self.retry_at[mode as usize] = self.retry_at[mode as usize].max(Some(now + wait));
    }

    /// Whether another refusal of the exclusive mode would continue the last ones.
    fn is_backing_off(&self, now: Instant) -> bool {
        self.retry_at[Mode::Exclusive as usize].is_some_and(|retry_at| now < retry_at + QUIET)
    }

    /// Whether nothing is lost if it is forgotten, but for its grants.
    fn is_idle(&self, now: Instant) -> bool {
        self.writes == 0
            && self.asking.is_none()
            && !self.is_backing_off(now)
            && self.retry_at[0].max(self.promised_until) <= Some(now)
    }

    fn drop_grants(&mut self, counter: &mut u64) {
        (self.grants, self.until) = Default::default();
        self.drop_contents(counter);
    }

    fn drop_contents(&mut self, counter: &mut u64) {
        *counter += 1;
        (self.contents, self.generation, self.version) = (Contents::default(), *counter, *counter);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::Rank;

    /// The milliseconds at which a writer asks for an exclusive lease that is always refused. It writes once in each of `writes`.
    fn asked_at(table: &mut Table, start: Instant, writes: std::ops::Range<u64>) -> Vec<u64> {
        let target = TxTarget { rank: Rank(0), target: 0 };
        let need = Need { oid: ObjectId::default(), map_version: 1, targets: vec![target] };
        let asks = |millisecond: &u64| {
            let now = start + Duration::from_millis(*millisecond);
            let is_asked = matches!(table.step(&need, Mode::Exclusive, now), Step::Ask(_));
            if is_asked {
                table.answered(need.oid, Mode::Exclusive, now, &[(target, None)], now);
            }
            let mut write = Write { oid: need.oid, scope: WriteScope::All, generation: 0, alone_at: None };
            table.begin_write(&mut write);
            table.end_write(&write, Outcome::Committed(1), now + Duration::from_millis(1));
            is_asked
        };
        writes.filter(asks).collect()
    }

    /// Aim: a refused writer asks again soon, as the other lease may just have been recalled, and rarely while the contention lasts.
    #[test]
    fn refusals_of_the_exclusive_mode_back_off() {
        let (mut table, start) = (Table::default(), Instant::now());
        assert_eq!(asked_at(&mut table, start, 0..1000), [0, 4, 8, 16, 32, 64, 128, 256, 506, 756]);
        assert_eq!(asked_at(&mut table, start, 2000..2010), [2000, 2004, 2008]);
    }
}
