//! Backup streams of containers, for the `daos` tool. Not upstream's: `bindings/daos-sys/extensions.h` declares them.

use crate::c::{Out, OutArray, null, text};
use crate::handles::POOLS;
use crate::{failure, props};
use daos_client::api::backup::{Progress, ReceiveOptions, Selection, SnapshotName, Summary};
use daos_client::block_on;
use daos_common::label::LABEL_BYTES_MAX;
use daos_common::{Der, Result};
use daos_sys::{DAOS_SNAPSHOT_MAX_LEN, DAOS_STREAM_TOKEN_LEN, daos_epoch_t, daos_handle_t};
use daos_sys::{daos_receive_args, daos_send_args, daos_stream_info, daos_stream_io};
use std::ffi::{c_char, c_int};
use std::fs::File;
use std::os::fd::BorrowedFd;

/// The C answer. The reason is left to the caller to show.
fn answer(result: Result<()>) -> c_int {
    let Err(error) = result else { return 0 };
    tracing::debug!("{error}");
    failure::keep(error)
}

/// A snapshot by its name, or else by its epoch; `None` if neither is given.
///
/// # Safety
/// The contract of [`crate::c`].
unsafe fn snapshot(name: *const c_char, epoch: daos_epoch_t) -> Result<Option<SnapshotName>> {
    if name.is_null() {
        return Ok((epoch != 0).then_some(SnapshotName::Epoch(epoch)));
    }
    // SAFETY: the contract of this function.
    Ok(Some(SnapshotName::Name(unsafe { text(name, DAOS_SNAPSHOT_MAX_LEN as usize - 1, "snapshot name") }?)))
}

/// # Safety
/// The contract of [`crate::c`].
unsafe fn selection(args: &daos_send_args) -> Result<Selection> {
    // SAFETY: the contract of this function.
    unsafe {
        if !args.token.is_null() {
            return Ok(Selection::Rest(text(args.token, DAOS_STREAM_TOKEN_LEN as usize, "resume token")?));
        }
        let (base, append) = (snapshot(args.base_name, args.base_epoch)?, args.append);
        let snapshot = snapshot(args.name, args.epoch)?.ok_or_else(|| Der::INVAL.err("no snapshot is named"))?;
        Ok(Selection::Snapshot { snapshot, base, append })
    }
}

/// The caller's file under a descriptor of our own, and what tells it of progress.
///
/// # Safety
/// The contract of [`crate::c`]; the descriptor is open.
unsafe fn open(io: daos_stream_io) -> Result<(File, impl FnMut(Progress))> {
    if io.fd < 0 {
        return Err(Der::INVAL.err(format!("{} is no file descriptor", io.fd)));
    }
    // SAFETY: the contract of this function.
    let file = unsafe { BorrowedFd::borrow_raw(io.fd) }.try_clone_to_owned()?.into();
    let report = move |progress: Progress| {
        if let Some(callback) = io.progress {
            // SAFETY: the caller's function, with its own argument.
            unsafe { callback(progress.objects, progress.objects_total, progress.bytes, io.arg) }
        }
    };
    Ok((file, report))
}

fn info_of(Summary { cont, epoch, name, progress }: Summary) -> daos_stream_info {
    let (objects, bytes) = (progress.objects, progress.bytes);
    let mut info = daos_stream_info { cont: cont.into_bytes(), epoch, objects, bytes, name: [0; _] };
    let room = info.name.len() - 1;
    info.name.iter_mut().zip(name.bytes().take(room)).for_each(|(place, byte)| *place = byte as c_char);
    info
}

daos_export::export! { Der;
    fn daos_cont_send(
        poh: daos_handle_t,
        cont: *const c_char,
        args: *const daos_send_args,
        info: *mut daos_stream_info,
    ) -> c_int {
        answer((|| {
            let pool = POOLS.get(poh.cookie)?;
            // SAFETY: the contract of `c`.
            let (name, place) = unsafe { (text(cont, LABEL_BYTES_MAX, "container")?, Out::required(info, "info")?) };
            // SAFETY: the contract of `c`.
            let args = unsafe { args.as_ref() }.ok_or_else(|| null("args"))?;
            // SAFETY: the contract of `c`.
            let (selection, (file, mut report)) = unsafe { (selection(args)?, open(args.io)?) };
            let summary = block_on(|context| {
                Box::pin(async move { pool.send_container(&context, &name, &selection, &file, &mut report).await })
            })?;
            place.set(info_of(summary));
            Ok(())
        })())
    }

    fn daos_cont_receive(
        poh: daos_handle_t,
        cont: *const c_char,
        args: *const daos_receive_args,
        info: *mut daos_stream_info,
    ) -> c_int {
        answer((|| {
            let pool = POOLS.get(poh.cookie)?;
            // SAFETY: the contract of `c`.
            let (name, place) = unsafe { (text(cont, LABEL_BYTES_MAX, "container")?, Out::required(info, "info")?) };
            // SAFETY: the contract of `c`.
            let args = unsafe { args.as_ref() }.ok_or_else(|| null("args"))?;
            // SAFETY: the contract of `c`.
            let (overrides, (file, mut report)) = unsafe { (props::take(args.props)?, open(args.io)?) };
            let daos_receive_args { rollback, resumable, checkpoint_bytes, .. } = *args;
            let options = ReceiveOptions { rollback, resumable, checkpoint_bytes, overrides };
            let summary = block_on(|context| {
                Box::pin(async move { pool.receive_container(&context, &name, &options, &file, &mut report).await })
            })?;
            place.set(info_of(summary));
            Ok(())
        })())
    }

    fn daos_cont_receive_token(poh: daos_handle_t, cont: *const c_char, token: *mut c_char, size: usize) -> c_int {
        answer((|| {
            let pool = POOLS.get(poh.cookie)?;
            // SAFETY: the contract of `c`; there is room for `size` bytes.
            let (name, room) = unsafe { (text(cont, LABEL_BYTES_MAX, "container")?, OutArray::new(token, size)) };
            let found = block_on(|context| Box::pin(async move { pool.resume_token(&context, &name).await }))?;
            if found.len() >= room.len() {
                return Err(Der::TRUNC.err(format!("a token of {} bytes", found.len())));
            }
            found.bytes().chain([0]).enumerate().for_each(|(at, byte)| room.set(at, byte as c_char));
            Ok(())
        })())
    }

    fn daos_cont_receive_abort(poh: daos_handle_t, cont: *const c_char) -> c_int {
        answer((|| {
            let pool = POOLS.get(poh.cookie)?;
            // SAFETY: the contract of `c`.
            let name = unsafe { text(cont, LABEL_BYTES_MAX, "container") }?;
            block_on(|context| Box::pin(async move { pool.abort_receive(&context, &name).await }))
        })())
    }
}
