//! Configuration of the server, the engines, the agent and dmg of a `dev` system.

use super::site::{self, Settings, Site};
use crate::base::sys;
use crate::cli::DevArgs;
use crate::config::{
    AutoFaulty, BdevRole, BdevTier, ControlMetadata, EngineConfig, LogMask, ScmTier, ServerConfig, TierClass,
};
use daos_common::{Error, Result};
use daos_os::{principals, users};
use daos_proto::control::{Component, TransportConfig};
use serde_json::json;
use std::path::PathBuf;

/// Network interface of the control plane.
const INTERFACE: &str = "lo";
/// Has an engine take its memory tier as it fills.
const THIN_MEMORY: &str = "DAOS_THIN_MEMORY";
/// Variables of the caller's that engines get.
const PASSED_ON: [&str; 17] = [
    "DAOS_CLOCK_MAX_JUMP",
    "DAOS_CSUM_SCRUB_DISABLED",
    "DAOS_DEVICE_TIMEOUT",
    "DAOS_FAULT_INJECTION",
    "DAOS_LIBFABRIC",
    "DAOS_MD_CAP",
    "DAOS_POOL_RF",
    "DAOS_REBUILD_DELAY",
    "DAOS_REBUILD_SHARE",
    THIN_MEMORY,
    "DAOS_VOS_AGG_GAP",
    "FI_LOG_LEVEL",
    "RUST_BACKTRACE",
    "SWIM_PING_TIMEOUT",
    "SWIM_PROTOCOL_PERIOD_LEN",
    "SWIM_SUSPECT_TIMEOUT",
    "TMPDIR",
];

/// The user who runs the system, by the names that the agent vouches for.
pub struct Owner {
    /// Name of the user.
    pub user: String,
    /// Name of the primary group.
    pub group: String,
    /// The user has no name on this machine, as in many containers, and these stand in.
    is_mapped: bool,
}

impl Owner {
    /// Asks the user database.
    ///
    /// # Errors
    /// It can't answer.
    pub fn of_process() -> Result<Owner> {
        let failed = |error| Error::from(error).at("user database");
        let Some(user) = users::user_name(rustix::process::geteuid().as_raw()).map_err(failed)? else {
            return Ok(Owner { user: "nobody".into(), group: "nogroup".into(), is_mapped: true });
        };
        let group = principals::group_name(rustix::process::getegid().as_raw()).map_err(failed)?;
        Ok(Owner { user, group, is_mapped: false })
    }
}

/// The configuration of engine number `index`.
pub fn engine(settings: &Settings, site: &Site, args: &DevArgs, index: u32, fabric_port: u16) -> Result<EngineConfig> {
    let data = BdevTier {
        class: TierClass::File,
        devices: vec![site.path(&format!("data{index}")).display().to_string()],
        bytes: settings.data_bytes,
        roles: match settings.md_on_ssd {
            true => vec![BdevRole::Data, BdevRole::Meta, BdevRole::Wal],
            false => Vec::new(),
        },
    };
    Ok(EngineConfig {
        targets: settings.targets,
        xs_helpers: 0,
        first_core: None,
        pinned_numa_node: None,
        modules: None,
        provider: args.provider.clone(),
        fabric_iface: args.fabric_iface.clone(),
        fabric_port,
        crt_timeout_s: 0,
        disable_srx: false,
        fabric_auth_key: None,
        bypass_health_check: false,
        log_mask: args.log_mask.clone(),
        log_file: Some(site.log(&(site::numbered("engine", index) + ".log"))),
        env_vars: Vec::from_iter(std::env::var_os(THIN_MEMORY).is_none().then(|| format!("{THIN_MEMORY}=1"))),
        env_pass_through: PASSED_ON.map(str::to_string).to_vec(),
        scm: ScmTier {
            class: TierClass::Ram,
            mount: site.scm(index)?,
            bytes: settings.scm_bytes,
            hugepages_disabled: true,
            devices: Vec::new(),
        },
        bdevs: if settings.data_bytes > 0 { vec![data] } else { Vec::new() },
        auto_faulty: Some(AutoFaulty::default()),
        spdk_iobuf: Default::default(),
    })
}

/// What a file would say, made in memory: sizes may be smaller than a file allows.
pub fn server(settings: &Settings, site: &Site, engines: Vec<EngineConfig>, debug: bool) -> ServerConfig {
    let control = ControlMetadata { path: site.path("control"), device: None, allow_spdk_conf_override: false };
    ServerConfig {
        unused_keys: None,
        path: PathBuf::new(),
        name: settings.name.clone(),
        port: settings.control_port,
        control_iface: Some(INTERFACE.to_string()),
        replicas: vec![format!("127.0.0.1:{}", settings.control_port)],
        control_metadata: settings.md_on_ssd.then_some(control),
        transport: transport(settings, site, Component::Server),
        client_cert_dir: site.certificates().join("clients"),
        fault_path: format!("/{}", sys::host_name()),
        provider: engines.first().map(|engine| engine.provider.clone()),
        core_dump_filter: 0x13,
        socket_dir: site.run.clone(),
        control_log_mask: if debug { LogMask::Debug } else { LogMask::Info },
        control_log_file: Some(site.log("server.log")),
        control_log_json: false,
        telemetry_port: 0,
        web_port: 0,
        file_transfer_exec: None,
        engine_auto_restart: true,
        engine_restart_min_delay_s: 1,
        client_env_vars: Vec::new(),
        crt_timeout_s: 0,
        disable_srx: false,
        system_ram_reserved_gib: 1,
        engines,
        spdk: Default::default(),
        auto_format: true,
        engine_program: None,
        allow_address_change: true,
        engines_as_hosts: settings.engines_as_hosts,
    }
}

fn transport(settings: &Settings, site: &Site, component: Component) -> TransportConfig {
    match settings.secure {
        true => TransportConfig::in_directory(component, &site.certificates()),
        false => TransportConfig::insecure(component),
    }
}

fn transport_keys(config: &TransportConfig) -> serde_json::Value {
    match config.allow_insecure {
        true => json!({"allow_insecure": true}),
        false => json!({"ca_cert": config.ca_cert.to_str(), "cert": config.cert.to_str(), "key": config.key.to_str()}),
    }
}

/// Writes the configuration of agent and dmg.
pub fn write_client_files(settings: &Settings, site: &Site) -> Result<()> {
    let address = format!("127.0.0.1:{}", settings.control_port);
    let mut agent = json!({
        "name": settings.name,
        "access_points": [address],
        "port": settings.control_port,
        "runtime_dir": site.run.to_str(),
        "log_file": site.log("agent.log").to_str(),
        "encryption_key_file": site.master_keys()?.to_str(),
        "transport_config": transport_keys(&transport(settings, site, Component::Agent)),
    });
    let owner = Owner::of_process()?;
    if owner.is_mapped {
        agent["credential_config"] =
            json!({"client_user_map": {"default": {"user": owner.user, "group": owner.group}}});
    }
    let control = json!({
        "name": settings.name,
        "port": settings.control_port,
        "hostlist": [address],
        "transport_config": transport_keys(&transport(settings, site, Component::Admin)),
    });
    site.write_yaml("daos_agent.yml", &agent)?;
    site.write_yaml("daos_control.yml", &control)
}
