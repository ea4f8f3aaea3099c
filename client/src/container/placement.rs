//! What placement needs of a container: its fault domains, its EC cell size, and a cached placer.

use super::handle::Container;
use daos_common::oclass::ObjectClass;
use daos_common::placement::{Layout, ObjectLayout};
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

    pub(crate) fn is_compact(&self) -> bool {
        self.layout == ObjectLayout::Compact
    }

    /// Whether files can have heads (`daos_common::head`). Frames are bound to the ID and the records that they are stored under.
    pub fn has_heads(&self) -> bool {
        self.is_compact() && self.is_posix && !self.has_frames
    }

    /// The index in its group of the shard that leads if it can. From there on, shards know all records.
    pub(crate) fn leading_shard(&self, layout: &Layout) -> usize {
        if self.is_compact() && layout.needed > 1 { layout.needed as usize } else { 0 }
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
        let spread = Spread::new(self.redundancy_level(), self.founders, self.layout);
        let fresh = Arc::new(Placer::of(&self.pool.map(), spread)?);
        *self.placer.write() = Some(fresh.clone());
        Ok(fresh)
    }
}
