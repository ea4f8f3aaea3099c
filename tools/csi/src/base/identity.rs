//! CSI's Identity service, which controller and node plugin answer alike.

use super::calls::Answer;
use crate::DRIVER;
use crate::csi::identity_server::Identity;
use crate::csi::{Capability, Empty, Expansion, PluginCapabilities, PluginCapability, PluginInfo, PluginService};
use tonic::{Request, Response};

/// The service.
pub struct Driver;

#[tonic::async_trait]
impl Identity for Driver {
    async fn get_plugin_info(&self, _: Request<Empty>) -> Answer<Response<PluginInfo>> {
        Ok(Response::new(PluginInfo { name: DRIVER.into(), vendor_version: env!("CARGO_PKG_VERSION").into() }))
    }

    async fn get_plugin_capabilities(&self, _: Request<Empty>) -> Answer<Response<PluginCapabilities>> {
        let controller = Some(Capability { r#type: PluginService::Controller.into() });
        let online = Some(Capability { r#type: Expansion::Online.into() });
        let capabilities = vec![
            PluginCapability { service: controller, volume_expansion: None },
            PluginCapability { service: None, volume_expansion: online },
        ];
        Ok(Response::new(PluginCapabilities { capabilities }))
    }

    /// Doesn't ask DAOS: a failed probe restarts the driver, which wouldn't bring DAOS back.
    async fn probe(&self, _: Request<Empty>) -> Answer<Response<Empty>> {
        Ok(Response::new(Empty {}))
    }
}
