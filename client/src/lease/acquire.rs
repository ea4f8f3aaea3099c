//! Asks for leases: one RPC to each target, all at once, and one attempt. What isn't granted is read from the engines.

use crate::cache::table::{Cache, Need, Step};
use crate::container::handle::Container;
use crate::object::handle::{OPEN_NEVER_PUNCHED, OPEN_RW, Object};
use crate::object::route::group_of;
use crate::runtime::context::Context;
use daos_common::reach::Reach;
use daos_common::{Der, ObjectId, Result, head};
use daos_failpoints::planted::{self, Bug};
use daos_wire::lease::{Holder, LEASES_MAX, LeaseAcquireReply, LeaseAcquireRequest, Mode, TERM, Token};
use daos_wire::tx::TxTarget;
use daos_wire::{Opcode, decode, encode};
use futures_util::future::{join_all, select};
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A lease that takes longer to get would be of little use.
const TIMEOUT: Duration = Duration::from_millis(TERM.as_millis() as u64 / 2);

/// The lease on some groups of an object, or on its family if it is a head. `None`: they can't be read now.
pub(crate) fn need(object: &Object, groups: impl IntoIterator<Item = u32>) -> Option<Need> {
    let (layout, mut targets) = (object.layout().ok()?, Vec::new());
    for group in groups {
        let places = layout.can_read(group).then(|| layout.places(group).filter(|place| !place.failed))?;
        let count = if planted::is(Bug::LeaseOnlyAtLeader) { 1 } else { usize::MAX };
        targets.extend(places.take(count).map(|place| TxTarget { rank: place.rank, target: place.index }));
    }
    let oid = if object.oid.is_head() { head::family(object.oid) } else { object.oid };
    Some(Need { oid, map_version: layout.version, targets })
}

/// The answers for one lease. If they never come, it counts as refused.
struct Asking<'a> {
    context: &'a Context,
    cache: &'a Cache,
    need: &'a Need,
    mode: Mode,
    since: Instant,
    answers: Vec<(TxTarget, Option<Token>)>,
}

impl Drop for Asking<'_> {
    fn drop(&mut self) {
        self.cache.lock().answered(self.need.oid, self.mode, self.since, &self.answers, self.context.runtime().now());
    }
}

/// Where the answer for a lease goes, and the token that is known.
#[derive(Clone, Copy)]
struct Question {
    asking: usize,
    answer: usize,
    known: Option<Token>,
}

impl Container {
    pub(crate) fn holder(&self) -> Holder {
        Holder { pool: self.pool.uuid, cont_handle: self.handle }
    }

    /// Gets or renews leases as far as the targets grant them.
    pub(crate) async fn acquire(&self, context: &Rc<Context>, cache: &Cache, needs: &[&Need], mode: Mode) {
        let (since, mut waits, mut askings) = (context.runtime().now(), Vec::new(), Vec::new());
        let mut by_target = BTreeMap::<_, Vec<Question>>::new();
        for need in needs {
            let step = cache.lock().step(need, mode, since);
            match step {
                Step::None => {}
                Step::Wait(answered) => waits.push(answered),
                Step::Ask(targets) => {
                    for (answer, &(to, known)) in targets.iter().enumerate() {
                        by_target.entry((to, need.map_version)).or_default().push(Question {
                            asking: askings.len(),
                            answer,
                            known,
                        });
                    }
                    let answers = targets.iter().map(|(to, _)| (*to, None)).collect();
                    askings.push(Asking { context, cache, need, mode, since, answers });
                }
            }
        }
        let batches: Vec<_> =
            by_target.iter().flat_map(|(to, all)| all.chunks(LEASES_MAX).map(move |some| (*to, some))).collect();
        let asked = batches.iter().map(|&((to, map_version), some)| {
            let wanted = some.iter().map(|it| (askings[it.asking].need.oid, it.known)).collect();
            self.ask_for_leases(context, to, LeaseAcquireRequest { holder: self.holder(), map_version, mode, wanted })
        });
        let (replies, mut stale) = (join_all(asked).await, None);
        for (((_, map_version), some), reply) in batches.iter().zip(replies) {
            match reply {
                Ok(tokens) => {
                    some.iter().zip(tokens).for_each(|(it, token)| askings[it.asking].answers[it.answer].1 = token)
                }
                Err(error) if error.code() == Der::STALE => stale = Some(*map_version),
                Err(error) => tracing::debug!("no lease: {error}"),
            }
        }
        drop(askings);
        if let Some(version) = stale {
            // The read that follows fails, too, if this does.
            let _ = self.pool.refresh_map(context, version).await;
        }
        if !waits.is_empty() {
            select(join_all(waits), pin!(context.runtime().sleep(TIMEOUT))).await;
        }
    }

    async fn ask_for_leases(
        &self,
        context: &Context,
        to: TxTarget,
        request: LeaseAcquireRequest,
    ) -> Result<Vec<Option<Token>>> {
        if context.silent_ranks().contains(&to.rank) {
            return Err(Der::TIMEDOUT.err(format!("rank {} is silent", to.rank)));
        }
        let reply = context.send(to.rank, to.target + 1, Opcode::LeaseAcquire, encode(&request)?, &[], TIMEOUT).await;
        if reply.as_ref().is_err_and(|error| error.code() == Der::TIMEDOUT) {
            context.note_silence(to.rank);
        }
        Ok(decode::<LeaseAcquireReply>(reply?.message.body())?.tokens)
    }

    /// Whether this handle may hold back writes to a dkey of an object, until [`Container::next_due`] names the object. Other clients
    /// wait for them meanwhile, if they use the dkey or ask for the size of a file.
    ///
    /// # Errors
    /// `NOTSUPPORTED`: it has no cache; as [`Object::open`].
    pub async fn hold_exclusively(self: &Arc<Self>, context: &Rc<Context>, oid: ObjectId, dkey: &[u8]) -> Result<bool> {
        let (cache, now) = (self.require_cache()?, || context.runtime().now());
        if let Some(allows) = cache.lock().exclusives.allows(oid, dkey, now()) {
            return Ok(allows);
        }
        let object = Object::open(self, oid, OPEN_RW | OPEN_NEVER_PUNCHED)?;
        let (group, _) = group_of(&*object.layout()?, object.route(dkey)?);
        let other = object.other_part().map(|part| Some(Need { oid: part.oid, ..need(part, [0])? }));
        let needs = other.into_iter().chain([need(&object, [Reach::home(object.groups()), group])]);
        let Some(needs) = needs.collect::<Option<Vec<_>>>() else { return Ok(false) };
        self.acquire(context, cache, &needs.iter().collect::<Vec<_>>(), Mode::Exclusive).await;
        let mut table = cache.lock();
        let Some(until) = needs
            .iter()
            .map(|need| table.exclusive_until(need))
            .min()
            .flatten()
            .filter(|until| *until > now() + TERM / 3)
        else {
            return Ok(false);
        };
        table.exclusives.add(oid, dkey, until);
        Ok(table.exclusives.allows(oid, dkey, now()) == Some(true))
    }
}
