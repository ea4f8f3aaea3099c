//! Pipelines: records are filtered and aggregated on the target, and only the results travel.
//!
//! A record is read dkey by dkey at one epoch. Of a value that no filter reads and that is too large for the message only
//! the size is told; the caller fetches it.
//!
//! Cost: for each dkey a step in the tree, and finding the akeys that count. A request ends after [`SCAN_MAX`] dkeys or
//! when its answer is full, so that none holds the target for long; others get their turn in between.

use super::query::ANCHOR_MAX_BYTES;
use super::session::{Scope, Session};
use crate::io::read::Run;
use crate::io::reply::decode;
use crate::io::transfer;
use crate::io::validate::{check_iods, check_key};
use crate::xstream::state::Target;
use daos_common::pipeline::{Aggregates, AkeyValue, Program, Record};
use daos_common::{Der, Epoch, Iod, IodKind, Recx, Result};
use daos_fabric::Incoming;
use daos_vos::Fetch;
use daos_wire as wire;
use daos_wire::object::{ListKind, Listed};
use daos_wire::pipeline::{ObjPipelineReply, ObjPipelineRequest, PipelineRecord, PipelineRecords, PipelineValue};
use smallvec::SmallVec;
use std::ops::Range;
use std::rc::Rc;

/// Dkeys that one request looks at.
const SCAN_MAX: u64 = 4096;
/// Dkeys after which others get their turn.
const SCAN_TURN: u64 = 32;
/// Bytes of a value that travel in the answer.
const VALUE_MAX_BYTES: u64 = 16 * 1024;
/// Bytes of keys, values and anchors after which an answer is full.
const ANSWER_BYTES: usize = 256 * 1024;
/// Records in an answer.
const RECORDS_MAX: usize = 4096;
/// Bytes of a value that a filter reads.
const EVALUATED_MAX_BYTES: u64 = 64 << 20;

/// Runs a pipeline.
pub async fn run(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: ObjPipelineRequest = decode(target, incoming)?;
    let program = Program::new(&request.pipeline)?;
    if !request.iods.is_empty() {
        check_iods(&request.iods)?;
    }
    if request.anchor.len() > ANCHOR_MAX_BYTES {
        return Err(Der::INVAL.err(format!("anchor of {} bytes; at most {ANCHOR_MAX_BYTES}", request.anchor.len())));
    }
    request.dkey.iter().try_for_each(|dkey| check_key("dkey", dkey))?;
    let session = Session::open(target, &request.header).await?;
    session.grant.check_read()?;
    let scope = request.dkey.as_deref().map_or(Scope::Object, Scope::Dkey);
    let (_, epoch) = session.read_epoch(target, &request.header, scope).await?;
    let aggregates = Aggregates::new(&program);
    let anchor = request.anchor.clone();
    let reply =
        ObjPipelineReply { records: PipelineRecords::default(), aggregates, scanned: 0, epoch, anchor, eof: false };
    let any_size = |iod: &Iod| Iod { size: if iod.kind == IodKind::Single { 0 } else { iod.size }, ..iod.clone() };
    let iods = request.iods.iter().map(any_size).collect();
    let (values, data) = (Vec::new(), Vec::new());
    let mut scan =
        Scan { target, session: &session, request: &request, iods, program: &program, epoch, reply, values, data };
    match &request.dkey {
        Some(dkey) => scan.only(dkey).await?,
        None => scan.all().await?,
    }
    target.counters.lists.add(1);
    wire::encode(&scan.reply)
}

/// A run under way.
struct Scan<'a> {
    target: &'a Target,
    session: &'a Session,
    request: &'a ObjPipelineRequest,
    /// Those of the request, with single values of any size.
    iods: Vec<Iod>,
    program: &'a Program,
    epoch: Epoch,
    reply: ObjPipelineReply,
    /// Of the dkey that was read last.
    values: Vec<Value>,
    /// Their bytes.
    data: Vec<u8>,
}

/// A value as read.
struct Value {
    size: u64,
    bytes: u64,
    present: SmallVec<[Recx; 1]>,
    /// Where it is in the scan's; not read if nobody looks at it.
    data: Option<Range<usize>>,
}

impl Scan<'_> {
    /// Over one dkey.
    async fn only(&mut self, dkey: &[u8]) -> Result<()> {
        let (cont, oid) = (&self.session.cont, self.session.oid);
        let listed = cont.list(oid, self.epoch, &ListKind::Akeys, dkey, &[], 1, u64::MAX)?;
        let exists = matches!(&listed.entries, Listed::Keys(akeys) if !akeys.is_empty());
        self.reply.eof = true;
        // A condition on the dkey speaks also where there is none.
        if exists || self.request.header.flags != 0 {
            let fetch = cont.fetch(oid, self.epoch, dkey, self.request.header.flags, &self.iods)?;
            self.read(dkey, &fetch, 0).await?;
            if exists {
                self.judge(dkey)?;
            }
        }
        Ok(())
    }

    /// Over dkeys until the answer is full or the shard's end is reached.
    async fn all(&mut self) -> Result<()> {
        let aggregating = self.program.aggregations() > 0;
        let is_full = |scan: &Self| {
            let records = scan.reply.records.len();
            let full = records >= (scan.request.limit as usize).min(RECORDS_MAX);
            (full && !aggregating) || scan.reply.records.bytes() >= ANSWER_BYTES || scan.reply.scanned >= SCAN_MAX
        };
        let (cont, oid) = (&self.session.cont, self.session.oid);
        while !self.reply.eof && !is_full(self) {
            // No more than are wanted, unless many don't meet the conditions.
            let at_once = u64::from(self.request.limit).max(self.reply.scanned).clamp(1, SCAN_TURN) as u32;
            let rows = cont.rows(oid, self.epoch, &self.reply.anchor, at_once, &self.iods)?;
            for (row, (dkey, anchor)) in rows.dkeys.iter().zip(rows.anchors.iter()).enumerate() {
                if is_full(self) {
                    return Ok(());
                }
                anchor.clone_into(&mut self.reply.anchor);
                self.reply.scanned += 1;
                self.read(dkey, &rows.data, row).await?;
                self.judge(dkey)?;
                if self.reply.scanned.is_multiple_of(SCAN_TURN) {
                    self.target.yield_turn().await;
                }
            }
            (self.reply.eof, self.reply.anchor) = (rows.next.is_none(), rows.next.unwrap_or_default());
        }
        Ok(())
    }

    /// Evaluates the record that was read last, and puts it into the answer if it is wanted.
    fn judge(&mut self, dkey: &[u8]) -> Result<()> {
        let data = |value: &Value| value.data.clone().map(|place| &self.data[place]);
        let described = self.request.iods.iter().zip(&self.values);
        let akeys: SmallVec<[AkeyValue<'_>; 2]> = described
            .map(|(iod, value)| AkeyValue {
                akey: &iod.akey,
                kind: iod.kind,
                size: value.size,
                recxs: &iod.recxs,
                present: &value.present,
                data: data(value).unwrap_or_default(),
            })
            .collect();
        let record = Record { dkey, akeys: &akeys };
        if !self.program.accepts(&record)? {
            return Ok(());
        }
        let ObjPipelineReply { records, aggregates, scanned, anchor, .. } = &mut self.reply;
        aggregates.add(self.program, &record)?;
        if records.len() < self.request.limit as usize {
            let values = self.values.iter().map(|value| PipelineValue {
                size: value.size,
                bytes: value.bytes,
                data: data(value).filter(|_| value.bytes <= VALUE_MAX_BYTES),
            });
            records.push(&PipelineRecord { dkey, values: values.collect(), scanned: *scanned, anchor });
        }
        Ok(())
    }

    /// Reads the akeys of a dkey, which are a `row` of what the store has found.
    async fn read(&mut self, dkey: &[u8], fetch: &Fetch, row: usize) -> Result<()> {
        self.values.clear();
        self.data.clear();
        let wanted = &self.request.iods;
        let first = row * wanted.len();
        for ((index, iod), fetched) in (first..).zip(wanted).zip(&fetch.iods[first..]) {
            let records = iod.recxs.iter().map(|recx| recx.nr).fold(0u64, u64::saturating_add);
            let bytes = match iod.kind {
                IodKind::Single => fetched.size,
                IodKind::Array => records.saturating_mul(fetched.size),
            };
            if iod.kind == IodKind::Single && iod.size != 0 && fetched.size > iod.size {
                return Err(Der::REC2BIG.err(format!("a value of {bytes} bytes; the descriptor has {}", iod.size)));
            }
            let evaluated = self.program.reads(&iod.akey);
            if evaluated && bytes > EVALUATED_MAX_BYTES {
                let message = format!("a filter reads a value of {bytes} bytes; at most {EVALUATED_MAX_BYTES}");
                return Err(Der::REC2BIG.err(message));
            }
            let data = match evaluated || bytes <= VALUE_MAX_BYTES {
                true => Some(self.gather(fetch, index, (dkey, &iod.akey), bytes).await?),
                false => None,
            };
            let present = SmallVec::from_slice(&fetched.present);
            self.values.push(Value { size: fetched.size, bytes, present, data });
        }
        Ok(())
    }

    /// Appends a value of so many `bytes` to the scan's data; where it is there.
    async fn gather(
        &mut self,
        fetch: &Fetch,
        index: usize,
        (dkey, akey): (&[u8], &[u8]),
        bytes: u64,
    ) -> Result<Range<usize>> {
        let (start, data) = (self.data.len(), &mut self.data);
        if bytes == 0 {
            return Ok(start..start);
        }
        data.reserve(transfer::length(bytes)?);
        let source = self.session.source(self.target, dkey, akey);
        let gather = |run: Run<'_>| match run {
            Run::Bytes(bytes) => data.extend_from_slice(bytes),
            // No more than `bytes` in all, which fit the address space.
            Run::Hole(len) => data.resize(data.len() + len as usize, 0),
        };
        source.each_run(fetch, index, gather).await.map_err(|error| source.for_client(error))?;
        let place = start..data.len();
        if place.len() as u64 != bytes {
            return Err(Der::DF_INVAL.err(format!("{} bytes are stored of a value of {bytes}", place.len())));
        }
        Ok(place)
    }
}
