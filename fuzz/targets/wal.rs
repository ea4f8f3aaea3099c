//! Metadata on block devices with changed bytes: it is refused or opened, and neither crashes nor goes on for ever.
#![no_main]

use daos_common::{Der, Iod, IodKind, ObjectId, Result, UnitOid};
use daos_fuzz::{changes, folder};
use daos_vos::{Durability, Memory, PoolConfig};
use daos_wal::{Devices, Keeper, Media};
use libfuzzer_sys::fuzz_target;
use std::cell::{Cell, RefCell};
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use uuid::Uuid;

const ARENA: usize = 256 << 10;
const LOG: usize = 128 << 10;

/// A part of a disk in memory: the log, or the image behind it.
#[derive(Clone)]
struct Part {
    disk: Rc<RefCell<Vec<u8>>>,
    start: usize,
    bytes: usize,
}

impl Part {
    fn both(disk: Vec<u8>) -> (Part, Part) {
        let (disk, image) = (Rc::new(RefCell::new(disk)), image_len());
        (Part { disk: disk.clone(), start: 0, bytes: LOG }, Part { disk, start: LOG, bytes: image })
    }

    fn place(&self, offset: u64, len: usize) -> Result<std::ops::Range<usize>> {
        let end = usize::try_from(offset).ok().and_then(|offset| offset.checked_add(len));
        let end = end.filter(|end| *end <= self.bytes).ok_or_else(|| Der::INVAL.err("outside of the device"))?;
        Ok(self.start + end - len..self.start + end)
    }
}

impl Media for Part {
    type Buffer = Vec<u8>;

    fn bytes(&self) -> u64 {
        self.bytes as u64
    }

    fn buffer(&self, bytes: usize) -> Vec<u8> {
        vec![0; bytes]
    }

    async fn read(&self, offset: u64, bytes: usize) -> Result<Vec<u8>> {
        Ok(self.disk.borrow()[self.place(offset, bytes)?].to_vec())
    }

    async fn write(&self, offset: u64, data: Vec<u8>) -> Result<()> {
        let place = self.place(offset, data.len())?;
        self.disk.borrow_mut()[place].copy_from_slice(&data);
        Ok(())
    }

    async fn write_behind(&self, offset: u64, data: Vec<u8>) -> Result<()> {
        self.write(offset, data).await
    }

    async fn flush(&self) -> Result<()> {
        Ok(())
    }

    fn is_beside(&self, _: &Part) -> bool {
        true
    }
}

fn image_len() -> usize {
    Keeper::<Part>::checkpoint_bytes(ARENA as u64) as usize
}

fn poll_once<F: Future>(future: F) -> Option<F::Output> {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => Some(output),
        Poll::Pending => None,
    }
}

/// The disk of a small store, with records in the log and others in the image.
fn disk() -> Vec<u8> {
    let (log, image) = Part::both(vec![0; LOG + image_len()]);
    let config = PoolConfig {
        path: folder("journal").join("vos-0"),
        pool: Uuid::nil(),
        arena_bytes: ARENA as u64,
        blob_bytes: 0,
        blob_threshold_bytes: u64::MAX,
        durability: Durability::Process,
    };
    let keeper = poll_once(Keeper::create(
        &config,
        &Memory::File(config.path.clone()),
        Devices { log: log.clone(), image, data: None },
    ))
    .expect("memory is fast")
    .expect("a store");
    let due = Cell::new(false);
    let mut writing = pin!(keeper.write_log(|_| async {}));
    let mut saving =
        pin!(keeper.checkpoints(|_| poll_fn(|_| if due.take() { Poll::Ready(()) } else { Poll::Pending })));
    let mut run = || {
        assert!(poll_once(writing.as_mut()).is_none() && poll_once(saving.as_mut()).is_none());
    };
    let cont = keeper.vos().container(Uuid::nil(), true).expect("a container");
    let oid = UnitOid { oid: ObjectId { lo: 1, hi: 0 }, shard: 0, layout: 0 };
    for key in 0..60u8 {
        let iods = [Iod { akey: b"a".into(), kind: IodKind::Single, size: 300, recxs: Vec::new(), flags: 0 }];
        let dkey = [key];
        let update = cont.reserve_update(oid, 1 + u64::from(key), &dkey, 0, &iods).expect("room");
        update.commit().expect("room in the log");
        due.set(key == 30);
        run();
        run();
    }
    log.disk.borrow().clone()
}

thread_local! {
    static DISK: Vec<u8> = disk();
}

fuzz_target!(|input: &[u8]| {
    let mut disk = DISK.with(Vec::clone);
    let (log, image) = (LOG as u64, disk.len() as u64);
    // The log; superblocks and head of a step; sums and pages.
    let regions = [0..log, log..log + 12_288, image - 80 * 4096..image];
    for (at, bytes) in changes(&regions, input) {
        let end = disk.len().min(at as usize + bytes.len());
        disk[at as usize..end].copy_from_slice(&bytes[..end - at as usize]);
    }
    let (log, image) = Part::both(disk);
    let opened = poll_once(Keeper::open(
        &Memory::File(folder("journal").join("again")),
        Devices { data: Some(image.clone()), log, image },
    ))
    .expect("memory is fast");
    if let Ok(keeper) = opened {
        keeper.vos().check();
    }
});
