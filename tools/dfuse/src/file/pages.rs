//! Page cache state of one file: which version of it the kernel's pages are, and what an answer with attributes has to do about them.
//!
//! Pages are valid by a [`Version`], never by the mtime. This module only decides; [`crate::cache::coherence`] talks to the kernel.
//!
//! The rules follow from how Linux treats attributes in an answer:
//!
//! - It takes them only if no write, notification or other answer has *overtaken* them. The program sees them in any case, though
//!   some versions show it their own size then.
//! - If it takes another size or mtime, it drops all pages, but only after it has set the size. Until then, readers get the zeros
//!   behind the old end.
//!
//! So stale pages are dropped by a notification, before the answer, and another notification brings a larger size. A smaller size and
//! permissions can only come in an answer, which therefore must not be overtaken.

use crate::file::short_reads::{Ending, ShortRead, ShortReads};
use crate::file::zeroed_tails::Tails;
use daos_common::Epoch;
use daos_dfs::layout::entry::Time;
use daos_dfs::ops::attr::Stat;

/// Fetching so much again costs about as much as one answer that the kernel may not cache.
const ANSWER_COST_BYTES: u64 = 64 << 10;

/// Why the kernel is told attributes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Occasion {
    /// They come with a name, and may be older than the request. The kernel asks again if it needs better ones.
    Entry,
    /// A check of permissions, or a program's stat.
    Look,
    /// A lock was taken, or a copy begins. That answer has no attributes.
    Lock,
    /// It is about to read, or to seek to the end.
    Read,
    /// It has changed them. It takes this answer in any case, and may hold back its page writes until then.
    Change,
}

/// Identifies the contents of a file. Either part is enough.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Version<G> {
    /// Of its lease: it outlasts this mount's own writes.
    pub generation: Option<G>,
    pub epoch: Option<LastChange>,
}

/// The change counter of a file: the epoch of its last change.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LastChange {
    /// Any later change gets a higher one.
    Settled(Epoch),
    /// Another engine's clock may be behind it. A change that this hides shows when it has settled.
    Recent(Epoch),
}

impl<G> Version<G> {
    const UNKNOWN: Version<G> = Version { generation: None, epoch: None };
}

/// A point in the history of the pages.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Mark {
    drops: u64,
    /// Answers that were overtaken on purpose.
    overtaken: u64,
    writes_ended: u64,
    appends_ended: u64,
    resizes: u64,
    /// Writes, allocations and notifications that have raised the size.
    extensions: u64,
}

impl Mark {
    /// For a request that came at `arrival`, and has waited until this. The writes in between have overtaken it too.
    pub fn since(self, arrival: Mark) -> Mark {
        Mark { writes_ended: arrival.writes_ended, ..self }
    }
}

/// A file as the engines have told it.
#[derive(Clone, Copy)]
pub struct Seen<'a, G> {
    pub stat: &'a Stat,
    pub version: Version<G>,
    /// The attributes are cached under the version's generation. Otherwise they may be from before it began.
    pub is_promised: bool,
    /// From before they were asked for.
    pub asked: Mark,
}

/// How to answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Answer {
    /// The kernel may cache the attributes.
    Cached,
    /// It has to ask again before it reads.
    Uncached,
    /// The same, with the mtime that it has, so that it keeps the pages. No program sees that.
    WithMtime(Time),
    /// The same with another mtime, so that it drops the pages if it takes the answer.
    WithOtherMtime(Time),
    /// The answer is to be overtaken, so that the kernel keeps the pages.
    Overtaken,
}

/// What comes next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    Answer(Answer),
    /// Drop the pages.
    Drop,
    /// Drop them, and then raise the size.
    DropAndExtend,
}

/// Whether a read or write goes through the pages.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Path {
    Buffered,
    Direct,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Permissions {
    mode: u32,
    uid: u32,
    gid: u32,
}

impl Permissions {
    fn of(stat: &Stat) -> Permissions {
        Permissions { mode: stat.mode, uid: stat.uid, gid: stat.gid }
    }
}

/// What the kernel has of a file. `G` is the generation of a lease.
#[derive(Clone, Debug)]
pub struct Pages<G> {
    /// No page is older.
    version: Version<G>,
    /// There may be pages.
    is_filled: bool,
    /// Bounds of its size.
    size_min: u64,
    size_max: u64,
    mtime: Time,
    /// What has been read since the last drop, less the cost of the answers that have kept it. `None` once this mount has written.
    refill_bytes: Option<u64>,
    /// `None`: not known.
    permissions: Option<Permissions>,
    /// Those in the last answer, which it has if nothing has happened since that was asked for.
    offered: Option<(Permissions, Mark)>,
    writes_begun: u64,
    now: Mark,
    pub short_reads: ShortReads,
    pub tails: Tails,
}

impl<G: Copy + Eq> Pages<G> {
    /// Of a file that the kernel learns of with these attributes.
    pub fn new(stat: &Stat) -> Pages<G> {
        Pages {
            version: Version::UNKNOWN,
            is_filled: false,
            size_min: stat.size,
            size_max: stat.size,
            mtime: stat.mtime,
            refill_bytes: Some(0),
            permissions: Some(Permissions::of(stat)),
            offered: None,
            writes_begun: 0,
            now: Mark::default(),
            short_reads: ShortReads::default(),
            tails: Tails::default(),
        }
    }

    pub fn mark(&self) -> Mark {
        self.now
    }

    /// Whether there may be any.
    pub fn is_filled(&self) -> bool {
        self.is_filled
    }

    /// The most that the kernel's size can be.
    pub fn size_max(&self) -> u64 {
        self.size_max
    }

    /// Whether there may be any from this offset on.
    pub fn may_reach(&self, offset: u64) -> bool {
        offset < self.size_max
    }

    /// Whether there may be any, and the kernel's size is certainly larger than this.
    pub fn are_longer_than(&self, size: u64) -> bool {
        self.is_filled && size < self.size_min
    }

    /// Whether they were last found valid under a lease.
    pub fn has_generation(&self) -> bool {
        self.version.generation.is_some()
    }

    /// Whether they are up to date.
    pub fn are_valid(&self, now: Version<G>) -> bool {
        self.has_same_generation(now) || (now.epoch.is_some() && now.epoch == self.version.epoch)
    }

    fn has_same_generation(&self, now: Version<G>) -> bool {
        now.generation.is_some() && now.generation == self.version.generation
    }

    /// Decides about an answer for an open file, on another occasion than a change. No drop is under way.
    pub fn step(&mut self, seen: Seen<'_, G>, occasion: Occasion) -> Step {
        assert_ne!(occasion, Occasion::Change, "a drop could wait for the answer to a change");
        let stat = seen.stat;
        if let Some((permissions, _)) = self.offered.take().filter(|(_, asked)| self.is_undisturbed(*asked)) {
            self.permissions = Some(permissions);
        }
        let needs_permissions = occasion == Occasion::Look && Some(Permissions::of(stat)) != self.permissions;
        let are_valid = self.are_valid(seen.version);
        let has_grown = stat.size > self.size_max;
        let drop = if has_grown { Step::DropAndExtend } else { Step::Drop };
        if occasion == Occasion::Lock {
            return if has_grown || (self.is_filled && !are_valid) { drop } else { Step::Answer(Answer::Uncached) };
        }
        // It may be from before a write, and the kernel would take its size.
        if occasion == Occasion::Entry && stat.size < self.size_max {
            return Step::Answer(self.overtake());
        }
        // Under a lease it has grown by a write of this mount that is yet to end.
        if are_valid && !has_grown {
            // This mount's writes have gone through the pages, but have changed the mtime. Or a drop has overtaken the new one.
            let hides_mtime = self.has_same_generation(seen.version)
                && self.is_filled
                && stat.mtime != self.mtime
                && self.charge_answer();
            if seen.is_promised || self.has_same_generation(seen.version) {
                self.version = seen.version;
            }
            return Step::Answer(match occasion {
                Occasion::Read if hides_mtime => {
                    let mtime = self.mtime;
                    self.offer(seen, occasion);
                    self.mtime = mtime;
                    Answer::WithMtime(mtime)
                }
                _ if hides_mtime && !needs_permissions && stat.size <= self.size_min => self.overtake(),
                _ => self.offer(seen, occasion),
            });
        }
        if !self.is_filled && !has_grown {
            self.version = seen.version;
            return Step::Answer(self.offer(seen, occasion));
        }
        if occasion == Occasion::Entry {
            return Step::Answer(self.overtake());
        }
        if self.now.drops != seen.asked.drops && !has_grown {
            // All pages were read after the request came.
            return Step::Answer(Answer::Uncached);
        }
        let needs_size = !has_grown && (stat.size < self.size_max || stat.size > self.size_min);
        if (needs_size && self.is_undisturbed(seen.asked)) || needs_permissions {
            return Step::Answer(self.leave_to_kernel(seen, occasion));
        }
        drop
    }

    /// Whether the pages are worth one more uncached answer, which then counts against them.
    fn charge_answer(&mut self) -> bool {
        let Some(bytes) = self.refill_bytes else { return true };
        self.refill_bytes = Some(bytes.saturating_sub(ANSWER_COST_BYTES));
        bytes > ANSWER_COST_BYTES
    }

    /// Whether nothing that is known here has overtaken an answer to a request from then.
    pub fn is_undisturbed(&self, asked: Mark) -> bool {
        self.now == asked && self.writes_begun == asked.writes_ended
    }

    /// Notes an answer that is overtaken on purpose.
    pub fn overtake(&mut self) -> Answer {
        self.now.overtaken += 1;
        Answer::Overtaken
    }

    /// Has the kernel drop stale pages when it takes the answer. It may not take it, so they still count as stale.
    fn leave_to_kernel(&mut self, seen: Seen<'_, G>, occasion: Occasion) -> Answer {
        let other_mtime = Time { nanos: self.mtime.nanos ^ 1, ..self.mtime };
        self.offer(seen, occasion);
        if occasion == Occasion::Read { Answer::WithOtherMtime(other_mtime) } else { Answer::Uncached }
    }

    /// Notes attributes that the kernel takes unless they are overtaken.
    fn offer(&mut self, Seen { stat, asked, .. }: Seen<'_, G>, occasion: Occasion) -> Answer {
        let is_taken = occasion != Occasion::Entry && self.is_undisturbed(asked);
        // These set the size after the answer, or make the kernel discard it.
        let is_superseded = (self.now.resizes, self.now.extensions) != (asked.resizes, asked.extensions);
        if !is_superseded {
            self.size_min = if is_taken { stat.size } else { self.size_min.min(stat.size) };
        }
        self.size_max = if is_taken { stat.size } else { self.size_max.max(stat.size) };
        self.mtime = stat.mtime;
        if self.permissions != Some(Permissions::of(stat)) {
            self.permissions = None;
            self.offered = (occasion != Occasion::Entry).then_some((Permissions::of(stat), asked));
        }
        Answer::Cached
    }

    /// Notes attributes that nothing can overtake.
    pub fn told(&mut self, stat: &Stat) -> Answer {
        self.size_min = stat.size;
        self.size_max = stat.size;
        self.mtime = stat.mtime;
        self.permissions = Some(Permissions::of(stat));
        self.offered = None;
        Answer::Cached
    }

    /// Notes the size in an answer, even one that is to be overtaken: the kernel takes that of a create in any case.
    pub fn note_answered_size(&mut self, size: u64, occasion: Occasion) {
        // The kernel allows no write during a change.
        let may_meet_write = !matches!(occasion, Occasion::Change | Occasion::Lock);
        if may_meet_write && (self.size_min != size || self.size_max != size) {
            self.tails.note_size(size);
        }
    }

    /// Notes the attributes after a change by this mount.
    pub fn changed(&mut self, stat: &Stat) {
        self.now.resizes += 1;
        self.short_reads.forget_versions();
        self.told(stat);
    }

    /// Notes that all are about to be dropped. Later ones are of this version at least.
    pub fn begin_drop(&mut self, seen: Option<Seen<'_, G>>) {
        self.version = seen.map_or(Version::UNKNOWN, |seen| seen.version);
        self.refill_bytes = Some(0);
        self.is_filled = false;
        self.now.drops += 1;
    }

    /// Notes that the size is about to be raised, unless this mount has resized the file since it was seen.
    pub fn begin_extension(&mut self, seen: Seen<'_, G>) -> bool {
        let is_needed = self.now.resizes == seen.asked.resizes && seen.stat.size > self.size_max;
        if is_needed {
            self.extend(seen.stat.size)
        } else {
            self.outdate()
        }
        is_needed
    }

    /// Notes a request that the kernel may keep the data of.
    pub fn begin_read(&mut self, path: Path, bytes: u64) {
        if path == Path::Buffered {
            self.is_filled = true;
            self.refill_bytes = self.refill_bytes.map(|sum| sum.saturating_add(bytes));
        }
    }

    /// Decides about a read that has met the file's end, which the kernel may take for its size.
    pub fn end_short_read(&mut self, read: &ShortRead) -> Ending {
        let end = read.missing.start;
        self.size_min = self.size_min.min(end);
        if !self.short_reads.is_truncated(read, self.size_max) {
            return Ending::Short;
        }
        if self.short_reads.is_overtaken(read) {
            return Ending::FromPast;
        }
        self.short_reads.note_short_answer(end);
        // A larger size now has to wait until the zeros are dropped.
        if self.may_reach(end) && self.writes_begun == self.now.writes_ended {
            self.now.overtaken += 1;
            self.size_max = end;
            self.outdate();
        }
        Ending::Short
    }

    pub fn begin_write(&mut self, path: Path) {
        self.is_filled |= path == Path::Buffered;
        self.refill_bytes = None;
        self.writes_begun += 1;
        self.short_reads.forget_versions();
    }

    pub fn end_write(&mut self) {
        assert!(self.now.writes_ended < self.writes_begun, "each write ends once");
        self.now.writes_ended += 1;
        self.short_reads.forget_versions();
    }

    /// Notes that a write was an append, before its end.
    pub fn note_append(&mut self) {
        self.now.appends_ended += 1;
        self.outdate();
    }

    pub fn has_append_since(&self, mark: Mark) -> bool {
        self.now.appends_ended != mark.appends_ended
    }

    /// Notes that the kernel raises the size to at least this.
    pub fn extend(&mut self, end: u64) {
        self.now.extensions += u64::from(end > self.size_max);
        self.size_min = self.size_min.max(end);
        self.size_max = self.size_max.max(end);
    }

    /// Notes a change by this mount that they don't show. It has to be over, or they could be taken for valid again.
    pub fn outdate(&mut self) {
        self.version = Version::UNKNOWN;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stat(size: u64, epoch: Epoch) -> Stat {
        Stat { size, object_epoch: epoch, ..Stat::default() }
    }

    fn step(pages: &mut Pages<u8>, stat: &Stat, generation: Option<u8>, occasion: Occasion) -> Step {
        let version = Version { generation, epoch: Some(LastChange::Settled(stat.object_epoch)) };
        pages.step(Seen { stat, version, is_promised: generation.is_some(), asked: pages.mark() }, occasion)
    }

    /// Pages of 100 bytes at epoch 1, in generation 1.
    fn filled() -> Pages<u8> {
        let mut pages = Pages::new(&stat(100, 1));
        assert_eq!(step(&mut pages, &stat(100, 1), Some(1), Occasion::Read), Step::Answer(Answer::Cached));
        pages.begin_read(Path::Buffered, 100);
        pages
    }

    /// Aim: with the same mtime throughout, only the generation or the epoch keeps pages.
    #[test]
    fn versions_decide() {
        for (size, epoch, generation, expected) in [
            (100, 1, None, Step::Answer(Answer::Cached)),
            (100, 1, Some(2), Step::Answer(Answer::Cached)),
            (100, 2, Some(1), Step::Answer(Answer::Cached)),
            (100, 2, Some(2), Step::Drop),
            (100, 2, None, Step::Drop),
            (101, 2, None, Step::DropAndExtend),
        ] {
            assert_eq!(step(&mut filled(), &stat(size, epoch), generation, Occasion::Read), expected);
        }
    }

    /// Aim: after a drop the kernel gets the new mtime, and so drops again, only when hiding it has cost as much as that would.
    #[test]
    fn a_refill_is_kept_for_a_while() {
        let changed = Stat { mtime: Time { seconds: 7, nanos: 0 }, ..stat(100, 2) };
        let version = Version { generation: Some(2), epoch: None };
        for (bytes, hidden) in [(4096, 0), (4 * ANSWER_COST_BYTES, 3)] {
            let mut pages = filled();
            pages.begin_drop(Some(Seen { stat: &changed, version, is_promised: true, asked: pages.mark() }));
            pages.begin_read(Path::Buffered, bytes);
            let steps = [(); 6].map(|()| step(&mut pages, &changed, Some(2), Occasion::Read));
            assert!(steps[..hidden].iter().all(|it| *it == Step::Answer(Answer::WithMtime(Time::default()))));
            assert!(steps[hidden..].iter().all(|it| *it == Step::Answer(Answer::Cached)), "{steps:?}");
        }
    }

    /// Aim: a smaller size and new permissions reach the kernel before a drop overtakes the next answer.
    #[test]
    fn some_answers_are_not_overtaken() {
        for changed in [stat(50, 2), Stat { mode: 0o600, ..stat(100, 2) }] {
            let mut pages = filled();
            assert_eq!(step(&mut pages, &changed, None, Occasion::Look), Step::Answer(Answer::Uncached));
            assert_eq!(step(&mut pages, &changed, None, Occasion::Look), Step::Drop);
        }
    }

    /// Aim: new permissions are offered until no write has been near an answer.
    #[test]
    fn permissions_are_offered_again() {
        let mut pages = filled();
        let changed = Stat { mode: 0o600, ..stat(100, 2) };
        for _ in 0..2 {
            assert_eq!(step(&mut pages, &changed, None, Occasion::Look), Step::Answer(Answer::Uncached));
            pages.begin_write(Path::Buffered);
            pages.end_write();
        }
    }

    /// Aim: no notification repeats a size that the kernel may have taken from an answer.
    #[test]
    fn only_a_new_size_is_notified() {
        let mut pages = filled();
        let grown = Stat { mode: 0o600, ..stat(200, 2) };
        pages.begin_write(Path::Buffered);
        assert_eq!(step(&mut pages, &grown, None, Occasion::Look), Step::Answer(Answer::Uncached));
        assert_eq!(step(&mut pages, &grown, None, Occasion::Lock), Step::Drop);
    }

    /// Aim: a size from before this mount's extension leaves no doubt, so the next drop isn't left to an answer that may be discarded.
    #[test]
    fn a_superseded_size_is_ignored() {
        let mut pages = filled();
        let version = Version { generation: Some(1), epoch: None };
        let before = Seen { stat: &stat(100, 1), version, is_promised: false, asked: pages.mark() };
        pages.extend(200);
        assert_eq!(pages.step(before, Occasion::Read), Step::Answer(Answer::Cached));
        assert_eq!(step(&mut pages, &stat(200, 2), None, Occasion::Read), Step::Drop);
    }

    /// Aim: nothing is left to an answer that a write of this mount may overtake.
    #[test]
    fn a_write_overtakes() {
        let mut pages = filled();
        pages.begin_write(Path::Buffered);
        assert_eq!(step(&mut pages, &stat(50, 2), None, Occasion::Read), Step::Drop);
    }
}
