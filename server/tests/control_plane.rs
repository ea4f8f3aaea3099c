//! Aim: the control plane over its real gRPC and dRPC, with fake engines behind it: joining, pools, format, stopping,
//! crashing.

mod support;

use daos_common::Der;
use daos_proto::chk::{PoolLook, RankLook, ServiceLook};
use daos_proto::control::status::error_of;
use daos_proto::ctl::{HealthReq, RanksReq, ScanNvmeReq, SmdQueryReq, StorageFormatReq, StorageScanReq};
use daos_proto::drpc::{Method, Ticket, Ticketed};
use daos_proto::mgmt::*;
use daos_proto::shared::{ClusterEventReq, RasEvent};
use daos_server::base::sys;
use daos_server::daemon;
use daos_server::system::member::MemberState;
use std::time::Duration;
use support::{Host, configure, until};
use tokio::net::TcpListener;

const GIB: u64 = 1 << 30;

fn create(label: &str) -> PoolCreateReq {
    let label = PoolProperty { number: 1, value: Some(pool_property::Value::Strval(label.into())) };
    PoolCreateReq { sys: "test".into(), properties: vec![label], tier_bytes: vec![GIB, 4 * GIB], ..Default::default() }
}

/// Aim: ranks count up over two hosts, rank 0 is engine 0 of the first; every engine gets the whole group map; ranks
/// stay through restarts.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn engines_of_two_hosts_join() {
    let (dir_a, dir_b) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (config, listener) = configure(dir_a.path(), 2, None).await;
    let again = config.clone();
    let a = Host::start(config, listener).await;
    a.wait(MemberState::Joined).await;
    let (config, listener) = configure(dir_b.path(), 2, Some(&a.address)).await;
    let b = Host::start(config, listener).await;
    b.wait(MemberState::Joined).await;
    assert_eq!(a.ranks()[0], 0);
    let mut all = [a.ranks(), b.ranks()].concat();
    all.sort_unstable();
    assert_eq!(all, [0, 1, 2, 3]);
    for host in [&a, &b] {
        for index in 0..2 {
            until("the whole group map on every engine", || {
                host.script.lock().unwrap().group.get(&index).is_some_and(|map| map.engines.len() == 4)
            })
            .await;
        }
    }
    let attach = GetAttachInfoReq { sys: "test".into(), all_ranks: true, ..Default::default() };
    let info = a.mgmt().await.get_attach_info(attach).await.unwrap().into_inner();
    assert_eq!(info.rank_uris.len(), 4);
    let mut ms_ranks = info.ms_ranks.clone();
    ms_ranks.sort_unstable();
    let mut of_a = a.ranks();
    of_a.sort_unstable();
    assert_eq!((ms_ranks, info.client_net_hint.unwrap().provider.as_str()), (of_a.clone(), "ofi+tcp"));

    let not_here = b.mgmt().await.list_pools(ListPoolsReq::default()).await.unwrap_err();
    assert_eq!(error_of(&not_here).code(), Der::NOTREPLICA);
    assert!(not_here.message().contains(&a.address), "{not_here}");

    let ranks = a.ranks();
    let address = a.address.clone();
    a.stop().await;
    let a = Host::start(again, TcpListener::bind(&address).await.unwrap()).await;
    a.wait(MemberState::Joined).await;
    assert_eq!(a.ranks(), ranks);
    b.stop().await;
    a.stop().await;
}

/// Aim: engines hear how much of new pools' metadata is in memory; only metadata on SSD gives devices roles.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn devices() {
    let dir = tempfile::tempdir().unwrap();
    let (config, listener) = configure(dir.path(), 2, None).await;
    let host = Host::start(config, listener).await;
    host.wait(MemberState::Joined).await;
    let mut ctl = host.ctl().await;
    let nvme = Some(ScanNvmeReq { mem_ratio: 0.5, ..Default::default() });
    ctl.storage_scan(StorageScanReq { nvme, scm: None }).await.unwrap();
    assert_eq!(host.script.lock().unwrap().mem_ratio, 0.5);
    let all = SmdQueryReq { rank: u32::MAX, omit_pools: true, ..Default::default() };
    let ranks = ctl.smd_query(all).await.unwrap().into_inner().ranks;
    let roles: Vec<u32> = ranks.iter().flat_map(|rank| &rank.devices).map(|device| device.role_bits).collect();
    assert_eq!(roles, [0, 0]);
    host.stop().await;
}

/// Aim: an engine whose server couldn't be reached, or whose place would keep pools from being made, doesn't join.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn engines_that_do_not_fit_stay_out() {
    let dir = tempfile::tempdir().unwrap();
    let (config, listener) = configure(dir.path(), 1, None).await;
    let host = Host::start(config, listener).await;
    host.wait(MemberState::Joined).await;
    let mut mgmt = host.mgmt().await;
    let good = JoinReq {
        uuid: "0b5e55ed-0000-4000-8000-000000000001".into(),
        rank: u32::MAX,
        uri: "ofi+tcp://127.0.0.1:1".into(),
        addr: "127.0.0.1:1".into(),
        srv_fault_domain: "/elsewhere".into(),
        ..Default::default()
    };
    let at = |addr: &str| JoinReq { addr: addr.into(), ..good.clone() };
    let on = |path: &str| JoinReq { srv_fault_domain: path.into(), ..good.clone() };
    let long = JoinReq { uri: format!("ofi+tcp://{}", "x".repeat(1 << 20)), ..good.clone() };
    for bad in [at(""), at("elsewhere"), at(":1"), on(""), on("/rack/elsewhere"), long] {
        let refusal = error_of(&mgmt.join(bad).await.unwrap_err());
        assert_eq!(refusal.code(), Der::INVAL, "{refusal}");
    }
    assert_eq!(mgmt.join(good).await.unwrap().into_inner().rank, 1);
    host.stop().await;
}

/// Aim: a pool's life, and each refusal on the way.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pools() {
    let dir = tempfile::tempdir().unwrap();
    let (config, listener) = configure(dir.path(), 2, None).await;
    let host = Host::start(config, listener).await;
    host.wait(MemberState::Joined).await;
    let mut mgmt = host.mgmt().await;

    let made = mgmt.pool_create(create("tank")).await.unwrap().into_inner();
    assert_eq!((made.status, made.tgt_ranks.clone(), made.tier_bytes), (0, vec![0, 1], vec![GIB, 4 * GIB]));
    let sent = host.script.lock().unwrap().last_create.clone().unwrap();
    assert_eq!((sent.ranks, sent.tier_bytes, sent.total_bytes), (vec![0, 1], vec![GIB, 4 * GIB], 0));
    // Flags; root with one host; the host with two ranks; the ranks.
    assert_eq!(sent.fault_domains, [0, 2, 1, 1, 1, 2, 2, 0, 1]);

    let total = PoolCreateReq {
        total_bytes: 100 * GIB,
        tier_ratio: vec![0.06, 0.94],
        tier_bytes: vec![],
        num_ranks: 1,
        ..create("total")
    };
    let made = mgmt.pool_create(total).await.unwrap().into_inner();
    assert_eq!((made.tgt_ranks.len(), made.tier_bytes), (1, vec![6 * GIB, 94 * GIB]));

    for (request, code, part) in [
        (create("tank"), Der::EXIST, "tank"),
        (create("no spaces"), Der::INVAL, "label"),
        (PoolCreateReq { properties: vec![], ..create("x") }, Der::INVAL, "label is missing"),
        (PoolCreateReq { ranks: vec![0, 7], ..create("x") }, Der::INVAL, "7"),
        (PoolCreateReq { num_ranks: 3, ..create("x") }, Der::INVAL, "3 ranks"),
        (PoolCreateReq { tier_bytes: vec![1, 0], ..create("x") }, Der::INVAL, "too small"),
        (PoolCreateReq { num_svc_reps: 3, ..create("x") }, Der::INVAL, "service replicas"),
        (PoolCreateReq { sys: "other".into(), ..create("x") }, Der::CONTROL_INCOMPAT, "other"),
    ] {
        let error = error_of(&mgmt.pool_create(request).await.unwrap_err());
        assert!(error.code() == code && error.message().contains(part), "{error:?} lacks {part:?}");
    }

    host.script.lock().unwrap().create_status = Der::NOSPACE.rc();
    let refused = error_of(&mgmt.pool_create(create("full")).await.unwrap_err());
    assert_eq!(refused.code(), Der::NOSPACE);
    host.script.lock().unwrap().create_status = 0;
    let list = mgmt.list_pools(ListPoolsReq::default()).await.unwrap().into_inner();
    let labels: Vec<_> = list.pools.iter().map(|pool| pool.label.as_str()).collect();
    assert!(labels.len() == 2 && !labels.contains(&"full"), "{labels:?}");

    let query = PoolQueryReq { id: "tank".into(), ..Default::default() };
    let state = mgmt.pool_query(query).await.unwrap().into_inner();
    assert_eq!((state.label.as_str(), state.state(), state.svc_reps), ("tank", PoolServiceState::Ready, vec![0]));
    // Who names nothing is told of space, rebuild and ranks out of service.
    assert_eq!(state.query_mask, 0b1011);
    let unknown = mgmt.pool_query(PoolQueryReq { id: "tonk".into(), ..Default::default() }).await.unwrap_err();
    assert_eq!(error_of(&unknown).code(), Der::NONEXIST);

    let label = PoolProperty { number: 1, value: Some(pool_property::Value::Strval("barrel".into())) };
    let rename = PoolSetPropReq { id: "tank".into(), properties: vec![label], ..Default::default() };
    mgmt.pool_set_prop(rename).await.unwrap();
    mgmt.pool_get_acl(GetAclReq { id: "barrel".into(), ..Default::default() }).await.unwrap();

    let cleanup = SystemCleanupReq { machine: "n1".into(), ..Default::default() };
    let cleaned = mgmt.system_cleanup(cleanup).await.unwrap().into_inner().results;
    assert_eq!(cleaned.iter().map(|pool| (pool.status, pool.count)).collect::<Vec<_>>(), [(0, 1), (0, 1)]);
    assert_eq!(error_of(&mgmt.system_cleanup(SystemCleanupReq::default()).await.unwrap_err()).code(), Der::INVAL);

    let destroy = PoolDestroyReq { id: "barrel".into(), ..Default::default() };
    host.script.lock().unwrap().containers = 2;
    let full = error_of(&mgmt.pool_destroy(destroy.clone()).await.unwrap_err());
    assert!(full.code() == Der::BUSY && full.message().contains("--recursive"), "{full}");
    host.script.lock().unwrap().evict_status = Der::BUSY.rc();
    let recursive = PoolDestroyReq { recursive: true, ..destroy };
    let busy = error_of(&mgmt.pool_destroy(recursive.clone()).await.unwrap_err());
    assert!(busy.code() == Der::BUSY && busy.message().contains("--force"), "{busy}");
    // A rank is down: what is left is destroyed later, without another request.
    host.script.lock().unwrap().destroy_status = Der::UNREACH.rc();
    let forced = PoolDestroyReq { force: true, ..recursive };
    let partly = error_of(&mgmt.pool_destroy(forced).await.unwrap_err());
    assert!(partly.code() == Der::UNREACH && partly.message().contains("without another request"), "{partly}");
    assert_eq!(mgmt.list_pools(ListPoolsReq::default()).await.unwrap().into_inner().pools.len(), 2);
    let going = error_of(&mgmt.pool_create(create("barrel")).await.unwrap_err());
    assert!(going.code() == Der::AGAIN && going.message().contains("being destroyed"), "{going}");
    let rename = PoolSetPropReq { id: "total".into(), properties: create("barrel").properties, ..Default::default() };
    assert_eq!(error_of(&mgmt.pool_set_prop(rename).await.unwrap_err()).code(), Der::AGAIN);
    host.script.lock().unwrap().destroy_status = 0;
    let gone = async {
        while mgmt.list_pools(ListPoolsReq::default()).await.unwrap().into_inner().pools.len() > 1 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(support::LIMIT, gone).await.unwrap();
    host.stop().await;
}

/// Aim: a creation that fails with `NOTLEADER`, as on an engine of 0.3, or whose engine ends, is undone and can be repeated.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_creation_is_undone() {
    let dir = tempfile::tempdir().unwrap();
    let (config, listener) = configure(dir.path(), 1, None).await;
    let host = Host::start(config, listener).await;
    host.wait(MemberState::Joined).await;
    let mut mgmt = host.mgmt().await;
    host.script.lock().unwrap().interruptions = 1;
    assert_eq!(error_of(&mgmt.pool_create(create("tank")).await.unwrap_err()).code(), Der::NOTLEADER);
    assert!(host.script.lock().unwrap().calls.contains(&Method::PoolDestroy));
    host.script.lock().unwrap().ends_in_creation = true;
    let ended = error_of(&mgmt.pool_create(create("tank")).await.unwrap_err());
    assert!(ended.code() == Der::UNREACH && ended.message().contains("engine 0 has ended"), "{ended}");
    assert_eq!(mgmt.list_pools(ListPoolsReq::default()).await.unwrap().into_inner().pools, []);
    mgmt.pool_create(create("tank")).await.unwrap();
    host.stop().await;
}

/// Aim: an engine that stalls with a destruction until it is excluded is killed. It could otherwise destroy a later pool with that UUID.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_engine_that_stalls_with_a_destruction_is_killed() {
    let dir = tempfile::tempdir().unwrap();
    let (config, listener) = configure(dir.path(), 2, None).await;
    let host = Host::start(config, listener).await;
    host.wait(MemberState::Joined).await;
    let (mut mgmt, mut other) = (host.mgmt().await, host.mgmt().await);
    mgmt.pool_create(PoolCreateReq { ranks: vec![1], ..create("tank") }).await.unwrap();
    let pids = || Vec::from_iter(host.running.server.instances.iter().map(|instance| instance.status().pid));
    let (before, gate) = (pids(), host.script.lock().unwrap().destroy_gate.clone());

    let closed = gate.lock().await;
    let destroyed =
        tokio::spawn(
            async move { other.pool_destroy(PoolDestroyReq { id: "tank".into(), ..Default::default() }).await },
        );
    until("the request to arrive", || host.script.lock().unwrap().calls.contains(&Method::PoolDestroy)).await;
    mgmt.system_exclude(SystemExcludeReq { ranks: "0".into(), ..Default::default() }).await.unwrap();
    until("engine 0 to end", || pids()[0] != before[0]).await;
    drop(closed);
    destroyed.await.unwrap().unwrap();
    assert_eq!(pids()[1], before[1]);
    host.stop().await;
}

/// Aim: a leader that dies with a deletion may have made it, so its successor's refusal isn't passed on. That of the same leader is.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn change_whose_leader_dies_is_undecided() {
    let dir = tempfile::tempdir().unwrap();
    let (config, listener) = configure(dir.path(), 1, None).await;
    let host = Host::start(config, listener).await;
    host.wait(MemberState::Joined).await;
    let mut mgmt = host.mgmt().await;
    mgmt.pool_create(create("tank")).await.unwrap();
    let ticket = |rank, number| {
        Some(Ticketed { message: AclResp::default(), ticket: Some(Ticket { rank, tenure_hlc: 1, number }) })
    };
    let answer = |status| Some(Ticketed { message: AclResp { status, acl: None }, ticket: None });
    let refusal = answer(Der::NONEXIST.rc());
    for (answers, expected) in [
        (vec![ticket(0, 1), ticket(0, 2), refusal.clone()], Err(Der::NONEXIST)),
        (vec![ticket(0, 1), ticket(1, 1), ticket(1, 2), refusal.clone()], Err(Der::NOTLEADER)),
        (vec![ticket(0, 1), ticket(1, 1), ticket(1, 2), answer(0)], Ok(())),
        (vec![ticket(0, 1), None, ticket(1, 1), refusal], Err(Der::NOTLEADER)),
        (vec![None, None, ticket(1, 1), answer(0)], Ok(())),
        // A leader of 0.3 takes no tickets.
        (vec![None, answer(Der::NONEXIST.rc())], Err(Der::NOTLEADER)),
        (vec![ticket(0, 1), None, None, ticket(1, 1), answer(0)], Ok(())),
    ] {
        host.script.lock().unwrap().acl_answers = answers.into();
        let request = DeleteAclReq { id: "tank".into(), principal: "u:ann@".into(), ..Default::default() };
        assert_eq!(mgmt.pool_delete_acl(request).await.map(drop).map_err(|status| error_of(&status).code()), expected);
    }
    host.stop().await;
}

/// Aim: the checker repeats an exclusion and a change of the label at the next leader of the pool's service.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_repairs_are_repeated() {
    let dir = tempfile::tempdir().unwrap();
    let (config, listener) = configure(dir.path(), 1, None).await;
    let host = Host::start(config, listener).await;
    host.wait(MemberState::Joined).await;
    let mut mgmt = host.mgmt().await;
    let uuid = "a".repeat(32);
    mgmt.pool_create(PoolCreateReq { uuid: uuid.clone(), ..create("tank") }).await.unwrap();
    mgmt.system_stop(SystemStopReq::default()).await.unwrap();
    host.script.lock().unwrap().check_mode = true;
    mgmt.system_check_enable(CheckEnableReq::default()).await.unwrap();

    for (label, damaged_targets, repair) in
        [("pond", vec![], Method::PoolSetProp), ("tank", vec![1], Method::PoolExclude)]
    {
        let service =
            ServiceLook { leads: true, replicas: vec![0], ranks: vec![0], label: label.into(), ..Default::default() };
        let pool = PoolLook { uuid: uuid.clone(), damaged_targets, service: Some(service), ..Default::default() };
        host.script.lock().unwrap().look.ranks = vec![RankLook { pools: vec![pool], ..Default::default() }];
        host.script.lock().unwrap().interruptions = 2;
        mgmt.system_check_start(CheckStartReq::default()).await.unwrap();
        let ended = async {
            loop {
                let check = mgmt.system_check_query(CheckQueryReq::default()).await.unwrap().into_inner();
                if check.ins_status() != daos_proto::chk::CheckInstStatus::CisRunning {
                    return check.reports;
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let reports = tokio::time::timeout(support::LIMIT, ended).await.unwrap();
        assert_eq!(reports.iter().map(|report| report.result).collect::<Vec<_>>(), [0], "{reports:?}");
        assert_eq!(host.script.lock().unwrap().calls.iter().filter(|call| **call == repair).count(), 3);
        // Waits until the check has released its lock.
        mgmt.system_check_stop(CheckStopReq::default()).await.unwrap();
    }
    host.stop().await;
}

/// Aim: a pool that is made anew under the UUID of a half destroyed one stays, though the service was about to finish that.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pool_made_anew_stays() {
    let dir = tempfile::tempdir().unwrap();
    let (config, listener) = configure(dir.path(), 1, None).await;
    let host = Host::start(config, listener).await;
    host.wait(MemberState::Joined).await;
    let (mut mgmt, mut other) = (host.mgmt().await, host.mgmt().await);
    let pool = |label: &str| PoolCreateReq { uuid: label.repeat(32), ..create(label) };
    host.script.lock().unwrap().destroy_status = Der::UNREACH.rc();
    for label in ["a", "b"] {
        mgmt.pool_create(pool(label)).await.unwrap();
        mgmt.pool_destroy(PoolDestroyReq { id: label.into(), ..Default::default() }).await.unwrap_err();
    }

    let gate = host.script.lock().unwrap().destroy_gate.clone();
    let closed = gate.lock().await;
    host.script.lock().unwrap().destroy_status = 0;
    host.script.lock().unwrap().calls.clear();
    until("the service to go on with a", || host.script.lock().unwrap().calls.contains(&Method::PoolDestroy)).await;
    let anew = tokio::spawn(async move { other.pool_create(pool("b")).await.unwrap().into_inner().status });
    // For the request to arrive.
    tokio::time::sleep(Duration::from_millis(200)).await;
    drop(closed);
    assert_eq!(anew.await.unwrap(), 0);
    // It comes behind whatever the service does about b.
    mgmt.pool_create(pool("c")).await.unwrap();
    let pools = mgmt.list_pools(ListPoolsReq::default()).await.unwrap().into_inner().pools;
    assert!(pools.iter().any(|pool| pool.label == "b" && pool.state == "Ready"), "{pools:?}");
    host.stop().await;
}

/// Aim: nothing works before format, and says so; format is refused where it would destroy something.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn format() {
    let dir = tempfile::tempdir().unwrap();
    let (mut config, listener) = configure(dir.path(), 1, None).await;
    config.auto_format = false;
    let host = Host::start(config, listener).await;
    host.wait(MemberState::AwaitFormat).await;
    let (mut mgmt, mut ctl) = (host.mgmt().await, host.ctl().await);
    let early = mgmt.system_query(SystemQueryReq::default()).await.unwrap_err();
    assert!(error_of(&early).code() == Der::NO_SERVICE && early.message().contains("dmg storage format"), "{early}");

    let formatted = ctl.storage_format(StorageFormatReq::default()).await.unwrap().into_inner();
    assert_eq!(formatted.mrets[0].state.as_ref().unwrap().error, "");
    assert_eq!(formatted.crets.len(), 1);
    host.wait(MemberState::Joined).await;
    let first = mgmt.system_query(SystemQueryReq::default()).await.unwrap().into_inner();
    assert_eq!((first.members[0].rank, first.members[0].state.as_str()), (0, "joined"));
    let scan = ctl.storage_scan(StorageScanReq::default()).await.unwrap().into_inner();
    assert_eq!(scan.scm.unwrap().namespaces[0].mount.as_ref().unwrap().rank, 0);

    let running = ctl.storage_format(StorageFormatReq { reformat: true, ..Default::default() }).await.unwrap();
    assert!(running.into_inner().mrets[0].state.as_ref().unwrap().error.contains("stop it first"));
    let stopped = mgmt.system_stop(SystemStopReq::default()).await.unwrap().into_inner();
    assert!(!stopped.results[0].errored, "{stopped:?}");
    let query = mgmt.system_query(SystemQueryReq::default()).await.unwrap().into_inner();
    assert_eq!(query.members[0].state, "stopped");
    let twice = ctl.storage_format(StorageFormatReq::default()).await.unwrap().into_inner();
    assert!(twice.mrets[0].state.as_ref().unwrap().error.contains("--force"));
    let again = ctl.storage_format(StorageFormatReq { reformat: true, ..Default::default() }).await.unwrap();
    assert_eq!(again.into_inner().mrets[0].state.as_ref().unwrap().error, "");
    host.wait(MemberState::Joined).await;
    let second = mgmt.system_query(SystemQueryReq::default()).await.unwrap().into_inner();
    assert_ne!(second.members[0].uuid, first.members[0].uuid);
    host.stop().await;
}

/// Aim: a crashed engine is started again, rejoins with its rank; stop and start go through the management service.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crash_stop_start() {
    let dir = tempfile::tempdir().unwrap();
    let (config, listener) = configure(dir.path(), 1, None).await;
    let host = Host::start(config, listener).await;
    host.wait(MemberState::Joined).await;
    let instance = &host.running.server.instances[0];
    let pid = instance.status().pid.unwrap();
    sys::signal(pid, 9);
    until("the engine is back", || {
        let status = instance.status();
        status.state == MemberState::Joined && status.pid != Some(pid)
    })
    .await;
    assert_eq!(host.ranks(), [0]);

    let mut mgmt = host.mgmt().await;
    host.script.lock().unwrap().calls.clear();
    mgmt.system_stop(SystemStopReq::default()).await.unwrap();
    assert!(host.script.lock().unwrap().calls.contains(&Method::PrepShutdown));
    assert_eq!(instance.status().state, MemberState::Stopped);
    let no_engine = mgmt.pool_create(create("x")).await.unwrap_err();
    assert_eq!(error_of(&no_engine).code(), Der::NO_SERVICE);
    let started = mgmt.system_start(SystemStartReq::default()).await.unwrap().into_inner();
    assert!(!started.results[0].errored && started.results[0].state == "joined", "{started:?}");

    let killed = RanksReq { force: true, ranks: "0".into(), check_mode: false };
    let killed = host.ctl().await.stop_ranks(killed).await.unwrap().into_inner();
    assert_eq!((killed.results[0].state.as_str(), killed.results[0].errored), ("stopped", false));
    host.stop().await;
}

/// Aim: the delay between automatic restarts doesn't hold up an administrator's start.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn start_skips_the_restart_delay() {
    let dir = tempfile::tempdir().unwrap();
    let (mut config, listener) = configure(dir.path(), 1, None).await;
    config.engine_restart_min_delay_s = 3600;
    let host = Host::start(config, listener).await;
    let pid = || host.running.server.instances[0].status().pid;
    for _ in 0..2 {
        host.wait(MemberState::Joined).await;
        let killed = pid();
        sys::signal(killed.unwrap(), libc::SIGKILL);
        until("the engine has ended", || {
            pid() != killed && (pid().is_some() || !host.running.server.instances[0].is_joined())
        })
        .await;
    }
    host.wait(MemberState::Errored).await;
    let started = host.mgmt().await.system_start(SystemStartReq::default()).await.unwrap().into_inner();
    assert_eq!(started.results[0].state, "joined", "{started:?}");
    host.stop().await;
}

/// Aim: any server tells the health, also without a management service. A backup has all ranks.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn health_and_backup() {
    let (dir_a, dir_b) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (config, listener) = configure(dir_a.path(), 1, None).await;
    let a = Host::start(config, listener).await;
    a.wait(MemberState::Joined).await;
    let kinds = async |host: &Host| {
        let answer = host.ctl().await.system_health(HealthReq::default()).await.unwrap().into_inner();
        answer.conditions.into_iter().map(|it| it.kind).collect::<Vec<_>>()
    };
    assert_eq!(kinds(&a).await, [""; 0]);
    let (config, listener) = configure(dir_b.path(), 1, Some(&a.address)).await;
    let b = Host::start(config, listener).await;
    b.wait(MemberState::Joined).await;
    let copy = dir_b.path().join("copy");
    let mut backup = tokio::process::Command::new(env!("CARGO_BIN_EXE_daos_server"));
    backup.args(["ms", "backup", "-o"]).arg(dir_b.path().join("daos_server.yml")).arg("-p").arg(&copy);
    assert!(backup.status().await.unwrap().success());
    assert_eq!(daos_server::system::replica::files::Files::read_copy(&copy).unwrap().0.members.len(), 2);
    a.stop().await;
    assert_eq!(kinds(&b).await, ["ms_quorum", "host_down", "ms_replica", "unknown"]);
    b.stop().await;
}

/// Aim: a rank found dead is excluded and joins again when its engine is restarted; word of a former life, or a system that
/// doesn't heal itself, changes nothing; what an administrator excluded stays out until cleared and started.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn excluded_ranks() {
    let dir = tempfile::tempdir().unwrap();
    let (config, listener) = configure(dir.path(), 2, None).await;
    let host = Host::start(config, listener).await;
    host.wait(MemberState::Joined).await;
    let mut mgmt = host.mgmt().await;
    let system = host.running.server.system().unwrap();
    let state_of = |rank: u32| system.state().members[&rank].state;
    let instance = host.running.server.instances.iter().find(|it| it.status().rank == Some(1)).unwrap();
    let death = |incarnation| {
        let event =
            RasEvent { id: 17, rank: 1, incarnation, msg: "SWIM found rank 1 dead".into(), ..Default::default() };
        ClusterEventReq { sequence: 1, event: Some(event) }
    };
    let heal = |policy: &str| SystemSetPropReq {
        properties: [("self_heal".to_string(), policy.to_string())].into(),
        ..Default::default()
    };
    let incarnation = instance.status().incarnation;
    mgmt.cluster_event(death(incarnation - 1)).await.unwrap();
    mgmt.system_set_prop(heal("pool_exclude;pool_rebuild")).await.unwrap();
    mgmt.cluster_event(death(incarnation)).await.unwrap();
    assert_eq!(state_of(1), MemberState::Joined);
    mgmt.system_set_prop(heal("exclude")).await.unwrap();
    let version = system.state().map_version;
    mgmt.cluster_event(death(incarnation)).await.unwrap();
    assert_eq!((state_of(1), system.state().map_version), (MemberState::Excluded, version + 1));
    until("the group map without rank 1", || {
        host.script.lock().unwrap().group.values().all(|map| map.engines.len() == 1)
    })
    .await;
    sys::signal(instance.status().pid.unwrap(), 9);
    until("rank 1 is back", || state_of(1) == MemberState::Joined).await;
    host.wait(MemberState::Joined).await;

    let exclude = |ranks: &str, clear| SystemExcludeReq { ranks: ranks.into(), clear, ..Default::default() };
    for (ranks, code) in [("", Der::INVAL), ("7", Der::NONEXIST)] {
        let refused = mgmt.system_exclude(exclude(ranks, false)).await.unwrap_err();
        assert_eq!(error_of(&refused).code(), code, "{refused}");
    }
    mgmt.system_exclude(exclude("1", true)).await.unwrap();
    assert_eq!(state_of(1), MemberState::Joined, "there was nothing to clear");
    let done = mgmt.system_exclude(exclude("1", false)).await.unwrap().into_inner();
    assert_eq!(done.results[0].state, "adminexcluded");
    sys::signal(instance.status().pid.unwrap(), 9);
    until("rank 1 was refused", || instance.status().info.contains("clear-exclude")).await;
    let start = || SystemStartReq { ranks: "1".into(), ..Default::default() };
    let refused = mgmt.system_start(start()).await.unwrap_err();
    assert!(refused.message().contains("clear-exclude"), "{refused}");
    mgmt.system_exclude(exclude("1", true)).await.unwrap();
    assert_eq!(state_of(1), MemberState::Excluded);
    mgmt.system_start(start()).await.unwrap();
    assert_eq!(state_of(1), MemberState::Joined);
    host.stop().await;
}

/// Aim: a port or a socket directory in use is told apart from everything else.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_in_use() {
    let dir = tempfile::tempdir().unwrap();
    let (config, listener) = configure(dir.path(), 0, None).await;
    let second = config.clone();
    let taken = daemon::bind_control(&config).await.err().unwrap();
    assert!(taken.code() == Der::BUSY && taken.message().contains(&config.port.to_string()), "{taken}");
    let host = Host::start(config, listener).await;
    let other = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let busy = daemon::start(second.clone(), other).await.err().unwrap();
    assert_eq!(busy.code(), Der::BUSY, "{busy}");
    let nowhere = daos_server::config::ServerConfig { socket_dir: dir.path().join("no"), ..second };
    let other = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let missing = daemon::start(nowhere, other).await.err().unwrap();
    assert!(missing.message().contains("socket_dir"), "{missing}");
    host.stop().await;
}

/// Aim: attributes and properties are kept, and wrong ones refused.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn attributes_and_properties() {
    let dir = tempfile::tempdir().unwrap();
    let (config, listener) = configure(dir.path(), 1, None).await;
    let host = Host::start(config, listener).await;
    host.wait(MemberState::Joined).await;
    let mut mgmt = host.mgmt().await;
    let attributes = [("colour".to_string(), "blue".to_string())].into();
    mgmt.system_set_attr(SystemSetAttrReq { attributes, ..Default::default() }).await.unwrap();
    let get = SystemGetAttrReq { keys: vec!["colour".into()], ..Default::default() };
    assert_eq!(mgmt.system_get_attr(get).await.unwrap().into_inner().attributes["colour"], "blue");
    let get = SystemGetAttrReq { keys: vec!["shape".into()], ..Default::default() };
    assert_eq!(error_of(&mgmt.system_get_attr(get).await.unwrap_err()).code(), Der::NONEXIST);

    let set = |key: &str, value: &str| SystemSetPropReq {
        properties: [(key.to_string(), value.to_string())].into(),
        ..Default::default()
    };
    mgmt.system_set_prop(set("pool_scrub_mode", "timed")).await.unwrap();
    for (key, value) in [("pool_scrub_mode", "sometimes"), ("daos_version", "3"), ("nonsense", "1")] {
        let error = error_of(&mgmt.system_set_prop(set(key, value)).await.unwrap_err());
        assert!(error.code() == Der::INVAL && error.message().contains(key), "{error}");
    }
    let all = mgmt.system_get_prop(SystemGetPropReq::default()).await.unwrap().into_inner().properties;
    assert_eq!((all["pool_scrub_mode"].as_str(), all["daos_system"].as_str()), ("timed", "test"));
    host.stop().await;
}
