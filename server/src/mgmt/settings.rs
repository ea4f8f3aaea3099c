//! Attributes and properties of the system.

use crate::node::server::Server;
use crate::system::properties::{READ_ONLY, SETTABLE, check_property, property};
use crate::system::state::Change;
use daos_common::{Der, Result};
use daos_proto::mgmt::{
    DaosResp, SystemGetAttrReq, SystemGetAttrResp, SystemGetPropReq, SystemGetPropResp, SystemSetAttrReq,
    SystemSetPropReq,
};

/// Longest name and value of an attribute, bytes.
const ATTRIBUTE_MAX: usize = 4096;

/// Sets attributes; an empty value deletes.
///
/// # Errors
/// `INVAL` for an empty or oversized one; those of the database.
pub async fn set_attributes(server: &Server, request: &SystemSetAttrReq) -> Result<DaosResp> {
    server.checked(&request.sys)?;
    for (name, value) in &request.attributes {
        if name.is_empty() || name.len() > ATTRIBUTE_MAX || value.len() > ATTRIBUTE_MAX {
            return Err(Der::INVAL
                .err(format!("attribute {name:?}: a name has 1 to {ATTRIBUTE_MAX} bytes, a value at most as many")));
        }
    }
    let change = Change::SetAttributes(request.attributes.clone().into_iter().collect());
    server.replica()?.commit(|_| Ok(Some(change.clone()))).await?;
    Ok(DaosResp { status: 0 })
}

/// Attributes: those named, or all.
///
/// # Errors
/// `NONEXIST` for one that isn't set.
pub fn get_attributes(server: &Server, request: &SystemGetAttrReq) -> Result<SystemGetAttrResp> {
    let state = server.checked(&request.sys)?;
    let all = || state.attributes.clone().into_iter().collect();
    let attributes = match request.keys.is_empty() {
        true => all(),
        false => named(&request.keys, "attribute", |key| state.attributes.get(key).cloned())?,
    };
    Ok(SystemGetAttrResp { attributes })
}

/// Sets properties.
///
/// # Errors
/// `INVAL` for one that isn't known or can't be set, or for a value that isn't allowed.
pub async fn set_properties(server: &Server, request: &SystemSetPropReq) -> Result<DaosResp> {
    server.checked(&request.sys)?;
    for (name, value) in &request.properties {
        check_property(name, value)?;
    }
    let change = Change::SetProperties(request.properties.clone().into_iter().collect());
    server.replica()?.commit(|_| Ok(Some(change.clone()))).await?;
    Ok(DaosResp { status: 0 })
}

/// Properties: those named, or all.
///
/// # Errors
/// `NONEXIST` for one that isn't known.
pub fn get_properties(server: &Server, request: &SystemGetPropReq) -> Result<SystemGetPropResp> {
    let state = server.checked(&request.sys)?;
    let value = |key: &str| property(&state, key);
    let all = || SETTABLE.iter().map(|(name, _)| *name).chain(READ_ONLY);
    let keys: Vec<String> = match request.keys.is_empty() {
        true => all().map(str::to_string).collect(),
        false => request.keys.clone(),
    };
    Ok(SystemGetPropResp { properties: named(&keys, "property", value)? })
}

fn named(
    keys: &[String],
    what: &str,
    value: impl Fn(&str) -> Option<String>,
) -> Result<std::collections::HashMap<String, String>> {
    keys.iter()
        .map(|key| match value(key) {
            Some(value) => Ok((key.clone(), value)),
            None => Err(Der::NONEXIST.err(format!("system {what} {key:?} doesn't exist"))),
        })
        .collect()
}
