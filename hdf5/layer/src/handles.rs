//! What this process has open. The connector keeps each handle apart; here the handles of one object share a record.
//!
//! No call of HDF5 or DAOS is made under the lock of these tables.

use crate::errors::{Failure, Kind, Outcome};
use crate::ranks::Ranks;
use crate::store::Store;
use crate::store::links::Listing;
use crate::types::Token;
use crate::vol::Item;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ffi::c_ulong;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// One `H5Fopen` or `H5Fcreate`.
pub struct File {
    /// The connector's item, by its address.
    pub address: usize,
    /// `fileno`: the same for all opens of a container. The connector's is 0 for all that are opened by a label.
    pub number: c_ulong,
    pub store: Store,
    pub ranks: Ranks,
    /// [`crate::fork::depth`] when it was opened.
    pub fork_depth: u32,
    /// [`crate::fork::count`] when it was opened.
    pub forks: u32,
    /// Its entry, opened with `O_PATH`.
    pub entry: Option<std::os::fd::OwnedFd>,
    pub entry_lock: crate::entry_lock::EntryLock,
    /// Its name, if the connector knows it by that of a draft.
    pub name: std::sync::OnceLock<std::ffi::CString>,
}

/// An open item of the connector.
#[derive(Clone)]
pub struct Handle {
    pub file: Arc<File>,
    /// The root group for a file, and its owner for an attribute.
    pub object: Token,
    /// By which that object was opened, from the root group.
    pub path: Option<Arc<[u8]>>,
    pub attribute: Option<Arc<OpenAttribute>>,
}

/// The attribute that a handle is for.
pub struct OpenAttribute {
    pub name: Vec<u8>,
    /// [`crate::store::attributes::Instance::number`].
    pub instance: u64,
}

/// What the handles of an object share.
#[derive(Default)]
pub struct Shared {
    handles: usize,
    /// A dataset's shape, where the connector's items may have another.
    pub shape: Option<Vec<u64>>,
    /// A group's names, as they were last counted. h5py then asks for them one by one.
    pub listing: Option<Arc<Listing>>,
    /// It was created without a name, and has got none.
    pub is_anonymous: bool,
    /// It has no link, and is to be freed after its last handle.
    pub is_unlinked: bool,
    /// The instances of attributes that this process has created, and neither written nor closed.
    pub incomplete_attributes: Vec<u64>,
}

/// What keeps a file open.
pub struct Holders {
    pub file: Arc<File>,
    /// Its objects and attributes.
    pub handles: usize,
    /// Once the file is closed before them: a group that keeps the connector's item alive, by its address.
    pub keeper: Option<usize>,
}

struct Tables {
    files: BTreeMap<usize, Holders>,
    handles: BTreeMap<usize, Handle>,
    objects: BTreeMap<(c_ulong, Token), Shared>,
}

fn tables() -> MutexGuard<'static, Tables> {
    static TABLES: Mutex<Tables> =
        Mutex::new(Tables { files: BTreeMap::new(), handles: BTreeMap::new(), objects: BTreeMap::new() });
    TABLES.lock().unwrap_or_else(PoisonError::into_inner)
}

impl File {
    pub fn item(&self) -> Item {
        std::ptr::with_exposed_provenance_mut(self.address)
    }

    /// Works on the record of an object, if it is open.
    pub fn shared<T>(&self, object: Token, work: impl FnOnce(&mut Shared) -> T) -> Option<T> {
        tables().objects.get_mut(&(self.number, object)).map(work)
    }

    pub fn holders<T>(&self, work: impl FnOnce(&mut Holders) -> T) -> Option<T> {
        tables().files.get_mut(&self.address).map(work)
    }

    /// [`Shared::incomplete_attributes`].
    pub fn incomplete_attributes(&self, object: Token) -> Vec<u64> {
        self.shared(object, |shared| shared.incomplete_attributes.clone()).unwrap_or_default()
    }

    /// Whether any object of its container is open, beside the root group.
    pub fn has_open_objects(&self) -> bool {
        let tables = tables();
        let mut objects = tables.objects.range((self.number, [0; 2])..=(self.number, [u64::MAX; 2]));
        objects.any(|((_, object), _)| *object != self.store.root)
    }
}

impl Handle {
    pub fn shared<T>(&self, work: impl FnOnce(&mut Shared) -> T) -> Option<T> {
        self.file.shared(self.object, work)
    }
}

pub fn add_file(file: File) {
    let mut tables = tables();
    tables.objects.entry((file.number, file.store.root)).or_default().handles += 1;
    tables.files.insert(file.address, Holders { file: Arc::new(file), handles: 0, keeper: None });
}

pub fn remove_file(file: &File) {
    let mut tables = tables();
    let removed = tables.files.remove(&file.address);
    tables.release(file, file.store.root);
    drop(tables);
    drop(removed);
}

/// The opens of a container.
pub fn files_numbered(number: c_ulong) -> Vec<Arc<File>> {
    tables().files.values().filter(|it| it.file.number == number).map(|it| it.file.clone()).collect()
}

/// Registers an object or attribute; whether its object was open already.
pub fn add(item: Item, handle: Handle) -> bool {
    let mut tables = tables();
    tables.files.get_mut(&handle.file.address).expect("a file stays until its last handle").handles += 1;
    let shared = tables.objects.entry((handle.file.number, handle.object)).or_default();
    shared.handles += 1;
    let was_open = shared.handles > 1;
    tables.handles.insert(item.addr(), handle);
    was_open
}

/// Forgets an object or attribute. With the last handle of an object comes its record.
pub fn remove(item: Item) -> Option<(Handle, Option<Shared>)> {
    let mut tables = tables();
    let handle = tables.handles.remove(&item.addr())?;
    tables.files.get_mut(&handle.file.address).expect("a file stays until its last handle").handles -= 1;
    let last = tables.release(&handle.file, handle.object);
    Some((handle, last))
}

/// The handle of a file, object or attribute.
pub fn get(item: Item) -> Outcome<Handle> {
    let tables = tables();
    let of_file = |it: &Holders| Handle {
        file: it.file.clone(),
        object: it.file.store.root,
        path: Some(b"/".as_slice().into()),
        attribute: None,
    };
    let found = tables.handles.get(&item.addr()).cloned().or_else(|| tables.files.get(&item.addr()).map(of_file));
    found.ok_or_else(|| Failure::new(Kind::Connector, "the file of this object is closed"))
}

pub fn set_path(item: Item, path: Option<Arc<[u8]>>) {
    if let Some(handle) = tables().handles.get_mut(&item.addr()) {
        handle.path = path;
    }
}

impl Tables {
    fn release(&mut self, file: &File, object: Token) -> Option<Shared> {
        let Entry::Occupied(mut entry) = self.objects.entry((file.number, object)) else {
            unreachable!("an object stays until its last handle");
        };
        entry.get_mut().handles -= 1;
        (entry.get().handles == 0).then(|| entry.remove())
    }
}
