//! The stored locks of a file: single values below one dkey.
//!
//! The first [`ROOT_ENTRIES`] entries are in the *root*, a list that clients of all releases read and write. Further ones overflow into
//! an interval tree, with an akey for each page. So a change reads the root and a few pages, however many locks there are.
//!
//! For releases up to 0.3, the root also has the bounds of the tree, as one or two locks of the container's *overflow session*. Every
//! client with an entry in a tree renews that session. If it has expired, an old client may remove those locks; the tree then counts as
//! empty, and its pages are overwritten or go with the dkey. Their tag is the number of the last page that was allocated.
//!
//! Every change writes the root, so that it conflicts with an old client's transaction.

use crate::change::{BATCH, Change, Outcome, Request};
use crate::codec::{decode, encode};
use crate::entry::{Entry, Range};
use crate::root;
use crate::tree::{Item, Node, PageId, TOP, Tree, damaged};
use daos_common::{Der, ObjectId, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

/// The dkey of a table.
pub const DKEY: &[u8] = b"locks";
/// That of a session's heartbeat.
pub const SESSION_DKEY: &[u8] = b"session";
/// The type of the objects that have them (`DAOS_OT_MULTI_LEXICAL`).
pub const OBJECT_TYPE: u8 = 7;
/// No value is longer. Old clients fill the root up to this.
pub const VALUE_BYTES_MAX: usize = 32 << 10;
/// A root with so many entries takes no more.
pub const ROOT_ENTRIES: usize = 64;
pub(crate) const ROOT_AKEY: &[u8] = b"table";

/// Where a table is read, at one epoch.
pub trait Source {
    /// How many pages a change may visit. It fails with `NOTSUPPORTED` beyond that.
    const VISITS_MAX: u32;

    /// The value of an akey; empty if it has none.
    ///
    /// # Errors
    /// Any; it ends the change.
    fn value(&mut self, akey: &[u8]) -> Result<Vec<u8>>;
}

/// What a change has to store, atomically.
#[derive(PartialEq, Eq, Debug)]
pub enum Writes {
    /// Nothing.
    None,
    /// A punch of the dkey.
    Punch,
    /// Changes of akeys.
    Akeys {
        /// New values by akey; at least one.
        update: BTreeMap<Vec<u8>, Vec<u8>>,
        /// Akeys to punch.
        punch: Vec<Vec<u8>>,
    },
}

/// Decides a request.
///
/// # Errors
/// `INVAL`: a malformed request; `IO`: a damaged table; `REC2BIG`: old clients have filled the root; those of [`Source`].
pub fn apply(request: &Request, source: impl Source) -> Result<(Outcome, Writes)> {
    let Change { require, remove, add } = &request.change;
    if [require, remove, add].iter().any(|list| list.len() > BATCH) {
        return Err(Der::INVAL.err(format!("a change of more than {BATCH} file locks")));
    } else if add.iter().any(|entry| entry.range.first > entry.range.last || entry.session == request.overflow) {
        return Err(Der::INVAL.err("a file lock without bytes, or without a session of its own"));
    }
    let mut table = Table::open(source, request.overflow)?;
    let outcome = table.change(request)?;
    let writes = if outcome == Outcome::Done { table.finish()? } else { Writes::None };
    Ok((outcome, writes))
}

/// Removes all entries of a session of release 0.3 or older.
///
/// # Errors
/// As [`apply`].
pub fn drop_old_session(session: ObjectId, overflow: ObjectId, source: impl Source) -> Result<Writes> {
    let mut table = Table::open(source, overflow)?;
    table.is_root_changed = table.root.extract_if(.., |entry| entry.session == session).count() > 0;
    table.finish()
}

impl Item for Entry {
    fn range(&self) -> Range {
        self.range
    }
}

struct Table<S> {
    /// Without the bounds of the tree.
    root: Vec<Entry>,
    is_root_changed: bool,
    overflow: ObjectId,
    tree: Pages<S>,
}

impl<S: Source> Table<S> {
    fn open(mut source: S, overflow: ObjectId) -> Result<Table<S>> {
        let mut root = root::unpack(&source.value(ROOT_AKEY)?).ok_or_else(damaged)?;
        let allocated = root.extract_if(.., |entry| entry.session == overflow).map(|bound| bound.tag).max();
        let known = BTreeMap::from_iter(allocated.is_none().then(|| (TOP, Arc::new(Node::EMPTY))));
        let tree = Pages { source, known, written: BTreeSet::new(), allocated: allocated.unwrap_or(0), visits: 0 };
        Ok(Table { root, is_root_changed: false, overflow, tree })
    }

    fn change(&mut self, request: &Request) -> Result<Outcome> {
        let Change { require, remove, add } = &request.change;
        // Tags are never used again, so this is a repetition.
        if !add.is_empty() && self.has_all(add)? {
            return Ok(Outcome::Done);
        } else if !self.has_all(require)? {
            return Ok(Outcome::Missing);
        }
        for entry in add {
            let blockers = self.blockers(entry)?;
            if !blockers.is_empty() {
                return Ok(Outcome::Blocked(blockers));
            }
        }
        if request.is_dry_run {
            return Ok(Outcome::Done);
        }
        for entry in remove {
            match self.root.extract_if(.., |other| other == entry).count() {
                0 => self.tree.remove(entry)?,
                _ => self.is_root_changed = true,
            }
        }
        for entry in add {
            if self.root.len() < ROOT_ENTRIES {
                self.root.push(*entry);
                self.is_root_changed = true;
            } else if request.renews_overflow {
                self.tree.insert(*entry)?;
            } else {
                return Ok(Outcome::RootFull);
            }
        }
        Ok(Outcome::Done)
    }

    fn has_all(&mut self, entries: &[Entry]) -> Result<bool> {
        for entry in entries {
            if !self.root.contains(entry) && !self.tree.contains(entry)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn blockers(&mut self, wanted: &Entry) -> Result<Vec<Entry>> {
        let mut found = Vec::new();
        let mut note = |entry: &Entry| {
            if entry.session != wanted.session && entry.range.conflicts_with(wanted.range) {
                found.push(*entry);
            }
            if found.len() < BATCH { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        if self.root.iter().try_for_each(&mut note).is_continue() {
            self.tree.each_conflict(wanted.range, note)?;
        }
        Ok(found)
    }

    fn finish(self) -> Result<Writes> {
        let Table { mut root, is_root_changed, overflow, mut tree } = self;
        if !is_root_changed && tree.written.is_empty() {
            return Ok(Writes::None);
        }
        let bounds = tree.read(TOP)?.bounds().ranges();
        root.extend(bounds.map(|range| Entry { range, session: overflow, tag: tree.allocated, pid: 0 }));
        if root.is_empty() {
            return Ok(Writes::Punch);
        }
        let root = root::pack(&root);
        if root.len() > VALUE_BYTES_MAX {
            return Err(Der::REC2BIG.err("clients of release 0.3 or older have filled a file's lock table"));
        }
        let (mut update, mut punch) = (BTreeMap::from([(ROOT_AKEY.to_vec(), root)]), Vec::new());
        for page in tree.written {
            let node = &*tree.known[&page];
            if *node == Node::EMPTY {
                punch.push(akey_of(page));
            } else {
                update.insert(akey_of(page), encode(node));
            }
        }
        Ok(Writes::Akeys { update, punch })
    }
}

/// The pages that one change has read or written.
struct Pages<S> {
    source: S,
    known: BTreeMap<PageId, Arc<Node<Entry>>>,
    written: BTreeSet<PageId>,
    allocated: u64,
    visits: u32,
}

fn akey_of(page: PageId) -> Vec<u8> {
    format!("page-{}", page.0).into_bytes()
}

impl<S: Source> Tree<Entry> for Pages<S> {
    fn read(&mut self, page: PageId) -> Result<Arc<Node<Entry>>> {
        self.visits += 1;
        if self.visits > S::VISITS_MAX {
            return Err(Der::NOTSUPPORTED.err(format!("a change of file locks visits over {} pages", S::VISITS_MAX)));
        } else if let Some(node) = self.known.get(&page) {
            return Ok(node.clone());
        }
        let bytes = self.source.value(&akey_of(page))?;
        // A page is missing after a loss of data. The holders of its locks find that out when they reclaim them.
        let node: Node<Entry> = if bytes.is_empty() { Node::EMPTY } else { decode(&bytes)? };
        if node.is_overfull() {
            return Err(damaged());
        }
        Ok(self.known.entry(page).or_insert(Arc::new(node)).clone())
    }

    fn write(&mut self, page: PageId, node: Node<Entry>) {
        self.known.insert(page, Arc::new(node));
        self.written.insert(page);
    }

    fn allocate(&mut self) -> Result<PageId> {
        self.allocated = self.allocated.checked_add(1).ok_or_else(damaged)?;
        Ok(PageId(self.allocated))
    }
}
