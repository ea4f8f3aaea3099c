//! New objects: written under a name that no listing shows, and given their own once they are whole.
//!
//! What a writer leaves behind that dies in between is a file in [`UPLOADS`], which [`remove_abandoned`] finds.
//!
//! Cost of an object of one piece: a round trip each for the folder of uploads, the new file, the data and the tag, and two each for
//! the location's folder and the name.

use crate::change::{self, Condition};
use crate::error;
use crate::object::tag;
use crate::session::{Session, UPLOADS};
use async_trait::async_trait;
use daos_api::NO_TX;
use daos_common::Der;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::ops::io;
use daos_dfs_objects::{self as objects, Store, Trail, in_directory};
use futures_util::FutureExt;
use object_store::path::Path;
use object_store::{MultipartUpload, PutPayload, PutResult, UploadPart};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::runtime::Handle;
use uuid::Uuid;

/// Bytes that are written or read by one call: many chunks, which go to their targets at the same time.
pub const PIECE_BYTES: usize = 16 << 20;

/// An object that has no location yet. Dropped without one, it is removed.
pub struct Draft {
    staged: objects::Draft,
    path: Vec<u8>,
    location: Path,
    /// Bytes that parts have written.
    written: AtomicU64,
    session: Arc<Session>,
}

impl Draft {
    /// Makes an empty object that is to go to `location`.
    ///
    /// # Errors
    /// EPERM: the store is for reading only; ENOTDIR: there is an object above.
    pub fn new(session: &Arc<Session>, location: &Path) -> Result<Draft> {
        let (store, path, name) = (&**session, session.path(location)?, Uuid::new_v4().to_string());
        let nearest = Trail::follow(store, change::split(&path).ok_or(Errno(libc::EISDIR))?.0)?.last;
        let staged = in_directory(store, UPLOADS.as_bytes(), |uploads| {
            objects::Draft::new(store, uploads, name.as_bytes(), &nearest)
        })?;
        Ok(Draft { staged, path, location: location.clone(), written: AtomicU64::new(0), session: session.clone() })
    }

    /// Writes a part of it.
    ///
    /// # Errors
    /// ENOSPC; what writing gives.
    pub fn write(&self, mut offset: u64, data: &PutPayload) -> Result<()> {
        let (mut piece, mut bytes): (Vec<&[u8]>, usize) = (Vec::new(), 0);
        for buffer in data {
            let mut rest = &buffer[..];
            while !rest.is_empty() {
                let (now, later) = rest.split_at(rest.len().min(PIECE_BYTES - bytes));
                piece.push(now);
                (bytes, rest) = (bytes + now.len(), later);
                if bytes == PIECE_BYTES {
                    io::write_parts_at(self.session.dfs(), &self.staged.file, offset, &piece)?;
                    offset += bytes as u64;
                    (piece, bytes) = (Vec::new(), 0);
                }
            }
        }
        if bytes > 0 {
            io::write_parts_at(self.session.dfs(), &self.staged.file, offset, &piece)?;
        }
        self.written.fetch_add(data.content_length() as u64, Ordering::Relaxed);
        Ok(())
    }

    /// Puts it where it belongs.
    ///
    /// # Errors
    /// As [`change::place`].
    pub fn place(&self, condition: &Condition) -> Result<PutResult> {
        let epoch = self.staged.file.file()?.max_epoch(NO_TX)?;
        let dfs = self.session.dfs();
        change::place(&self.session, &self.path, |parent, name| {
            self.staged.publish(dfs, parent, name, |tx, replaced| condition.check(dfs, tx, replaced))
        })?;
        let e_tag = Some(tag(self.staged.file.oid, epoch));
        Ok(PutResult { e_tag, version: None, extensions: Default::default() })
    }

    /// The error of what was done with it.
    pub fn failed(&self, errno: Errno) -> object_store::Error {
        failed(&self.location, errno)
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        self.staged.discard(self.session.dfs());
    }
}

/// The error of putting something at a location.
pub fn failed(location: &Path, errno: Errno) -> object_store::Error {
    let path = location.as_ref();
    match errno {
        Errno(libc::ESTALE) => error::of(path, Der::STALE.err(format!("{path}: the upload was removed"))),
        Errno(libc::ENOTDIR) => {
            let reason = "there is an object above, and an object can't be a folder too";
            error::of(path, Der::NOTSUPPORTED.err(format!("{path}: {reason}")))
        }
        errno => error::of_errno(path, errno),
    }
}

/// Removes uploads that were last written to longer ago than `age`; how many.
///
/// # Errors
/// What listing and removing give.
pub fn remove_abandoned(session: &Session, age: Duration) -> Result<usize> {
    objects::remove_abandoned(session, UPLOADS.as_bytes(), |_, inode| (inode.kind() == libc::S_IFREG).then_some(age))
}

/// An object that is written in parts, several at a time.
pub struct Upload {
    session: Arc<Session>,
    draft: Option<Arc<Draft>>,
    /// Bytes of all parts so far.
    bytes: u64,
}

impl Upload {
    /// Begins one.
    ///
    /// # Errors
    /// As [`Draft::new`].
    pub async fn begin(session: &Arc<Session>, location: &Path) -> object_store::Result<Upload> {
        let location = location.clone();
        let begin = move |session: &Arc<Session>| Draft::new(session, &location).map_err(|e| failed(&location, e));
        let draft = session.call(begin).await?;
        Ok(Upload { session: session.clone(), draft: Some(Arc::new(draft)), bytes: 0 })
    }

    /// Does something with the draft on a thread that may wait.
    pub fn with_draft<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Draft) -> object_store::Result<T> + Send + 'static,
    ) -> impl Future<Output = object_store::Result<T>> + Send + 'static {
        let (session, draft) = (self.session.clone(), self.draft.clone());
        async move {
            let draft = draft.ok_or_else(|| error::of("", Der::ALREADY.err("the upload has ended")))?;
            session.call(move |_| work(&draft)).await
        }
    }

    /// Puts the object where it belongs, if it has all of its bytes.
    ///
    /// # Errors
    /// As [`Draft::place`]; `INVAL`: parts are missing.
    pub async fn end(&mut self, wanted: u64, condition: Condition) -> object_store::Result<PutResult> {
        let place = move |draft: &Draft| {
            let written = draft.written.load(Ordering::Relaxed);
            if written != wanted {
                let reason = format!("{}: {written} of {wanted} bytes were written", draft.location);
                return Err(error::of(draft.location.as_ref(), Der::INVAL.err(reason)));
            }
            draft.place(&condition).map_err(|errno| draft.failed(errno))
        };
        let placed = self.with_draft(place).await?;
        self.draft = None;
        Ok(placed)
    }
}

#[async_trait]
impl MultipartUpload for Upload {
    fn put_part(&mut self, data: PutPayload) -> UploadPart {
        let offset = self.bytes;
        self.bytes += data.content_length() as u64;
        self.with_draft(move |draft| draft.write(offset, &data).map_err(|errno| draft.failed(errno))).boxed()
    }

    async fn complete(&mut self) -> object_store::Result<PutResult> {
        self.end(self.bytes, Condition::None).await
    }

    async fn abort(&mut self) -> object_store::Result<()> {
        let draft = self.draft.take();
        let remove = move |_: &Arc<Session>| {
            drop(draft);
            Ok(())
        };
        self.session.call(remove).await
    }
}

impl fmt::Debug for Upload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let location = self.draft.as_ref().map(|draft| &draft.location);
        f.debug_struct("Upload").field("location", &location).field("bytes", &self.bytes).finish()
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        // Removing it waits for the container, which not every thread may.
        if let (Some(draft), Ok(runtime)) = (self.draft.take(), Handle::try_current()) {
            runtime.spawn_blocking(move || drop(draft));
        }
    }
}
