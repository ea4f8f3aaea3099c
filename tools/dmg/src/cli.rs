//! The command tree.

use crate::cmd::{
    acl, check, cont, devices, generate, health, maintain, network, pool, pool_ranks, pool_resize, props, rebuild,
    server, storage, support, system, system_drain, telemetry,
};
use crate::context::Context;
use crate::{config, help, log};
use clap::{Args, CommandFactory, Parser, Subcommand};
use daos_cli::Outcome;
use daos_common::{Der, Error, Result};
use daos_proto::control::{Caller, Component, expand_hosts};
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

/// Administration of a DAOS system
#[derive(Parser)]
#[command(name = "dmg", disable_version_flag = true, subcommand_required = true, arg_required_else_help = true)]
struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

#[derive(Args)]
struct Global {
    /// Keep proxy variables of the environment
    #[arg(long, global = true)]
    allow_proxy: bool,
    /// Hosts to ask instead of those of the configuration, e.g. node[1-4],nodeX:10001
    #[arg(short = 'l', long, alias = "host", global = true, value_name = "HOSTS")]
    host_list: Option<String>,
    /// Reach the servers without certificates
    #[arg(short = 'i', long, global = true)]
    insecure: bool,
    /// Say more about what is done
    #[arg(short = 'd', long, global = true)]
    debug: bool,
    /// Log file
    #[arg(long, global = true, value_name = "FILE")]
    log_file: Option<PathBuf>,
    /// Print results as JSON
    #[arg(short = 'j', long, global = true)]
    json: bool,
    /// Write log lines as JSON
    #[arg(short = 'J', long, global = true)]
    json_logging: bool,
    /// Configuration file
    #[arg(short = 'o', long, global = true, value_name = "FILE")]
    config_path: Option<PathBuf>,
}

#[derive(Subcommand)]
#[allow(clippy::large_enum_variant)] // one of them, once
enum Command {
    /// Storage of the servers
    #[command(alias = "sto", subcommand)]
    Storage(Storage),
    /// The system and its members
    #[command(alias = "sys", subcommand)]
    System(System),
    /// Pools
    #[command(subcommand)]
    Pool(Pool),
    /// Containers
    #[command(alias = "cont", subcommand)]
    Container(Container),
    /// Print the version
    Version,
    /// Logs of engines
    #[command(alias = "srv", subcommand)]
    Server(server::Server),
    /// Configuration files of servers
    #[command(alias = "cfg", subcommand)]
    Config(generate::Config),
    /// Fabric interfaces of the servers
    #[command(alias = "net", subcommand)]
    Network(network::Network),
    /// Help for support
    #[command(alias = "supp", subcommand)]
    Support(support::Support),
    /// Metrics
    #[command(alias = "telem", subcommand)]
    Telemetry(telemetry::Telemetry),
    /// Check that pools are consistent over all ranks, and repair them
    #[command(subcommand)]
    Check(check::Check),
    /// Print the version of the servers
    ServerVersion,
    /// Print the manual page
    #[command(hide = true)]
    Manpage {
        /// File to write to (-o)
        #[arg(long, value_name = "FILE")]
        output: Option<PathBuf>,
    },
}

#[derive(Subcommand)]
enum Storage {
    /// Show what storage the servers have
    Scan(storage::Scan),
    /// Format the storage of the servers
    Format(storage::Format),
    /// Show devices, the pools on them, and usage
    #[command(subcommand)]
    Query(devices::Query),
    /// Bind an NVMe device to the user-space driver: says how
    NvmeRebind(maintain::Rebind),
    /// Add an NVMe device to an engine: says how
    NvmeAddDevice(maintain::AddDevice),
    /// Change the state of devices
    #[command(subcommand)]
    Set(devices::Set),
    /// Replace devices
    #[command(subcommand)]
    Replace(devices::Replace),
    /// Add devices
    #[command(subcommand)]
    Add(devices::Add),
    /// Lights of devices
    #[command(subcommand)]
    Led(devices::Led),
}

#[derive(Subcommand)]
enum System {
    /// Show what is wrong, since when, and what mends it; fails unless the system is healthy
    Health(health::Health),
    /// Tell whether ranks can be stopped or removed without costing data or a quorum; fails if not
    OkToStop(system_drain::OkToStop),
    /// Show which server leads the management service
    LeaderQuery(system::LeaderQuery),
    /// Show the members of the system
    Query(system::Query),
    /// Stop engines
    Stop(system::Stop),
    /// Start engines
    Start(system::Start),
    /// List pools
    ListPools(pool::List),
    /// Set attributes of the system
    SetAttr(system::SetAttr),
    /// Show attributes of the system
    GetAttr(system::GetAttr),
    /// Remove attributes of the system
    DelAttr(system::DelAttr),
    /// Set properties of the system
    SetProp(system::SetProp),
    /// Show properties of the system
    GetProp(system::GetProp),
    /// Close the pool connections of a machine
    Cleanup(system::Cleanup),
    /// Keep ranks out of the system
    Exclude(system::Exclude),
    /// Let excluded ranks join again, once they are started (dmg system start)
    ClearExclude(system::ClearExclude),
    /// Empty ranks of all pools, then exclude them from these
    Drain(system_drain::Drain),
    /// Take ranks back into all pools
    #[command(alias = "reint")]
    Reintegrate(system_drain::Drain),
    /// Empty the storage of all engines of a stopped system: all data is lost
    Erase,
    /// Stop and start the rebuilds of all pools
    #[command(subcommand)]
    Rebuild(rebuild::System),
    /// Self-healing
    #[command(subcommand)]
    SelfHeal(maintain::SelfHeal),
}

#[derive(Subcommand)]
#[allow(clippy::large_enum_variant)] // one of them, once
enum Pool {
    /// Create a pool
    Create(pool::Create),
    /// Destroy a pool
    Destroy(pool::Destroy),
    /// Close all connections to a pool
    Evict(pool::Evict),
    /// List pools
    #[command(alias = "ls")]
    List(pool::List),
    /// Show the state of a pool
    Query(pool::Query),
    /// Show the state of targets of a pool
    QueryTargets(pool::QueryTargets),
    /// Show the access control list of a pool
    GetAcl(acl::Get),
    /// Replace the access control list of a pool
    OverwriteAcl(acl::Overwrite),
    /// Add or change entries of the access control list of a pool
    UpdateAcl(acl::Update),
    /// Remove an entry of the access control list of a pool
    DeleteAcl(acl::Delete),
    /// Set properties of a pool
    SetProp(props::Set),
    /// Show properties of a pool
    GetProp(props::Get),
    /// Add ranks to a pool; they get their share of the data
    Extend(pool_ranks::Extend),
    /// Make a pool larger on the ranks that it has
    Resize(pool_resize::Resize),
    /// Exclude targets from a pool; others get their data
    Exclude(pool_ranks::Exclude),
    /// Empty targets of a pool, then exclude them
    Drain(pool_ranks::Drain),
    /// Take excluded targets back into a pool
    #[command(alias = "reint")]
    Reintegrate(pool_ranks::Reintegrate),
    /// Bring a pool to the newest format
    Upgrade(maintain::Upgrade),
    /// Stop and start the rebuild of a pool
    #[command(subcommand)]
    Rebuild(rebuild::Pool),
}

#[derive(Subcommand)]
enum Container {
    /// Change the owner of a container
    SetOwner(cont::SetOwner),
}

/// Parses the command line, does what it says, and returns the exit code: 0, or 1 for any failure.
pub fn run() -> ExitCode {
    let cli = match daos_cli::parse_with_help::<Cli>(spelled_out(std::env::args_os()), help::HELP) {
        Ok(cli) => cli,
        Err(code) => return code,
    };
    let json = cli.global.json;
    let result = execute(cli);
    match &result {
        Ok(Outcome { text, failure: None, .. }) => tracing::info!("done: {}", text.trim_end()),
        Ok(Outcome { failure: Some(error), .. }) | Err(error) => tracing::error!("{error}"),
    }
    daos_cli::finish("dmg", json, result)
}

/// Options of single commands whose letters are global options elsewhere: command, letter, name. A letter has one meaning for
/// clap, so these are spelled out for it.
const OWN_LETTERS: [(&[&str], &str, &str); 6] = [
    (&["set-logmasks"], "-d", "--streams"),
    (&["slm"], "-d", "--streams"),
    (&["set-policy"], "-d", "--reset-defaults"),
    (&["telemetry", "config"], "-i", "--install-dir"),
    (&["telem", "config"], "-i", "--install-dir"),
    (&["manpage"], "-o", "--output"),
];

fn spelled_out(arguments: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut words: Vec<String> = Vec::new();
    let spell = |argument: OsString| {
        let Some(text) = argument.to_str() else { return argument };
        let is_of = |command: &[&str]| words.windows(command.len()).any(|some| some == command);
        let own = OWN_LETTERS.iter().find_map(|(command, letter, name)| {
            text.strip_prefix(letter).filter(|_| is_of(command)).map(|value| (name, value))
        });
        let spelled = match own {
            Some((name, "")) => name.to_string().into(),
            Some((name, value)) => format!("{name}={}", value.trim_start_matches('=')).into(),
            None => argument.clone(),
        };
        if !text.starts_with('-') {
            words.push(text.to_string());
        }
        spelled
    };
    arguments.map(spell).collect()
}

/// Carries out another command line (without `dmg`) for a command that wants to know what it says.
///
/// # Errors
/// `INVAL`: it can't be parsed; those of the command.
pub async fn answer(context: &Context, line: &str) -> Result<Outcome> {
    let cli = Cli::try_parse_from(std::iter::once("dmg").chain(line.split(' ')));
    dispatch(context, cli.map_err(|error| Der::INVAL.err(error.to_string()))?.command).await
}

fn execute(cli: Cli) -> Result<Outcome> {
    log::start(cli.global.log_file.as_deref(), cli.global.json_logging, cli.global.debug)?;
    tracing::info!("{}", std::env::args().collect::<Vec<_>>().join(" "));
    match &cli.command {
        Command::Version => return Ok(daos_cli::version("dmg", "DAOS Admin Tool")),
        Command::Manpage { output } => return daos_cli::manual(Cli::command(), output.as_deref()),
        Command::Storage(Storage::NvmeRebind(command)) => return Err(command.refuse()),
        Command::Storage(Storage::NvmeAddDevice(command)) => return Err(command.refuse()),
        _ => {}
    }
    let context = context(&cli.global)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Error::from(error).at("starting the runtime"))?;
    runtime.block_on(dispatch(&context, cli.command))
}

fn context(global: &Global) -> Result<Context> {
    let home = std::env::home_dir();
    let path = config::find(global.config_path.as_deref(), std::env::var_os(config::FILE_VARIABLE), home.as_deref());
    let mut config = config::load(path.as_deref())?;
    if global.insecure {
        config.caller = Caller::insecure(Component::Admin);
    }
    config.caller.certificates()?;
    if let Some(hosts) = &global.host_list {
        config.hosts =
            expand_hosts(std::slice::from_ref(hosts), config.port).map_err(|error| error.at("--host-list"))?;
    }
    let place = path.map_or("built-in defaults".into(), |path| path.display().to_string());
    tracing::debug!("configuration from {place}, hosts {}", config.hosts.join(","));
    Ok(Context { config, quiet: global.json })
}

async fn dispatch(context: &Context, command: Command) -> Result<Outcome> {
    match command {
        Command::Storage(Storage::Scan(command)) => command.run(context).await,
        Command::Storage(Storage::Format(command)) => command.run(context).await,
        Command::Storage(Storage::Query(command)) => command.run(context).await,
        Command::Storage(Storage::Set(command)) => command.run(context).await,
        Command::Storage(Storage::Replace(command)) => command.run(context).await,
        Command::Storage(Storage::Add(command)) => command.run(context).await,
        Command::Storage(Storage::Led(command)) => command.run(context).await,
        Command::System(System::Health(command)) => command.run(context).await,
        Command::System(System::OkToStop(command)) => command.run(context).await,
        Command::System(System::LeaderQuery(command)) => command.run(context).await,
        Command::System(System::Query(command)) => command.run(context).await,
        Command::System(System::Stop(command)) => command.run(context).await,
        Command::System(System::Start(command)) => command.run(context).await,
        Command::System(System::Exclude(command)) => command.run(context).await,
        Command::System(System::ClearExclude(command)) => command.run(context).await,
        Command::System(System::Drain(command)) => command.run(context, false).await,
        Command::System(System::Reintegrate(command)) => command.run(context, true).await,
        Command::System(System::ListPools(command)) | Command::Pool(Pool::List(command)) => command.run(context).await,
        Command::System(System::SetAttr(command)) => command.run(context).await,
        Command::System(System::GetAttr(command)) => command.run(context).await,
        Command::System(System::DelAttr(command)) => command.run(context).await,
        Command::System(System::SetProp(command)) => command.run(context).await,
        Command::System(System::GetProp(command)) => command.run(context).await,
        Command::System(System::Cleanup(command)) => command.run(context).await,
        Command::Pool(Pool::Create(command)) => command.run(context).await,
        Command::Pool(Pool::Destroy(command)) => command.run(context).await,
        Command::Pool(Pool::Evict(command)) => command.run(context).await,
        Command::Pool(Pool::Drain(command)) => command.run(context).await,
        Command::Pool(Pool::Rebuild(command)) => command.run(context).await,
        Command::System(System::Rebuild(command)) => command.run(context).await,
        Command::Pool(Pool::Extend(command)) => command.run(context).await,
        Command::Pool(Pool::Resize(command)) => command.run(context).await,
        Command::Pool(Pool::Exclude(command)) => command.run(context).await,
        Command::Pool(Pool::Reintegrate(command)) => command.run(context).await,
        Command::Pool(Pool::Query(command)) => command.run(context).await,
        Command::Pool(Pool::QueryTargets(command)) => command.run(context).await,
        Command::Pool(Pool::GetAcl(command)) => command.run(context).await,
        Command::Pool(Pool::OverwriteAcl(command)) => command.run(context).await,
        Command::Pool(Pool::UpdateAcl(command)) => command.run(context).await,
        Command::Pool(Pool::DeleteAcl(command)) => command.run(context).await,
        Command::Pool(Pool::SetProp(command)) => command.run(context).await,
        Command::Pool(Pool::GetProp(command)) => command.run(context).await,
        Command::Container(Container::SetOwner(command)) => command.run(context).await,
        Command::Check(command) => command.run(context).await,
        Command::Server(command) => command.run(context).await,
        Command::ServerVersion => server::version(context).await,
        Command::Config(command) => command.run(context).await,
        Command::Network(command) => command.run(context).await,
        Command::Support(command) => command.run(context, async |line| answer(context, line).await).await,
        Command::Telemetry(command) => command.run(context).await,
        Command::System(System::Erase) => maintain::erase(context).await,
        Command::System(System::SelfHeal(command)) => command.run(context).await,
        Command::Pool(Pool::Upgrade(command)) => command.run(context).await,
        // `execute` has answered these.
        Command::Version
        | Command::Manpage { .. }
        | Command::Storage(Storage::NvmeRebind(_) | Storage::NvmeAddDevice(_)) => Ok(Outcome::default()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    fn parse(line: &str) -> std::result::Result<Cli, clap::Error> {
        Cli::try_parse_from(line.split(' '))
    }

    /// Aim: the tree is consistent, and the documented spellings parse, with globals anywhere.
    #[test]
    fn command_lines() {
        Cli::command().debug_assert();
        for line in [
            "dmg -i storage format --force -l localhost:7",
            "dmg sto scan -v --nvme-health",
            "dmg storage query list-devices -b -r 1 -u x --show-evicted",
            "dmg storage query list-pools -v",
            "dmg storage query usage -u",
            "dmg storage set nvme-faulty --host n1 -u x -f",
            "dmg storage replace nvme --host n1 --old-uuid x --new-uuid x",
            "dmg storage led check",
            "dmg storage led identify /dev/sda,x --timeout 5",
            "dmg system query -r 0,2-5 --verbose -j",
            "dmg sys stop --force --ranks=0",
            "dmg system start --rank-hosts n[1-2]",
            "dmg system exclude --ranks 1,3",
            "dmg system clear-exclude --rank-hosts n[1-2]",
            "dmg system leader-query -N",
            "dmg pool create --size=8GiB tank -i",
            "dmg pool create -z 50% -u joe@ -g users@ -P rd_fac:1,space_rb:0 tank",
            "dmg pool create tank -s 1GiB -n 4GiB -r [0-3] -v 3 -a acl.txt",
            "dmg pool ls -n -v",
            "dmg pool query tank --health-only --show-enabled",
            "dmg pool query-targets tank --rank 0 --target-idx 0-3",
            "dmg system drain --ranks 1",
            "dmg system reint --rank-hosts n[1-2]",
            "dmg pool extend tank --ranks 2-3",
            "dmg pool exclude tank --ranks 1,3 --target-idx=0-3 -f",
            "dmg pool drain tank --ranks 1",
            "dmg pool reint --ranks 1 tank",
            "dmg pool rebuild start tank",
            "dmg pool rebuild stop -f tank",
            "dmg system rebuild start --verbose",
            "dmg system rebuild stop -v -f",
            "dmg pool destroy tank -r -f",
            "dmg pool get-acl tank -O out -f -v",
            "dmg pool update-acl tank -e A::joe@:rw",
            "dmg pool delete-acl tank -p u:joe@",
            "dmg pool set-prop tank label:pond,reclaim:disabled",
            "dmg pool get-prop tank label,reclaim",
            "dmg cont set-owner tank home -u joe@",
            "dmg check enable",
            "dmg check start -n -r -O --failout=on -a off -p POOL_BAD_LABEL:TRUST_MS,CIC_CONT_BAD_LABEL:IGNORE tank",
            "dmg check query -v tank pond",
            "dmg check stop",
            "dmg check set-policy --all-interactive",
            "dmg check get-policy -L POOL_BAD_LABEL",
            "dmg check repair 0x1f 1",
            "dmg check disable",
            "dmg version -j",
        ] {
            assert!(parse(line).is_ok(), "{line}: {}", parse(line).err().unwrap());
        }
        for line in ["dmg", "dmg pool", "dmg pool create", "dmg pool destroy", "dmg pool qeury tank", "dmg --nothing"] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    /// Aim: whoever copies an example of the help has a command that parses.
    #[test]
    fn examples_parse() {
        daos_cli::help::assert_examples_parse::<Cli>(help::HELP);
    }

    /// Aim: letters that a command has for itself reach it, and are the global ones elsewhere.
    #[test]
    fn own_letters() {
        let spelled = |line: &str| {
            let words = spelled_out(line.split(' ').map(OsString::from));
            words.into_iter().map(|word| word.into_string().unwrap()).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(spelled("dmg -d server slm -d io -m ERR"), "dmg -d server slm --streams io -m ERR");
        assert_eq!(spelled("dmg telem config -i/x"), "dmg telem config --install-dir=/x");
        assert_eq!(spelled("dmg config generate -i"), "dmg config generate -i");
        for line in
            ["dmg server slm -d io", "dmg check set-policy -d", "dmg telemetry config -i /x", "dmg manpage -o f"]
        {
            assert!(parse(&spelled(line)).is_ok(), "{line}: {}", parse(&spelled(line)).err().unwrap());
        }
    }
}
