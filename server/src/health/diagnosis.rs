//! From the hosts' answers to the system's conditions: adds what only a comparison shows, and what the missing answers mean.

use crate::system::{MemberState, PoolState, ranks};
use daos_common::{Der, Error, Result};
use daos_proto::ctl::system_view::{Member, Pool};
use daos_proto::ctl::{EngineHealthResp, HostHealthResp, SystemView};
use daos_proto::health::Severity::{self, Notice, Warning};
use daos_proto::health::{Condition, Kind};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Instant;

/// How far a clock may be from the median.
const CLOCK_OFFSET_MAX_MS: i64 = 1000;
/// A device is slow from the first latency if that is so many times its peers' median, and from the second in any case.
const SLOW_MS: [u32; 2] = [100, 1000];
const SLOW_FACTOR: u32 = 10;
/// An election of a pool service's leader that takes longer has failed.
const ELECTION_MAX_MS: u64 = 15_000;
const UPGRADE: &str =
    "install the same packages on all hosts, and `systemctl restart daos_server` on one after another";

/// What a host has said.
pub(super) struct Answer {
    pub(super) report: HostHealthResp,
    /// Bounds of what its clock showed when the examination began.
    pub(super) clock_ms: RangeInclusive<i64>,
    pub(super) received: Instant,
}

/// By `host:port`.
pub(super) type Answers = BTreeMap<String, Result<Answer>>;

struct Evidence<'a> {
    answers: &'a Answers,
    /// The leader's, or else the newest.
    view: &'a SystemView,
    engines: BTreeMap<u32, &'a EngineHealthResp>,
}

/// Whether an administrator has taken a rank out of the system.
pub(super) fn is_retired(member: &Member) -> bool {
    member.state == MemberState::AdminExcluded.name()
}

/// An older server doesn't know the call. With certificates, it lets nobody make it.
fn is_older(error: &Error) -> bool {
    matches!(error.code(), Der::NOSYS | Der::NO_PERM)
}

/// The conditions, the worst first.
pub(super) fn diagnose(replicas: &[String], answers: &Answers) -> Vec<Condition> {
    let (reports, none) = (|| answers.values().flatten().map(|answer| &answer.report), SystemView::default());
    let view = reports().flat_map(|it| &it.view).max_by_key(|it| (it.leads, it.version)).unwrap_or(&none);
    let engines = reports().flat_map(|it| &it.engines).map(|it| (it.rank, it)).collect();
    let evidence = Evidence { answers, view, engines };
    let mut found: Vec<Condition> = evidence.engines.values().flat_map(|it| it.conditions.clone()).collect();
    for (host, answer) in answers {
        let ranks = view.members.iter().filter(|it| it.host == *host && answer.is_err()).map(|it| it.rank);
        let own = of_host(host, answer, replicas).into_iter();
        found.extend(own.map(|it| if it.ranks.is_empty() { it.of_ranks(ranks.clone()) } else { it }));
    }
    found.extend(evidence.of_management(replicas));
    found.extend(view.members.iter().filter_map(|member| Some(evidence.of_member(member)?.of_ranks([member.rank]))));
    found.extend(view.pools.iter().filter_map(|pool| evidence.of_pool(pool)));
    found.extend(of_clocks(answers));
    found.extend(evidence.of_latencies());
    let servers =
        answers.iter().filter_map(|(host, it)| Some((&it.as_ref().ok()?.report.version, format!("host {host}"))));
    found.extend(of_versions("servers", servers));
    let running = evidence.engines.values().filter(|it| it.status == 0);
    found.extend(of_versions("engines", running.map(|it| (&it.version, format!("rank {}", it.rank)))));
    let mut conditions = evidence.finish(found);
    super::causes::assign(&mut conditions);
    conditions
}

fn of_host(host: &str, answer: &Result<Answer>, replicas: &[String]) -> Vec<Condition> {
    let subject = format!("host {host}");
    let error = match answer {
        Ok(answer) => {
            let placed = |it: &Condition| Condition {
                subject: format!("{subject} {}", it.subject).trim_end().into(),
                ..it.clone()
            };
            return answer.report.conditions.iter().map(placed).collect();
        }
        Err(error) if is_older(error) => {
            return vec![Kind::Version.found(
                Warning,
                &subject,
                "its daos_server is older, and doesn't tell its health",
                UPGRADE,
            )];
        }
        Err(error) => error,
    };
    let (kind, remedy) = match error.code() {
        Der::BAD_CERT => {
            (Kind::Certificate, "check its clock, and renew the certificates: `daos_server certs generate`")
        }
        _ => (Kind::HostDown, "check the host and its network; `systemctl restart daos_server` there"),
    };
    let mut found = vec![kind.found(Warning, &subject, error.message(), remedy)];
    if replicas.iter().any(|it| it == host) {
        let remedy = "bring the host back, or a new one at its address (`dmg storage format --replace -l HOST`)";
        found.push(Kind::ManagementReplica.found(Warning, &subject, "its replica doesn't answer", remedy));
    }
    found
}

impl Evidence<'_> {
    fn of_management(&self, replicas: &[String]) -> Vec<Condition> {
        let (mut found, subject) = (Vec::new(), "management service");
        let has_older =
            replicas.iter().any(|host| matches!(self.answers.get(host), Some(Err(error)) if is_older(error)));
        if !self.view.leads && has_older {
            found.push(Kind::Unknown.found(
                Warning,
                subject,
                "an older server leads it, or none",
                "`dmg system leader-query`",
            ));
        } else if !self.view.leads {
            let remedy = "start most of its replicas; if they are lost for good, `daos_server ms recover` or `daos_server ms restore`";
            let detail = format!("no leader answers among {}", replicas.join(", "));
            found.push(Kind::ManagementQuorum.found(Severity::Error, subject, detail, remedy));
        }
        if self.view.members.is_empty() {
            let remedy = "start the replicas of the management service; in a new system, `dmg storage format`";
            found.push(Kind::Unknown.found(Warning, "system", "no ranks or pools are known", remedy));
        }
        let is_whole = |policy: &&String| {
            ["exclude", "pool_exclude", "pool_rebuild"].iter().all(|word| policy.split(';').any(|it| it == *word))
        };
        if let Some(policy) = self.view.self_heal.as_ref().filter(|policy| !is_whole(policy)) {
            let remedy =
                "`dmg system set-prop 'self_heal:exclude;pool_exclude;pool_rebuild'`, `dmg system self-heal eval`";
            found.push(Kind::SelfHeal.found(
                Warning,
                "system",
                format!("self_heal is only {policy:?}: failures wait for an administrator"),
                remedy,
            ));
        }
        if self.view.is_being_checked {
            found.push(Kind::Checker.found(
                Warning,
                "system",
                "the checker keeps clients out",
                "`dmg check disable`, `dmg system start`",
            ));
        }
        found
    }

    fn of_member(&self, member: &Member) -> Option<Condition> {
        let Member { rank, host, state, info, age_ms } = member;
        let (subject, start) = (format!("rank {rank}"), format!("`dmg system start --ranks {rank}`"));
        if ![MemberState::Joined, MemberState::CheckerStarted].iter().any(|it| it.name() == state) {
            let (severity, remedy) = match is_retired(member) {
                true => (Notice, format!("`dmg system clear-exclude --ranks {rank}`, {start}")),
                false => (Warning, format!("{start}; if it is gone for good, `dmg system exclude --ranks {rank}`")),
            };
            let detail = format!("it is {state} on {host}{}{info}", if info.is_empty() { "" } else { ": " });
            return Some(Condition { age_ms: *age_ms, ..Kind::RankDown.found(severity, &subject, detail, remedy) });
        }
        // A host that hasn't answered has a condition of its own.
        self.answers.get(host)?.as_ref().ok()?;
        let status = self.engines.get(rank).map_or(Der::NO_SERVICE.rc(), |it| it.status);
        Some(match Error::from_status(status, "").err()?.code() {
            Der::NO_SERVICE => Kind::RankDown.found(Warning, &subject, format!("its engine on {host} isn't up"), start),
            Der::NOSYS => {
                Kind::Version.found(Warning, &subject, "its engine is older, and doesn't tell its health", UPGRADE)
            }
            code => {
                let remedy = format!("if that lasts: `dmg system stop --force --ranks {rank}`, {start}");
                Kind::Unknown.found(Warning, &subject, format!("its engine on {host} doesn't answer: {code}"), remedy)
            }
        })
    }

    fn of_latencies(&self) -> Vec<Condition> {
        let mut all: Vec<_> = self
            .engines
            .values()
            .flat_map(|it| it.latencies_ms.iter().map(|(name, ms)| (*ms, it.rank, name)))
            .collect();
        all.sort();
        let median = all.get(all.len().saturating_sub(1) / 2).map_or(0, |(ms, ..)| *ms);
        let limit = median.saturating_mul(SLOW_FACTOR).clamp(SLOW_MS[0], SLOW_MS[1]);
        let slow = all.into_iter().filter(|(ms, ..)| *ms >= limit).map(|(ms, rank, name)| {
            let detail = format!("a request takes {ms} ms; the median of all devices is {median} ms");
            let remedy =
                "see `dmesg` and what else uses the disk; if it stays slow, replace it as one that is about to fail";
            Kind::SlowDevice.found(Warning, &format!("rank {rank} device {name}"), detail, remedy).of_ranks([rank])
        });
        slow.collect()
    }

    /// Whether a rank may be working, though nothing was heard from it.
    fn is_unheard(&self, rank: u32) -> bool {
        let member = self.view.members.iter().find(|it| it.rank == rank && it.state == MemberState::Joined.name());
        member.is_some_and(|member| match self.engines.get(&rank) {
            Some(engine) => ![0, Der::NO_SERVICE.rc()].contains(&engine.status),
            None => self.answers.get(&member.host).is_none_or(Result::is_err),
        })
    }

    fn of_pool(&self, Pool { uuid, state, replicas, .. }: &Pool) -> Option<Condition> {
        let subject = format!("pool {uuid}");
        if state != PoolState::Ready.name() {
            return Some(Kind::PoolState.found(
                Notice,
                &subject,
                format!("it is in state {state}"),
                "wait; if that lasts, start its ranks",
            ));
        }
        let works = |rank: &u32| self.engines.get(rank).is_some_and(|it| it.replicas.contains(uuid));
        let (unheard, down): (BTreeSet<u32>, BTreeSet<u32>) =
            replicas.iter().filter(|rank| !works(rank)).partition(|rank| self.is_unheard(**rank));
        let all = ranks::format(replicas.iter().copied().collect::<BTreeSet<_>>());
        if self.engines.values().any(|it| it.leaders.contains(uuid)) {
            let causes = down.clone();
            let down = ranks::format(Some(down).filter(|down| !down.is_empty())?);
            let detail = format!("of its service's replicas on ranks {all}, those on {down} don't run");
            return Some(
                Kind::ServiceReplica
                    .found(
                        Warning,
                        &subject,
                        detail,
                        format!("`dmg system start --ranks {down}`; if they run, see their logs"),
                    )
                    .of_ranks(causes),
            );
        }
        if !unheard.is_empty() && 2 * down.len() < replicas.len() {
            let detail =
                format!("no leader of its service was found, and ranks {} could not be asked", ranks::format(unheard));
            return Some(Kind::Unknown.found(Warning, &subject, detail, format!("`dmg pool query {uuid}`")));
        }
        if 2 * down.len() < replicas.len() {
            let detail = format!("its service on ranks {all} has a majority, but has not elected a leader");
            let remedy =
                "if that lasts for more than some seconds, check the links between these ranks, and see their logs";
            return Some(Kind::ServiceQuorum.found(Warning, &subject, detail, remedy).of_ranks(down));
        }
        let remedy =
            format!("`dmg system start --ranks {all}`; if most replicas are lost for good, `dmg check` repairs it");
        Some(Kind::ServiceQuorum.found(
            Severity::Error,
            &subject,
            format!("its service on ranks {all} has no leader"),
            remedy,
        ))
    }

    /// Names pools by their labels, keeps the worst of equal conditions, and gives each the greatest age that anybody knows.
    fn finish(&self, mut found: Vec<Condition>) -> Vec<Condition> {
        let labelled = self.view.pools.iter().filter(|it| !it.label.is_empty());
        let labels: BTreeMap<&str, &str> = labelled.map(|it| (&*it.uuid, &*it.label)).collect();
        found.sort_by_key(|it| Reverse(it.severity));
        let mut merged = BTreeMap::new();
        for mut it in found {
            for text in [&mut it.subject, &mut it.detail, &mut it.remedy] {
                *text = with_labels(text, &labels);
            }
            let age_ms = it.age_ms;
            let kept = merged.entry((it.kind.clone(), it.subject.clone())).or_insert(it);
            kept.age_ms = kept.age_ms.max(age_ms);
        }
        for answer in self.answers.values().flatten() {
            for known in answer.report.view.iter().flat_map(|view| &view.known) {
                let age_ms = known.age_ms.saturating_add(answer.received.elapsed().as_millis() as u64);
                merged
                    .entry((known.kind.clone(), known.subject.clone()))
                    .and_modify(|it| it.age_ms = it.age_ms.max(age_ms));
            }
        }
        let mut all: Vec<Condition> = merged.into_values().collect();
        for election in all.iter_mut().filter(|it| it.is(Kind::ServiceQuorum) && it.age_ms > ELECTION_MAX_MS) {
            election.set_severity(Severity::Error);
        }
        all.sort_by_key(|it| Reverse(it.severity));
        all
    }
}

/// Replaces the UUIDs that are words of their own; those in paths stay.
fn with_labels(text: &str, labels: &BTreeMap<&str, &str>) -> String {
    let replace = |word: &str| {
        let uuid = word.trim_end_matches(|it: char| !it.is_alphanumeric());
        labels.get(uuid).map_or_else(|| word.to_owned(), |label| word.replace(uuid, label))
    };
    text.split_inclusive(' ').map(replace).collect()
}

/// Clocks that are off for certain, however slow the answers were.
fn of_clocks(answers: &Answers) -> Vec<Condition> {
    let mut clocks: Vec<_> =
        answers.iter().filter_map(|(host, it)| Some((host, &it.as_ref().ok()?.clock_ms))).collect();
    clocks.sort_by_key(|(_, clock)| clock.start());
    let Some(&(other, median)) = clocks.get(clocks.len().saturating_sub(1) / 2) else { return Vec::new() };
    let judge = |(host, clock): (&String, &RangeInclusive<i64>)| {
        let ahead = (clock.start().saturating_sub(*median.end()), "ahead of");
        let (offset_ms, way) = ahead.max((median.start().saturating_sub(*clock.end()), "behind"));
        let detail = format!("its clock is {:.1} s {way} the median, which {other} has", offset_ms as f64 / 1000.0);
        let remedy = "have all hosts follow one time server: `timedatectl set-ntp true`";
        (offset_ms > CLOCK_OFFSET_MAX_MS).then(|| Kind::Clock.found(Warning, &format!("host {host}"), detail, remedy))
    };
    clocks.into_iter().filter_map(judge).collect()
}

/// `all` has the version and name of each.
fn of_versions<'a>(subject: &str, all: impl Iterator<Item = (&'a String, String)>) -> Option<Condition> {
    let mut versions = BTreeMap::new();
    all.for_each(|(version, name)| versions.entry(version).or_insert((0, name)).0 += 1);
    let parts: Vec<String> = versions
        .iter()
        .map(|(version, (count, name))| format!("{count} of version {version}, such as {name}"))
        .collect();
    (parts.len() > 1).then(|| Kind::Version.found(Warning, subject, parts.join("; "), UPGRADE))
}
