//! The audit log: who has created, destroyed or rolled back a container, or changed its ACL or owner. No log mask hides these lines.

use super::state::ContService;
use crate::pool_db::props::{self, CONT_SECURITY};
use daos_common::label::ContName;
use daos_common::props::{Prop, co, text};
use daos_wire::history::ContRollbackRequest;
use daos_wire::pool::{
    ContChangeAclRequest, ContCreateRequest, ContDestroyRequest, ContSetPropRequest, ContSnapDestroyRequest,
};
use daos_wire::{Opcode, decode};
use uuid::Uuid;

/// A line that is logged if its request succeeds. It is made beforehand, since the request may remove the handle or the container.
pub(crate) struct Entry(String);

impl Entry {
    pub(crate) fn log(self) {
        tracing::warn!("audit: {}", self.0);
    }
}

impl ContService {
    /// The entry of a request, if it gets one.
    pub(crate) fn audit_entry(&self, opcode: Opcode, body: &[u8]) -> Option<Entry> {
        let (cont_handle, action) = match opcode {
            Opcode::ContCreate => {
                let ContCreateRequest { handle, cont, props, .. } = decode(body).ok()?;
                return self
                    .entry(handle, "created", cont, &props)
                    .filter(|_| self.find(&ContName::Uuid(cont)).is_err());
            }
            Opcode::ContDestroy => {
                let request: ContDestroyRequest = decode(body).ok()?;
                let (uuid, cont) = self.find(&request.cont).ok()?;
                return self.entry(request.handle, "destroyed", uuid, &cont.props);
            }
            Opcode::ContRollback => {
                let ContRollbackRequest { cont_handle, epoch, .. } = decode(body).ok()?;
                // The request is repeated until the rollback is done.
                self.opened(cont_handle).ok().filter(|(_, cont)| cont.rolling_back.is_none())?;
                (cont_handle, format!("rolled back to epoch {epoch:#x}"))
            }
            Opcode::ContSnapDestroy => {
                (decode::<ContSnapDestroyRequest>(body).ok()?.cont_handle, "destroyed snapshots of".to_owned())
            }
            Opcode::ContChangeAcl => {
                (decode::<ContChangeAclRequest>(body).ok()?.cont_handle, "changed the ACL of".to_owned())
            }
            Opcode::ContSetProp => {
                let ContSetPropRequest { cont_handle, props, .. } = decode(body).ok()?;
                let describe = |prop: &Prop| match prop.number {
                    co::ACL => "the ACL".to_owned(),
                    co::OWNER => format!("the owner (to {:?})", text(&props, co::OWNER)),
                    _ => format!("the group (to {:?})", text(&props, co::OWNER_GROUP)),
                };
                let changed = props.iter().filter(|prop| CONT_SECURITY.contains(&prop.number)).map(describe);
                (cont_handle, format!("changed {} of", changed.reduce(|all, next| format!("{all} and {next}"))?))
            }
            _ => return None,
        };
        let (handle, cont) = self.opened(cont_handle).ok()?;
        self.entry(handle.pool_handle, &action, handle.cont, &cont.props)
    }

    fn entry(&self, pool_handle: Uuid, action: &str, cont: Uuid, cont_props: &[Prop]) -> Option<Entry> {
        let (handle, label) = (self.db.handle(pool_handle).ok()?, props::label(cont_props, co::LABEL));
        let user = daos_common::acl::canonical(&handle.user);
        Some(Entry(format!(
            "{user:?} on {:?} {action} container {label:?} ({cont}) of pool {:?}",
            handle.machine,
            self.db.label()
        )))
    }
}
