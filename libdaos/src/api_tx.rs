//! Transactions (`daos_api.h`).

use crate::c::{Out, OutArray, key, null};
use crate::call::Call;
use crate::failure::answer;
use crate::handles::{CONTAINERS, OBJECTS, TRANSACTIONS};
use daos_client::Transaction;
use daos_client::object::handle::OPEN_KEYS_EPOCH;
use daos_client::object::handle::OPEN_LIST_AHEAD;
use daos_client::object::handle::OPEN_NEVER_PUNCHED;
use daos_client::tx::transaction::{ADDS, NEW_FILES, READS_APART};
use daos_common::{Der, Key};
use daos_sys::{d_iov_t, daos_epoch_t, daos_event_t, daos_handle_t, daos_key_t};
use daos_wire::tx::Precondition;
use std::ffi::c_int;

daos_export::export! { Der;
    fn daos_tx_open(
        coh: daos_handle_t,
        th: *mut daos_handle_t,
        flags: u64,
        ev: *mut daos_event_t,
    ) -> c_int {
        // SAFETY: the contract of `c`.
        let (place, call) = unsafe { (Out::required(th, "th"), Call::on(ev)) };
        call.finish(|| {
            let (place, container) = (place?, CONTAINERS.get(coh.cookie)?);
            let transaction = Transaction::open(&container, flags)?;
            place.set(daos_handle_t { cookie: TRANSACTIONS.insert(transaction)? });
            Ok(())
        })
    }

    fn daos_tx_open_snap(
        coh: daos_handle_t,
        epoch: daos_epoch_t,
        th: *mut daos_handle_t,
        ev: *mut daos_event_t,
    ) -> c_int {
        // SAFETY: the contract of `c`.
        let (place, call) = unsafe { (Out::required(th, "th"), Call::on(ev)) };
        call.finish(|| {
            let (place, container) = (place?, CONTAINERS.get(coh.cookie)?);
            let transaction = Transaction::open_snapshot(&container, epoch)?;
            place.set(daos_handle_t { cookie: TRANSACTIONS.insert(transaction)? });
            Ok(())
        })
    }

    fn daos_tx_commit(th: daos_handle_t, ev: *mut daos_event_t) -> c_int {
        // SAFETY: the contract of `c`.
        unsafe { Call::on(ev) }.run(|| {
            let transaction = TRANSACTIONS.get(th.cookie)?;
            Ok(move |context| async move { transaction.commit(&context).await })
        })
    }

    fn daos_tx_abort(th: daos_handle_t, ev: *mut daos_event_t) -> c_int {
        // SAFETY: the contract of `c`.
        unsafe { Call::on(ev) }.finish(|| TRANSACTIONS.get(th.cookie)?.abort())
    }

    fn daos_tx_restart(th: daos_handle_t, ev: *mut daos_event_t) -> c_int {
        // SAFETY: the contract of `c`.
        unsafe { Call::on(ev) }.run_boxed(|| {
            let transaction = TRANSACTIONS.get(th.cookie)?;
            Ok(move |context| async move { transaction.restart(&context).await })
        })
    }

    fn daos_tx_close(th: daos_handle_t, ev: *mut daos_event_t) -> c_int {
        // SAFETY: the contract of `c`.
        unsafe { Call::on(ev) }.finish(|| {
            TRANSACTIONS.get(th.cookie)?.check_close()?;
            TRANSACTIONS.remove(th.cookie).map(drop)
        })
    }

    fn daos_tx_hdl2epoch(th: daos_handle_t, epoch: *mut daos_epoch_t) -> c_int {
        // SAFETY: the contract of `c`.
        let place = unsafe { Out::required(epoch, "epoch") };
        answer(place.and_then(|place| {
            if th.cookie == 0 {
                return Err(Der::INVAL.err("no transaction (DAOS_TX_NONE)"));
            }
            place.set(TRANSACTIONS.get(th.cookie)?.epoch()?);
            Ok(())
        }))
    }
}

daos_export::export! { Der;
    /// Not upstream's: has a transaction commit only if the array `akey` then begins with `bytes`, and, with `alone`, is the dkey's
    /// only akey; without an akey only if the dkey doesn't exist. All is copied, nothing is sent.
    fn daos_tx_presume(
        th: daos_handle_t,
        oh: daos_handle_t,
        dkey: *const daos_key_t,
        akey: *const daos_key_t,
        bytes: *const d_iov_t,
        alone: bool,
    ) -> c_int {
        answer((|| {
            let (transaction, object) = (TRANSACTIONS.get(th.cookie)?, OBJECTS.get(oh.cookie)?);
            let precondition = match akey.is_null() {
                true => Precondition::Absent,
                // SAFETY: the contract of `c`.
                false => unsafe { Precondition::Begins { akey: key(akey, "akey")?, bytes: key(bytes, "bytes")?, alone } },
            };
            // SAFETY: the contract of `c`.
            object.presume(&transaction, unsafe { key(dkey, "dkey") }?, precondition)
        })())
    }

    /// Not upstream's: after a commit that answered `TX_RESTART`, copies the `len` bytes that a presumed dkey held where a premise of the
    /// transaction expected so many. They may be out of date. `NONEXIST`: they weren't told. Nothing is sent.
    fn daos_tx_found(th: daos_handle_t, oh: daos_handle_t, dkey: *const daos_key_t, bytes: *mut u8, len: usize) -> c_int {
        answer((|| {
            let (transaction, object) = (TRANSACTIONS.get(th.cookie)?, OBJECTS.get(oh.cookie)?);
            if bytes.is_null() {
                return Err(null("bytes"));
            }
            // SAFETY: the contract of `c`.
            let (dkey, room): (Key, _) = unsafe { (key(dkey, "dkey")?, OutArray::new(bytes, len)) };
            let found = transaction.found_instead(object.oid(), &dkey).filter(|found| found.len() == len);
            let found = found.ok_or_else(|| Der::NONEXIST.err("the commit didn't tell what the dkey holds"))?;
            found.into_iter().enumerate().for_each(|(at, byte)| room.set(at, byte));
            Ok(())
        })())
    }
}

// The client knows no header.
const _: () = assert!(
    daos_sys::DAOS_TF_READS_APART == READS_APART
        && daos_sys::DAOS_TF_NEW_FILES == NEW_FILES
        && daos_sys::DAOS_TF_ADDS == ADDS
        && daos_sys::DAOS_OO_LIST_AHEAD == OPEN_LIST_AHEAD
        && daos_sys::DAOS_OO_KEYS_EPOCH == OPEN_KEYS_EPOCH
        && daos_sys::DAOS_OO_NEVER_PUNCHED == OPEN_NEVER_PUNCHED
);
