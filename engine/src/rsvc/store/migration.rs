//! Reads the VOS store that earlier releases kept a pool service in.
//!
//! Its records are the akeys of one dkey, and an empty one is removed. Those of the replica itself begin with `r/`. The file is only
//! read, so it doesn't matter whether it is full, or has an entry that VOS couldn't apply.

use super::content::{Content, Item};
use super::file::{Place, damaged};
use crate::rsvc::types::{Records, Types};
use daos_common::{Epoch, Iod, IodKind, ObjectId, Result, UnitOid, stored};
use daos_raft::{Entry, LogId};
use daos_vos::{Durability, VosCont, VosPool};
use daos_wire::object::{ListKind, Listed};
use openraft::LogIdOptionExt;
use serde::de::DeserializeOwned;
use std::io::Read;
use uuid::Uuid;

/// How the file begins.
const MAGIC: &[u8; 8] = b"DAOSVOS\x01";
pub(super) const CONTAINER: Uuid = Uuid::from_u128(0x0072_6462_5f72_6563_6f72_6473);
pub(super) const OBJECT: UnitOid = UnitOid { oid: ObjectId { lo: 1, hi: 0 }, shard: 0, layout: 0 };
pub(super) const DKEY: &[u8] = b"pool";
/// Akeys listed at once.
const BATCH: u32 = 128;

/// The content of the store; `None` if it isn't one of VOS.
pub(super) fn read(place: &Place) -> Result<Option<Content>> {
    let mut magic = Vec::new();
    std::fs::File::open(&place.path)?.take(MAGIC.len() as u64).read_to_end(&mut magic)?;
    if magic != MAGIC {
        return Ok(None);
    }
    let vos = VosPool::open(&place.path, Durability::Scratch)?;
    if vos.pool() != place.pool {
        return Err(damaged(format_args!("it belongs to pool {}", vos.pool())));
    }
    let records = read_records(&vos)?;
    let rank = own(&records, b"r/rank")?.ok_or_else(|| damaged("it names no rank"))?;
    let mut content = Content::new(place.pool, rank, own(&records, b"r/applied")?.unwrap_or_default());
    content.log.vote = own(&records, b"r/vote")?;
    if own::<LogId<u32>>(&records, b"r/purged")? > content.log.purged {
        return Err(damaged("it lacks entries that were never applied"));
    }
    for (key, value) in records {
        // The index follows, big-endian, so these come in order.
        if key.starts_with(b"r/entry/") {
            let entry: Entry<Types> = stored::decode(&value)?;
            if entry.log_id.index >= content.log.purged.next_index() {
                content.replay(Item::Entry(entry))?;
            }
        } else if !key.starts_with(b"r/") {
            content.image.write(&key.into(), Some(&value.into()));
        }
    }
    Ok(Some(content))
}

fn own<T: DeserializeOwned>(records: &Records, key: &[u8]) -> Result<Option<T>> {
    records.get(key).map(|value| stored::decode(value)).transpose()
}

fn read_records(vos: &VosPool) -> Result<Records> {
    let (container, epoch) = (vos.container(CONTAINER, false)?, vos.newest_epoch()?);
    let (mut records, mut anchor) = (Records::new(), Vec::new());
    loop {
        let listed = container.list(OBJECT, epoch, &ListKind::Akeys, DKEY, &anchor, BATCH, u64::from(BATCH) * 1024)?;
        let keys = match listed.entries {
            Listed::Keys(keys) if listed.eof || !keys.is_empty() => keys,
            _ => return Err(damaged("its keys can't be listed")),
        };
        for key in keys.iter() {
            records.extend(read_value(vos, &container, epoch, key)?.map(|value| (key.to_vec(), value)));
        }
        if listed.eof {
            return Ok(records);
        }
        anchor = listed.anchor;
    }
}

fn read_value(vos: &VosPool, container: &VosCont, epoch: Epoch, key: &[u8]) -> Result<Option<Vec<u8>>> {
    let size = container.fetch(OBJECT, epoch, DKEY, 0, &[single(key, 0)])?.iods.first().map_or(0, |iod| iod.size);
    if size == 0 {
        return Ok(None);
    }
    let (fetch, mut value) = (container.fetch(OBJECT, epoch, DKEY, 0, &[single(key, size)])?, Vec::new());
    for place in fetch.iods.iter().flat_map(|iod| &iod.places) {
        match place {
            daos_vos::Place::Arena { .. } => value.extend_from_slice(vos.bytes(&fetch, *place)),
            _ => return Err(damaged("a record is not in the arena")),
        }
    }
    Ok(Some(value))
}

pub(super) fn single(key: &[u8], size: u64) -> Iod {
    Iod { akey: key.into(), kind: IodKind::Single, size, recxs: Vec::new(), flags: 0 }
}
