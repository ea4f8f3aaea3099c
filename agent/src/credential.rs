//! Credentials: who a caller is, by the kernel's word for its socket, with names from the user database.
//!
//! A credential is a token and a verifier. The token is an encoded `auth.Sys`: the time, machine, user and groups as `name@`.
//! The verifier is the agent's signature of the encoded token, by the key of its certificate. Without certificates it is
//! the SHA-512 of the token: that guards against damage, not against forgery.

use crate::config::{AgentConfig, MappedUser};
use daos_common::acl::UNNAMED_GROUP;
use daos_common::{Der, Error, Result};
use daos_os::{principals, users};
use daos_proto::Message;
use daos_proto::auth::{Credential, Flavor, Sys, Token};
use daos_proto::drpc::Peer;
use sha2::{Digest, Sha512};
use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// Who made a credential; names the certificate that would check it.
const ORIGIN: &str = "agent";
/// Most callers that are remembered.
const CACHED_MAX: usize = 4096;

/// Makes credentials, and remembers who callers are for as long as the configuration says.
#[derive(Debug, Default)]
pub struct Credentials {
    cached: Mutex<HashMap<(u32, u32), (Instant, Sys)>>,
}

impl Credentials {
    /// The credential of `peer`. Blocks on the user database.
    ///
    /// # Errors
    /// - NONEXIST: the user has no name, and `client_user_map` none to stand in
    /// - IO: the user database can't answer
    /// - NO_CERT, NO_PERM, BAD_CERT: the agent's key isn't there, or not good
    pub fn of(&self, peer: Peer, config: &AgentConfig) -> Result<Credential> {
        let key = (peer.uid, peer.gid);
        let known = self.lock().get(&key).filter(|(asked, _)| asked.elapsed() < config.credential_expiration).cloned();
        if let Some((_, sys)) = known {
            return sign(sys, config);
        }
        let sys = identify(peer, config)?;
        if !config.credential_expiration.is_zero() {
            let mut cached = self.lock();
            if cached.len() >= CACHED_MAX {
                cached.clear();
            }
            cached.insert(key, (Instant::now(), sys.clone()));
        }
        sign(sys, config)
    }

    /// Forgets who callers are.
    pub fn clear(&self) {
        self.lock().clear();
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, HashMap<(u32, u32), (Instant, Sys)>> {
        self.cached.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }
}

/// The short name of this machine.
pub fn machine_name() -> String {
    let uname = rustix::system::uname();
    let name = uname.nodename().to_string_lossy();
    name.split('.').next().filter(|short| !short.is_empty()).unwrap_or("localhost").to_string()
}

fn identify(peer: Peer, config: &AgentConfig) -> Result<Sys> {
    let place = |error: std::io::Error| Error::from(error).at("user database");
    let Some(user) = users::user_name(peer.uid).map_err(place)? else {
        return stand_in(peer, config);
    };
    let group = principals::group_name(peer.gid).map_err(place)?;
    let ids = users::group_ids(&user, peer.gid).map_err(place)?;
    let groups = principals::group_names(&ids).map_err(place)?;
    Ok(sys(&user, &group, &groups))
}

fn stand_in(peer: Peer, config: &AgentConfig) -> Result<Sys> {
    match config.user_map.get(&peer.uid).or(config.default_user.as_ref()) {
        Some(MappedUser { user, group, groups }) => Ok(sys(user, group, groups)),
        None => Err(Der::NONEXIST.err(format!(
            "user id {} has no name on this machine: add the user, or map the id under \
             credential_config.client_user_map in daos_agent.yml",
            peer.uid
        ))),
    }
}

fn sys(user: &str, group: &str, groups: &[String]) -> Sys {
    let principal = |name: &str| format!("{name}@");
    Sys {
        stamp: 0,
        machinename: machine_name(),
        user: principal(user),
        group: principal(group),
        groups: groups.iter().map(|name| principal(name)).collect(),
        secctx: String::new(),
    }
}

/// Vouches for somebody, now: servers take no credential that is old.
fn sign(mut sys: Sys, config: &AgentConfig) -> Result<Credential> {
    sys.stamp = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_secs());
    let has_unnamed_group = sys.groups.iter().any(|group| group.strip_suffix('@') == Some(UNNAMED_GROUP));
    let flavor = if has_unnamed_group { Flavor::AuthSysUnnamedGroup } else { Flavor::AuthSys };
    let token = Token { flavor: flavor as i32, data: sys.encode_to_vec() };
    let data = match config.caller.certificates()? {
        Some(certificates) => certificates.sign(&token.encode_to_vec())?,
        None => Sha512::digest(token.encode_to_vec()).to_vec(),
    };
    let verifier = Token { flavor: Flavor::AuthSys as i32, data };
    Ok(Credential { token: Some(token), verifier: Some(verifier), origin: ORIGIN.into() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config;
    use daos_proto::control::{Caller, Component};

    fn config() -> AgentConfig {
        AgentConfig { caller: Caller::insecure(Component::Agent), ..config::load(None).unwrap() }
    }

    /// Aim: the credential of this process names its user and groups, and the verifier is the digest of the token.
    #[test]
    fn own_credential() {
        let peer = Peer { pid: 1, uid: 0, gid: 0 };
        let credential = Credentials::default().of(peer, &config()).unwrap();
        let token = credential.token.unwrap();
        assert_eq!(token.flavor(), Flavor::AuthSys);
        let sys = Sys::decode(token.data.as_slice()).unwrap();
        assert_eq!((sys.user.as_str(), sys.group.as_str()), ("root@", "root@"));
        assert!(sys.groups.contains(&"root@".to_string()));
        assert!(!sys.machinename.is_empty() && !sys.machinename.contains('.'));
        assert_eq!(credential.verifier.unwrap().data, Sha512::digest(token.encode_to_vec()).to_vec());
        assert_eq!(credential.origin, "agent");
    }

    /// Aim: engines of release 0.3, which would give such a user all rights of `EVERYONE@`, get a flavor that they refuse.
    #[test]
    fn a_group_without_a_name_changes_the_flavor() {
        let credential = Credentials::default().of(Peer { pid: 1, uid: 0, gid: 3_999_999_999 }, &config()).unwrap();
        assert_eq!(credential.token.unwrap().flavor(), Flavor::AuthSysUnnamedGroup);
    }

    /// Aim: an unknown user id is refused, or stands as what the map says; the exact id before the default.
    #[test]
    fn unknown_users() {
        let peer = Peer { pid: 1, uid: 3_999_999_999, gid: 0 };
        let mut config = config();
        let error = Credentials::default().of(peer, &config).unwrap_err();
        assert!(error.code() == Der::NONEXIST && error.message().contains("client_user_map"), "{error}");
        let mapped = |user: &str| MappedUser { user: user.into(), group: "g".into(), groups: vec!["h".into()] };
        config.default_user = Some(mapped("anyone"));
        let user_of = |config: &AgentConfig| {
            let credential = Credentials::default().of(peer, config).unwrap();
            Sys::decode(credential.token.unwrap().data.as_slice()).unwrap().user
        };
        assert_eq!(user_of(&config), "anyone@");
        config.user_map.insert(peer.uid, mapped("joe"));
        assert_eq!(user_of(&config), "joe@");
    }
}
