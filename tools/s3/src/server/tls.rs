//! The certificate that the gateway shows.

use crate::base::keys::check_private;
use daos_common::{Der, Result};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Reads a certificate chain and its private key, both in PEM.
///
/// # Errors
/// `BAD_CERT` with the file; `NO_PERM`: others can read the key.
pub fn read([cert, key]: &[PathBuf; 2]) -> Result<ServerConfig> {
    let wrong = |path: &Path, error: &dyn Display| Der::BAD_CERT.err(format!("{}: {error}", path.display()));
    let chain = CertificateDer::pem_file_iter(cert).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let chain = chain.map_err(|error| wrong(cert, &error))?;
    check_private(key)?;
    let private = PrivateKeyDer::from_pem_file(key).map_err(|error| wrong(key, &error))?;
    #[allow(deprecated)] // It lacks post-quantum key exchange; the providers that have it need a C library.
    let builder = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let config = builder.with_safe_default_protocol_versions();
    let config = config.and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, private));
    config.map_err(|error| wrong(cert, &format!("with the key {}: {error}", key.display())))
}
