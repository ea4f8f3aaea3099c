//! A directory of files, used through the client as libdfs does. libdfs itself blocks, so it can't run in the simulator.

use daos_client::api::array::{ArrayStat, Range};
use daos_client::api::files::fetch_entry;
use daos_client::object::handle::{OPEN_NEVER_PUNCHED, OPEN_RW};
use daos_client::{Array, Container, Context, Object, Transaction, UserMemory, View};
use daos_common::head::Seed;
use daos_common::ids::TYPE_BYTE_ARRAY;
use daos_common::oclass::{GROUPS_MAX, ObjectClass, Redundancy};
use daos_common::{Der, Iod, IodKind, Key, ObjectId, Recx, Result, flags};
use daos_wire::entries::{INODE_AKEY, INODE_BYTES};
use daos_wire::tx::{Precondition, Unlink};
use std::rc::Rc;
use std::sync::Arc;

pub(crate) const CHUNK_BYTES: u64 = 16 << 10;
/// An inode is a mode, an ID, and here a number that stands for its other attributes.
const VERSION: std::ops::Range<usize> = 20..28;
/// The low half of the directory's ID; those of files follow.
const DIRECTORY: u64 = 10_000;
const RESTARTS_MAX: u32 = 100;

/// Where a new file's head goes, in a container that has heads.
#[derive(Clone, Copy)]
pub(crate) enum HeadPlace {
    BesideEntry,
    Anywhere,
    NoHead,
}

/// One client's view of the directory.
pub(crate) struct Volume<'a> {
    pub(crate) context: &'a Rc<Context>,
    pub(crate) container: &'a Arc<Container>,
    directory: Arc<Object>,
    file_class: ObjectClass,
}

fn name_of(file: ObjectId) -> Key {
    file.lo.to_string().into_bytes().into()
}

fn version_of(inode: &[u8]) -> u64 {
    inode.get(VERSION).and_then(|bytes| bytes.try_into().ok()).map_or(0, u64::from_le_bytes)
}

/// Runs an operation on some bytes.
pub(crate) async fn with_memory<T>(bytes: &mut [u8], operation: impl AsyncFnOnce(UserMemory) -> T) -> T {
    // SAFETY: `bytes` outlives the operation, which is awaited here; a transaction copies them.
    operation(unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) }).await
}

impl<'a> Volume<'a> {
    /// Its files have this redundancy, and are as wide as the pool.
    pub(crate) fn new(context: &'a Rc<Context>, container: &'a Arc<Container>, redundancy: Redundancy) -> Result<Self> {
        let file_class = ObjectClass::new(redundancy, GROUPS_MAX)?;
        let class =
            ObjectClass::from_name(["S1", "RP_2G1", "RP_3G1", "RP_4G1"][file_class.tolerated_failures() as usize])?;
        let oid = container.generate_oid(ObjectId { lo: DIRECTORY, hi: 0 }, 0, class.id(), 0)?;
        Ok(Volume { context, container, directory: Object::open(container, oid, OPEN_RW)?, file_class })
    }

    /// The ranks that have the directory, by this client's pool map.
    pub(crate) fn directory_ranks(&self) -> Result<Vec<u32>> {
        Ok(self.directory.layout()?.places(0).map(|place| place.rank.0).collect())
    }

    /// The ID of the file with a number.
    pub(crate) fn new_id(&self, number: u64, head: HeadPlace) -> Result<ObjectId> {
        let number = ObjectId { lo: DIRECTORY + 1 + number, hi: 0 };
        let generate = |class: ObjectClass| self.container.generate_oid(number, TYPE_BYTE_ARRAY, class.id(), 0);
        let mut oid = generate(self.file_class)?;
        if oid.groups() == 1 {
            // The widest class leaves spares, which may be enough for a second group.
            oid = generate(ObjectClass::new(self.file_class.redundancy(), 2)?).unwrap_or(oid);
        }
        let seed = match head {
            HeadPlace::BesideEntry => Seed::of(self.directory.oid()),
            HeadPlace::Anywhere => Some(Seed::from_hash_of(oid)),
            HeadPlace::NoHead => None,
        };
        Ok(seed.filter(|_| self.container.has_heads()).map_or(oid, |seed| seed.give_to(oid)))
    }

    /// Makes a file's entry.
    pub(crate) async fn create(&self, file: ObjectId) -> Result<()> {
        let mut inode = [&[1; 4][..], &file.lo.to_le_bytes(), &file.hi.to_le_bytes(), &1u64.to_le_bytes()].concat();
        inode.resize(INODE_BYTES, 0);
        self.container.note_new_file(file, self.context.runtime().now());
        self.write_inode(file, flags::COND_DKEY_INSERT, 0, &mut inode).await
    }

    /// Changes the attributes in a file's entry. A new one has version 1.
    pub(crate) async fn set_version(&self, file: ObjectId, version: u64) -> Result<()> {
        self.write_inode(file, flags::COND_DKEY_UPDATE, VERSION.start, &mut version.to_le_bytes()).await
    }

    async fn write_inode(&self, file: ObjectId, condition: u64, offset: usize, bytes: &mut [u8]) -> Result<()> {
        let recxs = vec![Recx { idx: offset as u64, nr: bytes.len() as u64 }];
        let iods = vec![Iod { akey: INODE_AKEY.into(), kind: IodKind::Array, size: 1, recxs, flags: 0 }].into();
        let update = async |memory| {
            self.directory.update(self.context, View::Newest, condition, name_of(file), iods, &[memory]).await
        };
        with_memory(bytes, update).await
    }

    /// The version of a file's entry; 0 if it has none.
    pub(crate) async fn version(&self, file: ObjectId) -> Result<u64> {
        let mut inode = [0; INODE_BYTES];
        self.read_inode(file, &mut inode).await.map(|_| version_of(&inode))
    }

    /// The same, if this client's cache promises it.
    pub(crate) fn promised_version(&self, file: ObjectId) -> Option<u64> {
        let now = self.context.runtime().now();
        self.container.promise_inode(self.directory.oid(), &name_of(file), now).map(|inode| version_of(&inode))
    }

    pub(crate) fn open(&self, file: ObjectId) -> Result<Arc<Array>> {
        Array::with_attributes(Object::open(self.container, file, OPEN_RW | OPEN_NEVER_PUNCHED)?, 1, CHUNK_BYTES)
    }

    /// Reads a file's entry; its stat, if that comes along.
    pub(crate) async fn look_up(&self, file: ObjectId) -> Result<Option<ArrayStat>> {
        self.read_inode(file, &mut [0; INODE_BYTES]).await
    }

    async fn read_inode(&self, file: ObjectId, inode: &mut [u8; INODE_BYTES]) -> Result<Option<ArrayStat>> {
        let fetch =
            async |memory| fetch_entry(&self.directory, self.context, name_of(file), INODE_AKEY.into(), &memory).await;
        with_memory(inode, fetch).await
    }

    pub(crate) async fn stat(&self, file: ObjectId) -> Result<ArrayStat> {
        match self.look_up(file).await? {
            Some(stat) => Ok(stat),
            None => self.open(file)?.stat_stored(self.context, View::Newest).await,
        }
    }

    /// Reads from the start of a file; how many bytes there were.
    pub(crate) async fn read(&self, file: ObjectId, view: &View, bytes: &mut [u8]) -> Result<u64> {
        let (array, ranges) = (self.open(file)?, [Range { index: 0, cells: bytes.len() as u64 }]);
        Ok(with_memory(bytes, async |memory| array.read(self.context, view, &ranges, &memory).await).await?.read)
    }

    pub(crate) async fn write(&self, file: ObjectId, view: &View, index: u64, bytes: &mut [u8]) -> Result<()> {
        let (array, ranges) = (self.open(file)?, [Range { index, cells: bytes.len() as u64 }]);
        with_memory(bytes, async |memory| array.write(self.context, view, &ranges, &memory).await).await
    }

    /// Writes behind the end of a file; the offset.
    pub(crate) async fn append(&self, file: ObjectId, bytes: &mut [u8]) -> Result<u64> {
        let array = self.open(file)?;
        if let Some(offset) = with_memory(bytes, async |memory| array.try_append(self.context, &memory).await).await? {
            return Ok(offset);
        }
        self.transact(async |view| {
            let offset = array.size(self.context, view).await?;
            self.write(file, view, offset, bytes).await.map(|()| offset)
        })
        .await
    }

    /// Removes a file with its entry.
    pub(crate) async fn remove(&self, file: ObjectId) -> Result<()> {
        self.transact(async |view| {
            self.directory.punch_dkey(self.context, view, 0, name_of(file).to_vec()).await?;
            self.open(file)?.object().punch(self.context, view, 0).await
        })
        .await
    }

    /// The same, by a client that knows only the name.
    pub(crate) async fn unlink(&self, file: ObjectId) -> Result<()> {
        if self.container.has_heads() {
            let (transaction, any) = (Transaction::open(self.container, 0)?, vec![0; INODE_BYTES]);
            let pattern = Precondition::Begins { akey: INODE_AKEY.into(), bytes: any.clone(), alone: false };
            self.directory.presume(&transaction, name_of(file), pattern)?;
            self.directory.punch_dkey(self.context, View::In(transaction.clone()), 0, name_of(file).to_vec()).await?;
            transaction.unlink(Unlink { mask: any, except: Vec::new() })?;
            match transaction.commit(self.context).await {
                Err(error) if error.code() == Der::TX_RESTART => {}
                outcome => return outcome,
            }
        } else {
            self.look_up(file).await?;
        }
        self.remove(file).await
    }

    async fn transact<T>(&self, mut work: impl AsyncFnMut(&View) -> Result<T>) -> Result<T> {
        let transaction = Transaction::open(self.container, 0)?;
        for _ in 0..RESTARTS_MAX {
            let outcome = match work(&View::In(transaction.clone())).await {
                Ok(done) => transaction.commit(self.context).await.map(|()| done),
                failed => failed,
            };
            match outcome {
                Err(error) if error.code() == Der::TX_RESTART => transaction.restart(self.context).await?,
                outcome => return outcome,
            }
        }
        Err(Der::TIMEDOUT.err(format!("a transaction was restarted {RESTARTS_MAX} times")))
    }
}
