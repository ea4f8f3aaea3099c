//! Delivery of a complete message: a reply ends its call, a request is queued for [`crate::Endpoint::accept`], a probe is answered.

use crate::message::Message;
use crate::rpc::incoming::Answer;
use crate::state::auth::AUTHENTICATED;
use crate::state::peer::PeerEntry;
use crate::state::transfers::Pulled;
use crate::state::{CallId, Core, Queued};
use crate::types::Reply;
use crate::wire::{Header, MessageKind, UNKNOWN_CALL};
use daos_common::{Der, Error};
use daos_wire::{OLDEST, VERSION};
use std::rc::Rc;

impl Core {
    pub(crate) fn deliver(self: &Rc<Core>, sender: Rc<PeerEntry>, header: Header, message: Message) {
        match header.kind {
            MessageKind::Reply => {
                let result = match header.status {
                    0 => Ok(Reply { message }),
                    status => Err(reply_error(status, &message, &sender.uri)),
                };
                let waker = self.calls.borrow_mut().finish(header.id, result);
                if let Some(waker) = waker {
                    waker.wake();
                }
            }
            MessageKind::Request if header.protocol < OLDEST || header.oldest > VERSION => {
                let what = format!(
                    "{} speaks versions {OLDEST} to {VERSION} of the protocol, the request is of versions {} to {}: \
                     upgrade the older side",
                    self.transport.uri(),
                    header.oldest,
                    header.protocol
                );
                let error = Error::new(Der::PROTO, what);
                Answer::new(self.clone(), sender, CallId::of(&header)).fail(&error);
            }
            MessageKind::Request if header.opcode & AUTHENTICATED != 0 => {
                self.deliver_authenticated(sender, &header, message)
            }
            MessageKind::Request => self.queue(sender, &header, message, !self.keys.is_enforced.get()),
            MessageKind::Probe => {
                let is_known = header.id == 0 || self.owed.borrow().contains(&CallId::of(&header));
                self.send_alive(&sender, header.id, if is_known { 0 } else { UNKNOWN_CALL });
            }
            MessageKind::Release => self.offers.borrow_mut().release(header.id),
            MessageKind::Alive if header.status == UNKNOWN_CALL => {
                let waker = self.calls.borrow_mut().doubt(header.id);
                if let Some(waker) = waker {
                    waker.wake();
                }
            }
            MessageKind::Alive => {}
        }
    }

    fn deliver_authenticated(self: &Rc<Core>, sender: Rc<PeerEntry>, header: &Header, mut message: Message) {
        let answer = || Answer::new(self.clone(), sender.clone(), CallId::of(header));
        if header.opcode == AUTHENTICATED {
            return answer().send(0, &sender.session.challenge(), &[]);
        }
        match self.keys.verify(&sender.session, header.opcode, &mut message) {
            Ok(is_trusted) => self.queue(sender, header, message, is_trusted),
            Err(error) => answer().fail(&error),
        }
    }

    #[inline]
    fn queue(&self, peer: Rc<PeerEntry>, header: &Header, message: Message, is_trusted: bool) {
        let (opcode, call) = (header.opcode & !AUTHENTICATED, CallId::of(header));
        self.incoming.borrow_mut().push_back(Queued { opcode, call, peer, message, is_trusted });
        self.wake_acceptors();
    }

    /// A long message was read.
    pub(crate) fn pulled(self: &Rc<Core>, sender: Rc<PeerEntry>, pulled: Pulled, error: Option<Error>) {
        let Pulled { header, mut content, release } = pulled;
        if let Some(error) = error {
            return self.not_pulled(&header, error);
        }
        // SAFETY: it has room for as much, and all of that was read into it.
        unsafe { content.set_len(header.content_len()) };
        self.send_control(&sender, self.header(MessageKind::Release, release, header.from));
        let body = header.body_len as usize;
        self.deliver(sender, header, Message::owned(content, body));
    }

    /// Drops a long message. If it is a request, its sender finds out when it asks about it.
    pub(crate) fn not_pulled(&self, header: &Header, error: Error) {
        tracing::debug!(%error, "long message not read");
        match header.kind {
            MessageKind::Reply => self.end_call(header.id, error),
            _ => drop(self.owed.borrow_mut().remove(&CallId::of(header))),
        }
    }
}

/// The error in a failed reply.
fn reply_error(status: i32, message: &Message, uri: &str) -> Error {
    let code = Der::from_number(status).unwrap_or(Der::MISC);
    daos_wire::decode_error(code, message.body()).unwrap_or_else(|| code.err(format!("{uri} answered {status}")))
}
