//! Slingshot (`ofi+cxi`): PIDs and authorization keys.
//!
//! A key is written `SVC_ID:VNI[:INDEX]`. A zero stands for what the workload manager has given the job: the entry of `SLINGSHOT_SVC_IDS`
//! that belongs to the NIC, and entry INDEX (default 1) of `SLINGSHOT_VNIS`. Without a key, a job that has VNIs uses `0:0:2`, as upstream.

use daos_common::{Der, Result};

/// A NIC has the PIDs 0 to 510.
const PIDS: u16 = 511;

/// The PID that stands for `fabric_iface_port`.
pub(crate) fn pid(port: u16) -> u16 {
    port % PIDS
}

/// The provider's `struct cxi_auth_key` for a NIC; `None` for the default service. `variable` reads the environment.
///
/// # Errors
/// `INVAL`: the key is malformed, or refers to a variable that doesn't have the entry.
pub(crate) fn auth_key(
    key: Option<&str>,
    nic: &str,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Option<[u8; 8]>> {
    let Some(key) = key.or(variable("SLINGSHOT_VNIS").map(|_| "0:0:2")) else { return Ok(None) };
    let wrong = |why: &str| Der::INVAL.err(format!("fabric_auth_key (D_PROVIDER_AUTH_KEY) {key:?}: {why}"));
    let numbers: Option<Vec<u32>> = key.split(':').map(|part| part.trim().parse().ok()).collect();
    let (mut service, mut vni, index) = match numbers.as_deref() {
        Some(&[service, vni]) => (service, vni, 1),
        Some(&[service, vni, index]) => (service, vni, index),
        _ => return Err(wrong("write it as SVC_ID:VNI or SVC_ID:VNI:INDEX")),
    };
    let entry = |name: &str, index: Option<usize>| {
        let found = || variable(name)?.split(',').nth(index?)?.trim().parse::<u32>().ok();
        found().ok_or_else(|| wrong(&format!("{name} has no entry for {nic}; give the number in the key")))
    };
    if service == 0 {
        let position = variable("SLINGSHOT_DEVICES").and_then(|all| all.split(',').position(|it| it.trim() == nic));
        service = entry("SLINGSHOT_SVC_IDS", position)?;
    }
    if vni == 0 {
        vni = entry("SLINGSHOT_VNIS", Some(index as usize))?;
    }
    let vni = u16::try_from(vni).map_err(|_| wrong("a VNI is at most 65535"))?;
    let mut bytes = [0; 8];
    bytes[..4].copy_from_slice(&service.to_ne_bytes());
    bytes[4..6].copy_from_slice(&vni.to_ne_bytes());
    Ok(Some(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(key: Option<&str>, in_job: bool) -> Result<Option<(u32, u16)>> {
        let job = [("SLINGSHOT_DEVICES", "cxi0,cxi1"), ("SLINGSHOT_SVC_IDS", "5,6"), ("SLINGSHOT_VNIS", "70,71,72")];
        let variable = |name: &str| job.iter().find(|it| in_job && it.0 == name).map(|it| it.1.to_owned());
        let split =
            |it: [u8; 8]| (u32::from_ne_bytes([it[0], it[1], it[2], it[3]]), u16::from_ne_bytes([it[4], it[5]]));
        Ok(auth_key(key, "cxi1", variable)?.map(split))
    }

    /// Aim: numbers are taken as they are, zeros from the job's variables, and what can't be resolved is refused.
    #[test]
    fn keys() {
        assert_eq!(parsed(None, false).unwrap(), None);
        assert_eq!(parsed(None, true).unwrap(), Some((6, 72)));
        assert_eq!(parsed(Some("3:40"), true).unwrap(), Some((3, 40)));
        assert_eq!(parsed(Some("0:0"), true).unwrap(), Some((6, 71)));
        for (key, in_job) in [("abc", true), ("1", true), ("1:70000", true), ("0:1", false), ("1:0:3", true)] {
            assert_eq!(parsed(Some(key), in_job).unwrap_err().code(), Der::INVAL, "{key}");
        }
    }
}
