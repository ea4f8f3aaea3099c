//! Not upstream's: the metadata cache of a container handle, and its leases (`daos_client::cache`).

use crate::c::{Length, Out, SgList, key, null};
use crate::call::Call;
use crate::failure::answer;
use crate::handles::{ARRAYS, CONTAINERS, OBJECTS};
use daos_client::api::files::prefetch_entries;
use daos_common::{Key, ObjectId};
use daos_sys::{d_sg_list_t, daos_array_stbuf_t, daos_event_t, daos_handle_t, daos_key_t, daos_obj_id_t, daos_size_t};
use std::ffi::c_int;
use std::ptr::null_mut;
use std::time::Instant;

fn id_of(oid: daos_obj_id_t) -> ObjectId {
    ObjectId { lo: oid.lo, hi: oid.hi }
}

daos_export::export! { Der;
    /// Has a handle cache under leases. Nothing is sent.
    fn daos_cont_begin_cache(coh: daos_handle_t) -> c_int {
        answer(CONTAINERS.get(coh.cookie).and_then(|container| container.begin_cache()))
    }

    /// Ends `daos_cont_serve_recalls` and `daos_cont_next_due`. Nothing is sent.
    fn daos_cont_end_cache(coh: daos_handle_t) -> c_int {
        answer(CONTAINERS.get(coh.cookie).map(|container| container.end_cache()))
    }

    /// Tells the cache that a file is empty, since its ID is new. Nothing is sent.
    fn daos_cont_note_new_file(coh: daos_handle_t, oid: daos_obj_id_t) -> c_int {
        answer(CONTAINERS.get(coh.cookie).map(|container| container.note_new_file(id_of(oid), Instant::now())))
    }

    /// Answers recalls until the cache ends.
    fn daos_cont_serve_recalls(coh: daos_handle_t, ev: *mut daos_event_t) -> c_int {
        // SAFETY: the contract of `c`.
        unsafe { Call::on(ev) }.run_boxed(|| {
            let container = CONTAINERS.get(coh.cookie)?;
            Ok(move |context| async move { container.serve_recalls(&context).await })
        })
    }

    /// Fills `inode` from a cached entry, and promises that for a moment. `bytes` is 0 if there is no such entry, and -1 if that isn't known.
    fn daos_cont_promise_inode(
        coh: daos_handle_t,
        directory: daos_obj_id_t,
        name: *const daos_key_t,
        inode: *mut d_sg_list_t,
        bytes: *mut c_int,
    ) -> c_int {
        answer(CONTAINERS.get(coh.cookie).and_then(|container| {
            // SAFETY: the contract of `c`.
            let (name, inode, bytes) = unsafe { (key::<Key>(name, "name")?, SgList::new(inode)?.memory(Length::Told), Out::required(bytes, "bytes")?) };
            let found = container.promise_inode(id_of(directory), &name, Instant::now()).filter(|found| found.len() as u64 <= inode.len());
            found.iter().for_each(|found| inode.write_at(0, found));
            bytes.set(found.map_or(-1, |found| found.len() as c_int));
            Ok(())
        }))
    }

    /// Gives the cached stat of a file or directory, and promises that for a moment, or until this handle changes the file.
    /// `generation` is 0 if it isn't cached.
    fn daos_cont_promise_stat(
        coh: daos_handle_t,
        oid: daos_obj_id_t,
        chunk_size: daos_size_t,
        stbuf: *mut daos_array_stbuf_t,
        stored: *mut daos_size_t,
        generation: *mut u64,
    ) -> c_int {
        answer(CONTAINERS.get(coh.cookie).and_then(|container| {
            // SAFETY: the contract of `c`.
            let (stbuf, stored, generation) = unsafe {
                (Out::required(stbuf, "stbuf")?, Out::required(stored, "stored")?, Out::required(generation, "generation")?)
            };
            generation.set(0);
            if let Some(found) = container.promise_stat(id_of(oid), chunk_size, Instant::now()) {
                stbuf.set(daos_array_stbuf_t { st_size: found.size, st_max_epoch: found.epoch });
                stored.set(found.stored);
                generation.set(found.generation.0);
            }
            Ok(())
        }))
    }

    /// Gives the generation of the lease on a file, as far as its last stat has found it to reach; 0 if there is none.
    fn daos_array_generation(oh: daos_handle_t, generation: *mut u64) -> c_int {
        answer(ARRAYS.get(oh.cookie).and_then(|array| {
            // SAFETY: the contract of `c`.
            let generation = unsafe { Out::required(generation, "generation") }?;
            generation.set(array.generation(Instant::now()).map_or(0, |found| found.0));
            Ok(())
        }))
    }

    /// Has the cache hold `nr` entries of a directory, if there is a cache and it can.
    fn daos_obj_prefetch_entries(oh: daos_handle_t, nr: u32, names: *const daos_key_t) -> c_int {
        // SAFETY: there is no event.
        unsafe { Call::on(null_mut()) }.run_boxed(|| {
            let directory = OBJECTS.get(oh.cookie)?;
            if names.is_null() {
                return Err(null("names"));
            }
            // SAFETY: the contract of `c`: it has `nr` keys.
            let names = (0..nr as usize).map(|at| unsafe { key(names.add(at), "name") }).collect::<Result<_, _>>()?;
            Ok(move |context| async move { prefetch_entries(&directory, &context, names).await })
        })
    }

    /// Whether writes to a dkey may be held back until `daos_cont_next_due` names the object.
    fn daos_cont_hold_exclusively(coh: daos_handle_t, oid: daos_obj_id_t, dkey: *const daos_key_t, is_held: *mut bool) -> c_int {
        // SAFETY: there is no event.
        unsafe { Call::on(null_mut()) }.run_boxed(|| {
            let container = CONTAINERS.get(coh.cookie)?;
            // SAFETY: the contract of `c`.
            let (dkey, is_held) = unsafe { (key::<Key>(dkey, "dkey")?, Out::required(is_held, "is_held")?) };
            Ok(move |context| async move { container.hold_exclusively(&context, id_of(oid), &dkey).await.map(|held| is_held.set(held)) })
        })
    }

    /// Waits until the writes that are held back of some object have to be sent.
    fn daos_cont_next_due(coh: daos_handle_t, oid: *mut daos_obj_id_t, ev: *mut daos_event_t) -> c_int {
        // SAFETY: the contract of `c`.
        unsafe { Call::on(ev) }.run_boxed(|| {
            // SAFETY: the contract of `c`.
            let (container, oid) = (CONTAINERS.get(coh.cookie)?, unsafe { Out::required(oid, "oid") }?);
            Ok(move |context| async move { container.next_due(&context).await.map(|due| oid.set(daos_obj_id_t { lo: due.lo, hi: due.hi })) })
        })
    }

    /// Says that they have been sent. Nothing is sent.
    fn daos_cont_return_due(coh: daos_handle_t, oid: daos_obj_id_t) -> c_int {
        answer(CONTAINERS.get(coh.cookie).and_then(|container| container.return_due(id_of(oid))))
    }
}
