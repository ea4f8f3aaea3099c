//! SWIM: the engines find out which of them have died.
//!
//! Once a period an engine asks another one whether it lives. One that doesn't answer is asked through others, then
//! suspected, and counts as dead unless it objects in time. Who is suspected travels with questions and answers, so that
//! an engine's cost doesn't grow with the system: in a period it asks one question and answers one, each a call of at most
//! [`PACKET_BYTES`].
//!
//! The crate `foca` is the protocol, without I/O; here are its members, messages and timers. Members come and go with the
//! group map alone: what others tell of engines that the map doesn't have leads to no verdict. [`super::lifeguard`] adapts the
//! times.

#[cfg(test)]
mod tests;

use super::lifeguard::{LocalHealth, Suspicions};
use daos_common::{Der, Rank, Result};
use daos_datapath::runtime::lease::{Answers, LEASE, ReadLease, may_be_split};
use daos_fabric::{Request, Runtime};
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::mgmt::{GroupMember, SwimMessage};
use daos_wire::peers::{Suspicion, SwimReply};
use foca::{
    AccumulatingRuntime, Config, Foca, Identity, Member, NoCustomBroadcast, OwnedNotification, PeriodicParams,
    PostcardCodec, State, Timer,
};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use serde::{Deserialize, Serialize};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::num::{NonZeroU8, NonZeroUsize};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Longest message of the protocol.
const PACKET_BYTES: NonZeroUsize = NonZeroUsize::new(1400).unwrap();
/// Engines through which a silent one is asked.
const HELPERS: NonZeroUsize = NonZeroUsize::new(3).unwrap();
/// How often an engine passes on what it has heard of another.
const REPEATS: NonZeroU8 = NonZeroU8::new(10).unwrap();
/// How often, and how many of, the dead are asked whether they are back: those who were only cut off are.
const ASK_DEAD: PeriodicParams =
    PeriodicParams { frequency: Duration::from_secs(1), num_members: NonZeroUsize::new(3).unwrap() };
/// How often an engine is asked before it counts as dead for good.
const LAST_QUESTIONS: u32 = 3;
/// Periods that a suspicion and the objection to it take, for each doubling of the number of engines.
const PERIODS_PER_DOUBLING: u32 = 2;

/// When a silent engine counts as dead.
///
/// The defaults find a dead engine within about 6 seconds; the original takes more than 20. There I/O to a dead engine
/// waits for its own timeout anyway, here it waits for this verdict. An engine that stands still for less than
/// `suspicion` is safe, however busy its machine is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Timing {
    /// Between two questions.
    pub period: Duration,
    /// How long an answer may take before others are asked to try.
    pub ping_timeout: Duration,
    /// How long a suspected engine has to object once others confirm the suspicion. Large systems give more time, for word of it to get around.
    pub suspicion: Duration,
}

impl Default for Timing {
    fn default() -> Timing {
        Timing::new(Duration::from_millis(500), Duration::from_millis(200), Duration::from_secs(4))
    }
}

impl Timing {
    /// These times; an answer gets at most half a period, because the others need the rest.
    pub fn new(period: Duration, ping_timeout: Duration, suspicion: Duration) -> Timing {
        Timing { period, ping_timeout: ping_timeout.min(period / 2), suspicion }
    }

    fn config(&self, engines: usize) -> Config {
        let doublings = engines.max(1).ilog2();
        Config {
            probe_period: self.period,
            probe_rtt: self.ping_timeout,
            num_indirect_probes: HELPERS,
            max_transmissions: REPEATS,
            suspect_to_down_after: self.suspicion.max(self.period * PERIODS_PER_DOUBLING * doublings),
            // One entry for each rank that there ever was is little.
            remove_down_after: None,
            max_packet_size: PACKET_BYTES,
            // So that an engine that was given up by mistake learns of it and comes back.
            notify_down_members: true,
            periodic_announce_to_down_members: Some(ASK_DEAD),
            ..Config::simple()
        }
    }
}

/// One life of a rank. The group map says which incarnation counts: they come from clocks, and have no reliable order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
struct Life {
    /// Changes with every start of the engine.
    incarnation: u64,
    /// How often it was taken for dead and came back.
    returns: u32,
    rank: Rank,
}

impl Life {
    fn new(rank: Rank, incarnation: u64) -> Life {
        Life { incarnation, returns: 0, rank }
    }
}

impl Identity for Life {
    type Addr = (Rank, u64);

    fn renew(&self) -> Option<Life> {
        Some(Life { returns: self.returns.checked_add(1)?, ..*self })
    }

    fn addr(&self) -> (Rank, u64) {
        (self.rank, self.incarnation)
    }

    fn win_addr_conflict(&self, other: &Life) -> bool {
        self > other
    }
}

/// What was found out about an engine of the group map.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// It is dead.
    Dead(Rank),
    /// It lives; said when it is first known, and when it is back.
    Alive(Rank),
    /// It has answered a message.
    Answered(Rank, SwimReply),
    /// It has not.
    Silent(Rank),
}

type Protocol = Foca<Life, PostcardCodec, SmallRng, NoCustomBroadcast>;

type Effects = AccumulatingRuntime<Life>;

/// This engine's part in the protocol.
pub struct Swim {
    runtime: Runtime,
    timing: Timing,
    protocol: RefCell<Protocol>,
    /// The other engines of the group map.
    others: RefCell<BTreeMap<Rank, GroupMember>>,
    answers: Answers,
    health: LocalHealth,
    suspicions: RefCell<Suspicions>,
    /// The last suspicion of this engine that it has refuted.
    refuted: Cell<Option<(Life, u16)>>,
    /// Whether any engine has answered since the last probe began.
    was_answered: Cell<bool>,
    lease: Arc<ReadLease>,
    tell: Box<dyn Fn(Verdict)>,
}

impl Swim {
    /// The part of the engine `rank`, which is silent until it learns of others. Its choices come from `seed`; what it
    /// finds out it hands to `tell`.
    pub fn new(
        runtime: Runtime,
        (rank, incarnation): (Rank, u64),
        timing: Timing,
        seed: u64,
        lease: Arc<ReadLease>,
        tell: impl Fn(Verdict) + 'static,
    ) -> Rc<Swim> {
        let random = SmallRng::seed_from_u64(seed);
        let protocol = Foca::new(Life::new(rank, incarnation), timing.config(1), random, PostcardCodec);
        let (protocol, others, answers) = (RefCell::new(protocol), RefCell::default(), Answers::default());
        let (health, suspicions, refuted, was_answered) = Default::default();
        Rc::new(Swim {
            runtime,
            timing,
            protocol,
            others,
            answers,
            health,
            suspicions,
            refuted,
            was_answered,
            lease,
            tell: Box::new(tell),
        })
    }

    /// Takes the engines of a new group map: watches those that it has, forgets those that it doesn't.
    pub fn learn(self: &Rc<Self>, members: impl Iterator<Item = GroupMember>) {
        let own = self.protocol.borrow().identity().rank;
        let others: BTreeMap<_, _> = members.filter(|it| it.rank != own).map(|it| (it.rank, it)).collect();
        let present: Vec<_> = others.values().map(|it| Member::alive(Life::new(it.rank, it.incarnation))).collect();
        // Newcomers have just said that they live.
        let now = self.runtime.now();
        let known = self.others.replace(others);
        self.others
            .borrow()
            .keys()
            .filter(|rank| !known.contains_key(rank))
            .for_each(|rank| self.answers.note(*rank, now));
        self.judge_lease();
        self.step(|protocol, effects| {
            let others = self.others.borrow();
            let absent = protocol.iter_members().filter(|it| !self.is_member(it.id()));
            let absent: Vec<_> = absent.map(|it| Member::down(*it.id())).collect();
            protocol.set_config(self.timing.config(others.len() + 1))?;
            protocol.apply_many(absent.into_iter().chain(present), false, &mut *effects)?;
            let is_superseded =
                |life: &Life| (life.rank == own || others.contains_key(&life.rank)) && !self.is_member(life);
            let superseded: Vec<_> =
                protocol.iter_membership_state().map(|it| *it.id()).filter(is_superseded).collect();
            superseded.into_iter().try_for_each(|life| protocol.handle_timer(Timer::RemoveDown(life), &mut *effects))
        });
    }

    /// Takes a message of another engine.
    pub fn hear(self: &Rc<Self>, message: &SwimMessage) {
        let own = *self.protocol.borrow().identity();
        for suspicion in &message.suspicions {
            if suspicion.rank == own.rank && self.refuted.get() < Some((own, suspicion.refutations)) {
                self.refuted.set(Some((own, suspicion.refutations)));
                self.health.worsen();
                let suspect = Member::new(own, suspicion.refutations, State::Suspect);
                self.step(|protocol, effects| protocol.apply_many(std::iter::once(suspect), true, effects));
            }
        }
        message.suspicions.iter().for_each(|suspicion| self.suspicions.borrow_mut().add(suspicion));
        self.step(|protocol, effects| protocol.handle_data(&message.data, effects));
    }

    /// Takes note that a rank has answered a request that was sent at `asked`.
    pub(super) fn note_answer(&self, rank: Rank, asked: Instant) {
        self.was_answered.set(true);
        self.answers.note(rank, asked);
        self.judge_lease();
    }

    /// As [`Answers::last_heard`].
    pub(super) fn last_heard(&self) -> Vec<Rank> {
        self.answers.last_heard()
    }

    /// As [`Answers::are_few_silent`].
    pub(super) fn are_few_silent(&self) -> bool {
        self.answers.are_few_silent(self.runtime.now(), self.others.borrow().keys().copied())
    }

    /// Lets the protocol do something, and does what follows.
    fn step(self: &Rc<Self>, act: impl FnOnce(&mut Protocol, &mut Effects) -> Result<(), foca::Error>) {
        let mut effects = Effects::new();
        if let Err(error) = act(&mut self.protocol.borrow_mut(), &mut effects) {
            tracing::debug!("SWIM: {error}");
        }
        self.suspicions.borrow_mut().retain(|suspicion| self.holds(suspicion));
        while let Some((to, data)) = effects.to_send() {
            self.runtime.spawn(self.clone().send(to.rank, data.to_vec())).detach();
        }
        let timers: Vec<_> = std::iter::from_fn(|| effects.to_schedule()).collect();
        self.note_probe(&timers);
        self.suspend_lease_if_split();
        timers.into_iter().for_each(|(after, timer)| self.schedule(after, timer));
        while let Some(notification) = effects.to_notify() {
            self.judge(notification);
        }
    }

    fn holds(&self, suspicion: &Suspicion) -> bool {
        let is_meant = |it: &Member<Life>| {
            (it.id().rank, it.incarnation(), it.state()) == (suspicion.rank, suspicion.refutations, State::Suspect)
        };
        self.protocol.borrow().iter_members().any(|it| is_meant(it) && self.is_member(it.id()))
    }

    /// Other engines that are not suspected.
    fn unsuspected(&self) -> usize {
        self.protocol.borrow().iter_members().filter(|it| it.state() == State::Alive).count()
    }

    /// Takes note of the outcome of a probe, which shows in the timers that the next one begins with.
    fn note_probe(&self, timers: &[(Duration, Timer<Life>)]) {
        match timers.first() {
            Some((_, Timer::ChangeSuspectToDown { member_id, incarnation, .. })) if self.is_member(member_id) => {
                let witnesses = vec![self.protocol.borrow().identity().rank];
                self.suspicions.borrow_mut().add(&Suspicion {
                    rank: member_id.rank,
                    refutations: *incarnation,
                    witnesses,
                });
                if !self.was_answered.get() && self.unsuspected() > 0 {
                    self.health.worsen();
                }
            }
            Some((_, Timer::SendIndirectProbe { .. })) => self.health.improve(),
            _ => return,
        }
        self.was_answered.set(false);
    }

    /// Leaves it to the pool services to allow reads while the system may be split.
    fn suspend_lease_if_split(&self) {
        let others = self.others.borrow().len();
        if may_be_split(others, others.saturating_sub(self.unsuspected())) {
            self.lease.suspend(self.runtime.now(), LEASE + self.health.stretch(self.timing.period));
        }
    }

    /// Sends a message; the protocol lives with what gets lost.
    async fn send(self: Rc<Self>, to: Rank, data: Vec<u8>) {
        let message = SwimMessage { data, suspicions: self.suspicions.borrow().for_message(to) };
        let sent = async { self.call(to, Opcode::Swim, wire::encode(&message)?).await };
        match sent.await.and_then(|answer| wire::decode(&answer)) {
            Ok(reply) => (self.tell)(Verdict::Answered(to, reply)),
            Err(error) => {
                tracing::debug!("SWIM: rank {to}: {error}");
                (self.tell)(Verdict::Silent(to));
            }
        }
    }

    async fn call(&self, rank: Rank, opcode: Opcode, body: Vec<u8>) -> Result<Vec<u8>> {
        let uri = self.others.borrow().get(&rank).map(|member| member.uri.clone());
        let uri = uri.ok_or_else(|| Der::OOG.err("it is not in the group map"))?;
        let endpoint = self.runtime.endpoint();
        let request = Request {
            opcode: opcode as u16,
            body,
            payload: &[],
            timeout: self.health.stretch(self.timing.ping_timeout),
        };
        let asked = self.runtime.now();
        let reply = endpoint.call_authenticated(&endpoint.peer(&uri)?, request).await?;
        self.note_answer(rank, asked);
        Ok(reply.message.body().to_vec())
    }

    fn judge_lease(&self) {
        self.answers.judge(&self.lease, self.runtime.now(), self.others.borrow().keys().copied());
    }

    /// Hands a timer back when its time has come. One that comes late shows that this engine itself stood still: answers
    /// may be here that it hasn't seen yet, so the time begins anew.
    fn schedule(self: &Rc<Self>, after: Duration, timer: Timer<Life>) {
        let is_of_probe = matches!(timer, Timer::ProbeRandomMember(_) | Timer::SendIndirectProbe { .. });
        let after = if is_of_probe { self.health.stretch(after) } else { after };
        let (swim, runtime) = (Rc::downgrade(self), self.runtime.clone());
        let task = async move {
            let (began, mut pause) = (runtime.now(), after);
            loop {
                let due = runtime.now() + pause;
                runtime.sleep(pause).await;
                let Some(swim) = swim.upgrade().filter(|swim| !swim.is_void(&timer)) else { return };
                if runtime.now() >= due + swim.health.stretch(swim.timing.ping_timeout) {
                    swim.health.worsen();
                    pause = after;
                } else if runtime.now() - began < swim.timeout_of(&timer, after) {
                    pause = swim.timing.period;
                } else {
                    return swim.step(|protocol, effects| protocol.handle_timer(timer, effects));
                }
            }
        };
        self.runtime.spawn(task).detach();
    }

    fn timeout_of(&self, timer: &Timer<Life>, shortest: Duration) -> Duration {
        let Timer::ChangeSuspectToDown { member_id, .. } = timer else { return shortest };
        // An engine that suspects all others is the likelier culprit, and waits for one confirmation in vain.
        let confirmers = self.unsuspected().max(usize::from(self.others.borrow().len() > 1));
        self.suspicions.borrow().timeout(member_id.rank, shortest, confirmers)
    }

    /// Whether a timer is about a suspicion that the engine has objected to since. foca 2.0.0 would leave the engine alive
    /// and yet tell it that it is down.
    fn is_void(&self, timer: &Timer<Life>) -> bool {
        let Timer::ChangeSuspectToDown { member_id, incarnation, .. } = timer else { return false };
        let is_suspected = |it: &Member<Life>| it.id() == member_id && it.incarnation() == *incarnation;
        !self.protocol.borrow().iter_members().any(is_suspected)
    }

    fn judge(self: &Rc<Self>, notification: OwnedNotification<Life>) {
        match notification {
            OwnedNotification::MemberDown(life) if self.is_member(&life) => {
                self.runtime.spawn(self.clone().confirm(life)).detach();
            }
            OwnedNotification::MemberUp(life) if self.is_member(&life) => (self.tell)(Verdict::Alive(life.rank)),
            _ => {}
        }
    }

    /// Asks an engine that the protocol has down again before it counts as dead: word of it may come from one that was
    /// itself cut off. One that answers will hear that it is down, and come back.
    async fn confirm(self: Rc<Self>, life: Life) {
        loop {
            let answers = self.answers(life.rank).await;
            let is_down = |member: &Member<Life>| *member.id() == life && member.state() == State::Down;
            if !self.is_member(&life) || !self.protocol.borrow().iter_membership_state().any(is_down) {
                return;
            }
            if !answers {
                return (self.tell)(Verdict::Dead(life.rank));
            }
            self.runtime.sleep(self.timing.period).await;
        }
    }

    async fn answers(&self, rank: Rank) -> bool {
        for _ in 0..LAST_QUESTIONS {
            if self.call(rank, Opcode::Ping, Vec::new()).await.is_ok() {
                return true;
            }
        }
        // It may have answered by a detour.
        self.answers.is_recent(rank, self.runtime.now())
    }

    fn is_member(&self, life: &Life) -> bool {
        self.others.borrow().get(&life.rank).is_some_and(|member| member.incarnation == life.incarnation)
    }
}
