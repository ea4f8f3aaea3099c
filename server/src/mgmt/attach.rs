//! What a client needs to reach the system.

use super::Mgmt;
use crate::base::network::{DEVICE_CLASS_ETHERNET, device_class};
use daos_common::{Der, Result};
use daos_proto::control::{DAOS_VERSION, RELEASE};
use daos_proto::mgmt::{BuildInfo, ClientNetHint, GetAttachInfoReq, GetAttachInfoResp, get_attach_info_resp};

impl Mgmt {
    /// Addresses of engines (all, or those of the management service's hosts) and hints for the client's fabric.
    ///
    /// # Errors
    /// `NO_SERVICE` while no engine has joined; `NOTLEADER` while what this replica knows may be long outdated.
    pub fn attach_info(&self, request: &GetAttachInfoReq) -> Result<GetAttachInfoResp> {
        self.server.check_name(&request.sys)?;
        let replica = self.server.replica()?;
        if !replica.standing().was_led {
            return Err(
                Der::NOTLEADER.err("this replica of the system database hasn't heard of a leader yet; try again")
            );
        }
        let state = replica.state();
        let config = &self.server.config;
        let mut rank_uris = Vec::new();
        let mut ms_ranks = Vec::new();
        for member in state.group() {
            let of_ms = config.replicas.contains(&member.address);
            if of_ms && member.state.is_available() {
                ms_ranks.push(member.rank);
            }
            if request.all_ranks || of_ms {
                rank_uris.push(get_attach_info_resp::RankUri {
                    rank: member.rank,
                    uri: member.uri.clone(),
                    provider_idx: 0,
                    num_ctxs: member.contexts,
                });
            }
        }
        if rank_uris.is_empty() {
            return Err(Der::NO_SERVICE.err("no engine has joined the system yet; try again"));
        }
        let (major, minor, patch) = DAOS_VERSION;
        Ok(GetAttachInfoResp {
            status: 0,
            rank_uris,
            ms_ranks,
            client_net_hint: Some(self.net_hint()),
            data_version: u64::from(state.map_version),
            sys: config.name.clone(),
            build_info: Some(BuildInfo { major, minor, patch, tag: RELEASE.into() }),
            ..Default::default()
        })
    }

    fn net_hint(&self) -> ClientNetHint {
        let config = &self.server.config;
        let engine = config.engines.first();
        let auth_key =
            engine.and_then(|it| it.fabric_auth_key.as_ref()).map(|key| format!("D_PROVIDER_AUTH_KEY={key}"));
        ClientNetHint {
            provider: engine.map(|engine| engine.provider.clone()).unwrap_or_default(),
            crt_timeout: engine.map_or(0, |engine| engine.crt_timeout_s),
            net_dev_class: engine.map_or(DEVICE_CLASS_ETHERNET, |engine| device_class(&engine.fabric_iface)),
            srv_srx_set: engine.map_or(-1, |engine| i32::from(!engine.disable_srx)),
            env_vars: config.client_env_vars.iter().cloned().chain(auth_key).collect(),
            ..Default::default()
        }
    }
}
