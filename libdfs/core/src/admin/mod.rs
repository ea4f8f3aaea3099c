//! Whole containers: creating, connecting, handing over, checking and repairing.

pub mod check;
pub mod cont;
pub mod damage;
pub mod global;
pub mod repair;
mod split;
