//! `daos filesystem`: what files and directories have and hand down.

use crate::mounted::{mount, place};
use crate::transfer::CopyOptions;
use crate::{Open, Tool, files, open_cont};
use daos_cli::Outcome;
use daos_common::{Der, Result};
use daos_dfs::errno::Errno;
use daos_dfs::layout::superblock::Attributes;
use daos_dfs::mount::dfs::Ids;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::info;
use daos_dfs::ops::open;
use daos_dfs::ops::open::OpenRequest;
use daos_dfs::ops::paths::PathFs;
use daos_dfs::ops::setattr;
use daos_tool::cli::{FileArgs, Filesystem};
use daos_tool::{options, view};
use serde_json::Value;

impl Tool {
    pub fn filesystem(&self, command: Filesystem) -> Result<Outcome> {
        match command {
            Filesystem::Copy { src, dst, preserve_props, ignore_unsupported, contents } => {
                self.fs_copy(&src, &dst, &CopyOptions { preserve_props, ignore_unsupported, contents })
            }
            Filesystem::GetAttr(file) => self.on_file(&file, Open::Read, |fs, path| {
                let node = fs.lookup(path, libc::O_RDONLY)?.node;
                Ok(view::file_attributes(&info::of(fs.dfs(), &node)?, node.directory().is_ok()))
            }),
            Filesystem::SetAttr { file, chunk_size, oclass } => {
                let chunk_bytes = options::chunk_size(chunk_size.as_deref())?;
                let class = options::class("--oclass", oclass.as_deref())?;
                let given = (chunk_size.map(|_| chunk_bytes), oclass.map(|_| class));
                if given == (None, None) {
                    return Err(Der::INVAL.err("give --chunk-size, --oclass or both"));
                }
                self.on_file(&file, Open::Write, |fs, path| set_attributes(fs, path, given))
            }
            Filesystem::ResetAttr(file) => self.hand_down(&file, (Some(0), Some(0))),
            Filesystem::ResetChunkSize(file) => self.hand_down(&file, (Some(0), None)),
            Filesystem::ResetOclass(file) => self.hand_down(&file, (None, Some(0))),
            Filesystem::Chmod { file, mode } => {
                let bits = u32::from_str_radix(&mode, 8).ok().filter(|bits| *bits <= 0o7777);
                let bits = bits.ok_or_else(|| Der::INVAL.err(format!("--mode {mode:?}: expected octal digits")))?;
                self.on_file(&file, Open::Write, |fs, path| {
                    fs.at_target(path, |parent, name| setattr::chmod(fs.dfs(), parent, name, bits))?;
                    Ok(Outcome::new(Value::Null, ""))
                })
            }
            Filesystem::Check { which, flags, dir_name } => self.fs_check(&which, &flags, dir_name),
            Filesystem::Scan { which, dir_name } => self.fs_scan(&which, &dir_name),
            Filesystem::FixSb { which, mode, chunk_size, oclass, dir_oclass, file_oclass, hints } => {
                let wanted = Attributes {
                    chunk_bytes: options::chunk_size(chunk_size.as_deref())?,
                    class: options::class("--oclass", oclass.as_deref())?,
                    dir_class: options::class("--dir-oclass", dir_oclass.as_deref())?,
                    file_class: options::class("--file-oclass", file_oclass.as_deref())?,
                    mode: options::mode(mode.as_deref())?,
                    hints: hints.unwrap_or_default(),
                    ..Attributes::default()
                };
                self.fix_superblock(&which, &wanted)
            }
            Filesystem::FixRoot(which) => self.fix_root(&which),
            Filesystem::FixEntry { file, chunk_size, kind } => {
                let chunk_bytes = options::chunk_size(chunk_size.as_deref())?;
                self.fix_entry(&file, kind, chunk_size.map(|_| chunk_bytes))
            }
            // Without a system, in `execute`.
            Filesystem::Query { .. } | Filesystem::Evict { .. } => Ok(Outcome::default()),
        }
    }

    /// Changes what a directory hands down: chunk size and class, 0 for the container's.
    fn hand_down(&self, file: &FileArgs, change: (Option<u64>, Option<u32>)) -> Result<Outcome> {
        self.on_file(file, Open::Write, |fs, path| {
            let node = fs.lookup(path, libc::O_RDWR)?.node;
            setattr::set_inherited(fs.dfs(), &node, change.0, change.1)?;
            Ok(Outcome::new(Value::Null, ""))
        })
    }

    /// Mounts the container of a file and does something with the path in it.
    fn on_file(
        &self,
        file: &FileArgs,
        how: Open,
        work: impl FnOnce(&PathFs, &[u8]) -> Result<Outcome, Errno>,
    ) -> Result<Outcome> {
        let (pool_name, name, path) = place(&file.which, file.dfs_path.as_deref())?;
        let pool = self.connect(&pool_name, matches!(how, Open::Write))?;
        let cont = open_cont(&pool, &pool_name, &name, how)?;
        let mounted = mount(pool, cont, how).map_err(|error| error.at(format!("container {name}")))?;
        if let Some(prefix) = &file.dfs_prefix {
            mounted.fs.dfs().set_prefix(prefix.as_bytes()).map_err(|error| files::error(error).at("--dfs-prefix"))?;
        }
        let place = |error| files::error(error).at(String::from_utf8_lossy(&path));
        work(&mounted.fs, &path).map_err(place)
    }
}

/// Sets what a directory hands down. A file that isn't there is made with that instead: one that is has it for good.
fn set_attributes(fs: &PathFs, path: &[u8], (chunk, class): (Option<u64>, Option<u32>)) -> Result<Outcome, Errno> {
    match fs.lookup(path, libc::O_RDWR) {
        Ok(found) => setattr::set_inherited(fs.dfs(), &found.node, chunk, class)?,
        Err(Errno(libc::ENOENT)) => {
            make_file(fs, path, chunk.unwrap_or(0), class.unwrap_or(0))?;
        }
        Err(error) => return Err(error),
    }
    Ok(Outcome::new(Value::Null, ""))
}

fn make_file(fs: &PathFs, path: &[u8], chunk_bytes: u64, class: u32) -> Result<Node, Errno> {
    let (parent, name) = fs.parent(path)?;
    let flags = libc::O_RDWR | libc::O_CREAT | libc::O_EXCL;
    let (mode, owner) = (libc::S_IFREG | 0o664, Ids::of_process());
    let request = OpenRequest { mode, flags, class, chunk_bytes, target: None, owner };
    open::open(fs.dfs(), &parent, &name.ok_or(Errno(libc::EEXIST))?, request).map(|(node, _)| node)
}
