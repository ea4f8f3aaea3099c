//! `dmg support collect-log`: every server collects its logs, configuration and state in a folder on its own host; what dmg
//! itself can tell of the system goes into the same folder here.

use super::storage::error_lines;
use crate::context::{ByHost, Context, LONG_TIMEOUT};
use clap::{Args, Subcommand};
use daos_cli::support::{Collect, LogKinds, Part, archive, keep};
use daos_cli::{Outcome, Table};
use daos_common::{Error, Result};
use daos_proto::ctl::CollectLogReq;
use serde_json::{Map, Value, json};

/// What dmg is asked about the system.
const QUESTIONS: [&str; 9] = [
    "system query -v",
    "system get-prop",
    "system list-pools",
    "system leader-query",
    "system get-attr",
    "network scan",
    "storage scan -v",
    "storage query list-devices --health",
    "storage query usage",
];

/// `support`.
#[derive(Subcommand)]
pub enum Support {
    /// Collect logs, configuration and state of the servers
    CollectLog(CollectLog),
}

/// Options of `support collect-log`.
#[derive(Args)]
pub struct CollectLog {
    #[command(flatten)]
    collect: Collect,
    #[command(flatten)]
    kinds: LogKinds,
}

impl Support {
    /// Runs it. `answer` carries out another command line of dmg.
    pub async fn run(self, context: &Context, answer: impl AsyncFn(&str) -> Result<Outcome>) -> Result<Outcome> {
        let Support::CollectLog(CollectLog { collect, kinds }) = self;
        // Wrong dates are better told before anything is made.
        collect.period()?;
        let kinds = kinds.chosen()?;
        let folder = collect.make_folder()?;
        let request = collect.request(&folder);
        if kinds.is_none() {
            for question in QUESTIONS {
                let said = match Box::pin(answer(question)).await {
                    Ok(outcome) => outcome.whole_text(),
                    Err(error) => format!("{error}\n"),
                };
                keep(
                    &format!("dmg_{}", question.replace(" -", "_").replace(' ', "_")),
                    said.as_bytes(),
                    &folder.join("DmgSystemLogs"),
                )?;
            }
        }
        let mut parts = collect.parts(kinds.as_deref());
        parts.extend(collect.archive.then_some((Part::Archive, "")));
        let mut wrong: ByHost<()> = ByHost { answers: Default::default(), errors: Default::default() };
        for (part, command) in parts {
            let request = CollectLogReq { log_function: part as i32, log_cmd: command.to_string(), ..request.clone() };
            let ask = move |mut client: daos_proto::control::Ctl| {
                let request = request.clone();
                async move { client.collect_log(request).await }
            };
            let hosts = context.each_host(&format!("collecting: {part:?}"), LONG_TIMEOUT, ask).await;
            if let Some(error) = hosts.failure().filter(|_| collect.stop_on_error) {
                return Err(error);
            }
            for (host, error) in hosts.errors {
                let error = error.at(format!("{part:?}"));
                let all = match wrong.errors.remove(&host) {
                    Some(before) => Error::new(before.code(), format!("{}; {}", before.message(), error.message())),
                    None => error,
                };
                wrong.errors.insert(host, all);
            }
        }
        let mut text = error_lines(&wrong);
        let mut table = Table::new(&["Hosts", "Folder"]);
        context.config.hosts.iter().for_each(|host| table.row([host.clone(), folder.display().to_string()]));
        text.push_str(&table.render());
        if collect.archive {
            text.push_str(&format!("Archive: {}, and the same on each host\n", archive(&folder)?.display()));
        }
        let errors: Map<String, Value> =
            wrong.errors.iter().map(|(host, it)| (host.clone(), json!(it.to_string()))).collect();
        let failure = wrong.failure();
        Ok(Outcome::new(json!({ "host_errors": errors, "target_folder": folder }), text).with_failure(failure))
    }
}
