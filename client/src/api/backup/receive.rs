//! Receiving: decides whether a stream fits its destination, writes it, and cleans up after a failure ([`super::destination`]).
//!
//! Nothing of a frame is written before its checksums are verified.

use super::destination::{Destination, provisional};
use super::ledger::{self, Ledger, Unfinished};
use super::metadata::{self, Attributes};
use super::{Progress, Summary, last_loss, records};
use crate::api::times::TimesWriter;
use crate::container::handle::Container;
use crate::pool::handle::Pool;
use crate::runtime::context::Context;
use daos_common::props::{self, Prop, co};
use daos_common::{Der, Epoch, Error, ObjectId, Result, flags};
use daos_wire::diff::Entry;
use daos_wire::lost::LAST_LOSS_ATTRIBUTE;
use daos_wire::stream::{Begin, Frame, Position, Reader, Snapshot, Times, Token};
use std::fs::File;
use std::io::{Seek, SeekFrom};
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::sync::Arc;

/// No checkpoint is taken behind longer keys: its token has to fit a command line.
const CHECKPOINT_KEYS_MAX_BYTES: usize = 8 << 10;
/// Bytes of all attributes, which are held until the end.
const ATTRIBUTES_MAX_BYTES: usize = 1 << 30;

/// How to receive.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ReceiveOptions {
    /// Discards what the destination has after the stream's base, or an unfinished receive of another stream.
    pub rollback: bool,
    /// Keeps what has arrived after a failure. A receive that resumes at a checkpoint does so in any case.
    pub resumable: bool,
    /// Bytes of the stream between the checkpoints of a resumable receive.
    pub checkpoint_bytes: u64,
    /// Properties in the place of the stream's, also of later ones.
    pub overrides: Vec<Prop>,
}

impl Pool {
    /// Reads a stream: a whole one into a new container with this label, an incremental one into that with this label or UUID.
    ///
    /// # Errors
    /// `TRUNC`, `CSUM`, `INVAL`, `NOTSUPPORTED`: as [`Reader::read`]; `NONEXIST`: the destination or its base; `EXIST`: the label or
    /// the snapshot's name is taken, or the destination has changed; `INVAL` also: the pool is too small, or the stream resumes
    /// something else; `BUSY`: the destination is open; `NO_PERM`: it is another's; `NOSPACE`; what updates answer.
    pub async fn receive_container(
        self: &Arc<Self>,
        context: &Rc<Context>,
        name: &str,
        options: &ReceiveOptions,
        input: &File,
        report: &mut dyn FnMut(Progress),
    ) -> Result<Summary> {
        if options.overrides.iter().any(|prop| [co::LABEL, co::STATUS].contains(&prop.number)) {
            return Err(Der::INVAL.err("label and status are the destination's own: leave them out of the properties"));
        }
        let (reader, begin) = Reader::begin(input)?;
        let destination = match begin.base {
            None => new_destination(context, self, name, &begin, options).await?,
            Some(_) => Destination::open(context, self, name, flags::OPEN_EX).await?.ok_or_else(|| {
                Der::NONEXIST
                    .err("there is no such container, and the stream is incremental: receive a whole one first")
            })?,
        };
        let (position, stage) = (begin.from.clone(), Stage::Checking);
        let mut receiver =
            Receiver { context, destination, options, input, reader, begin, position, stage, times: None, report };
        let outcome = match receiver.run(name).await {
            Err(error) => Err(receiver.give_up(error).await),
            summary => summary,
        };
        receiver.destination.close().await;
        outcome
    }

    /// The token by which a sender resumes the unfinished receive of a container.
    ///
    /// # Errors
    /// `NONEXIST`: there is none; `BUSY`: it is under way; as [`crate::Container::open`].
    pub async fn resume_token(self: &Arc<Self>, context: &Rc<Context>, name: &str) -> Result<String> {
        let destination = find_unfinished(context, self, name, flags::OPEN_RO).await?;
        destination.close().await;
        let Unfinished { subject, checkpoint, .. } = destination.ledger.unfinished.ok_or_else(nothing_unfinished)?;
        Token { subject, position: checkpoint.map_or(Position::Start, |checkpoint| checkpoint.position) }.to_text()
    }

    /// Takes back the unfinished receive of a container.
    ///
    /// # Errors
    /// As [`Pool::resume_token`] and [`crate::Container::rollback`].
    pub async fn abort_receive(self: &Arc<Self>, context: &Rc<Context>, name: &str) -> Result<()> {
        let mut destination = find_unfinished(context, self, name, flags::OPEN_EX).await?;
        let outcome = match destination.ledger.unfinished.as_ref().map_or(0, |unfinished| unfinished.base) {
            0 => destination.destroy().await,
            base => destination.undo(base).await,
        };
        destination.close().await;
        outcome
    }
}

impl Container {
    /// That the snapshots of these epochs may be destroyed.
    ///
    /// # Errors
    /// `BUSY`: one is the base of an unfinished receive; as [`Container::attributes`].
    pub async fn check_no_receive_needs(&self, context: &Rc<Context>, epochs: RangeInclusive<Epoch>) -> Result<()> {
        let ledger = match Ledger::load(context, self).await {
            // Destroying snapshots takes no right to read.
            Err(error) if error.code() == Der::NO_PERM => return Ok(()),
            ledger => ledger?,
        };
        match ledger.unfinished.map(|it| it.base).filter(|base| *base != 0 && epochs.contains(base)) {
            None => Ok(()),
            Some(base) => Err(Der::BUSY.err(format!(
                "snapshot {base:#x} is the base of an unfinished receive: complete that first, or discard it (daos container \
                 receive --abort)"
            ))),
        }
    }
}

fn nothing_unfinished() -> Error {
    Der::NONEXIST.err("no receive into it is unfinished")
}

/// The provisional container of a label, or else the container of that name if it has an unfinished receive.
async fn find_unfinished<'a>(
    context: &'a Rc<Context>,
    pool: &Arc<Pool>,
    name: &str,
    mode: u64,
) -> Result<Destination<'a>> {
    if let Ok(label) = provisional(name)
        && let Some(found) = Destination::open(context, pool, &label, mode).await?
    {
        return Ok(found);
    }
    let found = Destination::open(context, pool, name, mode).await?.ok_or_else(nothing_unfinished)?;
    if found.ledger.unfinished.is_none() {
        found.close().await;
        return Err(nothing_unfinished());
    }
    Ok(found)
}

/// The container for a whole stream: the one that it resumes, or a new one.
async fn new_destination<'a>(
    context: &'a Rc<Context>,
    pool: &Arc<Pool>,
    label: &str,
    begin: &Begin,
    options: &ReceiveOptions,
) -> Result<Destination<'a>> {
    let provisional = provisional(label).map_err(|error| error.at("a whole stream makes a new container"))?;
    if pool.list_containers(context).await?.iter().any(|entry| entry.label == label) {
        return Err(Der::EXIST.err("it exists, and a whole stream makes a new container: choose another label"));
    }
    if let Some(old) = Destination::open(context, pool, &provisional, flags::OPEN_EX).await? {
        if resumes(&old, begin) {
            return Ok(old);
        }
        let is_kept = old.ledger.unfinished.as_ref().is_some_and(|it| it.is_resumable && it.subject != begin.subject());
        if begin.from != Position::Start || (is_kept && !options.rollback) {
            old.close().await;
            return Err(if begin.from == Position::Start { another_is_unfinished() } else { resumes_nothing() });
        }
        old.destroy().await?;
    }
    match begin.from {
        Position::Start => Destination::create(context, pool, label, begin, &options.overrides).await,
        _ => Err(resumes_nothing()),
    }
}

/// Whether a stream has all that follows the destination's checkpoint, and the place where that begins can be told.
fn resumes(destination: &Destination<'_>, begin: &Begin) -> bool {
    let Some(Unfinished { subject, checkpoint: Some(at), .. }) = &destination.ledger.unfinished else { return false };
    *subject == begin.subject() && (at.position == begin.from || at.stream == begin.id || at.position == Position::End)
}

fn another_is_unfinished() -> Error {
    Der::EXIST
        .err("the receive of another stream is unfinished: resume it (--token), or discard it (--abort, --rollback)")
}

fn resumes_nothing() -> Error {
    Der::INVAL
        .err("the stream resumes at a place where the destination isn't: send with what --token prints now, or anew")
}

/// What a failure has to take back.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Nothing was changed.
    Checking,
    /// The ledger says that it is unfinished, but no object was written.
    Begun,
    /// The objects are those of the position.
    BetweenFrames,
    /// They are partly those of the next frame, or on their way to a snapshot.
    Writing,
    /// The stream has ended, and its snapshot is taken.
    Finishing,
}

struct Receiver<'a> {
    context: &'a Rc<Context>,
    destination: Destination<'a>,
    options: &'a ReceiveOptions,
    input: &'a File,
    reader: Reader<&'a File>,
    begin: Begin,
    /// Behind the last frame.
    position: Position,
    stage: Stage,
    /// From the first frame of times on.
    times: Option<TimesWriter>,
    report: &'a mut dyn FnMut(Progress),
}

impl Receiver<'_> {
    async fn run(&mut self, name: &str) -> Result<Summary> {
        self.check_overrides()?;
        self.destination.check_classes(&self.begin.classes)?;
        let arrived = match self.destination.checkpoint().filter(|_| resumes(&self.destination, &self.begin)) {
            Some(checkpoint) => {
                let arrived = checkpoint.position.clone();
                self.check_nothing_lost().await?;
                self.destination.return_to_checkpoint().await?;
                props::merge(&mut self.destination.ledger.overrides, &self.options.overrides);
                self.stage = Stage::BetweenFrames;
                arrived
            }
            None => self.start().await.map(|()| Position::Start)?,
        };
        self.destination.take_quotas(&self.options.overrides).await?;
        let attributes = self.read_frames(arrived).await?;
        if self.destination.checkpoint().is_none_or(|checkpoint| checkpoint.position != Position::End) {
            self.stage = Stage::Writing;
            self.destination.take_checkpoint(&self.begin, Position::End).await?;
        }
        // A loss during the receive is older than the new snapshot, so later streams would accept that as their base.
        self.check_nothing_lost().await?;
        assert!(
            self.destination.checkpoint().is_some_and(|it| it.position == Position::End),
            "all objects have arrived"
        );
        self.stage = Stage::Finishing;
        let epoch = self.destination.checkpoint().map_or(0, |checkpoint| checkpoint.epoch);
        self.destination.take_props(&self.begin, &self.options.overrides).await?;
        self.destination.take_attributes(&attributes, self.options.rollback).await?;
        self.destination.finish(name, &self.begin, &attributes, epoch).await?;
        let (cont, name) = (self.destination.container.uuid, self.begin.snapshot.name.clone());
        Ok(Summary { cont, epoch, name, progress: self.progress(self.begin.objects) })
    }

    /// Checks that the destination has lost nothing since the base of the unfinished receive.
    async fn check_nothing_lost(&self) -> Result<()> {
        let base = self.destination.ledger.unfinished.as_ref().map_or(0, |unfinished| unfinished.base);
        last_loss::check_destination(self.context, &self.destination.container, base).await
    }

    /// That the properties can be had, before anything is written.
    fn check_overrides(&self) -> Result<()> {
        metadata::copied_props(&self.begin.props, &self.options.overrides)?;
        let now = self.destination.container.props();
        match self.options.overrides.iter().find(|prop| !metadata::can_change(prop.number) && !now.contains(prop)) {
            None => Ok(()),
            Some(prop) => Err(Der::INVAL.err(format!(
                "property {} is fixed since the container was made: give it with the whole stream",
                props::by_number(prop.number)?.key
            ))),
        }
    }

    /// Begins at the stream's base.
    async fn start(&mut self) -> Result<()> {
        let (base, has_changed) = match self.begin.base.clone() {
            Some(base) => self.check_base(&base).await?,
            None => (0, false),
        };
        if has_changed {
            self.verify_file()?;
        }
        props::merge(&mut self.destination.ledger.overrides, &self.options.overrides);
        let (subject, is_resumable) = (self.begin.subject(), self.options.resumable);
        self.stage = if has_changed { Stage::Writing } else { Stage::Begun };
        self.destination.note(Some(Unfinished { subject, base, is_resumable, checkpoint: None })).await?;
        if has_changed {
            self.destination.container.rollback(self.context, base).await?;
            self.stage = Stage::Begun;
        }
        Ok(())
    }

    /// That the stream may be written onto its base: the base's epoch here, and whether the destination has to go back to it.
    async fn check_base(&self, base: &Snapshot) -> Result<(Epoch, bool)> {
        let (snapshots, new) = (self.destination.snapshots().await?, &self.begin.snapshot);
        if snapshots.iter().any(|snapshot| snapshot.1.id == new.id) {
            return Err(Der::EXIST.err(format!("it has received snapshot {new} already")));
        }
        let Some(at) = snapshots.iter().position(|snapshot| snapshot.1.id == base.id) else {
            let newest = snapshots.last().map_or("it has none".to_owned(), |it| format!("its newest is {}", it.1));
            let text =
                format!("it lacks the stream's base, snapshot {base} ({newest}): send from one that both sides have");
            return Err(Der::NONEXIST.err(text));
        };
        if self.begin.from != Position::Start {
            return Err(resumes_nothing());
        }
        self.check_room_for_snapshot(&snapshots[..=at])?;
        let epoch = snapshots[at].0;
        last_loss::check_destination(self.context, &self.destination.container, epoch).await?;
        match &self.destination.ledger.unfinished {
            Some(old) if old.subject == self.begin.subject() || self.options.rollback => Ok((epoch, true)),
            Some(_) => Err(another_is_unfinished()),
            None => match self.destination.change_since(epoch, &snapshots).await? {
                Some(how) if !self.options.rollback => Err(Der::EXIST.err(format!(
                    "it has changed since the stream's base, snapshot {base}: {how}. --rollback discards that"
                ))),
                how => Ok((epoch, how.is_some())),
            },
        }
    }

    fn check_room_for_snapshot(&self, kept: &[(Epoch, Snapshot)]) -> Result<()> {
        let name = &self.begin.snapshot.name;
        if !name.is_empty() && kept.iter().any(|snapshot| snapshot.1.name == *name) {
            return Err(Der::EXIST.err(format!("it has another snapshot named {name:?}: destroy that first")));
        }
        // A checkpoint goes when the next one is there.
        let needed = kept.len() as u64 + 1 + u64::from(self.options.resumable);
        match props::number(self.destination.container.props(), co::SNAPSHOT_MAX) {
            limit @ 1.. if needed > limit => Err(Der::INVAL.err(format!(
                "it would need {needed} snapshots, and may have {limit} (max_snapshot): destroy older ones first"
            ))),
            _ => Ok(()),
        }
    }

    /// Reads the rest of the stream once before anything is discarded for it, if it is in a file.
    fn verify_file(&mut self) -> Result<()> {
        let mut file = self.input;
        if !file.metadata()?.is_file() {
            return Ok(());
        }
        let here = file.stream_position()?;
        file.seek(SeekFrom::Start(here.saturating_sub(self.reader.mark().bytes)))?;
        let (mut reader, _) = Reader::begin(file)?;
        while reader.read()? != Frame::End {}
        file.seek(SeekFrom::Start(here))?;
        Ok(())
    }

    /// Writes the changes behind `arrived`, up to the stream's end; its attributes.
    async fn read_frames(&mut self, arrived: Position) -> Result<Attributes> {
        let (mut attributes, mut attribute_bytes, mut checkpoint_at) = (Attributes::new(), 0, 0);
        let mut is_behind = self.position == arrived && arrived != Position::End;
        self.position = arrived;
        loop {
            match self.reader.read()? {
                Frame::Changes { entries, next } => {
                    let objects = next.objects;
                    if is_behind {
                        self.write(&entries).await?;
                        self.position = Position::In(next);
                    } else {
                        is_behind = self.position == Position::In(next);
                        checkpoint_at = self.reader.mark().bytes;
                    }
                    let progress = self.progress(objects);
                    if progress.bytes - checkpoint_at >= self.options.checkpoint_bytes && self.checkpoint().await? {
                        checkpoint_at = progress.bytes;
                    }
                    (self.report)(progress);
                }
                Frame::Times(objects) if is_behind => self.write_times(&objects).await?,
                Frame::Times(_) => {}
                // Release 0.3 may send the source's loss epoch, which must not replace the destination's.
                Frame::Attribute { name, .. } if name == LAST_LOSS_ATTRIBUTE => {}
                Frame::Attribute { name, value } => {
                    attribute_bytes += name.len() + value.len() + size_of::<(String, Vec<u8>)>();
                    if attribute_bytes > ATTRIBUTES_MAX_BYTES || name == ledger::ATTRIBUTE {
                        return Err(Der::INVAL.err("the stream has attributes that no container sends"));
                    }
                    attributes.insert(name, value);
                }
                _ if is_behind || self.position == Position::End => return Ok(attributes),
                _ => return Err(resumes_nothing()),
            }
        }
    }

    async fn write(&mut self, entries: &[Entry]) -> Result<()> {
        // An akey keeps its kind and record size until aggregation has dropped all its versions, as it has in the source.
        let is_clash = |error: &Error| matches!(error.code(), Der::REC_SIZE | Der::NO_PERM);
        assert!(self.destination.ledger.unfinished.is_some(), "the ledger tells of a receive before that writes");
        let (container, data) = (&self.destination.container, self.reader.data());
        self.stage = Stage::Writing;
        let mut outcome = records::apply(self.context, container, entries, data).await;
        if outcome.as_ref().is_err_and(is_clash) {
            container.aggregate(self.context, 0).await?;
            outcome = records::apply(self.context, container, entries, data).await;
        }
        outcome.map_err(|error| match is_clash(&error) {
            true => Der::EXIST.err(format!(
                "an older snapshot of it has an akey of the stream with another kind or record size ({}): destroy the snapshots \
                 that the source no longer has, or receive a whole stream",
                error.message()
            )),
            false => error,
        })?;
        self.stage = Stage::BetweenFrames;
        Ok(())
    }

    /// A resumed stream has all times again, so the position stays.
    async fn write_times(&mut self, objects: &[(ObjectId, Option<Times>)]) -> Result<()> {
        self.stage = Stage::Writing;
        let writer = match self.times.take() {
            Some(writer) => writer,
            None => TimesWriter::open(self.context, &self.destination.container).await?,
        };
        self.times.insert(writer).write(self.context, objects).await?;
        self.stage = Stage::BetweenFrames;
        Ok(())
    }

    /// Takes a checkpoint at the position if the receive is resumable and has none there; whether it has.
    async fn checkpoint(&mut self) -> Result<bool> {
        let Position::In(place) = &self.position else { return Ok(false) };
        let is_new = self.destination.checkpoint().is_none_or(|last| last.position != self.position);
        let is_short = place.anchor.dkey.len() + place.anchor.akey.len() <= CHECKPOINT_KEYS_MAX_BYTES;
        if !(self.is_resumable() && is_new && is_short) {
            return Ok(false);
        }
        self.stage = Stage::Writing;
        self.destination.take_checkpoint(&self.begin, self.position.clone()).await?;
        self.stage = Stage::BetweenFrames;
        Ok(true)
    }

    fn is_resumable(&self) -> bool {
        self.destination.ledger.unfinished.as_ref().is_some_and(|it| it.is_resumable || it.checkpoint.is_some())
    }

    fn progress(&self, objects: u64) -> Progress {
        Progress { objects, objects_total: self.begin.objects, bytes: self.reader.mark().bytes }
    }

    /// Leaves the destination as it was, or ready to resume; the error with what became of it.
    async fn give_up(&mut self, error: Error) -> Error {
        let base = self.destination.ledger.unfinished.as_ref().map(|unfinished| unfinished.base);
        let is_new = self.begin.base.is_none() && self.destination.checkpoint().is_none();
        let undone = match (self.stage, base) {
            (Stage::Finishing, None) => return error,
            (Stage::Checking, _) if !is_new => return error,
            (Stage::BetweenFrames | Stage::Writing | Stage::Finishing, _) if self.is_resumable() => {
                // Without this one it resumes at the one before.
                if self.stage == Stage::BetweenFrames {
                    let _ = self.checkpoint().await;
                }
                let kept = "what has arrived is kept: resume (--token), or discard it (--abort)";
                return error.with_message(format!("{}; {kept}", error.message()));
            }
            (_, None | Some(0)) => self.destination.destroy().await,
            (Stage::Begun, _) => self.destination.note(None).await,
            (_, Some(base)) => self.destination.undo(base).await,
        };
        match undone {
            Ok(()) => error,
            Err(second) => error.with_message(format!(
                "{}; what has arrived could not be taken back ({second}): do that later with --abort",
                error.message()
            )),
        }
    }
}
