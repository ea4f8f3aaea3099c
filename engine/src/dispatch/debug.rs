//! Debug RPCs for tests: log marks, fault injection, and the state of devices.

use crate::service::state::Service;
use daos_common::{Der, Result};
use daos_datapath::runtime::faults;
use daos_wire::Opcode;
use daos_wire::mgmt::{DebugAction, DebugReply, DebugRequest};
use std::rc::Rc;

/// Longest mark in bytes.
const MARK_MAX_BYTES: usize = 255;
/// State of a device in service (`BIO_BS_STATE_NORMAL`).
const STATE_NORMAL: u32 = 0;
/// State of a device that was taken out of use (`BIO_BS_STATE_OUT`).
const STATE_OUT: u32 = 3;

/// Does what a test asks, here or on every engine.
///
/// # Errors
/// `INVAL`: a mark that is too long, an unknown parameter; `NO_PERM`: faults are not injected; of the first rank
/// that fails.
pub async fn debug(service: &Rc<Service>, request: DebugRequest) -> Result<DebugReply> {
    if !request.all {
        return debug_here(service, request.action);
    }
    let here = DebugRequest { all: false, ..request };
    let replies: Vec<DebugReply> =
        service.cluster.broadcast_all(&service.cluster.group_ranks(), Opcode::Debug, &here).await?;
    Ok(DebugReply { device_state: replies.iter().find_map(|reply| reply.device_state) })
}

fn debug_here(service: &Rc<Service>, action: DebugAction) -> Result<DebugReply> {
    let mut reply = DebugReply { device_state: None };
    match action {
        DebugAction::Mark(mark) if mark.len() > MARK_MAX_BYTES => {
            return Err(Der::INVAL.err(format!("a mark of {} bytes; at most {MARK_MAX_BYTES}", mark.len())));
        }
        DebugAction::Mark(mark) => tracing::warn!("mark: {}", mark.escape_debug()),
        DebugAction::Parameter { key, value, extra } => faults::set(key, value, extra)?,
        DebugAction::Device(uuid) => {
            let is_faulty = service.node.tiers().ok().and_then(|tiers| tiers.is_faulty(uuid));
            reply.device_state = is_faulty.map(|is_faulty| if is_faulty { STATE_OUT } else { STATE_NORMAL });
        }
    }
    Ok(reply)
}
