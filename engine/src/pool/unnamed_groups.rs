//! Admission of users in a group without a name.
//!
//! Containers are opened with the groups that a pool handle stores. An engine up to release 0.3 that took over the pool service would give
//! such a user all rights of `EVERYONE@`, even where an entry for the group gives less. So they can't connect beside such an engine.

use crate::membership::cluster::Cluster;
use crate::pool_db::db::PoolDb;
use daos_common::acl::{UNNAMED_GROUP, User};
use daos_common::{Der, Result};
use daos_wire::Opcode;
use daos_wire::mgmt::{RankInfoReply, RankInfoRequest};
use futures_util::lock::Mutex;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// Engines limit the rights of such users since this version of the protocol.
const LIMITED_SINCE: u16 = 26;
/// How long a check holds. A rank can return with an older release, without any change of the pool map.
const CHECK_TIME: Duration = Duration::from_secs(2);

/// Checks the engines of one pool. While such users connect, it costs one broadcast per [`CHECK_TIME`].
#[derive(Default)]
pub(super) struct UnnamedGroups {
    /// When it last found no older engine. Locked during a broadcast, so that a job's connections share one.
    checked_at: Mutex<Option<Instant>>,
}

impl UnnamedGroups {
    /// Checks that a user may connect to the pool. A rank that is down keeps nobody out.
    ///
    /// # Errors
    /// `NO_PERM`: the user is in a group without a name, and a rank is of an older release.
    pub(super) async fn admit(&self, cluster: &Rc<Cluster>, db: &PoolDb, user: &User) -> Result<()> {
        if !user.groups.iter().any(|group| group.strip_suffix('@') == Some(UNNAMED_GROUP)) {
            return Ok(());
        }
        let mut checked_at = self.checked_at.lock().await;
        if checked_at.is_none_or(|at| cluster.node.runtime.now() >= at + CHECK_TIME) {
            let answers = cluster.broadcast(&db.all_ranks(), Opcode::RankInfo, &RankInfoRequest::default()).await;
            check_versions(answers.into_iter().filter_map(|(_, answer)| answer.ok()))?;
            *checked_at = Some(cluster.node.runtime.now());
        }
        Ok(())
    }
}

fn check_versions(mut engines: impl Iterator<Item = RankInfoReply>) -> Result<()> {
    engines.find(|engine| engine.version < LIMITED_SINCE).map_or(Ok(()), |older| {
        Err(Der::NO_PERM.err(format!(
            "one of your groups has no name, which rank {} of an older release can't check; add the group, or finish the upgrade",
            older.rank
        )))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::Rank;

    /// Aim: an engine of release 0.3, or of one that tells no version, keeps such users out, and is named.
    #[test]
    fn older_engines_are_named() {
        let check = |versions: [u16; 2]| {
            let reply =
                |(rank, version)| RankInfoReply { rank: Rank(rank), incarnation: 1, context_uris: Vec::new(), version };
            check_versions((0..).zip(versions).map(reply))
        };
        assert_eq!(check([daos_wire::VERSION; 2]), Ok(()));
        for older in [0, 25] {
            assert!(check([daos_wire::VERSION, older]).unwrap_err().message().contains("rank 1"));
        }
    }
}
