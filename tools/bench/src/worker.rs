//! Processes of a measurement, which call libdfs when they are told to.

use crate::limits::{Bare, SMALL_BYTES};
use daos_api::{Container, Pool, check_errno};
use daos_common::flags::OPEN_RW;
use daos_common::{Der, Error, Result};
use daos_sys as sys;
use std::ffi::CString;
use std::hash::{BuildHasher, RandomState};
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::ptr;

/// Files in the directory of a process.
pub const FILES: usize = 1000;
/// Bytes of each, where they have data.
const FILE_BYTES: usize = 2000;
/// Entries that a call of readdir asks for.
pub const ENTRIES: usize = 100;
/// How often the directory is listed.
pub const LISTS: usize = 20;
/// Bare round trips that a process makes when it is told `ping`, after `connect PROVIDER INTERFACE URI`.
pub const PINGS: usize = 2000;

/// What is done to all files, in this order: each leaves what the next needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// Makes them, in one directory.
    Create,
    /// Opens them for reading.
    Open,
    /// Asks for their attributes.
    Stat,
    /// Lists the directory in calls of [`ENTRIES`] entries.
    Readdir,
    /// Gives them other names.
    Rename,
    /// Removes them.
    Unlink,
}

/// All steps with their names.
pub const STEPS: [(Step, &str); 6] = [
    (Step::Create, "create"),
    (Step::Open, "open"),
    (Step::Stat, "stat"),
    (Step::Readdir, "readdir"),
    (Step::Rename, "rename"),
    (Step::Unlink, "unlink"),
];

/// A process that calls libdfs.
pub struct Worker {
    process: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Worker {
    /// Starts one, and waits until it is ready.
    pub fn start(pool: &str, cont: &str) -> Result<Worker> {
        let gone = || Der::MISC.err("a process without pipes");
        let mut process = Command::new(std::env::current_exe()?)
            .args(["worker", "--pool", pool, "--cont", cont])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let input = process.stdin.take().ok_or_else(gone)?;
        let output = BufReader::new(process.stdout.take().ok_or_else(gone)?);
        let mut worker = Worker { process, input, output };
        worker.wait()?;
        Ok(worker)
    }

    /// Tells it to take a step.
    pub fn tell(&mut self, step: &str) -> Result<()> {
        writeln!(self.input, "{step}").map_err(|error| Error::from(error).at("a worker"))
    }

    /// Waits for its answer.
    pub fn wait(&mut self) -> Result<()> {
        let mut line = String::new();
        match self.output.read_line(&mut line)? {
            0 => Err(Der::MISC.err("a worker has ended; its message is above")),
            _ => Ok(()),
        }
    }

    /// Ends it.
    pub fn end(self) -> Result<()> {
        let Worker { mut process, input, .. } = self;
        drop(input);
        match process.wait()? {
            status if status.success() => Ok(()),
            status => Err(Der::MISC.err(format!("a worker ended with {status}"))),
        }
    }
}

/// What the process itself does: what each line of its input says, to all its files, answered with a line.
pub fn run(pool: &str, cont: &str) -> Result<()> {
    daos_api::init()?;
    let pool = Pool::connect(pool, None, true)?;
    let cont = Container::open(pool.as_ref(), cont, OPEN_RW as u32)?;
    serve(&pool, &cont)?;
    drop(cont);
    drop(pool);
    daos_api::fini()
}

fn mount(pool: &Pool, cont: &Container) -> Result<*mut sys::dfs_t> {
    let (pool, cont, mut dfs) = (pool.as_ref().raw(), cont.as_ref().raw(), ptr::null_mut());
    // SAFETY: `dfs` is live and the handles are open.
    check_errno(unsafe { sys::dfs_mount(pool, cont, libc::O_RDWR, &mut dfs) }, "dfs_mount")?;
    Ok(dfs)
}

fn serve(pool: &Pool, cont: &Container) -> Result<()> {
    let dfs = mount(pool, cont)?;
    let name = c_string(format!("bench-{}", std::process::id()))?;
    let make = |parent, name: &CString| {
        open(dfs, parent, name, libc::S_IFDIR | 0o755, libc::O_CREAT | libc::O_EXCL | libc::O_RDWR)
    };
    let top = make(ptr::null_mut(), &name)?;
    let names = |prefix: &str| (0..FILES).map(|file| c_string(format!("{prefix}-{file}"))).collect::<Result<Vec<_>>>();
    let mut files = Files { dfs, folder: top, names: names("file")?, others: names("other")? };
    println!("ready");
    let mut folders = vec![top];
    let (mut mounts, mut asker) = (vec![dfs], None);
    for line in std::io::stdin().lines() {
        let line = line?;
        let step = STEPS.iter().find(|(_, name)| *name == line);
        match (step, &line.split(' ').collect::<Vec<_>>()[..], &mut asker) {
            (Some((step, _)), ..) => {
                if *step == Step::Create {
                    // Names that were removed are still versions of their folder for a while.
                    files.folder = make(top, &c_string(folders.len().to_string())?)?;
                    folders.push(files.folder);
                }
                files.take(*step)?;
                files.dfs = dfs;
            }
            // The next step is by a mount that has seen no file.
            (_, ["forget"], _) => {
                files.dfs = mount(pool, cont)?;
                mounts.push(files.dfs);
            }
            (_, [what @ ("write" | "read" | "remove")], _) => {
                files.with_data(what)?;
                files.dfs = dfs;
            }
            (_, ["shuffle"], _) => {
                let order = RandomState::new();
                files.names.sort_by_cached_key(|name| order.hash_one(name));
            }
            (_, ["connect", provider, interface, uri], _) => asker = Some(Bare::on(provider, interface).asker(uri)?),
            (_, ["ping"], Some(asker)) => (0..PINGS).try_for_each(|_| asker.ask(SMALL_BYTES))?,
            _ => return Err(Der::INVAL.err(format!("no step {line:?}"))),
        }
        println!("done");
    }
    // SAFETY: all are ours, and not used after.
    unsafe {
        folders.into_iter().try_for_each(|folder| check_errno(sys::dfs_release(folder), "dfs_release"))?;
        check_errno(sys::dfs_remove(dfs, ptr::null_mut(), name.as_ptr(), true, ptr::null_mut()), "dfs_remove")?;
        mounts.into_iter().try_for_each(|dfs| check_errno(sys::dfs_umount(dfs), "dfs_umount"))
    }
}

fn c_string(text: String) -> Result<CString> {
    CString::new(text).map_err(|_| Der::INVAL.err("a NUL byte in a name"))
}

fn open(
    dfs: *mut sys::dfs_t,
    parent: *mut sys::dfs_obj_t,
    name: &CString,
    mode: u32,
    flags: i32,
) -> Result<*mut sys::dfs_obj_t> {
    let mut object = ptr::null_mut();
    // SAFETY: the mount and the parent are open, the others live for the call.
    let rc = unsafe { sys::dfs_open(dfs, parent, name.as_ptr(), mode, flags, 0, 0, ptr::null(), &mut object) };
    check_errno(rc, "dfs_open")?;
    Ok(object)
}

/// The files of this process.
struct Files {
    dfs: *mut sys::dfs_t,
    folder: *mut sys::dfs_obj_t,
    names: Vec<CString>,
    others: Vec<CString>,
}

impl Files {
    fn take(&self, step: Step) -> Result<()> {
        let (dfs, folder) = (self.dfs, self.folder);
        match step {
            Step::Readdir => return (0..LISTS).try_for_each(|_| self.list()),
            Step::Create => return self.open_all(libc::O_CREAT | libc::O_EXCL | libc::O_RDWR),
            Step::Open => return self.open_all(libc::O_RDONLY),
            Step::Stat | Step::Rename | Step::Unlink => (),
        }
        for (name, other) in self.names.iter().zip(&self.others) {
            let (name, other) = (name.as_ptr(), other.as_ptr());
            // SAFETY: the mount and the folder are open, the others live for the call.
            let rc = unsafe {
                match step {
                    Step::Rename => sys::dfs_move(dfs, folder, name, folder, other, ptr::null_mut()),
                    Step::Unlink => sys::dfs_remove(dfs, folder, other, false, ptr::null_mut()),
                    _ => sys::dfs_stat(dfs, folder, name, &mut std::mem::zeroed()),
                }
            };
            check_errno(rc, "a file")?;
        }
        Ok(())
    }

    /// Creates and writes all files, reads them, or removes them.
    fn with_data(&self, what: &str) -> Result<()> {
        let mut data = [7u8; 2 * FILE_BYTES];
        for name in &self.names {
            if what == "remove" {
                // SAFETY: the mount and the folder are open, the name lives for the call.
                let rc = unsafe { sys::dfs_remove(self.dfs, self.folder, name.as_ptr(), false, ptr::null_mut()) };
                check_errno(rc, "dfs_remove")?;
                continue;
            }
            let writes = what == "write";
            let flags = if writes { libc::O_CREAT | libc::O_EXCL | libc::O_RDWR } else { libc::O_RDONLY };
            let file = open(self.dfs, self.folder, name, libc::S_IFREG | 0o644, flags)?;
            let (len, mut moved) = (if writes { FILE_BYTES } else { data.len() }, FILE_BYTES as u64);
            let mut iov = sys::d_iov_t { iov_buf: data.as_mut_ptr().cast(), iov_buf_len: len, iov_len: len };
            let mut sgl = sys::d_sg_list_t { sg_nr: 1, sg_nr_out: 0, sg_iovs: &mut iov };
            // SAFETY: the file is ours and not used after; without an event the calls wait, and all that they are given outlives them.
            unsafe {
                let rc = match writes {
                    true => sys::dfs_write(self.dfs, file, &mut sgl, 0, ptr::null_mut()),
                    false => sys::dfs_read(self.dfs, file, &mut sgl, 0, &mut moved, ptr::null_mut()),
                };
                check_errno(rc, what)?;
                check_errno(sys::dfs_release(file), "dfs_release")?;
            }
            if moved != FILE_BYTES as u64 {
                return Err(Der::MISC.err(format!("{moved} bytes in a file of {FILE_BYTES}")));
            }
        }
        Ok(())
    }

    fn open_all(&self, flags: i32) -> Result<()> {
        for name in &self.names {
            let file = open(self.dfs, self.folder, name, libc::S_IFREG | 0o644, flags)?;
            // SAFETY: ours, and not used after.
            check_errno(unsafe { sys::dfs_release(file) }, "dfs_release")?;
        }
        Ok(())
    }

    fn list(&self) -> Result<()> {
        let mut anchor = sys::daos_anchor_t::default();
        // SAFETY: plain data, for which zeros are valid.
        let mut entries: Vec<sys::dirent> = vec![unsafe { std::mem::zeroed() }; ENTRIES];
        let mut found = 0;
        loop {
            let mut number = ENTRIES as u32;
            // SAFETY: there is room for as many entries.
            let rc = unsafe { sys::dfs_readdir(self.dfs, self.folder, &mut anchor, &mut number, entries.as_mut_ptr()) };
            check_errno(rc, "dfs_readdir")?;
            found += number as usize;
            if number == 0 || found >= FILES {
                break;
            }
        }
        match found == FILES {
            true => Ok(()),
            false => Err(Der::MISC.err(format!("{found} entries in a directory of {FILES}"))),
        }
    }
}
