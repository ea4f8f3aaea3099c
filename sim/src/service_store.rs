//! The disk under a rank's pool services: slow, hung, full, failing or damaged, and losing unflushed writes with the power.
//!
//! The files are real and sparse. A job of the engine runs at once, and is answered when its flushes have taken their virtual time.
//! Only writes that aren't durable are remembered, so a loss of power costs nothing else.

use daos_common::Result;
use daos_datapath::storage::directory::Storage;
use daos_engine::node::service_disk::{Job, ServiceDisk, Worker};
use daos_fabric::Runtime;
use futures_util::StreamExt;
use rand::{RngExt, rngs::StdRng};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use uuid::Uuid;

/// What a flush of a sound disk takes.
const FLUSH_TIME: Duration = Duration::from_micros(100);
/// Between looks whether a disk still hangs.
const LOOK: Duration = Duration::from_millis(100);
/// What is kept or lost as one: less than a sector, as in persistent memory.
const TEAR_BYTES: usize = 16;

/// What a disk does.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub enum Behaviour {
    /// It works.
    #[default]
    Sound,
    /// Each flush takes this long.
    Slow(Duration),
    /// No flush completes. An engine that starts meanwhile waits.
    Hung,
    /// No file grows.
    Full,
    /// Writes and flushes fail.
    Failing,
}

/// The disk of one rank. Clones are the same.
#[derive(Clone, Default)]
pub struct ServiceStore(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    behaviour: Behaviour,
    flushes: u64,
    /// By inode.
    files: BTreeMap<u64, Volatile>,
}

/// The writes to a file that aren't durable: offsets, and the bytes that were there.
struct Volatile {
    file: File,
    /// Its rank among the files: inode numbers differ between runs.
    order: usize,
    /// Those before a flush that is under way.
    flushing: Vec<(u64, Vec<u8>)>,
    dirty: Vec<(u64, Vec<u8>)>,
}

impl ServiceStore {
    /// Sets what it does from now on.
    pub fn behave(&self, behaviour: Behaviour) {
        self.state().behaviour = behaviour;
    }

    /// The number of its flushes so far.
    pub fn flushes(&self) -> u64 {
        self.state().flushes
    }

    /// Tears the writes that aren't durable.
    pub(crate) fn lose_power(&self, random: &mut StdRng) -> Result<()> {
        let mut files = Vec::from_iter(std::mem::take(&mut self.state().files).into_values());
        files.sort_by_key(|file| file.order);
        for Volatile { file, flushing, dirty, .. } in files {
            // What follows a flush that didn't complete was never issued.
            let (torn, unwritten) = if flushing.is_empty() { (dirty, flushing) } else { (flushing, dirty) };
            unwritten.iter().rev().try_for_each(|(offset, old)| file.write_all_at(old, *offset))?;
            for (offset, old) in torn.iter().rev() {
                let lost = [0.0, 0.5, 1.0][random.random_range(0..3)];
                let pieces = (*offset..).step_by(TEAR_BYTES).zip(old.chunks(TEAR_BYTES));
                pieces.filter(|_| random.random_bool(lost)).try_for_each(|(at, old)| file.write_all_at(old, at))?;
            }
        }
        Ok(())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn behaviour(&self) -> Behaviour {
        self.state().behaviour
    }

    fn fail_if(&self, behaviour: Behaviour, errno: i32) -> io::Result<()> {
        if self.behaviour() == behaviour { Err(io::Error::from_raw_os_error(errno)) } else { Ok(()) }
    }

    fn complete_flushes(&self) {
        self.state().files.values_mut().for_each(|file| file.flushing.clear());
    }

    async fn run(&self, runtime: &Runtime, job: Job) {
        let before = self.flushes();
        let deliver = job();
        for _ in before..self.flushes() {
            runtime.sleep(if let Behaviour::Slow(time) = self.behaviour() { time } else { FLUSH_TIME }).await;
            while self.behaviour() == Behaviour::Hung {
                runtime.sleep(LOOK).await;
            }
            self.complete_flushes();
        }
        deliver();
    }
}

impl ServiceDisk for ServiceStore {
    fn worker(&self, runtime: &Runtime) -> io::Result<Worker> {
        let (sender, mut jobs) = futures_channel::mpsc::unbounded();
        let (own, clock) = (self.clone(), runtime.clone());
        let serve = async move {
            while let Some(job) = jobs.next().await {
                own.run(&clock, job).await;
            }
        };
        runtime.spawn(serve).detach();
        Ok(Worker::new(move |job| drop(sender.unbounded_send(job))))
    }

    /// No job outlives its engine here.
    fn lock(&self, _: &File) -> io::Result<()> {
        Ok(())
    }

    fn write(&self, file: &File, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.fail_if(Behaviour::Failing, libc::EIO)?;
        let (mut state, mut old) = (self.state(), vec![0; bytes.len()]);
        file.read_exact_at(&mut old, offset)?;
        let new =
            Volatile { file: file.try_clone()?, order: state.files.len(), flushing: Vec::new(), dirty: Vec::new() };
        state.files.entry(file.metadata()?.ino()).or_insert(new).dirty.push((offset, old));
        file.write_all_at(bytes, offset)
    }

    fn flush(&self, file: &File) -> io::Result<()> {
        self.fail_if(Behaviour::Failing, libc::EIO)?;
        self.complete_flushes();
        let mut state = self.state();
        state.flushes += 1;
        if let Some(file) = state.files.get_mut(&file.metadata()?.ino()) {
            file.flushing = std::mem::take(&mut file.dirty);
        }
        Ok(())
    }

    fn allocate(&self, file: &File, bytes: u64) -> io::Result<()> {
        self.fail_if(Behaviour::Full, libc::ENOSPC)?;
        file.set_len(bytes)
    }
}

/// A pool service's store in a rank's `storage`, and the offsets at which it has `text`.
fn find(storage: &Path, pool: Uuid, text: &[u8]) -> Result<(File, Vec<usize>)> {
    let path = Storage::service_path(&storage.join(pool.to_string()));
    let found = memchr::memmem::find_iter(&std::fs::read(&path)?, text).collect();
    Ok((File::options().write(true).open(path)?, found))
}

/// Whether a pool service's store in a rank's `storage` has `text`.
pub(crate) fn holds(storage: &Path, pool: Uuid, text: &[u8]) -> bool {
    find(storage, pool, text).is_ok_and(|(_, found)| !found.is_empty())
}

/// Flips a bit wherever `text` stands in such a store, and returns how often. The engine notices at its next start.
///
/// # Errors
/// `NONEXIST`: the rank has no such store.
pub fn damage(storage: &Path, pool: Uuid, text: &[u8]) -> Result<usize> {
    let (file, found) = find(storage, pool, text)?;
    found.iter().try_for_each(|at| file.write_all_at(&[text[0] ^ 1], *at as u64))?;
    Ok(found.len())
}
