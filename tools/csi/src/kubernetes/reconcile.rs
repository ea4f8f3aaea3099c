//! What is done for a claim or a persistent volume. DAOS is changed first and Kubernetes second, so a retry finds the work still to do.

use super::api::{Api, Result};
use super::objects::{Claim, FINALIZER, Metadata, PROVISIONED_BY, PersistentVolume, StorageClass};
use super::{Kind, quantity};
use crate::DRIVER;
use crate::controller::Controller;
use crate::controller::parameters::{CLAIM_NAME, CLAIM_NAMESPACE};
use crate::csi::controller_server::Controller as _;
use crate::csi::volume_capability::AccessType;
use crate::csi::{
    AccessMode, CapacityRange, CreateVolumeRequest, DeleteVolumeRequest, Empty, ExpandRequest, Mode, MountVolume,
    VolumeCapability,
};
use serde_json::json;
use std::sync::Arc;
use std::time::SystemTime;
use tonic::{Request, Response, Status};

const VOLUMES: &str = "/api/v1/persistentvolumes";

/// Both sides.
pub struct Reconciler {
    /// Kubernetes.
    pub api: Api,
    /// DAOS.
    pub controller: Arc<Controller>,
}

impl Kind for Claim {
    const NAME: &str = "PersistentVolumeClaim";
    const PLURAL: &str = "persistentvolumeclaims";

    fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    fn has_work(&self) -> bool {
        self.needs_volume() || self.needs_expansion()
    }

    async fn reconcile(&self, reconciler: &Reconciler) -> Result<()> {
        if self.needs_volume() {
            reconciler.report(self, "ProvisioningFailed", reconciler.provision(self).await).await
        } else {
            reconciler.report(self, "VolumeResizeFailed", reconciler.expand(self).await).await
        }
    }
}

impl Kind for PersistentVolume {
    const NAME: &str = "PersistentVolume";
    const PLURAL: &str = "persistentvolumes";

    fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    fn has_work(&self) -> bool {
        self.needs_deletion() || self.needs_release()
    }

    async fn reconcile(&self, reconciler: &Reconciler) -> Result<()> {
        if self.needs_deletion() {
            reconciler.report(self, "VolumeFailedDelete", reconciler.delete(self).await).await
        } else {
            reconciler.remove_finalizer(self).await
        }
    }
}

impl Reconciler {
    /// Does what an object needs now.
    pub(super) async fn reconcile<K: Kind>(&self, path: &str) -> Result<()> {
        match self.api.get::<K>(path).await? {
            Some(object) if object.has_work() => object.reconcile(self).await,
            _ => Ok(()),
        }
    }

    async fn provision(&self, claim: &Claim) -> Result<()> {
        let (Metadata { namespace, name, uid, .. }, spec) = (&claim.metadata, &claim.spec);
        let volume_name = format!("pvc-{uid}");
        if self.api.get::<PersistentVolume>(&format!("{VOLUMES}/{volume_name}")).await?.is_some() {
            return Ok(());
        }
        let class =
            self.api.get(&format!("/apis/storage.k8s.io/v1/storageclasses/{}", spec.storage_class_name)).await?;
        let class: StorageClass =
            class.ok_or_else(|| format!("there is no storage class {}", spec.storage_class_name))?;
        if class.provisioner != DRIVER {
            return Ok(());
        }
        let request = create_request(&volume_name, claim, &class)?;
        let volume = answer(self.controller.create_volume(Request::new(request)).await)?.volume.unwrap_or_default();
        let persistent = json!({
            "apiVersion": "v1",
            "kind": PersistentVolume::NAME,
            "metadata": { "name": volume_name, "annotations": { PROVISIONED_BY: DRIVER }, "finalizers": [FINALIZER] },
            "spec": {
                "accessModes": spec.access_modes,
                "capacity": { "storage": size_text(claim, volume.capacity_bytes) },
                "claimRef": { "apiVersion": "v1", "kind": Claim::NAME, "namespace": namespace, "name": name, "uid": uid },
                "csi": { "driver": DRIVER, "volumeHandle": volume.volume_id },
                "mountOptions": class.mount_options,
                "persistentVolumeReclaimPolicy": class.reclaim_policy,
                "storageClassName": spec.storage_class_name,
            },
        });
        self.api.create(VOLUMES, &persistent).await
    }

    async fn expand(&self, claim: &Claim) -> Result<()> {
        let volume: Option<PersistentVolume> = self.api.get(&format!("{VOLUMES}/{}", claim.spec.volume_name)).await?;
        let Some(volume) = volume.filter(|volume| volume.spec.csi.driver == DRIVER) else { return Ok(()) };
        let volume_id = volume.spec.csi.volume_handle.clone();
        let request = ExpandRequest { volume_id, capacity_range: Some(capacity_range(claim)?) };
        let expanded = answer(self.controller.controller_expand_volume(Request::new(request)).await)?;
        let size = json!({ "capacity": { "storage": size_text(claim, expanded.capacity_bytes) } });
        self.api.patch(&volume.path(), &json!({ "metadata": { "uid": volume.metadata.uid }, "spec": size })).await?;
        let status = json!({ "metadata": { "uid": claim.metadata.uid }, "status": size });
        self.api.patch(&format!("{}/status", claim.path()), &status).await
    }

    async fn delete(&self, volume: &PersistentVolume) -> Result<()> {
        let request = DeleteVolumeRequest { volume_id: volume.spec.csi.volume_handle.clone() };
        answer(self.controller.delete_volume(Request::new(request)).await)?;
        self.remove_finalizer(volume).await?;
        self.api.delete(&volume.path(), &volume.metadata.uid).await
    }

    async fn remove_finalizer(&self, volume: &PersistentVolume) -> Result<()> {
        let Metadata { finalizers, resource_version, .. } = &volume.metadata;
        let others: Vec<&String> = finalizers.iter().filter(|name| *name != FINALIZER).collect();
        let patch = json!({ "metadata": { "resourceVersion": resource_version, "finalizers": others } });
        self.api.patch(&volume.path(), &patch).await
    }

    /// Shows a failure in `kubectl describe`: an object has one event, with the last reason.
    async fn report<K: Kind>(&self, object: &K, reason: &str, done: Result<()>) -> Result<()> {
        let Err(error) = &done else { return done };
        let Metadata { namespace, name, uid, .. } = object.metadata();
        let (event_name, now) = (format!("daos-csi.{uid}"), daos_cli::utc(SystemTime::now()));
        let event = json!({
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": { "name": event_name },
            "involvedObject": { "apiVersion": "v1", "kind": K::NAME, "namespace": namespace, "name": name, "uid": uid },
            "type": "Warning",
            "reason": reason,
            "message": format!("{:.1000}", error.to_string()),
            "source": { "component": DRIVER },
            "firstTimestamp": now,
            "lastTimestamp": now,
            "count": 1,
        });
        let place = if namespace.is_empty() { "default" } else { namespace };
        if let Err(untold) = self.api.apply(&format!("/api/v1/namespaces/{place}/events/{event_name}"), &event).await {
            tracing::warn!("recording an event: {}", daos_cli::printable(&untold.to_string()));
        }
        done
    }
}

fn create_request(name: &str, claim: &Claim, class: &StorageClass) -> Result<CreateVolumeRequest> {
    let spec = &claim.spec;
    if spec.selector.is_some() {
        return Err("a claim with a selector gets no new volume: leave the selector out".into());
    }
    let access_type = match spec.volume_mode.as_str() {
        "Block" => AccessType::Block(Empty {}),
        _ => AccessType::Mount(MountVolume { fs_type: String::new(), mount_flags: class.mount_options.clone() }),
    };
    // A container can be mounted in every mode; Kubernetes enforces the claim's.
    let access_mode = Some(AccessMode { mode: Mode::MultiNodeMultiWriter.into() });
    let mut parameters = class.parameters.clone();
    parameters.insert(CLAIM_NAMESPACE.into(), claim.metadata.namespace.clone());
    parameters.insert(CLAIM_NAME.into(), claim.metadata.name.clone());
    let attributes_class = Some(&spec.volume_attributes_class_name).filter(|name| !name.is_empty());
    Ok(CreateVolumeRequest {
        name: name.into(),
        capacity_range: Some(capacity_range(claim)?),
        volume_capabilities: vec![VolumeCapability { access_type: Some(access_type), access_mode }],
        parameters,
        volume_content_source: spec.data_source_ref.map(|_| Empty {}),
        accessibility_requirements: class.allowed_topologies.first().map(|_| Empty {}),
        mutable_parameters: attributes_class.map(|name| ("class".into(), name.clone())).into_iter().collect(),
    })
}

fn capacity_range(claim: &Claim) -> Result<CapacityRange> {
    let asked = &claim.spec.resources.requests.storage;
    let required_bytes = quantity::bytes(asked).ok_or_else(|| format!("{asked:?} is not a size below 8Ei"))?;
    Ok(CapacityRange { required_bytes, limit_bytes: 0 })
}

/// A size, in the claim's own words if it is the claim's.
fn size_text(claim: &Claim, bytes: i64) -> String {
    let asked = &claim.spec.resources.requests.storage;
    if quantity::bytes(asked) == Some(bytes) { asked.clone() } else { bytes.to_string() }
}

fn answer<T>(called: std::result::Result<Response<T>, Status>) -> Result<T> {
    called.map(Response::into_inner).map_err(|status| status.message().into())
}
