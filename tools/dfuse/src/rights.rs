//! Who may make and destroy snapshots through a mount: whoever could do so with `daos container`.
//!
//! The engines see only the mount's own user. For the others of a multi-user mount, the ACLs of pool and container are evaluated here,
//! as they are now, with the names that `daos_agent` would take from this machine's user database.

use crate::volume::Volume;
use daos_api::PropList;
use daos_common::acl::{self, Ownership, User, perm};
use daos_common::props::po;
use daos_common::{Der, Result, flags};
use daos_dfs::mount::dfs::Ids;
use daos_os::users;

/// Checks that a user may write to a container.
///
/// # Errors
/// `NO_PERM`: an ACL forbids it, the mount may not read one, or the user has no name; what the pool service gives.
pub fn check_write(volume: &Volume, caller: Ids) -> Result<()> {
    if !volume.dfs.writable {
        return Err(Der::NO_PERM.err("the mount has the container open for reading only"));
    } else if caller.uid == Ids::of_process().uid {
        return Ok(());
    }
    let (user, mut props) = (principals(caller)?, PropList::query(&[po::ACL, po::OWNER, po::OWNER_GROUP]));
    volume.dfs.pool.query_props(&mut props)?;
    let list = props.acl(po::ACL)?.ok_or_else(|| Der::NO_PERM.err("the mount may not read the pool's ACL"))?;
    let text = |number| props.text(number).unwrap_or_default();
    acl::pool_access(&list, &Ownership { user: text(po::OWNER), group: text(po::OWNER_GROUP) }, &user, flags::OPEN_RO)?;

    let access = volume.dfs.cont.access().map_err(|error| error.at("reading the container's ACL"))?;
    let owners = Ownership { user: access.owner, group: access.group };
    match acl::cont_access(&access.acl, &owners, &user, flags::OPEN_RW)?.permissions & perm::WRITE {
        0 => Err(Der::NO_PERM.err(format!("the container's ACL does not let {} write", user.name))),
        _ => Ok(()),
    }
}

fn principals(Ids { uid, gid }: Ids) -> Result<User> {
    let unknown = || Der::NO_PERM.err(format!("user id {uid} has no name on this machine"));
    let name = users::user_name(uid)?.ok_or_else(unknown)?;
    Ok(daos_os::principals::user(&name, &users::group_ids(&name, gid)?)?)
}
