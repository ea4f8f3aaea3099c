//! The file of access keys: a line `ACCESS_KEY SECRET_KEY USER` for each, and comments behind `#`.
//!
//! Signature V4 needs the secrets themselves, so the file must be closed to other users. No message quotes a line.

use super::users::User;
use daos_common::{Der, Error, Result, hex};
use daos_proto::yaml::error_at;
use ring::rand::{SecureRandom, SystemRandom};
use s3s::auth::SecretKey;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

/// The group of the packaged service, which may read a file that root makes.
const SERVICE_GROUP: &str = "daos_s3";
const SECRET_BYTES_MIN: usize = 16;

/// What an access key stands for.
#[derive(Clone, Debug)]
pub struct Grant {
    /// What requests are signed with.
    pub secret: SecretKey,
    /// Login name of the user.
    pub user: String,
}

/// Grants by their access keys.
pub type Keys = BTreeMap<String, Grant>;

/// Reads the file.
///
/// # Errors
/// `NONEXIST`; `NO_PERM`: others can read or change it; `INVAL` with the line.
pub fn read(path: &Path) -> Result<Keys> {
    parse(&read_text(path)?, path)
}

/// Checks that a file with secrets is closed to others, and that only its owner can change it.
///
/// # Errors
/// `NO_PERM`; what the file system says.
pub fn check_private(path: &Path) -> Result<()> {
    let mode = path.metadata().map_err(|error| Error::from(error).at(path.display()))?.mode() & 0o777;
    if mode & 0o027 != 0 {
        let path = path.display();
        return Err(Der::NO_PERM.err(format!("{path} holds secrets, and has mode {mode:04o}: chmod 640 {path}")));
    }
    Ok(())
}

fn read_text(path: &Path) -> Result<String> {
    if path.try_exists().is_ok_and(|exists| !exists) {
        return Err(Der::NONEXIST.err(format!("{} is missing: `daos_s3 key add USER` makes it", path.display())));
    }
    check_private(path)?;
    daos_proto::text_file::read(path).map_err(|error| error.at(path.display()))
}

/// The fields before a comment. The third is in double quotes if it has spaces, as names in Active Directory may.
fn fields(line: &str) -> impl Iterator<Item = &str> {
    let mut rest = line;
    (1..).map_while(move |number| {
        let text = rest.trim_start();
        let quoted = text.strip_prefix('"').filter(|_| number == 3).and_then(|text| text.split_once('"'));
        let (field, after) = quoted.or_else(|| text.split_once(char::is_whitespace)).unwrap_or((text, ""));
        rest = after;
        (!text.is_empty() && !text.starts_with('#')).then_some(field)
    })
}

fn parse(text: &str, path: &Path) -> Result<Keys> {
    let mut keys = Keys::new();
    for (line, number) in text.lines().zip(1..) {
        let wrong = |why: &str| Err(error_at(path, number, why));
        let (access, secret, user) = match fields(line).collect::<Vec<_>>()[..] {
            [] => continue,
            [access, secret, user] => (access, secret, user),
            _ => return wrong("expected ACCESS_KEY SECRET_KEY USER, with spaces between them"),
        };
        if !access.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)) {
            return wrong("an access key has letters, digits and - _ . only");
        }
        if secret.len() < SECRET_BYTES_MIN || !secret.bytes().all(|byte| byte.is_ascii_graphic()) {
            return wrong(&format!("a secret key has at least {SECRET_BYTES_MIN} ASCII characters"));
        }
        if keys.insert(access.to_owned(), Grant { secret: secret.into(), user: user.to_owned() }).is_some() {
            return wrong("an earlier line has this access key");
        }
    }
    Ok(keys)
}

/// Adds a random key for a user; the access key and the secret key.
///
/// # Errors
/// `NONEXIST`: no such user; as [`read`].
pub fn add(path: &Path, user: &str) -> Result<(String, String)> {
    let user = User::find(user)?.name;
    let user = if user.contains(char::is_whitespace) { format!("\"{user}\"") } else { user };
    let mut random = [0; 30];
    SystemRandom::new().fill(&mut random).map_err(|_| Der::IO.err("the kernel gives no random numbers"))?;
    let (access, secret) = (hex::encode(&random[..10]).to_uppercase(), hex::encode(&random[10..]));
    rewrite(path, |lines| {
        lines.push(format!("{access} {secret} {user}"));
        Ok(())
    })?;
    Ok((access, secret))
}

/// Removes a key.
///
/// # Errors
/// `NONEXIST`: no such key; as [`read`].
pub fn remove(path: &Path, access: &str) -> Result<()> {
    rewrite(path, |lines| {
        let found = lines.iter().position(|line| fields(line).next() == Some(access));
        let missing =
            || Der::NONEXIST.err(format!("{} has no such access key: see `daos_s3 key list`", path.display()));
        lines.remove(found.ok_or_else(missing)?);
        Ok(())
    })
}

/// Replaces the file whole, with its owner and mode, if the new text is valid.
fn rewrite(path: &Path, edit: impl FnOnce(&mut Vec<String>) -> Result<()>) -> Result<()> {
    let failed = |error: std::io::Error| Error::from(error).at(path.display());
    let path = &path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    // The directory is locked, since the file is another one afterwards.
    let directory = File::open(directory).map_err(failed)?;
    directory.lock().map_err(failed)?;
    let old = path.metadata().ok();
    let text = if old.is_some() { read_text(path)? } else { "# ACCESS_KEY SECRET_KEY USER".to_owned() };
    let mut lines = text.lines().map(str::to_owned).collect();
    edit(&mut lines)?;
    let text = lines.join("\n") + "\n";
    parse(&text, path)?;
    let service = nix::unistd::Group::from_name(SERVICE_GROUP).ok().flatten();
    let (uid, gid, mode) = match (old, service.filter(|_| nix::unistd::geteuid().is_root())) {
        (Some(old), _) => (Some(old.uid()), Some(old.gid()), old.mode() & 0o777),
        (None, Some(service)) => (None, Some(service.gid.as_raw()), 0o640),
        (None, None) => (None, None, 0o600),
    };
    let new = path.with_added_extension("new");
    let replace = || {
        let _ = fs::remove_file(&new);
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(&new)?;
        file.write_all(text.as_bytes())?;
        std::os::unix::fs::fchown(&file, uid, gid)?;
        file.set_permissions(fs::Permissions::from_mode(mode))?;
        file.sync_all()?;
        fs::rename(&new, path)?;
        directory.sync_all()
    };
    replace().map_err(failed).inspect_err(|_| _ = fs::remove_file(&new))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: keys come and go, comments stay, and a file that others can read is refused.
    #[test]
    fn adding_and_removing() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("keys");
        assert!(read(&path).unwrap_err().message().contains("key add"));
        assert_eq!(add(&path, "no such user").unwrap_err().code(), Der::NONEXIST);
        let (first, second) = (add(&path, "root").unwrap(), add(&path, "root").unwrap());
        remove(&path, &first.0).unwrap();
        assert_eq!(remove(&path, &first.0).unwrap_err().code(), Der::NONEXIST);
        let keys = read(&path).unwrap();
        assert_eq!((keys.len(), keys[&second.0].secret.expose()), (1, second.1.as_str()));
        assert!(fs::read_to_string(&path).unwrap().starts_with('#'));
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        assert!(read(&path).unwrap_err().message().contains("chmod"));
    }

    /// Aim: quotes count only around a user's name.
    #[test]
    fn a_name_with_spaces() {
        assert_eq!(
            Vec::from_iter(fields(r#" A "secret "Dora Lee@corp" # "note""#)),
            ["A", "\"secret", "Dora Lee@corp"]
        );
    }

    /// Aim: a wrong line is named by its number, and its secret is in no message.
    #[test]
    fn wrong_lines() {
        let good = "A\tvery-secret-0123456789  root # the first\n";
        for line in ["B very-secret-0123456789", "B very-secret root", "B/ very-secret-0123456789 root", good] {
            let error = parse(&format!("{good}\n{line}"), Path::new("keys")).unwrap_err();
            assert!(error.message().contains("line 3") && !error.message().contains("very"), "{error}");
        }
    }
}
