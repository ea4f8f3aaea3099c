//! Reintegration of a large shard: finds the dkeys that have changed while this target was away ([`daos_vos::Comparison`]).
//!
//! The sources answer when no write by an older pool map is under way. Later writes come here too, so a dkey that is kept stays current.
//!
//! Cost: an RPC to each source for about 1,000 dkeys.

use super::progress::Progress;
use super::source::open;
use crate::xstream::state::Target;
use daos_common::{Der, Result, UnitOid};
use daos_fabric::Incoming;
use daos_vos::{Comparison, VosCont};
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::rebuild::{Outline, RebuildOutlineRequest};
use daos_wire::tx::TxTarget;
use futures_util::future::try_join_all;
use std::rc::Rc;
use std::time::Duration;

/// Dkeys that are replaced together, and the bytes of their names after which there are fewer.
const BATCH_KEYS: usize = 128;
const BATCH_BYTES: usize = 8 << 10;
/// A shard is replaced as a whole if it begins with so many bytes of stale keys.
const LEADING_BYTES_MAX: usize = 256 << 10;

/// Answers a [`RebuildOutlineRequest`]: the payload behind the body, whose length is given.
///
/// # Errors
/// As [`super::scan::list`]; `INVAL`: a bad key.
pub(crate) async fn serve(target: &Rc<Target>, incoming: &Incoming) -> Result<(Vec<u8>, usize)> {
    let RebuildOutlineRequest { pool, cont, map_version, oid, from } = wire::decode(incoming.message.body())?;
    let (_, opened) = open(target, pool, cont, map_version).await?;
    // The asker may have committed what is only prepared here, and would take itself for ahead.
    let now = target.clock.now();
    target.lock_waiters.wait_while(&opened.dtx.locks, |locks| locks.blocks_read(oid, None, now)).await?;
    let body = wire::encode(&())?;
    let body_len = body.len();
    Ok((wire::encode_behind(body, &opened.vos.outline(oid, from.as_deref())?)?, body_len))
}

/// A shard on another target.
#[derive(Clone, Copy)]
pub(super) struct SourceShard {
    pub(super) target: TxTarget,
    pub(super) oid: UnitOid,
}

/// A shard here, and those that it is rebuilt from.
pub(super) struct Sides<'a> {
    pub(super) target: &'a Target,
    pub(super) vos: &'a VosCont,
    pub(super) progress: &'a Progress,
    /// The shard, and its parity.
    pub(super) own: &'a [UnitOid],
    pub(super) sources: &'a [SourceShard],
    pub(super) comparison: Comparison,
    pub(super) timeout: Duration,
}

/// A comparison that is under way.
pub(super) struct StaleDkeys<'a> {
    sides: Sides<'a>,
    /// For the next pages; `None` behind the last.
    request: Option<RebuildOutlineRequest>,
    found: Vec<Vec<u8>>,
    keeps_any: bool,
}

impl<'a> StaleDkeys<'a> {
    pub(super) fn new(sides: Sides<'a>, first: RebuildOutlineRequest) -> StaleDkeys<'a> {
        StaleDkeys { sides, request: Some(first), found: Vec::new(), keeps_any: false }
    }

    pub(super) fn is_done(&self) -> bool {
        self.request.is_none() && self.found.is_empty()
    }

    /// The next dkeys to replace; the last batch may be empty. `None`: the shard has to be replaced as a whole.
    ///
    /// # Errors
    /// What the sources answer.
    pub(super) async fn next_batch(&mut self) -> Result<Option<Vec<Vec<u8>>>> {
        while (!self.keeps_any || self.found.len() < BATCH_KEYS)
            && let Some(request) = self.request.take()
        {
            let Sides { vos, own, sources, comparison, progress, .. } = self.sides;
            let own = own.iter().map(|oid| vos.outline(*oid, request.from.as_deref())).collect::<Result<Vec<_>>>()?;
            let theirs = match try_join_all(sources.iter().map(|source| self.ask(source, &request))).await {
                // Release 0.3, or an older one.
                Err(error) if error.code() == Der::UNREG => return Ok(None),
                answers => answers?,
            };
            progress.step();
            let Some(compared) = comparison.compare(&own, &theirs)? else { return Ok(None) };
            self.found.extend(compared.stale);
            self.keeps_any |= compared.kept > 0;
            if !self.keeps_any && self.found.iter().map(Vec::len).sum::<usize>() > LEADING_BYTES_MAX {
                return Ok(None);
            }
            self.request = compared.next.map(|key| RebuildOutlineRequest { from: Some(key), ..request });
        }
        let mut bytes = 0;
        let fits = |key: &&Vec<u8>| {
            bytes += key.len();
            bytes - key.len() < BATCH_BYTES
        };
        let count = self.found.iter().take(BATCH_KEYS).take_while(fits).count();
        Ok(self.keeps_any.then(|| self.found.drain(..count).collect()))
    }

    async fn ask(&self, source: &SourceShard, request: &RebuildOutlineRequest) -> Result<Outline> {
        let body = wire::encode(&RebuildOutlineRequest { oid: source.oid, ..request.clone() })?;
        let reply =
            self.sides.target.peers.call(source.target, Opcode::RebuildOutline, &body, &[], self.sides.timeout).await?;
        wire::decode(reply.message.payload())
    }
}
