//! Users of this machine, with the names and groups that the agent would vouch for.

use super::locked;
use daos_common::{Der, Error, Result, acl};
use daos_dfs::mount::dfs::Ids;
use daos_dfs::ops::acl::permits;
use daos_dfs_objects::Entry;
use daos_os::{principals, users};
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// How long the user database is believed.
const CACHED_FOR: Duration = Duration::from_secs(10);

/// Who a request is from.
#[derive(Debug)]
pub struct User {
    /// Login name.
    pub name: String,
    /// Owner and group of new files.
    pub ids: Ids,
    /// As ACLs name it; the primary group is the first.
    pub principal: acl::User,
    gids: Vec<u32>,
}

impl User {
    /// Asks the user database, which may block.
    ///
    /// # Errors
    /// `NONEXIST`: there is no such user; `IO`: the database can't answer.
    pub fn find(name: &str) -> Result<User> {
        let failed = |error: std::io::Error| Error::from(error).at("user database");
        let found = nix::unistd::User::from_name(name).map_err(|errno| failed(errno.into()))?;
        let found = found.ok_or_else(|| Der::NONEXIST.err(format!("this machine has no user {name:?}")))?;
        let ids = Ids { uid: found.uid.as_raw(), gid: found.gid.as_raw() };
        let mut gids = users::group_ids(&found.name, ids.gid).map_err(failed)?;
        gids.sort_by_key(|gid| *gid != ids.gid);
        let principal = principals::user(&found.name, &gids).map_err(failed)?;
        Ok(User { principal, name: found.name, ids, gids })
    }

    /// Whether a mount would grant `R_OK` or `X_OK` on an entry.
    pub fn may(&self, access: i32, entry: &Entry) -> bool {
        let (uid, is_member) = (self.ids.uid, |gid| self.gids.contains(&gid));
        uid == 0 || permits(&entry.inode, access, uid, is_member, || Ok(entry.acl.clone())) == Ok(true)
    }
}

/// The users that were asked for lately: at most one for each access key.
#[derive(Default)]
pub struct Users(Mutex<HashMap<String, (Instant, Arc<User>)>>);

impl Users {
    /// As [`User::find`], with a cache.
    ///
    /// # Errors
    /// As [`User::find`].
    pub fn get(&self, name: &str) -> Result<Arc<User>> {
        if let Some((_, user)) = locked(&self.0).get(name).filter(|(asked, _)| asked.elapsed() < CACHED_FOR) {
            return Ok(user.clone());
        }
        let user = Arc::new(User::find(name)?);
        locked(&self.0).insert(name.to_owned(), (Instant::now(), user.clone()));
        Ok(user)
    }
}
