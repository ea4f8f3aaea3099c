//! The termination protocol: a prepared part that hears no outcome asks for it.
//!
//! It asks its leader, or all other participants if it is the leader's own (`daos_dtx::resume`) or the leader is lost
//! (`daos_dtx::resync`). Cost of a round: one RPC to each that is asked.

use super::anchor::Anchor;
use super::map::LiveMap;
use super::settlement::{Word, settle};
use super::watcher::FIRST_QUESTION;
use crate::runtime::log_scope::LogScope;
use crate::shard::pool_shard::PoolShard;
use crate::shard::transactions::Prepared;
use crate::xstream::state::Target;
use daos_common::{Epoch, Result};
use daos_dtx::participant::Recovery;
use daos_dtx::resume::Resume;
use daos_dtx::resync::Resync;
use daos_dtx::status::Question;
use daos_fabric::Task;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::tx::{TxOutcome, TxParty, TxStatusReply, TxStatusRequest};
use futures_util::future::{join_all, select};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Longest time between two questions.
const LAST_QUESTION: Duration = Duration::from_secs(2);
/// Timeout of a question.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Asks now, from time to time, and when the pool map changes, until the outcome is known.
pub(super) fn ask_for_outcome(target: &Rc<Target>, shard: &Rc<PoolShard>, cont: Uuid, tx: Uuid) -> Task<()> {
    let anchor = Anchor::new(target, shard, cont);
    let runtime = target.runtime.clone();
    let mut changed = shard.map.changed();
    let mut pause = Duration::ZERO;
    let task = async move {
        loop {
            select(pin!(runtime.sleep(pause)), changed).await;
            pause = (pause * 2).clamp(FIRST_QUESTION, LAST_QUESTION);
            let Some((target, shard, opened)) = anchor.all() else { return };
            changed = shard.map.changed();
            let Some(prepared) = opened.dtx.prepared(tx) else { return };
            drop(opened);
            let word = Box::pin(find_out(&target, &shard, cont, tx, &prepared)).await;
            let Some((_, opened)) = anchor.here() else { return };
            // The part may have ended meanwhile. The answers say nothing of a later attempt that has taken its place.
            if !opened.dtx.prepared(tx).is_some_and(|now| Rc::ptr_eq(&now, &prepared)) {
                return;
            }
            let settled = word.and_then(|word| settle(&target, &shard, cont, &opened, tx, word));
            opened.dtx.locks.asked(tx);
            if let Err(error) = settled {
                tracing::debug!("transaction {tx}: {error}");
            }
        }
    };
    target.runtime.spawn(LogScope::current().over(task))
}

/// One round of questions. After an error it is to be tried again.
async fn find_out(
    target: &Rc<Target>,
    shard: &Rc<PoolShard>,
    cont: Uuid,
    tx: Uuid,
    prepared: &Prepared,
) -> Result<Word> {
    // After a restart the map may be old.
    target.ensure_map(shard, prepared.promise.map_version).await?;
    let map = LiveMap { shard, cont };
    // Before the question: its answer says nothing of an attempt that arrives meanwhile.
    let held = prepared.held();
    let ask = async |party: &TxParty, question: Question| -> Result<TxOutcome> {
        let Question { placed_by, lost_in, resumed } = question;
        let request = TxStatusRequest { pool: shard.pool, cont, tx, placed_by, lost_in, resumed, fence: None };
        let body = wire::encode(&request)?;
        let reply = target.peers.call(party.target, Opcode::TxStatus, &body, &[], TIMEOUT).await?;
        Ok(wire::decode::<TxStatusReply>(reply.message.body())?.outcome)
    };
    match held.recovery(&map, target.address()) {
        Recovery::AskLeader => {
            let outcome = ask(&held.promise.leader, Question::to_leader(held.promise, &map)).await?;
            held.check_told(outcome, &map, target.address())?;
            Ok(Word { outcome, attempt: held.attempt, found_at: 0 })
        }
        Recovery::Resume => {
            let round = Resume::begin(held, &map);
            let answers = join_all(round.asked.iter().map(|party| ask(party, round.question))).await;
            let outcome = round.conclude(&map, answers)?;
            let may_be_missed = matches!(outcome, TxOutcome::Committed(_)) && round.has_losses(&map);
            Ok(Word { outcome, attempt: Epoch::MAX, found_at: if may_be_missed { target.clock.now() } else { 0 } })
        }
        Recovery::Resync => {
            let round = Resync::begin(held, &map, target.address())?;
            let answers = join_all(round.asked.iter().map(|party| ask(party, round.question))).await;
            let outcome = round.conclude(&map, answers)?;
            Ok(Word { outcome, attempt: Epoch::MAX, found_at: target.clock.now() })
        }
    }
}
