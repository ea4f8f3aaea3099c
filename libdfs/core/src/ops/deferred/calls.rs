//! The calls that can be deferred. Where one gives `None`, the caller commits the queue and makes the ordinary call, which also finds
//! the errors. The caller keeps its other changes of the same entry out meanwhile, as the kernel's inode locks do.

use super::change::{Action, Deferred, Fields, Guard, Report};
use super::queue::{BATCH_MAX, Queue};
use crate::errno::{Errno, Result};
use crate::layout::entry::{self, Inode, Time, check_name};
use crate::layout::location::Location;
use crate::mount::dfs::{Dfs, Ids};
use crate::mount::node::{Node, NodeKind};
use crate::ops::attr::{self, Stat};
use crate::ops::setattr::Change;
use crate::ops::{acl, open, promise};
use daos_api::{Anchor, ArrayStat, NO_TX, Object, ObjectMode, TxRef};
use daos_common::ObjectId;
use std::time::Instant;

/// Defers the creation of a regular file, and opens it. It has no extended attributes.
pub fn create(
    dfs: &Dfs,
    queue: &Queue,
    parent: &Node,
    name: &[u8],
    mode: u32,
    owner: Ids,
    report: Report,
) -> Option<(Node, Inode)> {
    check_name(name).ok()?;
    let location = Location::new(parent.oid, name);
    let permit = queue.permit(dfs, &location).ok()??;
    // Under the lease, nobody else takes the name or removes the directory.
    attr::inode_of(dfs, parent).ok()?;
    if stored(dfs, &location).ok()?.is_some() || acl::default_of(dfs, parent).ok()?.is_some() {
        return None;
    }
    let inode = new_file_inode(dfs, parent, mode, owner).ok()?;
    let node = Node::from_inode(dfs, parent.oid, name, &inode, Vec::new(), libc::O_RDWR).ok()?;
    let action = Action::Create { data: Vec::new(), parent: parent.tracked.clone() };
    queue
        .add(&permit, Deferred { location, inode: inode.clone(), action, report, since: permit.since })
        .then_some((node, inode))
}

/// The inode of a new file, whose head is beside its entry unless the directory is crowded.
pub(super) fn new_file_inode(dfs: &Dfs, parent: &Node, mode: u32, owner: Ids) -> Result<Inode> {
    let mut inode = open::new_file_inode(dfs, parent.directory()?, mode, (0, 0), owner)?;
    if let Some(oid) = open::id_beside(dfs, parent, &inode).filter(|_| !dfs.crowded.spreads_next(parent.oid)) {
        dfs.cont.note_new_file(oid)?;
        inode.oid = oid;
    }
    Ok(inode)
}

/// Defers a change of mode, owner or mtime; the attributes afterwards.
pub fn change_attributes(dfs: &Dfs, queue: &Queue, node: &Node, change: Change, report: Report) -> Option<Stat> {
    let Change { mode, mtime, uid, gid, size: None, touch: true } = change else { return None };
    if node.oid == dfs.root.oid || node.shared().is_some() {
        return None;
    }
    if !queue.has_entry_of(node.oid) {
        // Without a lease, the requests below would be in vain.
        queue.permit(dfs, &node.location()).ok()??;
    }
    // The object's last change needs its epoch.
    queue.commit_if(dfs, |it| match &it.action {
        Action::Create { data, .. } if it.inode.oid == node.oid => !data.is_empty(),
        Action::Create { .. } | Action::Remove(_) => it.location.parent == node.oid,
        Action::Set(_) => false,
    });
    let told = match &node.kind {
        NodeKind::File(_) if queue.size_if_new(node.oid).is_none() => node.file().ok()?.stat(NO_TX).ok()?,
        NodeKind::Directory(directory) => attr::of_directory(directory.object.max_epoch(NO_TX).ok()?),
        _ => ArrayStat::default(),
    };
    let fields = Fields { mode, uid, gid, mtime: mtime.map(|mtime| (mtime, told.max_epoch)), ctime: Time::now() };
    let add = || {
        let location = node.location();
        let permit = queue.permit(dfs, &location).ok()??;
        let inode = stored(dfs, &location).ok()?.filter(|inode| inode.oid == node.oid && inode.shared().is_none())?;
        let changed = fields.applied_to(&inode);
        queue
            .add(&permit, Deferred { location, inode, action: Action::Set(fields), report, since: permit.since })
            .then_some(changed)
    };
    attr::complete(dfs, &queue.merge(node.oid, fields).or_else(add)?, told).ok()
}

/// Defers the removal of the only name of anything but a directory, if `agrees` says so; its object.
pub fn unlink(
    dfs: &Dfs,
    queue: &Queue,
    location: Location,
    agrees: impl FnOnce(ObjectId) -> bool,
    report: Report,
) -> Option<ObjectId> {
    // Other clients read a shared inode without the directory, so its lease wouldn't make them wait.
    let is_deferrable = |inode: &Inode| inode.kind() != libc::S_IFDIR && inode.shared().is_none();
    if promise::inode(dfs, location.parent, &location.name).flatten().is_some_and(|cached| !is_deferrable(&cached)) {
        return None;
    }
    let permit = queue.permit(dfs, &location).ok()??;
    let inode = stored(dfs, &location).ok()?.filter(is_deferrable)?;
    let oid = inode.oid;
    // First: a writer that closes the file meanwhile changes its epoch.
    agrees(oid).then_some(())?;
    let mut guard = Guard::default();
    if inode.kind() == libc::S_IFREG {
        // A promise also shows that the file's targets answer, and that no other client is writing it.
        let node = Node::from_inode(dfs, location.parent, &location.name, &inode, Vec::new(), libc::O_RDONLY).ok()?;
        let (stat, _) = promise::stat(dfs, &node)
            .or_else(|| attr::stat_node(dfs, &node).ok().and_then(|_| promise::stat(dfs, &node)))?;
        guard = Guard::new(stat.object_epoch);
    }
    queue
        .add(&permit, Deferred { location, inode, action: Action::Remove(guard), report, since: permit.since })
        .then_some(oid)
}

/// Commits the queue, and in the same transaction removes a directory that is empty afterwards; its object. `announce` hears of that first.
///
/// # Errors
/// Those after which it may have been removed.
pub fn remove_directory(
    dfs: &Dfs,
    queue: &Queue,
    location: Location,
    announce: impl FnOnce(ObjectId),
) -> Result<Option<ObjectId>> {
    queue.commit_name(dfs, location.parent, &location.name);
    let Ok(Some(inode)) = stored(dfs, &location).map(|found| found.filter(|inode| inode.kind() == libc::S_IFDIR))
    else {
        return Ok(None);
    };
    let oid = inode.oid;
    announce(oid);
    let removal = Deferred {
        location,
        inode,
        action: Action::Remove(Guard::default()),
        report: Box::new(|_, _| ()),
        since: Instant::now(),
    };
    let is_removed = queue.commit_with(dfs, |tx, batch| {
        check_emptied(dfs, tx, oid, batch)?;
        // Only a file can outlive its name, so nothing is left to settle.
        removal.write_unread(dfs, tx).map(drop)
    })?;
    dfs.dentries.forget(removal.location.parent, &removal.location.name);
    Ok(is_removed.then_some(oid))
}

/// Checks that a batch leaves a directory empty.
fn check_emptied(dfs: &Dfs, tx: TxRef, oid: ObjectId, batch: &[Deferred]) -> Result<()> {
    let inside = || batch.iter().filter(|change| change.location.parent == oid);
    let directory = Object::open(dfs.cont, oid, ObjectMode::ReadOnly)?;
    let mut is_emptied = inside().all(|change| matches!(change.action, Action::Remove(_)));
    let mut anchor = Anchor::default();
    while is_emptied && !anchor.is_eof() {
        let names = directory.list_dkeys(tx, &mut anchor, BATCH_MAX + 1, entry::NAME_MAX)?;
        is_emptied = names.iter().all(|name| inside().any(|change| change.location.name == name));
    }
    if is_emptied { Ok(()) } else { Errno::err(libc::ENOTEMPTY) }
}

fn stored(dfs: &Dfs, location: &Location) -> Result<Option<Inode>> {
    entry::fetch(&Object::open(dfs.cont, location.parent, ObjectMode::ReadOnly)?, NO_TX, &location.name)
}
