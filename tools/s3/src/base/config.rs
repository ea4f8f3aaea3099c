//! `daos_s3.yml`. Unknown keys are errors.

use daos_common::props::{CONTAINER, PropValue};
use daos_common::{Error, Result};
use daos_proto::yaml::{self, Key};
use serde::Deserialize;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Where the file is unless another is named.
pub const DEFAULT_PATH: &str = "/etc/daos/daos_s3.yml";
const DEFAULT_PORT: u16 = 9000;
const DEFAULT_UPLOAD_DAYS: u32 = 7;

/// The checked configuration.
#[derive(Debug)]
pub struct Config {
    /// The pool whose containers are the buckets.
    pub pool: String,
    /// Address and port.
    pub listen: SocketAddr,
    /// The access keys.
    pub keys_file: PathBuf,
    /// Certificate chain and private key, if the port speaks TLS.
    pub tls: Option<[PathBuf; 2]>,
    /// Host name below which buckets are host names.
    pub domain: Option<String>,
    /// ETags are MD5 sums also where the client hasn't sent one.
    pub md5_etags: bool,
    /// Numbers and values of the properties of new buckets.
    pub container_properties: Vec<(u32, u64)>,
    /// Age at which an unfinished upload is removed.
    pub upload_lifetime: Duration,
    /// Each request is logged.
    pub log_requests: bool,
    /// Port of the metrics, at the address of `listen`; 0 for none.
    pub telemetry_port: u16,
}

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, default, expecting = "a mapping of keys")]
struct File {
    pool: Key<String>,
    listen: Key<String>,
    keys_file: Key<String>,
    cert: Key<String>,
    key: Key<String>,
    allow_insecure: Key<bool>,
    domain: Key<String>,
    md5_etags: Key<bool>,
    container_properties: Key<String>,
    abort_uploads_after_days: Key<u32>,
    log_requests: Key<bool>,
    telemetry_port: Key<u16>,
}

impl Config {
    /// Reads a file.
    ///
    /// # Errors
    /// What the file system says; `INVAL` with the line.
    pub fn load(path: &Path) -> Result<Config> {
        Config::parse(&daos_proto::text_file::read(path).map_err(|error| error.at(path.display()))?, path)
    }

    fn parse(text: &str, path: &Path) -> Result<Config> {
        let file: File = yaml::parse(text, path)?;
        // Paths are relative to the file.
        let beside = |name: &str| path.parent().unwrap_or(Path::new("")).join(name);
        let pool = checked(path, "pool", &file.pool, |pool| {
            daos_common::label::parse_name(pool).map(|_| pool.clone()).map_err(message)
        })?;
        let pool =
            pool.ok_or_else(|| yaml::error_at(path, 0, "pool is missing: name the pool that has the buckets"))?;
        let tls = match (&file.cert, &file.key) {
            (Some(cert), Some(key)) => Some([beside(&cert.value), beside(&key.value)]),
            (None, None) => None,
            (Some(one), None) | (None, Some(one)) => {
                return Err(yaml::error_at(path, yaml::line_of(one), "TLS needs both cert and key"));
            }
        };
        let may_be_reached = tls.is_some() || file.allow_insecure.is_some_and(|allowed| allowed.value);
        let listen = checked(path, "listen", &file.listen, |text| match text.parse::<SocketAddr>() {
            Ok(address) if address.ip().is_loopback() || may_be_reached => Ok(address),
            Ok(_) => Err("other hosts would send data in the clear; set cert and key, or allow_insecure: true".into()),
            Err(_) => Err(format!("{text:?} is no IP address with a port, such as 0.0.0.0:9000 or \"[::]:9000\"")),
        })?;
        let is_label = |it: &str| !it.is_empty() && it.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        let domain = checked(path, "domain", &file.domain, |domain| match domain.split('.').all(is_label) {
            true => Ok(domain.to_ascii_lowercase()),
            false => Err(format!("{domain:?} is no host name, such as s3.example.org")),
        })?;
        let days = checked(path, "abort_uploads_after_days", &file.abort_uploads_after_days, |days| match days {
            0 => Err("uploads need at least 1 day".into()),
            days => Ok(*days),
        })?;
        let properties = checked(path, "container_properties", &file.container_properties, |text| properties(text))?;
        Ok(Config {
            pool,
            listen: listen.unwrap_or((Ipv4Addr::LOCALHOST, DEFAULT_PORT).into()),
            keys_file: beside(file.keys_file.as_ref().map_or("daos_s3.keys", |name| &name.value)),
            tls,
            domain,
            md5_etags: file.md5_etags.is_none_or(|wanted| wanted.value),
            container_properties: properties.unwrap_or_default(),
            upload_lifetime: Duration::from_secs(u64::from(days.unwrap_or(DEFAULT_UPLOAD_DAYS)) * 24 * 3600),
            telemetry_port: file.telemetry_port.map_or(0, |port| port.value),
            log_requests: file.log_requests.is_some_and(|wanted| wanted.value),
        })
    }
}

/// What `check` makes of a value that is there; its complaint gets the line and the key.
fn checked<T, U>(
    path: &Path,
    name: &str,
    key: &Key<T>,
    check: impl FnOnce(&T) -> Result<U, String>,
) -> Result<Option<U>> {
    let Some(key) = key else { return Ok(None) };
    check(&key.value).map(Some).map_err(|why| yaml::error_at(path, yaml::line_of(key), format!("{name}: {why}")))
}

fn properties(text: &str) -> Result<Vec<(u32, u64)>, String> {
    let list = daos_cli::properties(CONTAINER, text).map_err(message)?;
    let number = |prop: daos_common::props::Prop| match prop.value {
        PropValue::Number(value) if prop.number != daos_common::props::co::LAYOUT_TYPE => Ok((prop.number, value)),
        _ => Err("the gateway sets label, type, owner and ACL itself".to_owned()),
    };
    list.into_iter().map(number).collect()
}

fn message(error: Error) -> String {
    error.message().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Config> {
        Config::parse(text, Path::new("/etc/daos/daos_s3.yml"))
    }

    /// Aim: the installed file is valid, and listens on loopback.
    #[test]
    fn the_installed_file() {
        let config = parse(include_str!("../../../../packaging/etc/daos_s3.yml")).unwrap();
        assert_eq!(config.listen.to_string(), "127.0.0.1:9000");
        assert_eq!(config.keys_file, Path::new("/etc/daos/daos_s3.keys"));
        assert!(config.md5_etags && config.tls.is_none());
    }

    /// Aim: each mistake is refused with its line, and other hosts get clear text only when that is asked for.
    #[test]
    fn mistakes() {
        for (line, said) in [
            ("listen: 0.0.0.0:9000", "allow_insecure"),
            ("listen: localhost", "no IP address"),
            ("cert: a.crt", "both cert and key"),
            ("domain: 'a b'", "no host name"),
            ("abort_uploads_after_days: 0", "at least 1"),
            ("container_properties: label:x", "sets label"),
            ("container_properties: rd_fac:many", "rd_fac"),
            ("md5_etag: false", "did you mean"),
        ] {
            let error = parse(&format!("pool: tank\n{line}\n")).unwrap_err();
            assert!(error.message().contains("line 2") && error.message().contains(said), "{line}: {error}");
        }
        assert!(parse("listen: 127.0.0.1:1").unwrap_err().message().contains("pool is missing"));
        assert!(parse("pool: tank\nlisten: 0.0.0.0:9000\nallow_insecure: true").is_ok());
        assert!(parse("pool: tank\nlisten: 0.0.0.0:9000\ncert: a\nkey: b").is_ok());
    }
}
