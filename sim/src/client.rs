//! A client of the system: what it does, and how it remembers it.

use crate::files::Files;
use crate::files::volume::Volume;
use crate::ledger::Deal;
use crate::register::{Operation, What};
use crate::world::{World, client_name};
use daos_client::object::handle::OPEN_RW;
use daos_client::runtime::agent::Agent;
use daos_client::runtime::system::System;
use daos_client::tx::transaction::READ_ONLY;
use daos_client::{Container, Context, Object, Pool, Transaction, UserMemory, View};
use daos_common::label::ContName;
use daos_common::oclass::ObjectClass;
use daos_common::props::{self, co};
use daos_common::props::{Prop, PropValue};
use daos_common::{Der, Epoch, Iod, IodKind, ObjectId, Recx, Result, flags};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// Keys that single operations work on, and transactions.
pub const KEYS: u64 = 4;
/// Keys of transactions.
pub const ACCOUNTS: u64 = 5;
/// Records of a cell of erasure-coded objects.
const CELL: u64 = 4096;
/// [`Client::records`] of values two of which are staged.
pub const LARGE: u64 = 3100;
/// How often a transaction is restarted.
const RESTARTS: u32 = 20;

/// What clients have done.
#[derive(Default)]
pub struct Deeds {
    /// Single operations, by key.
    pub histories: Vec<Vec<Operation>>,
    /// Transactions.
    pub deals: Vec<Deal>,
    /// Containers that were made, as the pool's service answered.
    pub containers: Vec<Uuid>,
    /// The errors of reads, writes and transactions.
    pub errors: Vec<String>,
    /// The files.
    pub files: Rc<Files>,
    /// The wrong results of operations on them.
    pub wrong: Vec<String>,
}

impl Deeds {
    /// Records the outcome of an operation on files.
    pub(crate) fn note(&mut self, outcome: Result<()>) {
        let Err(error) = outcome else { return };
        tracing::info!("files: {error}");
        if error.code() == Der::MISMATCH { &mut self.wrong } else { &mut self.errors }.push(error.to_string());
    }
}

/// A client.
pub struct Client {
    /// Which one.
    pub number: u32,
    /// Its progress context.
    pub context: Rc<Context>,
    /// The container that all use.
    pub container: Arc<Container>,
    /// The object of single operations.
    pub object: Arc<Object>,
    /// That of transactions.
    pub ledger: Arc<Object>,
    /// How often a value has its number of 8 bytes; the same for all clients.
    pub records: u64,
}

/// Where a key's value is: by itself, or, if it is large or erasure-coded, in an array and in rows that keys share.
fn value(object: &Object, key: u64, records: u64) -> (Vec<u8>, Vec<Iod>) {
    let single = Iod { akey: b"value".into(), kind: IodKind::Single, size: 8, recxs: Vec::new(), flags: 0 };
    match records > 1 || ObjectClass::from_id(object.oid().class()).is_ok_and(ObjectClass::is_erasure) {
        false => (key.to_le_bytes().to_vec(), vec![single]),
        true => {
            let recxs = vec![Recx { idx: key * CELL, nr: records }];
            (b"shared".to_vec(), vec![Iod { kind: IodKind::Array, recxs, ..single }])
        }
    }
}

impl Client {
    /// Connects to a pool and opens objects of these classes, in a container whose redundancy factor is what both tolerate.
    ///
    /// # Errors
    /// What the system says.
    pub async fn connect(world: &World, pool: &str, number: u32, classes: [&str; 2]) -> Result<Client> {
        let [first, second] = classes.map(|class| ObjectClass::from_name(class).map(ObjectClass::tolerated_failures));
        Client::connect_to(world, pool, number, (Uuid::from_u128(7), first?.min(second?)), classes).await
    }

    /// As [`Client::connect`], in a container of this UUID and redundancy factor.
    ///
    /// # Errors
    /// What the system says.
    pub async fn connect_to(
        world: &World,
        pool: &str,
        number: u32,
        (cont, factor): (Uuid, u32),
        classes: [&str; 2],
    ) -> Result<Client> {
        let system = Arc::new(System::attach(Agent::at(world.agent()), u64::from(number) + 1)?);
        let context = Context::over(system, world.network.open(&client_name(number))?)?;
        world.add_client(context.runtime().clone());
        let pool = Pool::connect(&context, pool, "", flags::OPEN_RW).await?;
        let mut props =
            vec![(co::EC_CELL_SZ, CELL), (co::REDUN_FAC, factor.into()), (co::LAYOUT_TYPE, props::CONT_LAYOUT_POSIX)];
        props.extend(world.makes_classic_containers.get().then_some((co::OBJECT_LAYOUT, 0)));
        let props = props.into_iter().map(|(number, value)| Prop { number, value: PropValue::Number(value) });
        pool.create_container(&context, cont, props.collect()).await?;
        let container = Container::open(&context, &pool, ContName::Uuid(cont), flags::OPEN_RW).await?.container;
        let open = |lo: u64, class: &str| {
            let oid = container.generate_oid(ObjectId { lo, hi: 0 }, 0, ObjectClass::from_name(class)?.id(), 0)?;
            Object::open(&container, oid, OPEN_RW)
        };
        let (object, ledger) = (open(1, classes[0])?, open(2, classes[1])?);
        Ok(Client { number, context, container, object, ledger, records: 1 })
    }

    /// Its view of the files, which have the redundancy of [`Client::object`].
    pub(crate) fn volume(&self) -> Result<Volume<'_>> {
        Volume::new(&self.context, &self.container, ObjectClass::from_id(self.object.oid().class())?.redundancy())
    }

    /// Does something with the files.
    pub(crate) async fn use_files(
        &self,
        deeds: &RefCell<Deeds>,
        work: impl AsyncFnOnce(&Files, &Volume<'_>) -> Result<()>,
    ) -> Result<(), String> {
        let files = deeds.borrow().files.clone();
        let outcome = Box::pin(async { work(&files, &self.volume()?).await }).await;
        deeds.borrow_mut().note(outcome.clone());
        outcome.map_err(|error| format!("files: {error}"))
    }

    /// Writes a number to a key.
    ///
    /// # Errors
    /// What the system says.
    pub async fn write(&self, object: &Object, view: View, key: u64, number: u64) -> Result<()> {
        let mut bytes = number.to_le_bytes().repeat(self.records as usize);
        // SAFETY: `bytes` outlives the operation, which is awaited here; a transaction copies them.
        let memory = unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) };
        let (dkey, iods) = value(object, key, self.records);
        object.update(&self.context, view, 0, dkey.into(), iods.into(), &[memory]).await
    }

    async fn read(&self, object: &Object, view: View, key: u64) -> Result<u64> {
        let mut bytes = vec![0; 8 * self.records as usize];
        // SAFETY: as above.
        let memory = unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) };
        let (dkey, iods) = value(object, key, self.records);
        object.fetch(&self.context, view, 0, dkey.into(), iods.into(), &[memory]).await?;
        let records = bytes.as_chunks().0;
        assert!(records.iter().all(|record| *record == records[0]), "key {key} has parts of several values");
        Ok(u64::from_le_bytes(records[0]))
    }

    /// What a key was at an epoch.
    ///
    /// # Errors
    /// What the system says.
    pub async fn read_at(&self, key: u64, epoch: Epoch) -> Result<u64> {
        self.read(&self.object, View::At(epoch), key).await
    }

    /// Whether its container is unclean.
    ///
    /// # Errors
    /// What the system says.
    pub async fn is_unclean(&self) -> Result<bool> {
        let status = props::number(&self.container.query(&self.context).await?.props, co::STATUS);
        Ok(props::unpack_status(status).0 == props::STATUS_UNCLEAN)
    }

    /// Sets its container healthy.
    ///
    /// # Errors
    /// What the system says.
    pub async fn set_healthy(&self) -> Result<()> {
        let value = PropValue::Number(props::pack_status(props::STATUS_HEALTHY, 0, 0));
        self.container.set_props(&self.context, vec![Prop { number: co::STATUS, value }]).await
    }

    /// Works on, with pauses, until it has done some steps; no two of a run have the same number.
    pub async fn work(&self, world: &World, seed: u64, steps: Range<u32>, deeds: &RefCell<Deeds>) {
        let mut random = StdRng::seed_from_u64(seed ^ u64::from(self.number) << 32 ^ u64::from(steps.start) << 48);
        for step in steps {
            // Much of what can go wrong does when a fault meets an operation under way.
            let to_fault = world.next_fault().saturating_sub(world.network.elapsed());
            let pause = match to_fault.is_zero() || random.random_bool(0.4) {
                true => Duration::from_millis(random.random_range(0..1200)),
                false => to_fault.saturating_sub(Duration::from_millis(random.random_range(0..15))),
            };
            world.sleep(pause).await;
            let number = u64::from(self.number + 1) << 32 | u64::from(step + 1);
            let mut of_files = StdRng::seed_from_u64(seed << 40 ^ number);
            let file_step = self.use_files(deeds, async |files, volume| files.step(volume, &mut of_files).await);
            let _ = futures_util::join!(self.step(world, number, &mut random, deeds), file_step);
        }
    }

    /// One operation on keys or containers.
    async fn step(&self, world: &World, number: u64, random: &mut StdRng, deeds: &RefCell<Deeds>) {
        match random.random_range(0..10) {
            0 => {
                let cont = Uuid::from_u64_pair(1, number);
                if self.container.pool().create_container(&self.context, cont, Vec::new()).await.is_ok() {
                    deeds.borrow_mut().containers.push(cont);
                }
            }
            1..4 => {
                let keys: Vec<u64> = (0..ACCOUNTS).filter(|_| random.random_bool(0.4)).collect();
                let writes = keys.iter().copied().filter(|_| random.random_bool(0.6)).collect();
                self.deal(world, number, &keys, writes, deeds).await;
            }
            _ => {
                let what = if random.random_bool(0.5) { What::Write(number) } else { What::Read(0) };
                self.operate(world, random.random_range(0..KEYS), what, deeds).await;
            }
        }
    }

    /// Reads or writes a key; whether it was answered.
    pub async fn operate(&self, world: &World, key: u64, what: What, deeds: &RefCell<Deeds>) -> bool {
        let called = world.network.elapsed();
        let (what, fine) = match what {
            What::Write(number) => (what, self.write(&self.object, View::Newest, key, number).await),
            What::Read(_) => match self.read(&self.object, View::Newest, key).await {
                Ok(number) => (What::Read(number), Ok(())),
                Err(error) => (what, Err(error)),
            },
        };
        let answered = match fine {
            Ok(()) => Some(world.network.elapsed()),
            Err(error) => {
                tracing::info!("client {}: {what:?} of key {key}: {error}", self.number);
                deeds.borrow_mut().errors.push(format!("{what:?} of key {key}: {error}"));
                None
            }
        };
        let operation = Operation { client: self.number, called, answered, what };
        deeds.borrow_mut().histories[key as usize].push(operation);
        answered.is_some()
    }

    /// Reads keys and writes some of them in one transaction; whether it was answered.
    pub async fn deal(
        &self,
        world: &World,
        number: u64,
        keys: &[u64],
        writes: Vec<u64>,
        deeds: &RefCell<Deeds>,
    ) -> bool {
        let called = world.network.elapsed();
        let Ok(transaction) = Transaction::open(&self.container, if writes.is_empty() { READ_ONLY } else { 0 }) else {
            return false;
        };
        let mut deal = Deal { client: self.number, number, called, answered: None, reads: Vec::new(), writes };
        for _ in 0..RESTARTS {
            deal.reads.clear();
            let outcome = self.try_deal(&transaction, keys, &mut deal).await;
            match outcome {
                Ok(()) => {
                    deal.answered = Some(world.network.elapsed());
                    break;
                }
                Err(error) if error.code() == Der::TX_RESTART => {
                    if transaction.restart(&self.context).await.is_err() {
                        break;
                    }
                }
                Err(error) => {
                    tracing::info!("client {}: {deal:?}: {error}", self.number);
                    deeds.borrow_mut().errors.push(format!("transaction {number}: {error}"));
                    break;
                }
            }
        }
        let answered = deal.answered.is_some();
        // What hasn't read all was not committed.
        if deal.reads.len() == keys.len() {
            deeds.borrow_mut().deals.push(deal);
        }
        answered
    }

    async fn try_deal(&self, transaction: &Arc<Transaction>, keys: &[u64], deal: &mut Deal) -> Result<()> {
        let view = || View::In(transaction.clone());
        for key in keys {
            deal.reads.push((*key, self.read(&self.ledger, view(), *key).await?));
        }
        for key in &deal.writes {
            self.write(&self.ledger, view(), *key, deal.number).await?;
        }
        transaction.commit(&self.context).await
    }
}
