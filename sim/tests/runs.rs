//! Some seeds of the simulator. `make soak` and the `sim` targets run more.

use daos_common::pool_map::ComponentState;
use daos_seeds::short_or_long;
use daos_sim::client::Client;
use daos_sim::run::tell_alone;
use daos_sim::world::World;
use futures_util::future::{Either, select};
use std::pin::pin;
use std::time::Duration;

/// Aim: under faults of every kind nothing acknowledged is lost or comes back, and a seed tells the same run twice.
#[test]
fn stories() {
    // The last one: a target that had been rebuilt was a source while its clock was behind its data.
    for seed in short_or_long(2..=4, 1..=12).chain([3068]) {
        let outcome = tell_alone(seed, None, None).expect("a world");
        println!("seed {seed}: {outcome:?}");
        assert!(outcome.violations.is_empty(), "seed {seed}");
        // Under seed 9 the container loses more than its redundancy allows, and rightly refuses I/O for a while.
        let least = if seed == 9 { 50 } else { 100 };
        assert!(outcome.answered > least && outcome.faults > 3, "seed {seed}");
        if seed % 4 == 0 {
            assert_eq!(tell_alone(seed, None, None).expect("a world"), outcome, "seed {seed}");
        }
    }
}

/// Aim: with ranks that stay dead, all that can be whole again is, and every command of an administrator ends.
#[test]
fn lasting_losses() {
    // Three seeds in a row have each redundancy factor.
    for seed in 1..=short_or_long(3, 6) {
        let outcome = daos_sim::losses::tell_alone(seed, None).expect("a world");
        println!("seed {seed}: {outcome:?}");
        assert!(outcome.violations.is_empty() && outcome.faults > 0, "seed {seed}");
    }
}

/// Aim: an erasure-coded group that has lost too many shards, one after another, has all its data when they are back.
#[test]
fn lost_shards_return() {
    for seed in 1..=std::env::var("SEEDS").map_or(short_or_long(3, 6), |seeds| seeds.parse().expect("a number")) {
        let outcome = daos_sim::returns::tell_alone(seed, None).expect("a world");
        assert!(outcome.violations.is_empty() && outcome.answered > 0, "seed {seed}: {outcome:?}");
    }
}

/// Aim: a transaction sees what was committed before it began, also by an engine whose time is ahead.
#[test]
fn skewed_clocks() {
    for seed in 1..=std::env::var("SEEDS").map_or(4, |seeds| seeds.parse().expect("a number")) {
        let outcome = daos_sim::skew::tell_alone(seed, None).expect("a world");
        assert!(outcome.violations.is_empty() && outcome.answered == 10, "seed {seed}: {outcome:?}");
    }
}

/// Aim: a promotion keeps what another client writes to the head between its read and its commit.
#[test]
fn writes_beside_promotions() {
    for seed in 1..=4 {
        let outcome = daos_sim::promotions::tell_alone(seed, None).expect("a promotion");
        assert!(outcome.violations.is_empty(), "seed {seed}: {outcome:?}");
    }
}

/// Aim: the service of a new pool looks after its ranks from the start, not only when another replica has taken over.
#[test]
fn a_new_pool_goes_on_without_its_dead() {
    daos_sim::os::enter(1);
    let world = World::new(1, 4).expect("a world");
    let story = async {
        for rank in 0..4 {
            world.start(rank).await.expect("an engine");
        }
        world.create_pool("tank", 4, 1).await.expect("a pool");
        let client = Client::connect(&world, "tank", 0, ["RP_2G1", "S1"]).await.expect("a client");
        let lost = async || {
            let queried = client.container.pool().query(&client.context, false, Vec::new()).await.expect("a pool");
            queried.map.count_targets(&[ComponentState::Down])
        };
        assert_eq!(lost().await, 0);
        world.kill(3);
        world.keep_down(3, true);
        world.sleep(Duration::from_secs(8)).await;
        assert_eq!(lost().await, 2);
    };
    let told = world.tell(async {
        match select(pin!(story), pin!(world.manage())).await {
            Either::Left((told, _)) => told,
            Either::Right(((), _)) => panic!("nobody manages the system"),
        }
    });
    told.expect("a story");
}

/// Aim: disk faults cost no operation and no data within the redundancy, and give no wrong data beyond it.
#[test]
fn failing_disks() {
    // They begin with rot, lost writes, swapped, foreign and blank devices. The scenes have dead, hung and old ones.
    for seed in [5, 6, 8, 9, 10] {
        let outcome = daos_sim::disk_faults::tell_alone(seed, None).expect("a world");
        assert!(outcome.violations.is_empty() && outcome.answered > 100, "seed {seed}: {outcome:?}");
    }
}

/// Aim: an append at an outdated end isn't committed when its leader restarts, and the parity shard that would refuse it is lost.
#[test]
fn an_unchecked_append_is_not_committed() {
    // SAFETY: each test has a process of its own, and no thread of it reads the environment yet.
    unsafe { std::env::set_var("DAOS_MD_CAP", "16") };
    let outcome = daos_sim::disk_faults::tell_alone(436, None).expect("a world");
    assert!(outcome.violations.is_empty(), "{outcome:?}");
}

/// Aim: faults of the services cost no operation, and no rank that they needn't.
#[test]
fn failing_services() {
    // SAFETY: each test has a process of its own, and no thread of it reads the environment yet.
    unsafe { std::env::set_var("DAOS_MD_CAP", "16") };
    // They begin with a clock step, a paused host, a nearly isolated rank, half of the ranks lost and a leader's slow disk.
    for seed in [0, 3, 6, 8, 41] {
        let outcome = daos_sim::service_faults::tell_alone(seed, None).expect("a world");
        assert!(outcome.violations.is_empty() && outcome.answered > 50, "seed {seed}: {outcome:?}");
    }
}

/// Aim: a client that caches under leases never reads anything older than the last acknowledged write.
#[test]
fn caches_stay_right() {
    // In seed 3 the pool map changes while a holder reads the size of a file whose head has moved.
    for seed in short_or_long(3..=3, 1..=3) {
        let outcome = daos_sim::leases::tell_alone(seed, None).expect("a world");
        assert!(outcome.violations.is_empty() && outcome.answered > 1000, "seed {seed}: {outcome:?}");
    }
}

/// Aim: aggregation, rebuild, restarts and an upgrade change nothing that a client sees, live or in a snapshot.
#[test]
fn background_work_is_invisible() {
    // Under 648 a pool of the older format rebuilds a directory that has never had a key.
    for seed in (1..=short_or_long(1, 3)).chain([648]) {
        let outcome = daos_sim::background::tell_alone(seed, None).expect("a world");
        assert!(outcome.violations.is_empty() && outcome.faults >= 4, "seed {seed}: {outcome:?}");
    }
}

/// Aim: incremental backups miss no object, and a bound that is too low shows.
#[test]
fn backups_find_all_changes() {
    let violations = |bug| daos_sim::backups::tell_alone(1, bug).expect("a world").violations;
    assert_eq!(violations(None), Vec::<String>::new());
    #[cfg(feature = "planted")]
    assert!(!violations(Some(daos_failpoints::planted::Bug::ZoneBoundTooLow)).is_empty());
}

/// Aim: each fail point is reached, and a fault there does no harm. `make sim-crossings` tries every fault at each.
#[cfg(feature = "planted")]
#[test]
fn faults_at_fail_points() {
    for (index, fail_point) in daos_failpoints::FailPoint::ALL.into_iter().enumerate() {
        let cases = daos_sim::fault_matrix::Case::all().into_iter().filter(|case| case.fail_point() == fail_point);
        // A prime stride, so that faults, workloads and classes all vary.
        let case = cases.cycle().nth(7 * index).expect("a case");
        let outcome = case.tell_alone(None).expect("a world");
        assert!(outcome.violations.is_empty(), "{case}: {outcome:?}");
    }
}

/// Aim: a site loses nothing while it changes, on persistent memory and on disks. `make sim-lives` has whole lives.
#[test]
fn lives_of_a_site() {
    for seed in 1..=2 {
        let outcome = daos_sim::lives::tell_alone(seed, 4).expect("a world");
        assert!(outcome.violations.is_empty() && outcome.faults == 4, "seed {seed}: {outcome:?}");
    }
}
