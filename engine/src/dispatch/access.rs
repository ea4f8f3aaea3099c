//! Access control of context 0.

use crate::node::credentials;
use crate::service::state::Service;
use daos_common::{Der, Result};
use daos_datapath::runtime::access::check_sender;
use daos_fabric::Incoming;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::pool::{PoolHandleRequest, PoolMapReply, TargetSpaceRequest};
use std::rc::Rc;

/// Checks what a request needs, where carrying it out doesn't: engines send these without a credential or a handle.
///
/// # Errors
/// `NO_PERM`; `NO_HDL`; what validating a credential says.
pub(super) async fn authorize(service: &Rc<Service>, opcode: Opcode, incoming: &Incoming) -> Result<()> {
    check_sender(incoming)?;
    let lacks = |what| {
        Der::NO_PERM.err(format!("{opcode:?} needs {what}; a libdaos of the first release sends none: upgrade it"))
    };
    match opcode {
        _ if incoming.is_trusted() => Ok(()),
        Opcode::PoolList | Opcode::Debug => match incoming.message.payload() {
            [] => Err(lacks("a credential")),
            credential => credentials::validate(&service.node, credential).await.map(drop),
        },
        Opcode::PoolTargetQuery => {
            let TargetSpaceRequest { pool, handle } = wire::decode(incoming.message.body())?;
            let request = PoolHandleRequest { pool, handle: handle.ok_or_else(|| lacks("a pool handle"))? };
            service.shards.ask_pool_service::<_, PoolMapReply>(pool, Opcode::PoolMapFetch, &request).await.map(drop)
        }
        _ => Ok(()),
    }
}

/// # Errors
/// `BUSY`: a client's operation, and clients are kept out. Targets ask for each new handle whether it is open: they serve none.
pub(super) fn check_open(service: &Service, opcode: Opcode) -> Result<()> {
    use Opcode::*;
    let is_clients =
        matches!(
            opcode,
            PoolFind | PoolList | PoolConnect | PoolQuery | PoolAttr | PoolListCont | PoolHandleCheck | PoolFilterCont
        ) || matches!(opcode, ContCreate | ContDestroy | ContOpen | ContQuery | ContSetProp | ContChangeAcl | ContAttr)
            || matches!(opcode, ContAllocOids | ContSnapCreate | ContSnapDestroy | ContSnapList | ContSnapOit)
            || matches!(
                opcode,
                ContSnapWait | ContAggregate | ContRollback | ContUsage | ContSpace | ContLosses | ContForgetLosses
            );
    match service.node.closed.get() && is_clients {
        true => Err(Der::BUSY.err("the system is being checked; `dmg check disable` ends that")),
        false => Ok(()),
    }
}
