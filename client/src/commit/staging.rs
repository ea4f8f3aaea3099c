//! Data staging: each target pulls its large data by RMA before the commit; small data travels in the message to the leader
//! (`daos_wire::tx`).
//!
//! Staging is tried once. What a target doesn't take, for whatever reason, goes in the message after all, and so does everything
//! when a commit is sent again: only that way has rules for failures.
//!
//! Cost of staging: a round trip before the commit, and no copy unless the memory is in many small parts.

use crate::container::handle::Container;
use crate::pool::targets::TargetRequest;
use crate::runtime::context::Context;
use crate::runtime::memory::UserMemory;
use daos_common::checksum::Sums;
use daos_common::{Der, Iod, OperationId, Result, UnitOid};
use daos_fabric::Access;
use daos_wire::tx::{TxGroups, TxPart, TxStageRequest, TxTarget, TxWrite, with_data};
use daos_wire::{INLINE_MAX_BYTES, Opcode, encode};
use futures_util::{StreamExt, stream};
use std::rc::Rc;
use std::time::Duration;

/// So much data, for all targets together, takes less time through the leader than a round trip more.
pub(crate) const UNSTAGED_MAX_BYTES: u64 = 48 << 10;
/// Updates of one commit that are staged at a time.
const PARALLEL: usize = 64;

/// What a target gets of a transaction, while large data is still where it was.
pub(crate) struct Draft {
    pub(crate) part: TxPart,
    /// The redundancy groups that it speaks for.
    pub(crate) groups: TxGroups,
    large: Vec<Large>,
}

/// An update of one shard.
pub(crate) struct Update<'a> {
    pub(crate) oid: UnitOid,
    pub(crate) dkey: &'a [u8],
    pub(crate) flags: u64,
    pub(crate) iods: &'a [Iod],
    /// [`TxWrite::Elsewhere`].
    pub(crate) elsewhere: bool,
    /// It stays until the draft is finished.
    pub(crate) data: &'a UserMemory,
}

/// The data that an update of a draft lacks.
struct Large {
    /// Where the update stands among the writes.
    at: usize,
    iods: Vec<Iod>,
    sums: Option<Sums>,
    data: UserMemory,
    /// The name by which the target has it.
    staged: Option<u64>,
}

impl Draft {
    /// An empty one.
    pub(crate) fn new(target: TxTarget) -> Draft {
        Draft {
            part: TxPart { target, reads: Vec::new(), writes: Vec::new() },
            groups: TxGroups::new(),
            large: Vec::new(),
        }
    }

    /// Adds an update with the checksums of its data.
    pub(crate) fn add(&mut self, update: &Update<'_>, sums: Option<Sums>) {
        let &Update { oid, dkey, flags, iods, elsewhere, data } = update;
        let writes = &mut self.part.writes;
        writes.extend(elsewhere.then_some(TxWrite::Elsewhere));
        writes.extend(sums.clone().map(TxWrite::Sums));
        let data = match data.len() > INLINE_MAX_BYTES as u64 {
            true => {
                let (at, iods) = (writes.len(), with_data(iods, elsewhere).into_owned());
                self.large.push(Large { at, iods, sums, data: data.clone(), staged: None });
                Vec::new()
            }
            false => data.to_vec(),
        };
        writes.push(TxWrite::Update { oid, dkey: dkey.into(), flags, iods: iods.into(), data });
    }

    /// Bytes that could be staged.
    pub(crate) fn large_bytes(&self) -> u64 {
        self.large.iter().map(|large| large.data.len()).sum()
    }

    /// Bytes that are.
    pub(crate) fn staged_bytes(&self) -> u64 {
        self.large.iter().filter(|large| large.staged.is_some()).map(|large| large.data.len()).sum()
    }

    /// The part, with all data that isn't staged, and its groups.
    pub(crate) fn finish(mut self) -> (TxPart, TxGroups) {
        // From the end, since an insertion moves the later writes.
        for large in self.large.iter().rev() {
            let is_waiting = matches!(&self.part.writes[large.at], TxWrite::Update { data, .. } if data.is_empty());
            assert!(is_waiting, "large data goes to the update that lacks it");
            if let Some(id) = large.staged {
                self.part.writes.insert(large.at, TxWrite::Staged(id));
            } else if let TxWrite::Update { data, .. } = &mut self.part.writes[large.at] {
                *data = large.data.to_vec();
            }
        }
        (self.part, self.groups)
    }
}

/// The staging of one commit.
pub(crate) struct Staging<'a> {
    pub(crate) context: &'a Rc<Context>,
    pub(crate) container: &'a Container,
    pub(crate) operation: OperationId,
    /// For each target's answer.
    pub(crate) timeout: Duration,
}

impl Staging<'_> {
    /// Has targets read the large data of their drafts.
    pub(crate) async fn run(&self, drafts: &mut [Draft]) {
        let all = drafts.iter_mut().flat_map(|Draft { part, large, .. }| large.iter_mut().map(|it| (part.target, it)));
        let staged = stream::iter(all.zip(0..)).for_each_concurrent(PARALLEL, |((to, large), id)| async move {
            if self.context.silent_ranks().contains(&to.rank) {
                return;
            }
            match self.send(to, id, large).await {
                Ok(()) => large.staged = Some(id),
                Err(error) if error.code() == Der::TIMEDOUT => self.context.note_silence(to.rank),
                Err(error) => tracing::debug!("{error}; the data goes with the commit"),
            }
        });
        staged.await;
    }

    async fn send(&self, to: TxTarget, id: u64, large: &Large) -> Result<()> {
        let &Staging { context, container, operation, timeout } = self;
        let gathered = large.data.is_scattered().then(|| large.data.in_one_piece()).transpose()?;
        let data = gathered.as_deref().map_or_else(|| large.data.clone(), UserMemory::of_bytes);
        let exposed = data.expose(context.endpoint(), data.len(), Access::RemoteRead)?;
        let (pool, cont_handle) = (container.pool.uuid, container.handle);
        let (iods, sums, regions) = (large.iods.clone(), large.sums.clone(), exposed.descriptors());
        let body = encode(&TxStageRequest { pool, cont_handle, operation, id, iods, sums, regions })?;
        let opcode = Opcode::TxStage;
        // One that is given up is cut off as if it wrote: parity is freed soon after.
        let request = TargetRequest {
            to,
            others: &|| false,
            operation: None,
            writes_back: true,
            opcode,
            body,
            payload: &[],
            timeout,
        };
        context.send_to_target(&container.pool, request).await.map(drop)
    }
}
