//! An engine that keeps objects in maps, and does to its clients what a test asks for.

use crate::container::handle::{ContParts, Container};
use crate::pool::handle::{Pool, PoolParts};
use crate::runtime::agent::{Agent, AttachInfo};
use crate::runtime::context::Context;
use crate::runtime::system::System;
use daos_common::checksum::{Kind, Scheme};
use daos_common::pool_map::{PoolMap, RankPlace};
use daos_common::{Der, Iod, IodKind, ObjectId, OperationId, Rank, Recx, Result};
use daos_fabric::{Endpoint, Incoming, MemoryNetwork, Runtime};
use daos_wire::mgmt::RankInfoReply;
use daos_wire::object::{
    DataPath, FetchedIod, ListKind, Listed, ObjFetchReply, ObjFetchRequest, ObjHeader, ObjListReply, ObjListRequest,
    ObjPunchRequest, ObjQueryKeyReply, ObjQueryKeyRequest, ObjQueryShardReply, ObjUpdateReply, ObjUpdateRequest,
};
use daos_wire::pool::PoolMapReply;
use daos_wire::tx::{
    TxCommitReply, TxCommitRequest, TxEpochReply, TxEpochRequest, TxHeader, TxPart, TxWrite, split_parts,
};
use daos_wire::{Opcode, decode, encode};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap};
use std::future::Future;
use std::rc::Rc;
use std::sync::Arc;
use uuid::Uuid;

pub(super) const TARGETS: u32 = 3;
/// Class SX over the fake's targets.
pub(super) const CLASS_S3: u32 = 0x0100_0003;

/// A record's bytes by index; a single value is record 0.
type Akey = BTreeMap<u64, Vec<u8>>;

/// Shard, dkey and akey.
type Place = (u32, Vec<u8>, Vec<u8>);

/// State of the engine.
#[derive(Default)]
pub(super) struct Fake {
    pub(super) store: RefCell<BTreeMap<Place, Akey>>,
    /// Operation numbers of updates and punches, in order of arrival.
    pub(super) operations: RefCell<Vec<OperationId>>,
    /// Map versions older than this are answered STALE.
    pub(super) map_version: Cell<u32>,
    /// How many object requests are answered with this code before they are served.
    pub(super) refuse: Cell<Option<(Der, u32)>>,
    /// Epochs and flags of fetches, in order of arrival.
    pub(super) fetched_at: RefCell<Vec<(u64, u64)>>,
    /// Commits of transactions, in order of arrival, also those that were refused.
    pub(super) commits: RefCell<Vec<(TxHeader, Vec<TxPart>)>>,
    /// The clock.
    pub(super) clock: Cell<u64>,
    /// Requests seen, by opcode.
    pub(super) seen: RefCell<HashMap<u16, u32>>,
    /// Kind of the checksums of fetched data.
    pub(super) kind: Cell<Option<Kind>>,
    /// How often data changes on its way from here on.
    pub(super) damage: Cell<u32>,
    /// Fetches that asked for what is stored to be verified.
    pub(super) verified: Cell<u32>,
    /// Updates so far: the epoch of what was changed last.
    updates: Cell<u64>,
}

/// A client and an engine of [`TARGETS`] targets in one thread.
pub(super) struct World {
    pub(super) network: MemoryNetwork,
    pub(super) client: Rc<Context>,
    pub(super) container: Arc<Container>,
    pub(super) fake: Rc<Fake>,
    pub(super) engine: Vec<Runtime>,
}

pub(super) const RANK: Rank = Rank(5);

pub(super) fn map(version: u32) -> PoolMap {
    let place = RankPlace { rank: RANK, targets: TARGETS, fault_domain: String::new() };
    PoolMap::from_ranks(version, &[place]).expect("a map of one rank")
}

impl World {
    pub(super) fn new(network: MemoryNetwork) -> World {
        World::with_scheme(network, None)
    }

    /// With a container whose data has checksums.
    pub(super) fn with_scheme(network: MemoryNetwork, scheme: Option<Scheme>) -> World {
        World::with_agent(network, scheme, Agent::from_environment())
    }

    pub(super) fn with_agent(network: MemoryNetwork, scheme: Option<Scheme>, agent: Agent) -> World {
        let fake = Rc::new(Fake::default());
        fake.kind.set(scheme.map(|scheme| scheme.kind));
        fake.map_version.set(1);
        let engine = start(&network, &fake, 1);
        let info = AttachInfo {
            system: "test".into(),
            uris: HashMap::from([(RANK, "memory://engine-1-0".into())]),
            management_ranks: vec![RANK],
            provider: "memory".into(),
            ..AttachInfo::default()
        };
        let system = Arc::new(System::new(agent, info, 77));
        let client = Context::over(system, network.open("client").expect("a client")).expect("a context");
        let parts = PoolParts { uuid: Uuid::from_u128(1), handle: Uuid::from_u128(2), flags: 2, props: vec![] };
        let pool = Arc::new(Pool::assemble(parts, map(1), vec![RANK], None));
        let (uuid, handle, label) = (Uuid::from_u128(3), Uuid::from_u128(4), "c".to_owned());
        let parts = ContParts { uuid, handle, flags: 2, label, props: vec![], scheme, founders: 1, is_upgraded: false };
        let container = Arc::new(Container::assemble(pool, parts, None));
        World { network, client, container, fake, engine }
    }

    pub(super) fn run<T>(&self, future: impl Future<Output = T>) -> T {
        let mut runtimes = vec![self.client.runtime()];
        runtimes.extend(&self.engine);
        self.network.block_on(&runtimes, future).expect("the network does not stand still")
    }

    /// Kills the engine's process.
    pub(super) fn crash(&self, life: u32) {
        for context in 0..=TARGETS {
            self.network.crash(&format!("engine-{life}-{context}")).expect("it runs");
        }
    }

    pub(super) fn oid(&self, otype: u8) -> ObjectId {
        ObjectId { lo: 9, hi: 7 }.with_class(otype, CLASS_S3)
    }
}

/// Starts the engine's contexts.
pub(super) fn start(network: &MemoryNetwork, fake: &Rc<Fake>, life: u32) -> Vec<Runtime> {
    let name = |context: u32| format!("engine-{life}-{context}");
    let uris: Vec<String> = (0..=TARGETS).map(|context| format!("memory://{}", name(context))).collect();
    (0..=TARGETS)
        .map(|context| serve(network.open(&name(context)).expect("a name"), fake.clone(), uris.clone()))
        .collect()
}

fn serve(endpoint: Endpoint, fake: Rc<Fake>, uris: Vec<String>) -> Runtime {
    let runtime = Runtime::new(endpoint.clone()).expect("a runtime");
    let accepting = async move {
        loop {
            let request = endpoint.accept().await;
            let answer = fake.answer(&endpoint, &request, &uris).await;
            match answer {
                Ok((body, payload)) => request.reply(&body, &[&payload]),
                Err(error) => request.fail(&error),
            }
        }
    };
    runtime.spawn(accepting).detach();
    runtime
}

impl Fake {
    async fn answer(&self, endpoint: &Endpoint, request: &Incoming, uris: &[String]) -> Result<(Vec<u8>, Vec<u8>)> {
        *self.seen.borrow_mut().entry(request.opcode).or_default() += 1;
        let body = request.message.body();
        let plain = |body: Vec<u8>| Ok((body, Vec::new()));
        match Opcode::from_number(request.opcode).ok_or(Der::UNREG)? {
            Opcode::RankInfo => plain(encode(&RankInfoReply {
                rank: RANK,
                incarnation: 1,
                context_uris: uris.to_vec(),
                version: daos_wire::VERSION,
            })?),
            Opcode::PoolMapFetch => plain(encode(&PoolMapReply {
                pool: Uuid::from_u128(1),
                map: map(self.map_version.get()),
                health: Default::default(),
            })?),
            Opcode::ObjUpdate => {
                let update: ObjUpdateRequest = decode(body)?;
                self.operations.borrow_mut().push(update.operation);
                self.check(&update.header)?;
                let mut data = match &update.data {
                    DataPath::Inline => request.message.payload().to_vec(),
                    DataPath::Bulk(regions) => {
                        let mut data = vec![0; regions.iter().map(|region| region.len as usize).sum()];
                        pull(endpoint, request, regions, &mut data).await?;
                        data
                    }
                };
                self.change_on_the_way(&mut data, 0);
                update.sums.iter().try_for_each(|sums| sums.verify(&update.iods, &data))?;
                self.update(update.header.oid.shard, &update.dkey, &update.iods, &data);
                plain(encode(&ObjUpdateReply { epoch: 1 })?)
            }
            Opcode::ObjFetch => {
                let fetch: ObjFetchRequest = decode(body)?;
                self.fetched_at.borrow_mut().push((fetch.header.epoch, fetch.header.flags));
                self.check(&fetch.header)?;
                self.verified.set(self.verified.get() + u32::from(fetch.verify));
                let (reply, mut data, runs) = self.fetch(&fetch);
                if let Some((at, _)) = runs.first() {
                    self.change_on_the_way(&mut data, *at as usize);
                }
                match &fetch.data {
                    DataPath::Inline => Ok((encode(&reply)?, data)),
                    DataPath::Bulk(regions) => {
                        for (offset, bytes) in runs {
                            push(endpoint, request, regions, offset, &data[offset as usize..][..bytes]).await?;
                        }
                        plain(encode(&reply)?)
                    }
                }
            }
            Opcode::ObjPunch => {
                let punch: ObjPunchRequest = decode(body)?;
                self.operations.borrow_mut().push(punch.operation);
                self.check(&punch.header)?;
                self.punch(punch.header.oid.shard, &punch.dkeys, &punch.akeys);
                plain(encode(&ObjUpdateReply { epoch: 1 })?)
            }
            Opcode::ObjList => {
                let list: ObjListRequest = decode(body)?;
                self.check(&list.header)?;
                plain(encode(&self.list(&list))?)
            }
            Opcode::ObjQueryKey => {
                let query: ObjQueryKeyRequest = decode(body)?;
                self.check(&query.header)?;
                plain(encode(&ObjQueryShardReply { found: self.largest(&query), is_cut: false })?)
            }
            Opcode::TxEpoch => {
                decode::<TxEpochRequest>(body)?;
                plain(encode(&TxEpochReply { epoch: self.tick() })?)
            }
            Opcode::TxCommit => {
                let TxCommitRequest { header, parts, .. } = decode(body)?;
                let version = header.map_version;
                let parts = split_parts(&parts, request.message.payload())?.into_iter().map(|(_, part)| decode(part));
                self.commits.borrow_mut().push((header, parts.collect::<Result<_>>()?));
                self.check_version(version)?;
                self.apply_commit();
                plain(encode(&TxCommitReply { epoch: self.tick(), instead: Vec::new() })?)
            }
            _ => Err(Der::NOSYS.into()),
        }
    }

    /// The next epoch.
    fn tick(&self) -> u64 {
        self.clock.set(self.clock.get() + 10);
        self.clock.get()
    }

    fn check(&self, header: &ObjHeader) -> Result<()> {
        self.check_version(header.map_version)
    }

    fn check_version(&self, version: u32) -> Result<()> {
        if version < self.map_version.get() {
            return Err(Der::STALE.err("old map"));
        }
        if let Some((code, left)) = self.refuse.get().filter(|(_, left)| *left > 0) {
            self.refuse.set(Some((code, left - 1)));
            return Err(code.err("refused by the test"));
        }
        Ok(())
    }

    fn change_on_the_way(&self, data: &mut [u8], at: usize) {
        if let (Some(left), Some(byte)) = (self.damage.get().checked_sub(1), data.get_mut(at)) {
            self.damage.set(left);
            *byte ^= 1;
        }
    }

    /// Carries out the writes of the last commit, but for those whose data is elsewhere.
    fn apply_commit(&self) {
        let commits = self.commits.borrow();
        for write in commits.last().into_iter().flat_map(|(_, parts)| parts).flat_map(|part| &part.writes) {
            match write {
                TxWrite::Update { oid, dkey, iods, data, .. }
                    if iods.iter().flat_map(Iod::data_bytes).sum::<u64>() == data.len() as u64 =>
                {
                    self.update(oid.shard, dkey, iods, data);
                }
                TxWrite::Punch { oid, dkeys, akeys, .. } => self.punch(oid.shard, dkeys, akeys),
                _ => {}
            }
        }
    }

    fn punch(&self, of_shard: u32, dkeys: &[Vec<u8>], akeys: &[Vec<u8>]) {
        self.store.borrow_mut().retain(|(shard, dkey, akey), _| {
            let inside = *shard == of_shard
                && (dkeys.is_empty() || dkeys.contains(dkey))
                && (akeys.is_empty() || akeys.contains(akey));
            !inside
        });
    }

    fn update(&self, shard: u32, dkey: &[u8], iods: &[Iod], data: &[u8]) {
        self.updates.set(self.updates.get() + 1);
        let mut at = 0;
        for iod in iods {
            let key = (shard, dkey.to_vec(), iod.akey.to_vec());
            let mut store = self.store.borrow_mut();
            let akey = store.entry(key).or_default();
            for index in indices(iod) {
                match iod.size {
                    0 => drop(akey.remove(&index)),
                    size => drop(akey.insert(index, data[at..at + size as usize].to_vec())),
                }
                at += iod.size as usize;
            }
        }
    }

    /// The answer, the data by rooms, and where in it data is.
    fn fetch(&self, fetch: &ObjFetchRequest) -> (ObjFetchReply, Vec<u8>, Vec<(u64, usize)>) {
        let mut data = vec![0u8; fetch.rooms.iter().sum::<u64>() as usize];
        let (mut start, mut runs, mut iods) = (0u64, Vec::new(), Vec::new());
        for (iod, room) in fetch.iods.iter().zip(&fetch.rooms) {
            let key = (fetch.header.oid.shard, fetch.dkey.to_vec(), iod.akey.to_vec());
            let store = self.store.borrow();
            let empty = Akey::new();
            let akey = store.get(&key).unwrap_or(&empty);
            let size = akey.values().next().map_or(0, |record| record.len() as u64);
            let mut present: Vec<Recx> = Vec::new();
            let (mut covers, mut sums) = (Vec::new(), Vec::new());
            for (place, index) in indices(iod).enumerate() {
                let Some(record) = akey.get(&index) else { continue };
                if iod.kind == IodKind::Array {
                    // As in an engine, no part spans two of the requested extents.
                    let begins_extent = iod.recxs.iter().any(|recx| recx.idx == index);
                    match present.last_mut().filter(|last| last.idx + last.nr == index && !begins_extent) {
                        Some(last) => last.nr += 1,
                        None => present.push(Recx { idx: index, nr: 1 }),
                    }
                }
                let at = start + place as u64 * size;
                if at + size <= start + room {
                    data[at as usize..][..record.len()].copy_from_slice(record);
                    runs.push((at, record.len()));
                    if let Some(kind) = self.kind.get() {
                        covers.push(size);
                        kind.sum(record, &mut sums);
                    }
                }
            }
            iods.push(FetchedIod { size, data_bytes: *room, present, covers: covers.into(), sums: sums.into() });
            start += room;
        }
        let epoch = match fetch.header.epoch {
            0 => self.tick(),
            epoch => epoch,
        };
        (ObjFetchReply { summary: Default::default(), iods: iods.into(), epoch }, data, runs)
    }

    /// Lists dkeys, two at a time.
    fn list(&self, list: &ObjListRequest) -> ObjListReply {
        assert_eq!(list.what, ListKind::Dkeys);
        let store = self.store.borrow();
        let of_shard =
            store.iter().filter(|((shard, ..), records)| *shard == list.header.oid.shard && !records.is_empty());
        let mut dkeys: Vec<Vec<u8>> = of_shard.map(|((_, dkey, _), _)| dkey.clone()).collect();
        dkeys.dedup();
        dkeys.retain(|dkey| list.anchor.is_empty() || *dkey > list.anchor);
        let eof = dkeys.len() <= 2;
        dkeys.truncate(2.min(list.limit as usize));
        let anchor = dkeys.last().cloned().unwrap_or_default();
        let epoch = if list.header.epoch == 0 { self.tick() } else { list.header.epoch };
        ObjListReply { entries: Listed::Keys(dkeys.iter().collect()), anchor, eof, key_bytes_needed: 0, epoch }
    }

    fn largest(&self, query: &ObjQueryKeyRequest) -> ObjQueryKeyReply {
        let store = self.store.borrow();
        let mine = store.iter().filter(|((shard, _, akey), records)| {
            *shard == query.header.oid.shard && *akey == query.akey && !records.is_empty()
        });
        let number = |dkey: &Vec<u8>| dkey.as_slice().try_into().map_or(0, u64::from_le_bytes);
        let records = if query.count { mine.clone().map(|(_, records)| records.len() as u64).sum() } else { 0 };
        let best = mine.max_by_key(|((_, dkey, _), _)| number(dkey));
        let recx = best.and_then(|(_, records)| records.keys().next_back()).map(|idx| Recx { idx: *idx, nr: 1 });
        ObjQueryKeyReply {
            dkey: best.map(|((_, dkey, _), _)| dkey.clone()),
            akey: None,
            recx,
            max_epoch: self.updates.get(),
            records,
            ..ObjQueryKeyReply::default()
        }
    }
}

fn indices(iod: &Iod) -> Box<dyn Iterator<Item = u64> + '_> {
    match iod.kind {
        IodKind::Single => Box::new(std::iter::once(0)),
        IodKind::Array => Box::new(iod.recxs.iter().flat_map(|recx| recx.idx..recx.idx + recx.nr)),
    }
}

type Regions = [daos_wire::object::BulkDesc];

#[allow(unsafe_code)]
async fn pull(endpoint: &Endpoint, request: &Incoming, regions: &Regions, data: &mut [u8]) -> Result<()> {
    // SAFETY: `data` is borrowed until the transfer is done.
    unsafe { endpoint.rma_read(request.peer(), regions, 0, data.as_mut_ptr(), data.len()) }.await
}

#[allow(unsafe_code)]
async fn push(endpoint: &Endpoint, request: &Incoming, regions: &Regions, offset: u64, data: &[u8]) -> Result<()> {
    // SAFETY: `data` is borrowed until the transfer is done.
    unsafe { endpoint.rma_write(request.peer(), regions, offset, data.as_ptr(), data.len()) }.await
}
