//! The crate [`object_store`] on DAOS: Arrow, Parquet, DataFusion, Polars and Delta Lake read and write POSIX containers.
//!
//! Each object is a file and each `/` in its location makes a folder, so that other programs see the same data through `dfuse`,
//! `libdfs` or `pydaos`. Whoever uses this crate needs `libdaos.so` installed; no mount, and no thread beside tokio's.
//!
//! ```no_run
#![doc = include_str!("../examples/objects.rs")]
//! ```
//!
//! # What holds
//!
//! - An object appears, is replaced and disappears as a whole, for all processes at once. Who reads it meanwhile gets what it opened;
//!   a read that is still going on 20 seconds after that was replaced may fail.
//! - `PutMode::Create`, `PutMode::Update`, `copy_if_not_exists` and `rename_if_not_exists` hold against all writers of the
//!   container, also those that are no object stores. `rename` is one step and moves no data.
//! - An `e_tag` changes with every change of the contents, also with one in place by another program.
//! - What was written when a writer died is in the folder `.object-store-uploads` of the container, which is no part of the store;
//!   [`DaosStore::remove_abandoned`] removes it.
//! - Folders go with their last object, and those without any aren't listed. Another user's stays, and so does one that a mode, an owner,
//!   an extended attribute, an object class or a chunk size was set on; no object can take the name of the latter.
//! - A put or copy over a file keeps its permissions, owners and extended attributes, except set-ID bits and capabilities.
//!
//! # What doesn't
//!
//! - Where there is an object `a` there can't be an object `a/b`: that is `NotSupported`, or `AlreadyExists` the other way round.
//! - Attributes are `NotImplemented`; tags are ignored; there are no versions. Parts of a location have 255 bytes at most.
//! - Symbolic links, and files whose names are no UTF-8, are no objects.
#![forbid(unsafe_code)]

mod change;
mod error;
mod listing;
mod object;
mod session;
mod upload;

use crate::change::Condition;
use crate::listing::Listing;
use crate::object::Object;
use crate::session::Session;
use crate::upload::{Draft, PIECE_BYTES, Upload};
use async_trait::async_trait;
use bytes::Bytes;
use daos_common::Der;
use daos_dfs::errno::Errno;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{
    Attributes, CopyMode, CopyOptions, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload,
    ObjectMeta, ObjectStore, PutMode, PutMultipartOptions, PutOptions, PutPayload, PutResult, RenameOptions,
    RenameTargetMode, Result,
};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// Pieces of an object that are read ahead of whom they are for, or copied, at a time.
const PIECES_AT_ONCE: usize = 3;
/// Objects that are removed at a time.
const REMOVALS_AT_ONCE: usize = 10;

/// A POSIX container, or a folder of one, as an object store. Clones share the connection.
#[derive(Clone)]
pub struct DaosStore {
    session: Arc<Session>,
    /// `daos://pool/container/prefix`.
    url: Arc<str>,
}

impl DaosStore {
    /// Opens a container by labels or UUIDs, only for reading if that is all that is allowed. Waits for the connection.
    ///
    /// # Errors
    /// `NotFound`, `PermissionDenied`; `Generic`: no POSIX container, or no connection to the system.
    pub fn open(pool: &str, container: &str) -> Result<DaosStore> {
        DaosStore::open_in(pool, container, Path::default())
    }

    /// Opens `daos://pool/container`, or with `/prefix` behind it only what is in that folder, which need not be there yet.
    ///
    /// # Errors
    /// As [`DaosStore::open`]; `Generic`: not such a URL.
    pub fn from_url(url: &str) -> Result<DaosStore> {
        let names = url.strip_prefix("daos://").and_then(|names| names.split_once('/'));
        let (pool, rest) = names.unwrap_or_default();
        let (container, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        if pool.is_empty() || container.is_empty() {
            return Err(error::of(url, Der::INVAL.err(format!("{url:?} is not daos://pool/container/prefix"))));
        }
        DaosStore::open_in(pool, container, Path::from_url_path(prefix)?)
    }

    fn open_in(pool: &str, container: &str, prefix: Path) -> Result<DaosStore> {
        let url = format!("daos://{pool}/{container}/{prefix}");
        let session = Session::open(pool, container, prefix).map_err(|error| error::of(&url, error.at(&url)))?;
        Ok(DaosStore { session: Arc::new(session), url: url.trim_end_matches('/').into() })
    }

    /// Removes what writers to this container that died have left: unfinished objects that nobody has written to for `age`; how many.
    /// `age` has to be longer than any pause of a writer that lives.
    ///
    /// # Errors
    /// `PermissionDenied`; `Generic`.
    pub async fn remove_abandoned(&self, age: Duration) -> Result<usize> {
        let url = self.url.clone();
        let remove = move |session: &Arc<Session>| upload::remove_abandoned(session, age);
        self.session.call(move |session| remove(session).map_err(|errno| error::of_errno(&url, errno))).await
    }

    /// Does something that concerns one location on a thread that may wait.
    async fn at<T: Send + 'static>(
        &self,
        location: &Path,
        work: impl FnOnce(&Arc<Session>, &Path) -> daos_dfs::errno::Result<T> + Send + 'static,
    ) -> Result<T> {
        let location = location.clone();
        let work = move |session: &Arc<Session>| {
            work(session, &location).map_err(|errno| error::of_errno(location.as_ref(), errno))
        };
        self.session.call(work).await
    }

    async fn open_object(&self, location: &Path) -> Result<Arc<Object>> {
        self.at(location, |session, location| Object::open(session, location).map(Arc::new)).await
    }

    /// Reads pieces of an object, some ahead.
    fn pieces(&self, object: Arc<Object>, range: Range<u64>) -> BoxStream<'static, Result<Bytes>> {
        let session = self.session.clone();
        let read = move |piece: Range<u64>| {
            let (session, object) = (session.clone(), object.clone());
            let read = move |_: &Arc<Session>| {
                let mut read = object.read(&[piece]).map_err(|errno| object.failed(errno))?;
                Ok(Bytes::from(read.pop().unwrap_or_default()))
            };
            async move { session.call(read).await }
        };
        stream::iter(split(range)).map(read).buffered(PIECES_AT_ONCE).boxed()
    }
}

/// Cuts a range into what is read or written at a time.
fn split(range: Range<u64>) -> impl Iterator<Item = Range<u64>> + Send {
    let end = range.end;
    range.step_by(PIECE_BYTES).map(move |start| start..end.min(start + PIECE_BYTES as u64))
}

fn check_attributes(attributes: &Attributes) -> Result<()> {
    if attributes.is_empty() { Ok(()) } else { Err(error::not_implemented("attributes of objects")) }
}

#[async_trait]
impl ObjectStore for DaosStore {
    async fn put_opts(&self, location: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        check_attributes(&options.attributes)?;
        let condition = match options.mode {
            PutMode::Overwrite => Condition::None,
            PutMode::Create => Condition::Vacant,
            PutMode::Update(version) => {
                let missing = || Der::INVAL.err(format!("{location}: an update needs the e_tag of what it replaces"));
                Condition::Tag(version.e_tag.ok_or_else(|| error::of(location.as_ref(), missing()))?)
            }
        };
        let location = location.clone();
        let put = move |session: &Arc<Session>| {
            let draft = Draft::new(session, &location).map_err(|errno| upload::failed(&location, errno))?;
            draft.write(0, &payload).and_then(|()| draft.place(&condition)).map_err(|errno| draft.failed(errno))
        };
        self.session.call(put).await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        check_attributes(&options.attributes)?;
        Ok(Box::new(Upload::begin(&self.session, location).await?))
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        if options.version.is_some() {
            return Err(error::not_implemented("versions of objects"));
        }
        let object = self.open_object(location).await?;
        let meta = object.meta.clone();
        options.check_preconditions(&meta)?;
        let range = match &options.range {
            Some(range) => range
                .as_range(meta.size)
                .map_err(|source| error::of(location.as_ref(), Der::INVAL.err(format!("{location}: {source}"))))?,
            None => 0..meta.size,
        };
        let wanted = if options.head { 0..0 } else { range.clone() };
        let payload = GetResultPayload::Stream(self.pieces(object, wanted));
        Ok(GetResult { payload, meta, range, attributes: Attributes::new(), extensions: Default::default() })
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        let ranges = ranges.to_vec();
        let location = location.clone();
        let read = move |session: &Arc<Session>| {
            let path = location.as_ref();
            let object = Object::open(session, &location).map_err(|errno| error::of_errno(path, errno))?;
            let size = object.meta.size;
            if let Some(range) = ranges.iter().find(|range| range.start > range.end || range.end > size) {
                let reason = format!("{location}: range {range:?} of {size} bytes");
                return Err(error::of(path, Der::INVAL.err(reason)));
            }
            let read = object.read(&ranges).map_err(|errno| object.failed(errno))?;
            Ok(read.into_iter().map(Bytes::from).collect())
        };
        self.session.call(read).await
    }

    fn delete_stream(&self, locations: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let store = self.clone();
        let remove = move |location: Result<Path>| {
            let store = store.clone();
            async move {
                let location = location?;
                let remove =
                    |session: &Arc<Session>, location: &Path| change::remove(session, &session.path_to_find(location)?);
                store.at(&location, remove).await?;
                Ok(location)
            }
        };
        locations.map(remove).buffered(REMOVALS_AT_ONCE).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let (session, prefix) = (self.session.clone(), prefix.cloned().unwrap_or_default());
        let next = move |listing: Option<Listing>| {
            let (session, prefix) = (session.clone(), prefix.clone());
            let next = move |session: &Arc<Session>| {
                let failed = |errno| listing::failed(&prefix, errno);
                let mut listing = match listing {
                    Some(listing) => listing,
                    None => Listing::new(session, &prefix).map_err(failed)?,
                };
                let found = listing.next().map_err(failed)?;
                Ok(found.map(|objects| (stream::iter(objects).map(Ok), Some(listing))))
            };
            async move { session.call(next).await }
        };
        stream::try_unfold(None, next).try_flatten().boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let prefix = prefix.cloned().unwrap_or_default();
        self.at(&prefix, |session, prefix| Listing::new(session, prefix)?.shallow()).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        let condition = match options.mode {
            CopyMode::Overwrite => Condition::None,
            CopyMode::Create => Condition::Vacant,
        };
        let object = self.open_object(from).await?;
        let size = object.meta.size;
        let mut upload = Upload::begin(&self.session, to).await?;
        let copies = split(0..size).map(|piece| {
            let object = object.clone();
            upload.with_draft(move |draft| {
                let start = piece.start;
                let read = object.read(&[piece]).map_err(|errno| object.failed(errno))?;
                draft.write(start, &read.into_iter().map(Bytes::from).collect()).map_err(|errno| draft.failed(errno))
            })
        });
        let copies: Vec<_> = copies.collect();
        stream::iter(copies).buffer_unordered(PIECES_AT_ONCE).try_collect::<()>().await?;
        upload.end(size, condition).await.map(drop)
    }

    async fn rename_opts(&self, from: &Path, to: &Path, options: RenameOptions) -> Result<()> {
        let condition = match options.target_mode {
            RenameTargetMode::Overwrite => Condition::None,
            RenameTargetMode::Create => Condition::Vacant,
        };
        let (from, to) = (from.clone(), to.clone());
        let rename = move |session: &Arc<Session>| {
            let source = |errno| error::of_errno(from.as_ref(), errno);
            let old = session.path_to_find(&from).map_err(source)?;
            match session.path(&to).and_then(|new| change::rename(session, &old, &new, &condition)) {
                Err(Errno(libc::ESTALE)) => Err(source(Errno(libc::ENOENT))),
                placed => placed.map_err(|errno| upload::failed(&to, errno)),
            }
        };
        self.session.call(rename).await
    }
}

impl fmt::Display for DaosStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.url)
    }
}

impl fmt::Debug for DaosStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DaosStore({})", self.url)
    }
}
