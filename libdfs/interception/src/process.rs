//! What belongs to a process and not to its memory, and how it gets through `fork` and `vfork`.
//!
//! A child made by `vfork` or `posix_spawn` runs in its parent's memory, with descriptors and a working directory of its own, until
//! it becomes another program. Such a *borrower* gets a copy of this state, found through a variable of the thread, because it borrows
//! that, too. It may not talk to DAOS: connections opened now would be closed, for the parent, when the child is gone. [`in_helper`]
//! has a forked process do it.

use crate::hook::filter::{BORROWERS, FOREIGN};
use crate::hook::raw;
use daos_dfs::errno::{Errno, Result};
use std::any::Any;
use std::cell::{Cell, UnsafeCell};
use std::io::{Read, Write};
use std::os::fd::FromRawFd;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

/// The state of a process.
#[derive(Clone, Default)]
pub struct Process {
    /// The description of the working directory, if that is in the container without a mount.
    pub directory: Option<Arc<[u8]>>,
    /// Permission bits that new files don't get.
    pub umask: u32,
    /// What this process is about to become. A borrower's parent frees it.
    pub next: Option<Arc<dyn Any + Send + Sync>>,
}

static PROCESS: Mutex<Process> = Mutex::new(Process { directory: None, umask: 0, next: None });
/// Held for reading by everybody who talks to DAOS, and for writing over a fork: a child finds no lock taken.
static AT_WORK: WorkLock = WorkLock(UnsafeCell::new(RwLock::new(())));
/// How many forks lie between the first process and this one.
static GENERATION: AtomicU32 = AtomicU32::new(1);
/// Threads that are loading libdaos, which forks can't wait for.
static LOADING: AtomicU32 = AtomicU32::new(0);
/// This process was forked while one was.
static IS_HALF_LOADED: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// State of the child that borrows this thread; NULL when there is none.
    static BORROWED: Cell<*mut Borrowed> = const { Cell::new(null_mut()) };
    /// This thread is at work for us: its system calls are its own.
    static BUSY: Cell<bool> = const { Cell::new(false) };
}

/// A lock that a forked child can make anew.
struct WorkLock(UnsafeCell<RwLock<()>>);

// SAFETY: written only by the one thread of a new child.
unsafe impl Sync for WorkLock {}

impl WorkLock {
    fn get(&self) -> &RwLock<()> {
        // SAFETY: see above.
        unsafe { &*self.0.get() }
    }
}

struct Borrowed {
    parent: i64,
    process: Option<Process>,
}

/// Whether this thread's system calls are our own.
pub fn is_busy() -> bool {
    BUSY.get()
}

/// Runs `work` with this thread's system calls as our own, and no fork meanwhile.
pub fn busy<T>(work: impl FnOnce() -> T) -> T {
    struct Busy(#[expect(dead_code, reason = "a guard")] Option<RwLockReadGuard<'static, ()>>);
    impl Drop for Busy {
        fn drop(&mut self) {
            BUSY.set(false);
        }
    }
    BUSY.set(true);
    let _busy = Busy(
        (!IS_HALF_LOADED.load(Ordering::Relaxed)).then(|| AT_WORK.get().read().unwrap_or_else(PoisonError::into_inner)),
    );
    work()
}

/// A lock, whatever a panic left.
pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The borrower's state if this is one. A parent that is back gives it up.
fn borrowed() -> Option<&'static mut Process> {
    if BORROWERS.load(Ordering::Relaxed) == 0 {
        return None;
    }
    // SAFETY: only this thread knows the pointer, and parent and child never run at the same time.
    let state = unsafe { BORROWED.get().as_mut() }?;
    if state.parent == raw::process() {
        BORROWED.set(null_mut());
        BORROWERS.fetch_sub(1, Ordering::Relaxed);
        // SAFETY: it came from a box, and nobody else has it.
        drop(unsafe { Box::from_raw(std::ptr::from_mut(state)) });
        return None;
    }
    Some(state.process.get_or_insert_with(|| lock().clone()))
}

/// Whether this is a child in its parent's memory. Takes no lock and no memory.
pub fn is_borrower() -> bool {
    // SAFETY: only this thread knows the pointer.
    BORROWERS.load(Ordering::Relaxed) != 0
        && unsafe { BORROWED.get().as_ref() }.is_some_and(|it| it.parent != raw::process())
}

/// Frees what a child has borrowed, if it is gone.
pub fn take_back() {
    borrowed();
}

/// Notes that a descriptor is neither of the container without a mount nor a file of a mount, if it is open.
pub fn note_foreign(fd: i32) {
    if BORROWERS.load(Ordering::Relaxed) != 0 {
        if is_borrower() {
            return;
        }
        take_back();
    }
    if raw::fcntl(fd, libc::F_GETFD, 0) >= 0 {
        FOREIGN.insert(fd);
    }
}

/// Called right before a child is made that will run in this memory.
pub fn lend() {
    if borrowed().is_none() && BORROWED.get().is_null() {
        BORROWED.set(Box::into_raw(Box::new(Borrowed { parent: raw::process(), process: None })));
        BORROWERS.fetch_add(1, Ordering::Relaxed);
    }
}

/// Looks at or changes the state.
pub fn with<T>(work: impl FnOnce(&mut Process) -> T) -> T {
    match borrowed() {
        Some(process) => work(process),
        None => work(&mut lock()),
    }
}

fn lock() -> MutexGuard<'static, Process> {
    locked(&PROCESS)
}

/// The number of this process in a line of forks: what was connected under another one is a parent's.
pub fn generation() -> u32 {
    GENERATION.load(Ordering::Relaxed)
}

/// While this lives, a forked child is told that it can't use libdaos.
pub struct Loading(());

impl Drop for Loading {
    fn drop(&mut self) {
        LOADING.fetch_sub(1, Ordering::SeqCst);
    }
}

/// Notes that this thread loads libdaos; `None` if this process was forked while a thread did.
pub fn begin_loading() -> Option<Loading> {
    if IS_HALF_LOADED.load(Ordering::Relaxed) {
        return None;
    }
    LOADING.fetch_add(1, Ordering::SeqCst);
    Some(Loading(()))
}

/// What the forking thread holds from before the fork until after it.
struct Held<T>(Cell<Option<T>>);

// SAFETY: filled and emptied only by the thread that forks, while it holds the lock whose guard is in it.
unsafe impl<T> Sync for Held<T> {}

static HELD_STATE: Held<MutexGuard<'static, Process>> = Held(Cell::new(None));
static HELD_WORK: Held<RwLockWriteGuard<'static, ()>> = Held(Cell::new(None));

/// Keeps the state whole over forks.
pub fn watch_forks() {
    extern "C" fn before() {
        // A borrower that forks a helper is alone in its state, not in its parent's.
        HELD_STATE.0.set(Some(lock()));
    }
    extern "C" fn in_parent() {
        HELD_STATE.0.set(None);
    }
    extern "C" fn in_child() {
        GENERATION.fetch_add(1, Ordering::Relaxed);
        IS_HALF_LOADED.fetch_or(LOADING.load(Ordering::SeqCst) != 0, Ordering::Relaxed);
        if !is_busy() {
            // No child borrows this copy of the memory.
            BORROWED.set(null_mut());
            BORROWERS.store(0, Ordering::Relaxed);
            HELD_WORK.0.set(None);
            // SAFETY: no guard of it is left: before libdaos was loaded the fork didn't wait for them, but their threads are gone.
            unsafe { AT_WORK.0.get().write(RwLock::new(())) };
        }
        HELD_STATE.0.set(None);
    }
    // SAFETY: plain functions. Without memory for them forks are what they are without us.
    unsafe { libc::pthread_atfork(Some(before), Some(in_parent), Some(in_child)) };
}

/// Lets forks wait until nobody is at work. To be called after libdaos has registered its own handlers: the last to come is
/// the first to be called, and who is at work needs the locks that libdaos takes.
pub fn watch_forks_at_work() {
    extern "C" fn before() {
        if !is_busy() {
            HELD_WORK.0.set(Some(AT_WORK.get().write().unwrap_or_else(PoisonError::into_inner)));
        }
    }
    extern "C" fn after() {
        if !is_busy() {
            HELD_WORK.0.set(None);
        }
    }
    // SAFETY: as above.
    unsafe { libc::pthread_atfork(Some(before), Some(after), Some(after)) };
}

/// Has a forked process do something for a borrower; what it found.
///
/// # Errors
/// What `work` says; EAGAIN: no process could be made.
pub fn in_helper(work: impl FnOnce() -> Result<Vec<u8>> + Send) -> Result<Vec<u8>> {
    let mut ends = [0; 2];
    // SAFETY: room for two descriptors.
    if unsafe { libc::pipe2(ends.as_mut_ptr(), libc::O_CLOEXEC) } != 0 {
        return Errno::err(libc::EAGAIN);
    }
    // SAFETY: both are fresh, and each file closes one.
    let [mut from, mut to] = ends.map(|end| unsafe { std::fs::File::from_raw_fd(end) });
    // SAFETY: the child ends below and never returns.
    match unsafe { libc::fork() } {
        -1 => Errno::err(libc::EAGAIN),
        0 => {
            become_owner();
            // On a stack of its own: `posix_spawn` gives its child a small one.
            let on_thread = || {
                BUSY.set(true);
                work()
            };
            let done = std::thread::scope(|scope| scope.spawn(on_thread).join());
            let (errno, found) = match done.unwrap_or(Errno::err(libc::EIO)) {
                Ok(found) => (0, found),
                Err(Errno(errno)) => (errno, Vec::new()),
            };
            let told = to.write_all(&errno.to_ne_bytes()).and_then(|()| to.write_all(&found));
            raw::numbers(libc::SYS_exit_group, told.is_err().into(), 0, 0);
            Errno::err(libc::EIO)
        }
        child => {
            drop(to);
            let mut answer = Vec::new();
            let read = from.read_to_end(&mut answer);
            // SAFETY: our own child; its status doesn't matter.
            unsafe { libc::waitpid(child, null_mut(), 0) };
            let (errno, found) = answer.split_first_chunk::<4>().ok_or(Errno(libc::EIO))?;
            match i32::from_ne_bytes(*errno) {
                0 if read.is_ok() => Ok(found.to_vec()),
                0 => Errno::err(libc::EIO),
                errno => Errno::err(errno),
            }
        }
    }
}

/// A forked process has its memory to itself: a borrower's state becomes the process's.
fn become_owner() {
    let state = BORROWED.replace(null_mut());
    BORROWERS.store(0, Ordering::Relaxed);
    // SAFETY: this process's own copy of the box.
    if let Some(process) = unsafe { state.as_mut() }.and_then(|state| state.process.take()) {
        *lock() = process;
    }
}
