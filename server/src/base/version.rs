//! The check of a caller's version, and our version as one number.

use daos_proto::control::{COMPONENT_KEY, DAOS_VERSION, VERSION_KEY, daos_version};
use tonic::{Request, Status};

/// The version as one number, as `JoinResp.daos_version` has it: 8 bits each.
pub fn packed() -> u32 {
    let (major, minor, patch) = DAOS_VERSION;
    major << 16 | minor << 8 | patch
}

/// Refuses callers of another major version, or further away than the next minor one: hosts are upgraded one after another. A
/// caller that names no version is let in.
///
/// # Errors
/// FAILED_PRECONDITION naming both versions.
#[allow(clippy::result_large_err)] // tonic's interceptor type
pub fn check_caller(request: Request<()>) -> Result<Request<()>, Status> {
    let metadata = request.metadata();
    let Some(theirs) = metadata.get(VERSION_KEY).and_then(|value| value.to_str().ok()) else {
        return Ok(request);
    };
    let component = metadata.get(COMPONENT_KEY).and_then(|value| value.to_str().ok()).unwrap_or("component");
    let mut parts = theirs.split('.').map(|part| part.parse::<u32>().ok());
    if let (Some(Some(major)), Some(Some(minor))) = (parts.next(), parts.next())
        && major == DAOS_VERSION.0
        && minor.abs_diff(DAOS_VERSION.1) <= 1
    {
        return Ok(request);
    }
    let ours = daos_version();
    Err(Status::failed_precondition(format!(
        "{component} of version {theirs} can't talk to daos_server {ours}: minor versions may differ by one; upgrade the older side"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: neighbours of this version get in, others are told why not.
    #[test]
    fn neighbours_get_in() {
        let (major, minor, _) = DAOS_VERSION;
        let call = |major: u32, minor: u32| {
            let mut request = Request::new(());
            request.metadata_mut().insert(VERSION_KEY, format!("{major}.{minor}.7").parse().unwrap());
            check_caller(request)
        };
        for minor in minor - 1..=minor + 1 {
            assert!(call(major, minor).is_ok());
        }
        for (major, minor) in [(major, minor - 2), (major, minor + 2), (major + 1, minor)] {
            let refusal = call(major, minor).unwrap_err();
            assert!(refusal.message().contains("upgrade the older side"), "{refusal}");
        }
    }
}
