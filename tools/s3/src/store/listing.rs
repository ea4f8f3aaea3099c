//! Pages of a bucket's keys in byte order: a depth-first walk over sorted names ([`super::sorted`]), from the marker on.
//!
//! Cost: a scan of each directory that the page touches, unless its window is kept; for each object a round trip for its entry, and
//! one for its size beside those of others. A common prefix costs nothing more, so a directory is one even if it is empty.

use super::bucket::Session;
use super::directory::{Directory, Trail};
use super::key::{KEY_BYTES_MAX, Key, is_reserved};
use super::object::{Info, stat_files};
use super::sorted::Windows;
use daos_dfs::errno::{Errno, Result};
use std::time::Instant;

/// Files that are read at one epoch.
const BATCH: usize = 64;

/// Which keys are wanted.
pub struct Query {
    /// What they begin with.
    pub prefix: String,
    /// Keys that have it behind the prefix are rolled up into common prefixes; empty for none.
    pub delimiter: String,
    /// Only what is greater.
    pub after: String,
    /// Most keys and common prefixes.
    pub limit: usize,
    /// When the first page was asked for: what was put since may be missed.
    pub begun: Instant,
}

impl Query {
    /// The common prefix that a key is rolled up into.
    pub fn common_prefix<'a>(&self, key: &'a str) -> Option<&'a str> {
        let rest = key.strip_prefix(&self.prefix).filter(|_| !self.delimiter.is_empty())?;
        Some(&key[..self.prefix.len() + rest.find(&self.delimiter)? + self.delimiter.len()])
    }
}

/// A part of a listing.
pub struct Page {
    /// Keys with their objects, and common prefixes without.
    pub items: Vec<(String, Option<Info>)>,
    /// More follows.
    pub is_truncated: bool,
}

/// Lists a page. Directories that the user can't read are passed over, unless the prefix names one.
///
/// # Errors
/// EACCES.
pub fn list(session: &Session, windows: &Windows, query: &Query) -> Result<Page> {
    let mut walk = Walk { session, windows, query, items: Vec::new() };
    let path = &query.prefix[..query.prefix.rfind('/').map_or(0, |slash| slash + 1)];
    if query.limit > 0
        && (path.is_empty() || Key::parse(path).is_ok())
        && let Some(trail) = Trail::whole(session, path.split_terminator('/'))?
    {
        if !session.user.may(libc::R_OK, &trail.last.entry.inode) {
            return Errno::err(libc::EACCES);
        }
        walk.directory(&trail.last, path)?;
    }
    let is_truncated = walk.is_full();
    walk.items.truncate(query.limit);
    Ok(Page { items: walk.items, is_truncated })
}

struct Walk<'a> {
    session: &'a Session,
    windows: &'a Windows,
    query: &'a Query,
    items: Vec<(String, Option<Info>)>,
}

impl Walk<'_> {
    /// One more than the page holds tells that it is truncated.
    fn is_full(&self) -> bool {
        self.items.len() > self.query.limit
    }

    /// Lists a directory whose key is `path`, and what is below it. Keys are short, and so is the recursion.
    fn directory(&mut self, directory: &Directory, path: &str) -> Result<()> {
        let Query { prefix, after, begun, .. } = self.query;
        if let Some(info) = Info::of_marker(&directory.entry).filter(|_| path.starts_with(prefix) && *path > **after) {
            self.items.push((path.to_owned(), Some(info)));
        }
        if !self.session.user.may(libc::R_OK | libc::X_OK, &directory.entry.inode) {
            return Ok(());
        }
        let stem = prefix.strip_prefix(path).unwrap_or_default();
        let marked = after.strip_prefix(path).and_then(|rest| rest.split_inclusive('/').next());
        let mut bound = stem.max(marked.unwrap_or_default()).to_owned();
        while !self.is_full() {
            let window = self.windows.get(self.session.dfs(), &directory.node, &bound, *begun)?;
            let names = window.from(&bound);
            let wanted = names.partition_point(|name| name.starts_with(stem));
            self.names(directory, path, &names[..wanted])?;
            match names.last() {
                Some(last) if !window.is_last && wanted == names.len() => bound = format!("{last}\0"),
                _ => break,
            }
        }
        Ok(())
    }

    fn names(&mut self, directory: &Directory, path: &str, names: &[Box<str>]) -> Result<()> {
        let (after, mut files) = (self.query.after.as_str(), Vec::new());
        for name in names {
            if files.len() == BATCH || self.items.len() + files.len() > self.query.limit {
                self.files(directory, path, &mut files)?;
            }
            if self.is_full() {
                break;
            }
            let key = format!("{path}{name}");
            if key.len() > KEY_BYTES_MAX || (path.is_empty() && is_reserved(name.trim_end_matches('/'))) {
                continue;
            }
            match (self.query.common_prefix(&key), name.strip_suffix('/')) {
                (Some(common), _) if common > after => {
                    self.files(directory, path, &mut files)?;
                    if self.items.last().is_none_or(|(last, _)| last != common) {
                        self.items.push((common.to_owned(), None));
                    }
                }
                (None, None) if *key > *after => files.push(&**name),
                (None, Some(name)) if *key > *after || after.starts_with(&key) => {
                    self.files(directory, path, &mut files)?;
                    match directory.child(self.session.dfs(), name) {
                        Err(Errno(libc::ENOENT | libc::ENOTDIR)) => {}
                        child => self.directory(&child?, &key)?,
                    }
                }
                _ => {}
            }
        }
        self.files(directory, path, &mut files)
    }

    /// Adds those of the files that are still there, and empties the list.
    fn files(&mut self, directory: &Directory, path: &str, names: &mut Vec<&str>) -> Result<()> {
        if !names.is_empty() {
            let (files, _) = stat_files(self.session, &directory.node, names)?;
            for (name, (entry, stat)) in names.drain(..).zip(files).filter_map(|(name, file)| Some((name, file?))) {
                self.items.push((format!("{path}{name}"), Some(Info::of_file(self.session, &entry, &stat))));
            }
        }
        Ok(())
    }
}
