//! The memory that metrics live in: a shared segment that `d_tm_*` readers map, or private memory where there is none.
//!
//! Metrics are added and never go, but for those of pools ([`Pool`]), whose room the next pool gets; the layout is in
//! [`daos_common::telemetry`]. The segment of a writer that was killed is removed by the next engine with its id. Two systems on one host
//! have engines with the same number: the later one takes the next free id, [`ID_STEP`] higher, and says so.

use daos_common::telemetry::{
    Bucket, DESCRIPTION_MAX_BYTES, Header, Histogram, ID_STEP, ID_TRIES, MAGIC, Metric, NAME_MAX_BYTES, Node, Stats,
    UNITS_MAX_BYTES, VERSION, bounds, key, kind,
};
use daos_common::{Der, Result};
use std::alloc::{Layout, alloc_zeroed, dealloc, handle_alloc_error};
use std::io;
use std::ptr;
use std::sync::atomic::{AtomicBool, AtomicPtr, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use uuid::Uuid;

/// Where the bytes come from.
#[derive(Debug)]
enum Memory {
    Shared {
        id: i32,
        /// Another user removes it.
        given: AtomicBool,
    },
    Private {
        layout: Layout,
    },
}

/// A tree of metrics in memory of its own.
#[derive(Debug)]
pub struct Segment {
    at: *mut u8,
    bytes: usize,
    memory: Memory,
    /// Held while the tree changes.
    pools: Mutex<Pools>,
}

/// Folders of pools.
#[derive(Debug, Default)]
struct Pools {
    known: Vec<(Uuid, Weak<Pool>)>,
    /// Folders of pools that are gone.
    spare: Vec<*mut Node>,
}

/// The folder of a pool in a segment; when this drops, another pool gets it, with all that is in it.
#[derive(Debug)]
pub(crate) struct Pool {
    segment: Arc<Segment>,
    folder: *mut Node,
}

// SAFETY: the folder is a node of the segment, which is kept; nodes change under its lock.
unsafe impl Send for Pool {}
// SAFETY: as above.
unsafe impl Sync for Pool {}

// SAFETY: the tree grows under the lock; all else that changes is atomic.
unsafe impl Send for Segment {}
// SAFETY: as above.
unsafe impl Sync for Segment {}

/// What a new metric is.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Description<'a> {
    /// Bits of [`kind`].
    pub kind: i32,
    /// What it counts.
    pub text: &'a str,
    /// Unit, or empty.
    pub units: &'a str,
}

impl Segment {
    /// A shared segment for the engine with this number, of at most `bytes`; the number in its key is also given.
    ///
    /// # Errors
    /// `NO_SHMEM`: the kernel gives none, or every id is taken.
    pub fn of_engine(instance: u32, bytes: usize) -> Result<(Segment, u32)> {
        for id in engine_ids(instance) {
            match Segment::shared(key(id as i32), &format!("ID: {id}"), bytes) {
                Err(error) if error.code() == Der::EXIST => {}
                other => return other.map(|segment| (segment, id)),
            }
        }
        Err(Der::NO_SHMEM.err(format!("no shared memory for metrics: {ID_TRIES} ids from {instance} on are taken")))
    }

    /// A shared segment of at most `bytes` with this key and name.
    ///
    /// # Errors
    /// `EXIST`: another process has one with this key; `NO_SHMEM`: the kernel gives none.
    pub fn shared(key: i32, name: &str, bytes: usize) -> Result<Segment> {
        let (at, id) = create(key, bytes).map_err(|error| {
            let code = if error.kind() == io::ErrorKind::AlreadyExists { Der::EXIST } else { Der::NO_SHMEM };
            code.err(format!("no shared memory for metrics: {error}"))
        })?;
        let segment = Segment {
            at,
            bytes,
            memory: Memory::Shared { id, given: AtomicBool::new(false) },
            pools: Mutex::default(),
        };
        segment.prepare(key, name);
        Ok(segment)
    }

    /// A segment that nobody else sees.
    pub fn private(bytes: usize) -> Segment {
        let layout = Layout::from_size_align(bytes.max(size_of::<Header>()), 64).expect("a size that exists");
        // SAFETY: the size isn't 0.
        let at = unsafe { alloc_zeroed(layout) };
        if at.is_null() {
            handle_alloc_error(layout);
        }
        let segment = Segment { at, bytes: layout.size(), memory: Memory::Private { layout }, pools: Mutex::default() };
        segment.prepare(0, "private");
        segment
    }

    fn lock(&self) -> MutexGuard<'_, Pools> {
        self.pools.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn header(&self) -> &Header {
        // SAFETY: every segment starts with a header; its plain words are written by `prepare` only.
        unsafe { &*self.at.cast() }
    }

    /// Writes header and root node.
    fn prepare(&self, key: i32, name: &str) {
        let header: *mut Header = self.at.cast();
        // SAFETY: fresh zeroed memory that nobody reads before the magic number is there.
        unsafe {
            (*header).version = VERSION;
            (*header).key = key;
            (*header).base = self.at as u64;
            (*header).bytes = self.bytes as u64;
            (*header).process = std::process::id();
            (*header).used.store(size_of::<Header>() as u64, Ordering::Relaxed);
        }
        if let Some(root) = self.node(name, kind::DIRECTORY) {
            self.header().root.store(root, Ordering::Release);
        }
        self.header().magic.store(MAGIC, Ordering::Release);
    }

    /// Zeroed room; `None` when the segment is full.
    fn room<T>(&self, count: usize) -> Option<*mut T> {
        let bytes = (size_of::<T>() * count).next_multiple_of(8) as u64;
        let at = self.header().used.load(Ordering::Relaxed);
        if at + bytes > self.bytes as u64 {
            return None;
        }
        self.header().used.store(at + bytes, Ordering::Relaxed);
        // SAFETY: inside the segment, and handed out once (the caller holds the lock, or is `prepare`).
        Some(unsafe { self.at.add(at as usize) }.cast())
    }

    fn text(&self, text: &str, limit: usize) -> Option<*mut u8> {
        let mut length = text.len().min(limit - 1);
        while !text.is_char_boundary(length) {
            length -= 1;
        }
        let room = self.room::<u8>(length + 1)?;
        // SAFETY: room of one byte more than the text, zeroed.
        unsafe { ptr::copy_nonoverlapping(text.as_ptr(), room, length) };
        Some(room)
    }

    fn node(&self, name: &str, kind: i32) -> Option<*mut Node> {
        let name = self.text(name, NAME_MAX_BYTES)?;
        let node = self.room::<Node>(1)?;
        // SAFETY: fresh room of a node's size and alignment (8) that nobody reads yet.
        unsafe {
            (*node).name = name;
            (*node).kind = kind;
            (*node).key = self.header().key;
        }
        Some(node)
    }

    /// The child with this name, made if it is new.
    fn child(&self, parent: *mut Node, name: &str) -> Option<*mut Node> {
        // SAFETY: nodes of this segment; the lock is held.
        unsafe {
            let mut link = &(*parent).child;
            loop {
                let node = link.load(Ordering::Acquire);
                if node.is_null() {
                    let fresh = self.node(name, kind::DIRECTORY)?;
                    link.store(fresh, Ordering::Release);
                    return Some(fresh);
                }
                if std::ffi::CStr::from_ptr((*node).name.cast()).to_bytes() == name.as_bytes() {
                    return Some(node);
                }
                link = &(*node).sibling;
            }
        }
    }

    fn base(&self, pool: Option<&Pool>) -> *mut Node {
        pool.map_or_else(|| self.header().root.load(Ordering::Acquire), |pool| pool.folder)
    }

    /// Adds a metric below a pool's folder or the root, with the folders above it; `None` when the segment is full. One that is there
    /// goes on.
    pub(crate) fn add(&self, pool: Option<&Pool>, path: &str, what: Description<'_>) -> Option<*mut Metric> {
        let _changing = self.lock();
        let node = path.split('/').try_fold(self.base(pool), |parent, name| self.child(parent, name))?;
        // SAFETY: a node of this segment.
        let known = unsafe { (*node).metric.load(Ordering::Acquire) };
        if !known.is_null() {
            return Some(known);
        }
        let metric = self.room::<Metric>(1)?;
        // SAFETY: fresh room, and a node of this segment whose metric nobody has seen; the lock is held. Readers that
        // see the type before the metric find none.
        unsafe {
            (*metric).description = self.text(what.text, DESCRIPTION_MAX_BYTES)?;
            (*metric).units = self.text(what.units, UNITS_MAX_BYTES)?;
            if what.kind & (kind::STATS_GAUGE | kind::DURATION) != 0 {
                (*metric).stats = self.room::<Stats>(1)?;
            }
            (*node).kind = what.kind;
            (*node).readable = true;
            (*node).metric.store(metric, Ordering::Release);
        }
        Some(metric)
    }

    /// Gives a metric below the root a distribution: so many buckets, the first so wide, counters below the metric's own path.
    pub(crate) fn add_histogram(
        &self,
        metric: *mut Metric,
        path: &str,
        (count, width): (usize, u32),
        units: &str,
    ) -> Option<()> {
        const DOUBLING: u32 = 2;
        let bounds = bounds(count, width, DOUBLING);
        let (buckets, histogram) = {
            let _changing = self.lock();
            (self.room::<Bucket>(bounds.len())?, self.room::<Histogram>(1)?)
        };
        for (at, (min, max)) in bounds.iter().enumerate() {
            let until = if *max == u64::MAX { "inf".to_owned() } else { max.to_string() };
            let text = format!("histogram bucket {at} [{min} .. {until}]");
            let path = format!("{path}/{min}_{until}_{units}");
            self.add(None, &path, Description { kind: kind::COUNTER, text: &text, units: "elements" })?;
            let node = self.find(&path)?;
            // SAFETY: room for that many buckets.
            unsafe { buckets.add(at).write(Bucket { min: *min, max: *max, node }) };
        }
        // SAFETY: fresh room, and a metric of this segment to which nothing is recorded yet.
        unsafe {
            histogram.write(Histogram {
                buckets,
                fast: width.is_power_of_two(),
                count: bounds.len() as i32,
                initial_width: width as i32,
                multiplier: DOUBLING as i32,
            });
            (&raw mut (*metric).histogram).write_volatile(histogram);
        }
        Some(())
    }

    fn find(&self, path: &str) -> Option<*mut Node> {
        let mut node = self.header().root.load(Ordering::Acquire);
        for name in path.split('/') {
            // SAFETY: nodes of this segment.
            unsafe {
                node = (*node).child.load(Ordering::Acquire);
                while !node.is_null() && std::ffi::CStr::from_ptr((*node).name.cast()).to_bytes() != name.as_bytes() {
                    node = (*node).sibling.load(Ordering::Acquire);
                }
            }
            if node.is_null() {
                return None;
            }
        }
        Some(node)
    }
}

/// The folder of a pool, the same for all who ask while one of them has it; `None` when the segment is full.
pub(crate) fn pool(segment: &Arc<Segment>, uuid: Uuid) -> Option<Arc<Pool>> {
    let mut pools = segment.lock();
    pools.known.retain(|(_, pool)| pool.strong_count() > 0);
    if let Some(pool) = pools.known.iter().find_map(|(known, pool)| (*known == uuid).then(|| pool.upgrade())?) {
        return Some(pool);
    }
    let parent = segment.child(segment.base(None), "pool")?;
    let folder = match pools.spare.pop() {
        Some(folder) => {
            // SAFETY: a node of this segment that was named here and is out of its tree; the lock is held.
            unsafe { begin_anew(folder, uuid) };
            folder
        }
        None => segment.node(&uuid.to_string(), kind::DIRECTORY)?,
    };
    // SAFETY: as above. Readers of the list find its end, or the folder behind it.
    unsafe { end_of(&(*parent).child) }.store(folder, Ordering::Release);
    let pool = Arc::new(Pool { segment: segment.clone(), folder });
    pools.known.push((uuid, Arc::downgrade(&pool)));
    Some(pool)
}

/// Gives the folder of a pool to another, with 0 in all that it counts.
///
/// # Safety
/// The folder is a node of a segment that is kept, named after a pool and out of its tree; the segment's lock is held.
unsafe fn begin_anew(folder: *mut Node, uuid: Uuid) {
    let name = uuid.to_string();
    // SAFETY: as the caller promises. All UUIDs are equally long.
    unsafe {
        ptr::copy_nonoverlapping(name.as_ptr(), (*folder).name, name.len());
        let mut waiting = vec![(*folder).child.load(Ordering::Acquire)];
        while let Some(node) = waiting.pop().and_then(|node| node.as_ref()) {
            waiting.extend(
                [&node.child, &node.sibling].map(|link| link.load(Ordering::Acquire)).iter().filter(|it| !it.is_null()),
            );
            if let Some(metric) = node.metric.load(Ordering::Acquire).as_ref() {
                metric.data.iter().for_each(|word| word.store(0, Ordering::Relaxed));
                if let Some(stats) = metric.stats.as_ref() {
                    let Stats { min, max, sum, std_dev, mean, sum_of_squares, samples } = stats;
                    let words = [min, max, sum, std_dev, mean, sum_of_squares, samples];
                    words.iter().for_each(|word| word.store(0, Ordering::Relaxed));
                }
            }
        }
    }
}

/// The link at the end of a list of siblings.
///
/// # Safety
/// Its nodes are of a segment that is kept; the segment's lock is held.
unsafe fn end_of(mut link: &AtomicPtr<Node>) -> &AtomicPtr<Node> {
    // SAFETY: as the caller promises.
    while let Some(node) = unsafe { link.load(Ordering::Acquire).as_ref() } {
        link = &node.sibling;
    }
    link
}

impl Drop for Pool {
    fn drop(&mut self) {
        // What was given to others is read after the end of its writer, and what a forked child has is its parent's.
        let header = self.segment.header();
        if header.ended.load(Ordering::Acquire) == 1 || header.process != std::process::id() {
            return;
        }
        let mut pools = self.segment.lock();
        let Some(parent) = self.segment.child(self.segment.base(None), "pool") else { return };
        // SAFETY: nodes of this segment; the lock is held. A reader that stands at the folder finds the end of the list.
        unsafe {
            let mut link = &(*parent).child;
            while let Some(node) = link.load(Ordering::Acquire).as_ref() {
                if ptr::eq(node, self.folder) {
                    link.store(node.sibling.swap(ptr::null_mut(), Ordering::AcqRel), Ordering::Release);
                    pools.spare.push(self.folder);
                    return;
                }
                link = &node.sibling;
            }
        }
    }
}

impl Segment {
    /// Lets another user read and remove the segment, who is to do that once this process is gone.
    ///
    /// # Errors
    /// What the kernel says.
    pub fn give(&self, uid: u32) -> io::Result<()> {
        let Memory::Shared { id, given } = &self.memory else { return Ok(()) };
        // SAFETY: plain system calls; the place for the answer is this function's.
        let done = unsafe {
            let mut state: libc::shmid_ds = std::mem::zeroed();
            libc::shmctl(*id, libc::IPC_STAT, &raw mut state) == 0 && {
                state.shm_perm.uid = uid;
                libc::shmctl(*id, libc::IPC_SET, &raw mut state) == 0
            }
        };
        if !done {
            return Err(io::Error::last_os_error());
        }
        given.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// The writer ends: nobody finds the segment any more, and who has it mapped is told. Metrics stay usable.
    pub fn end(&self) {
        // A forked child has it, too.
        if let Memory::Shared { id, given } = &self.memory
            && self.header().process == std::process::id()
            && self.header().ended.swap(1, Ordering::AcqRel) == 0
            && !given.load(Ordering::Relaxed)
        {
            // SAFETY: a plain system call on a segment of this process's; who has it mapped keeps it.
            unsafe { libc::shmctl(*id, libc::IPC_RMID, ptr::null_mut()) };
        }
    }
}

impl Drop for Segment {
    fn drop(&mut self) {
        self.end();
        match self.memory {
            // SAFETY: attached at `at`; nothing points into it any more.
            Memory::Shared { .. } => _ = unsafe { libc::shmdt(self.at.cast()) },
            // SAFETY: allocated with this layout.
            Memory::Private { layout } => unsafe { dealloc(self.at, layout) },
        }
    }
}

/// The ids that an engine tries, in order.
pub(crate) fn engine_ids(instance: u32) -> impl Iterator<Item = u32> {
    (0..ID_TRIES).map(move |step| instance.wrapping_add(step * ID_STEP))
}

/// Removes the segment with this key that process `pid` made, if it is there; whether it was.
pub fn remove(key: i32, pid: u32) -> bool {
    // SAFETY: plain system calls; the place for the answer is this function's.
    unsafe {
        let id = libc::shmget(key, 0, 0);
        let mut state: libc::shmid_ds = std::mem::zeroed();
        id >= 0
            && libc::shmctl(id, libc::IPC_STAT, &raw mut state) == 0
            && state.shm_cpid as u32 == pid
            && libc::shmctl(id, libc::IPC_RMID, ptr::null_mut()) == 0
    }
}

/// The processes that have given their segments to a user ([`Segment::give`]) under their ids as keys.
pub fn given_to(uid: u32) -> Vec<u32> {
    // key, shmid, perms, size, cpid, lpid, nattch, uid, ...
    let list = std::fs::read_to_string("/proc/sysvipc/shm").unwrap_or_default();
    let entry = |line: &str| {
        let mut fields = line.split_whitespace().map(|field| field.parse::<i64>().unwrap_or(-1));
        let (key, pid, owner) = (fields.next()?, fields.nth(3)?, fields.nth(2)?);
        (key == pid && owner == i64::from(uid)).then(|| u32::try_from(pid).ok())?
    };
    list.lines().filter_map(entry).collect()
}

/// As [`remove`], for the one of an engine: a killed one couldn't do it itself.
pub fn remove_engine(instance: u32, pid: u32) {
    engine_ids(instance).any(|id| remove(key(id as i32), pid));
}

/// Makes a segment; one that a writer which is gone left behind is replaced.
fn create(key: i32, bytes: usize) -> io::Result<(*mut u8, i32)> {
    let flags = libc::IPC_CREAT | libc::IPC_EXCL | 0o660;
    // SAFETY: plain system calls.
    unsafe {
        let mut id = libc::shmget(key, bytes, flags);
        if id < 0 && io::Error::last_os_error().kind() == io::ErrorKind::AlreadyExists {
            if !remove_orphan(key) {
                return Err(io::ErrorKind::AlreadyExists.into());
            }
            id = libc::shmget(key, bytes, flags);
        }
        if id < 0 {
            return Err(io::Error::last_os_error());
        }
        let at = libc::shmat(id, ptr::null(), 0);
        if at as isize == -1 {
            let error = io::Error::last_os_error();
            libc::shmctl(id, libc::IPC_RMID, ptr::null_mut());
            return Err(error);
        }
        Ok((at.cast(), id))
    }
}

/// Removes a segment of ours whose writer is gone, or has ended it in this process; returns whether it did.
fn remove_orphan(key: i32) -> bool {
    // SAFETY: plain system calls; the header is looked at only if the segment is large enough for one.
    unsafe {
        let id = libc::shmget(key, 0, 0);
        let mut state: libc::shmid_ds = std::mem::zeroed();
        if id < 0 || libc::shmctl(id, libc::IPC_STAT, &mut state) != 0 || state.shm_segsz < size_of::<Header>() {
            return false;
        }
        let gone = libc::kill(state.shm_cpid, 0) != 0 && *libc::__errno_location() == libc::ESRCH;
        let own = state.shm_cpid as u32 == std::process::id();
        if !gone && !own {
            return false;
        }
        let at = libc::shmat(id, ptr::null(), libc::SHM_RDONLY);
        if at as isize == -1 {
            return false;
        }
        let header = &*at.cast::<Header>();
        let ours = header.magic.load(Ordering::Acquire) == MAGIC && (gone || header.ended.load(Ordering::Acquire) == 1);
        libc::shmdt(at);
        ours && libc::shmctl(id, libc::IPC_RMID, ptr::null_mut()) == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::AtomicU64;

    /// An id that engines of a system don't use.
    fn odd_id() -> u32 {
        0x4000_0000 + (std::process::id() % 100_000) * 200
    }

    /// Aim: a segment that another program has left behind, such as upstream's engine, stays; the next id is taken.
    #[test]
    fn foreign_segment_is_passed_over() {
        let instance = odd_id() + 100;
        // SAFETY: the child makes one system call and ends.
        let creator = unsafe {
            let child = libc::fork();
            if child == 0 {
                libc::_exit(libc::shmget(key(instance as i32), 4096, libc::IPC_CREAT | 0o600).min(0));
            }
            libc::waitpid(child, ptr::null_mut(), 0)
        };
        let taken = Segment::of_engine(instance, 4096).map(|(_, id)| id);
        assert!(remove(key(instance as i32), creator as u32));
        assert_eq!(taken.unwrap(), instance + ID_STEP);
    }

    /// Aim: a path is found again, its folders are shared, and a full segment says so rather than writing behind its end.
    #[test]
    fn grows_until_full() {
        let segment = Segment::private(4096);
        let what = Description { kind: kind::COUNTER, text: "text", units: "B" };
        let mut added = 0;
        while segment.add(None, &format!("a/b/{added}"), what).is_some() {
            added += 1;
        }
        assert!((5..40).contains(&added), "{added}");
        let found = segment.find("a/b/0").unwrap();
        // SAFETY: a node of the segment.
        assert_eq!(unsafe { (*found).kind }, kind::COUNTER);
        assert!(segment.find("a/c").is_none() && segment.find("b").is_none());
    }

    /// Aim: the folder of a pool is shared, goes with the last who has it, and the next pool gets it with everything at 0.
    #[test]
    fn pools_come_and_go() {
        let segment = Arc::new(Segment::private(8192));
        let what = Description { kind: kind::COUNTER, text: "text", units: "B" };
        let value = |path: &str| {
            let (node, zero) = (segment.find(path)?, AtomicU64::new(0));
            // SAFETY: a node of the segment, and its metric.
            Some(unsafe {
                (*node).metric.load(Ordering::Acquire).as_ref().map_or(&zero, |it| &it.data[0]).load(Ordering::Relaxed)
            })
        };
        let mut used = 0;
        for round in 0..100 {
            let names = [round * 2, round * 2 + 1].map(Uuid::from_u128);
            let both = names.map(|name| pool(&segment, name).unwrap());
            let again = pool(&segment, names[0]).unwrap();
            assert!(Arc::ptr_eq(&both[0], &again));
            for folder in &both {
                let metric = segment.add(Some(folder), "ops/update", what).unwrap();
                // SAFETY: a metric of the segment.
                assert_eq!(unsafe { (*metric).data[0].fetch_add(7, Ordering::Relaxed) }, 0);
            }
            drop(both);
            assert_eq!(value(&format!("pool/{}/ops/update", names[0])), Some(7));
            assert_eq!(value(&format!("pool/{}", names[1])), None);
            drop(again);
            assert_eq!(value(&format!("pool/{}", names[0])), None);
            let now = segment.header().used.load(Ordering::Relaxed);
            assert!(round == 0 || now == used, "{used} bytes, then {now}");
            used = now;
        }
        let last = pool(&segment, Uuid::max()).unwrap();
        segment.header().ended.store(1, Ordering::Release);
        drop(last);
        assert!(value(&format!("pool/{}", Uuid::max())).is_some(), "it can still be read");
    }

    /// Aim: buckets are counters below the metric, each with its bounds.
    #[test]
    fn histogram_has_counters() {
        let segment = Segment::private(64 << 10);
        let what = Description { kind: kind::STATS_GAUGE, text: "latency", units: "us" };
        let metric = segment.add(None, "io/latency", what).unwrap();
        segment.add_histogram(metric, "io/latency", (3, 64), "us").unwrap();
        assert!(segment.find("io/latency/0_63_us").is_some() && segment.find("io/latency/128_inf_us").is_some());
        // SAFETY: a metric of the segment.
        let histogram = unsafe { &*(*metric).histogram };
        assert_eq!((histogram.count, histogram.initial_width, histogram.fast), (3, 64, true));
    }

    /// Aim: a second writer with the same number gets another id, and a segment is gone with its writer.
    #[test]
    fn shared_ids_are_free_again() {
        let (first, id) = Segment::of_engine(odd_id(), 8192).unwrap();
        let (second, other) = Segment::of_engine(odd_id(), 8192).unwrap();
        assert_eq!((id, other), (odd_id(), odd_id() + ID_STEP));
        drop(first);
        drop(second);
        // SAFETY: a plain system call.
        assert!(unsafe { libc::shmget(key(id as i32), 0, 0) } < 0);
    }
}
