//! Engines that are nothing but [`Swim`], on a network in memory and its time.

use super::*;
use daos_fabric::{MemoryConfig, MemoryNetwork};

const ENGINES: u32 = 5;
/// Within this a dead engine is known to all others.
const DETECTION: Duration = Duration::from_secs(10);

struct Engine {
    runtime: Runtime,
    swim: Rc<Swim>,
    verdicts: Rc<RefCell<Vec<(Duration, Verdict)>>>,
}

struct World {
    seed: u64,
    network: MemoryNetwork,
    engines: Vec<Engine>,
    members: Vec<GroupMember>,
}

impl World {
    fn new(seed: u64, lost_per_million: u32) -> World {
        World::of(ENGINES, seed, lost_per_million)
    }

    fn of(engines: u32, seed: u64, lost_per_million: u32) -> World {
        let delay_max = Duration::from_millis(20);
        let network = MemoryNetwork::new(MemoryConfig { seed, delay_max, lost_per_million, ..Default::default() });
        let member = |rank| GroupMember { rank: Rank(rank), uri: format!("memory://{rank}"), incarnation: 7 };
        let members: Vec<_> = (0..engines).map(member).collect();
        let engines = members.iter().map(|member| start(&network, member, seed)).collect();
        let world = World { seed, network, engines, members };
        world.learn(&world.members);
        world
    }

    fn learn(&self, members: &[GroupMember]) {
        self.engines.iter().for_each(|engine| engine.swim.learn(members.iter().cloned()));
    }

    /// Lets time pass for all engines but those that stand still.
    fn pass(&self, time: Duration, still: &[usize]) {
        let running = self.engines.iter().enumerate().filter(|(index, _)| !still.contains(index));
        let runtimes: Vec<&Runtime> = running.map(|(_, engine)| &engine.runtime).collect();
        self.network.block_on(&runtimes, runtimes[0].sleep(time)).unwrap();
    }

    /// What the engines found out since the last time.
    fn verdicts(&self) -> Vec<Vec<(Duration, Verdict)>> {
        self.engines.iter().map(|engine| engine.verdicts.take()).collect()
    }

    /// The engines but one know that it is dead, and of no other death; how long each took since `died`.
    fn assert_found(&self, victim: usize, died: Duration) -> Vec<Duration> {
        let mut took = Vec::new();
        for (index, verdicts) in self.verdicts().iter().enumerate().filter(|(index, _)| *index != victim) {
            let dead: Vec<_> = verdicts.iter().filter(|(_, verdict)| is_death(verdict)).collect();
            let [(at, Verdict::Dead(rank))] = dead[..] else {
                panic!("seed {}: engine {index} found {dead:?}, and engine {victim} died", self.seed)
            };
            assert_eq!(rank.0 as usize, victim, "seed {}: found by engine {index}", self.seed);
            took.push(*at - died);
        }
        took
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.engines.iter().for_each(|engine| engine.runtime.cancel_tasks());
    }
}

fn is_death(verdict: &Verdict) -> bool {
    matches!(verdict, Verdict::Dead(_))
}

fn start(network: &MemoryNetwork, member: &GroupMember, seed: u64) -> Engine {
    let endpoint = network.open(&member.rank.to_string()).unwrap();
    let runtime = Runtime::new(endpoint.clone()).unwrap();
    let (verdicts, clock) = (Rc::new(RefCell::new(Vec::new())), network.clone());
    let noted = verdicts.clone();
    let tell = move |verdict| {
        if matches!(verdict, Verdict::Dead(_) | Verdict::Alive(_)) {
            noted.borrow_mut().push((clock.elapsed(), verdict));
        }
    };
    let life = (member.rank, member.incarnation);
    let swim = Swim::new(
        runtime.clone(),
        life,
        Timing::default(),
        seed ^ u64::from(member.rank.0),
        Arc::new(ReadLease::alone()),
        tell,
    );
    let own = swim.clone();
    let serve = async move {
        loop {
            let incoming = endpoint.accept().await;
            if incoming.opcode == Opcode::Swim as u16 {
                own.hear(&wire::decode(incoming.message.body()).unwrap());
            }
            incoming.reply(&[], &[]);
        }
    };
    runtime.spawn(serve).detach();
    Engine { runtime, swim, verdicts }
}

/// Aim: with one message in ten lost, nobody is taken for dead who isn't, and who is killed is found by all.
#[test]
fn the_dead_are_found_and_only_they() {
    let (mut first, mut last) = (Vec::new(), Vec::new());
    for seed in 0..30 {
        let world = World::new(seed, 100_000);
        world.pass(Duration::from_secs(60), &[]);
        let wrong: Vec<_> = world.verdicts().into_iter().flatten().filter(|(_, verdict)| is_death(verdict)).collect();
        assert!(wrong.is_empty(), "seed {seed}: {wrong:?}");
        let returns = world.engines.iter().any(|engine| engine.swim.protocol.borrow().identity().returns > 0);
        assert!(!returns, "seed {seed}: an engine was told that it is down");
        let victim = seed as usize % world.engines.len();
        world.network.crash(&victim.to_string()).unwrap();
        let died = world.network.elapsed();
        world.pass(DETECTION, &[victim]);
        let took = world.assert_found(victim, died);
        first.extend(took.iter().min().copied());
        last.extend(took.iter().max().copied());
    }
    let mean = first.iter().sum::<Duration>() / first.len() as u32;
    println!("found after {mean:?} on average, {:?} at most; by all after {:?}", first.iter().max(), last.iter().max());
}

/// Aim: an engine that stood still for long finds nobody else dead when it goes on, and comes back unless it is excluded.
#[test]
fn an_engine_that_stood_still() {
    for seed in 0..20 {
        let world = World::new(seed, 0);
        world.pass(Duration::from_secs(5), &[]);
        world.verdicts();
        let died = world.network.elapsed();
        world.pass(DETECTION, &[2]);
        world.assert_found(2, died);

        world.pass(DETECTION, &[]);
        let verdicts = world.verdicts();
        assert_eq!(verdicts[2], [], "seed {seed}: the one that stood still");
        let back = |verdicts: &Vec<(Duration, Verdict)>| matches!(verdicts[..], [(_, Verdict::Alive(Rank(2)))]);
        assert!([0, 1, 3, 4].iter().all(|&other| back(&verdicts[other])), "seed {seed}: {verdicts:?}");

        // Excluded: no death to report, whatever is heard of it.
        let without: Vec<_> = world.members.iter().filter(|member| member.rank != Rank(2)).cloned().collect();
        world.learn(&without);
        world.pass(DETECTION, &[2]);
        assert!(world.verdicts().concat().is_empty(), "seed {seed}");
    }
}

/// Aim: an engine that was cut off from the others is alive to them, and they to it, once messages pass again.
#[test]
fn an_engine_that_was_cut_off() {
    for seed in 0..10 {
        let world = World::new(seed, 0);
        let others = [0, 1, 2, 3];
        others.iter().for_each(|other| world.network.cut("4", &other.to_string()).unwrap());
        world.pass(DETECTION, &[]);
        world.assert_found(4, Duration::ZERO);
        world.network.heal();
        world.pass(3 * ASK_DEAD.frequency, &[]);
        let verdicts = world.verdicts();
        let wrong = verdicts.concat().iter().any(|(_, verdict)| is_death(verdict));
        let back = |index: usize| verdicts[index].iter().any(|(_, verdict)| *verdict == Verdict::Alive(Rank(4)));
        assert!(!wrong && others.iter().all(|&other| back(other)), "seed {seed}: {verdicts:?}");
        assert_eq!(world.engines[4].swim.protocol.borrow().num_members(), others.len(), "seed {seed}");
    }
}

/// Aim: a restarted engine is alive to all, though its former life was found dead, and its clock was set back meanwhile.
#[test]
fn a_restarted_engine() {
    let mut world = World::new(1, 0);
    world.network.crash("3").unwrap();
    world.pass(DETECTION, &[3]);
    world.assert_found(3, Duration::ZERO);
    let former = world.engines.remove(3);
    former.runtime.cancel_tasks();
    drop(former);
    world.members[3].incarnation -= 1;
    world.engines.insert(3, start(&world.network, &world.members[3], 1));
    world.learn(&world.members);
    world.pass(DETECTION, &[]);
    for (index, verdicts) in world.verdicts().iter().enumerate().filter(|(index, _)| *index != 3) {
        assert!(matches!(verdicts[..], [(_, Verdict::Alive(Rank(3)))]), "engine {index}: {verdicts:?}");
    }
}

/// Aim: an engine that nobody answers slows down instead of finding the others dead, and recovers afterwards.
#[test]
fn local_health() {
    let (world, period) = (World::new(1, 0), Timing::default().period);
    (0..4).for_each(|other| world.network.cut_one_way(&other.to_string(), "4").unwrap());
    world.pass(DETECTION, &[]);
    assert!(world.engines[4].swim.health.stretch(period) > period);
    assert!(!world.verdicts()[4].iter().any(|(_, verdict)| is_death(verdict)));
    world.network.heal();
    world.pass(2 * DETECTION, &[]);
    assert_eq!(world.engines[4].swim.health.stretch(period), period);
}

/// Aim: when a system splits into two sides that each have enough answers for a lease, no engine reads by that lease once the first
/// is declared dead. All do again when the sides have rejoined.
#[test]
fn a_split_suspends_read_leases_before_any_verdict() {
    for (seed, (engines, side)) in
        (0..daos_seeds::short_or_long(3, 18)).zip([(8, 4), (12, 4), (24, 12)].into_iter().cycle())
    {
        let world = World::of(engines, seed, 0);
        let readers = || world.engines.iter().filter(|it| it.swim.lease.generation(it.runtime.now()).is_some()).count();
        world.pass(Duration::from_secs(5), &[]);
        assert_eq!(readers(), engines as usize, "seed {seed}");
        for (one, other) in (0..side).flat_map(|one| (side..engines).map(move |other| (one, other))) {
            world.network.cut(&one.to_string(), &other.to_string()).unwrap();
        }
        world.pass(Timing::default().suspicion, &[]);
        assert!(!world.verdicts().concat().iter().any(|(_, verdict)| is_death(verdict)), "seed {seed}");
        for second in 0..20 {
            assert_eq!(readers(), 0, "seed {seed}, second {second}");
            world.pass(Duration::from_secs(1), &[]);
        }
        world.network.heal();
        world.pass(2 * DETECTION, &[]);
        assert_eq!(readers(), engines as usize, "seed {seed}");
    }
}
