//! The order of administrators' changes of one pool; [`Ticket`]'s module has the protocol.
//!
//! Nothing is stored: a new tenure takes no ticket of an earlier one.

use daos_common::{Der, Epoch, Rank};
use daos_proto::drpc::Ticket;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

/// The tickets of the current tenure.
#[derive(Default)]
pub(crate) struct Tickets {
    last_issued: Cell<Ticket>,
    highest_taken: Cell<u64>,
    /// By rank: the orders to exclude or drain it so far.
    removals: RefCell<BTreeMap<Rank, u64>>,
}

impl Tickets {
    /// Voids all tickets.
    pub(super) fn begin_tenure(&self, rank: Rank, now: Epoch) {
        self.last_issued.set(Ticket { rank: rank.0, tenure_hlc: now, number: 0 });
        self.highest_taken.set(0);
    }

    /// Notes an order to exclude or drain targets of a rank.
    pub(crate) fn note_removal(&self, rank: Rank) {
        *self.removals.borrow_mut().entry(rank).or_default() += 1;
    }

    /// A check that fails once such an order has come, for a reintegration, which waits for its rank before it changes the map.
    pub(crate) fn until_removal(&self, rank: Rank) -> impl Fn() -> daos_common::Result<()> {
        let count = move || self.removals.borrow().get(&rank).copied();
        let seen = count();
        move || match count() == seen {
            true => Ok(()),
            false => {
                Err(Der::CANCELED
                    .err(format!("rank {rank} was excluded or drained meanwhile; repeat this to undo that")))
            }
        }
    }

    /// Lets a request begin now, and voids all lower tickets.
    ///
    /// # Errors
    /// A new ticket, if this one is void.
    pub(crate) fn take(&self, ticket: Ticket) -> Result<(), Ticket> {
        let last = self.last_issued.get();
        let is_of_tenure = ticket.rank == last.rank && ticket.tenure_hlc == last.tenure_hlc;
        if is_of_tenure && ticket.number > self.highest_taken.get() && ticket.number <= last.number {
            self.highest_taken.set(ticket.number);
            return Ok(());
        }
        self.last_issued.set(Ticket { number: last.number + 1, ..last });
        Err(self.last_issued.get())
    }
}
