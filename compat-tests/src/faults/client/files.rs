//! Files by libdfs: create, write, read, rename, unlink, readdir, in a directory of the client's own.
//!
//! The ledger has two kinds of places: `name/NAME` holds the number of the file that has this name, and `file/NUMBER/cell/N`
//! the last write of each piece of it. What is found under a name must be what some file that may stand there may hold.
//! A name whose state a fault has left open isn't used for changes any more; another takes its turn.

use super::objects::state_of;
use super::protocol::{Setup, wrong};
use super::session::{Session, Workload};
use daos_api::{Anchor, PoolRef};
use daos_compat_tests::checks::content::content;
use daos_compat_tests::checks::ledger::{Change, Ledger, Outcome, State};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::superblock::MODE_BALANCED;
use daos_dfs::mount::dfs::{Dfs, Ids};
use daos_dfs::mount::node::Node;
use daos_dfs::ops::open;
use daos_dfs::ops::open::OpenRequest;
use daos_dfs::ops::{dir, io, names};
use rand::RngExt;
use rand::rngs::StdRng;

/// Names in use.
const NAMES: usize = 10;
const CELLS: usize = 6;
const CELL_BYTES: usize = 2048;
/// Two cells: a write goes to several chunks, of which a fault may leave some out, as it may of any large write to a file. A
/// chunk is changed as a whole or not at all.
const CHUNK_BYTES: u64 = 2 * CELL_BYTES as u64;
/// An epoch for "now" in a mount.
const NOW: u64 = u64::MAX;

pub struct Files<'a> {
    session: &'a Session,
    dfs: Dfs,
    directory: Node,
    ledger: Ledger,
    names: Vec<String>,
    names_made: usize,
}

impl<'a> Files<'a> {
    pub fn new(session: &'a Session, setup: &Setup) -> Files<'a> {
        let pool: PoolRef = session.pool.as_ref();
        // Both ways to change names are tried: as transactions, and without.
        let balanced = if setup.class.bears().is_multiple_of(2) { MODE_BALANCED as i32 } else { 0 };
        let dfs = Dfs::mount(pool, session.cont.as_ref(), libc::O_RDWR | balanced, NOW).expect("a mount");
        let name = format!("files-{}", setup.index);
        let request = request(libc::S_IFDIR | 0o755, libc::O_CREAT | libc::O_RDWR, session.class());
        let directory =
            session.until_done("mkdir", || open::open(&dfs, &dfs.root, name.as_bytes(), request).map(|(node, _)| node));
        let mut files = Files { session, dfs, directory, ledger: setup.ledger(), names: Vec::new(), names_made: 0 };
        files.take_names();
        files
    }

    /// Replaces the names that a fault has left open.
    fn take_names(&mut self) {
        let ledger = &self.ledger;
        self.names.retain(|name| ledger.certain(&name_place(name)).is_some());
        while self.names.len() < NAMES {
            self.names.push(format!("n{}", self.names_made));
            self.names_made += 1;
        }
    }

    /// Sends a change that the ledger knows of before, and its outcome after.
    fn change<T>(&mut self, operation: &str, change: Change, act: impl FnOnce(&Files) -> Result<T>) -> Option<T> {
        let id = self.ledger.begin(&change);
        let result = self.session.timed(operation, || act(self));
        self.ledger.end(id, change, if result.is_ok() { Outcome::Done } else { Outcome::Unknown });
        result.ok()
    }

    fn open(&self, name: &str, flags: i32) -> Result<Node> {
        let request = request(libc::S_IFREG | 0o644, flags, self.session.class());
        open::open(&self.dfs, &self.directory, name.as_bytes(), request).map(|(node, _)| node)
    }

    fn create(&mut self, random: &mut StdRng, name: &str) {
        let file = self.ledger.next_number();
        let flags = libc::O_CREAT | libc::O_EXCL | libc::O_RDWR;
        let made = self.change("create", vec![(name_place(name), Some(file))], |files| files.open(name, flags));
        if let Some(node) = made {
            self.write(random, &node, file);
        }
    }

    fn write(&mut self, random: &mut StdRng, node: &Node, file: u64) {
        let first = random.random_range(0..CELLS);
        let cells = first..random.random_range(first + 1..=CELLS);
        let number = self.ledger.next_number();
        let bytes: Vec<u8> = cells.clone().flat_map(|cell| content(place_of(file, cell), number, CELL_BYTES)).collect();
        let change = cells.clone().map(|cell| (cell_place(file, cell), Some(number))).collect();
        let offset = (cells.start * CELL_BYTES) as u64;
        self.change("write", change, |files| io::write_at(&files.dfs, node, offset, &bytes));
    }

    fn change_existing(&mut self, random: &mut StdRng, name: &str, file: u64) {
        match random.random_range(0..6) {
            0 => {
                let gone = vec![(name_place(name), None)];
                self.change("unlink", gone, |files| {
                    names::remove(&files.dfs, &files.directory, name.as_bytes(), false)
                });
            }
            1 | 2 => {
                let to = self.names[random.random_range(0..NAMES)].clone();
                if to != name {
                    let change = vec![(name_place(name), None), (name_place(&to), Some(file))];
                    self.change("rename", change, |files| {
                        let directory = &files.directory;
                        names::rename(&files.dfs, directory, name.as_bytes(), directory, to.as_bytes())
                    });
                }
            }
            _ => {
                if let Ok(node) = self.session.timed("open", || self.open(name, libc::O_RDWR)) {
                    self.write(random, &node, file);
                }
            }
        }
    }

    /// What is under a name: nothing, or a file with these bytes.
    fn read(&self, name: &str) -> Result<Option<Vec<u8>>> {
        let node = match self.open(name, libc::O_RDONLY) {
            Err(Errno(libc::ENOENT)) => return Ok(None),
            node => node?,
        };
        let mut bytes = vec![0; CELLS * CELL_BYTES + 1];
        let length = io::read_at(&self.dfs, &node, 0, &mut bytes)?;
        bytes.truncate(length);
        Ok(Some(bytes))
    }

    /// Compares what was found under a name with each file that may stand there.
    fn compare(&mut self, name: &str, found: Option<&[u8]>) {
        let mut errors = Vec::new();
        for state in self.ledger.allowed(&name_place(name)) {
            let compared = match (state, found) {
                (None, None) => Ok(()),
                (Some(file), Some(bytes)) => self.compare_file(file, bytes),
                (None, Some(bytes)) => Err(format!("expected no file, found one of {} bytes", bytes.len())),
                (Some(file), None) => Err(format!("expected file {file}, found none")),
            };
            match compared {
                Ok(()) => {
                    // It may stand there, by the line above.
                    let _ = self.ledger.check(&name_place(name), state);
                    return;
                }
                Err(error) => errors.push(error),
            }
        }
        let directory = String::from_utf8_lossy(&self.directory.location().name).into_owned();
        wrong(format!("/{directory}/{name}: {}", errors.join("; or ")));
    }

    fn compare_file(&mut self, file: u64, bytes: &[u8]) -> std::result::Result<(), String> {
        if bytes.len() > CELLS * CELL_BYTES || !bytes.len().is_multiple_of(CELL_BYTES) {
            return Err(format!("file {file} has {} bytes, which no write gave it", bytes.len()));
        }
        for cell in 0..CELLS {
            let place = cell_place(file, cell);
            let from = (cell * CELL_BYTES).min(bytes.len());
            let seen: State = state_of(&place, place_of(file, cell), &bytes[from..bytes.len().min(from + CELL_BYTES)])?;
            self.ledger.check(&place, seen)?;
        }
        Ok(())
    }

    fn list(&self) -> Result<Vec<Vec<u8>>> {
        let (mut anchor, mut found) = (Anchor::default(), Vec::new());
        while !anchor.is_eof() {
            found.extend(dir::read(&self.dfs, &self.directory, &mut anchor, 100)?.to_vecs());
        }
        Ok(found)
    }

    /// Compares a listing with the ledger.
    fn compare_list(&mut self, found: &[Vec<u8>]) {
        for place in self.ledger.places("name/") {
            let name = place.trim_start_matches("name/");
            let is_listed = found.iter().any(|entry| entry == name.as_bytes());
            let allowed = self.ledger.allowed(&place);
            if !allowed.iter().any(|state| state.is_some() == is_listed) {
                let said = if is_listed { "is listed, but was removed" } else { "isn't listed" };
                wrong(format!(
                    "readdir of /{}: {name} {said}",
                    String::from_utf8_lossy(&self.directory.location().name)
                ));
            }
        }
    }
}

impl Workload for Files<'_> {
    fn step(&mut self, random: &mut StdRng) {
        self.take_names();
        let name = self.names[random.random_range(0..NAMES)].clone();
        match (random.random_range(0..10), self.ledger.certain(&name_place(&name))) {
            (0, _) => {
                if let Ok(found) = self.session.timed("readdir", || self.list()) {
                    self.compare_list(&found);
                }
            }
            (1..5, Some(None)) => self.create(random, &name),
            (1..6, Some(Some(file))) => self.change_existing(random, &name, file),
            _ => {
                if let Ok(found) = self.session.timed("read", || self.read(&name)) {
                    self.compare(&name, found.as_deref());
                }
            }
        }
    }

    fn check(&mut self) -> u64 {
        let found = self.session.until_done("readdir", || self.list());
        self.compare_list(&found);
        let places = self.ledger.places("name/");
        for place in &places {
            let name = place.trim_start_matches("name/");
            let found = self.session.until_done("read", || self.read(name));
            self.compare(name, found.as_deref());
            if found.is_some()
                && let Ok(node) = self.open(name, libc::O_RDONLY)
            {
                self.session.verify(node.oid);
            }
        }
        (places.len() * (1 + CELLS)) as u64
    }
}

fn request(mode: u32, flags: i32, class: u32) -> OpenRequest<'static> {
    OpenRequest { mode, flags, class, chunk_bytes: CHUNK_BYTES, target: None, owner: Ids::of_process() }
}

fn place_of(file: u64, cell: usize) -> u64 {
    file << 8 | cell as u64
}

fn name_place(name: &str) -> String {
    format!("name/{name}")
}

fn cell_place(file: u64, cell: usize) -> String {
    format!("file/{file}/cell/{cell}")
}
