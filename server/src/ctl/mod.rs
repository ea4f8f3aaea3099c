//! What this host does on request: gRPC CtlSvc. Methods that aren't here answer UNIMPLEMENTED.

pub(crate) mod devices;
mod reintegration;

use crate::base::network;
use crate::config::BdevTier;
use crate::config::resolve::check_log_mask;
use crate::engine::instance::{Instance, Wanted};
use crate::engine::support;
use crate::health;
use crate::node::server::Server;
use crate::storage::superblock::Superblock;
use crate::storage::{bdev, format};
use crate::system::member::MemberState;
use crate::system::ranks;
use crate::system::replica::startup::History;
use daos_cli::hardware::{Machine, Pmem};
use daos_common::{Der, Error, Result};
use daos_proto::control::WARNING_PREFIX;
use daos_proto::control::status::status_of;
use daos_proto::ctl::ctl_svc_server::CtlSvc;
use daos_proto::ctl::*;
use daos_proto::drpc::Method;
use daos_proto::shared::RankResult;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tonic::{Request, Response, Status};

/// How long an engine may take to stop, its being killed included.
const STOP_LIMIT: Duration = Duration::from_secs(30);
/// How long an engine may take from its start until it has joined.
const START_LIMIT: Duration = Duration::from_secs(60);

/// How long an engine may take with a call that it answers from memory.
const ENGINE_LIMIT: Duration = Duration::from_secs(30);

/// The operations of CtlSvc.
pub struct Ctl {
    pub(crate) server: Arc<Server>,
}

impl Ctl {
    /// On `server`.
    pub fn new(server: Arc<Server>) -> Ctl {
        Ctl { server }
    }

    /// The engines of this host.
    pub fn instances(&self) -> &[Arc<Instance>] {
        &self.server.instances
    }

    /// The engines that a request selects: those of its ranks, or all.
    fn select(&self, request: &RanksReq) -> Result<Vec<Arc<Instance>>> {
        let wanted = ranks::parse(&request.ranks)?;
        let selected = |instance: &&Arc<Instance>| {
            wanted.is_empty() || self.rank_of(instance).is_some_and(|rank| wanted.contains(&rank))
        };
        Ok(self.server.instances.iter().filter(selected).cloned().collect())
    }

    /// The rank of an engine, running or not.
    fn rank_of(&self, instance: &Instance) -> Option<u32> {
        instance.status().rank.or_else(|| {
            let home = self.server.config.superblock_dir(instance.index)?;
            Superblock::read(&home, &self.server.config.name).ok().flatten()?.rank()
        })
    }

    fn result(&self, instance: &Instance, action: &str, outcome: Result<()>) -> RankResult {
        RankResult {
            rank: self.rank_of(instance).unwrap_or(u32::MAX),
            action: action.to_string(),
            errored: outcome.is_err(),
            msg: outcome.err().map(|error| error.to_string()).unwrap_or_default(),
            state: instance.status().state.name().to_string(),
            addr: self.server.address.clone(),
        }
    }

    /// Tells engines that they will be stopped.
    ///
    /// # Errors
    /// `INVAL` for a rank set that isn't one. What engines answer is in the results.
    pub async fn prepare_shutdown(&self, request: &RanksReq) -> Result<RanksResp> {
        let mut results = Vec::new();
        for instance in self.select(request)? {
            let outcome = match instance.is_joined() {
                true => match instance.command(Method::PrepShutdown, &()).await {
                    // An engine without such a method needs no preparation.
                    Err(error) if error.code() == Der::NOSYS => Ok(()),
                    other => other,
                },
                false => Ok(()),
            };
            results.push(self.result(&instance, "prep shutdown", outcome));
        }
        Ok(RanksResp { results })
    }

    /// Stops engines and waits until they have ended.
    ///
    /// # Errors
    /// As [`Ctl::prepare_shutdown`].
    pub async fn stop(&self, request: &RanksReq) -> Result<RanksResp> {
        let instances = self.select(request)?;
        for instance in &instances {
            instance.want(if request.force { Wanted::Kill } else { Wanted::Stop });
        }
        let ended = [MemberState::Stopped, MemberState::Errored, MemberState::AwaitFormat];
        let mut results = Vec::new();
        for instance in &instances {
            let outcome = wait_for(instance, &ended, STOP_LIMIT).await;
            results.push(self.result(instance, "stop", outcome));
        }
        Ok(RanksResp { results })
    }

    /// Starts engines and waits until they have joined.
    ///
    /// # Errors
    /// As [`Ctl::prepare_shutdown`].
    pub async fn start(&self, request: &RanksReq) -> Result<RanksResp> {
        let instances = self.select(request)?;
        for instance in &instances {
            instance.run_for_check(request.check_mode);
            instance.start();
        }
        let mut results = Vec::new();
        for instance in &instances {
            let ends = [MemberState::Joined, MemberState::AwaitFormat, MemberState::Errored];
            let outcome = wait_for(instance, &ends, START_LIMIT).await.and_then(|()| {
                let status = instance.status();
                match status.state {
                    MemberState::Errored => Err(Der::MISC.err(status.info)),
                    _ => Ok(()),
                }
            });
            results.push(self.result(instance, "start", outcome));
        }
        Ok(RanksResp { results })
    }

    /// Empties the storage of engines that don't run, so that they await format.
    ///
    /// # Errors
    /// As [`Ctl::prepare_shutdown`].
    pub fn reset_format(&self, request: &RanksReq) -> Result<RanksResp> {
        let mut results = Vec::new();
        for instance in self.select(request)? {
            let outcome = self.reset_one(&instance);
            results.push(self.result(&instance, "reset format", outcome));
        }
        Ok(RanksResp { results })
    }

    fn reset_one(&self, instance: &Instance) -> Result<()> {
        refuse_running(instance)?;
        self.without_system(instance, || format::erase(&self.server.config, instance.index))?;
        instance.forget();
        instance.start();
        Ok(())
    }

    /// Formats the storage of every engine that awaits it, or with `reformat` of every engine that doesn't run.
    fn format(&self, request: &StorageFormatReq) -> Result<StorageFormatResp> {
        if self.server.instances.is_empty() {
            return Err(Der::INVAL.err("no engines are configured on this host"));
        }
        let mut response = StorageFormatResp::default();
        for instance in &self.server.instances {
            let Some(engine) = self.server.config.engines.get(instance.index) else { continue };
            let allowed = refuse_running(instance);
            if request.replace && allowed.is_err() {
                continue; // the others of its host go on
            }
            let outcome = allowed.and_then(|()| self.format_one(instance, request));
            let devices = engine.bdevs.iter().flat_map(|tier| tier.devices.iter().map(move |device| (tier, device)));
            if outcome.is_ok() {
                response.crets.extend(devices.map(|(tier, device)| NvmeControllerResult {
                    pci_addr: device.clone(),
                    state: Some(ResponseState::default()),
                    role_bits: tier.roles.iter().map(|role| *role as u32).sum(),
                }));
            }
            response.mrets.push(ScmMountResult {
                mntpoint: engine.scm.mount.display().to_string(),
                state: Some(response_state(&outcome)),
                instanceidx: u32::try_from(instance.index).unwrap_or(u32::MAX),
            });
        }
        Ok(response)
    }

    /// Works on the storage of an engine. The replica of the system database that may be on it is closed before, and opened again
    /// only if that fails.
    fn without_system<T>(&self, instance: &Instance, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let was_open = instance.index == 0 && self.server.close_system();
        let done = work();
        if was_open && done.is_err() {
            self.server.open_system(History::Member)?;
        }
        done
    }

    /// Formats one engine's storage; the answer is notes for the administrator, one on each line.
    fn format_one(&self, instance: &Instance, request: &StorageFormatReq) -> Result<String> {
        let holds_system = instance.index == 0 && self.server.is_replica;
        if request.replace && holds_system && self.server.config.replicas.len() == 1 {
            return Err(Der::NOTSUPPORTED.err(
                "the system's database is on the storage of this engine: without it there is no system to take a rank of; \
                 format the whole system anew",
            ));
        }
        let consent = match (request.reformat, request.replace) {
            (true, _) => format::Consent::Everything,
            (false, true) => format::Consent::LostEngine,
            (false, false) => format::Consent::Nothing,
        };
        let format = || format::format(&self.server.config, instance.index, consent);
        let formatted = self.without_system(instance, format)?;
        instance.replace(request.replace);
        tracing::info!(
            "engine {}: storage formatted, superblock {} {}",
            instance.index,
            formatted.superblock.uuid,
            formatted.note
        );
        instance.forget();
        instance.storage_formatted();
        instance.start();
        let config = &self.server.config;
        let warning = config.durability_warning(instance.index).or_else(|| config.dax_warning(instance.index));
        let lines = [formatted.note, warning.map(|text| format!("{WARNING_PREFIX}{text}")).unwrap_or_default()];
        Ok(lines.join("\n").trim().to_string())
    }

    async fn scan(&self, request: &StorageScanReq) -> StorageScanResp {
        StorageScanResp {
            nvme: Some(self.scan_bdevs(&request.nvme.unwrap_or_default()).await),
            scm: Some(self.scan_scm(request.scm.is_some_and(|scm| scm.usage))),
            sys_mem_info: Some(memory_info()),
        }
    }

    /// The configured devices, with what running engines tell of theirs, and the SSDs that no engine has.
    async fn scan_bdevs(&self, request: &ScanNvmeReq) -> ScanNvmeResp {
        let mut known = Vec::new();
        for instance in self.server.instances.iter().filter(|instance| instance.is_joined()) {
            match self.devices_of(instance, request).await {
                Ok(devices) => known.extend(devices),
                Err(error) => tracing::warn!("engine {}: {error}", instance.index),
            }
        }
        let tiers = self.server.config.engines.iter().flat_map(|engine| &engine.bdevs);
        let devices = tiers.flat_map(|tier| tier.devices.iter().map(move |device| (tier, device)));
        let controller = |(tier, device): (&BdevTier, &String)| {
            let is_it = |known: &SmdDevice| known.ctrlr.as_ref().is_some_and(|known| known.pci_addr == *device);
            if let Some(known) = known.iter().filter(|known| is_it(known)).max_by_key(|known| known.cluster_size) {
                let smd_devices = vec![SmdDevice { ctrlr: None, ..known.clone() }];
                return NvmeController { smd_devices, ..known.ctrlr.clone().unwrap_or_default() };
            }
            let bytes = bdev::bytes(tier, device);
            NvmeController {
                model: format!("{} device", tier.class.name()),
                pci_addr: device.clone(),
                namespaces: vec![nvme_controller::Namespace { id: 1, size: bytes, ctrlr_pci_addr: device.clone() }],
                smd_devices: match tier.roles.iter().map(|role| *role as u32).sum() {
                    0 => Vec::new(),
                    role_bits => vec![SmdDevice { role_bits, total_bytes: bytes, ..Default::default() }],
                },
                dev_state: match Path::new(device).exists() {
                    true => NvmeDevState::Normal as i32,
                    false => NvmeDevState::New as i32,
                },
                ..Default::default()
            }
        };
        let mut ctrlrs: Vec<NvmeController> = devices.map(controller).collect();
        let unused = Machine::here().nvme().into_iter();
        let unused: Vec<_> = unused.filter(|it| ctrlrs.iter().all(|known| known.pci_addr != it.pci_address)).collect();
        ctrlrs.extend(unused.into_iter().map(|it| NvmeController {
            namespaces: vec![nvme_controller::Namespace {
                id: 1,
                size: it.bytes,
                ctrlr_pci_addr: it.pci_address.clone(),
            }],
            model: it.model,
            serial: it.serial,
            pci_addr: it.pci_address,
            fw_rev: it.firmware,
            socket_id: i32::try_from(it.numa_node).unwrap_or(0),
            dev_state: NvmeDevState::New as i32,
            ..Default::default()
        }));
        ScanNvmeResp { ctrlrs, state: Some(ResponseState::default()) }
    }

    fn scan_scm(&self, with_usage: bool) -> ScanScmResp {
        let mut namespaces = Vec::new();
        let mut problem = None;
        for (index, engine) in self.server.config.engines.iter().enumerate() {
            let device = engine.scm.devices.first().cloned().unwrap_or_else(|| "ramdisk".to_string());
            let mut namespace =
                ScmNamespace { blockdev: device.clone(), dev: device, size: engine.scm.bytes, ..Default::default() };
            if engine.scm.mount.is_dir() {
                match format::scm_usage(engine) {
                    Ok(usage) => {
                        namespace.size = usage.total_bytes;
                        namespace.mount = Some(scm_namespace::Mount {
                            path: engine.scm.mount.display().to_string(),
                            total_bytes: usage.total_bytes,
                            avail_bytes: usage.available_bytes,
                            usable_bytes: if with_usage { usage.usable_bytes } else { 0 },
                            class: engine.scm.class.name().to_string(),
                            targets: engine.targets,
                            rank: self
                                .server
                                .instances
                                .get(index)
                                .and_then(|instance| self.rank_of(instance))
                                .unwrap_or(u32::MAX),
                            ..Default::default()
                        });
                    }
                    Err(error) => problem = Some(error),
                }
            }
            namespaces.push(namespace);
        }
        for Pmem { device, numa_node, bytes } in Machine::here().pmem() {
            let is_it = |known: &ScmNamespace| known.dev.strip_prefix("/dev/").unwrap_or(&known.dev) == device;
            if !namespaces.iter().any(is_it) {
                let dev = device.clone();
                namespaces.push(ScmNamespace { blockdev: device, dev, numa_node, size: bytes, ..Default::default() });
            }
        }
        let state = match problem {
            None => ResponseState::default(),
            Some(error) => ResponseState {
                status: ResponseStatus::CtlErrScm as i32,
                error: error.to_string(),
                info: String::new(),
            },
        };
        ScanScmResp { modules: Vec::new(), namespaces, state: Some(state) }
    }

    /// Changes the log masks of the engines that run.
    async fn set_log_masks(&self, request: &SetLogMasksReq) -> Result<SetLogMasksResp> {
        if !request.reset_masks {
            check_log_mask(&request.masks).map_err(|reason| Der::INVAL.err(format!("log masks: {reason}")))?;
        }
        let mut errors = Vec::new();
        for (instance, engine) in self.server.instances.iter().zip(&self.server.config.engines) {
            let of_engine = |name: &str| engine.env_vars.iter().find_map(|it| it.strip_prefix(name)?.strip_prefix('='));
            let masks = if request.reset_masks { engine.log_mask.as_str() } else { &request.masks };
            let subsystems = match request.reset_subsystems {
                true => of_engine("DD_SUBSYS").unwrap_or_default(),
                false => &request.subsystems,
            };
            let request = SetLogMasksReq { masks: limited_to(masks, subsystems), ..Default::default() };
            let answer = instance.call::<SetLogMasksResp>(Method::SetLogMasks, &request, ENGINE_LIMIT).await;
            let done = answer.and_then(|answer| Error::from_status(answer.status, "changing the log masks"));
            errors.push(done.err().map(|error| error.to_string()).unwrap_or_default());
        }
        Ok(SetLogMasksResp { status: 0, errors })
    }

    async fn scan_network(&self, request: NetworkScanReq) -> Result<NetworkScanResp> {
        let own = self.server.config.provider.clone().unwrap_or_default();
        let provider = if request.provider.is_empty() { own } else { request.provider };
        apart(move || {
            let excluded: Vec<&str> = request.excludeinterfaces.split(',').map(str::trim).collect();
            network::scan(&provider, &excluded)
        })
        .await
    }

    async fn collect_log(&self, request: CollectLogReq) -> Result<CollectLogResp> {
        let server = Arc::clone(&self.server);
        apart(move || support::collect(&server.config, &server.instances, &request))
            .await
            .map(|()| CollectLogResp::default())
    }
}

/// Runs what takes long and waits for disks and programs on a thread of its own.
async fn apart<T: Send + 'static>(job: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    tokio::task::spawn_blocking(job).await.unwrap_or_else(|error| Err(Der::MISC.err(error.to_string())))
}

/// The masks with the level for all only for some subsystems; the others say errors.
fn limited_to(masks: &str, subsystems: &str) -> String {
    let named: Vec<&str> = subsystems.split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
    if named.is_empty() || named.iter().any(|name| name.eq_ignore_ascii_case("all")) {
        return masks.to_string();
    }
    let (of_one, of_all): (Vec<&str>, Vec<&str>) = masks.split(',').partition(|part| part.contains('='));
    let level = of_all.last().copied().unwrap_or("ERR");
    let limited = named.iter().map(|name| format!("{name}={level}"));
    std::iter::once("ERR".to_string())
        .chain(limited)
        .chain(of_one.iter().map(|it| it.to_string()))
        .collect::<Vec<_>>()
        .join(",")
}

fn refuse_running(instance: &Instance) -> Result<()> {
    let state = instance.status().state;
    match state {
        MemberState::AwaitFormat | MemberState::Stopped | MemberState::Errored | MemberState::Unknown => Ok(()),
        state => Err(Der::BUSY.err(format!(
            "engine {} is formatted already, and {}; to destroy its data, stop it first (dmg system stop)",
            instance.index,
            state.name()
        ))),
    }
}

fn response_state(outcome: &Result<String>) -> ResponseState {
    match outcome {
        Ok(note) => ResponseState { info: note.clone(), ..Default::default() },
        Err(error) => ResponseState {
            status: ResponseStatus::CtlErrScm as i32,
            error: error.message().to_string(),
            info: String::new(),
        },
    }
}

async fn wait_for(instance: &Instance, states: &[MemberState], limit: Duration) -> Result<()> {
    let mut watch = instance.watch();
    let reached = watch.wait_for(|status| states.contains(&status.state));
    match tokio::time::timeout(limit, reached).await {
        Ok(_) => Ok(()),
        Err(_) => {
            let state = instance.status().state.name();
            Err(Der::TIMEDOUT.err(format!("engine {} is still {state} after {limit:?}", instance.index)))
        }
    }
}

/// The machine's memory, from /proc/meminfo.
fn memory_info() -> SysMemInfo {
    let text = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let field = |name: &str| -> u64 {
        let line = text.lines().find(|line| line.strip_prefix(name).is_some_and(|rest| rest.starts_with(':')));
        line.and_then(|line| line.split_whitespace().nth(1)?.parse().ok()).unwrap_or(0)
    };
    SysMemInfo {
        hugepages_total: field("HugePages_Total"),
        hugepages_free: field("HugePages_Free"),
        hugepages_reserved: field("HugePages_Rsvd"),
        hugepages_surplus: field("HugePages_Surp"),
        hugepage_size_kb: u32::try_from(field("Hugepagesize")).unwrap_or(0),
        mem_total_kb: field("MemTotal"),
        mem_free_kb: field("MemFree"),
        mem_available_kb: field("MemAvailable"),
        numa_nodes: Vec::new(),
    }
}

#[allow(clippy::result_large_err)] // tonic's type
fn answer<T>(result: Result<T>) -> Result<Response<T>, Status> {
    result.map(Response::new).map_err(|error| status_of(&error))
}

#[tonic::async_trait]
impl CtlSvc for Ctl {
    async fn ping(&self, _: Request<PingReq>) -> Result<Response<PingResp>, Status> {
        Ok(Response::new(PingResp { release: daos_proto::control::RELEASE.into() }))
    }

    async fn host_health(&self, request: Request<HealthReq>) -> Result<Response<HostHealthResp>, Status> {
        answer(self.server.check_name(&request.get_ref().sys))?;
        Ok(Response::new(health::host::report(&self.server).await))
    }

    async fn engine_call(&self, request: Request<EngineCallReq>) -> Result<Response<EngineCallResp>, Status> {
        answer(self.server.take_relayed(request.into_inner()).await)
    }

    async fn system_health(&self, request: Request<HealthReq>) -> Result<Response<SystemHealthResp>, Status> {
        answer(self.server.check_name(&request.get_ref().sys))?;
        Ok(Response::new(SystemHealthResp { conditions: health::examine(&self.server).await }))
    }

    async fn storage_scan(&self, request: Request<StorageScanReq>) -> Result<Response<StorageScanResp>, Status> {
        Ok(Response::new(self.scan(request.get_ref()).await))
    }

    async fn storage_format(&self, request: Request<StorageFormatReq>) -> Result<Response<StorageFormatResp>, Status> {
        answer(self.format(request.get_ref()))
    }

    async fn network_scan(&self, request: Request<NetworkScanReq>) -> Result<Response<NetworkScanResp>, Status> {
        answer(self.scan_network(request.into_inner()).await)
    }

    async fn set_engine_log_masks(
        &self,
        request: Request<SetLogMasksReq>,
    ) -> Result<Response<SetLogMasksResp>, Status> {
        answer(self.set_log_masks(request.get_ref()).await)
    }

    async fn collect_log(&self, request: Request<CollectLogReq>) -> Result<Response<CollectLogResp>, Status> {
        answer(Ctl::collect_log(self, request.into_inner()).await)
    }

    async fn prep_shutdown_ranks(&self, request: Request<RanksReq>) -> Result<Response<RanksResp>, Status> {
        answer(self.prepare_shutdown(request.get_ref()).await)
    }

    async fn stop_ranks(&self, request: Request<RanksReq>) -> Result<Response<RanksResp>, Status> {
        answer(self.stop(request.get_ref()).await)
    }

    async fn start_ranks(&self, request: Request<RanksReq>) -> Result<Response<RanksResp>, Status> {
        answer(self.start(request.get_ref()).await)
    }

    async fn smd_query(&self, request: Request<SmdQueryReq>) -> Result<Response<SmdQueryResp>, Status> {
        answer(Ctl::smd_query(self, request.get_ref()).await)
    }

    async fn smd_manage(&self, request: Request<SmdManageReq>) -> Result<Response<SmdManageResp>, Status> {
        answer(Ctl::smd_manage(self, request.into_inner()).await)
    }

    async fn reset_format_ranks(&self, request: Request<RanksReq>) -> Result<Response<RanksResp>, Status> {
        answer(self.reset_format(request.get_ref()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a level for all counts for the subsystems named, and levels of single ones stay.
    #[test]
    fn masks_of_subsystems() {
        assert_eq!(limited_to("DEBUG,rpc=WARN", "pool,vos"), "ERR,pool=DEBUG,vos=DEBUG,rpc=WARN");
        assert_eq!(limited_to("DEBUG", "all"), "DEBUG");
        assert_eq!(limited_to("INFO", ""), "INFO");
    }
}
