//! The RPC protocol, as methods of [`Core`](crate::state::Core). Each module calls only those before it in this table.
//!
//! | module | what |
//! |---|---|
//! | `batching` | messages to one peer that share a send |
//! | `send` | requests, replies and control messages |
//! | `incoming` | a received request, and its answer |
//! | `deliver` | what a complete message does |
//! | `rma` | reads and writes of peers' memory |
//! | `liveness` | retries, probes, and peers that are unreachable or silent |
//! | `receive` | parsing of received buffers, and who sent them |
//! | `progress` | one turn of the endpoint |

mod batching;
mod deliver;
pub(crate) mod incoming;
mod liveness;
mod progress;
mod receive;
mod rma;
mod send;
