//! Buckets and objects as containers and files, on `daos_dfs_objects`. All calls block, and none knows HTTP.

pub mod bucket;
pub mod conditions;
pub mod draft;
pub mod key;
pub mod listing;
pub mod object;
pub mod pool;
pub mod record;
pub mod removal;
pub mod uploads;
