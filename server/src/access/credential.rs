//! Whether a user is who a credential says: an agent has vouched for it.

use crate::base::time::now_s;
use daos_common::{Der, Result};
use daos_proto::Message;
use daos_proto::auth::{Credential, Sys, Token};
use daos_proto::control::{Caller, Component};
use sha2::{Digest, Sha512};
use std::path::Path;
use std::time::Duration;

/// How far from now a credential may have been made: long enough to connect, and for clocks that go apart.
const VALID: Duration = Duration::from_secs(300);

/// Gives the token of a credential that is good.
///
/// The verifier is the agent's signature of the encoded token. The agent's certificate is `ORIGIN.crt` in
/// `client_cert_dir`, where ORIGIN is what the credential says, and must itself be good. Without certificates the
/// verifier is the token's SHA-512, which shows that it came through whole, not who made it.
///
/// # Errors
/// - INVAL: there is no token
/// - NO_CERT: there is no certificate for the origin
/// - BAD_CERT: that certificate isn't good
/// - NO_PERM: the verifier isn't the agent's, or of another token; the token is old
pub fn check(credential: Option<Credential>, own: &Caller, client_cert_dir: &Path) -> Result<Token> {
    let token = check_verifier(credential, own, client_cert_dir)?;
    match Sys::decode(token.data.as_slice()).map_or(0, |sys| sys.stamp) {
        // Upstream's agent says no time.
        0 => Ok(token),
        made if made.abs_diff(now_s()) <= VALID.as_secs() => Ok(token),
        made => Err(Der::NO_PERM.err(format!(
            "a credential was made {} seconds from now by this server's clock: it is used again, or the clocks are apart",
            made.abs_diff(now_s())
        ))),
    }
}

fn check_verifier(credential: Option<Credential>, own: &Caller, client_cert_dir: &Path) -> Result<Token> {
    let credential = credential.ok_or_else(|| Der::INVAL.err("no credential given"))?;
    let token = credential.token.ok_or_else(|| Der::INVAL.err("credential without token"))?;
    let verifier = credential.verifier.ok_or_else(|| Der::NO_PERM.err("credential without verifier"))?;
    let (origin, signed) = (&credential.origin, token.encode_to_vec());
    let Some(certificates) = own.certificates()? else {
        let expected = Sha512::digest(signed);
        return match verifier.data.as_slice() == expected.as_slice() {
            true => Ok(token),
            false => Err(Der::NO_PERM.err(format!("the verifier of a credential from {origin:?} is wrong"))),
        };
    };
    let is_name = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if origin.is_empty() || origin.starts_with('.') || !origin.chars().all(is_name) {
        return Err(Der::NO_PERM.err(format!("{origin:?}, the origin of a credential, can't have a certificate")));
    }
    let file = client_cert_dir.join(format!("{origin}.crt"));
    match certificates.check_signed(&file, Component::Agent, &signed, &verifier.data) {
        Ok(()) => Ok(token),
        Err(error) if error.code() == Der::NO_CERT => Err(Der::NO_CERT.err(format!(
            "credential from {origin:?}: {} isn't there: copy the agent's certificate to it on every server",
            file.display()
        ))),
        Err(error) => Err(error.at(format!("credential from {origin:?}"))),
    }
}
