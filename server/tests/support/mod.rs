//! A server in this process, with engines that only speak dRPC: their process is a shell that sleeps.

use daos_common::Der;
use daos_launcher::config as launcher;
use daos_proto::Message;
use daos_proto::chk::LookResp;
use daos_proto::control::{Caller, Component, Ctl, Mgmt};
use daos_proto::ctl::{SmdDevReq, SmdDevResp, SmdDevice};
use daos_proto::drpc::{
    AsyncClient, AsyncHandler, Listener, Method, Module, Peer, Reply, Status, Ticketed, decode_body, serve,
};
use daos_proto::mgmt::*;
use daos_proto::srv::NotifyReadyReq;
use daos_server::config::{self, ServerConfig};
use daos_server::daemon;
use daos_server::daemon::Running;
use daos_server::system::member::MemberState;
use std::collections::{HashMap, VecDeque};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

/// Limit of whatever a test waits for.
pub const LIMIT: Duration = Duration::from_secs(20);

/// What fake engines remember and how they answer.
#[derive(Default)]
pub struct Script {
    pub group: HashMap<u32, GroupUpdateReq>,
    pub calls: Vec<Method>,
    pub create_status: i32,
    /// Whether the engine ends during the next creation.
    pub ends_in_creation: bool,
    /// During how many of the next creations, exclusions and changes of properties the pool's service loses its leader.
    pub interruptions: u32,
    /// Whether engines that start now say that they run for the checker.
    pub check_mode: bool,
    /// The answers to the next deletions of ACL entries. `None`: the engine ends meanwhile.
    pub acl_answers: VecDeque<Option<Ticketed<AclResp>>>,
    /// What the checker finds.
    pub look: LookResp,
    pub evict_status: i32,
    /// Of the last question about devices.
    pub mem_ratio: f32,
    pub destroy_status: i32,
    /// While it is locked, no destruction is answered.
    pub destroy_gate: Arc<tokio::sync::Mutex<()>>,
    pub containers: usize,
    pub last_create: Option<PoolCreateReq>,
}

impl Script {
    /// The status of a call that is interrupted, if the next one is.
    fn interruption(&mut self) -> Option<i32> {
        self.interruptions = self.interruptions.checked_sub(1)?;
        Some(Der::NOTLEADER.rc())
    }
}

struct FakeEngine {
    index: u32,
    script: Arc<Mutex<Script>>,
}

impl AsyncHandler for FakeEngine {
    fn modules(&self) -> &[Module] {
        &[Module::Mgmt]
    }

    async fn call(&self, _peer: Peer, method: Method, body: Vec<u8>) -> Reply {
        let gate = {
            let mut script = self.script.lock().unwrap();
            script.calls.push(method);
            Arc::clone(&script.destroy_gate)
        };
        if method == Method::PoolDestroy {
            drop(gate.lock().await);
        }
        let mut script = self.script.lock().unwrap();
        Ok(match method {
            Method::SetRank | Method::SetUp | Method::PrepShutdown => DaosResp { status: 0 }.encode_to_vec(),
            Method::GroupUpdate => {
                script.group.insert(self.index, decode_body(&body)?);
                GroupUpdateResp { status: 0 }.encode_to_vec()
            }
            Method::PoolCreate if std::mem::take(&mut script.ends_in_creation) => return Err(Status::Failure),
            Method::PoolCreate => {
                let request: PoolCreateReq = decode_body(&body)?;
                let svc_reps = request.ranks[..1].to_vec();
                script.last_create = Some(request);
                let status = script.interruption().unwrap_or(script.create_status);
                PoolCreateResp { status, svc_ldr: svc_reps[0], svc_reps, ..Default::default() }.encode_to_vec()
            }
            Method::Health => {
                daos_proto::ctl::EngineHealthResp { rank: self.index, ..Default::default() }.encode_to_vec()
            }
            Method::SetSecret => DaosResp::default().encode_to_vec(),
            Method::PoolDestroy => PoolDestroyResp { status: script.destroy_status }.encode_to_vec(),
            Method::PoolEvict => {
                let request: PoolEvictReq = decode_body(&body)?;
                PoolEvictResp { status: script.evict_status, count: i32::from(request.machine == "n1") }.encode_to_vec()
            }
            Method::PoolQuery => {
                let request: PoolQueryReq = decode_body(&body)?;
                let (uuid, query_mask) = (request.id, request.query_mask);
                PoolQueryResp { uuid, query_mask, total_targets: 2, version: 1, ..Default::default() }.encode_to_vec()
            }
            Method::SmdListDevs => {
                script.mem_ratio = decode_body::<SmdDevReq>(&body)?.mem_ratio;
                let device = SmdDevice { role_bits: 1, ..Default::default() };
                SmdDevResp { status: 0, devices: vec![device] }.encode_to_vec()
            }
            Method::PoolSetProp => PoolSetPropResp { status: script.interruption().unwrap_or(0) }.encode_to_vec(),
            Method::PoolExclude => PoolExcludeResp { status: script.interruption().unwrap_or(0) }.encode_to_vec(),
            Method::ChkLook => script.look.encode_to_vec(),
            Method::PoolDeleteAcl => script.acl_answers.pop_front().unwrap().ok_or(Status::Failure)?.encode_to_vec(),
            Method::PoolGetAcl => AclResp { status: 0, acl: None }.encode_to_vec(),
            Method::ListContainers => {
                let containers = vec![list_cont_resp::Cont::default(); script.containers];
                ListContResp { status: 0, containers }.encode_to_vec()
            }
            _ => return Err(Status::UnknownMethod),
        })
    }
}

/// A host: a server and its fake engines.
pub struct Host {
    pub running: Running,
    pub address: String,
    pub script: Arc<Mutex<Script>>,
    fakes: Vec<JoinHandle<()>>,
}

/// The configuration of a host with `engines` engines below `dir`; the first replica is `replica`, or itself.
pub async fn configure(dir: &Path, engines: usize, replica: Option<&str>) -> (ServerConfig, TcpListener) {
    let engine = |index| {
        let mut engine = launcher::engine(dir, index);
        launcher::add_tier(&mut engine, launcher::file_tier(dir, index, 16));
        // Nothing is mounted on a directory that holds something.
        std::fs::write(dir.join(format!("scm{index}/test")), "").unwrap();
        engine
    };
    let mut server = launcher::server(dir, (0..engines).map(engine));
    let address = launcher::address(&server);
    server["name"] = "test".into();
    server["mgmt_svc_replicas"] = [replica.unwrap_or(&address)].into();
    let listener = TcpListener::bind(address).await.unwrap();
    let path = dir.join("daos_server.yml");
    launcher::write(&path, &server);
    let mut config = config::load(&path).unwrap();
    let program = dir.join("engine.sh");
    std::fs::write(&program, "#!/bin/sh\nexec sleep 1000\n").unwrap();
    std::fs::set_permissions(&program, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    config.engine_program = Some(program);
    config.auto_format = true;
    (config, listener)
}

impl Host {
    /// Starts it; engines report as soon as their process runs.
    pub async fn start(config: ServerConfig, listener: TcpListener) -> Host {
        let address = listener.local_addr().unwrap().to_string();
        let socket_dir = config.socket_dir.clone();
        let running = daemon::start(config, listener).await.unwrap();
        let script = Arc::new(Mutex::new(Script::default()));
        let mut fakes = Vec::new();
        for instance in &running.server.instances {
            let index = instance.index as u32;
            let socket = socket_dir.join(format!("fake{index}.sock"));
            let drpc = Listener::bind(&socket, 0o600).unwrap();
            let fake = Arc::new(FakeEngine { index, script: Arc::clone(&script) });
            fakes.push(tokio::spawn(async move {
                let _ = serve(drpc, fake, std::future::pending()).await;
            }));
            let (mut watch, script) = (instance.watch(), Arc::clone(&script));
            let server_socket = socket_dir.join("daos_server.sock");
            fakes.push(tokio::spawn(async move {
                let mut last = None;
                loop {
                    let found = watch.wait_for(|status| status.pid.is_some() && status.pid != last).await;
                    let Some(pid) = found.ok().and_then(|status| status.pid) else { return };
                    last = Some(pid);
                    let ready = NotifyReadyReq {
                        uri: format!("ofi+tcp://127.0.0.1:{}", 40_000 + pid % 10_000),
                        nctxs: 3,
                        drpc_listener_sock: socket.display().to_string(),
                        instance_idx: index,
                        ntgts: 2,
                        check_mode: script.lock().unwrap().check_mode,
                        incarnation: u64::from(pid),
                        ..Default::default()
                    };
                    let mut client = AsyncClient::connect(&server_socket).unwrap();
                    client.call(Method::NotifyReady, ready.encode_to_vec()).await.unwrap();
                }
            }));
        }
        Host { running, address, script, fakes }
    }

    /// Waits until every engine is in `state`.
    pub async fn wait(&self, state: MemberState) {
        for instance in &self.running.server.instances {
            let mut watch = instance.watch();
            tokio::time::timeout(LIMIT, watch.wait_for(|status| status.state == state))
                .await
                .unwrap_or_else(|_| panic!("engine {} isn't {state:?}: {:?}", instance.index, instance.status()))
                .unwrap();
        }
    }

    /// Ranks of its engines.
    pub fn ranks(&self) -> Vec<u32> {
        self.running.server.instances.iter().filter_map(|instance| instance.status().rank).collect()
    }

    pub async fn mgmt(&self) -> Mgmt {
        Caller::insecure(Component::Admin).mgmt(&self.address).await.unwrap()
    }

    pub async fn ctl(&self) -> Ctl {
        Caller::insecure(Component::Admin).ctl(&self.address).await.unwrap()
    }

    pub async fn stop(self) {
        for fake in &self.fakes {
            fake.abort();
        }
        tokio::time::timeout(LIMIT, self.running.stop()).await.expect("the server didn't stop").unwrap();
    }
}

/// Waits until `condition` holds.
pub async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = tokio::time::Instant::now() + LIMIT;
    while !condition() {
        assert!(tokio::time::Instant::now() < deadline, "never: {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
