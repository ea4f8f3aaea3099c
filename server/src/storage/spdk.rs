//! Drives that are bound to `vfio-pci`, and so are SPDK's: which they are, their huge pages, and reaching them through the engine's program.

use crate::config::{EngineConfig, ServerConfig, TierClass};
use crate::engine::process::program;
use daos_blob::{Content, SpdkSettings};
use daos_cli::hardware::Machine;
use daos_common::{Der, Error, Result};
use daos_os::huge_pages::HugePages;
use serde::de::DeserializeOwned;
use std::path::Path;
use std::process::{Command, Stdio};

/// The kernel's driver that leaves a controller to SPDK.
pub(crate) const DRIVER: &str = "vfio-pci";
/// Without `nr_hugepages`, at most this part of the host's memory becomes huge pages.
const MEMORY_DIVISOR: u64 = 4;

/// Whether the engine's program was built with SPDK.
///
/// # Errors
/// It can't be run.
pub(crate) fn is_built_in(engine: &Path) -> Result<bool> {
    let version = Command::new(engine).arg("--version").output();
    Ok(version.map_err(|error| Error::from(error).at(engine.display()))?.stdout.ends_with(b"SPDK\n"))
}

/// The PCI addresses that an engine names.
pub(crate) fn addresses(engine: &EngineConfig) -> impl Iterator<Item = &String> {
    engine.bdevs.iter().filter(|tier| tier.class == TierClass::Nvme).flat_map(|tier| &tier.devices)
}

pub(super) fn has(machine: &Machine, address: &str) -> bool {
    machine.nvme().iter().any(|it| it.pci_address.eq_ignore_ascii_case(address) && it.driver == DRIVER)
}

/// Those of an engine if SPDK drives any of its drives. A drive that is missing now may be SPDK's later, so all count.
fn settings(machine: &Machine, engine: &EngineConfig, to_be_bound: &[String]) -> Option<SpdkSettings> {
    let (targets, drives) = (engine.targets, addresses(engine).count() as u32);
    let devices = engine.bdevs.iter().map(|tier| tier.devices.len() as u32).sum();
    let settings = SpdkSettings { targets, drives, devices, share_bytes: None, iobuf: engine.spdk_iobuf };
    let is_spdks =
        |address: &String| has(machine, address) || to_be_bound.iter().any(|it| it.eq_ignore_ascii_case(address));
    addresses(engine).any(is_spdks).then_some(settings)
}

fn all_settings(machine: &Machine, config: &ServerConfig, to_be_bound: &[String]) -> Vec<SpdkSettings> {
    config.engines.iter().filter_map(|engine| settings(machine, engine, to_be_bound)).collect()
}

/// The huge pages of a host's engines.
pub(crate) struct Need {
    /// With fewer, drives stay offline.
    pub(crate) least: u64,
    /// `nr_hugepages`, or its default.
    pub(crate) wanted: u64,
}

/// `None` if SPDK drives none of the configuration's drives, even with those that are about to be bound.
pub(crate) fn needed_pages(
    machine: &Machine,
    config: &ServerConfig,
    to_be_bound: &[String],
    pages: HugePages,
) -> Option<Need> {
    let all = all_settings(machine, config, to_be_bound);
    let sum = |bytes: fn(SpdkSettings) -> u64| all.iter().map(|it| bytes(*it).div_ceil(pages.page_bytes)).sum::<u64>();
    let affordable = machine.memory_bytes() / MEMORY_DIVISOR / pages.page_bytes;
    let least = sum(SpdkSettings::least_bytes);
    let default = sum(SpdkSettings::wanted_bytes).min(affordable).max(least);
    (!all.is_empty()).then(|| Need { least, wanted: config.spdk.huge_pages.unwrap_or(default) })
}

/// Has a server of root set the huge pages aside, unless the administrator has chosen their number in another way. Whether they are
/// enough is for the engine to say.
pub(crate) fn reserve_huge_pages(config: &ServerConfig) {
    let machine = Machine::here();
    let Ok(pages) = machine.huge_pages() else { return };
    let is_ours_to_set = rustix::process::geteuid().is_root() && (pages.total == 0 || config.spdk.huge_pages.is_some());
    if let Some(need) =
        needed_pages(&machine, config, &[], pages).filter(|need| is_ours_to_set && need.wanted > pages.total)
        && let Err(error) = machine.set_huge_pages(need.wanted)
    {
        tracing::warn!("{error}");
    }
}

/// An engine's part of the huge pages: what it needs, and of the rest by its targets.
pub(super) fn share_bytes(machine: &Machine, config: &ServerConfig, engine: &EngineConfig) -> Option<u64> {
    let (own, pages, all) =
        (settings(machine, engine, &[])?, machine.huge_pages().ok()?, all_settings(machine, config, &[]));
    let total = pages.total.min(config.spdk.huge_pages.unwrap_or(u64::MAX));
    let least = |settings: &SpdkSettings| settings.least_bytes().div_ceil(pages.page_bytes);
    let targets: u64 = all.iter().map(|it| u64::from(it.targets)).sum();
    let spare = total.saturating_sub(all.iter().map(least).sum()) * u64::from(own.targets) / targets.max(1);
    Some((least(&own) + spare).min(total) * pages.page_bytes)
}

/// As [`daos_blob::inspect`].
pub(super) fn inspect(config: &ServerConfig, address: &str) -> Result<Content> {
    ask_engine(config, "--inspect-drive", address)
}

/// As [`daos_blob::blank`].
pub(super) fn blank(config: &ServerConfig, address: &str) -> Result<()> {
    ask_engine(config, "--blank-drive", address)
}

fn ask_engine<T: DeserializeOwned>(config: &ServerConfig, flag: &str, address: &str) -> Result<T> {
    let engine = program(config.engine_program.as_deref())?;
    if !is_built_in(&engine)? {
        return Err(Der::NOTSUPPORTED.err(format!(
            "bdev_list: {address} is bound to {DRIVER}, and {} was built without SPDK; install daos-server-spdk, or give the drive \
             back to the kernel with `daos_server nvme reset {address}`",
            engine.display()
        )));
    }
    reserve_huge_pages(config);
    // Attaching a controller takes seconds.
    let output =
        tokio::task::block_in_place(|| Command::new(&engine).args([flag, address]).stdin(Stdio::null()).output());
    let output = output.map_err(|error| Error::from(error).at(engine.display()))?;
    let last_line = |bytes: &[u8]| String::from_utf8_lossy(bytes).lines().last().unwrap_or_default().to_owned();
    let outcome = match serde_json::from_str::<std::result::Result<T, (i32, String)>>(&last_line(&output.stdout)) {
        Ok(answer) => answer.map_err(|(status, text)| Der::from_number(status).unwrap_or(Der::IO).err(text)),
        Err(_) => {
            Err(Der::IO.err(format!("{} {flag}: {}: {}", engine.display(), output.status, last_line(&output.stderr))))
        }
    };
    if outcome.is_err() {
        // DPDK's reasons.
        String::from_utf8_lossy(&output.stderr).lines().for_each(|line| tracing::warn!("{address}: {line}"));
    }
    outcome.map_err(|error| error.at(format!("bdev_list: {address}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::BdevTier;

    /// Aim: engines share the huge pages that there are, each getting what it needs first; drives of the kernel need none.
    #[test]
    fn shares_of_huge_pages() {
        let dir = tempfile::tempdir().unwrap();
        let (machine, mut config) = (Machine::at(dir.path()), crate::config::tests::sample(dir.path()));
        let template = config.engines.remove(0);
        for (address, driver, targets) in
            [("0000:01:00.0", DRIVER, 1), ("0000:02:00.0", DRIVER, 15), ("0000:03:00.0", "nvme", 8)]
        {
            let device = dir.path().join("sys/bus/pci/devices").join(address);
            std::fs::create_dir_all(&device).unwrap();
            std::fs::write(device.join("class"), "0x010802").unwrap();
            std::os::unix::fs::symlink(driver, device.join("driver")).unwrap();
            let tier = BdevTier { class: TierClass::Nvme, devices: vec![address.into()], bytes: 0, roles: Vec::new() };
            config.engines.push(EngineConfig { targets, bdevs: vec![tier], ..template.clone() });
        }
        std::fs::create_dir(dir.path().join("proc")).unwrap();
        let meminfo = "MemTotal: 4194304 kB\nHugePages_Total: 1000\nHugePages_Free: 9\nHugePages_Rsvd: 0\nHugepagesize: 2048 kB\n";
        std::fs::write(dir.path().join("proc/meminfo"), meminfo).unwrap();
        let pages = machine.huge_pages().unwrap();
        assert_eq!(needed_pages(&machine, &config, &[], pages).map(|need| need.wanted), Some(512));
        for (limit, total) in [(None, 1000), (Some(100), 100), (Some(5000), 1000)] {
            config.spdk.huge_pages = limit;
            let shares = Vec::from_iter(config.engines.iter().map(|engine| share_bytes(&machine, &config, engine)));
            let [Some(small), Some(large), None] = shares[..] else { panic!("{shares:?}") };
            assert!((total - 1..=total).contains(&((small + large) / pages.page_bytes)), "{shares:?}");
            let needed = all_settings(&machine, &config, &[]).into_iter().map(SpdkSettings::least_bytes);
            assert!(needed.zip([small, large]).all(|(needed, share)| needed <= share), "{shares:?}");
        }
    }
}
