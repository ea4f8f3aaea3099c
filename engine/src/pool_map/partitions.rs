//! Partial partitions: the leader grants pool leases, and chooses the ranks that have to leave because links are broken.
//!
//! A rank that is out stays out while it has a broken link to one in service, so nothing flaps, whoever leads. Of the links between ranks in
//! service a minimum vertex cover leaves, provided that a redundant container can go on without it. Data without redundancy doesn't
//! travel between ranks, and has nothing to gain.

use super::state::MapService;
use super::vertex_cover::{Link, cover};
use crate::membership::cluster::Cluster;
use daos_common::pool_map::PoolMap;
use daos_common::{Der, Rank, Result};
use daos_wire::peers::{LeaseReply, LeaseRequest};
use std::collections::BTreeSet;

fn takes_part(map: &PoolMap, rank: Rank) -> bool {
    map.targets_of(rank).iter().any(|target| target.state.takes_part())
}

impl MapService {
    /// Promises not to exclude a rank for the time of a lease.
    ///
    /// # Errors
    /// `INPROGRESS`: it is about to be excluded.
    pub(crate) fn grant_lease(&self, cluster: &Cluster, request: &LeaseRequest) -> Result<LeaseReply> {
        let (rank, now, leases) = (request.rank, cluster.node.runtime.now(), &mut self.absent.borrow_mut().leases);
        leases.note_links(rank, &request.unreachable, now);
        if cluster.check_up(rank).is_err() || (leases.is_fenced(rank) && takes_part(&self.db.map(), rank)) {
            return Err(Der::INPROGRESS.err(format!("pool {}: rank {rank} is about to be excluded", self.db.pool)));
        }
        leases.grant(rank, now);
        Ok(LeaseReply { map_version: self.db.map_version() })
    }

    /// The ranks that have to be out of the pool for the others to reach each other.
    ///
    /// # Errors
    /// As [`PoolMap::lose`].
    pub(super) fn ranks_to_fence(&self, cluster: &Cluster, map: &PoolMap) -> Result<BTreeSet<Rank>> {
        let leases = &mut self.absent.borrow_mut().leases;
        let matters =
            |rank| cluster.check_up(rank).is_ok() && (takes_part(map, rank) || !map.returning(rank).is_empty());
        let links = leases.broken_links(cluster.node.runtime.now(), matters);
        if links.is_empty() {
            return Ok(BTreeSet::new());
        }
        let serves = |rank: &Rank| map.targets_of(*rank).iter().any(|target| target.state.in_service());
        let (inner, mut outer): (Vec<Link>, Vec<Link>) = links.into_iter().partition(|link| link.iter().all(serves));
        let to_service = outer.iter().filter(|link| link.iter().any(serves));
        let mut kept_out: BTreeSet<Rank> = to_service.flatten().copied().filter(|rank| !serves(rank)).collect();
        outer.retain(|link| !link.iter().any(|rank| kept_out.contains(rank)));
        kept_out.extend(cover(&outer));
        let mutual: Vec<Link> = inner.into_iter().filter(|link| leases.is_mutual(*link)).collect();
        for ranks in [&kept_out | &cover(&mutual), kept_out] {
            let absent = map.targets.iter().filter(|it| ranks.contains(&it.rank) || cluster.check_up(it.rank).is_err());
            if self.redundancy_covers(map, &absent.map(|target| target.id).collect::<Vec<_>>())? {
                return Ok(ranks);
            }
        }
        Ok(BTreeSet::new())
    }
}
