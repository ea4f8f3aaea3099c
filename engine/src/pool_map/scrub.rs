//! Scrubbing policy of a pool, and the drain of a target that finds too much damage.

use crate::membership::cluster::Cluster;
use crate::pool_db::props::SCRUB_LAZY;
use crate::pool_map::state::MapService;
use daos_common::pool_map::Wanted;
use daos_common::props::{number, po};
use daos_common::{Der, Result, pool_map};
use daos_wire::pool::{ScrubMode, ScrubReply, TargetDamagedRequest};
use std::rc::Rc;

/// `scrub` = `timed` (`DAOS_SCRUB_MODE_TIMED`).
const TIMED: u64 = 2;

impl MapService {
    /// How the pool's data is to be scrubbed.
    pub(crate) fn scrub_settings(&self) -> ScrubReply {
        let state = self.db.state.borrow();
        let mode = match number(&state.props, po::SCRUB_MODE) {
            SCRUB_LAZY => ScrubMode::Lazy,
            TIMED => ScrubMode::Timed,
            _ => ScrubMode::Off,
        };
        ScrubReply {
            mode,
            frequency_s: number(&state.props, po::SCRUB_FREQ),
            threshold: number(&state.props, po::SCRUB_THRESH),
            skipped: state.index.unscrubbed.iter().copied().collect(),
        }
    }

    /// Has a target drained, unless it is wanted away already.
    ///
    /// # Errors
    /// `NONEXIST`: the pool has no such target; `BUSY`: targets are away or being rebuilt, and may have what it lacks; `NOSPACE`.
    pub(crate) async fn target_damaged(&self, cluster: &Rc<Cluster>, request: TargetDamagedRequest) -> Result<()> {
        let TargetDamagedRequest { pool, rank, target } = request;
        let mut map = self.db.map();
        let pool_map::Target { id, wanted, .. } = *map.find_target(rank, target)?;
        if map.is_filling() || map.targets.iter().any(pool_map::Target::awaits_rebuild) {
            return Err(Der::BUSY.err("other targets are away or being rebuilt; the next scrub decides"));
        }
        if wanted == Wanted::In && map.want(&[id], Wanted::Drained)? {
            tracing::error!("pool {pool}: target {target} of rank {rank} is to be drained: it damages data");
            self.change_map(cluster, map).await?;
        }
        Ok(())
    }
}
