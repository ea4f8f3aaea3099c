//! `dmg server set-logmasks` and `dmg server-version`.

use super::storage::{by_host_json, error_lines};
use crate::context::{CALL_TIMEOUT, Context};
use clap::{Args, Subcommand};
use daos_cli::{Outcome, Table};
use daos_common::{Der, Result};
use daos_proto::ctl::SetLogMasksReq;
use daos_proto::mgmt::GetAttachInfoReq;
use serde_json::{Value, json};

/// `server`.
#[derive(Subcommand)]
pub enum Server {
    /// Change what the engines log, until they are restarted
    #[command(alias = "slm")]
    SetLogmasks(SetLogMasks),
}

/// Options of `server set-logmasks`.
#[derive(Args)]
pub struct SetLogMasks {
    /// LEVEL or FACILITY=LEVEL,...; without, those of the configuration
    #[arg(short = 'm', long, value_name = "MASKS")]
    masks: Option<String>,
    /// Debug streams (-d), all of which engines always log
    #[arg(long, value_name = "STREAMS")]
    streams: Option<String>,
    /// Only these facilities; the others log errors
    #[arg(short = 's', long, value_name = "FACILITIES")]
    subsystems: Option<String>,
}

impl Server {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        let Server::SetLogmasks(SetLogMasks { masks, streams, subsystems }) = self;
        let request = SetLogMasksReq {
            sys: context.sys(),
            reset_masks: masks.is_none(),
            reset_streams: streams.is_none(),
            reset_subsystems: subsystems.is_none(),
            masks: masks.unwrap_or_default(),
            streams: streams.unwrap_or_default(),
            subsystems: subsystems.unwrap_or_default(),
        };
        let ask = move |mut client: daos_proto::control::Ctl| {
            let request = request.clone();
            async move { client.set_engine_log_masks(request).await }
        };
        let mut hosts = context.each_host("changing log masks", CALL_TIMEOUT, ask).await;
        // A host on which one engine failed is one that failed.
        for (host, answer) in std::mem::take(&mut hosts.answers) {
            if answer.errors.iter().all(String::is_empty) {
                hosts.answers.insert(host, answer);
                continue;
            }
            let outcome = |error: &String| if error.is_empty() { "updated".to_string() } else { error.clone() };
            let engines =
                answer.errors.iter().enumerate().map(|(index, error)| format!("engine-{index}: {}", outcome(error)));
            hosts.errors.insert(host, Der::MISC.err(engines.collect::<Vec<_>>().join(", ")));
        }
        let mut text = error_lines(&hosts);
        if !hosts.answers.is_empty() {
            let names: Vec<&str> = hosts.answers.keys().map(String::as_str).collect();
            text.push_str(&format!("Engine log-masks updated successfully on {}\n", names.join(", ")));
        }
        let json = by_host_json(&hosts, "HostStorage", |_| Value::Null);
        Ok(Outcome::new(json, text).with_failure(hosts.failure()))
    }
}

/// `dmg server-version`.
pub async fn version(context: &Context) -> Result<Outcome> {
    const NAME: &str = "DAOS Control Server";
    let request = GetAttachInfoReq { sys: context.sys(), all_ranks: true, ..Default::default() };
    let answer = context
        .mgmt("asking for the version", CALL_TIMEOUT, |mut client| {
            let request = request.clone();
            async move { client.get_attach_info(request).await }
        })
        .await?;
    let build = answer.build_info.unwrap_or_default();
    let version = format!("{}.{}.{}", build.major, build.minor, build.patch);
    Ok(Outcome::new(json!({ "name": NAME, "version": version }), format!("{NAME} v{version}")).with_release(&build.tag))
}

/// A table with a line for each host that has something to say; those that failed stand before it.
pub(super) fn lines_by_host<T>(
    hosts: &crate::context::ByHost<T>,
    titles: &[&str],
    rows: impl Fn(&T) -> Vec<Vec<String>>,
) -> String {
    let mut table = Table::new(&[&["Hosts"], titles].concat());
    for (host, answer) in &hosts.answers {
        for row in rows(answer) {
            table.row(std::iter::once(host.clone()).chain(row));
        }
    }
    error_lines(hosts) + &if table.is_empty() { String::new() } else { table.render() }
}
