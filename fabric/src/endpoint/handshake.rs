//! Authenticated calls: the handshake, and retries with a new challenge. [`crate::state::auth`] has the protocol.

use super::Endpoint;
use crate::state::auth::{AUTHENTICATED, Trust};
use crate::state::peer::Peer;
use crate::types::{Reply, Request};
use daos_common::{Der, Result};
use futures_util::future::Either;
use std::future::Future;

/// The version of the protocol since which proofs are understood.
const SINCE: u16 = 18;
/// How often a request is sent while its proof turns out stale.
const ATTEMPTS: usize = 4;

impl Endpoint {
    /// Says whom [`crate::Incoming::is_trusted`] is true of from now on, and what [`Endpoint::call_authenticated`] proves.
    pub fn set_trust(&self, trust: Trust) {
        self.core.keys.set(trust);
    }

    /// As [`Endpoint::call`], with a proof of the secret if there is one and the peer understands proofs.
    ///
    /// # Errors
    /// As [`Endpoint::call`].
    pub fn call_authenticated<'a>(
        &'a self,
        peer: &'a Peer,
        request: Request<'a>,
    ) -> impl Future<Output = Result<Reply>> + 'a {
        match self.core.keys.has_secret() {
            false => Either::Left(self.call(peer, request)),
            true => Either::Right(Box::pin(self.call_with_proof(peer, request))),
        }
    }

    async fn call_with_proof(&self, peer: &Peer, request: Request<'_>) -> Result<Reply> {
        let (session, understands) = (&peer.entry.session, || peer.protocol() >= SINCE);
        for _ in 0..ATTEMPTS {
            if !session.is_established() && (understands() || peer.protocol() == 0) {
                self.shake_hands(peer, &request).await?;
            }
            let (proves, mut attempt) = (understands(), Request { body: request.body.clone(), ..request });
            if proves {
                self.core.keys.prove(session, &mut attempt);
            }
            match self.call(peer, attempt).await {
                Err(error) if proves && error.code() == Der::EP_OLD => session.reset(),
                // Another version has taken the address, and has refused the request unread.
                Err(error) if proves != understands() && matches!(error.code(), Der::NO_PERM | Der::UNREG) => {}
                answer => return answer,
            }
        }
        Err(Der::NOREPLY.err(format!("{} finds every proof of a request stale", peer.uri())))
    }

    async fn shake_hands(&self, peer: &Peer, request: &Request<'_>) -> Result<()> {
        let hello = Request { opcode: AUTHENTICATED, body: Vec::new(), payload: &[], timeout: request.timeout };
        let reply = match self.call(peer, hello).await {
            Err(error) if error.code() == Der::UNREG => return Ok(()),
            reply => reply?,
        };
        let malformed = || Der::PROTO.err(format!("{} has sent a malformed challenge", peer.uri()));
        peer.entry.session.establish(reply.body()).ok_or_else(malformed)
    }
}

#[cfg(test)]
#[path = "handshake_tests.rs"]
mod tests;
