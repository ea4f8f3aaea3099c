//! Backup streams of containers: what `daos container send` and `receive` do.

use crate::{PoolRef, PropList, Snapshot, failure};
use daos_common::{Der, Result};
use daos_sys as sys;
use std::ffi::{CString, c_char, c_void};
use std::os::fd::{AsRawFd, BorrowedFd};
use std::ptr;
use uuid::Uuid;

/// How a snapshot is named.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SnapshotName<'a> {
    /// By its name.
    Name(&'a str),
    /// By its epoch.
    Epoch(u64),
}

/// What to send.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Selection<'a> {
    /// A snapshot, whole or as its difference from a base.
    Snapshot {
        /// The snapshot.
        snapshot: SnapshotName<'a>,
        /// An earlier one.
        base: Option<SnapshotName<'a>>,
        /// The output is a file, open for reading too, with the beginning of this stream: it is completed.
        append: bool,
    },
    /// What a receiver lacks, by its [token](PoolRef::resume_token).
    Rest(&'a str),
}

/// How to receive.
#[derive(Default)]
pub struct ReceiveOptions {
    /// Discards what the destination has after the stream's base, or an unfinished receive of another stream.
    pub rollback: bool,
    /// Keeps what has arrived after a failure.
    pub resumable: bool,
    /// Bytes of the stream between the checkpoints of a resumable receive.
    pub checkpoint_bytes: u64,
    /// Properties in the place of the stream's, also of later ones.
    pub props: PropList,
}

/// How far a stream has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StreamProgress {
    /// Objects that are done.
    pub objects: u64,
    /// Objects that may have changed.
    pub objects_total: u64,
    /// Bytes of the stream.
    pub bytes: u64,
}

/// What a complete stream was.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StreamInfo {
    /// The container of this side.
    pub cont: Uuid,
    /// The snapshot in it.
    pub snapshot: Snapshot,
    /// Objects that may have changed.
    pub objects: u64,
    /// Bytes of the stream.
    pub bytes: u64,
}

/// Is told of progress after each frame. If it panics, the process ends.
type Report<'a> = &'a mut dyn FnMut(StreamProgress);

impl PoolRef {
    /// Writes a stream of the container with this label or UUID.
    ///
    /// # Errors
    /// `NONEXIST`: the container or a snapshot; `INVAL`: the base isn't the older one, or token or file are of another stream;
    /// `NO_PERM`; `RF`: the container is unclean; `NOTSUPPORTED`: an engine is too old; what reading and the output answer.
    pub fn send_container(
        self,
        cont: &str,
        selection: Selection<'_>,
        out: BorrowedFd<'_>,
        mut report: Report<'_>,
    ) -> Result<StreamInfo> {
        let split = |name: Option<SnapshotName<'_>>| match name {
            Some(SnapshotName::Name(name)) => c_text(name).map(|name| (Some(name), 0)),
            Some(SnapshotName::Epoch(0)) => Err(Der::NONEXIST.err("there is no snapshot at epoch 0")),
            Some(SnapshotName::Epoch(epoch)) => Ok((None, epoch)),
            None => Ok((None, 0)),
        };
        let (snapshot, base, append, token) = match selection {
            Selection::Snapshot { snapshot, base, append } => (Some(snapshot), base, append, None),
            Selection::Rest(token) => (None, None, false, Some(c_text(token)?)),
        };
        let (cont, (name, epoch), (base_name, base_epoch)) = (c_text(cont)?, split(snapshot)?, split(base)?);
        let [name, base_name, token] =
            [&name, &base_name, &token].map(|it| it.as_ref().map_or(ptr::null(), |it| it.as_ptr()));
        let args = sys::daos_send_args { io: io(out, &mut report), name, epoch, base_name, base_epoch, token, append };
        let mut info = sys::daos_stream_info::default();
        // SAFETY: the texts, the descriptor, `report` and `info` live through the call.
        check(unsafe { sys::daos_cont_send(self.raw(), cont.as_ptr(), &args, &mut info) })?;
        Ok(StreamInfo::of(&info))
    }

    /// Reads a stream: a whole one into a new container with this label, an incremental one into that with this label or UUID. After
    /// a failure the destination is as it was, unless the receive is resumable.
    ///
    /// # Errors
    /// `TRUNC`: the stream is cut; `CSUM`: it is damaged; `NONEXIST`: the destination or its base; `EXIST`: the label or the
    /// snapshot's name is taken, or the destination has changed; `INVAL`: no stream, or the pool is too small; `BUSY`: the
    /// destination is open; `NO_PERM`; `NOSPACE`.
    pub fn receive_container(
        self,
        cont: &str,
        mut options: ReceiveOptions,
        input: BorrowedFd<'_>,
        mut report: Report<'_>,
    ) -> Result<StreamInfo> {
        let (cont, props) = (c_text(cont)?, options.props.raw());
        let ReceiveOptions { rollback, resumable, checkpoint_bytes, .. } = options;
        let args = sys::daos_receive_args { io: io(input, &mut report), props, checkpoint_bytes, rollback, resumable };
        let mut info = sys::daos_stream_info::default();
        // SAFETY: the text, the properties, the descriptor, `report` and `info` live through the call.
        check(unsafe { sys::daos_cont_receive(self.raw(), cont.as_ptr(), &args, &mut info) })?;
        Ok(StreamInfo::of(&info))
    }

    /// The token by which a sender resumes the unfinished receive of a container.
    ///
    /// # Errors
    /// `NONEXIST`: there is none; `BUSY`: it is under way; `NO_PERM`.
    pub fn resume_token(self, cont: &str) -> Result<String> {
        let (cont, mut room) = (c_text(cont)?, vec![0; sys::DAOS_STREAM_TOKEN_LEN as usize]);
        // SAFETY: the text lives through the call, and the room has that length.
        check(unsafe { sys::daos_cont_receive_token(self.raw(), cont.as_ptr(), room.as_mut_ptr(), room.len()) })?;
        Ok(text_of(&room))
    }

    /// Takes back the unfinished receive of a container.
    ///
    /// # Errors
    /// As [`PoolRef::resume_token`].
    pub fn abort_receive(self, cont: &str) -> Result<()> {
        let cont = c_text(cont)?;
        // SAFETY: the text lives through the call.
        check(unsafe { sys::daos_cont_receive_abort(self.raw(), cont.as_ptr()) })
    }
}

impl StreamInfo {
    fn of(info: &sys::daos_stream_info) -> StreamInfo {
        let snapshot = Snapshot { epoch: info.epoch, name: text_of(&info.name) };
        StreamInfo { cont: Uuid::from_bytes(info.cont), snapshot, objects: info.objects, bytes: info.bytes }
    }
}

/// Valid while both arguments are.
fn io(fd: BorrowedFd<'_>, report: &mut Report<'_>) -> sys::daos_stream_io {
    unsafe extern "C" fn progress(objects: u64, objects_total: u64, bytes: u64, arg: *mut c_void) {
        // SAFETY: the reference that `io` was given, which nobody else uses during the call.
        let report = unsafe { &mut *arg.cast::<Report<'_>>() };
        report(StreamProgress { objects, objects_total, bytes });
    }
    sys::daos_stream_io { fd: fd.as_raw_fd(), progress: Some(progress), arg: ptr::from_mut(report).cast() }
}

/// As [`crate::check`], with the reason of every code.
fn check(rc: i32) -> Result<()> {
    let code = Der::from_number(rc).unwrap_or(Der::MISC);
    match rc {
        0 => Ok(()),
        _ => Err(failure::last(rc, code).unwrap_or_else(|| code.into())),
    }
}

fn c_text(text: &str) -> Result<CString> {
    CString::new(text).map_err(|_| Der::INVAL.err(format!("{text:?} has a NUL byte")))
}

fn text_of(room: &[c_char]) -> String {
    let bytes: Vec<u8> = room.iter().take_while(|byte| **byte != 0).map(|byte| *byte as u8).collect();
    String::from_utf8_lossy(&bytes).into_owned()
}
