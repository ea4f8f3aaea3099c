//! File system calls as values, and how they are drawn from what a tree holds.
//!
//! A name is text of characters below 256, each of which stands for a byte: names need not be UTF-8.

use super::local::Local;
use crate::random::Random;
use rustix::process::{getegid, geteuid};
use serde::{Deserialize, Serialize};

/// An entry: its directory, as names from the root, and its name there.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct At {
    pub directory: Vec<String>,
    pub name: String,
}

impl At {
    /// All names from the root.
    pub fn path(&self) -> Vec<String> {
        [&self.directory[..], std::slice::from_ref(&self.name)].concat()
    }
}

/// A call. Lengths, offsets and sizes are in bytes; the data of a write follows from its offset and length.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Operation {
    Lookup {
        path: String,
        follow: bool,
    },
    Stat(At),
    ReadLink(At),
    Open {
        at: At,
        mode: u32,
        create: bool,
        exclusive: bool,
        truncate: bool,
    },
    MakeDirectory {
        at: At,
        mode: u32,
    },
    MakeLink {
        at: At,
        target: String,
    },
    Remove {
        at: At,
        whole: bool,
    },
    /// One more name for a file.
    Name {
        from: At,
        to: At,
    },
    Move {
        from: At,
        to: At,
    },
    /// As `Move`, unless something has the new name.
    MoveNew {
        from: At,
        to: At,
    },
    Exchange {
        one: At,
        other: At,
    },
    List {
        directory: Vec<String>,
        page: u32,
        stats: bool,
    },
    Write {
        at: At,
        offset: u64,
        length: u64,
    },
    Append {
        at: At,
        length: u64,
    },
    Read {
        at: At,
        offset: u64,
        length: u64,
    },
    /// Several ranges in one call: (offset, length).
    WriteParts {
        at: At,
        parts: Vec<(u64, u64)>,
    },
    ReadParts {
        at: At,
        parts: Vec<(u64, u64)>,
    },
    /// `dfs_punch`: what reaches the end cuts the file.
    Punch {
        at: At,
        offset: u64,
        length: u64,
    },
    /// As `fallocate`: the file keeps its size.
    Hole {
        at: At,
        offset: u64,
        length: u64,
    },
    Size(At),
    SetSize {
        at: At,
        size: u64,
    },
    SetMode {
        at: At,
        mode: u32,
    },
    SetOwner {
        at: At,
        uid: u32,
        gid: u32,
    },
    SetTime {
        at: At,
        seconds: u64,
    },
    SetAttribute {
        at: At,
        name: String,
        length: u64,
        how: i32,
    },
    GetAttribute {
        at: At,
        name: String,
        room: usize,
    },
    RemoveAttribute {
        at: At,
        name: String,
    },
    ListAttributes(At),
}

impl Operation {
    /// Whether it would make, remove or move an entry of a name that none can have.
    pub fn names_no_entry(&self) -> bool {
        let places = match self {
            Operation::Open { at, .. }
            | Operation::MakeDirectory { at, .. }
            | Operation::MakeLink { at, .. }
            | Operation::Remove { at, .. } => [at, at],
            Operation::Name { from, to }
            | Operation::Move { from, to }
            | Operation::MoveNew { from, to }
            | Operation::Exchange { one: from, other: to } => [from, to],
            _ => return false,
        };
        places.iter().any(|at| at.name.len() > 255 || REFUSED.contains(&at.name.as_str()))
    }
}

/// Names that entries get.
const NAMES: [&str; 12] =
    ["a", "b", "c", "d", "file", "a file", "\u{fc}ber", "\u{ff}\u{fe}", "-", "...", "DFS_INODE", "long"];
/// Names that no entry may get.
const REFUSED: [&str; 2] = [".", ".."];
pub const ATTRIBUTES: [&str; 4] = ["user.a", "user.b", "user.with space", "user.long"];
/// Deepest directory below the base.
const DEPTH: usize = 5;
/// Files grow up to this, except for a few with far-off ends.
const FILE_BYTES: u64 = 60_000;

/// Draws calls for one subtree.
pub struct Source {
    pub random: Random,
    pub base: Vec<String>,
}

impl Source {
    /// A call on what `local` holds now.
    pub fn next(&mut self, local: &Local) -> Operation {
        match self.random.below(50) {
            0..=2 => Operation::Lookup { path: self.path(local), follow: !self.random.once_in(3) },
            3 => Operation::Stat(self.at(local)),
            4..=8 => Operation::Open {
                at: self.change_at(local),
                mode: 0o600 | self.random.below(0o1000) as u32,
                create: !self.random.once_in(5),
                exclusive: self.random.once_in(3),
                truncate: self.random.once_in(5),
            },
            9..=12 => {
                Operation::MakeDirectory { at: self.change_at(local), mode: 0o700 | self.random.below(0o1000) as u32 }
            }
            13 | 14 => Operation::MakeLink { at: self.change_at(local), target: self.target() },
            15..=17 => Operation::Remove { at: self.change_at(local), whole: self.random.once_in(8) },
            18..=21 => Operation::Move { from: self.change_at(local), to: self.change_at(local) },
            22 | 23 => Operation::Exchange { one: self.change_at(local), other: self.change_at(local) },
            24 | 25 => Operation::List {
                directory: self.directory(local),
                page: 1 + self.random.below(8) as u32,
                stats: self.random.once_in(2),
            },
            26..=28 => {
                Operation::Write { at: self.file(local), offset: self.offset(), length: self.random.below(20_000) }
            }
            29 | 30 => {
                Operation::Read { at: self.file(local), offset: self.offset(), length: self.random.below(40_000) }
            }
            31 => {
                Operation::Punch { at: self.file(local), offset: self.offset(), length: 1 + self.random.below(9_000) }
            }
            32 => Operation::SetSize { at: self.file(local), size: self.offset() },
            33 => Operation::SetMode { at: self.at(local), mode: 0o700 | self.random.below(0o1000) as u32 },
            // The local file system lets only root give a file away.
            34 if !geteuid().is_root() => {
                Operation::SetOwner { at: self.at(local), uid: geteuid().as_raw(), gid: getegid().as_raw() }
            }
            34 => Operation::SetOwner {
                at: self.at(local),
                uid: self.random.below(3) as u32,
                gid: self.random.below(3) as u32,
            },
            35 => Operation::SetTime { at: self.at(local), seconds: self.random.below(1_000_000) },
            36 | 37 => Operation::SetAttribute {
                at: self.no_link(local),
                name: self.attribute(),
                length: 1 + if self.random.once_in(4) {
                    self.random.below(local.attribute_bytes)
                } else {
                    self.random.below(60)
                },
                how: *self.random.one(&[0, 0, libc::XATTR_CREATE, libc::XATTR_REPLACE]),
            },
            38 => Operation::GetAttribute {
                at: self.no_link(local),
                name: self.attribute(),
                room: *self.random.one(&[0, 10, 100, 1 << 16]),
            },
            39..=41 => Operation::Name { from: self.file_only(local), to: self.change_at(local) },
            42 => Operation::MoveNew { from: self.change_at(local), to: self.change_at(local) },
            43 | 44 => Operation::Append { at: self.file(local), length: self.random.below(9_000) },
            45 => Operation::WriteParts { at: self.file(local), parts: self.random.extents(FILE_BYTES, 4) },
            46 => Operation::ReadParts { at: self.file(local), parts: self.random.extents(FILE_BYTES, 4) },
            47 => {
                Operation::Hole { at: self.file(local), offset: self.offset(), length: 1 + self.random.below(20_000) }
            }
            48 => Operation::Size(self.file(local)),
            _ if self.random.once_in(2) => Operation::ListAttributes(self.no_link(local)),
            _ => Operation::RemoveAttribute { at: self.no_link(local), name: self.attribute() },
        }
    }

    /// A directory that is there.
    pub fn directory(&mut self, local: &Local) -> Vec<String> {
        let mut directory = self.base.clone();
        while directory.len() < self.base.len() + DEPTH && !self.random.once_in(3) {
            let below = local.names(&directory, |kind| kind.is_dir());
            if below.is_empty() {
                break;
            }
            directory.push(self.random.one(&below).clone());
        }
        directory
    }

    /// An entry, there or not.
    fn at(&mut self, local: &Local) -> At {
        let directory = self.directory(local);
        let there = local.names(&directory, |_| true);
        let name = match self.random.below(20) {
            0 if self.random.once_in(2) => "n".repeat(254 + self.random.below(3) as usize),
            0..=6 => (*self.random.one(&NAMES)).to_owned(),
            _ if there.is_empty() => (*self.random.one(&NAMES)).to_owned(),
            _ => self.random.one(&there).clone(),
        };
        At { directory, name }
    }

    /// An entry, a file if the directory has one.
    fn file(&mut self, local: &Local) -> At {
        let directory = self.directory(local);
        let files = local.names(&directory, |kind| kind.is_file());
        if files.is_empty() { self.at(local) } else { At { name: self.random.one(&files).clone(), directory } }
    }

    /// A file, or nothing.
    fn file_only(&mut self, local: &Local) -> At {
        let directory = self.directory(local);
        let files = local.names(&directory, |kind| kind.is_file());
        let name = if files.is_empty() { "nothing".to_owned() } else { self.random.one(&files).clone() };
        At { directory, name }
    }

    /// No symlink: those have no extended attributes of users in local file systems.
    fn no_link(&mut self, local: &Local) -> At {
        let directory = self.directory(local);
        let others = local.names(&directory, |kind| !kind.is_symlink());
        let name = if others.is_empty() { "nothing".to_owned() } else { self.random.one(&others).clone() };
        At { directory, name }
    }

    /// As [`Source::at`], for calls that make, remove or move it: seldom a name that no entry may get.
    fn change_at(&mut self, local: &Local) -> At {
        let mut at = self.at(local);
        if self.random.once_in(40) {
            at.name = (*self.random.one(&REFUSED)).to_owned();
        }
        at
    }

    fn attribute(&mut self) -> String {
        (*self.random.one(&ATTRIBUTES)).to_owned()
    }

    fn offset(&mut self) -> u64 {
        match self.random.below(20) {
            0 => self.random.below(1 << 32),
            1 | 2 => 0,
            _ => self.random.below(FILE_BYTES),
        }
    }

    /// A path that starts where something is, and need not lead anywhere. It does not end in a slash or `.`, which would ask
    /// for a directory: libdfs takes no notice of them.
    fn path(&mut self, local: &Local) -> String {
        let at = self.at(local);
        let mut path = String::new();
        for name in at.directory.iter().chain([&at.name]) {
            path.push('/');
            if self.random.once_in(12) {
                let detour = *self.random.one::<&str>(&["./", "/", "../", "a/../"]);
                path.push_str(detour);
            }
            path.push_str(name);
        }
        path + *self.random.one::<&str>(&["", "", "", "/a", "/.."])
    }

    /// Where a link leads: to a name in the subtree, never to its root.
    fn target(&mut self) -> String {
        let name = *self.random.one(&NAMES);
        match self.random.below(6) {
            0 | 1 => name.to_owned(),
            2 => format!("../{name}"),
            3 => format!("../../{name}"),
            4 => format!("{name}/{}", self.random.one(&NAMES)),
            _ => format!("/{}/{name}", self.base.join("/")),
        }
    }
}
