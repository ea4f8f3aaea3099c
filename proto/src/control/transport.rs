//! How components reach each other: `transport_config` of their files, connections that follow it, and what a person
//! is told when one doesn't come about.

use super::certificates::{Keeper, flaw};
use super::{Component, root_cause};
use daos_common::{Der, Error, Result};
use rustls::pki_types::ServerName;
use rustls::{AlertDescription, CertificateError};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use tokio::io::AsyncBufReadExt;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// Where certificates are when a configuration doesn't say.
const CERTIFICATES: &str = "/etc/daos/certs";

/// `transport_config`, complete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransportConfig {
    /// Whose configuration it is.
    pub component: Component,
    /// Go without encryption and authentication of components.
    pub allow_insecure: bool,
    /// Certificate of the authority.
    pub ca_cert: PathBuf,
    /// Certificate of the component.
    pub cert: PathBuf,
    /// Private key of the component.
    pub key: PathBuf,
}

impl TransportConfig {
    /// That of a configuration which says nothing: certificates, at the usual place.
    pub fn new(component: Component) -> TransportConfig {
        TransportConfig::in_directory(component, Path::new(CERTIFICATES))
    }

    /// With certificates that have the usual names in a directory.
    pub fn in_directory(component: Component, directory: &Path) -> TransportConfig {
        let file = |name: &str| directory.join(name);
        TransportConfig {
            component,
            allow_insecure: false,
            ca_cert: file("daosCA.crt"),
            cert: file(&format!("{}.crt", component.name())),
            key: file(&format!("{}.key", component.name())),
        }
    }

    /// Without certificates.
    pub fn insecure(component: Component) -> TransportConfig {
        TransportConfig { allow_insecure: true, ..TransportConfig::new(component) }
    }

    /// What a file says, with defaults for the rest.
    #[cfg(feature = "config")]
    pub fn resolve(component: Component, raw: Option<crate::yaml::Transport>) -> TransportConfig {
        let default = TransportConfig::new(component);
        let Some(raw) = raw else { return default };
        let path = |key: crate::yaml::Key<String>, default| key.map_or(default, |key| key.value.into());
        TransportConfig {
            component,
            allow_insecure: raw.allow_insecure.is_some_and(|key| key.value),
            ca_cert: path(raw.ca_cert, default.ca_cert),
            cert: path(raw.cert, default.cert),
            key: path(raw.key, default.key),
        }
    }
}

/// Connects to `host` (`host:port`) without certificates.
pub(super) async fn connect(host: &str) -> Result<TcpStream> {
    let failed = |error: std::io::Error| Der::UNREACH.err(format!("cannot connect to {host}: {error}"));
    let stream = TcpStream::connect(host).await.map_err(failed)?;
    stream.set_nodelay(true).map_err(failed)?;
    Ok(stream)
}

/// Connects to `host` and shows the certificate.
///
/// # Errors
/// - UNREACH: nothing accepts a connection there
/// - BAD_CERT: one side refuses the other's certificate, or the server goes without
/// - those of [`Keeper::current`]
pub(super) async fn connect_secured(host: &str, keeper: &Keeper) -> Result<TlsStream<TcpStream>> {
    let certificates = keeper.current()?;
    let stream = connect(host).await?;
    // The verifier looks at no names; TLS wants one all the same.
    let name = ServerName::IpAddress(Ipv4Addr::UNSPECIFIED.into());
    let shake_hands = async {
        let mut stream = TlsConnector::from(certificates.for_client()).connect(name, stream).await?;
        // A server says whether it takes our certificate only after the handshake has ended for us. It speaks first.
        match stream.fill_buf().await?.is_empty() {
            true => Err(std::io::ErrorKind::UnexpectedEof.into()),
            false => Ok(stream),
        }
    };
    shake_hands.await.map_err(|error| refusal(&error, host, &keeper.config))
}

/// What went wrong, and whose certificate is to blame.
fn refusal(error: &std::io::Error, host: &str, config: &TransportConfig) -> Error {
    use rustls::Error as E;
    let own = config.cert.display();
    let theirs = |reason: &CertificateError| format!("{host} refuses {own}: {}", flaw(reason));
    let message = match error.get_ref().and_then(|inner| inner.downcast_ref::<E>()) {
        Some(E::InvalidCertificate(reason)) => format!("the certificate of {host} is refused: {}", flaw(reason)),
        Some(E::AlertReceived(AlertDescription::UnknownCA)) => theirs(&CertificateError::UnknownIssuer),
        Some(E::AlertReceived(AlertDescription::CertificateExpired)) => theirs(&CertificateError::Expired),
        Some(E::AlertReceived(AlertDescription::AccessDenied)) => {
            theirs(&CertificateError::ApplicationVerificationFailure)
        }
        Some(E::AlertReceived(AlertDescription::UnsupportedCertificate)) => theirs(&CertificateError::InvalidPurpose),
        Some(E::InvalidMessage(_)) => format!(
            "{host} answers without encryption: its daos_server runs with `allow_insecure: true`, this side with \
             certificates; both must be set alike"
        ),
        _ => return Der::UNREACH.err(format!("{host} broke off the exchange of certificates: {}", root_cause(error))),
    };
    Der::BAD_CERT.err(message)
}
