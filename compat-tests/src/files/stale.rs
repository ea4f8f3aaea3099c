//! Removals and moves by a mount that remembers entries which another has changed since. Each ends as it does for a mount that
//! remembers nothing and presumes nothing.

use crate::{Place, create, errno, open, open_folder};
use daos_api::NO_TX;
use daos_dfs::errno::Result;
use daos_dfs::inode::links;
use daos_dfs::mount::dfs::Dfs;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::setattr;
use daos_dfs::ops::{attr, names, xattr};

/// Something that is done about a name in a folder.
type Deed = (&'static str, fn(&Dfs, &Node, &str) -> Result<()>);

const BY_OTHER: [Deed; 8] = [
    ("nothing", |_, _, _| Ok(())),
    ("remove", remove),
    ("move away", |dfs, folder, name| rename(dfs, folder, name, "aside")),
    ("chmod", |dfs, folder, name| setattr::chmod(dfs, folder, Some(name.as_bytes()), 0o600)),
    ("setxattr", |dfs, folder, name| xattr::set(dfs, &open(dfs, folder, name, libc::O_RDWR)?, b"user.x", b"1", 0)),
    ("link", |dfs, folder, name| links::link(dfs, &open(dfs, folder, name, libc::O_RDWR)?, folder, b"aside")),
    ("another file", |dfs, folder, name| {
        let _maybe_there = rename(dfs, folder, name, "aside");
        filled(dfs, folder, name, 3);
        Ok(())
    }),
    ("a folder", |dfs, folder, name| {
        let _maybe_there = remove(dfs, folder, name);
        create(dfs, &open_folder(dfs, folder, name, 0), "inside");
        Ok(())
    }),
];

const OWN: [Deed; 4] = [
    ("remove", remove),
    ("move to", |dfs, folder, name| rename(dfs, folder, "first", name)),
    ("move from", |dfs, folder, name| rename(dfs, folder, name, "free")),
    ("move to new", |dfs, folder, name| names::rename_new(dfs, folder, b"first", folder, name.as_bytes()).map(drop)),
];

/// Which mount does the own deed.
#[derive(Clone, Copy, Debug)]
enum Doer {
    /// A new one.
    Ignorant,
    /// A new one that has just presumed in vain, so that it reads everything.
    Wary,
    /// It has made the files.
    Stale,
    /// It has also looked at the name after the other's deed.
    Informed,
}

pub fn run() {
    let place = Place::new(false);
    let [own, other] = &[(); 2].map(|()| place.mount(false));
    for name in ["first", "second", "free"] {
        for (change, deed) in BY_OTHER.into_iter().flat_map(|change| OWN.map(|deed| (change, deed))) {
            let case = format!("{name}: {}, {}", change.0, deed.0);
            let outcome = |doer| {
                let folder = &open_folder(own, &own.root, &format!("{case}, {doer:?}"), 0);
                let mut files = vec![filled(own, folder, "first", 1), filled(own, folder, "second", 2)];
                let changed = errno(change.1(other, folder, name));
                assert!(changed == 0 || name == "free", "{case}");
                files.extend(open(if let Doer::Informed = doer { own } else { other }, folder, name, libc::O_RDONLY));
                let new = matches!(doer, Doer::Ignorant | Doer::Wary).then(|| place.mount(false));
                if let (Doer::Wary, Some(new)) = (doer, &new) {
                    let _files = ["one", "two"].map(|name| create(other, folder, name));
                    rename(new, folder, "one", "two").expect("a move");
                }
                let done = errno(deed.1(new.as_ref().unwrap_or(own), folder, name));
                let sizes: Vec<_> = files.iter().map(|file| file.file().expect("a file").size(NO_TX).ok()).collect();
                (done, sizes, ["first", "second", "free", "aside"].map(|name| describe(other, folder, name)))
            };
            let wanted = outcome(Doer::Wary);
            [Doer::Ignorant, Doer::Stale, Doer::Informed]
                .into_iter()
                .for_each(|doer| assert_eq!(outcome(doer), wanted, "{case}, {doer:?}"));
        }
    }
}

fn describe(dfs: &Dfs, folder: &Node, name: &str) -> String {
    let stat = attr::stat(dfs, folder, Some(name.as_bytes())).map(|stat| (stat.mode, stat.size, stat.links));
    format!("{stat:?} {:?}", open(dfs, folder, name, libc::O_RDONLY).and_then(|file| xattr::list(dfs, &file)))
}

fn filled(dfs: &Dfs, folder: &Node, name: &str, bytes: u64) -> Node {
    let file = create(dfs, folder, name);
    file.file().expect("a file").set_size(NO_TX, bytes).expect("a size");
    file
}

fn remove(dfs: &Dfs, folder: &Node, name: &str) -> Result<()> {
    names::remove(dfs, folder, name.as_bytes(), false).map(drop)
}

fn rename(dfs: &Dfs, folder: &Node, name: &str, to: &str) -> Result<()> {
    names::rename(dfs, folder, name.as_bytes(), folder, to.as_bytes()).map(drop)
}
