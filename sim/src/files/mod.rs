//! The file workload of every run: heads, their moves, reach, appends and removals.
//!
//! Clients take turns at a few files that have a model, so each meets files that have changed since it saw them. And all append to one
//! log at the same time, where each record must stay at the offset that its client was told.

mod model;
pub(crate) mod volume;

pub(crate) use model::Modelled;

use daos_client::View;
use daos_common::{Der, ObjectId, Result};
use rand::RngExt;
use rand::rngs::StdRng;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;
use volume::{CHUNK_BYTES, HeadPlace, Volume};

/// Files with a model that are in use.
const FILES: usize = 3;
/// A log of this length is followed by a new one.
const LOG_BYTES: usize = 3 * CHUNK_BYTES as usize / 2;

/// An acknowledged append of one repeated byte.
#[derive(Clone, Debug)]
struct Record {
    range: Range<usize>,
    byte: u8,
}

/// What the clients of a container have done to its files. Methods fail with `MISMATCH` for a wrong result.
#[derive(Default)]
pub struct Files {
    /// Every file that may have been written.
    ids: RefCell<Vec<ObjectId>>,
    /// Those that no client is using right now.
    idle: RefCell<Vec<Modelled>>,
    removed: RefCell<Vec<Modelled>>,
    logs: RefCell<BTreeMap<ObjectId, Vec<Record>>>,
    current_log: Cell<Option<ObjectId>>,
}

impl Files {
    /// One operation.
    pub(crate) async fn step(&self, volume: &Volume<'_>, random: &mut StdRng) -> Result<()> {
        if random.random_ratio(1, 3) {
            return self.append(volume, random).await;
        }
        let index = random.random_range(0..FILES);
        let count = self.idle.borrow().len();
        let taken = (index < count).then(|| self.idle.borrow_mut().remove(index));
        let mut file = match taken {
            Some(file) => file,
            None => {
                let oid = self.new_id(volume, random)?;
                volume.create(oid).await.map(|()| Modelled::new(oid))?
            }
        };
        file.change(volume, random).await?;
        let checked = if random.random_ratio(1, 3) { file.check(volume, &View::Newest).await } else { Ok(()) };
        if file.is_removed { &self.removed } else { &self.idle }.borrow_mut().push(file);
        checked
    }

    /// Appends a record to the log.
    pub(crate) async fn append(&self, volume: &Volume<'_>, random: &mut StdRng) -> Result<()> {
        let log = self.current_log.get().map_or_else(|| self.new_id(volume, random), Ok)?;
        self.current_log.set(Some(log));
        let limit = if random.random_ratio(1, 3) { CHUNK_BYTES as usize } else { 500 };
        let mut bytes = vec![random.random_range(1..=u8::MAX); random.random_range(1..limit)];
        let start = volume.append(log, &mut bytes).await? as usize;
        let record = Record { range: start..start + bytes.len(), byte: bytes[0] };
        tracing::info!("log {log}: {record:?}");
        if record.range.end > LOG_BYTES && self.current_log.get() == Some(log) {
            self.current_log.set(None);
        }
        self.logs.borrow_mut().entry(log).or_default().push(record);
        if random.random_ratio(1, 4) { self.check_log(volume, log).await } else { Ok(()) }
    }

    fn new_id(&self, volume: &Volume<'_>, random: &mut StdRng) -> Result<ObjectId> {
        use HeadPlace::{Anywhere, BesideEntry, NoHead};
        let mut ids = self.ids.borrow_mut();
        let oid =
            volume.new_id(ids.len() as u64, [BesideEntry, BesideEntry, Anywhere, NoHead][random.random_range(0..4)])?;
        ids.push(oid);
        Ok(oid)
    }

    async fn check_log(&self, volume: &Volume<'_>, log: ObjectId) -> Result<()> {
        let records = self.logs.borrow()[&log].clone();
        let mut bytes = vec![0; records.iter().map(|record| record.range.end).max().unwrap_or(0)];
        volume.read(log, &View::Newest, &mut bytes).await?;
        match records.iter().find(|it| bytes[it.range.clone()] != vec![it.byte; it.range.len()]) {
            Some(lost) => Err(Der::MISMATCH.err(format!("log {log} has lost {lost:?}"))),
            None => Ok(()),
        }
    }

    /// The files that have a model, as they are now.
    pub(crate) fn modelled(&self) -> Vec<Modelled> {
        [&self.idle.borrow()[..], &self.removed.borrow()].concat()
    }

    /// Reads all files, while no client changes them.
    pub(crate) async fn check(&self, volume: &Volume<'_>) -> Result<()> {
        for file in self.modelled() {
            file.check(volume, &View::Newest).await?;
        }
        let logs: Vec<ObjectId> = self.logs.borrow().keys().copied().collect();
        for log in logs {
            self.check_log(volume, log).await?;
        }
        Ok(())
    }

    /// Compares the replicas and the parity of all files.
    pub(crate) async fn verify(&self, volume: &Volume<'_>) -> Result<()> {
        let ids = self.ids.borrow().clone();
        for oid in ids {
            volume.open(oid)?.object().verify(volume.context, 0).await?;
        }
        Ok(())
    }
}
