//! Streams between connections and files, in pieces, with a few under way at once.
//!
//! Cost: a transfer holds at most [`DEPTH`] + 2 pieces, whatever the object's size, and [`TRANSFERS_MAX`] go on at a time. No thread
//! waits for a client. The bytes of an upload go to the engines from where hyper has read them, while another thread sums them.

use super::checksums::Hasher;
use crate::base::error::blocking;
use crate::base::locked;
use crate::store::draft::Draft;
use crate::store::object::Object;
use crate::store::record::Content;
use bytes::{Bytes, BytesMut};
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use s3s::dto::StreamingBlob;
use s3s::{S3Result, s3_error};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};

/// Bytes of one read or write: whole chunks, which go to their targets at the same time.
const PIECE_BYTES: usize = 4 << 20;
/// Reads or writes of a transfer that are under way.
const DEPTH: usize = 2;
/// Less than this is copied together rather than kept where it is, and isn't counted as a transfer.
const SMALL_BYTES: usize = 64 << 10;
const TRANSFERS_MAX: usize = 256;
/// How long a request waits to be one of them.
const QUEUE_LIMIT: Duration = Duration::from_secs(20);
/// Buffers that are kept for the next reads: new ones would have to be zeroed.
const SPARE_MAX: usize = 16;

static TRANSFERS: Semaphore = Semaphore::const_new(TRANSFERS_MAX);
static SPARE: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());

/// Waits until a transfer of so many bytes may begin; it counts until the result is dropped.
///
/// # Errors
/// SlowDown.
pub async fn admit(bytes: u64) -> S3Result<Option<SemaphorePermit<'static>>> {
    if bytes <= SMALL_BYTES as u64 {
        return Ok(None);
    }
    match tokio::time::timeout(QUEUE_LIMIT, TRANSFERS.acquire()).await {
        Ok(permit) => Ok(permit.ok()),
        Err(_) => Err(s3_error!(SlowDown, "{TRANSFERS_MAX} transfers are under way.")),
    }
}

/// The bytes of a range of an object.
pub fn download(object: Arc<Object>, range: Range<u64>) -> impl Stream<Item = S3Result<Bytes>> + Send + Sync {
    let behind = |offset: u64| (offset / PIECE_BYTES as u64 + 1).saturating_mul(PIECE_BYTES as u64);
    let offsets = std::iter::successors(Some(range.start), move |offset| Some(behind(*offset)));
    let read = move |offset: u64| {
        let (object, length) = (object.clone(), (behind(offset).min(range.end) - offset) as usize);
        blocking(move || {
            let mut buffer = Buffer::new(length);
            object.read(offset, &mut buffer.0[..length])?;
            Ok(Bytes::from_owner(buffer).slice(..length))
        })
    };
    stream::iter(offsets.take_while(move |offset| *offset < range.end)).map(read).buffered(DEPTH)
}

/// The body of a request. It is authentic only once it has ended without an error.
pub fn payload(body: Option<StreamingBlob>) -> impl Stream<Item = S3Result<Bytes>> + Send {
    stream::iter(body).flatten().map_err(|error| s3_error!(IncompleteBody, "{error}"))
}

/// Writes a stream that has to have `size` bytes to a draft; their sums.
///
/// # Errors
/// IncompleteBody: it has another length; what the stream and the writes give.
pub async fn upload(
    draft: &Arc<Draft>,
    size: u64,
    stream: impl Stream<Item = S3Result<Bytes>>,
    hasher: Hasher,
) -> S3Result<Content> {
    let _admitted = admit(size).await?;
    let wrong_length = || s3_error!(IncompleteBody, "The data doesn't have the {size} bytes that were announced.");
    let mut pieces = Pieces { stream: std::pin::pin!(stream.fuse()), rest: Bytes::new() };
    let (mut writes, mut offset) = (VecDeque::new(), 0);
    let mut summing = sum(hasher, Arc::default());
    while let Some((piece, length)) = pieces.next().await? {
        if offset + length > size {
            return Err(wrong_length());
        }
        if writes.len() == DEPTH
            && let Some(oldest) = writes.pop_front()
        {
            oldest.await?;
        }
        let (draft, parts) = (draft.clone(), piece.clone());
        writes.push_back(blocking(move || draft.write(offset, &parts.iter().map(|it| &it[..]).collect::<Vec<_>>())));
        summing = sum(summing.await?, piece);
        offset += length;
    }
    for write in writes {
        write.await?;
    }
    if offset < size { Err(wrong_length()) } else { Ok(summing.await?.finish()) }
}

fn sum(mut hasher: Hasher, piece: Arc<Vec<Bytes>>) -> impl Future<Output = S3Result<Hasher>> {
    blocking(move || {
        piece.iter().for_each(|part| hasher.update(part));
        Ok(hasher)
    })
}

/// Cuts a stream at multiples of [`PIECE_BYTES`].
struct Pieces<S> {
    stream: S,
    rest: Bytes,
}

impl<S: Stream<Item = S3Result<Bytes>> + Unpin> Pieces<S> {
    /// The parts of the next piece, and its length.
    async fn next(&mut self) -> S3Result<Option<(Arc<Vec<Bytes>>, u64)>> {
        let (mut parts, mut small, mut length) = (Vec::new(), BytesMut::new(), 0);
        while length < PIECE_BYTES {
            if self.rest.is_empty() {
                let Some(bytes) = self.stream.try_next().await? else { break };
                self.rest = bytes;
            }
            let part = self.rest.split_to(self.rest.len().min(PIECE_BYTES - length));
            length += part.len();
            if part.len() < SMALL_BYTES {
                small.extend_from_slice(&part);
            }
            if !small.is_empty() && (part.len() >= SMALL_BYTES || small.len() >= SMALL_BYTES) {
                parts.push(std::mem::take(&mut small).freeze());
            }
            parts.extend(Some(part).filter(|part| part.len() >= SMALL_BYTES));
        }
        parts.extend(Some(small.freeze()).filter(|small| !small.is_empty()));
        Ok((length > 0).then(|| (Arc::new(parts), length as u64)))
    }
}

/// Memory for a read. What it held before is overwritten whole, holes too.
struct Buffer(Vec<u8>);

impl Buffer {
    fn new(length: usize) -> Buffer {
        match length {
            ..=SMALL_BYTES => Buffer(vec![0; length]),
            _ => Buffer(locked(&SPARE).pop().unwrap_or_else(|| vec![0; PIECE_BYTES])),
        }
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        let mut spare = locked(&SPARE);
        if self.0.len() == PIECE_BYTES && spare.len() < SPARE_MAX {
            spare.push(std::mem::take(&mut self.0));
        }
    }
}
