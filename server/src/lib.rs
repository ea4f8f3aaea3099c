//! daos_server: reads daos_server.yml, formats storage, starts and watches the engines of this host, and serves the
//! control plane.
//!
//! | room | what lives there |
//! |---|---|
//! | [`config`] | daos_server.yml |
//! | [`storage`], [`superblock`] | storage before an engine runs on it |
//! | [`instance`], [`engine_process`] | one engine: started, joined, watched, restarted, stopped |
//! | [`system`] | the database of members and pools, replicated |
//! | [`ms`] | the same from outside, while no server runs |
//! | [`mgmt`] | the management service (gRPC MgmtSvc) |
//! | [`ctl`] | what this host does on request (gRPC CtlSvc) |
//! | [`network`], [`support`], [`telemetry`] | what this host has: interfaces, logs, metrics |
//! | [`drpc`] | what the engines ask of their server (dRPC SRV and SEC) |
//! | [`access`] | who gets at both, and the record of what was done |
//! | [`certs`] | certificates for a site |
//! | [`server`] | all of it put together |
//! | [`dev`] | `daos_server dev`: a whole system on one machine |
//!
//! It never touches pool data, and sends nothing over the fabric: it knows its providers, and addresses that engines report.
#![deny(unsafe_code)] // one fence: `sys`

pub mod access;
mod bdev;
pub mod certs;
pub mod cli;
pub mod commands;
pub mod config;
pub mod ctl;
pub mod dev;
mod devices;
pub mod drpc;
mod durable;
pub mod engine_process;
mod engine_secret;
mod group_map;
mod host;
pub mod instance;
mod log;
pub mod mgmt;
pub mod ms;
pub mod network;
mod page;
mod reason;
pub mod server;
pub mod storage;
pub mod superblock;
pub mod support;
pub mod sys;
pub mod system;
pub mod telemetry;
mod validate;
mod version;
