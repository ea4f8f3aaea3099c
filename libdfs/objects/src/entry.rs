//! Directory entries with their records. Cost: one round trip, two for a file with several names or a record above 4 KiB.

use crate::store::Store;
use daos_api::{FetchValue, Object, TxRef};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::inode::links::Home;
use daos_dfs::layout::acl::Acl;
use daos_dfs::layout::entry::{self, Inode, Time, XATTR_MAX};
use daos_dfs::mount::node::Node;
use daos_dfs::ops::acl::Which;
use daos_dfs::ops::xattr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Akey of the attribute that makes an entry a container link.
pub const LINK_AKEY: &[u8] = b"x:user.daos";
/// Buffer for a record at the first try: nearly all fit, and the reply needs no bulk transfer.
const RECORD_BYTES_USUAL: usize = 4096;
/// The end of the year 9999, the last that HTTP can write.
const SECONDS_MAX: u64 = 253_402_300_799;

/// An entry of a directory.
#[derive(Clone, Debug)]
pub struct Entry {
    /// Of a file with several names, the shared one.
    pub inode: Inode,
    /// As the store has written it.
    pub record: Option<Vec<u8>>,
    /// Its access ACL. Stores that follow links don't check permissions, and don't read it.
    pub acl: Option<Acl>,
    is_container_link: bool,
}

impl Entry {
    pub(crate) fn new(inode: Inode, record: Option<Vec<u8>>) -> Entry {
        Entry { inode, record, acl: None, is_container_link: false }
    }

    /// Reads an entry.
    ///
    /// # Errors
    /// What the fetch gives.
    pub fn fetch(store: &dyn Store, tx: TxRef, directory: &Node, name: &[u8]) -> Result<Option<Entry>> {
        let Some(found) = Entry::fetch_at(store, &directory.directory()?.object, tx, name)? else { return Ok(None) };
        match Home::shared_by(store.dfs(), &found.inode)? {
            Some(home) => Entry::fetch_at(store, home.object(), tx, home.dkey()),
            None => Ok(Some(found)),
        }
    }

    fn fetch_at(store: &dyn Store, object: &Object, tx: TxRef, dkey: &[u8]) -> Result<Option<Entry>> {
        let (is_checked, acl_akey) = (!store.layout().follows_links, Which::Access.akey());
        let akeys = [store.layout().record_akey, is_checked.then_some(LINK_AKEY), is_checked.then_some(&acl_akey[..])];
        let fetch = |bytes: usize| {
            let mut buffers = akeys.map(|akey| Some((akey?, vec![0; bytes])));
            let mut values: Vec<_> = buffers
                .iter_mut()
                .flatten()
                .map(|(akey, room)| (*akey, FetchValue::Single { room, size: 0 }))
                .collect();
            let inode = entry::fetch_with(object, tx, dkey, &mut values)?;
            let [record, link, acl] =
                akeys.map(|wanted| match &values.iter().find(|(akey, _)| Some(*akey) == wanted)?.1 {
                    FetchValue::Single { room, size } if room[..*size] == xattr::EMPTY => Some(Vec::new()),
                    FetchValue::Single { room, size: size @ 1.. } => Some(room[..*size].to_vec()),
                    _ => None,
                });
            Ok(inode.map(|inode| Entry {
                inode,
                record,
                acl: acl.as_deref().and_then(Acl::unpack),
                is_container_link: link.is_some(),
            }))
        };
        match fetch(RECORD_BYTES_USUAL) {
            Err(Errno(libc::E2BIG)) => fetch(XATTR_MAX),
            fetched => fetched,
        }
    }

    /// Whether it is a regular file.
    pub fn is_file(&self) -> bool {
        self.inode.kind() == libc::S_IFREG && !self.is_container_link
    }

    /// Whether it is a directory of this container.
    pub fn is_directory(&self) -> bool {
        self.inode.kind() == libc::S_IFDIR && !self.is_container_link
    }

    /// Whether nothing was set on a directory since it was made. Every such change moves the ctime in its inode away from the mtime;
    /// what happens inside it changes neither. One that has inherited ACLs begins a nanosecond apart.
    pub(crate) fn is_untouched(&self) -> bool {
        [self.inode.mtime, self.inode.mtime.next()].contains(&self.inode.ctime)
    }
}

/// A time of an inode, brought into the years 1970 to 9999.
pub fn system_time(time: Time) -> SystemTime {
    let seconds = if time.seconds.cast_signed() < 0 { 0 } else { time.seconds.min(SECONDS_MAX) };
    UNIX_EPOCH + Duration::new(seconds, time.nanos.min(999_999_999) as u32)
}
