//! daos_server: reads daos_server.yml, formats storage, starts and watches the engines of this host, and serves the
//! control plane.
//!
//! Each layer imports only those above it:
//!
//! | layer | what |
//! |---|---|
//! | [`base`], [`config`], `log`, [`cli`] | the host, daos_server.yml, the command line |
//! | [`system`] | the replicated database of members and pools |
//! | [`engine`], [`storage`] | an engine's process and its storage |
//! | [`node`] | the state of this server |
//! | [`access`], [`certs`] | authentication, rights and the audit log |
//! | `health` | the conditions of this host and of the system |
//! | [`ctl`], [`mgmt`] | what this host does on request (gRPC CtlSvc), and the management service (gRPC MgmtSvc) |
//! | [`supervisor`], `page` | restarts, joins, the engines' dRPC calls; the status page |
//! | [`daemon`], [`dev`], [`commands`] | a running server; a whole system on one machine; the subcommands |
//!
//! It never touches pool data, and sends nothing over the fabric: it knows its providers, and addresses that engines report.

#![deny(unsafe_code)] // one fence: `sys`

pub mod access;
pub mod base;
pub mod certs;
pub mod cli;
pub mod commands;
pub mod config;
pub mod ctl;
pub mod daemon;
pub mod dev;
pub mod engine;
mod health;
mod log;
pub mod mgmt;
pub mod node;
mod page;
pub mod storage;
pub mod supervisor;
pub mod system;
