//! Resend detection: a transaction has one attempt at a time on its leader, and none after its commit.

use crate::dtx::session::Session;
use crate::shard::pool_shard::Opened;
use crate::shard::transactions::{Led, Transactions};
use daos_common::{Der, Epoch, Result};
use daos_vos::{Known, TxState};
use daos_wire::tx::TxHeader;
use futures_channel::oneshot;
use std::collections::hash_map::Entry;
use std::rc::Rc;
use uuid::Uuid;

/// What a request to commit finds.
pub(super) enum Begun {
    Committed(Epoch),
    Here(Running),
}

/// Stands for a transaction under way; dropped, it is over.
pub(super) struct Running {
    dtx: Rc<Transactions>,
    tx: Uuid,
}

impl Running {
    /// Whether a participant has asked for it, or its client has sent it again.
    pub(super) fn is_awaited(&self) -> bool {
        matches!(self.dtx.led.borrow().get(&self.tx), Some(Led::Running(waiting)) if !waiting.is_empty())
    }

    /// It is over, but the others still have to be told.
    pub(super) fn abort(self) {
        let before = self.dtx.led.borrow_mut().insert(self.tx, Led::Aborting);
        assert!(matches!(before, Some(Led::Running(_))), "transaction {} is aborted, but wasn't running", self.tx);
        wake(before);
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let mut led = self.dtx.led.borrow_mut();
        if let Some(Led::Running(_)) = led.get(&self.tx) {
            let before = led.remove(&self.tx);
            drop(led);
            wake(before);
        }
    }
}

fn wake(led: Option<Led>) {
    if let Some(Led::Running(waiting)) = led {
        for waiter in waiting {
            let _ = waiter.send(());
        }
    }
}

/// Finds out whether it was committed before; waits while it is under way.
///
/// # Errors
/// `INPROGRESS`: an earlier try was aborted, and not all know, or it is prepared here for a leader that is lost;
/// `CANCELED`: the client has given it up.
pub(super) async fn begin(session: &Session, header: &TxHeader) -> Result<Begun> {
    let Opened { vos, dtx } = &session.opened;
    let tx = header.tx;
    loop {
        match vos.dtx().outcome(tx)? {
            Some(entry) if entry.state == TxState::Committed => return Ok(Begun::Committed(entry.epoch)),
            Some(_) if !dtx.led.borrow().contains_key(&tx) => {
                return Err(Der::INPROGRESS.err(format!("transaction {tx} is prepared, and its outcome not known yet")));
            }
            _ => {}
        }
        // The entry is forgotten once all participants have heard; the operation is remembered longer.
        match vos.resends().operation(header.operation)? {
            Known::New => {}
            Known::Done(epoch) => return Ok(Begun::Committed(epoch)),
            Known::Over => return Err(Der::CANCELED.err("a transaction that its client has given up")),
        }
        let receiver = match dtx.led.borrow_mut().entry(tx) {
            Entry::Vacant(place) => {
                place.insert(Led::Running(Vec::new()));
                return Ok(Begun::Here(Running { dtx: dtx.clone(), tx }));
            }
            Entry::Occupied(led) => {
                let Led::Running(waiting) = led.into_mut() else {
                    return Err(Der::INPROGRESS.err(format!("transaction {tx} is being undone")));
                };
                let (sender, receiver) = oneshot::channel();
                waiting.push(sender);
                receiver
            }
        };
        let _ = receiver.await;
    }
}
