//! Which release the servers of ranks run. Each is asked: a record in the system database would be missing whenever a rank joins under
//! an older leader, as it does in a rolling upgrade.

use super::ranks_text;
use crate::context::{Context, ask_host};
use daos_cli::{Table, UNTOLD_RELEASE};
use daos_common::Der;
use daos_proto::control::Ctl;
use daos_proto::ctl::PingReq;
use daos_proto::mgmt::SystemMember;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::task::JoinSet;

/// How long a host that is down delays the query.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The release of each server that has answered, by its address.
pub struct Releases(BTreeMap<String, String>);

impl Releases {
    /// Asks the servers of these members, all at once.
    pub async fn ask(context: &Context, members: &[SystemMember]) -> Releases {
        let mut calls = JoinSet::new();
        for host in members.iter().map(|member| member.addr.clone()).collect::<BTreeSet<_>>() {
            let caller = context.config.caller.clone();
            calls.spawn(async move {
                let ping = |mut client: Ctl| async move { client.ping(PingReq {}).await };
                let release = match tokio::time::timeout(TIMEOUT, ask_host(&caller, &host, TIMEOUT, ping)).await.ok()? {
                    Ok(answer) if !answer.release.is_empty() => answer.release,
                    Ok(_) => UNTOLD_RELEASE.into(),
                    // With certificates, a server refuses the methods that it doesn't know.
                    Err(error) if matches!(error.code(), Der::NOSYS | Der::NO_PERM) => UNTOLD_RELEASE.into(),
                    Err(_) => return None,
                };
                Some((host, release))
            });
        }
        Releases(calls.join_all().await.into_iter().flatten().collect())
    }

    /// That of a member's server; null if it hasn't answered.
    pub fn json(&self, member: &SystemMember) -> Value {
        self.0.get(&member.addr).cloned().into()
    }

    /// The ranks of each release; empty without members.
    pub fn table(&self, members: &[SystemMember]) -> String {
        let mut ranks: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
        for member in members {
            ranks.entry(self.0.get(&member.addr).map_or("no answer", String::as_str)).or_default().push(member.rank);
        }
        let mut table = Table::new(&["Rank", "Release"]);
        for (release, ranks) in &ranks {
            table.row([ranks_text(ranks), release.to_string()]);
        }
        if ranks.is_empty() { String::new() } else { format!("\n{}", table.render()) }
    }
}
