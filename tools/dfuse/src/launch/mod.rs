//! How dfuse is started: its command line, `mount.daos`, the background process and the watchdog.

pub mod background;
pub mod mount_helper;
pub mod options;
pub mod watchdog;
