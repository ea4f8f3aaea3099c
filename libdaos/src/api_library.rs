//! `daos_init`, `daos_fini`, `daos_reinit`.

use crate::failure::answer;
use crate::{handles, log, queue};
use daos_client::runtime::{context, process};
use std::ffi::c_int;

daos_export::export! { Der;
    fn daos_init() -> c_int {
        log::start();
        let rc = answer(process::init());
        queue::watch_forks();
        rc
    }

    fn daos_fini() -> c_int {
        answer(process::fini().map(|last| {
            if last {
                handles::clear();
                context::close_thread_context();
            }
        }))
    }

    fn daos_reinit() -> c_int {
        answer(process::reinit())
    }
}
