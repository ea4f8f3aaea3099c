//! The engine's directory: on the memory tier, or, when block devices keep the metadata, beside `daos_nvme.conf`, since the
//! memory tier is empty after a loss of power then.
//!
//! | path | what |
//! |---|---|
//! | `<pool>/vos-<target>` | a target's store, unless block devices keep it |
//! | `<pool>/rdb-pool` | the pool service's store, on its ranks |
//! | `<pool>/rank.json` | what this rank must know of the pool before it can ask anyone ([`PoolRecord`]) |
//! | `NEWBORNS/<pool>/` | a pool being created; renamed to `<pool>` when it is complete |
//! | `ZOMBIES/<pool>/` | a pool being deleted; renamed from `<pool>` before anything of it is removed |
//! | `.engine.lock` | locked by the running engine |
//!
//! A pool therefore exists whole or not at all, whenever the engine dies; start-up removes what is left in NEWBORNS and
//! ZOMBIES, with its blobs. Blobs of a pool that is nowhere in the directory are kept.

use daos_common::{Der, Error, Rank, Result};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use uuid::Uuid;

const NEWBORNS: &str = "NEWBORNS";
const ZOMBIES: &str = "ZOMBIES";
const RECORD: &str = "rank.json";
const LOCK: &str = ".engine.lock";
const RECORD_VERSION: u32 = 1;

/// The directory. What changes it blocks, so the service thread offloads that.
pub struct Storage {
    root: PathBuf,
    memory: PathBuf,
    lock: File,
}

/// What is left of a deleted pool.
#[must_use]
pub struct Remains(PathBuf);

impl Remains {
    /// Gives its space back.
    pub fn remove(self) {
        if let Err(error) = remove_all(&self.0) {
            tracing::error!("{error}; the next start of the engine removes it");
        }
    }
}

/// One rank's record of a pool.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolRecord {
    /// Version of the format: 1.
    pub version: u32,
    /// Number of targets the pool shard was made for.
    pub targets: u32,
    /// Bytes of the data tier on each target; 0 for none.
    pub blob_bytes: u64,
    /// Ranks of the pool service.
    pub service_ranks: Vec<Rank>,
    /// Since which index of the service's log they are these; 0: since its beginning.
    #[serde(default)]
    pub service_since: u64,
}

impl PoolRecord {
    pub(super) fn read(directory: &Path) -> Result<PoolRecord> {
        let path = directory.join(RECORD);
        let text = fs::read(&path).map_err(|error| Error::from(error).at(path.display()))?;
        let record: PoolRecord = serde_json::from_slice(&text)
            .map_err(|error| Der::DF_INVAL.err(format!("{}: damaged: {error}", path.display())))?;
        match record.version {
            RECORD_VERSION => Ok(record),
            version => Err(Der::DF_INCOMPT.err(format!("{}: version {version}", path.display()))),
        }
    }

    /// A record of the current version.
    pub fn new(targets: u32, blob_bytes: u64, service_ranks: Vec<Rank>) -> PoolRecord {
        PoolRecord { version: RECORD_VERSION, targets, blob_bytes, service_ranks, service_since: 0 }
    }
}

impl Storage {
    /// Takes the directory `root` for this process; arenas take their space from the file system of `memory`.
    ///
    /// # Errors
    /// `NONEXIST`: it isn't there (not formatted or not mounted); `BUSY`: another engine runs on it; `NO_PERM`; `IO`.
    pub fn open(root: &Path, memory: &Path) -> Result<Storage> {
        let place = root.display();
        match fs::metadata(memory) {
            Ok(metadata) if metadata.is_dir() => {}
            Ok(_) => return Err(Der::NOTDIR.err(format!("storage {} is not a directory", memory.display()))),
            Err(error) => {
                let hint = "is the SCM tier formatted and mounted? (scm_mount, dmg storage format)";
                return Err(Error::from(error).at(format!("storage {}: {hint}", memory.display())));
            }
        }
        let lock = create_private_file(&root.join(LOCK)).map_err(|error| Error::from(error).at(&place))?;
        let flags = rustix::fs::FlockOperation::NonBlockingLockExclusive;
        rustix::fs::flock(&lock, flags)
            .map_err(|_| Der::BUSY.err(format!("storage {place} is in use by another daos_engine")))?;
        for name in [NEWBORNS, ZOMBIES] {
            create_private_directory(&root.join(name)).map_err(|error| Error::from(error).at(&place))?;
        }
        Ok(Storage { root: root.to_owned(), memory: memory.to_owned(), lock })
    }

    /// Gives the directory back: another engine may take it. Nothing may be done with it afterwards.
    pub fn release(&self) {
        if let Err(error) = rustix::fs::flock(&self.lock, rustix::fs::FlockOperation::Unlock) {
            tracing::error!("storage {} cannot be given back: {error}", self.root.display());
        }
    }

    /// The pools whose creation or deletion was interrupted, and which don't exist.
    ///
    /// # Errors
    /// `IO`, `NO_PERM`: names the path.
    pub fn interrupted(&self) -> Result<BTreeSet<Uuid>> {
        Ok(&interrupted(&self.root)? - &pools_in(&self.root)?)
    }

    /// Removes what an interrupted creation or deletion left.
    ///
    /// # Errors
    /// `IO`, `NO_PERM`: names the path.
    pub fn clean(&self) -> Result<()> {
        for name in [NEWBORNS, ZOMBIES] {
            for path in entries(&self.root.join(name))? {
                tracing::info!("removing what is left of an interrupted operation: {}", path.display());
                remove_all(&path)?;
            }
        }
        for path in entries(&self.memory)?.into_iter().filter(|path| is_arena(path)) {
            fs::remove_file(&path).map_err(|error| Error::from(error).at(path.display()))?;
        }
        Ok(())
    }

    /// The file in `memory` that backs an arena with MD-on-SSD. It has this name only while it is allocated, before it holds any data.
    pub(super) fn arena_path(memory: &Path, pool: Uuid, target: u32) -> PathBuf {
        memory.join(format!("{pool}-{target}.arena"))
    }

    /// The pools, with their records or why there is none.
    ///
    /// # Errors
    /// `IO`: the directory cannot be read.
    pub fn pools(&self) -> Result<Vec<(Uuid, Result<PoolRecord>)>> {
        Ok(pools_in(&self.root)?.into_iter().map(|pool| (pool, self.record(pool))).collect())
    }

    /// Whether a pool is here.
    pub fn has(&self, pool: Uuid) -> bool {
        self.directory(pool).is_dir()
    }

    /// A pool's record.
    ///
    /// # Errors
    /// `NONEXIST`; `DF_INVAL`: damaged; `DF_INCOMPT`: of another version.
    pub fn record(&self, pool: Uuid) -> Result<PoolRecord> {
        PoolRecord::read(&self.directory(pool))
    }

    /// Takes note of where a pool's service is from now on, and gives the new record.
    ///
    /// # Errors
    /// As [`Storage::record`]; `NOSPACE`.
    pub fn set_service_ranks(&self, pool: Uuid, ranks: Vec<Rank>, since: u64) -> Result<PoolRecord> {
        let record = PoolRecord { service_ranks: ranks, service_since: since, ..self.record(pool)? };
        write_durably(&self.directory(pool).join(RECORD), &record)?;
        Ok(record)
    }

    /// Takes note that a pool's blobs have grown, and gives the new record.
    ///
    /// # Errors
    /// As [`Storage::record`]; `NOSPACE`.
    pub fn set_blob_bytes(&self, pool: Uuid, blob_bytes: u64) -> Result<PoolRecord> {
        let record = PoolRecord { blob_bytes, ..self.record(pool)? };
        write_durably(&self.directory(pool).join(RECORD), &record)?;
        Ok(record)
    }

    /// A pool's directory.
    pub fn directory(&self, pool: Uuid) -> PathBuf {
        self.root.join(pool.to_string())
    }

    /// A target's store in a pool's directory.
    pub fn target_path(directory: &Path, target: u32) -> PathBuf {
        directory.join(format!("vos-{target}"))
    }

    /// The targets whose stores are files in a pool's directory.
    ///
    /// # Errors
    /// `IO`, `NO_PERM`: names the path.
    pub fn targets_with_files(&self, pool: Uuid) -> Result<Vec<u32>> {
        let paths = if self.has(pool) { entries(&self.directory(pool))? } else { Vec::new() };
        Ok(paths.iter().filter_map(|path| path.file_name()?.to_str()?.strip_prefix("vos-")?.parse().ok()).collect())
    }

    /// The pool service's store in a pool's directory.
    pub fn service_path(directory: &Path) -> PathBuf {
        directory.join("rdb-pool")
    }

    /// Bytes of the memory tier's file system: all and free.
    ///
    /// # Errors
    /// `IO`.
    pub fn space(&self) -> Result<(u64, u64)> {
        let stat = rustix::fs::statvfs(&self.memory).map_err(|error| Error::from(std::io::Error::from(error)))?;
        Ok((stat.f_blocks * stat.f_frsize, stat.f_bavail * stat.f_frsize))
    }

    /// An empty directory for a pool that is being created.
    ///
    /// # Errors
    /// `IO`, `NOSPACE`.
    pub fn begin(&self, pool: Uuid) -> Result<PathBuf> {
        let path = self.newborn(pool);
        if path.exists() {
            remove_all(&path)?;
        }
        create_private_directory(&path).map_err(|error| Error::from(error).at(path.display()))?;
        sync_directory(&self.root.join(NEWBORNS))?;
        Ok(path)
    }

    /// Makes a created pool exist, with its record.
    ///
    /// # Errors
    /// `IO`, `NOSPACE`; `EXIST`.
    pub fn finish(&self, pool: Uuid, record: &PoolRecord) -> Result<()> {
        let path = self.newborn(pool);
        write_durably(&path.join(RECORD), record)?;
        self.rename(&path, &self.directory(pool))
    }

    /// Gives a pool that has lost its record, or its whole directory, a new one. Not by way of NEWBORNS: a crash would delete it.
    ///
    /// # Errors
    /// `IO`, `NOSPACE`.
    pub fn adopt(&self, pool: Uuid, record: &PoolRecord) -> Result<()> {
        let path = self.directory(pool);
        create_private_directory(&path).map_err(|error| Error::from(error).at(path.display()))?;
        write_durably(&path.join(RECORD), record)?;
        sync_directory(&self.root)
    }

    /// Drops a creation that failed.
    pub fn abandon(&self, pool: Uuid) {
        if let Err(error) = remove_all(&self.newborn(pool)) {
            tracing::error!("pool {pool}: {error}; the next start of the engine removes it");
        }
    }

    /// Deletes a pool: it doesn't exist any more when this returns. What is left of it takes its space until it is removed:
    /// 65 ms for each GiB on tmpfs. Absent is no error.
    ///
    /// # Errors
    /// `IO`: it may still exist.
    pub fn delete(&self, pool: Uuid) -> Result<Option<Remains>> {
        if !self.has(pool) {
            return Ok(None);
        }
        let zombie = self.root.join(ZOMBIES).join(pool.to_string());
        if zombie.exists() {
            remove_all(&zombie)?;
        }
        self.rename(&self.directory(pool), &zombie)?;
        Ok(Some(Remains(zombie)))
    }

    fn newborn(&self, pool: Uuid) -> PathBuf {
        self.root.join(NEWBORNS).join(pool.to_string())
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<()> {
        fs::rename(from, to).map_err(|error| Error::from(error).at(from.display()))?;
        for path in [from, to] {
            sync_directory(path.parent().unwrap_or(&self.root))?;
        }
        Ok(())
    }
}

/// The pools that have an entry in a directory.
pub(super) fn pools_in(directory: &Path) -> Result<BTreeSet<Uuid>> {
    Ok(entries(directory)?.iter().filter_map(|path| Uuid::parse_str(path.file_name()?.to_str()?).ok()).collect())
}

/// The pools in NEWBORNS and ZOMBIES of an engine's directory.
pub(super) fn interrupted(root: &Path) -> Result<BTreeSet<Uuid>> {
    let mut pools = BTreeSet::new();
    for directory in [NEWBORNS, ZOMBIES].map(|name| root.join(name)).iter().filter(|it| it.exists()) {
        pools.append(&mut pools_in(directory)?);
    }
    Ok(pools)
}

/// Whether it is a [`Storage::arena_path`].
fn is_arena(path: &Path) -> bool {
    let parts = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".arena")?.rsplit_once('-'));
    parts.is_some_and(|(pool, target)| Uuid::parse_str(pool).is_ok() && target.parse::<u32>().is_ok())
}

fn entries(directory: &Path) -> Result<Vec<PathBuf>> {
    let listed = fs::read_dir(directory).map_err(|error| Error::from(error).at(directory.display()))?;
    let paths = listed.map(|entry| entry.map(|entry| entry.path()));
    paths.collect::<std::io::Result<Vec<_>>>().map_err(|error| Error::from(error).at(directory.display()))
}

fn create_private_file(path: &Path) -> std::io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// It may exist already.
fn create_private_directory(path: &Path) -> std::io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path)
}

fn remove_all(path: &Path) -> Result<()> {
    let removed = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    match removed {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(Error::from(error).at(path.display())),
        _ => Ok(()),
    }
}

/// Writes a value as JSON, durably and whole: whoever reads the file sees all of it, or what was there before.
///
/// # Errors
/// `IO`, `NOSPACE`, `NO_PERM`: names the path.
pub fn write_durably(path: &Path, value: &impl Serialize) -> Result<()> {
    let text = serde_json::to_vec_pretty(value).map_err(|error| Der::MISC.err(error.to_string()))?;
    let fresh = path.with_extension("new");
    let written = create_private_file(&fresh).and_then(|mut file| file.write_all(&text).and_then(|()| file.sync_all()));
    written.and_then(|()| fs::rename(&fresh, path)).map_err(|error| Error::from(error).at(path.display()))?;
    path.parent().map_or(Ok(()), sync_directory)
}

fn sync_directory(path: &Path) -> Result<()> {
    File::open(path).and_then(|directory| directory.sync_all()).map_err(|error| Error::from(error).at(path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a pool exists only from `finish` to `delete`; leftovers go; a second engine is refused.
    #[test]
    fn life_of_a_pool() {
        let dir = tempfile::tempdir().unwrap();
        let storage = Storage::open(dir.path(), dir.path()).unwrap();
        assert_eq!(Storage::open(dir.path(), dir.path()).err().unwrap().code(), Der::BUSY);
        let pool = Uuid::new_v4();
        let newborn = storage.begin(pool).unwrap();
        fs::write(newborn.join("vos-0"), b"x").unwrap();
        assert!(!storage.has(pool));
        let (arena, foreign) = (Storage::arena_path(dir.path(), pool, 1), dir.path().join("my-1.arena"));
        fs::write(&arena, b"").and(fs::write(&foreign, b"")).unwrap();
        storage.clean().unwrap();
        assert!(!newborn.exists() && !arena.exists() && foreign.exists());
        storage.begin(pool).unwrap();
        let record = PoolRecord::new(2, 0, vec![Rank(3)]);
        storage.finish(pool, &record).unwrap();
        assert_eq!(storage.pools().unwrap(), vec![(pool, Ok(record))]);
        fs::write(storage.directory(pool).join(RECORD), b"{").unwrap();
        assert_eq!(storage.record(pool).unwrap_err().code(), Der::DF_INVAL);
        storage.delete(pool).unwrap().unwrap().remove();
        assert!(storage.delete(pool).unwrap().is_none());
        assert!(storage.pools().unwrap().is_empty());
    }

    /// Aim: storage that is missing is named, with the remedy.
    #[test]
    fn missing_storage() {
        let error = Storage::open(Path::new("/nonexistent/daos"), Path::new("/nonexistent/daos")).err().unwrap();
        assert_eq!(error.code(), Der::NONEXIST);
        assert!(error.message().contains("/nonexistent/daos"));
    }

    /// Aim: what is stored changes only with a new version and its fixtures.
    #[test]
    fn stored_format() {
        daos_formats::Format::new("pool-record", RECORD_VERSION).record::<PoolRecord>(RECORD).check();
    }
}
