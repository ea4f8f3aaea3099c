//! Transactions: what an application reads and writes between open and commit takes effect as one, at one epoch.
//!
//! They are strictly serialisable. Every read is of one epoch, which the first target that is read from gives; a transaction does
//! not see its own writes before it is committed. Writes stay in this process until the commit sends them, with the
//! list of what was read, to the target of the first write, which leads the rest (`daos_wire::tx`). A commit
//! that finds something read changed since is answered TX_RESTART: the transaction is restarted and its operations are
//! done again. So it is when the pool map changes between its reads: they may come from other replicas then.
//!
//! Conditions of a write are checked when it is called, against the transaction's epoch: they are reads, which the
//! commit checks as it does any other.
//!
//! | state | allowed |
//! |---|---|
//! | open | everything but restart |
//! | committing | nothing (INPROGRESS; close: BUSY) |
//! | committed | close; commit: ALREADY |
//! | aborted | close; abort: ALREADY |
//! | failed (an answer was TX_RESTART) | restart, close |
//! | restarting | close |
//!
//! Anything else is NO_PERM. Cost: one message pair for each read and one for the commit; one more for the epoch, unless the
//! first read is a fetch whose data comes in the message, which brings it. A commit of nothing but reads sends a message for each
//! redundancy group that was read ([`crate::commit::read_only`]); none for a single read, or in a pool on one rank.

use super::sets::Removal;
use super::sets::{Change, Committing, Data, Layouts, Read, Write, mark_removal};
use crate::container::handle::Container;
use crate::object::handle::{Object, ShardRequest};
use crate::object::route::Route;
use crate::runtime::context::Context;
use crate::runtime::memory::UserMemory;
use daos_common::{Der, Epoch, Error, Iods, Key, ObjectId, Result, flags};
use daos_wire::place::{MAY_PROMOTE, Place};
use daos_wire::tx::Unlink;
use daos_wire::tx::{Peeked, ReadScope, TxEpochReply, TxEpochRequest};
use daos_wire::{Opcode, decode, encode};
use rustc_hash::FxHashSet;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Only reads (`DAOS_TF_RDONLY`).
pub const READ_ONLY: u64 = 1 << 0;
/// Buffers of writes are read at the commit, not at the call (`DAOS_TF_ZERO_COPY`).
pub const ZERO_COPY: u64 = 1 << 1;
/// Reads that are under way together before any is answered are each of its own epoch: only the commit tells whether they go
/// together, so what they seem to say is no reason to give up. For libdfs: in no header. Without effect after a restart.
pub const READS_APART: u64 = 1 << 32;
/// The files that it writes have never been written, so nobody asks where they are. Their heads may refuse with `UPDATE_AGAIN`. For libdfs.
pub const NEW_FILES: u64 = 1 << 33;
/// It is no removal, even if it punches something: quotas apply, and it gets nothing of the space that is kept for removals. For libdfs.
pub const ADDS: u64 = 1 << 34;

/// How often an operation that meets others is begun anew.
pub(crate) const RESTARTS_MAX: usize = 32;
/// Writes in one transaction, as upstream has it.
const WRITES_MAX: usize = (1 << 16) - 1;
/// Different things read in one transaction.
const READS_MAX: usize = 1 << 20;
/// So long after a transaction's first read, no clock is in its uncertainty window any more: three times the permitted skew.
const WINDOW_CLOSED: Duration = Duration::from_secs(3);
/// Longest pause of the second restart; each later one's is four times as long, up to [`LONGEST_PAUSE`].
const FIRST_PAUSE: Duration = Duration::from_micros(16);
const LONGEST_PAUSE: Duration = Duration::from_micros(1 << 20);

/// A transaction, or a snapshot to read from.
pub struct Transaction {
    /// Weak: an open transaction does not keep a container open.
    pub(crate) container: Weak<Container>,
    handle: Uuid,
    flags: u64,
    /// Epoch of a snapshot.
    pub(crate) fixed: Option<Epoch>,
    state: Mutex<State>,
}

/// How far it is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Status {
    /// Takes operations.
    Open,
    /// Its commit is under way.
    Committing,
    /// It took effect.
    Committed,
    /// It has no effect.
    Aborted,
    /// It met another one and can be restarted.
    Failed,
    /// It pauses before it is open again.
    Restarting,
}

pub(crate) struct State {
    status: Status,
    /// 0 until it is chosen.
    read_epoch: Epoch,
    /// Version of the pool map of the reads; 0 before the first.
    read_version: u32,
    /// The oldest version of the pool map under which it was told the place of a file that it writes.
    place_version: Option<u32>,
    /// When the first read was begun, if reads have an uncertainty window.
    uncertain_since: Option<Instant>,
    /// 0 until it is committed.
    commit_epoch: Epoch,
    reads: FxHashSet<Read>,
    writes: Vec<Write>,
    removals: Vec<Removal>,
    /// Files that it writes beyond their heads, with the modes that they are open in.
    outgrown: BTreeMap<ObjectId, u32>,
    unlink: Option<Unlink>,
    layouts: Layouts,
    /// [`Committing::instead`] of a commit that has failed.
    instead: Vec<Peeked>,
    /// Tells its lives apart: what an earlier one has begun doesn't count in this one.
    restarts: u32,
}

/// A read that may go on.
pub(crate) struct Reading {
    /// To read at; 0 in a transaction: at the newest, and the epoch of the answer may be the transaction's.
    pub(crate) epoch: Epoch,
    pub(crate) flags: u64,
    of: Option<(Arc<Transaction>, u32)>,
}

impl Reading {
    /// A read outside any transaction.
    pub(crate) fn plain(epoch: Epoch) -> Reading {
        Reading { epoch, flags: 0, of: None }
    }

    /// Takes the epoch of an answer for the transaction's, if that has none yet. Another reading when the read has to be
    /// done again, at the transaction's epoch: that was another one, or the answer was an error and told none.
    ///
    /// # Errors
    /// `NO_PERM`: the transaction is not open any more; what asking for an epoch answers.
    pub(crate) async fn settle(
        &self,
        context: &Rc<Context>,
        object: &Object,
        route: Route,
        answered: Result<Epoch, &Error>,
    ) -> Result<Option<Reading>> {
        let Some((transaction, life)) = self.of.as_ref().filter(|_| self.epoch == 0) else { return Ok(None) };
        let epoch = match answered {
            // Who is of an older version doesn't tell.
            Ok(0) => Box::pin(transaction.choose_epoch(context, object, route, *life)).await?,
            Ok(epoch) => transaction.adopt_epoch(object, *life, epoch)?,
            // What was not found, or did not fit, is an answer too, but of which epoch?
            Err(error) if matches!(error.code(), Der::NONEXIST | Der::REC2BIG) || Place::told_by(error).is_some() => {
                Box::pin(transaction.choose_epoch(context, object, route, *life)).await?
            }
            Err(_) => return Ok(None),
        };
        if answered.ok() == Some(epoch) {
            return Ok(None);
        }
        Ok(Some(Reading { epoch, flags: self.flags, of: self.of.clone() }))
    }

    /// Takes note of how the read went.
    pub(crate) fn end<T>(self, outcome: Result<T>) -> Result<T> {
        match (self.of, &outcome) {
            (Some((transaction, life)), Err(error)) if error.code() == Der::TX_RESTART => transaction.fail(life),
            _ => {}
        }
        outcome
    }
}

impl Transaction {
    /// Opens a transaction; sends nothing. `flags`: [`READ_ONLY`], [`ZERO_COPY`], [`READS_APART`], [`NEW_FILES`], [`ADDS`].
    ///
    /// # Errors
    /// `INVAL`: other flags, or [`READS_APART`] in one that has no commit to check them.
    pub fn open(container: &Arc<Container>, flags: u64) -> Result<Arc<Transaction>> {
        if flags & !(READ_ONLY | ZERO_COPY | READS_APART | NEW_FILES | ADDS) != 0
            || flags & READ_ONLY != 0 && flags & READS_APART != 0
        {
            return Err(Der::INVAL.err(format!("flags {flags:#x} of a transaction")));
        }
        Ok(Arc::new(Transaction::new(container, flags, None)))
    }

    /// Opens a snapshot as a transaction of reads; sends nothing.
    ///
    /// # Errors
    /// `INVAL`: epoch 0 or 2^64-1.
    pub fn open_snapshot(container: &Arc<Container>, epoch: Epoch) -> Result<Arc<Transaction>> {
        if epoch == 0 || epoch == daos_common::ids::EPOCH_MAX {
            return Err(Der::INVAL.err(format!("a snapshot of epoch {epoch}")));
        }
        Ok(Arc::new(Transaction::new(container, READ_ONLY, Some(epoch))))
    }

    fn new(container: &Arc<Container>, flags: u64, fixed: Option<Epoch>) -> Transaction {
        let state = State {
            status: Status::Open,
            read_epoch: fixed.unwrap_or(0),
            read_version: 0,
            place_version: None,
            uncertain_since: None,
            commit_epoch: 0,
            reads: FxHashSet::default(),
            writes: Vec::new(),
            removals: Vec::new(),
            outgrown: BTreeMap::new(),
            unlink: None,
            layouts: Layouts::default(),
            instead: Vec::new(),
            restarts: 0,
        };
        let handle = container.handle();
        Transaction { container: Arc::downgrade(container), handle, flags, fixed, state: Mutex::new(state) }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn writes_new_files(&self) -> bool {
        self.flags & NEW_FILES != 0
    }

    /// How far it is.
    pub fn status(&self) -> Status {
        self.state().status
    }

    /// The epoch that it reads at; of one that read nothing, the epoch of its commit.
    ///
    /// # Errors
    /// `UNINIT`: neither is known yet.
    pub fn epoch(&self) -> Result<Epoch> {
        let state = self.state();
        match (state.read_epoch, state.commit_epoch) {
            (0, 0) => Err(Der::UNINIT.err("the transaction has neither read nor been committed")),
            (0, committed) => Ok(committed),
            (read, _) => Ok(read),
        }
    }

    /// Records a read and gives the epoch for it.
    ///
    /// # Errors
    /// `INVAL`: the object is in another container; `NO_PERM`: the transaction is not open; `OVERFLOW`: it has read too
    /// much; what asking for an epoch answers.
    pub(crate) async fn begin_read(
        self: &Arc<Self>,
        context: &Rc<Context>,
        object: &Object,
        route: Route,
        scopes: impl IntoIterator<Item = ReadScope>,
    ) -> Result<Reading> {
        let reading = self.begin_first_read(object, route, scopes)?;
        match &reading.of {
            Some((_, life)) if reading.epoch == 0 => {
                let epoch = Box::pin(self.choose_epoch(context, object, route, *life)).await?;
                Ok(Reading { epoch, ..reading })
            }
            _ => Ok(reading),
        }
    }

    /// Records a read. If no epoch is chosen yet it has none, and [`Reading::settle`] has to be asked about its answer.
    ///
    /// # Errors
    /// As [`Transaction::begin_read`].
    pub(crate) fn begin_first_read(
        self: &Arc<Self>,
        object: &Object,
        route: Route,
        scopes: impl IntoIterator<Item = ReadScope>,
    ) -> Result<Reading> {
        self.check_container(object)?;
        let mut state = self.state();
        state.check_open()?;
        let version = object.container().pool.map_version();
        if self.fixed.is_none() && state.read_version != 0 && state.read_version != version {
            state.status = Status::Failed;
            return Err(Der::TX_RESTART.err("the pool map has changed since the transaction's first read"));
        }
        if state.read_version == 0 {
            state.uncertain_since = (self.fixed.is_none() && object.container().has_uncertainty()).then(Instant::now);
        }
        state.read_version = version;
        // A read after the window has closed needs no second check.
        let is_checked_again = |since: Instant| since.elapsed() < WINDOW_CLOSED && state.reads.len() < READS_MAX / 2;
        if self.flags & READ_ONLY == 0 || state.uncertain_since.is_some_and(is_checked_again) {
            state.add_reads(object, route, scopes)?;
        }
        let flags = match (self.fixed, state.uncertain_since) {
            (Some(_), _) => 0,
            (None, None) => flags::IN_TRANSACTION,
            (None, Some(_)) => flags::IN_TRANSACTION | flags::UNCERTAIN,
        };
        Ok(Reading { epoch: state.read_epoch, flags, of: Some((self.clone(), state.restarts)) })
    }

    /// Asks the target for an epoch. Of several reads that begin at once each asks; the first answer counts for all.
    async fn choose_epoch(&self, context: &Rc<Context>, object: &Object, route: Route, life: u32) -> Result<Epoch> {
        let request = ShardRequest::new(route, Opcode::TxEpoch, 0, 0);
        let ask = |header: daos_wire::object::ObjHeader| {
            encode(&TxEpochRequest { pool: header.pool, cont_handle: header.cont_handle })
        };
        let reply = object.call_shard(context, request, ask).await?;
        let reply: TxEpochReply = decode(reply.message.body())?;
        self.adopt_epoch(object, life, reply.epoch)
    }

    /// Takes an epoch for that of all reads, unless there is one; what it is.
    fn adopt_epoch(&self, object: &Object, life: u32, epoch: Epoch) -> Result<Epoch> {
        // Not before what this process has seen: its own earlier changes are visible, and nothing that it has read goes
        // back, also where clocks differ.
        let chosen = epoch.max(object.container().seen_epoch());
        let mut state = self.state();
        if state.restarts != life || state.status != Status::Open {
            return Err(Der::NO_PERM.err("the transaction ended while it read"));
        }
        if chosen == 0 {
            return Err(Der::PROTO.err("a target answered epoch 0"));
        }
        if self.flags & READS_APART != 0 && state.restarts == 0 && epoch != 0 {
            // The commit looks for changes since the earliest.
            state.read_epoch = if state.read_epoch == 0 { epoch } else { state.read_epoch.min(epoch) };
            return Ok(epoch);
        }
        if state.read_epoch == 0 {
            state.read_epoch = chosen;
            object.container().see_epoch(chosen);
        }
        Ok(state.read_epoch)
    }

    /// Checks that it may be changed.
    ///
    /// # Errors
    /// `NO_PERM`: it is not open, or for reading only; `INVAL`: the object is in another container.
    pub(crate) fn check_change(&self, object: &Object) -> Result<()> {
        self.check_container(object)?;
        if self.flags & READ_ONLY != 0 {
            return Err(Der::NO_PERM.err("the transaction is for reading only"));
        }
        self.state().check_open()
    }

    /// Adds an update; its data is copied unless the transaction was opened with [`ZERO_COPY`]. Of its conditions only
    /// COND_NEVER_PUNCHED is left for the target to check, at the commit.
    ///
    /// # Errors
    /// As [`Transaction::check_change`]; `OVERFLOW`: too many writes.
    pub(crate) fn add_update(
        &self,
        object: &Object,
        route: Route,
        dkey: Key,
        flags: u64,
        iods: Iods,
        memory: UserMemory,
    ) -> Result<()> {
        let data = match self.flags & ZERO_COPY {
            0 => Data::Copied(memory.as_slices(memory.len()).concat()),
            _ => Data::Borrowed(memory),
        };
        self.add(
            object,
            route,
            Change::Update {
                dkey,
                flags: flags
                    & (flags::COND_NEVER_PUNCHED
                        | flags::IN_HEAD
                        | flags::WITH_PUNCH
                        | flags::NOT_CROWDED
                        | MAY_PROMOTE),
                iods,
                data,
            },
        )
    }

    /// Adds a punch of the group (no dkey), of dkeys (no akeys), or of akeys of one dkey.
    ///
    /// # Errors
    /// As [`Transaction::add_update`].
    pub(crate) fn add_punch(
        &self,
        object: &Object,
        route: Route,
        flags: u64,
        dkeys: Vec<Vec<u8>>,
        akeys: Vec<Vec<u8>>,
    ) -> Result<()> {
        self.add(object, route, Change::Punch { dkeys, akeys, flags: flags & flags::IN_HEAD })
    }

    /// Adds the punch of a file.
    ///
    /// # Errors
    /// As [`Transaction::add_update`].
    pub(crate) fn add_removal(&self, object: &Object, removal: Removal) -> Result<()> {
        for Write { oid, route, change } in removal.writes(|| object.groups()) {
            self.add(object.other_part().filter(|part| part.oid == oid).unwrap_or(object), route, change)?;
        }
        self.state().removals.push(removal);
        Ok(())
    }

    pub(crate) fn removes(&self, file: ObjectId) -> bool {
        self.state().removals.iter().any(|removal| removal.file == file)
    }

    /// Has its leader punch the file of the directory entry that it presumes and punches, as [`Unlink`] says.
    ///
    /// # Errors
    /// `NO_PERM`: it is not open; `NOTSUPPORTED`: its container has no heads.
    pub fn unlink(&self, unlink: Unlink) -> Result<()> {
        let Some(container) = self.container.upgrade().filter(|container| container.has_heads()) else {
            return Err(Der::NOTSUPPORTED.err("the files of the container have no heads"));
        };
        let mut state = self.state();
        // A restored file's original times go too, which takes its ID. Without this the leader refuses, and tells the inode.
        state.check_open().map(|()| state.unlink = (container.times_class == 0).then_some(unlink))
    }

    /// Adds what is presumed instead of being read.
    ///
    /// # Errors
    /// As [`Transaction::check_change`]; `OVERFLOW`: it has read too much.
    pub(crate) fn add_precondition(&self, object: &Object, route: Route, scope: ReadScope) -> Result<()> {
        self.check_change(object)?;
        let mut state = self.state();
        state.check_open()?;
        state.add_reads(object, route, [scope])
    }

    pub(crate) fn add(&self, object: &Object, route: Route, change: Change) -> Result<()> {
        self.check_change(object)?;
        let mut state = self.state();
        state.check_open()?;
        if state.writes.len() >= WRITES_MAX {
            return Err(Der::OVERFLOW.err(format!("a transaction of more than {WRITES_MAX} writes")));
        }
        let oid = state.note(object);
        state.writes.push(Write { oid, route, change });
        Ok(())
    }

    fn check_container(&self, object: &Object) -> Result<()> {
        let other = object.container();
        if self.handle != other.handle() {
            let (oid, cont) = (object.oid(), other.uuid());
            return Err(Der::INVAL.err(format!(
                "object {oid} was opened by a handle of container {cont} that is not the transaction's"
            )));
        }
        Ok(())
    }

    /// What a change's conditions call for is known to hold: `found` is the answer to a read.
    ///
    /// # Errors
    /// `EXIST`, `NONEXIST`; another failure of the read.
    pub(crate) fn check_condition(found: Result<()>, must_exist: bool, what: &str) -> Result<()> {
        match found {
            Ok(()) if must_exist => Ok(()),
            Ok(()) => Err(Der::EXIST.err(format!("the {what} exists"))),
            Err(error) if error.code() == Der::NONEXIST && !must_exist => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// After a commit that was refused, and until the restart: what a presumed dkey held, if that was told ([`Peeked`]). They are the
    /// records that a precondition of the transaction is about, under this dkey or another one.
    pub fn found_instead(&self, oid: ObjectId, dkey: &[u8]) -> Option<Vec<u8>> {
        self.state()
            .instead
            .iter()
            .find(|found| found.oid == oid && *found.dkey == *dkey)
            .map(|found| found.bytes.clone())
    }

    /// Drops its writes.
    ///
    /// # Errors
    /// `ALREADY`: it was aborted; `NO_PERM`: it is committed, or failed.
    pub fn abort(&self) -> Result<()> {
        let mut state = self.state();
        match state.status {
            Status::Aborted => Err(Der::ALREADY.err("the transaction was aborted before")),
            Status::Open => {
                state.clear();
                state.status = Status::Aborted;
                Ok(())
            }
            other => Err(not_open(other)),
        }
    }

    /// Begins anew after TX_RESTART: with another identity and epoch, without its reads and writes. Pauses for a random
    /// time, whose limit grows with the number of restarts up to about a second, so that others get on.
    ///
    /// # Errors
    /// `NO_PERM`: nothing was answered TX_RESTART.
    pub async fn restart(&self, context: &Rc<Context>) -> Result<()> {
        let pause = {
            let mut state = self.state();
            if state.status != Status::Failed || self.fixed.is_some() {
                return Err(Der::NO_PERM.err("the transaction did not fail with -DER_TX_RESTART"));
            }
            state.clear();
            state.status = Status::Restarting;
            state.restarts = state.restarts.saturating_add(1);
            pause_before(state.restarts, Uuid::new_v4().as_u64_pair().0)
        };
        if !pause.is_zero() {
            context.runtime().sleep(pause).await;
        }
        if let Some(container) = self.container.upgrade() {
            Box::pin(container.catch_up_with_clocks(context)).await;
        }
        let mut state = self.state();
        (state.read_epoch, state.read_version) = (0, 0);
        state.status = Status::Open;
        Ok(())
    }

    /// Checks that it may be closed.
    ///
    /// # Errors
    /// `BUSY`: its commit is under way.
    pub fn check_close(&self) -> Result<()> {
        match self.status() {
            Status::Committing => Err(Der::BUSY.err("the transaction is being committed")),
            _ => Ok(()),
        }
    }

    fn fail(&self, life: u32) {
        let mut state = self.state();
        // A snapshot has no other epoch to go on at.
        if self.fixed.is_none() && state.restarts == life && state.status == Status::Open {
            state.status = Status::Failed;
        }
    }
}

impl State {
    fn check_open(&self) -> Result<()> {
        if self.status == Status::Open { Ok(()) } else { Err(not_open(self.status)) }
    }

    /// Keeps an object's layout for the commit; its id.
    fn note(&mut self, object: &Object) -> ObjectId {
        self.layouts.entry(object.oid()).or_insert_with(|| object.current_layout().into_owned());
        object.oid()
    }

    fn add_reads(&mut self, object: &Object, route: Route, scopes: impl IntoIterator<Item = ReadScope>) -> Result<()> {
        let oid = self.note(object);
        self.reads.extend(scopes.into_iter().map(|scope| Read { oid, route, scope }));
        if self.reads.len() > READS_MAX {
            return Err(Der::OVERFLOW.err(format!("a transaction of more than {READS_MAX} reads")));
        }
        Ok(())
    }

    /// Has the commit move a file out of its head first.
    pub(crate) fn note_outgrown(&mut self, file: &Object) {
        self.outgrown.insert(file.oid(), file.mode());
    }

    /// Those files, if it can be committed.
    pub(crate) fn take_outgrown(&mut self) -> BTreeMap<ObjectId, u32> {
        if self.status == Status::Open { std::mem::take(&mut self.outgrown) } else { BTreeMap::new() }
    }

    /// Has the commit restart under any later pool map: a rollback may have changed the place of a file.
    pub(crate) fn rely_on_map(&mut self, version: u32) {
        self.place_version = Some(self.place_version.map_or(version, |known| known.min(version)));
    }

    pub(crate) fn has_epoch(&self) -> bool {
        self.read_epoch != 0
    }

    pub(crate) fn writes(&self) -> &[Write] {
        &self.writes
    }

    pub(crate) fn take_writes(&mut self, is_wanted: impl Fn(&Write) -> bool) -> Vec<Write> {
        self.writes.extract_if(.., |write| is_wanted(write)).collect()
    }

    fn clear(&mut self) {
        self.reads = FxHashSet::default();
        self.writes = Vec::new();
        (self.removals, self.unlink) = (Vec::new(), None);
        self.outgrown.clear();
        self.place_version = None;
        self.layouts = Layouts::default();
        self.instead = Vec::new();
    }

    /// What there is to commit; `None` when it needs no message.
    pub(crate) fn begin_commit(&mut self, of: &Transaction) -> Result<Option<Committing>> {
        match self.status {
            Status::Open => {}
            Status::Committed => return Err(Der::ALREADY.err("the transaction is committed")),
            Status::Committing => return Err(Der::INPROGRESS.err("the transaction is being committed")),
            other => return Err(not_open(other)),
        }
        if self.writes.is_empty() && self.reads.iter().any(|read| read.scope.is_presumed()) {
            self.status = Status::Failed;
            return Err(Der::TX_RESTART.err("nobody checks what a transaction without writes presumes"));
        }
        let is_certain = self.uncertain_since.is_none() || self.reads.len() < 2 || self.read_epoch == 0;
        if (self.writes.is_empty() && is_certain) || of.fixed.is_some() {
            // All that it read was the state of one epoch: that is its place in the order.
            self.status = Status::Committed;
            self.clear();
            return Ok(None);
        }
        self.status = Status::Committing;
        let (reads, writes) = (std::mem::take(&mut self.reads), std::mem::take(&mut self.writes));
        let writes = if of.flags & ADDS != 0 { writes } else { mark_removal(writes) };
        let reads = reads.into_iter().collect::<Vec<_>>();
        let (read_epoch, read_version) = if reads.is_empty() { (0, 0) } else { (self.read_epoch, self.read_version) };
        let read_version =
            self.place_version.into_iter().chain([read_version]).filter(|it| *it != 0).min().unwrap_or(0);
        let (layouts, removals, unlink) =
            (std::mem::take(&mut self.layouts), std::mem::take(&mut self.removals), self.unlink.take());
        Ok(Some(Committing {
            read_epoch,
            read_version,
            reads,
            writes,
            layouts,
            removals,
            unlink,
            ..Committing::default()
        }))
    }

    pub(crate) fn end_commit(&mut self, outcome: &Result<Epoch>, instead: Vec<Peeked>) {
        assert!(outcome.is_err() || self.status == Status::Committing, "only a commit that has begun succeeds");
        self.instead = instead;
        self.status = match outcome {
            Ok(epoch) => {
                self.commit_epoch = *epoch;
                Status::Committed
            }
            Err(error) if error.code() == Der::TX_RESTART => Status::Failed,
            Err(_) => Status::Aborted,
        };
    }
}

fn not_open(status: Status) -> Error {
    Der::NO_PERM.err(match status {
        Status::Open => "the transaction is open",
        Status::Committing => "the transaction is being committed",
        Status::Committed => "the transaction is committed",
        Status::Aborted => "the transaction was aborted",
        Status::Failed => "the transaction failed with -DER_TX_RESTART: restart it first",
        Status::Restarting => "the transaction is being restarted",
    })
}

/// The pause before a restart, of which this is number `restarts`, from 1.
pub(crate) fn pause_before(restarts: u32, random: u64) -> Duration {
    let Some(exponent) = restarts.checked_sub(2) else { return Duration::ZERO };
    let limit = 4u64.checked_pow(exponent).map_or(LONGEST_PAUSE, |factor| {
        let nanos = (FIRST_PAUSE.as_nanos() as u64).saturating_mul(factor);
        Duration::from_nanos(nanos).min(LONGEST_PAUSE)
    });
    Duration::from_nanos(random % (limit.as_nanos() as u64 + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: the first restart is at once, later ones pause up to four times as long each, never over a second.
    #[test]
    fn pauses_grow() {
        assert_eq!(pause_before(1, u64::MAX), Duration::ZERO);
        for (restarts, limit_us) in [(2, 16), (3, 64), (4, 256), (10, 1 << 20), (11, 1 << 20), (u32::MAX, 1 << 20)] {
            let limit = Duration::from_micros(limit_us);
            assert_eq!(pause_before(restarts, limit.as_nanos() as u64), limit, "restart {restarts}");
            assert_eq!(pause_before(restarts, limit.as_nanos() as u64 + 1), Duration::ZERO, "restart {restarts}");
        }
    }
}
