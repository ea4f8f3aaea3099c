//! Shortcuts for the small files of libdfs: a stat with the directory entry, many stats in one RPC, and an append in one update.

use super::array::{Array, ArrayStat, END};
use super::cached_stats;
use crate::object::handle::{Object, ShardRequest};
use crate::object::route::{Route, pick_but};
use crate::pool::targets::TargetRequest;
use crate::read::entries::CachedDirectory;
use crate::read::fan_out::CONCURRENT_SHARDS;
use crate::rpc::send::SILENCE;
use crate::runtime::context::Context;
use crate::runtime::memory::UserMemory;
use crate::tx::view::View;
use daos_common::head::{self, CELLS_AKEY, FIRST_DKEY};
use daos_common::reach::Reach;
use daos_common::{Der, Epoch, Iod, IodKind, Key, ObjectId, Recx, Result, flags};
use daos_wire::object::{ObjHeader, ObjQueryManyReply, ObjQueryManyRequest, Summary};
use daos_wire::refusal::Refusal;
use daos_wire::tx::TxTarget;
use daos_wire::{Opcode, decode, encode};
use futures_util::{StreamExt, stream};
use smallvec::smallvec;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

/// Attempts of an append at the end that it expects.
const APPEND_TRIES: usize = 3;
/// A longer append is not sent on a guess.
const APPEND_MAX_BYTES: u64 = 128 << 10;

/// Reads the inode of a directory entry, all of `inode`. Gives what [`Array::stat_stored`] would of its file, if the same RPC tells.
///
/// # Errors
/// `NONEXIST`: there is no such entry; `TRUNC`: it has no whole inode; as [`Object::fetch`].
pub async fn fetch_entry(
    directory: &Object,
    context: &Rc<Context>,
    name: Key,
    akey: Key,
    inode: &UserMemory,
) -> Result<Option<ArrayStat>> {
    let (container, all) = (&directory.container, Recx { idx: 0, nr: inode.len() });
    let is_leased = match CachedDirectory::of(directory, &View::Newest) {
        Some(cached) => Box::pin(cached.entry(context, &name)).await?.is_some(),
        None => false,
    };
    // The cache has the head, too.
    let flags = if container.has_heads() && container.times_class == 0 && !is_leased { flags::WITH_HEAD } else { 0 };
    let (iods, version) = (
        smallvec![Iod { akey, kind: IodKind::Array, size: 1, recxs: vec![all], flags: 0 }],
        container.pool.map_version(),
    );
    let found = directory
        .fetch(context, View::Newest, flags, name, iods, std::slice::from_ref(inode))
        .await?
        .pop()
        .unwrap_or_default();
    if found.present.is_empty() {
        return Err(Der::NONEXIST.into());
    }
    if found.present.iter().map(|recx| recx.nr).sum::<u64>() != all.nr {
        return Err(Der::TRUNC.err("a directory entry without a whole inode"));
    }
    let Some(file) = head::named_by(&inode.bytes(0, all.nr)) else { return Ok(None) };
    match found.summary {
        Summary::Untold | Summary::Moved => container.file_hints.note_summary(file, &found.summary, version),
        Summary::Found(end) => {
            let size = end.recx.map_or(0, |last| last.idx.saturating_add(last.nr));
            container.file_hints.note(file, |hint| hint.size = size);
            return Ok(Some(ArrayStat { size, max_epoch: end.max_epoch, stored: end.records }));
        }
    }
    Ok(None)
}

/// Has the cache hold some entries of a directory, if it can.
///
/// # Errors
/// As [`Object::fetch`].
pub async fn prefetch_entries(directory: &Object, context: &Rc<Context>, names: Vec<Key>) -> Result<()> {
    match CachedDirectory::of(directory, &View::Newest) {
        Some(cached) => cached.prefetch(context, names).await,
        None => Ok(()),
    }
}

/// A shard that is asked about the array at some index.
#[derive(Clone)]
struct Asked<'a> {
    index: usize,
    part: &'a Object,
    header: ObjHeader,
}

impl Array {
    /// Writes behind the end of a file if one update does, and gives the offset. `None`: nothing is written, and it takes a transaction.
    ///
    /// # Errors
    /// As [`Array::write`].
    pub async fn try_append(&self, context: &Rc<Context>, memory: &UserMemory) -> Result<Option<u64>> {
        let (object, nr) = (self.object(), memory.len());
        if !object.knows_reach()
            || object.container.is_framed
            || self.cell_bytes() != 1
            || !(1..=APPEND_MAX_BYTES).contains(&nr)
        {
            return Ok(None);
        }
        let flags = object.update_conditions() | flags::AT_END | Reach::Home.condition();
        let mut idx = object.container.file_hints.get(object.oid).size;
        for _ in 0..APPEND_TRIES {
            if idx.saturating_add(nr) > self.chunk_cells() {
                break;
            }
            let iods = smallvec![Iod {
                akey: CELLS_AKEY.into(),
                kind: IodKind::Array,
                size: 1,
                recxs: vec![Recx { idx, nr }],
                flags: 0
            }];
            *self.last_end() = None;
            match object
                .update(context, View::Newest, flags, FIRST_DKEY[..].into(), iods, std::slice::from_ref(memory))
                .await
            {
                Err(error) if Refusal::NotAtEnd.matches(&error) => idx = self.size(context, View::Newest).await?,
                Err(error) if Refusal::BeyondReach.matches(&error) => break,
                Err(error) => return Err(error),
                Ok(()) => {
                    object.container.file_hints.note(object.oid, |hint| hint.size = idx + nr);
                    return Ok(Some(idx));
                }
            }
        }
        Ok(None)
    }

    /// As [`Array::stat_stored`], of several arrays. Outside transactions, small files take one RPC for each of their targets.
    ///
    /// # Errors
    /// As [`Array::stat_stored`].
    pub async fn stat_each(context: &Rc<Context>, view: &View, arrays: &[Arc<Array>]) -> Result<Vec<ArrayStat>> {
        let arrays = &arrays.iter().map(Arc::as_ref).collect::<Vec<_>>()[..];
        if let Some(cache) = arrays.first().and_then(|first| first.cache_for(view))
            && arrays.iter().all(|array| array.cache_for(view).is_some_and(|other| std::ptr::eq(cache, other)))
        {
            return Box::pin(cached_stats::stat_each(context, cache, arrays)).await;
        }
        let mut stats = vec![None; arrays.len()];
        let epoch = match view {
            View::Newest => Some(0),
            View::At(epoch) => Some(*epoch),
            View::In(transaction) => transaction.fixed,
        };
        if let Some(epoch) = epoch {
            let moved = stat_together(context, view, epoch, arrays, (0..arrays.len()).collect(), &mut stats).await;
            stat_together(context, view, epoch, arrays, moved, &mut stats).await;
        }
        let rest = arrays.iter().zip(stats).map(async |(array, known)| match known {
            Some(stat) => Ok(stat),
            None => Box::pin(array.stat_stored(context, view)).await,
        });
        stream::iter(rest).buffered(CONCURRENT_SHARDS).collect::<Vec<_>>().await.into_iter().collect()
    }
}

/// Asks the head or the home of some arrays, and fills in the stats that follow from that; those whose head has moved.
pub(super) async fn stat_together(
    context: &Rc<Context>,
    view: &View,
    epoch: Epoch,
    arrays: &[&Array],
    indexes: Vec<usize>,
    stats: &mut [Option<ArrayStat>],
) -> Vec<usize> {
    let objects = indexes.into_iter().map(|index| (index, &**arrays[index].object()));
    let mut moved = Vec::new();
    for (Asked { index, part, header }, summary) in query_together(context, view, epoch, objects).await {
        match summary {
            Summary::Found(end) if part.is_whole_answer(&end) => stats[index] = Some(arrays[index].told(*end)),
            Summary::Found(end) => part.note_reach(end.reach),
            Summary::Moved => {
                arrays[index].object().note_promoted(view, header.map_version);
                moved.push(index);
            }
            Summary::Untold => {}
        }
    }
    moved
}

/// Those of some files whose heads say at once that they have moved.
pub(super) async fn moved_heads(context: &Rc<Context>, files: &[Arc<Object>]) -> BTreeSet<ObjectId> {
    let answers = query_together(context, &View::Newest, 0, files.iter().map(Arc::as_ref).enumerate()).await;
    answers
        .iter()
        .filter(|(_, summary)| matches!(summary, Summary::Moved))
        .map(|(asked, _)| files[asked.index].oid)
        .collect()
}

/// Asks the head or the home of some objects, many in one RPC. Not all are answered.
async fn query_together<'a>(
    context: &Rc<Context>,
    view: &View,
    epoch: Epoch,
    objects: impl Iterator<Item = (usize, &'a Object)>,
) -> Vec<(Asked<'a>, Summary)> {
    let mut by_target = BTreeMap::<_, Vec<Asked>>::new();
    for (index, object) in objects {
        let part = object.assumed_part(view);
        if let Some((to, header)) = home_shard(part, epoch).filter(|_| object.knows_reach()) {
            by_target.entry((to, header.cont_handle, header.map_version)).or_default().push(Asked {
                index,
                part,
                header,
            });
        }
    }
    let batches = by_target
        .iter()
        .flat_map(|((to, ..), all)| all.chunks(ObjQueryManyRequest::SHARDS_MAX).map(move |some| (*to, some)));
    let asking = batches.map(async |(to, some)| (some, query_many(context, to, some).await.unwrap_or_default()));
    let answers = stream::iter(asking).buffer_unordered(CONCURRENT_SHARDS).collect::<Vec<_>>().await;
    answers.into_iter().flat_map(|(some, summaries)| some.iter().cloned().zip(summaries)).collect()
}

/// A shard of an object's home that can tell its size and time by itself.
fn home_shard(object: &Object, epoch: Epoch) -> Option<(TxTarget, ObjHeader)> {
    let layout = object.layout().ok().filter(|_| !object.container.is_framed && object.container.times_class == 0)?;
    let (route, first) = (Route::Group(Reach::home(layout.groups)), object.container.leading_shard(&layout));
    let place = pick_but(&layout, object.oid, route, first, &[])
        .ok()
        .filter(|it| (it.shard % layout.group_size) as usize >= first)?;
    let header = object.header(&layout, &place, &ShardRequest::new(route, Opcode::ObjQueryMany, 0, epoch));
    Some((TxTarget { rank: place.rank, target: place.index }, header))
}

/// One attempt: what fails is asked for file by file, with retries.
async fn query_many(context: &Rc<Context>, to: TxTarget, some: &[Asked<'_>]) -> Result<Vec<Summary>> {
    if context.silent_ranks().contains(&to.rank) {
        return Ok(Vec::new());
    }
    let (header, shards) = (some[0].header.clone(), some.iter().map(|asked| asked.header.oid).collect());
    let body = encode(&ObjQueryManyRequest { header, what: END, akey: CELLS_AKEY.to_vec(), count: true, shards })?;
    let request = TargetRequest {
        to,
        others: &|| true,
        operation: None,
        writes_back: false,
        opcode: Opcode::ObjQueryMany,
        body,
        payload: &[],
        timeout: 2 * SILENCE,
    };
    let reply = context.send_to_target(&some[0].part.container.pool, request).await?;
    Ok(decode::<ObjQueryManyReply>(reply.message.body())?.summaries)
}
