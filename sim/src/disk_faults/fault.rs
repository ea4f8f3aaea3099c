//! The faults of one engine's storage, and what an administrator does about them.

use super::{POOL, eventually};
use crate::client::Client;
use crate::device::{Behaviour, Device, Image};
use crate::enclosure::Enclosure;
use crate::world::World;
use daos_common::Rank;
use daos_common::pool_map::Wanted;
use daos_datapath::storage::tier::devices::DeviceState;
use daos_engine::mgmt::calls;
use daos_proto::Message;
use daos_proto::ctl;
use daos_proto::drpc::Method;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Refusals of a reintegration after which the administrator takes a new device.
const REFUSALS: u32 = 8;

/// What happens to a device.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// Some or all requests fail for a while.
    PassingErrors,
    /// It answers nothing for a while.
    PassingStall,
    /// All requests, or all writes, fail for good.
    Dead,
    /// It answers nothing for good.
    Hung,
    /// The administrator marks it faulty.
    SetFaulty,
    /// Bits flip and sectors become unreadable.
    Rot,
    /// It loses writes for a while.
    LostWrites,
    /// It misdirects writes for a while.
    MisdirectedWrites,
    /// It trades names with another one of the engine.
    Swapped,
    /// Another engine's device has its name for one boot.
    Foreign,
    /// It is blank after a reboot.
    Blank,
    /// It, or all of the engine's storage, is put back to a copy from before the last start.
    OldImage,
    /// All devices lose their last seconds with the power.
    LostCache,
}

impl Fault {
    /// All of them.
    pub const ALL: [Fault; 13] = {
        use Fault::*;
        [
            PassingErrors,
            PassingStall,
            Dead,
            Hung,
            SetFaulty,
            Rot,
            LostWrites,
            MisdirectedWrites,
            Swapped,
            Foreign,
            Blank,
            OldImage,
            LostCache,
        ]
    };

    /// Whether the pool has to become whole again without an administrator.
    pub(super) fn passes(self) -> bool {
        matches!(self, Fault::PassingErrors | Fault::PassingStall | Fault::Swapped | Fault::Foreign)
    }
}

/// A copy of an engine's storage.
#[derive(Default)]
struct Backup {
    devices: Vec<(Arc<Device>, Image)>,
    files: Vec<(PathBuf, Vec<u8>)>,
}

/// One fault of one rank.
pub(super) struct Incident<'a> {
    world: &'a World,
    client: &'a Client,
    enclosure: &'a Enclosure,
    pub(super) fault: Fault,
    rank: u32,
    slot: usize,
    random: StdRng,
    backup: Backup,
    refusals: u32,
}

impl<'a> Incident<'a> {
    pub(super) fn new(
        world: &'a World,
        client: &'a Client,
        rank: u32,
        fault: Fault,
        mut random: StdRng,
    ) -> Incident<'a> {
        let enclosure = world.enclosure(rank).expect("engines have devices");
        let slot = random.random_range(0..enclosure.devices().len());
        Incident { world, client, enclosure, fault, rank, slot, random, backup: Backup::default(), refusals: 0 }
    }

    async fn pause(&mut self, most_ms: u64) {
        self.world.sleep(Duration::from_millis(self.random.random_range(0..most_ms))).await;
    }

    fn blank(&mut self) -> Arc<Device> {
        Device::new(StdRng::from_rng(&mut self.random))
    }

    fn copy_devices(&mut self, devices: Vec<Arc<Device>>) {
        self.backup.devices = devices.into_iter().map(|device| (device.clone(), device.image())).collect();
    }

    fn restore(&mut self) {
        let Backup { devices, files } = std::mem::take(&mut self.backup);
        devices.into_iter().for_each(|(device, image)| device.restore(image));
        for (path, content) in files.iter().filter(|(path, _)| path.exists()) {
            crate::disk::restore(path, content).expect("a file can be written");
        }
    }

    fn power_off(&mut self) {
        self.world.keep_down(self.rank, true);
        self.world.cut_power(self.rank, &mut self.random).expect("files can be written");
    }

    /// Writes that were lost within the last seconds are only made up for if the pool has seen the rank fail.
    async fn await_exclusion(&self) -> Result<(), String> {
        eventually(self.world, async || {
            let pool = self.client.container.pool().query(&self.client.context, false, Vec::new()).await;
            let is_out = pool.is_ok_and(|it| it.map.targets_of(Rank(self.rank)).iter().all(|it| it.state.failed()));
            if is_out { Ok(()) } else { Err(format!("rank {} is off, and not excluded", self.rank)) }
        })
        .await
    }

    async fn power_on(&self) -> Result<(), String> {
        self.world.keep_down(self.rank, false);
        let has_joined = || self.world.service(self.rank).is_some_and(|service| service.node.rank() != Rank::NONE);
        let started = async || if has_joined() { Ok(()) } else { Err(format!("rank {} doesn't start", self.rank)) };
        eventually(self.world, started).await?;
        self.world.sleep(Duration::from_secs(2)).await;
        Ok(())
    }

    /// What has to happen well before the fault, after that of so many others.
    pub(super) async fn prepare(&mut self, others: usize) -> Result<(), String> {
        if self.fault != Fault::OldImage {
            return Ok(());
        }
        let minority = self.world.replicas(POOL).len() / 2;
        self.power_off();
        // Nothing can tell that most replicas of the pool service went back together.
        let extent = self.random.random_range(0..if others < minority { 3 } else { 2 });
        self.copy_devices(if extent == 0 { vec![self.enclosure.device(self.slot)] } else { self.enclosure.devices() });
        if extent == 2 {
            let directory = self.world.storage(self.rank).join(self.world.pool(POOL).expect("a pool").to_string());
            let paths = directory.read_dir().expect("the pool's directory").flatten().map(|entry| entry.path());
            self.backup.files = paths.map(|path| (path.clone(), std::fs::read(path).expect("a file"))).collect();
        }
        self.power_on().await
    }

    /// Has the fault happen, and returns when all of it has.
    pub(super) async fn strike(&mut self) -> Result<(), String> {
        tracing::info!("{:?} strikes slot {} of rank {}", self.fault, self.slot, self.rank);
        let (device, either) = (self.enclosure.device(self.slot), self.random.random::<bool>());
        let share = self.random.random_range(0.02..0.5);
        match self.fault {
            Fault::PassingErrors => self.for_a_while(Behaviour::Errors(if either { share } else { 1.0 }), 8_000).await,
            Fault::PassingStall => self.for_a_while(Behaviour::Stalled, 40_000).await,
            Fault::Dead => device.behave(if either { Behaviour::ReadOnly } else { Behaviour::Errors(1.0) }),
            Fault::Hung => device.behave(Behaviour::Stalled),
            Fault::SetFaulty => self.set_faulty().await,
            Fault::Rot | Fault::LostWrites | Fault::MisdirectedWrites => return self.damage_silently(share).await,
            Fault::Foreign => return self.boot_with_foreign_device().await,
            Fault::LostCache => {
                self.copy_devices(self.enclosure.devices());
                self.pause(4_000).await;
                self.power_off();
                self.restore();
                self.await_exclusion().await?;
                return self.power_on().await;
            }
            Fault::Swapped | Fault::Blank | Fault::OldImage => {
                self.power_off();
                self.change_devices();
                self.pause(9_000).await;
                return self.power_on().await;
            }
        }
        Ok(())
    }

    fn change_devices(&mut self) {
        match self.fault {
            Fault::Swapped => self.slot = self.swap_names(),
            Fault::Blank => self.enclosure.plug(self.slot, self.blank()),
            _ => self.restore(),
        }
    }

    /// Has the device trade places with the next one; its new slot.
    fn swap_names(&self) -> usize {
        let (device, other) = (self.enclosure.device(self.slot), (self.slot + 1) % self.enclosure.devices().len());
        self.enclosure.plug(self.slot, self.enclosure.device(other));
        self.enclosure.plug(other, device);
        other
    }

    async fn for_a_while(&mut self, behaviour: Behaviour, most_ms: u64) {
        self.enclosure.device(self.slot).behave(behaviour);
        self.pause(most_ms).await;
        self.enclosure.device(self.slot).behave(Behaviour::Sound);
    }

    fn is_out_of_use(&self) -> bool {
        let devices = self.world.service(self.rank).map(|service| service.node.devices(0.0)).unwrap_or_default();
        devices.iter().any(|it| it.path == self.enclosure.path(self.slot) && matches!(it.state, DeviceState::Failed(_)))
    }

    async fn set_faulty(&self) {
        let service = self.world.service(self.rank).expect("the engine runs");
        let found = service.node.devices(0.0).into_iter().find(|device| device.path == self.enclosure.path(self.slot));
        let request = ctl::SetFaultyReq { uuid: found.expect("the device is listed").uuid.to_string() };
        calls::call(&service, Method::DevSetFaulty, &request.encode_to_vec()).await.expect("an answer");
    }

    /// Damage to WAL and checkpoint shows at the next start, so one follows.
    async fn damage_silently(&mut self, share: f64) -> Result<(), String> {
        let device = self.enclosure.device(self.slot);
        match self.fault {
            Fault::LostWrites => self.for_a_while(Behaviour::LosesWrites(share), 8_000).await,
            Fault::MisdirectedWrites => self.for_a_while(Behaviour::MisdirectsWrites(share), 8_000).await,
            _ => {
                (0..self.random.random_range(1..30)).for_each(|_| device.flip_bit());
                (0..self.random.random_range(0..3)).for_each(|_| device.break_sector());
            }
        }
        self.pause(8_000).await;
        self.power_off();
        self.await_exclusion().await?;
        self.power_on().await
    }

    async fn boot_with_foreign_device(&mut self) -> Result<(), String> {
        let neighbour = self.world.enclosure((self.rank + 1) % self.world.engines()).expect("engines have devices");
        let (own, foreign, image) =
            (self.enclosure.device(self.slot), self.blank(), neighbour.device(self.slot).image());
        foreign.restore(image.clone());
        for device in [foreign.clone(), own] {
            self.power_off();
            self.enclosure.plug(self.slot, device);
            self.power_on().await?;
            self.pause(5_000).await;
        }
        if foreign.image() == image { Ok(()) } else { Err("an engine has changed a device of another".into()) }
    }

    /// One step of the administrator: reintegration, and a new device if that is refused again and again.
    pub(super) async fn mend(&mut self) -> Result<(), String> {
        // One that takes no writes is not noticed until it is given some.
        let is_sound = self.enclosure.device(self.slot).behaviour() == Behaviour::Sound;
        if self.fault.passes() || (self.world.want(POOL, self.rank, Wanted::In).await && is_sound) {
            return Ok(());
        }
        self.refusals += 1;
        if self.refusals == REFUSALS {
            tracing::info!("slot {} of rank {} gets a new device", self.slot, self.rank);
            let is_hot = self.fault == Fault::Dead && self.random.random() && self.is_out_of_use();
            if !is_hot {
                self.power_off();
            }
            self.enclosure.plug(self.slot, self.blank());
            if !is_hot && self.random.random() {
                self.slot = self.swap_names();
            }
            self.power_on().await?;
        }
        Ok(())
    }
}
