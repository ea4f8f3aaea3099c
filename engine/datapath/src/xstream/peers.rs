//! RPCs from a target to other targets, of this engine or another.

use super::service_link::ServiceSlot;
use super::trouble::Streak;
use daos_common::{Der, Rank, Result};
use daos_fabric::{Peer, Reply, Request, Runtime};
use daos_wire::Opcode;
use daos_wire::tx::TxTarget;
use futures_util::future::{Either, select};
use rustc_hash::{FxHashMap, FxHashSet};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

const RECHECK_TIMEOUT: Duration = Duration::from_secs(4);

/// Addresses of ranks' contexts, asked for when they are needed.
pub struct Peers {
    runtime: Runtime,
    service: Rc<ServiceSlot>,
    contexts: RefCell<FxHashMap<Rank, Vec<Peer>>>,
    /// Ranks whose addresses are being asked for again.
    rechecked: RefCell<FxHashSet<Rank>>,
    /// Of the targets that have not answered since.
    timeouts: RefCell<FxHashMap<TxTarget, Streak>>,
}

impl Peers {
    pub(crate) fn new(runtime: &Runtime, service: &Rc<ServiceSlot>) -> Rc<Peers> {
        let (runtime, service) = (runtime.clone(), service.clone());
        Rc::new(Peers {
            runtime,
            service,
            contexts: RefCell::default(),
            rechecked: RefCell::default(),
            timeouts: RefCell::default(),
        })
    }

    /// Sends a request to a target. A rank that was restarted since it was last called is looked for once. `timeout` is for
    /// each of finding it and its answer.
    ///
    /// # Errors
    /// What the target answers; `UNREACH`, `TIMEDOUT`; `OOG`: the rank is not in the group map; `BAD_TARGET`.
    pub async fn call(
        self: &Rc<Self>,
        to: TxTarget,
        opcode: Opcode,
        body: &[u8],
        payload: &[u8],
        timeout: Duration,
    ) -> Result<Reply> {
        for last in [false, true] {
            let peer = match self.known_peer(to) {
                Some(known) => known,
                None => self.peer_within(to, timeout).await?,
            };
            let payload = [payload];
            let request = Request { opcode: opcode as u16, body: body.to_vec(), payload: &payload, timeout };
            let answer = self.runtime.endpoint().call_authenticated(&peer, request).await;
            if answer.as_ref().is_err_and(|error| matches!(error.code(), Der::UNREACH | Der::TIMEDOUT)) {
                self.service.get()?.doubt_link(to.rank);
            }
            match answer {
                Err(error) if error.code() == Der::UNREACH => {
                    self.contexts.borrow_mut().remove(&to.rank);
                    if last {
                        return Err(error.at(format_args!("{opcode:?} to rank {}, target {}", to.rank, to.target)));
                    }
                }
                answer => {
                    if answer.as_ref().is_err_and(|error| error.code() == Der::TIMEDOUT) {
                        self.recheck(to);
                        let streak = Streak::extend(self.timeouts.borrow().get(&to).copied(), self.runtime.now());
                        self.timeouts.borrow_mut().insert(to, streak);
                    } else if !self.timeouts.borrow().is_empty() {
                        self.timeouts.borrow_mut().remove(&to);
                    }
                    return answer.map_err(|error| error.at(format_args!("rank {}, target {}", to.rank, to.target)));
                }
            }
        }
        Err(Der::UNREACH.into())
    }

    /// Asks for the addresses of a silent target again, in the background. Its host may be back at another address, while nothing
    /// refuses connections at the old one.
    fn recheck(self: &Rc<Self>, to: TxTarget) {
        if !self.rechecked.borrow_mut().insert(to.rank) {
            return;
        }
        let own = self.clone();
        let task = async move {
            // After a failure the next timeout asks again.
            let _ = own.peer_within(to, RECHECK_TIMEOUT).await;
            own.rechecked.borrow_mut().remove(&to.rank);
        };
        self.runtime.spawn(task).detach();
    }

    async fn peer_within(&self, to: TxTarget, timeout: Duration) -> Result<Peer> {
        let (finding, late) = (Box::pin(self.peer_of(to)), Box::pin(self.runtime.sleep(timeout)));
        match select(finding, late).await {
            Either::Left((found, _)) => found,
            Either::Right(_) => Err(Der::TIMEDOUT.err(format!("rank {} does not tell its addresses", to.rank))),
        }
    }

    /// The targets whose last answer is overdue.
    pub fn timeouts(&self) -> Vec<(TxTarget, Streak)> {
        self.timeouts.borrow_mut().retain(|_, streak| streak.length(self.runtime.now()).is_some());
        self.timeouts.borrow().iter().map(|(to, streak)| (*to, *streak)).collect()
    }

    /// Whether a target is known to speak this version of the protocol, or a later one.
    pub fn knows_to_speak(&self, to: TxTarget, version: u16) -> bool {
        let contexts = self.contexts.borrow();
        contexts
            .get(&to.rank)
            .and_then(|all| all.get(to.target as usize + 1))
            .is_some_and(|peer| peer.protocol() >= version)
    }

    /// `None` also if the rank had fewer targets when it was last asked: it may have been restarted with more.
    fn known_peer(&self, to: TxTarget) -> Option<Peer> {
        of_target(self.contexts.borrow().get(&to.rank)?, to).ok()
    }

    async fn peer_of(&self, to: TxTarget) -> Result<Peer> {
        let uris = self.service.get()?.context_uris(to.rank).await?;
        let endpoint = self.runtime.endpoint();
        let contexts = uris.iter().map(|uri| endpoint.peer(uri)).collect::<Result<Vec<_>>>()?;
        let found = of_target(&contexts, to);
        self.contexts.borrow_mut().insert(to.rank, contexts);
        found
    }
}

fn of_target(contexts: &[Peer], to: TxTarget) -> Result<Peer> {
    let none = || Der::BAD_TARGET.err(format!("rank {} has no target {}", to.rank, to.target));
    contexts.get(to.target as usize + 1).cloned().ok_or_else(none)
}
