//! The engine's part of the system checker: reports what a rank has of each pool, and carries out repairs. daos_server compares and
//! decides.
//!
//! An engine that is started for a check (`-C`) has its pools open, with their services, but no client gets at them.

use super::state::Service;
use crate::pool::service::PoolService;
use crate::pool_db::db::PoolDb;
use crate::rsvc::store::Store;
use daos_common::{Der, Error, Rank, Result};
use daos_proto::Message;
use daos_proto::chk::mend_req::Deed;
use daos_proto::chk::{Adopt, LookReq, LookResp, MendReq, PoolLook, RankLook, ServiceLook};
use daos_proto::drpc::Method;
use daos_proto::mgmt::DaosResp;
use daos_wire::Opcode;
use daos_wire::mgmt::{ForwardReply, ForwardRequest, TargetDestroyRequest};
use daos_wire::pool::ContTargetDestroyRequest;
use std::collections::BTreeSet;
use std::rc::Rc;
use uuid::Uuid;

impl Service {
    /// What ranks have of pools; without any named, this one.
    ///
    /// # Errors
    /// `INVAL`: not a pool; `IO`: this rank's directory can't be read. What other ranks say is in the answer.
    pub async fn look(self: &Rc<Self>, request: LookReq) -> Result<LookResp> {
        if request.ranks.is_empty() {
            let only = if request.pool.is_empty() { None } else { Some(parse(&request.pool)?) };
            return Ok(LookResp { status: 0, ranks: vec![self.look_here(only).await?] });
        }
        let own = LookReq { ranks: Vec::new(), ..request.clone() };
        let mut ranks = Vec::new();
        for (rank, answer) in self.each(&request.ranks, Method::ChkLook, &own).await {
            let looked: Result<LookResp> = answer.and_then(|body| decode(&body));
            match looked {
                Ok(LookResp { status: 0, ranks: looked }) => ranks.extend(looked),
                Ok(LookResp { status, .. }) => ranks.push(RankLook { rank: rank.0, status, pools: Vec::new() }),
                Err(error) => ranks.push(RankLook { rank: rank.0, status: error.rc(), pools: Vec::new() }),
            }
        }
        Ok(LookResp { status: 0, ranks })
    }

    /// Has each of `ranks` carry out a call.
    async fn each(self: &Rc<Self>, ranks: &[u32], method: Method, call: &impl Message) -> Vec<(Rank, Result<Vec<u8>>)> {
        let ranks: Vec<Rank> = ranks.iter().copied().map(Rank).collect();
        let request = ForwardRequest { method: method as i32 as u32, body: call.encode_to_vec() };
        let answers = self.cluster.broadcast::<_, ForwardReply>(&ranks, Opcode::MgmtForward, &request).await;
        answers.into_iter().map(|(rank, answer)| (rank, answer.map(|reply| reply.body))).collect()
    }

    async fn look_here(self: &Rc<Self>, only: Option<Uuid>) -> Result<RankLook> {
        let mut pools = Vec::new();
        for pool in self.stored_pools()? {
            if only.is_none_or(|only| only == pool) {
                pools.push(self.look_at(pool).await);
            }
        }
        Ok(RankLook { rank: self.node.rank().0, status: 0, pools })
    }

    async fn look_at(self: &Rc<Self>, pool: Uuid) -> PoolLook {
        let seen = self.node.on_targets(move |target| async move {
            let containers = target.shards.get(pool)?.store()?.vos.containers()?;
            Ok((target.shards.space(pool)?.map(|tier| tier.total), containers))
        });
        let (mut tier_bytes, mut damaged_targets, mut containers) = (vec![0, 0], Vec::new(), BTreeSet::new());
        for (index, target) in (0..).zip(seen.await) {
            match target {
                Ok((totals, found)) => {
                    tier_bytes.iter_mut().zip(totals).for_each(|(all, total)| *all += total);
                    containers.extend(found);
                }
                Err(_) => damaged_targets.push(index),
            }
        }
        let replica = self.pools.borrow().get(&pool).cloned();
        let service = match replica {
            Some(Ok(replica)) => Some(replica.db.look().await.unwrap_or_else(|error| unreadable(&error))),
            Some(Err(error)) => Some(unreadable(&error)),
            None => None,
        };
        let containers = containers.iter().map(Uuid::to_string).collect();
        PoolLook {
            uuid: pool.to_string(),
            tier_bytes,
            damaged_targets,
            containers,
            service,
            adoptable: self.is_adoptable(pool),
        }
    }

    /// Repairs something on ranks; without any named, here. Repeating it does no harm.
    ///
    /// # Errors
    /// `INVAL`; `NOTAPPLICABLE`: this engine serves clients; `NONEXIST`: no such pool here; those of the repair, of the first rank
    /// that fails.
    pub async fn mend(self: &Rc<Self>, request: MendReq) -> Result<DaosResp> {
        if !request.ranks.is_empty() {
            let own = MendReq { ranks: Vec::new(), ..request.clone() };
            for (rank, answer) in self.each(&request.ranks, Method::ChkMend, &own).await {
                let answer: DaosResp = answer.and_then(|body| decode(&body))?;
                Error::from_status(answer.status, format!("rank {rank}"))?;
            }
            return Ok(DaosResp::default());
        }
        let pool = parse(&request.pool)?;
        if !self.node.keeps_clients_out() {
            // No client uses an orphan.
            if !matches!(request.deed, Some(Deed::Adopt(_))) {
                return Err(
                    Der::NOTAPPLICABLE.err("nothing is mended while clients are served; run `dmg check enable`")
                );
            }
            if self.shards.records.borrow().contains_key(&pool) {
                return Ok(DaosResp::default());
            }
        }
        match request.deed {
            Some(Deed::DropShare(_)) => self.target_destroy(TargetDestroyRequest { pool }).await?,
            Some(Deed::DropContainer(which)) => {
                self.shards.cont_target_destroy(ContTargetDestroyRequest { pool, cont: parse(&which.uuid)? }).await?;
            }
            Some(Deed::SetService(service)) => {
                self.set_service(pool, service.replicas.into_iter().map(Rank).collect()).await?;
            }
            Some(Deed::Adopt(order)) => self.adopt(pool, order).await?,
            None => return Err(Der::INVAL.err("nothing to mend")),
        }
        Ok(DaosResp::default())
    }

    /// Has a rank adopt its orphan of a pool, if it has one. If that fails, it refuses new stores in the orphan's place.
    pub(crate) async fn adopt_on(self: &Rc<Self>, rank: Rank, db: &PoolDb, data_bytes: u64) {
        let replicas = db.service_ranks().into_iter().map(|rank| rank.0).collect();
        let deed = Some(Deed::Adopt(Adopt { replicas, data_bytes }));
        if let Err(error) = self.mend(MendReq { ranks: vec![rank.0], pool: db.pool().to_string(), deed }).await {
            tracing::debug!("pool {}: rank {rank} adopts nothing: {error}", db.pool());
        }
    }

    /// The replicas of a pool's service are on these ranks from now on: this one's goes if it isn't among them, and goes on by itself
    /// if it is alone.
    async fn set_service(self: &Rc<Self>, pool: Uuid, replicas: Vec<Rank>) -> Result<()> {
        let _changing = self.changing.lock().await;
        let (path, has_one) = (self.replica_path(pool), self.pools.borrow().contains_key(&pool));
        if has_one && replicas == [self.node.rank()] {
            self.close_replica(pool).await;
            let opened = match Store::stand_alone(&self.node, &path, pool).await {
                Ok(()) => PoolService::open(&self.cluster, &path, pool).await,
                Err(error) => Err(error),
            };
            self.add_pool(pool, opened.clone());
            opened?.db.set_service_ranks(&self.cluster, &replicas).await?;
        } else if has_one && !replicas.contains(&self.node.rank()) {
            self.remove_replica(pool).await?;
        }
        self.record_replicas(pool, replicas, 0).await
    }
}

fn unreadable(error: &Error) -> ServiceLook {
    ServiceLook { status: error.rc(), ..Default::default() }
}

fn decode<T: Message + Default>(body: &[u8]) -> Result<T> {
    T::decode(body).map_err(|error| Der::PROTO.err(format!("malformed answer: {error}")))
}

fn parse(uuid: &str) -> Result<Uuid> {
    Uuid::parse_str(uuid).map_err(|_| Der::INVAL.err(format!("{uuid:?} is not a UUID")))
}
