//! Sending: writes the stream of a snapshot. It changes nothing in the source, and needs only the right to read it.
//!
//! Cost: the changed objects are listed twice, first for their number and classes. Each changed dkey takes one fetch, into a buffer of
//! about [`FRAME_BYTES`], or of the largest value. Those of a POSIX container are listed once more, and each is asked for its times.

use super::changes::{Changes, Page};
use super::ledger::Ledger;
use super::listing::{Between, Listing, explain};
use super::{Progress, Summary, last_loss, metadata, records};
use crate::api::times::{are_kept, with_times};
use crate::container::handle::Container;
use crate::object::handle::{OPEN_RO, Object};
use crate::pool::handle::Pool;
use crate::runtime::context::Context;
use crate::tx::view::View;
use daos_common::label::parse_name;
use daos_common::props::{self, co};
use daos_common::{Der, Epoch, ObjectId, Recx, Result, flags};
use daos_wire::diff::{DiffAnchor, Entry};
use daos_wire::stream::{Begin, Frame, Place, Position, Reader, Snapshot, SnapshotId, Times, Token, Writer};
use futures_util::{StreamExt, TryStreamExt, stream};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{Seek, SeekFrom};
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::sync::Arc;
use uuid::Uuid;

/// Bytes of data and keys after which a frame ends: an eighth of the stream so far, within these bounds. So a receiver begins
/// soon, and a long stream has many requests under way at once.
const FRAME_BYTES: RangeInclusive<u64> = 1 << 20..=8 << 20;
/// Entries after which a frame ends.
const FRAME_ENTRIES: usize = 8192;
/// Objects that are asked for their times at once.
const CONCURRENT_OBJECTS: usize = 32;
/// Extents are cut at multiples of about so many bytes, which whole stripes mostly fit into.
const EXTENT_BYTES: u64 = 4 << 20;

/// How a user names a snapshot.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SnapshotName {
    /// By its name.
    Name(String),
    /// By its epoch.
    Epoch(Epoch),
}

/// What to send.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Selection {
    /// A snapshot, whole or as its difference from a base.
    Snapshot {
        /// The snapshot.
        snapshot: SnapshotName,
        /// An earlier one.
        base: Option<SnapshotName>,
        /// The output is a file with the beginning of this stream, which is completed.
        append: bool,
    },
    /// What a receiver lacks, by its resume token.
    Rest(String),
}

impl Pool {
    /// Writes a stream of the container with this label or UUID.
    ///
    /// # Errors
    /// `NONEXIST`: the container or a snapshot; `INVAL`: the base isn't the older one, or token or file are of another stream;
    /// `NO_PERM`; `RF`: the container is unclean; `DATA_LOSS`: it has a loss record, or has lost data since the base;
    /// `NOTSUPPORTED`: an engine is too old; what fetches and the output answer.
    pub async fn send_container(
        self: &Arc<Self>,
        context: &Rc<Context>,
        name: &str,
        selection: &Selection,
        out: &File,
        report: &mut dyn FnMut(Progress),
    ) -> Result<Summary> {
        let container = open_source(context, self, name).await?;
        let outcome = send(context, &container, selection, out, report).await;
        // A handle that stays goes with the pool's.
        let _ = container.close(context).await;
        outcome
    }
}

/// Opens the container that is sent. Not by force: an unclean one may lack objects. Encrypted values stay so.
async fn open_source(context: &Rc<Context>, pool: &Arc<Pool>, name: &str) -> Result<Arc<Container>> {
    Ok(Container::open(context, pool, parse_name(name)?, flags::OPEN_RO | flags::OPEN_STORED).await?.container)
}

async fn send(
    context: &Rc<Context>,
    container: &Arc<Container>,
    selection: &Selection,
    out: &File,
    report: &mut dyn FnMut(Progress),
) -> Result<Summary> {
    let snapshots = Ledger::load(context, container).await?.snapshots(context, container).await?;
    let (between, mut begin) = select(container, &snapshots, selection)?;
    let lost_at = last_loss::last_loss(context, container).await?;
    if begin.base.is_some() {
        last_loss::check_source(lost_at, between.since)?;
    }
    count_objects(context, container, between, &mut begin).await?;
    let (name, objects_total) = (begin.snapshot.name.clone(), begin.objects);
    let is_posix = props::number(&begin.props, co::LAYOUT_TYPE) == props::CONT_LAYOUT_POSIX;
    let (writer, from) = match selection {
        Selection::Snapshot { append: true, .. } => append(out, begin)?,
        _ => (Writer::begin(out, begin.clone())?, begin.from),
    };
    if from != Position::Start {
        last_loss::check_source(lost_at, between.until)?;
    }
    let batch = Batch::default();
    let mut sender = Sender { context, container, between, writer, batch, data: Vec::new(), objects_total, report };
    match &from {
        Position::Start => sender.send_changes(None).await?,
        Position::In(place) => sender.send_changes(Some(place)).await?,
        Position::End => {}
    }
    if is_posix && objects_total > 0 && from != Position::End {
        sender.send_times().await?;
    }
    for (name, value) in metadata::attributes(context, container).await? {
        sender.writer.write(&Frame::Attribute { name, value }, &[])?;
    }
    // Before the last frame, without which no receiver accepts the stream.
    if last_loss::last_loss(context, container).await? != lost_at {
        return Err(Der::DATA_LOSS.err("it has lost data while it was sent; send a whole stream of a new snapshot"));
    }
    sender.writer.write(&Frame::End, &[])?;
    let progress = Progress { objects: objects_total, objects_total, bytes: sender.writer.bytes() };
    Ok(Summary { cont: container.uuid, epoch: between.until, name, progress })
}

/// The epochs of a selection, and the beginning of its stream but for the objects.
fn select(container: &Container, snapshots: &[(Epoch, Snapshot)], selection: &Selection) -> Result<(Between, Begin)> {
    let by_name = |wanted: &SnapshotName| {
        let (found, shown) = match wanted {
            SnapshotName::Name(name) => {
                (snapshots.iter().find(|it| it.1.name == *name && !name.is_empty()), format!("{name:?}"))
            }
            SnapshotName::Epoch(epoch) => (snapshots.iter().find(|it| it.0 == *epoch), format!("at epoch {epoch:#x}")),
        };
        found.ok_or_else(|| Der::NONEXIST.err(format!("there is no snapshot {shown}: see `daos container list-snap`")))
    };
    let by_id = |id: SnapshotId| {
        let gone =
            || Der::NONEXIST.err("a snapshot of the token's stream is gone: abort the receive, and send another");
        snapshots.iter().find(|it| it.1.id == id).ok_or_else(gone)
    };
    let (snapshot, base, from) = match selection {
        Selection::Snapshot { snapshot, base, .. } => {
            (by_name(snapshot)?, base.as_ref().map(by_name).transpose()?, Position::Start)
        }
        Selection::Rest(token) => {
            let Token { subject, position } = Token::parse(token)?;
            if subject.source != container.uuid {
                return Err(Der::INVAL.err(format!("the token is of a stream of container {}", subject.source)));
            }
            (by_id(subject.snapshot)?, subject.base.map(by_id).transpose()?, position)
        }
    };
    if let Some(base) = base.filter(|base| base.0 >= snapshot.0) {
        return Err(Der::INVAL.err(format!("the base {} is not older than snapshot {}", base.1, snapshot.1)));
    }
    let begin = Begin {
        id: Uuid::new_v4(),
        source: container.uuid,
        snapshot: snapshot.1.clone(),
        base: base.map(|base| base.1.clone()),
        from,
        objects: 0,
        classes: Vec::new(),
        props: container.props().to_vec(),
    };
    Ok((Between { since: base.map_or(0, |base| base.0), until: snapshot.0 }, begin))
}

/// Notes the number and the classes of the objects, by which a receiver knows at once whether they fit its pool.
async fn count_objects(
    context: &Rc<Context>,
    container: &Container,
    between: Between,
    begin: &mut Begin,
) -> Result<()> {
    let (mut listing, mut classes) = (Listing::new(context, container, between, None), BTreeSet::new());
    while let Some(mut shards) = listing.next().await? {
        shards.dedup_by_key(|shard| shard.oid.file());
        begin.objects += shards.len() as u64;
        classes.extend(shards.iter().map(|shard| shard.oid.class()));
    }
    begin.classes = classes.into_iter().collect();
    Ok(())
}

/// Cuts a file behind its last intact frame of changes; a writer that goes on there, and the position.
fn append(mut file: &File, begin: Begin) -> Result<(Writer<&File>, Position)> {
    let cut = |mut file: &File, bytes: u64| file.set_len(bytes).and_then(|()| file.seek(SeekFrom::Start(bytes)));
    file.rewind()?;
    let (mut reader, found) = match Reader::begin(file) {
        Err(error) if error.code() == Der::TRUNC => {
            cut(file, 0)?;
            return Ok((Writer::begin(file, begin)?, Position::Start));
        }
        outcome => outcome?,
    };
    if found.subject() != begin.subject() {
        let base = found.base.map_or("whole".to_owned(), |base| format!("from {base}"));
        let text =
            format!("the file has another stream: snapshot {} of container {}, {base}", found.snapshot, found.source);
        return Err(Der::INVAL.err(text));
    }
    let (mut mark, mut position) = (reader.mark(), found.from);
    loop {
        match reader.read() {
            Ok(Frame::Changes { next, .. }) => (mark, position) = (reader.mark(), Position::In(next)),
            Ok(_) => break,
            Err(error) if matches!(error.code(), Der::TRUNC | Der::CSUM) => break,
            Err(error) => return Err(error),
        }
    }
    cut(file, mark.bytes)?;
    Ok((Writer::append(file, mark), position))
}

/// The entries of the next frame.
#[derive(Default)]
struct Batch {
    entries: Vec<Entry>,
    key_bytes: u64,
    data_bytes: u64,
    /// How many of the current object, dkey and akey the entries have named.
    named: usize,
}

impl Batch {
    /// Names the object, dkey and akey of a place down to `depth`, as far as that isn't done; `punched` is said of the last.
    fn name(&mut self, place: &Place, depth: usize, punched: bool) {
        for level in self.named..depth {
            let punched = punched && level + 1 == depth;
            self.entries.push(match level {
                0 => Entry::Object { oid: place.oid, punched },
                1 => Entry::Dkey { key: place.anchor.dkey.clone(), punched },
                _ => Entry::Akey { key: place.anchor.akey.clone(), punched },
            });
            self.key_bytes += [0, place.anchor.dkey.len(), place.anchor.akey.len()][level] as u64;
        }
        self.named = depth;
    }

    fn is_full(&self, stream_bytes: u64) -> bool {
        let bytes = (stream_bytes / 8).clamp(*FRAME_BYTES.start(), *FRAME_BYTES.end());
        self.entries.len() >= FRAME_ENTRIES || self.key_bytes + self.data_bytes >= bytes
    }
}

struct Sender<'a> {
    context: &'a Rc<Context>,
    container: &'a Arc<Container>,
    between: Between,
    writer: Writer<&'a File>,
    batch: Batch,
    /// Keeps its length, so that it is not cleared for each frame.
    data: Vec<u8>,
    objects_total: u64,
    report: &'a mut dyn FnMut(Progress),
}

impl Sender<'_> {
    async fn send_changes(&mut self, behind: Option<&Place>) -> Result<()> {
        let mut changes = Changes::new(self.context, self.container, self.between, behind)?;
        changes.with_times = self.container.number_prop(co::LAYOUT_TYPE) == Some(props::CONT_LAYOUT_POSIX);
        let mut last: Option<Place> = None;
        while let Some(Page { mut place, punches, entries, ends_frame }) = changes.next().await? {
            // A page goes on where the one before has ended, and names its keys again.
            match last.take() {
                Some(last) if (last.oid, last.group) == (place.oid, place.group) => place = last,
                last => {
                    let is_same_object = last.is_some_and(|last| last.oid == place.oid);
                    self.batch.named = self.batch.named.min(usize::from(is_same_object));
                    place.anchor = DiffAnchor::default();
                }
            }
            if punches {
                self.batch.name(&place, 1, true);
                self.flush_if_full(&place).await?;
            }
            for entry in entries {
                self.add(&mut place, entry).await?;
            }
            if ends_frame && !self.batch.entries.is_empty() {
                self.flush(&place).await?;
            }
            last = Some(place);
        }
        match last {
            Some(place) if !self.batch.entries.is_empty() => self.flush(&place).await,
            _ => Ok(()),
        }
    }

    /// Sends the times of all changed objects, wherever the changes have begun.
    async fn send_times(&mut self) -> Result<()> {
        let mut listing = Listing::new(self.context, self.container, self.between, None);
        while let Some(mut shards) = listing.next().await? {
            shards.dedup_by_key(|shard| shard.oid.file());
            for some in shards.chunks(FRAME_ENTRIES) {
                let asked = some.iter().map(|shard| self.times(shard.oid.file()));
                let objects = stream::iter(asked).buffered(CONCURRENT_OBJECTS).try_collect().await?;
                self.writer.write(&Frame::Times(objects), &[])?;
            }
        }
        Ok(())
    }

    async fn times(&self, oid: ObjectId) -> Result<(ObjectId, Option<Times>)> {
        if !are_kept(oid) {
            return Ok((oid, None));
        }
        let (object, view) = (Object::open(self.container, oid, OPEN_RO)?, View::At(self.between.until));
        let query = || object.query_key(self.context, &view, 0, Vec::new(), Vec::new());
        let (found, times) = with_times(&object, self.context, &view, query).await.map_err(explain)?;
        // A file that has lost all its data has no time, and must not get that of the receive.
        let is_removed = found.punched_at != 0 && found.punched_at >= found.max_epoch;
        Ok((oid, (!is_removed).then_some(times)))
    }

    /// Adds an entry, and moves the place behind it. A frame ends only behind one that changes something.
    async fn add(&mut self, place: &mut Place, entry: Entry) -> Result<()> {
        let (depth, punched) = match entry {
            Entry::Object { .. } => return Err(Der::PROTO.err("the changes of an object name another")),
            Entry::Dkey { key, .. } if key == place.anchor.dkey => return Ok(()),
            Entry::Akey { key, .. } if key == place.anchor.akey => return Ok(()),
            Entry::Dkey { key, punched } => {
                place.anchor = DiffAnchor { dkey: key, ..DiffAnchor::default() };
                (2, punched)
            }
            Entry::Akey { key, punched } => {
                (place.anchor.akey, place.anchor.record) = (key, 0);
                (3, punched)
            }
            Entry::Value { .. } => return self.add_data(place, entry, u64::MAX).await,
            Entry::Extent { recx, size } => {
                let step = EXTENT_BYTES.checked_div(size).map_or(u64::MAX, |records| records.max(1));
                let (mut idx, end) = (recx.idx, recx.idx.saturating_add(recx.nr));
                while idx < end {
                    let nr = (step - idx % step).min(end - idx);
                    self.add_data(place, Entry::Extent { recx: Recx { idx, nr }, size }, idx + nr).await?;
                    idx += nr;
                }
                return Ok(());
            }
        };
        self.batch.named = self.batch.named.min(depth - 1);
        if !punched {
            return Ok(());
        }
        self.batch.name(place, depth, true);
        self.flush_if_full(place).await
    }

    async fn add_data(&mut self, place: &mut Place, entry: Entry, end: u64) -> Result<()> {
        self.batch.name(place, 3, false);
        self.batch.data_bytes += entry.data_bytes();
        self.batch.entries.push(entry);
        place.anchor.record = end;
        self.flush_if_full(place).await
    }

    async fn flush_if_full(&mut self, place: &Place) -> Result<()> {
        if self.batch.is_full(self.writer.bytes()) { Box::pin(self.flush(place)).await } else { Ok(()) }
    }

    /// Reads the data of the batch, and writes its frame.
    async fn flush(&mut self, place: &Place) -> Result<()> {
        let Batch { entries, data_bytes, .. } = std::mem::take(&mut self.batch);
        self.data.resize(self.data.len().max(data_bytes as usize), 0);
        let data = &mut self.data[..data_bytes as usize];
        records::fetch(self.context, self.container, self.between.until, &entries, data).await?;
        self.writer.write(&Frame::Changes { entries, next: place.clone() }, data)?;
        (self.report)(Progress {
            objects: place.objects,
            objects_total: self.objects_total,
            bytes: self.writer.bytes(),
        });
        Ok(())
    }
}
