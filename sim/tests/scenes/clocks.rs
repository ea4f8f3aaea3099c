//! Wrong clocks, and stores that were stamped by one.

use crate::Scene;
use daos_common::pool_map::Wanted;
use daos_datapath::runtime::clock::{SECOND, host_time};
use daos_engine::node::conditions::Kind;
use daos_sim::client::Deeds;
use daos_sim::register::What;
use std::cell::RefCell;
use std::time::Duration;

const YEAR_S: i64 = 365 * 86_400;

impl Scene {
    pub(crate) async fn pass_s(&self, seconds: u64) {
        self.world.sleep(Duration::from_secs(seconds)).await;
    }

    /// Overwrites a key, and reads it back.
    pub(crate) async fn assert_works(&self) {
        let deeds = RefCell::new(Deeds { histories: vec![Vec::new()], ..Deeds::default() });
        let number = self.world.network.elapsed().as_micros() as u64;
        assert!(self.client.operate(&self.world, 0, What::Write(number), &deeds).await, "{:?}", deeds.borrow().errors);
        assert_eq!(self.client.read_at(0, u64::MAX).await, Ok(number));
    }

    /// The subjects of all engines' conditions of a kind.
    pub(crate) fn subjects(&self, kind: Kind) -> Vec<String> {
        self.world.conditions().into_iter().filter(|it| it.kind == kind).map(|it| it.subject).collect()
    }

    async fn restart_engines(&self) {
        (0..self.world.engines()).for_each(|rank| self.world.kill(rank));
        self.pass_s(10).await;
    }

    fn stamp_next_year(&self, rank: u32) {
        self.world.store("tank", rank).unwrap().remember_epoch(host_time() + YEAR_S as u64 * SECOND).unwrap();
    }
}

/// Aim: a single engine ignores a step until it has lasted for ten minutes, and works on when it is then taken back.
#[test]
fn one_engine_follows_only_a_lasting_step() {
    Scene::play(1, 1, "S1", async |scene| {
        scene.world.step_clock(0, YEAR_S);
        for (wait_s, is_followed) in [(5, false), (600, true)] {
            scene.pass_s(wait_s).await;
            scene.assert_works().await;
            assert_eq!(
                (scene.world.epochs_ahead_s() > 0, scene.subjects(Kind::Clock).is_empty()),
                (is_followed, is_followed)
            );
        }
        scene.world.step_clock(0, 0);
        scene.restart_engines().await;
        scene.assert_works().await;
        assert_eq!(scene.subjects(Kind::Clock), ["rank 0"]);
    });
}

/// Aim: of two engines that start together, the one with a wrong clock moves no epoch ahead, and all is well after the correction.
#[test]
fn two_engines_start_with_one_wrong_clock() {
    Scene::play(2, 1, "RP_2G1", async |scene| {
        for step_s in [YEAR_S, -20 * YEAR_S, 0] {
            scene.world.step_clock(0, step_s);
            scene.restart_engines().await;
            scene.assert_works().await;
            assert_eq!(scene.world.epochs_ahead_s(), 0);
            assert_eq!(scene.subjects(Kind::Clock), Vec::from_iter((step_s != 0).then_some("rank 0")));
        }
    });
}

/// Aim: when all clocks step and stay so, the engines follow together, and no operation fails.
#[test]
fn engines_follow_a_common_step() {
    Scene::play(3, 3, "RP_3G1", async |scene| {
        (0..3).for_each(|rank| scene.world.step_clock(rank, 1000));
        scene.pass_s(58).await;
        for _ in 0..40 {
            scene.assert_works().await;
            scene.world.sleep(Duration::from_millis(150)).await;
        }
        assert_eq!((scene.world.epochs_ahead_s(), scene.world.conditions()), (999, Vec::new()));
    });
}

/// Aim: one store with a future epoch moves no clock: its target is excluded with the cause, and can be rebuilt.
#[test]
fn a_stamped_store_is_excluded() {
    Scene::play(3, 3, "RP_3G1", async |scene| {
        scene.stamp_next_year(0);
        scene.restart_engines().await;
        scene.assert_works().await;
        assert_eq!(scene.world.excluded("tank"), Some([0].into()));
        assert!(
            format!("{:?}", scene.world.query_pool("tank").await.unwrap().problems).contains("DAOS_CLOCK_MAX_JUMP")
        );
        assert!(scene.world.want("tank", 0, Wanted::In).await);
        scene.pass_s(10).await;
        scene.assert_works().await;
        assert_eq!((scene.world.excluded("tank"), scene.world.epochs_ahead_s()), (Some([].into()), 0));
    });
}

/// Aim: if most engines have stores with a future epoch, all go on from there, and say that their hosts are behind.
#[test]
fn stamped_stores_of_a_majority_open() {
    Scene::play(3, 3, "RP_3G1", async |scene| {
        (1..3).for_each(|rank| scene.stamp_next_year(rank));
        scene.restart_engines().await;
        scene.assert_works().await;
        assert_eq!((scene.world.excluded("tank"), scene.subjects(Kind::Clock).len()), (Some([].into()), 3));
    });
}

/// Aim: a leader that has made a pool map by a wrong clock restarts, and the next one makes a map that targets take.
#[test]
fn a_map_from_the_future_is_dated_anew() {
    Scene::play(4, 3, "RP_3G1", async |scene| {
        let leader = scene.world.leader("tank").unwrap();
        scene.world.set_engine_time(leader, host_time() + YEAR_S as u64 * SECOND);
        scene.world.want("tank", 3, Wanted::Drained).await;
        scene.pass_s(15).await;
        let map = scene.client.container.pool().query(&scene.client.context, false, Vec::new()).await.unwrap().map;
        assert!(map.version > 2 && map.made_at < host_time() + SECOND);
        scene.assert_works().await;
        assert_eq!(scene.world.epochs_ahead_s(), 0);
    });
}
