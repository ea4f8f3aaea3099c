//! The storage of an engine before the engine runs: is it formatted, format it, how large is it.
//!
//! Where block devices keep the metadata (`bdev_roles`), the memory tier is empty after a loss of power: superblock and device
//! list are in `control_metadata.path` then, and [`prepare_memory`] makes the tier anew at each start.
//!
//! Formatting prepares the memory tier's directory, leaves the device list for the engine in `daos_nvme.conf`, and
//! writes the superblock last: storage without a superblock isn't formatted. The engine lays out the data tier itself
//! when it first starts.
//!
//! `daos_nvme.conf` beside the superblock is JSON:
//! `{"tiers":[{"class":"file","devices":["/path"],"bytes":N,"roles":["data"]}],
//! "auto_faulty":{"max_io_errs":10,"max_csum_errs":N},"neighbours":["/other"]}`; `bytes` is per device.

use super::bdev;
use super::names::{DEVICE_RECORDS, UNFLUSHED, is_of_a_system};
use super::ownership::{self, Inspected, Owner};
use super::permissions::create_private_dir;
use super::spdk;
use super::superblock::Superblock;
use super::upstream::check_not_upstream;
use crate::base::durable;
use crate::base::mounts::{is_in_memory, mount_options};
use crate::config::{AutoFaulty, BdevTier, EngineConfig, ServerConfig, TierClass};
use daos_blob::Kind;
use daos_common::{Der, Error, Result};
use rustix::io::Errno;
use rustix::mount::{MountFlags, mount};
use serde::{Deserialize, Serialize};
use std::ffi::CString;
use std::path::{Path, PathBuf};

pub use super::names::NVME_CONF;

/// The device list that an engine is given.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct NvmeConf {
    /// Block tiers in order.
    pub tiers: Vec<NvmeConfTier>,
    /// When a device is taken out of use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto_faulty: Option<AutoFaulty>,
    /// The devices of the host's other engines, with which these may trade names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub neighbours: Vec<String>,
    /// Its share of the huge pages, if it has drives of SPDK.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub huge_page_bytes: Option<u64>,
    /// `None` for the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spdk_iobuf: Option<daos_blob::IobufCounts>,
}

/// One block tier of [`NvmeConf`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NvmeConfTier {
    /// `file`, `kdev` or `nvme`.
    pub class: String,
    /// Paths; PCI addresses for SPDK.
    pub devices: Vec<String>,
    /// Bytes of each device; 0 for its own size.
    pub bytes: u64,
    /// `data`, `meta`, `wal`.
    pub roles: Vec<String>,
}

impl NvmeConf {
    fn of(config: &ServerConfig, engine: &EngineConfig, neighbours: Vec<String>) -> NvmeConf {
        let tier = |tier: &BdevTier| NvmeConfTier {
            class: tier.class.name().to_string(),
            devices: tier
                .devices
                .iter()
                .map(|it| bdev::block_device(tier.class, it).unwrap_or_else(|| it.clone()))
                .collect(),
            bytes: tier.bytes,
            roles: match tier.roles.is_empty() {
                true => vec!["data".to_string()],
                false => tier.roles.iter().map(|role| role.name().to_string()).collect(),
            },
        };
        NvmeConf {
            tiers: engine.bdevs.iter().map(tier).collect(),
            auto_faulty: engine.auto_faulty,
            neighbours,
            huge_page_bytes: spdk::share_bytes(&daos_cli::hardware::Machine::here(), config, engine),
            spdk_iobuf: Some(engine.spdk_iobuf).filter(|counts| *counts != Default::default()),
        }
    }
}

/// What became of one engine's storage.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Formatted {
    /// Its new superblock.
    pub superblock: Superblock,
    /// What an administrator should know about it; may be empty.
    pub note: String,
}

/// What a format may destroy.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Consent {
    /// Nothing that could still be read.
    Nothing,
    /// Device files of an engine that is declared lost (`--replace`).
    LostEngine,
    /// Everything but the devices of other engines (`--force`).
    Everything,
}

/// Formats the storage of engine `index`.
///
/// # Errors
/// `EXIST` when it is formatted and not everything may go; `BUSY` when it holds data without being formatted;
/// `DF_INCOMPT` when it is upstream's; otherwise what the system says.
pub fn format(config: &ServerConfig, index: usize, consent: Consent) -> Result<Formatted> {
    let reformat = consent == Consent::Everything;
    let (Some(engine), Some(home)) = (config.engines.get(index), config.superblock_dir(index)) else {
        return Err(Der::NONEXIST.err(format!("engine {index} isn't in the configuration")));
    };
    let mount = &engine.scm.mount;
    if !reformat {
        check_not_upstream(config, index)?;
    }
    if Superblock::path(&home).exists() && !reformat {
        return Err(Der::EXIST.err(format!(
            "the storage of engine {index} at {} is formatted already; format again with --force (destroys the data)",
            home.display()
        )));
    }
    let devices = || engine.bdevs.iter().flat_map(|tier| tier.devices.iter().map(|device| (tier.class, device)));
    for (class, device) in devices() {
        bdev::check_formattable(config, class, device, reformat)?;
    }
    let mut note = prepare_mount(engine)?;
    let devices = ownership::inspect(config, index);
    if !reformat {
        check_files(config, engine, &devices, consent)?;
    }
    clear(mount, reformat)?;
    if config.control_metadata.is_some() {
        clear_control_metadata(config, index, &home, reformat)?;
    }
    for found in devices.iter().filter(|found| reformat || (found.device.is_file && !found.is_blank())) {
        match found.owner {
            Owner::Neighbour(other) => {
                note += &format!("\n{} is engine {other}'s, and is left as it is", found.device.path)
            }
            Owner::This | Owner::Unknown => found.blank(config)?,
        }
    }
    for name in DEVICE_RECORDS {
        remove_file(&home.join(name))?;
    }
    create_private_dir(&home).map_err(|error| Error::from(error).at(home.display()))?;
    remove_file(&Superblock::path(&home))?;
    write_nvme_conf(config, index)?;
    let superblock = Superblock::new(&config.name);
    superblock.write(&home)?;
    Ok(Formatted { superblock, note })
}

/// Checks that the device files of an engine without a superblock hold nothing of worth.
fn check_files(config: &ServerConfig, engine: &EngineConfig, devices: &[Inspected], consent: Consent) -> Result<()> {
    // A reboot has taken the metadata, without which the data can't be read.
    let is_volatile = config.control_metadata.is_none() && is_in_memory(&engine.scm.mount);
    let expendable = |kind| consent == Consent::LostEngine || (is_volatile && kind == Kind::Data);
    let mut files = devices.iter().filter(|found| found.device.is_file && !found.is_blank());
    files.try_for_each(|found| found.check_expendable(&config.name, expendable))
}

/// Removes what DAOS left on the storage of engine `index`, and blanks those devices that are its own.
///
/// # Errors
/// `NONEXIST`: no such engine; `DF_INCOMPT`: the storage is upstream's; what the system says.
pub fn erase(config: &ServerConfig, index: usize) -> Result<()> {
    let (Some(engine), Some(home)) = (config.engines.get(index), config.superblock_dir(index)) else {
        return Err(Der::NONEXIST.err(format!("engine {index} isn't in the configuration")));
    };
    check_not_upstream(config, index)?;
    let devices = ownership::inspect(config, index);
    // Without it, the rest is of no use any more.
    remove_file(&Superblock::path(&home))?;
    if engine.scm.mount.is_dir() {
        clear(&engine.scm.mount, true)?;
    }
    if config.control_metadata.is_some() {
        clear_control_metadata(config, index, &home, true)?;
    }
    for name in DEVICE_RECORDS {
        remove_file(&home.join(name))?;
    }
    devices.iter().filter(|found| found.owner == Owner::This).try_for_each(|found| found.blank(config))
}

/// The device list of an engine with block tiers, brought up to date with the configuration; `None` without.
///
/// # Errors
/// What the file system says.
pub fn write_nvme_conf(config: &ServerConfig, index: usize) -> Result<Option<PathBuf>> {
    let engine = config.engines.get(index).filter(|engine| !engine.bdevs.is_empty());
    let Some((engine, home)) = engine.zip(config.superblock_dir(index)) else { return Ok(None) };
    let conf = NvmeConf::of(config, engine, ownership::neighbours(config, index).map(|device| device.path).collect());
    // An engine of 0.3 with SPDK formats its drives when it finds this.
    _ = std::fs::remove_file(home.join("daos_nvme.format"));
    let path = home.join(NVME_CONF);
    let text = serde_json::to_vec_pretty(&conf).map_err(|e| Der::MISC.err(e.to_string()))?;
    if std::fs::read(&path).is_ok_and(|old| old == text) {
        return Ok(Some(path));
    }
    durable::replace(&path, &text)?;
    Ok(Some(path))
}

/// Sees to it that the memory tier is there before the engine is started: a restart of the host empties it.
///
/// # Errors
/// As formatting.
pub fn prepare_memory(config: &ServerConfig, engine: &EngineConfig) -> Result<()> {
    if config.control_metadata.is_some() {
        let note = prepare_mount(engine)?;
        if !note.is_empty() {
            tracing::info!("{note}");
        }
    }
    Ok(())
}

/// Sees to it that the memory tier's directory is there: class ram gets a tmpfs, unless the directory holds something, which that
/// would hide. The answer says how it was come by; it is empty if it was there.
///
/// # Errors
/// `NONEXIST`: persistent memory isn't mounted; what the file system says.
pub fn prepare_mount(engine: &EngineConfig) -> Result<String> {
    let mount = &engine.scm.mount;
    let place = || format!("scm_mount {}", mount.display());
    if is_mount_point(mount) {
        return Ok(String::new());
    }
    if engine.scm.class == TierClass::Dcpm {
        return Err(Der::NONEXIST.err(format!(
            "{}: not mounted; make an ext4 file system on {} and mount it there with -o dax",
            place(),
            engine.scm.devices.join(", ")
        )));
    }
    create_private_dir(mount).map_err(|error| Error::from(error).at(place()))?;
    if std::fs::read_dir(mount).map_err(|error| Error::from(error).at(place()))?.next().is_some() {
        return Ok(format!("{} is a plain directory that holds something; it is used as it is", mount.display()));
    }
    match mount_tmpfs(engine) {
        Ok(()) => Ok(format!("tmpfs mounted on {}", mount.display())),
        Err(Errno::PERM) => Ok(format!(
            "{} is used as a plain directory: only root can mount tmpfs (`daos_server scm prepare`)",
            mount.display()
        )),
        Err(error) => {
            Ok(format!("{} is used as a plain directory: tmpfs could not be mounted ({error})", mount.display()))
        }
    }
}

fn mount_tmpfs(engine: &EngineConfig) -> Result<(), Errno> {
    let huge = match engine.scm.hugepages_disabled {
        true => "never",
        false => "always",
    };
    let options = match engine.scm.bytes {
        0 => format!("mode=700,huge={huge}"),
        bytes => format!("mode=700,size={bytes},huge={huge}"),
    };
    let options = CString::new(options).map_err(|_| Errno::INVAL)?;
    mount("tmpfs", &engine.scm.mount, "tmpfs", MountFlags::NOSUID | MountFlags::NODEV, options.as_c_str())
}

/// Whether something is mounted exactly there.
pub fn is_mount_point(path: &Path) -> bool {
    mount_options(path).is_some()
}

/// As [`clear`], of what is apart from the memory tier.
fn clear_control_metadata(config: &ServerConfig, index: usize, home: &Path, reformat: bool) -> Result<()> {
    if home.is_dir() {
        clear(home, reformat)?;
    }
    match config.database_dir().filter(|database| index == 0 && database.is_dir()).as_deref().and_then(Path::parent) {
        Some(parent) => clear(parent, reformat),
        None => Ok(()),
    }
}

/// Removes what DAOS left in the directory; nothing else is touched.
fn clear(mount: &Path, reformat: bool) -> Result<()> {
    let entries = std::fs::read_dir(mount).map_err(|error| Error::from(error).at(mount.display()))?;
    for entry in entries.flatten() {
        let name = entry.file_name();
        let name = name.to_string_lossy();
        // All that an interrupted format leaves; the next one replaces them. An engine that has run has left more.
        let is_of_a_format = matches!(&*name, NVME_CONF | "superblock.new");
        if !is_of_a_system(&name) || (is_of_a_format && !reformat) {
            continue;
        }
        if !reformat {
            return Err(Der::BUSY.err(format!(
                "{} holds {name} from an earlier system; format with --force (destroys it), or move it away",
                mount.display()
            )));
        }
        let path = entry.path();
        let removed = match path.is_dir() {
            true => std::fs::remove_dir_all(&path),
            false => std::fs::remove_file(&path),
        };
        removed.map_err(|error| Error::from(error).at(path.display()))?;
    }
    remove_file(&mount.join(UNFLUSHED))
}

fn remove_file(path: &Path) -> Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(Error::from(error).at(path.display())),
        _ => Ok(()),
    }
}

/// Size of a memory tier.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ScmUsage {
    /// Bytes that the configuration and the file system allow.
    pub total_bytes: u64,
    /// Of those, bytes still free.
    pub available_bytes: u64,
    /// Of those, bytes that a new pool's targets can have.
    pub usable_bytes: u64,
}

/// How large the memory tier of an engine is.
///
/// # Errors
/// What the file system says.
pub fn scm_usage(engine: &EngineConfig) -> Result<ScmUsage> {
    let stat = rustix::fs::statvfs(&engine.scm.mount)
        .map_err(|error| Error::from(std::io::Error::from(error)).at(engine.scm.mount.display()))?;
    let total = stat.f_blocks.saturating_mul(stat.f_frsize);
    let free = stat.f_bavail.saturating_mul(stat.f_frsize);
    let limit = if engine.scm.bytes == 0 { u64::MAX } else { engine.scm.bytes };
    let available_bytes = free.min(limit);
    let usable_bytes = available_bytes.saturating_sub(beside_targets(engine));
    Ok(ScmUsage { total_bytes: total.min(limit), available_bytes, usable_bytes })
}

/// Bytes that a pool takes beside what its targets are given: the store of its service, twice while that is rewritten, and
/// what is left over of the last huge page of each file.
fn beside_targets(engine: &EngineConfig) -> u64 {
    const HUGE_PAGE_BYTES: u64 = 2 << 20;
    const OTHER_FILES: u64 = 6;
    let set = engine.env_vars.iter().find_map(|variable| variable.strip_prefix("DAOS_MD_CAP="));
    let service_mib = set.and_then(|mib| mib.parse().ok()).unwrap_or(daos_common::POOL_SERVICE_MIB);
    2 * (service_mib << 20) + (u64::from(engine.targets) + OTHER_FILES) * HUGE_PAGE_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::tests::sample;
    use daos_blob::{BlobId, Device, Label, Roles};
    use rustix::fs::{CWD, RenameFlags, renameat_with};

    /// Aim: format writes superblock and device list, refuses a second time without force, and with force removes
    /// what DAOS left and nothing else.
    #[test]
    fn format_and_reformat() {
        let dir = tempfile::tempdir().unwrap();
        let config = sample(dir.path());
        let mount = &config.engines[0].scm.mount;
        std::fs::create_dir_all(mount).unwrap();
        std::fs::write(mount.join("notes.txt"), "mine").unwrap();
        let first = format(&config, 0, Consent::Nothing).unwrap();
        assert_eq!(Superblock::read(mount, &config.name).unwrap(), Some(first.superblock.clone()));
        assert!(first.note.contains("plain directory"), "{}", first.note);
        let conf: NvmeConf = serde_json::from_slice(&std::fs::read(mount.join(NVME_CONF)).unwrap()).unwrap();
        assert_eq!(conf.tiers[0].class, "file");
        assert_eq!(conf.tiers[0].roles, ["data"]);

        let again = format(&config, 0, Consent::Nothing).unwrap_err();
        assert_eq!(again.code(), Der::EXIST);
        assert!(again.message().contains("--force"), "{again}");

        let pool = mount.join(uuid::Uuid::new_v4().to_string());
        std::fs::create_dir(&pool).unwrap();
        let second = format(&config, 0, Consent::Everything).unwrap();
        assert_ne!(second.superblock.uuid, first.superblock.uuid);
        assert!(!pool.exists() && mount.join("notes.txt").exists());
    }

    /// Aim: a format that was cut off before its last step is repeated without force, unless an engine has run there.
    #[test]
    fn an_interrupted_format_is_repeated() {
        let dir = tempfile::tempdir().unwrap();
        let config = sample(dir.path());
        let mount = &config.engines[0].scm.mount;
        std::fs::create_dir_all(mount.join("other")).unwrap();
        for _ in 0..2 {
            format(&config, 0, Consent::Nothing).unwrap();
            std::fs::rename(mount.join("superblock"), mount.join("superblock.new")).unwrap();
        }
        std::fs::create_dir(mount.join("NEWBORNS")).unwrap();
        assert_eq!(format(&config, 0, Consent::Nothing).unwrap_err().code(), Der::BUSY);
    }

    /// Two formatted engines with their memory tiers in `dir`, each with a data blob on its device file.
    fn two_engines(dir: &Path) -> (ServerConfig, [PathBuf; 2]) {
        let mut config = sample(dir);
        config.engines = vec![config.engines[0].clone(); 2];
        let files = [0, 1].map(|index| dir.join(format!("device{index}")));
        for (engine, file) in config.engines.iter_mut().zip(&files) {
            (engine.scm.mount, engine.bdevs[0].devices) =
                (file.with_extension("scm"), vec![file.display().to_string()]);
            lose_memory_tier(engine);
        }
        for (index, file) in files.iter().enumerate() {
            let engine = format(&config, index, Consent::Nothing).unwrap().superblock.uuid;
            Device::format(file, 8 << 20, false).unwrap();
            let device = Device::open(file).unwrap();
            device
                .activate(Some(&Label { system: config.name.clone(), engine, generation: 1, roles: Roles::default() }))
                .unwrap();
            device.create_blob(BlobId { pool: engine, target: 0, kind: Kind::Data }, 1).unwrap();
        }
        (config, files)
    }

    fn lose_memory_tier(engine: &EngineConfig) {
        let _ = std::fs::remove_dir_all(&engine.scm.mount);
        // Nothing is mounted on a directory that holds something.
        std::fs::create_dir_all(engine.scm.mount.join("other")).unwrap();
    }

    /// Aim: where two engines' devices have traded names, a forced format and an erase blank the engine's own and spare the other.
    #[test]
    fn blanking_goes_by_labels() {
        let by_force = |config: &ServerConfig, index| format(config, index, Consent::Everything).map(drop);
        for destroy in [by_force, erase] {
            let dir = tempfile::tempdir().unwrap();
            let (config, [first, second]) = two_engines(dir.path());
            let kept = daos_blob::inspect(&second).unwrap();
            renameat_with(CWD, &first, CWD, &second, RenameFlags::EXCHANGE).unwrap();
            destroy(&config, 0).unwrap();
            assert_eq!((daos_blob::inspect(&first), second.exists()), (Ok(kept), false));
        }
    }

    /// Aim: a missing superblock lets a device file go only if a reboot explains it, or the engine is declared lost.
    #[test]
    fn device_files_outlive_the_superblock() {
        let dir = tempfile::tempdir_in("/var/tmp").unwrap();
        let (config, [file, _]) = two_engines(dir.path());
        lose_memory_tier(&config.engines[0]);
        let error = format(&config, 0, Consent::Nothing).unwrap_err();
        assert!(error.message().contains("device0 belongs to engine") && file.exists(), "{error}");
        format(&config, 0, Consent::LostEngine).unwrap();
        assert!(!file.exists());

        let dir = tempfile::tempdir_in("/dev/shm").unwrap();
        let (config, [file, _]) = two_engines(dir.path());
        lose_memory_tier(&config.engines[0]);
        format(&config, 0, Consent::Nothing).unwrap();
        assert!(!file.exists());
    }

    /// Aim: data without a superblock isn't taken for empty storage.
    #[test]
    fn leftovers_need_force() {
        let dir = tempfile::tempdir().unwrap();
        let config = sample(dir.path());
        let mount = &config.engines[0].scm.mount;
        std::fs::create_dir_all(mount.join("control_raft")).unwrap();
        let error = format(&config, 0, Consent::Nothing).unwrap_err();
        assert_eq!(error.code(), Der::BUSY);
        assert!(error.message().contains("control_raft"), "{error}");
    }
}
