//! Aim: a control plane with certificates: who gets in and who doesn't, what each is told, and who may do what.

#[allow(dead_code)] // Some of it is for other tests.
mod support;

use daos_common::{Der, Error};
use daos_proto::Message;
use daos_proto::auth::{Credential, Sys, Token};
use daos_proto::control::status::error_of;
use daos_proto::control::{Caller, Component, TransportConfig, ask_mgmt};
use daos_proto::mgmt::*;
use daos_server::access::credential;
use daos_server::certs::{Authority, generate};
use daos_server::system::member::MemberState;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use support::{Host, configure, until};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

const DAY: Duration = Duration::from_secs(24 * 3600);

/// The certificates in `certs`, as `component` would use them.
fn transport(certs: &Path, component: Component) -> TransportConfig {
    let file = |end: &str| certs.join(format!("{}.{end}", component.name()));
    let ca_cert = certs.join("daosCA.crt");
    TransportConfig { component, allow_insecure: false, ca_cert, cert: file("crt"), key: file("key") }
}

fn caller(certs: &Path, component: Component) -> Caller {
    Caller::new(&transport(certs, component))
}

/// Puts a file in the place of another.
fn put(path: &Path, mode: u32, text: &str) {
    let new = path.with_extension("new");
    std::fs::write(&new, text).unwrap();
    std::fs::set_permissions(&new, PermissionsExt::from_mode(mode)).unwrap();
    std::fs::rename(&new, path).unwrap();
}

/// Certificates of `authority` in the folder `name`: each component's own, but `used` for that of the administrator.
fn certificates_of(
    dir: &Path,
    name: &str,
    authority: &Authority,
    used: (Component, std::ops::Range<SystemTime>),
) -> PathBuf {
    let certs = dir.join(name);
    std::fs::create_dir_all(&certs).unwrap();
    put(&certs.join("daosCA.crt"), 0o644, &authority.certificate());
    let (certificate, key) = authority.certify(used.0, used.1).unwrap();
    put(&certs.join("admin.crt"), 0o644, &certificate);
    put(&certs.join("admin.key"), 0o400, &key);
    certs
}

async fn start(dir: &Path, certs: &Path) -> Host {
    let (mut config, listener) = configure(dir, 0, None).await;
    config.transport = transport(certs, Component::Server);
    Host::start(config, listener).await
}

/// What the system answers an administrator, a refusal mostly: without engines there is no database.
async fn ask(address: &str, caller: &Caller) -> Error {
    let hosts = [address.to_string()];
    let answer = ask_mgmt(&hosts, caller, support::LIMIT, |mut client| async move {
        client.list_pools(ListPoolsReq::default()).await
    });
    answer.await.unwrap_err()
}

/// Aim: the tool's files have upstream's names and safe permissions, are good for their components, and aren't
/// overwritten.
#[test]
fn generated_files() {
    let dir = tempfile::tempdir().unwrap();
    let home = generate(dir.path()).unwrap();
    let mode = |name: &str| std::fs::metadata(home.join(name)).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(""), mode("private"), mode("private/daosCA.key")), (0o700, 0o700, 0o400));
    assert_eq!((mode("certs/clients/agent.crt"), mode("certs/server.key")), (0o644, 0o400));
    for component in [Component::Server, Component::Agent, Component::Admin] {
        assert!(caller(&home.join("certs"), component).certificates().unwrap().is_some());
    }
    assert_eq!(generate(dir.path()).unwrap_err().code(), Der::EXIST);
}

/// Aim: a certificate is a warning from 30 days before its end, and an error after it.
#[test]
fn expiry_is_announced() {
    use daos_proto::health::Severity;
    let dir = tempfile::tempdir().unwrap();
    let (mut params, end) = (rcgen::CertificateParams::default(), rcgen::date_time_ymd(2040, 1, 31));
    params.not_after = end;
    let file = dir.path().join("agent.crt");
    put(&file, 0o644, &params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem());
    let at = |year, month, day| {
        let now = std::time::UNIX_EPOCH
            + std::time::Duration::from_secs(rcgen::date_time_ymd(year, month, day).unix_timestamp() as u64);
        daos_proto::control::expiry::of_trusted(&file, now).map(|it| it.severity())
    };
    assert_eq!(
        [at(2039, 12, 31), at(2040, 1, 1), at(2040, 2, 1)],
        [None, Some(Severity::Warning), Some(Severity::Error)]
    );
}

/// Aim: each component gets as far as its certificate allows, and is told who may do what it may not.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rights() {
    let dir = tempfile::tempdir().unwrap();
    let certs = generate(dir.path()).unwrap().join("certs");
    let host = start(dir.path(), &certs).await;
    let client = async |component| caller(&certs, component).mgmt(&host.address).await.unwrap();
    let mut admin = client(Component::Admin).await;
    let mut agent = client(Component::Agent).await;
    let mut server = client(Component::Server).await;
    let no_database = |status: tonic::Status| assert_eq!(error_of(&status).code(), Der::NO_SERVICE, "{status}");
    no_database(admin.pool_evict(PoolEvictReq::default()).await.unwrap_err());
    no_database(agent.pool_evict(PoolEvictReq::default()).await.unwrap_err());
    no_database(server.list_pools(ListPoolsReq::default()).await.unwrap_err());
    let refused = |status: tonic::Status, who: &str| {
        let error = error_of(&status);
        assert!(error.code() == Der::NO_PERM && error.message().contains(who), "{error}");
    };
    refused(
        agent.pool_destroy(PoolDestroyReq::default()).await.unwrap_err(),
        "agent may not call /mgmt.MgmtSvc/PoolDestroy: admin",
    );
    refused(server.pool_evict(PoolEvictReq::default()).await.unwrap_err(), "admin or agent may");
    refused(admin.join(JoinReq::default()).await.unwrap_err(), "server may");
    host.stop().await;
}

/// Aim: whoever has no good certificate stays out, on whichever side it is missing, and is told what is wrong.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusals() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path();
    let now = SystemTime::now();
    let (good, other) = (Authority::new(now - DAY..now + DAY).unwrap(), Authority::new(now - DAY..now + DAY).unwrap());
    let certs = certificates_of(path, "good", &good, (Component::Admin, now - DAY..now + DAY));
    let (certificate, key) = good.certify(Component::Server, now - DAY..now + DAY).unwrap();
    put(&certs.join("server.crt"), 0o644, &certificate);
    put(&certs.join("server.key"), 0o400, &key);
    let host = start(path, &certs).await;
    assert_eq!(ask(&host.address, &caller(&certs, Component::Admin)).await.code(), Der::NO_SERVICE);

    // Found by the owner, before anybody is asked.
    let own = async |used, words: &str| {
        let certs = certificates_of(path, "own", &good, used);
        let error = ask(&host.address, &caller(&certs, Component::Admin)).await;
        assert!(error.code() == Der::BAD_CERT && error.message().contains(words), "{error}");
        assert!(error.message().contains("admin.crt"), "{error}");
    };
    own((Component::Admin, now - 2 * DAY..now - DAY), "has expired").await;
    own((Component::Admin, now + DAY..now + 2 * DAY), "isn't valid yet").await;
    own((Component::Agent, now - DAY..now + DAY), "its CommonName is \"agent\"; that of dmg needs \"admin\"").await;
    let flaws = certificates_of(path, "flaws", &good, (Component::Admin, now - DAY..now + DAY));
    let flaw = async |code, words: &str| {
        let error = ask(&host.address, &caller(&flaws, Component::Admin)).await;
        assert!(error.code() == code && error.message().contains(words), "{error}");
    };
    put(&flaws.join("admin.key"), 0o400, &key);
    flaw(Der::BAD_CERT, "it isn't the key of").await;
    put(&flaws.join("admin.key"), 0o444, &key);
    flaw(Der::NO_PERM, "at most 440 (chmod 440").await;
    std::fs::remove_file(flaws.join("admin.key")).unwrap();
    flaw(Der::NO_CERT, "admin.key isn't there: make certificates with `daos_server certs generate`").await;
    put(&flaws.join("admin.crt"), 0o644, &other.certify(Component::Admin, now - DAY..now + DAY).unwrap().0);
    put(&flaws.join("admin.key"), 0o400, &key);
    flaw(Der::BAD_CERT, "another authority").await;

    // Found by the other side: the authorities have the same name, and other keys.
    let strange = certificates_of(path, "strange", &other, (Component::Admin, now - DAY..now + DAY));
    let error = ask(&host.address, &caller(&strange, Component::Admin)).await;
    assert!(error.code() == Der::BAD_CERT && error.message().contains("another authority"), "{error}");
    put(&strange.join("daosCA.crt"), 0o644, &format!("{}{}", other.certificate(), good.certificate()));
    let error = ask(&host.address, &caller(&strange, Component::Admin)).await;
    assert!(error.code() == Der::BAD_CERT && error.message().contains("refuses"), "{error}");
    assert!(error.message().contains("another authority"), "{error}");

    let plain = ask(&host.address, &Caller::insecure(Component::Admin)).await;
    assert!(plain.message().contains("this daos_server wants certificates"), "{plain}");
    host.stop().await;

    let dir = tempfile::tempdir().unwrap();
    let (config, listener) = configure(dir.path(), 0, None).await;
    let host = Host::start(config, listener).await;
    let error = ask(&host.address, &caller(&certs, Component::Admin)).await;
    assert!(error.code() == Der::BAD_CERT && error.message().contains("runs with `allow_insecure: true`"), "{error}");
    host.stop().await;
}

/// Aim: the engines of a second host join through the first, are told of all, and are stopped and started from there.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_hosts() {
    let (dir_a, dir_b) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let certs = generate(dir_a.path()).unwrap().join("certs");
    let with_engine = async |dir: &Path, first: Option<&str>| {
        let (mut config, listener) = configure(dir, 1, first).await;
        config.transport = transport(&certs, Component::Server);
        Host::start(config, listener).await
    };
    let a = with_engine(dir_a.path(), None).await;
    a.wait(MemberState::Joined).await;
    let b = with_engine(dir_b.path(), Some(&a.address)).await;
    b.wait(MemberState::Joined).await;
    until("the whole group map on the second host", || {
        b.script.lock().unwrap().group.get(&0).is_some_and(|map| map.engines.len() == 2)
    })
    .await;
    let mut admin = caller(&certs, Component::Admin).mgmt(&a.address).await.unwrap();
    let stopped = admin.system_stop(SystemStopReq::default()).await.unwrap().into_inner();
    assert!(stopped.results.len() == 2 && stopped.results.iter().all(|result| !result.errored), "{stopped:?}");
    let started = admin.system_start(SystemStartReq::default()).await.unwrap().into_inner();
    assert!(started.results.iter().all(|result| result.state == "joined"), "{started:?}");
    b.stop().await;
    a.stop().await;
}

/// Aim: silent connections hold up nobody, and have 10 seconds to show a certificate.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_connections() {
    let dir = tempfile::tempdir().unwrap();
    let certs = generate(dir.path()).unwrap().join("certs");
    let host = start(dir.path(), &certs).await;
    let mut silent = Vec::new();
    for _ in 0..300 {
        silent.push(TcpStream::connect(&host.address).await.unwrap());
    }
    assert_eq!(ask(&host.address, &caller(&certs, Component::Admin)).await.code(), Der::NO_SERVICE);
    // The answer did not wait until they were cut off.
    assert_eq!(silent[299].try_read(&mut [0]).unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
    let end = tokio::time::timeout(Duration::from_secs(20), silent[0].read(&mut [0])).await;
    assert!(matches!(end, Ok(Ok(0) | Err(_))), "{end:?}");
    drop(silent);
    host.stop().await;
}

/// Aim: new certificates count without a restart; connections go on; a change that isn't whole yet does no harm.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changed_certificates() {
    let (dir, next) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let certs = generate(dir.path()).unwrap().join("certs");
    let next = generate(next.path()).unwrap().join("certs");
    let host = start(dir.path(), &certs).await;
    let (old, new) = (caller(&certs, Component::Admin), caller(&next, Component::Admin));
    let mut open = old.mgmt(&host.address).await.unwrap();
    let replace = |name: &str, mode| put(&certs.join(name), mode, &std::fs::read_to_string(next.join(name)).unwrap());
    replace("server.crt", 0o644);
    assert_eq!(ask(&host.address, &old).await.code(), Der::NO_SERVICE);
    replace("server.key", 0o400);
    replace("daosCA.crt", 0o644);
    assert_eq!(ask(&host.address, &new).await.code(), Der::NO_SERVICE);
    let still = open.list_pools(ListPoolsReq::default()).await.unwrap_err();
    assert_eq!(error_of(&still).code(), Der::NO_SERVICE, "{still}");
    host.stop().await;
}

fn signed(agent: &Caller, user: impl Into<Vec<u8>>) -> Credential {
    let token = Token { flavor: 1, data: user.into() };
    let data = agent.certificates().unwrap().unwrap().sign(&token.encode_to_vec()).unwrap();
    Credential { token: Some(token), verifier: Some(Token { flavor: 1, data }), origin: "agent".into() }
}

/// Aim: a credential counts as its agent signed it, soon after that, and no other way.
#[test]
fn credentials() {
    let (dir, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let certs = generate(dir.path()).unwrap().join("certs");
    let elsewhere = generate(elsewhere.path()).unwrap().join("certs");
    let clients = certs.join("clients");
    let server = caller(&certs, Component::Server);
    let check = |credential: &Credential| {
        credential::check(Some(credential.clone()), &server, &clients).map_err(|error| error.code())
    };
    let good = signed(&caller(&certs, Component::Agent), "joe");
    assert_eq!(check(&good), Ok(good.token.clone().unwrap()));

    let other_token = Credential { token: Some(Token { flavor: 1, data: b"root".to_vec() }), ..good.clone() };
    let mut other_signature = good.clone();
    other_signature.verifier.as_mut().unwrap().data[9] ^= 1;
    let other_key = signed(&caller(&elsewhere, Component::Agent), "joe");
    let digest = signed_by_nobody("joe");
    for forged in [other_token, other_signature, other_key, digest, Credential { verifier: None, ..good.clone() }] {
        assert_eq!(check(&forged), Err(Der::NO_PERM), "{forged:?}");
    }
    let made = |seconds: i64| {
        let stamp = UNIX_EPOCH.elapsed().unwrap().as_secs().checked_add_signed(seconds).unwrap();
        check(&signed(&caller(&certs, Component::Agent), Sys { stamp, ..Sys::default() }.encode_to_vec())).map(drop)
    };
    assert_eq!([-400, -200, 200, 400].map(made), [Err(Der::NO_PERM), Ok(()), Ok(()), Err(Der::NO_PERM)]);
    let from = |origin: &str| check(&Credential { origin: origin.into(), ..good.clone() });
    assert_eq!(from("agent2"), Err(Der::NO_CERT));
    assert_eq!(from("admin"), Err(Der::BAD_CERT), "an administrator vouches for nobody");
    for place in ["../clients/agent", "", "/etc/agent", ".agent", "a\0b"] {
        assert_eq!(from(place), Err(Der::NO_PERM), "{place:?}");
    }
    put(&clients.join("agent.crt"), 0o644, &std::fs::read_to_string(elsewhere.join("agent.crt")).unwrap());
    assert_eq!(check(&signed(&caller(&elsewhere, Component::Agent), "joe")), Err(Der::BAD_CERT), "another authority");
    credentials_of_expired_agents(dir.path());
}

fn signed_by_nobody(user: &str) -> Credential {
    use sha2::{Digest, Sha512};
    let token = Token { flavor: 1, data: user.into() };
    let data = Sha512::digest(token.encode_to_vec()).to_vec();
    let credential =
        Credential { token: Some(token), verifier: Some(Token { flavor: 1, data }), origin: "agent".into() };
    let plain = Caller::insecure(Component::Server);
    assert!(credential::check(Some(credential.clone()), &plain, Path::new("")).is_ok(), "good without certificates");
    credential
}

fn credentials_of_expired_agents(dir: &Path) {
    let now = SystemTime::now();
    let authority = Authority::new(now - DAY..now + DAY).unwrap();
    let certs = dir.join("short");
    std::fs::create_dir(&certs).unwrap();
    put(&certs.join("daosCA.crt"), 0o644, &authority.certificate());
    let write = |component: Component, valid| {
        let (certificate, key) = authority.certify(component, valid).unwrap();
        put(&certs.join(format!("{}.crt", component.name())), 0o644, &certificate);
        put(&certs.join(format!("{}.key", component.name())), 0o400, &key);
    };
    write(Component::Server, now - DAY..now + DAY);
    write(Component::Agent, now - DAY..now + Duration::from_secs(2));
    let (server, agent) = (caller(&certs, Component::Server), caller(&certs, Component::Agent));
    let credential = signed(&agent, "joe");
    std::thread::sleep(Duration::from_secs(3));
    let late = credential::check(Some(credential), &server, &certs).unwrap_err();
    assert!(late.code() == Der::BAD_CERT && late.message().contains("has expired"), "{late}");
}

/// Aim: the certificates that a site has from upstream's script are good here: RSA with 3072 bits, SHA-512, a text before
/// the certificate.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rsa_certificates() {
    let dir = tempfile::tempdir().unwrap();
    let certs = dir.path();
    let openssl = |line: &str| {
        let output = Command::new("openssl").current_dir(certs).args(line.split(' ')).output().expect("openssl runs");
        assert!(output.status.success(), "openssl {line}: {}", String::from_utf8_lossy(&output.stderr));
    };
    openssl(
        "req -x509 -newkey rsa:3072 -sha512 -nodes -days 9 -subj /O=DAOS/CN=DAOS-CA -keyout daosCA.key -out daosCA.crt",
    );
    for (name, usage) in [("server", "serverAuth,clientAuth"), ("agent", "clientAuth"), ("admin", "clientAuth")] {
        let usage = format!("keyUsage=critical,digitalSignature,keyEncipherment\nextendedKeyUsage={usage}\n");
        std::fs::write(certs.join("usage"), usage).unwrap();
        openssl(&format!(
            "req -new -newkey rsa:3072 -nodes -subj /O=DAOS/CN={name} -keyout {name}.key -out {name}.csr"
        ));
        openssl(&format!(
            "x509 -req -in {name}.csr -CA daosCA.crt -CAkey daosCA.key -CAcreateserial -days 9 -sha512 -extfile usage -text \
             -out {name}.crt"
        ));
        std::fs::set_permissions(certs.join(format!("{name}.key")), PermissionsExt::from_mode(0o400)).unwrap();
    }
    let credential = signed(&caller(certs, Component::Agent), "joe");
    let server = caller(certs, Component::Server);
    assert!(credential::check(Some(credential), &server, certs).is_ok());
    let host = start(dir.path(), certs).await;
    assert_eq!(ask(&host.address, &caller(certs, Component::Admin)).await.code(), Der::NO_SERVICE);
    host.stop().await;
}
