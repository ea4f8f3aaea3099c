//! The metrics `pool/<UUID>/svc/*`. As upstream, they are 0 on replicas that don't lead.

use crate::membership::cluster::Cluster;
use crate::pool_map::state::MapService;
use daos_common::pool_map::{ComponentState, PoolMap};
use daos_datapath::telemetry::{Gauge, Metrics};
use daos_wire::pool::{RebuildState, RebuildStatus};
use std::collections::BTreeSet;
use std::rc::{Rc, Weak};
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(2);

struct Sample {
    leader: u32,
    map: PoolMap,
    handles: usize,
    rebuild: RebuildStatus,
}

type Reading = fn(&Sample) -> usize;

/// All but the last two are upstream's.
const GAUGES: [(&str, &str, Reading); 10] = [
    ("leader", "rank that leads the service", |it| it.leader as usize),
    ("map_version", "version of the pool map", |it| it.map.version as usize),
    ("open_pool_handles", "pool handles that are open", |it| it.handles),
    ("total_ranks", "ranks of the pool", |it| it.map.ranks().count()),
    ("degraded_ranks", "ranks with excluded targets", |it| {
        it.map.targets.iter().filter(|it| it.state.failed()).map(|it| it.rank).collect::<BTreeSet<_>>().len()
    }),
    ("total_targets", "targets of the pool", |it| it.map.targets.len()),
    ("draining_targets", "targets that are being drained", |it| {
        it.map.targets.iter().filter(|it| it.state == ComponentState::Drain).count()
    }),
    ("disabled_targets", "targets that are excluded", |it| {
        it.map.targets.iter().filter(|it| it.state.failed()).count()
    }),
    ("rebuild_busy", "1 while a rebuild is due or under way", |it| (it.rebuild.state == RebuildState::Busy).into()),
    ("rebuild_degraded", "1 while shards wait for a rebuild", |it| it.rebuild.degraded.into()),
];

/// The gauges of one replica. They are updated until this is dropped.
pub struct ServiceGauges {
    pool_map: Rc<MapService>,
    gauges: [(Gauge, Reading); GAUGES.len()],
}

impl ServiceGauges {
    pub(super) fn start(cluster: &Rc<Cluster>, pool_map: Rc<MapService>) -> Rc<ServiceGauges> {
        let metrics: Metrics = cluster.node.pool_metrics.of_pool(pool_map.db.pool());
        let gauges = GAUGES.map(|(name, text, read)| (metrics.gauge(&format!("svc/{name}"), text, ""), read));
        let own = Rc::new(ServiceGauges { pool_map, gauges });
        cluster.node.runtime.spawn(ServiceGauges::follow(Rc::downgrade(&own), cluster.clone())).detach();
        own
    }

    async fn follow(own: Weak<ServiceGauges>, cluster: Rc<Cluster>) {
        while own.upgrade().inspect(|own| own.update(&cluster)).is_some() {
            cluster.node.runtime.sleep(PERIOD).await;
        }
    }

    fn update(&self, cluster: &Cluster) {
        let db = &self.pool_map.db;
        let sample = (db.leads() && db.is_founded()).then(|| Sample {
            leader: cluster.node.rank().0,
            map: db.map(),
            handles: db.open_handles(),
            rebuild: self.pool_map.rebuild_status(cluster),
        });
        for (gauge, read) in &self.gauges {
            gauge.set(sample.as_ref().map_or(0, read) as u64);
        }
    }
}

impl Drop for ServiceGauges {
    fn drop(&mut self) {
        self.gauges.iter().for_each(|(gauge, _)| gauge.set(0));
    }
}
