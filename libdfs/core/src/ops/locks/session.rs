//! Sessions: the objects whose heartbeats keep a mount's locks valid.
//!
//! A heartbeat's age is the difference of two epochs that engines gave, so the clients' clocks don't matter.

use super::holdings::Stamp;
use crate::errno::Result;
use crate::mount::dfs::Dfs;
use daos_api::{FetchValue, NO_TX, Object, ObjectMode, UpdateValue};
use daos_common::{Epoch, ObjectId, hlc};
use daos_locks::table::SESSION_DKEY;
use std::time::Duration;

/// How long a lock outlives the last heartbeat of its holder.
pub const LEASE: Duration = Duration::from_secs(15);
/// How often a holder gives a heartbeat.
pub const RENEW_EVERY: Duration = Duration::from_secs(4);

const AKEY: &[u8] = b"renewals";
/// The value of a heartbeat. Releases up to 0.3 write a count of eight bytes.
const VERSION: [u8; 1] = [2];
const OLD_VALUE_BYTES: usize = 8;

/// This mount's session.
#[derive(Clone, Copy)]
pub(super) struct Session {
    pub(super) oid: ObjectId,
    /// When the last acknowledged heartbeat was sent, so that the lease is never thought longer than it is.
    pub(super) renewed: Stamp,
}

/// Gives a session a heartbeat; when that was sent.
pub(super) fn renew(dfs: &Dfs, session: ObjectId) -> Result<Stamp> {
    let (sent, object) = (Stamp::now(), Object::open(dfs.cont, session, ObjectMode::ReadWrite)?);
    object.update(NO_TX, 0, SESSION_DKEY, &[(AKEY, UpdateValue::Single(&VERSION))])?;
    Ok(sent)
}

/// The container's overflow session (`daos_locks::table`). It has the number of the superblock, which nobody locks.
pub(super) fn overflow(dfs: &Dfs) -> ObjectId {
    dfs.lock_table_oid(dfs.super_oid)
}

/// Whether a session was renewed within the lease before an epoch, or since.
pub(super) fn is_alive(dfs: &Dfs, session: ObjectId, at: Epoch) -> Result<bool> {
    let renewed = dfs.read_side_object(session, |object| object.max_epoch(NO_TX))?;
    Ok(renewed != 0 && hlc::to_unix(at).saturating_sub(hlc::to_unix(renewed)) < LEASE)
}

/// Whether a session is that of a client of release 0.3 or older.
pub(super) fn is_old(dfs: &Dfs, session: ObjectId) -> Result<bool> {
    let mut akeys = [(AKEY, FetchValue::Single { room: &mut [0; OLD_VALUE_BYTES], size: 0 })];
    dfs.read_side_object(session, |object| object.fetch(NO_TX, 0, SESSION_DKEY, &mut akeys))?;
    Ok(matches!(akeys[0].1, FetchValue::Single { size: OLD_VALUE_BYTES, .. }))
}

#[cfg(test)]
mod tests {
    /// Aim: this version of the format has fixtures.
    #[test]
    fn stored_format() {
        daos_formats::Format::new("lock-heartbeat", super::VERSION[0]).check();
    }
}
