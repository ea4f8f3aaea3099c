//! The diagnosis of a system of 300 hosts, from answers that are made up.

use super::diagnosis::{Answer, Answers, diagnose};
use super::metrics;
use daos_common::Der;
use daos_proto::ctl::system_view::{Member, Pool};
use daos_proto::ctl::{EngineHealthResp, HostHealthResp, SystemView};
use daos_proto::health::{Condition, Kind, Severity};
use std::time::Instant;

/// Host `hN` has rank N. `h0` leads the management service, and rank 10 the pool's, which is on ranks 10 to 12.
fn conditions(change: impl FnOnce(&mut Answers)) -> Vec<Condition> {
    let member = |rank| Member { rank, host: format!("h{rank}"), state: "joined".into(), ..Default::default() };
    let pool = Pool { uuid: "p-1".into(), label: "tank".into(), state: "Ready".into(), replicas: vec![10, 11, 12] };
    let view = SystemView { members: (0..300).map(member).collect(), pools: vec![pool], ..Default::default() };
    let answer = |rank: u32| {
        let [replicas, leaders] =
            [(10..13).contains(&rank), rank == 10].map(|has| Vec::from_iter(has.then(|| "p-1".to_owned())));
        let engines = vec![EngineHealthResp { rank, replicas, leaders, ..Default::default() }];
        let view = (rank < 3).then(|| SystemView { leads: rank == 0, ..view.clone() });
        let report = HostHealthResp { engines, view, ..Default::default() };
        (format!("h{rank}"), Ok(Answer { report, clock_ms: 0..=10, received: Instant::now() }))
    };
    let mut answers = (0..300).map(answer).collect();
    change(&mut answers);
    diagnose(&["h0", "h1", "h2"].map(String::from), &answers)
}

fn named(change: impl FnOnce(&mut Answers)) -> Vec<String> {
    conditions(change).iter().map(|it| format!("{} {}", it.kind, it.subject)).collect()
}

fn host(answers: &mut Answers, number: u32) -> &mut Answer {
    answers.get_mut(&format!("h{number}")).unwrap().as_mut().unwrap()
}

/// Aim: what couldn't be asked is a condition, and is told apart from what is known to be down.
#[test]
fn silence_is_never_healthy() {
    let failing = |host: &str, code: Der| named(|all| _ = all.insert(host.into(), Err(code.err(""))));
    assert!(named(|_| ()).is_empty());
    assert_eq!(failing("h10", Der::TIMEDOUT), ["host_down host h10", "unknown pool tank"]);
    assert_eq!(
        failing("h0", Der::UNREACH),
        ["ms_quorum management service", "host_down host h0", "ms_replica host h0"]
    );
    assert_eq!(failing("h0", Der::NOSYS), ["unknown management service", "version host h0"]);
    assert_eq!(named(|all| host(all, 20).report.engines[0].status = Der::TIMEDOUT.rc()), ["unknown rank 20"]);
    assert_eq!(named(|all| host(all, 11).report.engines.clear()), ["rank_down rank 11", "service_replica pool tank"]);
    assert_eq!(named(|all| host(all, 10).report.engines[0].leaders.clear()), ["service_quorum pool tank"]);
}

/// Aim: the election after a leader's stop is an effect of that, and an error only if it lasts or has no quorum.
#[test]
fn an_election_is_no_error_at_first() {
    let election = |stopped: &[u32], age_ms| {
        let found = conditions(|all| {
            stopped.iter().for_each(|rank| host(all, *rank).report.engines.clear());
            let known = Condition { age_ms, ..Kind::ServiceQuorum.found(Severity::Warning, "pool tank", "", "") };
            host(all, 2).report.view.as_mut().unwrap().known = vec![known];
        });
        found.into_iter().find(|it| it.is(Kind::ServiceQuorum)).map(|it| (it.severity(), it.cause)).unwrap()
    };
    assert_eq!(election(&[10], 0), (Severity::Warning, "rank_down: rank 10".to_owned()));
    assert_eq!(election(&[10], 20_000), (Severity::Error, String::new()));
    assert_eq!(election(&[10, 11], 0), (Severity::Error, String::new()));
}

/// Aim: the odd clock or version is named, and a slow answer is no wrong clock.
#[test]
fn clocks_and_versions_are_compared() {
    assert_eq!(named(|all| host(all, 0).clock_ms = 1500..=1510), ["clock host h0"]);
    assert_eq!(named(|all| host(all, 7).clock_ms = i64::MIN..=i64::MIN), ["clock host h7"]);
    assert!(named(|all| host(all, 7).clock_ms = -4000..=5).is_empty());
    assert_eq!(named(|all| host(all, 7).report.engines[0].version = "next".into()), ["version engines"]);
}

/// Aim: what many ranks report is one condition, at its worst, with the pool's label and the age that a replica remembers.
#[test]
fn conditions_are_merged() {
    let full =
        |severity, subject| Kind::PoolSpace.found(severity, subject, "/mnt/p-1 is full", "`dmg pool extend p-1`");
    let found = conditions(|all| {
        for rank in 0..300 {
            let severity = if rank == 99 { Severity::Error } else { Severity::Warning };
            host(all, rank).report.engines[0].conditions.push(full(severity, "pool p-1"));
        }
        host(all, 2).report.view.as_mut().unwrap().known =
            vec![Condition { age_ms: 70_000, ..full(Severity::Warning, "pool tank") }];
    });
    let [one] = &found[..] else { panic!("{found:?}") };
    assert_eq!(
        (&*one.detail, &*one.remedy, one.age_ms >= 70_000),
        ("/mnt/p-1 is full", "`dmg pool extend tank`", true)
    );
    let text = metrics::text("a\"b", &found);
    assert!(text.contains(r#"system_health_status{system="a\"b"} 2"#), "{text}");
    assert!(text.contains(r#"kind="pool_space",severity="error",subject="pool tank"}"#), "{text}");
}

/// Aim: the manual has each kind.
#[test]
fn kinds_are_documented() {
    for kind in Kind::ALL {
        assert!(include_str!("../../../docs/health.md").contains(&format!("`{}`", kind.name())), "{kind:?}");
    }
}
