//! Sending requests, replies and control messages.
//!
//! A send is tried at once. What the provider refuses for lack of buffers or of a connection waits in its peer's queue
//! ([`super::liveness`]).

use crate::buffer::BUFFER_BYTES;
use crate::state::offers::check_length;
use crate::state::peer::{Peer, PeerEntry};
use crate::state::{CallId, Core};
use crate::types::Request;
use crate::wire::{HEADER_BYTES, Header, MessageKind, encode_pull};
use daos_common::{Der, Error, Result};
use std::rc::Rc;
use std::time::Duration;

impl Core {
    /// Sends a request; the id of its call.
    pub(crate) fn start_call(self: &Rc<Core>, peer: &Rc<PeerEntry>, request: &Request<'_>) -> u64 {
        let now = self.now();
        let deadline = now.checked_add(request.timeout).unwrap_or(now + Duration::from_secs(86_400));
        let id = self.calls.borrow_mut().start(peer, request.opcode, now, deadline);
        if peer.calls.get() == 1 {
            self.begin_waiting(peer, now);
        }
        let (opcode, address_len) = (request.opcode, self.address_len());
        let header = Header { opcode, address_len, ..self.header(MessageKind::Request, id, peer.instance.get()) };
        if let Err(error) = self.send(peer, header, &request.body, request.payload) {
            // The call's future finds the error.
            self.end_call(id, error);
        }
        id
    }

    pub(crate) fn send_reply(self: &Rc<Core>, peer: &Peer, call: CallId, status: i32, body: &[u8], payload: &[&[u8]]) {
        let header = Header { status, ..self.header(MessageKind::Reply, call.id, call.instance) };
        let sent = self.send(&peer.entry, header, body, payload);
        self.check_reply(peer, call, status, sent);
    }

    /// Replies with a body and the payload behind it in one piece.
    pub(crate) fn send_reply_whole(self: &Rc<Core>, peer: &Peer, call: CallId, content: Vec<u8>, body_len: usize) {
        if HEADER_BYTES + content.len() <= BUFFER_BYTES {
            let (body, payload) = content.split_at(body_len);
            return self.send_reply(peer, call, 0, body, &[payload]);
        }
        let header = self.header(MessageKind::Reply, call.id, call.instance);
        let sent = self.send_offer(&peer.entry, header, content, body_len);
        self.check_reply(peer, call, 0, sent);
    }

    /// Sends the caller an error if its reply could not be sent.
    fn check_reply(self: &Rc<Core>, peer: &Peer, call: CallId, status: i32, sent: Result<()>) {
        match sent {
            Ok(()) => {}
            // This reply is short.
            Err(error) if status == 0 => self.send_reply(peer, call, error.rc(), &daos_wire::encode_error(&error), &[]),
            Err(error) => tracing::warn!(%error, "reply not sent"),
        }
    }

    /// Asks a peer whether it knows call `id`; with 0, only whether it is there.
    pub(crate) fn send_probe(self: &Rc<Core>, peer: &Rc<PeerEntry>, id: u64) {
        self.send_control(peer, self.header(MessageKind::Probe, id, peer.instance.get()));
    }

    /// Tells a peer which process is at this address, and with `status` whether it knows call `id`.
    pub(crate) fn send_alive(self: &Rc<Core>, peer: &Rc<PeerEntry>, id: u64, status: i32) {
        self.send_control(peer, Header { status, ..self.header(MessageKind::Alive, id, peer.instance.get()) });
    }

    /// Sends a message without content, with our address.
    pub(crate) fn send_control(self: &Rc<Core>, peer: &Rc<PeerEntry>, header: Header) {
        self.post(peer, &Header { address_len: self.address_len(), ..header }, &[], &[]);
    }

    /// Sends a message with the next ones; a long one is offered to be pulled.
    fn send(self: &Rc<Core>, peer: &Rc<PeerEntry>, header: Header, body: &[u8], payload: &[&[u8]]) -> Result<()> {
        let payload_len: usize = payload.iter().map(|part| part.len()).sum();
        let content = body.len() + payload_len;
        if header.content_start() + content <= BUFFER_BYTES {
            let header = Header { body_len: body.len() as u32, payload_len: payload_len as u32, ..header };
            self.post(peer, &header, body, payload);
            return Ok(());
        }
        check_length(content)?;
        let mut whole = Vec::new();
        whole
            .try_reserve_exact(content)
            .map_err(|_| Error::new(Der::NOMEM, format!("no memory for a message of {content} bytes")))?;
        whole.extend_from_slice(body);
        payload.iter().for_each(|part| whole.extend_from_slice(part));
        self.send_offer(peer, header, whole, body.len())
    }

    /// Sends a long message: its receiver reads the content.
    fn send_offer(
        self: &Rc<Core>,
        peer: &Rc<PeerEntry>,
        mut header: Header,
        content: Vec<u8>,
        body_len: usize,
    ) -> Result<()> {
        check_length(content.len())?;
        (header.pull, header.body_len) = (true, body_len as u32);
        header.payload_len = (content.len() - body_len) as u32;
        let (region, offer) = self.offers.borrow_mut().add(&*self.transport, content)?;
        header.raw_key = region.len() > 1;
        self.post(peer, &header, &encode_pull(&region, offer), &[]);
        Ok(())
    }
}
