//! Whole containers: creating, connecting, handing over, checking and repairing.

pub mod check;
pub mod cont;
pub mod damage;
pub mod global;
mod inventory;
pub mod repair;
mod sorter;
mod split;
