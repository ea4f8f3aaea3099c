//! The state of transactions: their epoch, read set and write set.

pub mod sets;
pub mod transaction;
pub mod view;
