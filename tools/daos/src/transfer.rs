//! `daos filesystem copy`: where a copy begins and ends.
//!
//! A place is `daos://pool/container[/path]`, a path that stands for a container or lies in one, or any other path. As
//! cp(1), a copy goes into a destination that is a directory, and becomes a destination that isn't there yet.

use crate::files::{self, Open};
use crate::mounted::{Mounted, mount};
use crate::preserve::Character;
use crate::{Open as How, Tool, open_cont};
use daos_api::{Container, DfsAttributes, PropList, create_posix};
use daos_cli::{Estimate, Meter, Outcome};
use daos_common::props::{self, co};
use daos_common::props::{Prop, PropValue};
use daos_common::{Der, Error, Result};
use daos_dfs::layout::entry::NAME_MAX;
use daos_dfs::ops::ancestry;
use daos_dfs::uns;
use daos_tool::copy::posix::PosixDirectory;
use daos_tool::copy::tree::{Directory, Kind};
use daos_tool::copy::{Counts, MARK, Placed, Total, copy_directory, copy_file, open_or_make};
use serde_json::json;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Files of a container are copied by this many threads at least: each waits for the network most of the time.
const THREADS_MIN: usize = 8;
const THREADS_MAX: usize = 32;
/// How often the meter is shown anew.
const METER_STEP: Duration = Duration::from_millis(50);

/// A path argument, understood.
pub enum Address {
    /// Label or UUID of pool and container (none: a new one), and an absolute path in it.
    Container(String, Option<String>, Vec<u8>),
    /// An absolute path of this machine.
    Machine(PathBuf),
}

/// A place in a tree: a directory, and the name of something in it, or itself.
#[derive(Clone)]
struct Place {
    /// What tells the tree from others, and the path in it.
    tree: String,
    path: Vec<u8>,
    directory: Arc<dyn Directory>,
    name: Option<Vec<u8>>,
}

/// The flags of a copy.
pub struct CopyOptions {
    pub preserve_props: Option<PathBuf>,
    pub ignore_unsupported: bool,
    pub contents: bool,
}

impl Tool {
    pub fn fs_copy(&self, source: &str, target: &str, options: &CopyOptions) -> Result<Outcome> {
        let character_file = options.preserve_props.as_deref();
        let (from, to) = (address(source)?, address(target)?);
        let from_cont = match &from {
            Address::Container(pool, Some(cont), _) => Some(self.mount(pool, cont, How::Read)?),
            Address::Container(_, None, _) => return Err(Der::INVAL.err(format!("{source}: name a container"))),
            Address::Machine(_) => None,
        };
        let character = match (&from_cont, character_file) {
            (Some(mounted), _) => Character::of(&mounted.cont)?,
            (None, Some(file)) => Character::load(file)?,
            (None, None) => Character::default(),
        };
        let mut source_place = place(&from, from_cont.as_ref()).map_err(|error| of_path(error).at(source))?;
        if options.contents {
            source_place = source_place.inside().map_err(|error| of_path(error).at(source))?;
        }
        let to_cont = match &to {
            Address::Container(pool, cont, _) => Some(self.mount_or_make(pool, cont.as_deref(), &character)?),
            Address::Machine(_) => None,
        };
        if let (Some(_), None, Some(file)) = (&from_cont, &to_cont, character_file) {
            character.save(file)?;
        }
        let target_place = place(&to, to_cont.as_ref()).map_err(|error| of_path(error).at(target))?;
        let counts = Counts::default();
        let job = Job { source: source_place, target: target_place, counts: &counts };
        job.run_with_meter(source, target, self.json)
            .map_err(|error| of_copy(error).at(format!("failed to copy {source} -> {target}")))?;
        let outcome = outcome(&counts, target, from_cont.as_ref(), to_cont.as_ref())?;
        let unsupported = counts.unsupported.load(Ordering::Relaxed);
        let failure = (unsupported > 0 && !options.ignore_unsupported).then(|| {
            Der::NOTSUPPORTED.err(format!(
                "the copy is complete, but of {unsupported} entries something could not be kept: extended attributes, \
                 hard links, or devices as a whole; --ignore-unsupported takes that for success"
            ))
        });
        Ok(outcome.with_failure(failure))
    }

    fn mount(&self, pool_name: &str, name: &str, how: How) -> Result<Mounted> {
        let pool = self.connect(pool_name, matches!(how, How::Write))?;
        let cont = open_cont(&pool, pool_name, name, how)?;
        check_whole(&cont, name)?;
        mount(pool, cont, how).map_err(|error| error.at(format!("container {name} of pool {pool_name}")))
    }

    /// Mounts the container that a copy goes to. One that isn't there is made.
    fn mount_or_make(&self, pool_name: &str, name: Option<&str>, character: &Character) -> Result<Mounted> {
        if let Some(name) = name {
            match self.mount(pool_name, name, How::Write) {
                Err(error) if error.code() == Der::NONEXIST && uuid::Uuid::parse_str(name).is_err() => {}
                mounted => return mounted,
            }
        }
        let pool = self.connect(pool_name, true)?;
        let mut values = character.props.clone();
        values.extend(name.map(|name| Prop { number: co::LABEL, value: PropValue::Text(name.to_owned()) }));
        let uuid = create_posix(pool.as_ref(), &mut PropList::from_values(&values)?, &DfsAttributes::default())
            .map_err(|error| error.at(format!("creating container {}", name.unwrap_or("without label"))))?;
        let cont = open_cont(&pool, pool_name, &uuid.to_string(), How::Write)?;
        if !character.attributes.is_empty() {
            cont.as_ref().set_attrs(&character.attributes)?;
        }
        mount(pool, cont, How::Write)
    }
}

/// Refuses a container that misses some of its data.
pub fn check_whole(cont: &Container, name: &str) -> Result<()> {
    let mut status = PropList::query(&[co::STATUS]);
    cont.as_ref().query(&mut status)?;
    match props::unpack_status(status.number(co::STATUS).unwrap_or(0)).0 {
        props::STATUS_UNCLEAN => {
            Err(Der::INVAL.err(format!(
                "container {name} is unclean and may have lost data: it can't be copied from or to. Bring back the ranks that can \
                 be, then run daos container set-prop status:healthy"
            )))
        }
        _ => Ok(()),
    }
}

/// Understands a path argument. What isn't there yet belongs where the directory above it does.
pub fn address(text: &str) -> Result<Address> {
    let path = Path::new(text);
    match uns::resolve_below(path) {
        Ok(found) => {
            let cont = Some(found.cont).filter(|cont| !cont.is_empty());
            return Ok(Address::Container(found.pool, cont, found.rest.unwrap_or_default()));
        }
        Err(error) if text.to_lowercase().starts_with("daos:") => {
            return Err(files::error(error).or_remedy("write daos://POOL/CONTAINER/PATH").at(text));
        }
        // A mount of another system is among these, and is used as any file system.
        Err(error) => drop(error.cause()),
    }
    if let Ok(whole) = path.canonicalize() {
        return Ok(Address::Machine(whole));
    }
    let above = uns::above(path);
    let above = above.canonicalize().map_err(|error| of_path(error).at(above.display()))?;
    let name = path.file_name().ok_or_else(|| Der::INVAL.err(format!("{text}: no path")))?;
    Ok(Address::Machine(above.join(name)))
}

/// The place of an address; the directory above it must be there.
fn place(address: &Address, mounted: Option<&Mounted>) -> io::Result<Place> {
    match (address, mounted) {
        (Address::Container(_, _, path), Some(mounted)) => {
            let path = if path.is_empty() { b"/" } else { &path[..] };
            if path.split(|byte| *byte == b'/').any(|name| name.len() > NAME_MAX) {
                return Err(invalid(&format!("a name has more than {NAME_MAX} bytes; choose a shorter one")));
            }
            let (directory, name) = mounted.fs.parent(path).map_err(files::failure)?;
            let tree = mounted.fs.dfs().cont_uuid.to_string();
            // Without `..` and symbolic links, so that two places can be compared.
            let above = ancestry::path_of(mounted.fs.dfs(), &directory).map_err(files::failure)?;
            let path = plain(&[&above[..], b"/", name.as_deref().unwrap_or_default()].concat());
            Ok(Place { tree, path, directory: Open::directory(mounted.fs.clone(), directory), name })
        }
        (Address::Machine(path), _) => {
            let name = path.file_name().map(|name| name.as_bytes().to_vec());
            let above = path.parent().unwrap_or(path);
            let directory = PosixDirectory::open(above.to_path_buf())?;
            Ok(Place { tree: String::new(), path: plain(path.as_os_str().as_bytes()), directory, name })
        }
        (Address::Container(..), None) => Err(io::ErrorKind::InvalidInput.into()),
    }
}

/// A path as `/a/b`; the root as nothing.
pub fn plain(path: &[u8]) -> Vec<u8> {
    let names = path.split(|byte| *byte == b'/').filter(|name| !name.is_empty() && *name != b".");
    names.flat_map(|name| [b"/", name].concat()).collect()
}

struct Job<'a> {
    source: Place,
    target: Place,
    counts: &'a Counts,
}

impl Job<'_> {
    /// Copies, and shows on a terminal how far it is.
    fn run_with_meter(self, source: &str, target: &str, quiet: bool) -> io::Result<()> {
        let (counts, done) = (self.counts, AtomicBool::new(false));
        let meter = Meter::start(format!("{source} to {target}"), quiet);
        let (counted, total, mut estimate) = (self.source.clone(), OnceLock::new(), Estimate::default());
        std::thread::scope(|scope| {
            if meter.is_shown() {
                // The copy reports the errors.
                scope.spawn(|| counted.total(&done).map(|found| total.set(found)));
            }
            let work = scope.spawn(|| {
                let copied = self.run(source);
                done.store(true, Ordering::Release);
                copied
            });
            while !done.load(Ordering::Acquire) && !work.is_finished() {
                let [files, bytes] = [&counts.files, &counts.bytes].map(|count| count.load(Ordering::Relaxed));
                let of_total = |all: &Total| {
                    format!(
                        "{files} of {} files{}",
                        all.files,
                        estimate.time_left(Total { files, bytes }.part_of(*all))
                    )
                };
                meter.show(total.get().map_or_else(|| format!("{files} files"), of_total), bytes);
                std::thread::sleep(METER_STEP);
            }
            work.join().unwrap_or_else(|_| Err(io::Error::other("a thread ended early")))
        })
    }

    fn run(self, source_text: &str) -> io::Result<()> {
        let Job { source, target, counts } = self;
        let threads = std::thread::available_parallelism().map_or(1, usize::from).clamp(THREADS_MIN, THREADS_MAX);
        let missing = || io::Error::new(io::ErrorKind::NotFound, "the source does not exist; check its path");
        let kind = match &source.name {
            Some(name) => source.directory.entry(name)?.ok_or_else(missing)?.kind,
            None => Kind::Directory,
        };
        let target = target.descend(&source, source_text)?;
        if source.tree == target.tree {
            if source.path == target.path {
                return Err(invalid("source and destination are the same"));
            }
            if target.path.strip_prefix(&source.path[..]).is_some_and(|rest| rest.first() == Some(&b'/')) {
                return Err(invalid("a directory can't be copied into itself"));
            }
        }
        if kind == Kind::Directory && source.tree == target.tree && source.would_overwrite_itself_from(&target)? {
            return Err(invalid(
                "the copy would overwrite its source, which is inside the destination; rename the source",
            ));
        }
        if kind == Kind::File {
            let name = source.name.unwrap_or_default();
            let new_name = target.name.ok_or_else(|| invalid("the destination is a directory"))?;
            return copy_file((source.directory, name), (target.directory, new_name), threads, counts);
        }
        if kind != Kind::Directory {
            return Err(invalid("only files and directories can be copied"));
        }
        let from = source.open()?;
        let (to, fresh) = match &target.name {
            Some(name) => open_or_make(&*target.directory, name, false)?,
            None => (target.directory, false),
        };
        if fresh {
            // Where there are no such attributes, a copy that is started again goes into this directory.
            let _ = to.set_xattr(MARK, source_text.as_bytes());
        }
        copy_directory(from, to, fresh, threads, counts)
    }
}

impl Place {
    fn total(&self, stop: &AtomicBool) -> io::Result<Total> {
        match self.name.as_ref().map(|name| self.directory.entry(name)).transpose()?.flatten() {
            Some(entry) if entry.kind == Kind::File => Ok(Total { files: 1, bytes: entry.bytes }),
            _ => Total::below(self.open()?, stop),
        }
    }

    fn open(&self) -> io::Result<Arc<dyn Directory>> {
        match &self.name {
            Some(name) => self.directory.directory(name),
            None => Ok(self.directory.clone()),
        }
    }

    /// The same directory without its name, like a container's root: a copy then fills its destination.
    fn inside(self) -> io::Result<Place> {
        let entry = self.name.as_ref().map(|name| self.directory.entry(name)).transpose()?.flatten();
        if entry.is_some_and(|entry| entry.kind != Kind::Directory) {
            return Err(invalid("--contents needs a directory as the source; leave it out to copy a file"));
        }
        Ok(Place { directory: self.open()?, name: None, ..self })
    }

    /// Whether this directory is below `target`, and has an entry whose copy there would lead back to it.
    fn would_overwrite_itself_from(&self, target: &Place) -> io::Result<bool> {
        let below = self.path.strip_prefix(&target.path[..]).and_then(|rest| rest.strip_prefix(b"/"));
        match below.and_then(|rest| rest.split(|byte| *byte == b'/').next()) {
            Some(first) => Ok(self.open()?.entry(first)?.is_some()),
            None => Ok(false),
        }
    }

    /// The place that the copy gets: in this one if that is a directory, unless it is one that an earlier try has begun.
    fn descend(self, source: &Place, source_text: &str) -> io::Result<Place> {
        let there = match &self.name {
            Some(name) => self.directory.entry(name)?.map(|entry| entry.kind),
            None => Some(Kind::Directory),
        };
        if there != Some(Kind::Directory) {
            return Ok(self);
        }
        let opened = self.open()?;
        let begun = self.name.is_some()
            && opened.xattrs()?.iter().any(|(name, value)| name == MARK && value == source_text.as_bytes());
        match &source.name {
            Some(name) if !begun => {
                let path = [&self.path, &b"/"[..], name].concat();
                Ok(Place { tree: self.tree, path, directory: opened, name: Some(name.clone()) })
            }
            _ => Ok(self),
        }
    }
}

/// The error of finding the directory above a path.
fn of_path(error: io::Error) -> Error {
    match error.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => Error::from(error).or_remedy("check the path"),
        _ => with_remedy(error),
    }
}

/// The general advice for these would send the user to the servers' disks.
fn with_remedy(error: io::Error) -> Error {
    let remedy = match error.raw_os_error() {
        Some(libc::ELOOP | libc::ENAMETOOLONG | libc::ENOTDIR | libc::EISDIR) => "check the path",
        Some(libc::EROFS | libc::EFBIG | libc::EMLINK) => "choose another destination",
        Some(libc::EEXIST) => "let others who write to the destination finish, and copy again",
        _ => return error.into(),
    };
    Error::from(error).or_remedy(remedy)
}

fn of_copy(error: io::Error) -> Error {
    match error.downcast::<Placed>() {
        Ok(Placed { path, error }) => with_remedy(error).at(path),
        Err(error) => with_remedy(error),
    }
}

fn invalid(text: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, text)
}

fn outcome(counts: &Counts, target: &str, from: Option<&Mounted>, to: Option<&Mounted>) -> Result<Outcome> {
    let number = |counter: &std::sync::atomic::AtomicU64| counter.load(Ordering::Relaxed);
    let (directories, files, links) = (number(&counts.directories), number(&counts.files), number(&counts.links));
    let names = |mounted: Option<&Mounted>| match mounted {
        Some(mounted) => Ok((mounted.pool.as_ref().query(0)?.uuid.to_string(), mounted.fs.dfs().cont_uuid.to_string())),
        None => Ok::<_, Error>((String::new(), String::new())),
    };
    let ((src_pool, src_cont), (dst_pool, dst_cont)) = (names(from)?, names(to)?);
    let json = json!({
        "src_pool": src_pool, "src_cont": src_cont, "dst_pool": dst_pool, "dst_cont": dst_cont,
        "copy_stats": { "num_dirs": directories, "num_files": files, "num_links": links },
    });
    let kind = if to.is_some() { "DAOS" } else { "POSIX" };
    let mut text = format!("Successfully copied to {kind}: {target}\n");
    text.push_str(&format!("    Directories: {directories}\n    Files:       {files}\n    Links:       {links}\n"));
    if number(&counts.there) > 0 {
        text.push_str(&format!("    Of the files, {} were there already.\n", number(&counts.there)));
    }
    Ok(Outcome::new(json, text))
}
