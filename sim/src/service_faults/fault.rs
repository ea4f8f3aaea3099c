//! The faults of clocks, links and ranks, and what each may cost.

use super::POOL;
use super::stores::{Incident, StoreFault};
use crate::client::Client;
use crate::service_store::Behaviour;
use crate::world::World;
use daos_engine::node::conditions::Kind;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use std::time::Duration;

/// What goes wrong.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// One host's clock steps, by seconds to decades, either way.
    ClockStep,
    /// All clocks make the same step.
    AllClocksStep,
    /// An engine restarts on a host whose clock is wrong.
    WrongClockAtBoot,
    /// A virtual machine is paused for less than SWIM's timeout, and its clocks with it.
    PausedClocks,
    /// Nothing passes between two ranks.
    BrokenLink,
    /// Nothing passes from one rank to another.
    OneWayLink,
    /// One rank reaches only one other.
    IsolatedButForOne,
    /// The links of two separate pairs break.
    TwoBrokenLinks,
    /// Half of the ranks die, and a quorum of the pool service is left.
    HalfLost,
    /// The store of a service has a fault.
    Store(StoreFault),
}

/// What a fault has to lead to.
#[derive(Debug, Default)]
pub(super) struct Expected {
    /// So many ranks are excluded, once each, and they are among the candidates.
    pub(super) exclusions: usize,
    pub(super) candidates: Vec<u32>,
    /// The condition that reports it.
    pub(super) condition: Option<Kind>,
}

impl Fault {
    /// Each of them.
    pub const ALL: &[Fault] = &[
        Fault::ClockStep,
        Fault::AllClocksStep,
        Fault::WrongClockAtBoot,
        Fault::PausedClocks,
        Fault::BrokenLink,
        Fault::OneWayLink,
        Fault::IsolatedButForOne,
        Fault::TwoBrokenLinks,
        Fault::HalfLost,
        Fault::Store(StoreFault::Slow),
        Fault::Store(StoreFault::Hung),
        Fault::Store(StoreFault::Failing),
        Fault::Store(StoreFault::Damaged),
        Fault::Store(StoreFault::Full),
        Fault::Store(StoreFault::Backlog),
        Fault::Store(StoreFault::ControlDamaged),
    ];

    /// Whether a system of so many ranks, with this redundancy factor, has to survive it.
    pub(super) fn fits(self, ranks: u32, factor: u32) -> bool {
        match self {
            Fault::TwoBrokenLinks => ranks >= 4 && factor >= 2,
            Fault::HalfLost => ranks == 4 && factor >= 2,
            _ => true,
        }
    }

    /// Makes it happen. Half of the time it strikes the leader of the pool service.
    pub(super) async fn strike(self, world: &World, client: &Client, random: &mut StdRng) -> Result<Expected, String> {
        let mut ranks: Vec<u32> = (0..world.engines()).collect();
        ranks.shuffle(random);
        if random.random() {
            ranks.sort_by_key(|rank| world.leader(POOL) != Some(*rank));
        }
        let (rank, step_s) =
            (ranks[0], 2f64.powf(random.random_range(2.0..30.6)) as i64 * if random.random() { 1 } else { -1 });
        match self {
            Fault::Store(fault) => {
                let condition = Incident { world, client, random }.strike(fault).await?;
                return Ok(Expected { condition, ..self.expected(&ranks) });
            }
            Fault::ClockStep => world.step_clock(rank, step_s),
            Fault::AllClocksStep => ranks.iter().for_each(|rank| world.step_clock(*rank, step_s)),
            Fault::WrongClockAtBoot => {
                world.step_clock(rank, step_s);
                world.kill(rank);
            }
            Fault::PausedClocks => world.pause_host(rank, Duration::from_secs(3)).await,
            Fault::BrokenLink => world.break_link(rank, ranks[1]),
            Fault::OneWayLink if random.random() => world.break_one_way(rank, ranks[1]),
            Fault::OneWayLink => world.break_one_way(ranks[1], rank),
            Fault::IsolatedButForOne => {
                ranks[1..ranks.len() - 1].iter().for_each(|other| world.break_link(rank, *other))
            }
            Fault::TwoBrokenLinks => {
                ranks.as_chunks::<2>().0.iter().take(2).for_each(|pair| world.break_link(pair[0], pair[1]))
            }
            Fault::HalfLost => {
                let replicas = world.replicas(POOL);
                ranks.sort_by_key(|rank| replicas.contains(rank));
                for rank in &ranks[..2] {
                    world.keep_down(*rank, true);
                    world.kill(*rank);
                }
            }
        }
        tracing::info!("{self:?} of ranks {ranks:?}; a step is {step_s} s");
        Ok(self.expected(&ranks))
    }

    /// `ranks` begins with those that were struck.
    fn expected(self, ranks: &[u32]) -> Expected {
        let (exclusions, candidates, condition) = match self {
            Fault::ClockStep | Fault::AllClocksStep | Fault::WrongClockAtBoot | Fault::PausedClocks => {
                (0, 0, Some(Kind::Clock))
            }
            Fault::BrokenLink | Fault::OneWayLink | Fault::IsolatedButForOne => (1, 2, Some(Kind::Link)),
            Fault::TwoBrokenLinks => (2, 4, Some(Kind::Link)),
            Fault::HalfLost => (2, 2, None),
            Fault::Store(_) => (0, 0, None),
        };
        Expected { exclusions, candidates: ranks[..candidates].to_vec(), condition }
    }
}

/// Ends every fault.
pub(super) fn mend(world: &World) {
    world.heal();
    for rank in 0..world.engines() {
        world.step_clock(rank, 0);
        world.service_store(rank).behave(Behaviour::Sound);
        world.keep_down(rank, false);
    }
}
