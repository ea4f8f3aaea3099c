//! Raft transport of the system database: messages as JSON, over a [`Link`].
//!
//! Each message names the database that its sender has. One of another system is refused; one that was recovered since
//! (`daos_server ms recover`) replaces what is here.

use super::files::Database;
use super::log::{Log, Reach};
use super::types::Types;
use daos_common::{Der, Result};
use daos_raft::Transport;
use futures_util::future::LocalBoxFuture;
use openraft::BasicNode;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::rc::Rc;
use std::time::Duration;

/// Most bytes of entries in a message, unless it is a single one: they must arrive between two heartbeats.
const ENTRIES_BYTES_MAX: usize = 4 << 20;

/// How long a replica that is asked who it is may take.
pub(super) const HELLO: Duration = Duration::from_secs(2);

/// What replicas say. `Hello` is answered with a [`Presence`].
pub type Message = daos_raft::Message<Types>;

/// A message, and what its sender has.
#[derive(Serialize, Deserialize)]
pub struct Envelope {
    /// The sender's database; `None` while it has none.
    pub database: Option<Database>,
    /// Number of the replica that it is meant for; `None`: whoever is there. The next one at an address must not answer for the
    /// last, whose promises it doesn't know.
    #[serde(default)]
    pub to: Option<u64>,
    /// The message.
    pub message: Message,
}

/// What a replica says of itself.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Presence {
    /// Its number.
    pub replica: u64,
    /// What it has.
    pub database: Option<Database>,
    /// Whether it hears no leader, and isn't one.
    pub misses_leader: bool,
    /// Whether it leads, confirmed by a quorum. Older versions don't say.
    #[serde(default)]
    pub leads: Option<bool>,
}

impl Presence {
    /// Whether it shows that the service has a leader.
    pub(super) fn is_led(&self) -> bool {
        self.leads.unwrap_or(!self.misses_leader)
    }
}

/// Carries bytes to the replica at an address, and its answer back: gRPC, or the simulator's network.
pub trait Link {
    /// Fails with `UNREACH`, `TIMEDOUT`, or the error of the other replica.
    fn send<'a>(&'a self, address: &'a str, json: Vec<u8>, timeout: Duration) -> LocalBoxFuture<'a, Result<Vec<u8>>>;
}

/// The way to other replicas. Clones are the same.
#[derive(Clone)]
pub(crate) struct Network {
    pub(crate) link: Rc<dyn Link>,
    /// Knows the sender's database; `None` before the replica has a log.
    pub(crate) log: Option<Log>,
}

impl Network {
    /// Asks whichever replica is at `address` who it is.
    pub(crate) async fn hello(&self, address: &str, timeout: Duration) -> Result<Presence> {
        self.send(None, address, Message::Hello, timeout).await
    }

    async fn send<R: DeserializeOwned>(
        &self,
        to: Option<u64>,
        address: &str,
        message: Message,
        timeout: Duration,
    ) -> Result<R> {
        if let Some(log) = &self.log {
            log.covers(Reach::of(&message)).await?;
        }
        let can_split = matches!(&message, Message::Append(request) if request.entries.len() > 1);
        let envelope = Envelope { database: self.log.as_ref().and_then(Log::database), to, message };
        let json = serde_json::to_vec(&envelope).map_err(|error| Der::MISC.err(error.to_string()))?;
        if can_split && json.len() > ENTRIES_BYTES_MAX {
            return Err(Der::OVERFLOW.err(format!("{} bytes of entries", json.len())));
        }
        let answer = self.link.send(address, json, timeout).await?;
        serde_json::from_slice(&answer).map_err(|error| Der::PROTO.err(format!("{address}: {error}")))
    }
}

impl Transport<Types> for Network {
    async fn call<R: DeserializeOwned>(
        &self,
        (id, node): (&u64, &BasicNode),
        message: Message,
        timeout: Duration,
    ) -> Result<R> {
        self.send(Some(*id), &node.addr, message, timeout).await
    }

    async fn misses_leader(&self, (id, node): (&u64, &BasicNode), timeout: Duration) -> bool {
        self.hello(&node.addr, timeout).await.is_ok_and(|other| other.replica == *id && other.misses_leader)
    }
}
