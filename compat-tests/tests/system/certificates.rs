//! A system with certificates.

use crate::engines::Engines;
use crate::harness::text;

/// Aim: with certificates from `daos_server certs generate` a system is formatted, administered and used, and what was
/// done stands in the log; whoever has none is told so; a user counts only as long as the agent's certificate is there.
#[test]
fn secured_system() {
    let system = Engines::start_secured(2);
    system.said("dmg", &["pool", "create", "tank", "--scm-size", "128M"]);
    system.said("daos", &["container", "create", "tank", "posix", "--type", "POSIX"]);
    system.said("dmg", &["pool", "query", "tank"]);
    let log = system.read("server.log");
    let done =
        |line: &&str| line.contains("INFO admin at 127.0.0.1:") && line.ends_with("PoolCreate on pool \"tank\": done");
    assert_eq!(log.lines().filter(done).count(), 1, "{log}");

    let agent = system.path("agent.yml").display().to_string();
    let refused = |tool: &str, arguments: &[&str], words: &str| {
        let output = system.tool(tool, arguments);
        let said = text(&output.stderr);
        assert!(!output.status.success() && said.contains(words), "{tool} {arguments:?}: {said}");
    };
    refused("dmg", &["-i", "system", "query"], "this daos_server wants certificates");
    refused("dmg", &["-i", "storage", "scan"], "this daos_server wants certificates");
    refused("daos_agent", &["-i", "dump-attachinfo", "--config-path", &agent], "this daos_server wants certificates");

    let certificate = system.path("daosCA/certs/clients/agent.crt");
    let aside = system.path("aside.crt");
    std::fs::rename(&certificate, &aside).expect("renamed");
    refused("daos", &["container", "list", "tank"], "DER_NO_CERT");
    std::fs::rename(&aside, &certificate).expect("renamed");
    system.said("daos", &["container", "list", "tank"]);
}

/// Aim: the manual's three steps renew all certificates while the system runs and is used; afterwards the old ones are worthless.
#[test]
fn renewal() {
    let system = Engines::start_secured(2);
    system.said("dmg", &["pool", "create", "tank", "--scm-size", "128M"]);
    system.said("daos_server", &["certs", "generate", &system.path("new").display().to_string()]);
    let (installed, new) = (system.path("daosCA/certs"), |name: &str| system.read(&format!("new/daosCA/certs/{name}")));
    let old = |name: &str| system.read(&format!("daosCA/certs/{name}"));
    let install = |files: &[(&str, String)]| {
        for (name, content) in files {
            let (file, beside) = (installed.join(name), installed.join("beside"));
            std::fs::write(&beside, content).expect("written");
            std::fs::set_permissions(&beside, file.metadata().expect("installed").permissions()).expect("a mode");
            std::fs::rename(beside, file).expect("replaced");
        }
    };
    let works = || {
        system.tool("dmg", &["pool", "query", "tank"]).status.success()
            && system.tool("daos", &["container", "list", "tank"]).status.success()
    };
    let (trusted, old_admin) =
        (["daosCA.crt", "clients/agent.crt"], ["admin.crt", "admin.key"].map(|name| (name, old(name))));

    install(&trusted.map(|name| (name, old(name) + &new(name))));
    assert!(works());
    for own in [["agent.crt", "agent.key"], ["server.crt", "server.key"], ["admin.crt", "admin.key"]] {
        install(&own.map(|name| (name, new(name))));
        assert!(works(), "{own:?}");
    }
    install(&trusted.map(|name| (name, new(name))));
    assert!(works());
    install(&old_admin);
    assert!(!works());
}
