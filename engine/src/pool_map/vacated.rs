//! Finds out whether retired ranks are vacated.
//!
//! The pool map doesn't know the classes in use. So in a small pool a rank that was given up counts as a failure for ever: some group
//! may have been too wide to be rebuilt. The targets know, and are asked as long as ranks are retired.

use crate::membership::cluster::Cluster;
use crate::pool_db::extras::{Extra, Vacated};
use crate::pool_map::state::MapService;
use daos_common::Result;
use daos_common::pool_map::{DomainKind, Spared, Target};
use daos_wire::Opcode;
use daos_wire::rebuild::TooWideRequest;
use std::rc::Rc;
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(2);

impl MapService {
    /// Runs as long as this replica leads in this tenure.
    pub(super) async fn watch_retired(self: Rc<Self>, cluster: Rc<Cluster>) {
        let tenure = self.db.replica.tenure();
        while self.db.leads() && self.db.replica.tenure() == tenure {
            if self.has_retired()
                && let Err(error) = self.look_at_retired(&cluster).await
            {
                tracing::debug!("pool {}: {error}", self.db.pool);
            }
            cluster.node.runtime.sleep(PERIOD).await;
        }
    }

    fn has_retired(&self) -> bool {
        !self.db.retired().0.is_empty()
            || self.db.extra::<Vacated>().is_ok_and(|it| it.is_some_and(|it| !it.0.is_empty()))
    }

    async fn look_at_retired(&self, cluster: &Rc<Cluster>) -> Result<()> {
        let (map, retired) = (self.db.map(), self.db.retired());
        if !map.may_lack_spares(DomainKind::Node) {
            return Ok(());
        }
        let request = TooWideRequest { pool: self.db.pool };
        let answers = cluster.broadcast::<_, Option<bool>>(&self.db.ranks(), Opcode::TargetTooWide, &request).await;
        let answers = Vec::from_iter(answers.into_iter().map(|(_, answer)| answer.ok().flatten()));
        // Nobody may have seen a group whose other shards are away too.
        let is_seen = |it: &Target| it.is_read() || it.spared != Spared::None;
        let is_complete = !answers.contains(&None) && !map.is_moving() && map.targets.iter().all(is_seen);
        let vacated = match answers.contains(&Some(true)) {
            true => Vacated::default(),
            false if is_complete && self.db.map_version() == map.version => {
                Vacated(map.targets.iter().filter(|it| retired.has(it)).map(|it| (it.id, it.out_version)).collect())
            }
            false => return Ok(()),
        };
        if vacated == self.db.extra()?.unwrap_or_default() { Ok(()) } else { self.db.change(vec![vacated.change()?]) }
    }
}
