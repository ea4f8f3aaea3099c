//! The service thread's side of the block devices: it runs their monitor, reports their faults and metrics, replaces them, and
//! creates and deletes blobs. It never blocks on one.

use super::events::{
    DEVICE_MEDIA_ERROR, DEVICE_PLUGGED, DEVICE_REPLACE, DEVICE_SET_FAULTY, DEVICE_UNPLUGGED, SEVERITY_ERROR,
    SEVERITY_NOTICE,
};
use crate::node::state::Node;
use daos_blob::{BlobId, Kind};
use daos_common::{Der, Result};
use daos_datapath::runtime::blocking::offload;
use daos_datapath::storage::tier::devices::{DeviceFault, DeviceInfo, FaultKind};
use daos_datapath::storage::tier::monitor::{self, Change};
use daos_datapath::storage::tier::{Job, Replacement, Tiers};
use daos_datapath::telemetry::DeviceMetrics;
use daos_fabric::Runtime;
use daos_vos::PoolConfig;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// Between updates of the metrics.
const METRICS_EVERY: Duration = Duration::from_secs(5);
/// How long a query waits for a device, and goes on without its answer.
pub const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// Monitors the devices and publishes their metrics, as long as the service lives.
pub async fn watch(node: Weak<Node>, runtime: Runtime, mut metrics: Vec<DeviceMetrics>) {
    let alive = || node.upgrade().and_then(|node| Some((node.tiers().ok()?, node)));
    let monitoring = async {
        while let Some((tiers, node)) = alive() {
            tiers.monitor().into_iter().for_each(|change| node.report_change(change));
            drop((tiers, node));
            runtime.sleep(monitor::PERIOD).await;
        }
    };
    let publishing = async {
        while let Some((tiers, node)) = alive().filter(|_| !metrics.is_empty()) {
            let added = tiers.devices(0).into_iter().skip(metrics.len());
            metrics.extend(added.map(|device| DeviceMetrics::new(&node.pool_metrics, device.uuid)));
            for (DeviceInfo { uuid, errors, .. }, metrics) in tiers.devices(0).into_iter().zip(&mut metrics) {
                if metrics.uuid != uuid {
                    *metrics = DeviceMetrics::new(&node.pool_metrics, uuid);
                }
                let temperature = tiers.spawn(move |tiers| Ok(tiers.temperature_k(uuid)));
                metrics
                    .set(errors, temperature.wait_until(&runtime, runtime.now() + QUERY_TIMEOUT).await.unwrap_or(None));
            }
            drop((tiers, node));
            runtime.sleep(METRICS_EVERY).await;
        }
    };
    futures_util::future::join(monitoring, publishing).await;
}

impl Node {
    /// The block devices.
    ///
    /// # Errors
    /// `NONEXIST`: the engine has none.
    pub fn tiers(&self) -> Result<Arc<Tiers>> {
        self.tier.borrow().clone().ok_or_else(|| Der::NONEXIST.err("this engine has no block devices"))
    }

    /// Whether pools have their metadata on SSD.
    pub fn has_md_on_ssd(&self) -> bool {
        self.tiers().is_ok_and(|tiers| tiers.keep_metadata())
    }

    /// The devices that have targets; none without block devices. Of new pools' metadata, `mem_ratio` is in memory
    /// (0: all).
    pub fn devices(&self, mem_ratio: f32) -> Vec<DeviceInfo> {
        let targets = self.targets.borrow().len() as u32;
        let free = self.storage.space().map_or(0, |(_, free)| free);
        let mut arena_bytes = free / u64::from(targets.max(1));
        if mem_ratio > 0.0 {
            arena_bytes = (arena_bytes as f64 / f64::from(mem_ratio)) as u64;
        }
        self.tiers().map(|tiers| tiers.devices(arena_bytes)).unwrap_or_default()
    }

    /// Marks a device faulty or fit, and reports it.
    ///
    /// # Errors
    /// As [`Tiers::set_faulty`].
    pub async fn set_faulty(self: &Rc<Self>, uuid: Uuid, faulty: bool) -> Result<()> {
        let tiers = self.tiers()?;
        let marked = offload(&self.runtime, move || tiers.set_faulty(uuid, faulty)).await;
        let event = if faulty { DEVICE_SET_FAULTY } else { DEVICE_REPLACE };
        let what = if faulty { "is marked faulty: it takes no more writes" } else { "is in use again" };
        match &marked {
            Ok(()) => self.report_device(event, SEVERITY_NOTICE, format!("device {uuid} {what}")),
            Err(error) => {
                tracing::error!("{error}");
                self.report_device(event, SEVERITY_ERROR, error.to_string());
            }
        }
        marked
    }

    /// Devices beyond the limits of `bdev_auto_faulty` that are not marked faulty.
    pub fn failing_devices(&self) -> Vec<DeviceInfo> {
        self.tiers().map(|tiers| tiers.failing()).unwrap_or_default()
    }

    /// Looks again at what the paths of `bdev_list` lead to.
    pub async fn scan_devices(&self) {
        self.wait_for(self.tiers().map(|tiers| tiers.scan()).unwrap_or_default(), QUERY_TIMEOUT).await;
    }

    /// Replaces or revives a device, and reports it.
    ///
    /// # Errors
    /// As [`Tiers::replace`]; `TIMEDOUT`.
    pub async fn replace_device(self: &Rc<Self>, replacement: Replacement) -> Result<()> {
        let (tiers, Replacement { old, new }) = (self.tiers()?, replacement);
        let job = tiers.spawn(move |tiers| tiers.replace(replacement));
        let replaced = job.wait_until(&self.runtime, self.runtime.now() + tiers.timeout()).await;
        let (severity, what) = match &replaced {
            Ok(()) if old == new => (SEVERITY_NOTICE, format!("device {new} is in use again")),
            Ok(()) => (SEVERITY_NOTICE, format!("device {new} has replaced device {old}")),
            Err(error) => (SEVERITY_ERROR, error.to_string()),
        };
        tracing::warn!("{what}");
        self.report_device(DEVICE_REPLACE, severity, what);
        replaced
    }

    /// Has blank devices take the places of these targets' missing ones, where that is unambiguous.
    ///
    /// # Errors
    /// The [`DeviceFault`] that one of them still has; as [`Node::replace_device`].
    pub async fn take_blank_devices(self: &Rc<Self>, targets: &[u32]) -> Result<()> {
        let Ok(tiers) = self.tiers() else { return Ok(()) };
        if check_devices(&tiers, targets).is_ok() {
            return Ok(());
        }
        self.scan_devices().await;
        while let Some(replacement) = tiers.next_replacement(targets) {
            let replaced = self.replace_device(replacement).await;
            // Another pool may have done it meanwhile.
            if tiers.next_replacement(targets) == Some(replacement) {
                return replaced.and_then(|()| check_devices(&tiers, targets));
            }
        }
        check_devices(&tiers, targets)
    }

    /// Creates those blobs of a pool that these targets lack.
    ///
    /// # Errors
    /// As [`Tiers::create`]; the [`DeviceFault`] of one of them.
    pub async fn make_blobs(self: &Rc<Self>, config: &PoolConfig, meta_in_part: bool, targets: &[u32]) -> Result<()> {
        let Ok(tiers) = self.tiers() else { return Ok(()) };
        let mut sizes = Vec::from_iter((config.blob_bytes > 0).then_some((Kind::Data, config.blob_bytes)));
        if tiers.keep_metadata() {
            sizes.push((Kind::Log, daos_wal::log_bytes(config.arena_bytes)));
            sizes.push((Kind::Image, daos_wal::checkpoint::checkpoint_bytes(config.arena_bytes)));
        }
        sizes.extend(meta_in_part.then_some((Kind::Memory, config.arena_bytes)));
        for &target in targets {
            for &(kind, bytes) in &sizes {
                self.make_blob(BlobId { pool: config.pool, target, kind }, bytes).await?;
            }
        }
        Ok(())
    }

    /// Creates a blob, or has it grow.
    ///
    /// # Errors
    /// As [`Node::make_blobs`].
    pub async fn make_blob(&self, id: BlobId, bytes: u64) -> Result<()> {
        let tiers = self.tiers()?;
        tiers
            .spawn(move |tiers| tiers.create(id, bytes))
            .wait_while(&self.runtime, || check_devices(&tiers, &[id.target]))
            .await
    }

    /// Deletes the blobs of a pool that is destroyed; from a device with a fault, when it works again.
    ///
    /// # Errors
    /// As [`Tiers::destroy`].
    pub async fn delete_blobs(&self, pool: Uuid) -> Result<()> {
        if let Ok(tiers) = self.tiers() {
            let timeout = tiers.timeout() / 2;
            self.wait_for(offload(&self.runtime, move || tiers.destroy(pool)).await?, timeout).await;
        }
        Ok(())
    }

    /// Waits for jobs that the monitor repeats if they fail.
    async fn wait_for(&self, jobs: Vec<Job<()>>, timeout: Duration) {
        let deadline = self.runtime.now() + timeout;
        for job in jobs {
            if let Err(error) = job.wait_until(&self.runtime, deadline).await {
                tracing::warn!("{error}");
            }
        }
    }

    fn report_change(self: &Rc<Self>, Change { uuid, fault }: Change) {
        let Some(DeviceFault { kind, error }) = fault else {
            tracing::warn!("device {uuid} is online");
            return self.report_device(DEVICE_PLUGGED, SEVERITY_NOTICE, format!("device {uuid} is online"));
        };
        tracing::error!("{}", error.message());
        let event = match kind {
            // Reported when it was marked.
            FaultKind::Faulty => return,
            FaultKind::Offline => DEVICE_MEDIA_ERROR,
            FaultKind::Missing => DEVICE_UNPLUGGED,
        };
        self.report_device(event, SEVERITY_ERROR, error.message().to_owned());
    }
}

fn check_devices(tiers: &Tiers, targets: &[u32]) -> Result<()> {
    targets.iter().find_map(|target| tiers.fault_of(*target)).map_or(Ok(()), |fault| Err(fault.error))
}
