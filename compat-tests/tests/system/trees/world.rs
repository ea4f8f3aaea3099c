//! A tree of worker processes, and the directory that they work in.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

/// How long a worker may take for anything on a loaded machine.
const TIMEOUT: Duration = Duration::from_secs(90);

/// A line for `c/trees/worker.c`. `$` in a path stands for the world's directory.
#[derive(Clone, Debug)]
pub struct Operation {
    pub name: &'static str,
    pub numbers: [i64; 4],
    pub paths: [String; 2],
}

impl Operation {
    pub fn new(name: &'static str, numbers: &[i64], paths: &[&str]) -> Operation {
        Operation {
            name,
            numbers: std::array::from_fn(|at| numbers.get(at).copied().unwrap_or(0)),
            paths: std::array::from_fn(|at| paths.get(at).copied().unwrap_or("-").to_owned()),
        }
    }
}

struct Worker {
    pid: i32,
    link: BufReader<UnixStream>,
}

/// Workers below a directory that holds `box`, `twin` and `local`.
pub struct World {
    pub top: PathBuf,
    listener: UnixListener,
    workers: Vec<Worker>,
    first: Child,
}

impl World {
    /// Starts the first worker by a shell, which gets the script.
    pub fn start(top: &Path, mut shell: Command) -> World {
        let socket = top.with_extension("socket");
        let listener = UnixListener::bind(&socket).expect("a socket");
        listener.set_nonblocking(true).expect("a socket");
        fs::set_permissions(&socket, fs::Permissions::from_mode(0o777)).expect("permissions");
        let errors = fs::File::create(top.with_extension("errors")).expect("a file");
        shell.args(["-c", "umask 022; exec $TREES_WORKER \"$0\""]).arg(socket).current_dir(top.join("local"));
        let first = shell.env("LC_ALL", "C").stderr(errors).spawn().expect("a shell");
        let mut world = World { top: top.to_owned(), listener, workers: Vec::new(), first };
        let worker = world.accept();
        world.workers.push(worker);
        world
    }

    pub fn workers(&self) -> usize {
        self.workers.len()
    }

    /// What the workers have written to stderr.
    pub fn errors(&self) -> String {
        fs::read_to_string(self.top.with_extension("errors")).expect("a file")
    }

    /// Has a worker do something; its answer.
    pub fn ask(&mut self, worker: usize, operation: &Operation) -> String {
        let (top, Operation { name, numbers: [a, b, c, d], paths: [path, other] }) =
            (self.top.to_string_lossy().into_owned(), operation);
        let line = format!("{name} {a} {b} {c} {d} {path} {other}\n").replace('$', &top);
        let (link, mut answer) = (&mut self.workers[worker].link, String::new());
        let asked = link.get_mut().write_all(line.as_bytes()).and_then(|()| link.read_line(&mut answer));
        match (*name, asked) {
            (_, Err(error)) => return format!("no answer: {error}"),
            ("exec", Ok(0)) => self.workers[worker] = self.accept(),
            ("exit", Ok(0)) => wait_for_end(self.workers.remove(worker).pid),
            (_, Ok(0)) => return "the worker has crashed".to_owned(),
            ("fork", _) if answer.trim() == "0" => {
                let child = self.accept();
                self.workers.push(child);
            }
            _ => {}
        }
        answer.trim().replace(&top, "$")
    }

    /// Whether any worker has this inode open, or works in it.
    pub fn holds(&self, inode: u64) -> bool {
        self.workers.iter().any(|Worker { pid, .. }| {
            let open = fs::read_dir(format!("/proc/{pid}/fd")).expect("a worker").flatten().map(|entry| entry.path());
            open.chain([format!("/proc/{pid}/cwd").into()])
                .any(|path| fs::metadata(path).is_ok_and(|found| found.ino() == inode))
        })
    }

    fn accept(&self) -> Worker {
        let started = Instant::now();
        let stream = loop {
            match self.listener.accept() {
                Ok((stream, _)) => break stream,
                Err(_) => assert!(started.elapsed() < TIMEOUT, "a worker did not start: {}", self.errors()),
            }
            std::thread::sleep(Duration::from_millis(1));
        };
        stream.set_read_timeout(Some(TIMEOUT)).expect("a socket");
        let (mut link, mut pid) = (BufReader::new(stream), String::new());
        link.read_line(&mut pid).expect("a greeting");
        Worker { pid: pid.trim().parse().expect("a process id"), link }
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.workers.drain(..).for_each(|worker| crate::harness::kill(worker.pid));
        let _ = self.first.wait();
    }
}

/// Waits until a process has closed all its files and mappings.
fn wait_for_end(pid: i32) {
    let started = Instant::now();
    while fs::read_to_string(format!("/proc/{pid}/status"))
        .is_ok_and(|it| !(it.contains("State:\tZ") && it.contains("Threads:\t1\n")))
    {
        assert!(started.elapsed() < TIMEOUT, "worker {pid} does not end");
        std::thread::sleep(Duration::from_millis(1));
    }
}
