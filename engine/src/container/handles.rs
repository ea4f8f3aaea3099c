//! Container handles: open, close, evict.

use crate::container::state::ContService;
use crate::membership::cluster::Cluster;
use crate::pool_db::db::user_of;
use crate::pool_db::props;
use crate::pool_db::records::{Change, ContHandle, Container};
use crate::pool_db::steps::STEP_RECORDS;
use daos_common::acl::{OPEN_EVICT, OPEN_EVICT_ALL, OPEN_RO_MDSTATS, perm};
use daos_common::checksum::Scheme;
use daos_common::props::{Prop, co};
use daos_common::{Der, Epoch, Result, acl, flags};
use daos_wire::history::LAST_TAKEOVER_ATTRIBUTE;
use daos_wire::pool::ContLayout;
use daos_wire::pool::{ContOpenReply, ContOpenRequest, HandleCheckReply, HandleCheckRequest};
use std::collections::BTreeSet;
use std::rc::Rc;
use uuid::Uuid;

/// What an open does next.
enum OpenStep {
    /// It evicts some handles, and is checked again.
    Evict(Vec<Change>),
    /// It evicts the last ones, if any, and adds its own.
    Open(Vec<Change>),
}

const CLOSE_OTHERS: &str = "end the programs and mounts that use it, or run `daos container evict --all`";

impl ContService {
    /// Opens a handle.
    ///
    /// # Errors
    /// `NO_HDL`: the pool handle; `NONEXIST`; `NO_PERM`: the container's ACL, which alone decides (a pool open for
    /// reading may have containers open for writing); `BUSY`: exclusive, now or wanted, or the container is being
    /// rolled back; `RF`: some of its data can't be reached, and `OPEN_FORCE` isn't given; `INVAL`: flags; `NOSPACE`;
    /// `NOTSUPPORTED`: the client doesn't know its data format.
    pub async fn cont_open(&self, cluster: &Rc<Cluster>, request: ContOpenRequest) -> Result<ContOpenReply> {
        acl::check_cont_open_flags(request.flags)?;
        if request.cont_handle.is_nil() {
            return Err(Der::INVAL.err("a nil container handle"));
        }
        loop {
            match self.open_step(cluster, &request)? {
                OpenStep::Evict(changes) => self.db.step(cluster, changes).await?,
                OpenStep::Open(changes) => {
                    self.db.change_and_revoke(cluster, changes).await?;
                    return self.open_reply(&request);
                }
            }
        }
    }

    fn open_step(&self, cluster: &Cluster, request: &ContOpenRequest) -> Result<OpenStep> {
        let pool_handle = self.db.handle(request.handle)?;
        let (uuid, mut cont) = self.find(&request.cont)?;
        if self.is_resent_open(request, uuid)? {
            return Ok(OpenStep::Open(Vec::new()));
        }
        if let Some(epoch) = cont.rolling_back {
            return Err(Der::BUSY.err(format!("container {uuid} is being rolled back to {epoch}; try again later")));
        }
        if request.flags & flags::OPEN_FORCE == 0 {
            self.pool_map.check_clean(uuid, &cont)?;
        }
        let user = user_of(&pool_handle);
        let (owner, list) = props::security(&cont.props, props::CONT_SECURITY)?;
        let access = acl::cont_access(&list, &owner, &user, request.flags)
            .map_err(|error| error.or_remedy("its owner grants rights with `daos container update-acl`"))?;
        if props::data_format(&cont.props)?.version > request.frames {
            let text =
                format!("container {uuid} is encrypted or compressed in a format that this client lacks: upgrade it");
            return Err(Der::NOTSUPPORTED.err(text));
        }
        if cont.spread().object_layout() > request.layout {
            return Err(Der::NOTSUPPORTED.err(format!("container {uuid} has the compact object layout, which this client lacks: upgrade it, or use a container \
                 that was created with object_layout:classic")));
        }
        if let Some(opened) = request.first_opened
            && let Some(last) = self.db.state.borrow().cont_attrs.get(&(uuid, LAST_TAKEOVER_ATTRIBUTE.to_owned()))
            && !last[..].try_into().is_ok_and(|last| Epoch::from_le_bytes(last) < opened)
        {
            return Err(Der::OP_CANCELED.err("it was rolled back or used exclusively meanwhile; mount it again"));
        }
        let evicted = self.to_evict(request.flags, uuid, &user.name)?;
        let mut changes: Vec<Change> = evicted.into_iter().map(|handle| Change::ContHandle(handle, None)).collect();
        if changes.len() == STEP_RECORDS {
            return Ok(OpenStep::Evict(changes));
        }
        if request.flags & OPEN_RO_MDSTATS == 0 {
            let now = cluster.node.clock.now();
            changes.extend((request.flags & flags::OPEN_EX != 0).then(|| takeover(uuid, &cont, now)));
            cont.open_time = now;
        }
        let flags = request.flags & (flags::OPEN_RO | flags::OPEN_RW | flags::OPEN_EX | OPEN_RO_MDSTATS);
        let handle = ContHandle { cont: uuid, pool_handle: request.handle, flags, permissions: access.permissions };
        changes.push(Change::ContHandle(request.cont_handle, Some(handle)));
        changes.push(Change::Cont(uuid, Some(cont)));
        Ok(OpenStep::Open(changes))
    }

    fn is_resent_open(&self, request: &ContOpenRequest, cont: Uuid) -> Result<bool> {
        match self.db.state.borrow().cont_handles.get(&request.cont_handle) {
            Some(open) if open.cont == cont && open.pool_handle == request.handle => Ok(true),
            Some(_) => Err(Der::EXIST.err(format!("container handle {} is open for another", request.cont_handle))),
            None => Ok(false),
        }
    }

    fn open_reply(&self, request: &ContOpenRequest) -> Result<ContOpenReply> {
        let (handle, cont) = self.opened(request.cont_handle)?;
        let state = self.db.state.borrow();
        let all = state.snapshots.of(handle.cont);
        let snapshots = if request.brief { Vec::from_iter(all.newest()) } else { all.epochs() };
        let cont = self.pool_map.with_health_and_flags(cont);
        Ok(ContOpenReply {
            cont: handle.cont,
            label: props::label(&cont.props, co::LABEL).to_owned(),
            props: visible(&cont, handle.permissions),
            unlisted_snapshots: (all.count() - snapshots.len()) as u32,
            snapshots,
            open_time: cont.open_time,
            modify_time: cont.modify_time,
            scheme: Scheme::of_container(&cont.props),
            founders: cont.founders,
            is_upgraded: self.is_pool_upgraded(),
            other_handles: self.handle_count(handle.cont) - 1,
        })
    }

    /// The next handles that an open evicts: any, or the user's own.
    ///
    /// # Errors
    /// `BUSY`: those that stay keep it out.
    fn to_evict(&self, wanted: u64, cont: Uuid, user: &str) -> Result<Vec<Uuid>> {
        let (state, none) = (self.db.state.borrow(), BTreeSet::new());
        let open = state.open.of(cont);
        if wanted & OPEN_EVICT_ALL != 0 {
            return Ok(open.iter().take(STEP_RECORDS).collect());
        }
        let evicted = if wanted & OPEN_EVICT != 0 { open.by_user.get(user) } else { &none };
        let count = open.count - evicted.len();
        if !open.exclusive.is_subset(evicted) {
            return Err(Der::BUSY.err(format!("container {cont} is open exclusively")).or_remedy(CLOSE_OTHERS));
        }
        if wanted & flags::OPEN_EX != 0 && count > 0 {
            return Err(Der::BUSY
                .err(format!("container {cont} cannot be opened exclusively: {count} handles are open"))
                .or_remedy(CLOSE_OTHERS));
        }
        Ok(evicted.iter().copied().take(STEP_RECORDS).collect())
    }

    /// Closes a handle. One that isn't open is no error.
    ///
    /// # Errors
    /// `NOSPACE`, `IO`.
    pub async fn cont_close(&self, cluster: &Rc<Cluster>, cont_handle: Uuid) -> Result<()> {
        let Ok(handle) = self.db.cont_handle(cont_handle) else { return Ok(()) };
        let mut changes = vec![Change::ContHandle(cont_handle, None)];
        if handle.flags & OPEN_RO_MDSTATS == 0 {
            changes.extend(self.db.touched(cluster, handle.cont));
        }
        self.db.change_and_revoke(cluster, changes).await
    }
}

/// The change that keeps evicted clients from opening their handles again.
pub(super) fn takeover(uuid: Uuid, cont: &Container, now: Epoch) -> Change {
    // The last open may have been timed by another leader's clock.
    Change::ContAttr(uuid, LAST_TAKEOVER_ATTRIBUTE.into(), Some(now.max(cont.open_time).to_le_bytes().into()))
}

/// The properties that a handle may see. Who reads or writes data gets those that lay it out; the owners go with the properties
/// and with the ACL.
pub(super) fn visible(cont: &Container, permissions: u64) -> Vec<Prop> {
    let all = perm::GET_PROP | perm::READ | perm::WRITE;
    let needed = |number: u32| match number {
        co::ACL => perm::GET_ACL,
        co::OWNER | co::OWNER_GROUP => all | perm::GET_ACL,
        _ => all,
    };
    cont.props.iter().filter(|prop| permissions & needed(prop.number) != 0).cloned().collect()
}

impl ContService {
    /// What an open container handle allows on data.
    ///
    /// # Errors
    /// `NO_HDL`; `INPROGRESS`: the container is being rolled back.
    pub(crate) fn check_handle(&self, cluster: &Cluster, request: &HandleCheckRequest) -> Result<HandleCheckReply> {
        let found = self.db.cont_handle(request.cont_handle)?;
        let digest = self.snapshot_digest(found.cont).filter(|_| request.brief);
        let history = match digest {
            Some(_) => self.history_head(cluster, found.cont)?,
            None => self.history(cluster, found.cont)?,
        };
        let may = |permission: u64, flag: u64| if found.permissions & permission != 0 { flag } else { 0 };
        let flags = may(perm::READ, flags::OPEN_RO) | may(perm::WRITE, flags::OPEN_RW);
        let state = self.db.state.borrow();
        let props = state.conts.get(&found.cont).map_or(&[][..], |cont| &cont.props);
        let verify_updates = daos_common::props::number(props, co::CSUM_SERVER_VERIFY) != 0;
        let (cont, scheme, map_version) = (found.cont, Scheme::of_container(props), self.db.map_version());
        let is_posix = daos_common::props::number(props, co::LAYOUT_TYPE) == daos_common::props::CONT_LAYOUT_POSIX;
        let layout = state.conts.get(&cont).map(|it| ContLayout {
            spread: it.spread(),
            is_posix,
            is_upgraded: self.is_pool_upgraded(),
        });
        Ok(HandleCheckReply {
            cont,
            flags,
            map_version,
            history,
            digest,
            scheme,
            verify_updates,
            layout,
            quota: self.quota(cluster, cont)?,
        })
    }
}
