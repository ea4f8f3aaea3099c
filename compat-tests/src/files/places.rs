//! Files between head and body: promotion, punches by other APIs, split files, and the space that they take.

use crate::fixture::noise;
use crate::{Place, costs, create, open, open_folder};
use daos_api::{Array, Container, NO_TX, Object, ObjectMode, Transaction, TxMode, TxRef};
use daos_common::ObjectId;
use daos_common::flags::OPEN_RW;
use daos_common::head::HEAD_BYTES;
use daos_common::oclass::ObjectClass;
use daos_dfs::admin::check::{self, Wanted};
use daos_dfs::errno::Errno;
use daos_dfs::mount::dfs::{Dfs, Ids};
use daos_dfs::mount::node::Node;
use daos_dfs::ops::open::OpenRequest;
use daos_dfs::ops::{self, io, lookup, size, space};
use daos_launcher::waiting::wait_until;

const CHUNK: u64 = 1 << 20;

fn contents(dfs: &Dfs, file: &Node) -> Vec<u8> {
    let mut data = vec![9; size::of(dfs, file).expect("a size") as usize + 1];
    let length = io::read_at(dfs, file, 0, &mut data).expect("a read");
    data.truncate(length);
    data
}

fn behind_zeros(offset: u64, data: &[u8]) -> Vec<u8> {
    [&vec![0; offset as usize], data].concat()
}

fn another_handle(place: &Place) -> Container {
    Container::open(place.pool.as_ref(), &place.name, OPEN_RW as u32).expect("a handle")
}

fn write_array(cont: &Container, oid: ObjectId, tx: TxRef, offset: u64, data: &[u8]) {
    let array = Array::open_with_attr(cont.as_ref(), oid, NO_TX, ObjectMode::ReadWrite, 1, CHUNK).expect("an array");
    array.write_bytes(tx, &[(offset, data)]).expect("a write");
}

/// A write of many chunks takes as many requests more for a small file as a write of one does.
pub fn promotes_once(engines: &[String]) {
    let place = Place::new(false);
    let dfs = place.mount(false);
    let requests = |name: &str, chunks: u64| {
        let file = create(&dfs, &dfs.root, name);
        io::write_at(&dfs, &file, 0, &noise(5000)).expect("a write");
        let data = vec![1; (chunks * CHUNK) as usize];
        let write = || io::write_at(&dfs, &file, CHUNK, &data).expect("a write");
        costs::engines_of(engines).during(write).iter().sum::<u64>()
    };
    let promotion = requests("one", 1) - 1;
    let many = requests("many", 16);
    // A file that has been open for a while has its entry fetched.
    assert!(many <= 16 + promotion + 1, "{many} requests, with {promotion} for one promotion");
}

/// Files are punched and written again by the array API, in and outside a transaction, while libdfs has them open.
pub fn rewritten() {
    let place = costs::container(None);
    let dfs = place.mount(false);
    let other = another_handle(&place);
    let mut files = Vec::new();
    for number in 0..16 {
        let class = if number & 1 == 0 { 0 } else { ObjectClass::from_name("RP_2GX").expect("a class").id() };
        let offset = number / 4 * CHUNK;
        let flags = libc::O_CREAT | libc::O_RDWR;
        let request = OpenRequest {
            mode: libc::S_IFREG | 0o644,
            flags,
            class,
            chunk_bytes: CHUNK,
            target: None,
            owner: Ids::of_process(),
        };
        let file = ops::open::open(&dfs, &dfs.root, number.to_string().as_bytes(), request).expect("a file").0;
        io::write_at(&dfs, &file, offset, &noise(HEAD_BYTES + 1)).expect("a write");
        let transaction =
            (number & 2 != 0).then(|| Transaction::open(other.as_ref(), TxMode::ReadWrite).expect("a transaction"));
        let tx = transaction.as_ref().map_or(NO_TX, Transaction::tx);
        loop {
            let done = Object::open(other.as_ref(), file.oid, ObjectMode::ReadWrite)
                .and_then(|it| it.punch(tx, 0))
                .and_then(|()| {
                    write_array(&other, file.oid, tx, offset, b"new");
                    transaction.as_ref().map_or(Ok(()), Transaction::commit)
                });
            match &transaction {
                Some(transaction) if done.is_err() => transaction.restart().expect("only a conflict"),
                _ => break done.expect("a punch"),
            }
        }
        files.push((file, behind_zeros(offset, b"new")));
    }
    other.as_ref().aggregate().expect("aggregation");
    for (number, (held, expected)) in files.iter().enumerate() {
        let fresh = open(&dfs, &dfs.root, &number.to_string(), libc::O_RDONLY).expect("the file");
        assert!(contents(&dfs, held) == *expected && contents(&dfs, &fresh) == *expected, "file {number}");
    }
}

/// The checker reports a file with contents in both parts, and `relink` keeps both.
pub fn split() {
    let place = costs::container(None);
    let oid = {
        let dfs = place.mount(false);
        io::write_at(&dfs, &create(&dfs, &dfs.root, "sound"), 0, b"small").expect("a write");
        let oid = create(&dfs, &dfs.root, "split").oid;
        let stale = Array::open_file(place.cont.as_ref(), oid, ObjectMode::ReadWrite, CHUNK).expect("an array");
        stale.write_bytes(NO_TX, &[(HEAD_BYTES, b"promoted")]).expect("a write");
        // The ID is used again after a removal, which libdfs never does. That leaves what release 0.3 left after a loss.
        let other = another_handle(&place);
        Object::open_file(other.as_ref(), oid, ObjectMode::ReadWrite)
            .and_then(|it| it.punch(NO_TX, 0))
            .expect("a punch");
        other.as_ref().aggregate().expect("aggregation");
        write_array(&other, oid, NO_TX, 0, b"visible");
        // A target refuses the write for as long as it has the record of the punch.
        wait_until("the punch is aggregated", || {
            other.as_ref().aggregate().expect("aggregation");
            stale.write_bytes(NO_TX, &[(2, b"hidden"), (3 * CHUNK, b"far")]).is_ok()
        });
        // Data behind the end looks like a truncation, which a read must not wait out.
        other.as_ref().aggregate().expect("aggregation");
        let reader = Place { cont: other, pool: crate::pool(), name: place.name.clone() };
        let dfs = reader.mount(false);
        let file = open(&dfs, &dfs.root, "split", libc::O_RDONLY).expect("the file");
        io::read_at(&dfs, &file, 3 * CHUNK, &mut [0; 100]).expect("a read");
        oid
    };
    let Place { pool, cont, name } = place;
    drop(cont);
    let check = |wanted: Wanted| {
        let mut lines = Vec::new();
        let found = check::check(pool.as_ref(), &name, &wanted, &mut |line| lines.push(line)).expect("a check");
        (found.split + found.leaked, lines.iter().filter(|line| line.ends_with("has hidden writes: /split")).count())
    };
    assert_eq!(check(Wanted { remove: true, ..Wanted::default() }), (1, 1));
    assert_eq!(check(Wanted { relink: true, directory: Some(b"d".into()), ..Wanted::default() }), (0, 1));
    assert_eq!(check(Wanted::default()), (0, 0));

    let cont = Container::open(pool.as_ref(), &name, OPEN_RW as u32).expect("a handle");
    let place = Place { pool, cont, name };
    let dfs = place.mount(false);
    let read = |path: &str| contents(&dfs, &lookup::lookup(&dfs, path.as_bytes(), libc::O_RDONLY).expect(path).node);
    let mut hidden = behind_zeros(3 * CHUNK, b"far");
    hidden[2..8].copy_from_slice(b"hidden");
    assert_eq!(read("/split"), b"visible");
    assert!(read(&format!("/lost+found/d/{oid}.hidden")) == hidden);
}

/// `relink` names the files whose contents depend on a chunk size that it can't know.
pub fn lost_chunk_size() {
    let place = costs::container(None);
    let [_, doubtful] = [4096, 4097].map(|bytes| {
        let dfs = place.mount(false);
        let flags = libc::O_CREAT | libc::O_RDWR;
        let owner = Ids::of_process();
        let request = OpenRequest { mode: libc::S_IFREG, flags, class: 0, chunk_bytes: 4096, target: None, owner };
        let file = ops::open::open(&dfs, &dfs.root, b"file", request).expect("a file").0;
        io::write_at(&dfs, &file, 0, &noise(bytes)).expect("a write");
        Object::open(place.cont.as_ref(), dfs.root.oid, ObjectMode::ReadWrite)
            .and_then(|root| root.punch_dkey(NO_TX, 0, b"file"))
            .expect("a punch");
        file.oid
    });
    let Place { pool, cont, name } = place;
    drop(cont);
    let mut lines = Vec::new();
    let wanted = Wanted { relink: true, ..Wanted::default() };
    check::check(pool.as_ref(), &name, &wanted, &mut |line| lines.push(line)).expect("a check");
    lines.retain(|line| line.contains("its longest chunk has 4096"));
    assert!(lines.len() == 1 && lines[0].contains(&doubtful.to_string()), "{lines:?}");
}

/// One directory of small files fills the pool, whether each is written at once, or all are created first.
pub fn fill(created_first: usize) {
    let place = Place::new(false);
    let dfs = place.mount(false);
    let dir = open_folder(&dfs, &dfs.root, "dir", 0);
    (0..created_first).for_each(|name| drop(create(&dfs, &dir, &name.to_string())));
    let data = noise(50_000);
    let file = |name: usize| open(&dfs, &dir, &name.to_string(), libc::O_CREAT | libc::O_RDWR);
    let refusal =
        (0..).find_map(|name| Some((name, file(name).and_then(|it| io::write_at(&dfs, &it, 0, &data)).err()?)));
    let (written, errno) = refusal.expect("the pool is finite");
    let space = space::of_pool(&dfs).expect("the pool's space");
    // Placement by hash is uneven with so few files on each target. With all heads on one, three quarters would stay free.
    assert!(errno == Errno(libc::ENOSPC) && space.free < space.total / 3, "{errno:?} at {space:?}");
    (0..written).step_by(7).for_each(|name| assert!(contents(&dfs, &file(name).expect("the file")) == data));
}
