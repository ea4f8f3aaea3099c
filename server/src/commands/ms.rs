//! `daos_server ms`: backs up a running system, or works on the replica of the system database of a stopped server.

use crate::base::durable;
use crate::cli::MsCommand;
use crate::config::ServerConfig;
use crate::node::address;
use crate::storage::upstream::check_not_upstream;
use crate::system::ranks;
use crate::system::replica::files::{Content, Database, Files, Image};
use crate::system::replica::types::LogId;
use crate::system::replica::{Place, recover};
use crate::system::state::State;
use crate::{config, daemon};
use daos_common::{Der, Error, Result};
use daos_proto::control::{Caller, ask_mgmt};
use daos_proto::mgmt::SystemBackupReq;
use openraft::EntryPayload;
use std::fmt::Write;
use std::path::Path;
use std::time::Duration;
use tokio::net::TcpListener;

/// How long the leader may take for a backup.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(30);

/// Carries out a command.
///
/// # Errors
/// `BUSY`: daos_server is running; `NOTREPLICA`: this host has no replica; `NONEXIST`: it is empty; `DF_INVAL`: damaged.
pub async fn run(command: &MsCommand) -> Result<()> {
    let (MsCommand::Status(args)
    | MsCommand::Backup { args, .. }
    | MsCommand::Recover { args, .. }
    | MsCommand::Restore { args, .. }) = command;
    if args.ignore_config {
        return Err(Der::INVAL.err("`ms` needs the configuration file: it says where the database is"));
    }
    let config = config::load(&config::find(args.config.as_deref())?)?;
    match command {
        MsCommand::Backup { path, .. } => println!("{}", backup(&config, path).await?),
        MsCommand::Status(_) => {
            let (_port, place) = stopped(&config).await?;
            print!("{}", status(&place)?);
        }
        MsCommand::Recover { force, .. } => {
            let (_port, place) = stopped(&config).await?;
            let warning = "This makes the replica on this host the only one, and goes on from what it has. What others have and it \
                           doesn't is lost; they are filled from it when they start. Stop daos_server on all hosts first.";
            if !*force && !consents(warning)? {
                return Ok(());
            }
            println!("The management service is recovered:\n{}", snapshot(&recover(&place)?));
        }
        MsCommand::Restore { force, path, .. } => {
            let (_port, place) = stopped(&config).await?;
            let (state, database, last) = Files::read_copy(path)?;
            let warning = format!(
                "This replaces the system database by that in {} (version {}, {} ranks, {} pools), and makes the replica on this \
                 host the only one. The others are filled from it when they start. Stop daos_server on all hosts first.",
                path.display(),
                state.version,
                state.members.len(),
                state.pools.len()
            );
            if !*force && !consents(&warning)? {
                return Ok(());
            }
            println!(
                "The management service is restored:\n{}",
                snapshot(&restore(&place, path, state, database, last)?)
            );
        }
    }
    Ok(())
}

async fn backup(config: &ServerConfig, path: &Path) -> Result<String> {
    let ask = |mut client: daos_proto::control::Mgmt| async move {
        client.system_backup(SystemBackupReq { sys: config.name.clone() }).await
    };
    let answer = ask_mgmt(&config.replicas, &Caller::new(&config.transport), BACKUP_TIMEOUT, ask).await;
    let answer = answer.map_err(|error| match error.code() {
        Der::UNREACH | Der::NOTLEADER => {
            error.code().err(format!("{} Of a stopped system, copy control_raft/daos_system.json", error.message()))
        }
        Der::NOSYS => Der::NOSYS.err("the leading daos_server is too old to make backups: upgrade it"),
        _ => error,
    })?;
    durable::replace_private(path, &answer.snapshot)?;
    let (State { version, members, pools, .. }, ..) = Files::read_copy(path)?;
    Ok(format!(
        "The system database is in {} (version {version}, {} ranks, {} pools)",
        path.display(),
        members.len(),
        pools.len()
    ))
}

/// The replica on this host, with the control port: no server starts while that is held.
async fn stopped(config: &ServerConfig) -> Result<(TcpListener, Place)> {
    let port = daemon::bind_control(config).await.map_err(|error| match error.code() {
        Der::BUSY => {
            Der::BUSY.err(format!("{}: this command works only while daos_server is stopped", error.message()))
        }
        _ => error,
    })?;
    check_not_upstream(config, 0)?;
    let place = address::place(config).await;
    place.map(|place| (port, place)).ok_or_else(|| {
        let replicas = config.replicas.join(", ");
        Der::NOTREPLICA.err(format!("this host isn't a management service replica; those are {replicas}"))
    })
}

/// Puts a state in the place of all that is there.
fn restore(
    place: &Place,
    path: &Path,
    state: State,
    database: Option<Database>,
    last: Option<LogId>,
) -> Result<Content> {
    if state.system != place.system {
        return Err(Der::INVAL.err(format!(
            "{} is of system {:?}, the configuration names {:?}",
            path.display(),
            state.system,
            place.system
        )));
    }
    let files = Files::new(&place.dir)?;
    // What is damaged here is no reason not to replace it.
    let known = files.load(&place.address).ok().flatten();
    let (start, image) = known.map_or((None, None), |known| (Some(known.start), known.image));
    let known = start.and_then(|start| start.database).or(database);
    let recoveries = known.map_or(0, |it| it.recoveries).max(database.map_or(0, |it| it.recoveries)) + 1;
    let id = known.map_or_else(uuid::Uuid::new_v4, |it| it.id);
    let last = last.max(image.and_then(|image| image.last));
    files.found(&place.address, Database { id, recoveries }, state, last)
}

fn status(place: &Place) -> Result<String> {
    let content = Files::new(&place.dir)?.load(&place.address)?;
    let Some(content) = content else {
        return Err(Der::NONEXIST.err(format!("{} has no system database yet", place.dir.display())));
    };
    let mut text = format!("Management Service DB status:\n  Local replica address: {}\n", place.address);
    let others: Vec<&str> = place.others().map(String::as_str).collect();
    // Writing into a String can't fail.
    let _ = writeln!(text, "  Peer replica addresses: {}", others.join(","));
    let membership = content.entries.values().rev().find_map(|entry| match &entry.payload {
        EntryPayload::Membership(membership) => Some(membership.clone()),
        _ => None,
    });
    let membership = membership.or(content.image.as_ref().map(|image| image.membership.membership().clone()));
    text.push_str("  Replicas that vote:\n");
    for (id, node) in membership.iter().flat_map(|membership| membership.nodes()) {
        let which = if *id == content.start.replica { "local" } else { "peer" };
        let _ = writeln!(text, "    {}: {which}", node.addr);
    }
    match content.entries.values().next_back() {
        Some(entry) => _ = writeln!(text, "  Last log entry: {}", entry.log_id),
        None => text.push_str("  No log entries behind the snapshot\n"),
    }
    text.push_str(&snapshot(&content));
    Ok(text)
}

fn snapshot(content: &Content) -> String {
    let Some(Image { state, last, .. }) = &content.image else { return "  No snapshot\n".to_owned() };
    let last = last.map(|last| last.to_string()).unwrap_or_default();
    let pools: Vec<&str> = state.pools.values().map(|pool| pool.label.as_str()).collect();
    format!(
        "  Snapshot:\n    Last entry: {last}\n    DB Version: {}\n    System Ranks: {}\n    System Pools: {}\n",
        state.version,
        ranks::format(state.members.keys().copied()),
        pools.join(",")
    )
}

/// Whether the administrator wants it.
fn consents(warning: &str) -> Result<bool> {
    println!("{warning}\nDo you wish to continue? (yes/no)");
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer).map_err(|error| Error::from(error).at("reading the answer"))?;
    Ok(matches!(answer.trim().to_lowercase().as_str(), "yes" | "y"))
}
