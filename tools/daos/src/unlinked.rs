//! `daos container list-unlinked`: the containers that `rm` of HDF5 files has left behind.
//!
//! Such a file is an entry on any file system that names a container. The container doesn't know its entries, so they are searched for.

use crate::{Open, Tool, files, open_cont};
use daos_api::{Pool, PropList};
use daos_cli::Outcome;
use daos_common::label::NO_CONT_LABEL;
use daos_common::props::co;
use daos_common::{Der, Error, Result};
use daos_dfs::uns;
use daos_sys::DAOS_PROP_CO_LAYOUT_HDF5;
use daos_tool::view::{self, Details};
use std::collections::HashSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use uuid::Uuid;

impl Tool {
    /// Lists the pool's HDF5 containers without a label that no file below some directories names.
    pub fn list_unlinked(&self, pool_name: &str, directories: &[PathBuf]) -> Result<Outcome> {
        let pool = self.connect(pool_name, false)?;
        // First, so that a file that is created during the search isn't listed.
        let mut containers = pool.as_ref().list_containers().map_err(|error| error.at(format!("pool {pool_name}")))?;
        let mut linked = HashSet::new();
        directories.iter().try_for_each(|directory| search(directory, &mut linked))?;
        containers.retain(|(uuid, label)| ["", NO_CONT_LABEL].contains(&label.as_str()) && !linked.contains(uuid));
        let (mut unlinked, mut details) = (Vec::new(), Vec::new());
        for (uuid, label) in containers {
            if let Some(found) =
                hdf5_details(&pool, pool_name, uuid).map_err(|error| error.at(format!("container {uuid}")))?
            {
                unlinked.push((uuid, label));
                details.push(Some(found));
            }
        }
        let outcome = view::containers(pool_name, &unlinked, Some(&details));
        let advice = match unlinked.is_empty() {
            true => {
                return Ok(Outcome { text: "Every HDF5 container has a file in these directories.".into(), ..outcome });
            }
            false => {
                format!("Unless its file is somewhere else, free one with `daos container destroy {pool_name} UUID`.")
            }
        };
        Ok(Outcome { text: format!("{}\n{advice}", outcome.text.trim_end()), ..outcome })
    }
}

/// `None` if it is of another kind, another user's, or gone.
fn hdf5_details(pool: &Pool, pool_name: &str, uuid: Uuid) -> Result<Option<Details>> {
    let container = match open_cont(pool, pool_name, &uuid.to_string(), Open::Read) {
        Err(error) if matches!(error.code(), Der::NO_PERM | Der::NONEXIST) => return Ok(None),
        opened => opened?,
    };
    let mut properties = PropList::query(&[co::LAYOUT_TYPE]);
    container.as_ref().query(&mut properties)?;
    let layout = properties.number(co::LAYOUT_TYPE).filter(|layout| *layout == u64::from(DAOS_PROP_CO_LAYOUT_HDF5));
    Ok(layout.map(|layout| Details { layout, used_bytes: container.as_ref().used_bytes().ok() }))
}

/// Adds the containers that files below a directory name. What can't be read is an error: a file there may be in use.
fn search(top: &Path, linked: &mut HashSet<Uuid>) -> Result<()> {
    let failed = |path: &Path, error: Error| error.at(format!("searching {}", path.display()));
    let mut directories = vec![top.to_owned()];
    while let Some(directory) = directories.pop() {
        let entries = match std::fs::read_dir(&directory) {
            Err(error) if error.kind() == ErrorKind::NotFound && directory != top => continue,
            entries => entries.map_err(|error| failed(&directory, error.into()))?,
        };
        for entry in entries {
            let (kind, path) = entry
                .and_then(|entry| Ok((entry.file_type()?, entry.path())))
                .map_err(|error| failed(&directory, error.into()))?;
            if kind.is_dir() {
                directories.push(path);
            } else if kind.is_file() {
                linked.extend(container_of(&path).map_err(|error| failed(&path, error))?);
            }
        }
    }
    Ok(())
}

fn container_of(file: &Path) -> Result<Option<Uuid>> {
    match uns::attribute(file) {
        Ok(value) => Ok(uns::parse_attribute(&value).ok().and_then(|link| link.cont.parse().ok())),
        Err(errno) if matches!(errno.0, libc::ENODATA | libc::ENOTSUP | libc::ENOENT) => Ok(None),
        Err(errno) => Err(files::error(errno)),
    }
}
