//! The commands, by group. Each is its options and a `run` that asks, and shows the answer as text and JSON.

pub mod acl;
pub mod check;
mod check_view;
pub mod cont;
pub mod devices;
pub mod generate;
pub mod health;
pub mod maintain;
pub mod network;
pub mod pool;
pub mod pool_ranks;
pub mod pool_resize;
pub mod props;
pub mod rebuild;
mod releases;
pub mod server;
pub mod storage;
pub mod support;
pub mod system;
pub mod system_drain;
pub mod telemetry;
mod wait;

pub use daos_cli::ranks_text;
use daos_common::{Der, Error, Result};
use daos_os::{principals, users};

/// A principal from the command line: a bare name gets its `@`.
pub fn principal(name: &str) -> String {
    match name.contains('@') {
        true => name.to_string(),
        false => format!("{name}@"),
    }
}

/// The principals of the user and group that dmg runs as.
///
/// # Errors
/// NONEXIST when the user has no name; the remedy is to give names.
pub fn own_principals() -> Result<(String, String)> {
    let uid = rustix::process::geteuid().as_raw();
    let gid = rustix::process::getegid().as_raw();
    let named = |name: std::io::Result<Option<String>>, what: String| match name {
        Ok(Some(name)) => Ok(principals::of_name(&name)),
        Ok(None) => Err(Der::NONEXIST.err(format!("{what} has no name on this machine: give --user and --group"))),
        Err(error) => Err(Error::from(error).at(what)),
    };
    Ok((
        named(users::user_name(uid), format!("user id {uid}"))?,
        named(principals::group_name(gid).map(Some), format!("group id {gid}"))?,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: ranks print as ranges, principals get their @ once.
    #[test]
    fn words() {
        assert_eq!(ranks_text(&[3, 1, 2, 7, 7]), "1-3,7");
        assert_eq!(ranks_text(&[]), "none");
        assert_eq!(principal("joe"), "joe@");
        assert_eq!(principal("joe@lab"), "joe@lab");
    }
}
