//! Two mounts change a small tree by paths, in turns at random, so that much of what each remembers is out of date. Each call ends as
//! on a local file system.

use crate::{Place, open};
use daos_api::NO_TX;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::mount::dfs::Ids;
use daos_dfs::mount::node;
use daos_dfs::ops::open::OpenRequest;
use daos_dfs::ops::paths::PathFs;
use daos_dfs::ops::{lookup, names};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;
use std::{fs, io};

const STEPS: u64 = 3000;

#[derive(Clone, Copy, Debug)]
enum Deed {
    Mkdir,
    Create { bytes: u64 },
    Resize { bytes: u64 },
    Symlink,
    Remove,
    RemoveAll,
    Rename,
    Exchange,
}

pub fn run() {
    let place = Place::new(false);
    let mounts = [(); 2].map(|()| PathFs::new(Box::new(place.mount(false))).expect("a mount"));
    let (local, mut random) = (tempfile::tempdir().expect("a folder"), StdRng::seed_from_u64(1));
    let mut deep = 0;
    for step in 0..STEPS {
        let [path, other, looked_at] = [(); 3].map(|()| any_path(&mut random));
        let (deed, fs) = (any_deed(&mut random, step), &mounts[random.random_range(0..2)]);
        let (done, wanted) = (act(fs, deed, &path, &other), act_locally(local.path(), deed, &path, &other));
        assert_eq!(done.is_ok(), wanted.is_ok(), "step {step}: {deed:?} {path} {other}: {done:?}, not {wanted:?}");

        let brief = |mode: u32, bytes| (mode & libc::S_IFMT, (mode & libc::S_IFMT != libc::S_IFDIR).then_some(bytes));
        let (flags, wanted) = match random.random() {
            true => (0, fs::metadata(local.path().join(&looked_at))),
            false => (libc::O_NOFOLLOW, fs::symlink_metadata(local.path().join(&looked_at))),
        };
        let found = fs.stat(format!("/{looked_at}").as_bytes(), flags).map(|stat| brief(stat.mode, stat.size));
        let wanted = wanted.map(|stat| brief(stat.mode(), stat.len())).map_err(Into::into);
        assert_eq!(found, wanted, "step {step}: {looked_at}");
        deep += u64::from(found.is_ok() && looked_at.matches('/').count() > 1);
    }
    assert!(deep > STEPS / 50, "only {deep} paths of three names or more have led anywhere");
    replaced(&mounts).expect("a replaced file");
    renamed_then_replaced(&mounts).expect("an open file that is renamed and replaced");
    series(&mounts).expect("a series");
    changed_meanwhile(&mounts).expect("files that change");
    moves_show(&mounts[0]).expect("moves");
    long_way(&mounts[0]).expect("a long way");
}

/// The size is that of the file which has the name now, though the one before is still there to be asked.
fn replaced([own, other]: &[PathFs; 2]) -> Result<()> {
    for (folder, bytes) in [("one", 1), ("two", 2)] {
        act(own, Deed::Mkdir, folder, "")?;
        act(own, Deed::Create { bytes }, &format!("{folder}/file"), "")?;
    }
    for (one, two, bytes) in [("one/file", "two/file", 2), ("one", "two", 1)] {
        act(other, Deed::Exchange, one, two)?;
        assert_eq!(own.stat(b"/one/file", 0)?.size, bytes, "after an exchange of {one}");
    }
    Ok(())
}

/// An open file's last name tells whether it was replaced or removed, and not the name that its reader knows.
fn renamed_then_replaced([own, other]: &[PathFs; 2]) -> Result<()> {
    let renamed = |name| {
        act(other, Deed::Create { bytes: 7 }, "draft", "")?;
        let file = own.lookup(b"/draft", libc::O_RDONLY)?.node;
        act(other, Deed::Rename, "draft", name).map(|()| file)
    };
    let read = |file| daos_dfs::ops::io::read_at(own.dfs(), &file, 0, &mut [0; 16]);
    let (replaced, _) = (renamed("published")?, renamed("published")?);
    assert_eq!(read(replaced), Ok(7));

    let removed = renamed("withdrawn")?;
    act(other, Deed::Remove, "withdrawn", "")?;
    act(other, Deed::Create { bytes: 1 }, "draft", "")?;
    assert_eq!(read(removed), Errno::err(libc::ESTALE));
    Ok(())
}

/// Each file has its own size also if it has changed places, is gone, or a folder was made in between.
fn series([own, other]: &[PathFs; 2]) -> Result<()> {
    let name = |number: u64| format!("/series-{number}");
    for bytes in 0..30 {
        act(other, Deed::Create { bytes }, &name(bytes), "")?;
        if bytes == 24 {
            act(other, Deed::Mkdir, "between", "")?;
        }
    }
    act(other, Deed::Exchange, &name(5), &name(6))?;
    act(other, Deed::Remove, &name(12), "")?;
    for number in 0..30 {
        let wanted = match number {
            5 | 6 => Some(11 - number),
            12 => None,
            _ => Some(number),
        };
        assert_eq!(own.stat(name(number).as_bytes(), 0).ok().map(|stat| stat.size), wanted, "file {number}");
    }
    Ok(())
}

/// Each file has its own size, though another mount changes it right before.
fn changed_meanwhile([own, other]: &[PathFs; 2]) -> Result<()> {
    const FILES: u64 = 400;
    let name = |number: u64| format!("/many/{number}");
    let size = |number| own.stat(name(number).as_bytes(), 0).ok().map(|stat| stat.size);
    act(other, Deed::Mkdir, "many", "")?;
    // In another order than they are looked at: no series.
    (1..=FILES)
        .map(|number| number.pow(3) % (FILES + 1))
        .try_for_each(|bytes| act(other, Deed::Create { bytes }, &name(bytes), ""))?;
    (1..=FILES / 2).for_each(|number| assert_eq!(size(number), Some(number)));
    for first in (FILES / 2 + 1..=FILES).step_by(4) {
        act(other, Deed::Exchange, &name(first), &name(first + 1))?;
        act(other, Deed::Remove, &name(first + 2), "")?;
        act(other, Deed::Resize { bytes: 7 }, &name(first + 3), "")?;
        assert_eq!([0, 1, 2, 3].map(|more| size(first + more)), [Some(first + 1), Some(first), None, Some(7)]);
    }
    Ok(())
}

/// Reading ahead relies on it: an entry that went away and came back is not what it was.
fn moves_show(fs: &PathFs) -> Result<()> {
    let inode = || fs.lookup(b"/blue", libc::O_RDONLY).map(|found| found.inode);
    ["blue", "green"].into_iter().try_for_each(|name| act(fs, Deed::Mkdir, name, ""))?;
    for deed in [Deed::Exchange, Deed::Rename] {
        let before = inode()?;
        act(fs, deed, "blue", "green")?;
        act(fs, deed, "green", "blue")?;
        assert!(inode()?.oid == before.oid && inode()? != before, "{deed:?}");
    }
    Ok(())
}

/// More names than are read at once; the size is that after O_TRUNC.
fn long_way(fs: &PathFs) -> Result<()> {
    let path = "/long".repeat(40);
    fs.mkdir_all(path.as_bytes(), 0o755, 0, Ids::of_process())?;
    let path = path + "/../long/file";
    act(fs, Deed::Create { bytes: 7 }, &path, "")?;
    for (flags, bytes) in [(libc::O_RDWR, 7), (libc::O_RDWR | libc::O_TRUNC, 0)] {
        assert_eq!(lookup::lookup_with_stat(fs.dfs(), path.as_bytes(), flags)?.1.size, bytes);
    }
    Ok(())
}

fn any_path(random: &mut StdRng) -> String {
    (0..random.random_range(1..=4)).map(|_| if random.random() { "a" } else { "b" }).collect::<Vec<_>>().join("/")
}

fn any_deed(random: &mut StdRng, bytes: u64) -> Deed {
    match random.random_range(0..40) {
        0..17 => Deed::Mkdir,
        17..22 => Deed::Create { bytes },
        22..24 => Deed::Resize { bytes },
        24..26 => Deed::Symlink,
        26..32 => Deed::Remove,
        32 => Deed::RemoveAll,
        33..37 => Deed::Rename,
        _ => Deed::Exchange,
    }
}

fn act(fs: &PathFs, deed: Deed, path: &str, other: &str) -> Result<()> {
    let place = |path| fs.parent(format!("/{path}").as_bytes()).map(|(parent, name)| (parent, name.expect("a name")));
    let (dfs, (parent, name), owner) = (fs.dfs(), place(path)?, Ids::of_process());
    let flags = libc::O_RDWR | libc::O_CREAT | libc::O_EXCL;
    let resize = |file: node::Node, bytes| Ok(file.file()?.set_size(NO_TX, bytes)?);
    match deed {
        Deed::Mkdir => names::mkdir(dfs, &parent, &name, 0o755, 0, owner),
        Deed::Create { bytes } => resize(open(dfs, &parent, &String::from_utf8_lossy(&name), flags)?, bytes),
        Deed::Resize { bytes } => resize(lookup::lookup_in(dfs, &parent, &name, libc::O_RDWR)?.node, bytes),
        Deed::Symlink => {
            let (mode, target) = (libc::S_IFLNK, Some(other.as_bytes()));
            daos_dfs::ops::open::open(
                dfs,
                &parent,
                &name,
                OpenRequest { mode, flags, class: 0, chunk_bytes: 0, target, owner },
            )
            .map(drop)
        }
        Deed::Remove | Deed::RemoveAll => names::remove(dfs, &parent, &name, matches!(deed, Deed::RemoveAll)).map(drop),
        Deed::Rename => place(other).and_then(|to| names::rename(dfs, &parent, &name, &to.0, &to.1)).map(drop),
        Deed::Exchange => place(other).and_then(|to| names::exchange(dfs, &parent, &name, &to.0, &to.1)),
    }
}

fn act_locally(top: &Path, deed: Deed, path: &str, other: &str) -> io::Result<()> {
    // What is removed may be on the way to itself.
    let path = top.join(path);
    let path = path.parent().expect("a folder").canonicalize()?.join(path.file_name().expect("a name"));
    match deed {
        Deed::Mkdir => fs::create_dir(path),
        Deed::Create { bytes } => fs::File::create_new(path)?.set_len(bytes),
        Deed::Resize { bytes } => fs::File::options().write(true).open(path)?.set_len(bytes),
        Deed::Symlink => symlink(other, path),
        Deed::Remove => fs::remove_file(&path).or_else(|_| fs::remove_dir(&path)),
        Deed::RemoveAll => fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)),
        Deed::Rename => fs::rename(path, top.join(other)),
        Deed::Exchange => Ok(renameat_with(CWD, path, CWD, top.join(other), RenameFlags::EXCHANGE)?),
    }
}
