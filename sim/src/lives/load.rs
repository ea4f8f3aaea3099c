//! The load of a site: files in all containers, which are overwritten in parts and compared with copies in memory.

use crate::client::Client;
use crate::files::volume::with_memory;
use crate::world::World;
use daos_client::api::array::Range;
use daos_client::object::handle::{OPEN_NEVER_PUNCHED, OPEN_RW};
use daos_client::{Array, Object, View};
use daos_common::head::Seed;
use daos_common::ids::TYPE_BYTE_ARRAY;
use daos_common::oclass::ObjectClass;
use daos_common::{Der, ObjectId, Result};
use futures_util::future::try_join_all;
use futures_util::lock::Mutex;
use rand::RngExt;
use rand::rngs::StdRng;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

const CHUNK_BYTES: u64 = 32 << 10;
const PAUSE: Duration = Duration::from_millis(700);

struct File {
    client: Rc<Client>,
    object: Arc<Object>,
    bytes: Vec<u8>,
}

pub(super) struct Load<'a> {
    world: &'a World,
    random: RefCell<StdRng>,
    clients: RefCell<Vec<Rc<Client>>>,
    files: Mutex<Vec<File>>,
    operations: Cell<u64>,
}

impl Load<'_> {
    pub(super) fn new(world: &World, random: StdRng) -> Load<'_> {
        let (clients, files, operations) = Default::default();
        Load { world, random: RefCell::new(random), clients, files, operations }
    }

    pub(super) fn operations(&self) -> u64 {
        self.operations.get()
    }

    fn below(&self, end: usize) -> usize {
        self.random.borrow_mut().random_range(0..end)
    }

    pub(super) async fn add_container(&self, pool: &str) -> Result<()> {
        let number = self.clients.borrow().len() as u32;
        self.world.makes_classic_containers.set(self.below(4) == 0);
        let client = Rc::new(Client::connect_to(self.world, pool, number, (Uuid::new_v4(), 1), ["RP_2GX"; 2]).await?);
        self.clients.borrow_mut().push(client.clone());
        self.create(client.clone()).await?;
        self.create(client).await
    }

    pub(super) async fn add_file(&self) -> Result<()> {
        let clients = self.clients.borrow().clone();
        self.create(clients[self.below(clients.len())].clone()).await
    }

    async fn create(&self, client: Rc<Client>) -> Result<()> {
        let (mut files, container) = (self.files.lock().await, &client.container);
        // The default class survives the loss of a rack only once the pool knows of racks.
        let class = match self.below(3) {
            0 => ObjectClass::from_name("RP_2GX")?.id(),
            _ if container.pool().map().balancing.in_first_layout() => 0,
            _ => ObjectClass::from_name("EC_2P1GX")?.id(),
        };
        let oid = container.generate_stored_oid(
            ObjectId { lo: 100 + files.len() as u64, hi: 0 },
            TYPE_BYTE_ARRAY,
            class,
            0,
        )?;
        let object = Object::open(container, Seed::from_hash_of(oid).give_to(oid), OPEN_RW | OPEN_NEVER_PUNCHED)?;
        let len = [900, 20_000, 100_000][self.below(3)];
        let mut file = File { client, object, bytes: vec![0; len] };
        self.write(&mut file, 0..len).await?;
        files.push(file);
        Ok(())
    }

    /// Ends only with an error.
    pub(super) async fn run(&self) -> Result<()> {
        loop {
            self.world.sleep(PAUSE).await;
            let mut files = self.files.lock().await;
            let index = self.below(files.len().max(1));
            let Some(file) = files.get_mut(index) else { continue };
            self.read(file).await?;
            let first = self.below(file.bytes.len());
            self.write(file, first..file.bytes.len().min(first + 1 + self.below(20_000))).await?;
        }
    }

    async fn write(&self, file: &mut File, range: std::ops::Range<usize>) -> Result<()> {
        let ranges = [Range { index: range.start as u64, cells: range.len() as u64 }];
        let (array, bytes) = (Array::with_attributes(file.object.clone(), 1, CHUNK_BYTES)?, &mut file.bytes[range]);
        self.random.borrow_mut().fill(&mut *bytes);
        self.operations.set(self.operations.get() + 1);
        with_memory(bytes, async |memory| array.write(&file.client.context, &View::from(0), &ranges, &memory).await)
            .await
    }

    async fn read(&self, file: &File) -> Result<()> {
        let (array, mut found) =
            (Array::with_attributes(file.object.clone(), 1, CHUNK_BYTES)?, vec![0; file.bytes.len()]);
        let ranges = [Range { index: 0, cells: found.len() as u64 }];
        self.operations.set(self.operations.get() + 1);
        with_memory(&mut found, async |memory| {
            array.read(&file.client.context, &View::from(0), &ranges, &memory).await
        })
        .await?;
        if found == file.bytes {
            Ok(())
        } else {
            Err(Der::MISMATCH.err(format!("file {} has wrong bytes", file.object.oid())))
        }
    }

    pub(super) async fn read_all(&self) -> Result<()> {
        try_join_all(self.files.lock().await.iter().map(|file| self.read(file))).await.map(drop)
    }

    /// Also compares all shards.
    pub(super) async fn verify(&self) -> Result<()> {
        self.read_all().await?;
        try_join_all(self.files.lock().await.iter().map(|file| file.object.verify(&file.client.context, 0)))
            .await
            .map(drop)
    }

    /// Writes to small objects that together have a shard on each target in service, in each pool.
    pub(super) async fn write_everywhere(&self) -> Result<()> {
        let pools = BTreeMap::from_iter(
            self.clients.borrow().iter().map(|client| (client.container.pool().uuid(), client.clone())),
        );
        for client in pools.into_values() {
            let map = client.container.pool().query(&client.context, false, Vec::new()).await?.map;
            let mut left = BTreeSet::from_iter(map.targets.iter().filter(|it| it.state.in_service()).map(|it| it.id));
            let mut objects = Vec::new();
            for lo in 1000.. {
                let oid = ObjectId { lo, hi: 0 }.with_class(0, ObjectClass::from_name("RP_2G1")?.id());
                let object = Object::open(&client.container, oid, OPEN_RW)?;
                assert!(object.layout()?.version >= map.version, "the query has brought the map");
                if object.layout()?.shards.iter().filter(|shard| left.remove(&shard.target)).count() > 0 {
                    objects.push(object);
                } else if left.is_empty() {
                    break;
                }
            }
            try_join_all(objects.iter().map(|object| client.write(object, View::from(0), 0, self.operations())))
                .await?;
        }
        Ok(())
    }
}
