//! Two-phase and parallel commit: prepares the participants, decides, and tells them the outcome.
//!
//! The decision is one step of the leader's own store: its part's writes and an entry that says "committed, and these have
//! to hear". The entry stays until all have heard ([`crate::dtx::committed`]). A client whose answer was lost gets it when it asks
//! again: the store knows the operation. The decision is durable before anybody hears of it, except in a parallel commit, where the
//! prepared parts determine it (`daos_wire::tx`).
//!
//! An abort is told to those that may have prepared, and the client hears why only when they have heard: without this target
//! they would take it for committed. While that goes on, a client that sends the transaction again is asked to come back;
//! participants that can't be reached find out by themselves.

use super::parts::Parts;
use super::running::Running;
use super::vote;
use crate::dtx::column::ColumnUpdate;
use crate::dtx::outcome::{News, deliver, tell_all};
use crate::dtx::session::Session;
use crate::dtx::{deferred, inquiry};
use crate::runtime::boxed::boxed;
use crate::shard::pool_shard::Opened;
use crate::shard::transactions::{Kept, Prepared, PreparedBody, Transactions};
use crate::storage::store::Store;
use crate::xstream::state::Target;
use daos_common::{Der, Epoch, Error, Result};
use daos_dtx::Promise;
use daos_dtx::leader::{Progress, State, is_inconclusive, may_have_prepared, tally};
use daos_failpoints::fail_point;
use daos_vos::{Decision, OutOfLine};
use daos_wire::direct::SharedPrepare;
use daos_wire::tx::{TxHeader, TxOutcome, TxPart, TxPrepareOf, TxTarget};
use daos_wire::{Opcode, direct};
use futures_util::future::{Either, join, join_all, select};
use std::borrow::Cow;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// How long the client waits for those who have prepared to hear of an abort.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(8);
/// Transactions with participants that a target leads at once: others' messages must still get in.
const LEADING_MAX: usize = 256;

/// One attempt to commit a transaction with several participants.
pub(super) struct Attempt<'a> {
    pub(super) target: &'a Rc<Target>,
    pub(super) session: &'a Session,
    pub(super) parts: &'a Parts<'a>,
    pub(super) own: &'a TxPart,
    /// The values of `own` that are stored out of line.
    pub(super) out_of_line: &'a mut OutOfLine,
    pub(super) column: Option<&'a ColumnUpdate>,
    pub(super) progress: Progress,
}

impl Attempt<'_> {
    /// When this succeeds, no crash can undo the commit.
    pub(super) async fn commit(&mut self, running: Running) -> Result<Epoch> {
        let Attempt { target, session, parts, .. } = *self;
        let header = &self.header();
        let _place =
            target.leading.enter(LEADING_MAX).ok_or_else(|| Der::TX_BUSY.err("too many transactions at once"))?;
        let store = session.shard.store()?;
        let attempt = session.take(target, header, self.own)?;
        // A snapshot of now or later waits for the outcome, and so does aggregation.
        let under_way = session.shard.history(session.cont).begin_write(attempt);
        let locked = Locked { dtx: &session.opened.dtx, tx: header.tx };
        let under_way = under_way?;
        self.progress.advance(State::Locked);

        // Under the locks, so that the old data stays what was read.
        let deltas = match self.column {
            Some(update) => boxed(|| update.parity_parts(target, session, parts.others)).await?,
            None => Vec::new(),
        };
        let request = TxPrepareOf {
            header,
            leader: &parts.leader(),
            attempt,
            participants: &parts.participants(),
            is_deferred: self.progress.protocol().is_deferred(),
            is_parallel: self.progress.protocol().is_parallel(),
        };
        // Before anybody is asked: if the leader refuses its own part, there must be nothing for a resync to commit.
        if request.is_parallel {
            self.prepare_own(&request)?;
        }
        self.progress.advance(State::Preparing);

        let shared = SharedPrepare::new(&request);
        let asks = parts.others.iter().enumerate().map(|(index, (to, part))| match deltas.get(index) {
            Some(delta) => vote::ask(target, session, *to, &shared, Opcode::TxPrepareDelta, delta),
            None => vote::ask(target, session, *to, &shared, Opcode::TxPrepare, part),
        });
        let votes = match deltas.len() {
            0 | 1 => Either::Left(join_all(asks)),
            _ => Either::Right(boxed(|| vote::of_parity_shards(target, session, asks))),
        };
        // The leader's flush overlaps those of the participants.
        let (votes, flushed) = join(votes, make_durable(store, self.progress)).await;
        self.progress.advance(State::Voted);
        fail_point!(AllPrepared, target.address().rank, parts.others[0].0.rank);

        let decided = flushed.and_then(|()| self.store_commit(&request, &votes));
        if decided.is_err()
            && let Err(error) = self.store_abort(&request)
        {
            return Err(self.leave_in_doubt(&request, locked, &error));
        }
        // Before the flush: whoever sees the outcome is answered only when that is durable.
        drop(locked);
        drop(under_way);
        make_durable(store, self.progress).await?;

        match decided {
            Ok(epoch) => {
                target.counters.committed.add(1);
                session.shard.traffic.took_part(self.own, true);
                tracing::debug!("transaction {} is committed at epoch {epoch}", header.tx);
                fail_point!(Decided, target.address().rank, parts.others[0].0.rank);
                self.tell_commit(&request, epoch, &running);
                Ok(epoch)
            }
            Err(error) => Err(self.tell_abort(&request, &votes, running, error).await),
        }
    }

    /// The header for the participants. A column update reads its old data as of now, since the locks are taken at once.
    fn header(&self) -> TxHeader {
        let header = &self.parts.request.header;
        let read_epoch = if self.column.is_some() { self.target.clock.now() } else { header.read_epoch };
        TxHeader { read_epoch, ..*header }
    }

    fn prepare_own(&mut self, request: &TxPrepareOf<'_>) -> Result<()> {
        let is_as_sent = self.column.is_none() && self.out_of_line.is_empty();
        let part = if is_as_sent { Cow::Borrowed(self.parts.own) } else { Cow::Owned(direct::encode(self.own)) };
        let body = PreparedBody::encode(&promise_of(request), &part);
        let table = self.session.opened.vos.dtx();
        table.prepare_with(request.header.tx, request.attempt, &body, &self.own.writes, self.out_of_line).map(drop)
    }

    /// Commits the leader's part, or gives the reason for an abort.
    fn store_commit(&mut self, request: &TxPrepareOf<'_>, votes: &[Result<Epoch>]) -> Result<Epoch> {
        let Opened { vos, dtx } = &self.session.opened;
        let TxHeader { tx, operation, .. } = *request.header;
        assert_eq!(votes.len(), self.parts.others.len(), "every participant is asked");
        assert_eq!(dtx.locks.epoch_of(tx), Some(request.attempt), "the leader has its locks until it has decided");
        assert!(dtx.prepared(tx).is_none(), "a leader is no participant of its own transaction");
        let mut epoch = tally(request.attempt, votes)?;
        // Before the locks go: the next change of these keys has to be later.
        self.target.clock.merge(epoch)?;
        let body = Kept::Led { others: self.parts.other_targets().collect() }.encode();
        let decision = Decision { tx, epoch, operation, body: Some(&body), found_at: 0 };
        if request.is_parallel {
            let was_prepared = vos.dtx().commit_decided(&decision, &self.own.writes)?;
            assert!(was_prepared, "the leader's part stays prepared until it has decided");
        } else {
            // The reads were validated when they were locked.
            epoch = vos.dtx().validate_and_decide(&decision, (0, &[]), &self.own.writes, self.out_of_line)?;
        }
        self.progress.advance(State::Committed);
        Ok(epoch)
    }

    fn store_abort(&mut self, request: &TxPrepareOf<'_>) -> Result<()> {
        if request.is_parallel {
            self.session.opened.vos.dtx().abort_prepared(request.header.tx)?;
        }
        self.progress.advance(State::Aborted);
        Ok(())
    }

    /// The leader's entry stands, so it keeps its locks and is resolved as after a restart; the error for the client.
    #[cold]
    fn leave_in_doubt(&mut self, request: &TxPrepareOf<'_>, locked: Locked<'_>, error: &Error) -> Error {
        self.progress.advance(State::InDoubt);
        std::mem::forget(locked);
        let tx = request.header.tx;
        let prepared = Prepared {
            promise: promise_of(request),
            attempt: Cell::new(request.attempt),
            epoch: request.attempt,
            part: self.own.clone(),
            since: self.target.runtime.now(),
            asking: inquiry::ask_for_outcome(self.target, &self.session.shard, self.session.cont, tx).into(),
            _admitted: None,
        };
        self.session.opened.dtx.prepared.borrow_mut().insert(tx, Rc::new(prepared));
        Der::INPROGRESS.err(format!("transaction {tx} could not be aborted: {error}"))
    }

    fn tell_commit(&self, request: &TxPrepareOf<'_>, epoch: Epoch, running: &Running) {
        assert_eq!(self.progress.state(), State::Committed);
        let tx = request.header.tx;
        let others = self.parts.other_targets().collect();
        // A participant that was answered "undecided" doesn't ask again soon.
        if request.is_deferred && !running.is_awaited() {
            deferred::defer(self.target, self.session, tx, epoch, others);
        } else {
            let news = News { tx, attempt: request.attempt, outcome: TxOutcome::Committed(epoch), found_at: 0 };
            deliver(self.target, &self.session.shard, self.session.cont, news, others);
        }
    }

    /// Tells an abort to those that may have prepared; the error for the client.
    async fn tell_abort(
        &self,
        request: &TxPrepareOf<'_>,
        votes: &[Result<Epoch>],
        running: Running,
        error: Error,
    ) -> Error {
        assert_eq!(self.progress.state(), State::Aborted);
        let Attempt { target, session, parts, .. } = *self;
        let voters = parts.other_targets().zip(votes);
        let told: Vec<TxTarget> = voters.filter_map(|(to, vote)| may_have_prepared(vote).then_some(to)).collect();
        if told.is_empty() {
            return error;
        }
        // No new attempt begins while this one's abort is being sent.
        running.abort();
        let news = News { tx: request.header.tx, attempt: request.attempt, outcome: TxOutcome::Aborted, found_at: 0 };
        let heard = tell_all(target, &session.shard, session.cont, news, told);
        // Such an error promises nothing: the client sends the same transaction again.
        if is_inconclusive(&error) {
            return session.shard.check_map_version(request.header.map_version).err().unwrap_or(error);
        }
        match select(heard, Box::pin(target.runtime.sleep(REFUSAL_TIMEOUT))).await {
            // By a newer map, a resync may have committed it and forgotten that.
            Either::Left((Ok(()), _)) => {
                session.shard.check_map_version(request.header.map_version).err().unwrap_or(error)
            }
            _ => Der::INPROGRESS.err(format!("not all know yet that a transaction is aborted: {error}")),
        }
    }
}

/// Waits for a flush, if the state needs one.
async fn make_durable(store: &Store, progress: Progress) -> Result<()> {
    match progress.must_be_durable() {
        Some(_) => store.settled().await,
        None => Ok(()),
    }
}

fn promise_of(request: &TxPrepareOf<'_>) -> Promise {
    Promise {
        leader: request.leader.clone(),
        participants: request.participants.to_vec(),
        map_version: request.header.map_version,
        operation: request.header.operation,
    }
}

/// Gives locks back when dropped.
struct Locked<'a> {
    dtx: &'a Transactions,
    tx: Uuid,
}

impl Drop for Locked<'_> {
    fn drop(&mut self) {
        self.dtx.locks.give_back(self.tx);
    }
}
