//! RAS events, and the notice that the engine is ready: what it tells daos_server unasked.

use crate::node::state::Node;
use daos_common::{Rank, hlc};
use daos_proto::drpc::Method;
use daos_proto::shared::RasEvent;
use daos_proto::shared::ras_event::{ExtendedInfo, PoolSvcEventInfo};
use daos_proto::{shared, srv};
use futures_util::future::select;
use std::path::Path;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// RAS event `engine_self_terminated`.
const ENGINE_SELF_TERMINATED: u32 = 5;
/// RAS event `pool_corruption_detected`.
const POOL_CORRUPTION_DETECTED: u32 = 6;
/// RAS event `pool_rebuild_started`.
const POOL_REBUILD_STARTED: u32 = 7;
/// RAS event `pool_rebuild_finished`.
const POOL_REBUILD_FINISHED: u32 = 8;
/// RAS event `pool_rebuild_failed`.
const POOL_REBUILD_FAILED: u32 = 9;
/// RAS event `pool_replicas_updated`.
const POOL_REPS_UPDATE: u32 = 10;
/// RAS event `pool_start_failed`.
const POOL_START_FAILED: u32 = 13;
/// RAS event `swim_rank_dead`.
const SWIM_RANK_DEAD: u32 = 17;
/// RAS event `device_set_faulty`.
pub const DEVICE_SET_FAULTY: u32 = 20;
/// RAS event `device_media_error`.
pub const DEVICE_MEDIA_ERROR: u32 = 21;
/// RAS event `device_unplugged`.
pub const DEVICE_UNPLUGGED: u32 = 22;
/// RAS event `device_plugged`.
pub const DEVICE_PLUGGED: u32 = 23;
/// RAS event `device_replace`.
pub const DEVICE_REPLACE: u32 = 24;
/// RAS event `device_led_set`.
pub const DEVICE_LED_SET: u32 = 30;
/// RAS type "a state changes".
const TYPE_STATE_CHANGE: u32 = 1;
/// RAS type "information only".
const TYPE_INFO: u32 = 2;
/// RAS severity "error".
pub const SEVERITY_ERROR: u32 = 1;
/// RAS severity "notice".
pub const SEVERITY_NOTICE: u32 = 3;
/// Between attempts to tell that the engine is ready.
const RETRY: Duration = Duration::from_secs(1);
/// How long the engine's end waits for daos_server to hear of it.
const LAST_WORD: Duration = Duration::from_secs(1);

impl Node {
    /// Tells daos_server that the engine is ready, until it listens.
    pub async fn notify_ready(self: Rc<Self>, listener: &Path, instance: u32) {
        let uris = self.uris();
        let request = srv::NotifyReadyReq {
            uri: uris.first().cloned().unwrap_or_default(),
            nctxs: uris.len() as u32,
            drpc_listener_sock: listener.to_string_lossy().into_owned(),
            instance_idx: instance,
            ntgts: uris.len().saturating_sub(1) as u32,
            incarnation: self.incarnation,
            secondary_uris: Vec::new(),
            secondary_nctxs: Vec::new(),
            check_mode: self.keeps_clients_out(),
        };
        loop {
            match self.server.call::<()>(&self.home, Method::NotifyReady, &request).await {
                Ok(()) => return tracing::info!("daos_server knows that this engine is ready at {}", request.uri),
                Err(error) => tracing::warn!("daos_server was not told that this engine is ready: {error}; again soon"),
            }
            self.runtime.sleep(RETRY).await;
        }
    }

    /// Reports a pool that this rank cannot serve, wholly or in part.
    pub fn report_pool_failure(self: &Rc<Self>, pool: Uuid, what: String) {
        self.report(RasEvent { pool_uuid: pool.to_string(), ..self.event(POOL_START_FAILED, SEVERITY_ERROR, what) });
    }

    /// Reports that a rebuild of a pool begins with a version of its map, and what for.
    pub fn report_rebuild_started(self: &Rc<Self>, pool: Uuid, version: u32, purposes: &str) {
        let what = format!("rebuild started, map version {version}: {purposes}");
        self.report_of_pool(pool, POOL_REBUILD_STARTED, SEVERITY_NOTICE, &what);
    }

    /// Reports that it has ended.
    pub fn report_rebuild_finished(self: &Rc<Self>, pool: Uuid, version: u32, purposes: &str) {
        let what = format!("rebuild finished, map version {version}: {purposes}");
        self.report_of_pool(pool, POOL_REBUILD_FINISHED, SEVERITY_NOTICE, &what);
    }

    /// Reports that it was given up.
    pub fn report_rebuild_failed(self: &Rc<Self>, pool: Uuid, why: String) {
        self.report_of_pool(pool, POOL_REBUILD_FAILED, SEVERITY_ERROR, &format!("rebuild failed: {why}"));
    }

    /// Reports that a container has got a loss record.
    pub fn report_data_lost(self: &Rc<Self>, pool: Uuid, cont: Uuid) {
        let what = format!("container {cont} may have lost data; `daos container list-lost` names what is damaged");
        self.report_of_pool(pool, POOL_CORRUPTION_DETECTED, SEVERITY_ERROR, &what);
    }

    /// Reports that a container has become unclean.
    pub fn report_unclean(self: &Rc<Self>, pool: Uuid, cont: Uuid) {
        let what = daos_common::health::unclean(cont);
        self.report_of_pool(pool, POOL_CORRUPTION_DETECTED, SEVERITY_ERROR, what.message());
    }

    /// Reports that targets of a pool have failed, or have lost their stores.
    pub fn report_target_failure(self: &Rc<Self>, pool: Uuid, what: &str) {
        self.report_of_pool(pool, POOL_CORRUPTION_DETECTED, SEVERITY_ERROR, what);
    }

    /// Logs an event here, and sends it.
    fn report_of_pool(self: &Rc<Self>, pool: Uuid, id: u32, severity: u32, what: &str) {
        let what = format!("pool {pool}: {what}");
        match severity {
            SEVERITY_ERROR => tracing::error!("{what}"),
            _ => tracing::info!("{what}"),
        }
        self.report(RasEvent { pool_uuid: pool.to_string(), ..self.event(id, severity, what) });
    }

    /// Reports which ranks have the replicas of a pool's service, since an index of its log.
    pub fn report_replicas(self: &Rc<Self>, pool: Uuid, since: u64, replicas: &[Rank]) {
        let info = PoolSvcEventInfo { svc_reps: replicas.iter().map(|rank| rank.0).collect(), version: since };
        let event = self.event(POOL_REPS_UPDATE, SEVERITY_NOTICE, format!("the service is on ranks {replicas:?}"));
        self.report(RasEvent {
            r#type: TYPE_STATE_CHANGE,
            pool_uuid: pool.to_string(),
            extended_info: Some(ExtendedInfo::PoolSvcInfo(info)),
            ..event
        });
    }

    /// Reports what happened to a device.
    pub fn report_device(self: &Rc<Self>, id: u32, severity: u32, what: String) {
        self.report(self.event(id, severity, what));
    }

    /// Reports that another engine is dead.
    pub fn report_death(self: &Rc<Self>, rank: Rank, incarnation: u64) {
        let event = self.event(SWIM_RANK_DEAD, SEVERITY_NOTICE, format!("SWIM found rank {rank} dead"));
        self.report(RasEvent { r#type: TYPE_STATE_CHANGE, rank: rank.0, incarnation, ..event });
    }

    /// Reports that this engine ends by itself, and why; returns when daos_server knows it, or soon.
    pub async fn report_own_end(self: &Rc<Self>, why: &str) {
        let sent = self.clone().send(self.event(ENGINE_SELF_TERMINATED, SEVERITY_NOTICE, why.to_owned()));
        select(pin!(sent), pin!(self.runtime.sleep(LAST_WORD))).await;
    }

    /// An event about this engine.
    fn event(&self, id: u32, severity: u32, what: String) -> RasEvent {
        RasEvent {
            id,
            msg: what,
            timestamp: timestamp(),
            r#type: TYPE_INFO,
            severity,
            hostname: rustix::system::uname().nodename().to_string_lossy().into_owned(),
            rank: if self.rank() == Rank::NONE { u32::MAX } else { self.rank().0 },
            incarnation: self.incarnation,
            proc_id: u64::from(std::process::id()),
            ..Default::default()
        }
    }

    fn report(self: &Rc<Self>, event: RasEvent) {
        self.runtime.spawn(self.clone().send(event)).detach();
    }

    async fn send(self: Rc<Self>, event: RasEvent) {
        let id = event.id;
        let request = shared::ClusterEventReq { sequence: 0, event: Some(event) };
        let sent = self.server.call::<shared::ClusterEventResp>(&self.home, Method::ClusterEvent, &request).await;
        if let Err(error) = sent {
            tracing::warn!("daos_server was not told of event {id}: {error}");
        }
    }
}

/// Seconds since 1970 with microseconds, as text.
fn timestamp() -> String {
    let now = hlc::to_unix(hlc::Clock::new().now());
    format!("{}.{:06}", now.as_secs(), now.subsec_micros())
}
