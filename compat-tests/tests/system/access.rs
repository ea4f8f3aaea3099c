//! What owners, groups and others may do with pools and containers, against the rules as they are written down here; and handles
//! that somebody made up.
//!
//! Each user is a process of its own with a user id of its own, which daos_agent vouches for by `client_user_map`.

use crate::harness::{System, is_root, stage, text};
use daos_common::hex;
use daos_launcher::Daemon;
use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Name, user id, groups. ann owns everything, with the group staff.
const PEOPLE: [(&str, u32, &[&str]); 6] = [
    ("ann", 70_001, &["staff"]),
    ("bob", 70_002, &["staff"]),
    ("cid", 70_003, &["people"]),
    ("dan", 70_004, &["guests", "crew"]),
    ("eve", 70_005, &["people"]),
    ("zoe", 70_006, &["people"]),
];
/// An entry of each kind.
const KINDS: [&str; 5] = ["OWNER@", "GROUP@", "cid@", "guests@", "EVERYONE@"];
/// How long a condition is waited for.
const LIMIT: Duration = Duration::from_secs(60);

/// A system whose users are those above.
struct World {
    people: Vec<Person>,
    _agent: Daemon,
    folder: TempDir,
    system: System,
}

/// A user's process.
struct Person {
    name: &'static str,
    groups: &'static [&'static str],
    process: Child,
    tell: ChildStdin,
    hear: BufReader<ChildStdout>,
}

impl World {
    fn new() -> Option<World> {
        if !is_root("only root can act as other users") {
            return None;
        }
        let system = System::start(&["--size", "512M", "--data-size", "0"]);
        system.tool("dmg", &["pool", "destroy", "dev", "--recursive", "--force"]);
        // Every user must be able to read it.
        let folder = tempfile::Builder::new().prefix("daos").tempdir_in("/tmp").expect("a temporary folder");
        fs::set_permissions(folder.path(), Permissions::from_mode(0o755)).expect("permissions");
        for name in ["libdaos.so.2", "libdfs.so", "libdaos_common.so", "libgurt.so.4", "libduns.so"] {
            let _ = fs::copy(stage().join("lib").join(name), folder.path().join(name));
        }
        fs::copy(env!("CARGO_BIN_EXE_access-probe"), folder.path().join("probe")).expect("the probe");
        let agent = start_agent(&system, folder.path());
        let people = PEOPLE.iter().map(|(name, uid, groups)| Person::new(folder.path(), name, *uid, groups)).collect();
        Some(World { people, _agent: agent, folder, system })
    }

    fn person(&mut self, name: &str) -> &mut Person {
        self.people.iter_mut().find(|person| person.name == name).expect("one of them")
    }

    fn dmg(&self, arguments: &[&str]) {
        let output = self.system.tool("dmg", arguments);
        assert!(output.status.success(), "dmg {arguments:?}: {}{}", text(&output.stdout), text(&output.stderr));
    }

    fn make_pool(&self, name: &str, acl: &Acl) {
        self.dmg(&["pool", "create", name, "--scm-size", "96MiB", "-u", "ann@", "-g", "staff@"]);
        self.set_pool_acl(name, acl);
    }

    fn set_pool_acl(&self, pool: &str, acl: &Acl) {
        let file = self.folder.path().join("acl");
        fs::write(&file, acl.text("\n")).expect("a file");
        self.dmg(&["pool", "overwrite-acl", pool, "-a", &file.display().to_string()]);
    }
}

impl Drop for World {
    fn drop(&mut self) {
        for child in self.people.iter_mut().map(|person| &mut person.process) {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Starts an agent like the system's own that knows the users.
fn start_agent(system: &System, folder: &Path) -> Daemon {
    let mut config = fs::read_to_string(system.dir().join("daos_agent.yml")).expect("the agent's configuration");
    config.push_str("\ncredential_config:\n  client_user_map:\n");
    for (name, uid, groups) in PEOPLE {
        let groups = groups.join(", ");
        let first = groups.split(',').next().unwrap_or_default();
        config.push_str(&format!("    {uid}: {{user: {name}, group: {first}, groups: [{groups}]}}\n"));
    }
    let (file, run) = (folder.join("agent.yml"), folder.join("run"));
    fs::write(&file, config).expect("a file");
    let mut command = system.command(stage().join("bin/daos_agent"));
    command.arg("-o").arg(&file).arg("-s").arg(&run).arg("-l").arg(folder.join("agent.log"));
    let mut agent = Daemon::start(&mut command, &system.path("other_agent.out"));
    agent.wait_until("the agent listens", || run.join("daos_agent.sock").exists());
    agent
}

impl Person {
    fn new(folder: &Path, name: &'static str, uid: u32, groups: &'static [&'static str]) -> Person {
        let mut command = Command::new(folder.join("probe"));
        command.uid(uid).gid(uid).env_clear().current_dir("/");
        command.env("LD_LIBRARY_PATH", folder).env("DAOS_AGENT_DRPC_DIR", folder.join("run"));
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.spawn().expect("the probe runs");
        let tell = process.stdin.take().expect("piped");
        let hear = BufReader::new(process.stdout.take().expect("piped"));
        Person { name, groups, process, tell, hear }
    }

    /// What comes of an action: `ok`, with what it found, or the name of the error.
    fn does(&mut self, action: &str) -> String {
        writeln!(self.tell, "{action}").expect("the probe listens");
        let mut answer = String::new();
        self.hear.read_line(&mut answer).expect("the probe answers");
        assert!(!answer.is_empty(), "the probe of {} ended at {action}", self.name);
        answer.trim().to_owned()
    }

    /// As [`Person::does`], for what must succeed; what it found.
    fn must(&mut self, action: &str) -> String {
        let answer = self.does(action);
        let found = answer.strip_prefix("ok").unwrap_or_else(|| panic!("{}: {action}: {answer}", self.name));
        found.trim().to_owned()
    }

    /// Does something that is allowed or not, as said; nothing else may come of it.
    fn may(&mut self, action: &str, allowed: bool, acl: &Acl) {
        let answer = self.does(action);
        let told = match answer.split(' ').next() {
            Some("ok") => true,
            Some("DER_NO_PERM") => false,
            _ => panic!("{}: {action} under {acl:?}: {answer}", self.name),
        };
        assert_eq!(told, allowed, "{}: {action} under {acl:?}", self.name);
    }
}

/// An access control list: principals and their letters.
#[derive(Clone, Debug)]
struct Acl(Vec<(&'static str, &'static str)>);

impl Acl {
    fn text(&self, between: &str) -> String {
        let entry = |(name, letters): &(&str, &str)| {
            let is_group = ["GROUP@", "guests@", "crew@"].contains(name);
            format!("A:{}:{name}:{letters}", if is_group { "G" } else { "" })
        };
        self.0.iter().map(entry).collect::<Vec<_>>().join(between)
    }

    /// The rule: the owner's entry counts for the owner, else that of a user's name, else those of all its groups together, else
    /// that for everyone.
    fn letters(&self, person: &Person) -> String {
        let of = |wanted: &str| self.0.iter().find(|(name, _)| *name == wanted).map(|(_, letters)| letters.to_string());
        let owner = (person.name == "ann").then(|| of("OWNER@")).flatten();
        let named = || of(&format!("{}@", person.name));
        let groups = || {
            let owning = person.groups.contains(&"staff").then(|| of("GROUP@")).flatten();
            let named = person.groups.iter().filter_map(|group| of(&format!("{group}@")));
            named.chain(owning).reduce(|all, one| all + &one)
        };
        owner.or_else(named).or_else(groups).or_else(|| of("EVERYONE@")).unwrap_or_default()
    }
}

/// One entry of each kind with each of `letters`, and lists in which several could count.
fn lists(letters: &[&'static str], some: &'static str, more: &'static str) -> Vec<Acl> {
    let one = |kind: &'static str| letters.iter().map(move |letters| Acl(vec![(kind, *letters)]));
    let mut all: Vec<Acl> = KINDS.into_iter().flat_map(one).collect();
    for kind in &KINDS[..4] {
        all.push(Acl(vec![(kind, ""), ("EVERYONE@", more)]));
        all.push(Acl(vec![(kind, some), ("EVERYONE@", more)]));
    }
    all.push(Acl(vec![("GROUP@", more), ("guests@", some), ("crew@", more)]));
    all.push(Acl(vec![("OWNER@", some), ("GROUP@", more)]));
    all
}

/// Aim: each permission of a pool lets each kind of user do what it says, and nothing else.
#[test]
fn rights_on_pools() {
    let Some(mut world) = World::new() else { return };
    world.make_pool("tank", &Acl(vec![("zoe@", "rw")]));
    let zoe = world.person("zoe");
    zoe.must("connect write tank");
    // Nobody but zoe and who may delete any container may delete these.
    let mut victims: Vec<String> = (0..60).map(|_| zoe.must("create")).collect();
    zoe.must("close");
    for acl in lists(&["", "r", "w", "c", "d", "t", "rc", "rd", "tw"], "r", "rw") {
        world.set_pool_acl("tank", &acl);
        for person in world.people.iter_mut().filter(|person| person.name != "zoe") {
            let letters = acl.letters(person);
            let any = |wanted: &str| letters.chars().any(|letter| wanted.contains(letter));
            let (reads, creates, deletes) = (any("rt"), any("wc"), any("wd"));
            let writes = reads && (creates || deletes);
            person.may("connect read tank", reads, &acl);
            if reads {
                person.must("containers");
                person.may("create", false, &acl);
                person.may("pool-attribute", false, &acl);
                person.may(&format!("destroy {}", victims[0]), false, &acl);
            }
            person.must("close");
            person.may("connect exclusive tank", writes, &acl);
            person.must("close");
            person.may("connect write tank", writes, &acl);
            if writes {
                person.must("pool-attribute");
                person.may("create", creates, &acl);
                person.may(&format!("destroy {}", victims[0]), deletes, &acl);
                if deletes {
                    victims.remove(0);
                }
            }
            person.must("close");
        }
    }
}

/// Aim: each permission of a container lets each kind of user do what it says, and nothing else; its owner can always read and
/// change the list.
#[test]
fn rights_on_containers() {
    let Some(mut world) = World::new() else { return };
    // All may have containers open for writing, none may delete those of others by the pool's word.
    world.make_pool("tank", &Acl(vec![("EVERYONE@", "rc")]));
    for person in &mut world.people {
        person.must("connect write tank");
    }
    let mut vault = new_vault(world.person("ann"));
    let letters = ["", "r", "w", "d", "t", "T", "a", "A", "o", "rw", "rT", "rA", "ro", "tw", "aw", "rd", "rwdtTaAo"];
    for acl in lists(&letters, "rt", "rwtT") {
        let ann = world.person("ann");
        ann.must(&format!("open write {vault}"));
        let set_acl = format!("set-acl {}", acl.text(","));
        ann.must(&set_acl);
        for person in world.people.iter_mut().filter(|person| person.name != "zoe") {
            let owns = person.name == "ann";
            let letters = acl.letters(person) + if owns { "aA" } else { "" };
            let any = |wanted: &str| letters.chars().any(|letter| wanted.contains(letter));
            let (reads, writes) = (any("rta"), any("rta") && any("wTAo"));
            person.may(&format!("open read {vault}"), reads, &acl);
            if reads {
                person.may("read", any("r"), &acl);
                person.may("get-attribute", any("r"), &acl);
                person.may("get-property", any("t"), &acl);
                person.may("get-acl", any("a"), &acl);
                for change in ["write gold", "numbers", "set-attribute", "set-property vault", &set_acl, "snapshot"] {
                    person.may(change, false, &acl);
                }
                person.may("set-owner ann@ staff@", false, &acl);
            }
            person.may(&format!("open exclusive {vault}"), writes && owns, &acl);
            person.may(&format!("open evicting {vault}"), writes && owns, &acl);
            person.may(&format!("open write {vault}"), writes, &acl);
            if writes {
                person.may("read", any("r"), &acl);
                for change in ["write gold", "numbers", "set-attribute", "snapshot"] {
                    person.may(change, any("w"), &acl);
                }
                person.may("get-attribute", any("r"), &acl);
                person.may("get-property", any("t"), &acl);
                person.may("get-owner", any("ta"), &acl);
                person.may("set-property vault", any("T"), &acl);
                person.may("get-acl", any("a"), &acl);
                person.may(&set_acl, any("A"), &acl);
                person.may("set-owner ann@ staff@", any("o"), &acl);
            }
            person.must("leave");
        }
        for name in ["ann", "bob", "cid", "dan", "eve"] {
            let person = world.person(name);
            let deletes = acl.letters(person).contains('d');
            person.may(&format!("destroy {vault}"), deletes, &acl);
            if deletes {
                let ann = world.person("ann");
                vault = new_vault(ann);
                ann.must(&set_acl);
                ann.must("leave");
            }
        }
    }
}

/// A container of ann's with a value in it, open.
fn new_vault(ann: &mut Person) -> String {
    let vault = ann.must("create");
    ann.must(&format!("open write {vault}"));
    ann.must("write gold");
    ann.must("set-property vault");
    vault
}

/// Aim: a handle from another process is good for what it was opened for, and for nothing when anything in it was changed.
#[test]
fn forged_handles() {
    let Some(mut world) = World::new() else { return };
    let nobody_else = Acl(vec![("OWNER@", "rw")]);
    world.make_pool("tank", &nobody_else);
    world.make_pool("pond", &Acl(vec![("eve@", "rw")]));
    let ann = world.person("ann");
    ann.must("connect write tank");
    let secret = ann.must("create");
    ann.must(&format!("open write {secret}"));
    ann.must("write secret");
    let vault = new_vault(ann);
    ann.must(&format!("open read {vault}"));
    let (tank, reading) = (Blob::new(&ann.must("give-pool")), Blob::new(&ann.must("give-cont")));

    let eve = world.person("eve");
    assert_eq!(eve.does("connect read tank"), "DER_NO_PERM");
    // What ann gives away is as good as it was with her.
    eve.must(&tank.take("take-pool"));
    eve.must(&reading.take("take-cont"));
    assert_eq!(eve.must("read"), "gold");
    assert_eq!(eve.does("write dross"), "DER_NO_PERM");

    // The container's blob: pool, pool handle, container, handle, flags.
    const FLAGS: usize = 4 * Blob::UUID;
    assert_eq!(reading.body()[FLAGS], 1, "open for reading");
    let claims_to_write = reading.changed(FLAGS, &[2]);
    eve.must(&claims_to_write.take("take-cont"));
    assert_eq!(eve.does("write dross"), "DER_NO_PERM", "the engine knows better");
    let of_another = reading.changed(2 * Blob::UUID + 1, &Blob::new(&secret.replace('-', "")).0);
    if eve.does(&of_another.take("take-cont")).starts_with("ok") {
        assert_ne!(eve.does("read"), "ok secret", "the handle is of another container");
    }
    let made_up = reading.changed(3 * Blob::UUID + 1, &[7; 16]);
    eve.must(&made_up.take("take-cont"));
    assert_eq!(eve.does("read"), "DER_NO_HDL");

    // A handle of one pool's container with a handle of another pool.
    eve.must("connect write pond");
    let pond = Blob::new(&eve.must("give-pool"));
    let at = pond.body().len() - pond.behind_system().len();
    let in_pond = reading.changed(1, &pond.body()[at + 1..at + 17]);
    if eve.does(&in_pond.take("take-cont")).starts_with("ok") {
        assert!(!eve.does("read").starts_with("ok"), "the container is not in this pool");
    }
    // A pool's handle that was made up.
    let at = tank.body().len() - tank.behind_system().len() + Blob::UUID + 1;
    eve.must(&tank.changed(at, &[7; 16]).take("take-pool"));
    assert_eq!(eve.does("containers"), "DER_NO_HDL");
    assert_eq!(eve.does(&format!("open read {vault}")), "DER_NO_HDL");
}

/// A global handle: 16 bytes of head, with the checksum of the rest at 12, a version, and the body.
#[derive(Clone)]
struct Blob(Vec<u8>);

impl Blob {
    /// Bytes of a UUID in the body: its length, and itself.
    const UUID: usize = 17;

    fn new(digits: &str) -> Blob {
        Blob(hex::decode(digits).expect("digits"))
    }

    fn body(&self) -> &[u8] {
        &self.0[17..]
    }

    /// What follows the system's name in a pool's blob: UUID, handle, flags.
    fn behind_system(&self) -> &[u8] {
        &self.body()[1 + usize::from(self.body()[0])..]
    }

    /// With other bytes at a place of the body, and the checksum that belongs to them.
    fn changed(&self, at: usize, bytes: &[u8]) -> Blob {
        let mut blob = self.clone();
        blob.0[17 + at..][..bytes.len()].copy_from_slice(bytes);
        let sum = blob.0[16..].iter().fold(u32::MAX, |sum, byte| {
            (0..8).fold(sum ^ u32::from(*byte), |sum, _| (sum >> 1) ^ (0xedb8_8320 & (sum & 1).wrapping_neg()))
        });
        blob.0[12..16].copy_from_slice(&(!sum).to_le_bytes());
        blob
    }

    fn take(&self, action: &str) -> String {
        format!("{action} {}", hex::encode(&self.0))
    }
}

/// Aim: what a killed process had open, even exclusively, is free again within seconds.
#[test]
fn handles_of_the_dead() {
    let Some(mut world) = World::new() else { return };
    world.make_pool("tank", &Acl(vec![("OWNER@", "rw"), ("bob@", "rw")]));
    let ann = world.person("ann");
    ann.must("connect exclusive tank");
    let pid = ann.process.id() as i32;
    let bob = world.person("bob");
    assert_eq!(bob.does("connect exclusive tank"), "DER_BUSY");
    crate::harness::kill(pid);
    let died = Instant::now();
    while bob.does("connect exclusive tank") != "ok" {
        // The agent looks every 3 seconds.
        assert!(died.elapsed() < LIMIT, "the pool is still taken");
        std::thread::sleep(Duration::from_millis(100));
    }
    println!("free after {:?}", died.elapsed());
}
