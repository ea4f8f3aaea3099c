//! Above a quota and in a full pool, all that reads, frees or keeps the books works; and that is no way to store more.

use crate::calls::{ADDING, EXEMPT, LOCK};
use crate::fixture::{Fixture, Mounted, make, noise, read_tree};
use daos_api::{ContRef, Der, NO_TX, Object, ObjectId, ObjectMode, Pool, PropList, UpdateValue, generate_oid};
use daos_common::flags::WITH_PUNCH;
use daos_common::hash::jump;
use daos_common::props::co;
use daos_dfs::admin::check::{Wanted, check};
use daos_dfs::errno::Errno;
use daos_dfs::mount::dfs::{Dfs, Ids};
use daos_dfs::ops::locks::{Lock, Locks};
use daos_dfs::ops::{io, names};

/// The class with a shard on each target (`OC_SX`).
const EVERYWHERE: u32 = 1 << 24 | 0xffff;
/// What cleanup may add on a target.
const OVERDRAFT_BYTES: u64 = 4 << 20;

/// What has run out.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    Quota,
    Pool,
}

/// Writes to all targets of the pool.
struct Filler {
    object: Object,
    /// A dkey of each target.
    dkeys: Vec<[u8; 8]>,
    akeys: std::ops::RangeFrom<u64>,
}

impl Filler {
    fn new(cont: ContRef) -> Filler {
        let (lo, integer_keys) = (u64::MAX, daos_api::sys::DAOS_OT_DKEY_UINT64 as _);
        let oid = generate_oid(cont, ObjectId { lo, hi: 0 }, integer_keys, EVERYWHERE, 0).expect("an id");
        let groups = oid.class() & 0xffff;
        let dkey_of = |group| (0..u64::MAX).find(|dkey| jump(*dkey, groups) == group);
        let dkeys = (0..groups).filter_map(dkey_of).map(u64::to_le_bytes).collect();
        Filler { object: Object::open(cont, oid, ObjectMode::ReadWrite).expect("opened"), dkeys, akeys: 0.. }
    }

    /// Writes ever smaller values until each target refuses a byte. None may take more than `bytes_max`.
    fn fill(&mut self, flags: u64, bytes_max: u64) {
        let data = vec![1; 1 << 20];
        for dkey in &self.dkeys {
            let mut taken = 0;
            for bytes in [data.len(), 32 << 10, 4000, 200, 1] {
                // Many values at once, where they are too small for the data tier.
                for count in if bytes == 4000 { &[64, 1][..] } else { &[1] } {
                    let refusal = loop {
                        let akeys: Vec<_> = self.akeys.by_ref().take(*count).map(u64::to_le_bytes).collect();
                        let values: Vec<_> =
                            akeys.iter().map(|akey| (&akey[..], UpdateValue::Single(&data[..bytes]))).collect();
                        match self.object.update(NO_TX, flags, dkey, &values) {
                            Ok(()) => taken += (bytes * count) as u64,
                            Err(error) => break error,
                        }
                        assert!(taken <= bytes_max, "a target has taken {taken} bytes");
                    };
                    assert_eq!(refusal.code(), Der::NOSPACE, "{refusal}");
                }
            }
        }
    }
}

/// The first container is a plain one without redundancy; the pool's filler is in `DAOS_CONT`.
pub fn run(limit: Limit, labels: &[String]) {
    let pool = crate::pool();
    let other = Mounted::new(&pool, &std::env::var("DAOS_CONT").expect("DAOS_CONT names a container"));
    let mut filler = Filler::new(other.dfs.cont);
    // Again and again, since the calls free space.
    let mut refill = || {
        if limit == Limit::Pool {
            filler.fill(0, u64::MAX);
        }
    };
    let mounts: Vec<_> = labels.iter().map(|label| Mounted::new(&pool, label)).collect();
    let fixtures: Vec<_> = mounts.iter().map(|mounted| prepare(&mounted.dfs, limit)).collect();
    for (label, fixtures) in labels.iter().zip(fixtures) {
        if limit == Limit::Quota {
            for (name, call) in ADDING {
                assert_eq!(call(&fixtures[0]), Err(Errno(libc::EDQUOT)), "{label}: {name}");
            }
        }
        let Fixture { dfs, top, .. } = &fixtures[0];
        assert_eq!(names::mkdir(dfs, top, b"sub", 0o700, 0, Ids::of_process()), Err(Errno(libc::EEXIST)));
        for ((name, call), it) in EXEMPT.iter().zip(&fixtures) {
            refill();
            call(it).unwrap_or_else(|errno| panic!("{label}: {name}: {errno:?} {:?}", errno.cause()));
            read_tree(it.dfs, &it.top);
        }
    }
    drop(mounts);
    for label in labels {
        refill();
        assert_eq!(leaks(&pool, label, Wanted { relink: true, verify: true, ..Wanted::default() }), 1, "{label}");
    }
    refill();
    without_reserve(&pool, &labels[0]);
}

/// Makes a tree for each call and a file without a name, and sets the quotas.
fn prepare(dfs: &Dfs, limit: Limit) -> Vec<Fixture<'_>> {
    let fixtures = EXEMPT.iter().map(|(name, _)| Fixture::new(dfs, name).expect("a tree")).collect();
    let leaked = make(dfs, &dfs.root, "leaked", libc::S_IFREG, 0).expect("a file");
    io::write_at(dfs, &leaked, 0, &noise(10)).expect("written");
    dfs.root.directory().expect("a directory").object.punch_dkey(NO_TX, 0, b"leaked").expect("punched");
    if limit == Limit::Quota {
        let mut props = PropList::new();
        [co::QUOTA_BYTES, co::QUOTA_OBJECTS].into_iter().for_each(|quota| props.set_number(quota, 1));
        dfs.cont.set_props(&mut props).expect("quotas");
    }
    fixtures
}

/// Writes that claim to be cleanup come to an end. Locks, the checker and removals work even then.
fn without_reserve(pool: &Pool, label: &str) {
    let mounted = Mounted::new(pool, label);
    let (dfs, locks) = (&mounted.dfs, Locks::default());
    Filler::new(dfs.cont).fill(WITH_PUNCH, OVERDRAFT_BYTES + (1 << 20));
    assert_eq!(locks.acquire(dfs, dfs.root.oid, LOCK), Ok(None));
    assert_eq!(locks.release(dfs, dfs.root.oid, LOCK.owner, 10, 19), Ok(()));
    assert_eq!(Locks::default().acquire(dfs, dfs.root.oid, Lock { first: 10, last: 19, ..LOCK }), Ok(None));
    names::remove(dfs, &dfs.root, b"lost+found", true).expect("removed");
    drop(mounted);
    assert_eq!(leaks(pool, label, Wanted { remove: true, ..Wanted::default() }), 1, "the filler has no name");
    assert_eq!(leaks(pool, label, Wanted::default()), 0);
    let Mounted { dfs, .. } = &Mounted::new(pool, label);
    for (name, _) in EXEMPT {
        names::rename(dfs, &dfs.root, name.as_bytes(), &dfs.root, b"old").expect("what was freed can be used again");
        names::remove(dfs, &dfs.root, b"old", true).expect("removed");
    }
}

fn leaks(pool: &Pool, label: &str, wanted: Wanted) -> u64 {
    let found = check(pool.as_ref(), label, &wanted, &mut |line| println!("{line}"));
    let found = found.unwrap_or_else(|errno| panic!("{label}: {wanted:?}: {errno:?} {:?}", errno.cause()));
    assert_eq!((found.damaged, found.miscounted), (0, 0), "{label}");
    found.leaked
}
