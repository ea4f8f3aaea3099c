//! libdfs against a local folder: the same calls on both give the same answers, and leave the same tree.
//!
//! Calls are drawn from a seed by what the tree holds. In balanced and in relaxed containers one client runs alone; then
//! four at once, each in a subtree of its own and all in a shared one, where only invariants are checked; then clients that
//! are killed. `seen` has the table of what libdfs answers differently, and why.

mod killed;
mod local;
mod mounted;
mod operation;
mod second;
mod seen;
mod shared;
mod tree;

use crate::c::Session;
use crate::random::Random;
use local::Local;
use mounted::Mounted;
use operation::{At, Operation, Source};
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command};

/// Clients at once.
const CLIENTS: u64 = 4;

/// Where clients work: a container, and a folder that stands for its root.
#[derive(Clone)]
struct Place {
    container: String,
    balanced: bool,
    folder: String,
}

impl Place {
    fn new(name: &str, balanced: bool, folder: &Path) -> Place {
        std::fs::set_permissions(folder, Permissions::from_mode(0o755)).expect("permissions");
        let (container, folder) =
            (format!("posix-{name}-{balanced}"), folder.to_str().expect("a plain path").to_owned());
        Place { container, balanced, folder }
    }

    fn client(&self, base: &str, seed: u64) -> Client {
        let source = Source { random: Random::new(seed), base: vec![base.to_owned()] };
        let mounted = Mounted::connect(&self.container, self.balanced);
        Client { mounted, local: Local::open(Path::new(&self.folder)), source }
    }

    /// Makes a directory below the root.
    fn make(&self, base: &str) {
        let at = At { directory: Vec::new(), name: base.to_owned() };
        let mut client = self.client(base, 0);
        client.both(&Operation::MakeDirectory { at, mode: 0o755 }).expect("a new directory");
        client.mounted.disconnect();
    }

    /// Has the file system checked: every object has a name, and as many as it says.
    fn check(&self) {
        let pool = std::env::var("DAOS_POOL").expect("DAOS_POOL is set");
        // By the tool: linked in, the checker would keep this program from loading the libraries of earlier releases.
        let arguments = ["filesystem", "check", &pool, &self.container, "--flags", "print,evict"];
        let output = Command::new("daos").args(arguments).output().expect("daos is on PATH");
        let said = String::from_utf8_lossy(&output.stdout);
        let is_sound = said.contains("wrong number of names = 0") && said.contains("leaked OIDs in namespace = 0");
        assert!(output.status.success() && is_sound, "{}: {output:?}", self.container);
    }

    /// Starts this program again as one client.
    fn spawn(&self, base: &str, seed: u64, steps: u64, journal: &str) -> Child {
        let program = std::env::current_exe().expect("this program has a path");
        let arguments = [&self.container, &self.balanced.to_string(), &self.folder, base, &seed.to_string()];
        let mut command = Command::new(program);
        command.arg("posix-client").args(arguments).args([&steps.to_string(), journal]);
        command.spawn().expect("this program runs")
    }
}

/// One client's subtree, on both sides.
struct Client {
    mounted: Mounted,
    local: Local,
    source: Source,
}

impl Client {
    /// Runs a call on both sides; what differs, if anything does.
    fn both(&mut self, operation: &Operation) -> Result<(), String> {
        let climbs = matches!(operation, Operation::Lookup { path, follow } if self.local.climbs(path, *follow));
        let dfs = self.mounted.run(operation, |directory| self.local.inode(directory));
        let replaced = match operation {
            Operation::Remove { at, .. } | Operation::Move { to: at, .. } => self.local.inode(&at.path()),
            _ => None,
        };
        let local = self.local.run(operation);
        if local.is_ok() && matches!(operation, Operation::MoveNew { .. }) {
            // By another mount: this one no longer knows what is above.
            self.mounted.forget(0, true);
        }
        if let (Some(inode), true) = (replaced, local.is_ok()) {
            self.mounted.forget(inode, matches!(operation, Operation::Remove { whole: true, .. }));
        }
        if seen::agree(operation, &local, &dfs, climbs) {
            return Ok(());
        }
        Err(format!("{operation:?}\n  local {local:?}\n  dfs   {dfs:?}"))
    }

    fn run(&mut self, steps: u64, journal: &str) {
        let mut journal = (!journal.is_empty()).then(|| killed::Journal::open(journal));
        for step in 0..steps {
            let operation = self.source.next(&self.local);
            if let Some(journal) = &mut journal {
                journal.note(&operation);
            }
            self.both(&operation).unwrap_or_else(|difference| panic!("step {step}: {difference}"));
            match self.source.random.below(400) {
                0 => self.mounted.remount(),
                1..=40 => {
                    let directory = self.source.directory(&self.local);
                    self.mounted.keep_open(&directory, self.local.inode(&directory).expect("it is there"));
                }
                41..=80 if journal.is_none() => shared::step(&self.mounted, &mut self.source.random),
                _ => {}
            }
        }
    }
}

/// The library, open as long as this lives.
struct Library;

impl Library {
    fn open() -> Library {
        // SAFETY: plain calls.
        unsafe {
            libc::umask(0);
            assert_eq!(daos_sys::dfs_init(), 0, "dfs_init");
        }
        Library
    }
}

impl Drop for Library {
    fn drop(&mut self) {
        // SAFETY: a plain call.
        unsafe { daos_sys::dfs_fini() };
    }
}

/// One client, started by [`run`].
pub fn run_client(arguments: &[String]) {
    let [container, balanced, folder, base, seed, steps, journal] = arguments else { panic!("seven arguments") };
    let number = |text: &String| text.parse::<u64>().expect("a number");
    let place = Place { container: container.clone(), balanced: balanced == "true", folder: folder.clone() };
    let _library = Library::open();
    let mut client = place.client(base, number(seed));
    client.run(number(steps), journal);
    client.mounted.disconnect();
}

/// Runs `steps` calls below the path `TREE`, and compares all that is there. The container `DAOS_CONT` and
/// the local directory `LOCAL_ROOT` must hold the same tree at that path; both keep it for the next run.
pub fn run_tree(_: &Session, random: &mut Random, steps: u64) {
    let variable = |name: &str| std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set"));
    let place = Place { container: variable("DAOS_CONT"), balanced: true, folder: variable("LOCAL_ROOT") };
    let base: Vec<String> = variable("TREE").split('/').map(str::to_owned).collect();
    let _library = Library::open();
    let mut client = place.client("", random.word());
    client.source.base.clone_from(&base);
    client.run(steps, "");
    tree::compare(&mut client, &base).unwrap_or_else(|difference| panic!("in the end: {difference}"));
    client.mounted.disconnect();
}

/// Runs `steps` calls in all, and kills some clients, in containers of each mode: all at the same time, since most of it is
/// waiting for answers.
pub fn run(_: &Session, random: &mut Random, steps: u64) {
    let _library = Library::open();
    std::thread::scope(|scope| {
        for balanced in [true, false] {
            for clients in [1, CLIENTS] {
                let random = Random::new(random.word());
                scope.spawn(move || run_clients(random, balanced, clients, steps / 4));
            }
            let random = Random::new(random.word());
            scope.spawn(move || killed::run(random, balanced, 2 + steps / 1000));
        }
    });
}

/// Runs clients at once, `steps` calls in all, and looks at what they leave.
fn run_clients(mut random: Random, balanced: bool, clients: u64, steps: u64) {
    let folder = local::folder();
    let place = Place::new(&format!("{clients}"), balanced, folder.path());
    shared::make(&place);
    let bases: Vec<String> = (0..clients).map(|client| format!("client{client}")).collect();
    bases.iter().for_each(|base| place.make(base));
    let start = |base: &String| place.spawn(base, random.word(), steps / clients, "");
    let running: Vec<Child> = bases.iter().map(start).collect();
    for (mut client, base) in running.into_iter().zip(&bases) {
        assert!(client.wait().expect("a child").success(), "{base} in {}", place.container);
    }
    let mut client = place.client("", 0);
    for base in &bases {
        tree::compare(&mut client, std::slice::from_ref(base))
            .unwrap_or_else(|difference| panic!("in the end: {difference}"));
    }
    shared::check(&client.mounted, balanced);
    client.mounted.disconnect();
    // In a relaxed container two changes of one name may lose an object.
    if balanced || clients == 1 {
        place.check();
    }
}
