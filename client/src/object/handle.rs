//! Objects: opening, the layout over targets, requests to shards.
//!
//! An [`Object`] caches its layout for one version of the pool map; a request that a target answers with STALE makes
//! the pool fetch its map, and the object is placed anew. What is read of a replicated object comes from the first replica
//! that answers with sound data. Reads begin with any replica, so that all share the load, unless [`Object::is_read_anywhere`] prefers
//! the leader, which knows of outcomes first. Changes of one are transactions ([`crate::commit::send`]), and so they are of an erasure-coded one
//! ([`crate::commit::parity`]), whose arrays are read from several shards ([`crate::read::ec`]).

use super::file::Parts;
use super::listed_keys::Readahead;
use super::route::{Route, beyond_redundancy, changes_by_transaction, is_damage, pick, pick_but, place};
use crate::container::handle::Container;
use crate::pool::targets::TargetRequest;
use crate::rpc::retry::Retry;
use crate::runtime::context::Context;
use crate::runtime::fork::{Shared, get_or_init};
use crate::runtime::operation::Slot;
use daos_common::ids::TYPE_BYTE_ARRAY;
use daos_common::placement::{LAYOUT_VERSION, Layout, ShardPlace, dkey_hash};
use daos_common::reach::Reach;
use daos_common::{Der, Epoch, ObjectId, Result, UnitOid, flags, hash};
use daos_erasure::Codec;
use daos_fabric::Reply;
use daos_wire::Opcode;
use daos_wire::object::ObjHeader;
use daos_wire::object::ObjQueryKeyReply;
use daos_wire::tx::TxTarget;
use std::borrow::Cow;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, Ordering};

/// Opened for reading (`DAOS_OO_RO`).
pub const OPEN_RO: u32 = 1 << 1;
/// Opened for reading and writing (`DAOS_OO_RW`).
pub const OPEN_RW: u32 = 1 << 2;
/// Opened exclusively (`DAOS_OO_EXCL`).
pub const OPEN_EXCLUSIVE: u32 = 1 << 3;
/// Listings of its dkeys may miss what others change while they go on, and take fewer messages. For libdfs: in no header.
pub const OPEN_LIST_AHEAD: u32 = 1 << 31;
/// In no header, for directories of libdfs: the object's newest epoch is the one at which a dkey was last created or punched.
pub const OPEN_KEYS_EPOCH: u32 = 1 << 30;
/// In no header, for files of libdfs: writes to the array fail with NONEXIST once it has been punched.
pub const OPEN_NEVER_PUNCHED: u32 = 1 << 29;
/// In no header: reads give what is left of lost data, in the place of DATA_LOSS.
pub const OPEN_SALVAGE: u32 = 1 << 28;

/// The answer to a change that has to wait for `File::confirm_place`. No engine sends this code.
pub(crate) const UNCONFIRMED: Der = Der::NOT_RESUME;

/// An open object.
pub struct Object {
    pub(crate) container: Arc<Container>,
    pub(crate) oid: ObjectId,
    mode: u32,
    /// By the pool map of its opening: as long as that holds, no lock is taken.
    first: OnceLock<Arc<Layout>>,
    layout: Shared<Option<Arc<Layout>>>,
    /// If it is a file with a head.
    pub(super) parts: Option<Box<Parts>>,
    /// Of a body: the newest version of the pool map under which a writer knew it to have the file. Else 0.
    pub(super) placed_by: AtomicU32,
    /// The widest [`Reach`] that its home has told.
    reach: AtomicU8,
    /// If it is erasure-coded.
    codec: OnceLock<Option<Codec>>,
    /// Dkeys that a listing has yet to ask for.
    pub(crate) readahead: Readahead,
    /// It is written only if it was before, and that isn't known yet ([`Container::check_class`]).
    pub(crate) must_exist: AtomicBool,
    /// An update has wrongly presumed that its dkey is new, so the next ones don't.
    pub(crate) is_rewritten: AtomicBool,
}

/// Who is asked.
#[derive(Clone, Copy)]
pub(crate) struct Whom {
    pub(crate) route: Route,
    /// What is asked for is the parity that the shard has.
    pub(crate) of_parity: bool,
    /// Others can make up for it: it isn't waited for long.
    pub(crate) has_substitute: bool,
}

impl Whom {
    pub(crate) fn anyone(route: Route) -> Whom {
        Whom { route, of_parity: false, has_substitute: false }
    }

    /// A shard that others can make up for.
    pub(crate) fn shard(shard: u32) -> Whom {
        Whom { route: Route::Shard(shard), of_parity: false, has_substitute: true }
    }

    pub(crate) fn request(self, opcode: Opcode, flags: u64, epoch: Epoch) -> ShardRequest<'static> {
        let Whom { route, of_parity, has_substitute } = self;
        ShardRequest { of_parity, has_substitute, ..ShardRequest::new(route, opcode, flags, epoch) }
    }
}

/// A request to one shard.
#[derive(Clone, Copy)]
pub(crate) struct ShardRequest<'a> {
    /// Whether the target may write to the caller's memory.
    pub(crate) writes_back: bool,
    /// It begins with a shard that is picked by client and dkey, instead of the leader.
    pub(crate) is_balanced: bool,
    pub(crate) route: Route,
    pub(crate) opcode: Opcode,
    pub(crate) flags: u64,
    pub(crate) epoch: Epoch,
    pub(crate) payload: &'a [&'a [u8]],
    /// It is about the parity that the shard has.
    pub(crate) of_parity: bool,
    /// Others can make up for the shard: one that isn't there or is silent isn't waited for.
    pub(crate) has_substitute: bool,
    /// Of a change.
    pub(crate) operation: Option<Slot>,
}

impl ShardRequest<'_> {
    /// One without payload, whose answer comes in a message.
    pub(crate) fn new(route: Route, opcode: Opcode, flags: u64, epoch: Epoch) -> Self {
        let (of_parity, has_substitute) = (false, false);
        ShardRequest {
            route,
            opcode,
            flags,
            epoch,
            payload: &[],
            writes_back: false,
            is_balanced: false,
            of_parity,
            has_substitute,
            operation: None,
        }
    }
}

impl Object {
    /// Opens an object; sends nothing.
    ///
    /// # Errors
    /// `INVAL`: no such class, the pool is too small for it, or it is below the container's redundancy factor.
    pub fn open(container: &Arc<Container>, oid: ObjectId, mode: u32) -> Result<Arc<Object>> {
        let oid = oid.file();
        // libdfs chooses the classes of new objects itself, and its old ones may be empty.
        let must_exist = container.check_class(oid)? && mode & (OPEN_KEYS_EPOCH | OPEN_NEVER_PUNCHED) == 0;
        let object = match Parts::of(container, oid, mode)? {
            None => Object::at(container, oid, mode, place(container, oid)?),
            parts => Object::new(container, oid, mode, OnceLock::new(), parts),
        };
        object.must_exist.store(must_exist, Ordering::Relaxed);
        Ok(object)
    }

    /// Opens one that was placed before, by any pool map. Of a file with a head it is the body.
    pub(crate) fn at(container: &Arc<Container>, oid: ObjectId, mode: u32, layout: Arc<Layout>) -> Arc<Object> {
        Object::new(container, oid, mode, layout.into(), None)
    }

    fn new(
        container: &Arc<Container>,
        oid: ObjectId,
        mode: u32,
        first: OnceLock<Arc<Layout>>,
        parts: Option<Box<Parts>>,
    ) -> Arc<Object> {
        Arc::new(Object {
            container: container.clone(),
            oid,
            mode,
            first,
            layout: Shared::new(None),
            parts,
            placed_by: AtomicU32::new(0),
            reach: AtomicU8::default(),
            codec: OnceLock::new(),
            readahead: Readahead::new(),
            must_exist: AtomicBool::new(false),
            is_rewritten: AtomicBool::new(false),
        })
    }

    /// Its container.
    pub fn container(&self) -> &Arc<Container> {
        &self.container
    }

    /// Its id.
    pub fn oid(&self) -> ObjectId {
        self.oid
    }

    /// The mode it was opened with.
    pub fn mode(&self) -> u32 {
        self.mode
    }

    /// The code of an erasure-coded one.
    pub(crate) fn codec(&self) -> Option<&Codec> {
        get_or_init(&self.codec, || self.container.stripes(self.oid).map(Codec::new)).as_ref()
    }

    /// Whether its class is an erasure code.
    pub fn is_erasure_coded(&self) -> bool {
        self.codec().is_some()
    }

    /// Whether the next small read may begin with any shard. That is so for replicated files, unless this client has just committed.
    pub(crate) fn is_read_anywhere(&self) -> bool {
        self.oid.file().type_byte() == TYPE_BYTE_ARRAY && !self.is_erasure_coded() && !self.container.take_leader_read()
    }

    /// Whether only its parity shards know all of its records.
    pub(crate) fn has_column_updates(&self) -> bool {
        self.container.is_compact() && self.is_erasure_coded()
    }

    /// Whether a write with these flags may be stored in parts, so that they are column updates. Only plain writes of files may.
    pub(crate) fn may_split_write(&self, flags: u64) -> bool {
        // With fewer data shards, reading the rows costs less than a second commit.
        const COLUMNS_MIN: u32 = 8;
        const ATOMIC: u64 = daos_common::flags::COND_ON_KEYS | daos_common::flags::AT_END;
        self.mode() & OPEN_NEVER_PUNCHED != 0
            && flags & ATOMIC == 0
            && self.has_column_updates()
            && self.codec().is_some_and(|codec| codec.stripes().columns() >= COLUMNS_MIN)
    }

    /// Whether its home can tell which of its groups are in use (`daos_common::reach`).
    pub(crate) fn knows_reach(&self) -> bool {
        self.mode & (OPEN_NEVER_PUNCHED | OPEN_SALVAGE) == OPEN_NEVER_PUNCHED
            && self.oid.type_byte() == TYPE_BYTE_ARRAY
            && self.container.is_posix
            && self.container.is_upgraded
    }

    /// How far it reaches at least.
    pub(crate) fn known_reach(&self) -> Reach {
        if self.knows_reach() { Reach::ALL[usize::from(self.reach.load(Ordering::Relaxed))] } else { Reach::All }
    }

    /// Notes what its home has told.
    pub(crate) fn note_reach(&self, told: Option<Reach>) {
        self.reach.fetch_max(self.reach_by(told) as u8, Ordering::Relaxed);
    }

    pub(crate) fn reach_by(&self, told: Option<Reach>) -> Reach {
        // A target that is away may have missed the upgrade, and so have shards that aren't registered.
        let may_have_missed = || {
            !self.container.is_compact()
                && self.current_layout().shards.iter().any(|it| it.failed)
                && self.group_size() == 1
        };
        told.filter(|_| self.knows_reach() && !may_have_missed()).unwrap_or(Reach::All)
    }

    /// Whether what its home answers to a key query is the answer for all of it.
    pub(crate) fn is_whole_answer(&self, of_home: &ObjQueryKeyReply) -> bool {
        self.groups() == 1 || self.reach_by(of_home.reach) == Reach::Home
    }

    /// The conditions of every update of an array.
    pub(crate) fn update_conditions(&self) -> u64 {
        if self.mode & OPEN_NEVER_PUNCHED != 0 { flags::COND_NEVER_PUNCHED } else { 0 }
    }

    /// Number of redundancy groups.
    pub fn groups(&self) -> u32 {
        self.current_layout().groups
    }

    /// Shards of a group.
    pub fn group_size(&self) -> u32 {
        self.current_layout().group_size
    }

    /// Where its shards are now.
    ///
    /// # Errors
    /// `INVAL`: the pool's map has become too small for its class; `NO_HDL`: its container's handle was closed.
    pub fn layout(&self) -> Result<Arc<Layout>> {
        self.borrow_layout().map(Cow::into_owned)
    }

    /// As [`Object::layout`].
    pub(crate) fn borrow_layout(&self) -> Result<Cow<'_, Arc<Layout>>> {
        self.container.check_open()?;
        let layout = self.current_layout();
        if layout.version >= self.container.pool.map_version() {
            return Ok(layout);
        }
        let fresh = place(&self.container, self.oid)?;
        *self.layout.write() = Some(fresh.clone());
        Ok(Cow::Owned(fresh))
    }

    /// Checks that it may be written.
    ///
    /// # Errors
    /// `NO_PERM`.
    pub fn check_writable(&self) -> Result<()> {
        match self.mode & (OPEN_RW | OPEN_EXCLUSIVE) {
            0 => Err(Der::NO_PERM.err(format!("object {} is open for reading only", self.oid))),
            _ => Ok(()),
        }
    }

    /// The hash that routes a dkey.
    pub(crate) fn route(&self, dkey: &[u8]) -> Result<Route> {
        if dkey.is_empty() {
            return Err(Der::INVAL.err(format!("object {}: empty dkey", self.oid)));
        }
        Ok(Route::Dkey(dkey_hash(self.oid, dkey)?))
    }

    /// Sends a request to a shard until it is answered for good. `encode` makes the body around the header; it is
    /// called again when the pool map has changed. `AGAIN` is the answer to a change of what several targets have.
    pub(crate) async fn call_shard(
        &self,
        context: &Rc<Context>,
        request: ShardRequest<'_>,
        encode: impl Fn(ObjHeader) -> Result<Vec<u8>>,
    ) -> Result<Reply> {
        let mut retry = Retry::new(context);
        // Shards whose ranks refuse connections or are silent, or that can't answer now; and those whose data is damaged.
        let (mut silent, mut damaged) = (Vec::new(), Vec::new());
        let mut is_first = true;
        // The same each time: who has sent damaged data is asked to look at it.
        let from = match request.route {
            Route::Dkey(hash) if request.is_balanced => hash::mix(hash, context.slots().session()) as usize,
            _ => self.container.leading_shard(&self.current_layout()),
        };
        loop {
            let timeout = if std::mem::take(&mut is_first) { retry.limit() } else { retry.remaining() };
            let layout = self.borrow_layout()?;
            if matches!(request.opcode, Opcode::ObjUpdate | Opcode::ObjPunch) {
                self.check_direct_change(&layout, &request)?;
            }
            for rank in context.silent_ranks() {
                silent.extend(layout.shards.iter().filter(|place| place.rank == rank).map(|place| place.shard));
            }
            let sound = |damaged: &[u32]| pick_but(&layout, self.oid, request.route, 0, damaged);
            // In a newer map those may be all there are.
            let heard = pick_but(&layout, self.oid, request.route, from, &silent);
            let heard = if request.has_substitute {
                heard
            } else {
                heard.or_else(|_| sound(&damaged)).or_else(|_| pick(&layout, self.oid, request.route))
            };
            let place = match heard {
                Ok(place) => place,
                Err(error) if request.has_substitute => return Err(error),
                Err(error) => {
                    Box::pin(self.container.await_targets(context, &mut retry, error))
                        .await
                        .map_err(beyond_redundancy)?;
                    continue;
                }
            };
            let body = encode(self.header(&layout, &place, &request))?;
            let others = || {
                request.has_substitute
                    || pick_but(&layout, self.oid, request.route, 0, &[&silent[..], &[place.shard]].concat()).is_ok()
            };
            let (opcode, payload) = (request.opcode, request.payload);
            let to = TxTarget { rank: place.rank, target: place.index };
            let asked = TargetRequest {
                to,
                others: &others,
                writes_back: request.writes_back,
                operation: request.operation,
                opcode,
                body,
                payload,
                timeout,
            };
            let sent = context.send_to_target(&self.container.pool, asked).await;
            let error = match sent {
                Ok(reply) => return Ok(reply),
                Err(error) => error.at(format_args!("object {}", self.oid.file())),
            };
            let error = Box::pin(self.container.recover(context, error)).await;
            if Box::pin(self.container.pool.was_stale(context, layout.version, &error)).await? {
                continue;
            }
            if error.code() == Der::TX_RESTART && request.flags & flags::UNCERTAIN != 0 {
                self.container.note_ahead(to);
            }
            if request.has_substitute {
                return Err(error);
            }
            let has_others = if is_damage(&error) {
                damaged.push(place.shard);
                sound(&damaged).is_ok()
            } else {
                matches!(error.code(), Der::UNREACH | Der::TIMEDOUT | Der::INPROGRESS | Der::STALE) && others()
            };
            if has_others {
                silent.push(place.shard);
                tracing::debug!("{error}; another replica is asked");
                continue;
            }
            silent.clone_from(&damaged);
            Box::pin(self.container.pool.back_off(context, &mut retry, error)).await?;
        }
    }

    /// # Errors
    /// `AGAIN`: it takes a transaction; [`UNCONFIRMED`]: [`Object::must_confirm_place`].
    fn check_direct_change(&self, layout: &Layout, request: &ShardRequest<'_>) -> Result<()> {
        if changes_by_transaction(layout, self.oid, request.route) {
            return Err(Der::AGAIN.err(format!("object {}: several targets have it", self.oid)));
        }
        if self.must_confirm_place(request.flags, layout.version) {
            return Err(UNCONFIRMED.err(format!("object {}: its place is known only by an older pool map", self.oid)));
        }
        Ok(())
    }

    pub(crate) fn header(&self, layout: &Layout, place: &ShardPlace, request: &ShardRequest<'_>) -> ObjHeader {
        let oid = UnitOid { oid: self.oid, shard: place.shard, layout: LAYOUT_VERSION };
        let is_read =
            matches!(request.opcode, Opcode::ObjFetch | Opcode::ObjList | Opcode::ObjQueryKey | Opcode::ObjPipeline);
        // Single shards are asked to compare them.
        let in_head = self.oid.is_head() && is_read && !matches!(request.route, Route::Shard(_));
        ObjHeader {
            pool: self.container.pool.uuid,
            cont_handle: self.container.handle,
            oid: if request.of_parity { oid.parity() } else { oid },
            map_version: layout.version,
            epoch: request.epoch,
            flags: request.flags
                | if in_head { flags::IN_HEAD } else { 0 }
                | if self.mode & OPEN_SALVAGE != 0 { daos_common::flags::SALVAGE } else { 0 },
        }
    }

    /// The newest layout that it has, which may be by an old pool map.
    pub(crate) fn current_layout(&self) -> Cow<'_, Arc<Layout>> {
        // One that can't be placed has no shards, and is out of date: whoever uses it places it again, and gets the error.
        let none = |_| {
            Arc::new(Layout { version: 0, groups: 1, group_size: 1, needed: 1, shards: Vec::new(), moving: Vec::new() })
        };
        let first = get_or_init(&self.first, || place(&self.container, self.oid).unwrap_or_else(none));
        let newer = (first.version < self.container.pool.map_version()).then(|| self.layout.read().clone());
        newer.flatten().map_or(Cow::Borrowed(first), Cow::Owned)
    }
}
