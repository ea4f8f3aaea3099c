//! The search for split files in a whole container. Only a file whose body has shards can be one, and its head has mostly moved there.
//!
//! Cost: a listing of all targets, and an RPC for each batch of such heads on one target.

use super::files::moved_heads;
use crate::container::handle::Container;
use crate::object::handle::{OPEN_NEVER_PUNCHED, OPEN_RO, Object};
use crate::read::fan_out::CONCURRENT_SHARDS;
use crate::runtime::context::Context;
use daos_common::{Epoch, ObjectId, Result, head};
use futures_util::{StreamExt, stream};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

/// Files that are collected before their heads are asked.
const BATCH: usize = 16 << 10;

impl Container {
    /// Gives `visit` the files of a snapshot for which [`Object::is_split`] is true now, or fails. A file may come several times.
    ///
    /// # Errors
    /// As [`Container::scan_objects`].
    pub async fn scan_split(
        self: &Arc<Self>,
        context: &Rc<Context>,
        epoch: Epoch,
        mut visit: impl FnMut(ObjectId),
    ) -> Result<()> {
        let mut bodies = BTreeSet::new();
        let collect = async |parts: Vec<ObjectId>| {
            bodies.extend(parts.into_iter().filter(|oid| !oid.is_head() && head::of(*oid).is_some()));
            if bodies.len() >= BATCH {
                self.find_split(context, std::mem::take(&mut bodies), &mut visit).await;
            }
            Ok(())
        };
        if self.has_heads() {
            self.scan_parts(context, epoch, collect).await?;
        }
        self.find_split(context, bodies, &mut visit).await;
        Ok(())
    }

    async fn find_split(
        self: &Arc<Self>,
        context: &Rc<Context>,
        oids: BTreeSet<ObjectId>,
        visit: &mut impl FnMut(ObjectId),
    ) {
        let open = |oid| Object::open(self, oid, OPEN_RO | OPEN_NEVER_PUNCHED).inspect_err(|_| visit(oid)).ok();
        let files = Vec::from_iter(oids.into_iter().filter_map(open));
        let moved = moved_heads(context, &files).await;
        let rest = files.iter().filter(|file| !moved.contains(&file.oid));
        let asked = rest.map(async |file| (Box::pin(file.is_split(context)).await != Ok(false)).then_some(file.oid));
        let found: Vec<_> = stream::iter(asked).buffer_unordered(CONCURRENT_SHARDS).collect().await;
        found.into_iter().flatten().for_each(visit);
    }
}
