//! The container that receives a stream, and the steps by which it does so whole or not at all.
//!
//! It is open exclusively throughout, and its [`Ledger`] says that a receive is unfinished before anything is written. A whole stream
//! goes to a new container under a provisional label, which is destroyed after a failure. An incremental one is written onto its base,
//! to which the container is rolled back after a failure.
//!
//! A checkpoint is a snapshot, noted in the ledger with its position in the stream. To resume is to roll back to it, so neither what a
//! killed receiver left half-written nor what anybody else wrote since gets into the result. The snapshot of the stream is the last
//! checkpoint. Properties and attributes, which can't be rolled back, change only after it; then the ledger says that all is done.

use super::changes::{Changes, Page};
use super::ledger::{Checkpoint, Ledger, Unfinished};
use super::listing::Between;
use super::metadata::{self, Attributes};
use super::three_way::{Existing, Merged};
use crate::container::handle::Container;
use crate::object::handle::{OPEN_RO, Object};
use crate::pool::handle::Pool;
use crate::runtime::context::Context;
use daos_common::data_format::DataFormat;
use daos_common::hash::murmur64;
use daos_common::label::{ContName, check_label, parse_name};
use daos_common::props::{self, Prop, PropValue, co};
use daos_common::{Der, Epoch, ObjectId, Result, flags};
use daos_locks::table;
use daos_wire::diff::Entry;
use daos_wire::stream::{Begin, Position, Snapshot};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// The agent looks for dead processes every 3 s, and closes the handle of a killed receiver: that is waited for so often, and so long.
const BUSY_ATTEMPTS: u32 = 100;
const BUSY_PAUSE: Duration = Duration::from_millis(100);
/// Bytes of a label that its provisional one begins with.
const LABEL_KEPT_BYTES: usize = 100;

/// An open destination.
pub(super) struct Destination<'a> {
    context: &'a Rc<Context>,
    pub(super) container: Arc<Container>,
    pub(super) ledger: Ledger,
}

/// Opens a container that receives, in a mode of `flags::OPEN_*`; `None` if there is none.
async fn open_destination(
    context: &Rc<Context>,
    pool: &Arc<Pool>,
    name: ContName,
    mode: u64,
) -> Result<Option<Arc<Container>>> {
    let mut attempts = 0;
    loop {
        attempts += 1;
        match Container::open(context, pool, name.clone(), mode | flags::OPEN_STORED).await {
            Ok(opened) => return Ok(Some(opened.container)),
            Err(error) if error.code() == Der::NONEXIST => return Ok(None),
            Err(error) if error.code() == Der::BUSY && attempts < BUSY_ATTEMPTS => {}
            Err(error) => return Err(error),
        }
        context.runtime().sleep(BUSY_PAUSE).await;
    }
}

/// Whether changes are those that readers make by locking files.
fn is_of_locks(page: &Page) -> bool {
    let is_other = |entry: &Entry| matches!(entry, Entry::Dkey { key, .. } if ![table::DKEY, table::SESSION_DKEY].contains(&&key[..]));
    page.place.oid.type_byte() == table::OBJECT_TYPE && !page.entries.iter().any(is_other)
}

/// The label of a container while its whole stream is received.
///
/// # Errors
/// `INVAL`: it is no label.
pub(super) fn provisional(label: &str) -> Result<String> {
    check_label(label)?;
    let kept = &label[..label.len().min(LABEL_KEPT_BYTES)];
    Ok(format!("{kept}.receiving-{:08x}", murmur64(label.as_bytes(), 0) as u32))
}

impl<'a> Destination<'a> {
    /// Opens the container with a label or UUID, if there is one.
    ///
    /// # Errors
    /// As [`Container::open`].
    pub(super) async fn open(
        context: &'a Rc<Context>,
        pool: &Arc<Pool>,
        name: &str,
        mode: u64,
    ) -> Result<Option<Destination<'a>>> {
        let Some(container) = open_destination(context, pool, parse_name(name)?, mode).await? else { return Ok(None) };
        let mut destination = Destination { context, container, ledger: Ledger::default() };
        if let Err(error) = destination.load_ledger().await {
            destination.close().await;
            return Err(error);
        }
        Ok(Some(destination))
    }

    /// A checkpoint whose snapshot was destroyed is none: the receive then resumes at its beginning.
    async fn load_ledger(&mut self) -> Result<()> {
        self.ledger = Ledger::load(self.context, &self.container).await?;
        if let Some(Unfinished { checkpoint: checkpoint @ Some(_), .. }) = &mut self.ledger.unfinished {
            let listed = self.container.list_snapshots(self.context).await?;
            checkpoint.take_if(|it| listed.iter().all(|snapshot| snapshot.epoch != it.epoch));
        }
        Ok(())
    }

    /// Creates the container for a whole stream, which is to have `label` in the end.
    ///
    /// # Errors
    /// As [`metadata::copied_props`] and [`Pool::create_container`].
    pub(super) async fn create(
        context: &'a Rc<Context>,
        pool: &Arc<Pool>,
        label: &str,
        begin: &Begin,
        overrides: &[Prop],
    ) -> Result<Destination<'a>> {
        let props = metadata::while_received(metadata::copied_props(&begin.props, overrides)?, &provisional(label)?)?;
        let uuid = Uuid::new_v4();
        pool.create_container(context, uuid, props).await?;
        let opened = Destination::open(context, pool, &uuid.to_string(), flags::OPEN_EX).await;
        if opened.is_err() {
            // The first error is the one to tell.
            let _ = pool.destroy_container(context, ContName::Uuid(uuid), false).await;
        }
        opened?.ok_or_else(|| Der::NONEXIST.err("the new container was destroyed at once"))
    }

    /// Closes it. A handle that stays goes with the pool's.
    pub(super) async fn close(&self) {
        let _ = self.container.close(self.context).await;
    }

    /// Its snapshots by their epochs here.
    pub(super) async fn snapshots(&self) -> Result<Vec<(Epoch, Snapshot)>> {
        self.ledger.snapshots(self.context, &self.container).await
    }

    /// The last checkpoint of the unfinished receive.
    pub(super) fn checkpoint(&self) -> Option<&Checkpoint> {
        self.ledger.unfinished.as_ref()?.checkpoint.as_ref()
    }

    /// That objects of these classes can be placed here.
    ///
    /// # Errors
    /// `INVAL`.
    pub(super) fn check_classes(&self, classes: &[u32]) -> Result<()> {
        for class in classes {
            let oid = ObjectId::default().with_class(0, *class);
            self.container.check_class(oid)?;
            Object::open(&self.container, oid, OPEN_RO).map_err(|error| {
                let why = error.message().rsplit(": ").next().unwrap_or_default();
                Der::INVAL.err(format!(
                    "the stream's objects don't fit this pool: {why}. An object's class is part of its id, and stays. Receive it in \
                     a larger pool, or with `--properties rd_lvl:rank` if there are enough ranks; `daos filesystem copy` gives \
                     files new classes"
                ))
            })?;
        }
        Ok(())
    }

    /// How the container differs from its snapshot at `base`, in words; `None` if it doesn't.
    ///
    /// # Errors
    /// As [`Changes::next`].
    pub(super) async fn change_since(&self, base: Epoch, snapshots: &[(Epoch, Snapshot)]) -> Result<Option<String>> {
        if let Some((_, later)) = snapshots.iter().find(|snapshot| snapshot.0 > base) {
            return Ok(Some(format!("it has the later snapshot {later}")));
        }
        if let Some((_, hash)) = self.ledger.attributes.filter(|known| known.0 == base)
            && hash != metadata::hash(&metadata::attributes(self.context, &self.container).await?)
        {
            return Ok(Some("its attributes are others".to_owned()));
        }
        let mut changes = Changes::new(self.context, &self.container, Between { since: base, until: 0 }, None)?;
        while let Some(page) = changes.next().await? {
            if !(self.container.is_posix && is_of_locks(&page)) {
                return Ok(Some(format!("object {} was written", page.place.oid)));
            }
        }
        Ok(None)
    }

    /// Notes that a receive is unfinished from now on, or no longer.
    pub(super) async fn note(&mut self, unfinished: Option<Unfinished>) -> Result<()> {
        self.ledger.unfinished = unfinished;
        self.ledger.save(self.context, &self.container).await
    }

    /// Takes a checkpoint behind all that was written, and drops earlier ones. At the end it is the snapshot of the stream.
    ///
    /// # Errors
    /// As [`Container::create_snapshot`].
    pub(super) async fn take_checkpoint(&mut self, begin: &Begin, position: Position) -> Result<()> {
        let Some(unfinished) = self.ledger.unfinished.clone() else { return Ok(()) };
        let name = match position {
            Position::End => begin.snapshot.name.clone(),
            _ => format!("receiving-{:08x}", Uuid::new_v4().as_fields().0),
        };
        let epoch = self.container.create_snapshot(self.context, name).await?;
        let checkpoint = Some(Checkpoint { epoch, stream: begin.id, position });
        self.note(Some(Unfinished { checkpoint, ..unfinished })).await?;
        self.drop_checkpoints(unfinished.base, epoch).await
    }

    /// Goes back to the last checkpoint.
    ///
    /// # Errors
    /// As [`Container::rollback`].
    pub(super) async fn return_to_checkpoint(&self) -> Result<()> {
        let Some(Unfinished { base, checkpoint: Some(checkpoint), .. }) = &self.ledger.unfinished else {
            return Ok(());
        };
        self.container.rollback(self.context, checkpoint.epoch).await?;
        self.drop_checkpoints(*base, checkpoint.epoch).await
    }

    async fn drop_checkpoints(&self, base: Epoch, kept: Epoch) -> Result<()> {
        match base + 1 < kept - 1 {
            true => self.container.destroy_snapshots(self.context, base + 1, kept - 1).await.map(drop),
            false => Ok(()),
        }
    }

    /// Sets the quotas among the `chosen` properties. It comes before the data, which may need them.
    ///
    /// # Errors
    /// As [`metadata::update_props`].
    pub(super) async fn take_quotas(&self, chosen: &[Prop]) -> Result<()> {
        let quotas: Vec<Prop> = chosen.iter().filter(|prop| metadata::QUOTAS.contains(&prop.number)).cloned().collect();
        if quotas.is_empty() { Ok(()) } else { metadata::update_props(self.context, &self.container, quotas, 0).await }
    }

    /// After the last checkpoint: takes the stream's properties, but for those that were changed here. `chosen` are taken in any case.
    ///
    /// # Errors
    /// As [`metadata::update_props`].
    pub(super) async fn take_props(&mut self, begin: &Begin, chosen: &[Prop]) -> Result<()> {
        let (context, container) = (self.context, &self.container);
        let mut copied = metadata::copied_props(&begin.props, &self.ledger.overrides)?;
        // They were set when they were chosen, and may have been changed since.
        copied.retain(|prop| !metadata::QUOTAS.contains(&prop.number));
        let has_key = |format: &Prop| {
            let format = DataFormat::parse(props::text(std::slice::from_ref(format), co::DATA_FORMAT));
            format
                .ok()
                .and_then(|format| format.key)
                .is_some_and(|key| context.system().agent().unwrap_key(&key).is_ok())
        };
        let Merged { taken, received } = if begin.base.is_some() {
            let props = &container.query(context).await?.props;
            Existing { props, ledger: &self.ledger, chosen, has_key: &has_key }.merge(copied)
        } else {
            Merged::whole(copied)
        };
        metadata::update_props(context, container, taken, props::number(&begin.props, co::ALLOCED_OID)).await?;
        self.ledger.received_props = received;
        Ok(())
    }

    /// After the last checkpoint: takes the stream's attributes. Others are removed if they are known to have come with a stream, or
    /// by `rollback`.
    ///
    /// # Errors
    /// As [`metadata::replace_attributes`].
    pub(super) async fn take_attributes(&self, new: &Attributes, rollback: bool) -> Result<()> {
        let mut old = metadata::attributes(self.context, &self.container).await?;
        if !rollback && self.ledger.attributes.is_none_or(|(_, hash)| hash != metadata::hash(&old)) {
            old.retain(|name, _| new.contains_key(name));
        }
        metadata::replace_attributes(self.context, &self.container, old, new).await
    }

    /// Ends the receive, whose last checkpoint has this epoch.
    ///
    /// # Errors
    /// As [`Ledger::save`]; `EXIST`: the label was taken meanwhile.
    pub(super) async fn finish(
        &mut self,
        name: &str,
        begin: &Begin,
        attributes: &Attributes,
        epoch: Epoch,
    ) -> Result<()> {
        let (context, container) = (self.context, &self.container);
        let listed = container.list_snapshots(context).await?;
        let mut ledger = Ledger { unfinished: None, ..self.ledger.clone() };
        ledger.copies.retain(|copy| listed.binary_search_by_key(&copy.0, |snapshot| snapshot.epoch).is_ok());
        ledger.copies.push((epoch, begin.snapshot.id));
        let has_own = metadata::attributes(context, container).await? != *attributes;
        ledger.attributes = (!has_own).then(|| (epoch, metadata::hash(attributes)));
        ledger.save(context, container).await?;
        self.ledger = ledger;
        if begin.base.is_some() {
            return Ok(());
        }
        // Last, so that a container with its label is complete.
        let label = Prop { number: co::LABEL, value: PropValue::Text(name.to_owned()) };
        let labelled = container.set_props(context, vec![label]).await;
        labelled
            .map_err(|error| error.at(format!("all has arrived in container {}, but for its label", container.uuid)))
    }

    /// Takes back the unfinished receive of an incremental stream.
    ///
    /// # Errors
    /// As [`Container::rollback`]; `NONEXIST`: the base is gone, so the receive is ended with what it has written.
    pub(super) async fn undo(&mut self, base: Epoch) -> Result<()> {
        if self.snapshots().await?.iter().all(|snapshot| snapshot.0 != base) {
            return self.end_without_base().await;
        }
        // Rollback takes the checkpoint along.
        if let Some(unfinished) = self.ledger.unfinished.clone().filter(|it| it.checkpoint.is_some()) {
            self.note(Some(Unfinished { checkpoint: None, ..unfinished })).await?;
        }
        self.container.rollback(self.context, base).await?;
        self.note(None).await
    }

    /// Ends a receive whose base an older client has destroyed, or a rollback to an earlier snapshot.
    async fn end_without_base(&mut self) -> Result<()> {
        if let Some(Checkpoint { epoch, .. }) = self.checkpoint().filter(|it| it.position != Position::End) {
            self.container.destroy_snapshots(self.context, *epoch, *epoch).await?;
        }
        self.note(None).await?;
        match self.snapshots().await?.last() {
        Some((newest, _)) if self.change_since(*newest, &[]).await?.is_none() => Ok(()),
        _ => Err(Der::NONEXIST.err(
            "the receive is ended, but its base was destroyed, so the container keeps part of the stream. Its snapshots are \
             whole: roll it back to one of them, or receive a whole stream",
        )),
    }
    }

    /// Destroys the container of a whole stream.
    ///
    /// # Errors
    /// As [`Pool::destroy_container`].
    pub(super) async fn destroy(&self) -> Result<()> {
        self.close().await;
        self.container.pool.destroy_container(self.context, ContName::Uuid(self.container.uuid), false).await
    }
}
