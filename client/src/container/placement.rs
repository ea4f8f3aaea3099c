//! What placement needs of a container: its fault domains, its EC cell size, and a cached placer.

use super::handle::Container;
use daos_common::oclass::ObjectClass;
use daos_common::placement::{Placer, Spread};
use daos_common::pool_map::DomainKind;
use daos_common::props::co;
use daos_common::{ObjectId, Result};
use daos_erasure::Stripes;
use std::sync::Arc;

/// Property number of the redundancy level (`DAOS_PROP_CO_REDUN_LVL`).
const PROP_REDUNDANCY_LEVEL: u32 = 0x1008;

impl Container {
    /// Level of the domains that shards of one group must not share.
    pub fn redundancy_level(&self) -> DomainKind {
        DomainKind::of_property(self.number_prop(PROP_REDUNDANCY_LEVEL).unwrap_or_default())
    }

    /// How the arrays of an object are laid out, if it is erasure-coded.
    pub(crate) fn stripes(&self, oid: ObjectId) -> Option<Stripes> {
        let class = ObjectClass::from_id(oid.class()).ok().filter(|class| class.is_erasure())?;
        Stripes::of(class, self.number_prop(co::EC_CELL_SZ).unwrap_or(0))
    }

    /// The newest pool map prepared for placement.
    pub(crate) fn placer(&self) -> Result<Arc<Placer>> {
        let wanted = self.pool.map_version();
        let known = self.placer.read().clone();
        if let Some(placer) = known.filter(|placer| placer.version() >= wanted) {
            return Ok(placer);
        }
        let spread = Spread { level: self.redundancy_level(), founders: self.founders };
        let fresh = Arc::new(Placer::of(&self.pool.map(), spread)?);
        *self.placer.write() = Some(fresh.clone());
        Ok(fresh)
    }
}
