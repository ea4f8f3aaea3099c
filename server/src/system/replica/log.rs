//! The Raft log of the system database, in the file that [`super::files`] describes. Removing entries rewrites the file.

use super::files::{Database, Files, LogFile, Record, Start};
use super::types::{Entry, Types, Vote};
use daos_common::Result;
use daos_raft::{LogContent, LogStore};
use std::cell::RefCell;
use std::rc::Rc;

/// The log file and its head. Clones are the same.
#[derive(Clone)]
pub struct Log {
    files: Files,
    open: Rc<RefCell<(LogFile, Start)>>,
}

impl Log {
    /// The log that was loaded with this head.
    ///
    /// # Errors
    /// What the file system says.
    pub fn open(files: &Files, start: Start) -> Result<Log> {
        Ok(Log { files: files.clone(), open: Rc::new(RefCell::new((files.open_log()?, start))) })
    }

    /// Which database it is of; `None` until another replica has said so.
    pub fn database(&self) -> Option<Database> {
        self.open.borrow().1.database
    }

    /// Notes which database it is of.
    ///
    /// # Errors
    /// What the file system says.
    pub fn adopt(&self, database: Database) -> Result<()> {
        let entries = self.files.read_log()?.map(|(_, entries)| entries).unwrap_or_default();
        self.rewrite(|start| start.database = Some(database), entries.values())
    }

    fn rewrite<'a>(&self, change: impl FnOnce(&mut Start), entries: impl Iterator<Item = &'a Entry>) -> Result<()> {
        let mut start = self.open.borrow().1.clone();
        change(&mut start);
        self.open.replace((self.files.write_log(&start, entries)?, start));
        Ok(())
    }
}

impl LogStore<Types> for Log {
    fn save_vote(&self, vote: &Vote) -> Result<()> {
        let (file, start) = &mut *self.open.borrow_mut();
        file.add(&Record::Vote(*vote))?;
        start.vote = Some(*vote);
        Ok(())
    }

    fn append(&self, entries: &[Entry]) -> Result<()> {
        self.open.borrow_mut().0.add(&Record::Entries(entries.to_vec()))
    }

    fn remove(&self, _: &[u64], rest: &LogContent<Types>) -> Result<()> {
        self.rewrite(|start| start.purged = rest.purged, rest.entries.values())
    }
}
