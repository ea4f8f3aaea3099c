//! Large probes of the targets' ports. SWIM's small messages to the service thread get through a switch that drops jumbo frames, and
//! through a firewall that closes a target's port.
//!
//! Each engine probes the next [`PROBED`] ranks, so each is probed by as many, whatever the size of the system. A probe has a connection of
//! its own, since a lost frame blocks all that follows it. Cost: for each of their targets, [`PROBE_BYTES`] both ways in each [`PERIOD`].

use super::cluster::Cluster;
use crate::node::conditions::{Condition, Kind, Severity};
use daos_common::{Der, Rank};
use daos_fabric::Request;
use daos_wire::Opcode;
use daos_wire::mgmt::{RankInfoReply, RankInfoRequest};
use daos_wire::peers::FailedProbes;
use futures_util::future::{join, join_all};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

/// With two engines on a host, at least two of them are on others.
const PROBED: usize = 3;
/// More than a jumbo frame.
const PROBE_BYTES: usize = 12 << 10;
const PERIOD: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(4);
/// Rounds in a row that fail before it is reported.
const ROUNDS: u32 = 3;
/// Engines that have to agree before a target counts as cut off.
const WITNESSES: usize = 2;

/// What is known of a rank that this one probes.
#[derive(Default)]
struct Probed {
    /// Of its targets; asked for again after a failure.
    uris: Vec<String>,
    failed: Vec<u32>,
    failed_rounds: u32,
}

impl Cluster {
    /// Runs as long as the engine.
    pub(super) async fn watch_ports(self: Rc<Self>) {
        let (own, mut known, mut raised) = (self.node.rank(), BTreeMap::<Rank, Probed>::new(), Vec::<String>::new());
        self.node.runtime.sleep(PERIOD).await;
        loop {
            let mut next = self.group_ranks();
            next.retain(|rank| self.is_live_peer(*rank) && self.routes.detour(*rank).is_none());
            next.sort_by_key(|rank| (*rank < own, *rank));
            known = next.into_iter().take(PROBED).map(|rank| (rank, known.remove(&rank).unwrap_or_default())).collect();
            let round = async {
                join_all(known.iter_mut().map(|(rank, probed)| self.probe_rank(*rank, probed))).await;
                let found = self.judge_ports(&known).await;
                raised.retain(|subject| found.iter().all(|it| it.subject != *subject));
                raised.drain(..).for_each(|subject| self.node.conditions.clear(Kind::Port, &subject));
                raised.extend(found.iter().map(|it| it.subject.clone()));
                found.into_iter().for_each(|condition| self.node.conditions.raise(condition));
            };
            join(round, self.node.runtime.sleep(PERIOD)).await;
        }
    }

    async fn probe_rank(self: &Rc<Self>, rank: Rank, probed: &mut Probed) {
        if probed.uris.is_empty() || probed.failed_rounds > 0 {
            let info = self
                .call_rank_within::<_, RankInfoReply>(rank, Opcode::RankInfo, &RankInfoRequest::default(), TIMEOUT)
                .await;
            // A rank that answers nothing at all is SWIM's business.
            probed.uris = info.into_iter().flat_map(|info| info.context_uris).skip(1).collect();
        }
        let answers = join_all(probed.uris.iter().map(|uri| self.probe_port(uri))).await;
        probed.failed = (0..).zip(answers).filter_map(|(target, answers)| (!answers).then_some(target)).collect();
        probed.failed_rounds = if probed.failed.is_empty() { 0 } else { probed.failed_rounds + 1 };
    }

    async fn probe_port(&self, uri: &str) -> bool {
        static PAYLOAD: [u8; PROBE_BYTES] = [0; PROBE_BYTES];
        let endpoint = self.node.runtime.endpoint();
        let Ok(peer) = endpoint.peer(uri) else { return false };
        let request = Request { opcode: Opcode::Ping as u16, body: Vec::new(), payload: &[&PAYLOAD], timeout: TIMEOUT };
        let failure = endpoint.call_authenticated(&peer, request).await.err().map(|error| error.code());
        if failure == Some(Der::TIMEDOUT) {
            // TCP would wait for minutes before it tries again.
            endpoint.disconnect(&peer);
        }
        !matches!(failure, Some(Der::TIMEDOUT | Der::UNREACH))
    }

    /// Blames the ranks that fail, and tells them; or this one, if all of several fail.
    async fn judge_ports(self: &Rc<Self>, known: &BTreeMap<Rank, Probed>) -> Vec<Condition> {
        let own = self.node.rank();
        let condition = |rank: Rank, detail| Condition {
            kind: Kind::Port,
            severity: Severity::Warning,
            subject: format!("rank {rank}"),
            detail,
            remedy: "check the MTU of its interface and switch port (`ping -M do -s 8972`), \
                     and that no firewall closes its targets' ports"
                .into(),
        };
        let failing = Vec::from_iter(known.iter().filter(|(_, it)| it.failed_rounds >= ROUNDS));
        if !failing.is_empty() && known.len() > 1 && known.values().all(|it| it.failed_rounds > 0) {
            return vec![condition(own, "its small messages get through, but no large ones".into())];
        }
        let tell = async |(rank, probed): (&Rank, &Probed)| {
            let report = FailedProbes { from: own, targets: probed.failed.clone() };
            // The next round repeats it.
            let _ = self.call_rank_within::<_, ()>(*rank, Opcode::ProbesFailed, &report, TIMEOUT).await;
            condition(
                *rank,
                format!("it is alive, but its targets {:?} don't answer large messages of rank {own}", probed.failed),
            )
        };
        join_all(failing.into_iter().map(tell)).await
    }

    pub(crate) fn hear_failed_probes(&self, FailedProbes { from, targets }: FailedProbes) {
        if self.is_member(from) {
            self.routes.failed_probes.borrow_mut().insert(from, (self.node.runtime.now(), targets));
        }
    }

    /// Whether large messages of several engines don't reach a target of this one.
    pub(crate) fn is_cut_off(&self, target: u32) -> bool {
        let (now, reports) = (self.node.runtime.now(), self.routes.failed_probes.borrow());
        reports.values().filter(|(at, targets)| now - *at < 2 * PERIOD + TIMEOUT && targets.contains(&target)).count()
            >= WITNESSES
    }
}
