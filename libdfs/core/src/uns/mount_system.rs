//! Which system a dfuse mount belongs to.
//!
//! A path names its container by UUIDs, and a copy of a system has the same ones. So before a process opens what a mount has named, it checks
//! that its own agent leads to the mount's system: both use one agent, or else their agents have an engine's address in common.
//!
//! dfuse answers the attribute [`XATTR`] for each file, with lines of text:
//!
//! | line | what |
//! |---|---|
//! | 1 | device and inode number of its agent's directory, separated by a colon; empty if that is gone |
//! | others | URIs of up to [`URIS_MAX`] engines, those of the management service first |
//!
//! Cost: one `getxattr` and one `stat`. Only a process with another agent than the mount's attaches to it for this.

use crate::errno::{Errno, Result};
use daos_api::SystemInfo;
use daos_common::Der;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Name of the attribute. The kernel asks for no permission to read one in this name space.
pub const XATTR: &std::ffi::CStr = c"system.daos.attachment";
/// Longest value of it.
pub const VALUE_MAX_BYTES: usize = 4096;
const URIS_MAX: usize = 32;

/// The directory of this process's agent.
pub fn agent_directory() -> PathBuf {
    let named = std::env::var_os("DAOS_AGENT_DRPC_DIR").filter(|directory| !directory.is_empty());
    named.map_or_else(|| "/var/run/daos_agent".into(), PathBuf::from)
}

/// The value of [`XATTR`] for a mount that this process serves.
///
/// # Errors
/// The library isn't attached.
pub fn describe() -> Result<Vec<u8>> {
    let mut info = daos_api::system_info(None)?;
    info.ranks.sort_by_key(|(rank, _)| !info.management_ranks.contains(rank));
    let mut text = agent_identity().unwrap_or_default();
    for (_, uri) in info.ranks.iter().take(URIS_MAX) {
        if text.len() + uri.len() < VALUE_MAX_BYTES {
            text.extend(["\n", uri]);
        }
    }
    Ok(text.into_bytes())
}

/// Checks that a mount with this value of [`XATTR`] belongs to the system of this process.
///
/// # Errors
/// EINVAL: it belongs to another one.
pub fn check(value: &[u8]) -> Result<()> {
    let text = String::from_utf8_lossy(value);
    let (agent, uris) = text.split_once('\n').unwrap_or((&text, ""));
    // A process without an agent may only want the UUIDs, so it isn't refused.
    if agent_identity().is_none_or(|own| own == agent) {
        return Ok(());
    }
    match own_system() {
        Some(own) if !own.ranks.iter().any(|(_, own)| uris.lines().any(|uri| uri == own)) => {
            Err(Errno::explained(Der::INVAL.err(format!(
                "it lies in a mount of another DAOS system than that of the agent {}; set DAOS_AGENT_DRPC_DIR as for that mount, or name \
                 the pool and the container",
                own.agent
            ))))
        }
        _ => Ok(()),
    }
}

/// As [`check`], for a path on any file system.
pub(super) fn check_path(path: &Path) -> Result<()> {
    // Other file systems have no such attribute, nor has dfuse up to release 0.3.
    daos_api::host::get_xattr(path, XATTR, &mut [0; VALUE_MAX_BYTES]).map_or(Ok(()), check)
}

fn agent_identity() -> Option<String> {
    agent_directory().metadata().ok().map(|directory| format!("{}:{}", directory.dev(), directory.ino()))
}

/// The system of this process's agent. Takes a reference of its own, because the program may not have called `daos_init` yet.
fn own_system() -> Option<SystemInfo> {
    daos_api::init().ok()?;
    let info = daos_api::system_info(None);
    daos_api::fini().and(info).ok()
}
