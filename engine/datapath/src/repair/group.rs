//! Reads a shard's data from the rest of its redundancy group: a copy from one replica, or rows decoded from *k* shards.
//!
//! Shards aggregate independently. So the answer is of the epoch that was asked for, or of the next one that all who answered have kept.

use crate::xstream::state::Target;
use daos_common::placement::ShardPlace;
use daos_common::{Der, Epoch, Error, Iod, Recx, Result, UnitOid};
use daos_erasure::Codec;
use daos_fabric::Reply;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::rebuild::{RebuildCellsReply, RebuildCellsRequest};
use daos_wire::tx::TxTarget;
use futures_util::future::join_all;
use std::borrow::Cow;
use std::time::Duration;
use uuid::Uuid;

/// Timeout of one request.
const TIMEOUT: Duration = Duration::from_secs(4);

/// A dkey in the other shards of a group.
pub(crate) struct GroupReader<'a> {
    pub(crate) target: &'a Target,
    pub(crate) pool: Uuid,
    pub(crate) cont: Uuid,
    pub(crate) map_version: u32,
    /// The shard whose data is wanted, or its parity.
    pub(crate) own: UnitOid,
    pub(crate) dkey: &'a [u8],
}

/// What was read.
pub(crate) struct Records {
    /// The epoch whose state it is.
    pub(crate) epoch: Epoch,
    /// How far the sources have aggregated.
    pub(crate) aggregated_to: Epoch,
    /// Bytes of a record or of the value; 0: no source has any.
    pub(crate) size: u64,
    /// With zeros for holes.
    pub(crate) data: Vec<u8>,
}

struct Answer {
    shard: u32,
    body: RebuildCellsReply,
    reply: Reply,
}

impl Answer {
    /// Its data; an array that doesn't exist is all holes.
    fn padded(&self, bytes: usize) -> Cow<'_, [u8]> {
        let mut data = Cow::Borrowed(self.reply.payload());
        if data.len() != bytes {
            data.to_mut().resize(bytes, 0);
        }
        data
    }
}

impl Records {
    fn of(answers: &[Answer], data: Vec<u8>) -> Records {
        let most = |field: fn(&RebuildCellsReply) -> u64| answers.iter().map(|it| field(&it.body)).max().unwrap_or(0);
        Records {
            epoch: most(|it| it.epoch),
            aggregated_to: most(|it| it.aggregated_to),
            size: most(|it| it.size),
            data,
        }
    }
}

impl GroupReader<'_> {
    /// Reads from a shard that has the same data.
    ///
    /// # Errors
    /// `CSUM`: its copy is damaged; what it answers.
    pub(crate) async fn copy(&self, from: ShardPlace, epoch: Epoch, iod: &Iod) -> Result<Records> {
        let oid = UnitOid { shard: from.shard, ..self.own };
        let oid = if self.own.is_parity() { oid.parity() } else { oid };
        let answers = self.gather(&[from], 1, epoch, |_| (oid, iod.clone())).await?;
        Ok(Records::of(&answers, answers[0].padded(iod.data_bytes()? as usize).into_owned()))
    }

    /// Decodes records of the own column, or rows of the own parity, from the first *k* of `others` that can give them. With a record
    /// size of 0 it only finds the size.
    ///
    /// # Errors
    /// `CSUM`: too few have sound data; else what one answers that may have some.
    pub(crate) async fn decode(
        &self,
        codec: &Codec,
        others: &[ShardPlace],
        epoch: Epoch,
        iod: &Iod,
    ) -> Result<Records> {
        let stripes = codec.stripes();
        let index_of = |shard: u32| shard % (stripes.columns() + stripes.parity());
        let cells = || iod.recxs.iter().flat_map(|recx| stripes.cells(*recx));
        let rows: Vec<Recx> = match self.own.is_parity() {
            true => iod.recxs.clone(),
            false => cells().map(|cell| Recx { idx: cell.row, nr: cell.recx.nr }).collect(),
        };
        let question = |shard: u32| {
            let oid = UnitOid { shard, ..self.own };
            if index_of(shard) >= stripes.columns() {
                return (oid.parity(), Iod { recxs: rows.clone(), ..iod.clone() });
            }
            let cells = rows.iter().flat_map(|rows| stripes.in_column(index_of(shard), rows.idx..rows.idx + rows.nr));
            (oid, Iod { recxs: cells.map(|cell| cell.recx).collect(), ..iod.clone() })
        };
        let answers = self.gather(others, stripes.columns() as usize, epoch, question).await?;
        let bytes = iod.data_bytes()? as usize;
        if bytes == 0 {
            return Ok(Records::of(&answers, Vec::new()));
        }
        let padded: Vec<_> = answers.iter().map(|answer| answer.padded(bytes)).collect();
        let known: Vec<_> =
            answers.iter().zip(&padded).map(|(answer, data)| (index_of(answer.shard), &**data)).collect();
        let data = Vec::from(codec.restore(index_of(self.own.place()), &known)?);
        assert_eq!(data.len(), bytes, "decoding gives the records that were asked for");
        Ok(Records::of(&answers, data))
    }

    /// The answers of `needed` shards, all of one epoch. For each that fails, the next is asked.
    async fn gather(
        &self,
        others: &[ShardPlace],
        needed: usize,
        mut epoch: Epoch,
        question: impl Fn(u32) -> (UnitOid, Iod),
    ) -> Result<Vec<Answer>> {
        let (mut able, mut answers, mut failure) = (others.to_vec(), Vec::<Answer>::new(), None::<Error>);
        while answers.len() < needed {
            let Some(asked) = able.get(answers.len()..needed).map(<[_]>::to_vec) else {
                return Err(failure.unwrap_or_else(|| Der::CSUM.err("too few other shards have sound data")));
            };
            let outcomes = join_all(asked.iter().map(|place| self.ask(place, epoch, question(place.shard)))).await;
            for (place, outcome) in asked.iter().zip(outcomes) {
                match outcome {
                    Ok(answer) => answers.push(answer),
                    Err(error) if error.code() == Der::STALE => return Err(error),
                    Err(error) => {
                        able.retain(|other| other != place);
                        failure = failure.or(Some(error).filter(|error| error.code() != Der::CSUM));
                    }
                }
            }
            if let Some(kept) = answers.iter().map(|answer| answer.body.epoch).max().filter(|kept| *kept > epoch) {
                // What was damaged at the earlier epoch may be hidden at this one.
                (epoch, able, answers, failure) = (kept, others.to_vec(), Vec::new(), None);
            }
        }
        assert!(answers.iter().all(|answer| answer.body.epoch == epoch), "shards are combined at one epoch");
        Ok(answers)
    }

    async fn ask(&self, place: &ShardPlace, epoch: Epoch, (oid, iod): (UnitOid, Iod)) -> Result<Answer> {
        let GroupReader { pool, cont, map_version, .. } = *self;
        let request =
            wire::encode(&RebuildCellsRequest { pool, cont, map_version, oid, dkey: self.dkey.to_vec(), iod, epoch })?;
        let to = TxTarget { rank: place.rank, target: place.index };
        let reply = self.target.peers.call(to, Opcode::RebuildCells, &request, &[], TIMEOUT).await?;
        let body: RebuildCellsReply = wire::decode(reply.message.body())?;
        if body.epoch < epoch {
            return Err(
                Der::PROTO.err(format!("rank {} has answered with an earlier epoch than was asked for", to.rank))
            );
        }
        Ok(Answer { shard: place.shard, body, reply })
    }
}
