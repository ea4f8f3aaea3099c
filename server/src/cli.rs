//! The command line of daos_server, with upstream's commands and flags.

use clap::{Args, Parser, Subcommand};
use daos_cli::generate::Wanted;
use daos_cli::help::Help;
use daos_cli::support::{Collect, LogKinds};
use std::ffi::OsString;
use std::path::PathBuf;

/// Examples and units in the help of the most used commands.
pub const HELP: &[Help] = &[
    Help::new("start", &["--config /etc/daos/daos_server.yml"]),
    Help::new("dev", &["-- python3 train.py", "--dir /var/tmp/daos --engines 3 --size 2G --data-size 8G"])
        .sizes_by(|text| parse_size(text).ok()),
    Help::new("certs generate", &["/root"]),
    Help::new("config validate", &["--config daos_server.yml"]),
];

/// DAOS server: storage, engines and management of this host.
#[derive(Parser, Debug)]
#[command(name = "daos_server", disable_version_flag = true, subcommand_required = true)]
pub struct Cli {
    /// Keep proxy variables (http_proxy and so on) in the environment.
    #[arg(long, global = true)]
    pub allow_proxy: bool,
    /// Log more.
    #[arg(short = 'b', long, global = true)]
    pub debug: bool,
    /// Print JSON.
    #[arg(short = 'j', long, global = true)]
    pub json: bool,
    /// Log JSON lines.
    #[arg(short = 'J', long, global = true)]
    pub json_logging: bool,
    /// Log to syslog.
    #[arg(long, global = true)]
    pub syslog: bool,
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// Commands.
#[derive(Subcommand, Debug)]
pub enum Command {
    /// Start the server of this host.
    Start(StartArgs),
    /// Run a whole system on this machine: server, engine, agent, a pool and a POSIX container.
    Dev(DevArgs),
    /// Print the version.
    Version,
    /// Network of this host.
    #[command(subcommand)]
    Network(NetworkCommand),
    /// Persistent memory of this host.
    #[command(subcommand)]
    Scm(ScmCommand),
    /// NVMe SSDs of this host.
    #[command(subcommand)]
    Nvme(NvmeCommand),
    /// Certificates of a site.
    #[command(subcommand)]
    Certs(CertsCommand),
    /// The system database: back it up; or, while daos_server is stopped, inspect, recover or restore it.
    #[command(subcommand)]
    Ms(MsCommand),
    /// Print the NUMA nodes of this host, and what is near them.
    DumpTopology {
        /// File to write to.
        #[arg(short = 'o', long, default_value = "stdout")]
        output: String,
    },
    /// Help for support.
    #[command(subcommand)]
    Support(SupportCommand),
    /// Configuration.
    #[command(alias = "cfg", subcommand)]
    Config(ConfigCommand),
}

/// Which configuration a command reads.
#[derive(Args, Debug, Default)]
pub struct ConfigFile {
    /// Don't read the configuration file.
    #[arg(long)]
    pub ignore_config: bool,
    /// Configuration file.
    #[arg(short = 'o', long)]
    pub config: Option<PathBuf>,
}

/// Commands below `certs`.
#[derive(Subcommand, Debug)]
pub enum CertsCommand {
    /// Make an authority and certificates for server, agent and administrators in DIR/daosCA.
    Generate {
        /// Where.
        #[arg(default_value = ".")]
        dir: PathBuf,
    },
}

/// Commands below `ms`.
#[derive(Subcommand, Debug)]
pub enum MsCommand {
    /// Show what the replica on this host has.
    Status(ConfigFile),
    /// Make the replica on this host the only one, when most are lost for good.
    Recover {
        /// Flags that all of them have.
        #[command(flatten)]
        args: ConfigFile,
        /// Don't ask.
        #[arg(short = 'f', long)]
        force: bool,
    },
    /// Write a consistent copy of a running system's database.
    Backup {
        /// Flags that all of them have.
        #[command(flatten)]
        args: ConfigFile,
        /// The file to write.
        #[arg(short = 'p', long)]
        path: PathBuf,
    },
    /// Go on from a backup, or from a copy of `daos_system.json` in `control_raft`.
    Restore {
        /// Flags that all of them have.
        #[command(flatten)]
        args: ConfigFile,
        /// Don't ask.
        #[arg(short = 'f', long)]
        force: bool,
        /// The copy.
        #[arg(short = 'p', long)]
        path: PathBuf,
    },
}

/// Commands below `network`.
#[derive(Subcommand, Debug)]
#[allow(missing_docs)] // fields that only hold options
pub enum NetworkCommand {
    /// List the interfaces that engines can use.
    Scan {
        #[command(flatten)]
        file: ConfigFile,
        /// Provider to look for, or all; without, that of the configuration.
        #[arg(short = 'p', long)]
        provider: Option<String>,
    },
}

/// Flags of all commands about storage. Namespaces of persistent memory are made by ndctl: what is for that is understood and has
/// no effect.
#[derive(Args, Debug, Default)]
pub struct StorageArgs {
    /// Which configuration.
    #[command(flatten)]
    pub file: ConfigFile,
    /// Log file of the setuid helper, which isn't needed here.
    #[arg(short = 'l', long, hide = true)]
    helper_log_file: Option<PathBuf>,
}

/// Commands below `scm`.
#[derive(Subcommand, Debug)]
#[allow(missing_docs)] // fields that only hold options
pub enum ScmCommand {
    /// Mount the memory tiers of the configuration that have class ram; show whether namespaces are ready to be used.
    Prepare {
        #[command(flatten)]
        storage: StorageArgs,
        /// User that the server runs as, who gets what is mounted.
        #[arg(short = 'u', long)]
        target_user: Option<String>,
        /// Only this NUMA node.
        #[arg(long)]
        socket: Option<u32>,
        /// Namespaces for each NUMA node.
        #[arg(short = 'S', long, default_value_t = 1, hide = true)]
        scm_ns_per_socket: u32,
        /// Don't ask.
        #[arg(short = 'f', long)]
        force: bool,
    },
    /// Remove namespaces.
    Reset {
        #[command(flatten)]
        storage: StorageArgs,
        /// Only this NUMA node.
        #[arg(long)]
        socket: Option<u32>,
        /// Don't ask.
        #[arg(short = 'f', long)]
        force: bool,
    },
    /// List namespaces.
    Scan {
        #[command(flatten)]
        storage: StorageArgs,
        /// Only this NUMA node.
        #[arg(long)]
        socket: Option<u32>,
    },
}

/// What `nvme prepare` and `nvme reset` have in common.
#[derive(Args, Debug, Default)]
pub struct NvmeArgs {
    /// Flags that all have.
    #[command(flatten)]
    pub storage: StorageArgs,
    /// Only these PCI addresses, by commas; without, those of the configuration, or all.
    pub pci_allow_list: Option<String>,
    /// Not these PCI addresses, by commas.
    #[arg(long)]
    pub pci_block_list: Option<String>,
    /// User that engines run as.
    #[arg(short = 'u', long)]
    pub target_user: Option<String>,
    /// Leave the SSDs to the kernel's driver.
    #[arg(long)]
    pub disable_vfio: bool,
}

/// Commands below `nvme`.
#[derive(Subcommand, Debug)]
#[allow(missing_docs)] // fields that only hold options
pub enum NvmeCommand {
    /// Set huge pages aside; if the engine has SPDK, bind SSDs to vfio-pci for it.
    Prepare {
        #[command(flatten)]
        nvme: NvmeArgs,
        /// Number of huge pages; without, what the configuration needs, or 1024.
        #[arg(short = 'p', long)]
        hugepages: Option<u64>,
    },
    /// Give SSDs back to the kernel's driver, and huge pages to the system.
    Reset {
        #[command(flatten)]
        nvme: NvmeArgs,
    },
    /// List SSDs.
    Scan {
        #[command(flatten)]
        storage: StorageArgs,
        /// Without those behind a VMD.
        #[arg(long, hide = true)]
        disable_vmd: bool,
        /// Change nothing; nothing is.
        #[arg(long, hide = true)]
        skip_prep: bool,
    },
}

/// Commands below `support`.
#[derive(Subcommand, Debug)]
#[allow(missing_docs)] // fields that only hold options
pub enum SupportCommand {
    /// Collect logs, configuration and state of this host.
    CollectLog {
        #[command(flatten)]
        file: ConfigFile,
        #[command(flatten)]
        collect: Collect,
        #[command(flatten)]
        kinds: LogKinds,
    },
}

/// Commands below `config`.
#[derive(Subcommand, Debug)]
#[allow(missing_docs)] // fields that only hold options
pub enum ConfigCommand {
    /// Print a configuration for hosts with hardware like this one's.
    #[command(alias = "gen")]
    Generate {
        #[command(flatten)]
        wanted: Box<Wanted>,
        /// Log file of the setuid helper, which isn't needed here.
        #[arg(short = 'l', long, hide = true)]
        helper_log_file: Option<PathBuf>,
        /// Change nothing; nothing is.
        #[arg(long, hide = true)]
        skip_prep: bool,
    },
    /// Check a configuration file without starting anything, and tell whether it keeps data over a reboot.
    Validate {
        /// Configuration file [default: /etc/daos/daos_server.yml].
        #[arg(short = 'o', long)]
        config: Option<PathBuf>,
    },
}

/// Flags of `start`. Those that a file can set too win over the file.
#[derive(Args, Debug, Default)]
pub struct StartArgs {
    /// Don't read the configuration file (scans only; refused by start).
    #[arg(long)]
    pub ignore_config: bool,
    /// Configuration file.
    #[arg(short = 'o', long)]
    pub config: Option<PathBuf>,
    /// Port of the control plane.
    #[arg(short = 'p', long)]
    pub port: Option<u16>,
    /// Mount point of the engine's memory tier.
    #[arg(short = 's', long)]
    pub storage: Option<PathBuf>,
    /// Modules of the engines.
    #[arg(short = 'm', long)]
    pub modules: Option<String>,
    /// Targets of each engine.
    #[arg(short = 't', long)]
    pub targets: Option<u16>,
    /// Helper streams of each engine.
    #[arg(short = 'x', long)]
    pub xshelpernr: Option<u16>,
    /// First core of each engine.
    #[arg(short = 'f', long)]
    pub firstcore: Option<u16>,
    /// System name.
    #[arg(short = 'g', long)]
    pub group: Option<String>,
    /// Directory of the dRPC sockets.
    #[arg(short = 'd', long = "socket_dir")]
    pub socket_dir: Option<PathBuf>,
    /// Run without encryption and authentication of components.
    #[arg(short = 'i', long)]
    pub insecure: bool,
    /// Format storage that isn't formatted.
    #[arg(long)]
    pub auto_format: bool,
}

/// Flags of `dev`.
#[derive(Args, Debug, Clone)]
pub struct DevArgs {
    /// Keep the system in this directory, and find it there again; without, everything is removed at the end. To survive a power
    /// failure while it runs, it needs --md-on-ssd.
    #[arg(long)]
    pub dir: Option<PathBuf>,
    /// Engines, each with all targets and sizes that are given; replicas and erasure code take one for each shard of a group.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=32))]
    pub engines: u32,
    /// Targets of an engine.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..=64))]
    pub targets: u32,
    /// Size of the memory tier, bytes (suffixes K, M, G, T are powers of 1024); used as it fills.
    #[arg(long, default_value = "1G", value_parser = parse_size)]
    pub size: u64,
    /// Size of the data tier, a file that is reserved at once; 0 for none [default: 4G if there is room].
    #[arg(long, value_parser = parse_size)]
    pub data_size: Option<u64>,
    /// Keep metadata on the data tier (MD-on-SSD): the memory tier may then be lost, as in a power failure.
    #[arg(long)]
    pub md_on_ssd: bool,
    /// Fabric provider, such as ofi+tcp;ofi_rxm, ofi+shm or ofi+verbs.
    #[arg(long, default_value = "ofi+tcp")]
    pub provider: String,
    /// Network interface of the fabric. On any but lo, other hosts reach the system, too: see --secure.
    #[arg(long, default_value = "lo")]
    pub fabric_iface: String,
    /// Use certificates that only this user can read; without, every user of this host has all rights. A system in --dir stays secure.
    #[arg(long)]
    pub secure: bool,
    /// System name.
    #[arg(long, default_value = "daos_server")]
    pub name: String,
    /// Port of the control plane; without, any free one.
    #[arg(long)]
    pub port: Option<u16>,
    /// Port of a page that shows the system to a browser; without, there is none.
    #[arg(long)]
    pub web_port: Option<u16>,
    /// Start an S3 gateway for the pool on 127.0.0.1, with a key for this user.
    #[arg(long)]
    pub s3: bool,
    /// Port of that gateway; without, any free one.
    #[arg(long, requires = "s3")]
    pub s3_port: Option<u16>,
    /// Label of the pool that is made ready.
    #[arg(long, default_value = "dev")]
    pub pool: String,
    /// Label of the container that is made ready.
    #[arg(long, default_value = "dev")]
    pub cont: String,
    /// Verbosity of the engine's log (D_LOG_MASK).
    #[arg(long, default_value = "ERR")]
    pub log_mask: String,
    /// A command to run with the system; its exit code is handed on, and the system ends with it.
    #[arg(last = true)]
    pub command: Vec<OsString>,
}

/// Bytes of `12`, `12K`, `12M`, `12MiB`, ...
///
/// # Errors
/// Says what is expected.
pub fn parse_size(text: &str) -> Result<u64, String> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = text[digits.len()..].to_ascii_uppercase();
    let shift = match unit.trim_end_matches("IB").trim_end_matches('B') {
        "" => 0,
        "K" => 10,
        "M" => 20,
        "G" => 30,
        "T" => 40,
        _ => return Err(format!("{text:?}: unknown unit; K, M, G or T")),
    };
    let number: u64 = digits.parse().map_err(|_| format!("{text:?} is not a size such as 512M or 4G"))?;
    number.checked_mul(1 << shift).ok_or_else(|| format!("{text:?} is too large"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    /// Aim: the tree is consistent, and upstream's spellings are understood.
    #[test]
    fn command_lines() {
        Cli::command().debug_assert();
        let cli = Cli::try_parse_from(["daos_server", "start", "-o", "f.yml", "-i", "-t", "4", "-d", "/x"]).unwrap();
        let Command::Start(start) = cli.command else { panic!("start expected") };
        assert_eq!((start.targets, start.insecure), (Some(4), true));
        let cli = Cli::try_parse_from(["daos_server", "dev", "--size", "2G", "--", "sh", "-c", "exit 3"]).unwrap();
        let Command::Dev(dev) = cli.command else { panic!("dev expected") };
        assert_eq!((dev.size, dev.command.len()), (2 << 30, 3));
        assert!(Cli::try_parse_from(["daos_server"]).is_err());
        assert!(Cli::try_parse_from(["daos_server", "nvme", "prepare", "-p", "8"]).is_ok());
    }

    /// Aim: whoever copies an example of the help has a command that parses.
    #[test]
    fn examples_parse() {
        daos_cli::help::assert_examples_parse::<Cli>(HELP);
    }

    /// Aim: sizes with and without units.
    #[test]
    fn sizes() {
        assert_eq!(parse_size("512M"), Ok(512 << 20));
        assert_eq!(parse_size("4GiB"), Ok(4 << 30));
        assert_eq!(parse_size("7"), Ok(7));
        assert!(parse_size("x").is_err() && parse_size("4Q").is_err() && parse_size("99999999999T").is_err());
    }
}
