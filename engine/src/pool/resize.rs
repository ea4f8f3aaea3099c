//! `dmg pool resize`: the new size of the targets is stored, and every leader has the ranks grow to it, also those that were away.

use super::service::PoolService;
use crate::membership::cluster::Cluster;
use crate::node::conditions::{Kind, Severity};
use crate::pool_db::extras::{Extra, TargetSize};
use crate::pool_db::records::FORMAT_VERSION;
use crate::pool_map::space::is_down;
use crate::rsvc::health::Alarm;
use daos_common::{Rank, Result};
use daos_wire::Opcode;
use daos_wire::mgmt::TargetGrowRequest;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

/// Engines can grow their stores since this version of the protocol.
const GROWS_SINCE: u16 = 26;
const LOOK: Duration = Duration::from_secs(1);
/// After a failure, which may have paused the targets.
const RETRY: Duration = Duration::from_secs(30);
/// Looks for which the command waits until the grown targets serve again.
const WAIT_LOOKS: u32 = 10;

impl PoolService {
    /// Has all targets grow; the ranks that can't do so yet.
    ///
    /// # Errors
    /// `NOSPACE`, `NOTSUPPORTED`, or a rank in service doesn't answer: nothing has changed. Others: the leader tries again.
    pub(crate) async fn resize(&self, cluster: &Rc<Cluster>, size: TargetSize) -> Result<Vec<Rank>> {
        let mut ranks = self.db.ranks();
        cluster.require_version(&ranks, GROWS_SINCE).await?;
        cluster.broadcast_all::<_, bool>(&ranks, Opcode::TargetGrow, &self.order(size, true)).await?;
        let mut changes = Vec::from_iter(self.db.state.borrow().raise_format(FORMAT_VERSION));
        changes.push(size.change()?);
        self.db.change(changes)?;
        let goes_on =
            |error: daos_common::Error| error.with_message(format!("{}; the pool keeps trying", error.message()));
        self.grow(cluster, &ranks, size).await.map_err(goes_on)?;

        // A rank that has grown says so again when its targets serve.
        for _ in 0..WAIT_LOOKS {
            let done = self.grow(cluster, &ranks, size).await.map_err(goes_on)?;
            ranks.retain(|rank| !done.contains(rank));
            if ranks.is_empty() {
                break;
            }
            cluster.node.runtime.sleep(LOOK).await;
        }
        let (map, retired) = (self.db.map(), self.db.retired());
        let away = map.targets.iter().filter(|it| it.state.failed() && !retired.has(it)).map(|it| it.rank);
        Ok(BTreeSet::from_iter(away.chain(ranks)).into_iter().collect())
    }

    fn order(&self, size: TargetSize, is_dry_run: bool) -> TargetGrowRequest {
        TargetGrowRequest { pool: self.db.pool, scm_bytes: size.scm_bytes, data_bytes: size.data_bytes, is_dry_run }
    }

    /// Those of some ranks whose stores all have the size afterwards.
    async fn grow(&self, cluster: &Rc<Cluster>, ranks: &[Rank], size: TargetSize) -> Result<Vec<Rank>> {
        self.db.settled().await?;
        let mut done = Vec::new();
        for (rank, answer) in cluster.broadcast::<_, bool>(ranks, Opcode::TargetGrow, &self.order(size, false)).await {
            match answer {
                Ok(is_done) => done.extend(is_done.then_some(rank)),
                Err(error) if is_down(&error) => {}
                Err(error) => return Err(error.at(format!("on rank {rank}"))),
            }
        }
        Ok(done)
    }

    /// Asks each rank once after a resize and after each of its returns, as long as this replica leads in this tenure.
    pub(super) async fn watch_size(self: Rc<Self>, cluster: Rc<Cluster>) {
        let (tenure, mut pause) = (self.db.replica.tenure(), LOOK);
        let alarm = Alarm::new(&cluster.node, Kind::Operation, format!("resize of pool {}", self.db.pool));
        // By rank: the size that it had, and the version of the map at which it had last gone out.
        let mut confirmed = BTreeMap::<Rank, (TargetSize, u32)>::new();
        loop {
            cluster.node.runtime.sleep(std::mem::replace(&mut pause, LOOK)).await;
            if !self.db.leads() || self.db.replica.tenure() != tenure {
                return;
            }
            let Some(size) = self.db.extra::<TargetSize>().ok().flatten().filter(|size| size.has_grown) else {
                continue;
            };
            let mut due = BTreeMap::<Rank, (TargetSize, u32)>::new();
            for target in self.db.map().targets.iter().filter(|it| it.state.takes_part()) {
                let (_, went_out) = due.entry(target.rank).or_insert((size, 0));
                *went_out = target.out_version.max(*went_out);
            }
            due.retain(|rank, state| confirmed.get(rank) != Some(state));
            let ranks = Vec::from_iter(due.keys().copied());
            match if ranks.is_empty() { Ok(ranks) } else { self.grow(&cluster, &ranks, size).await } {
                Ok(done) => {
                    confirmed.extend(done.into_iter().map(|rank| (rank, due[&rank])));
                    alarm.clear();
                }
                Err(error) => {
                    alarm.raise(
                        Severity::Warning,
                        format!("targets can't grow: {}", error.message()),
                        "mend that; the resize goes on by itself",
                    );
                    pause = RETRY;
                }
            }
        }
    }
}
