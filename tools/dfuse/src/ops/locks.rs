//! Locks that other mounts see, and the programs that wait for them.
//!
//! | kind | owner | ends with | stored range |
//! |---|---|---|---|
//! | `F_SETLK` | the process | its first close of the file (FLUSH) | within 0 to 2⁶³-1 |
//! | `F_OFD_SETLK` | the open file description | its last close (RELEASE) | the same |
//! | `flock` | the open file description | its last close (RELEASE) | the byte 2⁶⁴-1, so it never meets the others |
//!
//! One thread asks again for every waiting program: soon at first, then every [`PAUSE_MAX`], and at once when a lock of the
//! same file is given back here. It ends the waits of programs that
//! have got a signal ([`crate::base::signals`]), which else could not even be killed. The two kinds of heartbeats, and the removal of what
//! failed calls have left in the tables, have a thread each: an engine that is away must not cost other files their locks. Without locks
//! all sleep.

use crate::base::log::log;
use crate::base::outage;
use crate::base::signals;
use crate::cache::handles::Handle;
use crate::cache::inodes::Inode;
use crate::container::volume::Volume;
use crate::file::lock_holders::{Holder, Holders};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::ops::locks::Lock;
use daos_dfs::ops::locks::{Blocker, Lease, RENEW_EVERY};
use std::collections::HashMap;
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

/// The range of every lock of flock(2).
pub const FLOCK_BYTE: u64 = u64::MAX;

const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// How long after a close its RELEASE is waited for. The kernel sends that behind the program's back, which may have asked for the
/// lock again by then.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(50);

/// Gets the outcome of a request for a lock. It must not wait.
pub type Granted = Box<dyn FnOnce(Result<()>) + Send>;

/// The locks of a mount.
#[derive(Default)]
pub struct LockDesk {
    queue: Mutex<Queue>,
    changed: Condvar,
    holding_changed: Condvar,
}

#[derive(Default)]
struct Queue {
    waits: Vec<Wait>,
    /// Containers in which locks may be held, so their lease is kept.
    holding: Vec<Weak<Volume>>,
    /// Who has asked for locks, by inode number.
    holders: HashMap<u64, Holders>,
    closed: bool,
}

struct Wait {
    inode: Arc<Inode>,
    handle: u64,
    lock: Lock,
    reply: Granted,
    /// The thread that waits.
    thread: u32,
    /// Owner of the lock in the way, if it is held through this mount.
    behind: Option<u64>,
    pause: Duration,
    due: Instant,
}

/// The lock of another mount that was last in the way, by inode number. The waits for one lock share their questions.
#[derive(Default)]
struct Refusals(HashMap<u64, (Blocker, Instant)>);

impl Refusals {
    /// What a wait would have been told within the last tenth of its pause.
    fn of(&self, Wait { inode, lock, pause, .. }: &Wait) -> Option<Blocker> {
        let (blocker, at) = self.0.get(&inode.number)?;
        let other = blocker.lock;
        let conflicts = other.first <= lock.last && lock.first <= other.last && (other.exclusive || lock.exclusive);
        (conflicts && at.elapsed() < *pause / 10).then_some(*blocker)
    }

    fn note(&mut self, wait: &Wait, blocker: Option<Blocker>) {
        let now = Instant::now();
        self.0.retain(|_, (_, at)| now - *at < PAUSE_MAX / 10);
        self.0.extend(blocker.filter(|blocker| !blocker.ours).map(|blocker| (wait.inode.number, (blocker, now))));
    }
}

impl LockDesk {
    /// Takes a lock through a handle, or answers EAGAIN.
    ///
    /// # Errors
    /// EAGAIN; ENOLCK, or for flock(2) ENOSYS: the mount's user may not write to the container.
    pub fn try_lock(&self, inode: &Inode, handle: u64, lock: Lock) -> Result<()> {
        match self.past_releases(inode, || self.acquire(inode, handle, lock))? {
            None => Ok(()),
            Some(_) => Errno::err(libc::EAGAIN),
        }
    }

    /// Waits for a lock that `blocker` is in the way of. EDEADLK if programs of this mount would wait for each other for ever.
    pub fn wait(&self, inode: Arc<Inode>, handle: u64, lock: Lock, blocker: Blocker, thread: u32, reply: Granted) {
        let mut queue = self.queue();
        let behind = behind(&blocker);
        if lock.first != FLOCK_BYTE && queue.would_wait_for_itself(lock.owner, behind) {
            return reply(Errno::err(libc::EDEADLK));
        }
        let due = Instant::now() + PAUSE_MIN;
        queue.waits.push(Wait { inode, handle, lock, reply, thread, behind, pause: PAUSE_MIN, due });
        self.changed.notify_all();
    }

    /// Refuses a thread's I/O through the handle with this number if it relies on a lost lock: one that was taken through the handle,
    /// or a record lock of the thread's process.
    ///
    /// # Errors
    /// EIO.
    pub fn check(&self, number: u64, handle: &Handle, thread: u32) -> Result<()> {
        let (inode, volume) = (&handle.inode, &handle.inode.volume);
        if !inode.may_have_lost_locks() {
            return Ok(());
        }
        let _scope = outage::Wait::of_caller(thread).bounded().enter();
        let is_caller = |process| !handle.is_reopened && Path::new(&format!("/proc/{process}/task/{thread}")).exists();
        let relied_on = |it: &Holder| (it.handle == number || it.process.is_some_and(is_caller)).then_some(it.owner);
        let owners: Vec<_> =
            self.queue().holders.get(&inode.number).into_iter().flat_map(Holders::iter).filter_map(relied_on).collect();
        owners.into_iter().try_for_each(|owner| {
            volume
                .locks
                .check(volume.lock_store(), inode.node.oid, owner)
                .inspect_err(|_| self.report_loss(inode, owner))
        })
    }

    fn report_loss(&self, inode: &Inode, owner: u64) {
        let mut queue = self.queue();
        if queue.holder(inode, owner).is_some_and(|holder| !std::mem::replace(&mut holder.is_reported, true)) {
            log!(
                "the lease of a lock on \"{}\" ran out: its holder gets EIO until it unlocks or reopens the file",
                inode.node.location().name.escape_ascii()
            );
        }
    }

    /// The lock that is in the way of another.
    ///
    /// # Errors
    /// What reading the locks gives.
    pub fn blocker(&self, inode: &Inode, lock: &Lock) -> Result<Option<Blocker>> {
        self.past_releases(inode, || inode.volume.locks.blocker(inode.volume.lock_store(), inode.node.oid, lock))
    }

    /// Gives back an owner's locks from `first` to `last`.
    ///
    /// # Errors
    /// What changing the locks gives.
    pub fn unlock(&self, inode: &Inode, owner: u64, first: u64, last: u64) -> Result<()> {
        let _scope = outage::Wait::OF_MOUNT.enter();
        inode.volume.locks.release(inode.volume.lock_store(), inode.node.oid, owner, first, last)?;
        let mut queue = self.queue();
        let mut wake = false;
        for wait in queue.waits.iter_mut().filter(|wait| wait.inode.number == inode.number) {
            (wait.due, wait.pause, wake) = (Instant::now(), PAUSE_MIN, true);
        }
        if wake {
            self.changed.notify_all();
        }
        Ok(())
    }

    /// A process has closed a descriptor of a handle: its own locks on the file end.
    ///
    /// # Errors
    /// As [`LockDesk::unlock`].
    pub fn flush(&self, inode: &Inode, handle: u64, process: u64) -> Result<()> {
        let mut queue = self.queue();
        let Some(holders) = queue.holders.get_mut(&inode.number) else { return Ok(()) };
        holders.of_handle(handle).for_each(|it| it.flushed = Some(Instant::now()));
        // Forgotten first: another of its threads may get a lock as soon as these are gone.
        holders.remove_owner(process);
        drop(queue);
        let unlocked = self.unlock(inode, process, 0, u64::MAX);
        self.queue().forget_holders(inode, None);
        unlocked
    }

    /// A handle was closed for good: the locks of its open file description end.
    ///
    /// # Errors
    /// As [`LockDesk::unlock`].
    pub fn release(&self, inode: &Inode, handle: u64) -> Result<()> {
        let mut queue = self.queue();
        let Some(holders) = queue.holders.get_mut(&inode.number) else { return Ok(()) };
        let mut owners = Vec::new();
        for holder in holders.of_handle(handle) {
            holder.is_released = true;
            owners.push(holder.owner);
        }
        drop(queue);
        let unlocked = Vec::from_iter(owners.into_iter().map(|owner| self.unlock(inode, owner, 0, u64::MAX)));
        self.queue().forget_holders(inode, Some(handle));
        unlocked.into_iter().collect()
    }

    /// Runs `work` every [`RENEW_EVERY`] for each container with locks, until [`LockDesk::close`].
    fn while_holding(&self, work: fn(&Volume)) {
        let mut queue = self.queue();
        while !queue.closed {
            if queue.holding.is_empty() {
                queue = self.holding_changed.wait(queue).unwrap_or_else(PoisonError::into_inner);
                continue;
            }
            let began = Instant::now();
            let volumes: Vec<_> = queue.holding.iter().filter_map(Weak::upgrade).collect();
            drop(queue);
            volumes.iter().for_each(|volume| work(volume));
            queue = self.queue();
            if queue.holders.is_empty() {
                let is_idle = |known: &Weak<Volume>| {
                    known.strong_count() == 0
                        || volumes.iter().any(|volume| known.as_ptr() == Arc::as_ptr(volume) && !volume.locks.any())
                };
                queue.holding.retain(|known| !is_idle(known));
            }
            // The last reference to a volume closes it, which waits for its engines.
            drop(queue);
            drop(volumes);
            queue = self.queue();
            let pause = RENEW_EVERY.saturating_sub(began.elapsed());
            let paused = self.holding_changed.wait_timeout_while(queue, pause, |queue| !queue.closed);
            queue = paused.unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// Asks again for the waiting programs, until [`LockDesk::close`].
    fn serve_waits(&self) {
        let mut refusals = Refusals::default();
        let mut queue = self.queue();
        while !queue.closed {
            let now = Instant::now();
            let next = queue.waits.iter().enumerate().map(|(at, wait)| (wait.due, at)).min();
            if let Some((_, at)) = next.filter(|(due, _)| *due <= now) {
                let wait = queue.waits.swap_remove(at);
                drop(queue);
                let again = ask_again(self, &mut refusals, wait);
                queue = self.queue();
                queue.waits.extend(again);
                continue;
            }
            queue = match next {
                Some((next, _)) => {
                    let pause = next.saturating_duration_since(now);
                    self.changed.wait_timeout(queue, pause).unwrap_or_else(PoisonError::into_inner).0
                }
                None => self.changed.wait(queue).unwrap_or_else(PoisonError::into_inner),
            };
        }
    }

    /// Ends its threads.
    pub fn close(&self) {
        let mut queue = self.queue();
        queue.closed = true;
        queue.waits.clear();
        drop(queue);
        self.changed.notify_all();
        self.holding_changed.notify_all();
    }

    /// Notes who holds a lock, so that it is renewed, and given back at a close.
    fn note_holder(&self, inode: &Inode, handle: u64, lock: Lock) {
        let (volume, mut queue) = (&inode.volume, self.queue());
        let process = (lock.first != FLOCK_BYTE).then_some(lock.pid);
        queue.holders.entry(inode.number).or_default().add(Holder {
            handle,
            owner: lock.owner,
            process,
            ..Holder::default()
        });
        inode.known().has_lockers = true;
        if !queue.holding.iter().any(|known| std::ptr::eq(known.as_ptr(), Arc::as_ptr(volume))) {
            queue.holding.push(Arc::downgrade(volume));
            self.holding_changed.notify_all();
        }
    }

    fn ask(&self, inode: &Inode, handle: u64, lock: Lock) -> Result<Option<Blocker>> {
        let answer = inode.volume.locks.acquire(inode.volume.lock_store(), inode.node.oid, lock);
        // Another thread of the process may have closed the file since it first asked.
        self.note_holder(inode, handle, lock);
        answer
    }

    /// Takes a lock through a handle; else what is in its way.
    ///
    /// # Errors
    /// As [`LockDesk::try_lock`].
    pub fn acquire(&self, inode: &Inode, handle: u64, lock: Lock) -> Result<Option<Blocker>> {
        match inode.volume.lock_access.open(&inode.volume.dfs) {
            // After this error, HDF5 and netCDF go on without a lock.
            Err(Errno(libc::ENOLCK)) if lock.first == FLOCK_BYTE => return Errno::err(libc::ENOSYS),
            opened => opened?,
        }
        self.note_holder(inode, handle, lock);
        let blocker = self.ask(inode, handle, lock)?;
        if blocker.is_some() && lock.first == FLOCK_BYTE {
            // As on Linux, a conversion that fails has given up the old lock: else two of them would wait for each other.
            self.unlock(inode, lock.owner, FLOCK_BYTE, FLOCK_BYTE)?;
        }
        Ok(blocker)
    }

    /// What `ask` finds in the way, once locks that were just closed here have been given back.
    fn past_releases(&self, inode: &Inode, ask: impl Fn() -> Result<Option<Blocker>>) -> Result<Option<Blocker>> {
        let mut waited_for = Vec::new();
        loop {
            let blocker = ask()?;
            let Some(owner) = blocker.as_ref().and_then(behind).filter(|owner| !waited_for.contains(owner)) else {
                return Ok(blocker);
            };
            let is_ending = |holder: &mut Holder| {
                holder.is_released || holder.flushed.is_some_and(|flushed| flushed.elapsed() < RELEASE_TIMEOUT)
            };
            let (holder, since) = (|| self.queue().holder(inode, owner).map(is_ending), Instant::now());
            while holder() == Some(true) && since.elapsed() < RENEW_EVERY {
                std::thread::sleep(PAUSE_MIN);
            }
            if holder().is_some() {
                return Ok(blocker);
            }
            waited_for.push(owner);
        }
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Keeps the lease of a container's locks.
fn renew(volume: &Volume) {
    let _scope = outage::Wait::OF_MOUNT.bounded().enter();
    match volume.locks.renew(volume.lock_store()) {
        Ok(Lease::Lapsed) => log!("out of touch for too long: other clients may have got locks held here"),
        Ok(Lease::Kept) => {}
        Err(Errno(errno)) => log!("keeping locks: {}", std::io::Error::from_raw_os_error(errno)),
    }
}

/// Keeps the lease of the locks that mounts of older releases see only in sum.
fn renew_overflow(volume: &Volume) {
    let _scope = outage::Wait::OF_MOUNT.bounded().enter();
    if let Err(Errno(errno)) = volume.locks.renew_overflow(volume.lock_store()) {
        log!("keeping the locks of files that have many: {}", std::io::Error::from_raw_os_error(errno));
    }
}

/// Has the locks end for other clients too, whose release or refusal got no answer.
fn repair(volume: &Volume) {
    let _scope = outage::Wait::OF_MOUNT.bounded().enter();
    if let Err(Errno(errno)) = volume.locks.repair(volume.lock_store()) {
        log!("releasing locks: {}", std::io::Error::from_raw_os_error(errno));
    }
}

/// Asks for a lock again; the wait, if it goes on.
fn ask_again(desk: &LockDesk, refusals: &mut Refusals, mut wait: Wait) -> Option<Wait> {
    if signals::is_interrupted(wait.thread) {
        (wait.reply)(Errno::err(libc::EINTR));
        return None;
    }
    let _scope = outage::Wait::of_caller(wait.thread).bounded().enter();
    let answer = match refusals.of(&wait) {
        known @ Some(_) => Ok(known),
        None => desk.ask(&wait.inode, wait.handle, wait.lock).inspect(|blocker| refusals.note(&wait, *blocker)),
    };
    match answer {
        Ok(None) => (wait.reply)(Ok(())),
        Ok(Some(blocker)) => {
            wait.behind = behind(&blocker);
            wait.pause = (wait.pause * 2).min(PAUSE_MAX);
            wait.due = Instant::now() + wait.pause;
            return Some(wait);
        }
        Err(Errno(libc::ETIMEDOUT | libc::EHOSTUNREACH)) if outage::is_unlimited() => {
            return Some(Wait { due: Instant::now() + PAUSE_MAX, ..wait });
        }
        Err(error) => (wait.reply)(Err(error)),
    }
    None
}

impl Queue {
    fn holder(&mut self, inode: &Inode, owner: u64) -> Option<&mut Holder> {
        self.holders.get_mut(&inode.number)?.of_owner(owner)
    }

    /// Forgets those of a handle, and the inode if it has none then.
    fn forget_holders(&mut self, inode: &Inode, handle: Option<u64>) {
        let Some(holders) = self.holders.get_mut(&inode.number) else { return };
        if let Some(handle) = handle {
            holders.remove_handle(handle);
        }
        if holders.is_empty() {
            self.holders.remove(&inode.number);
            inode.known().has_lockers = false;
        }
    }

    /// Whether the chain of those who wait for each other leads from `behind` back to `owner`.
    fn would_wait_for_itself(&self, owner: u64, mut behind: Option<u64>) -> bool {
        for _ in 0..=self.waits.len() {
            let Some(next) = behind else { return false };
            if next == owner {
                return true;
            }
            behind = self.waits.iter().find(|wait| wait.lock.owner == next).and_then(|wait| wait.behind);
        }
        false
    }
}

fn behind(blocker: &Blocker) -> Option<u64> {
    blocker.ours.then_some(blocker.lock.owner)
}

/// Starts the threads.
///
/// # Errors
/// What starting gives.
pub fn start(desk: Arc<LockDesk>) -> std::io::Result<[std::thread::JoinHandle<()>; 4]> {
    let spawn = |name: &str, work: fn(&LockDesk)| {
        let desk = desk.clone();
        std::thread::Builder::new().name(name.into()).spawn(move || work(&desk))
    };
    Ok([
        spawn("dfuse-locks", LockDesk::serve_waits)?,
        spawn("dfuse-heartbeat", |desk| desk.while_holding(renew))?,
        spawn("dfuse-overflow", |desk| desk.while_holding(renew_overflow))?,
        spawn("dfuse-unlock", |desk| desk.while_holding(repair))?,
    ])
}
