//! Collective RPC: one request to many ranks, over a tree.
//!
//! Up to [`FAN_OUT`] ranks are asked directly. More are split into as many parts, and the first rank of each asks the others of
//! its part, in the same way: so nobody sends more than `FAN_OUT` requests, and the answers come back in as many bundles. For 512
//! ranks that is 16 messages where it began in place of 511, for one round trip more.
//!
//! When the first of a part fails, the others of it are asked directly: some may get the request twice, which every operation that
//! is spread has to bear.

use crate::membership::cluster::Cluster;
use daos_common::{Der, Error, Rank, Result};
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::mgmt::{RankAnswer, RelayReply, RelayRequest};
use daos_wire::mgmt::{RankInfoReply, RankInfoRequest};
use futures_util::future::{LocalBoxFuture, join_all};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;

/// Requests that one rank sends.
const FAN_OUT: usize = 16;
/// How often a request is sent again that was lost with a connection.
const RESENDS: usize = 3;
/// How much longer than those whom it asks a rank may take.
const MARGIN: Duration = Duration::from_secs(2);

type Answers = Vec<(Rank, Result<Vec<u8>>)>;

impl Cluster {
    /// Checks that some ranks speak a version of the protocol.
    ///
    /// # Errors
    /// `NOTSUPPORTED`: one is older; one doesn't answer.
    pub async fn require_version(self: &Rc<Self>, ranks: &[Rank], version: u16) -> Result<()> {
        let engines: Vec<RankInfoReply> =
            self.broadcast_all(ranks, Opcode::RankInfo, &RankInfoRequest::default()).await?;
        match engines.iter().find(|engine| engine.version < version) {
            Some(older) => {
                Err(Der::NOTSUPPORTED.err(format!("rank {} is of an older release; upgrade it", older.rank)))
            }
            None => Ok(()),
        }
    }

    /// Sends `request` to each of `ranks` and waits for all answers.
    pub async fn broadcast<Q: Serialize, R: DeserializeOwned>(
        self: &Rc<Self>,
        ranks: &[Rank],
        opcode: Opcode,
        request: &Q,
    ) -> Vec<(Rank, Result<R>)> {
        let body = match wire::encode(request) {
            Ok(body) => body,
            Err(error) => return ranks.iter().map(|&rank| (rank, Err(error.clone()))).collect(),
        };
        let mut answers: HashMap<_, _> = self.fan_out(opcode, body.into(), ranks).await.into_iter().collect();
        let answer = |&rank: &Rank| {
            let answer = answers.remove(&rank).unwrap_or_else(|| Err(Der::PROTO.err("its answer got lost")));
            (rank, answer.and_then(|body| wire::decode(&body)))
        };
        ranks.iter().map(answer).collect()
    }

    /// As [`Cluster::broadcast`], where every rank has to succeed.
    ///
    /// # Errors
    /// That of the first rank that failed, with the rank named.
    pub async fn broadcast_all<Q: Serialize, R: DeserializeOwned>(
        self: &Rc<Self>,
        ranks: &[Rank],
        opcode: Opcode,
        request: &Q,
    ) -> Result<Vec<R>> {
        let answers = self.broadcast(ranks, opcode, request).await;
        answers.into_iter().map(|(rank, answer)| answer.map_err(|error| error.at(format!("on rank {rank}")))).collect()
    }

    /// Does an operation for this rank and others, for whoever asks.
    pub(crate) async fn relay_here(self: &Rc<Self>, request: RelayRequest) -> Result<RelayReply> {
        let opcode = Opcode::from_number(request.opcode).filter(|opcode| *opcode != Opcode::Relay);
        let opcode = opcode.ok_or_else(|| Der::INVAL.err(format!("{} is not to be relayed", request.opcode)))?;
        let answers = self.fan_out(opcode, request.body.into(), &request.ranks).await;
        let coded = |(rank, answer): (Rank, Result<Vec<u8>>)| RankAnswer {
            rank,
            answer: answer.map_err(|error| (error.rc(), error.message().to_owned())),
        };
        Ok(RelayReply { answers: answers.into_iter().map(coded).collect() })
    }

    /// Boxed, because a rank that is asked does the same.
    fn fan_out(self: &Rc<Self>, opcode: Opcode, body: Rc<[u8]>, ranks: &[Rank]) -> LocalBoxFuture<'static, Answers> {
        // The dead are found out fastest here, and this rank needn't ask itself to ask others.
        let is_direct = |rank: &Rank| *rank == self.node.rank() || self.is_dead(*rank);
        let (direct, others): (Vec<Rank>, Vec<Rank>) = ranks.iter().partition(|rank| is_direct(rank));
        let parts = others.chunks(others.len().div_ceil(FAN_OUT).max(1)).map(<[Rank]>::to_vec);
        let parts: Vec<Vec<Rank>> = direct.into_iter().map(|rank| vec![rank]).chain(parts).collect();
        let own = self.clone();
        Box::pin(async move {
            let asked = parts.into_iter().map(|part| own.ask_part(opcode, &body, part));
            join_all(asked).await.into_iter().flatten().collect()
        })
    }

    async fn ask_part(self: &Rc<Self>, opcode: Opcode, body: &[u8], ranks: Vec<Rank>) -> Answers {
        let ask = |rank: Rank| async move { (rank, self.ask_rank(rank, opcode, body).await) };
        let (first, others) = match ranks.split_first() {
            None => return Vec::new(),
            Some((&first, [])) => return vec![ask(first).await],
            Some((&first, others)) => (first, others),
        };
        let request = RelayRequest { opcode: opcode as u16, body: body.to_vec(), ranks: ranks.clone() };
        let limit = self.timeout_of(opcode) + MARGIN * levels(others.len());
        match self.call_rank_within::<_, RelayReply>(first, Opcode::Relay, &request, limit).await {
            Ok(RelayReply { answers }) => {
                let plain = |(code, message)| Error::new(Der::from_number(code).unwrap_or(Der::MISC), message);
                answers.into_iter().map(|it| (it.rank, it.answer.map_err(plain))).collect()
            }
            Err(error) => {
                tracing::debug!("rank {first} did not hand on operation {}: {error}", opcode as u16);
                if error.code() == Der::NOREPLY {
                    return join_all(ranks.into_iter().map(ask)).await;
                }
                let mut answers = join_all(others.iter().map(|&rank| ask(rank))).await;
                answers.push((first, Err(error)));
                answers
            }
        }
    }

    async fn ask_rank(self: &Rc<Self>, rank: Rank, opcode: Opcode, body: &[u8]) -> Result<Vec<u8>> {
        let call = || self.call_raw(rank, opcode, body.to_vec(), self.timeout_of(opcode));
        for _ in 0..RESENDS {
            match call().await {
                Err(error) if error.code() == Der::NOREPLY => {}
                answer => return answer,
            }
        }
        call().await
    }
}

/// Ranks, one behind the other, through which a request gets to the last of so many.
fn levels(mut ranks: usize) -> u32 {
    let mut levels = 0;
    while ranks > 0 {
        ranks = ranks.div_ceil(FAN_OUT) - 1;
        levels += 1;
    }
    levels
}
