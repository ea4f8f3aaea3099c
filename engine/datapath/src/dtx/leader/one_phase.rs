//! One-phase commit of a transaction that has no other participant.

use crate::dtx::session::Session;
use crate::shard::pool_shard::Opened;
use crate::xstream::state::Target;
use daos_common::{Epoch, Result};
use daos_dtx::leader::{Progress, State};
use daos_vos::{Decision, OutOfLine};
use daos_wire::tx::{TxHeader, TxPart};
use std::rc::Rc;

/// Validates and applies a part. It never waits, so it takes no locks, and leaves the flush to the answer.
pub(super) fn commit(
    target: &Rc<Target>,
    session: &Session,
    header: &TxHeader,
    part: &TxPart,
    out_of_line: &mut OutOfLine,
    progress: &mut Progress,
) -> Result<Epoch> {
    let Opened { vos, dtx } = &session.opened;
    // Before the epoch is drawn: what the client has seen precedes what it changes.
    target.clock.merge(header.read_epoch)?;
    dtx.locks.check(part)?;
    session.files(target).check_part(part)?;
    let epoch = target.clock.now();
    let _under_way = session.shard.history(session.cont).begin_write(epoch)?;
    let decision = Decision { tx: header.tx, epoch, operation: header.operation, body: None, found_at: 0 };
    let reads = part.reads.as_slice();
    let epoch = vos.dtx().validate_and_decide(&decision, (header.read_epoch, reads), &part.writes, out_of_line)?;
    progress.advance(State::Committed);
    target.counters.committed.add(1);
    session.shard.traffic.took_part(part, true);
    Ok(epoch)
}
