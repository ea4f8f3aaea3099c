//! `daos container clone`: a new container with the same objects.
//!
//! Objects keep their ids, so that whatever refers to them still does. They are read at one moment, and written value by value:
//! what is in them makes no difference.
//!
//! The copy gets its label and its ACL last. Until then it is its owner's alone, under a provisional label, by which the next clone finds
//! and removes what a killed one has left.

use crate::preserve::Character;
use crate::transfer::{Address, address, check_whole, plain};
use crate::{Open, Tool, cont, default_classes, files, open_cont};
use daos_api::NO_TX;
use daos_api::PoolRef;
use daos_api::{
    Anchor, AtSnapshot, ContRef, Container, FetchValue, Keys, Object, ObjectMode, ObjectTable, PropList, UpdateValue,
};
use daos_cli::{Meter, Outcome};
use daos_common::acl::{Acl, Entry, Principal, perm};
use daos_common::hash::murmur64;
use daos_common::label::check_label;
use daos_common::props::{self, co};
use daos_common::props::{Prop, PropValue};
use daos_common::{Der, Error, ObjectId, Result};
use daos_dfs::uns;
use daos_sys::daos_handle_t;
use serde_json::json;
use std::sync::atomic::{AtomicU64, Ordering};

/// Objects are copied by this many threads: each waits for the network most of the time.
const THREADS: usize = 8;
/// Objects listed, and runs of records listed, at once.
const LISTED: u32 = 512;
/// Most bytes of records read at once; one record may be larger.
const PIECE_BYTES: u64 = 4 << 20;
/// Room for listed keys; a single key may be as large as this.
const KEY_ROOM_BYTES: usize = 1 << 20;
const KEY_BYTES: usize = 1 << 10;
/// Bytes of a label that its provisional one begins with.
const LABEL_KEPT_BYTES: usize = 100;

impl Tool {
    pub fn cont_clone(&self, source: &str, target: &str) -> Result<Outcome> {
        let whole = |text: &str, path: &[u8]| match plain(path).is_empty() {
            true => Ok(()),
            false => Err(Der::INVAL.err(format!("{text} lies in a container: `daos filesystem copy` copies files"))),
        };
        let Address::Container(src_pool, Some(src_cont), path) = address(source)? else {
            return Err(match uns::resolve_below(source.as_ref()).err().and_then(|errno| errno.cause()) {
                Some(cause) => cause.at(format!("path {source}")),
                None => Der::INVAL.err(format!("{source} stands for no container")),
            });
        };
        whole(source, &path)?;
        let (dst_pool, label, link) = match address(target)? {
            Address::Container(pool, label, path) => whole(target, &path).map(|()| (pool, label, None))?,
            Address::Machine(path) => (cont::pool_of(&path)?, None, Some(path)),
        };
        let from_pool = self.connect(&src_pool, true)?;
        let from = open_cont(&from_pool, &src_pool, &src_cont, Open::Write)?;
        check_whole(&from, &src_cont)?;
        crate::lost::incomplete(from.as_ref())?.map_or(Ok(()), Err)?;
        let (Character { props: mut values, attributes, .. }, roots) = (Character::of(&from)?, roots(&from)?);
        let to_pool = self.connect(&dst_pool, true)?;
        let creating = |error: Error| error.at(format!("creating {target}"));
        let mut last: Vec<Prop> = values.extract_if(.., |prop| prop.number == co::ACL).collect();
        let private = Acl::new(vec![Entry::allow(Principal::Owner, perm::CONT_ALL)])?;
        values.push(Prop { number: co::ACL, value: PropValue::Bytes(private.to_bytes()) });
        if let Some(label) = label {
            let provisional = provisional_label(from.as_ref(), to_pool.as_ref(), &label).map_err(creating)?;
            values.push(Prop { number: co::LABEL, value: PropValue::Text(provisional) });
            last.push(Prop { number: co::LABEL, value: PropValue::Text(label) });
        }
        let job = Container::create(to_pool.as_ref(), &mut PropList::from_values(&values)?).map_err(creating)?;
        let uuid = job.to_string();
        let made = || {
            let to = open_cont(&to_pool, &dst_pool, &uuid, Open::Write)?;
            default_classes::check_clone(from_pool.as_ref(), from.as_ref(), to.as_ref())?;
            if !roots.is_empty() {
                to.as_ref().set_props(&mut PropList::from_values(&roots)?)?;
            }
            if !attributes.is_empty() {
                to.as_ref().set_attrs(&attributes)?;
            }
            let meter = Meter::of_total(format!("{source} to {target}"), self.json);
            let copied = copy_objects(&ObjectTable::for_job(from.as_ref(), job)?, from.as_ref(), to.as_ref(), &meter)?;
            if !last.is_empty() {
                to.as_ref().set_props(&mut PropList::from_values(&last)?)?;
            }
            if let Some(path) = &link {
                uns::link(to_pool.as_ref(), &uuid, path).map_err(|error| files::error(error).at(path.display()))?;
            }
            Ok(copied)
        };
        let copied = made().map_err(|error: Error| {
            // A part of a container is of no use; the first error is the one to tell.
            let _ = Container::destroy(to_pool.as_ref(), &uuid, true);
            error.at(format!("cloning {source}"))
        })?;
        let uuid_of = |pool: &daos_api::Pool| Ok::<_, Error>(pool.as_ref().query(0)?.uuid.to_string());
        let src_uuid = from.as_ref().query(&mut PropList::new())?.uuid.to_string();
        let json = json!({
            "src_pool": uuid_of(&from_pool)?, "src_cont": src_uuid, "dst_pool": uuid_of(&to_pool)?, "dst_cont": uuid,
            "objects": copied,
        });
        let text = format!("Successfully created container {uuid} with {copied} objects\n");
        Ok(Outcome::new(json, text))
    }
}

/// The property that names the objects in which libraries begin to read, if it is set.
fn roots(cont: &Container) -> Result<Vec<Prop>> {
    let mut list = PropList::query(&[co::ROOTS]);
    cont.as_ref().query(&mut list)?;
    let roots = list.value(props::by_number(co::ROOTS)?)?;
    Ok(roots.map(|value| Prop { number: co::ROOTS, value }).into_iter().collect())
}

/// The label that a copy has until it is complete. Removes the container and the snapshot that a killed clone has left under it.
fn provisional_label(source: ContRef, pool: PoolRef, label: &str) -> Result<String> {
    check_label(label)?;
    let (kept, hash) = (&label[..label.len().min(LABEL_KEPT_BYTES)], murmur64(label.as_bytes(), 0) as u32);
    let (provisional, containers) = (format!("{kept}.cloning-{hash:08x}"), pool.list_containers()?);
    if containers.iter().any(|(_, other)| other == label) {
        return Err(Der::EXIST.err("it exists, and a clone is a new container: choose another label"));
    }
    if let Some((left, _)) = containers.iter().find(|(_, other)| *other == provisional) {
        Container::destroy(pool, &left.to_string(), false).map_err(|error| match error.code() {
            Der::BUSY => {
                Der::BUSY.err("another clone is making it; if that one was killed, try again in a few seconds")
            }
            _ => error.at(format!("container {provisional} of an earlier clone")),
        })?;
        if let Some(snapshot) = source.snapshots()?.iter().find(|it| it.name == ObjectTable::snapshot_name(*left)) {
            source.destroy_snapshots(snapshot.epoch, snapshot.epoch)?;
        }
    }
    Ok(provisional)
}

/// Copies all objects of a table; how many.
fn copy_objects(table: &ObjectTable, from: ContRef, to: ContRef, meter: &Meter) -> Result<u64> {
    let moment = AtSnapshot::open(from, table.epoch())?;
    let (mut anchor, mut total) = (Anchor::default(), 0);
    while meter.is_shown() && !anchor.is_eof() {
        total += table.list(&mut anchor, LISTED)?.len() as u64;
    }
    let (mut anchor, done) = (Anchor::default(), AtomicU64::new(0));
    while !anchor.is_eof() {
        let oids = table.list(&mut anchor, LISTED)?;
        let copy = |part: &[ObjectId]| {
            part.iter().try_for_each(|oid| {
                copy_object(from, to, *oid, moment.tx()).map_err(|error| error.at(format!("object {oid}")))?;
                meter.show_part(done.fetch_add(1, Ordering::Relaxed) + 1, total);
                Ok::<(), Error>(())
            })
        };
        std::thread::scope(|scope| {
            let parts: Vec<_> = oids.chunks(oids.len().div_ceil(THREADS).max(1)).collect();
            let threads: Vec<_> = parts.into_iter().map(|part| scope.spawn(|| copy(part))).collect();
            let mut ended = threads.into_iter().map(|thread| thread.join());
            ended.try_for_each(|end| end.unwrap_or_else(|_| Err(Der::MISC.err("a thread ended early"))))
        })?;
    }
    // New objects must not get the numbers of those that came along.
    let mut list = PropList::query(&[co::ALLOCED_OID]);
    from.query(&mut list)?;
    if let Some(numbers) = list.number(co::ALLOCED_OID).filter(|numbers| *numbers > 0) {
        to.alloc_oids(numbers)?;
    }
    Ok(done.into_inner())
}

fn copy_object(from: ContRef, to: ContRef, oid: ObjectId, tx: daos_handle_t) -> Result<()> {
    let from = Object::open(from, oid, ObjectMode::ReadOnly)?;
    let to = Object::open(to, oid, ObjectMode::ReadWrite)?;
    let dkeys = |anchor: &mut Anchor, limit, longest| from.list_dkeys(tx, anchor, limit, longest);
    each_key(dkeys, |dkey| {
        let akeys = |anchor: &mut Anchor, limit, longest| from.list_akeys(tx, dkey, anchor, limit, longest);
        each_key(akeys, |akey| copy_value(&from, &to, tx, dkey, akey))
    })
}

/// Does something with each key of a listing. Room is made for as many as usual, and if one is too long for a single one.
fn each_key(
    list: impl Fn(&mut Anchor, usize, usize) -> Result<Keys>,
    mut visit: impl FnMut(&[u8]) -> Result<()>,
) -> Result<()> {
    let mut anchor = Anchor::default();
    while !anchor.is_eof() {
        let before = anchor;
        let keys = match list(&mut anchor, KEY_ROOM_BYTES / KEY_BYTES, KEY_BYTES) {
            Err(error) if error.code() == Der::KEY2BIG => {
                anchor = before;
                list(&mut anchor, 1, KEY_ROOM_BYTES)?
            }
            listed => listed?,
        };
        keys.iter().try_for_each(&mut visit)?;
    }
    Ok(())
}

fn copy_value(from: &Object, to: &Object, tx: daos_handle_t, dkey: &[u8], akey: &[u8]) -> Result<()> {
    ObjectTable::check_not_cancelled()?;
    let fetch = |room: &mut [u8]| {
        let mut single = [(akey, FetchValue::Single { room, size: 0 })];
        from.fetch(tx, 0, dkey, &mut single)?;
        Ok::<_, Error>(if let FetchValue::Single { size, .. } = single[0].1 { size } else { 0 })
    };
    let bytes = fetch(&mut [])?;
    if bytes > 0 {
        let mut value = vec![0; bytes];
        fetch(&mut value)?;
        return to.update(NO_TX, 0, dkey, &[(akey, UpdateValue::Single(&value))]);
    }
    let (mut anchor, mut room) = (Anchor::default(), Vec::new());
    while !anchor.is_eof() {
        for run in from.list_runs(tx, dkey, akey, &mut anchor, LISTED)? {
            for piece in run.pieces(PIECE_BYTES) {
                ObjectTable::check_not_cancelled()?;
                room.resize((piece.count * piece.record_bytes) as usize, 0);
                from.fetch_run(tx, dkey, akey, piece, &mut room)?;
                to.update_run(dkey, akey, piece, &room)?;
            }
        }
    }
    Ok(())
}
