//! What this host's engines tell of their block devices, and what is done with them: SmdQuery and SmdManage of CtlSvc.

use super::Ctl;
use super::reintegration::{self, Targets};
use crate::base::reason;
use crate::engine::instance::Instance;
use daos_common::{Der, Error, Result};
use daos_proto::Message;
use daos_proto::ctl::*;
use daos_proto::drpc::Method;
use smd_manage_req::Op;
use smd_manage_resp::{RankResp as Managed, Result as Outcome};
use smd_query_resp::{Pool, RankResp as Queried};
use std::sync::Arc;
use std::time::Duration;

/// Limit of a call about devices.
const LIMIT: Duration = Duration::from_secs(60);
/// Selects all ranks.
const ANY_RANK: u32 = u32::MAX;

/// A device and the engine that has it.
struct Place {
    instance: Arc<Instance>,
    rank: u32,
    device: SmdDevice,
}

impl Ctl {
    /// Engines of this host that answer, with their ranks.
    fn joined(&self, rank: u32) -> impl Iterator<Item = (Arc<Instance>, u32)> {
        let joined = self.instances().iter().filter(|instance| instance.is_joined()).cloned();
        joined
            .filter_map(|instance| instance.status().rank.map(|rank| (instance, rank)))
            .filter(move |(_, own)| rank == ANY_RANK || rank == *own)
    }

    /// The devices of an engine, with what is asked of them.
    ///
    /// # Errors
    /// As [`Instance::call`]; what the engine says.
    pub async fn devices_of(&self, instance: &Instance, asked: &ScanNvmeReq) -> Result<Vec<SmdDevice>> {
        let request = SmdDevReq { mem_ratio: asked.mem_ratio };
        let answer: SmdDevResp = instance.call(Method::SmdListDevs, &request, LIMIT).await?;
        Error::from_status(answer.status, format!("devices of engine {}", instance.index))?;
        let mut devices = answer.devices;
        for device in &mut devices {
            // By its roles, tools know metadata on SSD.
            if self.server.config.control_metadata.is_none() {
                device.role_bits = 0;
            }
            if asked.health {
                let request = BioHealthReq { dev_uuid: device.uuid.clone(), ..Default::default() };
                let health: BioHealthResp = instance.call(Method::BioHealthQuery, &request, LIMIT).await?;
                Error::from_status(health.status, format!("health of device {}", device.uuid))?;
                device.ctrlr.get_or_insert_default().health_stats = Some(health);
            }
        }
        Ok(devices)
    }

    /// Devices and pools of this host's engines.
    ///
    /// # Errors
    /// `INVAL`: a UUID without saying of what; `NO_SERVICE`: no engine runs; as [`Ctl::devices_of`].
    pub async fn smd_query(&self, request: &SmdQueryReq) -> Result<SmdQueryResp> {
        if !request.uuid.is_empty() && !request.omit_devices && !request.omit_pools {
            return Err(Der::INVAL.err("a UUID needs either devices or pools left out"));
        }
        if self.joined(ANY_RANK).next().is_none() {
            return Err(Der::NO_SERVICE.err("no engine of this host runs"));
        }
        let is_wanted = |uuid: &str| request.uuid.is_empty() || request.uuid == uuid;
        let mut ranks = Vec::new();
        for (instance, rank) in self.joined(request.rank) {
            let mut answer = Queried { rank, ..Default::default() };
            if !request.omit_devices {
                let asked = ScanNvmeReq { health: request.include_bio_health, ..Default::default() };
                answer.devices = self.devices_of(&instance, &asked).await?;
                answer.devices.retain(|device| is_wanted(&device.uuid));
            }
            if !request.omit_pools {
                let pools: SmdPoolResp = instance.call(Method::SmdListPools, &SmdPoolReq {}, LIMIT).await?;
                Error::from_status(pools.status, format!("pools of engine {}", instance.index))?;
                let pool = |pool: smd_pool_resp::Pool| Pool {
                    uuid: pool.uuid,
                    tgt_ids: pool.tgt_ids,
                    blobs: pool.blobs,
                    orphan: pool.orphan,
                };
                answer.pools = pools.pools.into_iter().filter(|pool| is_wanted(&pool.uuid)).map(pool).collect();
            }
            ranks.push(answer);
        }
        Ok(SmdQueryResp { status: 0, ranks })
    }

    /// The devices that a list of UUIDs and paths names; all for an empty one.
    async fn places(&self, ids: &str) -> Result<Vec<Place>> {
        let mut all = Vec::new();
        for (instance, rank) in self.joined(ANY_RANK) {
            let devices = self.devices_of(&instance, &ScanNvmeReq::default()).await?;
            all.extend(devices.into_iter().map(|device| Place { instance: instance.clone(), rank, device }));
        }
        // An engine also lists a neighbour's device that has got one of its names.
        let used: Vec<String> =
            all.iter().filter(|it| !it.device.tgt_ids.is_empty()).map(|it| it.device.uuid.clone()).collect();
        all.retain(|place| !place.device.tgt_ids.is_empty() || !used.contains(&place.device.uuid));
        let mut wanted: Vec<&str> = ids.split(',').map(str::trim).filter(|id| !id.is_empty()).collect();
        if wanted.is_empty() {
            return Ok(all);
        }
        let is_it = |device: &SmdDevice, id: &str| {
            device.uuid == id || device.ctrlr.as_ref().is_some_and(|controller| controller.pci_addr == id)
        };
        let named = all.iter().map(|place| wanted.iter().any(|id| is_it(&place.device, id))).collect::<Vec<_>>();
        wanted.retain(|id| !all.iter().any(|place| is_it(&place.device, id)));
        if !wanted.is_empty() {
            return Err(Der::NONEXIST.err(format!("no engine of this host has device {}", wanted.join(", "))));
        }
        Ok(all.into_iter().zip(named).filter_map(|(place, named)| named.then_some(place)).collect())
    }

    /// Marks, puts back, or lights devices of this host.
    ///
    /// # Errors
    /// `INVAL`: no operation, or no device for one that needs it; `NONEXIST`. What engines say is in the answer.
    pub async fn smd_manage(&self, request: SmdManageReq) -> Result<SmdManageResp> {
        let op = request.op.ok_or_else(|| Der::INVAL.err("no operation on devices is given"))?;
        let ids = match &op {
            Op::Led(led) => led.ids.as_str(),
            Op::Replace(replace) => &replace.old_dev_uuid,
            Op::Faulty(faulty) => &faulty.uuid,
            Op::Add(add) => &add.uuid,
        };
        if ids.is_empty() && !matches!(op, Op::Led(_)) {
            return Err(Der::INVAL.err("the operation needs the UUID of a device"));
        }
        let mut ranks = Vec::<Managed>::new();
        for place in self.places(ids).await? {
            let outcome = match &op {
                Op::Led(led) => {
                    let one = LedManageReq { ids: place.device.uuid.clone(), ..led.clone() };
                    manage(&place, Method::LedManage, &one).await?
                }
                Op::Replace(replace) => self.replace(&place, replace).await?,
                Op::Faulty(faulty) => manage(&place, Method::DevSetFaulty, faulty).await?,
                Op::Add(add) => manage(&place, Method::DevAdd, add).await?,
            };
            match ranks.iter_mut().find(|known| known.rank == place.rank) {
                Some(known) => known.results.push(outcome),
                None => ranks.push(Managed { rank: place.rank, results: vec![outcome] }),
            }
        }
        Ok(SmdManageResp { ranks })
    }

    /// Replaces a device, and has the pools reintegrate its targets.
    async fn replace(&self, place: &Place, request: &DevReplaceReq) -> Result<Outcome> {
        let mut outcome = manage(place, Method::DevReplace, request).await?;
        let indices: Vec<u32> = place.device.tgt_ids.iter().map(|index| index.unsigned_abs()).collect();
        if outcome.status == 0 && !indices.is_empty() {
            outcome.warnings = reintegration::in_all_pools(&self.server, Targets { rank: place.rank, indices }).await;
        }
        Ok(outcome)
    }
}

async fn manage(place: &Place, method: Method, request: &impl Message) -> Result<Outcome> {
    let answer: DevManageResp = place.instance.call(method, request, LIMIT).await?;
    let refusal = reason::of_status(answer.status, format!("device {}", place.device.uuid)).err();
    let reason = refusal.map(|error| error.message().to_owned()).unwrap_or_default();
    let device = Some(answer.device.unwrap_or_else(|| place.device.clone()));
    Ok(Outcome { status: answer.status, reason, device, warnings: Vec::new() })
}
