//! Logs, configuration and state of this host, collected for support in `FOLDER/HOST`:
//!
//! | `LogFunction` | `LogCmd` | directory | what |
//! |---|---|---|---|
//! | 0 | | `DaosServerConfig` | the configuration file |
//! | 1 | one of [`SYSTEM_COMMANDS`], or none for all | `GenSystemInfo` | what commands say about the machine |
//! | 2 | `EngineLog`, `ControlLog`, `HelperLog`, or none for all | `EngineLogs`, `ControlLogs`, `AdminLogs` | logs |
//! | 3 | | `ExtraLogs` | the directory `ExtraLogsDir` |
//! | 4 | | `DmgNodeLogs` | version, topology, state of the engines, metrics |
//! | 11 | | | has `file_transfer_exec` fetch `FOLDER`, with `FileTransferExecArgs` |
//! | 12 | | | `FOLDER.tar.gz` |

use super::instance::Instance;
use super::telemetry;
use crate::base::sys;
use crate::config::ServerConfig;
use daos_cli::hardware::Machine;
use daos_cli::support::{Part, Period, SYSTEM_COMMANDS, archive, copy_folder, copy_logs, keep, keep_output};
use daos_common::{Der, Error, Result};
use daos_proto::control::{RELEASE, daos_version};
use daos_proto::ctl::CollectLogReq;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

/// Collects one part; `engines` are those that this process looks after.
///
/// # Errors
/// `INVAL`: not a part, a command that isn't run here, or a directory that isn't absolute; `NONEXIST`: there is nothing; what
/// the file system says.
pub fn collect(config: &ServerConfig, engines: &[Arc<Instance>], request: &CollectLogReq) -> Result<()> {
    let target = PathBuf::from(&request.target_folder);
    if !target.is_absolute() || target.components().any(|part| part == std::path::Component::ParentDir) {
        return Err(Der::INVAL.err(format!("target folder {:?} is not an absolute path", request.target_folder)));
    }
    let host = target.join(sys::host_name());
    let part = Part::from_number(request.log_function)
        .ok_or_else(|| Der::INVAL.err(format!("there is nothing to collect with number {}", request.log_function)))?;
    let chosen = |name: &str| request.log_cmd.is_empty() || request.log_cmd == name;
    match part {
        Part::Configuration => {
            let text = std::fs::read(&config.path).map_err(|error| Error::from(error).at(config.path.display()))?;
            keep("daos_server.yml", &text, &host.join("DaosServerConfig"))
        }
        Part::System => {
            let commands: Vec<&str> = SYSTEM_COMMANDS.into_iter().filter(|name| chosen(name)).collect();
            if commands.is_empty() {
                let known = SYSTEM_COMMANDS.join(", ");
                return Err(Der::INVAL.err(format!("{:?} is not run here; what is: {known}", request.log_cmd)));
            }
            commands.into_iter().try_for_each(|command| keep_output(command, &host.join("GenSystemInfo")))
        }
        Part::Logs => {
            let period = Period::new(
                &request.log_start_date,
                &request.log_end_date,
                &request.log_start_time,
                &request.log_end_time,
            )?;
            let copy = |log: &Path, folder: &str| copy_logs(log, &host.join(folder), period.as_ref());
            if chosen("ControlLog")
                && let Some(log) = &config.control_log_file
            {
                copy(log, "ControlLogs")?;
            }
            let engines = config.engines.iter().filter(|_| chosen("EngineLog"));
            engines.filter_map(|engine| engine.log_file.as_ref()).try_for_each(|log| copy(log, "EngineLogs"))
        }
        Part::Extra => copy_folder(Path::new(&request.extra_logs_dir), &host.join("ExtraLogs")),
        Part::Server => {
            let folder = host.join("DmgNodeLogs");
            let state = |instance: &Arc<Instance>| {
                let status = instance.status();
                let rank = status.rank.map_or("none".to_string(), |rank| rank.to_string());
                format!("engine {}: {}, rank {rank} {}\n", instance.index, status.state.name(), status.info)
            };
            keep("daos_server_version", format!("{}\nrelease {RELEASE}\n", daos_version()).as_bytes(), &folder)?;
            keep("daos_server_dump-topology", Machine::here().topology_text().as_bytes(), &folder)?;
            keep("engines", engines.iter().map(state).collect::<String>().as_bytes(), &folder)?;
            keep("daos_metrics", telemetry::text(engines).as_bytes(), &folder)
        }
        Part::Transfer => transfer(config.file_transfer_exec.as_deref(), &target, &request.file_transfer_exec_args),
        Part::Archive => archive(&target).map(drop),
    }
}

/// Runs the configured program with the directory and what was given on the command line.
fn transfer(program: Option<&str>, folder: &Path, arguments: &str) -> Result<()> {
    let mut words = program.unwrap_or_default().split_whitespace();
    let Some(first) = words.next() else {
        return Err(Der::NONEXIST.err("no file_transfer_exec is set under support_config in daos_server.yml"));
    };
    let mut command = Command::new(first);
    command.args(words).arg(folder).args(arguments.split_whitespace()).stdin(Stdio::null());
    let output = command.output().map_err(|error| Error::from(error).at(format!("file_transfer_exec {first}")))?;
    match output.status.success() {
        true => Ok(()),
        false => {
            let said = String::from_utf8_lossy(&output.stderr).trim().to_string();
            Err(Der::IO.err(format!("file_transfer_exec {first}: {}: {said}", output.status)))
        }
    }
}
