//! Lost data: functions for libdfs and the tools.

use crate::c::{Out, null};
use crate::failure::answer;
use crate::handles::CONTAINERS;
use daos_client::api::split_files::FilePage;
use daos_client::object::handle::{OPEN_NEVER_PUNCHED, OPEN_RO, OPEN_RW, OPEN_SALVAGE};
use daos_client::{Object, View, block_on};
use daos_common::{Der, ObjectId};
use daos_sys::{daos_handle_t, daos_obj_id_t};
use std::ffi::{c_int, c_void};

type VisitPage = unsafe extern "C" fn(*const daos_obj_id_t, usize, *const daos_obj_id_t, usize, *mut c_void) -> bool;

const _: () = assert!(daos_sys::DAOS_OO_SALVAGE == OPEN_SALVAGE);

daos_export::export! { Der;
    fn daos_cont_losses(coh: daos_handle_t, epoch: *mut u64, pending: *mut bool) -> c_int {
        // SAFETY: the contract of `c`.
        let (epoch, pending) = unsafe { (Out::required(epoch, "epoch"), Out::required(pending, "pending")) };
        answer((|| {
            let (epoch, pending, container) = (epoch?, pending?, CONTAINERS.get(coh.cookie)?);
            let losses = block_on(|context| async move { container.losses(&context).await })?;
            epoch.set(losses.epochs.last().copied().unwrap_or(0));
            pending.set(losses.is_pending);
            Ok(())
        })())
    }

    fn daos_cont_forget_losses(coh: daos_handle_t, oid: *const daos_obj_id_t) -> c_int {
        // SAFETY: the contract of `c`.
        let oid = unsafe { oid.as_ref() }.map(|oid| ObjectId { lo: oid.lo, hi: oid.hi });
        answer(CONTAINERS.get(coh.cookie).and_then(|container| {
            block_on(|context| async move {
                match oid {
                    Some(oid) => Object::open(&container, oid, OPEN_RW)?.forget_losses(&context, View::Newest).await,
                    None => container.forget_losses(&context).await,
                }
            })
        }))
    }

    fn daos_file_is_split(coh: daos_handle_t, oid: daos_obj_id_t, is_split: *mut bool) -> c_int {
        // SAFETY: the contract of `c`.
        let place = unsafe { Out::required(is_split, "is_split") };
        answer(place.and_then(|place| {
            let oid = ObjectId { lo: oid.lo, hi: oid.hi };
            let file = Object::open(&CONTAINERS.get(coh.cookie)?, oid, OPEN_RO | OPEN_NEVER_PUNCHED)?;
            block_on(|context| async move { file.is_split(&context).await }).map(|found| place.set(found))
        }))
    }

    fn daos_cont_scan_files(coh: daos_handle_t, epoch: u64, visit: Option<VisitPage>, arg: *mut c_void) -> c_int {
        answer(visit.ok_or_else(|| null("visit")).and_then(|visit| {
            let container = CONTAINERS.get(coh.cookie)?;
            let tell = move |FilePage { objects, split }| {
                let to_c = |oid: ObjectId| daos_obj_id_t { lo: oid.lo, hi: oid.hi };
                let [objects, split] = [objects, split].map(|oids| Vec::from_iter(oids.into_iter().map(to_c)));
                // SAFETY: the caller's function, with the caller's argument; the lists outlive the call.
                let goes_on = unsafe { visit(objects.as_ptr(), objects.len(), split.as_ptr(), split.len(), arg) };
                if goes_on { Ok(()) } else { Err(Der::CANCELED.err("the caller has ended the scan")) }
            };
            block_on(|context| async move { container.scan_files(&context, epoch, tell).await })
        }))
    }

    fn daos_file_mend_split(coh: daos_handle_t, oid: daos_obj_id_t) -> c_int {
        answer(CONTAINERS.get(coh.cookie).and_then(|container| {
            let file = Object::open(&container, ObjectId { lo: oid.lo, hi: oid.hi }, OPEN_RW)?;
            block_on(|context| async move { file.mend_split(&context).await })
        }))
    }

    fn daos_cont_rebuild_version(coh: daos_handle_t, version: *mut u32) -> c_int {
        // SAFETY: the contract of `c`.
        let place = unsafe { Out::required(version, "version") };
        answer(place.and_then(|place| CONTAINERS.get(coh.cookie).map(|it| place.set(it.pool().map().moving_since))))
    }
}
