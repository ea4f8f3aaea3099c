//! Pages of a bucket's keys.
//!
//! Cost beside that of the [`Listing`]: for each object a round trip for its entry, and one for its size beside those of others.

use super::bucket::Session;
use super::object::Info;
use daos_dfs::errno::Result;
use daos_dfs_objects::{Item, Listing, Selection, Windows};
use std::time::Instant;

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
        key.get(..self.selection().common_prefix(key.as_bytes())?.len())
    }

    fn selection(&self) -> Selection<'_> {
        Selection { prefix: self.prefix.as_bytes(), delimiter: self.delimiter.as_bytes(), after: self.after.as_bytes() }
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
    let (mut listing, mut items) = (Listing::new(session, windows, query.selection(), query.begun)?, Vec::new());
    let text = |key: &[u8]| String::from_utf8_lossy(key).into_owned();
    let directory_of = |item: &Item| if let Item::File { parent, .. } = item { Some(parent.node.oid) } else { None };
    // One more than the page holds tells that it is truncated.
    while query.limit > 0 && items.len() <= query.limit {
        let batch = listing.by_ref().take(query.limit + 1 - items.len()).collect::<Result<Vec<_>>>()?;
        if batch.is_empty() {
            break;
        }
        for run in batch.chunk_by(|one, next| directory_of(&one.1).is_some_and(|it| Some(it) == directory_of(&next.1)))
        {
            match &run[0] {
                (key, Item::CommonPrefix) => items.push((text(key), None)),
                (key, Item::Directory(it)) => {
                    items.extend(Info::of_marker(&it.entry).map(|info| (text(key), Some(info))))
                }
                (first, Item::File { parent, name, .. }) => {
                    let names: Vec<_> = run.iter().map(|(key, _)| &key[first.len() - name.len()..]).collect();
                    let files =
                        run.iter().map(|(key, _)| text(key)).zip(Info::read_each(session, &parent.node, &names)?);
                    items.extend(files.filter(|(_, info)| info.is_some()));
                }
            }
        }
    }
    let is_truncated = items.len() > query.limit;
    items.truncate(query.limit);
    Ok(Page { items, is_truncated })
}
