//! The command line.

use crate::config::{self, AgentConfig};
use crate::fabric::Fabric;
use crate::{collect, daemon};
use clap::{Args, Parser, Subcommand};
use daos_cli::hardware::Machine;
use daos_cli::support::Collect;
use daos_cli::{Outcome, Table};
use daos_common::{Der, Error, Result};
use daos_proto::control::{Caller, Component, RELEASE, daos_version};
use daos_proto::mgmt::GetAttachInfoResp;
use serde_json::{Value, json};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use tracing::level_filters::LevelFilter;

/// Daemon of client machines: tells applications where a DAOS system is and vouches for who they are.
#[derive(Parser)]
#[command(name = "daos_agent", disable_version_flag = true)]
struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Args)]
struct Global {
    /// Keep proxy variables of the environment
    #[arg(long, global = true)]
    allow_proxy: bool,
    /// Log at debug level
    #[arg(short = 'd', long, global = true)]
    debug: bool,
    /// Print results as JSON
    #[arg(short = 'j', long, global = true)]
    json: bool,
    /// Write log lines as JSON
    #[arg(short = 'J', long, global = true)]
    json_logging: bool,
    /// Configuration file
    #[arg(short = 'o', long, value_name = "FILE")]
    config_path: Option<PathBuf>,
    /// Reach the management service without certificates
    #[arg(short = 'i', long, global = true)]
    insecure: bool,
    /// Directory of the agent's socket
    #[arg(short = 's', long = "runtime_dir", value_name = "DIR")]
    runtime_dir: Option<PathBuf>,
    /// Log file
    #[arg(short = 'l', long = "logfile", value_name = "FILE", global = true)]
    log_file: Option<PathBuf>,
}

/// `-o` and `-s` after a command. They are no global options because some commands have their own, which win there.
#[derive(Args, Default)]
struct ConfigFile {
    /// Configuration file
    #[arg(short = 'o', long, value_name = "FILE")]
    config_path: Option<PathBuf>,
    #[command(flatten)]
    folder: Folder,
}

/// `-s` after a command.
#[derive(Args, Default)]
struct Folder {
    /// Directory of the agent's socket
    #[arg(short = 's', long = "runtime_dir", value_name = "DIR")]
    runtime_dir: Option<PathBuf>,
}

#[derive(Subcommand)]
enum Command {
    /// Start the agent (also without a command)
    Start(ConfigFile),
    /// Print the version
    Version(ConfigFile),
    /// Print the version of the servers
    ServerVersion(ConfigFile),
    /// Print what clients are told of the system
    #[command(name = "dump-attachinfo")]
    DumpAttachInfo {
        /// File to write to
        #[arg(short = 'o', long, default_value = "stdout")]
        output: String,
        /// Index of the fabric provider, if the system has several
        #[arg(short = 'n', long = "provider_idx", default_value_t = 0)]
        provider_index: u32,
        /// Configuration file
        #[arg(long, value_name = "FILE")]
        config_path: Option<PathBuf>,
        #[command(flatten)]
        folder: Folder,
    },
    /// Print the topology of this machine
    DumpTopology {
        /// File to write to
        #[arg(short = 'o', long, default_value = "stdout")]
        output: String,
        /// Configuration file
        #[arg(long, value_name = "FILE")]
        config_path: Option<PathBuf>,
        #[command(flatten)]
        folder: Folder,
    },
    /// Print the fabric interfaces of this machine
    NetScan {
        /// Only those that fit this provider
        #[arg(short = 'p', long)]
        provider: Option<String>,
        #[command(flatten)]
        file: ConfigFile,
    },
    /// What helps to find out what went wrong
    Support {
        #[command(subcommand)]
        command: Support,
    },
}

#[derive(Subcommand)]
enum Support {
    /// Collect log, configuration and what there is to say about this machine in a folder
    CollectLog {
        #[command(flatten)]
        wanted: Collect,
        /// Configuration file
        #[arg(short = 'o', long, value_name = "FILE")]
        config_path: Option<PathBuf>,
        /// Directory of the agent's socket
        #[arg(long = "runtime_dir", value_name = "DIR")]
        runtime_dir: Option<PathBuf>,
    },
}

impl Command {
    /// The configuration file named after the command.
    fn config_path(&self) -> Option<&PathBuf> {
        match self {
            Command::Start(file) | Command::Version(file) | Command::ServerVersion(file) => file.config_path.as_ref(),
            Command::NetScan { file, .. } => file.config_path.as_ref(),
            Command::DumpAttachInfo { config_path, .. } | Command::DumpTopology { config_path, .. } => {
                config_path.as_ref()
            }
            Command::Support { command: Support::CollectLog { config_path, .. } } => config_path.as_ref(),
        }
    }

    /// The directory named after the command.
    fn runtime_dir(&self) -> Option<&PathBuf> {
        match self {
            Command::Start(file) | Command::Version(file) | Command::ServerVersion(file) => &file.folder.runtime_dir,
            Command::NetScan { file, .. } => &file.folder.runtime_dir,
            Command::DumpAttachInfo { folder, .. } | Command::DumpTopology { folder, .. } => &folder.runtime_dir,
            Command::Support { command: Support::CollectLog { runtime_dir, .. } } => runtime_dir,
        }
        .as_ref()
    }
}

/// Parses the command line, does what it says, and returns the exit code: 0, or 1 for any failure.
pub fn run() -> ExitCode {
    let cli = match daos_cli::parse::<Cli>(std::env::args_os()) {
        Ok(cli) => cli,
        Err(code) => return code,
    };
    let json = cli.global.json;
    daos_cli::finish("daos_agent", json, execute(cli))
}

fn execute(mut cli: Cli) -> Result<Outcome> {
    let command = cli.command.unwrap_or_else(|| Command::Start(ConfigFile::default()));
    if let Some(path) = command.config_path() {
        cli.global.config_path = Some(path.clone());
    }
    if let Some(folder) = command.runtime_dir() {
        cli.global.runtime_dir = Some(folder.clone());
    }
    match command {
        Command::Start(_) => {
            let config = configuration(&cli.global)?;
            start_log(&config, &cli.global)?;
            let ended = daemon::run(config);
            daos_log::flush();
            ended.map(|()| Outcome::default())
        }
        Command::Version(_) => Ok(version()),
        Command::NetScan { provider, .. } => net_scan(&cli.global, provider.as_deref()),
        Command::DumpAttachInfo { output, provider_index, .. } => {
            dump_attach_info(&cli.global, &output, provider_index as usize)
        }
        Command::ServerVersion(_) => server_version(&cli.global),
        Command::DumpTopology { output, .. } => {
            let here = Machine::here();
            to_file(&output, Outcome::new(here.topology_json(), here.topology_text()))
        }
        Command::Support { command: Support::CollectLog { wanted, .. } } => {
            let said = [("version", version().whole_text()), ("net-scan", net_scan(&cli.global, None)?.text)];
            collect::collect(&wanted, &configuration(&cli.global)?, cli.global.config_path.as_deref(), &said)
        }
    }
}

fn version() -> Outcome {
    let version = daos_version();
    Outcome::new(json!({ "name": "daos_agent", "version": version }), format!("DAOS Agent v{version}"))
        .with_release(RELEASE)
}

/// Puts the text of a result into a file instead, unless that is `stdout`.
fn to_file(output: &str, mut outcome: Outcome) -> Result<Outcome> {
    if output != "stdout" {
        std::fs::write(output, &outcome.text).map_err(|error| Error::from(error).at(output))?;
        outcome.text.clear();
    }
    Ok(outcome)
}

fn configuration(global: &Global) -> Result<AgentConfig> {
    let mut config = config::load(global.config_path.as_deref())?;
    if global.insecure {
        config.caller = Caller::insecure(Component::Agent);
    }
    if let Some(dir) = &global.runtime_dir {
        config.runtime_dir = dir.clone();
    }
    if let Some(file) = &global.log_file {
        config.log_file = Some(file.clone());
    }
    if global.debug {
        config.log_level = LevelFilter::DEBUG;
    }
    Ok(config)
}

fn start_log(config: &AgentConfig, global: &Global) -> Result<()> {
    let place = config.log_file.as_ref().map_or("the log".into(), |path| format!("log file {}", path.display()));
    let log = daos_log::start(config.log_file.as_deref()).map_err(|error| Error::from(error).at(place))?;
    let writer = move || log;
    let builder = tracing_subscriber::fmt().with_max_level(config.log_level).with_target(false).with_ansi(false);
    match global.json_logging {
        true => builder.json().with_writer(writer).init(),
        false => builder.with_writer(writer).init(),
    }
    Ok(())
}

fn net_scan(global: &Global, provider: Option<&str>) -> Result<Outcome> {
    let fabric = Fabric::detect(&configuration(global)?);
    let provider = provider.unwrap_or("ofi+tcp");
    let rows: Vec<Value> = fabric
        .interfaces()
        .iter()
        .filter(|interface| interface.supports(provider))
        .map(|interface| {
            json!({
                "provider": provider,
                "device": interface.name,
                "domain": interface.domain(provider),
                "numa_node": interface.numa_node,
                "net_dev_class": interface.class,
            })
        })
        .collect();
    let mut text = format!("Provider {provider}: {} interface(s)\n", rows.len());
    let mut table = Table::new(&["Interface", "Domain", "NUMA node"]);
    for interface in fabric.interfaces().iter().filter(|interface| interface.supports(provider)) {
        table.row([interface.name.clone(), interface.domain(provider), interface.numa_node.to_string()]);
    }
    text.push_str(&table.render());
    Ok(Outcome::new(json!({ "Interfaces": rows }), text))
}

/// What the management service tells clients.
fn attach_info(config: &AgentConfig) -> Result<Arc<GetAttachInfoResp>> {
    config.check_transport()?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Error::from(error).at("starting the runtime"))?;
    runtime.block_on(crate::attach::AttachCache::default().get(config))
}

fn server_version(global: &Global) -> Result<Outcome> {
    let answer = attach_info(&configuration(global)?)?;
    let build = answer.build_info.clone();
    let build = build.ok_or_else(|| Der::NONEXIST.err("the management service doesn't tell its version"))?;
    let version = format!("{}.{}.{}", build.major, build.minor, build.patch);
    Ok(Outcome::new(json!({ "name": "daos_server", "version": version }), format!("DAOS Control Server v{version}"))
        .with_release(&build.tag))
}

/// The ranks and their addresses by one provider, in the format that libraries of the original read.
fn dump_attach_info(global: &Global, output: &str, provider_index: usize) -> Result<Outcome> {
    let config = configuration(global)?;
    let answer = attach_info(&config)?;
    let (hint, ranks) = match provider_index.checked_sub(1) {
        None => (answer.client_net_hint.clone().unwrap_or_default(), answer.rank_uris.clone()),
        Some(index) => {
            let hint = answer.secondary_client_net_hints.get(index).cloned().ok_or_else(|| {
                let last = answer.secondary_client_net_hints.len();
                Der::INVAL.err(format!("--provider_idx {provider_index}: the system's providers are 0 to {last}"))
            })?;
            let ranks = answer.secondary_rank_uris.iter().filter(|rank| rank.provider_idx == hint.provider_idx);
            let ranks = ranks.cloned().collect();
            (hint, ranks)
        }
    };
    let mut text = format!("name {}\nsize {}\nall\n", config.name, ranks.len());
    for rank in &ranks {
        text.push_str(&format!("{} {}\n", rank.rank, rank.uri));
    }
    let ranks: Vec<Value> = ranks.iter().map(|rank| json!({ "rank": rank.rank, "uri": rank.uri })).collect();
    let response =
        json!({ "sys": config.name, "provider": hint.provider, "rank_uris": ranks, "ms_ranks": answer.ms_ranks });
    to_file(output, Outcome::new(response, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: the documented spellings parse, globals before and after the command, and no command means start.
    #[test]
    fn command_lines() {
        use clap::CommandFactory;
        Cli::command().debug_assert();
        let parse = |line: &str| Cli::try_parse_from(line.split(' ')).map_err(|error| error.to_string());
        let cli = parse("daos_agent -i -s /tmp/r -o a.yml -l /tmp/log --debug").unwrap();
        assert!(cli.command.is_none() && cli.global.insecure && cli.global.debug);
        assert_eq!(cli.global.runtime_dir.unwrap().to_str(), Some("/tmp/r"));
        assert!(matches!(parse("daos_agent start --insecure").unwrap().command, Some(Command::Start(_))));
        let after = |line: &str| {
            let path = parse(line).unwrap().command.unwrap().config_path().cloned();
            path.map(|path| path.display().to_string())
        };
        for line in ["start -o b.yml", "net-scan --config-path b.yml", "dump-attachinfo -o /tmp/f --config-path=b.yml"]
        {
            assert_eq!(after(&format!("daos_agent {line}")).as_deref(), Some("b.yml"), "{line}");
        }
        assert_eq!(after("daos_agent dump-topology -o /tmp/f"), None);
        assert!(parse("daos_agent version -j").unwrap().global.json);
        assert!(parse("daos_agent --runtime_dir=/x dump-attachinfo -o /tmp/f -n 0").is_ok());
        let started = parse("daos_agent start -s /tmp/r").unwrap().command.unwrap();
        assert_eq!(started.runtime_dir().and_then(|path| path.to_str()), Some("/tmp/r"));
        let collect = "daos_agent support collect-log -s -t /tmp/x -z -c /var/log -D 2026-12-01 -F 2026-12-31 -o b.yml";
        assert_eq!(after(collect).as_deref(), Some("b.yml"));
        assert!(parse("daos_agent strat").is_err());
    }
}
