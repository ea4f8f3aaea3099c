//! The requests of a test: one for each object, dkey, akey and stride.

use crate::plan::{Action, Test};
use daos_api::aio::{self, Queue};
use daos_api::{Anchor, ContRef, Extent, FetchValue, Object, ObjectId, ObjectMode, ObjectTable, UpdateValue, sys};
use daos_common::{Der, Result};
use futures_util::stream::{self, TryStreamExt};

const NO_TX: sys::daos_handle_t = sys::daos_handle_t { cookie: 0 };

/// How the data is laid out.
pub struct Shape {
    pub dkeys: u64,
    pub akeys: u64,
    /// The strides of an akey, in the order in which they are visited.
    pub strides: Vec<u64>,
    pub stride_bytes: u64,
    /// Strides are extents of an array; else each overwrites a single value.
    pub is_array: bool,
}

/// Open objects, and how they are used.
pub struct Load {
    cont: ContRef,
    objects: Vec<aio::Object>,
    shape: Shape,
    /// Requests under way at once; 0 for calls that block.
    credits: usize,
}

struct Request<'a> {
    object: &'a aio::Object,
    dkey: u64,
    akey: u64,
    index: u64,
}

impl Request<'_> {
    fn keys(&self) -> (Vec<u8>, Vec<u8>) {
        (self.dkey.to_be_bytes().into(), self.akey.to_be_bytes().into())
    }

    /// What is written here: it differs by keys and by position.
    fn content(&self, bytes: u64) -> Vec<u8> {
        let seed = self.dkey.wrapping_mul(31).wrapping_add(self.akey * 7);
        (self.index..self.index + bytes).map(|at| (seed.wrapping_add(at) % 251) as u8 + 1).collect()
    }
}

impl Load {
    pub fn open(cont: ContRef, objects: u64, class: u32, shape: Shape, credits: usize) -> Result<Load> {
        let queue = Queue::new()?;
        let open = |lo| {
            let oid = daos_api::generate_oid(cont, ObjectId { hi: 0, lo }, 0, class, 0)?;
            Ok(aio::Object::new(&queue, Object::open(cont, oid, ObjectMode::ReadWrite)?))
        };
        let first = cont.alloc_oids(objects)?;
        Ok(Load { cont, objects: (first..first + objects).map(open).collect::<Result<_>>()?, shape, credits })
    }

    /// Runs a test; how many requests it made, or objects it listed.
    pub fn run(&self, test: &Test) -> Result<u64> {
        let mut done = 0;
        for iteration in 0..test.iterations {
            if test.action == Action::ObjectTable {
                done += self.list_objects()?;
                continue;
            }
            let first_dkey = if test.has_new_keys { iteration * self.shape.dkeys } else { 0 };
            let mut requests = self.requests(first_dkey, test.offset).inspect(|_| done += 1);
            match self.credits {
                0 => requests.try_for_each(|request| self.call(test, &request))?,
                credits => futures_executor::block_on(
                    stream::iter(requests.map(Ok))
                        .try_for_each_concurrent(credits, |request| self.launch(test, request)),
                )?,
            }
        }
        Ok(done)
    }

    fn requests(&self, first_dkey: u64, offset: u64) -> impl Iterator<Item = Request<'_>> {
        let Shape { dkeys, akeys, ref strides, stride_bytes, is_array } = self.shape;
        let keys = (first_dkey..first_dkey + dkeys).flat_map(move |dkey| (0..akeys).map(move |akey| (dkey, akey)));
        let indices = strides.iter().map(move |stride| if is_array { stride * stride_bytes + offset } else { 0 });
        let places = keys.flat_map(move |(dkey, akey)| indices.clone().map(move |index| (dkey, akey, index)));
        places.flat_map(|(dkey, akey, index)| {
            self.objects.iter().map(move |object| Request { object, dkey, akey, index })
        })
    }

    fn call(&self, test: &Test, request: &Request<'_>) -> Result<()> {
        let ((dkey, akey), object, index) = (request.keys(), request.object.blocking(), request.index);
        if test.action == Action::Update {
            let content = request.content(test.bytes);
            let extents = [Extent { index, bytes: &content[..] }];
            let value = if self.shape.is_array { UpdateValue::Bytes(&extents) } else { UpdateValue::Single(&content) };
            return object.update(NO_TX, 0, &dkey, &[(&akey, value)]);
        }
        let mut room = vec![0; test.bytes as usize];
        let value = match self.shape.is_array {
            true => FetchValue::Bytes { extent: Extent { index, bytes: &mut room }, found: false },
            false => FetchValue::Single { room: &mut room, size: 0 },
        };
        object.fetch(NO_TX, 0, &dkey, &mut [(&akey, value)])?;
        verify(test, request, &room)
    }

    async fn launch(&self, test: &Test, request: Request<'_>) -> Result<()> {
        let ((dkey, akey), index) = (request.keys(), request.index);
        if test.action == Action::Update {
            let value = match (self.shape.is_array, request.content(test.bytes)) {
                (true, bytes) => aio::UpdateValue::Bytes(vec![Extent { index, bytes }]),
                (false, bytes) => aio::UpdateValue::Single(bytes),
            };
            return request.object.update(NO_TX, 0, dkey, vec![(akey, value)]).await;
        }
        let value = match (self.shape.is_array, vec![0; test.bytes as usize]) {
            (true, bytes) => aio::FetchValue::Bytes { extent: Extent { index, bytes }, found: false },
            (false, room) => aio::FetchValue::Single { room, size: 0 },
        };
        let fetched = request.object.fetch(NO_TX, 0, dkey, vec![(akey, value)]).await?;
        let (aio::FetchValue::Bytes { extent: Extent { bytes: room, .. }, .. } | aio::FetchValue::Single { room, .. }) =
            &fetched[0].1;
        verify(test, &request, room)
    }

    fn list_objects(&self) -> Result<u64> {
        let (table, mut anchor, mut count) = (ObjectTable::new(self.cont)?, Anchor::default(), 0);
        while !anchor.is_eof() {
            count += table.list(&mut anchor, 512)?.len() as u64;
        }
        Ok(count)
    }
}

fn verify(test: &Test, request: &Request<'_>, found: &[u8]) -> Result<()> {
    if test.action == Action::Verify && found != request.content(test.bytes) {
        let Request { dkey, akey, index, .. } = request;
        return Err(Der::MISMATCH.err(format!("dkey {dkey}, akey {akey}, index {index} doesn't hold what U writes")));
    }
    Ok(())
}
