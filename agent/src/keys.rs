//! Master keys, with which the agent wraps and unwraps the data keys of encrypted containers. They never leave it.
//!
//! They come from a file or from the output of a command, anew for each call, so a rotation needs no restart. Each line has a name and 64
//! hexadecimal digits; `#` begins a comment. The last key wraps; any unwraps what has its name.

use crate::config::KeySource;
use daos_common::data_format::{KEY_BYTES, check_key_name};
use daos_common::{Der, Error, Result, hex};
use daos_proto::auth::DataKey;
use daos_proto::drpc::Peer;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::rand::{SecureRandom, SystemRandom};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::Semaphore;
use zeroize::Zeroizing;

const TEXT_BYTES_MAX: u64 = 1 << 20;
/// Below the minute that clients wait.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
/// Every user can make the agent run the command.
static COMMANDS: Semaphore = Semaphore::const_new(8);

/// The master keys, oldest first; at least one.
struct MasterKeys(Vec<(String, LessSafeKey)>);

impl KeySource {
    /// Wraps a data key with the newest master key.
    ///
    /// # Errors
    /// `INVAL`: no data key; as [`KeySource::unwrap`].
    pub async fn wrap(&self, peer: Peer, request: DataKey) -> Result<DataKey> {
        let mut key = Zeroizing::new(request.key);
        if key.len() != KEY_BYTES {
            return Err(Der::INVAL.err(format!("a data key of {} bytes; it has {KEY_BYTES}", key.len())));
        }
        let keys = self.load(peer).await?;
        let (name, master) = keys.0.last().expect("there is at least one");
        let mut nonce = [0; NONCE_LEN];
        SystemRandom::new().fill(&mut nonce).map_err(|_| Der::MISC.err("the kernel gives no random bytes"))?;
        let tag = master.seal_in_place_separate_tag(Nonce::assume_unique_for_key(nonce), Aad::from(name), &mut key);
        let wrapped = [&nonce, &key[..], tag.expect("AES-GCM takes 32 bytes").as_ref()].concat();
        Ok(DataKey { master: name.clone(), wrapped, ..DataKey::default() })
    }

    /// Unwraps a data key.
    ///
    /// # Errors
    /// `NO_PERM`: there is no such master key, it is another one, or the keys can't be had; `INVAL`: malformed keys or request.
    pub async fn unwrap(&self, peer: Peer, request: DataKey) -> Result<DataKey> {
        let name = &request.master;
        check_key_name(name)?;
        let (nonce, sealed) =
            request.wrapped.split_first_chunk().ok_or_else(|| Der::INVAL.err("no wrapped data key"))?;
        let keys = self.load(peer).await?;
        let Some((_, master)) = keys.0.iter().find(|(own, _)| own == name) else {
            return Err(Der::NO_PERM.err(format!("{} has no master key {name}: add it there", self.name())));
        };
        let mut sealed = Zeroizing::new(sealed.to_vec());
        match master.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(name), &mut sealed) {
            Ok(key) => Ok(DataKey { key: key.to_vec(), ..DataKey::default() }),
            Err(_) => Err(Der::NO_PERM.err(format!(
                "master key {name} of {} is the wrong key: get the one of that name that the container was encrypted with",
                self.name()
            ))),
        }
    }

    fn name(&self) -> String {
        match self {
            KeySource::None => "daos_agent.yml".to_owned(),
            KeySource::File(path) => format!("key file {}", path.display()),
            KeySource::Command(program, _) => format!("key command {program}"),
        }
    }

    async fn load(&self, peer: Peer) -> Result<MasterKeys> {
        let text = match self {
            KeySource::None => {
                Err(Der::NO_PERM.err("no master keys: set encryption_key_file or encryption_key_command"))
            }
            KeySource::File(path) => read_file(path).await,
            KeySource::Command(program, arguments) => {
                let late = |_| Der::NO_PERM.err(format!("it didn't end within {} s", COMMAND_TIMEOUT.as_secs()));
                tokio::time::timeout(COMMAND_TIMEOUT, run(program, arguments, peer)).await.map_err(late).flatten()
            }
        };
        text.and_then(|text| MasterKeys::parse(&text)).map_err(|error| error.at(self.name()))
    }
}

fn unavailable(error: std::io::Error) -> Error {
    Der::NO_PERM.err(error.to_string())
}

async fn read_all(source: impl AsyncRead + Unpin) -> Result<Zeroizing<Vec<u8>>> {
    let mut text = Zeroizing::new(Vec::with_capacity(4096));
    source.take(TEXT_BYTES_MAX + 1).read_to_end(&mut text).await.map_err(unavailable)?;
    match text.len() as u64 > TEXT_BYTES_MAX {
        true => Err(Der::INVAL.err("more than 1 MiB, so these are no keys")),
        false => Ok(text),
    }
}

async fn read_file(path: &Path) -> Result<Zeroizing<Vec<u8>>> {
    let file = tokio::fs::File::open(path).await.map_err(unavailable)?;
    if file.metadata().await.map_err(unavailable)?.permissions().mode() & 0o007 != 0 {
        return Err(Der::NO_PERM
            .err("all users have access to it: chmod it to 600, and replace its keys if they may have read it"));
    }
    read_all(file).await
}

async fn run(program: &str, arguments: &[String], peer: Peer) -> Result<Zeroizing<Vec<u8>>> {
    let _permit = COMMANDS.acquire().await;
    let mut command = tokio::process::Command::new(program);
    command.args(arguments).env("DAOS_KEY_UID", peer.uid.to_string()).env("DAOS_KEY_GID", peer.gid.to_string());
    let mut child =
        command.stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true).spawn().map_err(unavailable)?;
    let text = read_all(child.stdout.take().expect("it is piped")).await?;
    match child.wait().await.map_err(unavailable)? {
        status if status.success() => Ok(text),
        status => Err(Der::NO_PERM.err(format!("it gave user {} no keys ({status})", peer.uid))),
    }
}

impl MasterKeys {
    /// Messages name the line, never its text.
    fn parse(bytes: &[u8]) -> Result<MasterKeys> {
        let text = str::from_utf8(bytes).map_err(|_| Der::INVAL.err("it isn't text: save it as UTF-8"))?;
        let mut keys: Vec<(String, LessSafeKey)> = Vec::new();
        for (line, number) in text.trim_start_matches('\u{feff}').replace("\r\n", "\n").split(['\n', '\r']).zip(1..) {
            let wrong = |what: &str| Der::INVAL.err(format!("line {number}: {what}"));
            let form = || wrong("expected a name and 64 hexadecimal digits, such as `openssl rand -hex 32` prints");
            let (name, digits) =
                match line.split('#').next().unwrap_or_default().split_whitespace().collect::<Vec<_>>()[..] {
                    [] => continue,
                    [name, digits] => (name, digits),
                    _ => return Err(form()),
                };
            check_key_name(name).map_err(|error| wrong(error.message()))?;
            let key = hex::decode(digits).map(Zeroizing::new).ok_or_else(form)?;
            let key = UnboundKey::new(&AES_256_GCM, &key).map_err(|_| form())?;
            if keys.iter().any(|(other, _)| other == name) {
                return Err(wrong("an earlier key has this name: give each its own"));
            }
            keys.push((name.to_owned(), LessSafeKey::new(key)));
        }
        if keys.is_empty() { Err(Der::INVAL.err("it has no key")) } else { Ok(MasterKeys(keys)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: Peer = Peer { pid: 1, uid: 1234, gid: 5 };

    fn script(text: &str) -> KeySource {
        KeySource::Command("sh".to_owned(), vec!["-c".to_owned(), text.to_owned()])
    }

    fn clear() -> DataKey {
        DataKey { key: vec![9; KEY_BYTES], ..DataKey::default() }
    }

    /// Aim: the last key wraps, older ones still unwrap, and a missing or different one is named.
    #[tokio::test]
    async fn keys_rotate() {
        let keys = |lines: &[(&str, &str)]| {
            script(&lines.iter().map(|(name, digit)| format!("echo {name} {};", digit.repeat(64))).collect::<String>())
        };
        let (old, both) = (keys(&[("a", "1")]), keys(&[("a", "1"), ("b", "F")]));
        let (first, second) = (old.wrap(PEER, clear()).await.unwrap(), both.wrap(PEER, clear()).await.unwrap());
        assert_eq!((&first.master[..], &second.master[..]), ("a", "b"));
        assert_eq!(both.unwrap(PEER, first.clone()).await.unwrap(), clear());
        assert_eq!(both.unwrap(PEER, second.clone()).await.unwrap(), clear());
        assert!(old.unwrap(PEER, second).await.unwrap_err().message().contains("no master key b"));
        assert!(keys(&[("a", "2")]).unwrap(PEER, first).await.unwrap_err().message().contains("wrong key"));
    }

    /// Aim: a data key that was wrapped as stored containers have it, here with OpenSSL, is unwrapped.
    #[tokio::test]
    async fn a_stored_key_is_unwrapped() {
        let digits = "000000000000000000000000cdc3176ee8a694900813b40cd2fbd386f8698697f1ad57e570ec4a920d54995772662d5a258d\
                 b2fe784bd062917b1724";
        let stored = DataKey { master: "a".to_owned(), wrapped: hex::decode(digits).unwrap(), ..DataKey::default() };
        assert_eq!(script(&format!("echo a {}", "1".repeat(64))).unwrap(PEER, stored).await.unwrap(), clear());
    }

    /// Aim: the command learns who asks and can refuse; a file that all can read is refused.
    #[tokio::test]
    async fn sources_can_refuse() {
        let choosy = script(&format!("test $DAOS_KEY_UID = 1234 && echo k {}", "0".repeat(64)));
        assert!(choosy.wrap(PEER, clear()).await.is_ok());
        assert_eq!(choosy.wrap(Peer { uid: 1, ..PEER }, clear()).await.unwrap_err().code(), Der::NO_PERM);
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("k {}", "0".repeat(64))).unwrap();
        let source = KeySource::File(file.path().into());
        assert!(source.wrap(PEER, clear()).await.is_ok());
        std::fs::set_permissions(&file, PermissionsExt::from_mode(0o644)).unwrap();
        assert!(source.wrap(PEER, clear()).await.unwrap_err().message().contains("chmod"));
    }

    /// Aim: keys are read as editors save them; a malformed line is named by its number, and its text stays out of the message.
    #[test]
    fn lines() {
        let key = "5a".repeat(32);
        let parsed = MasterKeys::parse(format!("\u{feff}# keys\r\n\r\n a\t{key} # old\r\nb {key}").as_bytes());
        assert_eq!(parsed.unwrap().0.iter().map(|(name, _)| &name[..]).collect::<Vec<_>>(), ["a", "b"]);
        for line in
            [key.clone(), format!("{key}! b"), format!("b {key}00"), format!("b {}x", &key[1..]), format!("a {key}")]
        {
            let error = MasterKeys::parse(format!("a {key}\n{line}\n").as_bytes()).err().unwrap();
            assert!(error.message().starts_with("line 2") && !error.message().contains("5a5a"), "{error}");
        }
        assert!(MasterKeys::parse(b"# none\n").is_err());
    }
}
