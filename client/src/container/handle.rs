//! Containers: creating, opening, properties, attributes, snapshots, object numbers.

use super::claim_set::ClaimSet;
use super::class::HIDDEN_PREFIX;
use super::file_hints::FileHints;
use crate::cache::table::Cache;
use crate::container::{framing, oid, owners};
use crate::frame::format::Framer;
use crate::pool::eviction::{Eviction, OpenRecord};
use crate::pool::handle::Pool;
use crate::runtime::context::Context;
use crate::runtime::fork;
use crate::runtime::fork::Shared;
use daos_common::checksum::Scheme;
use daos_common::data_format::FRAMES;
use daos_common::label::ContName;
use daos_common::placement::ObjectLayout;
use daos_common::placement::Placer;
use daos_common::props::{self, Prop, PropValue, co};
use daos_common::{Der, Epoch, ObjectId, Result, flags};
use daos_wire::Opcode;
use daos_wire::lost::ContLossesReply;
use daos_wire::pool::{
    AclChange, AttrAction, AttrReply, AttrRequest, ContAllocOidsReply, ContAllocOidsRequest, ContChangeAclRequest,
    ContCreateRequest, ContDestroyRequest, ContHandleRequest, ContOpenReply, ContOpenRequest, ContQueryReply,
    ContQueryRequest, ContSetPropRequest, ContSnapCreateRequest, ContSnapDestroyReply, ContSnapDestroyRequest,
    ContSnapListReply, ContSnapReply, SnapshotEntry,
};
use daos_wire::quota::UsageReply;
use daos_wire::tx::TxTarget;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use uuid::Uuid;

/// Reads after a change for which the other replicas may not know its outcome, and would have to ask the leader.
const LEADER_READS: u8 = 16;

/// An open container.
pub struct Container {
    pub(crate) pool: Arc<Pool>,
    pub(crate) uuid: Uuid,
    pub(crate) handle: Uuid,
    pub(crate) flags: u64,
    pub(crate) label: String,
    pub(crate) props: Vec<Prop>,
    /// How its data is summed; `None`: not at all.
    pub(crate) scheme: Option<Scheme>,
    /// Whether this handle encrypts or compresses values ([`crate::frame`]).
    pub(crate) is_framed: bool,
    /// How, once that was needed.
    pub(super) framer: OnceLock<Box<Framer>>,
    /// Object class of its table of original times; 0: it has none.
    pub(crate) times_class: u32,
    /// Number of the pool's targets when it was made.
    pub(crate) founders: u32,
    /// Its pool had the newest format when it was opened.
    pub(crate) is_upgraded: bool,
    pub(crate) layout: ObjectLayout,
    /// It is a file system.
    pub(crate) is_posix: bool,
    /// Its values are stored in frames, whether this handle decodes them or not.
    pub(crate) has_frames: bool,
    pub(crate) file_hints: FileHints,
    pub(super) claims: std::sync::Mutex<ClaimSet>,
    /// See [`Container::begin_cache`].
    pub(super) cache: OnceLock<Box<Cache>>,
    /// Whether its handle was closed; objects of it may live on.
    closed: AtomicBool,
    /// The pool map prepared for placement at this container's redundancy level, once it was needed.
    pub(crate) placer: Shared<Option<Arc<Placer>>>,
    /// Newest epoch at which a change through this handle is known to stand.
    seen: AtomicU64,
    changes: AtomicU64,
    /// Small reads of files that still go to the leader, after a change.
    leader_reads: AtomicU8,
    /// Targets whose clocks may be ahead ([`crate::commit::read_only`]).
    pub(crate) ahead: Shared<Vec<TxTarget>>,
    /// [`crate::container::oid::reserved_targets`] when it was opened.
    pub(crate) reserved_targets: u32,
    /// As `Pool::owned_at`.
    owned_at: Option<u32>,
    pub(super) eviction: Eviction,
}

/// A container that was just opened, with what its service said about it.
pub struct Opened {
    /// The container.
    pub container: Arc<Container>,
    /// The service's answer.
    pub reply: ContOpenReply,
}

impl Pool {
    /// Creates a container with that id.
    ///
    /// # Errors
    /// `EXIST`: the label is taken; `NO_PERM`; `INVAL`: a property's value; `NOTSUPPORTED`: an unsafe cipher; what the agent says
    /// of a master key; as [`Pool::query`].
    pub async fn create_container(&self, context: &Rc<Context>, cont: Uuid, mut props: Vec<Prop>) -> Result<()> {
        self.add_root(context, &mut props).await?;
        let mut body =
            ContCreateRequest { pool: self.uuid, handle: self.handle, cont, props, layout: ObjectLayout::Compact };
        let may_be_plain =
            props::get(&body.props, co::DATA_FORMAT).is_none() && props::number(&body.props, co::ENCRYPT) == 0;
        framing::add_data_format(context, &mut body.props)?;
        match self.call(context, Opcode::ContCreate, &body).await {
            // A service of an older version doesn't know the property. Any other mistake is refused again.
            Err(error) if error.code() == Der::INVAL && may_be_plain && props::has_frames(&body.props) => {
                body.props.retain(|prop| prop.number != co::DATA_FORMAT);
                self.call::<_, ()>(context, Opcode::ContCreate, &body).await?;
                tracing::warn!("container {cont} isn't compressed: the pool service is of an older version");
                Ok(())
            }
            outcome => outcome,
        }
    }

    /// Checks that the pool can have a container with these properties, without creating one or asking for a key.
    ///
    /// # Errors
    /// `INVAL`: a property's value, or too few fault domains; `NOTSUPPORTED`: an unsafe cipher; as [`Pool::query`].
    pub async fn check_container_props(&self, context: &Rc<Context>, props: &[Prop]) -> Result<()> {
        props::validate_all(props)?;
        if let cipher @ 1.. = props::number(props, co::ENCRYPT) {
            crate::frame::format::Cipher::algorithm(cipher)?;
        }
        self.surroundings_of_new(context, props).await.map(drop)
    }

    pub(super) fn open_request(&self, cont: ContName, cont_handle: Uuid, flags: u64) -> ContOpenRequest {
        ContOpenRequest {
            pool: self.uuid,
            handle: self.handle,
            cont,
            cont_handle,
            flags,
            first_opened: None,
            frames: FRAMES,
            brief: true,
            layout: ObjectLayout::Compact,
        }
    }

    /// Destroys a container; `force`: although it is open.
    ///
    /// # Errors
    /// `NONEXIST`; `BUSY`: it is open; `NO_PERM`; as [`Pool::query`].
    pub async fn destroy_container(&self, context: &Rc<Context>, cont: ContName, force: bool) -> Result<()> {
        let body = ContDestroyRequest { pool: self.uuid, handle: self.handle, cont, force };
        self.call(context, Opcode::ContDestroy, &body).await
    }
}

impl Container {
    /// Opens a container of a pool; `flags` are `daos_common::flags::OPEN_*` and further `DAOS_COO_*` bits.
    ///
    /// # Errors
    /// `NONEXIST`; `NO_PERM`; `BUSY`: it is open exclusively; as [`Pool::query`].
    pub async fn open(context: &Rc<Context>, pool: &Arc<Pool>, cont: ContName, flags: u64) -> Result<Opened> {
        let handle = Uuid::new_v4();
        let body = pool.open_request(cont, handle, flags & !flags::OPEN_STORED);
        let mut reply: ContOpenReply = pool.call(context, Opcode::ContOpen, &body).await?;
        owners::canonicalize(&mut reply.props);
        let ContOpenReply { cont: uuid, label, props, scheme, founders, is_upgraded, .. } = reply.clone();
        if let Some(warning) = props::stored_as_written(&props) {
            tracing::warn!("container {uuid}: {warning}");
        }
        let parts = ContParts { uuid, handle, flags, label, props, scheme, founders, is_upgraded };
        let container = Container::assemble(pool.clone(), parts, Some(fork::depth()));
        pool.opened.write().insert((uuid, handle), OpenRecord { flags, epoch: reply.open_time });
        Ok(Opened { container: Arc::new(container), reply })
    }

    pub(crate) fn assemble(pool: Arc<Pool>, parts: ContParts, owned_at: Option<u32>) -> Container {
        pool.container_opened();
        let ContParts { uuid, handle, flags, label, props, scheme, founders, is_upgraded } = parts;
        Container {
            is_framed: props::has_frames(&props) && flags & flags::OPEN_STORED == 0,
            layout: ObjectLayout::of_property(props::number(&props, co::OBJECT_LAYOUT)),
            is_posix: props::number(&props, co::LAYOUT_TYPE) == props::CONT_LAYOUT_POSIX,
            has_frames: props::has_frames(&props),
            claims: Default::default(),
            file_hints: FileHints::default(),
            cache: OnceLock::new(),
            framer: OnceLock::new(),
            times_class: props::number(&props, co::TIMES_CLASS) as u32,
            pool,
            uuid,
            handle,
            flags,
            label,
            props,
            scheme,
            founders,
            is_upgraded,
            closed: AtomicBool::new(false),
            placer: Shared::new(None),
            seen: AtomicU64::new(0),
            changes: AtomicU64::new(0),
            leader_reads: AtomicU8::new(0),
            ahead: Shared::new(Vec::new()),
            reserved_targets: oid::reserved_targets(),
            owned_at,
            eviction: Eviction::new(),
        }
    }

    /// Closes it. Of a handle that another process owns only the local part goes. Objects that are still open can be
    /// closed afterwards, nothing else: HDF5's connector closes its container before the last object.
    ///
    /// # Errors
    /// `UNREACH`; `TIMEDOUT`.
    pub async fn close(&self, context: &Rc<Context>) -> Result<()> {
        self.end_cache();
        if self.is_owned() {
            self.pool.opened.write().remove(&(self.uuid, self.handle));
            match self.pool.call_once::<_, ()>(context, Opcode::ContClose, &self.handle_request()).await {
                Err(error) if !matches!(error.code(), Der::NO_HDL | Der::NONEXIST | Der::CONT_NONEXIST) => {
                    return Err(error);
                }
                _ => {}
            }
        }
        self.leave_pool();
        Ok(())
    }

    /// Whether this process has opened it.
    pub(super) fn is_owned(&self) -> bool {
        self.owned_at == Some(fork::depth())
    }

    /// Checks that it was not closed.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub(crate) fn check_open(&self) -> Result<()> {
        match self.closed.load(Ordering::Acquire) {
            true => Err(Der::NO_HDL.err(format!("container {}: its handle was closed", self.uuid))),
            false => Ok(()),
        }
    }

    /// Counts no more as one that its pool has open.
    fn leave_pool(&self) {
        if !self.closed.swap(true, Ordering::AcqRel) {
            self.pool.container_closed();
        }
    }

    /// Its pool.
    pub fn pool(&self) -> &Arc<Pool> {
        &self.pool
    }

    /// Its UUID.
    pub fn uuid(&self) -> Uuid {
        self.uuid
    }

    /// UUID of the handle.
    pub fn handle(&self) -> Uuid {
        self.handle
    }

    /// The flags it was opened with.
    pub fn flags(&self) -> u64 {
        self.flags
    }

    /// Its label; may be empty.
    pub fn label(&self) -> &str {
        &self.label
    }

    /// The properties as they were when it was opened.
    pub fn props(&self) -> &[Prop] {
        &self.props
    }

    /// A property that is a number.
    pub fn number_prop(&self, number: u32) -> Option<u64> {
        self.props.iter().find(|prop| prop.number == number).and_then(|prop| match prop.value {
            PropValue::Number(value) => Some(value),
            _ => None,
        })
    }

    /// Asks for its state.
    ///
    /// # Errors
    /// `NO_HDL`: closed or evicted; `UNREACH`; `TIMEDOUT`.
    pub async fn query(&self, context: &Rc<Context>) -> Result<ContQueryReply> {
        let body = ContQueryRequest { pool: self.pool.uuid, cont_handle: self.handle, brief: true };
        let mut reply: ContQueryReply = self.call(context, Opcode::ContQuery, &body).await?;
        owners::canonicalize(&mut reply.props);
        Ok(reply)
    }

    /// Asks for its quota, and for its usage if it has one.
    ///
    /// # Errors
    /// `NO_PERM`: it may not be read; as [`Container::query`].
    pub async fn usage(&self, context: &Rc<Context>) -> Result<UsageReply> {
        match self.call(context, Opcode::ContUsage, &self.handle_request()).await {
            // A service of an older version has no quotas.
            Err(error) if error.code() == Der::UNREG => Ok(UsageReply::default()),
            outcome => outcome,
        }
    }

    /// As [`Container::usage`], also without a quota.
    ///
    /// # Errors
    /// As [`Container::usage`]; `UNREG`, `NOTSUPPORTED`: engines of an older release.
    pub async fn space(&self, context: &Rc<Context>) -> Result<UsageReply> {
        self.call(context, Opcode::ContSpace, &self.handle_request()).await
    }

    /// Asks when it has lost data.
    ///
    /// # Errors
    /// As [`Container::query`].
    pub async fn losses(&self, context: &Rc<Context>) -> Result<ContLossesReply> {
        match self.call(context, Opcode::ContLosses, &self.handle_request()).await {
            // A service of an older version records none.
            Err(error) if error.code() == Der::UNREG => Ok(ContLossesReply::default()),
            outcome => outcome,
        }
    }

    /// Drops its loss records: what is left of lost data is read from now on.
    ///
    /// # Errors
    /// `NO_PERM`; `BUSY`: it is being recovered; as [`Container::query`].
    pub async fn forget_losses(&self, context: &Rc<Context>) -> Result<()> {
        let () = self.call(context, Opcode::ContForgetLosses, &self.handle_request()).await?;
        // A target that is asked by the new map has to know it.
        self.pool.refresh_map(context, self.pool.map_version()).await
    }

    /// Changes properties.
    ///
    /// # Errors
    /// `INVAL`: a property that cannot be changed; `NO_PERM`; as [`Container::query`].
    pub async fn set_props(&self, context: &Rc<Context>, props: Vec<Prop>) -> Result<()> {
        if props::get(&props, co::DATA_FORMAT).is_some() && self.flags & flags::OPEN_STORED == 0 {
            return Err(Der::NO_PERM.err("property \"data_format\" is changed only by daos container rekey"));
        }
        if props::get(&props, co::TIMES_CLASS).is_some() && self.flags & flags::OPEN_STORED == 0 {
            return Err(Der::NO_PERM.err("property \"times_class\" is set only by daos container receive"));
        }
        self.store_props(context, props).await
    }

    pub(super) async fn store_props(&self, context: &Rc<Context>, props: Vec<Prop>) -> Result<()> {
        let body = ContSetPropRequest { pool: self.pool.uuid, cont_handle: self.handle, props };
        self.call(context, Opcode::ContSetProp, &body).await
    }

    /// Changes entries of its ACL.
    ///
    /// # Errors
    /// `NONEXIST`: no such entry; as [`Container::set_props`].
    pub async fn change_acl(&self, context: &Rc<Context>, change: AclChange) -> Result<()> {
        let body = ContChangeAclRequest { pool: self.pool.uuid, cont_handle: self.handle, change };
        match self.call(context, Opcode::ContChangeAcl, &body).await {
            // The service is of an older version.
            Err(error) if error.code() == Der::UNREG => {
                let acl = body.change.apply(&self.query(context).await?.props)?;
                self.set_props(context, vec![acl]).await
            }
            outcome => outcome,
        }
    }

    /// Reads or changes its user attributes. Those that the library keeps for itself do not show.
    ///
    /// # Errors
    /// `NONEXIST`: an attribute asked for is missing; `NO_PERM`; `INVAL`: a name of the library's; as
    /// [`Container::query`].
    pub async fn attributes(&self, context: &Rc<Context>, mut action: AttrAction) -> Result<AttrReply> {
        let ours = |name: &String| name.starts_with(HIDDEN_PREFIX);
        let touches_ours = match &action {
            AttrAction::List => false,
            AttrAction::Get(names) | AttrAction::Delete(names) => names.iter().any(ours),
            AttrAction::Set(pairs) => pairs.iter().any(|(name, _)| ours(name)),
        };
        if touches_ours {
            return Err(Der::INVAL.err("an attribute whose name the library keeps for itself"));
        }
        let mut sealed = Vec::new();
        match &mut action {
            _ if !self.hides_attributes() => {}
            AttrAction::Set(pairs) => {
                pairs.iter_mut().try_for_each(|(name, value)| self.seal_attribute(context, name, value))?
            }
            AttrAction::Get(names) => sealed.clone_from(names),
            _ => {}
        }
        let mut reply = self.raw_attributes(context, action).await?;
        sealed.iter().zip(&mut reply.values).try_for_each(|(name, value)| self.open_attribute(context, name, value))?;
        reply.names.retain(|name| !ours(name));
        Ok(reply)
    }

    /// As [`Container::attributes`], the library's own among them.
    pub(crate) async fn raw_attributes(&self, context: &Rc<Context>, action: AttrAction) -> Result<AttrReply> {
        let body = AttrRequest { pool: self.pool.uuid, handle: self.handle, action };
        self.call(context, Opcode::ContAttr, &body).await
    }

    /// Reserves `count` object numbers and returns the first.
    ///
    /// # Errors
    /// `NO_PERM`: opened for reading; as [`Container::query`].
    pub async fn alloc_oids(&self, context: &Rc<Context>, count: u64) -> Result<u64> {
        let body = ContAllocOidsRequest { pool: self.pool.uuid, cont_handle: self.handle, count };
        let reply: ContAllocOidsReply = self.call(context, Opcode::ContAllocOids, &body).await?;
        Ok(reply.first)
    }

    /// Takes a snapshot, with a name unless that is empty, and returns its epoch.
    ///
    /// # Errors
    /// `EXIST`: the name is taken; `INVAL`: it is too long; `NOSPACE`: the container has as many snapshots as it may; as
    /// [`Container::alloc_oids`].
    pub async fn create_snapshot(&self, context: &Rc<Context>, name: String) -> Result<Epoch> {
        let (pool, cont_handle, operation) = (self.pool.uuid, self.handle, Uuid::new_v4());
        let body = ContSnapCreateRequest { pool, cont_handle, operation, name };
        let reply: ContSnapReply = self.call(context, Opcode::ContSnapCreate, &body).await?;
        Ok(reply.epoch)
    }

    /// Destroys the snapshots of `low..=high`; the objects that listed theirs, which nothing names any more.
    ///
    /// # Errors
    /// `NONEXIST`: `low` is `high` and no snapshot; as [`Container::alloc_oids`].
    pub async fn destroy_snapshots(&self, context: &Rc<Context>, low: Epoch, high: Epoch) -> Result<Vec<ObjectId>> {
        let body = ContSnapDestroyRequest { pool: self.pool.uuid, cont_handle: self.handle, low, high };
        let reply: ContSnapDestroyReply = self.call(context, Opcode::ContSnapDestroy, &body).await?;
        Ok(reply.oits)
    }

    /// Its snapshots, in order of epoch.
    ///
    /// # Errors
    /// As [`Container::query`].
    pub async fn list_snapshots(&self, context: &Rc<Context>) -> Result<Vec<SnapshotEntry>> {
        let reply: ContSnapListReply = self.call(context, Opcode::ContSnapList, &self.handle_request()).await?;
        Ok(reply.snapshots)
    }

    fn handle_request(&self) -> ContHandleRequest {
        ContHandleRequest { pool: self.pool.uuid, cont_handle: self.handle }
    }

    /// Takes note of the epoch of a change.
    pub(crate) fn see_epoch(&self, epoch: Epoch) {
        self.seen.fetch_max(epoch, Ordering::AcqRel);
        self.changes.fetch_add(1, Ordering::AcqRel);
    }

    /// Notes that a leader is about to get a commit.
    pub(crate) fn note_commit(&self) {
        self.leader_reads.store(LEADER_READS, Ordering::Relaxed);
    }

    /// Counts a small read of a file; whether it closely follows a commit of this handle.
    pub(crate) fn take_leader_read(&self) -> bool {
        self.leader_reads.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok()
    }

    /// How many epochs were noted: where clocks differ, a change need not have the newest.
    pub(crate) fn changes(&self) -> u64 {
        self.changes.load(Ordering::Acquire)
    }

    /// The newest epoch noted.
    pub(crate) fn seen_epoch(&self) -> Epoch {
        self.seen.load(Ordering::Acquire)
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        self.leave_pool();
    }
}

/// What of a container handle never changes.
pub(crate) struct ContParts {
    pub(crate) uuid: Uuid,
    pub(crate) handle: Uuid,
    pub(crate) flags: u64,
    pub(crate) label: String,
    pub(crate) props: Vec<Prop>,
    pub(crate) scheme: Option<Scheme>,
    pub(crate) founders: u32,
    /// Its pool had the newest format when it was opened.
    pub(crate) is_upgraded: bool,
}
