//! `daos filesystem fix-sb`, `fix-root`, `fix-entry`: for containers that are open nowhere else.

use crate::mounted::{mount, place};
use crate::{Open, Tool, files, names, open_exclusively};
use daos_api::{Container, Pool};
use daos_cli::Outcome;
use daos_common::{Der, Result};
use daos_dfs::admin::repair;
use daos_dfs::layout::superblock::Attributes;
use daos_tool::cli::{ContArgs, FileArgs};
use serde_json::Value;

impl Tool {
    pub fn fix_superblock(&self, which: &ContArgs, wanted: &Attributes) -> Result<Outcome> {
        self.on_whole(which, |cont| {
            repair::write_superblock(cont.as_ref(), wanted).map_err(files::error)?;
            Ok(Outcome::new(Value::Null, "Wrote the superblock anew"))
        })
    }

    pub fn fix_root(&self, which: &ContArgs) -> Result<Outcome> {
        self.on_whole(which, |cont| {
            let was_lost = repair::relink_root(cont.as_ref()).map_err(|error| match error.0 {
                libc::ENOENT => Der::NONEXIST.err("the superblock is lost too: `daos filesystem fix-sb` writes both"),
                _ => files::error(error),
            })?;
            let text = if was_lost {
                "Tied the root directory to the superblock"
            } else {
                "The root directory is tied to the superblock already"
            };
            Ok(Outcome::new(Value::Null, text))
        })
    }

    pub fn fix_entry(&self, file: &FileArgs, fix_type: bool, chunk_bytes: Option<u64>) -> Result<Outcome> {
        let (pool_name, name, path) = place(&file.which, file.dfs_path.as_deref())?;
        let (pool, cont) = self.exclusive(&pool_name, &name)?;
        let mounted = mount(pool, cont, Open::Write).map_err(|error| error.at(format!("container {name}")))?;
        let place = |error| files::error(error).at(String::from_utf8_lossy(&path));
        let dfs = mounted.fs.dfs();
        if let Some(prefix) = &file.dfs_prefix {
            dfs.set_prefix(prefix.as_bytes()).map_err(|error| files::error(error).at("--dfs-prefix"))?;
        }
        let (parent, entry) = mounted.fs.parent(&path).map_err(place)?;
        let entry = entry.ok_or_else(|| Der::INVAL.err("the root directory: `daos filesystem fix-root` mends it"))?;
        let mut text = String::new();
        if fix_type {
            text.push_str(
                match repair::fix_type(dfs, &parent, &entry).map_err(place)?.map(|mode| mode & libc::S_IFMT) {
                    None => "The type is right\n",
                    Some(libc::S_IFDIR) => "Made the entry a directory, with permissions 0700\n",
                    Some(libc::S_IFLNK) => "Made the entry a symlink\n",
                    Some(_) => "Made the entry a file, with permissions 0700\n",
                },
            );
        }
        if let Some(bytes) = chunk_bytes {
            repair::fix_chunk_size(dfs, &parent, &entry, bytes).map_err(place)?;
            text.push_str(&format!("Set the chunk size to {bytes} bytes\n"));
        }
        Ok(Outcome::new(Value::Null, text))
    }

    fn on_whole(&self, which: &ContArgs, work: impl FnOnce(&Container) -> Result<Outcome>) -> Result<Outcome> {
        let (pool_name, name) = names(which)?;
        let (_pool, cont) = self.exclusive(&pool_name, &name)?;
        work(&cont).map_err(|error| error.at(format!("container {name}")))
    }

    fn exclusive(&self, pool_name: &str, name: &str) -> Result<(Pool, Container)> {
        let pool = self.connect(pool_name, true)?;
        let cont = open_exclusively(&pool, pool_name, name)?;
        Ok((pool, cont))
    }
}
