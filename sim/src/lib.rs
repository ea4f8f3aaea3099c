//! A simulator of whole systems: engines, clients and the management service in one thread, on a network in memory.
//!
//! Engines and clients are the real ones (`daos-engine`, `daos-client`). What is played is daos_server and daos_agent
//! ([`played`]). Time and chance come from the seed ([`os`]), so that a seed always tells the same story.
//!
//! | room | what |
//! |---|---|
//! | [`os`] | clock and random numbers of the thread |
//! | `disk` | persistent memory, of which a loss of power leaves what was flushed |
//! | [`world`] | the system: starts, kills, stops and cuts off engines, and turns all that runs |
//! | `admin` | commands about pools |
//! | [`played`] | what engines and clients ask daos_server and daos_agent |
//! | [`client`] | what clients do |
//! | [`growth`] | what starts, joins and pools cost as a system grows |
//! | [`register`] | whether what clients saw of a key could have come from one place |
//! | [`ledger`] | whether their transactions could have happened one after another |
//! | [`story`] | what happens to a world under a seed |
//! | [`losses`] | the same with ranks that stay dead, and whether the pool heals |
//! | [`crossing`] | what happens when a certain thing meets a certain other one |
//! | [`verdict`] | whether all is in order afterwards |

mod admin;
pub mod client;
pub mod crossing;
mod disk;
pub mod growth;
pub mod ledger;
pub mod losses;
pub mod os;
pub mod played;
pub mod register;
pub mod story;
pub mod verdict;
pub mod world;
