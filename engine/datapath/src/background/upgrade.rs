//! The upgrade of a pool shard's store to the newest format, in slices between requests. Once begun, it goes on after every restart.

use super::aggregation::{give_way, slice};
use super::history::await_snapshots;
use crate::files::registration::{Existing, register_existing};
use crate::runtime::log_scope::LogScope;
use crate::shard::pool_shard::PoolShard;
use crate::xstream::state::Target;
use daos_common::{Der, Result, UnitOid};
use daos_vos::{Format, Migration};
use std::rc::{Rc, Weak};
use std::time::Duration;
use uuid::Uuid;

/// Before another attempt.
const RETRY: Duration = Duration::from_secs(1);

/// Begins the upgrade of a pool shard, unless it has begun; whether it is finished.
///
/// # Errors
/// What keeps it from going on.
pub async fn order(target: &Rc<Target>, pool: Uuid) -> Result<bool> {
    let shard = target.shards.get(pool)?;
    begin(target, &shard).await?;
    // A rebuild may have brought shards from a target that had not registered them yet.
    let is_registered =
        shard.registered_by.get() == Some(shard.map.version()) || shard.store()?.vos.containers()?.is_empty();
    let is_finished = is_registered && shard.store()?.vos.is_upgraded()?;
    if !is_finished && shard.may_aggregate() {
        start(target, &shard);
    }
    let obstacle = shard.upgrade_obstacle.borrow().clone();
    shard.store()?.settled().await?;
    obstacle.map_or(Ok(is_finished), Err)
}

/// Gives a store the newest format, and has its records migrated in the background.
///
/// # Errors
/// `IO`; why the pool shard is out of service.
pub(crate) async fn begin(target: &Rc<Target>, shard: &Rc<PoolShard>) -> Result<()> {
    let store = shard.store()?;
    let _room = store.admit(0).await?;
    if store.vos.format() < Format::NEWEST {
        store.vos.upgrade()?;
        let is_empty = store.vos.containers()?.is_empty();
        let outcome = if is_empty { store.vos.finish_upgrade() } else { Ok(()) };
        resume(target, shard);
        return outcome;
    }
    Ok(())
}

/// Goes on with an upgrade that has begun.
pub(crate) fn resume(target: &Rc<Target>, shard: &Rc<PoolShard>) {
    if shard
        .store()
        .is_ok_and(|store| store.vos.format() == Format::NEWEST && !store.vos.is_upgraded().unwrap_or(false))
    {
        start(target, shard);
    }
}

fn start(target: &Rc<Target>, shard: &Rc<PoolShard>) {
    if shard.upgrading.replace(true) {
        return;
    }
    // The pool reports its slowest target, which may not have finished a slice yet.
    shard.upgraded_permille.set(Some(0));
    let (runtime, weak_target, weak) = (target.runtime.clone(), Rc::downgrade(target), Rc::downgrade(shard));
    let task = async move {
        while let Some(target) = weak_target.upgrade() {
            let outcome = migrate(&target, &weak).await;
            let Some(shard) = weak.upgrade().filter(|shard| shard.store().is_ok()) else { return };
            shard.upgrade_obstacle.replace(outcome.clone().err());
            shard.upgrading.set(outcome.is_err());
            shard.upgraded_permille.update(|done| done.filter(|_| outcome.is_err()));
            let Err(error) = outcome else { return tracing::info!("target {}: the store is upgraded", target.index) };
            tracing::debug!("target {}: the upgrade is tried again: {error}", target.index);
            drop((target, shard));
            runtime.sleep(RETRY).await;
        }
    };
    target.runtime.spawn(LogScope::task("upgrade", shard.pool).over(task)).detach();
}

/// One of the walks of an upgrade: first one over each container to register, and then one to migrate.
#[derive(Clone, Copy)]
struct Walk {
    cont: Uuid,
    number: usize,
    containers: usize,
}

impl Walk {
    /// Notes the object that it has come to. All walks count alike.
    fn note_position(self, shard: &PoolShard, position: Option<UnitOid>) -> Result<()> {
        if let Some((opened, oid)) = shard.known(self.cont).zip(position).filter(|_| shard.upgrading.get()) {
            let done = (self.number as f64 + opened.vos.share_before(oid)?) / (2 * self.containers) as f64;
            shard.upgraded_permille.set(Some((done * 1000.0) as u32));
        }
        Ok(())
    }
}

fn alive(shard: &Weak<PoolShard>) -> Result<Rc<PoolShard>> {
    shard.upgrade().ok_or_else(|| Der::SHUTDOWN.err("the pool shard is closed"))
}

async fn migrate(target: &Rc<Target>, shard: &Weak<PoolShard>) -> Result<()> {
    let (version, is_stable) = alive(shard).map(|shard| (shard.map.version(), shard.may_aggregate()))?;
    register(target, shard, Existing::All).await?;
    alive(shard)?.registered_by.set(is_stable.then_some(version));
    if alive(shard)?.store()?.vos.is_upgraded()? {
        return Ok(());
    }
    let containers = alive(shard)?.store()?.vos.containers()?;
    for (number, &cont) in (containers.len()..).zip(&containers) {
        match migrate_container(target, shard, Walk { cont, number, containers: containers.len() }).await {
            // If only its record is missing, its objects work as in the old format.
            Err(error) if matches!(error.code(), Der::NONEXIST | Der::CONT_NONEXIST) => {}
            outcome => outcome.map_err(|error| error.at(format!("container {cont}")))?,
        }
    }
    let shard = alive(shard)?;
    let store = shard.store()?;
    let _room = store.admit(0).await?;
    // A crash may have left the header half upgraded.
    store.vos.upgrade()?;
    store.vos.finish_upgrade()
}

/// Registers the shards of files at their homes.
///
/// # Errors
/// As [`register_existing`].
pub(crate) async fn register(target: &Rc<Target>, weak: &Weak<PoolShard>, which: Existing) -> Result<()> {
    let (pool, mut turns) = (alive(weak)?.pool, 0);
    let containers = target.service.get()?.rebuild_plan(pool, None).await?.containers;
    for (number, cont) in containers.iter().enumerate() {
        let mut after = None;
        loop {
            after = register_existing(target, &*alive(weak)?, cont, which, after)
                .await
                .map_err(|error| error.at(format!("container {}", cont.cont)))?;
            if after.is_none() {
                break;
            }
            Walk { cont: cont.cont, number, containers: containers.len() }.note_position(&*alive(weak)?, after)?;
            give_way(target, &mut turns).await;
        }
    }
    Ok(())
}

async fn migrate_container(target: &Rc<Target>, weak: &Weak<PoolShard>, walk: Walk) -> Result<()> {
    let cont = walk.cont;
    let (pool, history) = alive(weak).map(|shard| (shard.pool, shard.history(cont)))?;
    let (mut migration, mut turns) = (Migration::new(&await_snapshots(target, pool, &history).await?), 0);
    loop {
        let shard = alive(weak)?;
        let room = shard.store()?.admit(0).await?;
        let Some(opened) = shard.existing(cont)? else { return Ok(()) };
        if slice(|| opened.vos.migrate(&mut migration), |is_done| !is_done)? {
            // Extents as large as the threshold now belong on the data tier.
            history.forget_passes();
            return opened.vos.set_aggregated_stretches(&[]);
        }
        walk.note_position(&shard, migration.position())?;
        drop((room, opened, shard));
        give_way(target, &mut turns).await;
    }
}
