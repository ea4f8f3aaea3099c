//! Moving data between clients and stores: validation, RMA, checksum verification and replies.

pub mod arrival;
pub mod read;
pub mod reply;
pub(crate) mod strided;
pub(crate) mod transfer;
pub mod validate;
