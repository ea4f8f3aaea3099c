//! Opening and closing files, closing their items, and freeing the objects that have no link.
//!
//! A file may be closed before its objects, as in `h5py.File(name)["group"]`. HDF5 then registers new IDs for it, for `H5Iget_file_id` and
//! for references, and closes each. The connector takes no reference for those, yet drops one, and frees the file under its objects. Here
//! only the first close reaches it, and an open group keeps its item until the last object and the last ID are gone.
//!
//! An object without links is freed when nobody can have it open: no other process has the file open, and this one has no handle of it.
//! That is tried after a link is deleted, after the last handle of such an object, and when the file is closed.

use super::access::{Temporary, handle_of};
use super::{item, status};
use crate::connector::{self, class};
use crate::entry_lock::EntryLock;
use crate::errors::{self, Outcome, called, opened};
use crate::fork;
use crate::handles::{self, File};
use crate::hdf5::{self, Open};
use crate::ranks::Ranks;
use crate::store::format::ObjectKind;
use crate::store::{Store, unlinked};
use crate::types::{H5F_ACC_RDWR, Id, Status, id_type};
use crate::vol::{self, Call, GetFileName, Item, Name, Request, operation};
use std::ffi::{OsStr, c_uint, c_void};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::OpenOptionsExt;
use std::ptr::null_mut;
use std::sync::{Arc, OnceLock};

pub unsafe extern "C" fn create(name: Name, flags: c_uint, fcpl: Id, fapl: Id, dxpl: Id, _: Request) -> Item {
    // SAFETY: the contract.
    item(|| unsafe {
        register(true, || entry_at(name), || opened((class().file_create)(name, flags, fcpl, fapl, dxpl, null_mut())))
    })
}

pub unsafe extern "C" fn open(name: Name, flags: c_uint, fapl: Id, dxpl: Id, _: Request) -> Item {
    // SAFETY: the contract.
    let open = || opened(unsafe { (class().file_open)(name, flags, fapl, dxpl, null_mut()) });
    // SAFETY: the contract.
    item(|| register(flags & H5F_ACC_RDWR != 0, || unsafe { entry_at(name) }, open))
}

/// # Safety
/// The name is a string.
unsafe fn entry_at(name: Name) -> Option<OwnedFd> {
    // SAFETY: the caller's string.
    let path = OsStr::from_bytes(unsafe { vol::bytes(name) });
    let open = || std::fs::File::options().read(true).custom_flags(libc::O_PATH).open(path).ok();
    std::env::var_os("HDF5_DAOS_BYPASS_DUNS").is_none().then(open).flatten().map(OwnedFd::from)
}

pub unsafe extern "C" fn get(item: Item, call: *mut Call, dxpl: Id, _: Request) -> Status {
    // SAFETY: the contract.
    unsafe {
        let file = || handle_of(item).ok().map(|handle| handle.file);
        if (*call).operation == operation::FILE_GET_NAME
            && let Some(name) = file().as_ref().and_then(|file| file.name.get())
        {
            vol::arguments::<GetFileName>(call).name.answer(name.to_bytes());
            return 0;
        }
        let status = (class().file_get)(item, call, dxpl, null_mut());
        // The opens of a native file share their intent. h5py takes the shapes in a file that is only read for constant.
        let is_written = |file: Arc<File>| {
            handles::files_numbered(file.number)
                .iter()
                .any(|it| it.store.is_writable && it.fork_depth == file.fork_depth)
        };
        if (*call).operation == operation::FILE_GET_INTENT && status >= 0 && file().is_some_and(is_written) {
            *vol::arguments::<*mut c_uint>(call) |= H5F_ACC_RDWR;
        }
        status
    }
}

pub unsafe extern "C" fn specific(item: Item, call: *mut Call, dxpl: Id, _: Request) -> Status {
    // SAFETY: the contract.
    unsafe {
        let pass_on = || (class().file_specific)(item, call, dxpl, null_mut());
        if (*call).operation != operation::FILE_REOPEN {
            return pass_on();
        }
        let reopen = || called(pass_on()).map(|()| vol::arguments::<*mut Item>(call).read());
        status(|| {
            let first = handles::get(item)?.file;
            let again = register(first.store.is_writable, || first.entry.as_ref()?.try_clone().ok(), reopen)?;
            if let Some(name) = first.name.get() {
                _ = handles::get(again)?.file.name.set(name.clone());
            }
            Ok(())
        })
    }
}

fn register(
    is_writable: bool,
    entry: impl FnOnce() -> Option<OwnedFd>,
    open: impl FnOnce() -> Outcome<Item>,
) -> Outcome<Item> {
    // The root group's ID is the last that the connector generates.
    let (item, root) = connector::watching_ids(open)?;
    // SAFETY: the file is open.
    let describe = || unsafe {
        let fapl = connector::get_id(class().file_get, item, operation::FILE_GET_FAPL)?;
        let (store, ranks) = (Store::new(root.container, root.object, is_writable), Ranks::of(fapl.0)?);
        let number = ranks.find(|| Ok(number_of(store.query()?.ci_uuid) ^ pool_number(&fapl)))?;
        Ok(File {
            address: item.expose_provenance(),
            number,
            store,
            ranks,
            fork_depth: fork::depth(),
            forks: fork::count(),
            entry: entry(),
            entry_lock: EntryLock::default(),
            name: OnceLock::new(),
        })
    };
    // SAFETY: it is closed once.
    let close = |_: &_| _ = unsafe { (class().file_close)(item, connector::default_dxpl(), null_mut()) };
    handles::add_file(describe().inspect_err(close)?);
    Ok(item)
}

/// The connector's `fileno` of a container that is opened by its UUID.
fn number_of(uuid: [u8; 16]) -> u64 {
    u128::from_le_bytes(uuid) as u64
}

/// Without entries, a file's name makes its UUID, which is then the same in all pools. Else it is 0.
fn pool_number(fapl: &Open) -> u64 {
    let number = |name: &[u8]| BuildHasherDefault::<DefaultHasher>::new().hash_one(name);
    if std::env::var_os("HDF5_DAOS_BYPASS_DUNS").is_none() {
        return 0;
    }
    if let Some(name) = std::env::var_os("DAOS_POOL") {
        return number(name.as_encoded_bytes());
    }
    let mut info = null_mut();
    // SAFETY: HDF5 checks IDs. The connector's info begins with the pool's name, and is allocated by `malloc`.
    unsafe {
        hdf5::H5Pget_vol_info(fapl.0, &mut info);
        let found = number(vol::bytes(info.cast()));
        libc::free(info);
        found
    }
}

pub unsafe extern "C" fn close(item: Item, dxpl: Id, _: Request) -> Status {
    status(|| {
        let file = handles::get(item)?.file;
        let (handles, keeper) = file.holders(|it| (it.handles, it.keeper)).unwrap_or_default();
        if keeper.is_some() {
            return if handles == 0 { release(&file) } else { Ok(()) };
        }
        if handles > 0 {
            let keeper = Temporary::open(&file, file.store.root)?.keep().expose_provenance();
            file.holders(|it| it.keeper = Some(keeper));
        }
        // Other ranks may have open what this one doesn't.
        if file.store.is_writable
            && file.ranks.all(may_free(&file) && (file.ranks.is_alone() || !file.has_open_objects()))
        {
            _ = file.ranks.lead(|| free_listed(&file));
        }
        if handles == 0 {
            handles::remove_file(&file);
        }
        // SAFETY: the contract.
        called(unsafe { (class().file_close)(item, dxpl, null_mut()) })
    })
}

pub unsafe extern "C" fn close_group(item: Item, dxpl: Id, _: Request) -> Status {
    // SAFETY: the contract.
    status(|| close_item(item, || unsafe { (class().group_close)(item, dxpl, null_mut()) }))
}

pub unsafe extern "C" fn close_dataset(item: Item, dxpl: Id, _: Request) -> Status {
    // SAFETY: the contract.
    status(|| close_item(item, || unsafe { (class().dataset_close)(item, dxpl, null_mut()) }))
}

pub unsafe extern "C" fn close_datatype(item: Item, dxpl: Id, _: Request) -> Status {
    // SAFETY: the contract.
    status(|| close_item(item, || unsafe { (class().datatype_close)(item, dxpl, null_mut()) }))
}

/// Closes an object or an attribute, and what has only been kept for it.
pub(super) fn close_item(item: Item, close: impl FnOnce() -> Status) -> Outcome<()> {
    // First: once the item is freed, another thread may get its address.
    let removed = handles::remove(item);
    let closed = called(close());
    let Some((handle, last)) = removed else { return closed };
    let file = &handle.file;
    if let Some(last) = last.filter(|last| (last.is_anonymous || last.is_unlinked) && may_free(file)) {
        if last.is_anonymous {
            _ = file.store.change(|view| {
                unlinked::record(view, handle.object);
                Ok(())
            });
        }
        free_unlinked(file);
    }
    if file.holders(|it| it.handles == 0 && it.keeper.is_some()) == Some(true) && !has_id(file) {
        release(file)?;
    }
    closed
}

/// Frees what can be freed, unless other ranks share the file. What fails stays recorded for the next time.
pub(super) fn free_unlinked(file: &File) {
    if file.ranks.is_alone() && may_free(file) {
        _ = free_listed(file);
    }
}

/// After a fork, parent and child share one handle of the container, and neither knows what the other has open.
fn may_free(file: &File) -> bool {
    file.store.is_writable && file.forks == fork::count()
}

fn free_listed(file: &File) -> Outcome<()> {
    loop {
        let mut objects = unlinked::list(&file.store)?;
        objects.retain(|object| file.shared(*object, |shared| shared.is_unlinked = true).is_none());
        // After the listing: a process that opens the file later can't reach these objects.
        if objects.is_empty() || !is_only_user(file)? {
            return Ok(());
        }
        objects.into_iter().try_for_each(|object| unlinked::free(&file.store, object))?;
    }
}

fn is_only_user(file: &File) -> Outcome<bool> {
    let opens = handles::files_numbered(file.number);
    let is_own =
        |other: &File| other.forks == fork::count() && (other.address == file.address || other.ranks.is_alone());
    Ok(opens.iter().all(|other| is_own(other)) && file.store.query()?.ci_nhandles as usize == opens.len())
}

/// Lets the connector free a file that was closed before its objects.
fn release(file: &File) -> Outcome<()> {
    let keeper = file.holders(|it| it.keeper).flatten().expect("the file has been closed");
    handles::remove_file(file);
    // SAFETY: the group was opened for this alone.
    called(unsafe { connector::close(std::ptr::with_exposed_provenance_mut(keeper), ObjectKind::Group) })
}

fn has_id(file: &File) -> bool {
    unsafe extern "C" fn is_file(id: Id, item: *mut c_void) -> Status {
        // SAFETY: HDF5's ID, and the place below.
        unsafe {
            if hdf5::H5VLobject(id) == item.cast::<Item>().read() {
                item.cast::<Item>().write(null_mut());
            }
        }
        0
    }
    let mut missing = file.item();
    // SAFETY: `is_file` takes `missing`.
    errors::silently(|| unsafe { hdf5::H5Iiterate(id_type::FILE, is_file, (&raw mut missing).cast()) });
    missing.is_null()
}
