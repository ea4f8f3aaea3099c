//! Device monitoring: publishes the metrics of block devices, and marks failing ones faulty.

use super::events::{DEVICE_REPLACE, DEVICE_SET_FAULTY, SEVERITY_ERROR, SEVERITY_NOTICE};
use crate::node::state::Node;
use daos_common::{Der, Result};
use daos_datapath::storage::tier::Tiers;
use daos_datapath::storage::tier::devices::DeviceInfo;
use daos_datapath::telemetry::DeviceMetrics;
use daos_fabric::Runtime;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// Between two looks at the devices.
const WATCH_EVERY: Duration = Duration::from_secs(5);

/// Tells how the devices fare, and takes failing ones out of use, as long as the service lives.
pub async fn watch(node: Weak<Node>, runtime: Runtime, metrics: Vec<DeviceMetrics>) {
    while let Some(Ok(tiers)) = node.upgrade().map(|node| node.tiers()) {
        for (device, metrics) in tiers.devices(0, 0).iter().zip(&metrics) {
            metrics.set(device.errors, device.disk.as_ref().and_then(|disk| disk.temperature_k()));
        }
        for (uuid, errors) in tiers.failing() {
            tracing::error!("device {uuid} fails too often: {errors:?}");
            // Why a mark can't be kept is logged there.
            let _ = node.upgrade().map(|node| node.set_faulty(uuid, true));
        }
        drop(tiers);
        runtime.sleep(WATCH_EVERY).await;
    }
}

impl Node {
    /// The block devices.
    ///
    /// # Errors
    /// `NONEXIST`: the engine has none.
    pub fn tiers(&self) -> Result<Arc<Tiers>> {
        self.tier.borrow().clone().ok_or_else(|| Der::NONEXIST.err("this engine has no block devices"))
    }

    /// The devices as administrators see them; none without block devices. Of new pools' metadata, `mem_ratio` is in memory
    /// (0: all).
    pub fn devices(&self, mem_ratio: f32) -> Vec<DeviceInfo> {
        let targets = self.targets.borrow().len() as u32;
        let free = self.storage.space().map_or(0, |(_, free)| free);
        let mut arena_bytes = free / u64::from(targets.max(1));
        if mem_ratio > 0.0 {
            arena_bytes = (arena_bytes as f64 / f64::from(mem_ratio)) as u64;
        }
        self.tiers().map(|tiers| tiers.devices(targets, arena_bytes)).unwrap_or_default()
    }

    /// Marks a device faulty or fit, and reports it.
    ///
    /// # Errors
    /// As [`Tiers::set_faulty`].
    pub fn set_faulty(self: &Rc<Self>, uuid: Uuid, faulty: bool) -> Result<()> {
        let marked = self.tiers()?.set_faulty(uuid, faulty);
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
}
