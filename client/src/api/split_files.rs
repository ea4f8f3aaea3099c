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

/// A step of [`Container::scan_files`].
pub struct FilePage {
    /// As [`Container::scan_objects`] gives them.
    pub objects: Vec<ObjectId>,
    /// Files of this page or earlier ones that have a body, and for which [`Object::is_split`] is true now, or fails.
    pub split: Vec<ObjectId>,
}

impl Container {
    /// Gives `visit` the objects and the split files of a snapshot. Each may come several times.
    ///
    /// # Errors
    /// As [`Container::scan_objects`].
    pub async fn scan_files(
        self: &Arc<Self>,
        context: &Rc<Context>,
        epoch: Epoch,
        mut visit: impl FnMut(FilePage) -> Result<()>,
    ) -> Result<()> {
        let mut bodies = BTreeSet::new();
        let collect = async |parts: Vec<ObjectId>| {
            bodies.extend(parts.iter().filter(|oid| self.has_heads() && !oid.is_head() && head::of(**oid).is_some()));
            let due = if bodies.len() >= BATCH { std::mem::take(&mut bodies) } else { BTreeSet::new() };
            let split = self.find_split(context, due).await;
            visit(FilePage { objects: parts.into_iter().map(ObjectId::file).collect(), split })
        };
        self.scan_parts(context, epoch, collect).await?;
        visit(FilePage { objects: Vec::new(), split: self.find_split(context, bodies).await })
    }

    async fn find_split(self: &Arc<Self>, context: &Rc<Context>, oids: BTreeSet<ObjectId>) -> Vec<ObjectId> {
        let mut found = Vec::new();
        let open = |oid| Object::open(self, oid, OPEN_RO | OPEN_NEVER_PUNCHED).inspect_err(|_| found.push(oid)).ok();
        let files = Vec::from_iter(oids.into_iter().filter_map(open));
        let moved = moved_heads(context, &files).await;
        let rest = files.iter().filter(|file| !moved.contains(&file.oid));
        let asked = rest.map(async |file| (Box::pin(file.is_split(context)).await != Ok(false)).then_some(file.oid));
        let answers: Vec<_> = stream::iter(asked).buffer_unordered(CONCURRENT_SHARDS).collect().await;
        found.extend(answers.into_iter().flatten());
        found
    }
}
