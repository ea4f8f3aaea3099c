//! Tells pools which of their ranks are retired (`dmg system exclude`). Engines can't tell those from ranks that are down.

use super::Mgmt;
use crate::system::member::MemberState;
use crate::system::state::PoolState;
use daos_proto::drpc::Method;
use daos_proto::mgmt::{DaosResp, PoolRetireReq};
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;
use uuid::Uuid;

const PERIOD: Duration = Duration::from_millis(500);
/// After a pool could not be told.
const RETRY: Duration = Duration::from_secs(10);

impl Mgmt {
    /// Runs as long as the server, and acts while it leads.
    pub(crate) async fn announce_retirements(self) {
        let mut told = BTreeMap::<Uuid, Vec<u32>>::new();
        loop {
            tokio::time::sleep(PERIOD).await;
            let Ok(state) = self.server.system().map(|system| system.state()) else {
                told.clear();
                continue;
            };
            told.retain(|pool, _| state.pools.contains_key(pool));
            let is_retired =
                |rank: &u32| state.members.get(rank).is_some_and(|it| it.state == MemberState::AdminExcluded);
            let ready = state.pools.values().filter(|pool| pool.state == PoolState::Ready);
            let mut news: Vec<(Uuid, Vec<u32>)> =
                ready.map(|pool| (pool.uuid, pool.ranks.iter().copied().filter(is_retired).collect())).collect();
            news.retain(|(pool, ranks)| told.get(pool).map_or(!ranks.is_empty(), |known| known != ranks));
            let outcomes = join_all(news.iter().map(|(pool, ranks)| self.announce(*pool, ranks.clone()))).await;
            told.extend(news.into_iter().zip(&outcomes).filter_map(|(news, is_told)| is_told.then_some(news)));
            if outcomes.contains(&false) {
                tokio::time::sleep(RETRY).await;
            }
        }
    }

    async fn announce(&self, pool: Uuid, ranks: Vec<u32>) -> bool {
        let request = PoolRetireReq { id: pool.to_string(), ranks, ..Default::default() };
        self.pools.pass_on(Method::PoolRetire, request).await.is_ok_and(|answer: DaosResp| answer.status == 0)
    }
}
