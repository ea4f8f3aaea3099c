//! The space of each container on this engine, for the metrics. Counting begins with the first scrape, and goes on during later ones.

use crate::node::state::Node;
use daos_common::Result;
use daos_datapath::background::quota::count_until;
use daos_datapath::xstream::state::Target;
use daos_proto::ctl::{ContSpaceResp, cont_space_resp};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Each has a series in Prometheus.
const CONTAINERS_MAX: usize = 1000;
/// How long a target counts for one scrape.
const COUNTING: Duration = Duration::from_millis(500);

/// By pool and container; `None` while it is being counted.
type Bytes = BTreeMap<(Uuid, Uuid), Option<u64>>;

/// The largest containers that all targets have counted.
pub(super) async fn report(node: &Node) -> ContSpaceResp {
    let mut all = Bytes::new();
    for (cont, bytes) in node.on_targets(of_target).await.into_iter().flatten().flatten() {
        all.entry(cont).and_modify(|sum| *sum = sum.zip(bytes).map(|(sum, more)| sum + more)).or_insert(bytes);
    }
    let mut counted = Vec::from_iter(all.into_iter().filter_map(|(cont, bytes)| Some((Reverse(bytes?), cont))));
    counted.sort_unstable();
    let largest = counted.into_iter().take(CONTAINERS_MAX);
    let containers = largest.map(|(Reverse(bytes), (pool, uuid))| cont_space_resp::Container {
        pool: pool.to_string(),
        uuid: uuid.to_string(),
        bytes,
    });
    ContSpaceResp { status: 0, containers: containers.collect() }
}

async fn of_target(target: Rc<Target>) -> Result<Bytes> {
    let (deadline, mut found) = (target.runtime.now() + COUNTING, Bytes::new());
    for shard in
        target.shards.in_service().iter().filter(|shard| target.own_state(shard).is_none_or(|it| it.takes_part()))
    {
        for cont in shard.store().and_then(|store| store.vos.containers()).unwrap_or_default() {
            let usage = count_until(&target, shard, cont, deadline).await.ok().flatten();
            found.insert((shard.pool, cont), usage.map(|usage| usage.bytes));
        }
    }
    Ok(found)
}
