//! Renaming a pool. Its label is stored twice: by the pool service, and in the system database.
//!
//! The new label is first reserved in the database, then set in the pool service, then made the pool's in the database. A reservation that
//! a caller or a leader has left behind is settled by what the pool service says.

use super::pool_ops::{PROP_LABEL, Pools, label_of};
use crate::base::reason;
use crate::system::state::{Change, PoolService, PoolState, State};
use daos_common::label::check_label;
use daos_common::{Der, Result};
use daos_proto::drpc::Method;
use daos_proto::mgmt::pool_property::Value;
use daos_proto::mgmt::{PoolGetPropReq, PoolGetPropResp, PoolProperty, PoolSetPropReq, PoolSetPropResp};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use uuid::Uuid;

/// A reservation is a hidden property of the system, which older replicas keep too: this and the pool's UUID.
const RESERVATION: &str = "pool_rename.";

/// A lock for each pool that is being renamed.
#[derive(Default)]
pub(super) struct RenameLocks(Mutex<BTreeMap<Uuid, Weak<tokio::sync::Mutex<()>>>>);

impl RenameLocks {
    fn of(&self, pool: Uuid) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        locks.retain(|_, lock| lock.strong_count() > 0);
        let lock = locks.get(&pool).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(pool, Arc::downgrade(&lock));
        lock
    }
}

impl Pools {
    /// Sets properties among which is the label.
    pub(super) async fn rename(&self, mut request: PoolSetPropReq, label: &str) -> Result<PoolSetPropResp> {
        let pool = self.server.checked(&request.sys)?.ready_pool(&request.id)?.uuid;
        request.id = pool.to_string();
        check_label(label).map_err(|error| error.at("pool set-prop"))?;
        self.refuse_while_checking()?;
        let lock = self.renames.of(pool);
        let _one_at_a_time = lock.lock().await;
        self.settle_rename(pool).await?;
        let reserve = |state: &State| check_free(state, label, pool).map(|()| Some(reservation(pool, label)));
        self.server.replica()?.commit(reserve).await?;
        let response: PoolSetPropResp = self.pass_on(Method::PoolSetProp, request).await?;
        if response.status == 0 {
            self.adopt(pool, label).await?;
            self.release(pool, label).await?;
        } else if let Err(error) = self.settle_rename(pool).await {
            tracing::debug!("pool {pool}: label {label:?} stays reserved for now: {error}");
        }
        Ok(response)
    }

    /// Settles the renames that nobody is working on.
    pub async fn finish_renames(&self) {
        let Ok(state) = self.server.system().map(|system| system.state()) else { return };
        let finish = async |pool: Uuid| {
            let lock = self.renames.of(pool);
            if let Ok(_one_at_a_time) = lock.try_lock()
                && let Err(error) = self.settle_rename(pool).await
            {
                tracing::debug!("pool {pool}: its rename isn't settled yet: {error}");
            }
        };
        let pools: Vec<Uuid> = reservations(&state).map(|(pool, _)| pool).collect();
        futures_util::future::join_all(pools.into_iter().map(finish)).await;
    }

    async fn settle_rename(&self, pool: Uuid) -> Result<()> {
        let state = self.server.system()?.state();
        let Some(reserved) = reserved_for(&state, pool) else { return Ok(()) };
        let Some(known) = state.pools.get(&pool) else { return self.release(pool, reserved).await };
        let label = |value| vec![PoolProperty { number: PROP_LABEL, value }];
        // A leader of 0.3 ignores reservations, and may have given the label away.
        if check_free(&state, reserved, pool).is_err() {
            let properties = label(Some(Value::Strval(known.label.clone())));
            let request = PoolSetPropReq { id: pool.to_string(), properties, ..Default::default() };
            let answer: PoolSetPropResp = self.pass_on(Method::PoolSetProp, request).await?;
            reason::of_status(answer.status, "restoring the pool's label")?;
            return self.release(pool, reserved).await;
        }
        let request = PoolGetPropReq { id: pool.to_string(), properties: label(None), ..Default::default() };
        // With a ticket, so that the rename can't arrive after the answer.
        let answer: PoolGetPropResp = self.pass_on_in_order(Method::PoolGetProp, request).await?;
        reason::of_status(answer.status, "reading the pool's label")?;
        if label_of(&answer.properties) == Some(reserved) {
            self.adopt(pool, reserved).await?;
        }
        self.release(pool, reserved).await
    }

    /// Makes a reserved label the pool's.
    async fn adopt(&self, pool: Uuid, label: &str) -> Result<()> {
        let adopt = |state: &State| {
            let Some(known) = state.pools.get(&pool).filter(|known| known.label != label) else { return Ok(None) };
            if reserved_for(state, pool) != Some(label) {
                return Err(Der::AGAIN.err(format!("another leader has settled the rename of pool {pool}; try again")));
            }
            check_free(state, label, pool)?;
            Ok(Some(Change::UpdatePool(PoolService { label: label.to_owned(), ..known.clone() })))
        };
        self.server.replica()?.commit(adopt).await.map(drop)
    }

    /// Ends a reservation, but not a later one that another leader has made.
    async fn release(&self, pool: Uuid, label: &str) -> Result<()> {
        let release = |state: &State| Ok((reserved_for(state, pool) == Some(label)).then(|| reservation(pool, "")));
        self.server.replica()?.commit(release).await.map(drop)
    }
}

/// # Errors
/// `EXIST`: another pool than `pool` has the label, or is getting it; `AGAIN`: that pool is unfinished or being destroyed.
pub(super) fn check_free(state: &State, label: &str, pool: Uuid) -> Result<()> {
    let holders = state.pools.values().map(|it| (it.uuid, it.label.as_str())).chain(reservations(state));
    let mut others = holders.filter(|(other, _)| *other != pool && state.pools.contains_key(other));
    let Some((other, _)) = others.find(|(_, taken)| *taken == label) else { return Ok(()) };
    let taken = match state.pool_by_label(label) {
        Some(holder) if holder.state != PoolState::Ready => {
            let going = Der::AGAIN
                .err(format!("the label {label:?} is of pool {other}, which is unfinished or being destroyed"));
            return Err(going.or_remedy("try again when `dmg pool list` no longer shows it"));
        }
        Some(_) => format!("a pool with label {label:?} exists already ({other})"),
        None => format!("pool {other} is being renamed to {label:?}"),
    };
    Err(Der::EXIST.err(taken).or_remedy("choose another label"))
}

fn reservations(state: &State) -> impl Iterator<Item = (Uuid, &str)> {
    let pool_of = |key: &str| Uuid::parse_str(key.strip_prefix(RESERVATION)?).ok();
    state.properties.iter().filter_map(move |(key, label)| Some((pool_of(key)?, label.as_str())))
}

fn reserved_for(state: &State, pool: Uuid) -> Option<&str> {
    state.properties.get(&format!("{RESERVATION}{pool}")).map(String::as_str)
}

/// An empty label ends it.
fn reservation(pool: Uuid, label: &str) -> Change {
    Change::SetProperties([(format!("{RESERVATION}{pool}"), label.to_owned())].into())
}
