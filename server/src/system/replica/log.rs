//! The Raft log of the system database, written behind by the [`Disk`] into the files that [`super::files`] describes.
//!
//! Raft is told at once that a write is done. That is safe because nothing that rests on it leaves the replica before it is durable:
//!
//! | what leaves | waits for |
//! |---|---|
//! | an append, or its answer | the vote, and the log up to the last entry that it names |
//! | a vote or a snapshot, or its answer | the vote and the whole log |
//! | the answer to a proposal; the published state | all earlier writes |
//!
//! So heartbeats, which name entries that are durable already, pass while the disk is busy. After a failed write nothing more is written
//! or let out. The queue is bounded by its users, who wait before they send more.

use super::disk::Disk;
use super::files::{Content, Database, Files, Image, LogFile, Record, Start};
use super::types::{Entry, LogId, Types, Vote};
use daos_common::{Der, Error, Result};
use daos_raft::{LogContent, LogStore, Message};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::watch;

/// The files, as the I/O thread has them.
pub(super) struct Store {
    files: Files,
    file: LogFile,
    start: Start,
    entries: BTreeMap<u64, Entry>,
    /// The last entry of the stored snapshot.
    imaged: Option<LogId>,
    /// How far Raft has compacted the log. It may say so before it hands over the snapshot that covers this.
    purged: Option<LogId>,
}

impl Store {
    /// # Errors
    /// What the file system says.
    pub(super) fn open(files: Files, content: &Content) -> Result<Store> {
        let (start, entries) = (content.start.clone(), content.entries.clone());
        let imaged = content.image.as_ref().and_then(|image| image.last);
        Ok(Store { file: files.open_log()?, files, purged: start.purged, start, entries, imaged })
    }

    /// # Errors
    /// What the file system says.
    pub(super) fn save_snapshot(&mut self, image: &Image) -> Result<()> {
        self.file.with_reserve(|| self.files.write_snapshot(image))?;
        self.imaged = image.last;
        self.compact()
    }

    fn compact(&mut self) -> Result<()> {
        let is_due = self.purged > self.start.purged && self.purged <= self.imaged;
        let Some(last) = self.purged.filter(|_| is_due) else { return Ok(()) };
        self.entries.retain(|index, _| *index > last.index);
        self.start.purged = Some(last);
        self.rewrite()
    }

    fn rewrite(&mut self) -> Result<()> {
        self.file = self.file.with_reserve(|| self.files.write_log(&self.start, self.entries.values()))?;
        Ok(())
    }
}

/// The number of a write, from 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) struct Ticket(u64);

/// The last log index that a message rests on, or the first that a write affects.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Reach(u64);

impl Reach {
    /// Of a write that every message rests on.
    pub(super) const ORIGIN: Reach = Reach(0);

    /// `None`: the message promises nothing.
    pub(super) fn of(message: &Message<Types>) -> Option<Reach> {
        match message {
            Message::Hello => None,
            Message::Append(request) => {
                let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
                Some(Reach(last.map_or(0, |last| last.index)))
            }
            _ => Some(Reach(u64::MAX)),
        }
    }
}

/// The log, on Raft's thread. Clones are the same.
#[derive(Clone)]
pub(crate) struct Log(Rc<Shared>);

struct Shared {
    disk: Disk,
    store: Arc<Mutex<Store>>,
    database: Cell<Option<Database>>,
    purged: Cell<Option<LogId>>,
    submitted: Cell<Ticket>,
    /// The last write that is durable, or the first failure.
    done: watch::Sender<Result<Ticket>>,
    /// The writes that messages may have to wait for, in order.
    pending: RefCell<Vec<(Ticket, Reach)>>,
}

impl Log {
    pub(super) fn new(disk: Disk, store: Store) -> Log {
        Log(Rc::new(Shared {
            disk,
            database: Cell::new(store.start.database),
            purged: Cell::new(store.purged),
            store: Arc::new(Mutex::new(store)),
            submitted: Cell::default(),
            done: watch::Sender::new(Ok(Ticket::default())),
            pending: RefCell::default(),
        }))
    }

    /// Which database it is of; `None` until another replica has said so.
    pub(super) fn database(&self) -> Option<Database> {
        self.0.database.get()
    }

    /// Notes which database it is of.
    pub(super) fn adopt(&self, database: Database) {
        self.0.database.set(Some(database));
        self.write(Some(Reach::ORIGIN), move |store| {
            store.start.database = Some(database);
            store.rewrite()
        });
    }

    /// Queues a write. Messages that reach as far as `affects` wait for it.
    pub(super) fn write(&self, affects: Option<Reach>, job: impl FnOnce(&mut Store) -> Result<()> + Send + 'static) {
        let (ticket, oldest) = (Ticket(self.0.submitted.get().0 + 1), self.in_progress());
        self.0.submitted.set(ticket);
        self.0.pending.borrow_mut().retain(|(pending, _)| oldest.is_some_and(|oldest| *pending >= oldest));
        self.0.pending.borrow_mut().extend(affects.map(|reach| (ticket, reach)));
        let (store, done) = (self.0.store.clone(), self.0.done.clone());
        self.0.disk.submit(move || {
            let last = done.borrow().clone();
            if let Ok(last) = last {
                assert_eq!(last.0 + 1, ticket.0, "writes end in order, since a ticket stands for all before it");
                let outcome = job(&mut store.lock().unwrap_or_else(PoisonError::into_inner));
                done.send_modify(|done| *done = outcome.map(|()| ticket));
            }
        });
    }

    /// The write that the disk is at.
    pub(super) fn in_progress(&self) -> Option<Ticket> {
        let done = *self.0.done.borrow().as_ref().ok()?;
        (done < self.0.submitted.get()).then_some(Ticket(done.0 + 1))
    }

    /// Waits until a message of this reach, or its answer, may be sent.
    ///
    /// # Errors
    /// `UNREACH`: a write has failed.
    pub(super) async fn covers(&self, reach: Option<Reach>) -> Result<()> {
        let last =
            self.0.pending.borrow().iter().rfind(|(_, affects)| Some(*affects) <= reach).map(|(ticket, _)| *ticket);
        self.reached(last.unwrap_or_default()).await.map_err(|error| Der::UNREACH.err(error.to_string()))
    }

    /// Waits for all writes up to now.
    ///
    /// # Errors
    /// Of the write that has failed.
    pub(super) async fn flushed(&self) -> Result<()> {
        self.reached(self.0.submitted.get()).await
    }

    /// Waits until a write fails.
    pub(super) async fn failed(&self) -> Error {
        self.reached(Ticket(u64::MAX)).await.expect_err("no write has the last number")
    }

    async fn reached(&self, ticket: Ticket) -> Result<()> {
        let mut done = self.0.done.subscribe();
        let found = done.wait_for(|done| !done.as_ref().is_ok_and(|done| *done < ticket)).await;
        found.expect("the log has the sender").clone().map(drop)
    }
}

impl LogStore<Types> for Log {
    fn save_vote(&self, &vote: &Vote) -> Result<()> {
        self.write(Some(Reach::ORIGIN), move |store| {
            store.start.vote = Some(vote);
            store.file.add(&Record::Vote(vote))
        });
        Ok(())
    }

    fn append(&self, entries: &[Entry]) -> Result<()> {
        let entries = entries.to_vec();
        self.write(entries.first().map(|entry| Reach(entry.log_id.index)), move |store| {
            store.entries.extend(entries.iter().map(|entry| (entry.log_id.index, entry.clone())));
            store.file.add(&Record::Entries(entries))
        });
        Ok(())
    }

    fn remove(&self, indexes: &[u64], rest: &LogContent<Types>) -> Result<()> {
        let purged = rest.purged;
        if self.0.purged.replace(purged) != purged {
            self.write(None, move |store| {
                store.purged = purged;
                store.compact()
            });
        } else if let Some(&first) = indexes.first() {
            self.write(Some(Reach(first)), move |store| {
                store.entries.retain(|index, _| *index < first);
                store.rewrite()
            });
        }
        Ok(())
    }
}
