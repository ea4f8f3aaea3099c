//! A simulator of whole systems: engines, clients and the management service in one thread, on a network in memory.
//!
//! Engines, clients and the replicated system database are the real ones (`daos-engine`, `daos-client`, `daos-server`). Time and random
//! numbers come from the seed ([`os`]), so a seed always gives the same run.
//!
//! | module | what |
//! |---|---|
//! | [`os`] | clock and random numbers of the thread |
//! | `disk` | persistent memory, of which a loss of power leaves what was flushed |
//! | [`device`], [`enclosure`] | block devices that fail, and the slots that they are in |
//! | [`service_store`] | the disk under a rank's pool services: slow, full, failing, damaged |
//! | [`world`] | the system: starts, kills, stops and cuts off engines, and turns all that runs |
//! | `observe` | conditions, leaders and exclusions, seen without a message |
//! | `admin` | commands about pools |
//! | [`management`] | the management service, on three replicas |
//! | `host` | stands in for the daos_server and daos_agent beside engines and clients |
//! | [`client`] | what clients do |
//! | [`files`] | what they do to files, and whether those stay right |
//! | [`growth`] | what starts, joins and pools cost as a system grows |
//! | [`register`] | whether what clients saw of a key could have come from one place |
//! | [`ledger`] | whether their transactions could have happened one after another |
//! | [`run`] | what happens to a world under a seed |
//! | [`losses`] | the same with ranks that stay dead, and whether the pool heals |
//! | [`returns`] | a group that loses too many shards, and gets them back |
//! | [`backups`] | whether incremental backups find all changes |
//! | [`promotions`] | a write to a small file while another client moves it out of its head |
//! | [`skew`] | transactions beside an engine whose time is ahead |
//! | [`disk_faults`] | disks that fail, hang, rot, change their names and go back in time |
//! | [`service_faults`] | clocks that step, links that break, half of the ranks lost |
//! | [`background`] | whether aggregation, rebuild, restarts and upgrades change anything that a client sees |
//! | [`leases`] | whether caches stay right while their holders and the engines fail |
//! | [`lives`] | a site that grows and renews its hardware, and loses a host or a rack after each step |
//! | [`fault_matrix`] | each fault at each fail point |
//! | [`verdict`] | whether all is in order afterwards |

mod admin;
pub mod background;
pub mod backups;
pub mod client;
pub mod device;
pub mod disk;
pub mod disk_faults;
pub mod enclosure;
pub mod fault_matrix;
pub mod files;
pub mod growth;
mod host;
pub mod leases;
pub mod ledger;
pub mod lives;
pub mod losses;
pub mod management;
mod observe;
pub mod os;
pub mod promotions;
pub mod register;
pub mod returns;
pub mod run;
pub mod service_faults;
pub mod service_store;
pub mod skew;
mod ssd;
pub mod verdict;
pub mod world;
