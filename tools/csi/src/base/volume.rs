//! Volume IDs and volume capabilities, checked.

use super::calls::Answer;
use crate::csi::volume_capability::AccessType;
use crate::csi::{Mode, VolumeCapability};
use daos_common::label;
use serde::{Deserialize, Serialize};
use std::fmt;
use tonic::Status;

/// Mount options that go to dfuse.
const DFUSE_OPTIONS: [&str; 2] = ["disable_caching", "wb_cache"];
/// Mount options that hold for every mount of dfuse.
const IMPLIED_OPTIONS: [&str; 4] = ["noatime", "nodev", "nosuid", "rw"];

/// `POOL/CONTAINER`, each a UUID or a label. The driver's own have UUIDs, so they never come to mean another container.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct VolumeId {
    /// The pool.
    pub pool: String,
    /// The container.
    pub container: String,
}

impl VolumeId {
    /// # Errors
    /// INVALID_ARGUMENT: it is empty; NOT_FOUND: no volume can have it.
    pub fn parse(text: &str) -> Answer<VolumeId> {
        match text.split_once('/') {
            Some((pool, container)) if is_name(pool) && is_name(container) => {
                Ok(VolumeId { pool: pool.into(), container: container.into() })
            }
            _ if text.is_empty() => Err(Status::invalid_argument("the volume ID is missing")),
            _ => Err(Status::not_found("a volume ID has the form POOL/CONTAINER, each a label or a UUID")),
        }
    }
}

impl fmt::Display for VolumeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.pool, self.container)
    }
}

/// Whether a pool or a container can be called so.
pub fn is_name(text: &str) -> bool {
    label::check_label(text).is_ok() || label::parse_uuid(text).is_some()
}

fn is_timeout(option: &str) -> bool {
    option.strip_prefix("outage_timeout=").is_some_and(|seconds| seconds.parse::<std::num::NonZeroU32>().is_ok())
}

/// What a bind mount forbids.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Restrictions {
    /// `ro`.
    pub read_only: bool,
    /// `noexec`.
    pub no_exec: bool,
}

/// How a volume is to be mounted.
#[derive(Default, PartialEq, Eq, Debug)]
pub struct Access {
    /// Of the pod's mount.
    pub restrictions: Restrictions,
    /// Of the node's dfuse.
    pub dfuse_options: Vec<String>,
}

impl Access {
    /// # Errors
    /// INVALID_ARGUMENT: there is no capability, or the driver doesn't have it.
    pub fn of(capability: Option<&VolumeCapability>) -> Answer<Access> {
        let refuse = |why: &str| Err(Status::invalid_argument(why));
        let Some(capability) = capability else { return refuse("the volume capability is missing") };
        let mount = match &capability.access_type {
            Some(AccessType::Mount(mount)) => mount,
            Some(AccessType::Block(_)) => return refuse("there are no block volumes: use volumeMode Filesystem"),
            None => return refuse("the volume capability has no access type"),
        };
        if !["", "daos"].contains(&mount.fs_type.as_str()) {
            return refuse(&format!("a volume can't have a file system of type {:?}: leave it out", mount.fs_type));
        }
        let mut access = Access::default();
        match capability.access_mode.unwrap_or_default().mode() {
            Mode::Unknown => return refuse("the volume capability has no access mode that the driver knows"),
            Mode::SingleNodeReaderOnly | Mode::MultiNodeReaderOnly => access.restrictions.read_only = true,
            Mode::SingleNodeWriter | Mode::MultiNodeSingleWriter | Mode::MultiNodeMultiWriter => {}
        }
        for option in mount.mount_flags.iter().flat_map(|list| list.split(',')) {
            match option {
                "ro" => access.restrictions.read_only = true,
                "noexec" => access.restrictions.no_exec = true,
                _ if DFUSE_OPTIONS.contains(&option) => access.dfuse_options.push(option.into()),
                _ if is_timeout(option) => access.dfuse_options.push(option.into()),
                _ if IMPLIED_OPTIONS.contains(&option) => {}
                _ => {
                    let known = [&["ro", "noexec", "outage_timeout=SECONDS"], &DFUSE_OPTIONS[..], &IMPLIED_OPTIONS]
                        .concat()
                        .join(", ");
                    return refuse(&format!("unknown mount option {option:?} (valid: {known})"));
                }
            }
        }
        access.dfuse_options.sort();
        access.dfuse_options.dedup();
        if access.dfuse_options.iter().filter(|option| is_timeout(option)).count() > 1 {
            return refuse("the mount option outage_timeout is given twice");
        }
        if DFUSE_OPTIONS.iter().all(|option| access.dfuse_options.iter().any(|given| given == option)) {
            return refuse("the mount options wb_cache and disable_caching exclude each other");
        }
        Ok(access)
    }

    /// Checks the capabilities that a volume is to have.
    ///
    /// # Errors
    /// As [`Access::of`].
    pub fn check_all(capabilities: &[VolumeCapability]) -> Answer<()> {
        Access::of(capabilities.first())?;
        capabilities.iter().try_for_each(|capability| Access::of(Some(capability)).map(drop))
    }
}
