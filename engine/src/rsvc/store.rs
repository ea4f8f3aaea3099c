//! The pool service's store: named records in a VOS store file, changed in transactions.
//!
//! All records are akeys of one dkey of one object, because an update of one dkey is what VOS makes visible and durable
//! as a whole: a transaction is one such update, a record that goes is one with an empty value. VOS keeps every
//! version, so each commit also does some steps of aggregation.
//!
//! This runs on the thread that answers SWIM, so nothing that happens regularly takes time in proportion to the store: aggregation goes
//! by steps, and so does [`Store::load_by_steps`]. The store is rewritten into a new file only to install a snapshot, to grow, or when a
//! record finds no space in a row.

use daos_common::{Der, Epoch, Error, Iod, IodKind, ObjectId, Result, UnitOid};
use daos_datapath::runtime::mailbox::yield_now;
use daos_datapath::runtime::variables;
use daos_vos::{Aggregation, Durability, Place, PoolConfig, VosCont, VosPool};
use daos_wire::object::{ListKind, Listed};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use uuid::Uuid;

/// Smallest size.
const MIN_MIB: u64 = 16;
/// Largest size that `DAOS_MD_CAP` may ask for.
const MAX_MIB: u64 = 1 << 20;
/// Container of the records.
const RECORDS: Uuid = Uuid::from_u128(0x0072_6462_5f72_6563_6f72_6473);
const OBJECT: UnitOid = UnitOid { oid: ObjectId { lo: 1, hi: 0 }, shard: 0, layout: 0 };
const DKEY: &[u8] = b"pool";
/// Akeys listed or copied at once.
const BATCH: usize = 128;

/// Bytes that a record takes beside its key and value.
const RECORD_BYTES: u64 = 256;

/// Steps of aggregation with each commit, and one more for so many bytes of it: a pass ends long before the free space does.
const STEPS: usize = 8;
const BYTES_PER_STEP: u64 = 64;
/// Most steps at once.
const STEPS_MAX: usize = 2048;

/// A record's new value; `None` removes it.
pub type Write = (Vec<u8>, Option<Vec<u8>>);

/// The store.
pub struct Store {
    path: PathBuf,
    pool: Uuid,
    durability: Durability,
    open: RefCell<Option<(VosPool, VosCont)>>,
    epoch: Cell<Epoch>,
    /// The pass of aggregation under way.
    pass: RefCell<Option<Aggregation>>,
    /// Bytes that were written since the last pass began, and the epoch that it went up to.
    written: Cell<u64>,
    aggregated: Cell<Epoch>,
    /// Held by loads under way: no pass begins meanwhile.
    loading: Rc<()>,
}

impl Store {
    /// Makes a store with these records; it exists whole or not at all.
    ///
    /// # Errors
    /// `EXIST`, `NOSPACE`, `IO`.
    pub fn create(path: &Path, pool: Uuid, durability: Durability, records: &[Write]) -> Result<Store> {
        if path.exists() {
            return Err(Der::EXIST.err(format!("{} exists", path.display())));
        }
        let store = Store::closed(path, pool, durability);
        let fresh = store.fresh()?;
        store.write(&fresh.1, records)?;
        store.replace(fresh)?;
        Ok(store)
    }

    /// Opens a store.
    ///
    /// # Errors
    /// As [`VosPool::open`], with the file named; `DF_INVAL`: of another pool.
    pub fn open(path: &Path, pool: Uuid, durability: Durability) -> Result<Store> {
        let store = Store::closed(path, pool, durability);
        let place = |error: Error| error.at(path.display());
        let vos = VosPool::open(path, durability).map_err(place)?;
        if vos.pool() != pool {
            return Err(place(Der::DF_INVAL.err(format!("the store belongs to pool {}, not {pool}", vos.pool()))));
        }
        let records = vos.container(RECORDS, false).map_err(place)?;
        store.epoch.set(vos.newest_epoch().map_err(place)?);
        store.open.replace(Some((vos, records)));
        Ok(store)
    }

    fn closed(path: &Path, pool: Uuid, durability: Durability) -> Store {
        let (path, open) = (path.to_owned(), RefCell::new(None));
        Store {
            path,
            pool,
            durability,
            open,
            epoch: Cell::new(0),
            pass: RefCell::default(),
            written: Cell::new(0),
            aggregated: Cell::new(0),
            loading: Rc::new(()),
        }
    }

    /// Closes the store; changes fail from here on.
    pub fn close(&self) {
        self.open.replace(None);
    }

    /// Every record.
    ///
    /// # Errors
    /// `DF_INVAL`, `IO`: damaged.
    pub fn load(&self) -> Result<BTreeMap<Vec<u8>, Vec<u8>>> {
        let (mut found, mut anchor) = (BTreeMap::new(), Vec::new());
        let store = self.opened()?;
        while !self.load_from(&store, self.epoch.get(), &mut anchor, &mut found)? {}
        Ok(found)
    }

    /// As [`Store::load`], of the records as they are at the call; other tasks run meanwhile.
    ///
    /// # Errors
    /// As [`Store::load`]; `NOTLEADER`: the store was closed meanwhile.
    pub async fn load_by_steps(&self) -> Result<BTreeMap<Vec<u8>, Vec<u8>>> {
        let (epoch, _loading) = (self.epoch.get(), self.loading.clone());
        let (mut found, mut anchor, store) = (BTreeMap::new(), Vec::new(), self.opened()?);
        while !self.load_from(&store, epoch, &mut anchor, &mut found)? {
            yield_now().await;
        }
        Ok(found)
    }

    fn opened(&self) -> Result<(VosPool, VosCont)> {
        self.open.borrow().clone().ok_or_else(|| self.lost())
    }

    /// Adds the next records; whether they were the last.
    fn load_from(
        &self,
        (vos, records): &(VosPool, VosCont),
        epoch: Epoch,
        anchor: &mut Vec<u8>,
        found: &mut BTreeMap<Vec<u8>, Vec<u8>>,
    ) -> Result<bool> {
        if self.open.borrow().is_none() {
            return Err(self.lost());
        }
        let listed = records.list(OBJECT, epoch, &ListKind::Akeys, DKEY, anchor, BATCH as u32, BATCH as u64 * 1024)?;
        let Listed::Keys(keys) = listed.entries else {
            return Err(Der::DF_INVAL.err(format!("{}: a list of keys gave something else", self.path.display())));
        };
        if keys.is_empty() && !listed.eof {
            return Err(Der::DF_INVAL.err(format!("{}: a list of keys does not end", self.path.display())));
        }
        for key in keys.iter() {
            if let Some(value) = self.read(vos, records, epoch, key)? {
                found.insert(key.to_vec(), value);
            }
        }
        *anchor = listed.anchor;
        Ok(listed.eof)
    }

    fn read(&self, vos: &VosPool, records: &VosCont, epoch: Epoch, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let mut iods = [single(key, 0)];
        let size = records.fetch(OBJECT, epoch, DKEY, 0, &iods)?.iods.first().map_or(0, |iod| iod.size);
        if size == 0 {
            return Ok(None);
        }
        iods[0].size = size;
        let fetch = records.fetch(OBJECT, epoch, DKEY, 0, &iods)?;
        let mut value = Vec::new();
        for place in fetch.iods.iter().flat_map(|iod| &iod.places) {
            match place {
                Place::Arena { .. } => value.extend_from_slice(vos.bytes(&fetch, *place)),
                _ => return Err(Der::DF_INVAL.err(format!("{}: a record is not in the arena", self.path.display()))),
            }
        }
        Ok(Some(value))
    }

    /// Makes changes, all of them or none, durable when this returns.
    ///
    /// # Errors
    /// `NOSPACE`; `IO`.
    pub fn commit(&self, writes: &[Write]) -> Result<()> {
        if writes.is_empty() {
            return Ok(());
        }
        let (vos, records) = self.opened()?;
        match self.write(&records, writes) {
            Err(error) if error.code() == Der::NOSPACE => {
                self.compact().and_then(|()| self.write(&self.opened()?.1, writes))
            }
            written => written,
        }
        .map_err(|error| error.at(self.path.display()))?;
        let bytes = bytes_of(writes);
        self.written.set(self.written.get() + bytes);
        let is_due = self.written.get() > vos.space().arena_free / 8;
        if (is_due || self.pass.borrow().is_some())
            && let Err(error) = self.aggregate((STEPS + (bytes / BYTES_PER_STEP) as usize).min(STEPS_MAX))
        {
            // The commit stands, and the store takes more until it is full.
            tracing::error!("{}: aggregation failed: {error}", self.path.display());
        }
        Ok(())
    }

    /// Goes on with dropping old versions, for so many steps; whether none is left.
    fn aggregate(&self, steps: usize) -> Result<bool> {
        let (mut pass, epoch) = (self.pass.borrow_mut(), self.epoch.get());
        if pass.is_none() && Rc::strong_count(&self.loading) == 1 && self.aggregated.replace(epoch) != epoch {
            self.written.set(0);
            *pass = Some(Aggregation::new(0..=epoch));
        }
        if let Some(under_way) = pass.as_mut()
            && self.opened()?.1.aggregate(under_way, steps)?
        {
            *pass = None;
        }
        Ok(pass.is_none() && self.aggregated.get() == epoch)
    }

    /// That a change finds space, with its entry in the log: a replica whose store is full is out of service.
    ///
    /// # Errors
    /// `NOSPACE`; `TX_BUSY`: old versions are still being dropped.
    pub fn check_room(&self, writes: &[Write]) -> Result<()> {
        let needed = 2 * bytes_of(writes);
        let space = || self.opened().map(|(vos, _)| vos.space());
        let fits = || space().map_or(true, |space| space.arena_free > space.arena_total / 8 + needed);
        if fits() {
            return Ok(());
        }
        let is_clean = self.aggregate(STEPS_MAX)?;
        // `DAOS_MD_CAP` was raised.
        if !fits() && std::fs::metadata(&self.path)?.len() < size_bytes()? {
            self.compact().map_err(|error| error.at(self.path.display()))?;
        }
        match (fits(), is_clean) {
            (true, _) => Ok(()),
            (false, false) => Err(Der::TX_BUSY.err(format!("{}: old records are being dropped", self.path.display()))),
            (false, true) => {
                Err(Der::NOSPACE.err(format!("{}: no room for {needed} bytes (DAOS_MD_CAP)", self.path.display())))
            }
        }
    }

    fn write(&self, records: &VosCont, writes: &[Write]) -> Result<()> {
        let size = |value: &Option<Vec<u8>>| value.as_ref().map_or(0, |value| value.len() as u64);
        let iods: Vec<Iod> = writes.iter().map(|(key, value)| single(key, size(value))).collect();
        let epoch = self.epoch.get() + 1;
        let mut update = records.reserve_update(OBJECT, epoch, DKEY, 0, &iods)?;
        let places = update.places().to_vec();
        let values = writes.iter().filter_map(|(_, value)| value.as_ref()).filter(|value| !value.is_empty());
        let mut bytes = values.flatten().copied();
        for place in places {
            update.bytes_mut(place).iter_mut().zip(&mut bytes).for_each(|(to, from)| *to = from);
        }
        if bytes.next().is_some() {
            return Err(Der::MISC.err("the store reserved less than was asked for"));
        }
        update.commit()?;
        self.epoch.set(epoch);
        Ok(())
    }

    /// Rewrites the newest versions into a new file.
    fn compact(&self) -> Result<()> {
        let records = self.load()?;
        tracing::info!("{}: compacting {} records", self.path.display(), records.len());
        self.rewrite(records)
    }

    /// Puts these records in the place of all.
    ///
    /// # Errors
    /// `NOSPACE`, `IO`: all is as it was.
    pub fn rewrite(&self, records: BTreeMap<Vec<u8>, Vec<u8>>) -> Result<()> {
        let records: Vec<Write> = records.into_iter().map(|(key, value)| (key, Some(value))).collect();
        let fresh = self.fresh()?;
        for batch in records.chunks(BATCH) {
            self.write(&fresh.1, batch)?;
        }
        self.replace(fresh)
    }

    fn fresh_path(&self) -> PathBuf {
        self.path.with_extension("new")
    }

    fn fresh(&self) -> Result<(VosPool, VosCont)> {
        let path = self.fresh_path();
        if path.exists() {
            std::fs::remove_file(&path).map_err(|error| Error::from(error).at(path.display()))?;
        }
        let config = PoolConfig {
            path: path.clone(),
            pool: self.pool,
            arena_bytes: size_bytes()?,
            blob_bytes: 0,
            blob_threshold_bytes: u64::MAX,
            durability: self.durability,
        };
        let vos = VosPool::create(&config).map_err(|error| error.at(path.display()))?;
        let records = vos.container(RECORDS, true)?;
        Ok((vos, records))
    }

    fn replace(&self, fresh: (VosPool, VosCont)) -> Result<()> {
        let renamed = std::fs::rename(self.fresh_path(), &self.path);
        renamed.map_err(|error| Error::from(error).at(self.path.display()))?;
        if let Some(parent) = self.path.parent() {
            let synced = std::fs::File::open(parent).and_then(|directory| directory.sync_all());
            synced.map_err(|error| Error::from(error).at(parent.display()))?;
        }
        self.open.replace(Some(fresh));
        self.pass.take();
        Ok(())
    }

    fn lost(&self) -> Error {
        Der::NOTLEADER.err(format!("{}: the service has stepped down", self.path.display()))
    }
}

/// About what records take in the store.
fn bytes_of(writes: &[Write]) -> u64 {
    writes.iter().map(|(key, value)| RECORD_BYTES + (key.len() + value.as_ref().map_or(0, Vec::len)) as u64).sum()
}

fn single(key: &[u8], size: u64) -> Iod {
    Iod { akey: key.into(), kind: IodKind::Single, size, recxs: Vec::new(), flags: 0 }
}

fn size_bytes() -> Result<u64> {
    let mib = variables::number("DAOS_MD_CAP", MAX_MIB)?.unwrap_or(daos_common::POOL_SERVICE_MIB);
    Ok(mib.max(MIN_MIB) << 20)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(key: &str, value: Option<&str>) -> Write {
        (key.as_bytes().to_vec(), value.map(|value| value.as_bytes().to_vec()))
    }

    /// Aim: a store through which several times its size goes, in records that come and go, is never rewritten, and a load by steps
    /// beside that has the records of its beginning.
    #[test]
    fn old_versions_go_by_steps() {
        use futures_util::FutureExt;
        use std::os::unix::fs::MetadataExt;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("rdb-pool");
        let first: Vec<Write> = (0..1000).map(|number| write(&format!("kept {number}"), Some("value"))).collect();
        let store = Store::create(&path, Uuid::new_v4(), Durability::Process, &first).unwrap();
        let (file, large) = (std::fs::File::open(&path).unwrap(), "x".repeat(100_000));
        let mut loading = Box::pin(store.load_by_steps());
        assert!(loading.as_mut().now_or_never().is_none());
        store.commit(&first.iter().map(|(key, _)| (key.clone(), Some(b"other".to_vec()))).collect::<Vec<_>>()).unwrap();
        let loaded = std::iter::repeat_with(|| loading.as_mut().now_or_never()).flatten().next().unwrap().unwrap();
        assert!(loaded.len() == 1000 && loaded.values().all(|value| value == b"value"));
        let free = || store.opened().unwrap().0.space().arena_free;
        let before = free();
        for turn in 0..4000 {
            let come = (0..50).map(|number| write(&format!("entry {turn} {number}"), Some("v")));
            let go = (0..50).map(|number| write(&format!("entry {} {number}", turn - 1), None));
            let writes: Vec<Write> = come.chain(go).chain([write("map", Some(&large))]).collect();
            store.check_room(&writes).unwrap();
            store.commit(&writes).unwrap();
        }
        assert_eq!(file.metadata().unwrap().nlink(), 1);
        while !store.aggregate(STEPS_MAX).unwrap() {}
        assert!(before - free() < 1 << 20, "{} bytes more are used", before - free());
        assert_eq!(store.load().unwrap().len(), 1051);
    }

    /// Aim: batches are whole, removals remove, all of it is there after reopening and after compaction.
    #[test]
    fn survives_reopening_and_compaction() {
        let dir = tempfile::tempdir().unwrap();
        let (path, pool) = (dir.path().join("rdb-pool"), Uuid::new_v4());
        let durability = Durability::Process;
        let store = Store::create(&path, pool, durability, &[write("a", Some("1")), write("b", Some("2"))]).unwrap();
        store.commit(&[write("a", Some("longer")), write("b", None), write("c", Some("3"))]).unwrap();
        let expected = BTreeMap::from([(b"a".to_vec(), b"longer".to_vec()), (b"c".to_vec(), b"3".to_vec())]);
        assert_eq!(store.load().unwrap(), expected);
        store.compact().unwrap();
        store.commit(&[write("d", Some("4"))]).unwrap();
        drop(store);
        let store = Store::open(&path, pool, durability).unwrap();
        store.commit(&[write("d", None)]).unwrap();
        assert_eq!(store.load().unwrap(), expected);
        drop(store);
        assert_eq!(Store::open(&path, Uuid::new_v4(), durability).err().unwrap().code(), Der::DF_INVAL);
    }
}
