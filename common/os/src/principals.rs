//! ACL principals of this host's users and groups. Lookups block, as those of [`users`] do.
//!
//! | in the user database | principal |
//! |---|---|
//! | `alice` | `alice@` |
//! | `alice@corp.example`, as Active Directory and FreeIPA name users | `alice@corp.example` |
//! | group 5002, which has no name | `5002@` |

use crate::users;
use daos_common::acl::{self, User};
use std::io;

/// The principal of a name in the user database.
pub fn of_name(name: &str) -> String {
    acl::canonical(&format!("{name}@")).to_owned()
}

/// The name of a group, or else its number.
///
/// # Errors
/// What the database says when it can't answer; PERMISSION_DENIED when the number is the name of another group.
pub fn group_name(gid: u32) -> io::Result<String> {
    users::group_name(gid)?.map_or_else(|| number_as_name(gid), Ok)
}

fn number_as_name(gid: u32) -> io::Result<String> {
    let name = gid.to_string();
    match users::group_id(&name)? {
        Some(other) if other != gid => Err(io::Error::new(
            io::ErrorKind::PermissionDenied,
            format!("group id {gid} has no name, and \"{gid}\" is the name of group id {other}: add the group"),
        )),
        _ => Ok(name),
    }
}

/// [`group_name`] of each group, in order. If one has no name, [`acl::UNNAMED_GROUP`] follows.
///
/// # Errors
/// As [`group_name`].
pub fn group_names(gids: &[u32]) -> io::Result<Vec<String>> {
    let found = gids.iter().map(|gid| users::group_name(*gid)).collect::<io::Result<Vec<_>>>()?;
    let marker = found.contains(&None).then(|| Ok(acl::UNNAMED_GROUP.to_owned()));
    found.into_iter().zip(gids).map(|(name, gid)| name.map_or_else(|| number_as_name(*gid), Ok)).chain(marker).collect()
}

/// A user with these groups, as the engines see it.
///
/// # Errors
/// As [`group_name`].
pub fn user(name: &str, gids: &[u32]) -> io::Result<User> {
    Ok(User { name: of_name(name), groups: group_names(gids)?.iter().map(|group| of_name(group)).collect() })
}

/// The id of a user's principal; `None` when the database doesn't know it.
///
/// # Errors
/// As [`users::user_id`].
pub fn user_id(principal: &str) -> io::Result<Option<u32>> {
    look_up(principal, users::user_id)
}

/// The id of a group's principal; `None` when the database doesn't know it.
///
/// # Errors
/// As [`users::group_id`].
pub fn group_id(principal: &str) -> io::Result<Option<u32>> {
    if let Some(gid) = look_up(principal, users::group_id)? {
        return Ok(Some(gid));
    }
    let Ok(gid) = principal.trim_end_matches('@').parse::<u32>() else { return Ok(None) };
    Ok((gid != u32::MAX && of_name(&group_name(gid)?) == principal).then_some(gid))
}

/// Tries the name with its domain, and then without, as upstream does.
fn look_up(principal: &str, id_of: fn(&str) -> io::Result<Option<u32>>) -> io::Result<Option<u32>> {
    match principal.split_once('@') {
        None => id_of(principal),
        Some((name, "")) => id_of(name),
        Some((name, _)) => id_of(principal)?.map_or_else(|| id_of(name), |id| Ok(Some(id))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMELESS: u32 = 3_999_999_999;

    /// Aim: a domain is kept, and no odd name becomes the principal of another user.
    #[test]
    fn names_become_principals() {
        let principals = ["bob", "bob@corp.example", "bob@", "bob@corp@"].map(of_name);
        assert_eq!(principals, ["bob@", "bob@corp.example", "bob@@", "bob@corp@@"]);
    }

    /// Aim: a number stands for a group only if that has no name.
    #[test]
    fn groups_without_names() {
        assert_eq!(user("root", &[0]).unwrap().groups, ["root@"]);
        assert_eq!(group_names(&[NAMELESS, 0]).unwrap(), ["3999999999", "root", acl::UNNAMED_GROUP]);
        let ids = ["3999999999@", "+3999999999@", "0@", "root@", "root@corp"].map(|it| group_id(it).unwrap());
        assert_eq!(ids, [Some(NAMELESS), None, None, Some(0), Some(0)]);
    }
}
