//! A single change of a redundant object: it is committed by its [`Plan`], and by the next one if that is refused.

use super::parity;
use super::plan::{Dkey, GroupHealth, Learned, Plan, Protection, RestOfRows, Setback};
use super::send::{Protocol, Sent, commit};
use crate::object::handle::Object;
use crate::object::route::{Route, is_all_in_service};
use crate::read::fetch::DAMAGED_MAX;
use crate::rpc::retry::Retry;
use crate::runtime::context::Context;
use crate::runtime::operation::Operation;
use crate::tx::sets::{Change, Committing, Data, Write};
use crate::tx::transaction::{RESTARTS_MAX, pause_before};
use daos_common::{Der, Epoch, Error, Iod, Recx, Result};
use daos_wire::refusal::Refusal;
use daos_wire::tx::TxColumnRequest;
use smallvec::smallvec;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;
use uuid::Uuid;

/// A shorter write is sent again for less than a commit of its own costs.
const RACED_MIN_BYTES: u64 = 8 << 10;

/// Changes all shards of a redundancy group, or none, as this operation; the epoch.
///
/// # Errors
/// As [`Object::update`]; `REC2BIG`: more than a transaction may hold.
pub(crate) async fn change_group(
    object: &Object,
    context: &Rc<Context>,
    operation: Operation,
    route: Route,
    change: Change,
) -> Result<Epoch> {
    let dkey = if object.is_rewritten.load(Relaxed) { Dkey::Exists } else { Dkey::Unknown };
    let learned = Learned { dkey, avoids_column: false };
    let mut attempts =
        Attempts { object, context, operation, learned, tried_column: None, restarts: 0, contended: None, damaged: 0 };
    let mut writes = vec![Write { oid: object.oid(), route, change }];
    loop {
        let mut work = Committing::of_object(object, writes);
        let plan = attempts.plan(&work);
        match attempts.carry_out(plan, &mut work).await {
            Ok(epoch) => {
                object.container().see_epoch(epoch);
                return Ok(epoch);
            }
            Err(failure) => Box::pin(attempts.recover(plan, &work, failure)).await?,
        }
        writes = work.writes;
    }
}

/// The state that lasts from one attempt to the next.
struct Attempts<'a> {
    object: &'a Object,
    context: &'a Rc<Context>,
    operation: Operation,
    learned: Learned,
    tried_column: Option<u32>,
    restarts: usize,
    /// From the first restart on.
    contended: Option<Retry>,
    damaged: u32,
}

/// Where an attempt has ended.
enum Failure {
    /// In the read for its parity.
    Reading(Error),
    /// At a pool map by which its plan is impossible.
    Degraded,
    /// In its commit.
    Committing(Error),
}

impl Attempts<'_> {
    fn plan(&self, work: &Committing) -> Plan {
        let [Write { oid, route, change }] = &work.writes[..] else { unreachable!("a single change") };
        let container = self.object.container();
        let protection = match container.stripes(*oid) {
            None => Protection::Replicas,
            Some(stripes) if container.is_compact() => Protection::CompactCode(stripes),
            Some(_) => Protection::ClassicCode,
        };
        let health =
            if is_all_in_service(&work.layouts[oid], *route) { GroupHealth::Whole } else { GroupHealth::Degraded };
        Plan::choose(protection, change, health, self.learned)
    }

    async fn carry_out(&mut self, plan: Plan, work: &mut Committing) -> Result<Epoch, Failure> {
        let container = self.object.container();
        let protocol = match plan {
            Plan::Replicate => Protocol::ALL_SHARDS,
            Plan::Column(column) => Protocol::Column(*self.tried_column.insert(column)),
            Plan::Encode(rest) => {
                parity::complete(self.context, container, work, rest).await.map_err(Failure::Reading)?;
                Protocol::AllShards { tried_column: self.tried_column }
            }
        };
        match commit(self.context, container, work, protocol, &self.operation, Some(self.object))
            .await
            .map_err(Failure::Committing)?
        {
            Sent::Committed(epoch) => Ok(epoch),
            Sent::Degraded => Err(Failure::Degraded),
        }
    }

    /// Prepares the next attempt, or gives the error for the caller.
    async fn recover(&mut self, plan: Plan, work: &Committing, failure: Failure) -> Result<()> {
        // The operation stays the same until a leader has refused it: an earlier attempt without an answer may have taken effect.
        match failure {
            Failure::Degraded => self.learned = self.learned.after(Setback::NoColumnUpdate),
            Failure::Reading(error) => self.allow_repeat(error).await?,
            Failure::Committing(error) => {
                let setback = setback_of(plan, work, &error);
                match setback {
                    None | Some(Setback::Conflict) => self.allow_repeat(error).await?,
                    Some(Setback::DkeyExists) => self.object.is_rewritten.store(true, Relaxed),
                    Some(Setback::NewArray | Setback::NoColumnUpdate) => {}
                }
                self.learned = setback.map_or(self.learned, |setback| self.learned.after(setback));
                if self.learned.dkey == Dkey::LacksArray
                    && setback == Some(Setback::NewArray)
                    && self.create_chunk(&work.writes[0]).await?
                {
                    self.learned.dkey = Dkey::ExistsAfterAll;
                }
                self.operation = Operation::begin(self.context);
            }
        }
        Ok(())
    }

    /// Makes a file's chunk exist by the write's first byte, if other writers may be racing for it: each that loses would have sent all
    /// its data and parity in vain. Whether it has tried.
    async fn create_chunk(&self, write: &Write) -> Result<bool> {
        let Change::Update { dkey, flags, iods, .. } = &write.change else { return Ok(false) };
        let data = write.change.memory();
        let is_worth_it = self.object.is_rewritten.load(Relaxed) && iods[0].size == 1 && data.len() >= RACED_MIN_BYTES;
        if !is_worth_it || !self.object.may_split_write(*flags) {
            return Ok(false);
        }
        let iods = smallvec![Iod { recxs: vec![Recx { nr: 1, ..iods[0].recxs[0] }], ..iods[0].clone() }];
        let change = Change::Update { dkey: dkey.clone(), flags: *flags, iods, data: Data::Borrowed(data.slice(0, 1)) };
        let mut work = Committing::of_object(self.object, vec![Write { change, ..*write }]);
        let container = self.object.container();
        parity::complete(self.context, container, &mut work, RestOfRows::Absent).await?;
        match commit(
            self.context,
            container,
            &mut work,
            Protocol::ALL_SHARDS,
            &Operation::begin(self.context),
            Some(self.object),
        )
        .await
        {
            Err(error) if !matches!(error.code(), Der::TX_RESTART | Der::CSUM) => Err(error),
            _ => Ok(true),
        }
    }

    /// Counts an error after which the same plan may succeed, and pauses if need be. Gives any other back.
    async fn allow_repeat(&mut self, error: Error) -> Result<()> {
        match error.code() {
            Der::CSUM if self.damaged < DAMAGED_MAX => {
                tracing::warn!("{error}; it is sent again");
                self.damaged += 1;
            }
            Der::TX_RESTART => {
                // The caller has no transaction to restart, so only the timeout ends it.
                let waited = self.contended.get_or_insert_with(|| Retry::new(self.context));
                if self.restarts >= RESTARTS_MAX && waited.is_over() {
                    return Err(Der::TIMEDOUT.err(format!("other writers keep changing the same stripe: {error}")));
                }
                self.restarts += 1;
                self.context.runtime().sleep(pause_before(self.restarts as u32, Uuid::new_v4().as_u64_pair().0)).await;
            }
            _ => return Err(error),
        }
        Ok(())
    }
}

/// What the refusal of a commit means for its plan. `TX_RESTART` says that what the plan relies on doesn't hold.
fn setback_of(plan: Plan, work: &Committing, error: &Error) -> Option<Setback> {
    match plan {
        Plan::Column(_) if Refusal::NewArray.matches(error) => Some(Setback::NewArray),
        // Any other mistake is refused again.
        Plan::Column(_)
            if error.code() == Der::INVAL
                && work.writes[0].change.memory().len() > TxColumnRequest::FIRST_BYTES_MAX =>
        {
            Some(Setback::NoColumnUpdate)
        }
        _ if error.code() != Der::TX_RESTART => None,
        Plan::Column(_) => Some(Setback::NoColumnUpdate),
        _ if work.has_preconditions() => Some(Setback::DkeyExists),
        _ => Some(Setback::Conflict),
    }
}
