//! Faults: which, where and for how long, drawn from the seed; and bringing them about.

use crate::network::{cut, join};
use crate::system::System;
use clap::ValueEnum;
use daos_launcher::Signal;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::time::Duration;

/// Kinds of faults.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Kind {
    /// SIGKILL for engines; their servers start them again.
    Kill,
    /// SIGSTOP for engines, later SIGCONT.
    Stop,
    /// Engines stopped and started by `dmg`.
    Restart,
    /// Engines cut off from the others and from the clients.
    Partition,
    /// A rank excluded from the pool and taken back, while others are killed.
    Exclude,
    /// The same, but drained.
    Drain,
    /// The pool grows, while others are killed; when there is nothing left that it could grow by, as `drain`.
    Extend,
}

/// One fault.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Fault {
    kind: Kind,
    hosts: Vec<usize>,
    lasts: Duration,
    /// Of moves: when others are killed after each step, and how long until the next.
    kills: Vec<(Duration, usize, Duration)>,
}

impl Fault {
    /// The fault of a round: the same for the same seed and round, whatever came before.
    pub fn choose(
        (seed, round): (u64, u64),
        kinds: &[Kind],
        (all, at_once_max): (usize, usize),
        longest: Duration,
    ) -> Fault {
        let mut random = StdRng::seed_from_u64(seed ^ round.rotate_left(40));
        let kind = *kinds.choose(&mut random).expect("a kind of fault");
        let moves = matches!(kind, Kind::Exclude | Kind::Drain | Kind::Extend);
        let count = if moves { 1 } else { random.random_range(1..=at_once_max) };
        // The first host alone has the system database, which isn't replicated yet: cut off, nobody could be excluded.
        let first = usize::from(kind == Kind::Partition);
        let mut hosts: Vec<usize> = rand::seq::index::sample(&mut random, all - first, count).into_vec();
        hosts.iter_mut().for_each(|host| *host += first);
        hosts.sort_unstable();
        let lasts = match kind {
            Kind::Stop | Kind::Partition => random.random_range(2000..=longest.as_millis() as u64),
            _ => 0,
        };
        // Early, where most happens.
        let mut moment = || Duration::from_millis(random.random_range(0..2500u64).pow(2) / 2500);
        let pauses = if moves { vec![(moment(), moment()), (moment(), moment())] } else { Vec::new() };
        let kill = |(after, pause)| (after, random.random_range(0..all), pause);
        let kills = pauses.into_iter().map(kill).collect();
        Fault { kind, hosts, lasts: Duration::from_millis(lasts), kills }
    }

    /// Brings it about, and ends it.
    pub fn happen(&self, system: &System) {
        let signal = |signal| self.hosts.iter().for_each(|host| send(system, *host, signal));
        match self.kind {
            Kind::Kill => signal(Signal::KILL),
            Kind::Restart => self.hosts.iter().for_each(|host| system.restart(*host)),
            Kind::Stop => {
                signal(Signal::STOP);
                std::thread::sleep(self.lasts);
                signal(Signal::CONT);
            }
            Kind::Partition => {
                cut(&self.hosts);
                std::thread::sleep(self.lasts);
                join(&self.hosts);
            }
            Kind::Extend if system.extend() => self.kill_meanwhile(system, 0),
            Kind::Exclude | Kind::Drain | Kind::Extend => {
                let host = (self.hosts[0]..).map(|host| host % system.hosts()).find(|host| system.is_used(*host));
                let host = host.expect("the pool is somewhere");
                system.move_rank(if self.kind == Kind::Exclude { "exclude" } else { "drain" }, host);
                self.kill_meanwhile(system, 0);
                system.move_rank("reintegrate", host);
                self.kill_meanwhile(system, 1);
            }
        }
    }

    /// Kills an engine after a step of a move, and lets some time pass.
    fn kill_meanwhile(&self, system: &System, step: usize) {
        let (after, host, pause) = self.kills[step];
        std::thread::sleep(after);
        send(system, host, Signal::KILL);
        std::thread::sleep(pause);
    }

    /// In words, with the ranks that it hits; of moves, with those that are killed.
    pub fn text(&self, system: &System) -> String {
        let ranks: Vec<String> = self.hosts.iter().map(|host| system.rank(*host).to_string()).collect();
        let kind = format!("{:?}", self.kind).to_lowercase();
        let lasts = if self.lasts.is_zero() { String::new() } else { format!(" {:.1}s", self.lasts.as_secs_f64()) };
        let kills: String = self.kills.iter().map(|(_, host, _)| format!(" -{}", system.rank(*host))).collect();
        format!("{kind} {}{lasts}{kills}", ranks.join("+"))
    }
}

fn send(system: &System, host: usize, signal: Signal) {
    if let Some(pid) = system.engine(host) {
        daos_launcher::signal(pid, signal);
    }
}
