//! `daos_server certs generate`: an authority for a site and certificates for its components, as files where upstream's
//! script makes them.
//!
//! | below DIR/daosCA | for |
//! |---|---|
//! | `private/daosCA.key` | making more certificates; nobody else needs it |
//! | `certs/daosCA.crt` | every host |
//! | `certs/server.crt`, `.key`, `certs/clients/` | hosts of daos_server |
//! | `certs/agent.crt`, `.key` | hosts of daos_agent |
//! | `certs/admin.crt`, `.key` | whoever runs dmg |

use daos_common::{Der, Error, Result};
use daos_os::users;
use daos_proto::control::Component;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose,
};
use std::fs::{DirBuilder, OpenOptions};
use std::io::Write;
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, chown};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// The directory that [`generate`] makes.
pub const AUTHORITY: &str = "daosCA";
/// How long certificates are good.
const VALID: Duration = Duration::from_secs(1095 * 24 * 3600);
/// How long before now they begin, for hosts whose clocks are behind.
const EARLIER: Duration = Duration::from_secs(3600);

/// Makes all files below `dir`/daosCA, good for three years, and gives that directory. Root's are made for the users that packages run server
/// and agent as, where these are known.
///
/// # Errors
/// - EXIST: the directory is there already; nothing in it is changed
/// - what the file system says, with the path
pub fn generate(dir: &Path) -> Result<PathBuf> {
    let home = generate_own(dir)?;
    for name in [Component::Server, Component::Agent, Component::Admin].map(Component::name) {
        let key_path = home.join(format!("certs/{name}.key"));
        let user = format!("daos_{name}");
        if rustix::process::geteuid().is_root()
            && let Some(owner) = users::user_id(&user).map_err(|error| Error::from(error).at(format!("user {user}")))?
        {
            chown(&key_path, Some(owner), None).map_err(|error| Error::from(error).at(key_path.display()))?;
        }
    }
    Ok(home)
}

/// As [`generate`], but all files stay this user's.
///
/// # Errors
/// As [`generate`].
pub(crate) fn generate_own(dir: &Path) -> Result<PathBuf> {
    let home = dir.join(AUTHORITY);
    if home.exists() {
        return Err(Der::EXIST.err(format!(
            "{} is there already, and components may be using its certificates: name another folder, or remove it first",
            home.display()
        )));
    }
    let (private, certs) = (home.join("private"), home.join("certs"));
    let clients = certs.join("clients");
    for (folder, mode) in [(&home, 0o700), (&private, 0o700), (&certs, 0o755), (&clients, 0o755)] {
        DirBuilder::new()
            .mode(mode)
            .recursive(*folder == home)
            .create(folder)
            .map_err(|error| Error::from(error).at(folder.display()))?;
    }
    let now = SystemTime::now();
    let valid = now - EARLIER..now + VALID;
    let authority = Authority::new(valid.clone())?;
    write(&private.join("daosCA.key"), 0o400, &authority.issuer.key().serialize_pem())?;
    write(&certs.join("daosCA.crt"), 0o644, &authority.certificate())?;
    for component in [Component::Server, Component::Agent, Component::Admin] {
        let name = component.name();
        let (certificate, key) = authority.certify(component, valid.clone())?;
        let key_path = certs.join(format!("{name}.key"));
        write(&key_path, 0o400, &key)?;
        write(&certs.join(format!("{name}.crt")), 0o644, &certificate)?;
        if component != Component::Server {
            write(&clients.join(format!("{name}.crt")), 0o644, &certificate)?;
        }
    }
    Ok(home)
}

/// Who signs the certificates of a site.
pub struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl Authority {
    /// A new one, with a certificate for that time.
    ///
    /// # Errors
    /// MISC: no random numbers, or a time that certificates can't hold.
    pub fn new(valid: Range<SystemTime>) -> Result<Authority> {
        let mut params = params("DAOS CA", valid);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(1));
        params.key_usages.push(KeyUsagePurpose::KeyCertSign);
        let key = KeyPair::generate().map_err(failed)?;
        Ok(Authority { issuer: CertifiedIssuer::self_signed(params, key).map_err(failed)? })
    }

    /// Its own certificate, as PEM.
    pub fn certificate(&self) -> String {
        self.issuer.pem()
    }

    /// A certificate for a component and that time, and its private key, both as PEM.
    ///
    /// # Errors
    /// As [`Authority::new`].
    pub fn certify(&self, component: Component, valid: Range<SystemTime>) -> Result<(String, String)> {
        let mut params = params(component.name(), valid);
        params.extended_key_usages = match component {
            Component::Server => vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth],
            Component::Agent | Component::Admin => vec![ExtendedKeyUsagePurpose::ClientAuth],
        };
        let key = KeyPair::generate().map_err(failed)?;
        let certificate = params.signed_by(&key, &self.issuer).map_err(failed)?;
        Ok((certificate.pem(), key.serialize_pem()))
    }
}

fn params(name: &str, valid: Range<SystemTime>) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::OrganizationName, "DAOS");
    params.distinguished_name.push(DnType::CommonName, name);
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyEncipherment];
    params.not_before = valid.start.into();
    params.not_after = valid.end.into();
    params
}

fn failed(error: rcgen::Error) -> Error {
    Der::MISC.err(format!("making a certificate: {error}"))
}

/// The file has its permissions before it has its content.
fn write(path: &Path, mode: u32, text: &str) -> Result<()> {
    let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| Error::from(error).at(path.display()))
}
