//! System properties: their names, defaults and allowed values.

use super::state::State;
use daos_common::props::po;
use daos_common::{Der, Result};
use daos_proto::control::daos_version;
use daos_proto::mgmt::{PoolProperty, pool_property};

/// Properties that can be set, with their defaults.
pub(crate) const SETTABLE: [(&str, &str); 3] =
    [("pool_scrub_mode", "lazy"), ("pool_scrub_thresh", "0"), ("self_heal", "exclude;pool_exclude;pool_rebuild")];
/// In the order of their numbers.
const SCRUB_MODES: [&str; 3] = ["off", "lazy", "timed"];
/// Properties that can only be read.
pub(crate) const READ_ONLY: [&str; 2] = ["daos_version", "daos_system"];

pub(crate) fn property(state: &State, key: &str) -> Option<String> {
    match key {
        "daos_version" => Some(daos_version()),
        "daos_system" => Some(state.system.clone()),
        _ => {
            let default = SETTABLE.iter().find(|(name, _)| *name == key)?.1;
            Some(state.properties.get(key).cloned().unwrap_or_else(|| default.to_string()))
        }
    }
}

pub(crate) fn check_property(name: &str, value: &str) -> Result<()> {
    let allowed = match name {
        "pool_scrub_mode" => SCRUB_MODES.contains(&value),
        "pool_scrub_thresh" => value.parse::<u64>().is_ok(),
        "self_heal" => {
            value == "none" || value.split(';').all(|word| matches!(word, "exclude" | "pool_exclude" | "pool_rebuild"))
        }
        _ if READ_ONLY.contains(&name) => {
            return Err(Der::INVAL.err(format!("system property {name} can't be set")));
        }
        _ => {
            let names: Vec<&str> = SETTABLE.iter().map(|(name, _)| *name).collect();
            return Err(Der::INVAL.err(format!("unknown system property {name:?}; there are {}", names.join(", "))));
        }
    };
    match allowed {
        true => Ok(()),
        false => Err(Der::INVAL.err(format!("system property {name}: {value:?} is not allowed"))),
    }
}

/// The system's self-heal policy.
pub(crate) fn self_heal_policy(state: &State) -> String {
    property(state, "self_heal").unwrap_or_default()
}

/// Adds the system's scrub settings to the properties of a new pool, where those have none.
pub(crate) fn add_scrub_defaults(state: &State, properties: &mut Vec<PoolProperty>) {
    let mode = property(state, "pool_scrub_mode").and_then(|mode| SCRUB_MODES.iter().position(|known| *known == mode));
    let threshold = property(state, "pool_scrub_thresh").and_then(|text| text.parse().ok());
    for (number, value) in [(po::SCRUB_MODE, mode.map(|mode| mode as u64)), (po::SCRUB_THRESH, threshold)] {
        if value.is_some() && properties.iter().all(|given| given.number != number) {
            properties.push(PoolProperty { number, value: value.map(pool_property::Value::Numval) });
        }
    }
}
