//! Tree broadcast of the group map.
//!
//! The ranks of the map, in order, are a tree of [`CHILDREN`] below each. An engine that learns of a version tells its
//! neighbours in the tree, except towards where it heard it: each rank sends a few messages, whoever was first and however many
//! were. They say what has changed; who can't make the new map of it gets it in full.
//!
//! | what goes wrong | how the others learn of it |
//! |---|---|
//! | a neighbour is dead or doesn't answer | who finds that tells the neighbours behind it instead ([`DETOURS`]) |
//! | an engine stood still or was cut off, or too much is dead | SWIM's answers have the version: who is behind asks for the map |
//! | an engine is excluded, so it isn't in the tree | by SWIM too, and by its own daos_server |
//!
//! Engines get the map from their daos_servers: those beside the system database at once, the others when they join and some
//! seconds late. An engine's first map is news because of the engine itself; while many join, that of each isn't worth telling,
//! so it waits to see whether the one beside the database brings a later one ([`PAUSE`]).
//!
//! Cost of a version, for each rank: a message and an answer on average, of some 70 bytes; `CHILDREN + 1` of both at most.

use super::group_map::Group;
use crate::membership::cluster::Cluster;
use daos_common::{Der, Rank, Result};
use daos_proto::drpc::GROUP_UPDATE_GAP;
use daos_wire::Opcode;
use daos_wire::mgmt::{GroupMapRequest, GroupMember, GroupNews, GroupVersion};
use std::cell::Cell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

/// Ranks below each in the tree.
const CHILDREN: usize = 4;
/// How long a neighbour may take; then it is left out, and asks for itself later.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Most ranks that an engine tells in place of one neighbour.
const DETOURS: usize = 64;
/// How long an engine waits for others to bring a version before it does something about it itself: until daos_server's next
/// one has gone around.
const PAUSE: Duration = GROUP_UPDATE_GAP.saturating_add(Duration::from_millis(100));

/// What this engine has done for the map to get around.
#[derive(Default)]
pub struct TreeBroadcast {
    /// The last version that it told its neighbours.
    told: Cell<u32>,
    /// It is behind, and does something about it.
    catching_up: Cell<bool>,
}

/// The ranks of a group map as a tree, by their places in it.
struct Tree {
    ranks: Vec<Rank>,
}

impl Tree {
    fn new(group: &Group) -> Tree {
        Tree { ranks: group.members().map(|member| member.rank).collect() }
    }

    fn place(&self, rank: Rank) -> Option<usize> {
        self.ranks.binary_search(&rank).ok()
    }

    /// The neighbour of `at` on the way to another place.
    fn towards(at: usize, other: usize) -> usize {
        let above = |place: usize| place.saturating_sub(1) / CHILDREN;
        let mut below = other;
        while below > at {
            if above(below) == at {
                return below;
            }
            below = above(below);
        }
        above(at)
    }

    /// The neighbours of `at`, without the one on the way to `heard_from`.
    fn beyond(&self, at: usize, heard_from: Option<usize>) -> impl Iterator<Item = usize> {
        let above = at.checked_sub(1).map(|at| at / CHILDREN);
        let below = (CHILDREN * at + 1..=CHILDREN * at + CHILDREN).take_while(|&place| place < self.ranks.len());
        let told = heard_from.filter(|&from| from != at).map(|from| Tree::towards(at, from));
        above.into_iter().chain(below).filter(move |place| Some(*place) != told)
    }
}

impl Cluster {
    /// Takes a group map from daos_server and, if it is news, hands it on to the other engines.
    pub fn update_group(self: &Rc<Self>, version: u32, members: Vec<GroupMember>) {
        let before = self.group.borrow().clone();
        if !self.group.borrow_mut().learn(version, members) {
            return;
        }
        tracing::info!("group map version {version}: {} engines", self.group.borrow().members().count());
        self.group_replaced(&before);
        if before.version() > 0 {
            let news = self.group.borrow().news_since(&before);
            return self.hand_on(version, news, None);
        }
        let own = self.clone();
        let task = async move {
            own.node.runtime.sleep(PAUSE).await;
            let group = own.group.borrow().clone();
            // The others have a map, which lacks this engine or has its former life.
            let mut without = group.clone();
            without.forget(own.node.rank());
            own.hand_on(group.version(), group.news_since(&without), None);
        };
        self.node.runtime.spawn(task).detach();
    }

    /// Takes a group map from another engine, and hands it on. Tells what is known here now.
    pub(crate) fn learn_group(self: &Rc<Self>, request: GroupMapRequest) -> GroupVersion {
        let GroupMapRequest { version, from, news } = request;
        self.take_group(version, news, Some(from));
        GroupVersion { version: self.group_version() }
    }

    fn take_group(self: &Rc<Self>, version: u32, news: GroupNews, from: Option<Rank>) {
        let before = self.group.borrow().clone();
        if self.group.borrow_mut().hear(version, &news) {
            self.group_replaced(&before);
        }
        if self.group_version() < version {
            return;
        }
        let news = match news {
            GroupNews::Whole(_) => self.group.borrow().news_since(&before),
            changes => changes,
        };
        self.hand_on(version, news, from);
    }

    fn group_replaced(self: &Rc<Self>, before: &Group) {
        for member in self.group.borrow().members() {
            if before.member(member.rank) != Some(member) {
                self.node.runtime.endpoint().expect_another(&member.uri);
            }
        }
        self.group_changed();
    }

    /// The group map for an engine that can't make it of changes.
    pub(crate) fn whole_group(&self) -> GroupMapRequest {
        let group = self.group.borrow();
        let news = GroupNews::Whole(group.members().cloned().collect());
        GroupMapRequest { version: group.version(), from: self.node.rank(), news }
    }

    /// Tells the neighbours in the tree of a version, once.
    fn hand_on(self: &Rc<Self>, version: u32, news: GroupNews, heard_from: Option<Rank>) {
        if version <= self.tree.told.get() {
            return;
        }
        self.tree.told.set(version);
        let tree = Rc::new(Tree::new(&self.group.borrow()));
        let Some(here) = tree.place(self.node.rank()) else { return };
        let request = Rc::new(GroupMapRequest { version, from: self.node.rank(), news });
        for neighbour in tree.beyond(here, heard_from.and_then(|rank| tree.place(rank))) {
            let (own, tree, request) = (self.clone(), tree.clone(), request.clone());
            let task = async move {
                let mut next = VecDeque::from([neighbour]);
                for _ in 0..DETOURS {
                    let Some(at) = next.pop_front() else { return };
                    if let Err(error) = own.tell_group(tree.ranks[at], &request).await {
                        tracing::debug!("rank {} did not take group map version {version}: {error}", tree.ranks[at]);
                        next.extend(tree.beyond(at, Some(here)));
                    }
                }
            };
            self.node.runtime.spawn(task).detach();
        }
    }

    async fn tell_group(self: &Rc<Self>, rank: Rank, request: &GroupMapRequest) -> Result<()> {
        if self.is_dead(rank) {
            return Err(Der::UNREACH.err("it is dead"));
        }
        let known: GroupVersion = self.call_rank_within(rank, Opcode::GroupMap, request, TIMEOUT).await?;
        if known.version < request.version {
            let whole = self.whole_group();
            self.call_rank_within::<_, GroupVersion>(rank, Opcode::GroupMap, &whole, TIMEOUT).await?;
        }
        Ok(())
    }

    /// Takes note of the version that another engine has, and asks it for the map unless that comes by itself.
    pub(super) fn compare_group(self: &Rc<Self>, rank: Rank, version: u32) {
        if version <= self.group_version() || self.tree.catching_up.replace(true) {
            return;
        }
        let own = self.clone();
        let task = async move {
            own.node.runtime.sleep(PAUSE).await;
            if own.group_version() < version {
                match own.call_rank_within(rank, Opcode::GroupMapFetch, &(), TIMEOUT).await {
                    // Nobody has told the neighbours, or this engine would know: no direction is left out.
                    Ok(GroupMapRequest { version, news, .. }) => own.take_group(version, news, None),
                    Err(error) => tracing::debug!("rank {rank} did not give its group map: {error}"),
                }
            }
            own.tree.catching_up.set(false);
        };
        self.node.runtime.spawn(task).detach();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whom a version reaches that the first of `ranks` hears from outside, each with the number of times that it is told.
    fn told(ranks: usize, first: usize, dead: &[usize]) -> Vec<usize> {
        let tree = Tree { ranks: (0..ranks as u32).map(Rank).collect() };
        let mut told = vec![0; ranks];
        let mut to_do = VecDeque::from([(first, None)]);
        while let Some((at, heard_from)) = to_do.pop_front() {
            let mut next: Vec<usize> = tree.beyond(at, heard_from).collect();
            while let Some(place) = next.pop() {
                match dead.contains(&place) {
                    true => next.extend(tree.beyond(place, Some(at))),
                    false => {
                        told[place] += 1;
                        to_do.push_back((place, Some(at)));
                    }
                }
            }
        }
        told
    }

    /// Aim: whoever begins, every other rank is told once, and the dead keep nobody from it.
    #[test]
    fn everyone_is_told_once() {
        for ranks in [1, 2, 5, 6, 21, 22, 100] {
            for first in 0..ranks {
                for dead in [vec![], vec![0], vec![1, 5], vec![0, 1, 2, 7], (2..20).collect()] {
                    let told = told(ranks, first, &dead);
                    let right =
                        |(place, told): (usize, &usize)| *told == usize::from(place != first && !dead.contains(&place));
                    assert!(
                        told.iter().enumerate().all(right),
                        "{ranks} ranks, from {first}, without {dead:?}: {told:?}"
                    );
                }
            }
        }
    }
}
