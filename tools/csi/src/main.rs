//! daos_csi: the command line of the CSI driver.
#![forbid(unsafe_code)]

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{Args, Parser, Subcommand};
use daos_cli::Outcome;
use daos_common::Result;
use daos_csi::controller::Controller;
use daos_csi::node::{Node, mounter};
use daos_csi::{kubernetes, node};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

/// CSI driver: gives Kubernetes' claims a POSIX container each, and mounts it by dfuse.
#[derive(Parser)]
#[command(name = "daos_csi", disable_version_flag = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Create, expand and delete volumes; needs a daos_agent
    Controller {
        #[command(flatten)]
        plugin: Plugin,
        /// Follow the claims of the cluster that this pod is in, in place of external-provisioner and external-resizer
        #[arg(long)]
        watch_claims: bool,
        /// Close the handles of a volume that has been refusing its deletion for so long, as those of a dead node; 0: never
        #[arg(long, value_name = "SECONDS", default_value_t = 600)]
        evict_after: u64,
    },
    /// Give volumes to the pods of this node
    Node {
        #[command(flatten)]
        plugin: Plugin,
        /// Name of this node
        #[arg(long, value_name = "NAME")]
        node_id: String,
        /// Socket of `daos_csi mounter`
        #[arg(long, value_name = "SOCKET", value_parser = PathBufValueParser::new().try_map(socket_path))]
        mounter: PathBuf,
        /// The kubelet's plugins_registry: register there, in place of node-driver-registrar
        #[arg(long, value_name = "DIRECTORY")]
        registry: Option<PathBuf>,
    },
    /// Run the dfuse processes of this node, so that they outlive `daos_csi node`; needs a daos_agent
    Mounter {
        /// Unix socket to serve on
        #[arg(long, value_name = "SOCKET", value_parser = PathBufValueParser::new().try_map(socket_path))]
        endpoint: PathBuf,
    },
    /// Print the version
    Version,
}

#[derive(Args)]
struct Plugin {
    /// Unix socket to serve CSI on, as a path or as unix:///PATH
    #[arg(long, value_name = "SOCKET", value_parser = PathBufValueParser::new().try_map(socket_path))]
    endpoint: PathBuf,
    /// How long a call waits for DAOS
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=3600))]
    timeout: u64,
}

fn socket_path(given: PathBuf) -> std::result::Result<PathBuf, String> {
    match given.to_str().and_then(|text| text.split_once("://")) {
        Some(("unix", path)) if !path.is_empty() => Ok(path.into()),
        Some((scheme, _)) if !scheme.contains('/') => {
            Err("only Unix sockets are served: give a path, or unix:///PATH".into())
        }
        _ => Ok(given),
    }
}

fn main() -> ExitCode {
    match daos_cli::parse::<Cli>(std::env::args_os()) {
        Ok(cli) => daos_cli::finish("daos_csi", false, run(cli.command)),
        Err(code) => code,
    }
}

fn run(command: Command) -> Result<Outcome> {
    match command {
        Command::Controller { plugin, watch_claims, evict_after } => serve(async {
            let evict_after = (evict_after > 0).then(|| Duration::from_secs(evict_after));
            let controller = Arc::new(Controller::new(Duration::from_secs(plugin.timeout)).evicting_after(evict_after));
            if watch_claims {
                kubernetes::start(controller.clone())?;
            }
            controller.serve(&plugin.endpoint).await
        }),
        Command::Node { plugin, node_id, mounter, registry } => serve(async {
            let node = Node::new(node_id, &mounter, Duration::from_secs(plugin.timeout))?;
            node::serve(node, &plugin.endpoint, registry.as_deref()).await
        }),
        Command::Mounter { endpoint } => serve(mounter::serve(&endpoint)),
        Command::Version => Ok(daos_cli::version("daos_csi", "daos_csi")),
    }
}

fn serve(daemon: impl Future<Output = Result<()>>) -> Result<Outcome> {
    let filter = tracing_subscriber::EnvFilter::new("daos_csi=info");
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_target(false).with_ansi(false);
    log.with_writer(std::io::stderr).init();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let served = runtime.block_on(daemon);
    // A thread may be waiting for a mount that doesn't answer.
    runtime.shutdown_timeout(Duration::from_secs(1));
    served.map(|()| Outcome::default())
}
