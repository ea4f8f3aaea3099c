//! The mounted tree as the kernel sees it: inodes, and names in directories. What each request about them means is here; how requests
//! and answers travel is [`crate::requests::service`]'s.

use crate::base::log::log;
use crate::base::outage::Wait;
use crate::cache::catalog::Catalog;
use crate::cache::inodes::{Inode, Inodes, Standing};
use crate::cache::kernel::{Kernel, in_thread};
use crate::cache::revalidate::{Retries, has_moved, retries_lookups};
use crate::cache::views::{self, Views};
use crate::container::links::{self, Links, Way};
use crate::container::routes::Route;
use crate::container::volume::{Access, Volume};
use crate::file::link_counts::LinkCounts;
use daos_api::NO_TX;
use daos_common::ObjectId;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::inode::links::Home;
use daos_dfs::layout::entry;
use daos_dfs::layout::entry::NAME_MAX;
use daos_dfs::layout::location::Location;
use daos_dfs::mount::dfs::Ids;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::attr;
use daos_dfs::ops::attr::Stat;
use daos_dfs::ops::open;
use daos_dfs::ops::open::OpenRequest;
use daos_dfs::ops::removed::stale;
use daos_dfs::ops::{lookup, names};
use fuser::RenameFlags;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

/// How long a request waits for cached names to expire. The kernel may in turn be waiting for that request.
const EXPIRY_TIMEOUT: Duration = Duration::from_secs(1);

/// What a new entry holds from the start.
#[derive(Clone, Copy)]
pub enum Content<'a> {
    /// Nothing.
    None,
    /// A symlink's target.
    Target(&'a [u8]),
    /// The number of a device; 0 for a FIFO or socket.
    Device(u32),
}

/// A mount.
pub struct Tree {
    /// What the kernel knows.
    pub inodes: Inodes,
    /// The top of a mount without a container.
    pub catalog: Option<Catalog>,
    /// The open containers.
    pub links: Links,
    /// What is open of their snapshots.
    pub views: Views,
    /// Who was sent back for a stale name.
    pub retries: Retries,
    /// The removals of hard links that are under way.
    pub link_counts: LinkCounts,
    /// Its kernel.
    pub kernel: Kernel,
}

impl Tree {
    /// The mount of a container.
    ///
    /// # Errors
    /// What looking at its root gives.
    pub fn of_container(access: Access, volume: Volume) -> Result<Tree> {
        let tree = Tree {
            inodes: Inodes::default(),
            catalog: None,
            links: Links::new(access),
            views: Views::default(),
            retries: Retries::default(),
            link_counts: LinkCounts::default(),
            kernel: Kernel::default(),
        };
        let (root, stat) = root_of(&volume)?;
        let volume = Arc::new(volume);
        volume.routes.note_use(volume.routes.at("the mount point"));
        if volume.is_live() {
            tree.links.register(Way::default(), &volume);
        }
        tree.inodes.set_root(&volume, root, stat);
        Ok(tree)
    }

    /// The mount of a pool or of all pools.
    pub fn of_catalog(access: Access, catalog: Catalog) -> Tree {
        Tree {
            inodes: Inodes::default(),
            catalog: Some(catalog),
            links: Links::new(access),
            views: Views::default(),
            retries: Retries::default(),
            link_counts: LinkCounts::default(),
            kernel: Kernel::default(),
        }
    }

    /// The inode of a number.
    ///
    /// # Errors
    /// ESTALE: it isn't what its name leads to any more; ENOTSUP: an item of the catalog.
    pub fn inode(&self, number: u64) -> Result<Arc<Inode>> {
        match self.inodes.get(number) {
            Some(inode) if inode.known().standing != Standing::Superseded => Ok(inode),
            None if self.catalog.as_ref().is_some_and(|catalog| catalog.item(number).is_some()) => {
                Errno::err(libc::ENOTSUP)
            }
            _ => Errno::err(libc::ESTALE),
        }
    }

    /// The inode of a number, which is to be changed.
    ///
    /// # Errors
    /// EROFS: it is below `.snap`; as [`Tree::inode`].
    pub fn inode_to_change(&self, number: u64) -> Result<Arc<Inode>> {
        let inode = self.inode(number)?;
        self.note_use(&inode);
        inode.volume.check_changeable().map(|()| inode)
    }

    /// The inode of a number, if it is a `.snap`.
    pub fn snapshot_directory(&self, number: u64) -> Option<Arc<Inode>> {
        self.inodes.get(number).filter(|inode| inode.volume.is_snapshot_directory())
    }

    /// The inode of a directory whose entries are wanted.
    ///
    /// # Errors
    /// ENOLINK: a link to a container that can't be opened; as [`Tree::inode`].
    pub fn directory(&self, number: u64) -> Result<Arc<Inode>> {
        let inode = self.inode(number)?;
        self.note_use(&inode);
        let is_broken = inode.known().standing == Standing::BrokenLink;
        if is_broken { Errno::err(libc::ENOLINK) } else { Ok(inode) }
    }

    /// Notes that a directory is read or changed. If that is on a second route, what the kernel has cached on the first one expires.
    fn note_use(&self, directory: &Inode) {
        let (volume, caching) = (&directory.volume, directory.volume.caching());
        if !directory.is_directory() || !volume.is_live() || !volume.routes.note_use(directory.route()) {
            return;
        }
        let (all, is_in_it) = (self.inodes.all(), |inode: &Inode| Arc::ptr_eq(&inode.volume, volume));
        all.iter().filter(|it| is_in_it(it) && it.is_directory()).for_each(|it| self.kernel.drop_attributes(it));
        if !caching.missing_names.is_zero() {
            self.kernel.drop_all_names();
        }
        let mut names: Vec<_> = all.iter().map(|inode| self.name_of(inode)).collect();
        names.retain(|(parent, name)| !name.is_empty() && self.inodes.get(*parent).is_some_and(|it| is_in_it(&it)));
        let (kernel, (done, wait)) = (self.kernel.clone(), mpsc::channel());
        in_thread(move || {
            names.iter().for_each(|(parent, name)| kernel.expire_name(*parent, name));
            let _ = done.send(());
        });
        let _ = wait.recv_timeout(EXPIRY_TIMEOUT);
    }

    /// Has the kernel look a file's name up again, if it relies on that for a time.
    pub fn expire_name(&self, inode: &Inode) {
        if Instant::now() >= inode.known().name_until {
            return;
        }
        let kernel = self.kernel.clone();
        let (parent, name) = self.name_of(inode);
        let (done, wait) = mpsc::channel::<()>();
        in_thread(move || {
            kernel.expire_name(parent, &name);
            drop(done);
        });
        let _ = wait.recv_timeout(EXPIRY_TIMEOUT);
    }

    /// The directory that holds the link by which the kernel has a container's root.
    pub fn link_parent(&self, root: &Inode) -> Option<Arc<Inode>> {
        let parent = root.known().entered_at.as_ref()?.0;
        self.inodes.get(parent)
    }

    /// As [`Inode::name_timeout`]; the name of a link belongs to the container above it, too.
    pub fn name_timeout(&self, inode: &Inode) -> Duration {
        let is_uncached = self.link_parent(inode).is_some_and(|parent| parent.volume.routes.are_several_used());
        if is_uncached { Duration::ZERO } else { inode.name_timeout() }
    }

    /// The number of the directory in which the kernel has an inode, and its name there.
    pub fn name_of(&self, inode: &Inode) -> (u64, Vec<u8>) {
        if inode.is_container_root() {
            return inode.known().entered_at.clone().unwrap_or((inode.number, Vec::new()));
        }
        let Location { parent, name } = inode.known().told.0.clone();
        (self.inodes.number(&inode.volume, inode.route(), parent), name)
    }

    /// Does `work` in a directory, and meanwhile reads its entry: a thread that may have come by a stale name is sent back.
    ///
    /// # Errors
    /// ESTALE; what `work` says.
    pub fn checking_directory<T>(&self, thread: u32, directory: &Inode, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let (done, is_stale) = beside_directory_check(directory, work)?;
        if is_stale {
            self.retries.send_back(thread, directory)?;
        }
        done
    }

    /// The inode of a directory in which a name is to be made. The lookup before has found out whether it has moved.
    ///
    /// # Errors
    /// ESTALE: the thread is sent back; ENOENT: another client has removed it; EROFS; as [`Tree::directory`].
    pub fn directory_to_fill(&self, thread: u32, number: u64) -> Result<Arc<Inode>> {
        let directory = self.directory(number)?;
        directory.volume.check_changeable()?;
        if !directory.is_container_root() && has_moved(&directory) {
            self.retries.send_back(thread, &directory)?;
        }
        self.retries.finished(thread);
        if directory.stat().links == 0 { Errno::err(libc::ENOENT) } else { Ok(directory) }
    }

    /// Looks up a name. The kernel gets one more reference to what it finds.
    ///
    /// # Errors
    /// ENOENT, ENAMETOOLONG; ESTALE: the directory has moved.
    pub fn lookup(&self, thread: u32, parent: &Inode, name: &[u8]) -> Result<Arc<Inode>> {
        const ATTEMPTS: usize = 8;
        let mut left = ATTEMPTS;
        loop {
            let inode = self.lookup_once(thread, parent, name)?;
            left -= 1;
            self.retries.note_appearance(thread, parent.node.oid, name);
            // It may have been removed just before the hold. An orphan's last holder may be destroying it.
            let is_gone = || {
                inode.commit_entry();
                match attr::inode_of(&inode.volume.dfs, &inode.node) {
                    Ok(stored) => stored.links() == 0,
                    Err(error) => error == Errno(libc::ENOENT),
                }
            };
            if !self.retries.found(thread, &inode) || left == 0 || !is_gone() {
                return Ok(inode);
            }
            self.inodes.forget(inode.number, 1);
        }
    }

    fn lookup_once(&self, thread: u32, parent: &Inode, name: &[u8]) -> Result<Arc<Inode>> {
        check_length(name)?;
        let volume = &parent.volume;
        volume.deferred.commit_name(&volume.dfs, parent.node.oid, name);
        let look =
            || lookup::lookup_in_with_stat(&volume.dfs, &parent.node, name, volume.open_flags() | libc::O_NOFOLLOW);
        let (found, is_stale) = beside_directory_check(parent, look)?;
        let (location, known) = (
            Location::new(parent.node.oid, name),
            found.as_ref().ok().and_then(|(found, _)| self.inodes.find(parent, found.node.oid)),
        );
        // The kernel swallows ESTALE when it only checks a name that it has, and then looks that up anew.
        let may_be_check = || self.inodes.lose_name(volume, &location);
        // Without knowing the call, an error is risked only where nothing could be made anyway.
        let may_send_back = || retries_lookups(thread).unwrap_or_else(|| parent.stat().links == 0);
        // Of a name that is good, the call's next request sends the thread back.
        if is_stale && known.is_none() && self.retries.is_due(thread, parent) && may_send_back() && !may_be_check() {
            self.retries.send_back(thread, parent)?;
        }
        // The kernel takes a rename between two names of one file for done, so it must not believe in a stale one.
        let twice = known.filter(|known| {
            known.has_other_name(&location)
                && !self.retries.is_retrying(thread)
                && retries_lookups(thread) != Some(false)
        });
        if let Some(known) = &twice {
            if known.is_told_as(&location) && may_be_check() {
                return Errno::err(libc::ESTALE);
            } else if !may_be_check() {
                self.retries.begin(thread, known.number)?;
            }
        }
        let inode = found.and_then(|(found, stat)| self.remember(parent, found, stat))?;
        inode.known().is_name_lost = twice.is_some();
        Ok(inode)
    }

    /// Gives the kernel a reference to a node that was found, or to the root of the container that it is a link to.
    ///
    /// # Errors
    /// What reading a link gives.
    pub fn remember(&self, parent: &Inode, found: lookup::Found, stat: Stat) -> Result<Arc<Inode>> {
        let (volume, node) = (&parent.volume, found.node);
        let location = node.location();
        if let Some(moved) = self.inodes.find(parent, node.oid).filter(|known| known.has_other_name(&location))
            && moved.known().told.0 != location
        {
            let (kernel, (old_parent, old_name)) = (self.kernel.clone(), self.name_of(&moved));
            in_thread(move || kernel.drop_name(old_parent, &old_name));
        }
        // A snapshot has a link's own empty directory, and nothing of the other container.
        let target =
            if links::may_be_link(&found.inode) && !volume.is_view() { links::target_of(volume, &node)? } else { None };
        let Some(target) = target else { return Ok(self.inodes.remember(volume, parent.route(), node, stat)) };
        let name = location.name;
        self.enter((parent.number, &name), (volume.salt, node.oid), (&target.pool, &target.cont)).or_else(
            |Errno(errno)| {
                let error = std::io::Error::from_raw_os_error(errno);
                log!("container {} of the link \"{}\" can't be opened: {error}", target.cont, name.escape_ascii());
                let inode = self.inodes.remember(volume, parent.route(), node, stat);
                inode.known().standing = Standing::BrokenLink;
                Ok(inode)
            },
        )
    }

    /// Gives the kernel a reference to the root of a container, under a name in a directory.
    ///
    /// # Errors
    /// What opening it gives.
    pub fn enter(&self, at: (u64, &[u8]), way: Way, (pool, container): (&str, &str)) -> Result<Arc<Inode>> {
        let (volume, above) = (self.links.open(way, pool, container)?, self.inodes.get(at.0).map(|it| it.route()));
        self.enter_volume(at, &volume, volume.routes.at((above, way)))
    }

    /// Gives the kernel a reference to the root of an open volume, under a name in a directory.
    ///
    /// # Errors
    /// What looking at the root gives.
    pub fn enter_volume(&self, at: (u64, &[u8]), volume: &Arc<Volume>, route: Route) -> Result<Arc<Inode>> {
        // It may have been destroyed, or its handle evicted: then the next try connects anew.
        let (root, stat) = root_of(volume).inspect_err(|_| self.inodes.drop_volume(volume))?;
        let inode = self.inodes.remember(volume, route, root, stat);
        inode.known().entered_at = Some((at.0, at.1.to_vec()));
        Ok(inode)
    }

    /// Makes a file, directory, symlink, FIFO, socket or device; `mode` says which. The kernel gets a reference to it.
    ///
    /// # Errors
    /// EEXIST, ENOSPC, ENAMETOOLONG.
    pub fn make(&self, parent: &Inode, name: &[u8], mode: u32, owner: Ids, content: Content<'_>) -> Result<Arc<Inode>> {
        check_length(name)?;
        let (volume, (mode, owner)) = (&parent.volume, inherited(parent, mode, owner));
        volume.commit_deferred();
        let (node, inode) = match content {
            Content::Device(number) if ![libc::S_IFREG, libc::S_IFDIR].contains(&(mode & libc::S_IFMT)) => {
                open::make_special(&volume.dfs, &parent.node, name, mode, number.into(), owner)?
            }
            _ => {
                let target = if let Content::Target(target) = content { Some(target) } else { None };
                let flags = volume.open_flags() | libc::O_CREAT | libc::O_EXCL;
                let request = OpenRequest { mode, flags, class: 0, chunk_bytes: 0, target, owner };
                open::open(&volume.dfs, &parent.node, name, request)?
            }
        };
        Ok(self.inodes.remember(volume, parent.route(), node, attr::of_new(&volume.dfs, &inode)))
    }

    /// Makes a file without a name. The kernel gets a reference to it.
    ///
    /// # Errors
    /// ENOSPC, EROFS.
    pub fn make_unnamed(&self, parent: &Inode, mode: u32, owner: Ids) -> Result<Arc<Inode>> {
        parent.volume.check_changeable()?;
        let (volume, (mode, owner)) = (&parent.volume, inherited(parent, mode, owner));
        volume.commit_deferred();
        let (node, inode) = open::make_unnamed(&volume.dfs, &parent.node, mode, owner)?;
        Ok(self.inodes.remember(volume, parent.route(), node, attr::of_new(&volume.dfs, &inode)))
    }

    /// Removes a name: of a directory, or of anything else.
    ///
    /// # Errors
    /// ENOENT, ENOTEMPTY, EROFS; ENOTDIR, EISDIR: it is of the other kind.
    pub fn remove(&self, parent: &Inode, name: &[u8], directory: bool) -> Result<()> {
        check_changeable(parent, name)?;
        let volume = &parent.volume;
        let oid =
            names::remove_if(&volume.dfs, &parent.node, name, false, |inode| match inode.kind() == libc::S_IFDIR {
                is_directory if is_directory == directory => {
                    self.may_lose_name(parent, inode.oid);
                    Ok(())
                }
                true => Errno::err(libc::EISDIR),
                false => Errno::err(libc::ENOTDIR),
            })?;
        self.note_removed(parent, oid);
        Ok(())
    }

    /// Notes that this mount has removed a name of an object.
    pub fn note_removed(&self, parent: &Inode, oid: ObjectId) {
        self.lost_name(parent, oid);
        // A container whose link is removed is about to be destroyed, which an open handle would prevent.
        let linked = self.links.reached_by((parent.volume.salt, oid));
        linked.iter().filter(|it| self.inodes.count_routes(it) <= 1).for_each(|it| self.inodes.drop_volume(it));
    }

    /// Notes that this mount is about to remove or replace a name of an object.
    pub fn may_lose_name(&self, parent: &Inode, oid: ObjectId) {
        if let Some(inode) = self.inodes.find(parent, oid) {
            let mut known = inode.known();
            (known.standing, known.has_had_removal) = (Standing::MaybeRemoved, true);
            drop(known);
            if inode.node.shared().is_some() {
                self.link_counts.note_removal(inode.number, Wait::current().thread());
            }
        }
    }

    fn lost_name(&self, parent: &Inode, oid: ObjectId) {
        parent.volume.claims.settle(oid);
        self.inodes.find(parent, oid).inspect(|inode| inode.note_removal());
    }

    /// Renames, as renameat2(2).
    ///
    /// # Errors
    /// EEXIST, ENOENT, ENOTEMPTY, EISDIR, EROFS; EXDEV: to another container, or a directory to another route;
    /// EINVAL: flags that DAOS can't do.
    pub fn rename(&self, thread: u32, from: (&Inode, &[u8]), to: (&Inode, &[u8]), flags: RenameFlags) -> Result<()> {
        check_changeable(from.0, from.1)?;
        check_changeable(to.0, to.1)?;
        let volume = same_volume(from.0, to.0)?;
        let _renaming = volume.renames.read();
        volume.commit_deferred();
        let (old, new) = ((&from.0.node, from.1), (&to.0.node, to.1));
        if from.0.route() != to.0.route() && (is_directory(from.0, from.1)? || is_directory(to.0, to.1)?) {
            return Errno::err(libc::EXDEV);
        }
        if flags == RenameFlags::RENAME_EXCHANGE {
            names::exchange(&volume.dfs, old.0, old.1, new.0, new.1)?;
            for (parent, name) in [from, to] {
                if let Some(inode) = entry::fetch(&parent.node.directory()?.object, NO_TX, name)? {
                    self.moved(inode.oid, parent, name);
                }
            }
            return Ok(());
        }
        if !flags.is_empty() && flags != RenameFlags::RENAME_NOREPLACE {
            return Errno::err(libc::EINVAL);
        }
        let may_send_back = !self.retries.is_retrying(thread);
        let is_known_there = |oid| {
            let there = Location::new(old.0.oid, old.1);
            self.inodes
                .find(from.0, oid)
                .is_some_and(|inode| inode.node.shared().is_some() || inode.known().told.0 == there)
        };
        let is_link = |oid| !self.links.reached_by((volume.salt, oid)).is_empty();
        let renamed = names::rename_if(&volume.dfs, old, new, |_, moved, replaced| match replaced {
            // The kernel would give the new name to what it believes to have the old one.
            _ if may_send_back && !is_known_there(moved.oid) && !is_link(moved.oid) => {
                self.retries.begin_rename(thread, Location::new(old.0.oid, old.1))
            }
            Some(_) if !flags.is_empty() => Errno::err(libc::EEXIST),
            Some(there) if there.kind() == libc::S_IFDIR && moved.kind() != libc::S_IFDIR => Errno::err(libc::EISDIR),
            // The link's directory is empty, whatever its container holds.
            Some(there) if is_link(there.oid) => Errno::err(libc::EBUSY),
            _ => {
                replaced.into_iter().for_each(|there| self.may_lose_name(to.0, there.oid));
                Ok(())
            }
        })?;
        renamed.replaced.into_iter().for_each(|oid| self.lost_name(to.0, oid));
        if !is_known_there(renamed.moved) {
            // The call can't be sent back again, so the kernel gives the new name to the wrong file.
            let (kernel, parent, name) = (self.kernel.clone(), to.0.number, to.1.to_vec());
            in_thread(move || kernel.expire_name(parent, &name));
        }
        self.moved(renamed.moved, to.0, to.1);
        Ok(())
    }

    fn moved(&self, oid: ObjectId, parent: &Inode, name: &[u8]) {
        if let Some(inode) = self.inodes.find(parent, oid) {
            inode.moved_to(Location::new(parent.node.oid, name));
        }
    }

    /// Gives a file one more name; the kernel has checked that it may get one. It gets a reference.
    ///
    /// # Errors
    /// EEXIST; EPERM: a directory; EXDEV: in another container; ENOENT.
    pub fn link(&self, inode: &Inode, parent: &Inode, name: &[u8]) -> Result<Arc<Inode>> {
        check_length(name)?;
        let (volume, node) = (same_volume(inode, parent)?, &inode.node);
        volume.commit_deferred();
        let shared = daos_dfs::inode::links::link_unnamed(&volume.dfs, node, &parent.node, name)?;
        // To read the inode back would wait for another flush.
        let stat = match attr::of_inode(&volume.dfs, &shared, Some(node)) {
            Ok(stat) if !stat.may_be_of_removed_file() => stat,
            _ => attr::stat_node(&volume.dfs, node).map_err(stale)?,
        };
        let linked = node.duplicate(&volume.dfs, node.flags)?;
        linked.set_location(Location::new(parent.node.oid, name));
        Ok(self.inodes.remember(volume, parent.route(), linked, stat))
    }
}

/// Does `work`, and meanwhile finds out whether a directory has left the name under which the kernel may have cached it.
fn beside_directory_check<T>(directory: &Inode, work: impl FnOnce() -> T) -> Result<(T, bool)> {
    let (dfs, node) = (&directory.volume.dfs, &directory.node);
    if directory.is_container_root() || directory.volume.caching().directory_names.is_zero() {
        return Ok((work(), false));
    }
    let home = Home::known(dfs, node, daos_api::ObjectMode::ReadOnly)?;
    let (done, entry) = entry::fetch_beside(home.object(), dfs.tx, home.dkey(), work);
    let is_gone = entry?.is_none_or(|entry| entry.oid != node.oid);
    // Finds where it is now, for the next time.
    if is_gone && Home::find(dfs, dfs.tx, node, daos_api::ObjectMode::ReadOnly).err() == Some(Errno(libc::ENOENT)) {
        directory.known().stat.links = 0;
    }
    Ok((done, is_gone || has_moved(directory)))
}

fn is_directory(parent: &Inode, name: &[u8]) -> Result<bool> {
    Ok(entry::fetch(&parent.node.directory()?.object, NO_TX, name)?.is_some_and(|entry| entry.kind() == libc::S_IFDIR))
}

fn root_of(volume: &Volume) -> Result<(Node, Stat)> {
    let root = lookup::lookup(&volume.dfs, b"/", volume.open_flags())?;
    let stat = attr::of_inode(&volume.dfs, &root.inode, Some(&root.node))?;
    Ok((root.node, stat))
}

fn same_volume<'a>(one: &'a Inode, other: &Inode) -> Result<&'a Arc<Volume>> {
    if Arc::ptr_eq(&one.volume, &other.volume) { Ok(&one.volume) } else { Errno::err(libc::EXDEV) }
}

/// Mode and owner of a new entry: a set-group-id directory hands down its group, and to directories that bit.
pub fn inherited(parent: &Inode, mode: u32, owner: Ids) -> (u32, Ids) {
    let above = parent.stat();
    if above.mode & libc::S_ISGID == 0 {
        return (mode, owner);
    }
    (if mode & libc::S_IFMT == libc::S_IFDIR { mode | libc::S_ISGID } else { mode }, Ids { gid: above.gid, ..owner })
}

/// Checks a name that is to be removed, moved or replaced.
pub fn check_changeable(parent: &Inode, name: &[u8]) -> Result<()> {
    check_length(name)?;
    parent.volume.check_changeable()?;
    views::check_not_directory(parent, name)
}

fn check_length(name: &[u8]) -> Result<()> {
    if name.len() > NAME_MAX { Errno::err(libc::ENAMETOOLONG) } else { Ok(()) }
}
