//! Random operations, on few names and descriptors so that they meet.

use super::world::Operation;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, RngExt};

/// The descriptors that workers keep files in.
pub const DESCRIPTORS: std::ops::Range<i64> = 20..25;
/// Most workers at a time.
const WORKERS_MAX: usize = 4;
/// The number of the stranger among the commands that `run` knows.
pub const STRANGER: i64 = 4;

/// Which operations a run has.
#[derive(Clone, Copy)]
pub struct Mix {
    pub locks: bool,
    pub mappings: bool,
    /// Stores through mappings; or else times are set, since POSIX leaves open when a store changes them.
    pub stores: bool,
    /// The container is in `twin`, too. Paths then have no `..`: each kernel remembers its own way to a directory.
    pub twin: bool,
    /// Only what close-to-open consistency promises between caching clients: whole files, by absolute paths.
    pub whole_files: bool,
}

pub struct Generator {
    pub random: StdRng,
    pub mix: Mix,
    /// The libraries that a worker may start anew with; "-" is none.
    pub libraries: Vec<String>,
}

impl Generator {
    pub fn next(&mut self, workers: usize) -> Operation {
        match self.random.random_range(0..100) {
            _ if self.mix.whole_files => self.on_whole_files(),
            0..4 => self.on_processes(workers),
            4..50 => self.on_names(),
            50..58 if self.mix.locks => self.on_locks(),
            58..70 if self.mix.mappings => self.on_mappings(),
            _ => self.on_descriptors(),
        }
    }

    fn of<T: Copy>(&mut self, choices: &[T]) -> T {
        *choices.choose(&mut self.random).expect("a choice")
    }

    fn up_to(&mut self, end: i64) -> i64 {
        self.random.random_range(0..end)
    }

    fn descriptor(&mut self) -> i64 {
        self.random.random_range(DESCRIPTORS)
    }

    /// A length or offset: mostly within a few pages, at times across a chunk's end.
    fn bytes(&mut self) -> i64 {
        let end = self.of(&[2, 100, 100, 5000, 5000, 20_000, 20_000, 1_200_000]);
        self.up_to(end)
    }

    /// A path that stays below the world's directory, from any directory below that.
    fn path(&mut self) -> String {
        let start = match self.mix {
            Mix { whole_files: true, .. } => "$/box/",
            Mix { twin: true, .. } => self.of(&["", "", "./", "$/box/", "$/twin/"]),
            _ => self.of(&["", "", "", "", "./", "../", "$/box/", "$/box/", "$/local/", "../box/", "$/local/../box/"]),
        };
        let middle = self.of(&["", "", "", "", "", "d/", "d/", "e/", "d/e/"]);
        format!("{start}{middle}{}", self.of(&["a", "a", "a", "b", "b", "c", "d", "e"]))
    }

    fn directory(&mut self) -> String {
        let path = self.path();
        format!("{}{}", &path[..path.len() - 1], self.of(&["d", "d", "e"]))
    }

    fn mode(&mut self) -> i64 {
        // A write can keep set-id bits that another client has just set.
        let [set_user, set_group] = if self.mix.twin { [0o755; 2] } else { [0o6755, 0o2775] };
        self.of(&[0o755, 0o755, 0o755, 0o777, 0o777, 0o700, 0o644, 0o555, 0o311, set_user, set_group, 0o1777])
    }

    fn on_processes(&mut self, workers: usize) -> Operation {
        match self.up_to(10) {
            0..2 if workers < WORKERS_MAX => Operation::new("fork", &[], &[]),
            0..3 if workers > 1 => Operation::new("exit", &[self.up_to(2)], &[]),
            3 => {
                Operation::new("exec", &[], &[&self.libraries[self.random.next_u32() as usize % self.libraries.len()]])
            }
            4 => Operation::new("together", &[self.descriptor(), 20], &[]),
            _ => Operation::new("run", &[self.descriptor(), self.up_to(STRANGER + 1)], &[]),
        }
    }

    fn on_names(&mut self) -> Operation {
        let from = if self.up_to(12) == 0 { self.descriptor() } else { libc::AT_FDCWD.into() };
        let (path, directory, either) = (self.path(), self.directory(), self.up_to(2));
        let on_path = |name, numbers: &[i64]| Operation::new(name, &[&[from], numbers].concat(), &[&path]);
        match self.up_to(48) {
            0..12 => {
                let access = self.of(&[libc::O_RDWR, libc::O_RDWR, libc::O_RDWR, libc::O_RDONLY, libc::O_WRONLY]);
                let rare = self.of(&[
                    0,
                    0,
                    0,
                    0,
                    libc::O_APPEND,
                    libc::O_EXCL,
                    libc::O_CLOEXEC,
                    libc::O_NOFOLLOW,
                    libc::O_TRUNC,
                ]);
                let flags = access | rare | self.of(&[libc::O_CREAT, libc::O_CREAT, 0]);
                on_path("open", &[self.descriptor(), flags.into(), self.of(&[0o666, 0o666, 0o444, 0o755])])
            }
            12 => Operation::new("open", &[from, self.descriptor(), libc::O_DIRECTORY.into()], &[&directory]),
            13..16 => on_path("stat", &[either]),
            16 => Operation::new("stat", &[from, either], &[self.of(&[".", "d/", "a/", "d/."])]),
            17..20 => Operation::new("mkdir", &[from, self.mode()], &[&directory]),
            20..23 => on_path("unlink", &[0]),
            23 => Operation::new("unlink", &[from, 1], &[&directory]),
            24..29 => Operation::new("rename", &[from, self.of(&[0, 0, 0, 1, 2])], &[&path, &self.path()]),
            29 => Operation::new("rename", &[from], &[&directory, &self.directory()]),
            30 => Operation::new("link", &[from], &[&path, &self.path()]),
            // The clients have the container at different paths.
            31 if self.mix.twin => Operation::new("symlink", &[from], &[&path, self.of(&["a", "b", "d", "d/a", "e/"])]),
            31 => Operation::new("symlink", &[from], &[&path, &self.path()]),
            32 => on_path("readlink", &[]),
            33 => on_path("chmod", &[self.mode()]),
            34 => on_path("chown", &[self.of(&[-1, 0, 65_534]), self.of(&[-1, 1, 65_534]), either]),
            35 => on_path("access", &[self.up_to(8)]),
            36 | 37 if !self.mix.stores => {
                on_path("utimens", &[self.up_to(1 << 30), self.up_to(1_000_000_000), either])
            }
            38 => on_path("truncate", &[self.bytes()]),
            39 => on_path("setxattr", &[self.of(&[0, 9]), self.up_to(26), self.up_to(3)]),
            40 => on_path(self.of(&["getxattr", "getxattr", "removexattr"]), &[]),
            41 => Operation::new("list", &[], &[self.of(&[".", &directory, "$/box"])]),
            42 if self.mix.twin => Operation::new("chdir", &[], &[self.of(&["$/box", "$/twin"])]),
            42 | 43 if !self.mix.twin => {
                Operation::new("chdir", &[], &[self.of(&["$/box", "$/box", "../box", "$/local", ".."])])
            }
            44 => Operation::new("chdir", &[], &[&directory]),
            45 => on_path("put", &[self.bytes(), self.up_to(26), either]),
            _ => on_path("get", &[]),
        }
    }

    fn on_descriptors(&mut self) -> Operation {
        let (fd, bytes, offset) = (self.descriptor(), self.bytes(), self.bytes());
        let transfer = |name, how: i64| Operation::new(name, &[fd, bytes, offset, how], &[]);
        let punch = libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE;
        match self.up_to(32) {
            0..7 => Operation::new("read", &[fd, bytes + 1, offset, self.up_to(3)], &[]),
            7..15 => transfer("write", self.up_to(3)),
            // These two go by the size that the kernel last heard of.
            15 | 16 if !self.mix.twin => transfer("aio", self.up_to(2)),
            17 if !self.mix.twin => Operation::new("sendfile", &[fd, bytes.min(4000), 0, self.descriptor()], &[]),
            18..21 => transfer("seek", self.up_to(3)),
            21 | 22 => transfer("ftruncate", 0),
            23 => transfer("fallocate", self.of(&[0, punch]).into()),
            24 => transfer("fsync", 0),
            25 => Operation::new("dup", &[fd, self.descriptor()], &[]),
            26 => transfer("close", 0),
            27 => Operation::new("append", &[fd, self.up_to(2)], &[]),
            28 => Operation::new(self.of(&["fchmod", "fchdir"]), &[fd, self.mode()], &[]),
            _ => transfer("fstat", 0),
        }
    }

    fn on_locks(&mut self) -> Operation {
        let (fd, length, start) = (self.descriptor(), self.up_to(6), self.up_to(10));
        match self.up_to(4) {
            0 => Operation::new("flock", &[fd, self.of(&[libc::LOCK_SH, libc::LOCK_EX, libc::LOCK_UN]).into()], &[]),
            1 => Operation::new("testlock", &[fd, length, start, self.up_to(2)], &[]),
            // To two mounts one process is two owners, so there the descriptions own the locks.
            _ => Operation::new(
                "lock",
                &[fd, length, start, self.up_to(3) + self.of(&[3, if self.mix.twin { 3 } else { 0 }])],
                &[],
            ),
        }
    }

    fn on_mappings(&mut self) -> Operation {
        let (mapping, writable) = (self.up_to(2), i64::from(self.mix.stores) * self.of(&[0, 1, 1, 1]));
        match self.of(&["map", "map", "map", "load", "load", "load", "store", "store", "store", "msync", "unmap"]) {
            "map" => {
                Operation::new("map", &[mapping, self.of(&[4096, 30_000, 2 << 20]), writable, self.descriptor()], &[])
            }
            name => Operation::new(name, &[mapping, self.bytes(), self.bytes()], &[]),
        }
    }

    fn on_whole_files(&mut self) -> Operation {
        let mount = self.of(&["$/box", "$/twin"]);
        let [path, other, directory] =
            [self.path(), self.path(), self.directory()].map(|path| path.replace("$/box", mount));
        // A cached name that has changed between file and directory gives errors until it times out.
        let [path, other] = [path, other].map(|path| path + ".file");
        let here = i64::from(libc::AT_FDCWD);
        match self.up_to(16) {
            0..5 => Operation::new("put", &[0, self.bytes(), self.up_to(26), self.up_to(2)], &[&path]),
            5 | 6 => Operation::new("rename", &[here], &[&path, &other]),
            7 => Operation::new("unlink", &[here], &[&path]),
            8 => Operation::new("mkdir", &[here, 0o755], &[&directory]),
            9 => Operation::new("unlink", &[here, 1], &[&directory]),
            10 => Operation::new("list", &[], &[self.of(&[mount, &directory])]),
            _ => Operation::new("get", &[], &[&path]),
        }
    }
}
