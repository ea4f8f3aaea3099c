//! Tickets, which keep a change of a pool from being applied after a later one.
//!
//! A request may wait in a stalled engine long after its caller has given up. So daos_server first sends a change with a blank ticket,
//! which the pool service answers with the next number, and then again with that. The service takes a ticket only once, only if it has taken
//! no higher one, and only from its current tenure; it answers any other with a new ticket, without doing anything. Nobody sends the
//! request of a caller that has gone again.
//!
//! Engines of 0.3 ignore the field and apply the first request. A request without the field is applied as it comes.

use prost::bytes::{Buf, BufMut};
use prost::encoding::{DecodeContext, WireType, message};
use prost::{DecodeError, Message};

/// No message of upstream has this field.
const TICKET_TAG: u32 = 1997;

/// A place in the order of a pool's changes. The default is the blank ticket, which is never taken.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Ticket {
    /// The rank that leads the pool service.
    #[prost(uint32, tag = "1")]
    pub rank: u32,
    /// When it took over.
    #[prost(uint64, tag = "2")]
    pub tenure_hlc: u64,
    /// Counts from 1 in a tenure.
    #[prost(uint64, tag = "3")]
    pub number: u64,
}

/// A message, and a ticket as one more field of it. An answer with a ticket has nothing else.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Ticketed<M> {
    /// The request or answer.
    pub message: M,
    /// Of a request, its place; of an answer, that with which to ask again.
    pub ticket: Option<Ticket>,
}

impl<M: Message> Message for Ticketed<M> {
    fn encode_raw(&self, buffer: &mut impl BufMut) {
        self.message.encode_raw(buffer);
        if let Some(ticket) = &self.ticket {
            message::encode(TICKET_TAG, ticket, buffer);
        }
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buffer: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError> {
        match tag {
            TICKET_TAG => message::merge(wire_type, self.ticket.get_or_insert_default(), buffer, context),
            _ => self.message.merge_field(tag, wire_type, buffer, context),
        }
    }

    fn encoded_len(&self) -> usize {
        self.message.encoded_len() + self.ticket.as_ref().map_or(0, |ticket| message::encoded_len(TICKET_TAG, ticket))
    }

    fn clear(&mut self) {
        self.message.clear();
        self.ticket = None;
    }
}
