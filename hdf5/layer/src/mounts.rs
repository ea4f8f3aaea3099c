//! The mount of dfuse that a file's entry is on, and the redundancy that a new file inherits from it.

use crate::errors::{self, Failure, Kind, Outcome};
use crate::libdaos::{self, NO_HANDLE, checked};
use daos_sys::{
    DAOS_COO_RO, DAOS_PC_RO, DAOS_PROP_CO_ENCRYPT, DAOS_PROP_CO_LAYOUT_POSIX, DAOS_PROP_CO_REDUN_FAC,
    DAOS_PROP_CO_REDUN_LVL, daos_handle_t, daos_prop_entry, daos_prop_t, dfs_obj_info_t, duns_attr_t,
};
use std::ffi::{CStr, CString, c_int};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::ptr::{null, null_mut};

/// A directory in a POSIX container.
pub struct MountedDirectory {
    pool: CString,
    pub container: CString,
    system: Option<CString>,
    /// Within the container.
    path: CString,
}

/// Runs its function when it is dropped.
struct Closing<F: FnMut() -> c_int>(F);

impl<F: FnMut() -> c_int> Drop for Closing<F> {
    fn drop(&mut self) {
        self.0();
    }
}

impl MountedDirectory {
    /// `None` if it is on another file system.
    pub fn at(directory: &Path) -> Option<MountedDirectory> {
        let (path, mut found) = (CString::new(directory.as_os_str().as_bytes()).ok()?, duns_attr_t::default());
        // SAFETY: a string and a place. What libduns puts there are strings or null, which it frees.
        unsafe {
            if libdaos::duns_resolve_path(path.as_ptr(), &mut found) != 0 {
                return None;
            }
            let text = |text: *const std::ffi::c_char| (!text.is_null()).then(|| CStr::from_ptr(text).to_owned());
            let directory = MountedDirectory {
                pool: text(found.da_pool.as_ptr())?,
                container: text(found.da_cont.as_ptr())?,
                system: text(found.da_sys),
                path: text(found.da_rel_path).unwrap_or_else(|| c"/".into()),
            };
            let is_posix = u32::from(found.da_type) == DAOS_PROP_CO_LAYOUT_POSIX;
            libdaos::duns_destroy_attr(&mut found);
            is_posix.then_some(directory)
        }
    }

    /// The container properties, as text, that make a file as redundant as the other files here. Empty if those have no redundancy.
    pub fn inherited_properties(&self) -> Outcome<Vec<String>> {
        let (mut pool, mut container) = (NO_HANDLE, NO_HANDLE);
        let kinds = [DAOS_PROP_CO_REDUN_FAC, DAOS_PROP_CO_REDUN_LVL, DAOS_PROP_CO_ENCRYPT];
        let mut entries = kinds.map(|dpe_type| daos_prop_entry { dpe_type, ..daos_prop_entry::default() });
        let list = &mut daos_prop_t { dpp_nr: entries.len() as u32, dpp_reserv: 0, dpp_entries: entries.as_mut_ptr() };
        let system = self.system.as_deref().map_or(null(), CStr::as_ptr);
        // SAFETY: strings and places; each handle is closed once. All three properties are numbers.
        let ([factor, level, encryption], by_class) = unsafe {
            checked(libdaos::daos_pool_connect2(
                self.pool.as_ptr(),
                system,
                DAOS_PC_RO,
                &mut pool,
                null_mut(),
                null_mut(),
            ))?;
            let _pool = Closing(|| libdaos::daos_pool_disconnect(pool, null_mut()));
            checked(libdaos::daos_cont_open2(
                pool,
                self.container.as_ptr(),
                DAOS_COO_RO,
                &mut container,
                null_mut(),
                null_mut(),
            ))?;
            let _container = Closing(|| libdaos::daos_cont_close(container, null_mut()));
            checked(libdaos::daos_cont_query(container, null_mut(), list, null_mut()))?;
            (entries.map(|entry| entry.__bindgen_anon_1.dpe_val), self.failures_that_files_survive(pool, container)?)
        };
        if encryption != 0 {
            errors::warn(
                "a file of the connector is a container of its own, and doesn't inherit the encryption of its mount",
            );
        }
        Ok(match factor.max(by_class) {
            0 => Vec::new(),
            factor => vec![format!("rd_fac:{factor}"), format!("rd_lvl:{level}")],
        })
    }

    /// By the object class that the directory gives its files.
    fn failures_that_files_survive(&self, pool: daos_handle_t, container: daos_handle_t) -> Outcome<u64> {
        let errno = |code| match code {
            0 => Ok(()),
            _ => Err(Failure::new(Kind::File, std::io::Error::from_raw_os_error(code).to_string())),
        };
        let (mut files, mut directory, mut info) = (null_mut(), null_mut(), dfs_obj_info_t::default());
        let mut class = [0u8; 64];
        // SAFETY: open handles, a string and places; each is closed once. No class has a longer name.
        unsafe {
            errno(libdaos::dfs_mount(pool, container, libc::O_RDONLY, &mut files))?;
            let _files = Closing(|| libdaos::dfs_umount(files));
            errno(libdaos::dfs_lookup(
                files,
                self.path.as_ptr(),
                libc::O_RDONLY,
                &mut directory,
                null_mut(),
                null_mut(),
            ))?;
            let _directory = Closing(|| libdaos::dfs_release(directory));
            errno(libdaos::dfs_obj_get_info(files, directory, &mut info))?;
            libdaos::daos_oclass_id2name(info.doi_file_oclass_id, class.as_mut_ptr().cast());
        }
        Ok(tolerated_failures(&CStr::from_bytes_until_nul(&class).unwrap_or_default().to_string_lossy()))
    }
}

/// Of a class such as `RP_3GX` or `EC_4P2G1`, up to the largest redundancy factor.
fn tolerated_failures(class: &str) -> u64 {
    const FACTOR_MAX: u64 = 4;
    let number = |text: &str| text.split('G').next().and_then(|digits| digits.parse::<u64>().ok());
    let tolerated = match class.split_once('_') {
        Some(("RP", replicas)) => number(replicas).map(|replicas| replicas.saturating_sub(1)),
        Some(("EC", cells)) => cells.split_once('P').and_then(|(_, parity)| number(parity)),
        _ => None,
    };
    tolerated.unwrap_or(0).min(FACTOR_MAX)
}
