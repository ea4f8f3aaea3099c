//! daos: what a user does with pools and containers, over `libdaos.so` and `libdfs.so`.
#![forbid(unsafe_code)]

mod attrs;
mod autotest;
mod backup;
mod check;
mod clone;
mod cont;
mod default_classes;
mod dfuse;
mod faults;
mod files;
mod filesystem;
mod health;
mod interrupt;
mod lost;
mod mounted;
mod object_table;
mod objects;
mod pool;
mod preserve;
mod repair;
mod snapshots;
mod transfer;
mod unlinked;

use clap::CommandFactory;
use daos_api::{ContRef, Container, Pool, PoolRef, PropList};
use daos_cli::{Outcome, finish};
use daos_common::props::po;
use daos_common::{Der, Error, Result, flags};
use daos_dfs::uns;
use daos_tool::cli::{
    Cli, Command, ContArgs, ContName, Container as Cont, Filesystem, Health, Object, Pool as PoolCommand, System,
};
use daos_tool::{help, options, view};
use serde_json::json;
use std::os::unix::process::CommandExt;
use std::process::ExitCode;
use std::time::Duration;

/// Version of the library's interface that the tool is built for.
const API_VERSION: &str = "2.8.0";

fn main() -> ExitCode {
    let cli = match daos_cli::parse_with_help::<Cli>(std::env::args_os(), help::HELP) {
        Ok(cli) => cli,
        Err(code) => return code,
    };
    let json = cli.global.json;
    finish("daos", json, log_as_wanted(&cli).and_then(|()| execute(cli)))
}

/// With --debug the tool starts itself anew: the library logs as the environment says when a process begins.
fn log_as_wanted(cli: &Cli) -> Result<()> {
    const MASK: &str = "D_LOG_MASK";
    if !cli.global.debug || std::env::var_os(MASK).is_some_and(|mask| mask == "DEBUG") {
        return Ok(());
    }
    let mut anew = std::process::Command::new(std::env::current_exe()?);
    Err(anew.args(std::env::args_os().skip(1)).env(MASK, "DEBUG").exec().into())
}

fn execute(cli: Cli) -> Result<Outcome> {
    // What needs no system.
    match &cli.command {
        Command::Version => {
            let mut outcome = daos_cli::version("daos", "DAOS CLI");
            outcome.json["libdaos_version"] = json!(API_VERSION);
            outcome.text = format!("{}, libdaos v{API_VERSION}\n", outcome.text.trim_end());
            return Ok(outcome);
        }
        Command::Manpage { output } => return daos_cli::manual(Cli::command(), output.as_deref()),
        Command::Filesystem(Filesystem::Query { path, inode }) => return dfuse::query(path, *inode),
        Command::Filesystem(Filesystem::Evict { path }) => return dfuse::evict(path),
        _ => {}
    }
    if cleans_up(&cli.command) {
        interrupt::defer()?;
    }
    daos_api::set_errors_reported(true);
    daos_api::init()?;
    let tool = Tool { system: cli.global.sys_name, json: cli.global.json };
    let result = tool.run(cli.command);
    // The process ends: a failure to clean up has no effect on the result.
    let _ = daos_api::fini();
    interrupt::deliver();
    result
}

/// Whether a command would leave a snapshot, or part of a container, if it were ended at once.
fn cleans_up(command: &Command) -> bool {
    matches!(
        command,
        Command::Container(Cont::Create(_) | Cont::Clone { .. } | Cont::Check { .. } | Cont::Stat(_))
            | Command::Container(Cont::ListObjects { .. } | Cont::ListLost(_) | Cont::ForgetLost { .. })
            | Command::Filesystem(Filesystem::Check { .. })
            | Command::Pool(PoolCommand::Autotest { .. })
    )
}

/// What every command works with.
struct Tool {
    system: Option<String>,
    /// The result is wanted as JSON: nothing else may be shown.
    json: bool,
}

impl Tool {
    fn run(&self, command: Command) -> Result<Outcome> {
        match command {
            Command::Container(command) => self.container(command),
            Command::Filesystem(command) => self.filesystem(command),
            Command::Pool(command) => self.pool(command),
            Command::System(System::Query) => {
                let info = daos_api::system_info(self.system.as_deref()).map_err(|error| self.of_system(error))?;
                Ok(view::system(&info))
            }
            Command::Object(Object::Query { mut which, object, oid }) => {
                let object = which.next(object).or(oid);
                self.query_object(&which, object.as_deref())
            }
            Command::ServerVersion => self.server_version(),
            Command::Health(Health::Check { verbose }) => self.health_check(verbose),
            Command::Health(Health::NetTest(wanted)) => self.net_test(&wanted),
            Command::Faults(command) => self.faults(&command),
            Command::Version | Command::Manpage { .. } => Ok(Outcome::default()),
        }
    }

    fn container(&self, command: Cont) -> Result<Outcome> {
        match command {
            Cont::Create(options) => self.cont_create(options),
            Cont::List { pool, verbose } => self.cont_list(&pool, verbose),
            Cont::ListUnlinked { pool, directories } => self.list_unlinked(&pool, &directories),
            Cont::Destroy { which, force } => self.cont_destroy(&which, force),
            Cont::Query(which) => self.cont_query(&which),
            Cont::Link { pool, cont, path } => self.cont_link(&pool, &cont, &path),
            Cont::GetProp { mut which, names, properties } => {
                let names = which.next(names).or(properties);
                self.get_prop(&which, names.as_deref())
            }
            Cont::SetProp { mut which, pairs, properties } => {
                let pairs = which.next(pairs).or(properties);
                self.set_prop(&which, pairs.as_deref())
            }
            Cont::GetAcl { which, outfile, force, verbose } => self.get_acl(&which, outfile.as_deref(), force, verbose),
            Cont::OverwriteAcl { which, acl_file } => self.overwrite_acl(&which, &acl_file),
            Cont::UpdateAcl { which, entry, acl_file } => {
                self.update_acl(&which, entry.as_deref(), acl_file.as_deref())
            }
            Cont::DeleteAcl { which, principal } => self.delete_acl(&which, &principal),
            Cont::SetOwner { which, user, group, uid, gid, no_check } => {
                let (user, group) = (user.as_deref().map(options::principal), group.as_deref().map(options::principal));
                self.set_owner(&which, (user.as_deref(), uid), (group.as_deref(), gid), no_check)
            }
            Cont::ListAttr { which, verbose } => {
                self.on_cont(&which, Open::Read, |cont, place| attrs::list(&cont, &place, verbose))
            }
            Cont::GetAttr { mut which, names, attr } => {
                let names = options::names(which.next(names).or(attr).as_deref());
                self.on_cont(&which, Open::Read, |cont, place| attrs::get(&cont, &place, &names))
            }
            Cont::SetAttr { mut which, pairs, attr, value } => {
                let pairs = match (which.next(pairs), attr, value) {
                    (Some(pairs), None, _) => options::pairs(&pairs)?,
                    (None, Some(name), Some(value)) => vec![(name, value.into_bytes())],
                    _ => return Err(Der::INVAL.err("give name:value,... or --attr with --value")),
                };
                self.on_cont(&which, Open::Write, |cont, place| attrs::set(&cont, &place, &pairs))
            }
            Cont::DelAttr { mut which, names, attr } => {
                let names = options::names(which.next(names).or(attr).as_deref());
                self.on_cont(&which, Open::Write, |cont, place| attrs::del(&cont, &place, &names))
            }
            Cont::ListObjects { which, epc } => self.list_objects(&which, epc.as_deref()),
            Cont::Check { which, epc } => self.check_objects(&which, epc.as_deref()),
            Cont::ListLost(which) => self.list_lost(&which),
            Cont::ForgetLost { which, oid } => self.forget_lost(&which, oid.as_deref()),
            Cont::CreateSnap { which, snap } => self.create_snap(&which, snap.as_deref()),
            Cont::ListSnap(which) => self.list_snap(&which),
            Cont::DestroySnap { which, epc, epcrange, snap } => {
                self.destroy_snap(&which, epc.as_deref().or(epcrange.as_deref()), snap.as_deref())
            }
            Cont::Rollback { which, epc, snap } => self.rollback(&which, epc.as_deref(), snap.as_deref()),
            Cont::Stat(which) => self.count_objects(&which),
            Cont::Clone { src, dst } => self.cont_clone(&src, &dst),
            Cont::Send(wanted) => self.cont_send(&wanted),
            Cont::Receive(wanted) => self.cont_receive(&wanted),
            Cont::Rekey(which) => self.cont_rekey(&which),
            Cont::Evict { which, all } => self.cont_evict(&which, all),
        }
    }

    fn pool(&self, command: PoolCommand) -> Result<Outcome> {
        match command {
            PoolCommand::List { verbose, no_query } => self.pool_list(verbose, no_query),
            PoolCommand::Query { pool, show_enabled, health_only } => self.pool_query(&pool, show_enabled, health_only),
            PoolCommand::QueryTargets { pool, rank, target_idx } => {
                self.query_targets(&pool, rank, target_idx.as_deref())
            }
            PoolCommand::ListContainers { pool, verbose } => self.cont_list(&pool, verbose),
            PoolCommand::ListAttr { pool, verbose } => {
                let handle = self.connect(&pool, false)?;
                attrs::list(&handle.as_ref(), &format!("pool {pool}"), verbose)
            }
            PoolCommand::GetAttr { pool, names } => {
                let handle = self.connect(&pool, false)?;
                attrs::get(&handle.as_ref(), &format!("pool {pool}"), &options::names(names.as_deref()))
            }
            PoolCommand::SetAttr { pool, pairs } => {
                let pairs = options::pairs(&pairs)?;
                attrs::set(&self.connect(&pool, true)?.as_ref(), &format!("pool {pool}"), &pairs)
            }
            PoolCommand::DelAttr { pool, names } => {
                attrs::del(&self.connect(&pool, true)?.as_ref(), &format!("pool {pool}"), &options::names(Some(&names)))
            }
            PoolCommand::Autotest { pool, skip_big, deadline_limit } => {
                self.autotest(&pool, skip_big, Duration::from_secs(deadline_limit))
            }
        }
    }

    /// An error of a call about the system as a whole, with its name if one was given.
    fn of_system(&self, error: Error) -> Error {
        match &self.system {
            Some(name) => error.at(format!("system {name:?} (is it the one that daos_agent serves?)")),
            None => error,
        }
    }

    /// Connects to a pool by label or UUID. A user who may only read the pool can still write into containers.
    fn connect(&self, pool: &str, write: bool) -> Result<Pool> {
        options::check_name(pool, "pool")?;
        let system = self.system.as_deref();
        let connected =
            if write { Pool::connect_as_permitted(pool, system) } else { Pool::connect(pool, system, false) };
        connected.map_err(|error| error.at(format!("pool {pool}")))
    }

    /// Opens a container and does something with it; `work` gets the handle and what to call it.
    fn on_cont(
        &self,
        which: &ContArgs,
        open: Open,
        work: impl FnOnce(ContRef, String) -> Result<Outcome>,
    ) -> Result<Outcome> {
        self.on_pool_and_cont(which, open, |_, cont, place| work(cont, place))
    }

    /// As [`Tool::on_cont`], with the pool's handle.
    fn on_pool_and_cont(
        &self,
        which: &ContArgs,
        open: Open,
        work: impl FnOnce(PoolRef, ContRef, String) -> Result<Outcome>,
    ) -> Result<Outcome> {
        let (pool_name, name) = names(which)?;
        let pool = self.connect(&pool_name, matches!(open, Open::Write))?;
        let cont = open_cont(&pool, &pool_name, &name, open)?;
        work(pool.as_ref(), cont.as_ref(), format!("container {name}"))
            .map_err(|error| error.at(format!("container {name}")))
    }
}

/// Pool and container, also of a path that stands for one.
fn names(which: &ContArgs) -> Result<(String, String)> {
    match which.name()? {
        ContName::Names(pool, cont) => Ok((pool.to_owned(), cont.to_owned())),
        ContName::Path(path) => {
            let place = |error| files::error(error).at(format!("path {}", path.display()));
            let found = uns::resolve(path, uns::Options::default()).map_err(place)?;
            match found.cont.is_empty() {
                true => Err(Der::INVAL.err(format!("path {} names no container", path.display()))),
                false => Ok((found.pool, found.cont)),
            }
        }
    }
}

/// How a container is opened.
#[derive(Clone, Copy)]
enum Open {
    /// To look at it.
    Read,
    /// To change it.
    Write,
}

fn open_cont(pool: &Pool, pool_name: &str, name: &str, open: Open) -> Result<Container> {
    let bits = match open {
        Open::Read => flags::OPEN_RO,
        Open::Write => flags::OPEN_RW,
    };
    // Also one that misses some of its data: to see that, and to accept it.
    Container::open(pool.as_ref(), name, (bits | flags::OPEN_FORCE) as u32)
        .map_err(|error| error.at(format!("container {name} of pool {pool_name}")))
}

/// Opens a container that nobody else has open.
fn open_exclusively(pool: &Pool, pool_name: &str, name: &str) -> Result<Container> {
    Container::open(pool.as_ref(), name, flags::OPEN_EX as u32)
        .map_err(|error| error.at(format!("container {name} of pool {pool_name}")))
}

/// The label of a connected pool; empty when it has none.
fn pool_label(pool: &Pool) -> Result<String> {
    let mut props = PropList::query(&[po::LABEL]);
    pool.as_ref().query_props(&mut props)?;
    Ok(props.text(po::LABEL).unwrap_or_default())
}
