//! `--enable-wb-cache`: which writes are gathered ([`daos_dfs::ops::gather`]), when they are sent, and who hears of an error.
//!
//! They are sent before any other use of the file through this mount, and by one thread when their lease is recalled or about to end.
//! That thread also sends them when their writer pauses, and stores the lock tables that are due. A second thread does the same for
//! [deferred changes](crate::ops::deferred), so that neither waits for the engines of the other.
//!
//! An error fails the next write of each handle, and stays until its next fsync: the kernel turns the failure of a call's later piece into a
//! short count. Until that fsync each close has it, too, since the close may be that of a child process, which ignores it.

use crate::base::convert::TRANSFER_MAX;
use crate::base::log::log;
use crate::base::outage::Wait;
use crate::base::queues::{self, LazyQueue};
use crate::base::sync::locked;
use crate::cache::handles::{Handle, Handles};
use crate::cache::inodes::Inode;
use crate::cache::kernel::{Kernel, in_thread};
use crate::container::volume::Volume;
use crate::file::pending::State;
use daos_common::ObjectId;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::ids::{TYPE_DIRECTORY, TYPE_FILE};
use daos_dfs::mount::dfs::Dfs;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::gather::{Gathered, Position};
use daos_dfs::ops::io;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak, mpsc};
use std::time::{Duration, Instant};

/// A longer append gains little by it. A longer run of writes is sent without waiting for the answer.
const SMALL_BYTES: usize = 128 << 10;
/// The first writes to a file are sent at once: a lease costs as much as they do.
const FIRST_WRITES: u32 = 2;
/// Files of which writes are gathered at a time, with at most 1 MiB each. All may be due at once.
const FILES_MAX: usize = 64;

/// A file's mtime is when its last write was sent, so that doesn't wait for much longer than this.
const IDLE_TIME: Duration = Duration::from_millis(10);

/// Work for a thread.
enum Event {
    /// The exclusive lease on an object has to be returned.
    Due(Weak<Volume>, ObjectId),
    /// A file has got its first gathered write since it was last sent, or a change was deferred.
    Gathering,
}

/// The write-back of a mount.
pub struct WriteBack {
    is_enabled: bool,
    /// The mount is ending.
    is_stopped: AtomicBool,
    kernel: Kernel,
    /// Those that may have an exclusive lease, by volume and object.
    files: Mutex<HashMap<(u64, ObjectId), Weak<Inode>>>,
    /// Those that may have deferred changes, by their IDs.
    volumes: Mutex<HashMap<u64, Weak<Volume>>>,
    /// The thread is going to look at them.
    is_timer_set: AtomicBool,
    /// For writes that nobody waits for.
    queue: LazyQueue,
    events: mpsc::Sender<Event>,
    /// For the thread of deferred changes.
    directory_events: mpsc::Sender<Event>,
}

impl WriteBack {
    /// Starts its threads, which end with it.
    ///
    /// # Errors
    /// What starting gives.
    pub fn start(is_enabled: bool, kernel: Kernel) -> std::io::Result<Arc<WriteBack>> {
        let (events, told) = mpsc::channel();
        let (directory_events, told_of_directories) = mpsc::channel();
        let write_back = Arc::new(WriteBack {
            is_enabled,
            is_stopped: false.into(),
            kernel,
            files: Mutex::default(),
            volumes: Mutex::default(),
            is_timer_set: false.into(),
            queue: LazyQueue::default(),
            events,
            directory_events,
        });
        write_back.spawn("dfuse-flush", told, WriteBack::flush_idle)?;
        if is_enabled {
            write_back.spawn("dfuse-commit", told_of_directories, WriteBack::commit_idle)?;
        }
        Ok(write_back)
    }

    fn spawn(
        self: &Arc<Self>,
        name: &str,
        told: mpsc::Receiver<Event>,
        when_idle: fn(&WriteBack) -> Duration,
    ) -> std::io::Result<()> {
        let own = Arc::downgrade(self);
        std::thread::Builder::new().name(name.into()).spawn(move || {
            let mut timeout = Duration::MAX;
            loop {
                let event = told.recv_timeout(timeout);
                let Some(own) = own.upgrade() else { return };
                let _scope = Wait::OF_MOUNT.bounded().enter();
                // Recalls come first, and between any two files: other clients wait for them.
                timeout = match event {
                    Ok(Event::Due(volume, oid)) => {
                        volume.upgrade().inspect(|volume| own.give_back(volume, oid));
                        Duration::ZERO
                    }
                    Ok(Event::Gathering) => Duration::ZERO,
                    Err(_) => when_idle(&own),
                };
            }
        })?;
        Ok(())
    }

    /// Whether writes may be gathered.
    pub fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    /// Has the thread look after a volume's exclusive leases; `false` if that has no leases.
    pub fn serve(&self, volume: &Arc<Volume>) -> bool {
        let Some(recalls) = &volume.recalls else { return false };
        recalls.watch_for_due(|| {
            let [of_files, of_directories] = [self.events.clone(), self.directory_events.clone()];
            let volume = Arc::downgrade(volume);
            move |oid: ObjectId| {
                let events = if oid.type_byte() == TYPE_DIRECTORY { &of_directories } else { &of_files };
                let _ = events.send(Event::Due(volume.clone(), oid));
            }
        });
        true
    }

    /// Has `defer` try to defer a change, if the mount may. Otherwise the earlier ones are committed, and the caller makes this one.
    pub fn defer<T>(&self, volume: &Arc<Volume>, defer: impl FnOnce() -> Option<T>) -> Option<T> {
        // The kernel's locks don't keep the calls on two routes apart.
        let is_wanted = self.is_enabled && !volume.routes.are_several_used() && self.serve(volume);
        if is_wanted {
            locked(&self.volumes).entry(volume.id).or_insert_with(|| Arc::downgrade(volume));
        }
        let deferred = (is_wanted && !self.is_stopped.load(Ordering::SeqCst)).then(defer).flatten();
        if deferred.is_none() {
            volume.commit_deferred();
        } else if !self.is_timer_set.swap(true, Ordering::SeqCst) {
            let _ = self.directory_events.send(Event::Gathering);
        }
        deferred
    }

    /// Commits where changes have paused; the time until the next commit may be due.
    fn commit_idle(&self) -> Duration {
        self.is_timer_set.store(false, Ordering::SeqCst);
        let mut next = Duration::MAX;
        for volume in self.volumes() {
            match volume.deferred.due_in(IDLE_TIME) {
                Some(Duration::ZERO) => volume.commit_deferred(),
                Some(due) => next = next.min(due),
                None => {}
            }
        }
        self.is_timer_set.fetch_or(next != Duration::MAX, Ordering::SeqCst);
        next
    }

    fn volumes(&self) -> Vec<Arc<Volume>> {
        let mut volumes = locked(&self.volumes);
        volumes.retain(|_, volume| volume.strong_count() > 0);
        volumes.values().filter_map(Weak::upgrade).collect()
    }

    /// Gathers a write if it may and can. Otherwise it sends the earlier ones, and the caller has to send this one.
    ///
    /// # Errors
    /// That of an earlier write; as [`Gathered::add`].
    pub fn gather(&self, handle: &Handle, position: Position, data: &[u8], may_wait: bool) -> Result<bool> {
        let (inode, volume) = (&handle.inode, &handle.inode.volume);
        if !self.is_enabled {
            return Ok(false);
        }
        if matches!(position, Position::At(offset) if may_wait && volume.deferred.write(inode.node.oid, offset, data)) {
            return Ok(true);
        }
        // Not under the lock, which a recall may need while the commit waits for another mount. A write to a file with locks has
        // committed before it checked those, and must not wait again.
        if !inode.known().has_lockers || inode.size_if_new().is_some() {
            volume.commit_deferred();
        }
        let mut state = locked(&inode.pending.state);
        state.writes = state.writes.saturating_add(1);
        let is_wanted = may_wait
            && (data.len() <= SMALL_BYTES || position != Position::End)
            && state.writes > FIRST_WRITES
            && self.serve(volume)
            && self.admit(inode)
            // After the file is noted: either this sees the stop, or the stop sees the file.
            && !self.is_stopped.load(Ordering::SeqCst);
        if !is_wanted || !state.gathered.has_space_for(position, data.len()) && !self.send_behind(inode, &mut state) {
            self.send(inode, &mut state, Gathered::flush);
        }
        if position == Position::End {
            inode.pending.in_flight.drain();
        }
        check_before_write(handle)?;
        if is_wanted {
            inode.pending.mark_used();
        }
        let is_first = state.gathered.is_empty();
        if is_wanted && state.gathered.add(&volume.dfs, &inode.node, position, data)? {
            state.last_gathered = Some(Instant::now());
            // From such a boundary on, a sequential writer sends whole stripes.
            let is_complete = state.gathered.only_run().is_some_and(|run| run.end.is_multiple_of(TRANSFER_MAX.into()));
            let is_sent = is_complete && self.send_behind(inode, &mut state);
            if is_first && !is_sent {
                let _ = self.events.send(Event::Gathering);
            }
            return Ok(true);
        }
        self.send(inode, &mut state, Gathered::flush);
        check_before_write(handle).map(|()| false)
    }

    /// Stores all that is held back of a file.
    pub fn flush(&self, inode: &Arc<Inode>) {
        inode.commit_entry();
        self.flush_gathered(inode);
    }

    /// Stores a file's contents. Changes of its attributes may stay deferred.
    pub fn flush_contents(&self, inode: &Arc<Inode>) {
        if inode.size_if_new().is_some() {
            inode.commit_entry();
        }
        self.flush_gathered(inode);
    }

    /// Sends what is gathered of a file.
    pub fn flush_gathered(&self, inode: &Arc<Inode>) {
        if inode.pending.is_used() {
            self.send(inode, &mut locked(&inode.pending.state), Gathered::flush);
        }
    }

    /// As [`WriteBack::flush_contents`], for close.
    ///
    /// # Errors
    /// That of a write which has failed since this handle last heard of one.
    pub fn close(&self, handle: &Handle) -> Result<()> {
        let has_lockers = handle.inode.known().has_lockers;
        if has_lockers {
            handle.inode.volume.commit_deferred();
        }
        self.flush_contents(&handle.inode);
        peek(handle)
    }

    /// Stores a file's contents and all deferred changes of its container.
    ///
    /// # Errors
    /// As [`WriteBack::close`].
    pub fn sync(&self, handle: &Handle) -> Result<()> {
        handle.inode.volume.commit_deferred();
        self.flush_gathered(&handle.inode);
        check(handle)
    }

    /// Stores the contents of an open file that is about to get another name, where a part of it must not appear.
    ///
    /// # Errors
    /// That of a lost write, until a write and a rename or link have both failed for it, or an fsync.
    pub fn complete(&self, handles: &Handles, is_it: impl Fn(&Inode) -> bool) -> Result<()> {
        if !self.is_enabled {
            return Ok(());
        }
        let mut outcome = Ok(());
        // One failed call counts for all handles.
        for handle in handles.writable().iter().filter(|handle| is_it(&handle.inode)) {
            self.flush_contents(&handle.inode);
            outcome = outcome.and(check_before_rename(handle));
        }
        outcome
    }

    /// Commits the deferred changes of all containers.
    pub fn commit_all(&self) {
        self.volumes().iter().for_each(|volume| volume.commit_deferred());
    }

    /// Stores all that is held back.
    pub fn flush_all(&self) {
        self.commit_all();
        let files: Vec<_> = locked(&self.files).values().filter_map(Weak::upgrade).collect();
        files.iter().for_each(|inode| self.send(inode, &mut locked(&inode.pending.state), Gathered::flush));
    }

    /// Sends what is gathered of one file whose writers pause; the time until the next may be due.
    fn flush_idle(&self) -> Duration {
        let files: Vec<_> = locked(&self.files).values().filter_map(Weak::upgrade).collect();
        let mut next = Duration::MAX;
        for inode in &files {
            let Ok(mut state) = inode.pending.state.try_lock() else {
                next = next.min(IDLE_TIME);
                continue;
            };
            let Some(last) = state.last_gathered.filter(|_| !state.gathered.is_empty()) else { continue };
            next = next.min(IDLE_TIME.saturating_sub(last.elapsed()));
            if next.is_zero() {
                self.send(inode, &mut state, Gathered::flush);
                break;
            }
        }
        next
    }

    /// Sends all, and gathers nothing from now on.
    pub fn stop(&self) {
        self.is_stopped.store(true, Ordering::SeqCst);
        self.volumes().iter().for_each(|volume| volume.deferred.stop(&volume.dfs));
        self.flush_all();
    }

    /// Notes a file before it gets a lease, unless there are too many.
    fn admit(&self, inode: &Arc<Inode>) -> bool {
        let (key, mut files) = ((inode.volume.id, inode.node.oid), locked(&self.files));
        if files.len() >= FILES_MAX && !files.contains_key(&key) {
            let others: Vec<_> = files.iter().map(|(key, file)| (*key, file.upgrade())).collect();
            for (key, file) in &others {
                // A file whose lock is free has nothing under way, and is noted anew before its next write is gathered.
                if file.as_ref().is_none_or(|file| {
                    file.pending
                        .state
                        .try_lock()
                        .is_ok_and(|state| state.gathered.is_empty() && file.pending.in_flight.is_empty())
                }) {
                    files.remove(key);
                }
            }
            let has_space = files.len() < FILES_MAX;
            drop(files);
            return has_space && self.admit(inode);
        }
        files.insert(key, Arc::downgrade(inode));
        true
    }

    fn give_back(&self, volume: &Volume, oid: ObjectId) {
        let files = locked(&self.files);
        let outcome = match files.get(&(volume.id, oid)).and_then(Weak::upgrade) {
            Some(inode) => {
                drop(files);
                return self.send(&inode, &mut locked(&inode.pending.state), Gathered::give_back);
            }
            // Meanwhile it can't be noted, and so not be written.
            None if oid.type_byte() == TYPE_FILE => volume.dfs.cont.return_due(oid).map_err(Errno::from),
            None if oid.type_byte() == TYPE_DIRECTORY => {
                drop(files);
                volume.deferred.give_back(&volume.dfs, oid)
            }
            None => {
                drop(files);
                volume.locks.give_back(&volume.dfs, oid)
            }
        };
        if let Err(Errno(errno)) = outcome {
            log!("returning the lease on object {oid}: {}", std::io::Error::from_raw_os_error(errno));
        }
    }

    /// Starts to send what is gathered, if that is one long run.
    fn send_behind(&self, inode: &Arc<Inode>, state: &mut State) -> bool {
        let Some(run) = state.gathered.only_run().filter(|run| run.end - run.start > SMALL_BYTES as u64) else {
            return false;
        };
        let Some(queue) = self.queue.get().ok().filter(|_| inode.pending.in_flight.begin(&run)) else { return false };
        let data = state.gathered.take_only_run();
        let _scope = inode.wait_of_write(Wait::OF_MOUNT).enter();
        let kernel = self.kernel.clone();
        let inode = inode.clone();
        queues::start(async move {
            if let Err(error) = io::write_queued(&inode.volume.dfs, &inode.node, &queue, run.start, data).await {
                note_lost_writes(&kernel, &inode, error);
            }
            inode.pending.in_flight.end(&run);
        });
        true
    }

    fn send(&self, inode: &Arc<Inode>, state: &mut State, how: fn(&mut Gathered, &Dfs, &Node) -> Result<()>) {
        let _scope = inode.wait_of_write(Wait::OF_MOUNT).enter();
        inode.pending.in_flight.drain();
        if let Err(error) = how(&mut state.gathered, &inode.volume.dfs, &inode.node) {
            note_lost_writes(&self.kernel, inode, error);
        }
    }
}

/// Has the handles of a file hear that writes have failed after they had returned.
pub fn note_lost_writes(kernel: &Kernel, inode: &Arc<Inode>, error: Errno) {
    let (name, cause) = (inode.node.location().name, std::io::Error::from_raw_os_error(error.0));
    log!("gathered writes to \"{}\" (inode {}) are lost: {cause}", name.escape_ascii(), inode.shown_number);
    inode.pending.count_failure(error);
    // The kernel's pages have what the file hasn't.
    let (kernel, inode) = (kernel.clone(), inode.clone());
    in_thread(move || _ = kernel.drop_pages(&inode));
}

/// The error that a handle has yet to hear of.
fn peek(handle: &Handle) -> Result<()> {
    let pending = &handle.inode.pending;
    pending.check_created()?;
    if handle.failures_told.load(Ordering::Acquire) < pending.failures() { Err(pending.last_error()) } else { Ok(()) }
}

/// As [`peek`], but only one write fails for it.
fn check_before_write(handle: &Handle) -> Result<()> {
    let pending = &handle.inode.pending;
    let failures = pending.failures();
    if handle.failures_at_write.fetch_max(failures, Ordering::AcqRel) < failures {
        peek(handle)
    } else {
        pending.check_created()
    }
}

/// As [`peek`], but only once if the writer has had the error too. A log whose writer never syncs can so be rotated.
fn check_before_rename(handle: &Handle) -> Result<()> {
    let pending = &handle.inode.pending;
    let failures = pending.failures();
    let at_rename = handle.failures_at_rename.fetch_max(failures, Ordering::AcqRel);
    if at_rename.min(handle.failures_at_write.load(Ordering::Acquire)) < failures {
        peek(handle)
    } else {
        pending.check_created()
    }
}

/// As [`peek`], and it has heard of it then.
fn check(handle: &Handle) -> Result<()> {
    let pending = &handle.inode.pending;
    pending.check_created()?;
    let failures = pending.failures();
    if handle.failures_told.fetch_max(failures, Ordering::AcqRel) < failures {
        Err(pending.last_error())
    } else {
        Ok(())
    }
}
