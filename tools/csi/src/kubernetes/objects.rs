//! The fields of Kubernetes' objects that the driver reads, and which objects are its work.

use super::quantity;
use crate::DRIVER;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;

/// Kubernetes puts it on a claim that waits for a provisioner.
const WANTED_FROM: &str = "volume.kubernetes.io/storage-provisioner";
/// Names who made a persistent volume, and has to delete it.
pub const PROVISIONED_BY: &str = "pv.kubernetes.io/provisioned-by";
/// Keeps a persistent volume until its container is destroyed. It is external-provisioner's, so that either can take over.
pub const FINALIZER: &str = "external-provisioner.volume.kubernetes.io/finalizer";

#[derive(Deserialize, Default)]
#[serde(default, rename_all = "camelCase")]
pub struct Metadata {
    pub name: String,
    pub namespace: String,
    pub uid: String,
    pub resource_version: String,
    pub deletion_timestamp: Option<String>,
    pub annotations: BTreeMap<String, String>,
    pub finalizers: Vec<String>,
    /// Of a list: where its next page begins.
    pub r#continue: String,
}

#[derive(Deserialize)]
pub struct List<T> {
    pub metadata: Metadata,
    pub items: Vec<T>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
pub struct Storage {
    pub storage: String,
}

#[derive(Deserialize, Default)]
#[serde(default)]
pub struct Status {
    pub phase: String,
    pub capacity: Storage,
}

#[derive(Deserialize, Default)]
#[serde(default)]
pub struct Claim {
    pub metadata: Metadata,
    pub spec: ClaimSpec,
    pub status: Status,
}

#[derive(Deserialize, Default)]
#[serde(default, rename_all = "camelCase")]
pub struct ClaimSpec {
    pub access_modes: Vec<String>,
    pub resources: Resources,
    pub storage_class_name: String,
    pub volume_name: String,
    pub volume_mode: String,
    pub volume_attributes_class_name: String,
    pub selector: Option<IgnoredAny>,
    /// Kubernetes copies `dataSource` here.
    pub data_source_ref: Option<IgnoredAny>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
pub struct Resources {
    pub requests: Storage,
}

#[derive(Deserialize, Default)]
#[serde(default, rename_all = "camelCase")]
pub struct StorageClass {
    pub provisioner: String,
    pub parameters: BTreeMap<String, String>,
    pub mount_options: Vec<String>,
    pub reclaim_policy: String,
    pub allowed_topologies: Vec<IgnoredAny>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
pub struct PersistentVolume {
    pub metadata: Metadata,
    pub spec: VolumeSpec,
    pub status: Status,
}

#[derive(Deserialize, Default)]
#[serde(default, rename_all = "camelCase")]
pub struct VolumeSpec {
    pub csi: CsiSource,
    pub persistent_volume_reclaim_policy: String,
}

#[derive(Deserialize, Default)]
#[serde(default, rename_all = "camelCase")]
pub struct CsiSource {
    pub driver: String,
    pub volume_handle: String,
}

impl Metadata {
    fn names_driver(&self, annotation: &str) -> bool {
        self.annotations.get(annotation).is_some_and(|name| name == DRIVER)
    }
}

impl Claim {
    /// Whether it waits for a volume from this driver.
    pub fn needs_volume(&self) -> bool {
        self.metadata.names_driver(WANTED_FROM)
            && self.spec.volume_name.is_empty()
            && self.metadata.deletion_timestamp.is_none()
    }

    /// Whether it asks for more than its volume has, whichever driver's that is.
    pub fn needs_expansion(&self) -> bool {
        self.status.phase == "Bound"
            && quantity::bytes(&self.spec.resources.requests.storage) > quantity::bytes(&self.status.capacity.storage)
    }
}

impl PersistentVolume {
    /// Whether its container is to be destroyed: Kubernetes has said that the claim is gone, and the policy is Delete.
    pub fn needs_deletion(&self) -> bool {
        self.spec.csi.driver == DRIVER
            && self.metadata.names_driver(PROVISIONED_BY)
            && self.status.phase == "Released"
            && self.spec.persistent_volume_reclaim_policy == "Delete"
            && (self.metadata.deletion_timestamp.is_none() || self.has_finalizer())
    }

    /// Whether it is being deleted and its container is to stay, so that the finalizer has no purpose.
    pub fn needs_release(&self) -> bool {
        let may_be_destroyed =
            self.spec.persistent_volume_reclaim_policy == "Delete" && self.status.phase != "Available";
        self.spec.csi.driver == DRIVER
            && self.metadata.deletion_timestamp.is_some()
            && self.has_finalizer()
            && !may_be_destroyed
    }

    fn has_finalizer(&self) -> bool {
        self.metadata.finalizers.iter().any(|name| name == FINALIZER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a container is destroyed only for a released volume of this driver with the policy Delete.
    #[test]
    fn what_is_deleted() {
        let changed = |change: fn(&mut PersistentVolume)| {
            let mut volume: PersistentVolume = serde_json::from_value(serde_json::json!({
                "metadata": { "annotations": { PROVISIONED_BY: DRIVER }, "finalizers": [FINALIZER] },
                "spec": { "csi": { "driver": DRIVER }, "persistentVolumeReclaimPolicy": "Delete" },
                "status": { "phase": "Released" },
            }))
            .unwrap();
            change(&mut volume);
            let deleted = volume.needs_deletion();
            volume.metadata.deletion_timestamp = Some("now".into());
            [deleted, volume.needs_deletion(), volume.needs_release()]
        };
        assert_eq!(changed(|_| ()), [true, true, false]);
        assert_eq!(changed(|it| it.metadata.finalizers.clear()), [true, false, false]);
        assert_eq!(changed(|it| it.status.phase = "Bound".into()), [false; 3]);
        assert_eq!(changed(|it| it.status.phase = "Available".into()), [false, false, true]);
        assert_eq!(changed(|it| it.spec.persistent_volume_reclaim_policy = "Retain".into()), [false, false, true]);
        assert_eq!(changed(|it| it.spec.csi.driver = "other".into()), [false; 3]);
        assert_eq!(changed(|it| it.metadata.annotations.clear()), [false; 3]);
    }
}
