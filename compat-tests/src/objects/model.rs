//! Model test of the object layer (`daos_dfs_objects`): random changes by a store and by a second mount, beside a sorted map.

use crate::names::Mount;
use daos_api::NO_TX;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry::Inode;
use daos_dfs::mount::dfs::{Dfs, Ids};
use daos_dfs::mount::node::Node;
use daos_dfs::ops::lookup::{lookup_from_root, lookup_in};
use daos_dfs::ops::setattr::{self, Change};
use daos_dfs::ops::{io, names, xattr};
use daos_dfs_objects::{
    self as objects, Directory, Draft, Item, Layout, Listing, Reader, Selection, Store, Trail, Windows,
};
use rand::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

/// On both sides of the slash in byte order.
const NAMES: [&str; 4] = ["a", "a-", "a0", "b"];
const TOP: &str = "model/";
const STEPS: usize = 200;

struct Subject(Mount, Layout);

impl Store for Subject {
    fn dfs(&self) -> &Dfs {
        &self.0.dfs
    }

    fn layout(&self) -> &Layout {
        &self.1
    }

    fn is_implicit(&self, _: &Inode, record: Option<&[u8]>) -> bool {
        record.is_some() || self.1.record_akey.is_none()
    }

    fn implicit_record(&self) -> Option<Vec<u8>> {
        Some(b"implicit".to_vec())
    }

    fn top_depth(&self) -> usize {
        1
    }
}

/// What a mount has set, and a file's contents.
#[derive(Clone, Default, PartialEq, Debug)]
struct State {
    is_private: bool,
    is_given_away: bool,
    has_xattr: bool,
    data: Vec<u8>,
}

/// By key; that of a directory ends in a slash.
type Model = BTreeMap<String, State>;

struct Run {
    store: Subject,
    mount: Mount,
    model: Model,
    dice: StdRng,
}

/// The keys of the directories between the top and a key.
fn parents(key: &str) -> impl DoubleEndedIterator<Item = &str> {
    key.match_indices('/').map(|(at, _)| &key[..=at]).filter(|parent| *parent != TOP)
}

fn split(key: &str) -> (&[u8], &[u8]) {
    key.as_bytes().split_at(key.rfind('/').expect("it is below the top") + 1)
}

impl Run {
    fn key(&mut self) -> String {
        if let Some(known) = self.model.keys().choose(&mut self.dice).filter(|_| self.dice.random_bool(0.6)) {
            return known.trim_end_matches('/').to_owned();
        }
        let names: Vec<_> =
            (0..self.dice.random_range(1..=3)).map(|_| NAMES[self.dice.random_range(0..NAMES.len())]).collect();
        format!("{TOP}{}", names.join("/"))
    }

    fn open(&self, key: &str) -> Result<Option<Reader>> {
        let Some(trail) = Trail::whole(&self.store, split(key).0)? else { return Ok(None) };
        Reader::open(&self.store, &trail.last.node, split(key).1)
    }

    fn put(&mut self, key: &str) -> Result<()> {
        let (data, is_refused) = (self.dice.random::<[u8; 8]>(), self.dice.random_bool(0.2));
        let (dfs, (path, name), root) = (self.store.dfs(), split(key), Directory::root(self.store.dfs())?);
        let draft = Draft::new(&self.store, &root, b"draft", &root)?;
        io::write_at(dfs, &draft.file, 0, &data)?;
        let check = |_, _: Option<&Inode>| if is_refused { Errno::err(libc::ECANCELED) } else { Ok(()) };
        let published = objects::in_directory(&self.store, path, |parent| draft.publish(dfs, parent, name, check));
        draft.discard(dfs);
        if parents(key).any(|parent| self.model.contains_key(parent.trim_end_matches('/'))) {
            assert_eq!(published, Errno::err(libc::ENOTDIR), "{key}");
        } else if is_refused || self.model.contains_key(&format!("{key}/")) {
            assert_eq!(published, Errno::err(if is_refused { libc::ECANCELED } else { libc::EINVAL }), "{key}");
        } else {
            published?;
            parents(key).for_each(|parent| _ = self.model.entry(parent.to_owned()).or_default());
            self.model.entry(key.to_owned()).or_default().data = data.to_vec();
        }
        Ok(())
    }

    /// Removes an object or a tree without any, and mostly prunes.
    fn remove(&mut self, key: &str) -> Result<()> {
        let ((path, name), below) = (split(key), format!("{key}/"));
        let trail = Trail::whole(&self.store, path)?;
        assert_eq!(trail.is_some(), parents(key).all(|parent| self.model.contains_key(parent)), "{key}");
        let Some(trail) = trail else { return Ok(()) };
        assert_eq!(
            objects::remove_file(&self.store, &trail.last, name),
            self.model.remove(key).map(drop).ok_or(Errno(libc::ENOENT))
        );
        let is_bare = self.model.iter().all(|(other, state)| !other.starts_with(&below) || *state == State::default());
        assert_eq!(objects::remove_empty_tree(&self.store, &trail.last, name)?, is_bare, "{key}");
        self.model.retain(|other, _| !is_bare || !other.starts_with(&below));
        if self.dice.random_bool(0.7) {
            trail.prune();
            for parent in parents(key).rev() {
                if self.model[parent] == State::default()
                    && self.model.keys().filter(|it| it.starts_with(parent)).count() == 1
                {
                    self.model.remove(parent);
                }
            }
        }
        Ok(())
    }

    fn set(&mut self) -> Result<()> {
        let Some((key, state)) = self.model.iter_mut().choose(&mut self.dice) else { return Ok(()) };
        let (dfs, mut change) = (&self.mount.dfs, Change::default());
        let node = lookup_from_root(dfs, key.as_bytes(), libc::O_RDWR)?.node;
        match self.dice.random_range(0..3) {
            0 => (state.is_private, change.mode) = (true, Some(node.mode & !0o077)),
            1 => (state.is_given_away, change.uid) = (true, Some(Ids::of_process().uid + 1)),
            _ => return xattr::set(dfs, &node, b"user.set", b"1", 0).map(|()| state.has_xattr = true),
        }
        setattr::change_only(dfs, &node, change)
    }

    fn check_listing(&mut self) -> Result<()> {
        let [prefix, after] = [2, 9].map(|most| {
            let (key, length) =
                (self.key(), TOP.len() + self.dice.random_range(0..=most) * self.dice.random_range(0..=2));
            key[..length.min(key.len())].to_owned()
        });
        let (delimiter, mut expected) = (["", "/", "/", "-", "/a"][self.dice.random_range(0..5)], BTreeSet::new());
        for (key, rest) in self.model.keys().filter_map(|key| Some((key, key.strip_prefix(&prefix)?))) {
            match rest.find(delimiter).filter(|_| !delimiter.is_empty()) {
                Some(_) if key.ends_with('/') && !self.store.1.lists_empty_directories => {}
                Some(at) => _ = expected.insert((key[..prefix.len() + at + delimiter.len()].to_owned(), true)),
                None => _ = expected.insert((key.clone(), false)),
            }
        }
        expected.retain(|(key, _)| *key > after);
        let selection =
            Selection { prefix: prefix.as_bytes(), delimiter: delimiter.as_bytes(), after: after.as_bytes() };
        let found =
            Listing::new(&self.store, &Windows::default(), selection, Instant::now())?.collect::<Result<Vec<_>>>()?;
        let found =
            found.iter().map(|(key, item)| (key.escape_ascii().to_string(), matches!(item, Item::CommonPrefix)));
        assert_eq!(Vec::from_iter(found), Vec::from_iter(expected), "{prefix:?} {delimiter:?} {after:?}");
        Ok(())
    }

    /// A directory's tree as the second mount sees it.
    fn stored(&self, directory: &Node, path: &str) -> Result<Model> {
        let (dfs, mut found) = (&self.mount.dfs, Model::new());
        for listed in objects::entries(dfs, NO_TX, directory) {
            let (name, inode) = listed?;
            let (node, mut key) =
                (lookup_in(dfs, directory, &name, libc::O_RDONLY)?.node, format!("{path}{}", name.escape_ascii()));
            let (mut data, mut length) = ([0; 16], 0);
            if inode.kind() == libc::S_IFDIR {
                key.push('/');
                found.extend(self.stored(&node, &key)?);
            } else {
                length = io::read_at(dfs, &node, 0, &mut data)?;
            }
            let (is_private, is_given_away) = (inode.mode & 0o077 == 0, inode.uid != Ids::of_process().uid);
            let has_xattr = xattr::get(dfs, &node, b"user.set", &mut []).is_ok();
            found.insert(key, State { is_private, is_given_away, has_xattr, data: data[..length].to_vec() });
        }
        Ok(found)
    }

    fn steps(&mut self) -> Result<()> {
        let top = Directory::root(self.store.dfs())?.make(
            &self.store,
            b"model",
            (0o755, Ids::of_process()),
            self.store.implicit_record(),
        )?;
        for step in 1..=STEPS {
            let key = self.key();
            let (reader, before, mut data) = (self.open(&key)?, self.model.get(&key).cloned(), vec![0; 8]);
            match self.dice.random_range(0..10) {
                0..4 => self.put(&key)?,
                4..9 => self.remove(&key)?,
                _ => self.set()?,
            }
            let read = reader.map(|reader| reader.read(self.store.dfs(), &mut [(0, &mut data)])).transpose()?;
            assert_eq!(read.map(|()| data), before.map(|state| state.data), "{key} as it was opened");
            self.check_listing()?;
            if step % 10 == 0 {
                assert_eq!(self.stored(&top.node, TOP)?, self.model, "step {step}");
            }
        }
        names::remove(&self.mount.dfs, &self.mount.dfs.root, b"model", true).map(drop)
    }
}

/// Aim: in either kind of layout, listings, readers and the stored tree are the model's: what a mount has set outlasts puts and
/// pruning, other directories go with their last object, and a refused put changes nothing.
pub fn run(seeds: u64) {
    for seed in 0..seeds {
        println!("seed {seed}");
        let follows_links = seed % 2 == 1;
        let record_akey = (!follows_links).then_some(objects::S3_AKEY);
        let layout =
            Layout { record_akey, directory_mode: 0o755, follows_links, lists_empty_directories: !follows_links };
        let (store, dice) = (Subject(Mount::new(), layout), StdRng::seed_from_u64(seed));
        Run { store, mount: Mount::new(), model: Model::new(), dice }.steps().expect("no other call fails");
    }
}
