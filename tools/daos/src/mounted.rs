//! Mounting a POSIX container for a command, and finding a file in it.

use crate::{Open, files};
use daos_api::{Container, Pool};
use daos_common::{Der, Result};
use daos_dfs::layout::superblock::MODE_BALANCED;
use daos_dfs::mount::dfs::Dfs;
use daos_dfs::ops::paths::PathFs;
use daos_dfs::uns;
use daos_tool::cli::{ContArgs, ContName};
use std::sync::Arc;

/// A container that is mounted. The fields are dropped in this order.
pub struct Mounted {
    pub fs: Arc<PathFs>,
    pub cont: Container,
    pub pool: Pool,
}

/// Mounts a container, balanced or not.
pub fn mount(pool: Pool, cont: Container, how: Open) -> Result<Mounted> {
    let access = if matches!(how, Open::Write) { libc::O_RDWR } else { libc::O_RDONLY };
    let flags = access | MODE_BALANCED as i32;
    let mut dfs = Dfs::mount(pool.as_ref(), cont.as_ref(), flags, daos_common::ids::EPOCH_MAX).map_err(files::error)?;
    // A copy looks at what it replaces.
    dfs.stats_damaged_files = matches!(how, Open::Write);
    let fs = Arc::new(PathFs::new(Box::new(dfs)).map_err(files::error)?);
    Ok(Mounted { fs, cont, pool })
}

/// Pool, container and the path there.
pub fn place(which: &ContArgs, dfs_path: Option<&str>) -> Result<(String, String, Vec<u8>)> {
    match (which.name()?, dfs_path) {
        (ContName::Names(pool, cont), Some(path)) => Ok((pool.to_owned(), cont.to_owned(), path.as_bytes().to_vec())),
        (ContName::Path(path), None) => {
            let place = |error| files::error(error).at(format!("path {}", path.display()));
            let found = uns::resolve_below(path).map_err(place)?;
            Ok((found.pool, found.cont, found.rest.unwrap_or_else(|| b"/".to_vec())))
        }
        _ => Err(Der::INVAL.err("give --dfs-path with pool and container, or --path alone")),
    }
}
