//! System tests: real daemons started by `daos_server dev`, real clients, from the staged programs and libraries.
//!
//! `make system` sets DAOS_STAGE to the stage; without it the tests say so and fail.

mod access;
mod administration;
mod allocations;
mod api_crash;
mod bad_input;
mod bindings;
mod certificates;
mod checker;
mod commands;
mod contract;
mod copy;
mod dfuse;
mod dying;
mod engines;
mod fairness;
mod faults;
mod files;
mod flood;
mod fork;
mod harness;
mod healing;
mod histories;
mod kill;
mod libfabric;
mod management;
mod membership;
mod messages;
mod methods;
mod models;
mod mounts;
mod moves;
mod objects;
mod pil4dfs;
mod preload;
mod programs;
mod reboot;
mod replicas;
mod serial;
mod service;
mod sites;
mod tools;
mod trees;
mod user_tools;
mod whole_storage;
