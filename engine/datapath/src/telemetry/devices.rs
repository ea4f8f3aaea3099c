//! Metrics of a block device, under the names that the original gives them: `nvme/<UUID>/…`.

use super::Telemetry;
use daos_blob::Errors;
use daos_metrics::{Counter, Gauge, Metrics};
use uuid::Uuid;

/// What is told of one device.
#[derive(Debug)]
pub struct DeviceMetrics {
    /// The device.
    pub uuid: Uuid,
    /// Reads that failed, writes that failed, damaged chunks.
    errors: [Counter; 3],
    temperature: Gauge,
}

impl Telemetry {
    /// Those of a device.
    pub fn device(&self, uuid: Uuid) -> DeviceMetrics {
        DeviceMetrics::new(&self.metrics, uuid)
    }
}

impl DeviceMetrics {
    /// Registers those of a device.
    pub fn new(metrics: &Metrics, uuid: Uuid) -> DeviceMetrics {
        let errors = [
            ("read_errs", "Reads that failed"),
            ("write_errs", "Writes that failed"),
            ("checksum_mismatch", "Damaged chunks that were found"),
        ];
        let temperature = format!("nvme/{uuid}/temp/current");
        DeviceMetrics {
            uuid,
            errors: errors.map(|(name, text)| metrics.counter(&format!("nvme/{uuid}/commands/{name}"), text, "errs")),
            temperature: metrics.gauge(&temperature, "Temperature, 0 if unknown", "kelvins"),
        }
    }

    /// Tells what is so now.
    pub fn set(&self, errors: Errors, temperature_k: Option<u32>) {
        for (counter, value) in self.errors.iter().zip([errors.reads, errors.writes, errors.checksums]) {
            counter.swap(u64::from(value));
        }
        self.temperature.set(u64::from(temperature_k.unwrap_or(0)));
    }
}
