//! Not upstream's: the shortcuts that libdfs has for small files, locks and claims. All block.

use crate::api_object::view;
use crate::c::{Length, Out, OutArray, SgList, elements, key, null};
use crate::call::Call;
use crate::failure::answer;
use crate::handles::{ARRAYS, CONTAINERS, OBJECTS, TRANSACTIONS};
use daos_client::api::array::{Array, ArrayStat};
use daos_client::api::files::fetch_entry;
use daos_common::{Der, ObjectId, Result};
use daos_sys::{d_iov_t, d_sg_list_t, daos_array_stbuf_t, daos_handle_t, daos_key_t, daos_obj_id_t, daos_size_t};
use daos_wire::tx::Unlink;
use std::ffi::c_int;
use std::ptr::null_mut;

fn stbuf_of(stat: ArrayStat) -> daos_array_stbuf_t {
    daos_array_stbuf_t { st_size: stat.size, st_max_epoch: stat.max_epoch }
}

daos_export::export! { Der;
    /// Whether the files of a container can have heads. Nothing is sent.
    fn daos_cont_has_heads(coh: daos_handle_t, has_heads: *mut bool) -> c_int {
        // SAFETY: the contract of `c`.
        let place = unsafe { Out::required(has_heads, "has_heads") };
        answer(place.and_then(|place| CONTAINERS.get(coh.cookie).map(|container| place.set(container.has_heads()))))
    }

    /// Fills `inode` from a directory entry. `has_stat` tells whether the same RPC gave what `daos_array_stat_stored` would of its file.
    fn daos_obj_fetch_entry(
        oh: daos_handle_t,
        dkey: *const daos_key_t,
        akey: *const daos_key_t,
        inode: *mut d_sg_list_t,
        has_stat: *mut bool,
        stbuf: *mut daos_array_stbuf_t,
        stored: *mut daos_size_t,
    ) -> c_int {
        // SAFETY: there is no event.
        unsafe { Call::on(null_mut()) }.run(|| {
            let directory = OBJECTS.get(oh.cookie)?;
            // SAFETY: the contract of `c`.
            let (dkey, akey, inode) = unsafe { (key(dkey, "dkey")?, key(akey, "akey")?, SgList::new(inode)?.memory(Length::Told)) };
            // SAFETY: the contract of `c`.
            let (has_stat, stbuf, stored) = unsafe {
                (Out::required(has_stat, "has_stat")?, Out::required(stbuf, "stbuf")?, Out::required(stored, "stored")?)
            };
            Ok(move |context| async move {
                let stat = fetch_entry(&directory, &context, dkey, akey, &inode).await?;
                has_stat.set(stat.is_some());
                stbuf.set(stbuf_of(stat.unwrap_or_default()));
                stored.set(stat.unwrap_or_default().stored);
                Ok(())
            })
        })
    }

    /// Has the leader of the lock table in an object apply a request. `size` tells the room at `reply`, then its length; 0 if it can't.
    fn daos_obj_change_locks(oh: daos_handle_t, request: *const d_iov_t, reply: *mut u8, size: *mut usize) -> c_int {
        // SAFETY: there is no event.
        unsafe { Call::on(null_mut()) }.run_boxed(|| {
            let object = OBJECTS.get(oh.cookie)?;
            // SAFETY: the contract of `c`.
            let (request, size) = unsafe { (key::<Vec<u8>>(request, "request")?, Out::required(size, "size")?) };
            let request = daos_locks::decode(&request).map_err(|error| Der::INVAL.err(error.message()))?;
            if reply.is_null() || size.get() < daos_locks::Reply::BYTES_MAX {
                return Err(Der::INVAL.err(format!("reply: {} bytes are needed", daos_locks::Reply::BYTES_MAX)));
            }
            // SAFETY: the contract of `c`: it has room for `size` bytes.
            let room = unsafe { OutArray::new(reply, size.get()) };
            Ok(move |context| async move {
                let reply = object.change_locks(&context, &request).await?.as_ref().map(daos_locks::encode).unwrap_or_default();
                if reply.len() > room.len() {
                    return Err(Der::PROTO.err(format!("a reply of {} bytes about file locks", reply.len())));
                }
                reply.iter().enumerate().for_each(|(at, byte)| room.set(at, *byte));
                size.set(reply.len());
                Ok(())
            })
        })
    }

    /// Has `nr` files stay readable for a minute if they are removed, and no longer the others of the last call.
    fn daos_cont_claim_files(coh: daos_handle_t, nr: usize, files: *const daos_obj_id_t) -> c_int {
        // SAFETY: there is no event.
        unsafe { Call::on(null_mut()) }.run_boxed(|| {
            let container = CONTAINERS.get(coh.cookie)?;
            if files.is_null() && nr > 0 {
                return Err(null("files"));
            }
            // SAFETY: the contract of `c`.
            let files = unsafe { elements(files, nr) }.iter().map(|oid| ObjectId { lo: oid.lo, hi: oid.hi }).collect();
            Ok(move |context| async move { container.claim_files(&context, &files).await })
        })
    }

    /// `daos_array_stat_stored` of `nr` arrays, in few RPCs.
    fn daos_array_stat_each(
        th: daos_handle_t,
        nr: u32,
        ohs: *const daos_handle_t,
        stbufs: *mut daos_array_stbuf_t,
        stored: *mut daos_size_t,
    ) -> c_int {
        // SAFETY: there is no event.
        unsafe { Call::on(null_mut()) }.run(|| {
            let (view, nr) = (view(th)?, nr as usize);
            if ohs.is_null() || stbufs.is_null() || stored.is_null() {
                return Err(null("ohs, stbufs or stored"));
            }
            // SAFETY: the contract of `c`: each has `nr` elements.
            let (ohs, stbufs, stored) = unsafe { (elements(ohs, nr), OutArray::new(stbufs, nr), OutArray::new(stored, nr)) };
            let arrays = ohs.iter().map(|oh| ARRAYS.get(oh.cookie)).collect::<Result<Vec<_>>>()?;
            Ok(move |context| async move {
                for (at, stat) in Array::stat_each(&context, &view, &arrays).await?.into_iter().enumerate() {
                    stbufs.set(at, stbuf_of(stat));
                    stored.set(at, stat.stored);
                }
                Ok(())
            })
        })
    }

    /// Appends to a file by one update, and tells where. `NEED_TX`: nothing is written, and it takes a transaction.
    fn daos_array_try_append(oh: daos_handle_t, sgl: *mut d_sg_list_t, offset: *mut daos_size_t) -> c_int {
        // SAFETY: there is no event.
        unsafe { Call::on(null_mut()) }.run(|| {
            let array = ARRAYS.get(oh.cookie)?;
            // SAFETY: the contract of `c`.
            let (memory, offset) = unsafe { (SgList::new(sgl)?.memory(Length::Told), Out::required(offset, "offset")?) };
            Ok(move |context| async move {
                offset.set(array.try_append(&context, &memory).await?.ok_or(Der::NEED_TX)?);
                Ok(())
            })
        })
    }

    /// Has a transaction that presumes and punches a directory entry also punch the head of the entry's file. What it presumes is compared
    /// under `mask`. It restarts if the file is elsewhere, or one of `except`. Nothing is sent.
    fn daos_tx_unlink(th: daos_handle_t, mask: *const d_iov_t, nr: u32, except: *const daos_obj_id_t) -> c_int {
        answer(TRANSACTIONS.get(th.cookie).and_then(|transaction| {
            if except.is_null() {
                return Err(null("except"));
            }
            // SAFETY: the contract of `c`: it has `nr` elements.
            let (mask, except) = unsafe { (key(mask, "mask")?, elements(except, nr as usize)) };
            transaction.unlink(Unlink { mask, except: except.iter().map(|oid| ObjectId { lo: oid.lo, hi: oid.hi }).collect() })
        }))
    }
}
