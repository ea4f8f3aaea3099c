//! The device I/O of aggregation: reads partly dead or small extents, and writes them as one.

use crate::io::read::is_bad_copy;
use crate::storage::store::Store;
use daos_common::Result;
use daos_vos::Rewrite;
use futures_util::{StreamExt, TryStreamExt, stream};

/// Reads in flight.
const DEPTH: usize = 16;

/// Carries out a rewrite. Data that is damaged or unreadable is queued for repair.
///
/// # Errors
/// Those of writing to the data tier, and of [`Rewrite::commit`].
pub(super) async fn carry_out(store: &Store, rewrite: Rewrite) -> Result<()> {
    let reads =
        stream::iter(rewrite.reads()).map(|range| store.read_data(range.start, (range.end - range.start) as usize));
    let buffers: Vec<_> = match reads.buffered(DEPTH).try_collect().await {
        Err(error) if is_bad_copy(&error) => {
            rewrite.report_damage();
            return Ok(());
        }
        buffers => buffers?,
    };
    let read = Vec::from_iter(buffers.iter().map(|(buffer, range)| &buffer[range.clone()]));
    let Some(rewrite) = rewrite.assemble(&read) else { return Ok(()) };
    drop(buffers);
    if let Some((offset, data)) = rewrite.write() {
        store.write_data(offset, store.buffer_of(data)?).await?;
    }
    let _room = store.admit(rewrite.arena_bytes()).await?;
    rewrite.commit()
}
