//! The environment of a program that uses the connector.

use std::env::{self, consts::ARCH};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

const CONNECTOR: &str = "libhdf5_vol_daos.so";
/// Below the directory of our libraries. HDF5 loads every library in a plugin directory, so the layer has one to itself.
const PLUGINS: &str = "daos/hdf5";
const LAYER: &str = "libdaos_hdf5.so";

/// Variables to set.
pub struct Environment(Vec<(&'static str, OsString)>);

impl Environment {
    /// Finds the connector at `connector`, and the layer in the installation that has the program `itself`.
    pub fn find(itself: &Path, connector: &Path, pool: Option<&str>) -> Result<Environment, String> {
        let connector = find_connector(connector)?;
        let libraries = find_libraries(itself)?;
        let plugins = libraries.join(PLUGINS);
        let mut variables = vec![
            ("DAOS_HDF5_CONNECTOR", connector.into()),
            ("HDF5_VOL_CONNECTOR", "daos".into()),
            ("HDF5_PLUGIN_PATH", prepended(&plugins, "HDF5_PLUGIN_PATH")),
            ("LD_PRELOAD", prepended(&plugins.join(LAYER), "LD_PRELOAD")),
        ];
        // A system directory would come before the run paths of the program's own libraries, and is searched anyway.
        if !libraries.ancestors().any(|above| matches!(above.to_str(), Some("/usr/lib" | "/usr/lib64"))) {
            variables.push(("LD_LIBRARY_PATH", prepended(&libraries, "LD_LIBRARY_PATH")));
        }
        variables.extend(pool.map(|pool| ("DAOS_POOL", pool.into())));
        Ok(Environment(variables))
    }

    /// Sets them for a command.
    pub fn apply<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        command.envs(self.0.iter().map(|(name, value)| (name, value)))
    }
}

fn find_connector(given: &Path) -> Result<PathBuf, String> {
    let path = given.canonicalize().map_err(|error| format!("the connector {}: {error}", given.display()))?;
    if !path.is_dir() {
        return Ok(path);
    }
    let places = ["", "lib", "lib64", "bin", "build/bin"].map(|below| path.join(below).join(CONNECTOR));
    places.into_iter().find(|place| place.is_file()).ok_or_else(|| {
        format!(
            "{} has no {CONNECTOR}: give the connector's library, or where it was built or installed",
            given.display()
        )
    })
}

fn find_libraries(itself: &Path) -> Result<PathBuf, String> {
    let prefix = itself.ancestors().nth(2).unwrap_or(Path::new("/"));
    let places = ["lib".into(), "lib64".into(), format!("lib/{ARCH}-linux-gnu")].map(|below| prefix.join(below));
    let Some(libraries) = places.into_iter().find(|place| place.join(PLUGINS).join(LAYER).is_file()) else {
        return Err(format!("{}/lib/{PLUGINS}/{LAYER} is missing: install DAOS's client again", prefix.display()));
    };
    if libraries.to_string_lossy().contains([' ', ':']) {
        return Err(format!(
            "LD_PRELOAD can't name {}: move DAOS to a path without spaces and colons",
            libraries.display()
        ));
    }
    Ok(libraries)
}

/// The list in a variable, with `first` before it.
fn prepended(first: &Path, variable: &str) -> OsString {
    let mut list = OsString::from(first);
    if let Some(rest) = env::var_os(variable).filter(|rest| !rest.is_empty()) {
        list.push(":");
        list.push(rest);
    }
    list
}
