//! dmg against a management service that answers as a test wants.

use crate::cmd::pool;
use crate::config;
use crate::context::Context;
use clap::Parser;
use daos_common::props::{UpgradeStatus, po};
use daos_common::{Der, Error};
use daos_proto::control::{self, Caller, Component, status::status_of};
use daos_proto::ctl::ctl_svc_server::{CtlSvc, CtlSvcServer};
use daos_proto::ctl::{
    FabricInterface, NetworkScanReq, NetworkScanResp, PingReq, PingResp, ScanScmResp, ScmMountResult, ScmNamespace,
    SetLogMasksReq, SetLogMasksResp, StorageFormatReq, StorageFormatResp, StorageScanReq, StorageScanResp,
    scm_namespace::Mount,
};
use daos_proto::mgmt::mgmt_svc_server::{MgmtSvc, MgmtSvcServer};
use daos_proto::mgmt::*;
use std::sync::{Arc, Mutex};
use tonic::{Request, Response, Status};

#[derive(Default)]
struct Tank {
    created: Mutex<Vec<PoolCreateReq>>,
    /// The address of each rank's server.
    members: Mutex<Vec<String>>,
    /// The answer to a ping; none is that of a server without the method.
    release: Mutex<Option<&'static str>>,
    upgraded: Mutex<Upgraded>,
}

/// What a pool says after an upgrade was accepted.
#[derive(Default)]
struct Upgraded {
    version: u32,
    status: u64,
    /// The masks with which it was queried.
    query_masks: Vec<u64>,
}

#[tonic::async_trait]
impl MgmtSvc for Tank {
    async fn pool_create(&self, request: Request<PoolCreateReq>) -> Result<Response<PoolCreateResp>, Status> {
        assert_eq!(request.metadata().get(control::COMPONENT_KEY).unwrap(), "admin");
        let request = request.into_inner();
        let answer = PoolCreateResp {
            svc_reps: vec![0],
            tgt_ranks: vec![0],
            tier_bytes: request.tier_bytes.clone(),
            ..Default::default()
        };
        self.created.lock().unwrap().push(request);
        Ok(Response::new(answer))
    }

    async fn system_query(&self, _: Request<SystemQueryReq>) -> Result<Response<SystemQueryResp>, Status> {
        let member = |(rank, addr)| SystemMember { rank, addr, state: "joined".into(), ..Default::default() };
        let members = (0..).zip(self.members.lock().unwrap().clone()).map(member).collect();
        Ok(Response::new(SystemQueryResp { members, ..Default::default() }))
    }

    async fn pool_query(&self, request: Request<PoolQueryReq>) -> Result<Response<PoolQueryResp>, Status> {
        match request.get_ref().id.as_str() {
            "busy" => Ok(Response::new(PoolQueryResp { status: Der::BUSY.rc(), ..Default::default() })),
            "upgraded" => {
                let mut upgraded = self.upgraded.lock().unwrap();
                upgraded.query_masks.push(request.get_ref().query_mask);
                let pool_layout_ver = upgraded.version;
                let derived_state = pool_rebuild_status::State::Idle as i32;
                let rebuild = Some(PoolRebuildStatus { derived_state, ..Default::default() });
                Ok(Response::new(PoolQueryResp { pool_layout_ver, rebuild, ..Default::default() }))
            }
            id => Err(status_of(&Der::NONEXIST.err(format!("there is no pool {id}")))),
        }
    }

    async fn pool_upgrade(&self, _: Request<PoolUpgradeReq>) -> Result<Response<DaosResp>, Status> {
        Ok(Response::new(DaosResp::default()))
    }

    async fn pool_get_prop(&self, _: Request<PoolGetPropReq>) -> Result<Response<PoolGetPropResp>, Status> {
        let value = Some(pool_property::Value::Numval(self.upgraded.lock().unwrap().status));
        let properties = vec![PoolProperty { number: po::UPGRADE_STATUS, value }];
        Ok(Response::new(PoolGetPropResp { status: 0, properties }))
    }

    async fn pool_exclude(&self, request: Request<PoolExcludeReq>) -> Result<Response<PoolExcludeResp>, Status> {
        let PoolExcludeReq { rank, force, .. } = request.into_inner();
        let status = if rank < 2 || force { 0 } else { Der::RF.rc() };
        Ok(Response::new(PoolExcludeResp { status }))
    }
}

#[tonic::async_trait]
impl CtlSvc for Tank {
    async fn ping(&self, _: Request<PingReq>) -> Result<Response<PingResp>, Status> {
        let release = self.release.lock().unwrap().ok_or_else(|| Status::unimplemented("ping"))?;
        Ok(Response::new(PingResp { release: release.into() }))
    }

    async fn storage_scan(&self, _: Request<StorageScanReq>) -> Result<Response<StorageScanResp>, Status> {
        let mount = Mount { path: "/mnt/daos".into(), usable_bytes: 1000, rank: 0, ..Default::default() };
        let namespace = ScmNamespace { size: 2000, mount: Some(mount), ..Default::default() };
        let scm = ScanScmResp { namespaces: vec![namespace], ..Default::default() };
        Ok(Response::new(StorageScanResp { scm: Some(scm), ..Default::default() }))
    }

    async fn network_scan(&self, _: Request<NetworkScanReq>) -> Result<Response<NetworkScanResp>, Status> {
        let interface =
            FabricInterface { provider: "ofi+tcp".into(), device: "eth3".into(), netdevclass: 1, ..Default::default() };
        Ok(Response::new(NetworkScanResp { interfaces: vec![interface], numacount: 1, corespernuma: 12 }))
    }

    async fn set_engine_log_masks(
        &self,
        request: Request<SetLogMasksReq>,
    ) -> Result<Response<SetLogMasksResp>, Status> {
        let SetLogMasksReq { masks, reset_streams, .. } = request.into_inner();
        assert!(reset_streams);
        let errors = vec![String::new(), if masks == "ERR" { String::new() } else { "is down".into() }];
        Ok(Response::new(SetLogMasksResp { status: 0, errors }))
    }

    async fn storage_format(&self, _: Request<StorageFormatReq>) -> Result<Response<StorageFormatResp>, Status> {
        let mount = ScmMountResult { mntpoint: "/mnt/daos".into(), ..Default::default() };
        Ok(Response::new(StorageFormatResp { mrets: vec![mount], crets: vec![] }))
    }
}

async fn start() -> (Arc<Tank>, Context) {
    let tank = Arc::new(Tank::default());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut config = config::load(None).unwrap();
    config.caller = Caller::insecure(Component::Admin);
    config.hosts = vec![listener.local_addr().unwrap().to_string()];
    let server = tonic::transport::Server::builder()
        .add_service(MgmtSvcServer::from_arc(Arc::clone(&tank)))
        .add_service(CtlSvcServer::from_arc(Arc::clone(&tank)));
    tokio::spawn(server.serve_with_incoming(tokio_stream::wrappers::TcpListenerStream::new(listener)));
    (tank, Context { config, quiet: true })
}

#[derive(Parser)]
struct Line<T: clap::Args> {
    #[command(flatten)]
    command: T,
}

fn parse<T: clap::Args>(line: &str) -> T {
    Line::<T>::try_parse_from(format!("dmg {line}").split_whitespace()).unwrap().command
}

/// Aim: the request of a creation carries what the options say; a share is taken of what the hosts have free.
#[tokio::test]
async fn creation() {
    let (tank, context) = start().await;
    let line = "tank -z 50% -u joe -g users@ -P space_rb:7 -r 0";
    let outcome = parse::<pool::Create>(line).run(&context).await.unwrap();
    let request = tank.created.lock().unwrap().pop().unwrap();
    assert_eq!(
        (request.user.as_str(), request.user_group.as_str(), request.sys.as_str()),
        ("joe@", "users@", "daos_server")
    );
    assert_eq!((request.tier_bytes.as_slice(), request.ranks.as_slice()), (&[500, 0][..], &[0][..]));
    let numbers: Vec<u32> = request.properties.iter().map(|property| property.number).collect();
    assert_eq!(numbers, [3, 1]);
    assert_eq!(outcome.json["uuid"], request.uuid.as_str());

    parse::<pool::Create>("tank --size 8GiB -u a -g b").run(&context).await.unwrap();
    let request = tank.created.lock().unwrap().pop().unwrap();
    assert_eq!((request.total_bytes, request.tier_ratio.len(), request.acl.len()), (8 << 30, 0, 0));
    for bad in ["tank", "no/label -z 1G", "tank -z 1G -P label:x", "tank -z 1G -P nothing:1", "tank -z 1G -r 0 -k 1"] {
        assert_eq!(parse::<pool::Create>(bad).run(&context).await.unwrap_err().code(), Der::INVAL, "{bad}");
    }
}

/// Aim: DER codes arrive from both layers, and a server that isn't there is told with what to look at.
#[tokio::test]
async fn failures() {
    let (_tank, mut context) = start().await;
    let error = |result: Result<daos_cli::Outcome, Error>| result.unwrap_err();
    let missing = error(parse::<pool::Query>("pond").run(&context).await);
    assert!(missing.code() == Der::NONEXIST && missing.message().contains("there is no pool pond"), "{missing}");
    assert_eq!(error(parse::<pool::Query>("busy").run(&context).await).code(), Der::BUSY);
    assert_eq!(error(parse::<pool::Destroy>("pond").run(&context).await).code(), Der::NOSYS);
    context.config.hosts = vec!["127.0.0.1:1".into()];
    let unreachable = error(parse::<pool::Query>("pond").run(&context).await);
    assert!(unreachable.code() == Der::UNREACH && unreachable.message().contains("127.0.0.1:1"), "{unreachable}");
}

/// Aim: hosts that answer are shown, one that doesn't makes the command fail.
#[tokio::test]
async fn hosts() {
    use crate::cmd::storage;
    let (_tank, mut context) = start().await;
    let outcome = parse::<storage::Format>("--verbose").run(&context).await.unwrap();
    assert!(outcome.failure.is_none() && outcome.text.contains("/mnt/daos"), "{}", outcome.text);
    context.config.hosts.push("127.0.0.1:1".into());
    let outcome = parse::<storage::Scan>("-v").run(&context).await.unwrap();
    assert_eq!(outcome.failure.unwrap().code(), Der::UNREACH);
    assert!(outcome.text.contains("/mnt/daos") && outcome.text.contains("Errors:"), "{}", outcome.text);
    assert!(outcome.json["host_errors"]["127.0.0.1:1"].is_string());
}

/// Aim: what became of each rank is shown, and one that failed makes the command fail, with the remedy.
#[tokio::test]
async fn ranks_of_a_pool() {
    use crate::cmd::pool_ranks::Exclude;
    let (_tank, context) = start().await;
    let outcome = parse::<Exclude>("tank --ranks 0-3").run(&context).await.unwrap();
    assert_eq!(outcome.failure.map(|error| error.code()), Some(Der::RF));
    let errored: Vec<_> = (0..4).map(|at| outcome.json["results"][at]["errored"] == true).collect();
    assert_eq!(errored, [false, false, true, true]);
    assert!(outcome.text.contains("0-1") && outcome.text.contains("use -f"), "{}", outcome.text);
    assert!(parse::<Exclude>("tank --ranks 0-3 -f").run(&context).await.unwrap().failure.is_none());
}

#[derive(Parser)]
struct Group<T: clap::Subcommand> {
    #[command(subcommand)]
    command: T,
}

fn parse_group<T: clap::Subcommand>(line: &str) -> T {
    Group::<T>::try_parse_from(format!("dmg {line}").split_whitespace()).unwrap().command
}

/// Aim: a configuration has what the hosts have, and is for a system without certificates if this one is.
#[tokio::test]
async fn configuration_for_hosts() {
    use crate::cmd::generate::Config;
    let (_tank, context) = start().await;
    let made = parse_group::<Config>("generate -c ethernet -t -s -f 20000").run(&context).await.unwrap();
    for part in ["fabric_iface: eth3", "fabric_iface_port: 20000", "targets: 10", "allow_insecure: true", "class: ram"]
    {
        assert!(made.text.contains(part), "{part}: {}", made.text);
    }
    assert_eq!(made.json["engines"][0]["fabric_iface"], "eth3");
    assert!(made.text.contains("memory only"), "{}", made.text);
    let durable = parse_group::<Config>("generate").run(&context).await.unwrap();
    assert_eq!(durable.json["engines"][0]["storage"][1]["bdev_list"][0], "/var/daos/data0");
    assert_eq!(durable.json["control_metadata"]["path"], "/var/daos");
    let lacking = parse_group::<Config>("generate -s").run(&context).await.unwrap_err();
    assert!(lacking.message().contains("--use-tmpfs-scm"), "{lacking}");
}

/// Aim: an engine that couldn't change its masks is named, and makes the command fail.
#[tokio::test]
async fn log_masks() {
    use crate::cmd::server::Server;
    let (_tank, context) = start().await;
    let set = parse_group::<Server>("set-logmasks -m ERR").run(&context).await.unwrap();
    assert!(set.failure.is_none() && set.text.contains("updated successfully"), "{}", set.text);
    let partly = parse_group::<Server>("slm -m DEBUG").run(&context).await.unwrap();
    assert!(partly.failure.unwrap().message().contains("engine-0: updated, engine-1: is down"));
}

/// Aim: a verbose query has the release of each rank's server, also if that is older or hangs; the table that scripts parse has none.
#[tokio::test]
async fn releases_of_ranks() {
    use crate::cmd::system::Query;
    let ((new, context), (_old, of_old)) = (start().await, start().await);
    let hanging = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (own, old) = (context.config.hosts[0].clone(), of_old.config.hosts[0].clone());
    *new.members.lock().unwrap() = vec![own.clone(), own, old, hanging.local_addr().unwrap().to_string()];
    *new.release.lock().unwrap() = Some("0.7.1");

    let verbose = parse::<Query>("-v").run(&context).await.unwrap();
    assert_eq!(verbose.remark, "\nRank Release\n---- -------\n0-1  0.7.1\n2    before 0.3.0\n3    no answer\n");
    let releases = [1, 2, 3].map(|rank| verbose.json["members"][rank]["release_version"].as_str());
    assert_eq!(releases, [Some("0.7.1"), Some("before 0.3.0"), None]);
    assert!(verbose.failure.is_none() && verbose.text.lines().skip(2).all(|row| row.ends_with(" Joined")));
    assert_eq!(parse::<Query>("").run(&context).await.unwrap().remark, "");
}

/// Aim: an upgrade that a server of an older release accepts without carrying it out is an error, with any options.
#[tokio::test]
async fn ignored_upgrades() {
    use crate::cmd::maintain::Upgrade;
    use UpgradeStatus::{Completed, Failed, InProgress, NotStarted};
    let (tank, context) = start().await;
    for (options, version, status, complaint) in [
        ("", 4, NotStarted, Some("0.2 or older")),
        ("--wait", 4, NotStarted, Some("0.2 or older")),
        ("--balance", 5, NotStarted, Some("0.3 or older")),
        ("--balance --wait", 5, Completed, Some("0.3 or older")),
        ("", 4, Failed, Some("too full")),
        ("", 4, InProgress, None),
        ("", 5, NotStarted, None),
        ("--wait", 5, Completed, None),
        ("--balance", 5, InProgress, None),
        ("--balance --wait", 6, Completed, None),
    ] {
        *tank.upgraded.lock().unwrap() = Upgraded { version, status: status as u64, query_masks: vec![] };
        let error = parse::<Upgrade>(&format!("upgraded {options}")).run(&context).await.err();
        let is_right = match (&error, complaint) {
            (Some(error), Some(complaint)) => error.message().contains(complaint),
            (error, complaint) => error.is_none() && complaint.is_none(),
        };
        assert!(is_right, "{options:?} at version {version}, {status:?}: {error:?}");
        let asks_only_the_service = tank.upgraded.lock().unwrap().query_masks.iter().all(|mask| *mask == 4);
        assert!(options.contains("--wait") || asks_only_the_service, "{options:?} would wait for a rank that hangs");
    }
}
