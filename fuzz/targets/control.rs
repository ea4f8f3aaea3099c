//! Requests to the management service, decoded and answered by a daos_server without engines whose database has two ranks.
#![no_main]

use daos_fuzz::folder;
use daos_proto::mgmt::JoinReq;
use daos_proto::mgmt::mgmt_svc_server::MgmtSvcServer;
use daos_server::access::guard::Guard;
use daos_server::config;
use daos_server::daemon::{Running, bind_control, start};
use daos_server::mgmt::join::join;
use daos_server::system::replica::startup::History;
use http_body_util::Full;
use libfuzzer_sys::fuzz_target;
use std::cell::RefCell;
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Runtime};
use tonic::body::Body;
use tower::{Layer, ServiceExt};

/// By the first byte of an input; new ones come last. Left out is what has other hosts or programs do something for long, and
/// what makes the service refuse all others.
const METHODS: &[&str] = &[
    "PoolCreate",
    "PoolDestroy",
    "PoolQuery",
    "PoolQueryTarget",
    "PoolSetProp",
    "PoolGetProp",
    "PoolGetACL",
    "PoolOverwriteACL",
    "PoolUpdateACL",
    "PoolDeleteACL",
    "PoolExclude",
    "PoolDrain",
    "PoolReintegrate",
    "PoolEvict",
    "PoolExtend",
    "PoolUpgrade",
    "PoolRebuildStart",
    "PoolRebuildStop",
    "PoolSelfHealEval",
    "GetAttachInfo",
    "ListPools",
    "ListContainers",
    "ContSetOwner",
    "SystemQuery",
    "SystemStop",
    "SystemStart",
    "SystemExclude",
    "SystemDrain",
    "SystemRebuildManage",
    "SystemSelfHealEval",
    "SystemCleanup",
    "SystemSetAttr",
    "SystemGetAttr",
    "SystemSetProp",
    "SystemGetProp",
    "ClusterEvent",
    "SystemCheckQuery",
    "SystemCheckSetPolicy",
    "SystemCheckGetPolicy",
    "SystemCheckRepair",
];
/// Requests after which the server begins anew: some leave something behind.
const LIFE: u32 = 20_000;

struct Site {
    runtime: Runtime,
    running: Option<Running>,
    requests: u32,
}

/// A server whose database is in memory.
async fn serve() -> Running {
    let dir = folder("control");
    std::fs::remove_dir_all(&dir).expect("a folder of ours");
    std::fs::create_dir_all(dir.join("scm")).expect("a folder in memory");
    // Nothing is mounted on a folder that holds something.
    std::fs::write(dir.join("scm/fuzz"), "").expect("a file in memory");
    let text = format!(
        "port: 21801\nprovider: ofi+tcp\nmgmt_svc_replicas: [127.0.0.1]\nsocket_dir: {dir}\ntransport_config: {{allow_insecure: true}}\n\
         engines:\n- targets: 2\n  fabric_iface: lo\n  fabric_iface_port: 31316\n  storage:\n  - class: ram\n    scm_mount: {dir}/scm\n    \
         scm_size: 4\n",
        dir = dir.display()
    );
    let path = Path::new("daos_server.yml");
    let config = daos_proto::yaml::parse(&text, path).and_then(|raw| config::resolve(raw, path)).expect("a sound file");
    let listener = bind_control(&config).await.expect("a free port");
    let running = start(config, listener).await.expect("a server");
    running.server.open_system(History::None).expect("a database");
    let begun = Instant::now();
    while running.server.system().is_err() {
        assert!(begun.elapsed() < Duration::from_secs(15), "no leader");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    for index in 0..2 {
        // Nobody listens there.
        let request = JoinReq {
            uuid: uuid::Uuid::from_u128(1 + u128::from(index)).to_string(),
            rank: u32::MAX,
            uri: format!("ofi+tcp://127.0.0.1:{}", 31316 + index),
            nctxs: 3,
            addr: "127.0.0.1:1".into(),
            srv_fault_domain: format!("/host{index}"),
            idx: index,
            incarnation: 1,
            ..Default::default()
        };
        join(&running.server, request, None).await.expect("a member");
    }
    running
}

thread_local! {
    static SITE: RefCell<Site> = RefCell::new(Site {
        runtime: Builder::new_current_thread().enable_all().build().expect("a runtime"),
        running: None,
        requests: 0,
    });
}

fuzz_target!(|input: &[u8]| {
    let Some((kind, message)) = input.split_first() else { return };
    let Some(method) = METHODS.get(usize::from(*kind)) else { return };
    SITE.with_borrow_mut(|site| {
        site.requests += 1;
        if site.requests.is_multiple_of(LIFE)
            && let Some(running) = site.running.take()
        {
            site.runtime.block_on(running.kill());
        }
        if site.running.is_none() {
            site.running = Some(site.runtime.block_on(serve()));
        }
        let Some(running) = &site.running else { return };
        let mut body = vec![0];
        body.extend_from_slice(&(message.len() as u32).to_be_bytes());
        body.extend_from_slice(message);
        let request = http::Request::post(format!("/mgmt.MgmtSvc/{method}")).header("content-type", "application/grpc");
        let request = request.body(Body::new(Full::from(body))).expect("a request");
        let service = Guard::new(false, 1 << 20).layer(MgmtSvcServer::new(running.mgmt.clone()));
        let answer = site.runtime.block_on(service.oneshot(request)).unwrap_or_else(|never| match never {});
        assert!(answer.status().is_success());
    });
});
