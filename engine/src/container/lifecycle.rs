//! Containers: create, find, properties, object numbers.

use super::handles::visible;
use super::{defaults, quota};
use crate::container::state::ContService;
use crate::membership::cluster::Cluster;
use crate::pool_db::props;
use crate::pool_db::records::{Change, ContHandle, Container};
use crate::pool_map::unclean::Status;
use daos_common::acl::perm;
use daos_common::ids::TYPE_BYTE_ARRAY;
use daos_common::label::{ContName, check_label};
use daos_common::placement::{ObjectLayout, Placer};
use daos_common::pool_map::{Target, Wanted};
use daos_common::props::{CONTAINER, Prop, PropValue, co};
use daos_common::props::{POOL_VERSION, po};

use daos_common::{Der, Result, acl, flags, oclass};
use daos_wire::pool::{
    ContAllocOidsReply, ContAllocOidsRequest, ContChangeAclRequest, ContCreateRequest, ContQueryReply,
    ContQueryRequest, ContSetPropRequest,
};
use std::rc::Rc;
use uuid::Uuid;

impl ContService {
    /// Creates a container. Repeating it is harmless.
    ///
    /// # Errors
    /// `NO_HDL`; `NO_PERM`; `EXIST`: the label is taken; `BUSY`: one of that UUID is being destroyed; `INVAL`: names the
    /// property; `NOSPACE`.
    pub fn cont_create(&self, cluster: &Cluster, request: ContCreateRequest) -> Result<()> {
        let handle = self.db.handle(request.handle)?;
        if !handle.create_cont {
            return Err(Der::NO_PERM.err(format!(
                "{} may not create containers: that takes a read-write connection and the right c in the pool's ACL; an \
                 administrator grants it with `dmg pool update-acl`", acl::canonical(&handle.user))));
        }
        if self.db.state.borrow().is_destroying(request.cont) {
            return Err(Der::BUSY.err(format!("container {} is being destroyed", request.cont)));
        }
        if self.db.state.borrow().conts.contains_key(&request.cont) {
            return Ok(());
        }
        if request.cont.is_nil() {
            return Err(Der::INVAL.err("a nil container UUID"));
        }
        let group = handle.groups.first().cloned().unwrap_or_default();
        let owner = acl::Ownership { user: handle.user.clone(), group };
        let mut props = props::for_new_container(&request.props, &self.db.state.borrow().props, &owner)?;
        Status::new(self.db.map_version()).set(&mut props);
        self.choose_layout(&mut props, request.layout)?;
        let label = props::label(&props, co::LABEL);
        self.check_label_free(label, None)?;
        let (now, next_oid) = (cluster.node.clock.now(), daos_common::props::number(&props, co::ALLOCED_OID));
        let mut cont = Container {
            props,
            snapshots: Vec::new(),
            next_oid,
            open_time: 0,
            modify_time: now,
            destroying: false,
            founders: self.db.map().founders(),
            rolling_back: None,
        };
        self.fit_to_pool(&mut cont)?;
        self.choose_sizes(&mut cont, &request.props)?;
        self.db.change(vec![Change::Cont(request.cont, Some(cont))])
    }

    /// Records in a new container what decides its classes: the pool without the targets that have left for good.
    fn fit_to_pool(&self, cont: &mut Container) -> Result<()> {
        let (map, retired, level) = (self.db.map(), self.db.retired(), cont.spread().level);
        let has_left = |it: &Target| retired.has(it) || (it.wanted == Wanted::Drained && !map.keeps_shards(it));
        if map.targets.iter().any(has_left) {
            let domains = map.count_domains(level, |it| it.is_placed() && !has_left(it));
            if domains > cont.factor() {
                cont.founders = map.founders_without(level, has_left);
            } else if map.count_domains(level, |it| it.is_placed() && !retired.has(it)) <= cont.factor() {
                return Err(Der::INVAL.err(format!(
                    "rd_fac:{} needs more than the {domains} fault domains that the pool has left; \
                     lower rd_fac, or extend the pool",
                    cont.factor()
                )));
            }
        }
        Ok(())
    }

    /// Sets the [`defaults`] that depend on the pool, where nothing was `asked` for.
    fn choose_sizes(&self, cont: &mut Container, asked: &[Prop]) -> Result<()> {
        let factor = cont.factor();
        let file_class = Placer::of(&self.db.map(), cont.spread()).and_then(|placer| {
            oclass::choose_within(
                TYPE_BYTE_ARRAY,
                0,
                &placer.present_surroundings(factor, 0),
                placer.widest_group(factor),
            )
        });
        let chosen = [
            (co::CSUM_CHUNK_SIZE, self.db.extra()?.and_then(|size| defaults::checksum_chunk_bytes(&cont.props, size))),
            (co::EC_CELL_SZ, file_class.ok().and_then(|class| defaults::cell_bytes(&cont.props, class))),
        ];
        for (number, bytes) in chosen {
            if let Some(bytes) = bytes.filter(|_| daos_common::props::get(asked, number).is_none()) {
                daos_common::props::merge(&mut cont.props, &[Prop { number, value: PropValue::Number(bytes) }]);
            }
        }
        Ok(())
    }

    /// Whether the pool has the newest format.
    pub(super) fn is_pool_upgraded(&self) -> bool {
        daos_common::props::number(&self.db.state.borrow().props, po::GLOBAL_VERSION) >= POOL_VERSION
    }

    /// Gives a new container the compact layout, if the pool and the client have it and no other was asked for.
    fn choose_layout(&self, all: &mut Vec<Prop>, known: ObjectLayout) -> Result<()> {
        let asked =
            daos_common::props::get(all, co::OBJECT_LAYOUT).map(|_| daos_common::props::number(all, co::OBJECT_LAYOUT));
        // Without the property, it is as older releases make it.
        all.retain(|prop| prop.number != co::OBJECT_LAYOUT);
        match (asked.map_or(known, ObjectLayout::of_property), self.is_pool_upgraded()) {
            (ObjectLayout::Compact, true) => {
                all.push(Prop { number: co::OBJECT_LAYOUT, value: PropValue::Number(ObjectLayout::Compact as u64) })
            }
            (ObjectLayout::Compact, false) if asked.is_some() => {
                return Err(
                    Der::NOTSUPPORTED.err("object_layout:compact needs the newest pool format; run `dmg pool upgrade`")
                );
            }
            _ => {}
        }
        Ok(())
    }

    fn check_label_free(&self, label: &str, except: Option<Uuid>) -> Result<()> {
        if label.is_empty() {
            return Ok(());
        }
        check_label(label)?;
        match self.find(&ContName::Label(label.to_owned())) {
            Ok((uuid, _)) if Some(uuid) != except => {
                Err(Der::EXIST.err(format!("a container with label {label:?} exists already; choose another label")))
            }
            _ => Ok(()),
        }
    }

    /// A container by name.
    pub(super) fn find(&self, name: &ContName) -> Result<(Uuid, Container)> {
        let state = self.db.state.borrow();
        let found = match name {
            ContName::Uuid(uuid) => Some(uuid),
            ContName::Label(label) if label.is_empty() => None,
            ContName::Label(label) => state.index.labels.get(label).first(),
        };
        match found.and_then(|uuid| Some((uuid, state.live_cont(*uuid)?))) {
            Some((uuid, cont)) => Ok((*uuid, cont.clone())),
            None => {
                let shown = match name {
                    ContName::Uuid(uuid) => uuid.to_string(),
                    ContName::Label(label) => label.escape_debug().to_string(),
                };
                let pool =
                    Some(self.db.label()).filter(|label| !label.is_empty()).unwrap_or_else(|| self.db.pool.to_string());
                Err(Der::NONEXIST.err(format!(
                    "container {shown} of pool {pool}: no such container; `daos container list {pool}` shows those that exist")))
            }
        }
    }

    /// The container of an open handle.
    pub(super) fn opened(&self, cont_handle: Uuid) -> Result<(ContHandle, Container)> {
        let handle = self.db.cont_handle(cont_handle)?;
        let found = self.db.state.borrow().conts.get(&handle.cont).cloned();
        match found {
            Some(cont) => Ok((handle, cont)),
            None => Err(Der::NONEXIST.err(format!("container {} is gone", handle.cont))),
        }
    }

    /// Number of the handles that are open on a container.
    pub(super) fn handle_count(&self, cont: Uuid) -> u32 {
        self.db.state.borrow().open.of(cont).count as u32
    }

    /// A container's state.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub fn cont_query(&self, request: &ContQueryRequest) -> Result<ContQueryReply> {
        let (handle, cont) = self.opened(request.cont_handle)?;
        let state = self.db.state.borrow();
        let all = state.snapshots.of(handle.cont);
        let snapshots = if request.brief { Vec::from_iter(all.newest()) } else { all.epochs() };
        let cont = self.pool_map.with_health(cont);
        Ok(ContQueryReply {
            props: visible(&cont, handle.permissions),
            handles: self.handle_count(handle.cont),
            unlisted_snapshots: (all.count() - snapshots.len()) as u32,
            snapshots,
            open_time: cont.open_time,
            modify_time: cont.modify_time,
            denied: !handle.permissions & (perm::GET_PROP | perm::GET_ACL),
        })
    }

    /// Changes entries of a container's ACL.
    ///
    /// # Errors
    /// As [`ContService::cont_set_prop`]; `NONEXIST`: no such entry.
    pub async fn cont_change_acl(&self, cluster: &Rc<Cluster>, request: ContChangeAclRequest) -> Result<()> {
        let ContChangeAclRequest { pool, cont_handle, change } = request;
        let (handle, cont) = self.opened(cont_handle)?;
        if handle.permissions & perm::SET_ACL == 0 {
            return Err(Der::NO_PERM.err("the handle does not allow changing the container's ACL"));
        }
        let props = vec![change.apply(&cont.props)?];
        self.cont_set_prop(cluster, ContSetPropRequest { pool, cont_handle, props }).await
    }

    /// Changes a container's properties.
    ///
    /// # Errors
    /// `NO_HDL`; `NO_PERM`: the handle, or a property that is fixed; `EXIST`: the label is taken; `INVAL`; `NOSPACE`.
    pub async fn cont_set_prop(&self, cluster: &Rc<Cluster>, request: ContSetPropRequest) -> Result<()> {
        let (handle, mut cont) = self.opened(request.cont_handle)?;
        // libdfs learns the ids of its root objects only from the container that it has opened.
        let also = [co::ACL, co::OWNER, co::OWNER_GROUP, co::ROOTS, co::SNAPSHOT_MAX, co::DATA_FORMAT, co::TIMES_CLASS];
        props::check_changes(&request.props, CONTAINER, &also)?;
        for prop in &request.props {
            let needed = match prop.number {
                co::ACL => perm::SET_ACL,
                co::OWNER | co::OWNER_GROUP => perm::SET_OWNER,
                // A wrong key loses the data.
                co::DATA_FORMAT => perm::SET_PROP | perm::WRITE,
                // It goes with the data of a receive.
                co::TIMES_CLASS => perm::WRITE,
                _ => perm::SET_PROP,
            };
            if handle.permissions & needed != needed {
                let key = daos_common::props::by_number(prop.number)?.key;
                let message = format!("the handle does not allow changing property {key}");
                return Err(Der::NO_PERM.err(message));
            }
        }
        props::check_rekey(&cont.props, &request.props)?;
        self.check_label_free(props::label(&request.props, co::LABEL), Some(handle.cont))?;
        let (status, limit) = (Status::of(&cont), quota::limit_of(&cont.props));
        daos_common::props::merge(&mut cont.props, &request.props);
        if quota::is_raised(limit, quota::limit_of(&cont.props)) && !self.db.handle(handle.pool_handle)?.delete_cont {
            let text = "raising or lifting a quota takes a pool handle for writing, and the right d in the pool's ACL";
            return Err(Der::NO_PERM.err(text));
        }
        cont.modify_time = cluster.node.clock.now();
        match daos_common::props::get(&request.props, co::STATUS) {
            Some(_) => self.pool_map.set_status(cluster, (handle.cont, cont), status).await?,
            None => self.db.change(vec![Change::Cont(handle.cont, Some(cont))])?,
        }
        match request.props.iter().any(|prop| matches!(prop.number, co::QUOTA_BYTES | co::QUOTA_OBJECTS)) {
            true => self.push_quota(cluster, handle.cont).await,
            false => Ok(()),
        }
    }

    /// Gives a container to another owner, on an administrator's word. Empty names stay as they are.
    ///
    /// # Errors
    /// `NONEXIST`; `INVAL`: not a principal; `NOSPACE`.
    pub fn cont_set_owner(&self, cluster: &Cluster, name: &ContName, user: &str, group: &str) -> Result<()> {
        let (uuid, mut cont) = self.find(name)?;
        let named = [(co::OWNER, user), (co::OWNER_GROUP, group)].into_iter().filter(|(_, name)| !name.is_empty());
        let changes: Vec<Prop> =
            named.map(|(number, name)| Prop { number, value: PropValue::Text(name.to_owned()) }).collect();
        if changes.is_empty() {
            return Err(Der::INVAL.err("neither a new owner nor a new group"));
        }
        daos_common::props::validate_all(&changes)?;
        daos_common::props::merge(&mut cont.props, &changes);
        cont.modify_time = cluster.node.clock.now();
        self.db.change(vec![Change::Cont(uuid, Some(cont))])
    }

    /// Gives out object numbers; they are never given out again.
    ///
    /// # Errors
    /// `NO_HDL`; `NO_PERM`: who reads takes no numbers away; `INVAL`: none asked for; `OVERFLOW`: none left.
    pub fn alloc_oids(&self, request: ContAllocOidsRequest) -> Result<ContAllocOidsReply> {
        let (handle, mut cont) = self.opened(request.cont_handle)?;
        check_write(&handle)?;
        if request.count == 0 {
            return Err(Der::INVAL.err("no object numbers asked for"));
        }
        let first = self.db.state.borrow().lost.next_oid(handle.cont, cont.next_oid);
        assert!(first >= cont.next_oid, "no object number is given out twice");
        let next = first.checked_add(request.count);
        cont.next_oid = next.ok_or_else(|| Der::OVERFLOW.err("no object numbers are left in the container"))?;
        let highest = Prop { number: co::ALLOCED_OID, value: PropValue::Number(cont.next_oid) };
        daos_common::props::merge(&mut cont.props, &[highest]);
        self.db.change(vec![Change::Cont(handle.cont, Some(cont))])?;
        Ok(ContAllocOidsReply { first })
    }
}

/// That a handle may change the container's data.
///
/// # Errors
/// `NO_PERM`.
pub(super) fn check_write(handle: &ContHandle) -> Result<()> {
    if handle.permissions & perm::WRITE == 0 || handle.flags & (flags::OPEN_RW | flags::OPEN_EX) == 0 {
        return Err(Der::NO_PERM.err(format!("the handle does not allow changing container {}", handle.cont)));
    }
    Ok(())
}
