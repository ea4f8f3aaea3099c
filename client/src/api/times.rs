//! The table of original times, by which the files of a restored container keep their mtime and ctime.
//!
//! libdfs derives both from the epochs of an object's last changes, and a receive writes at new epochs. So it notes each object's
//! epochs in the source, and queries answer with those until the object is changed here. Nothing in an object is rewritten, so this
//! needs no encryption key. The table is an object, and is part of snapshots and rollback.
//!
//! Cost: a container with a table sends one fetch beside each query of times, and one punch after each removal. Others send nothing.
//!
//! # Format
//!
//! The property [`co::TIMES_CLASS`] has the table's object class. Its ID has the type of object ID tables, so that listings leave it
//! out, and 2^64-1 for their epoch. Its values are neither encrypted nor compressed.
//!
//! | dkey | akey | single value; numbers are little-endian |
//! |---|---|---|
//! | `format` | `format` | one byte: 1 |
//! | the low byte of the akey's Murmur hash | an object ID: low half, high half | three u64: the newest epoch that a receive can have written; the two epochs of [`Times`] |

use super::cached_stats;
use crate::container::handle::Container;
use crate::object::handle::{OPEN_KEYS_EPOCH, OPEN_RO, OPEN_RW, Object};
use crate::object::split::Akeys;
use crate::object::times_table::{keys_of, open_table};
use crate::read::entries::CachedDirectory;
use crate::read::fan_out::CONCURRENT_SHARDS;
use crate::runtime::context::Context;
use crate::runtime::memory::UserMemory;
use crate::tx::view::View;
use daos_common::props::{Prop, PropValue, co};
use daos_common::{Der, Epoch, Iod, IodKind, Iods, ObjectId, Result};
use daos_wire::object::ObjQueryKeyReply;
use daos_wire::stream::Times;
use futures_util::future::join;
use futures_util::{StreamExt, stream};
use smallvec::smallvec;
use std::rc::Rc;
use std::sync::Arc;

const FORMAT_KEY: &[u8] = b"format";
const FORMAT: [u8; 1] = [1];
/// Dkeys that hold rows.
const DKEYS: u32 = 256;
const ROW_BYTES: usize = 24;
/// Rows in one update.
const UPDATE_ROWS: usize = 128;

/// What the table has of one object.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Row {
    /// Changes up to this epoch are a receive's; later ones were made here.
    received_until: Epoch,
    original: Times,
}

impl Row {
    fn pack(self) -> [u8; ROW_BYTES] {
        let words = [self.received_until, self.original.written, self.original.keys_changed].map(u64::to_le_bytes);
        std::array::from_fn(|at| words[at / 8][at % 8])
    }

    fn unpack(bytes: [u8; ROW_BYTES]) -> Row {
        let word = |number: usize| u64::from_le_bytes(std::array::from_fn(|at| bytes[8 * number + at]));
        Row { received_until: word(0), original: Times { written: word(1), keys_changed: word(2) } }
    }

    /// The times to tell of an object that has these here. They are 0 if it was empty, so that nothing was received.
    fn translate(self, here: Times) -> Times {
        let choose = |here, original| if here <= self.received_until { original } else { here };
        Times {
            written: choose(here.written, self.original.written),
            keys_changed: choose(here.keys_changed, self.original.keys_changed),
        }
    }
}

fn single(akey: &[u8], bytes: usize) -> Iod {
    Iod { akey: akey.into(), kind: IodKind::Single, size: bytes as u64, recxs: Vec::new(), flags: 0 }
}

/// Whether a backup carries an object's times. libdfs reads none of its lock tables, and they vanish without the punch that drops a row.
pub(super) fn are_kept(oid: ObjectId) -> bool {
    const LOCK_TABLE_TYPE: u8 = 7;
    oid.type_byte() != LOCK_TABLE_TYPE
}

/// The times in the answer to a key query.
fn times_of(reply: &ObjQueryKeyReply) -> Times {
    Times { written: reply.max_epoch, keys_changed: reply.max_epoch.saturating_sub(reply.keys_age) }
}

/// The epochs of an object's last changes. If it was restored and not changed since, they are the original's.
///
/// # Errors
/// As [`Object::query_key`].
pub async fn of(object: &Object, context: &Rc<Context>, view: impl Into<View>) -> Result<Times> {
    let view = view.into();
    let query = || object.query_key(context, &view, 0, Vec::new(), Vec::new());
    let times = async || Ok(with_times(object, context, &view, query).await?.1);
    match CachedDirectory::of(object, &view).filter(|_| object.mode() & OPEN_KEYS_EPOCH != 0) {
        Some(directory) => Box::pin(cached_stats::times(&directory, context, times)).await,
        None => times().await,
    }
}

/// The answer to a key query of an object, and the times that it stands for.
///
/// # Errors
/// The query's; `DF_INVAL`: the table is damaged; as [`Object::fetch`].
pub(super) async fn with_times<F: Future<Output = Result<ObjQueryKeyReply>>>(
    object: &Object,
    context: &Rc<Context>,
    view: &View,
    query: impl FnOnce() -> F,
) -> Result<(ObjQueryKeyReply, Times)> {
    let (reply, row) = match object.container.times_class {
        0 => (query().await, Ok(None)),
        _ => Box::pin(join(query(), fetch_row(object, context, view))).await,
    };
    let reply = reply?;
    let here = times_of(&reply);
    Ok((reply, row?.map_or(here, |row| row.translate(here))))
}

async fn fetch_row(object: &Object, context: &Rc<Context>, view: &View) -> Result<Option<Row>> {
    // The table changes only while the container is open exclusively, so a transaction needn't note this read.
    let view = match view {
        View::In(transaction) => &transaction.fixed.map_or(View::Newest, View::At),
        view => view,
    };
    let table = open_table(&object.container, object.container.times_class, OPEN_RO)?;
    let ((dkey, akey), mut bytes) = (keys_of(object.oid), [0; ROW_BYTES]);
    let memory = [UserMemory::of_buffer(&mut bytes)];
    let akeys = Akeys::new(smallvec![single(&akey, ROW_BYTES)], &memory, |_, given| Ok(given))?;
    let (found, _) = table.send_fetch(context, view, 0, &dkey, &akeys).await?;
    match found.first().map_or(0, |found| found.size as usize) {
        0 => Ok(None),
        ROW_BYTES => Ok(Some(Row::unpack(bytes))),
        size => Err(Der::DF_INVAL.err(format!("object {}: its original times have {size} bytes", object.oid))),
    }
}

/// The table, open for a receive that has written all its objects. The container is open exclusively, and as it is stored.
pub(super) struct TimesWriter {
    table: Arc<Object>,
    received_until: Epoch,
}

impl TimesWriter {
    /// Opens a container's table, or makes one.
    ///
    /// # Errors
    /// As [`Container::set_props`] and [`Object::update`].
    pub(super) async fn open(context: &Rc<Context>, container: &Arc<Container>) -> Result<TimesWriter> {
        let mut class = container.times_class;
        if class == 0 {
            class = container.table_class(DKEYS)?.id();
            let value = PropValue::Number(class.into());
            container.set_props(context, vec![Prop { number: co::TIMES_CLASS, value }]).await?;
        }
        let table = open_table(container, class, OPEN_RW)?;
        // This write is later than every snapshot, and so than all that earlier handles have received.
        let (iods, memory) = (smallvec![single(FORMAT_KEY, FORMAT.len())], [UserMemory::of_bytes(&FORMAT)]);
        table.update(context, View::Newest, 0, FORMAT_KEY.into(), iods, &memory).await?;
        Ok(TimesWriter { table, received_until: container.seen_epoch() })
    }

    /// Notes the original times of objects, each named once. Those without any lose their rows.
    ///
    /// # Errors
    /// As [`Object::update`].
    pub(super) async fn write(&self, context: &Rc<Context>, objects: &[(ObjectId, Option<Times>)]) -> Result<()> {
        let row = |original| Row { received_until: self.received_until, original }.pack();
        let mut rows: Vec<_> = objects.iter().map(|(oid, times)| (keys_of(*oid), times.map(row))).collect();
        rows.sort_unstable();
        let of_dkeys = rows.chunk_by(|one, other| one.0.0 == other.0.0);
        let updates = of_dkeys.flat_map(|rows| rows.chunks(UPDATE_ROWS)).map(async |rows| {
            let dkey = &rows[0].0.0[..];
            let mut iods = Iods::new();
            let mut memory = Vec::new();
            let mut removed = Vec::new();
            for ((_, akey), row) in rows {
                if let Some(row) = row {
                    iods.push(single(akey, ROW_BYTES));
                    memory.push(UserMemory::of_bytes(row));
                } else {
                    removed.push(akey.clone());
                }
            }
            // An akey whose value alone is punched stays for good.
            if !removed.is_empty() {
                self.table.punch_akeys(context, View::Newest, 0, dkey.to_vec(), removed).await?;
            }
            if iods.is_empty() {
                return Ok(());
            }
            self.table.update(context, View::Newest, 0, dkey.into(), iods, &memory).await
        });
        // All end before the first error is told: they use the memory of `rows`.
        stream::iter(updates).buffer_unordered(CONCURRENT_SHARDS).fold(Ok(()), async |all, one| all.and(one)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROW: Row = Row { received_until: 0x0150, original: Times { written: 7, keys_changed: 5 } };

    /// Aim: rows and their keys stay as they were first stored.
    #[test]
    fn first_stored_form() {
        let bytes = [0x50, 1, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0];
        assert_eq!((ROW.pack(), Row::unpack(bytes)), (bytes, ROW));
        let akey = vec![1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0];
        assert_eq!(keys_of(ObjectId { lo: 1, hi: 2 }), ([192], akey));
    }

    /// Aim: each of the two times is the original's until it changes here.
    #[test]
    fn local_changes_show() {
        let told = |written, keys_changed| ROW.translate(Times { written, keys_changed });
        assert_eq!(told(0x0150, 0x0140), ROW.original);
        assert_eq!(told(0x0151, 0x0140), Times { written: 0x0151, keys_changed: 5 });
        assert_eq!(told(0x0152, 0x0151), Times { written: 0x0152, keys_changed: 0x0151 });
        assert_eq!(told(0, 0), ROW.original);
    }
}
