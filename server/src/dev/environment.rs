//! The variables with which programs use a `dev` system.
//!
//! They find the tools and libraries that belong to this server, and all else where they would without it. The server may be installed in
//! `/usr/bin`, and that directory must not come before the user's virtual environment.

use super::children::Environment;
use super::site::Site;
use crate::cli::DevArgs;
use daos_common::{Der, Error, Result};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// Where programs are searched without a `PATH`.
const DEFAULT_PATH: &str = "/usr/local/bin:/usr/bin:/bin";
/// What chooses a client's fabric.
const FABRIC_VARIABLES: [&str; 6] =
    ["D_PROVIDER", "D_INTERFACE", "D_DOMAIN", "CRT_PHY_ADDR_STR", "OFI_INTERFACE", "OFI_DOMAIN"];
/// Our programs whose names don't begin with `daos_`.
const TOOLS: [&str; 5] = ["daos", "ddb", "dfuse", "dmg", "self_test"];

/// What programs need to use the system.
///
/// # Errors
/// A directory can't be written, or can't stand in a search path.
pub fn of(args: &DevArgs, site: &Site) -> Result<Environment> {
    let mut list: Environment = vec![
        ("DAOS_AGENT_DRPC_DIR".into(), site.run.clone().into()),
        ("DAOS_POOL".into(), OsString::from(&args.pool)),
        ("DAOS_CONT".into(), OsString::from(&args.cont)),
        ("DAOS_CONTROL_CONFIG".into(), site.path("daos_control.yml").into()),
    ];
    // A site's modules may have set these for its own system. Empty, they leave the choice to the agent.
    if args.fabric_iface == "lo" {
        let inherited = FABRIC_VARIABLES.into_iter().filter(|name| std::env::var_os(name).is_some());
        list.extend(inherited.map(|name| (name.into(), OsString::new())));
    }
    let Some(bin) = std::env::current_exe().ok().and_then(|exe| exe.parent().map(Path::to_path_buf)) else {
        return Ok(list);
    };
    list.push(("PATH".into(), program_path(&bin, site)?));
    // The loader searches those of /usr by itself, and after a program's own.
    if let Some(lib) = libraries(&bin, site).filter(|lib| lib.parent() != Some(Path::new("/usr"))) {
        list.push(("LD_LIBRARY_PATH".into(), library_path(lib)?));
    }
    Ok(list)
}

/// The caller's `PATH` with `bin` at its end. Programs of another DAOS that come earlier are overridden by links.
fn program_path(bin: &Path, site: &Site) -> Result<OsString> {
    let old = std::env::var_os("PATH").unwrap_or_else(|| DEFAULT_PATH.into());
    let mut path: Vec<PathBuf> = std::env::split_paths(&old).collect();
    if !path.iter().any(|dir| dir == bin) {
        path.push(bin.to_owned());
    }
    let names =
        std::fs::read_dir(bin).into_iter().flatten().flatten().filter_map(|it| it.file_name().into_string().ok());
    let ours = names.filter(|name| name.starts_with("daos_") || TOOLS.contains(&name.as_str()));
    let hidden: Vec<String> = ours.filter(|name| is_hidden(&path, bin, name)).collect();
    if !hidden.is_empty() {
        let links = site.links("bin").map_err(|error| error.at("links to this server's programs"))?;
        for name in hidden {
            let link = links.join(&name);
            std::os::unix::fs::symlink(bin.join(name), &link).map_err(|error| Error::from(error).at(link.display()))?;
        }
        path.insert(0, links);
    }
    join(&path)
}

/// The caller's `LD_LIBRARY_PATH` with `lib` at its end, or else just before the libraries of another DAOS.
fn library_path(lib: PathBuf) -> Result<OsString> {
    let old = std::env::var_os("LD_LIBRARY_PATH").unwrap_or_default();
    let mut path: Vec<PathBuf> = std::env::split_paths(&old).filter(|dir| !dir.as_os_str().is_empty()).collect();
    let place = path.iter().position(|dir| dir.join("libdaos.so.2").exists()).unwrap_or(path.len());
    if path.get(place) != Some(&lib) {
        path.insert(place, lib);
    }
    join(&path)
}

/// Whether a search of `path` finds another file of this name than the one in `dir`.
fn is_hidden(path: &[PathBuf], dir: &Path, name: &str) -> bool {
    let found = path.iter().map(|dir| dir.join(name)).find(|file| file.is_file());
    found.is_some_and(|found| found.canonicalize().ok() != dir.join(name).canonicalize().ok())
}

fn join(path: &[PathBuf]) -> Result<OsString> {
    std::env::join_paths(path).map_err(|_| {
        let dir = path.iter().find(|dir| dir.to_string_lossy().contains(':')).cloned().unwrap_or_default();
        Der::INVAL.err(format!("{dir:?} can't stand in a search path, because it has a colon; use another directory"))
    })
}

/// Where the client libraries are: beside `bin` in an installation; in a build tree they lack their sonames, so that
/// links are made.
fn libraries(bin: &Path, site: &Site) -> Option<PathBuf> {
    const LINKS: [(&str, &str); 7] = [
        ("libdaos.so.2", "libdaos.so"),
        ("libdaos.so", "libdaos.so"),
        ("libgurt.so.4", "libgurt.so"),
        ("libgurt.so", "libgurt.so"),
        ("libdaos_common.so", "libdaos_common.so"),
        ("libdfs.so", "libdfs.so"),
        ("libduns.so", "libduns.so"),
    ];
    for dir in ["lib", "lib64"] {
        let installed = bin.parent().map(|prefix| prefix.join(dir))?;
        if installed.join("libdaos.so.2").exists() {
            return Some(installed);
        }
    }
    if !bin.join("libdaos.so").exists() {
        return None;
    }
    let lib = site.links("lib").ok()?;
    for (link, file) in LINKS {
        std::os::unix::fs::symlink(bin.join(file), lib.join(link)).ok()?;
    }
    Some(lib)
}
