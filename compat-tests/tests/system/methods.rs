//! Every method that daos_server, daos_agent and engines serve, by gRPC and dRPC, called well, wrongly and with malice.
//!
//! The methods and their messages come from the protocol's own descriptors. A good call must succeed, or stand in [`REFUSED`];
//! a value far out must be refused with a reason, or stand in [`TAKEN`]. So a new method or field that nobody has thought
//! about fails. What nobody asked for must be as before at the end.

mod requests;

use crate::harness::{System, text, tree};
use daos_common::Der;
use daos_proto::control::{Caller, Component, status::error_of};
use daos_proto::ctl::RanksReq;
use daos_proto::ctl::ctl_svc_client::CtlSvcClient;
use daos_proto::drpc::{Call, Client, Response, frame};
use daos_proto::mgmt::{PoolDestroyReq, PoolQueryReq};
use daos_proto::tonic::{Code, Status, body::Body, transport::Channel};
use http_body_util::{BodyExt, Full};
use protox::prost::Message;
use protox::prost_reflect::{DynamicMessage, Value};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use requests::{CONTAINER, Door, LABEL, STRAY, Target, targets};
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketAddrUnix, SocketType};
use std::io::{BufRead, BufReader, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};
use tower::ServiceExt;

/// How long any answer may take.
const LIMIT: Duration = Duration::from_secs(10);
/// Bytes of a request that the agent reads.
const AGENT_BYTES_MAX: usize = 64 << 10;

/// Where dRPC is served.
const SOCKETS: [Door; 3] = [Door::Agent, Door::Server, Door::Engine];

/// Good calls that this system refuses: why, and words of the test in which one succeeds; none for what nobody serves.
const REFUSED: &[(&str, &str, &str)] = &[
    ("/ctl.CtlSvc/CheckEngineRepair", "DER_NOSYS", ""),
    ("/ctl.CtlSvc/CollectLog", "DER_INVAL", r#""support", "collect-log""#),
    ("/ctl.CtlSvc/EngineCall", "DER_INVAL", "def leader_without_engine"),
    ("/ctl.CtlSvc/SmdManage", "DER_INVAL", r#""storage", "led""#),
    ("/ctl.CtlSvc/StorageFormat", "DER_MISC", r#""storage", "format""#),
    ("/ctl.CtlSvc/StorageNvmeAddDevice", "DER_NOSYS", ""),
    ("/ctl.CtlSvc/StorageNvmeRebind", "DER_NOSYS", ""),
    ("/mgmt.MgmtSvc/ClusterEvent", "DER_INVAL", "SWIM found rank 1 dead"),
    ("/mgmt.MgmtSvc/FaultInjectMgmtPoolFault", "DER_NOSYS", ""),
    ("/mgmt.MgmtSvc/FaultInjectPoolFault", "DER_NOSYS", ""),
    ("/mgmt.MgmtSvc/FaultInjectReport", "DER_NOSYS", ""),
    ("/mgmt.MgmtSvc/Join", "DER_INVAL", "System::start"),
    ("/mgmt.MgmtSvc/PoolDrain", "DER_RF", "def hosts_retire"),
    ("MGMT_POOL_DRAIN", "DER_RF", "def hosts_retire"),
    ("/mgmt.MgmtSvc/PoolRebuildStop", "DER_NONEXIST", r#"rebuild("stop")"#),
    ("/mgmt.MgmtSvc/SystemCheckDisable", "DER_ALREADY", r#""check", "disable""#),
    ("/mgmt.MgmtSvc/SystemCheckEnable", "DER_BUSY", r#""check", "enable""#),
    ("/mgmt.MgmtSvc/SystemCheckEngineReport", "DER_NOSYS", ""),
    ("/mgmt.MgmtSvc/SystemCheckRepair", "DER_NOTAPPLICABLE", r#""check", "repair""#),
    ("/mgmt.MgmtSvc/SystemCheckStart", "DER_NOTAPPLICABLE", r#""check", "start""#),
    ("/mgmt.MgmtSvc/SystemCheckStop", "DER_NOTAPPLICABLE", r#""check", "stop""#),
    ("/mgmt.MgmtSvc/SystemCleanup", "DER_INVAL", "mgmt.system_cleanup"),
    ("/mgmt.MgmtSvc/SystemDrain", "DER_NONEXIST", r#""system", "drain""#),
    ("/mgmt.MgmtSvc/SystemErase", "DER_BUSY", r#""system", "erase""#),
    ("/mgmt.MgmtSvc/SystemExclude", "DER_NONEXIST", r#""system", "exclude""#),
    ("/mgmt.MgmtSvc/SystemOkToStop", "DER_NONEXIST", "ok-to-stop"),
    ("/ms.Replicas/Tell", "DER_PROTO", "mgmt_svc_replicas"),
    ("CHK_DEREG_POOL", "DER_NOSYS", ""),
    ("CHK_LIST_POOL", "DER_NOSYS", ""),
    ("CHK_REG_POOL", "DER_NOSYS", ""),
    ("CHK_REPORT", "DER_NOSYS", ""),
    ("MGMT_BIO_HEALTH_QUERY", "DER_NONEXIST", r#""storage", "query""#),
    ("/mgmt.MgmtSvc/SystemEngineSecret", "DER_NOTAPPLICABLE", "enforces engine authentication"),
    ("MGMT_CHK_ACT", "DER_NOSYS", ""),
    ("MGMT_CHK_MEND", "DER_NOTAPPLICABLE", r#""check", "repair""#),
    ("MGMT_CHK_PROP", "DER_NOSYS", ""),
    ("MGMT_CHK_QUERY", "DER_NOSYS", ""),
    ("MGMT_CHK_SET_POLICY", "DER_NOSYS", ""),
    ("MGMT_CHK_START", "DER_NOSYS", ""),
    ("MGMT_CHK_STOP", "DER_NOSYS", ""),
    ("MGMT_DEV_ADD", "DER_NONEXIST", "add nvme"),
    ("MGMT_DEV_REPLACE", "DER_INVAL", r#""storage", "replace""#),
    ("MGMT_DEV_SET_FAULTY", "DER_NONEXIST", r#""storage", "set""#),
    ("MGMT_LED_MANAGE", "DER_NONEXIST", r#""storage", "led""#),
    ("MGMT_POOL_REBUILD_STOP", "DER_NONEXIST", r#"rebuild("stop")"#),
    ("MGMT_SETUP_CLIENT_TELEM", "DER_UNINIT", ""),
    ("SEC_AGENT_UNWRAP_KEY", "DER_INVAL", "container rekey"),
    ("SEC_AGENT_WRAP_KEY", "DER_INVAL", "container rekey"),
    ("SEC_VALIDATE_CREDS", "DER_INVAL", "Pool::connect"),
    ("SRV_CLUSTER_EVENT", "DER_INVAL", "SWIM found rank 1 dead"),
    ("SRV_NOTIFY_READY", "DER_MISC", "System::start"),
];

/// Fields that may have any value, or none, by the message they are in: hints, filters, wishes that come true in any case, and what
/// the management service replaces by what it knows.
const TAKEN: &[(&str, &str)] = &[
    ("", "sys svc_ranks force"),
    ("chk.LookReq", "pool"),
    // Adopting a pool that is no orphan does nothing.
    ("chk.MendReq", "adopt"),
    ("ctl.NetworkScanReq", "provider excludeinterfaces"),
    ("ctl.RanksReq", "ranks check_mode"),
    ("ctl.SetLogMasksReq", "masks streams subsystems reset_masks reset_streams reset_subsystems"),
    ("ctl.SmdDevReq", "mem_ratio"),
    ("ctl.SmdManageReq", "led"),
    ("ctl.SmdQueryReq", "omit_devices omit_pools include_bio_health uuid rank"),
    // Engines that run aren't replaced, and don't keep others of their host from it.
    ("ctl.StorageFormatReq", "replace"),
    ("ctl.StorageScanReq", "nvme scm"),
    ("mgmt.CheckGetPolicyReq", "classes last_used"),
    ("mgmt.CheckQueryReq", "shallow seqs"),
    ("mgmt.CheckSetPolicyReq", "flags"),
    ("mgmt.ContSetOwnerReq", "owner_user owner_group"),
    ("mgmt.EngineSecret", "enforced"),
    ("mgmt.GetAttachInfoReq", "all_ranks interface domain misses_rank"),
    ("mgmt.GetGroupStatusReq", "map_version"),
    ("mgmt.LeaderQueryReq", "hosts"),
    (
        "mgmt.PoolCreateReq",
        "uuid user user_group fault_domains num_svc_reps total_bytes tier_ratio num_ranks mem_ratio rank_targets",
    ),
    ("mgmt.PoolDestroyReq", "recursive"),
    ("mgmt.PoolEvictReq", "destroy force_destroy machine"),
    ("mgmt.PoolExtendReq", "tier_bytes fault_domains mem_ratio"),
    ("mgmt.PoolGetPropReq", "properties"),
    // An agent tells its log, not the program that ends.
    ("mgmt.PoolMonitorReq", "poolUUID poolHandleUUID jobid outlasts_agent"),
    ("mgmt.PoolQueryReq", "query_mask"),
    ("mgmt.PoolOkToStopReq", "ranks down_ranks remove"),
    ("mgmt.PoolResizeReq", "known_bytes"),
    ("mgmt.PoolRetireReq", "ranks"),
    ("mgmt.PoolReintReq", "tier_bytes mem_ratio keep_last_copy"),
    ("mgmt.PoolSelfHealEvalReq", "sys_prop_val"),
    ("mgmt.PoolUpgradeReq", "balance"),
    ("mgmt.SystemCleanupReq", "machine"),
    ("mgmt.SystemQueryReq", "ranks hosts state_mask"),
    ("mgmt.SystemStartReq", "ranks hosts ignore_admin_excluded"),
    ("shared.ClusterEventReq", "event"),
    ("srv.ListPoolsReq", "include_all"),
];

/// What is called last, since it may end engines, and behind it what may then empty their storage.
const LAST: &[&[&str]] = &[
    &["MGMT_SET_SECRET"],
    &["MGMT_GROUP_UPDATE"],
    &["MGMT_SET_RANK"],
    &["/ctl.CtlSvc/StopRanks", "/ctl.CtlSvc/ResetFormatRanks"],
    &["/mgmt.MgmtSvc/SystemStop", "/mgmt.MgmtSvc/SystemErase"],
    &["/mgmt.MgmtSvc/SystemStop", "/ctl.CtlSvc/StorageFormat"],
];

/// A system with two pools: one is kept, the other maltreated.
struct World {
    system: System,
    runtime: tokio::runtime::Runtime,
    channel: Channel,
    targets: Vec<Target>,
}

impl World {
    fn new() -> World {
        let system = System::start_in_memory(&["--targets", "1", "--size", "512M"]);
        system.tool("dmg", &["pool", "destroy", "dev", "--recursive", "--force"]);
        let made = system.tool("dmg", &["pool", "create", "kept", "--scm-size", "64MiB"]);
        assert!(made.status.success(), "{}", text(&made.stderr));
        let config = std::fs::read_to_string(&system.environment["DAOS_CONTROL_CONFIG"]).expect("dmg's configuration");
        let config = daos_launcher::config::parse(&config);
        let host = config["hostlist"][0].as_str().expect("a host");
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let channel = runtime.block_on(Caller::insecure(Component::Admin).connect(host)).expect("it listens");
        World { system, runtime, channel, targets: targets() }
    }

    fn socket(&self, door: Door) -> PathBuf {
        let name = match door {
            Door::Agent => "daos_agent.sock".to_owned(),
            Door::Server => "daos_server.sock".to_owned(),
            _ => format!("daos_engine_{}.sock", self.system.engines().first().copied().unwrap_or_default()),
        };
        PathBuf::from(&self.system.environment["DAOS_AGENT_DRPC_DIR"]).join(name)
    }

    /// Sends a gRPC body as it is.
    fn grpc(&self, method: &str, body: Vec<u8>) -> Result<Vec<u8>, Status> {
        let request = http::Request::post(method).header("content-type", "application/grpc").header("te", "trailers");
        let request = request.body(Body::new(Full::new(body.into()))).expect("a request");
        let call = async {
            let response =
                self.channel.clone().oneshot(request).await.map_err(|error| Status::unavailable(error.to_string()))?;
            if let Some(status) = Status::from_header_map(response.headers()) {
                return Err(status);
            }
            let body = response.into_body().collect().await.map_err(|error| Status::unavailable(error.to_string()))?;
            let status = body.trailers().and_then(Status::from_header_map);
            match status.unwrap_or_else(|| Status::aborted("no status")) {
                status if status.code() == Code::Ok => Ok(body.to_bytes()[PREFIX_BYTES..].to_vec()),
                status => Err(status),
            }
        };
        let answer = self.runtime.block_on(async { tokio::time::timeout(LIMIT, call).await });
        answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer")))
    }

    /// Calls a method. An error is the DER_ code, and what is said beside it.
    fn call(&self, target: &Target, message: &[u8]) -> Result<Option<DynamicMessage>, (Der, String)> {
        let error = |error: daos_common::Error| (error.code(), error.message().to_owned());
        let answer = match target.method {
            None => self.grpc(&target.name, framed(message)).map_err(|status| error(error_of(&status)))?,
            Some(method) => {
                let client = Client::connect(self.socket(target.door)).and_then(|mut client| {
                    client.set_timeout(Some(LIMIT))?;
                    client.call(method, message.to_vec())
                });
                // Whoever sends the agent more than any caller needs is cut off.
                let is_too_long = target.door == Door::Agent && message.len() >= AGENT_BYTES_MAX;
                client.map_err(|refusal| match is_too_long && refusal.code() == Der::UNREACH {
                    true => (Der::OVERFLOW, "it is too long".to_owned()),
                    false => error(refusal),
                })?
            }
        };
        let Some(kind) = &target.answer else { return Ok(None) };
        let answer = DynamicMessage::decode(kind.clone(), &answer[..]).expect("an answer of its type");
        failure(&answer).map_or(Ok(Some(answer)), Err)
    }

    fn target(&self, name: &str) -> &Target {
        self.targets.iter().find(|target| target.name == name).unwrap_or_else(|| panic!("no method {name}"))
    }

    /// Removes the victim; if the management service doesn't know it, at the engine.
    fn without_victim(&self) {
        for (method, id) in [("/mgmt.MgmtSvc/PoolDestroy", LABEL), ("MGMT_POOL_DESTROY", STRAY)] {
            let request = PoolDestroyReq { id: id.into(), force: true, recursive: true, ..Default::default() };
            if self.call(self.target(method), &request.encode_to_vec()).is_ok() {
                return;
            }
        }
    }

    /// Calls a method, and puts things right for the next call if it succeeds.
    fn try_call(&self, target: &Target, message: &[u8]) -> Result<Option<DynamicMessage>, (Der, String)> {
        let answer = self.call(target, message)?;
        if target.is_named("poolcreate") {
            self.without_victim();
        } else if target.is_named("pooldestroy") {
            self.with_new_victim();
        }
        Ok(answer)
    }

    fn with_new_victim(&self) {
        self.without_victim();
        let create = self.target("/mgmt.MgmtSvc/PoolCreate");
        self.call(create, &create.good()).expect("a pool");
    }

    /// Starts what is stopped, and waits until a pool can be made.
    fn wait_until_up(&self, after: &[&str]) {
        let began = Instant::now();
        let (start, create) = (self.target("/ctl.CtlSvc/StartRanks"), self.target("/mgmt.MgmtSvc/PoolCreate"));
        loop {
            let _ = self.call(start, &[]);
            self.without_victim();
            match self.call(create, &create.good()) {
                Ok(_) => return,
                Err(_) if began.elapsed() < 3 * LIMIT => {}
                Err((_, text)) => {
                    let log = std::fs::read_to_string(self.system.dir().join("log/server.log")).unwrap_or_default();
                    let mut last: Vec<String> = log.lines().rev().take(40).map(|it| format!("{it:.300}")).collect();
                    last.reverse();
                    panic!("the system doesn't come back after {after:?}: {text}\n{}", last.join("\n"));
                }
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// What must not change: members, settings, and the pool that nobody names.
    fn state(&self) -> Vec<DynamicMessage> {
        let kept = PoolQueryReq { id: "kept".into(), ..Default::default() }.encode_to_vec();
        let asked: [(&str, &[u8]); 7] = [
            ("SystemQuery", &[]),
            ("SystemGetProp", &[]),
            ("SystemGetAttr", &[]),
            ("SystemCheckGetPolicy", &[]),
            ("PoolGetProp", &kept),
            ("PoolGetACL", &kept),
            ("ListContainers", &kept),
        ];
        let ask = |(name, request): (&str, &[u8])| {
            self.call(self.target(&format!("/mgmt.MgmtSvc/{name}")), request).expect(name).expect("an answer")
        };
        asked.map(ask).into()
    }
}

/// Bytes before a message in a gRPC body: whether it is compressed, and its length.
const PREFIX_BYTES: usize = 5;

fn framed(message: &[u8]) -> Vec<u8> {
    [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat()
}

/// What an answer says of failures, wherever.
fn failure(answer: &DynamicMessage) -> Option<(Der, String)> {
    let text =
        |name| answer.get_field_by_name(name).and_then(|text| text.as_str().map(str::to_owned)).unwrap_or_default();
    answer.fields().find_map(|(field, value)| match (field.name(), value) {
        ("status" | "req_status", Value::I32(status)) if *status != 0 => {
            Some((Der::from_number(*status).unwrap_or(Der::MISC), String::new()))
        }
        ("errored", Value::Bool(true)) => Some((Der::MISC, text("msg"))),
        ("status", Value::EnumNumber(status)) if *status < 0 => Some((Der::MISC, text("error"))),
        (_, Value::Message(inner)) => failure(inner),
        (_, Value::List(list)) => list.iter().find_map(|item| failure(item.as_message()?)),
        _ => None,
    })
}

/// A process with a pool and a container open, from before anything happens.
struct Witness {
    process: Child,
    answers: BufReader<std::process::ChildStdout>,
}

impl Witness {
    fn new(system: &System) -> Witness {
        let mut command = system.command(env!("CARGO_BIN_EXE_access-probe"));
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("the probe runs");
        let answers = BufReader::new(process.stdout.take().expect("piped"));
        let mut witness = Witness { process, answers };
        witness.does("connect write kept");
        let container = witness.does("create");
        witness.does(&format!("open write {container}"));
        witness
    }

    /// What an action finds; it must succeed.
    fn does(&mut self, action: &str) -> String {
        writeln!(self.process.stdin.as_mut().expect("piped"), "{action}").expect("the probe listens");
        let mut answer = String::new();
        self.answers.read_line(&mut answer).expect("the probe answers");
        answer.strip_prefix("ok").unwrap_or_else(|| panic!("{action}: {answer}")).trim().to_owned()
    }
}

impl Drop for Witness {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Messages that aren't any, by what is wrong with them.
fn malformed(good: &[u8]) -> Vec<(&'static str, Vec<u8>)> {
    let mut made = vec![
        ("all bits set", vec![0xff; 64]),
        ("a field of 2^35 bytes", vec![0x0a, 0xff, 0xff, 0xff, 0xff, 0x7f]),
        ("groups within groups", vec![0x0b; 100_000]),
        ("a field without its value", [good, &[0x08]].concat()),
    ];
    if let Some((_, cut)) = good.split_last() {
        made.push(("its end is missing", cut.to_vec()));
    }
    made
}

/// gRPC bodies that aren't one message.
fn misframed(good: &[u8]) -> Vec<(&'static str, Vec<u8>)> {
    let (whole, mut compressed, mut long) = (framed(good), framed(good), framed(good));
    compressed[0] = 1;
    long[1] = 0xff;
    let cut = whole[..PREFIX_BYTES - 1].to_vec();
    vec![
        ("nothing", Vec::new()),
        ("half a prefix", cut),
        ("compressed by nothing", compressed),
        ("a length of 4 GB", long),
    ]
}

/// dRPC datagrams that are no call.
fn no_calls() -> Vec<Vec<u8>> {
    let datagram = |total: u64, bytes: u64, index: u32, count: u32, data: &[u8]| {
        [&total.to_le_bytes()[..], &bytes.to_le_bytes(), &index.to_le_bytes(), &count.to_le_bytes(), data].concat()
    };
    let call = |module, method| {
        let message = Call { module, method, sequence: -1, body: vec![0xff; 9] }.encode_to_vec();
        frame::datagrams(&message).expect("a short one").next().expect("one datagram")
    };
    vec![
        vec![0],
        vec![0xff; 1000],
        datagram(3, 3, 0, 0, b"abc"),
        datagram(3, 4, 0, 1, b"abc"),
        datagram(2, 3, 0, 1, b"abc"),
        datagram(3, 3, 1, 2, b"abc"),
        datagram(u64::MAX, 3, 0, u32::MAX, b"abc"),
        datagram(3, 3, 0, 1, b"abc"),
        call(99, 201),
        call(-1, i32::MIN),
        call(2, 201),
        call(2, i32::MAX),
        call(3, 302),
        call(0, 0),
    ]
}

fn connect(path: &std::path::Path) -> OwnedFd {
    let socket = rustix::net::socket(AddressFamily::UNIX, SocketType::SEQPACKET, None).expect("a socket");
    set_socket_timeout(&socket, Timeout::Recv, Some(LIMIT)).expect("a limit");
    rustix::net::connect(&socket, &SocketAddrUnix::new(path).expect("a path")).expect("somebody listens");
    socket
}

fn hear(socket: &OwnedFd) -> Vec<u8> {
    let mut answer = vec![0; 4096];
    let (_, length) = rustix::net::recv(socket, &mut answer[..], RecvFlags::empty()).expect("an answer, or the end");
    answer.truncate(length);
    answer
}

/// Aim: what is said to be called well elsewhere is.
#[test]
fn refused_methods_are_called_elsewhere() {
    let mut sources = String::new();
    for folder in ["compat-tests/tests/system", "compat-tests/src/access", "server/tests", "compat-tests/drills"] {
        for path in std::fs::read_dir(tree().join(folder)).expect(folder).map(|entry| entry.expect("an entry").path()) {
            if path.extension().is_some_and(|it| it == "rs" || it == "py") && !path.ends_with("methods.rs") {
                sources.push_str(&std::fs::read_to_string(&path).expect("a source"));
            }
        }
    }
    let absent = |(_, _, words): &&(&str, &str, &str)| !sources.contains(words);
    assert_eq!(REFUSED.iter().filter(absent).collect::<Vec<_>>(), [&("", "", ""); 0]);
}

/// Aim: no call, however wrong, brings a process down, keeps it busy, or changes what it doesn't name; each is answered with
/// a reason in time. Needs root, to be somebody else.
#[test]
fn every_method() {
    let world = World::new();
    let mut witness = Witness::new(&world.system);
    witness.does("write before");
    let silent = SOCKETS.map(|door| (connect(&world.socket(door)), connect(&world.socket(door))));
    for (_, half) in &silent {
        let begun = frame::datagrams(&[0; 200_000]).expect("two").next().expect("the first");
        rustix::net::send(half, &begun, SendFlags::empty()).expect("sent");
    }
    let processes = || ["daos_server", "daos_agent", "daos_engine"].map(|name| world.system.processes(name));
    let (before, running) = (world.state(), processes());

    let mut wrong = Vec::new();
    for target in world.targets.iter().filter(|target| !LAST.iter().any(|names| names[0] == target.name)) {
        if target.is_named("poolcreate") {
            world.without_victim();
        } else if target.is_about_pools() {
            world.with_new_victim();
        }
        if target.is_named("contsetowner") {
            world.system.tool("daos", &["container", "create", LABEL, CONTAINER]);
        }
        wrong.extend(call_well(&world, target));
        wrong.extend(call_wrongly(&world, target));
        wrong.extend(call_with_malice(&world, target));
        // At once, while the end of the log tells why.
        assert!(!wrong.iter().any(|it| it.contains("DER_TIMEDOUT")), "a call has no answer:\n{}", wrong.join("\n"));
    }
    for door in SOCKETS {
        for datagram in no_calls() {
            let socket = connect(&world.socket(door));
            rustix::net::send(&socket, &datagram, SendFlags::empty()).expect("sent");
            let answer = hear(&socket);
            let refused =
                answer.is_empty() || Response::decode(&answer[frame::HEADER_BYTES..]).expect("an answer").status != 0;
            assert!(refused, "{door:?} took {datagram:x?}");
        }
    }
    others_are_refused(&world);
    assert!(wrong.is_empty(), "{} calls went wrong:\n{}", wrong.len(), wrong.join("\n"));

    assert_eq!(world.state(), before);
    assert_eq!(processes(), running, "a process ended");
    assert_eq!(witness.does("read"), "before");
    witness.does("write after");
    assert_eq!(witness.does("read"), "after");
    for socket in silent.iter().flat_map(|(silent, half)| [silent, half]) {
        // That long a connection without a call is kept, and a little.
        set_socket_timeout(socket, Timeout::Recv, Some(Duration::from_secs(70))).expect("a limit");
        assert!(hear(socket).is_empty(), "whoever is silent is left alone");
    }
    drop(witness);
    end_engines(&world);
    let left = processes();
    assert_eq!((&left[0], &left[1]), (&running[0], &running[1]), "daos_server or daos_agent ended");
    let said = world.system.logs();
    // The second: a replica of a destroyed pool goes on.
    for words in ["panicked at", "cannot lead yet"] {
        assert!(!said.contains(words), "{}", said.lines().find(|line| line.contains(words)).unwrap_or_default());
    }
}

/// What may end engines or empty their storage does so at worst: the others go on, and the system can be used again.
fn end_engines(world: &World) {
    for names in LAST {
        for target in names.iter().map(|name| world.target(name)) {
            for (what, message) in target.extremes().into_iter().chain([("nothing".to_owned(), Vec::new())]) {
                let told =
                    world.call(target, &message).map_or_else(|(der, text)| is_told(target, der, &text), |_| true);
                // The engine may have ended before it could answer.
                assert!(told || target.door == Door::Engine, "{} {what}", target.name);
            }
        }
        world.wait_until_up(names);
    }
}

/// Makes the good call; what is wrong about its outcome.
fn call_well(world: &World, target: &Target) -> Option<String> {
    let refused = REFUSED.iter().find(|(name, ..)| *name == target.name);
    match (world.try_call(target, &target.good()), refused) {
        (Ok(_), None) => None,
        (Err((der, _)), Some((_, code, _))) if der.name() == *code => None,
        (answer, _) => {
            // An engine's answer has a code, and only its log the reason.
            let logs = world.system.logs();
            let logged = logs.lines().rfind(|line| line.contains(&target.name)).unwrap_or_default();
            Some(format!("{}: {:?} {logged:.500}", target.name, answer.map(drop)))
        }
    }
}

/// Makes the calls with one field each far out; which went wrong.
fn call_wrongly(world: &World, target: &Target) -> Vec<String> {
    let request = target.request.as_ref().map_or("", |request| request.full_name());
    let mut wrong = Vec::new();
    for (what, message) in target.extremes() {
        let mut taken = TAKEN.iter().filter(|(of, _)| *of == request || of.is_empty());
        let field = what.split(':').next().unwrap_or_default();
        let may_be = taken.any(|(_, fields)| fields.split(' ').any(|it| it == field));
        match world.try_call(target, &message) {
            Err((der, text)) if is_told(target, der, &text) => {}
            Ok(_) if may_be && !what.ends_with("no UTF-8") => {}
            answer => wrong.push(format!("{} {request} {what}: {:?}", target.name, answer.map(drop))),
        }
    }
    wrong
}

/// Whether a refusal says what is wrong: by its code, or in words. Some answers of dRPC have room for neither.
fn is_told(target: &Target, der: Der, text: &str) -> bool {
    let has_status = target.answer.as_ref().is_some_and(|answer| answer.get_field_by_name("status").is_some());
    match der {
        Der::UNREACH | Der::TIMEDOUT | Der::CANCELED => false,
        Der::MISC if target.door == Door::Port => !text.is_empty(),
        Der::MISC => !has_status,
        _ => true,
    }
}

/// Sends what is no request, and requests to where they don't belong; what went wrong.
fn call_with_malice(world: &World, target: &Target) -> Vec<String> {
    let mut wrong = Vec::new();
    let noise: [u8; 64] = StdRng::seed_from_u64(daos_seeds::seed()).random();
    for (what, message) in malformed(&target.good()).into_iter().chain([("noise", noise.to_vec())]) {
        let answer = world.call(target, &message);
        let is_taken = answer.is_ok() && target.request.is_some() && what != "noise";
        if is_taken || answer.as_ref().is_err_and(|(der, text)| !is_told(target, *der, text)) {
            wrong.push(format!("{} {what} {message:.64x?}: {:?}", target.name, answer.map(drop)));
        }
    }
    for (what, body) in misframed(&target.good()).into_iter().filter(|_| target.door == Door::Port) {
        match world.grpc(&target.name, body) {
            Err(status) if ![Code::Cancelled, Code::DeadlineExceeded, Code::Unavailable].contains(&status.code()) => {}
            answer => wrong.push(format!("{} {what}: {answer:?}", target.name)),
        }
    }
    // Whoever isn't to serve it doesn't.
    for door in SOCKETS.into_iter().filter(|door| *door != target.door) {
        let Some(method) = target.method else { continue };
        let answer = Client::connect(world.socket(door)).and_then(|mut client| client.call(method, target.good()));
        if !answer.as_ref().is_err_and(|error| error.code() == Der::NOSYS) {
            wrong.push(format!("{door:?} serves {method}: {answer:?}"));
        }
    }
    wrong
}

/// Users other than root reach the agent, and nobody else, even where folders let them through.
fn others_are_refused(world: &World) {
    if !crate::harness::is_root("its check of the sockets acts as another user") {
        return;
    }
    let mut folder = world.socket(Door::Agent);
    while folder.pop() && folder.starts_with(world.system.dir()) {
        let _ = std::fs::set_permissions(&folder, std::fs::Permissions::from_mode(0o755));
    }
    let paths = SOCKETS.map(|door| world.socket(door));
    let as_nobody = move || {
        // SAFETY: a plain system call; what files this thread may use is its own.
        unsafe { libc::setfsuid(65_534) };
        paths.map(|path| Client::connect(path).err().map(|error| error.code()))
    };
    let found = std::thread::spawn(as_nobody).join().expect("it ends");
    assert_eq!(found, [None, Some(Der::NO_PERM), Some(Der::NO_PERM)]);
}

/// Aim: requests to start an engine that is joining don't interrupt the join.
#[test]
fn start_during_join() {
    let world = World::new();
    world.call(world.target("/ctl.CtlSvc/StopRanks"), &[]).expect("it stops");
    let client = CtlSvcClient::new(world.channel.clone());
    let start = || {
        let mut client = client.clone();
        world
            .runtime
            .spawn(async move { tokio::time::timeout(3 * LIMIT, client.start_ranks(RanksReq::default())).await })
    };
    let mut calls = vec![start()];
    while !calls[0].is_finished() && calls.len() < 150 {
        std::thread::sleep(Duration::from_millis(2));
        calls.push(start());
    }
    let answer = world.runtime.block_on(calls.swap_remove(0)).expect("no panic").expect("it joins").expect("an answer");
    assert!(!answer.get_ref().results[0].errored, "{answer:?}");
}
