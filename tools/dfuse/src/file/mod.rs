//! The state of one file: its pages, its size while that changes, its writes in flight, and who holds its locks and leases.

pub mod appends;
pub mod extension;
pub mod in_flight;
pub mod lease;
pub mod link_counts;
pub mod lock_holders;
pub mod page_writes;
pub mod pages;
pub mod pending;
pub mod promised;
pub mod short_reads;
pub mod truncation;
pub mod zeroed_tails;
