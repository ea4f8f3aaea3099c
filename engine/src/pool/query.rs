//! Pool queries: map, space, properties, containers.

use super::service::PoolService;
use crate::membership::cluster::Cluster;
use crate::pool_db::props;
use crate::pool_map::space::{TargetSpaces, is_down};
use daos_common::props::co;
use daos_common::{Der, Result};
use daos_wire::Opcode;
use daos_wire::pool::{
    ContEntry, PoolListContReply, PoolQueryReply, PoolQueryRequest, PoolSpace, RebuildState, TargetSpaceReply,
    TargetSpaceRequest,
};
use std::rc::Rc;
use uuid::Uuid;

impl PoolService {
    /// The pool's state.
    ///
    /// # Errors
    /// `NO_HDL`; what asking the targets for their space says.
    pub async fn query(&self, cluster: &Rc<Cluster>, request: PoolQueryRequest) -> Result<PoolQueryReply> {
        if !request.handle.is_nil() {
            self.db.handle(request.handle)?;
        }
        let has_progress = request.rebuild && self.pool_map.rebuild_status(cluster).state != RebuildState::Idle;
        let spaces = match request.space || has_progress {
            true => self.target_spaces(cluster).await?,
            false => TargetSpaces::default(),
        };
        let (space, rebuild) = (
            request.space.then(|| spaces.sum(&self.db.map())),
            spaces.add_progress(self.pool_map.rebuild_status(cluster)),
        );
        let state = self.db.state.borrow();
        Ok(PoolQueryReply {
            pool: self.db.pool,
            label: props::label(&state.props, daos_common::props::po::LABEL).to_owned(),
            map: self.db.map(),
            space,
            props: props::select(&state.props, &request.props),
            leader: cluster.node.rank(),
            service_ranks: self.db.service_ranks(),
            handles: state.handles.len() as u32,
            rebuild,
            md_on_ssd: cluster.node.has_md_on_ssd(),
            retired_targets: self.db.retired_targets(),
            containers: (state.conts.len() - state.index.destroying.len()) as u32,
        })
    }

    /// Space of every target, by rank. A rank that is not up, or has lost the pool, doesn't fail it: the others' figures are what there is.
    ///
    /// # Errors
    /// Of the first rank that answers with an error of its own.
    pub async fn target_spaces(&self, cluster: &Rc<Cluster>) -> Result<TargetSpaces> {
        let (ranks, request) = (self.db.ranks(), TargetSpaceRequest { pool: self.db.pool, handle: None });
        let mut spaces = TargetSpaces::default();
        for (rank, answer) in cluster.broadcast(&ranks, Opcode::PoolTargetQuery, &request).await {
            let answer: Result<TargetSpaceReply> = answer;
            match answer {
                Ok(reply) => {
                    spaces.targets.push((rank, reply.targets));
                    spaces.filled.extend(reply.filled);
                    spaces.upgraded_permille.extend(reply.upgraded_permille);
                }
                Err(error) if is_down(&error) || error.code() == Der::NONEXIST => spaces.dead.push(rank),
                Err(error) => return Err(error.at(format!("on rank {rank}"))),
            }
        }
        Ok(spaces)
    }

    /// Space of the pool.
    ///
    /// # Errors
    /// As [`PoolService::target_spaces`].
    pub async fn space(&self, cluster: &Rc<Cluster>) -> Result<PoolSpace> {
        Ok(self.target_spaces(cluster).await?.sum(&self.db.map()))
    }

    /// The containers, for an open handle.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub fn list_containers(&self, handle: Uuid) -> Result<PoolListContReply> {
        self.db.handle(handle)?;
        Ok(PoolListContReply { containers: self.containers() })
    }

    /// The containers, in order of label, then UUID.
    pub fn containers(&self) -> Vec<ContEntry> {
        let state = self.db.state.borrow();
        let entry = |uuid: &Uuid| ContEntry {
            uuid: *uuid,
            label: props::label(&state.conts[uuid].props, co::LABEL).to_owned(),
        };
        state.index.labels.groups().flatten().map(entry).collect()
    }
}
