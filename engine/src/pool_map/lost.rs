//! Lost data: what the loss of a target's store means for the containers, and their loss records ([`daos_common::lost`]).

use super::unclean::Status;
use crate::membership::cluster::Cluster;
use crate::pool_db::records::{Change, Container};
use crate::pool_map::state::MapService;
use daos_common::Result;
use daos_common::health::{Losses, Scope, StoreLoss};
use daos_common::pool_map::PoolMap;
use daos_wire::lost::{ContLossesReply, LAST_LOSS_ATTRIBUTE, PoolLostReply};
use std::collections::{BTreeSet, HashMap};
use std::rc::Rc;
use uuid::Uuid;

impl MapService {
    /// Notes that failed targets have lost their stores. They are rebuilt whole when they return.
    ///
    /// The map forgets how recent they were. So groups that can't be read without them are frozen by the map of before, and their
    /// recovery finds out whether anything is lost.
    ///
    /// # Errors
    /// As [`PoolMap::wipe`].
    pub(super) fn write_off(&self, map: &mut PoolMap, losses: &mut Losses, ids: &[u32], loss: StoreLoss) -> Result<()> {
        let (before, mut scopes) = (map.clone(), HashMap::new());
        let counted = self.without_vacated(&before);
        map.wipe(ids)?;
        let others = before.targets.iter().filter(|it| it.state.failed() && it.is_placed() && !ids.contains(&it.id));
        let last_failure = others.map(|it| it.out_version).max();
        for (uuid, cont) in self.db.state.borrow().live_conts() {
            let status = Status::of(cont);
            let key @ (level, tolerated) = (cont.spread().level, status.exposure(cont).tolerated);
            let scope = scopes.entry(key).or_insert_with(|| {
                Scope::of_wipe(if tolerated > 0 { &counted } else { &before }, ids, level, tolerated)
            });
            let Some(scope) = *scope else { continue };
            losses.freeze(&before, uuid, cont.spread(), scope);
            if last_failure.is_some_and(|last| last <= status.since) {
                losses.accept_with(map, uuid, ids);
            }
        }
        losses.lose_stores(map, ids, loss);
        Ok(())
    }

    /// Whether the recovery of a container ends with a loss record.
    ///
    /// # Errors
    /// As [`Losses::may_lose_data`].
    pub(super) fn may_lose_data(&self, map: &PoolMap, uuid: Uuid) -> Result<bool> {
        let state = self.db.state.borrow();
        let Some(cont) = state.conts.get(&uuid).filter(|cont| !cont.destroying) else { return Ok(false) };
        state.losses.may_lose_data(map, uuid, Status::of(cont).exposure(cont))
    }

    /// The changes that record the losses of containers whose recovery ends with `map`.
    pub(super) fn record_losses(&self, cluster: &Cluster, map: &mut PoolMap, damaged: &BTreeSet<Uuid>) -> Vec<Change> {
        if damaged.is_empty() {
            return Vec::new();
        }
        // The clock of a target that has an outdated replica may be ahead of this one.
        map.make_at(self.reports.borrow().values().map(|it| it.fill.began).fold(cluster.node.clock.now(), u64::max));
        let state = self.db.state.borrow();
        let (mut lost, mut recovered) = (state.lost.clone(), state.losses.clone());
        recovered.retain(|cont| damaged.contains(&cont));
        lost.record(map, recovered);
        for (uuid, cont) in state.live_conts().filter(|(uuid, _)| damaged.contains(uuid)) {
            lost.begin_range(map, uuid, Status::of(cont).exposure(cont).created, cont.next_oid);
        }
        state.change_lost(lost)
    }

    /// The map with the loss records.
    pub(crate) fn news_with_lost(&self) -> PoolLostReply {
        PoolLostReply { news: self.news(), lost: self.db.state.borrow().lost.clone() }
    }

    /// The losses of a container.
    ///
    /// # Errors
    /// As [`Losses::may_lose_data`].
    pub(crate) fn losses_of(&self, cont: Uuid) -> Result<ContLossesReply> {
        let (state, map) = (self.db.state.borrow(), self.db.map());
        // A loss may be accepted before the rebuild has frozen anything.
        let awaits_rebuild = |it: &Container| map.exceeds_factor(it.spread().level, it.factor(), 0, |_| true);
        let is_early = state.lost.knows(cont) && state.conts.get(&cont).is_some_and(awaits_rebuild);
        let is_pending = is_early || self.may_lose_data(&map, cont)?;
        // The newest range of object numbers was taken from the clock, and rounded up.
        let all_before = state.lost.knows(cont).then(|| state.lost.next_oid(cont, 0));
        Ok(ContLossesReply { epochs: state.lost.epochs(cont).collect(), is_pending, all_before })
    }

    /// Drops the loss records of a container, if it has any. The epoch of the newest stays, for backups.
    ///
    /// # Errors
    /// `NOTLEADER`; `NOSPACE`.
    pub(crate) async fn forget_losses(&self, cluster: &Rc<Cluster>, cont: Uuid) -> Result<()> {
        if !self.db.state.borrow().lost.knows(cont) {
            return Ok(());
        }
        let (mut map, mut lost) = (self.db.map(), self.db.state.borrow().lost.clone());
        // After release 0.3 only the range of object numbers is left, which may be far ahead of the clock.
        let has_epoch = self.db.state.borrow().cont_attrs.contains_key(&(cont, LAST_LOSS_ATTRIBUTE.to_owned()));
        let bound = (!has_epoch).then(|| lost.next_oid(cont, 0).min(cluster.node.clock.now()));
        let newest = lost.epochs(cont).last().or(bound).filter(|_| self.db.state.borrow().live_cont(cont).is_some());
        let kept =
            newest.map(|epoch| Change::ContAttr(cont, LAST_LOSS_ATTRIBUTE.into(), Some(epoch.to_le_bytes().into())));
        lost.forget(cont);
        assert!(lost.knows(cont), "the places of files still depend on their age");
        map.next_version()?;
        self.publish(cluster, map, self.losses(), kept.into_iter().chain([Change::Lost(lost)]).collect()).await?;
        tracing::warn!("pool {}: the loss records of container {cont} are dropped", self.db.pool);
        Ok(())
    }
}
