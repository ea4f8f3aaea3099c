//! The command line: upstream's options, positions and mount options.

use clap::{ArgAction, Parser};
use daos_cli::help::Help;
use daos_common::{Der, Result};
use std::path::PathBuf;
use std::time::Duration;

/// Threads that serve requests at most, unless told otherwise.
const THREADS_MAX: usize = 16;
/// Threads at least: most of their time is waiting for engines.
const THREADS_MIN: usize = 4;
/// For the same reason, so many share an endpoint.
const THREADS_PER_ENDPOINT: usize = 3;
const ENDPOINTS_MAX: usize = 64;

/// Mounts a POSIX container of DAOS as a file system.
///
/// Returns when the mount is ready, and serves it in the background until `fusermount3 -u MOUNTPOINT` or SIGTERM.
///
/// Pool and container are given as arguments, as options, in `-o pool=P,container=C`, or by the attribute `user.daos` of the
/// mount point or of --path. Without a container the mount shows the pool's containers, and without a pool all pools: each by its
/// UUID, with its label as a symlink.
///
/// What is cached is kept up to date by leases, unless attributes of the container (`daos container set-attr`) give times: dfuse-attr-time, dfuse-dentry-time,
/// dfuse-dentry-dir-time, dfuse-ndentry-time (seconds, or a number with s, m, h or d), dfuse-data-cache (on, off, otoc or a
/// time) and dfuse-direct-io-disable (on, off). With any of them set, the others are off.
///
/// With the attribute dfuse-copies, df divides all sizes by that number.
#[derive(Parser, Debug, Clone)]
#[command(name = "dfuse", disable_version_flag = true, infer_long_args = true)]
pub struct Options {
    /// Folder to mount on, pool and container, in this order; what an option gives is left out
    #[arg(value_names = ["MOUNTPOINT", "POOL", "CONTAINER"], num_args = 0..=3)]
    positions: Vec<String>,
    /// Folder to mount on
    #[arg(short = 'm', long = "mountpoint", value_name = "PATH")]
    mountpoint_option: Option<PathBuf>,
    /// Label or UUID of the pool
    #[arg(long = "pool", value_name = "POOL")]
    pool_option: Option<String>,
    /// Label or UUID of the container
    #[arg(long = "container", value_name = "CONTAINER")]
    container_option: Option<String>,
    /// Path whose attribute names pool and container
    #[arg(long)]
    pub path: Option<PathBuf>,
    /// Name of the DAOS system
    #[arg(short = 'G', long, value_name = "NAME")]
    sys_name: Option<String>,
    /// Threads that serve requests [default: one for each core, from 4 to 16]
    #[arg(short = 't', long, value_name = "COUNT")]
    thread_count: Option<usize>,
    /// Event queues, each with a thread, that complete reads and writes when many are under way; direct reads get as many again [default: one for 4 threads]
    #[arg(short = 'e', long, value_name = "COUNT")]
    eq_count: Option<usize>,
    /// Stay in the foreground
    #[arg(short = 'f', long)]
    pub foreground: bool,
    /// Cache as the container's attributes say (the default)
    #[arg(long, overrides_with = "disable_caching")]
    pub enable_caching: bool,
    /// Cache nothing, whatever the container's attributes say
    #[arg(long, overrides_with = "enable_caching")]
    disable_caching: bool,
    /// Hold back writes, new files, attributes and unlinks for up to a second: much faster, and other clients see them as before, but they are lost if this machine
    /// fails before fsync or close
    #[arg(long, overrides_with = "disable_wb_cache")]
    enable_wb_cache: bool,
    /// Send every write at once (the default)
    #[arg(long, overrides_with = "enable_wb_cache")]
    pub disable_wb_cache: bool,
    /// Keep locks (flock, fcntl) on this machine: faster, but other mounts don't see them
    #[arg(long)]
    pub enable_local_flock: bool,
    /// Options as mount(8) gives them: pool=, container=, sys_name=, fsname=, ro, noexec, multi_user, wb_cache, disable_caching, mount_timeout= (seconds to wait for the agent and the servers), outage_timeout= (seconds after which calls fail while those are away; by default they wait); dfuse warns of others that would have an effect elsewhere
    #[arg(short = 'o', long = "options", value_name = "LIST")]
    mount_options: Vec<String>,
    /// Let all users in; what they make belongs to them
    #[arg(short = 'M', long)]
    multi_user: bool,
    /// Allow no changes
    // The abbreviations that it shares with --read-handles are its own.
    #[arg(short = 'r', long, aliases = ["r", "re", "rea", "read", "read-"])]
    read_only: bool,
    /// Give no way to other containers: follow no container links, and lend no handles to the interception libraries
    #[arg(long)]
    pub isolated: bool,
    /// Write the handles of pool and container to a file, for --read-handles; this mount must outlast those that use them
    #[arg(long, value_name = "FILE", conflicts_with = "read_handles")]
    pub dump_handles: Option<PathBuf>,
    /// Use the handles that another mount of the container has dumped, instead of connecting
    #[arg(long, value_name = "FILE")]
    pub read_handles: Option<PathBuf>,
    /// Mount a snapshot by its name, read-only
    #[arg(short = 's', long, value_name = "NAME", conflicts_with = "snap_epoch")]
    pub snap: Option<String>,
    /// Mount a snapshot by its epoch, read-only
    #[arg(short = 'N', long, value_name = "EPOCH", value_parser = parse_epoch)]
    pub snap_epoch: Option<u64>,
    /// Set by the program itself for its second half in the background
    #[arg(long, hide = true)]
    pub detached: bool,
    /// Show the version
    #[arg(short = 'v', long, action = ArgAction::SetTrue)]
    pub version: bool,
}

/// Examples for `--help`.
pub const HELP: &[Help] = &[Help::new("", &["/mnt/home tank home", "/mnt/monday tank home --snap monday"])];

/// What is to be mounted, by labels or UUIDs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Wanted {
    /// All pools.
    System,
    /// All containers of a pool.
    Pool(String),
    /// A container of a pool.
    Container(String, String),
}

fn parse_epoch(text: &str) -> std::result::Result<u64, std::num::ParseIntError> {
    match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16),
        None => text.parse(),
    }
}

impl Options {
    /// The mount point.
    ///
    /// # Errors
    /// INVAL: none was given.
    pub fn mountpoint(&self) -> Result<PathBuf> {
        self.given().0.ok_or_else(|| {
            Der::INVAL.err("no mount point was given: dfuse MOUNTPOINT POOL CONTAINER (--help tells more)")
        })
    }

    /// Mount point, pool and container: by options, and else by the next argument that has none.
    fn given(&self) -> (Option<PathBuf>, Option<String>, Option<String>) {
        let mut positions = self.positions.iter().cloned();
        let mountpoint = self.mountpoint_option.clone().or_else(|| positions.next().map(PathBuf::from));
        let pool = self.pool_option.clone().or_else(|| self.mount_value("pool")).or_else(|| positions.next());
        let cont = self.container_option.clone().or_else(|| self.mount_value("container")).or_else(|| positions.next());
        (mountpoint, pool, cont)
    }

    /// What the command line names.
    ///
    /// # Errors
    /// INVAL: a container without its pool.
    pub fn wanted(&self) -> Result<Wanted> {
        let (_, pool, cont) = self.given();
        match (pool, cont) {
            (Some(pool), Some(cont)) => Ok(Wanted::Container(pool, cont)),
            (Some(pool), None) => Ok(Wanted::Pool(pool)),
            (None, None) => Ok(Wanted::System),
            (None, Some(cont)) => {
                Err(Der::INVAL.err(format!("container {cont} was given without its pool; add --pool")))
            }
        }
    }

    /// The source that the mount table shows.
    pub fn source(&self) -> String {
        self.mount_value("fsname").unwrap_or_else(|| "dfuse".to_owned())
    }

    /// Whether all users are let in.
    pub fn multi_user(&self) -> bool {
        self.multi_user || self.has_mount_option("multi_user")
    }

    /// Whether changes are refused.
    pub fn read_only(&self) -> bool {
        self.read_only || self.snap.is_some() || self.snap_epoch.is_some() || self.has_mount_option("ro")
    }

    /// Whether changes may be held back.
    pub fn write_back(&self) -> bool {
        (self.enable_wb_cache || self.has_mount_option("wb_cache"))
            && !self.disable_wb_cache
            && !self.disables_caching()
    }

    /// Whether nothing is cached.
    pub fn disables_caching(&self) -> bool {
        self.disable_caching || self.has_mount_option("disable_caching")
    }

    /// The name of the system, unless it is the agent's.
    pub fn system(&self) -> Option<String> {
        self.sys_name.clone().or_else(|| self.mount_value("sys_name"))
    }

    /// Number of threads that serve requests.
    ///
    /// # Errors
    /// INVAL: none.
    pub fn threads(&self) -> Result<usize> {
        match self.thread_count {
            Some(0) => Err(Der::INVAL.err("--thread-count: at least one is needed")),
            Some(count) => Ok(count),
            None => Ok(std::thread::available_parallelism().map_or(1, usize::from).clamp(THREADS_MIN, THREADS_MAX)),
        }
    }

    /// How long it tries again to reach the system before it mounts.
    ///
    /// # Errors
    /// INVAL: no number.
    pub fn mount_timeout(&self) -> Result<Duration> {
        Ok(self.seconds("mount_timeout")?.unwrap_or_default())
    }

    /// How long a call waits for the servers; `None`: without a limit.
    ///
    /// # Errors
    /// INVAL: no number, or 0.
    pub fn outage_timeout(&self) -> Result<Option<Duration>> {
        let of_environment = || std::env::var("CRT_TIMEOUT").ok()?.trim().parse().ok().filter(|seconds| *seconds > 0);
        match self.seconds("outage_timeout")? {
            Some(Duration::ZERO) => {
                Err(Der::INVAL.err("outage_timeout=0: give at least 1 second, or leave it out for no limit"))
            }
            given => Ok(given.or_else(|| of_environment().map(Duration::from_secs))),
        }
    }

    fn seconds(&self, name: &str) -> Result<Option<Duration>> {
        let Some(text) = self.mount_value(name) else { return Ok(None) };
        let wrong = |_| Der::INVAL.err(format!("{name}={text:?}: not a number; give whole seconds"));
        Ok(Some(Duration::from_secs(text.parse::<u32>().map_err(wrong)?.into())))
    }

    /// Number of endpoints that the serving and the spare threads share.
    ///
    /// # Errors
    /// As [`Options::threads`].
    pub fn endpoints(&self) -> Result<u32> {
        Ok(self.threads()?.div_ceil(THREADS_PER_ENDPOINT).clamp(THREADS_MIN, ENDPOINTS_MAX) as u32)
    }

    /// Number of event queues beside so many threads.
    pub fn queues(&self, threads: usize) -> usize {
        self.eq_count.unwrap_or(threads / THREADS_MIN).clamp(1, threads)
    }

    fn mount_items(&self) -> impl Iterator<Item = &str> {
        self.mount_options.iter().flat_map(|list| list.split(','))
    }

    /// The items of `-o` that ask for something that this mount doesn't do.
    pub fn unknown_mount_options(&self) -> impl Iterator<Item = &str> {
        const KNOWN: [&str; 11] = [
            "pool",
            "container",
            "sys_name",
            "fsname",
            "ro",
            "noexec",
            "multi_user",
            "wb_cache",
            "disable_caching",
            "mount_timeout",
            "outage_timeout",
        ];
        // What always holds here, and what is meant for mount(8) itself.
        const GIVEN: [&str; 12] =
            ["", "rw", "exec", "nosuid", "nodev", "noatime", "defaults", "auto", "noauto", "nofail", "user", "_netdev"];
        self.mount_items().filter(|item| {
            let name = item.split('=').next().unwrap_or(item);
            !KNOWN.contains(&name) && !GIVEN.contains(&name) && !name.starts_with("x-")
        })
    }

    /// Whether `-o` has this item.
    pub fn has_mount_option(&self, name: &str) -> bool {
        self.mount_items().any(|item| item == name)
    }

    fn mount_value(&self, name: &str) -> Option<String> {
        self.mount_items().find_map(|item| item.strip_prefix(name)?.strip_prefix('=')).map(str::to_owned)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Options {
        Options::try_parse_from(line.split(' ')).unwrap()
    }

    /// Aim: whoever copies an example of the help has a command that parses.
    #[test]
    fn examples_parse() {
        daos_cli::help::assert_examples_parse::<Options>(HELP);
    }

    /// Aim: every way to name mount point, pool and container that upstream's documentation shows.
    #[test]
    fn names() {
        for line in [
            "dfuse /mnt tank cont",
            "dfuse -m /mnt tank cont",
            "dfuse --pool tank /mnt cont",
            "dfuse --mountpoint /mnt --pool tank --cont cont",
            "dfuse /mnt --pool=tank --container=cont -f",
            "dfuse /mnt -o rw,pool=tank,container=cont,dev,suid",
        ] {
            let options = parse(line);
            assert_eq!(options.mountpoint().unwrap(), PathBuf::from("/mnt"), "{line}");
            assert_eq!(options.wanted().unwrap(), Wanted::Container("tank".into(), "cont".into()), "{line}");
            assert!(!options.read_only() && !options.multi_user());
        }
        assert_eq!(parse("dfuse /mnt").wanted().unwrap(), Wanted::System);
        assert_eq!(parse("dfuse -m /mnt --pool tank").wanted().unwrap(), Wanted::Pool("tank".into()));
        assert!(parse("dfuse /mnt --container c").wanted().is_err());
        assert!(parse("dfuse").mountpoint().is_err());
    }

    /// Aim: what an option implies, and that of two opposites the last counts.
    #[test]
    fn switches() {
        assert!(parse("dfuse /mnt -o ro,multi_user").read_only());
        assert!(parse("dfuse /mnt -o ro,multi_user").multi_user());
        assert_eq!(parse("dfuse /mnt --snap-epoch 0x10").snap_epoch, Some(16));
        assert!(parse("dfuse /mnt -s before").read_only());
        assert!(parse("dfuse /mnt --enable-wb-cache").write_back());
        assert!(!parse("dfuse /mnt --enable-wb-cache --disable-wb-cache").write_back());
        assert!(!parse("dfuse /mnt --enable-wb-cache --disable-caching").write_back());
        assert!(parse("dfuse /mnt --thread-count 0").threads().is_err());
        assert_eq!(parse("dfuse /mnt -t 3").threads().unwrap(), 3);
    }
}
