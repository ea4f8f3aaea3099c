//! `dmg system health`: what is wrong, since when, and what mends it.
//!
//! Any server can answer. The request is hedged: while none has answered, more and more hosts are asked, so hung ones cost little time.

use crate::context::{Context, ask_host};
use clap::Args;
use daos_cli::{Outcome, Spinner};
use daos_common::{Der, Error, Result};
use daos_proto::control::status::error_of;
use daos_proto::control::{Ctl, expiry};
use daos_proto::ctl::{HealthReq, PingReq};
use daos_proto::health::{Condition, Kind, Severity};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// Longer than a server waits for the replicas, and then for the other hosts.
const TIMEOUT: Duration = Duration::from_secs(12);
/// How long a host may take to show that it is alive.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// After each such time, twice as many hosts are tried.
const HEDGE: Duration = Duration::from_millis(250);
/// Most servers that examine the system at once.
const EXAMINERS_MAX: usize = 2;
/// Most conditions of one kind that are shown without `--verbose`.
const SHOWN_MAX: usize = 10;

/// Options of `system health`.
#[derive(Args)]
pub struct Health {
    /// Show all conditions in full, and not only ten causes of each kind
    #[arg(short = 'v', long)]
    verbose: bool,
}

impl Health {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        let mut conditions = examine(context).await.unwrap_or_else(|error| vec![unanswered(&error)]);
        let now = SystemTime::now();
        conditions.extend(context.config.caller.transport().into_iter().flat_map(|own| expiry::of_component(own, now)));
        conditions.sort_by(|a, b| (b.severity, &a.kind).cmp(&(a.severity, &b.kind)));
        let worst = Severity::worst(&conditions);
        let listed: Vec<Value> = conditions.iter().map(|it| to_json(it, now)).collect();
        let text = format!("System {}: {}\n{}", context.sys(), worst.status(), self.list(&conditions, now));
        let failure = (worst > Severity::Notice).then(|| Der::MISC.err("the system is not healthy"));
        Ok(Outcome::new(json!({ "health": worst.status(), "conditions": listed }), text).with_failure(failure))
    }

    fn list(&self, conditions: &[Condition], now: SystemTime) -> String {
        let (mut text, most) = (String::new(), if self.verbose { usize::MAX } else { SHOWN_MAX });
        let roots = Vec::from_iter(conditions.iter().filter(|it| self.verbose || it.cause.is_empty()));
        for alike in roots.chunk_by(|a, b| (a.severity, &a.kind) == (b.severity, &b.kind)) {
            for it @ Condition { kind, subject, detail, remedy, .. } in alike.iter().take(most) {
                let (severity, since) = (it.severity().as_str_name(), since(it, now));
                text += &format!("\n{severity} {kind}: {subject}, since {since}\n  {detail}\n");
                let title = it.title();
                let effects = Vec::from_iter(conditions.iter().filter(|other| other.cause == title));
                for alike in effects.chunk_by(|a, b| a.kind == b.kind) {
                    let more = if alike.len() > 1 { format!(", and {} more", alike.len() - 1) } else { String::new() };
                    text += &format!("  Effect: {}{more}\n", alike[0].title());
                }
                text += &format!("  Remedy: {remedy}\n");
            }
            if alike.len() > most {
                text += &format!("\n... and {} more of kind {}: see --verbose\n", alike.len() - most, alike[0].kind);
            }
        }
        text
    }
}

/// The first answer of a server; else the first error, or one that says more than that a host is unreachable.
async fn examine(context: &Context) -> Result<Vec<Condition>> {
    let _spinner = Spinner::start("examining the system", context.quiet);
    let (mut calls, examiners) = (JoinSet::new(), Arc::new(Semaphore::new(EXAMINERS_MAX)));
    for (number, host) in (1_u32..).zip(context.config.hosts.clone()) {
        let (caller, examiners, sys) = (context.config.caller.clone(), examiners.clone(), context.sys());
        calls.spawn(async move {
            tokio::time::sleep(HEDGE * number.ilog2()).await;
            drop(examiners.acquire().await);
            // The kernel accepts connections for a server that hangs.
            let ping =
                |mut client: Ctl| async move { client.ping(PingReq {}).await.map(|answer| answer.map(|_| client)) };
            let mut client = ask_host(&caller, &host, PROBE_TIMEOUT, ping).await.map_err(|error| error.at(&host))?;
            let _examining = examiners.acquire().await;
            let answer = tokio::time::timeout(TIMEOUT, client.system_health(HealthReq { sys })).await;
            let answer = answer.map_err(|_| Der::TIMEDOUT.err(format!("{host}: no answer within {TIMEOUT:?}")))?;
            answer.map_err(|status| error_of(&status).at(&host))
        });
    }
    let mut errors = Vec::new();
    while let Some(call) = calls.join_next().await {
        match call.map_err(|error| Der::MISC.err(error.to_string()))? {
            Ok(answer) => return Ok(answer.into_inner().conditions),
            Err(error) => errors.push(error),
        }
    }
    let telling = errors.into_iter().min_by_key(|error| error.code() == Der::UNREACH);
    Err(telling.unwrap_or_else(|| Der::INVAL.err("the host list is empty")))
}

fn unanswered(error: &Error) -> Condition {
    let (kind, remedy) = match error.code() {
        Der::UNREACH | Der::TIMEDOUT => {
            (Kind::HostDown, "`systemctl start daos_server` on the hosts; check `hostlist` and the network")
        }
        _ => (
            Kind::Unknown,
            "check `name` and `transport_config` in daos_control.yml, and that the servers are as new as dmg",
        ),
    };
    kind.found(Severity::Error, "all hosts", format!("no server could be asked: {}", error.message()), remedy)
}

fn since(condition: &Condition, now: SystemTime) -> String {
    daos_cli::utc(now.checked_sub(Duration::from_millis(condition.age_ms)).unwrap_or(UNIX_EPOCH).max(UNIX_EPOCH))
}

fn to_json(it: &Condition, now: SystemTime) -> Value {
    json!({
        "kind": it.kind, "severity": it.severity().name(), "subject": it.subject, "detail": it.detail, "remedy": it.remedy,
        "since": since(it, now), "age_s": it.age_ms / 1000, "cause": Some(&it.cause).filter(|cause| !cause.is_empty()),
    })
}
