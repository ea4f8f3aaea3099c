//! Access control of context 0, and the engines' secret, which daos_server hands over.

use super::Service;
use crate::pool::security;
use daos_common::{Der, Result};
use daos_datapath::access::check_sender;
use daos_fabric::{Incoming, Trust};
use daos_proto::mgmt::EngineSecret;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::pool::{PoolHandleRequest, PoolMapReply, TargetSpaceRequest};
use std::rc::Rc;

impl Service {
    /// Checks what a request needs, where carrying it out doesn't: engines send these without a credential or a handle.
    ///
    /// # Errors
    /// `NO_PERM`; `NO_HDL`; what validating a credential says.
    pub(super) async fn authorize(self: &Rc<Self>, opcode: Opcode, incoming: &Incoming) -> Result<()> {
        check_sender(incoming)?;
        let lacks = |what| {
            Der::NO_PERM.err(format!("{opcode:?} needs {what}; a libdaos of the first release sends none: upgrade it"))
        };
        match opcode {
            _ if incoming.is_trusted() => Ok(()),
            Opcode::PoolList | Opcode::Debug => match incoming.message.payload() {
                [] => Err(lacks("a credential")),
                credential => security::validate(self, credential).await.map(drop),
            },
            Opcode::PoolTargetQuery => {
                let TargetSpaceRequest { pool, handle } = wire::decode(incoming.message.body())?;
                let request = PoolHandleRequest { pool, handle: handle.ok_or_else(|| lacks("a pool handle"))? };
                self.ask_pool_service::<_, PoolMapReply>(pool, Opcode::PoolMapFetch, &request).await.map(drop)
            }
            _ => Ok(()),
        }
    }

    /// Gives all contexts the secret, and tells them whether to insist on it.
    ///
    /// # Errors
    /// `INVAL`: it has another length than 0 or 32 bytes; `SHUTDOWN`: a target has ended.
    pub async fn set_secret(&self, given: EngineSecret) -> Result<()> {
        let wrong = |_| Der::INVAL.err(format!("the engines' secret has {} bytes instead of 32", given.secret.len()));
        let secret = (!given.secret.is_empty()).then(|| given.secret[..].try_into().map_err(wrong)).transpose()?;
        let trust = Trust { secret, is_enforced: given.enforced };
        self.runtime.endpoint().set_trust(trust);
        let targets = self.targets.borrow().clone();
        for target in targets {
            let set = move |target: Rc<daos_datapath::target::Target>| async move {
                target.runtime.endpoint().set_trust(trust);
                Ok(())
            };
            target.ask(&self.home, set).await?;
        }
        Ok(())
    }
}
