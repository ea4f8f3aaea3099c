//! The parameters of a storage class, and the capacity of a claim.

use crate::base::calls::Answer;
use crate::base::volume::is_name;
use crate::csi::CapacityRange;
use daos_common::props::{self, co};
use std::collections::BTreeMap;
use tonic::Status;

/// Parameters that are options of `daos container create`.
const OPTIONS: [&str; 3] = ["chunk-size", "dir-oclass", "file-oclass"];
/// What a provisioner adds to the parameters: the namespace of the claim.
pub const CLAIM_NAMESPACE: &str = "csi.storage.k8s.io/pvc/namespace";
/// The name of the claim.
pub const CLAIM_NAME: &str = "csi.storage.k8s.io/pvc/name";
/// The name of the persistent volume, which is the request's.
const VOLUME_NAME: &str = "csi.storage.k8s.io/pv/name";
/// Capacity of a volume whose request names none.
const DEFAULT_BYTES: i64 = 1 << 30;

/// Checked parameters.
pub struct Parameters {
    /// Label or UUID.
    pub pool: String,
    /// `NAMESPACE/NAME`, if the provisioner tells.
    pub claim: Option<String>,
    properties: String,
    options: Vec<String>,
}

impl Parameters {
    /// # Errors
    /// INVALID_ARGUMENT, naming the parameter.
    pub fn parse(given: &BTreeMap<String, String>) -> Answer<Parameters> {
        let refuse = |why: String| Status::invalid_argument(why);
        let value = |key| given.get(key).cloned().unwrap_or_default();
        let mut options = Vec::new();
        for (key, value) in given {
            match key.as_str() {
                _ if value.contains(char::is_control) => {
                    return Err(refuse(format!("the parameter {key:?} has a control character")));
                }
                "pool" | "properties" | CLAIM_NAMESPACE | CLAIM_NAME | VOLUME_NAME => {}
                key if OPTIONS.contains(&key) => options.push(format!("--{key}={value}")),
                _ => {
                    return Err(refuse(format!(
                        "unknown parameter {key:?} (valid: pool, properties, {})",
                        OPTIONS.join(", ")
                    )));
                }
            }
        }
        let (pool, properties) = (value("pool"), value("properties"));
        if !is_name(&pool) {
            return Err(refuse(format!("the parameter \"pool\" must be the label or UUID of a pool, not {pool:?}")));
        }
        let parsed = props::parse_list(props::CONTAINER, &properties)
            .map_err(|error| refuse(format!("the parameter \"properties\": {}", error.message())))?;
        if parsed.iter().any(|property| [co::LABEL, co::QUOTA_BYTES].contains(&property.number)) {
            return Err(refuse("the parameter \"properties\": label and quota_bytes come from the claim".into()));
        }
        if let Some(warning) = parsed.iter().find_map(props::without_effect) {
            return Err(refuse(format!("the parameter \"properties\": {warning}")));
        }
        let claim = given.get(CLAIM_NAME).map(|name| format!("{}/{name}", value(CLAIM_NAMESPACE)));
        Ok(Parameters { pool, claim, properties, options })
    }

    /// The options of `daos container create`.
    pub fn options(&self, quota_bytes: i64) -> Vec<String> {
        [&[format!("--properties=quota_bytes:{quota_bytes},{}", self.properties)], &self.options[..]].concat()
    }

    /// All that shapes a container, to tell a repeated request from another of the same name.
    pub fn summary(&self) -> String {
        [&[format!("--properties={}", self.properties)], &self.options[..]].concat().join(" ")
    }
}

/// A checked capacity range.
#[derive(Clone, Copy)]
pub struct Capacity {
    least_bytes: i64,
    most_bytes: i64,
}

impl Capacity {
    /// # Errors
    /// INVALID_ARGUMENT: a bound is negative, or the range is empty.
    pub fn of(range: CapacityRange) -> Answer<Capacity> {
        let CapacityRange { required_bytes, limit_bytes } = range;
        let most_bytes = if limit_bytes == 0 { i64::MAX } else { limit_bytes };
        if required_bytes < 0 || most_bytes < required_bytes {
            return Err(Status::invalid_argument(format!("no size is from {required_bytes} to {limit_bytes} bytes")));
        }
        Ok(Capacity { least_bytes: required_bytes, most_bytes })
    }

    /// The size that a volume gets.
    pub fn bytes(self) -> i64 {
        if self.least_bytes > 0 { self.least_bytes } else { DEFAULT_BYTES.min(self.most_bytes) }
    }

    /// Whether a volume of this size is in the range.
    pub fn holds(self, bytes: i64) -> bool {
        (self.least_bytes..=self.most_bytes).contains(&bytes)
    }
}
