//! Object verification: every shard reads all its data, and replicas are compared by digest.
//!
//! Of an erasure-coded one all shards must know the same keys, records and single values; and what each has of a row must follow
//! from what the others have. That is computed here, so all data travels.
//!
//! It goes on after damage, so that the targets meet and repair all of it, and returns the first that it found.

use crate::object::anchor::Anchor;
use crate::object::file::File;
use crate::object::handle::{Object, ShardRequest, Whom};
use crate::object::route::{Route, is_damage};
use crate::object::split::Akeys;
use crate::runtime::context::Context;
use crate::runtime::memory::UserMemory;
use crate::tx::view::View;
use daos_common::{Der, Epoch, Error, Iod, IodKind, Keys, Recx, Result, flags};
use daos_erasure::Codec;
use daos_wire::object::{KEY_MAX_BYTES, ListKind, Listed, ObjVerifyReply, ObjVerifyRequest};
use daos_wire::{Opcode, decode, encode};
use smallvec::smallvec;
use std::cell::OnceCell;
use std::rc::Rc;
use std::time::Duration;

/// Dkeys that are listed at once.
const DKEYS_AT_ONCE: u32 = 512;
/// Data that is compared at once, of an erasure-coded object.
const WINDOW_BYTES: u64 = 4 << 20;
/// How often an object is verified as it is now, if that can't be read to the end.
const TURNS: u32 = 5;
/// Between them. In all, that is more than the clocks of engines may differ.
const PAUSE: Duration = Duration::from_millis(500);
/// A key that every kind of object can have.
const ANY_KEY: [u8; 8] = [0; 8];

/// What a verification has read.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Verified {
    /// Akeys, each counted once per replica.
    pub akeys: u64,
    /// Bytes of data.
    pub bytes: u64,
    /// Sum of the hashes; the same in all replicas.
    sum: u128,
}

/// The first damage or difference that a verification has found.
#[derive(Default)]
struct Findings(OnceCell<Error>);

impl Findings {
    /// Keeps a finding and answers `None`; other errors end the verification.
    fn note<T>(&self, outcome: Result<T>) -> Result<Option<T>> {
        match outcome {
            Err(error) if is_damage(&error) || matches!(error.code(), Der::MISMATCH | Der::DATA_LOSS) => {
                self.0.get_or_init(|| error);
                Ok(None)
            }
            other => other.map(Some),
        }
    }
}

impl Object {
    /// Reads everything that the object holds at `epoch` (0 or 2^64-1: now), on all its shards, and compares replicas.
    /// An object without data is sound.
    ///
    /// # Errors
    /// `MISMATCH`: replicas differ; `IO`, `CSUM`, `DF_INVAL`: damage that reading has found; `DATA_LOSS`: no shard of a
    /// group is in service; `TX_RESTART`: versions of that epoch are merged; `UNREACH`; `TIMEDOUT`.
    pub async fn verify(&self, context: &Rc<Context>, epoch: Epoch) -> Result<Verified> {
        if let Some(file) = File::of(self) {
            let verify = async |part: &Object| Box::pin(part.verify(context, epoch)).await;
            return Box::pin(file.check_parts(context, &epoch.into(), verify)).await;
        }
        let verifier = Verifier { object: self, context };
        if !matches!(epoch, 0 | Epoch::MAX) {
            return verifier.verify_at(epoch).await;
        }
        let mut turns = 1;
        loop {
            let now = verifier.verify_part(Route::Group(0), 0, &ANY_KEY, &[], 0).await?.epoch;
            match verifier.verify_at(now).await {
                // It took so long that versions of that epoch are merged, or an engine whose clock is ahead has just rolled back.
                Err(error) if error.code() == Der::TX_RESTART && turns < TURNS => turns += 1,
                outcome => return outcome,
            }
            context.runtime().sleep(PAUSE).await;
        }
    }
}

/// Verification of an object's shards.
struct Verifier<'a> {
    object: &'a Object,
    context: &'a Rc<Context>,
}

impl Verifier<'_> {
    async fn verify_at(&self, epoch: Epoch) -> Result<Verified> {
        let Verifier { object, context } = *self;
        let layout = object.layout()?;
        let (mut total, findings) = (Verified::default(), &Findings::default());
        for group in 0..layout.groups {
            let shards = layout.group(group).iter().filter(|place| !place.failed && !place.rebuilding);
            let shards: Vec<u32> = shards.map(|place| place.shard).collect();
            let outcome = if shards.len() < layout.needed as usize {
                Err(Der::DATA_LOSS.err(format!(
                    "object {}: {} shards of group {group} to verify",
                    object.oid(),
                    shards.len()
                )))
            } else if let Some(codec) = object.codec() {
                let first = group * layout.group_size;
                Coded { object, context, codec, epoch, first, shards, findings }.verify(&mut total).await
            } else {
                self.verify_replicas(epoch, &shards, findings, &mut total).await
            };
            findings.note(outcome)?;
        }
        findings.0.get().cloned().map_or(Ok(total), Err)
    }

    async fn verify_replicas(
        &self,
        epoch: Epoch,
        shards: &[u32],
        findings: &Findings,
        total: &mut Verified,
    ) -> Result<()> {
        let Verifier { object, .. } = *self;
        let mut all = Vec::new();
        for shard in shards {
            let Some(found) = findings.note(self.verify_shard(epoch, *shard, findings).await)? else {
                continue;
            };
            total.akeys += found.akeys;
            total.bytes += found.bytes;
            all.push((*shard, found));
        }
        match all.iter().find(|(_, found)| *found != all[0].1) {
            Some((other, _)) => {
                Err(Der::MISMATCH.err(format!("object {}: shards {} and {other} differ", object.oid(), all[0].0)))
            }
            None => Ok(()),
        }
    }

    async fn verify_shard(&self, epoch: Epoch, shard: u32, findings: &Findings) -> Result<Verified> {
        let Verifier { object, context } = *self;
        let route = Route::Shard(shard);
        let (mut anchor, mut found) = (Anchor::default(), Verified::default());
        while !anchor.eof {
            let (what, limit) = (ListKind::Dkeys, DKEYS_AT_ONCE);
            let listed =
                object.list(context, &epoch.into(), route, what, Vec::new(), &anchor, limit, KEY_MAX_BYTES).await?;
            let Listed::Keys(dkeys) = listed.entries else { return Err(object.malformed()) };
            for dkey in dkeys.iter() {
                let (mut akeys_anchor, mut record) = (Vec::new(), 0);
                while let Some(part) =
                    findings.note(self.verify_part(route, epoch, dkey, &akeys_anchor, record).await)?
                {
                    found.akeys += part.akeys;
                    found.bytes += part.bytes;
                    found.sum = found.sum.wrapping_add(part.sum);
                    match part.next {
                        Some(next) => (akeys_anchor, record) = next,
                        None => break,
                    }
                }
            }
            anchor.position = listed.anchor;
            anchor.eof = listed.eof;
        }
        Ok(found)
    }

    async fn verify_part(
        &self,
        route: Route,
        epoch: Epoch,
        dkey: &[u8],
        akeys_anchor: &[u8],
        record: u64,
    ) -> Result<ObjVerifyReply> {
        let Verifier { object, context } = *self;
        let request = ShardRequest::new(route, Opcode::ObjVerify, 0, epoch);
        let encode = |header| {
            let (dkey, akeys_anchor) = (dkey.to_vec(), akeys_anchor.to_vec());
            encode(&ObjVerifyRequest { header, dkey, akeys_anchor, record })
        };
        let reply: ObjVerifyReply = decode(object.call_shard(context, request, encode).await?.message.body())?;
        Ok(reply)
    }
}

/// A group of an erasure-coded object.
struct Coded<'a> {
    object: &'a Object,
    context: &'a Rc<Context>,
    codec: &'a Codec,
    epoch: Epoch,
    /// Its first shard.
    first: u32,
    /// Those that are whole.
    shards: Vec<u32>,
    findings: &'a Findings,
}

impl Coded<'_> {
    async fn verify(&self, total: &mut Verified) -> Result<()> {
        let mut dkeys = Anchor::default();
        while !dkeys.eof {
            for dkey in self.keys(ListKind::Dkeys, b"", &mut dkeys).await?.iter() {
                let mut akeys = Anchor::default();
                while !akeys.eof {
                    for akey in self.keys(ListKind::Akeys, dkey, &mut akeys).await?.iter() {
                        total.akeys += 1;
                        total.bytes += self.findings.note(self.akey(dkey, akey).await)?.unwrap_or(0);
                    }
                }
            }
        }
        Ok(())
    }

    fn differ(&self, shard: u32, what: &str) -> Error {
        let (oid, first) = (self.object.oid(), self.shards[0]);
        Der::MISMATCH.err(format!("object {oid}: shards {first} and {shard} differ in {what}"))
    }

    /// The next keys, which all shards must have.
    async fn keys(&self, what: ListKind, dkey: &[u8], anchor: &mut Anchor) -> Result<Keys> {
        let mut first = None;
        for shard in &self.shards {
            let (view, route) = (View::At(self.epoch), Route::Shard(*shard));
            let listed = self.object.list(
                self.context,
                &view,
                route,
                what.clone(),
                dkey.to_vec(),
                anchor,
                DKEYS_AT_ONCE,
                KEY_MAX_BYTES,
            );
            let listed = listed.await?;
            match &first {
                None => first = Some(listed),
                Some(other) if other.entries != listed.entries => return Err(self.differ(*shard, "their keys")),
                Some(_) => {}
            }
        }
        let Some(first) = first else { return Ok(Keys::default()) };
        (anchor.position, anchor.eof) = (first.anchor, first.eof);
        match first.entries {
            Listed::Keys(keys) => Ok(keys),
            _ => Err(self.object.malformed()),
        }
    }

    /// Compares an akey; bytes of its data.
    async fn akey(&self, dkey: &[u8], akey: &[u8]) -> Result<u64> {
        let (mut anchor, mut done, mut bytes) = (Anchor::default(), 0, 0);
        while !anchor.eof {
            let view = View::At(self.epoch);
            let what = ListKind::Recxs { akey: akey.to_vec(), kind: None, descending: false };
            for extent in
                self.object.list_stored(self.context, &view, dkey.to_vec(), what, &mut anchor, DKEYS_AT_ONCE).await?.0
            {
                if extent.recx == (Recx { idx: 0, nr: 1 }) && self.is_single(dkey, akey, extent.size).await? {
                    return Ok(extent.size);
                }
                let end = extent.recx.idx + extent.recx.nr;
                done = done.max(extent.recx.idx);
                while done < end {
                    // Whole stripes, but not much at once.
                    let stripe = self.codec.stripes().records();
                    let records = (WINDOW_BYTES / extent.size.max(1) / stripe).max(1) * stripe;
                    let window = Recx { idx: done / stripe * stripe, nr: records };
                    bytes += self.findings.note(self.rows(dkey, akey, extent.size, window).await)?.unwrap_or(0);
                    done = window.idx + window.nr;
                }
            }
        }
        Ok(bytes)
    }

    /// Whether an akey has a single value; then all shards must have it.
    async fn is_single(&self, dkey: &[u8], akey: &[u8], size: u64) -> Result<bool> {
        let iod = Iod { akey: akey.into(), kind: IodKind::Single, size, recxs: Vec::new(), flags: 0 };
        let mut first = None;
        for shard in &self.shards {
            let found = self.read(*shard, false, dkey, &iod, size).await?;
            match &first {
                None if found.0 == 0 => return Ok(false),
                None => first = Some(found),
                Some(other) if *other != found => return Err(self.differ(*shard, "a single value")),
                Some(_) => {}
            }
        }
        Ok(true)
    }

    /// Compares what shards know of whole stripes, and what they have of them.
    async fn rows(&self, dkey: &[u8], akey: &[u8], size: u64, window: Recx) -> Result<u64> {
        let stripes = self.codec.stripes();
        let iod = |recxs| Iod { akey: akey.into(), kind: IodKind::Array, size, recxs, flags: 0 };
        let (whole, rows) = (iod(vec![window]), stripes.whole_rows(window));
        let asked = Akeys { iods: vec![whole.clone()].into(), rooms: vec![0].into(), data: UserMemory::default() };
        let (mut known, _) = self.object.fetch_known(self.context, &View::At(self.epoch), 0, dkey, &asked).await?;
        let (known, mut all) = (known.pop().unwrap_or_default().present, Vec::new());
        let records: u64 = known.iter().map(|recx| recx.nr).sum();
        for shard in &self.shards {
            let ((_, present, _), index) = (self.read(*shard, false, dkey, &whole, 0).await?, shard - self.first);
            let knows_all = !self.object.has_column_updates() || index >= stripes.columns();
            let compared = |recxs: &[Recx]| {
                Vec::from_iter(
                    recxs
                        .iter()
                        .flat_map(|recx| stripes.cells(*recx))
                        .filter(|cell| knows_all || cell.column == index)
                        .map(|cell| cell.recx),
                )
            };
            if compared(&present) != compared(&known) {
                return Err(self.differ(*shard, "their records"));
            }
            let recxs = match index < stripes.columns() {
                true => stripes.in_column(index, rows.clone()).map(|cell| cell.recx).collect(),
                false => vec![Recx { idx: rows.start, nr: rows.end - rows.start }],
            };
            let (of_parity, room) = (index >= stripes.columns(), (rows.end - rows.start) * size);
            all.push((index, self.read(*shard, of_parity, dkey, &iod(recxs), room).await?.2));
        }
        let all: Vec<(u32, &[u8])> = all.iter().map(|(index, rows)| (*index, rows.as_slice())).collect();
        let (enough, rest) = all.split_at(stripes.columns() as usize);
        for (index, rows) in rest {
            if self.codec.restore(*index, enough)?[..] != rows[..] {
                let (oid, shard, idx) = (self.object.oid(), self.first + index, window.idx);
                let text =
                    format!("object {oid}: shard {shard} doesn't follow from the others in the rows of record {idx}");
                return Err(Der::MISMATCH.err(text));
            }
        }
        Ok(records * size)
    }

    /// Size, present parts and bytes of what a shard has itself; without room, of what it knows.
    async fn read(
        &self,
        shard: u32,
        of_parity: bool,
        dkey: &[u8],
        iod: &Iod,
        room: u64,
    ) -> Result<(u64, Vec<Recx>, Vec<u8>)> {
        let mut buffer = vec![0; room as usize];
        let akeys =
            Akeys { iods: smallvec![iod.clone()], rooms: smallvec![room], data: UserMemory::of_buffer(&mut buffer) };
        let whom = Whom { route: Route::Shard(shard), of_parity, has_substitute: false };
        let (view, flags) = (View::At(self.epoch), if room > 0 { flags::HERE } else { 0 });
        let (mut found, _) = self.object.fetch_shard(self.context, &view, flags, whom, dkey, &akeys).await?;
        let found = found.pop().unwrap_or_default();
        Ok((found.size, found.present, buffer))
    }
}
