//! Open directories, and making them with their records.

use crate::entry::Entry;
use crate::store::Store;
use daos_api::{NO_TX, TxRef, UpdateValue};
use daos_common::flags;
use daos_common::oclass::{GROUPS_MAX, ObjectClass};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::acl::Acl;
use daos_dfs::layout::entry::{self, Time, offset};
use daos_dfs::mount::dfs::{Dfs, Ids};
use daos_dfs::mount::node::{DefaultAcl, Node};
use daos_dfs::ops::acl::{self, Which};
use daos_dfs::ops::{attr, open};

/// Most groups of [`Directory::make_sharded`]: opening an object places all its shards.
const SHARDED_GROUPS: u32 = 64;

/// An open directory.
pub struct Directory {
    /// For libdfs.
    pub node: Node,
    /// As it was at the opening.
    pub entry: Entry,
}

impl Directory {
    /// The root.
    ///
    /// # Errors
    /// What the fetch gives.
    pub fn root(dfs: &Dfs) -> Result<Directory> {
        let (inode, node) = (attr::root_inode(dfs)?, dfs.root.duplicate(dfs, dfs.root.flags)?);
        node.directory()?.inherit(Some(inode.class), Some(inode.chunk_bytes));
        node.directory()?.note_default_acl(DefaultAcl::of(&inode));
        let mut entry = Entry::new(inode, None);
        entry.acl = entry.inode.may_have_xattrs().then(|| acl::get(dfs, &node, Which::Access)).transpose()?.flatten();
        Ok(Directory { node, entry })
    }

    /// A directory in this one; no link is followed.
    ///
    /// # Errors
    /// ENOENT; ENOTDIR: something else has the name.
    pub fn child(&self, store: &dyn Store, name: &[u8]) -> Result<Directory> {
        self.open(store.dfs(), name, Entry::fetch(store, NO_TX, &self.node, name)?.ok_or(Errno(libc::ENOENT))?)
    }

    /// Makes a directory with its record in one step, or opens the one that another was quicker to make.
    ///
    /// # Errors
    /// ENOENT: this one was removed; ENOTDIR: something else has the name.
    pub fn make(
        &self,
        store: &dyn Store,
        name: &[u8],
        access: (u32, Ids),
        record: Option<Vec<u8>>,
    ) -> Result<Directory> {
        self.open_made(store, name, self.insert(store, NO_TX, name, access, record))
    }

    /// As [`Directory::make`], for a store's staging directory. Removals need it, so neither a quota nor a full pool refuses it.
    ///
    /// # Errors
    /// As [`Directory::make`].
    pub fn make_staging(
        &self,
        store: &dyn Store,
        name: &[u8],
        access: (u32, Ids),
        record: Option<Vec<u8>>,
    ) -> Result<Directory> {
        self.open_made(store, name, self.insert_with(store, NO_TX, flags::WITH_PUNCH, name, access, record))
    }

    /// Makes or opens a directory with the mode, owners and redundancy of this one, whose entries are spread over many targets.
    ///
    /// # Errors
    /// As [`Directory::make`].
    pub fn make_sharded(&self, store: &dyn Store, name: &[u8]) -> Result<Directory> {
        store.dfs().check_writable()?;
        let directory = self.node.directory()?;
        let own = &self.entry.inode;
        let owner = Ids { uid: own.uid, gid: own.gid };
        let of_class = |class| open::new_directory_inode(store.dfs(), directory, own.mode, class, owner);
        let redundancy = ObjectClass::from_id(own.oid.class())?.redundancy();
        let of_groups = |groups| of_class(ObjectClass::new(redundancy, groups).ok()?.id()).ok();
        // A small pool has fewer groups, and some classes have only one.
        let inode = [SHARDED_GROUPS, GROUPS_MAX].into_iter().find_map(of_groups).map_or_else(|| of_class(0), Ok)?;
        let inserted = entry::insert(&directory.object, NO_TX, name, flags::COND_DKEY_INSERT, &inode, b"", &[]);
        self.open_made(store, name, inserted.map(|()| Entry::new(inode, None)))
    }

    fn open_made(&self, store: &dyn Store, name: &[u8], inserted: Result<Entry>) -> Result<Directory> {
        match inserted {
            Err(Errno(libc::EEXIST)) => self.child(store, name),
            made => self.open(store.dfs(), name, made.inspect(|entry| store.dfs().note_made(entry.inode.oid))?),
        }
    }

    /// Writes the entry of a new directory, with these permissions and owners.
    ///
    /// # Errors
    /// EEXIST, ENOENT; EPERM: the mount is read-only.
    pub fn insert(
        &self,
        store: &dyn Store,
        tx: TxRef,
        name: &[u8],
        access: (u32, Ids),
        record: Option<Vec<u8>>,
    ) -> Result<Entry> {
        self.insert_with(store, tx, 0, name, access, record)
    }

    fn insert_with(
        &self,
        store: &dyn Store,
        tx: TxRef,
        more_flags: u64,
        name: &[u8],
        access: (u32, Ids),
        record: Option<Vec<u8>>,
    ) -> Result<Entry> {
        store.dfs().check_writable()?;
        let (directory, mode) = (self.node.directory()?, access.0 | self.entry.inode.mode & libc::S_ISGID);
        let (mut inode, mut xattrs) =
            (open::new_directory_inode(store.dfs(), directory, libc::S_IFDIR | mode, 0, access.1)?, Vec::new());
        // A default ACL takes the place of the store's permissions, as it does of a umask. The store's private directories have others.
        if access.0 == store.layout().directory_mode && acl::default_of(store.dfs(), &self.node)?.is_some() {
            inode.mode |= 0o777;
            xattrs = acl::inherit(store.dfs(), &self.node, &mut inode)?;
        }
        let acl =
            xattrs.iter().find(|(akey, _)| *akey == Which::Access.akey()).and_then(|(_, value)| Acl::unpack(value));
        xattrs.extend(store.layout().record_akey.map(<[u8]>::to_vec).zip(record.clone()));
        entry::insert(&directory.object, tx, name, flags::COND_DKEY_INSERT | more_flags, &inode, b"", &xattrs)?;
        let mut entry = Entry::new(inode, record);
        entry.acl = acl;
        Ok(entry)
    }

    /// Replaces the record of a directory in this one, which `tx` has read as `found`. Its ctime changes, so a removal that is under
    /// way fails, but it doesn't count as a setting.
    ///
    /// # Errors
    /// ENOTSUP: the store has no records; what the updates give.
    pub fn set_record(&self, store: &dyn Store, tx: TxRef, name: &[u8], found: &Entry, record: &[u8]) -> Result<()> {
        self.write_record(store, tx, 0, name, found, record)
    }

    /// As [`Directory::set_record`], as part of a removal: neither a quota nor a full pool refuses it.
    ///
    /// # Errors
    /// As [`Directory::set_record`].
    pub fn reset_record(&self, store: &dyn Store, tx: TxRef, name: &[u8], found: &Entry, record: &[u8]) -> Result<()> {
        self.write_record(store, tx, flags::WITH_PUNCH, name, found, record)
    }

    fn write_record(
        &self,
        store: &dyn Store,
        tx: TxRef,
        flags: u64,
        name: &[u8],
        found: &Entry,
        record: &[u8],
    ) -> Result<()> {
        let (object, akey) = (&self.node.directory()?.object, store.layout().record_akey.ok_or(Errno(libc::ENOTSUP))?);
        object.update(tx, flags, name, &[(akey, UpdateValue::Single(record))])?;
        let now = Time::now();
        let mtime = if found.is_untouched() { now } else { found.inode.mtime };
        let ctime = if found.inode.may_have_xattrs() { now.next() } else { now };
        let [seconds, nanos] =
            [[mtime.seconds, ctime.seconds], [mtime.nanos, ctime.nanos]].map(|it| it.map(u64::to_ne_bytes));
        let fields = [
            (offset::MTIME, &seconds[0][..]),
            (offset::CTIME, &seconds[1]),
            (offset::MTIME_NS, &nanos[0]),
            (offset::CTIME_NS, &nanos[1]),
        ];
        entry::update_fields(object, tx, name, &fields)
    }

    /// Who owns what a store makes here: a set-group-ID directory hands its group down.
    pub fn ids_for(&self, store: &dyn Store) -> Ids {
        let (inode, owner) = (&self.entry.inode, store.owner());
        if inode.mode & libc::S_ISGID != 0 { Ids { gid: inode.gid, ..owner } } else { owner }
    }

    fn open(&self, dfs: &Dfs, name: &[u8], entry: Entry) -> Result<Directory> {
        if !entry.is_directory() {
            return Errno::err(libc::ENOTDIR);
        }
        let node = Node::from_inode(dfs, self.node.oid, name, &entry.inode, Vec::new(), dfs.root.flags)?;
        Ok(Directory { node, entry })
    }
}
