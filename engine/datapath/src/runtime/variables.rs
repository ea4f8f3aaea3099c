//! Settings from environment variables.

use daos_common::{Der, Result};
use daos_vos::Provisioning;

/// An environment variable's text, if it is set and not empty.
pub fn text(name: &str) -> Option<String> {
    std::env::var(name).ok().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

/// An environment variable's number, if it is set and not empty.
///
/// # Errors
/// `INVAL`: not a number, or above `max`.
pub fn number(name: &str, max: u64) -> Result<Option<u64>> {
    let Some(value) = text(name) else { return Ok(None) };
    match value.parse::<u64>() {
        Ok(number) if number <= max => Ok(Some(number)),
        _ => Err(Der::INVAL.err(format!("environment variable {name}={value}: expected a number from 0 to {max}"))),
    }
}

/// How new files of the memory tier take their space: `DAOS_THIN_MEMORY`.
///
/// # Errors
/// `INVAL`: neither 0 nor 1.
pub fn provisioning() -> Result<Provisioning> {
    Ok(if number("DAOS_THIN_MEMORY", 1)? == Some(1) { Provisioning::Thin } else { Provisioning::Thick })
}
