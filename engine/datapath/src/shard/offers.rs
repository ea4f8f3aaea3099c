//! State of the rebuild's source discovery on one pool shard: the offers it has got, and what it has gathered. Valid for one pool map.

use daos_common::Result;
use daos_wire::rebuild::Gathered;
use futures_channel::oneshot;
use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::rc::Rc;
use uuid::Uuid;

/// Whose offers a target gathers.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Scope {
    /// Those made by its subtree.
    Subtree,
    /// Those made by all targets, to its subtree.
    Pool,
}

type Outcome = Result<Rc<Gathered>>;

enum Gathering {
    Running(Vec<oneshot::Sender<Outcome>>),
    Done(Rc<Gathered>),
}

/// Offers and gatherings, by container.
#[derive(Default)]
pub struct Offers {
    sources: RefCell<HashMap<Uuid, BTreeSet<u32>>>,
    gatherings: RefCell<HashMap<(Uuid, Scope), Gathering>>,
}

impl Offers {
    /// Forgets all: there is a newer map.
    pub fn clear(&self) {
        self.sources.take();
        self.gatherings.take();
    }

    /// Notes the offer of the target with this number in the pool map.
    pub(crate) fn add(&self, cont: Uuid, source: u32) {
        self.sources.borrow_mut().entry(cont).or_default().insert(source);
    }

    /// Those who have made an offer.
    pub(crate) fn sources(&self, cont: Uuid) -> BTreeSet<u32> {
        self.sources.borrow().get(&cont).cloned().unwrap_or_default()
    }

    /// The outcome of a gathering, and whether the caller has to start it.
    pub(crate) fn subscribe(&self, cont: Uuid, scope: Scope) -> (oneshot::Receiver<Outcome>, bool) {
        let (mut gatherings, (sender, receiver)) = (self.gatherings.borrow_mut(), oneshot::channel());
        let is_new = !gatherings.contains_key(&(cont, scope));
        match gatherings.entry((cont, scope)).or_insert(Gathering::Running(Vec::new())) {
            Gathering::Running(waiting) => {
                waiting.retain(|waiter| !waiter.is_canceled());
                waiting.push(sender);
            }
            Gathering::Done(gathered) => drop(sender.send(Ok(gathered.clone()))),
        }
        (receiver, is_new)
    }

    /// Ends a gathering. One that has failed starts again when it is next asked for.
    pub(crate) fn finish(&self, cont: Uuid, scope: Scope, outcome: Outcome) {
        let before = match &outcome {
            Ok(gathered) => self.gatherings.borrow_mut().insert((cont, scope), Gathering::Done(gathered.clone())),
            Err(_) => self.gatherings.borrow_mut().remove(&(cont, scope)),
        };
        if let Some(Gathering::Running(waiting)) = before {
            waiting.into_iter().for_each(|waiter| drop(waiter.send(outcome.clone())));
        }
    }
}
