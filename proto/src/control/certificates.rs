//! The certificates of a component: read, checked, and read again when their files change.
//!
//! A certificate says which component its owner is by its subject's CommonName (`server`, `agent`, `admin`), not on
//! which host it runs: names of hosts are never compared. What counts is that the site's authority signed it, that its
//! time hasn't passed, and that it is meant for the use.

use super::Component;
use super::transport::TransportConfig;
use daos_common::{Der, Error, Result};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SigningKey, SingleCertAndKey};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, RootCertStore, ServerConfig,
    SignatureScheme,
};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use x509_cert::der::{Decode, asn1::ObjectIdentifier};

/// Most that others may do with a certificate's file.
const CERTIFICATE_MODE: u32 = 0o664;
/// How tokens are signed, by the kind of the key; with what checks that.
const SIGNATURES: [(SignatureScheme, &dyn rustls::pki_types::SignatureVerificationAlgorithm); 3] = [
    (SignatureScheme::RSA_PSS_SHA512, webpki::ring::RSA_PSS_2048_8192_SHA512_LEGACY_KEY),
    (SignatureScheme::ECDSA_NISTP256_SHA256, webpki::ring::ECDSA_P256_SHA256),
    (SignatureScheme::ECDSA_NISTP384_SHA384, webpki::ring::ECDSA_P384_SHA384),
];
const COMMON_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.3");

/// The certificates of a component, as they were when they were read.
#[derive(Debug)]
pub struct Certificates {
    verifier: Arc<Verifier>,
    key: Arc<dyn SigningKey>,
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
}

impl Certificates {
    /// Reads the files that `config` names, and checks that they fit together and are good now.
    ///
    /// # Errors
    /// - NO_CERT: a file isn't there
    /// - NO_PERM: it can't be read, or others may do more with it than they should
    /// - BAD_CERT: expired, not yet valid, of another authority or component, or the key isn't the certificate's
    pub fn load(config: &TransportConfig) -> Result<Certificates> {
        let provider = Arc::new(provider());
        let authority = read(&config.ca_cert, CERTIFICATE_MODE, certificates_in)?;
        let chain = read(&config.cert, CERTIFICATE_MODE, certificates_in)?;
        let key = read(&config.key, config.component.key_mode(), |pem| {
            PrivateKeyDer::from_pem_slice(pem).map_err(|error| error.to_string())
        })?;
        let verifier = Arc::new(Verifier::new(authority, &provider).map_err(|error| bad(&config.ca_cert, &error))?);
        verifier.check(&chain, config.component).map_err(|flaw| bad(&config.cert, &flaw))?;
        let certified = CertifiedKey::from_der(chain, key, &provider).map_err(|error| match error {
            rustls::Error::InconsistentKeys(_) => {
                bad(&config.key, &format!("it isn't the key of {}", config.cert.display()))
            }
            error => bad(&config.key, &error.to_string()),
        })?;
        let key = Arc::clone(&certified.key);
        let (client, server) = configurations(&verifier, certified, &provider)
            .map_err(|error| Der::MISC.err(format!("preparing connections with certificates: {error}")))?;
        Ok(Certificates { verifier, key, client, server })
    }

    /// How connections to a server are made.
    pub fn for_client(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.client)
    }

    /// How a server takes connections: from those who show a good certificate of some component.
    pub fn for_server(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.server)
    }

    /// Signs `message` by the component's key: RSA by PSS with SHA-512, ECDSA with the hash that belongs to the curve.
    ///
    /// # Errors
    /// BAD_CERT: the key is of another kind.
    pub fn sign(&self, message: &[u8]) -> Result<Vec<u8>> {
        let signer = self.key.choose_scheme(&SIGNATURES.map(|(scheme, _)| scheme));
        let signer = signer.ok_or_else(|| Der::BAD_CERT.err("the component's key is neither RSA nor ECDSA"))?;
        signer.sign(message).map_err(|error| Der::BAD_CERT.err(format!("signing with the component's key: {error}")))
    }

    /// Checks that the owner of the certificate in `file`, a good one of `component`, signed `message`.
    ///
    /// # Errors
    /// - as [`Certificates::load`] for the file
    /// - NO_PERM: the signature is another's, or of something else
    pub fn check_signed(&self, file: &Path, component: Component, message: &[u8], signature: &[u8]) -> Result<()> {
        let chain = read(file, CERTIFICATE_MODE, certificates_in)?;
        let has_signed = |owner: &CertificateDer<'_>| {
            let fits = |owner: webpki::EndEntityCert<'_>| {
                SIGNATURES.iter().any(|(_, algorithm)| owner.verify_signature(*algorithm, message, signature).is_ok())
            };
            webpki::EndEntityCert::try_from(owner).is_ok_and(fits)
        };
        // While certificates are renewed, the file has the old and the new one.
        let signer = chain.iter().position(has_signed);
        self.verifier.check(&chain[signer.unwrap_or(0)..], component).map_err(|flaw| bad(file, &flaw))?;
        match signer {
            Some(_) => Ok(()),
            None => Err(Der::NO_PERM.err(format!("the signature isn't by the owner of {}", file.display()))),
        }
    }
}

/// Certificates that are read again when their files change. Connections that exist go on with the old ones.
#[derive(Debug)]
pub struct Keeper {
    /// Where they are.
    pub config: TransportConfig,
    kept: Mutex<Option<(Stamps, Arc<Certificates>)>>,
}

/// Inode and time of the last change, in nanoseconds, of each file.
type Stamps = [Option<(u64, i64)>; 3];

impl Keeper {
    /// For the files that `config` names; nothing is read yet.
    pub fn new(config: &TransportConfig) -> Keeper {
        Keeper { config: config.clone(), kept: Mutex::new(None) }
    }

    /// The certificates as their files are now. If new ones aren't good (someone may be in the middle of changing
    /// them), those from before are kept, with a warning in the log.
    ///
    /// # Errors
    /// Those of [`Certificates::load`], as long as there are none from before.
    pub fn current(&self) -> Result<Arc<Certificates>> {
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        let stamps = [&self.config.ca_cert, &self.config.cert, &self.config.key].map(|file| {
            let found = std::fs::metadata(file).ok()?;
            Some((found.ino(), found.ctime().wrapping_mul(1_000_000_000).wrapping_add(found.ctime_nsec())))
        });
        if let Some((of, certificates)) = kept.as_ref()
            && *of == stamps
        {
            return Ok(Arc::clone(certificates));
        }
        let certificates = match (Certificates::load(&self.config), kept.as_ref()) {
            (Ok(new), before) => {
                if before.is_some() {
                    tracing::info!("certificates have changed, and were read again");
                }
                Arc::new(new)
            }
            (Err(error), None) => return Err(error),
            (Err(error), Some((_, before))) => {
                tracing::warn!("certificates have changed, and those from before are kept: {error}");
                Arc::clone(before)
            }
        };
        *kept = Some((stamps, Arc::clone(&certificates)));
        Ok(certificates)
    }
}

/// Which component a certificate is for, by its CommonName.
pub fn component_of(certificate: &CertificateDer<'_>) -> Option<Component> {
    Component::from_name(&common_name(certificate)?)
}

fn common_name(certificate: &CertificateDer<'_>) -> Option<String> {
    let certificate = x509_cert::Certificate::from_der(certificate).ok()?;
    let name = certificate.tbs_certificate().subject().iter().find(|name| name.oid == COMMON_NAME)?;
    String::from_utf8(name.value.value().to_vec()).ok()
}

/// What is wrong with a certificate, for its owner and for whoever it was shown to.
pub(super) fn flaw(error: &CertificateError) -> String {
    use CertificateError as E;
    match error {
        E::Expired | E::ExpiredContext { .. } => {
            "it has expired (or the clock is wrong): make new certificates".to_string()
        }
        E::NotValidYet | E::NotValidYetContext { .. } => "it isn't valid yet: is the clock right?".to_string(),
        E::UnknownIssuer => {
            "another authority than that of `ca_cert` signed it: all components of a system need certificates of the same"
                .to_string()
        }
        E::ApplicationVerificationFailure => "its CommonName is that of another component".to_string(),
        E::InvalidPurpose | E::InvalidPurposeContext { .. } => {
            "it isn't for this use (extendedKeyUsage: clientAuth, and serverAuth too for a server)".to_string()
        }
        other => other.to_string(),
    }
}

fn bad(file: &Path, flaw: &str) -> Error {
    Der::BAD_CERT.err(format!("{}: {flaw}", file.display()))
}

/// Reads a PEM file with which others may do no more than `mode`.
fn read<T>(file: &Path, mode: u32, parse: impl Fn(&[u8]) -> Result<T, String>) -> Result<T> {
    let place = file.display();
    let explain = |error: std::io::Error| match error.kind() {
        std::io::ErrorKind::NotFound => Der::NO_CERT.err(format!(
            "{place} isn't there: make certificates with `daos_server certs generate` and say where they are under \
             `transport_config:`; or go without, which anybody on the network can then misuse (`allow_insecure: true` \
             there, or -i)"
        )),
        std::io::ErrorKind::PermissionDenied => {
            Der::NO_PERM.err(format!("{place} can't be read by this user; give it the file (chown)"))
        }
        _ => Error::from(error).at(place.to_string()),
    };
    let found = std::fs::metadata(file).map_err(explain)?.mode() & 0o777;
    if found & !mode != 0 {
        return Err(Der::NO_PERM.err(format!(
            "{place} has permissions {found:03o}, which let others do too much; allow at most {mode:03o} (chmod {:03o} {place})",
            found & mode
        )));
    }
    parse(&std::fs::read(file).map_err(explain)?).map_err(|error| bad(file, &error))
}

pub(super) fn certificates_in(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    match found {
        Ok(certificates) if certificates.is_empty() => Err("there is no certificate in it (PEM)".into()),
        Ok(certificates) => Ok(certificates),
        Err(error) => Err(error.to_string()),
    }
}

#[allow(deprecated)] // It lacks key exchange that withstands quantum computers; the crates that have it need a C library.
fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// No session is resumed: each connection shows its certificate anew.
fn configurations(
    verifier: &Arc<Verifier>,
    certified: CertifiedKey,
    provider: &Arc<CryptoProvider>,
) -> Result<(Arc<ClientConfig>, Arc<ServerConfig>), rustls::Error> {
    let certified = Arc::new(SingleCertAndKey::from(certified));
    let mut client = ClientConfig::builder_with_provider(Arc::clone(provider))
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::clone(verifier) as Arc<dyn ServerCertVerifier>)
        .with_client_cert_resolver(Arc::clone(&certified) as _);
    client.resumption = Resumption::disabled();
    client.enable_sni = false;
    let mut server = ServerConfig::builder_with_provider(Arc::clone(provider))
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(Arc::clone(verifier) as Arc<dyn ClientCertVerifier>)
        .with_cert_resolver(certified);
    server.session_storage = Arc::new(NoServerSessionStorage {});
    server.send_tls13_tickets = 0;
    for protocols in [&mut client.alpn_protocols, &mut server.alpn_protocols] {
        protocols.push(b"h2".to_vec());
    }
    Ok((Arc::new(client), Arc::new(server)))
}

/// Lets through what the authority signed for a component: a client wants a server, a server any of the three.
#[derive(Debug)]
struct Verifier {
    authority: Arc<RootCertStore>,
    clients: Arc<dyn ClientCertVerifier>,
    provider: Arc<CryptoProvider>,
}

impl Verifier {
    fn new(authority: Vec<CertificateDer<'static>>, provider: &Arc<CryptoProvider>) -> Result<Verifier, String> {
        let mut store = RootCertStore::empty();
        for certificate in authority {
            store.add(certificate).map_err(|error| format!("not the certificate of an authority: {error}"))?;
        }
        let authority = Arc::new(store);
        let clients = WebPkiClientVerifier::builder_with_provider(Arc::clone(&authority), Arc::clone(provider))
            .build()
            .map_err(|error| error.to_string())?;
        Ok(Verifier { authority, clients, provider: Arc::clone(provider) })
    }

    /// Checks a certificate that was found in a file; says what is wrong with it.
    fn check(&self, chain: &[CertificateDer<'_>], component: Component) -> Result<(), String> {
        let [first, others @ ..] = chain else { return Err("there is no certificate in it (PEM)".into()) };
        self.verify_client_cert(first, others, UnixTime::now()).map_err(|error| match error {
            rustls::Error::InvalidCertificate(error) => flaw(&error),
            error => error.to_string(),
        })?;
        match component_of(first) {
            Some(found) if found == component => Ok(()),
            _ => Err(format!(
                "its CommonName is {:?}; that of {} needs {:?}",
                common_name(first).unwrap_or_default(),
                component.program(),
                component.name()
            )),
        }
    }
}

/// Two authorities often have the same name: what another one signed then looks like a wrong signature.
fn of_another_authority(error: rustls::Error) -> rustls::Error {
    match error {
        rustls::Error::InvalidCertificate(CertificateError::BadSignature) => CertificateError::UnknownIssuer.into(),
        error => error,
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        first: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let algorithms = self.provider.signature_verification_algorithms.all;
        let certificate = ParsedCertificate::try_from(first)?;
        verify_server_cert_signed_by_trust_anchor(&certificate, &self.authority, others, now, algorithms)
            .map_err(of_another_authority)?;
        match component_of(first) {
            Some(Component::Server) => Ok(ServerCertVerified::assertion()),
            _ => Err(CertificateError::ApplicationVerificationFailure.into()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.clients.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.clients.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.clients.supported_verify_schemes()
    }
}

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.clients.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        first: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        let verified = self.clients.verify_client_cert(first, others, now).map_err(of_another_authority)?;
        match component_of(first) {
            Some(_) => Ok(verified),
            None => Err(CertificateError::ApplicationVerificationFailure.into()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.clients.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.clients.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.clients.supported_verify_schemes()
    }
}
