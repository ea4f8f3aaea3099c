//! Filtered readdirplus: lists a directory with the inodes of its entries, many in one RPC, and the engines apply the predicate.

use super::entry;
use super::entry::{INODE, INODE_BYTES, Inode, NAME_MAX};
use crate::errno::Result;
use daos_api::{Anchor, ContRef, FilterPart, Object, TxRef};

pub use daos_api::Filter;

const BINARY: &str = "DAOS_FILTER_TYPE_BINARY";
const U32: &str = "DAOS_FILTER_TYPE_UINTEGER4";
const U64: &str = "DAOS_FILTER_TYPE_UINTEGER8";

/// Which entries are wanted.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Predicate {
    /// Pattern of the name: `%` stands for any text, `_` for a character, `\` takes their meaning from them.
    pub name: Option<Vec<u8>>,
    /// Changed (ctime of the entry) after this second.
    pub newer_than: Option<u64>,
    /// Directories have to meet the conditions too; else all of them are wanted, for the way down.
    pub filters_directories: bool,
}

/// Lets every entry through.
pub static EVERYTHING: Filter =
    Filter { akey: INODE, value_bytes: INODE_BYTES, dkey_bytes: NAME_MAX, condition: Vec::new() };

impl Predicate {
    /// In the engines' form; sends nothing.
    pub fn filter(&self) -> Filter {
        use FilterPart::{Constant, Dkey, Field, Function};
        let mut condition = Vec::new();
        let conditions = usize::from(self.name.is_some()) + usize::from(self.newer_than.is_some());
        if conditions > 0 && !self.filters_directories {
            condition.extend(["DAOS_FILTER_FUNC_OR", "DAOS_FILTER_FUNC_EQ", "DAOS_FILTER_FUNC_BITAND"].map(Function));
            condition.push(Field(U32, entry::offset::MODE as usize, 4));
            condition.extend([libc::S_IFMT, libc::S_IFDIR].map(|bits| Constant(U32, bits.to_ne_bytes().into())));
        }
        if conditions == 2 {
            condition.push(Function("DAOS_FILTER_FUNC_AND"));
        }
        if let Some(pattern) = &self.name {
            condition.extend([Function("DAOS_FILTER_FUNC_LIKE"), Dkey, Constant(BINARY, pattern.clone())]);
        }
        if let Some(second) = self.newer_than {
            let ctime = Field(U64, entry::offset::CTIME as usize, 8);
            condition.extend([Function("DAOS_FILTER_FUNC_GT"), ctime, Constant(U64, second.to_ne_bytes().into())]);
        }
        Filter { condition, ..EVERYTHING }
    }
}

/// Lists up to `limit` entries that pass the filter from the anchor on, each with the inode as it stands in the entry (not
/// the shared one of a file with several names). None is no end. Adds to `scanned` how many entries were looked at.
///
/// # Errors
/// What the pipeline gives.
pub fn list(
    cont: ContRef,
    tx: TxRef,
    directory: &Object,
    filter: &Filter,
    anchor: &mut Anchor,
    limit: usize,
    scanned: &mut u64,
) -> Result<Vec<(Vec<u8>, Inode)>> {
    let mut entries = Vec::new();
    *scanned += filter.list((cont, directory), tx, anchor, limit, |name, inode| {
        entries.extend(inode.first_chunk().map(|inode| (name.to_vec(), Inode::unpack(inode))));
    })?;
    Ok(entries)
}
