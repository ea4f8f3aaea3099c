//! A small tree for a call to work on, and all that can be seen of a tree.

use super::NOW;
use daos_api::{Anchor, Container, Pool};
use daos_common::flags::OPEN_RW;
use daos_common::hash::murmur64;
use daos_dfs::errno::Result;
use daos_dfs::layout::superblock::MODE_BALANCED;
use daos_dfs::mount::dfs::{Dfs, Ids};
use daos_dfs::mount::node::{Node, NodeKind};
use daos_dfs::ops::attr::Stat;
use daos_dfs::ops::locks::Locks;
use daos_dfs::ops::open::OpenRequest;
use daos_dfs::ops::{attr, dir, io, lookup, names, open, xattr};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use std::collections::BTreeMap;

/// Chunk size of the files.
pub const CHUNK: u64 = 64 << 10;
/// Size of `file`. It has data from 0 to [`HOLE`], and at its end.
pub const SIZE: u64 = 3 * CHUNK + 100;
/// Where its hole begins.
pub const HOLE: u64 = CHUNK + 5000;

/// A container that the test was given, mounted.
pub struct Mounted {
    pub dfs: Dfs,
    _cont: Container,
}

impl Mounted {
    /// The mount is balanced if the label says so.
    pub fn new(pool: &Pool, label: &str) -> Mounted {
        let cont = Container::open(pool.as_ref(), label, OPEN_RW as u32).expect("the container");
        let flags = libc::O_RDWR | if label.ends_with("balanced") { MODE_BALANCED as i32 } else { 0 };
        Mounted { dfs: Dfs::mount(pool.as_ref(), cont.as_ref(), flags, NOW).expect("a mount"), _cont: cont }
    }
}

/// A directory with `file`, which has a large extended attribute, `tagged` with a small one, `plain` with none, and `linked`,
/// whose second name is `sub/name`.
pub struct Fixture<'a> {
    pub dfs: &'a Dfs,
    pub top: Node,
    pub sub: Node,
    pub file: Node,
    pub plain: Node,
    pub tagged: Node,
    pub locks: Locks,
}

impl<'a> Fixture<'a> {
    pub fn new(dfs: &'a Dfs, name: &str) -> Result<Fixture<'a>> {
        let top = make(dfs, &dfs.root, name, libc::S_IFDIR, 0)?;
        let (sub, file) = (make(dfs, &top, "sub", libc::S_IFDIR, 0)?, make(dfs, &top, "file", libc::S_IFREG, 0)?);
        io::write_at(dfs, &file, 0, &noise(HOLE))?;
        io::write_at(dfs, &file, SIZE - 50, &noise(50))?;
        xattr::set(dfs, &file, b"user.large", &noise(5000), 0)?;
        names::link(dfs, &make(dfs, &top, "linked", libc::S_IFREG, 0)?, &sub, b"name")?;
        let plain = make(dfs, &top, "plain", libc::S_IFREG, 0)?;
        let tagged = make(dfs, &top, "tagged", libc::S_IFREG, 0)?;
        xattr::set(dfs, &tagged, b"user.small", b"tag", 0)?;
        Ok(Fixture { dfs, top, sub, file, plain, tagged, locks: Locks::default() })
    }
}

/// Opens an entry with `O_CREAT` and further flags.
pub fn make(dfs: &Dfs, parent: &Node, name: &str, kind: u32, flags: i32) -> Result<Node> {
    let (mode, flags, owner) = (kind | 0o755, libc::O_CREAT | libc::O_RDWR | flags, Ids::of_process());
    let request = OpenRequest { mode, flags, class: 0, chunk_bytes: CHUNK, target: Some(b"file"), owner };
    open::open(dfs, parent, name.as_bytes(), request).map(|(node, _)| node)
}

/// Bytes that don't compress, the same for the same length.
pub fn noise(bytes: u64) -> Vec<u8> {
    let mut data = vec![0; bytes as usize];
    StdRng::seed_from_u64(bytes).fill_bytes(&mut data);
    data
}

/// By path: the attributes, and a hash of the contents and extended attributes.
pub type Tree = BTreeMap<String, (Stat, u64)>;

/// Reads a directory and all that is below it.
pub fn read_tree(dfs: &Dfs, top: &Node) -> Tree {
    let mut tree = Tree::new();
    attr::stat_node(dfs, top).and_then(|stat| add(dfs, top, stat, "", &mut tree)).expect("the tree can be read");
    tree
}

/// Without what differs between two runs of one call.
pub fn timeless(mut tree: Tree) -> Tree {
    for (stat, _) in tree.values_mut() {
        (stat.mtime, stat.ctime, stat.object_epoch) = Default::default();
    }
    tree
}

fn add(dfs: &Dfs, node: &Node, stat: Stat, path: &str, tree: &mut Tree) -> Result<()> {
    let mut contents = Vec::new();
    match &node.kind {
        NodeKind::File(_) if stat.size > 0 => {
            contents = vec![0; stat.size as usize];
            assert_eq!(io::read_at(dfs, node, 0, &mut contents)?, contents.len(), "{path}");
        }
        NodeKind::Symlink(target) => contents.extend_from_slice(target),
        NodeKind::Directory(directory) => {
            contents.extend(directory.chunk_bytes().to_le_bytes());
            let mut anchor = Anchor::default();
            while !anchor.is_eof() {
                for name in dir::read(dfs, node, &mut anchor, 64)?.iter() {
                    let (found, stat) =
                        lookup::lookup_in_with_stat(dfs, node, name, libc::O_RDONLY | libc::O_NOFOLLOW)?;
                    add(dfs, &found.node, stat, &format!("{path}/{}", name.escape_ascii()), tree)?;
                }
            }
        }
        _ => {}
    }
    for name in xattr::list(dfs, node)?.split(|byte| *byte == 0).filter(|name| !name.is_empty()) {
        let mut value = [0; 8192];
        let bytes = xattr::get(dfs, node, name, &mut value)?;
        contents.extend([name, &value[..bytes]].concat());
    }
    tree.insert(path.to_owned(), (stat, murmur64(&contents, 0)));
    Ok(())
}
