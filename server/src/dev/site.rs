//! The directories of a `dev` system.
//!
//! | path | what |
//! |---|---|
//! | `lock` | locked while the system runs |
//! | `dev.json` | sizes and ports, so that a restart finds its data and, if they are free, its ports |
//! | `scm`, `data0` | the first engine's tiers; `scm1`, `data1` the second's, and so on |
//! | `control` | with `--md-on-ssd`: what must outlive the memory tier and is in no device |
//! | `log/` | server.log, engine.log (engine1.log, ...), agent.log |
//! | `run/` | dRPC sockets |
//! | `run/links-*/` | links to programs that others on the `PATH` hide, and by soname to the libraries of a build tree |
//! | `run/daosCA/` | with `--secure`: certificates, new at each start |
//! | `master_keys` | of encrypted containers |
//! | `daos_agent.yml`, `daos_control.yml` | configuration of agent and dmg |
//!
//! With `--dir` all of it lies there. Otherwise it lies in a directory of its own in the temporary directory, the
//! memory tier in /dev/shm if there is room, and all of it is removed at the end. What a killed system left behind is
//! removed by the next one: its lock is free.

use super::claims::{self, Claim, PREFIX};
use crate::base::durable;
use crate::base::mounts::{is_in_memory, remove_unmounted};
use crate::certs::{self, AUTHORITY};
use crate::cli::DevArgs;
use crate::storage::permissions::restrict_tree;
use daos_common::{Der, Error, Result};
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};
use std::cell::Cell;
use std::fs::{File, Permissions};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// What each start writes anew.
const REWRITTEN: [&str; 4] = ["daos_agent.yml", "daos_control.yml", "daos_s3.yml", "run/daosCA"];
/// The file that marks them: a `--dir` may have such a name, too.
const THROW_AWAY: &str = "throw-away";
/// Where memory can be had as files.
const MEMORY_DIR: &str = "/dev/shm";
/// The temporary directory where /tmp is in memory.
const DISK_DIR: &str = "/var/tmp";
/// Has the sockets where the system's own directory can't.
const SHORT_DIR: &str = "/tmp";
/// A directory younger than this may still be about to be locked.
const YOUNG: Duration = Duration::from_secs(10);
/// Longest directory of sockets, so that `daos_engine_<pid>.sock` fits 107 bytes.
const SOCKET_DIR_MAX: usize = 107 - "/daos_engine_4194304.sock".len();

/// What a restart must know.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Settings {
    /// System name.
    pub name: String,
    /// Engines beside the first.
    #[serde(default)]
    pub more_engines: u32,
    /// Targets of an engine.
    pub targets: u32,
    /// Bytes of the memory tier.
    pub scm_bytes: u64,
    /// Bytes of the data tier.
    pub data_bytes: u64,
    /// Whether the data tier keeps the metadata.
    #[serde(default)]
    pub md_on_ssd: bool,
    /// Whether each engine is a fault domain.
    #[serde(default)]
    pub engines_as_hosts: bool,
    /// Whether it uses certificates.
    #[serde(default)]
    pub secure: bool,
    /// Where it ran last time. Releases up to 0.3 didn't store that.
    #[serde(default)]
    pub directory: Option<PathBuf>,
    /// Port of the control plane, last time.
    pub control_port: u16,
    /// Port of the first engine's fabric, last time.
    pub fabric_port: u16,
}

/// The directories; see the module.
pub struct Site {
    base: PathBuf,
    /// The first engine's memory tier.
    scm: PathBuf,
    /// Directory of the sockets.
    pub run: PathBuf,
    /// Removed at the end.
    temporary: Vec<PathBuf>,
    /// Whether the system stays.
    pub keeps: bool,
    data_claim: Cell<Option<Claim>>,
    _memory_claim: Option<Claim>,
    _locks: Vec<File>,
}

impl Site {
    /// The file of master keys; made with one key at the first start.
    ///
    /// # Errors
    /// It can't be written.
    pub fn master_keys(&self) -> Result<PathBuf> {
        let path = self.path("master_keys");
        match path.symlink_metadata() {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                let line = format!("dev {:032x}{:032x}\n", rand::random::<u128>(), rand::random::<u128>());
                durable::replace_private(&path, line.as_bytes()).map(|()| path)
            }
            Err(error) => Err(Error::from(error).at(path.display())),
            Ok(_) => Ok(path),
        }
    }

    /// Makes the directories, or finds them.
    ///
    /// # Errors
    /// `BUSY` when a system runs in `--dir`; what the file system says.
    pub fn open(args: &DevArgs) -> Result<Site> {
        let temp = temporary_parent();
        [temp.as_path(), Path::new(MEMORY_DIR), Path::new(SHORT_DIR)].into_iter().for_each(sweep);
        let mut locks = Vec::new();
        let mut temporary = Vec::new();
        let base = match &args.dir {
            Some(dir) => {
                std::fs::create_dir_all(dir).map_err(|error| Error::from(error).at(dir.display()))?;
                let dir = resolve(dir, "--dir")?;
                check_nothing_is_replaced(&dir)?;
                locks.push(lock(&dir)?);
                dir
            }
            None => {
                let dir = make_temporary(&resolve(&temp, "TMPDIR")?, &mut locks)?;
                temporary.push(dir.clone());
                dir
            }
        };
        let mut scm = base.join("scm");
        let mut memory_claim = None;
        // A host may have no /dev/shm, or a read-only one.
        if args.dir.is_none()
            && let Ok(memory) = make_temporary(Path::new(MEMORY_DIR), &mut locks)
        {
            let engine_bytes = args.size.saturating_add(daos_common::POOL_SERVICE_MIB << 20);
            memory_claim = Claim::take(&memory, engine_bytes.saturating_mul(args.engines.into()));
            if memory_claim.is_some() {
                scm = memory.join("scm");
            }
            temporary.push(memory);
        }
        let mut run = base.join("run");
        if run.as_os_str().len() > SOCKET_DIR_MAX || run.to_string_lossy().contains(':') {
            let short = make_temporary(Path::new(SHORT_DIR), &mut locks)?;
            run = short.join("run");
            temporary.push(short);
        }
        for dir in [&run, &base.join("log")] {
            make_private(dir)?;
        }
        // A copy may have lost their modes.
        for keys in ["master_keys", "daos_s3.keys"] {
            restrict_tree(&base.join(keys));
        }
        Ok(Site {
            base,
            scm,
            run,
            temporary,
            keeps: args.dir.is_some(),
            data_claim: Cell::new(None),
            _memory_claim: memory_claim,
            _locks: locks,
        })
    }

    /// Claims space for the data tier until [`Site::release_data_claim`]; whether there is enough.
    pub fn claim_data_tier(&self, bytes: u64) -> bool {
        if self.keeps {
            return claims::free_bytes(&self.base) > bytes.saturating_add(bytes / 4);
        }
        self.release_data_claim();
        Claim::take(&self.base, bytes).map(|claim| self.data_claim.set(Some(claim))).is_some()
    }

    /// To be called when the engines have reserved their files.
    pub fn release_data_claim(&self) {
        self.data_claim.set(None);
    }

    /// An empty directory for links, fit for a search path.
    ///
    /// # Errors
    /// What the file system says.
    pub fn links(&self, kind: &str) -> Result<PathBuf> {
        let dir = self.run.join(format!("links-{kind}"));
        if dir.exists() {
            std::fs::remove_dir_all(&dir).map_err(|error| Error::from(error).at(dir.display()))?;
        }
        make_private(&dir).map(|()| dir)
    }

    /// The directory of the certificates.
    pub fn certificates(&self) -> PathBuf {
        self.run.join(AUTHORITY).join("certs")
    }

    /// Makes the sockets private, and replaces the certificates so that those of a system that is kept don't expire.
    ///
    /// # Errors
    /// What the file system says.
    pub fn make_secure(&self) -> Result<()> {
        // The agent vouches for whoever reaches its socket.
        std::fs::set_permissions(&self.run, Permissions::from_mode(0o700))
            .map_err(|error| Error::from(error).at(self.run.display()))?;
        let old = self.run.join(AUTHORITY);
        if old.exists() {
            std::fs::remove_dir_all(&old).map_err(|error| Error::from(error).at(old.display()))?;
        }
        certs::generate_own(&self.run).map(drop)
    }

    /// Writes a configuration file.
    ///
    /// # Errors
    /// What the file system says.
    pub fn write_yaml(&self, name: &str, content: &impl Serialize) -> Result<()> {
        let path = self.path(name);
        // Each value on the line of its key, where scripts look for it.
        let options = serde_saphyr::ser_options! { prefer_block_scalars: false };
        let text = serde_saphyr::to_string_with_options(content, options)
            .map_err(|error| Der::MISC.err(format!("{name}: {error}")))?;
        std::fs::write(&path, text).map_err(|error| Error::from(error).at(path.display()))
    }

    /// The directory of an engine's memory tier, which is made.
    ///
    /// # Errors
    /// What the file system says.
    pub fn scm(&self, engine: u32) -> Result<PathBuf> {
        let scm = self.scm.with_file_name(numbered("scm", engine));
        make_private(&scm)?;
        // Nothing is mounted on a directory that holds something.
        std::fs::write(scm.join("dev"), "").map_err(|error| Error::from(error).at(scm.display()))?;
        Ok(scm)
    }

    /// A file or directory of the system.
    pub fn path(&self, name: &str) -> PathBuf {
        self.base.join(name)
    }

    /// A log file.
    pub fn log(&self, name: &str) -> PathBuf {
        self.base.join("log").join(name)
    }

    /// The settings of the system that is here, if there is one.
    ///
    /// # Errors
    /// `DF_INVAL` when the file is damaged.
    pub fn settings(&self) -> Result<Option<Settings>> {
        let path = self.path("dev.json");
        match std::fs::read(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Error::from(error).at(path.display())),
            Ok(text) => serde_json::from_slice(&text)
                .map(Some)
                .map_err(|error| Der::DF_INVAL.err(format!("{} is damaged: {error}", path.display()))),
        }
    }

    /// Writes the settings.
    ///
    /// # Errors
    /// What the file system says.
    pub fn save(&self, settings: &Settings) -> Result<()> {
        let text = serde_json::to_vec_pretty(settings).map_err(|error| Der::MISC.err(error.to_string()))?;
        durable::replace(&self.path("dev.json"), &text)
    }

    /// What a first start with so many engines is about to create; `None` if any of it is there.
    pub fn first_start(&self, engines: u32) -> Option<FirstStart> {
        let tiers = (0..engines).flat_map(|engine| [numbered("scm", engine), format!("data{engine}")]);
        // In the order of their removal: left alone, the first would be taken for the user's.
        let names =
            REWRITTEN.into_iter().map(str::to_owned).chain(tiers).chain(["control", "dev.json"].map(str::to_owned));
        let paths: Vec<PathBuf> = names.map(|name| self.path(&name)).collect();
        let is_absent =
            |path: &PathBuf| path.symlink_metadata().is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound);
        paths.iter().all(is_absent).then_some(FirstStart { paths })
    }

    /// A file of the system that belongs to another user, and that this one can't use.
    pub fn foreign_file(&self) -> Option<PathBuf> {
        ["dev.json", "control", "log", "run", "scm"].into_iter().find_map(|name| foreign_file(&self.path(name)))
    }

    /// Removes what isn't to stay.
    pub fn close(self) {
        for dir in &self.temporary {
            if let Err(error) = remove_unmounted(dir) {
                eprintln!("daos_server dev: {} was not removed: {error}", dir.display());
            }
        }
    }
}

/// The files and directories that this start creates.
pub struct FirstStart {
    paths: Vec<PathBuf>,
}

impl FirstStart {
    /// Removes them after a start that has failed, so that the next can have other sizes.
    pub fn undo(self) {
        for path in self.paths.iter().filter(|path| path.exists()) {
            if let Err(error) = if path.is_dir() { remove_unmounted(path) } else { std::fs::remove_file(path) } {
                eprintln!("daos_server dev: {} was not removed: {error}", path.display());
            }
        }
    }
}

/// The name of something that each engine has.
pub fn numbered(name: &str, engine: u32) -> String {
    if engine == 0 { name.to_owned() } else { format!("{name}{engine}") }
}

fn foreign_file(path: &Path) -> Option<PathBuf> {
    let metadata = path.symlink_metadata().ok().filter(|metadata| !metadata.is_symlink())?;
    if metadata.uid() != rustix::process::geteuid().as_raw()
        && rustix::fs::access(path, rustix::fs::Access::WRITE_OK).is_err()
    {
        return Some(path.to_owned());
    }
    std::fs::read_dir(path).ok()?.flatten().find_map(|entry| foreign_file(&entry.path()))
}

fn make_private(dir: &Path) -> Result<()> {
    match std::fs::DirBuilder::new().mode(0o700).recursive(true).create(dir) {
        Ok(()) => Ok(()),
        Err(error) => Err(Error::from(error).at(dir.display())),
    }
}

/// A new directory below `parent`, locked.
fn make_temporary(parent: &Path, locks: &mut Vec<File>) -> Result<PathBuf> {
    let pid = std::process::id();
    for attempt in 0..100_u32 {
        let dir = parent.join(format!("{PREFIX}{pid}-{attempt}"));
        match std::fs::DirBuilder::new().mode(0o700).create(&dir) {
            Ok(()) => {
                locks.push(lock(&dir)?);
                File::create(dir.join(THROW_AWAY)).map_err(|error| Error::from(error).at(dir.display()))?;
                return Ok(dir);
            }
            Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(Error::from(error).at(dir.display())),
        }
    }
    Err(Der::EXIST.err(format!("no free name for a directory in {}", parent.display())))
}

fn lock(dir: &Path) -> Result<File> {
    let path = dir.join("lock");
    let file =
        File::options().append(true).create(true).open(&path).map_err(|error| Error::from(error).at(path.display()))?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(file),
        Err(_) => Err(Der::BUSY
            .err(format!("another `daos_server dev` runs in {}; stop it, or use another --dir", dir.display()))),
    }
}

/// Removes throw-away directories of systems that are gone.
fn sweep(parent: &Path) {
    for path in claims::own_directories(parent) {
        let age = path.metadata().and_then(|metadata| metadata.modified()).ok().and_then(|time| time.elapsed().ok());
        if age.is_none_or(|age| age < YOUNG) {
            continue;
        }
        let free = File::options()
            .write(true)
            .open(path.join("lock"))
            .is_ok_and(|file| flock(&file, FlockOperation::NonBlockingLockExclusive).is_ok());
        if free && path.join(THROW_AWAY).exists() {
            let _ = remove_unmounted(&path);
        }
    }
}

/// Where throw-away systems lie. Unless `TMPDIR` says otherwise, that is on a disk: the data tier takes its space at once.
fn temporary_parent() -> PathBuf {
    if let Some(named) = std::env::var_os("TMPDIR").filter(|named| !named.is_empty()) {
        return named.into();
    }
    let usual = PathBuf::from(SHORT_DIR);
    let on_disk = Path::new(DISK_DIR);
    let is_better = is_in_memory(&usual)
        && !is_in_memory(on_disk)
        && rustix::fs::access(on_disk, rustix::fs::Access::WRITE_OK).is_ok();
    if is_better { on_disk.to_owned() } else { usual }
}

/// Checks that a directory in which no system has run has none of the files that each start writes.
fn check_nothing_is_replaced(dir: &Path) -> Result<()> {
    let has = |name: &&str| dir.join(name).exists();
    match REWRITTEN.into_iter().find(has) {
        Some(name) if !["dev.json", "scm/dev"].iter().any(has) => Err(Der::EXIST
            .err(format!("--dir {dir:?} has a {name} of yours, which would be replaced; name a new directory"))),
        _ => Ok(()),
    }
}

/// The absolute path of a directory, which has to be fit for configuration files.
fn resolve(dir: &Path, source: &str) -> Result<PathBuf> {
    let resolved = dir.canonicalize().map_err(|error| Error::from(error).at(format!("{source} {dir:?}")))?;
    match resolved.to_str() {
        Some(_) => Ok(resolved),
        None => {
            Err(Der::INVAL
                .err(format!("{source} {resolved:?} isn't UTF-8, so no configuration can name it; use another")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Cli, Command};
    use clap::Parser;

    fn args(list: &[&str]) -> DevArgs {
        match Cli::try_parse_from(["daos_server", "dev"].iter().chain(list)).unwrap().command {
            Command::Dev(args) => args,
            _ => panic!("dev expected"),
        }
    }

    /// Aim: a kept directory is locked while it is used, and its settings are found again.
    #[test]
    fn kept_directories_are_locked_and_remembered() {
        let dir = tempfile::tempdir().unwrap();
        let args = args(&["--dir", dir.path().to_str().unwrap()]);
        let site = Site::open(&args).unwrap();
        assert_eq!(site.settings().unwrap(), None);
        let busy = Site::open(&args).err().unwrap();
        assert!(busy.code() == Der::BUSY && busy.message().contains("another `daos_server dev`"), "{busy}");
        let settings = Settings {
            name: "s".into(),
            more_engines: 6,
            targets: 1,
            scm_bytes: 2,
            data_bytes: 3,
            md_on_ssd: true,
            engines_as_hosts: true,
            secure: true,
            directory: None,
            control_port: 4,
            fabric_port: 5,
        };
        site.save(&settings).unwrap();
        site.close();
        let again = Site::open(&args).unwrap();
        assert_eq!(again.settings().unwrap(), Some(settings));
        assert!(again.scm.starts_with(dir.path().canonicalize().unwrap()));
    }

    /// Aim: a directory with the user's own configuration is refused, also at the second try.
    #[test]
    fn files_of_the_user_are_not_replaced() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("daos_agent.yml"), "mine").unwrap();
        std::fs::write(dir.path().join("lock"), "").unwrap();
        for _ in 0..2 {
            assert_eq!(Site::open(&args(&["--dir", dir.path().to_str().unwrap()])).err().unwrap().code(), Der::EXIST);
        }
    }

    /// Aim: a throw-away system leaves nothing; socket paths stay short in deep directories.
    #[test]
    fn throw_away_directories_vanish() {
        let site = Site::open(&args(&["--size", "1M"])).unwrap();
        let (base, scm) = (site.base.clone(), site.scm(1).unwrap());
        assert!(base.is_dir() && scm.is_dir());
        site.close();
        assert!(!base.exists() && !scm.exists());

        let dir = tempfile::tempdir().unwrap();
        let deep = dir.path().join("x".repeat(100));
        let site = Site::open(&args(&["--dir", deep.to_str().unwrap()])).unwrap();
        assert!(site.run.as_os_str().len() <= SOCKET_DIR_MAX);
        site.close();
    }

    /// Aim: what a killed system left is swept away, and a system that was asked to stay is not, whatever its name.
    #[test]
    fn only_throw_away_directories_are_swept() {
        let parent = tempfile::tempdir().unwrap();
        let (left, kept) =
            (make_temporary(parent.path(), &mut Vec::new()).unwrap(), parent.path().join("daos-dev-1-1"));
        make_private(&kept).and_then(|()| lock(&kept)).unwrap();
        for dir in [&left, &kept] {
            File::open(dir).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
        }
        sweep(parent.path());
        assert!(!left.exists() && kept.exists());
    }
}
