//! How news and requests get around a system of which some engines are dead, stand still or are cut off.

use super::*;
use daos_common::Rank;
use daos_server::system::member::MemberState;
use daos_server::system::state::{Change, State};
use daos_wire::Opcode;
use daos_wire::mgmt::{RankInfoReply, RankInfoRequest};

/// Tells a run of a system whose engines have all joined, in a thread of its own.
fn tell<S: AsyncFn(&World) -> Result<()> + Send + 'static>(engines: u32, story: S) {
    let told = std::thread::spawn(move || {
        crate::os::enter(1);
        let config = MemoryConfig { delay_min: DELAY, delay_max: DELAY, ..Default::default() };
        let world = World::over(config, tempfile::tempdir().unwrap(), engines, 1, 1).unwrap();
        let whole = async {
            for rank in 0..engines {
                join(&world, rank, &world.open(rank).await?).await?;
            }
            all_know(&world).await?;
            world.sleep(Duration::from_secs(2)).await;
            story(&world).await
        };
        let told = world.tell(async {
            match select(pin!(whole), pin!(serve_first(&world))).await {
                Either::Left((told, _)) => told,
                Either::Right(((), _)) => unreachable!(),
            }
        });
        told.unwrap().unwrap();
    });
    told.join().unwrap();
}

fn version(world: &World, rank: u32) -> u32 {
    world.service(rank).map_or(0, |service| service.cluster.group_version())
}

/// Ranks that lack the newest map, of those that run.
fn behind(world: &World) -> Vec<u32> {
    let newest = world.state().map_version;
    (0..world.engines()).filter(|&rank| world.service(rank).is_some() && version(world, rank) < newest).collect()
}

/// Aim: a map that one engine was told reaches all that live, though inner nodes of the tree are dead; one that stood still or was
/// cut off has it soon after; one that is excluded hears of it.
#[test]
fn a_map_gets_around_the_dead() {
    tell(40, async |world| {
        // The first two have ranks 5 to 12 below them, and those others.
        world.kill(1);
        world.kill(2);
        world.kill(9);
        world.stand_still(3, true);
        (0..40).filter(|&rank| rank != 20).for_each(|rank| world.cut(20, rank));
        join(world, 39, &{
            world.kill(39);
            world.open(39).await?
        })
        .await?;
        world.sleep(Duration::from_millis(300)).await;
        let lacking = behind(world);
        assert!(lacking.iter().all(|rank| [3, 13, 14, 15, 16, 20].contains(rank)), "{lacking:?}");
        // Those below the one that stands still are told when it has been given up.
        world.sleep(Duration::from_secs(2)).await;
        assert_eq!(behind(world), [3, 20]);
        world.stand_still(3, false);
        world.network.heal();
        world.sleep(Duration::from_secs(3)).await;
        assert_eq!(behind(world), [0; 0]);

        let exclude =
            |state: &State| Ok(state.member_becoming(30, MemberState::Excluded, "").map(Change::UpdateMember));
        let excluded = world.management.commit(&world.narrator, exclude).await?.map_version;
        world.sleep(Duration::from_secs(3)).await;
        assert!(version(world, 30) >= excluded, "an excluded engine hasn't heard of it");
        Ok(())
    });
}

/// Aim: every rank that lives answers a request to all, though some that should have handed it on are dead, known to be or not.
#[test]
fn a_request_gets_around_the_dead() {
    tell(40, async |world| {
        let first = world.service(0).unwrap();
        let (ranks, request) = (first.cluster.group_ranks(), RankInfoRequest { system: String::new() });
        for dead in [&[][..], &[1, 5, 6], &[1, 5, 6, 30]] {
            dead.iter().for_each(|&rank| world.kill(rank));
            let answers = first.cluster.broadcast::<_, RankInfoReply>(&ranks, Opcode::RankInfo, &request).await;
            assert_eq!(answers.len(), 40);
            for (asked, (rank, answer)) in ranks.iter().zip(answers) {
                assert_eq!((*asked, answer.is_err()), (rank, dead.contains(&rank.0)), "{answer:?}");
                assert!(answer.is_err() || answer.is_ok_and(|info| info.rank == rank && rank != Rank::NONE));
            }
            world.sleep(Duration::from_secs(10)).await;
        }
        Ok(())
    });
}
