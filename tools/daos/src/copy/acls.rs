//! POSIX ACLs in a destination that an earlier copy has filled.
//!
//! An ACL that the source has lost is removed, since it may grant what the source now denies. Below a default ACL of the destination's
//! own it may be inherited, and stays.

use super::tree::Attributes;
use std::io::{ErrorKind, Result};

const ACCESS: &[u8] = b"system.posix_acl_access";
const DEFAULT: &[u8] = b"system.posix_acl_default";

fn names(of: &dyn Attributes) -> Result<Vec<Vec<u8>>> {
    let names = of.xattrs()?.into_iter().map(|(name, _)| name);
    Ok(names.filter(|name| name == ACCESS || name == DEFAULT).collect())
}

/// The names of the ACLs that only the copy has.
pub(super) fn revoked(source: &dyn Attributes, copy: &dyn Attributes) -> Result<Vec<Vec<u8>>> {
    let mut found = names(copy)?;
    if !found.is_empty() {
        let kept = names(source)?;
        found.retain(|name| !kept.contains(name));
    }
    Ok(found)
}

/// Keeps a directory's new entries from inheriting the default ACL that an earlier copy has brought, which is set again with the other
/// attributes. Whether the directory still has one.
pub(super) fn suspend_default(source: &dyn Attributes, copy: &dyn Attributes) -> Result<bool> {
    let has_default = |of| names(of).map(|names| names.iter().any(|name| name == DEFAULT));
    if !has_default(copy)? {
        return Ok(false);
    }
    if !has_default(source)? {
        return Ok(true);
    }
    match copy.remove_xattr(DEFAULT) {
        // Setting it will be refused too, and counted then.
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(true),
        removed => removed.map(|()| false),
    }
}
