//! The rounds of a run: a fault, the wait until the system is whole, everything read back; in the end the verdict.

use crate::Run;
use crate::client::protocol::{Kind, now_ns};
use crate::clients::{Clients, Told};
use crate::fault::Fault;
use crate::report::{Report, Round};
use crate::system::System;
use daos_compat_tests::checks::history::load;
use daos_compat_tests::checks::judge::judge;
use std::path::Path;
use std::time::{Duration, Instant};

/// Undisturbed work before each fault.
const QUIET: Duration = Duration::from_secs(1);
/// How long the system has to be whole before a round ends. What is wrong only then shows too.
const AFTER: Duration = Duration::from_millis(1500);
/// How long the system may take to be whole again.
const WHOLE_LIMIT: Duration = Duration::from_secs(180);

/// When each round's fault began, with its name.
type Begins = Vec<(u64, String)>;

/// Does a run with its logs, journals and histories in `folder`; whether all was well.
pub fn run(run: &Run, folder: &Path) -> bool {
    let seed = run.seed.unwrap_or_else(|| now_ns() % 1_000_000);
    let system = System::start(folder, run);
    let mut clients = Clients::start(&system, folder, run, seed);
    let (mut report, mut begins) = (Report::new(run.json, seed), Begins::new());
    let mut is_well = true;
    for number in 1..=run.rounds {
        let round = one_round(run, seed, number, &system, &mut clients, &mut begins);
        is_well = round.wrong.is_empty();
        report.round(round);
        if !is_well {
            break;
        }
        clients.go();
    }
    // What is lost or stuck already makes more of the same.
    let mut wrong = if is_well { clients.finish(&system, folder).wrong } else { Vec::new() };
    let mut judged = [0; 4];
    let has_histories = run.work.iter().any(|kind| matches!(kind, Kind::Registers | Kind::Lists));
    match load(folder).map(|events| judge(&events)) {
        _ if !has_histories => {}
        Ok(Ok(it)) => judged = [it.registers, it.operations, it.transactions, it.planted],
        Ok(Err(found)) => wrong.extend(found.iter().map(|it| format!("{}: {}", place(&begins, it.at_ns), it.what))),
        Err(error) => wrong.push(format!("histories: {error}")),
    }
    report.end(seed, judged, wrong)
}

fn one_round(run: &Run, seed: u64, number: u64, system: &System, clients: &mut Clients, begins: &mut Begins) -> Round {
    let at_once_max = run.classes.iter().map(|class| class.bears() as usize).min().unwrap_or(1);
    let longest = Duration::from_secs(run.longest);
    let fault = Fault::choose((seed, number), &run.only, (run.hosts as usize, at_once_max), longest);
    std::thread::sleep(QUIET);
    if run.harm && number == run.rounds {
        clients.harm(system);
    }
    let (began, began_ns, waited) = (Instant::now(), now_ns(), waited_for_processors());
    begins.push((began_ns, format!("round {number} ({})", fault.text(system))));
    fault.happen(system);
    // The servers need a moment to notice: without it a killed engine would still count as joined.
    std::thread::sleep(Duration::from_millis(500).saturating_sub(began.elapsed()));
    let (whole_after, lacks) = wait_until_whole(system, began);
    let whole_again_s = lacks.is_none().then_some(whole_after.as_secs_f64());
    let waited = waited_for_processors().zip(waited).map(|(now, before)| now.saturating_sub(before));
    let crowded = waited.map(|waited| waited.as_secs_f64() / began.elapsed().as_secs_f64());
    let mut round = Round { round: number, fault: fault.text(system), whole_again_s, crowded, ..Round::default() };
    round.take(clients.check(), began_ns);
    round.wrong.extend(lacks.map(|lacks| format!("not whole after {WHOLE_LIMIT:?}: {lacks}")));
    round
}

/// How long something on this machine has waited for a processor since it started, if its kernel tells.
fn waited_for_processors() -> Option<Duration> {
    let pressure = std::fs::read_to_string("/proc/pressure/cpu").ok()?;
    let total = pressure.lines().next()?.split("total=").nth(1)?;
    Some(Duration::from_micros(total.trim().parse().ok()?))
}

/// Waits until the system is whole, and stays so for a moment: a rank may be found dead only when it is back. How long that
/// took from `began` on, and what is missing if it took too long.
fn wait_until_whole(system: &System, began: Instant) -> (Duration, Option<String>) {
    let mut whole_since = None;
    loop {
        let lacks = system.lacks();
        let now = began.elapsed();
        match lacks {
            None if now >= *whole_since.get_or_insert(now) + AFTER => return (whole_since.unwrap_or(now), None),
            None => {}
            Some(lacks) if now > WHOLE_LIMIT => return (now, Some(lacks)),
            Some(_) => whole_since = None,
        }
        std::thread::sleep(Duration::from_millis(250));
    }
}

impl Round {
    fn take(&mut self, told: Told, began_ns: u64) {
        (self.operations, self.places, self.wrong) = (told.operations, told.places, told.wrong);
        for (operation, ended_ns, _, error) in told.slow {
            if let Some(error) = error {
                *self.errors.entry(format!("{operation}: {error}")).or_default() += 1;
            }
            let after_s = ended_ns.saturating_sub(began_ns) as f64 / 1e9;
            let longest = self.served_again_s.entry(operation).or_default();
            *longest = longest.max(after_s);
        }
    }
}

/// The round that a time lies in.
fn place(begins: &Begins, at_ns: u64) -> &str {
    let round = begins.iter().rev().find(|(began_ns, _)| *began_ns <= at_ns);
    round.map_or("before the first fault", |(_, name)| name)
}
