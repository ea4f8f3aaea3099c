//! The process: attachment to a system, forks, progress contexts, handles and user memory.

pub mod agent;
pub mod blocking;
pub(crate) mod confined;
pub mod context;
pub mod endpoint_pool;
pub mod fork;
pub mod handle;
pub mod memory;
pub(crate) mod metrics;
pub(crate) mod operation;
pub mod process;
pub(crate) mod single_flight;
pub mod system;
pub mod waiter;
