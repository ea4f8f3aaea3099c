//! Pipelines in a container with frames. Engines can't read its values, so they only list the dkeys; the client fetches and filters.
//!
//! Cost: a fetch for each dkey, [`CONCURRENT_SHARDS`] at a time, and one more where sizes aren't given.

use super::fan_out::CONCURRENT_SHARDS;
use crate::object::handle::Object;
use crate::object::split::Fetched;
use crate::runtime::context::Context;
use crate::runtime::memory::UserMemory;
use crate::tx::view::View;
use daos_common::pipeline::{Aggregates, AkeyValue, Program, Record};
use daos_common::{Der, Iod, IodKind, Result};
use daos_wire::pipeline::{ObjPipelineReply, PipelineRecord, PipelineRecords, PipelineValue};
use futures_util::StreamExt;
use std::rc::Rc;

/// Bytes of a value that a filter reads, as on the engines.
const EVALUATED_BYTES_MAX: u64 = 64 << 20;
/// Larger values that no filter reads are left for the caller to fetch.
const KEPT_BYTES_MAX: u64 = 16 << 10;

/// A pipeline that the client evaluates.
pub(crate) struct LocalPipeline<'a> {
    pub(crate) object: &'a Object,
    pub(crate) context: &'a Rc<Context>,
    pub(crate) view: View,
    /// Conditions of each fetch.
    pub(crate) flags: u64,
    pub(crate) program: &'a Program,
    pub(crate) iods: &'a [Iod],
}

/// The value of an akey.
struct Value {
    found: Fetched,
    bytes: u64,
    data: Option<Vec<u8>>,
}

impl LocalPipeline<'_> {
    /// Turns an answer that has only dkeys into the one that an engine would give, with at most `limit` records.
    ///
    /// # Errors
    /// As [`crate::api::pipeline::run_pipeline`].
    pub(crate) async fn evaluate(&self, mut keys: ObjPipelineReply, limit: usize) -> Result<ObjPipelineReply> {
        let (mut records, mut aggregates) = (PipelineRecords::default(), Aggregates::new(self.program));
        let listed = std::mem::take(&mut keys.records);
        let listed: Vec<_> = listed.iter().collect();
        for (number, batch) in listed.chunks(CONCURRENT_SHARDS).enumerate() {
            let reads = futures_util::stream::iter(batch).map(|key| self.read(key.dkey));
            let found: Vec<_> = reads.buffered(CONCURRENT_SHARDS).collect().await;
            for ((key, values), seen) in batch.iter().zip(found).zip(number * CONCURRENT_SHARDS + 1..) {
                let values = values?;
                let akeys = self.iods.iter().zip(&values).map(|(iod, Value { found, data, .. })| AkeyValue {
                    akey: &iod.akey,
                    kind: iod.kind,
                    size: found.size,
                    recxs: &iod.recxs,
                    present: &found.present,
                    data: data.as_deref().unwrap_or_default(),
                });
                let record = Record { dkey: key.dkey, akeys: &akeys.collect::<Vec<_>>() };
                if !self.program.accepts(&record)? {
                    continue;
                }
                aggregates.add(self.program, &record)?;
                if records.len() < limit {
                    let values = values.iter().map(|Value { found, bytes, data }| PipelineValue {
                        size: found.size,
                        bytes: *bytes,
                        data: data.as_deref(),
                    });
                    records.push(&PipelineRecord { values: values.collect(), ..*key });
                }
                if records.len() >= limit && self.program.aggregations() == 0 && seen < listed.len() {
                    let (scanned, anchor) = (key.scanned, key.anchor.to_vec());
                    return Ok(ObjPipelineReply { records, aggregates, scanned, anchor, eof: false, ..keys });
                }
            }
        }
        Ok(ObjPipelineReply { records, aggregates, ..keys })
    }

    async fn read(&self, dkey: &[u8]) -> Result<Vec<Value>> {
        let mut values = Vec::with_capacity(self.iods.len());
        for iod in self.iods {
            let fetch = async |size, data: &mut [u8]| {
                let (iods, memory) = (smallvec::smallvec![Iod { size, ..iod.clone() }], [UserMemory::of_buffer(data)]);
                let found = self.object.fetch(self.context, &self.view, self.flags, dkey.into(), iods, &memory).await;
                found.map(|mut found| found.pop().unwrap_or_default())
            };
            let bytes_at = |size| Iod { size, ..iod.clone() }.data_bytes();
            let (mut size, mut found) = (iod.size, Fetched::default());
            if size == 0 || bytes_at(size)? > KEPT_BYTES_MAX {
                found = fetch(if iod.kind == IodKind::Array { size } else { 0 }, &mut []).await?;
                if iod.size != 0 && found.size > iod.size {
                    return Err(Der::REC2BIG.err(format!("a value of {} bytes; the descriptor has {size}", found.size)));
                }
                size = found.size;
            }
            let (bytes, is_evaluated) = (bytes_at(size)?, self.program.reads(&iod.akey));
            if is_evaluated && bytes > EVALUATED_BYTES_MAX {
                let text = format!("a filter reads a value of {bytes} bytes; at most {EVALUATED_BYTES_MAX}");
                return Err(Der::REC2BIG.err(text));
            }
            let mut data = (is_evaluated || bytes <= KEPT_BYTES_MAX).then(|| vec![0; bytes as usize]);
            if let Some(data) = data.as_mut().filter(|data| !data.is_empty()) {
                found = fetch(size, data).await?;
                data.truncate(bytes_at(found.size)? as usize);
            }
            values.push(Value { bytes: bytes_at(found.size)?, found, data });
        }
        Ok(values)
    }
}
