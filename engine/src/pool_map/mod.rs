//! Changes of the pool map: exclusion, rebuild, reintegration, drain and extension.

pub(crate) mod admin;
mod conditions;
pub mod failed_targets;
mod frozen;
mod full;
mod future_times;
mod invariants;
mod leases;
mod lost;
mod ok_to_stop;
mod partitions;
mod planned_moves;
pub(crate) mod publish;
pub(crate) mod rebuild;
pub(crate) mod reintegration;
pub(crate) mod scrub;
pub(crate) mod self_heal;
pub mod space;
pub mod state;
pub(crate) mod unclean;
mod vacated;
mod vertex_cover;
mod watermarks;
