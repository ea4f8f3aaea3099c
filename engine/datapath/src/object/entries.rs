//! Reads whole directory entries, with the size and time of the files whose heads are beside them (`daos_wire::entries`).
//!
//! What is unusual or damaged is left out. The client then fetches it, and gets the error or another replica's copy.

use super::query::ANCHOR_MAX_BYTES;
use super::session::{Scope, Session};
use super::summary;
use crate::io::read::Run;
use crate::io::reply::decode;
use crate::io::validate::check_key;
use crate::xstream::state::Target;
use daos_common::{Der, Epoch, Iod, IodKind, Key, Recx, Result, UnitOid, head};
use daos_fabric::Incoming;
use daos_wire as wire;
use daos_wire::entries::{
    AKEYS_MAX, ENTRIES_MAX, Entry, INODE_AKEY, INODE_BYTES, NamedEntry, ObjEntriesReply, ObjEntriesRequest, Selection,
    VALUE_MAX_BYTES,
};
use daos_wire::object::{ListKind, Listed, Summary};
use std::rc::Rc;

/// Entries that are read before other requests get their turn.
const TURN_ENTRIES: usize = 32;
/// Bytes of the keys in one listing.
const KEYS_BYTES: u64 = 32 << 10;
/// Bytes of keys and values after which the values of further entries are left out.
const ANSWER_BYTES: usize = 128 << 10;

/// Answers a request for entries.
pub(super) async fn read(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let ObjEntriesRequest { header, selection } = decode(target, incoming)?;
    let scope = match &selection {
        _ if header.epoch != 0 || header.flags != 0 => return Err(Der::INVAL.err("entries are read as they are now")),
        Selection::Names(names) if names.len() > ENTRIES_MAX => {
            return Err(Der::INVAL.err(format!("{} entries in one request; at most {ENTRIES_MAX}", names.len())));
        }
        Selection::From(anchor) if anchor.len() > ANCHOR_MAX_BYTES => {
            return Err(Der::INVAL.err(format!("anchor of {} bytes; at most {ANCHOR_MAX_BYTES}", anchor.len())));
        }
        Selection::Names(names) => {
            names.iter().try_for_each(|name| check_key("dkey", name))?;
            if let [name] = &names[..] { Scope::Dkey(name) } else { Scope::Object }
        }
        Selection::From(_) => Scope::Object,
    };
    let session = Session::open(target, &header).await?;
    session.grant.check_read()?;
    let (_, epoch) = session.read_epoch(target, &header, scope).await?;
    let (names, next) = match selection {
        Selection::Names(names) => (names, None),
        Selection::From(anchor) => list(&session, epoch, &anchor)?,
    };
    let (mut entries, mut reader) =
        (Vec::with_capacity(names.len()), Reader { target, session: &session, epoch, bytes: 0 });
    for name in names {
        let entry = reader.entry(&name).await.ok().flatten();
        let head = entry.as_ref().map_or(Ok(Summary::Untold), |entry| reader.head(entry)).unwrap_or_default();
        entries.push(NamedEntry { name, entry, head });
        if entries.len().is_multiple_of(TURN_ENTRIES) {
            target.yield_turn().await;
        }
    }
    target.counters.fetches.add(1);
    session.shard.traffic.fetched(reader.bytes as u64);
    wire::encode(&ObjEntriesReply { entries, next })
}

/// The next names, and where to go on.
fn list(session: &Session, epoch: Epoch, anchor: &[u8]) -> Result<(Vec<Key>, Option<Key>)> {
    let listed =
        session.cont.list(session.oid, epoch, &ListKind::Dkeys, &[], anchor, ENTRIES_MAX as u32, KEYS_BYTES)?;
    match &listed.entries {
        Listed::Keys(names) if listed.key_bytes_needed == 0 => {
            Ok((names.iter().map(Key::from).collect(), (!listed.eof).then(|| listed.anchor.into())))
        }
        _ => Err(Der::KEY2BIG.err("the object has a dkey that is no name")),
    }
}

struct Reader<'a> {
    target: &'a Rc<Target>,
    session: &'a Session,
    epoch: Epoch,
    /// Of the answer so far.
    bytes: usize,
}

impl Reader<'_> {
    async fn entry(&mut self, name: &[u8]) -> Result<Option<Entry>> {
        let Session { cont, oid, .. } = self.session;
        let listed =
            cont.list(*oid, self.epoch, &ListKind::Akeys, name, &[], AKEYS_MAX as u32, VALUE_MAX_BYTES as u64)?;
        let Listed::Keys(akeys) = listed.entries else { return Ok(None) };
        if !listed.eof || listed.key_bytes_needed != 0 {
            return Ok(None);
        }
        let mut entry = Entry { akeys: Vec::with_capacity(akeys.len()) };
        for akey in akeys.iter() {
            let is_wanted = akey == INODE_AKEY || self.bytes < ANSWER_BYTES;
            let value = if is_wanted { self.value(name, akey).await? } else { None };
            self.bytes += akey.len() + value.as_ref().map_or(0, |value| value.len());
            entry.akeys.push((akey.into(), value));
        }
        Ok(Some(entry))
    }

    async fn value(&self, name: &[u8], akey: &[u8]) -> Result<Option<Key>> {
        let (akey_name, inode) = (Key::from(akey), Recx { idx: 0, nr: INODE_BYTES as u64 });
        let iod = match akey == INODE_AKEY {
            true => Iod { akey: akey_name, kind: IodKind::Array, size: 1, recxs: vec![inode], flags: 0 },
            false => Iod { akey: akey_name, kind: IodKind::Single, size: 0, recxs: Vec::new(), flags: 0 },
        };
        let fetch = self.session.cont.fetch(self.session.oid, self.epoch, name, 0, &[iod])?;
        let found = &fetch.iods[0];
        let is_told = match akey == INODE_AKEY {
            true => found.size == 1 && found.present.iter().map(|recx| recx.nr).sum::<u64>() == inode.nr,
            false => found.size <= VALUE_MAX_BYTES as u64,
        };
        let mut value = Vec::new();
        if is_told && found.size != 0 {
            let gather = |run: Run<'_>| match run {
                Run::Bytes(bytes) => value.extend_from_slice(bytes),
                Run::Hole(len) => value.resize(value.len() + len as usize, 0),
            };
            self.session.source(self.target, name, akey).each_run(&fetch, 0, gather).await?;
        }
        Ok(is_told.then(|| value.into()))
    }

    fn head(&self, entry: &Entry) -> Result<Summary> {
        let (directory, head) = (self.session.oid, entry.value(INODE_AKEY).and_then(head::named_by).and_then(head::of));
        match head.filter(|head| head::is_beside(*head, directory.oid)) {
            Some(oid) => summary::of_shard(self.target, self.session, UnitOid { oid, ..directory }),
            None => Ok(Summary::Untold),
        }
    }
}
