//! dfuse: mounts a POSIX container, a pool or a whole system as a file system of this machine.
//!
//! Requests come from the kernel through `fuser`, and are carried out by `daos_dfs`. libdaos caches metadata under leases; without those the
//! kernel does for a time. `docs/files.md` has the guarantees.
//!
//! Each layer uses only those below it:
//!
//! | layer | what |
//! |---|---|
//! | [`requests`] | FUSE requests and their replies |
//! | [`ops`] | operations on names, data and locks |
//! | [`cache`] | inodes, open handles, and the coherence of the kernel's caches |
//! | [`container`] | open containers and their leases |
//! | [`mod@file`] | the state of one file |
//! | [`launch`] | the command line, and the processes of a mount |
//! | [`base`] | threads, queues, signals and conversions |
#![deny(unsafe_code)] // one fence: `base::sys`

mod base;
mod cache;
mod container;
mod file;
mod launch;
mod ops;
mod requests;

use base::threads::Threads;
use base::{convert, outage, signals};
use cache::catalog::Catalog;
use cache::{inodes, readahead};
use container::handle_file;
use container::volume::{Access, Volume};
use daos_common::{Der, Error, Result};
use daos_dfs::errno::Errno;
use daos_dfs::mount::dfs::Moment;
use daos_dfs::uns;
use fuser::{Config, MountOption, Session, SessionACL};
use launch::mount_helper::{self, Call};
use launch::options::{self, Options, Wanted};
use launch::{background, watchdog};
use nix::sys::signal::{SigSet, Signal};
use ops::locks::{self, LockDesk};
use ops::tree::Tree;
use ops::write_back::WriteBack;
use requests::answers::{Answers, Manner};
use requests::service::Service;
use requests::shutdown;
use rustix::fs::{AtFlags, CWD, StatxFlags};
use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Version of the library's interface that this is built for.
const API_VERSION: &str = "2.8.0";
/// Between two attempts to reach the system.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

fn main() -> ExitCode {
    let arguments: Vec<OsString> = std::env::args_os().collect();
    if let [name, parent] = &arguments[..]
        && name == watchdog::NAME
    {
        return watchdog::watch(parent).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    if !arguments.first().is_some_and(mount_helper::is_called) || arguments[1..] == ["--version"] {
        return run(&arguments);
    }
    let is_done = mount_helper::translate(&arguments[1..]).and_then(|call| match call {
        Call::Mount(translated) => Ok(run(&translated) == ExitCode::SUCCESS),
        Call::Remount(mountpoint, flags) => mount_helper::remount(&mountpoint, flags).map(|()| true),
        Call::Nothing => Ok(true),
    });
    match is_done.inspect_err(|error| eprintln!("mount.daos: {error}")) {
        Ok(true) => ExitCode::SUCCESS,
        _ => mount_helper::FAILURE.into(),
    }
}

fn run(arguments: &[OsString]) -> ExitCode {
    let options = match daos_cli::parse_with_help::<Options>(arguments.iter().cloned(), options::HELP) {
        Ok(options) => options,
        Err(code) => return code,
    };
    if options.version {
        let mut version = daos_cli::version("dfuse", "dfuse");
        version.text = format!("{}, libdaos API v{API_VERSION}\n", version.text.trim_end());
        return daos_cli::finish("dfuse", false, Ok(version));
    }
    if !options.detached {
        options.unknown_mount_options().for_each(|item| daos_cli::warn(&format!("mount option {item} has no effect")));
    }
    let done = match options.foreground || options.detached {
        true => serve(&options).map(|()| ExitCode::SUCCESS),
        false => background::launch(&arguments[1..]).map_err(Error::from),
    };
    done.unwrap_or_else(|error| daos_cli::finish("dfuse", false, Err(error)))
}

/// Mounts, and serves until the mount ends.
fn serve(options: &Options) -> Result<()> {
    // Before any thread starts, so that only the one that waits for them gets them.
    let signals = SigSet::from_iter([Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP]);
    signals.thread_block().map_err(|errno| Error::from(std::io::Error::from(errno)))?;
    if options.detached {
        background::detach()?;
    }
    let mountpoint = check_mountpoint(&options.mountpoint()?)?;
    check_device(Path::new("/dev/fuse"))?;
    let wanted = options.wanted()?;
    daos_api::set_errors_reported(true);
    let deadline = Instant::now() + options.mount_timeout()?;
    options.outage_timeout()?;
    until_reachable(deadline, daos_api::init)?;
    daos_api::serving::share_endpoints(options.endpoints()?)?;
    daos_api::serving::outlast_agent();
    // Once attached, so that a path on another mount is checked against the system that is then used.
    let wanted = match wanted {
        Wanted::System => wanted_at(options, &mountpoint),
        named => Ok(named),
    };
    let opened = wanted.and_then(|wanted| until_reachable(deadline, || open(options, &wanted)));
    // From here on programs get only errno values, and the log has the reasons.
    daos_api::set_errors_reported(false);
    let served = opened.and_then(|opened| serve_tree(options, opened, &mountpoint, signals));
    daos_api::fini()?;
    served
}

/// Repeats a step while the agent, the servers or the pool may be yet to start.
fn until_reachable<T>(deadline: Instant, step: impl Fn() -> Result<T>) -> Result<T> {
    const PASSING: [Der; 9] = [
        Der::AGENT_COMM,
        Der::UNREACH,
        Der::TIMEDOUT,
        Der::UNINIT,
        Der::AGAIN,
        Der::OOG,
        Der::NOTLEADER,
        Der::NOTREPLICA,
        Der::NO_SERVICE,
    ];
    loop {
        match step() {
            Err(error) if PASSING.contains(&error.code()) && Instant::now() < deadline => {
                // Signals are blocked, and nobody waits for them yet.
                if signals::is_ending() {
                    return Err(error);
                }
                std::thread::sleep(RETRY_PAUSE);
            }
            outcome => return outcome,
        }
    }
}

/// The container that `--path` or else the mount point stands for; the whole system for a plain mount point.
fn wanted_at(options: &Options, mountpoint: &Path) -> Result<Wanted> {
    let (path, itself) =
        (options.path.as_deref().unwrap_or(mountpoint), uns::Options { no_reverse_lookup: true, ..Default::default() });
    match uns::resolve(path, itself) {
        Ok(found) if found.cont.is_empty() => Ok(Wanted::Pool(found.pool)),
        Ok(found) => Ok(Wanted::Container(found.pool, found.cont)),
        Err(Errno(libc::ENODATA | libc::ENOTSUP)) if options.path.is_none() => Ok(Wanted::System),
        Err(Errno(libc::ENODATA)) => {
            Err(Der::INVAL.err(format!("{} stands for no container (daos container link makes it so)", path.display())))
        }
        Err(errno) => Err(of_errno(errno).or_remedy("check the path").at(path.display())),
    }
}

/// Connects to what is to be mounted; whether it can be changed.
fn open(options: &Options, wanted: &Wanted) -> Result<(Tree, bool)> {
    let (system, read_only) = (options.system(), options.read_only());
    let (disable_caching, write_back) = (options.disables_caching(), options.write_back());
    let isolated = options.isolated;
    if isolated && !matches!(wanted, Wanted::Container(..)) {
        return Err(Der::INVAL.err("--isolated keeps a mount to one container: name the pool and the container"));
    }
    let access = Access { system, read_only, disable_caching, write_back, isolated, recalls: Arc::default() };
    let moment = match (options.snap_epoch, &options.snap) {
        (Some(epoch), _) => Moment::Epoch(epoch),
        (None, Some(name)) => Moment::Name(name),
        (None, None) => Moment::Newest,
    };
    let catalog = match wanted {
        Wanted::Container(pool, container) => {
            let failed = |errno| of_errno(errno).at(format!("container {container} of pool {pool}"));
            let volume = match &options.read_handles {
                Some(path) => {
                    let handles = handle_file::read(path).and_then(|it| it.check(pool, container).map(|()| it));
                    let handles = handles.map_err(|error| error.at(format!("--read-handles {}", path.display())))?;
                    Volume::borrow(&access, handles, moment).map_err(failed)?
                }
                None => Volume::open(&access, (pool, container), moment, 0).map_err(failed)?,
            };
            if let Some(path) = &options.dump_handles {
                handle_file::write(path, &volume)
                    .map_err(|error| error.at(format!("--dump-handles {}", path.display())))?;
            }
            let is_writable = volume.dfs.writable;
            return Ok((Tree::of_container(access, volume).map_err(failed)?, is_writable));
        }
        _ if options.dump_handles.is_some() || options.read_handles.is_some() => {
            return Err(Der::INVAL.err("a file of handles belongs to one container: name the pool and the container"));
        }
        _ if !matches!(moment, Moment::Newest) => {
            return Err(Der::INVAL.err("a snapshot belongs to one container: name the pool and the container"));
        }
        Wanted::Pool(pool) => {
            Catalog::new(access.system.as_deref(), Some(pool)).map_err(|error| error.at(format!("pool {pool}")))?
        }
        Wanted::System => Catalog::new(access.system.as_deref(), None)?,
    };
    Ok((Tree::of_catalog(access, catalog), !read_only))
}

fn serve_tree(options: &Options, (tree, is_writable): (Tree, bool), mountpoint: &Path, signals: SigSet) -> Result<()> {
    let threads = options.threads()?;
    let shared_locks = options.snap_epoch.is_none() && options.snap.is_none() && !options.enable_local_flock;
    let manner = Manner { queues: options.queues(threads), shared_locks, is_read_only: !is_writable };
    // Without leases dfuse can't read ahead itself.
    let is_leased = tree.inodes.get(inodes::ROOT).is_none_or(|root| root.volume.is_leased());
    let readahead_bytes = if is_leased { readahead::KERNEL_BYTES } else { 2 * convert::TRANSFER_MAX };
    let (desk, kernel) = (Arc::new(LockDesk::default()), tree.kernel.clone());
    let (threads, write_back) = (Threads::new(threads), WriteBack::start(options.write_back(), kernel.clone())?);
    let answers = Arc::new(Answers::new(tree, desk.clone(), write_back, threads.clone(), manner));
    let weak_answers = Arc::downgrade(&answers);
    let service = Service { answers };
    let mut session = Session::new(service, mountpoint, &config(options, is_writable)?)
        .map_err(|error| explain(&error, options, mountpoint))?;
    outage::configure(options.outage_timeout()?, session.as_fd().try_clone_to_owned()?);
    kernel.connect(session.notifier(), session.as_fd().try_clone_to_owned()?);
    // Without a request to the mount, which isn't served yet.
    let device = rustix::fs::statx(CWD, mountpoint, AtFlags::STATX_DONT_SYNC, StatxFlags::empty());
    let connection = device.map(|stat| stat.stx_dev_minor).ok();
    // Only root may; the default of 128 KiB is just slower.
    let _ = connection.map(|connection| raise_readahead(connection, readahead_bytes));
    // Without one, `umount -f` has to do its work.
    let _watchdog = connection.map(watchdog::Watchdog::start);
    let unmounter = session.unmount_callable();
    let place = mountpoint.to_owned();
    std::thread::Builder::new()
        .name("dfuse-signals".into())
        .spawn(move || shutdown::end_by_signal(signals, &weak_answers, unmounter, &place))?;
    let keepers = locks::start(desk.clone())?;
    if options.detached {
        background::ready()?;
    }
    // The containers are closed when the session drops the service.
    let ran = session.run();
    // First, since it hands work to the spare threads.
    desk.close();
    keepers.into_iter().for_each(|keeper| drop(keeper.join()));
    threads.close();
    Ok(ran?)
}

/// Lets the kernel read further ahead. FUSE itself can only lower the limit.
fn raise_readahead(connection: u32, bytes: u32) -> std::io::Result<()> {
    let setting = format!("/sys/class/bdi/0:{connection}/read_ahead_kb");
    std::fs::write(setting, (bytes / 1024).to_string())
}

fn config(options: &Options, is_writable: bool) -> Result<Config> {
    let mut config = Config::default();
    let subtype = MountOption::Subtype("daos".into());
    config.mount_options = vec![MountOption::FSName(options.source()), subtype, MountOption::DefaultPermissions];
    if !is_writable {
        config.mount_options.push(MountOption::RO);
    }
    if options.has_mount_option("noexec") {
        config.mount_options.push(MountOption::NoExec);
    }
    config.acl = if options.multi_user() { SessionACL::All } else { SessionACL::Owner };
    config.n_threads = Some(options.threads()?);
    config.clone_fd = true;
    Ok(config)
}

fn check_mountpoint(path: &Path) -> Result<PathBuf> {
    let place = || format!("mount point {}", path.display());
    match path.canonicalize().and_then(|path| Ok((path.metadata()?.is_dir(), path))) {
        // dfuse would wait for itself, and could not even be killed.
        Ok((true, path)) if agent_directory().is_some_and(|agent| agent.starts_with(&path)) => {
            Err(Der::INVAL
                .err(format!("{} holds the socket of daos_agent, which dfuse needs: mount elsewhere", place())))
        }
        Ok((true, path)) => Ok(path),
        Ok((false, _)) => Err(Der::NOTDIR.err(format!("{} is not a directory; name an empty directory", place()))),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            Err(Der::NONEXIST.err(format!("{} does not exist; create it with mkdir", place())))
        }
        Err(error) if error.raw_os_error() == Some(libc::ENOTCONN) => Err(Der::BUSY.err(format!(
            "{} is left from a dfuse that ended without unmounting; fusermount3 -u {} frees it",
            place(),
            path.display()
        ))),
        Err(error) => Err(Error::from(error).or_remedy("name a directory of your own").at(place())),
    }
}

fn agent_directory() -> Option<PathBuf> {
    uns::mount_system::agent_directory().canonicalize().ok()
}

fn check_device(device: &Path) -> Result<()> {
    match std::fs::File::options().read(true).write(true).open(device) {
        Ok(_) => Ok(()),
        Err(error) if error.kind() == ErrorKind::NotFound => Err(Der::NONEXIST.err(
            "this machine has no /dev/fuse: load the kernel's module (modprobe fuse); a container wants \
             --device /dev/fuse --cap-add SYS_ADMIN",
        )),
        Err(error) => Err(Error::from(error)
            .at("/dev/fuse can't be opened: its permissions should be 0666; a container wants --device /dev/fuse")),
    }
}

/// Says what to do about a mount that failed.
fn explain(error: &std::io::Error, options: &Options, mountpoint: &Path) -> Error {
    let text = error.to_string();
    let remedy = if text.contains("user_allow_other") {
        "--multi-user wants the line user_allow_other in /etc/fuse.conf"
    } else if error.kind() == ErrorKind::NotFound {
        "fusermount3 is missing, which mounts for users: install the package fuse3"
    } else if error.kind() == ErrorKind::PermissionDenied || !nix::unistd::geteuid().is_root() {
        "mounting is not permitted: the mount point must belong to you and fusermount3 (package fuse3) must be setuid \
         root; a container wants --device /dev/fuse --cap-add SYS_ADMIN"
    } else if options.multi_user() {
        "is the mount point free?"
    } else {
        "is the mount point free and yours?"
    };
    Der::NO_PERM.err(format!("mounting on {}: {}; {remedy}", mountpoint.display(), text.trim()))
}

fn of_errno(errno: Errno) -> Error {
    errno.cause().unwrap_or_else(|| std::io::Error::from_raw_os_error(errno.0).into())
}
