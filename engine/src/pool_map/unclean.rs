//! Unclean containers: those that have lost more fault domains at once than their redundancy factor covers.
//!
//! As upstream, an unclean container opens only by force, its handles get `RF` for all data, and it stays so until somebody sets its
//! status to healthy. That accepts the failures up to then, and has its frozen groups recovered with what is there.
//!
//! Unlike upstream, a rank that is back before its rebuild is due leaves no mark: until then only opens are refused.

use crate::membership::cluster::Cluster;
use crate::pool_db::records::{Change, Container};
use crate::pool_map::state::MapService;
use daos_common::health::Exposure;
use daos_common::pool_map::{PoolMap, Spared, Target};
use daos_common::props::{
    Prop, PropValue, STATUS_ACCEPTED, STATUS_ENFORCES_FACTOR, STATUS_HEALTHY, STATUS_UNCLEAN, co, number,
};
use daos_common::{Der, Result, props};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use uuid::Uuid;

/// The status property of a container.
#[derive(Clone, Copy)]
pub(crate) struct Status {
    is_unclean: bool,
    flags: u16,
    /// Failures up to this version of the map don't count: the container was made later, or they were accepted.
    pub(super) since: u32,
}

impl Status {
    /// Of a container that is made on this version of the map.
    pub(crate) fn new(version: u32) -> Status {
        Status { is_unclean: false, flags: STATUS_ENFORCES_FACTOR, since: version }
    }

    pub(crate) fn of(cont: &Container) -> Status {
        let (state, flags, since) = props::unpack_status(number(&cont.props, co::STATUS));
        Status { is_unclean: state == STATUS_UNCLEAN, flags, since }
    }

    /// What decides whether the container with this status can have lost data.
    pub(super) fn exposure(self, cont: &Container) -> Exposure {
        Exposure {
            tolerated: cont.tolerated(),
            created: if self.flags == STATUS_ENFORCES_FACTOR { self.since } else { 0 },
        }
    }

    pub(crate) fn set(self, props: &mut Vec<Prop>) {
        let state = if self.is_unclean { STATUS_UNCLEAN } else { STATUS_HEALTHY };
        let value = PropValue::Number(props::pack_status(state, self.flags, self.since));
        props::merge(props, &[Prop { number: co::STATUS, value }]);
    }
}

impl MapService {
    /// Whether a container is unclean, or would be if the ranks that are away stayed so.
    fn is_unclean(&self, cont: &Container) -> bool {
        let status = Status::of(cont);
        let exceeds = |map: &PoolMap| map.exceeds_factor(cont.spread().level, cont.factor(), status.since, |_| true);
        status.is_unclean || self.db.state.borrow().map.as_ref().is_some_and(exceeds)
    }

    /// All of which [`MapService::is_unclean`] holds.
    pub(super) fn unclean_now(&self) -> BTreeSet<Uuid> {
        let (state, mut verdicts) = (self.db.state.borrow(), std::collections::HashMap::new());
        let found = state.live_conts().filter(|(_, cont)| {
            let Status { is_unclean, since, .. } = Status::of(cont);
            is_unclean
                || *verdicts.entry((cont.spread().level, cont.factor(), since)).or_insert_with(|| self.is_unclean(cont))
        });
        found.map(|(uuid, _)| uuid).collect()
    }

    /// The containers that become unclean by a map, as they are then.
    pub(super) fn newly_unclean(&self, map: &PoolMap) -> Vec<(Uuid, Container)> {
        if !map.targets.iter().any(|target| target.state.failed()) {
            return Vec::new();
        }
        let (state, absent) = (self.db.state.borrow(), self.absent.borrow());
        let found = state.conts_of_kinds(|cont| {
            let (status, level) = (Status::of(cont), cont.spread().level);
            !status.is_unclean && map.exceeds_factor(level, cont.factor(), status.since, |it| absent.is_lasting(it))
        });
        let marked = |(uuid, cont): (Uuid, &Container)| {
            let mut cont = cont.clone();
            Status { is_unclean: true, ..Status::of(&cont) }.set(&mut cont.props);
            (uuid, cont)
        };
        found.into_iter().map(marked).collect()
    }

    /// [`daos_common::health::Health::unclean`].
    pub(super) fn unclean(&self) -> Vec<Uuid> {
        self.db.state.borrow().conts_of_kinds(|cont| Status::of(cont).is_unclean).into_keys().collect()
    }

    /// [`daos_common::health::Health::accepted`].
    pub(super) fn accepted(&self, map: &PoolMap) -> BTreeMap<Uuid, u32> {
        let first = map.targets.iter().filter(|target| target.state.failed()).map(|target| target.out_version).min();
        let counts =
            |status: &Status| status.flags & STATUS_ACCEPTED != 0 && first.is_some_and(|it| it <= status.since);
        let state = self.db.state.borrow();
        let found = state.conts_of_kinds(|cont| counts(&Status::of(cont)));
        found.into_iter().map(|(uuid, cont)| (uuid, Status::of(cont).since)).collect()
    }

    /// That a container has all its data.
    ///
    /// # Errors
    /// `RF`.
    pub(crate) fn check_clean(&self, uuid: Uuid, cont: &Container) -> Result<()> {
        match self.is_unclean(cont) {
            true => Err(daos_common::health::unclean(uuid)),
            false => Ok(()),
        }
    }

    /// That no rank can still return with the only copies of some of a container's data. It may be clean all the same: if it was set
    /// healthy without them, if only one rack is away, or if one of the ranks is back with older data.
    ///
    /// # Errors
    /// `RF`; `INPROGRESS`: they are about to be given up.
    pub(crate) fn check_none_may_return(&self, uuid: Uuid, cont: &Container) -> Result<()> {
        let (map, status) = (self.db.map(), Status::of(cont));
        let since = if status.flags & STATUS_ACCEPTED != 0 { 0 } else { status.since };
        let misses =
            |count: fn(&Target) -> bool| map.misses_more_domains(cont.spread().level, cont.factor(), since, count);
        let is_frozen = self.may_have_frozen_groups(&map, uuid, cont);
        if !is_frozen && !misses(|_| true) {
            return Ok(());
        }
        if !is_frozen && !misses(|target| target.spared == Spared::None) && !map.stopped {
            return Err(Der::INPROGRESS.err(format!("unprotected shards of container {uuid} are getting spares")));
        }
        Err(Der::RF.err(format!(
            "ranks with the only copies of container {uuid} are away, and may return with them. Bring them back (dmg system start), \
             or give them up (dmg pool exclude, then daos container set-prop status:healthy), and wait for the rebuild"
        )))
    }

    /// Whether frozen groups of a container are being rebuilt.
    pub(crate) fn is_recovering(&self, uuid: Uuid) -> bool {
        self.db.state.borrow().losses.recovering(&self.db.map()).any(|(cont, _)| cont == uuid)
    }

    /// If a container misses more fault domains than its factor now, makes it unclean, also for when they are back; whether that is new.
    ///
    /// # Errors
    /// As [`MapService::set_status`].
    pub(crate) async fn keep_unclean(&self, cluster: &Rc<Cluster>, uuid: Uuid, mut cont: Container) -> Result<bool> {
        let before = Status::of(&cont);
        let misses = self.db.map().misses_more_domains(cont.spread().level, cont.factor(), before.since, |_| true);
        if before.is_unclean || !misses {
            return Ok(false);
        }
        Status { is_unclean: true, ..before }.set(&mut cont.props);
        self.set_status(cluster, (uuid, cont), before).await.map(|()| true)
    }

    /// A container's properties as a query shows them: with its health as it is now.
    pub(crate) fn with_health(&self, cont: Container) -> Container {
        self.with_status(cont, 0)
    }

    /// As [`MapService::with_health`], for the library that opens it.
    pub(crate) fn with_health_and_flags(&self, cont: Container) -> Container {
        let flags = Status::of(&cont).flags & STATUS_ENFORCES_FACTOR;
        self.with_status(cont, flags)
    }

    fn with_status(&self, mut cont: Container, flags: u16) -> Container {
        Status { is_unclean: self.is_unclean(&cont), flags, since: self.db.map_version() }.set(&mut cont.props);
        cont
    }

    /// Stores a container whose status was `before`, and has been set by somebody.
    ///
    /// # Errors
    /// `INVAL`: no such status; `NOTLEADER`; `NOSPACE`.
    pub(crate) async fn set_status(
        &self,
        cluster: &Rc<Cluster>,
        (uuid, mut cont): (Uuid, Container),
        before: Status,
    ) -> Result<()> {
        let state = props::unpack_status(number(&cont.props, co::STATUS)).0;
        if ![STATUS_HEALTHY, STATUS_UNCLEAN].contains(&state) {
            return Err(Der::INVAL.err(format!("a container's status is healthy or unclean, not {state}")));
        }
        let (mut map, mut losses) = (self.db.map(), self.losses());
        let status = match state == STATUS_UNCLEAN {
            true => Status { is_unclean: true, ..before },
            false => Status { is_unclean: false, flags: before.flags | STATUS_ACCEPTED, since: map.version },
        };
        status.set(&mut cont.props);
        let (created, next_oid) = (before.exposure(&cont).created, cont.next_oid);
        let has_failures = map.targets.iter().any(|target| target.state.failed());
        let was_unclean =
            before.is_unclean || map.exceeds_factor(cont.spread().level, cont.factor(), before.since, |_| true);
        let mut changes = vec![Change::Cont(uuid, Some(cont))];
        let is_well = !losses.affects(uuid) && !has_failures;
        if is_well && status.is_unclean == before.is_unclean {
            return self.db.change(changes);
        }
        if !status.is_unclean {
            losses.accept(&map, uuid);
        }
        map.next_version()?;
        if was_unclean && has_failures && !status.is_unclean {
            // Objects that are made before the recovery ends have lost nothing.
            let state = self.db.state.borrow();
            let mut lost = state.lost.clone();
            lost.begin_range(&map, uuid, created, next_oid);
            changes.extend(state.change_lost(lost));
        }
        self.publish(cluster, map, losses, changes).await?;
        tracing::warn!(
            "pool {}: container {uuid} is set {}",
            self.db.pool,
            if status.is_unclean { "unclean" } else { "healthy" }
        );
        Ok(())
    }
}
