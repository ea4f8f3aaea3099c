//! Lives of a site: random steps of the runbooks on unequal hosts in three racks, under a load that verifies. After each step a host or a
//! rack fails, and returns.
//!
//! No byte may be wrong and no operation may fail. Health has to name each failure, and once it is silent, all targets have to take writes.

mod load;
mod site;
mod steps;

use crate::enclosure::Tier;
use crate::verdict::Outcome;
use crate::world::World;
use daos_common::{Der, Result};
use daos_fabric::MemoryConfig;
use futures_util::future::select;
use load::Load;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use site::{RACKS, Site};
use std::pin::pin;
use std::time::Duration;

/// Steps of a whole life.
pub const STEPS: u32 = 30;
/// Hosts that a site buys at most.
const HOSTS_MAX: u32 = 14;
/// By then the engines know of a failure.
const DETECTION: Duration = Duration::from_secs(12);

/// Runs a life of so many steps in a thread of its own.
///
/// # Errors
/// The world can't be set up.
pub fn tell_alone(seed: u64, steps: u32) -> Result<Outcome> {
    crate::run::alone(seed, None, move || tell(seed, steps))
}

fn tell(seed: u64, steps: u32) -> Result<Outcome> {
    let mut random = StdRng::seed_from_u64(seed);
    let (delay_max, grain) = (Duration::from_millis(2), Duration::from_millis(1));
    let mut world = World::on(MemoryConfig { seed, delay_max, grain, ..Default::default() }, HOSTS_MAX)?;
    if seed.is_multiple_of(2) {
        world = world.with_devices(1, &[Tier { roles: &["wal", "meta", "data"], devices: 1 }], &mut random)?;
    }
    world.set_client_timeout(Duration::from_secs(60));
    (0..HOSTS_MAX).for_each(|rank| world.keep_down(rank, true));
    let load = Load::new(&world, StdRng::from_rng(&mut random));
    let mut site = Site::new(&world, random);
    let (mut outcome, mut history) = (Outcome::default(), Vec::new());
    let life = async {
        for host in 0..2 * RACKS {
            site.buy(host % RACKS).await?;
        }
        steps::new_pool(&mut site, &load).await?;
        for _ in 0..steps {
            let step = steps::choose(&mut site);
            tracing::warn!("step {}: {step:?}", history.len());
            history.push(step);
            steps::take(&mut site, &load, step).await?;
            check_health(&site, &load).await?;
            fail_domain(&mut site, &load).await?;
            outcome.faults += 1;
        }
        load.verify().await
    };
    let ended = world.tell_managed(async { select(pin!(life), pin!(load.run())).await.factor_first().0 });
    outcome.violations.extend(ended.err().map(|error| format!("after {history:?}: {error}")));
    (outcome.answered, outcome.took) = (load.operations() as _, world.network.elapsed());
    Ok(outcome)
}

/// Takes the power from a host or a rack, for a moment or, with a short `DAOS_REBUILD_DELAY`, until it has been rebuilt.
async fn fail_domain(site: &mut Site<'_>, load: &Load<'_>) -> Result<()> {
    let host = site.any_host();
    let is_rack = site.random.random() && site.pools.iter().all(|pool| pool.is_balanced);
    let ranks = if is_rack { site.rack(site.hosts[&host]) } else { vec![host] };
    let outage = Duration::from_secs([1, 1, 6, 8, 12, 16][site.random.random_range(0..6)]);
    tracing::warn!("ranks {ranks:?} fail for {outage:?}");
    ranks.iter().try_for_each(|rank| site.switch_off(*rank))?;
    site.world.sleep(outage).await;
    if outage >= DETECTION {
        if site.complaint().await.is_none() {
            return Err(Der::MISC.err(format!("it is healthy without ranks {ranks:?}")));
        }
        load.read_all().await.map_err(|error| error.at(format!("without ranks {ranks:?}")))?;
    }
    ranks.iter().for_each(|rank| site.world.keep_down(*rank, false));
    check_health(site, load).await
}

async fn check_health(site: &Site<'_>, load: &Load<'_>) -> Result<()> {
    site.settle().await?;
    load.write_everywhere().await.map_err(|error| error.at("though it is healthy"))
}
