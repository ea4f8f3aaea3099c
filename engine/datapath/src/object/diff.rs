//! The difference between two epochs, for backups (`daos_wire::diff`).

use super::session::{Scope, Session};
use crate::io::reply::decode;
use crate::io::validate::check_key;
use crate::xstream::state::Target;
use daos_common::{Der, Epoch, Result};
use daos_fabric::Incoming;
use daos_vos::Between;
use daos_wire as wire;
use daos_wire::diff::{ContDiffRequest, ObjDiffRequest};
use daos_wire::object::ObjHeader;
use std::rc::Rc;

/// Entries in one answer.
const LIMIT_MAX: u32 = 4096;

/// Lists the shards that were written between two epochs.
///
/// # Errors
/// `NO_HDL`; `NO_PERM`; `STALE`; `INVAL`: the epochs are in the wrong order; `TX_RESTART`: the state of one is no longer kept.
pub(crate) async fn of_container(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: ContDiffRequest = decode(target, incoming)?;
    let (session, between) = open(target, &request.header, request.since, Scope::Container).await?;
    wire::encode(&session.cont.changed_shards(between, request.after)?)
}

/// Lists what has changed in a shard.
///
/// # Errors
/// As [`of_container`]; `INVAL` also: the anchor.
pub(crate) async fn of_shard(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let ObjDiffRequest { header, since, anchor, limit } = decode(target, incoming)?;
    for key in [&anchor.dkey, &anchor.akey].into_iter().filter(|key| !key.is_empty()) {
        check_key("key of an anchor", key)?;
    }
    let (session, between) = open(target, &header, since, Scope::Object).await?;
    wire::encode(&session.cont.diff(session.oid, between, &anchor, limit.min(LIMIT_MAX) as usize)?)
}

/// The states of both epochs are kept until the caller next waits.
async fn open(target: &Rc<Target>, header: &ObjHeader, since: Epoch, scope: Scope<'_>) -> Result<(Session, Between)> {
    let session = Session::open(target, header).await?;
    session.grant.check_read()?;
    let (until, _) = session.read_epoch(target, header, scope).await?;
    if since > until {
        return Err(Der::INVAL.err(format!("a difference from epoch {since:#x} to the earlier {until:#x}")));
    }
    if since != 0 {
        session.history.check_read(&session.cont, since)?;
    }
    target.counters.lists.add(1);
    Ok((session, Between { since, until }))
}
