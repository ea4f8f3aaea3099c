//! Settings from the environment: fabric, timeout and durability.

use crate::membership::swim::Timing;
use daos_common::Result;
use daos_datapath::runtime::clock::DEFAULT_MAX_JUMP;
use daos_datapath::runtime::variables::{number, provisioning, text};
use daos_fabric::FabricConfig;
use daos_vos::Durability;
use std::path::Path;
use std::time::Duration;

/// Provider when `D_PROVIDER` is not set.
const DEFAULT_PROVIDER: &str = "ofi+tcp";
/// Timeout of a request between engines when `CRT_TIMEOUT` is not set.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
/// Age of versions that are merged when `DAOS_VOS_AGG_GAP` is not set, as the original's.
const DEFAULT_AGGREGATION_GAP: Duration = Duration::from_secs(20);
/// The longest that it may say.
const AGGREGATION_GAP_MAX_SECONDS: u64 = 180;
/// File system type of tmpfs, from `linux/magic.h`.
const TMPFS_MAGIC: u64 = 0x0102_1994;

/// The settings taken from the environment.
#[derive(Clone, Debug)]
pub struct Environment {
    /// The fabric of context 0; the others take any port.
    pub fabric: FabricConfig,
    /// Timeout of a request between engines.
    pub timeout: Duration,
    /// Age that versions reach before they are merged in the background.
    pub aggregation_gap: Duration,
    /// When a silent engine counts as dead.
    pub swim: Timing,
    /// How far a store or a minority of the engines may move the clock.
    pub clock_max_jump: Duration,
}

impl Environment {
    /// Reads `D_PROVIDER`, `D_INTERFACE`, `D_DOMAIN`, `D_PORT`, `D_PROVIDER_AUTH_KEY`, `DAOS_AUTHENTICATE_ENGINES`,
    /// `CRT_TIMEOUT`, `DAOS_VOS_AGG_GAP`, `DAOS_CLOCK_MAX_JUMP`, and in milliseconds
    /// `SWIM_PROTOCOL_PERIOD_LEN`, `SWIM_PING_TIMEOUT`, `SWIM_SUSPECT_TIMEOUT`; empty values count as not set.
    ///
    /// # Errors
    /// `INVAL`: a number that isn't one.
    pub fn read() -> Result<Environment> {
        // Stores read it when they are made or opened; a wrong value is to stop the engine before that.
        provisioning()?;
        let port = number("D_PORT", u64::from(u16::MAX))?.map(|port| port as u16).filter(|&port| port != 0);
        let timeout = number("CRT_TIMEOUT", u64::from(u32::MAX))?.filter(|&seconds| seconds != 0);
        let gap = number("DAOS_VOS_AGG_GAP", AGGREGATION_GAP_MAX_SECONDS)?;
        Ok(Environment {
            fabric: FabricConfig {
                provider: text("D_PROVIDER").unwrap_or_else(|| DEFAULT_PROVIDER.to_owned()),
                interface: text("D_INTERFACE"),
                domain: text("D_DOMAIN"),
                port,
                auth_key: text("D_PROVIDER_AUTH_KEY"),
                shared_receives: None,
                starts_closed: text("DAOS_AUTHENTICATE_ENGINES").is_some(),
            },
            timeout: timeout.map_or(DEFAULT_TIMEOUT, Duration::from_secs),
            aggregation_gap: gap.map_or(DEFAULT_AGGREGATION_GAP, Duration::from_secs),
            swim: swim_timing()?,
            clock_max_jump: number("DAOS_CLOCK_MAX_JUMP", u64::from(u32::MAX))?
                .map_or(DEFAULT_MAX_JUMP, |seconds| Duration::from_secs(seconds.max(10))),
        })
    }
}

fn swim_timing() -> Result<Timing> {
    let time = |name, default| -> Result<Duration> {
        let milliseconds = number(name, u64::from(u32::MAX))?.filter(|&milliseconds| milliseconds != 0);
        Ok(milliseconds.map_or(default, Duration::from_millis))
    };
    let default = Timing::default();
    Ok(Timing::new(
        time("SWIM_PROTOCOL_PERIOD_LEN", default.period)?,
        time("SWIM_PING_TIMEOUT", default.ping_timeout)?,
        time("SWIM_SUSPECT_TIMEOUT", default.suspicion)?,
    ))
}

/// What a commit has to survive on `storage`.
///
/// The command line doesn't tell the SCM class, but daos_server sets `PMEMOBJ_CONF=sds.at_create=0` for class `ram`,
/// and tmpfs loses everything with the power anyway. All else is taken as persistent memory: the safe side.
pub fn durability(storage: &Path) -> Durability {
    let ram_class = text("PMEMOBJ_CONF").is_some_and(|conf| conf.replace(' ', "").contains("sds.at_create=0"));
    let tmpfs = rustix::fs::statfs(storage).is_ok_and(|stat| stat.f_type as u64 == TMPFS_MAGIC);
    if ram_class || tmpfs { Durability::Process } else { Durability::Power }
}
