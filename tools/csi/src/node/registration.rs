//! Registration with the kubelet, which node-driver-registrar does for other drivers.

use crate::DRIVER;
use crate::base::calls::Answer;
use crate::base::socket::Socket;
use crate::csi::Empty;
use crate::packages::pluginregistration::registration_server::{Registration, RegistrationServer};
use crate::packages::pluginregistration::{Plugin, Verdict};
use daos_common::{Der, Result};
use std::path::Path;
use tokio::sync::mpsc;
use tonic::service::Routes;
use tonic::{Request, Response};

struct Registrar {
    endpoint: String,
    refusals: mpsc::Sender<String>,
}

/// Offers the socket `endpoint`, which must have the same path for the kubelet, until SIGTERM or SIGINT.
///
/// # Errors
/// The socket can't be made; `NO_SERVICE`: the kubelet refuses, which ends the process so that its next start tries again.
pub async fn serve(registry: &Path, endpoint: &Path) -> Result<()> {
    let (refusals, mut refused) = mpsc::channel(1);
    let registrar = Registrar { endpoint: std::path::absolute(endpoint)?.to_string_lossy().into_owned(), refusals };
    let socket = Socket::bind(&registry.join(format!("{DRIVER}-reg.sock"))).await?;
    tokio::select! {
        served = socket.serve(Routes::new(RegistrationServer::new(registrar))) => served,
        Some(why) = refused.recv() => Err(Der::NO_SERVICE.err(format!("the kubelet did not register the driver: {why}"))),
    }
}

#[tonic::async_trait]
impl Registration for Registrar {
    async fn get_info(&self, _: Request<Empty>) -> Answer<Response<Plugin>> {
        Ok(Response::new(Plugin {
            r#type: "CSIPlugin".into(),
            name: DRIVER.into(),
            endpoint: self.endpoint.clone(),
            supported_versions: vec!["1.0.0".into()],
        }))
    }

    async fn notify_registration_status(&self, request: Request<Verdict>) -> Answer<Response<Empty>> {
        match request.into_inner() {
            Verdict { plugin_registered: true, .. } => tracing::info!("registered with the kubelet"),
            // One refusal is enough.
            Verdict { error, .. } => drop(self.refusals.try_send(error)),
        }
        Ok(Response::new(Empty {}))
    }
}
