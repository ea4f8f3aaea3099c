//! User attributes of pools and containers.

use super::records::{Change, Container};
use super::state::State;
use crate::membership::cluster::Cluster;
use crate::pool_db::db::PoolDb;
use daos_common::acl::perm;
use daos_common::{Der, Result, flags};
use daos_wire::history::LAST_TAKEOVER_ATTRIBUTE;
use daos_wire::lost::LAST_LOSS_ATTRIBUTE;
use daos_wire::pool::{AttrAction, AttrReply, AttrRequest};
use uuid::Uuid;

/// Longest name in bytes.
const NAME_MAX_BYTES: usize = 511;
/// Longest value in bytes.
const VALUE_MAX_BYTES: usize = 1 << 20;
/// Attributes named in one request.
const NAMES_MAX: usize = 4096;
/// The service's own attributes of a container.
const UNLISTED: [&str; 2] = [LAST_LOSS_ATTRIBUTE, LAST_TAKEOVER_ATTRIBUTE];

/// Whose attributes.
#[derive(Clone, Copy)]
enum Owner {
    Pool,
    Container(Uuid),
}

impl Owner {
    fn names(self, state: &State) -> Vec<String> {
        match self {
            Owner::Pool => state.pool_attrs.keys().cloned().collect(),
            Owner::Container(cont) => {
                state.attr_names(cont, "").filter(|name| !UNLISTED.contains(&name.as_str())).cloned().collect()
            }
        }
    }

    fn get<'a>(self, state: &'a State, name: &str) -> Option<&'a [u8]> {
        match self {
            Owner::Pool => state.pool_attrs.get(name).map(Vec::as_slice),
            Owner::Container(cont) => match state.cont_attrs.get(&(cont, name.to_owned())) {
                None if name == LAST_TAKEOVER_ATTRIBUTE => Some(&[0; 8]),
                stored => stored.map(Vec::as_slice),
            },
        }
    }

    fn change(self, name: String, value: Option<Vec<u8>>) -> Change {
        match self {
            Owner::Pool => Change::PoolAttr(name, value),
            Owner::Container(cont) => Change::ContAttr(cont, name, value),
        }
    }
}

impl PoolDb {
    /// Reads and changes attributes of the pool.
    ///
    /// # Errors
    /// `NO_HDL`; `NO_PERM`: a read-only handle changes nothing; `NONEXIST`: one of the names to get; `INVAL`: name or
    /// value too long; `NOSPACE`.
    pub fn pool_attr(&self, request: AttrRequest) -> Result<AttrReply> {
        let handle = self.handle(request.handle)?;
        if is_change(&request.action) && handle.flags & flags::OPEN_RO != 0 {
            return Err(Der::NO_PERM.err("the pool is open for reading only"));
        }
        self.attr(request.action, Owner::Pool, Vec::new())
    }

    /// Reads and changes attributes of a container.
    ///
    /// # Errors
    /// As [`PoolDb::pool_attr`].
    pub fn cont_attr(&self, cluster: &Cluster, request: AttrRequest) -> Result<AttrReply> {
        let handle = self.cont_handle(request.handle)?;
        // Attributes are the users' data.
        let needed = if is_change(&request.action) { perm::WRITE } else { perm::READ };
        if handle.permissions & needed == 0 {
            return Err(Der::NO_PERM.err(format!("the handle does not allow that on container {}", handle.cont)));
        }
        let cont = handle.cont;
        let also = if is_change(&request.action) { self.touched(cluster, cont) } else { Vec::new() };
        self.attr(request.action, Owner::Container(cont), also)
    }

    /// The change that notes that a container was changed now.
    pub(crate) fn touched(&self, cluster: &Cluster, cont: Uuid) -> Vec<Change> {
        let found = self.state.borrow().conts.get(&cont).cloned();
        let touch = |cont: Container| Container { modify_time: cluster.node.clock.now(), ..cont };
        found.map(|found| Change::Cont(cont, Some(touch(found)))).into_iter().collect()
    }

    fn attr(&self, action: AttrAction, owner: Owner, also: Vec<Change>) -> Result<AttrReply> {
        let mut reply = AttrReply { names: Vec::new(), values: Vec::new() };
        let mut changes = also;
        match action {
            AttrAction::List => reply.names = owner.names(&self.state.borrow()),
            AttrAction::Get(names) => {
                for name in names {
                    let none = || Der::NONEXIST.err(format!("there is no attribute {name:?}; `list-attrs` shows them"));
                    reply.values.push(owner.get(&self.state.borrow(), &name).ok_or_else(none)?.to_vec());
                }
            }
            AttrAction::Set(pairs) => {
                check_count(pairs.len())?;
                for (name, value) in pairs {
                    check(&name, value.len())?;
                    changes.push(owner.change(name, Some(value)));
                }
                self.change(changes)?;
            }
            AttrAction::Delete(names) => {
                check_count(names.len())?;
                let present = names.into_iter().filter(|name| owner.get(&self.state.borrow(), name).is_some());
                changes.extend(present.map(|name| owner.change(name, None)));
                self.change(changes)?;
            }
        }
        Ok(reply)
    }
}

fn is_change(action: &AttrAction) -> bool {
    matches!(action, AttrAction::Set(_) | AttrAction::Delete(_))
}

fn check_count(count: usize) -> Result<()> {
    if count == 0 || count > NAMES_MAX {
        return Err(Der::INVAL.err(format!("{count} attributes; 1 to {NAMES_MAX} are allowed")));
    }
    Ok(())
}

fn check(name: &str, value_bytes: usize) -> Result<()> {
    if name.is_empty() || name.len() > NAME_MAX_BYTES {
        return Err(Der::INVAL.err(format!("an attribute's name has 1 to {NAME_MAX_BYTES} bytes, not {}", name.len())));
    }
    if value_bytes > VALUE_MAX_BYTES {
        return Err(Der::INVAL.err(format!("attribute {name:?}: {value_bytes} bytes; at most {VALUE_MAX_BYTES}")));
    }
    Ok(())
}
