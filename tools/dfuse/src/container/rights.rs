//! Who may follow container links, and make and destroy snapshots through a mount: whoever could do so without it.
//!
//! The engines see only the mount's own user. For the others of a multi-user mount, the ACLs of pool and container are evaluated here,
//! as they are now, with the names that `daos_agent` would take from this machine's user database.

use crate::base::log::log;
use crate::base::sync::locked;
use crate::container::volume::Volume;
use daos_api::PropList;
use daos_common::acl::{self, Ownership, User, perm};
use daos_common::props::{co, po};
use daos_common::{Der, Result, flags};
use daos_dfs::errno::{self, Errno};
use daos_dfs::mount::dfs::Ids;
use daos_os::users;
use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// How long a decision about a linked container counts.
const ADMISSION_TIME: Duration = Duration::from_secs(1);

/// What a user wants of a container.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Use {
    Read,
    Write,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Applicant {
    volume: u64,
    uid: u32,
    gid: u32,
    wanted: Use,
}

#[derive(Clone, Copy)]
struct Decision {
    outcome: errno::Result<()>,
    asked: Instant,
}

/// Recent decisions about linked containers.
#[derive(Default)]
pub struct Admissions(Mutex<HashMap<Applicant, Decision>>);

impl Admissions {
    /// Checks that the ACLs of a linked container and its pool admit a user.
    ///
    /// # Errors
    /// EACCES; what the pool service gives.
    pub fn check(&self, volume: &Volume, caller: Ids, wanted: Use) -> errno::Result<()> {
        if caller.uid == Ids::of_process().uid {
            return Ok(());
        }
        let applicant = Applicant { volume: volume.id, uid: caller.uid, gid: caller.gid, wanted };
        let is_recent = |decision: &Decision| decision.asked.elapsed() < ADMISSION_TIME;
        if let Some(decision) = locked(&self.0).get(&applicant).copied().filter(is_recent) {
            return decision.outcome;
        }
        let asked = Instant::now();
        let outcome = check_linked(volume, caller, wanted).map_err(|error| {
            log!("user {} can't use the linked container {}: {error}", caller.uid, volume.dfs.cont_uuid);
            if error.code() == Der::NO_PERM { Errno(libc::EACCES) } else { error.into() }
        });
        let mut decisions = locked(&self.0);
        decisions.retain(|_, decision| is_recent(decision));
        decisions.insert(applicant, Decision { outcome, asked });
        outcome
    }
}

fn check_linked(volume: &Volume, caller: Ids, wanted: Use) -> Result<()> {
    let user = principals(caller)?;
    check_pool(volume, &user)?;
    let refusal = match volume.dfs.cont.access() {
        Err(error) if error.code() == Der::NO_PERM => error,
        access => return check_container(access?, &user, wanted),
    };
    // Links of release 0.3 don't let the mount read the ACL. The owner can put anything into that.
    let mut owner = PropList::query(&[co::OWNER]);
    volume.dfs.cont.query(&mut owner)?;
    if owner.text(co::OWNER).is_some_and(|owner| owner == user.name) {
        return Ok(());
    }
    Err(refusal.with_message("the mount may not read its ACL; give the user of dfuse the permission `a` in it"))
}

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
    let user = principals(caller)?;
    check_pool(volume, &user)?;
    let access = volume.dfs.cont.access().map_err(|error| error.at("reading the container's ACL"))?;
    check_container(access, &user, Use::Write)
}

fn check_pool(volume: &Volume, user: &User) -> Result<()> {
    let mut props = PropList::query(&[po::ACL, po::OWNER, po::OWNER_GROUP]);
    volume.dfs.pool.query_props(&mut props)?;
    let list = props.acl(po::ACL)?.ok_or_else(|| Der::NO_PERM.err("the mount may not read the pool's ACL"))?;
    let text = |number| props.text(number).unwrap_or_default();
    acl::pool_access(&list, &Ownership { user: text(po::OWNER), group: text(po::OWNER_GROUP) }, user, flags::OPEN_RO)
        .map(drop)
}

fn check_container(access: daos_api::ContAccess, user: &User, wanted: Use) -> Result<()> {
    let owners = Ownership { user: access.owner, group: access.group };
    let (mode, permission, verb) = match wanted {
        Use::Read => (flags::OPEN_RO, perm::READ, "read"),
        Use::Write => (flags::OPEN_RW, perm::WRITE, "write"),
    };
    match acl::cont_access(&access.acl, &owners, user, mode)?.permissions & permission {
        0 => Err(Der::NO_PERM.err(format!("the container's ACL does not let {} {verb}", user.name))),
        _ => Ok(()),
    }
}

fn principals(Ids { uid, gid }: Ids) -> Result<User> {
    let unknown = || Der::NO_PERM.err(format!("user id {uid} has no name on this machine"));
    let name = users::user_name(uid)?.ok_or_else(unknown)?;
    Ok(daos_os::principals::user(&name, &users::group_ids(&name, gid)?)?)
}
