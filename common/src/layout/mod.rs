//! Where data lives: pool map, object classes, placement, and the health of redundancy groups.

mod balance;
mod grid;
pub mod head;
pub mod health;
pub mod lost;
pub mod oclass;
pub mod oclass_registered;
pub mod placement;
pub mod pool_map;
pub mod reach;
