//! Gives the same operations to processes on the container and on a local file system, and compares their answers.

use super::generate::{Generator, STRANGER};
use super::world::{Operation, World};
use super::{Setup, setting};
use rand::RngExt;
use std::time::{Duration, Instant};

/// Operations that a failure shows.
const SHOWN: u64 = 60;
/// For so long libpil4dfs without a mount may grant what another client has taken away from a directory.
const PERMISSIONS_REMEMBERED: Duration = Duration::from_secs(1);

/// One tree of processes, in both worlds.
pub struct Pair {
    pub reference: World,
    pub subject: World,
    pub setup: Setup,
    pub generator: Generator,
}

/// A process of a run.
#[derive(Clone, Copy)]
struct Process {
    pair: usize,
    worker: usize,
}

/// Trees of processes that take turns on one container.
pub struct Comparison {
    pub pairs: Vec<Pair>,
    pub title: String,
    pub history: Vec<String>,
}

impl Comparison {
    pub fn play(mut self) {
        (0..self.pairs.len()).for_each(|pair| self.begin(pair));
        for step in 0..setting("TREES_STEPS", 700) as usize {
            self.step(0);
            if self.pairs.len() > 1 && step % 2 == 0 {
                self.step(1);
            }
        }
        (0..self.pairs.len()).for_each(|pair| self.end(pair));
    }

    fn begin(&mut self, pair: usize) {
        let first = Process { pair, worker: 0 };
        self.both(first, &Operation::new("chdir", &[], &["$/box"]));
        // libpil4dfs leaves a smaller one to dfuse.
        self.both(first, &Operation::new("put", &[0, 70_000], &["$/box/first"]));
        let Pair { subject, setup, .. } = &mut self.pairs[pair];
        let has_libdaos = subject.ask(0, &Operation::new("attached", &[], &[])) == "1";
        let needs_libdaos = matches!(setup, Setup::Preloaded(_) | Setup::Standalone);
        assert_eq!(has_libdaos, needs_libdaos, "{}: {}", self.title, subject.errors());
    }

    fn step(&mut self, pair: usize) {
        let Pair { reference, generator, setup, .. } = &mut self.pairs[pair];
        let process = Process { pair, worker: generator.random.random_range(0..reference.workers()) };
        let (mut operation, has_twin) = (generator.next(reference.workers()), generator.mix.twin);
        if *setup == Setup::Standalone {
            operation.paths = operation.paths.map(|path| path.replace("$/twin", "$/box"));
        }
        if self.is_comparable(process, &operation) {
            let answer = self.both(process, &operation);
            if answer == "0" && pair == 0 && self.pairs.len() > 1 && self.may_restrict_directory(process, &operation) {
                std::thread::sleep(PERMISSIONS_REMEMBERED);
            }
        }
        if matches!(operation.name, "chdir" | "fchdir" | "rename") && !has_twin {
            let directory = self.both(process, &Operation::new("getcwd", &[], &[]));
            if !directory.starts_with("0 $/box") && !directory.starts_with("0 $/local") {
                self.both(process, &Operation::new("chdir", &[], &["$/box"]));
            }
        }
    }

    fn may_restrict_directory(&mut self, process: Process, operation: &Operation) -> bool {
        let Operation { name, numbers: [from, mode, ..], paths } = operation;
        let mut ask = |question| self.pairs[process.pair].reference.ask(process.worker, &question);
        match *name {
            _ if mode & 0o777 == 0o777 => false,
            "chmod" => ask(Operation::new("stat", &[*from], &[&paths[0]])).starts_with("0 mode 4"),
            "fchmod" => ask(Operation::new("kind", &[*from], &[])) == "directory",
            _ => false,
        }
    }

    fn end(&mut self, pair: usize) {
        while self.pairs[pair].reference.workers() > 0 {
            self.both(Process { pair, worker: 0 }, &Operation::new("exit", &[1], &[]));
        }
        let Pair { subject, generator, .. } = &self.pairs[pair];
        // A directory that another mount has renamed has no path until it is looked up again.
        let is_told = |line: &&str| !(generator.mix.twin && line.contains("getcwd"));
        assert_eq!(subject.errors().lines().find(is_told), None, "{}", self.title);
    }

    /// Leaves out what POSIX leaves to the file system, and what the consistency contract excepts.
    fn is_comparable(&mut self, process: Process, operation: &Operation) -> bool {
        let Operation { name, numbers: [first, second, ..], paths } = operation;
        let on_two_mounts = matches!(self.pairs[process.pair].setup, Setup::TwoMounts(_));
        if on_two_mounts && *name == "rename" {
            // In a rename the kernel can't take note that another mount has moved a directory: ESTALE.
            paths.iter().for_each(|path| drop(self.both(process, &Operation::new("stat", &[*first, 1], &[path]))));
        }
        let reference = &mut self.pairs[process.pair].reference;
        let mut ask = |name, paths: &[&str]| reference.ask(process.worker, &Operation::new(name, &[*first], paths));
        let removed = match *name {
            // Offsets in directories differ; their locks are the kernel's alone.
            "seek" | "flock" | "lock" | "testlock" => return ask("kind", &[]) != "directory",
            // After an append the offset is the end that this kernel last heard of.
            "write" | "together" | "run" if on_two_mounts && ask("kind", &[]) == "appending" => {
                self.both(process, &Operation::new("fstat", &[*first], &[]));
                return true;
            }
            "unlink" => &paths[0],
            "rename" if *second == 0 => &paths[1],
            _ => return true,
        };
        // What another client removes is gone, also for those who have it open.
        let inode = ask("inode", &[removed]).parse().expect("a number");
        self.pairs.len() == 1 || !self.pairs.iter().any(|pair| pair.reference.holds(inode))
    }

    /// Does something in both worlds; the answer that both give.
    fn both(&mut self, Process { pair, worker }: Process, operation: &Operation) -> String {
        let (Pair { reference, subject, setup, .. }, Operation { name, numbers, paths }) =
            (&mut self.pairs[pair], operation);
        let without_library = Operation::new("exec", &[], &[]);
        let expected = reference.ask(worker, if *name == "exec" { &without_library } else { operation });
        let (mut got, asked) = (subject.ask(worker, operation), Instant::now());
        // The kernel tells of the last close behind the program's back: another mount sees its locks a moment longer.
        while got != expected
            && matches!(setup, Setup::TwoMounts(_))
            && name.ends_with("lock")
            && asked.elapsed().as_secs() < 10
        {
            got = subject.ask(worker, operation);
        }
        self.history.push(format!("{pair}.{worker}: {name} {numbers:?} {} -> {expected}", paths.join(" ")));
        // Without a mount, a program that isn't intercepted gets errors in the place of the container's files.
        let is_refused = *setup == Setup::Standalone
            && (*name, numbers[1]) == ("run", STRANGER)
            && got.matches('|').count() == 1
            && got.split('|').zip(expected.split('|')).all(|(got, expected)| got == expected || got.contains("errno"));
        if got != expected && !is_refused {
            let shown = setting("TREES_SHOWN", SHOWN) as usize;
            let last = self.history[self.history.len().saturating_sub(shown)..].join("\n");
            panic!("{}, step {}:\n{last}\nbut on DAOS: {got}\n{}", self.title, self.history.len(), subject.errors());
        }
        expected
    }
}
