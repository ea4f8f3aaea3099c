//! Management calls of daos_server, by dRPC.

pub mod answer;
pub mod calls;
mod cont_space;
pub(crate) mod devices;
mod health;
pub mod listener;
pub(crate) mod pool_create;
pub(crate) mod pool_extend;
pub(crate) mod pool_view;
pub(crate) mod pools;
