//! Rare work on the whole system or a whole pool: `system erase`, `system self-heal eval`, `pool upgrade`, and what only hardware
//! that is bound to SPDK could do.

use super::system::rank_results;
use super::wait::{self, Wait};
use crate::context::{CALL_TIMEOUT, Context, LONG_TIMEOUT};
use clap::{Args, Subcommand};
use daos_cli::Outcome;
use daos_common::props::{BALANCED_POOL_VERSION, POOL_VERSION};
use daos_common::{Der, Error, Result};
use daos_proto::mgmt::{PoolUpgradeReq, SystemEraseReq, SystemSelfHealEvalReq};
use serde_json::Value;

/// `dmg system erase`.
pub async fn erase(context: &Context) -> Result<Outcome> {
    let request = SystemEraseReq { sys: context.sys() };
    let answer = context
        .mgmt("erasing the system", LONG_TIMEOUT, |mut client| {
            let request = request.clone();
            async move { client.system_erase(request).await }
        })
        .await?;
    Ok(rank_results(&answer.results, None))
}

/// `system self-heal`.
#[derive(Subcommand)]
pub enum SelfHeal {
    /// Do now what the system's property self_heal allows: exclude dead ranks, and have pools go on without them
    Eval,
}

impl SelfHeal {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        let request = SystemSelfHealEvalReq { sys: context.sys() };
        let answer = context
            .mgmt("looking after ranks", CALL_TIMEOUT, |mut client| {
                let request = request.clone();
                async move { client.system_self_heal_eval(request).await }
            })
            .await?;
        Error::from_status(answer.status, "system self-heal eval")?;
        Ok(Outcome::new(Value::Null, "System self-heal eval request succeeded"))
    }
}

/// Options of `pool upgrade`.
#[derive(Args)]
pub struct Upgrade {
    /// Label or UUID of the pool
    pool: String,
    /// Spread data by racks and by the sizes of hosts; clients of release 0.3 or older then can't use the pool
    #[arg(long)]
    balance: bool,
    /// With --balance: even if targets are over 60 % full, or such clients are connected
    #[arg(short = 'f', long, requires = "balance")]
    force: bool,
    #[command(flatten)]
    wait: Wait,
}

impl Upgrade {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        let request = PoolUpgradeReq {
            sys: context.sys(),
            id: self.pool.clone(),
            svc_ranks: Vec::new(),
            force: self.force,
            balance: self.balance,
        };
        let answer = context
            .mgmt("upgrading the pool", LONG_TIMEOUT, |mut client| {
                let request = request.clone();
                async move { client.pool_upgrade(request).await }
            })
            .await?;
        Error::from_status(answer.status, format!("pool {}: upgrade", self.pool))?;
        let ended = match self.wait.wait {
            true => Some(wait::for_upgrade(context, &self.pool).await?),
            false => wait::version_unless_upgrading(context, &self.pool).await?,
        };
        // Older releases answer with success: up to 0.2 they do nothing, and 0.3 ignores --balance.
        let (goal, wanted, release) =
            if self.balance { ("balanced", BALANCED_POOL_VERSION, "0.3") } else { ("upgraded", POOL_VERSION, "0.2") };
        if ended.is_some_and(|version| u64::from(version) < wanted) {
            let why =
                format!("pool {} is not {goal}: a server of release {release} or older took the command", self.pool);
            return Err(Der::NOTSUPPORTED.err(why).or_remedy("upgrade all servers first"));
        }
        if let Some(version) = ended.filter(|_| self.wait.wait) {
            return Ok(Outcome::new(
                Value::Null,
                format!("Pool-upgrade command succeeded: its global_version is {version}"),
            ));
        }
        Ok(Outcome::new(
            Value::Null,
            format!(
                "Pool-upgrade command succeeded: `dmg pool get-prop {} upgrade_status` tells if it is still in progress",
                self.pool
            ),
        ))
    }
}

/// Options of `storage nvme-rebind`.
#[derive(Args)]
pub struct Rebind {
    /// PCI address of the device
    #[arg(short = 'a', long, value_name = "ADDRESS")]
    pci_address: String,
}

/// Options of `storage nvme-add-device`.
#[derive(Args)]
pub struct AddDevice {
    #[command(flatten)]
    device: Rebind,
    /// Number of the engine on its host
    #[arg(short = 'e', long, value_name = "INDEX")]
    engine_index: u32,
    /// Number of the storage tier; without, the first of class nvme
    #[arg(short = 't', long, value_name = "INDEX", default_value_t = -1, allow_negative_numbers = true)]
    tier_index: i32,
}

impl Rebind {
    /// Says who can do it.
    pub fn refuse(&self) -> Error {
        Der::NOTSUPPORTED.err(format!(
            "servers don't bind devices: on the host of {0}, run `daos_server nvme prepare {0}` as root",
            self.pci_address
        ))
    }
}

impl AddDevice {
    /// Says what does it.
    pub fn refuse(&self) -> Error {
        let tier =
            if self.tier_index < 0 { "its tier of class nvme".into() } else { format!("tier {}", self.tier_index) };
        Der::NOTSUPPORTED.err(format!(
            "engines take no devices while they run: add {} to bdev_list of {tier} of engine {} in daos_server.yml, and start \
             daos_server anew; then `dmg storage add nvme` gives it targets",
            self.device.pci_address, self.engine_index
        ))
    }
}
