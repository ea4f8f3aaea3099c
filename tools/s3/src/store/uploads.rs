//! Multipart uploads: a directory `upload-ID` in the staging directory, with a file for each part, named by its number.
//!
//! All of an upload is in the container, so any gateway can go on with it. It belongs to the user who has begun it; the container's
//! owner may list and abort it, too.

use super::bucket::{Bucket, Session};
use super::conditions::Conditions;
use super::draft::{self, Draft};
use super::key::{Key, STAGING};
use super::object::{Info, Object};
use super::record::{Attributes, Intent, Record};
use crate::base::error::{Result, refuse};
use daos_api::{NO_TX, TxRef};
use daos_dfs::errno::Errno;
use daos_dfs::ops::names;
use daos_dfs_objects::{self as objects, Directory, Entry, Store, entries, existing, system_time};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use uuid::Uuid;

const PREFIX: &str = "upload-";
/// Hexadecimal digits of an ID: the time, by which uploads of one key are ordered, and 128 random bits.
const ID_DIGITS: usize = 16 + 32;
/// A draft that wasn't changed for this long has no writer: requests end after a minute without data.
const DRAFT_LIFETIME: Duration = Duration::from_secs(3600);

/// An upload under way.
pub struct Upload {
    /// What the client calls it.
    pub id: String,
    /// What it is to become.
    pub intent: Intent,
    directory: Directory,
    staging: Directory,
    session: Session,
}

impl Upload {
    /// Begins one; its ID.
    ///
    /// # Errors
    /// Those of a full pool or bucket.
    pub fn begin(session: &Session, intent: Intent, attributes: Attributes) -> Result<String> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let id = format!("{:016x}{}", now.as_nanos() as u64, Uuid::new_v4().simple());
        let record = Record { attributes, upload: Some(intent), ..Record::default() }.pack()?;
        let (name, access) = (format!("{PREFIX}{id}"), (0o755, session.user.ids));
        draft::staging(session)?.make(session, name.as_bytes(), access, Some(record))?;
        Ok(id)
    }

    /// Finds one that the user may see.
    ///
    /// # Errors
    /// NoSuchUpload, AccessDenied.
    pub fn open(session: &Session, key: &str, id: &str) -> Result<Upload> {
        let dfs = session.dfs();
        if id.len() == ID_DIGITS
            && id.bytes().all(|byte| byte.is_ascii_hexdigit())
            && let Some(staging) = existing(Directory::root(dfs)?.child(session, STAGING.as_bytes()))?
            && let Some(directory) = existing(staging.child(session, format!("{PREFIX}{id}").as_bytes()))?
            && let Some(intent) = Record::of(&directory.entry).upload.filter(|intent| intent.key == key)
        {
            if !may_see(session, &intent) {
                refuse!(AccessDenied, "The upload is another user's.");
            }
            return Ok(Upload { id: id.to_owned(), intent, directory, staging, session: session.clone() });
        }
        refuse!(NoSuchUpload)
    }

    /// Makes a draft for a part, or for the object.
    ///
    /// # Errors
    /// AccessDenied; as [`Draft::new`].
    pub fn draft(&self, conditions: &Conditions) -> Result<Draft> {
        if self.intent.user != self.session.user.name {
            refuse!(AccessDenied, "The upload is another user's.");
        }
        Draft::new(&self.session, &Key::parse(&self.intent.key)?, conditions)
    }

    /// What the object is to have.
    pub fn attributes(&self) -> Attributes {
        Record::of(&self.directory.entry).attributes
    }

    /// Makes a draft the part with a number, in place of an earlier one.
    ///
    /// # Errors
    /// NoSuchUpload: it has ended meanwhile.
    pub fn add_part(&self, number: u32, draft: &Draft) -> Result<()> {
        draft.rename(&self.directory, number.to_string().as_bytes(), |tx| self.check_exists(tx))
    }

    /// The numbers of its parts, in order.
    ///
    /// # Errors
    /// What listing gives.
    pub fn numbers(&self) -> Result<Vec<u32>> {
        let mut numbers = Vec::new();
        for listed in entries(self.session.dfs(), NO_TX, &self.directory.node) {
            numbers.extend(str::from_utf8(&listed?.0).ok().and_then(|name| name.parse::<u32>().ok()));
        }
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// The parts with these numbers; `None` for those that aren't there.
    ///
    /// # Errors
    /// What reading gives.
    pub fn parts(&self, numbers: &[u32]) -> Result<Vec<Option<Info>>> {
        let names: Vec<_> = numbers.iter().map(u32::to_string).collect();
        Ok(Info::read_each(&self.session, &self.directory.node, &names)?)
    }

    /// Opens a part that has to have this ETag.
    ///
    /// # Errors
    /// InvalidPart.
    pub fn open_part(&self, number: u32, etag: &str) -> Result<Object> {
        match Object::open_file(&self.session, &self.directory.node, number.to_string().as_bytes())? {
            Some(part) if part.info.etag == etag => Ok(part),
            _ => refuse!(InvalidPart, "Part {number} was replaced or removed meanwhile."),
        }
    }

    /// Gives a draft the upload's key, unless the upload was aborted, and removes the upload.
    ///
    /// # Errors
    /// NoSuchUpload; as [`Draft::publish`].
    pub fn complete(&self, draft: &Draft, conditions: &Conditions) -> Result<()> {
        draft.publish(&Key::parse(&self.intent.key)?, conditions, |tx| self.check_exists(tx))?;
        // The object is there. Parts that stay are found as abandoned.
        let _ = self.abort();
        Ok(())
    }

    /// Removes it with its parts. It ends in one step, by a rename.
    ///
    /// # Errors
    /// NoSuchUpload.
    pub fn abort(&self) -> Result<()> {
        let (dfs, staging, aside) = (self.session.dfs(), &self.staging.node, draft::new_name());
        match names::rename(dfs, staging, self.name().as_bytes(), staging, aside.as_bytes()) {
            Err(Errno(libc::ENOENT)) => refuse!(NoSuchUpload),
            renamed => renamed?,
        };
        Ok(existing(names::remove(dfs, staging, aside.as_bytes(), true)).map(drop)?)
    }

    fn check_exists(&self, tx: TxRef) -> Result<()> {
        match Entry::fetch(&self.session, tx, &self.staging.node, self.name().as_bytes())? {
            Some(_) => Ok(()),
            None => refuse!(NoSuchUpload),
        }
    }

    fn name(&self) -> String {
        format!("{PREFIX}{}", self.id)
    }
}

/// An upload in a listing.
pub struct Listed {
    /// What the client calls it.
    pub id: String,
    /// What it is to become.
    pub intent: Intent,
    /// When it was begun.
    pub begun: SystemTime,
}

/// The uploads that the user may see, by key and time.
///
/// # Errors
/// What listing gives.
pub fn list(session: &Session) -> Result<Vec<Listed>> {
    let (dfs, mut uploads) = (session.dfs(), Vec::new());
    let Some(staging) = existing(Directory::root(dfs)?.child(session, STAGING.as_bytes()))? else { return Ok(uploads) };
    for listed in entries(dfs, NO_TX, &staging.node) {
        let (name, inode) = listed?;
        if let Ok(name) = str::from_utf8(&name)
            && let Some(id) = name.strip_prefix(PREFIX)
            && let Some(directory) = existing(staging.child(session, name.as_bytes()))?
            && let Some(intent) = Record::of(&directory.entry).upload.filter(|intent| may_see(session, intent))
        {
            uploads.push(Listed { id: id.to_owned(), intent, begun: system_time(inode.mtime) });
        }
    }
    uploads.sort_unstable_by(|one, other| (&one.intent.key, &one.id).cmp(&(&other.intent.key, &other.id)));
    Ok(uploads)
}

/// Removes drafts without a writer, and uploads that have got no part for `lifetime`; how many.
///
/// # Errors
/// What listing and removing give.
pub fn remove_abandoned(bucket: &Bucket, lifetime: Duration) -> Result<usize, Errno> {
    let remove_in = |path: &str| {
        objects::remove_abandoned(bucket, path.as_bytes(), |name, _| match name {
            _ if name.starts_with(PREFIX.as_bytes()) => Some(lifetime),
            _ => name.starts_with(draft::PREFIX.as_bytes()).then_some(DRAFT_LIFETIME),
        })
    };
    Ok(remove_in(STAGING)? + remove_in(&format!("{STAGING}/{}", draft::SHARDED))?)
}

fn may_see(session: &Session, intent: &Intent) -> bool {
    intent.user == session.user.name || session.is_owner()
}
