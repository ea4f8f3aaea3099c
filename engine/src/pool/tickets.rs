//! The order of administrators' changes of one pool; [`Ticket`]'s module has the protocol.
//!
//! Nothing is stored: a new tenure takes no ticket of an earlier one.

use daos_common::{Epoch, Rank};
use daos_proto::drpc::Ticket;
use std::cell::Cell;

/// The tickets of the current tenure.
#[derive(Default)]
pub(crate) struct Tickets {
    last_issued: Cell<Ticket>,
    highest_taken: Cell<u64>,
}

impl Tickets {
    /// Voids all tickets.
    pub(super) fn begin_tenure(&self, rank: Rank, now: Epoch) {
        self.last_issued.set(Ticket { rank: rank.0, tenure_hlc: now, number: 0 });
        self.highest_taken.set(0);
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
