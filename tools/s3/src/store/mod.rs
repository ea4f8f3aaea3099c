//! Buckets and objects as containers and files. All calls block, and none knows HTTP.

pub mod bucket;
pub mod conditions;
pub mod directory;
pub mod draft;
pub mod key;
pub mod listing;
pub mod object;
pub mod pool;
pub mod record;
pub mod removal;
pub mod sorted;
mod transact;
pub mod uploads;
