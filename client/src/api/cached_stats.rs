//! Sizes and times through a handle's cache ([`crate::cache`]).
//!
//! A file is leased where its size is read: at its head, or in the groups of its body that are within reach. Which of them that is may
//! show only in the answer, which then counts for this call, and the file is leased and asked for anew.

use super::array::{Array, ArrayStat};
use super::files::stat_together;
use crate::cache::contents::FileStat;
use crate::cache::table::{Cache, Generation, Need, Ticket};
use crate::lease::acquire::need;
use crate::object::handle::Object;
use crate::read::entries::CachedDirectory;
use crate::read::fan_out::CONCURRENT_SHARDS;
use crate::runtime::context::Context;
use crate::tx::view::View;
use daos_common::reach::Reach;
use daos_common::{ObjectId, Result};
use daos_wire::lease::Mode;
use daos_wire::stream::Times;
use futures_util::{StreamExt, stream};
use std::rc::Rc;
use std::time::Instant;

/// A file is looked for at its head, at its home, and within its reach.
const ROUNDS: usize = 3;

/// Where the size of a file is, as far as its handle knows.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Extent {
    /// The object that stores it.
    part: ObjectId,
    reach: Reach,
}

impl Extent {
    fn of(part: &Object) -> Extent {
        Extent { part: part.oid, reach: if part.groups() == 1 { Reach::Home } else { part.known_reach() } }
    }
}

/// A file that isn't in the cache.
struct Miss<'a> {
    index: usize,
    array: &'a Array,
    extent: Extent,
    /// The version of the pool map before the extent was found.
    map_version: u32,
    ticket: Option<Ticket>,
}

impl Miss<'_> {
    /// Whether a read may have gone beyond the extent. With a new pool map the handle forgets that the head has moved.
    fn has_moved(&self) -> bool {
        let file = self.array.object();
        Extent::of(file.assumed_part(&View::Newest)) != self.extent
            || file.container.pool.map_version() != self.map_version
    }
}

impl Array {
    /// The generation of a lease on all of the file that its last stat has found. Unlike a cached stat, that is also known while this
    /// handle writes. Nothing is sent.
    pub fn generation(&self, now: Instant) -> Option<Generation> {
        let cache = self.object().container.cache()?;
        let part = self.object().assumed_part(&View::Newest);
        let need = need(part, Extent::of(part).reach.groups(part.groups()))?;
        cache.lock().generation(&need, now)
    }
}

/// As [`super::times::of`], of a directory.
pub(super) async fn times(
    directory: &CachedDirectory<'_>,
    context: &Rc<Context>,
    query: impl AsyncFnOnce() -> Result<Times>,
) -> Result<Times> {
    let CachedDirectory { object, cache } = *directory;
    let look = || cache.lock().valid(object.oid, context.runtime().now())?.times;
    if let Some(times) = look() {
        return Ok(times);
    }
    let tickets = directory.lease(context).await;
    if let Some(times) = look() {
        return Ok(times);
    }
    let times = query().await?;
    if let Some(tickets) = tickets {
        cache.lock().store(tickets.directory, context.runtime().now(), |contents| contents.times = Some(times));
    }
    Ok(times)
}

/// As [`Array::stat_each`], of files in the container of the cache.
pub(super) async fn stat_each(context: &Rc<Context>, cache: &Cache, arrays: &[&Array]) -> Result<Vec<ArrayStat>> {
    let mut stats = vec![None; arrays.len()];
    let mut left: Vec<usize> = (0..arrays.len()).collect();
    for _ in 0..ROUNDS {
        let misses = lease(context, cache, arrays, &left, &mut stats).await;
        let is_narrow = |miss: &&Miss<'_>| miss.extent.reach == Reach::Home;
        let narrow = misses.iter().filter(is_narrow).map(|miss| miss.index).collect();
        let mut read = vec![None; arrays.len()];
        stat_together(context, &View::Newest, 0, arrays, narrow, &mut read).await;
        let unanswered: Vec<_> = misses.iter().filter(|miss| read[miss.index].is_none() && !miss.has_moved()).collect();
        let queries = unanswered.iter().map(|miss| Box::pin(miss.array.query_stat(context, &View::Newest)));
        for (miss, stat) in
            unanswered.iter().zip(stream::iter(queries).buffered(CONCURRENT_SHARDS).collect::<Vec<_>>().await)
        {
            read[miss.index] = Some(stat?);
        }
        left.clear();
        for miss in &misses {
            stats[miss.index] = read[miss.index].or(stats[miss.index]);
            match (read[miss.index], miss.ticket) {
                (Some(_), None) => {}
                (Some(stat), Some(ticket)) if !miss.has_moved() => store(context, cache, miss, ticket, stat),
                _ => left.push(miss.index),
            }
        }
        if left.is_empty() {
            break;
        }
    }
    let mut all = Vec::with_capacity(stats.len());
    for (array, stat) in arrays.iter().zip(stats) {
        all.push(if let Some(stat) = stat { stat } else { Box::pin(array.query_stat(context, &View::Newest)).await? });
    }
    Ok(all)
}

/// Leases some files, and fills in the stats that are cached; the others.
async fn lease<'a>(
    context: &Rc<Context>,
    cache: &Cache,
    arrays: &[&'a Array],
    indexes: &[usize],
    stats: &mut [Option<ArrayStat>],
) -> Vec<Miss<'a>> {
    let mut is_cached = |index: usize| {
        let (file, now): (&Object, _) = (arrays[index].object(), context.runtime().now());
        let found = file.container.cached_file(&mut cache.lock(), file.oid, arrays[index].chunk_cells(), now);
        found
            .map(|FileStat { size, max_epoch, stored, .. }| stats[index] = Some(ArrayStat { size, max_epoch, stored }))
            .is_some()
    };
    let Some(container) = arrays.first().map(|first| &first.object().container) else { return Vec::new() };
    let map_version = container.pool.map_version();
    let with_need = |index: usize| {
        let part = arrays[index].object().assumed_part(&View::Newest);
        let extent = Extent::of(part);
        (index, extent, need(part, extent.reach.groups(part.groups())))
    };
    let wanted: Vec<_> = indexes.iter().copied().filter(|index| !is_cached(*index)).map(with_need).collect();
    if wanted.is_empty() {
        return Vec::new();
    }
    let mut needs: Vec<&Need> = wanted.iter().filter_map(|(_, _, need)| need.as_ref()).collect();
    needs.sort_by_key(|need| need.oid);
    needs.dedup();
    container.acquire(context, cache, &needs, Mode::Shared).await;
    let misses = wanted.iter().filter(|(index, ..)| !is_cached(*index)).map(|(index, extent, need)| {
        let ticket = need.as_ref().and_then(|need| cache.lock().ticket(need, context.runtime().now()));
        Miss { index: *index, array: arrays[*index], extent: *extent, map_version, ticket }
    });
    misses.collect()
}

fn store(
    context: &Context,
    cache: &Cache,
    miss: &Miss<'_>,
    ticket: Ticket,
    ArrayStat { size, max_epoch, stored }: ArrayStat,
) {
    let file = miss.array.object().oid;
    let chunk_cells = (miss.extent.part == file).then(|| miss.array.chunk_cells());
    cache.lock().store(ticket, context.runtime().now(), |contents| {
        contents.put_file(file, FileStat { size, max_epoch, stored, chunk_cells })
    });
}
