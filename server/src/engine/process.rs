//! Starting a daos_engine process: its program, flags, environment, and what becomes of its output.

use crate::base::sys;
use crate::config::{EngineConfig, ServerConfig, TierClass};
use daos_cli::rdma::RdmaDevice;
use daos_common::{Der, Error, Result};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use tokio::process::{Child, Command};
use tokio::task::JoinHandle;

/// Has the engine keep the memory of messages instead of giving it back to the kernel and getting it anew, page by page, for
/// the next one: 30 % more data a second when a rank is rebuilt.
const MALLOC: &str = "glibc.malloc.mmap_threshold=33554432:glibc.malloc.trim_threshold=134217728";

/// Program name.
pub const PROGRAM: &str = "daos_engine";
/// Where the engine with SPDK is installed, below the prefix.
const SPDK_DIRECTORY: &str = "libexec/daos/spdk";

/// Finds `program` beside this program's own file, else on PATH.
///
/// # Errors
/// `NONEXIST` naming the places looked at.
pub fn find_program(program: &str) -> Result<PathBuf> {
    let own_dir = std::env::current_exe().ok().and_then(|exe| exe.parent().map(Path::to_path_buf));
    let path = std::env::var_os("PATH").unwrap_or_default();
    let places = own_dir.iter().cloned().chain(std::env::split_paths(&path));
    for dir in places {
        let candidate = dir.join(program);
        if candidate.is_file() {
            return Ok(candidate);
        }
    }
    let own = own_dir.map_or_else(String::new, |dir| format!("not in {} beside daos_server, and ", dir.display()));
    Err(Der::NONEXIST.err(format!("program {program} not found ({own}not on PATH); build or install it")))
}

/// The engine's program: the given one, that of the package with SPDK, or the plain one.
///
/// # Errors
/// As [`find_program`].
pub fn program(given: Option<&Path>) -> Result<PathBuf> {
    let with_spdk = || Some(std::env::current_exe().ok()?.parent()?.parent()?.join(SPDK_DIRECTORY).join(PROGRAM));
    given
        .map(Path::to_owned)
        .or_else(|| with_spdk().filter(|it| it.is_file()))
        .map_or_else(|| find_program(PROGRAM), Ok)
}

/// The command line of engine `index`, without the program. `nvme_conf` is the device list, if there is one.
pub fn arguments(config: &ServerConfig, index: usize, engine: &EngineConfig, nvme_conf: Option<&Path>) -> Vec<String> {
    let mut list: Vec<String> = Vec::new();
    let mut add = |flag: &str, value: String| list.extend([flag.to_string(), value]);
    add("-t", engine.targets.to_string());
    add("-x", engine.xs_helpers.to_string());
    if let Some(core) = first_core(&config.engines[..index], engine) {
        add("-f", core.to_string());
    }
    add("-g", config.name.clone());
    add("-d", config.socket_dir.display().to_string());
    add("-s", engine.scm.mount.display().to_string());
    add("-T", (1 + engine.bdevs.len()).to_string());
    if let Some(conf) = nvme_conf {
        add("-n", conf.display().to_string());
    }
    if let Some(node) = engine.pinned_numa_node {
        add("-p", node.to_string());
    }
    if let Some(modules) = &engine.modules {
        add("-m", modules.clone());
    }
    add("-I", index.to_string());
    if engine.bypass_health_check {
        list.push("-b".to_string());
    }
    list
}

/// The first core of an engine: if it names none, that behind those of the engines `before` it on the same NUMA node.
fn first_core(before: &[EngineConfig], engine: &EngineConfig) -> Option<u32> {
    // Beside a node, 0 is all that a file may say.
    let named = |engine: &EngineConfig| engine.first_core.filter(|core| *core > 0 || engine.pinned_numa_node.is_none());
    let neighbours = before.iter().filter(|other| other.pinned_numa_node == engine.pinned_numa_node);
    let behind = |free: Option<u32>, other: &EngineConfig| {
        free.max(Some(named(other).or(free).unwrap_or(0).saturating_add(other.targets + 1)))
    };
    named(engine).or(neighbours.fold(None, behind))
}

/// The whole environment of an engine: it gets nothing else.
pub fn environment(engine: &EngineConfig) -> Vec<(String, String)> {
    let mut list: Vec<(String, String)> = Vec::new();
    let mut set = |name: &str, value: String| list.push((name.to_string(), value));
    // First, so that the configuration's own counts.
    set("GLIBC_TUNABLES", MALLOC.to_string());
    // Needed to find shared libraries of an installation that isn't the system's.
    for name in ["LD_LIBRARY_PATH"].into_iter().chain(engine.env_pass_through.iter().map(String::as_str)) {
        if let Ok(value) = std::env::var(name) {
            set(name, value);
        }
    }
    set("D_PROVIDER", engine.provider.clone());
    set("D_INTERFACE", engine.fabric_iface.clone());
    if let Some(domain) =
        RdmaDevice::of(Path::new("/sys"), &engine.fabric_iface).and_then(|it| it.domain(&engine.provider))
    {
        set("D_DOMAIN", domain);
    }
    set("D_PORT", engine.fabric_port.to_string());
    if engine.crt_timeout_s > 0 {
        set("CRT_TIMEOUT", engine.crt_timeout_s.to_string());
    }
    set("FI_OFI_RXM_USE_SRX", u32::from(!engine.disable_srx).to_string());
    if let Some(key) = &engine.fabric_auth_key {
        set("D_PROVIDER_AUTH_KEY", key.clone());
    }
    set("D_LOG_MASK", engine.log_mask.clone());
    if let Some(file) = &engine.log_file {
        set("D_LOG_FILE", file.display().to_string());
    }
    if let Some(tier) = engine.bdevs.first() {
        let class = match tier.class {
            TierClass::Nvme => "NVME",
            _ => "AIO",
        };
        set("VOS_BDEV_CLASS", class.to_string());
    }
    if engine.scm.class == TierClass::Ram {
        set("PMEMOBJ_CONF", "sds.at_create=0".to_string());
    }
    for entry in &engine.env_vars {
        if let Some((name, value)) = entry.split_once('=') {
            set(name.trim(), value.to_string());
        }
    }
    list
}

/// A started engine.
pub struct Process {
    /// It is killed when this is dropped.
    pub child: Child,
    /// Ends when the engine has closed its standard output.
    pub output: JoinHandle<()>,
    /// Ends with its standard error: the message with which it has exited, if any.
    pub fatal_error: JoinHandle<Option<String>>,
}

/// Starts engine `index`, `for_check`: for a check of the system. It dies with this process, is in a process group of its own (a Ctrl-C at the terminal is
/// for the server), and its output goes to the log.
///
/// # Errors
/// `NONEXIST` when the program isn't found; otherwise what the system says.
pub fn spawn(config: &ServerConfig, index: usize, nvme_conf: Option<&Path>, for_check: bool) -> Result<Process> {
    let Some(engine) = config.engines.get(index) else {
        return Err(Der::NONEXIST.err(format!("engine {index} isn't in the configuration")));
    };
    let program = program(config.engine_program.as_deref())?;
    let mut command = std::process::Command::new(&program);
    command
        .args(arguments(config, index, engine, nvme_conf))
        .args(for_check.then_some("-C"))
        .env_clear()
        .envs(environment(engine))
        .envs((!config.transport.allow_insecure).then_some(("DAOS_AUTHENTICATE_ENGINES", "1")))
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    sys::in_own_session(&mut command);
    sys::die_with_parent(&mut command);
    let mut command = Command::from(command);
    command.kill_on_drop(true);
    let mut child =
        command.spawn().map_err(|error| Error::from(error).at(format!("starting {}", program.display())))?;
    let (output, errors) = child.stdout.take().zip(child.stderr.take()).expect("both are piped");
    let output = tokio::spawn(copy_lines(output, move |line| tracing::info!("engine {index}: {line}")));
    let fatal_error = tokio::spawn(async move {
        let mut fatal_error = None;
        copy_lines(errors, |line| {
            tracing::error!("engine {index}: {line}");
            if let Some(message) = line.strip_prefix("daos_engine: ") {
                fatal_error = Some(message.to_owned());
            }
        })
        .await;
        fatal_error
    });
    Ok(Process { child, output, fatal_error })
}

async fn copy_lines(output: impl AsyncRead + Unpin, mut log: impl FnMut(&str)) {
    let mut reader = BufReader::new(output);
    let mut line = Vec::new();
    loop {
        line.clear();
        match reader.read_until(b'\n', &mut line).await {
            Ok(0) | Err(_) => return,
            Ok(_) => log(String::from_utf8_lossy(&line).trim_end()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::tests::sample;

    /// Aim: flags and environment are those that daos_engine documents.
    #[test]
    fn flags_and_environment() {
        let dir = tempfile::tempdir().unwrap();
        let config = sample(dir.path());
        let engine = &config.engines[0];
        let args = arguments(&config, 0, engine, Some(Path::new("/x/daos_nvme.conf"))).join(" ");
        let mount = engine.scm.mount.display();
        let sockets = config.socket_dir.display();
        assert_eq!(args, format!("-t 2 -x 0 -g sys -d {sockets} -s {mount} -T 2 -n /x/daos_nvme.conf -I 0"));
        let environment = environment(engine);
        let get = |name: &str| environment.iter().find(|(n, _)| n == name).map(|(_, value)| value.as_str());
        assert_eq!(get("D_PROVIDER"), Some("ofi+tcp"));
        assert_eq!(get("D_INTERFACE"), Some("lo"));
        assert_eq!(get("D_PORT"), Some("31316"));
        assert_eq!(get("VOS_BDEV_CLASS"), Some("AIO"));
        assert_eq!(get("HOME"), None);
    }

    /// Aim: engines of a host get the same cores only where the file says so.
    #[test]
    fn engines_have_cores_of_their_own() {
        let dir = tempfile::tempdir().unwrap();
        let one = sample(dir.path()).engines.remove(0);
        let firsts = |named: [(Option<u32>, Option<u32>); 3]| {
            let all = named.map(|(pinned_numa_node, first_core)| EngineConfig {
                pinned_numa_node,
                first_core,
                ..one.clone()
            });
            [0, 1, 2].map(|at| first_core(&all[..at], &all[at]).unwrap_or(0))
        };
        assert_eq!(firsts([(None, None); 3]), [0, 3, 6]);
        assert_eq!(firsts([(Some(0), None), (Some(1), None), (Some(1), Some(0))]), [0, 0, 3]);
        assert_eq!(firsts([(None, Some(8)), (None, Some(0)), (None, None)]), [8, 0, 11]);
    }

    /// Aim: a missing program is named with the places looked at.
    #[test]
    fn missing_program_is_named() {
        let error = find_program("no_such_daos_program").unwrap_err();
        assert!(error.message().contains("no_such_daos_program") && error.message().contains("PATH"), "{error}");
    }
}
