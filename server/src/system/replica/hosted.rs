//! What a replica runs on in `daos_server`: a single-threaded Tokio runtime, and the gRPC service `ms.Replicas` on the control port.

use super::network::Link;
use daos_common::{Der, Result};
use daos_proto::control::status::error_of;
use daos_proto::control::{Caller, Identity, MESSAGE_BYTES_MAX};
use daos_proto::ms::Letter;
use daos_proto::ms::replicas_client::ReplicasClient;
use daos_raft::Executor;
use futures_util::future::LocalBoxFuture;
use std::cell::RefCell;
use std::collections::HashMap;
use std::time::{Duration, Instant};
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;

type Client = ReplicasClient<InterceptedService<Channel, Identity>>;

/// To be used inside a `LocalSet`.
pub(crate) struct Hosted {
    pub(crate) caller: Caller,
    /// Connections, by address.
    pub(crate) clients: RefCell<HashMap<String, Client>>,
}

impl Hosted {
    async fn client(&self, address: &str) -> Result<Client> {
        let known = self.clients.borrow().get(address).cloned();
        if let Some(client) = known {
            return Ok(client);
        }
        let identity = Identity::new(self.caller.component);
        let client = ReplicasClient::with_interceptor(self.caller.connect(address).await?, identity)
            .max_decoding_message_size(MESSAGE_BYTES_MAX);
        self.clients.borrow_mut().insert(address.to_owned(), client.clone());
        Ok(client)
    }
}

impl Link for Hosted {
    fn send<'a>(&'a self, address: &'a str, json: Vec<u8>, timeout: Duration) -> LocalBoxFuture<'a, Result<Vec<u8>>> {
        let ask = async move {
            let answer = self.client(address).await?.tell(Letter { json }).await;
            Ok(answer.map_err(|status| error_of(&status).at(address))?.into_inner().json)
        };
        Box::pin(async move {
            let late = |_| Err(Der::TIMEDOUT.err(format!("{address}: no answer in {timeout:?}")));
            let answer: Result<Vec<u8>> = tokio::time::timeout(timeout, ask).await.unwrap_or_else(late);
            if answer.as_ref().is_err_and(|error| matches!(error.code(), Der::UNREACH | Der::TIMEDOUT)) {
                self.clients.borrow_mut().remove(address);
            }
            answer
        })
    }
}

impl Executor for Hosted {
    fn now(&self) -> Instant {
        Instant::now()
    }

    fn sleep(&self, duration: Duration) -> LocalBoxFuture<'static, ()> {
        Box::pin(tokio::time::sleep(duration))
    }

    fn spawn(&self, task: LocalBoxFuture<'static, ()>) {
        tokio::task::spawn_local(task);
    }
}
