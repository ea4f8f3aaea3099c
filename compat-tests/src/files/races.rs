//! Names that one mount moves while another removes them: one of the two finds nothing, and the file has its data as long as it has a
//! name, and none after.

use crate::{Place, create, errno, open, open_folder};
use daos_api::NO_TX;
use daos_dfs::mount::dfs::Dfs;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::names;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::scope;

const ROUNDS: u64 = 300;
/// Of a tree whose removal takes long enough to be met.
const FILES: usize = 1000;

pub fn run() {
    let place = Place::new(false);
    let (mover, remover) = (&place.mount(false), &place.mount(false));
    let ((start, starts), (sender, removals)) = (channel(), channel());
    // Both channels end with a failure on either side, so that nobody waits for ever.
    let moves = scope(move |scope| {
        // One thread for all rounds: its first call takes longer than those after it.
        scope.spawn(move || {
            for (round, ()) in starts.into_iter().enumerate() {
                // Every other removal presumes, as all moves do.
                if round % 2 == 0 {
                    open(remover, &remover.root, "old", libc::O_RDONLY).expect("the file");
                }
                sender.send(0).expect("somebody waits");
                sender.send(errno(names::remove(remover, &remover.root, b"old", false))).expect("somebody waits");
            }
        });
        (1..=ROUNDS).filter(|round| is_moved(mover, &start, &removals, *round)).count()
    });
    println!("{moves} of {ROUNDS} files were moved in time");
    scope(|scope| {
        [(mover, 0), (remover, libc::O_TRUNC)].map(|(dfs, flags)| drop(scope.spawn(move || recreate(dfs, flags))))
    });
}

/// A directory is moved out of a tree that is being removed, and keeps what is put into it afterwards.
pub fn moved_out() {
    let place = Place::new(false);
    let (mover, remover) = (&place.mount(false), &place.mount(false));
    let rescue = |round: u64| {
        let tree = open_folder(mover, &mover.root, "tree", 0);
        let directory = open_folder(mover, &tree, "directory", 0);
        (0..FILES).for_each(|number| drop(create(mover, &directory, &number.to_string())));
        let late = Vec::from_iter((0..20).map(|number| format!("late {number}")));
        let is_moved = scope(|scope| {
            let removal = scope.spawn(|| names::remove(remover, &remover.root, b"tree", true).expect("the tree goes"));
            while has_first_files(mover, &directory) && !removal.is_finished() {}
            let is_moved =
                names::rename(mover, &tree, b"directory", &mover.root, &round.to_string().into_bytes()).is_ok();
            late.iter().filter(|_| is_moved).for_each(|name| drop(create(mover, &directory, name)));
            is_moved
        });
        for name in late.iter().filter(|_| is_moved) {
            open(mover, &directory, name, libc::O_RDONLY).expect("a file that never was in the tree");
        }
        is_moved
    };
    assert_eq!((0..20).filter(|round| rescue(*round)).take(2).count(), 2, "the removal always ends before the move");
}

/// A tree is exchanged for another while it is being removed, and that one stays.
pub fn exchanged() {
    let place = Place::new(false);
    let (mover, remover) = (&place.mount(false), &place.mount(false));
    let next = open_folder(mover, &mover.root, "next", 0);
    create(mover, &next, "kept");
    let exchange = |_: &u32| {
        let tree = open_folder(mover, &mover.root, "tree", 0);
        (0..FILES).for_each(|number| drop(create(mover, &tree, &number.to_string())));
        scope(|scope| {
            let removal = scope.spawn(|| errno(names::remove(remover, &remover.root, b"tree", true)));
            while has_first_files(mover, &tree) && !removal.is_finished() {}
            let is_exchanged = names::exchange(mover, &mover.root, b"tree", &mover.root, b"next").is_ok();
            assert_eq!(removal.join().expect("no panic"), if is_exchanged { libc::ENOENT } else { 0 });
            is_exchanged
        })
    };
    (0..20).find(exchange).expect("an exchange before the removal ends");
    open(mover, &next, "kept", libc::O_RDONLY).expect("a file of the other tree");
}

fn has_first_files(dfs: &Dfs, directory: &Node) -> bool {
    (0..20).all(|number| open(dfs, directory, &number.to_string(), libc::O_RDONLY).is_ok())
}

/// `O_CREAT` gives a file, also while another mount removes the name.
fn recreate(dfs: &Dfs, flags: i32) {
    for _ in 0..ROUNDS {
        open(dfs, &dfs.root, "lock", libc::O_CREAT | libc::O_RDWR | flags).expect("a file");
        assert!([0, libc::ENOENT].contains(&errno(names::remove(dfs, &dfs.root, b"lock", false))));
    }
}

/// Moves a file while the other thread removes it; whether this was quicker.
fn is_moved(dfs: &Dfs, start: &Sender<()>, removals: &Receiver<i32>, round: u64) -> bool {
    let file = create(dfs, &dfs.root, "old");
    file.file().expect("a file").set_size(NO_TX, round).expect("a size");
    start.send(()).expect("the other thread");
    removals.recv().expect("the other is ready");
    let moved = errno(names::rename(dfs, &dfs.root, b"old", &dfs.root, b"new"));
    let removed = removals.recv().expect("the other's answer");
    if moved == 0 {
        assert_eq!(removed, libc::ENOENT, "round {round}");
        let new = open(dfs, &dfs.root, "new", libc::O_RDWR).expect("the new name");
        assert_eq!((new.oid, size(dfs, &new)), (file.oid, round), "round {round}");
        names::remove(dfs, &dfs.root, b"new", false).expect("the last name");
    } else {
        assert_eq!((moved, removed), (libc::ENOENT, 0), "round {round}");
    }
    assert_eq!(size(dfs, &file), 0, "round {round}: nothing is left of a file without a name");
    moved == 0
}

fn size(dfs: &Dfs, file: &Node) -> u64 {
    file.file().expect("a file").size(dfs.tx).expect("a size")
}
