//! What a replica keeps in its directory.
//!
//! `daos_system.json` is the snapshot: one line `{"schema":2,"crc64":N}`, then an [`Image`] as JSON. The file is
//! replaced as a whole ([`crate::base::durable`]). Schema 1 has a [`State`] alone, of a system whose database had one replica.
//!
//! `daos_system.log` is what came behind it, a sequence of records, of which [`Record::Start`] is the first:
//!
//! | offset | size | field |
//! |---|---|---|
//! | 0 | 4 | `DSL2` |
//! | 4 | 4 | length of the content, little-endian |
//! | 8 | 8 | CRC-64/NVME of the length and the content, little-endian |
//! | 16 | length | a [`Record`] as JSON |
//!
//! Each is synced before the next is begun. So a last one that ends early or has unwritten sectors was never acknowledged:
//! it is cut off. Anything else is damage, and refused.

use super::types::{Entry, LogId, Vote};
use crate::base::durable;
use crate::system::state::{SCHEMA_VERSION, State};
use daos_common::{Der, Error, Result};
use daos_raft::{Leader, Members};
use openraft::{BasicNode, Membership};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use uuid::Uuid;

/// File name of the snapshot.
pub const SNAPSHOT: &str = "daos_system.json";
/// File name of a snapshot without replicas, after it was taken over.
pub const FORMER: &str = "daos_system.schema1.json";
/// File name of the log.
pub const LOG: &str = "daos_system.log";
/// `schema` of a snapshot without replicas.
const SCHEMA_ALONE: u32 = 1;
/// `schema` of a snapshot.
const SCHEMA: u32 = 2;
const MARK: &[u8; 4] = b"DSL2";
const HEADER_BYTES: usize = 16;
/// Kept allocated behind the end of the log, for it and for a new snapshot.
const RESERVE_BYTES: u64 = 256 << 10;

/// Which database it is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Database {
    /// Made with the system.
    pub id: Uuid,
    /// How often one replica was made the only one. What others have of an earlier count is void.
    pub recoveries: u32,
}

/// A snapshot.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Image {
    /// Which database it is of.
    pub database: Database,
    /// The last entry that is in it.
    pub last: Option<LogId>,
    /// The replicas.
    pub membership: Members<u64, BasicNode>,
    /// The content.
    pub state: State,
}

impl Image {
    /// The content of a snapshot file.
    ///
    /// # Errors
    /// `MISC`: it can't be encoded.
    pub fn encode(&self) -> Result<Vec<u8>> {
        let body = json(self)?;
        Ok([json(&Header { schema: SCHEMA, crc64: checksum(&[&body]) })?, body].join(&b'\n'))
    }
}

/// The head of a log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Start {
    /// Number of the replica: a new one for each directory, since an empty one has forgotten its votes.
    pub replica: u64,
    /// Which database; `None` until another replica has said so.
    pub database: Option<Database>,
    /// The last vote.
    pub vote: Option<Vote>,
    /// The last entry that was left out.
    pub purged: Option<LogId>,
}

/// A record of the log.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum Record {
    /// The first.
    Start(Start),
    /// A newer vote.
    Vote(Vote),
    /// More entries.
    Entries(Vec<Entry>),
}

/// What is in a directory.
#[derive(Clone, PartialEq, Debug)]
pub struct Content {
    /// The snapshot; `None` while the replica has heard nothing yet.
    pub image: Option<Image>,
    /// The head of the log, with the newest vote.
    pub start: Start,
    /// The log.
    pub entries: BTreeMap<u64, Entry>,
}

/// The header of a snapshot.
#[derive(Serialize, Deserialize)]
struct Header {
    schema: u32,
    crc64: u64,
}

/// What a snapshot file holds.
enum Snapshot {
    Alone(Box<State>),
    Replicated(Box<Image>),
}

/// The directory.
#[derive(Clone, Debug)]
pub struct Files {
    dir: PathBuf,
}

impl Files {
    /// In `dir`, which is made if it isn't there.
    ///
    /// # Errors
    /// What the file system says.
    pub fn new(dir: &Path) -> Result<Files> {
        // The database has the engines' secret.
        let private = || std::fs::set_permissions(dir, std::os::unix::fs::PermissionsExt::from_mode(0o700));
        std::fs::create_dir_all(dir).and_then(|()| private()).map_err(|error| Error::from(error).at(dir.display()))?;
        Ok(Files { dir: dir.to_path_buf() })
    }

    /// All that is there; `None` for a new replica. A database of the earlier form is taken over, with the replica at
    /// `address` as the only one; [`FORMER`] is what it was, since only the version that wrote it may be able to read the pools.
    ///
    /// # Errors
    /// `DF_INVAL` naming the file that is damaged; `DF_INCOMPT` for a later format; what the file system says.
    pub fn load(&self, address: &str) -> Result<Option<Content>> {
        let snapshot = self.read_snapshot(&self.dir.join(SNAPSHOT))?;
        let log = self.read_log()?;
        match (snapshot, log) {
            (None, None) => Ok(None),
            (Some(Snapshot::Alone(state)), None) => {
                let database = Database { id: Uuid::new_v4(), recoveries: 0 };
                self.keep_former()?;
                self.found(address, database, *state, None).map(Some)
            }
            // Founding was cut off between the two files.
            (Some(Snapshot::Replicated(image)), None) if image.membership.voter_ids().count() == 1 => {
                self.found(address, image.database, image.state, image.last).map(Some)
            }
            (Some(Snapshot::Replicated(image)), Some((start, entries))) => {
                if start.purged > image.last {
                    return Err(self.damaged(SNAPSHOT, "it is older than the log"));
                }
                // A vote is stored before the entries of its term.
                if start.vote.map(|vote| vote.leader_id.term) < image.last.map(|last| last.leader_id.term) {
                    return Err(self.damaged(LOG, "it is older than the snapshot"));
                }
                Ok(Some(Content { image: Some(*image), start, entries }))
            }
            (None, Some((start, entries))) if start.purged.is_none() => {
                Ok(Some(Content { image: None, start, entries }))
            }
            (None, Some(_)) => Err(self.damaged(SNAPSHOT, "it is missing")),
            (Some(_), _) => Err(self.damaged(LOG, "it is missing, or of another system")),
        }
    }

    /// Gives the snapshot that is going to be replaced a second name.
    fn keep_former(&self) -> Result<()> {
        let (snapshot, former) = (self.dir.join(SNAPSHOT), self.dir.join(FORMER));
        remove(&former)?;
        std::fs::hard_link(&snapshot, &former).map_err(|error| Error::from(error).at(former.display()))?;
        tracing::info!(
            "system database taken over from an earlier version. To return to that: put {} in the place of {SNAPSHOT}, and \
             remove {LOG}",
            former.display()
        );
        Ok(())
    }

    /// Writes a database whose only replica is the one here, going on behind entry `last`.
    ///
    /// # Errors
    /// What the file system says.
    pub fn found(&self, address: &str, database: Database, state: State, last: Option<LogId>) -> Result<Content> {
        let replica = new_replica();
        let term = last.map_or(0, |last| last.leader_id.term) + 1;
        let last = LogId::new(Leader { term, node_id: replica }, last.map_or(0, |last| last.index) + 1);
        let nodes = BTreeMap::from([(replica, BasicNode::new(address))]);
        let membership = Members::new(Some(last), Membership::from(nodes));
        let image = Image { database, last: Some(last), membership, state };
        // A log of before would not fit the snapshot.
        remove(&self.dir.join(LOG))?;
        self.write_snapshot(&image)?;
        let vote = Some(Vote::new_committed(term, replica));
        let start = Start { replica, database: Some(database), vote, purged: Some(last) };
        self.write_log(&start, std::iter::empty())?;
        Ok(Content { image: Some(image), start, entries: BTreeMap::new() })
    }

    /// Writes an empty replica, which others fill; all that was there is gone.
    ///
    /// # Errors
    /// What the file system says.
    pub fn clear(&self, database: Option<Database>) -> Result<Content> {
        remove(&self.dir.join(LOG))?;
        remove(&self.dir.join(SNAPSHOT))?;
        let start = Start { replica: new_replica(), database, vote: None, purged: None };
        self.write_log(&start, std::iter::empty())?;
        Ok(Content { image: None, start, entries: BTreeMap::new() })
    }

    /// Renames the files to `*.damaged`. The snapshot goes first: alone, it could pass for a founding that was cut off.
    ///
    /// # Errors
    /// What the file system says.
    pub fn set_aside(&self) -> Result<()> {
        for name in [SNAPSHOT, LOG] {
            let path = self.dir.join(name);
            match std::fs::rename(&path, self.dir.join(format!("{name}.damaged"))) {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(Error::from(error).at(path.display())),
                _ => {}
            }
        }
        Ok(())
    }

    /// Replaces the snapshot.
    ///
    /// # Errors
    /// What the file system says; the old one is there then.
    pub fn write_snapshot(&self, image: &Image) -> Result<()> {
        durable::replace(&self.dir.join(SNAPSHOT), &image.encode()?)
    }

    /// A snapshot file from anywhere: its content, the database it is of, and its last entry, as far as it has them.
    ///
    /// # Errors
    /// `NONEXIST`; `DF_INVAL`: damaged; `DF_INCOMPT`: a later format.
    pub fn read_copy(path: &Path) -> Result<(State, Option<Database>, Option<LogId>)> {
        let files = Files { dir: path.parent().unwrap_or(Path::new("")).to_path_buf() };
        match files.read_snapshot(path)? {
            None => Err(Der::NONEXIST.err(format!("snapshot {} doesn't exist", path.display()))),
            Some(Snapshot::Alone(state)) => Ok((*state, None, None)),
            Some(Snapshot::Replicated(image)) => Ok((image.state, Some(image.database), image.last)),
        }
    }

    fn read_snapshot(&self, path: &Path) -> Result<Option<Snapshot>> {
        let Some(content) = read(path)? else { return Ok(None) };
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let damaged = |reason: &dyn std::fmt::Display| self.damaged(&name, reason);
        let Some(end) = content.iter().position(|byte| *byte == b'\n') else {
            return Err(damaged(&"it has no header"));
        };
        let (header, body) = (&content[..end], &content[end + 1..]);
        let header: Header = serde_json::from_slice(header).map_err(|error| damaged(&error))?;
        if header.schema > SCHEMA {
            return Err(Der::DF_INCOMPT.err(format!(
                "system database {} has schema {}, this daos_server understands {SCHEMA}",
                path.display(),
                header.schema
            )));
        }
        if header.crc64 != checksum(&[body]) {
            return Err(damaged(&"the checksum doesn't match"));
        }
        let snapshot = match header.schema {
            SCHEMA_ALONE => serde_json::from_slice(body).map(|state| Snapshot::Alone(Box::new(state))),
            _ => serde_json::from_slice(body).map(|image| Snapshot::Replicated(Box::new(image))),
        };
        let snapshot = snapshot.map_err(|error| damaged(&error))?;
        let schema = match &snapshot {
            Snapshot::Alone(state) => state.schema_version,
            Snapshot::Replicated(image) => image.state.schema_version,
        };
        match schema == SCHEMA_VERSION {
            true => Ok(Some(snapshot)),
            false => Err(Der::DF_INCOMPT.err(format!(
                "the state in {} has schema {schema}, this daos_server understands {SCHEMA_VERSION}",
                path.display()
            ))),
        }
    }

    fn read_log(&self) -> Result<Option<(Start, BTreeMap<u64, Entry>)>> {
        let path = self.dir.join(LOG);
        let Some(content) = read(&path)? else { return Ok(None) };
        let mut rest = content.as_slice();
        let (mut start, mut entries) = (None, BTreeMap::new());
        while !rest.is_empty() {
            let Some((record, behind)) = take_record(rest) else {
                self.cut_off(&path, &content, content.len() - rest.len())?;
                break;
            };
            match serde_json::from_slice(record).map_err(|error| self.damaged(LOG, error))? {
                Record::Start(it) => start = Some(it),
                Record::Vote(vote) => start.iter_mut().for_each(|start: &mut Start| start.vote = Some(vote)),
                Record::Entries(more) => entries.extend(more.into_iter().map(|entry| (entry.log_id.index, entry))),
            }
            rest = behind;
        }
        // The first record comes with the file, whole.
        let start = start.ok_or_else(|| self.damaged(LOG, "it has no first record"))?;
        Ok(Some((start, entries)))
    }

    /// Cuts off a record that was being written when the server ended.
    fn cut_off(&self, path: &Path, content: &[u8], whole: usize) -> Result<()> {
        let behind = &content[whole..];
        let is_followed =
            (1..behind.len()).any(|at| behind[at..].starts_with(MARK) && take_record(&behind[at..]).is_some());
        if is_followed || whole == 0 || !is_torn(behind) {
            return Err(self.damaged(LOG, format!("the record at byte {whole}")));
        }
        tracing::warn!("{}: the last {} bytes were never acknowledged, and are cut off", path.display(), behind.len());
        let cut = || -> std::io::Result<()> {
            let file = File::options().write(true).open(path)?;
            file.set_len(whole as u64)?;
            file.sync_all()
        };
        cut().map_err(|error| Error::from(error).at(path.display()))
    }

    /// Replaces the log; the file to go on with.
    ///
    /// # Errors
    /// What the file system says; the old one is there then.
    pub fn write_log<'a>(&self, start: &Start, entries: impl Iterator<Item = &'a Entry>) -> Result<LogFile> {
        let entries: Vec<Entry> = entries.cloned().collect();
        let mut content = record(&Record::Start(start.clone()))?;
        if !entries.is_empty() {
            content.extend(record(&Record::Entries(entries))?);
        }
        durable::replace(&self.dir.join(LOG), &content)?;
        self.open_log()
    }

    /// The log, to write behind what is there.
    ///
    /// # Errors
    /// What the file system says.
    pub fn open_log(&self) -> Result<LogFile> {
        let path = self.dir.join(LOG);
        let open = || -> std::io::Result<(File, u64)> {
            let file = File::options().append(true).open(&path)?;
            let bytes = file.metadata()?.len();
            Ok((file, bytes))
        };
        let (file, bytes) = open().map_err(|error| Error::from(error).at(path.display()))?;
        let log = LogFile { path, file, bytes };
        log.reserve();
        Ok(log)
    }

    fn damaged(&self, name: &str, reason: impl std::fmt::Display) -> Error {
        Der::DF_INVAL.err(format!(
            "system database {} is damaged ({reason}). Other replicas refill it when they have a leader. Without them, \
             `daos_server ms restore` takes a backup, or a sound {SNAPSHOT}",
            self.dir.join(name).display()
        ))
    }
}

/// The log, open at its end.
#[derive(Debug)]
pub struct LogFile {
    path: PathBuf,
    file: File,
    bytes: u64,
}

impl LogFile {
    /// Adds a record, durably.
    ///
    /// # Errors
    /// What the file system says; the log is as before then.
    pub fn add(&mut self, content: &Record) -> Result<()> {
        let content = record(content)?;
        if let Err(error) = self.file.write_all(&content).and_then(|()| self.file.sync_data()) {
            // What is left of it would hide what comes next.
            let cut = self.file.set_len(self.bytes);
            return Err(Error::from(cut.err().unwrap_or(error)).at(self.path.display()));
        }
        self.bytes += content.len() as u64;
        self.reserve();
        Ok(())
    }

    /// Replaces a file; if there is no space for that, again with the space that the log has in reserve.
    ///
    /// # Errors
    /// Those of `replace`.
    pub fn with_reserve<T>(&self, replace: impl Fn() -> Result<T>) -> Result<T> {
        match replace() {
            Err(error) if error.code() == Der::NOSPACE && self.file.set_len(self.bytes).is_ok() => replace(),
            outcome => outcome,
        }
    }

    /// Lets the service go on for a while after others have filled its file system: clients need it to find their pools, and
    /// administrators to destroy one. If this fails, a later [`LogFile::add`] says so.
    fn reserve(&self) {
        let _ = rustix::fs::fallocate(&self.file, rustix::fs::FallocateFlags::KEEP_SIZE, self.bytes, RESERVE_BYTES);
    }
}

fn new_replica() -> u64 {
    rand::random()
}

fn record(content: &Record) -> Result<Vec<u8>> {
    let content = json(content)?;
    let length = u32::try_from(content.len())
        .map_err(|_| Der::OVERFLOW.err("a record of the system database is larger than 4 GiB"))?
        .to_le_bytes();
    let sum = checksum(&[&length, &content]).to_le_bytes();
    Ok([MARK.as_slice(), &length, &sum, &content].concat())
}

/// The content of the record that `bytes` begin with, and what is behind it; `None`: it isn't whole.
fn take_record(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (header, rest) = bytes.split_at_checked(HEADER_BYTES)?;
    let (length, sum) = header.strip_prefix(MARK)?.split_at_checked(4)?;
    let count = u32::from_le_bytes(length.try_into().ok()?);
    let (content, behind) = rest.split_at_checked(count as usize)?;
    (checksum(&[length, content]).to_le_bytes() == sum).then_some((content, behind))
}

/// Whether a last record that fails its check is an interrupted write. One that was written whole may have been acknowledged.
fn is_torn(bytes: &[u8]) -> bool {
    let Some((header, content)) = bytes.split_first_chunk::<HEADER_BYTES>() else { return true };
    // Sectors that weren't written read as zeros, and JSON has none.
    let has_hole = header[0] == 0 || content.ends_with(&[0]) || content.windows(8).any(|run| run == [0; 8]);
    let length = u32::from_le_bytes([header[4], header[5], header[6], header[7]]);
    let ends_early = header.starts_with(MARK) && content.len() < length as usize;
    has_hole || (ends_early && serde_json::from_slice::<Record>(content).is_err())
}

fn read(path: &Path) -> Result<Option<Vec<u8>>> {
    match std::fs::read(path) {
        Ok(content) => Ok(Some(content)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::from(error).at(path.display())),
    }
}

fn remove(path: &Path) -> Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(Error::from(error).at(path.display())),
        _ => Ok(()),
    }
}

fn json(value: &impl Serialize) -> Result<Vec<u8>> {
    serde_json::to_vec(value).map_err(|error| Der::MISC.err(error.to_string()))
}

fn checksum(parts: &[&[u8]]) -> u64 {
    let mut digest = crc_fast::Digest::new(crc_fast::CrcAlgorithm::Crc64Nvme);
    parts.iter().for_each(|part| digest.update(part));
    digest.finalize()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::member::MemberState;
    use crate::system::replica::types::Types;
    use crate::system::state::{Change, PoolState};

    /// Aim: what is stored changes only with a new version and its fixtures.
    #[test]
    fn stored_format() {
        daos_formats::Format::new("system-database", SCHEMA)
            .variants::<MemberState>()
            .variants::<PoolState>()
            .variants::<Change>()
            .variants::<daos_raft::Payload<Types>>()
            .record::<Header>("header")
            .record::<Image>("snapshot")
            .record::<Record>("log")
            .check();
    }
}
