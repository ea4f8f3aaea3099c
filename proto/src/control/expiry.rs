//! Health conditions of certificates that expire soon. The functions read files, and so block.

use super::certificates::certificates_in;
use super::transport::TransportConfig;
use crate::health::{Condition, Kind, Severity};
use std::path::Path;
use std::time::{Duration, SystemTime};
use x509_cert::der::{DateTime, Decode};

const WARNING: Duration = Duration::from_secs(30 * 86_400);
const REMEDY: &str = "`daos_server certs generate NEW_DIRECTORY`, then see \"Renewing certificates\" in the manual";

/// Of a component's own certificate, with its chain, and of its authority.
pub fn of_component(config: &TransportConfig, now: SystemTime) -> Vec<Condition> {
    if config.allow_insecure {
        return Vec::new();
    }
    let own = judge(&config.cert, ends(&config.cert).into_iter().min(), now);
    own.into_iter().chain(of_trusted(&config.ca_cert, now)).collect()
}

/// Of a file of trusted certificates. During a renewal it has the old and the new one, and the later counts.
pub fn of_trusted(file: &Path, now: SystemTime) -> Option<Condition> {
    judge(file, ends(file).into_iter().max(), now)
}

fn ends(file: &Path) -> Vec<DateTime> {
    let all = std::fs::read(file).ok().and_then(|pem| certificates_in(&pem).ok()).unwrap_or_default();
    let parsed = all.iter().filter_map(|der| x509_cert::Certificate::from_der(der).ok());
    parsed.map(|it| it.tbs_certificate().validity().not_after.to_date_time()).collect()
}

fn judge(file: &Path, end: Option<DateTime>, now: SystemTime) -> Option<Condition> {
    let subject = file.display().to_string();
    let Some(end) = end else {
        let remedy = "put it back, readable for its daemon";
        return Some(Kind::Certificate.found(
            Severity::Warning,
            &subject,
            "no certificate can be read from it",
            remedy,
        ));
    };
    let (severity, verb, age) = match now.duration_since(end.to_system_time()) {
        Ok(age) => (Severity::Error, "has expired", age),
        Err(left) => (Severity::Warning, "expires", WARNING.checked_sub(left.duration())?),
    };
    Some(Condition {
        age_ms: age.as_millis() as u64,
        ..Kind::Certificate.found(severity, &subject, format!("it {verb} at {end}"), REMEDY)
    })
}
