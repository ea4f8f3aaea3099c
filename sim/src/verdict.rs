//! Whether all is in order after a run: what clients have seen, and all replicas.

use crate::client::{ACCOUNTS, Client, Deeds, KEYS};
use crate::files::Files;
use crate::ledger;
use crate::register::{OPERATIONS_MAX, What, is_linearizable};
use crate::world::World;
use daos_common::pool_map::{ComponentState, Wanted};
use std::cell::RefCell;
use std::time::Duration;

/// Within this the system serves again after the last fault.
const BACK_WITHIN: Duration = Duration::from_secs(30);
/// Within this ranks that were excluded are taken in again, once all are up.
const TAKEN_IN_WITHIN: Duration = Duration::from_secs(60);

/// What became of a seed.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Outcome {
    /// Operations that were answered, and that weren't.
    pub answered: u32,
    /// Those that weren't.
    pub unanswered: u32,
    /// Faults.
    pub faults: u32,
    /// Simulated time.
    pub took: Duration,
    /// What must not be.
    pub violations: Vec<String>,
}

/// Has an administrator take all ranks of a pool in that were excluded or drained.
pub(crate) async fn take_all_in(world: &World, pool: &str, ranks: u32) {
    for rank in 0..ranks {
        let mut turns = 0;
        while !world.want(pool, rank, Wanted::In).await && turns < TAKEN_IN_WITHIN.as_secs() {
            world.sleep(Duration::from_secs(1)).await;
            turns += 1;
        }
    }
}

/// Has an administrator set a container healthy that is unclean, once no rank is away: nothing may be lost by that.
///
/// # Errors
/// Some still are after `within`; the system doesn't answer.
pub(crate) async fn clear_status(world: &World, client: &Client, within: Duration) -> Result<(), String> {
    let began = world.network.elapsed();
    let failed = |error| format!("a container's status can't be cleared: {error}");
    while client.is_unclean().await.map_err(failed)? {
        let map = client.container.pool().query(&client.context, false, Vec::new()).await.map_err(failed)?.map;
        if world.all_run() && map.targets.iter().all(|target| !target.state.failed()) {
            return client.set_healthy().await.map_err(failed);
        }
        if world.network.elapsed() - began > within {
            return Err("ranks don't come back to an unclean container".into());
        }
        world.sleep(Duration::from_millis(500)).await;
    }
    Ok(())
}

/// What must be so when all is well, and isn't.
pub(crate) async fn look_after(world: &World, clients: &[Client], deeds: &RefCell<Deeds>) -> Vec<String> {
    let mut violations = Vec::from_iter(clear_status(world, &clients[0], BACK_WITHIN).await.err());
    violations.extend(look_at_data(world, clients, deeds).await);
    violations.extend(look_at_replicas(world, &clients[0]).await.err());
    violations.extend(clients[0].use_files(deeds, Files::check).await.err());
    violations.extend(clients[0].use_files(deeds, Files::verify).await.err());
    violations
}

/// What clients can't do, or not soon enough.
pub(crate) async fn look_at_data(world: &World, clients: &[Client], deeds: &RefCell<Deeds>) -> Vec<String> {
    let (began, mut violations) = (world.network.elapsed(), Vec::new());
    for key in 0..KEYS {
        if !clients[0].operate(world, key, What::Read(0), deeds).await {
            violations.push(format!("key {key} can't be read though all is well"));
        }
    }
    let accounts: Vec<u64> = (0..ACCOUNTS).collect();
    if !clients[clients.len() - 1].deal(world, u64::MAX, &accounts, Vec::new(), deeds).await {
        violations.push("the keys of transactions can't be read though all is well".into());
    }
    let Client { context, container, .. } = &clients[1];
    match container.pool().list_containers(context).await {
        Ok(listed) => {
            let is_listed = |cont: &uuid::Uuid| listed.iter().any(|entry| entry.uuid == *cont);
            let lost = deeds.borrow().containers.iter().filter(|cont| !is_listed(cont)).count();
            if lost > 0 {
                violations.push(format!("{lost} containers are lost"));
            }
        }
        Err(error) => violations.push(format!("a pool's handle is lost: {error}")),
    }
    if let Err(error) = container.query(context).await {
        violations.push(format!("a container's handle is lost: {error}"));
    }
    let pause = world.network.elapsed() - began;
    if pause > BACK_WITHIN {
        violations.push(format!("the system was back only after {pause:?}"));
    }
    violations.extend(clients[1].use_files(deeds, Files::check).await.err());
    violations
}

/// That all targets come into service again, and that all replicas are the same then.
pub(crate) async fn look_at_replicas(world: &World, client: &Client) -> Result<(), String> {
    let pool = client.container.pool();
    let began = world.network.elapsed();
    loop {
        let queried = pool.query(&client.context, false, Vec::new()).await;
        let map = queried.map_err(|error| format!("a pool can't be queried: {error}"))?.map;
        if map.count_targets(&[ComponentState::UpIn]) == map.targets.len() {
            break;
        }
        if world.network.elapsed() - began > BACK_WITHIN {
            let states: Vec<_> = map.targets.iter().map(|target| (target.rank, target.index, target.state)).collect();
            return Err(format!("targets don't come into service: {states:?}"));
        }
        world.sleep(Duration::from_millis(500)).await;
    }
    verify(client).await
}

/// That all replicas and all parity of a client's objects agree.
pub(crate) async fn verify(client: &Client) -> Result<(), String> {
    for object in [&client.object, &client.ledger] {
        object.verify(&client.context, 0).await.map_err(|error| format!("replicas aren't in order: {error}"))?;
    }
    Ok(())
}

/// Adds up what clients did, and whether it could have happened.
pub(crate) fn judge(deeds: &Deeds, classes: [&str; 2], outcome: &mut Outcome) {
    outcome.violations.extend_from_slice(&deeds.wrong);
    if let Err(why) = ledger::check(&deeds.deals) {
        outcome.violations.push(format!("transactions on class {}: {why}", classes[1]));
    }
    let dealt = deeds.deals.iter().filter(|deal| deal.answered.is_some()).count() as u32;
    outcome.answered += dealt;
    outcome.unanswered += deeds.deals.len() as u32 - dealt;
    for (key, history) in deeds.histories.iter().enumerate() {
        let answered = history.iter().filter(|operation| operation.answered.is_some()).count() as u32;
        outcome.answered += answered;
        outcome.unanswered += history.len() as u32 - answered;
        if history.len() > OPERATIONS_MAX {
            outcome.violations.push(format!("key {key} has more operations than can be checked: {}", history.len()));
        } else if !is_linearizable(history) {
            let lines: Vec<String> = history.iter().map(|operation| format!("  {operation:?}")).collect();
            outcome.violations.push(format!("key {key} of class {} is no register:\n{}", classes[0], lines.join("\n")));
        }
    }
}
