//! The calls of libdfs that change something, each on a new [`Fixture`].

use crate::fixture::{CHUNK, Fixture, HOLE, SIZE, make, noise};
use daos_dfs::admin::{cont, repair};
use daos_dfs::errno::Result;
use daos_dfs::layout::entry::Time;
use daos_dfs::mount::dfs::Ids;
use daos_dfs::ops::locks::Lock;
use daos_dfs::ops::setattr::Change;
use daos_dfs::ops::{io, lookup, names, open, setattr, size, xattr};
use libc::{FALLOC_FL_ZERO_RANGE, O_EXCL, O_RDWR, O_TRUNC, S_IFDIR, S_IFIFO, S_IFLNK, S_IFREG};

/// A name, and what it does.
pub type Call = (&'static str, fn(&Fixture<'_>) -> Result<()>);

/// An exclusive lock on a whole file.
pub const LOCK: Lock = Lock { owner: 1, first: 0, last: u64::MAX, exclusive: true, pid: 1 };

/// Those that may stop half-way (docs/files.md), each with the paths that it may have changed then.
pub const IN_STEPS: &[(&str, &[&str])] = &[
    ("write to several chunks", &["/file"]),
    ("set size and time", &["/file"]),
    ("remove a tree", &["/sub", "/sub/name", "/linked"]),
];

/// The one that undoes its first step after a failure, which a second engine must not refuse too.
pub const WITH_UNDO: &str = "set the container's group";

/// Those that need space.
pub const ADDING: &[Call] = &[
    ("create", |it| make(it.dfs, &it.top, "new", S_IFREG, O_EXCL).map(drop)),
    ("open a new directory", |it| make(it.dfs, &it.top, "new", S_IFDIR, 0).map(drop)),
    ("symlink", |it| make(it.dfs, &it.top, "new", S_IFLNK, 0).map(drop)),
    ("mkdir", |it| names::mkdir(it.dfs, &it.top, b"new", 0o700, 0, Ids::of_process())),
    ("mknod", |it| open::make_special(it.dfs, &it.top, b"new", S_IFIFO, 0, Ids::of_process()).map(drop)),
    ("link", |it| names::link(it.dfs, &it.file, &it.sub, b"new")),
    ("link a plain file", |it| names::link(it.dfs, &it.plain, &it.sub, b"new")),
    ("link a tagged file", |it| names::link(it.dfs, &it.tagged, &it.sub, b"new")),
    ("link an unnamed file", |it| {
        names::link_unnamed(it.dfs, &open::make_unnamed(it.dfs, &it.top, 0o600, Ids::of_process())?.0, &it.top, b"new")
            .map(drop)
    }),
    ("write a little", |it| io::write_at(it.dfs, &it.file, 100, &noise(100))),
    ("write most of a chunk", |it| io::write_at(it.dfs, &it.file, 100, &noise(CHUNK - 200))),
    ("write to several chunks", |it| io::write_at(it.dfs, &it.file, CHUNK - 100, &noise(200))),
    ("append", |it| io::append_bytes(it.dfs, &it.file, &noise(CHUNK)).map(drop)),
    ("allocate", |it| size::allocate(it.dfs, &it.file, 0, 0, SIZE + 100)),
    ("setxattr", |it| xattr::set(it.dfs, &it.file, b"user.new", b"value", libc::XATTR_CREATE)),
];

/// Those that work above a quota and in a full pool.
pub const EXEMPT: &[Call] = &[
    ("truncate within data", |it| size::truncate(it.dfs, &it.file, 5000)),
    ("truncate the last chunk", |it| size::truncate(it.dfs, &it.file, SIZE - 10)),
    ("truncate within a hole", |it| size::truncate(it.dfs, &it.file, HOLE + CHUNK)),
    ("truncate at a chunk's end", |it| size::truncate(it.dfs, &it.file, CHUNK)),
    ("truncate to more", |it| size::truncate(it.dfs, &it.file, SIZE + CHUNK)),
    ("create over a file", |it| make(it.dfs, &it.top, "file", S_IFREG, O_TRUNC).map(drop)),
    ("look up and truncate", |it| lookup::lookup_in(it.dfs, &it.top, b"file", O_RDWR | O_TRUNC).map(drop)),
    ("punch a hole", |it| size::punch_hole(it.dfs, &it.file, 100, CHUNK)),
    ("punch a hole to the end", |it| size::punch_hole(it.dfs, &it.file, 100, SIZE)),
    ("punch the end off", |it| size::punch(it.dfs, &it.file, HOLE + 100, SIZE)),
    ("zero a range", |it| size::allocate(it.dfs, &it.file, FALLOC_FL_ZERO_RANGE, CHUNK, SIZE)),
    ("set size", |it| change(it, Change { size: Some(100), ..Change::default() })),
    ("set size and time", |it| change(it, Change { size: Some(100), mtime: Some(Time::now()), ..Change::default() })),
    ("set owner and time", |it| change(it, Change { uid: Some(7), mtime: Some(Time::now()), ..Change::default() })),
    ("chmod", |it| setattr::chmod(it.dfs, &it.top, Some(b"sub"), 0o700)),
    ("chown", |it| setattr::chown(it.dfs, &it.top, Some(b"linked"), 7, 8, 0)),
    ("set a directory's chunk size", |it| setattr::set_inherited(it.dfs, &it.sub, Some(4096), None)),
    ("removexattr", |it| xattr::remove(it.dfs, &it.file, b"user.large")),
    ("unlink", |it| names::remove(it.dfs, &it.top, b"file", false).map(drop)),
    ("unlink one of two names", |it| names::remove(it.dfs, &it.top, b"linked", false).map(drop)),
    ("unlink an open file", |it| {
        let _open = it.dfs.hold(it.file.oid);
        names::remove(it.dfs, &it.top, b"file", false).map(drop)
    }),
    ("remove a tree", |it| names::remove(it.dfs, &it.top, b"sub", true).map(drop)),
    ("rename", |it| names::rename(it.dfs, &it.top, b"file", &it.sub, b"new").map(drop)),
    ("rename over a file", |it| names::rename(it.dfs, &it.sub, b"name", &it.top, b"file").map(drop)),
    ("rename a directory", |it| names::rename(it.dfs, &it.top, b"sub", &it.top, b"new").map(drop)),
    ("exchange", |it| names::exchange(it.dfs, &it.top, b"file", &it.sub, b"name")),
    ("lock", |it| it.locks.acquire(it.dfs, it.file.oid, LOCK).map(|blocker| assert_eq!(blocker, None))),
    ("repair a chunk size", |it| repair::fix_chunk_size(it.dfs, &it.top, b"linked", 4096)),
    ("rewrite the superblock", |it| repair::write_superblock(it.dfs.cont, &it.dfs.attributes)),
    (WITH_UNDO, |it| cont::set_owner(it.dfs.cont, None, Some(("others@", 8)))),
];

fn change(it: &Fixture<'_>, change: Change) -> Result<()> {
    setattr::change(it.dfs, &it.file, change).map(drop)
}
