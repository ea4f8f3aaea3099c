//! Times in a pool service's records that are ahead of the clock. Earlier releases stored them when the leader's host had a wrong one.

use super::state::MapService;
use crate::membership::cluster::Cluster;
use daos_common::{Epoch, Result};
use std::rc::Rc;

impl MapService {
    /// Starts a new leader's clock after the times in its records, unless they are too far ahead. What orders data is in the targets'
    /// stores as well, and those don't serve before the clock has passed it.
    ///
    /// # Errors
    /// `DF_INVAL`: no sound record has such a time.
    pub(crate) fn admit_times(&self, cluster: &Cluster, newest: Epoch) -> Result<()> {
        let clock = &cluster.node.clock;
        [newest, self.db.map().made_at]
            .into_iter()
            .filter(|time| !clock.is_too_far(*time))
            .try_for_each(|time| clock.admit_stored(time))
    }

    /// Replaces a map that is dated too far ahead, since no target takes it.
    ///
    /// # Errors
    /// As [`MapService::change_map`].
    pub(super) async fn redate_map(&self, cluster: &Rc<Cluster>) -> Result<()> {
        let (clock, mut map) = (&cluster.node.clock, self.db.map());
        // Loss records are ordered by the dates of maps. No release that took a wrong time has made any.
        if !clock.is_too_far(map.made_at) || self.db.state.borrow().lost.has_records() {
            return Ok(());
        }
        map.made_at = 0;
        // They get all anew, since it is unknown what they have missed.
        map.targets
            .iter_mut()
            .filter(|target| clock.is_too_far(target.whole_until))
            .for_each(|target| target.whole_until = 0);
        map.next_version()?;
        tracing::warn!("pool {}: its map was dated by a clock that was ahead, and is dated anew", self.db.pool);
        self.change_map(cluster, map).await
    }
}
