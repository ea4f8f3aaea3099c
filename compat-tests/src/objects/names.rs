//! Locations and the folders that they make.

use crate::{contents, locations, open, variable};
use daos_api::{Container, Pool};
use daos_common::acl::{Acl, Entry};
use daos_dfs::errno::Errno;
use daos_dfs::mount::dfs::{Dfs, Ids};
use daos_dfs::ops::lookup::lookup;
use daos_dfs::ops::open::OpenRequest;
use daos_dfs::ops::{io, names, setattr, xattr};
use daos_object_store::DaosStore;
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt, PutMode, PutResult};

/// The container as other programs see it.
pub struct Mount {
    /// The file system.
    pub dfs: Dfs,
    _cont: Container,
    _pool: Pool,
}

impl Mount {
    /// Mounts the container a second time.
    pub fn new() -> Mount {
        let pool = Pool::connect(&variable("DAOS_POOL"), None, true).expect("the pool");
        let flags = daos_common::flags::OPEN_RW as u32;
        let cont = Container::open(pool.as_ref(), &variable("DAOS_CONT"), flags).expect("the container");
        let dfs = Dfs::mount(pool.as_ref(), cont.as_ref(), libc::O_RDWR, u64::MAX).expect("a mount");
        Mount { dfs, _cont: cont, _pool: pool }
    }

    /// Whether there is anything at a path.
    pub fn has(&self, path: &str) -> bool {
        match lookup(&self.dfs, path.as_bytes(), libc::O_RDONLY) {
            Err(Errno(libc::ENOENT)) => false,
            found => found.map(|_| true).expect("a lookup"),
        }
    }

    fn make_folder(&self, path: &str) {
        let (above, name) = path.rsplit_once('/').expect("an absolute path");
        let above = lookup(&self.dfs, format!("{above}/").as_bytes(), libc::O_RDWR).expect("a folder").node;
        names::mkdir(&self.dfs, &above, name.as_bytes(), 0o755, 0, Ids::of_process()).expect("a new folder");
    }
}

/// Aim: what another program changes in place is another version, for readers and for updates.
async fn changes_in_place(store: &DaosStore, mount: &Mount) {
    let location = Path::from("shared");
    let before = store.put(&location, "before".into()).await.expect("put");
    let opened = store.get(&location).await.expect("an object");
    let file = lookup(&mount.dfs, b"/shared", libc::O_RDWR).expect("the file").node;
    io::write_at(&mount.dfs, &file, 0, b"behind").expect("written");
    assert_eq!(opened.bytes().await.expect("its contents"), "before");
    assert_eq!(contents(store, &location).await, b"behind");
    let update = |version: PutResult| PutMode::Update(version.into());
    let late = store.put_opts(&location, "late".into(), update(before).into()).await;
    assert!(matches!(late, Err(Error::Precondition { .. })), "{late:?}");
    let meta = store.head(&location).await.expect("an object");
    let version = PutResult { e_tag: meta.e_tag, version: None, extensions: Default::default() };
    store.put_opts(&location, "after".into(), update(version).into()).await.expect("it is the version");
    store.delete(&location).await.expect("removed");
}

/// Aim: who may only read a container can do that, and is told what the matter is when he writes.
async fn reading_alone(store: &DaosStore, mount: &Mount) {
    let location = Path::from("readable");
    store.put(&location, "text".into()).await.expect("put");
    let allow = |entry: &str| {
        let acl = Acl::new(vec![Entry::parse(entry).expect("an entry")]).expect("a list");
        mount.dfs.cont.update_acl(&acl).expect("the list is changed");
    };
    allow("A::OWNER@:rt");
    let reader = open();
    allow("A::OWNER@:rwdtTaAo");
    assert_eq!(contents(&reader, &location).await, b"text");
    let refused = [reader.put(&location, "other".into()).await.map(drop), reader.delete(&location).await];
    for refused in refused {
        assert!(matches!(refused, Err(Error::PermissionDenied { .. })), "{refused:?}");
    }
    store.delete(&location).await.expect("removed");
}

/// Aim: what a mount has set on a file or directory outlasts puts, renames and removals, and so does a symlink on the way.
async fn settings_stay(store: &DaosStore, mount: &Mount) {
    let (dfs, owner, location) = (&mount.dfs, Ids::of_process(), Path::from("kept/file"));
    let find = |path: &str| lookup(dfs, path.as_bytes(), libc::O_RDWR).expect("it stays").node;
    for (mode, uid) in [(0o755, owner.uid + 1), (0o700, owner.uid)] {
        names::mkdir(dfs, &dfs.root, b"kept", mode, 0, Ids { uid, ..owner }).expect("a directory");
        store.put(&location, "old".into()).await.expect("put");
        setattr::chmod(dfs, &find("/kept"), Some(b"file"), 0o640).expect("chmod");
        xattr::set(dfs, &find("/kept/file"), b"user.a", b"1", 0).expect("an xattr");
        store.put(&location, "new".into()).await.expect("put");
        store.rename(&location, &Path::from("moved")).await.expect("moved");
        assert_eq!((find("/moved").mode & 0o777, xattr::get(dfs, &find("/moved"), b"user.a", &mut [])), (0o640, Ok(1)));
        store.rename(&Path::from("moved"), &location).await.expect("moved");
        store.delete(&location).await.expect("removed");
        assert_eq!(find("/kept").mode & 0o777, mode);
        let over = store.put(&Path::from("kept"), "".into()).await;
        assert_eq!(matches!(over, Err(Error::AlreadyExists { .. })), mode == 0o700, "{over:?}");
        names::remove(dfs, &dfs.root, b"kept", false).expect("removed");
    }
    mount.make_folder("/target");
    let (mode, flags) = (libc::S_IFLNK, libc::O_CREAT | libc::O_RDWR);
    let request = OpenRequest { mode, flags, class: 0, chunk_bytes: 0, target: Some(b"target"), owner };
    daos_dfs::ops::open::open(dfs, &dfs.root, b"link", request).expect("a symlink");
    store.put(&Path::from("link/d/file"), "".into()).await.expect("put");
    assert_eq!(locations(store).await, ["target/d/file"]);
    store.delete(&Path::from("link/d/file")).await.expect("removed");
    assert!(mount.has("/link") && !mount.has("/target/d"));
    for name in ["link", "target"] {
        names::remove(dfs, &dfs.root, name.as_bytes(), false).expect("removed");
    }
}

/// Aim: folders come and go with objects; those without any aren't seen and are in nobody's way; an object can't be a folder too; a
/// store of a folder sees what is in it alone.
pub async fn run(store: &DaosStore) {
    let mount = Mount::new();
    let at = |location: &str| Path::from(location);
    changes_in_place(store, &mount).await;
    reading_alone(store, &mount).await;
    settings_stay(store, &mount).await;

    store.put(&at("a/b/c"), "1".into()).await.expect("put");
    store.put(&at("a/d"), "2".into()).await.expect("put");
    store.delete(&at("a/b/c")).await.expect("removed");
    assert!(!mount.has("/a/b") && mount.has("/a/d"));
    store.rename(&at("a/d"), &at("e/f/g")).await.expect("moved");
    assert!(!mount.has("/a") && mount.has("/e/f/g"));

    for below in [store.put(&at("e/f/g/h"), "3".into()).await.map(drop), store.copy(&at("e/f/g"), &at("e/f/g/h")).await]
    {
        assert!(matches!(below, Err(Error::NotSupported { .. })), "{below:?}");
    }
    let over = store.put(&at("e/f"), "4".into()).await;
    assert!(matches!(over, Err(Error::AlreadyExists { .. })), "{over:?}");
    assert_eq!(locations(store).await, ["e/f/g"]);
    let tag = PutResult { e_tag: Some("none".into()), version: None, extensions: Default::default() };
    let update = store.put_opts(&at("no/such/object"), "5".into(), PutMode::Update(tag.into()).into()).await;
    assert!(matches!(update, Err(Error::Precondition { .. })) && !mount.has("/no"), "{update:?}");

    for folder in ["/hollow", "/hollow/one", "/hollow/two", "/hollow/one/three"] {
        mount.make_folder(folder);
    }
    let listed = store.list_with_delimiter(None).await.expect("a listing");
    assert_eq!((listed.common_prefixes, listed.objects), (vec![at("e")], vec![]));
    store.put(&at("hollow"), "5".into()).await.expect("nothing is in its way");
    assert_eq!(contents(store, &at("hollow")).await, b"5");

    let url = format!("daos://{}/{}/e/f", variable("DAOS_POOL"), variable("DAOS_CONT"));
    let inner = DaosStore::from_url(&url).expect("it opens");
    assert_eq!((inner.to_string(), locations(&inner).await), (url, vec!["g".to_owned()]));
    inner.delete(&at("g")).await.expect("removed");
    assert!(mount.has("/e/f"), "what the store begins with stays");
    for wrong in ["daos://pool", "daos:///cont", "s3://pool/cont"] {
        assert!(DaosStore::from_url(wrong).is_err(), "{wrong}");
    }
    let missing = DaosStore::open(&variable("DAOS_POOL"), "missing");
    assert!(matches!(missing, Err(Error::NotFound { .. })), "{missing:?}");

    let long = at(&"n".repeat(256));
    assert!(matches!(store.head(&long).await, Err(Error::NotFound { .. })));
    assert!(store.put(&long, "6".into()).await.is_err());
    for hidden in [at(".object-store-uploads"), at(".object-store-uploads/x")] {
        assert!(matches!(store.put(&hidden, "7".into()).await, Err(Error::PermissionDenied { .. })));
        assert!(matches!(store.head(&hidden).await, Err(Error::NotFound { .. })));
    }
}
