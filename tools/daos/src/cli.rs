//! The command tree.

use clap::{Args, Parser, Subcommand};
use daos_common::{Der, Result};
use std::path::{Path, PathBuf};

mod backup;
mod filesystem;
mod system;
pub use backup::{ContReceive, ContSend};
pub use filesystem::{CheckFlag, FileArgs, Filesystem};
pub use system::{Fault, Faults, Health, NetTest, Object, System};

/// Containers, pools and objects of a DAOS system, as a user
#[derive(Parser, Debug)]
#[command(name = "daos", disable_version_flag = true, subcommand_required = true, arg_required_else_help = true)]
pub struct Cli {
    /// Options of every command.
    #[command(flatten)]
    pub global: Global,
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// Options of every command.
#[derive(Args, Debug)]
pub struct Global {
    /// Log at debug level
    #[arg(long, global = true)]
    pub debug: bool,
    /// Say more
    #[arg(long, global = true)]
    pub verbose: bool,
    /// Print results as JSON
    #[arg(short = 'j', long, global = true)]
    pub json: bool,
    /// Name of the system
    #[arg(short = 'G', long, global = true, value_name = "NAME")]
    pub sys_name: Option<String>,
}

/// Which container, by pool and container or by path.
#[derive(Args, Debug)]
pub struct ContArgs {
    /// Label or UUID of the pool
    pub pool: Option<String>,
    /// Label or UUID of the container
    pub cont: Option<String>,
    /// Path that stands for the container, in place of both
    #[arg(short = 'p', long)]
    pub path: Option<PathBuf>,
}

/// How a container is named.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ContName<'a> {
    /// By pool and container, each by label or UUID.
    Names(&'a str, &'a str),
    /// By a path that stands for it.
    Path(&'a Path),
}

impl ContArgs {
    /// Pool and container, or a path.
    ///
    /// # Errors
    /// INVAL: one of them isn't named or isn't a label or UUID, or all are named.
    pub fn name(&self) -> Result<ContName<'_>> {
        match (&self.pool, &self.cont, &self.path) {
            (None, None, Some(path)) => Ok(ContName::Path(path)),
            (Some(pool), Some(cont), None) => {
                crate::options::check_name(pool, "pool")?;
                crate::options::check_name(cont, "container")?;
                Ok(ContName::Names(pool, cont))
            }
            _ => Err(Der::INVAL.err("name a pool and a container, each by label or UUID, or give --path alone")),
        }
    }

    /// The argument that follows pool and container on the command line. With --path it is the first one, and was
    /// taken for the pool.
    pub fn next(&mut self, given: Option<String>) -> Option<String> {
        if self.path.is_some() && given.is_none() { self.pool.take() } else { given }
    }
}

/// The groups.
#[derive(Subcommand, Debug)]
#[allow(clippy::large_enum_variant)] // one of them, once
pub enum Command {
    /// Containers
    #[command(alias = "cont", subcommand)]
    Container(Container),
    /// Pools
    #[command(subcommand)]
    Pool(Pool),
    /// The system
    #[command(alias = "sys", subcommand)]
    System(System),
    /// Print the version
    Version,
    /// POSIX containers
    #[command(alias = "fs", subcommand)]
    Filesystem(Filesystem),
    /// Objects
    #[command(alias = "obj", subcommand)]
    Object(Object),
    /// Whether the system is well
    #[command(subcommand)]
    Health(Health),
    /// Print the version of the servers
    ServerVersion,
    /// Have engines make faults, for tests; they do if they were started with DAOS_FAULT_INJECTION=1
    #[command(hide = true, subcommand)]
    Faults(Faults),
    /// Print the manual page
    #[command(hide = true)]
    Manpage {
        /// File to write to
        #[arg(short = 'o', long, value_name = "FILE")]
        output: Option<PathBuf>,
    },
}

/// Options of `container create`.
#[derive(Args, Debug, Default)]
pub struct ContCreate {
    /// Label or UUID of the pool
    pub pool: Option<String>,
    /// Label of the new container
    pub label: Option<String>,
    /// Layout: POSIX, HDF5, PYTHON, SPARK, DATABASE, ROOT, SEISMIC, METEO or unknown
    #[arg(short = 't', long = "type", value_name = "LAYOUT")]
    pub layout: Option<String>,
    /// Path to make that stands for the container; tells the pool too if it lies in a container
    #[arg(short = 'p', long)]
    pub path: Option<PathBuf>,
    /// Bytes of a file's chunk (POSIX)
    #[arg(short = 'z', long, value_name = "SIZE")]
    pub chunk_size: Option<String>,
    /// Object class (POSIX)
    #[arg(short = 'o', long, value_name = "CLASS")]
    pub oclass: Option<String>,
    /// Object class of directories (POSIX)
    #[arg(short = 'd', long, value_name = "CLASS")]
    pub dir_oclass: Option<String>,
    /// Object class of files (POSIX)
    #[arg(short = 'f', long, value_name = "CLASS")]
    pub file_oclass: Option<String>,
    /// Hints, e.g. file:max,dir:single (POSIX)
    #[arg(short = 'H', long)]
    pub hints: Option<String>,
    /// name:value,...
    #[arg(long, value_name = "PROPS")]
    pub properties: Option<String>,
    /// Consistency: relaxed or balanced (POSIX)
    #[arg(short = 'M', long)]
    pub mode: Option<String>,
    /// File with the access control list, one entry a line
    #[arg(short = 'A', long, value_name = "FILE")]
    pub acl_file: Option<PathBuf>,
    /// Owning group, name@
    #[arg(short = 'g', long)]
    pub group: Option<String>,
    /// Attributes, name:value,...
    #[arg(short = 'a', long, value_name = "ATTRS")]
    pub attrs: Option<String>,
}

/// Commands of containers.
#[derive(Subcommand, Debug)]
#[allow(missing_docs, clippy::large_enum_variant)] // the documentation is the help; one of them, once
pub enum Container {
    /// Create a container
    Create(ContCreate),
    /// List the containers of a pool
    #[command(alias = "ls")]
    List {
        /// Label or UUID of the pool
        pool: String,
        /// Also show the layout of each, and the space that it uses
        #[arg(short = 'v', long)]
        verbose: bool,
    },
    /// List the containers of HDF5 files that have been removed: those that no file below some directories names
    ListUnlinked {
        /// Label or UUID of the pool
        pool: String,
        /// All directories that may have HDF5 files of this pool
        #[arg(required = true, value_name = "DIRECTORY")]
        directories: Vec<PathBuf>,
    },
    /// Destroy a container
    Destroy {
        #[command(flatten)]
        which: ContArgs,
        /// Although it is open
        #[arg(short = 'f', long)]
        force: bool,
    },
    /// Show the state of a container
    Query(ContArgs),
    /// Show the names of attributes
    #[command(aliases = ["list-attrs", "lsattr"])]
    ListAttr {
        #[command(flatten)]
        which: ContArgs,
        /// Also show the values
        #[arg(short = 'V', long)]
        verbose: bool,
    },
    /// Remove attributes
    #[command(alias = "delattr")]
    DelAttr {
        #[command(flatten)]
        which: ContArgs,
        /// name,...
        names: Option<String>,
        /// One name
        #[arg(short = 'a', long)]
        attr: Option<String>,
    },
    /// Show attributes
    #[command(alias = "getattr")]
    GetAttr {
        #[command(flatten)]
        which: ContArgs,
        /// name,...; none for all
        names: Option<String>,
        /// One name
        #[arg(short = 'a', long)]
        attr: Option<String>,
    },
    /// Set attributes
    #[command(alias = "setattr")]
    SetAttr {
        #[command(flatten)]
        which: ContArgs,
        /// name:value,...
        pairs: Option<String>,
        /// One name
        #[arg(short = 'a', long, requires = "value")]
        attr: Option<String>,
        /// Its value
        #[arg(short = 'v', long, requires = "attr")]
        value: Option<String>,
    },
    /// Show properties
    #[command(alias = "getprop")]
    GetProp {
        #[command(flatten)]
        which: ContArgs,
        /// name,...; none for all
        names: Option<String>,
        /// name,...
        #[arg(long)]
        properties: Option<String>,
    },
    /// Set properties
    #[command(alias = "setprop")]
    SetProp {
        #[command(flatten)]
        which: ContArgs,
        /// name:value,...
        pairs: Option<String>,
        /// name:value,...
        #[arg(long)]
        properties: Option<String>,
    },
    /// Show the access control list
    GetAcl {
        #[command(flatten)]
        which: ContArgs,
        /// File to write the list to
        #[arg(short = 'O', long, value_name = "FILE")]
        outfile: Option<PathBuf>,
        /// Overwrite the file if it is there
        #[arg(short = 'f', long)]
        force: bool,
        /// Say what each entry means
        #[arg(short = 'V', long)]
        verbose: bool,
    },
    /// Replace the access control list
    #[command(alias = "replace")]
    OverwriteAcl {
        #[command(flatten)]
        which: ContArgs,
        /// File with one entry a line
        #[arg(short = 'f', long, value_name = "FILE")]
        acl_file: PathBuf,
    },
    /// Add or change entries of the access control list
    #[command(group(clap::ArgGroup::new("what").required(true)))]
    UpdateAcl {
        #[command(flatten)]
        which: ContArgs,
        /// One entry, e.g. A::joe@:rw
        #[arg(short = 'e', long, group = "what")]
        entry: Option<String>,
        /// File with one entry a line
        #[arg(short = 'f', long, value_name = "FILE", group = "what")]
        acl_file: Option<PathBuf>,
    },
    /// Remove an entry of the access control list
    DeleteAcl {
        #[command(flatten)]
        which: ContArgs,
        /// Whose entry: u:name@, g:name@, OWNER@, GROUP@ or EVERYONE@
        #[arg(short = 'P', long)]
        principal: String,
    },
    /// Change the owner
    #[command(alias = "chown", group(clap::ArgGroup::new("who").required(true).multiple(true)))]
    SetOwner {
        #[command(flatten)]
        which: ContArgs,
        /// New owner, name@
        #[arg(short = 'u', long, group = "who")]
        user: Option<String>,
        /// New owning group, name@
        #[arg(short = 'g', long, group = "who")]
        group: Option<String>,
        /// Number of the new owner, for a POSIX container with --no-check
        #[arg(long, requires = "no_check", requires = "user")]
        uid: Option<u32>,
        /// Number of the new owning group, for a POSIX container with --no-check
        #[arg(long, requires = "no_check", requires = "group")]
        gid: Option<u32>,
        /// Take names that this machine doesn't know
        #[arg(long)]
        no_check: bool,
    },
    /// Make a path that stands for a container
    Link {
        /// Label or UUID of the pool
        pool: String,
        /// Label or UUID of the container
        cont: String,
        /// The new path
        #[arg(short = 'p', long)]
        path: PathBuf,
    },
    /// List objects
    #[command(alias = "list-obj")]
    ListObjects {
        #[command(flatten)]
        which: ContArgs,
        /// Epoch of a snapshot; without, those that there are now
        #[arg(short = 'e', long)]
        epc: Option<String>,
    },
    /// Count the objects by class
    Stat(ContArgs),
    /// Copy a container with all its objects, as they are now, to a new one
    Clone {
        /// The container: daos://POOL/CONTAINER, or a path that stands for it
        #[arg(short = 'S', long)]
        src: String,
        /// The new one: daos://POOL or daos://POOL/LABEL, or a new path that will stand for it
        #[arg(short = 'D', long)]
        dst: String,
    },
    /// Write a snapshot, or its difference from an earlier one, as a stream
    Send(ContSend),
    /// Read such a stream into a new container, or into the one that has its base
    #[command(alias = "recv")]
    Receive(ContReceive),
    /// Compare the replicas of all objects, and their parity with their data
    Check {
        #[command(flatten)]
        which: ContArgs,
        /// Epoch of a snapshot; without, as they are now
        #[arg(short = 'e', long)]
        epc: Option<String>,
    },
    /// List the objects that have lost data, and in a POSIX container their paths
    ListLost(ContArgs),
    /// End the errors of lost data: it reads as holes or as an outdated copy from now on
    ForgetLost {
        #[command(flatten)]
        which: ContArgs,
        /// Only of this object
        #[arg(short = 'i', long, value_name = "HI.LO")]
        oid: Option<String>,
    },
    /// Wrap the key of an encrypted container with the newest master key; no data is rewritten
    Rekey(ContArgs),
    /// Revoke your handles of a container
    Evict {
        #[command(flatten)]
        which: ContArgs,
        /// Everybody's
        #[arg(short = 'a', long)]
        all: bool,
    },
    /// Make a snapshot
    #[command(alias = "snap")]
    CreateSnap {
        #[command(flatten)]
        which: ContArgs,
        /// Its name
        #[arg(short = 's', long, value_name = "NAME")]
        snap: Option<String>,
    },
    /// Remove snapshots
    #[command(group(clap::ArgGroup::new("what").required(true)))]
    DestroySnap {
        #[command(flatten)]
        which: ContArgs,
        /// The one of this epoch
        #[arg(short = 'e', long, value_name = "EPOCH", group = "what")]
        epc: Option<String>,
        /// Those from one epoch to another, LOW-HIGH
        #[arg(short = 'r', long, value_name = "RANGE", group = "what")]
        epcrange: Option<String>,
        /// The one of this name
        #[arg(short = 's', long, value_name = "NAME", group = "what")]
        snap: Option<String>,
    },
    /// List snapshots
    #[command(alias = "list-snaps")]
    ListSnap(ContArgs),
    /// Go back to a snapshot: what was written since is gone
    #[command(group(clap::ArgGroup::new("what").required(true)))]
    Rollback {
        #[command(flatten)]
        which: ContArgs,
        /// The one of this epoch
        #[arg(short = 'e', long, value_name = "EPOCH", group = "what")]
        epc: Option<String>,
        /// The one of this name
        #[arg(short = 's', long, value_name = "NAME", group = "what")]
        snap: Option<String>,
    },
}

/// Commands of pools.
#[derive(Subcommand, Debug)]
#[allow(missing_docs)] // the documentation is the help
pub enum Pool {
    /// List pools
    #[command(alias = "ls")]
    List {
        /// Also show UUID and ranks of the pool service
        #[arg(short = 'v', long)]
        verbose: bool,
        /// Don't ask the pools themselves
        #[arg(short = 'n', long)]
        no_query: bool,
    },
    /// Show the state of a pool
    Query {
        /// Label or UUID of the pool
        pool: String,
        /// Also show which ranks are in use
        #[arg(short = 'e', long)]
        show_enabled: bool,
        /// Only the health of the pool, not its space
        #[arg(short = 't', long)]
        health_only: bool,
    },
    /// Show the state of targets of a pool
    QueryTargets {
        /// Label or UUID of the pool
        pool: String,
        /// Rank of the engine
        #[arg(long)]
        rank: u32,
        /// The targets, e.g. 0,2-5; none for all
        #[arg(long, value_name = "TARGETS")]
        target_idx: Option<String>,
    },
    /// List the containers of a pool
    #[command(aliases = ["list-cont", "ls-cont"])]
    ListContainers {
        /// Label or UUID of the pool
        pool: String,
        /// Also show the layout of each, and the space that it uses
        #[arg(short = 'v', long)]
        verbose: bool,
    },
    /// Show the names of attributes
    #[command(aliases = ["list-attrs", "lsattr"])]
    ListAttr {
        /// Label or UUID of the pool
        pool: String,
        /// Also show the values
        #[arg(short = 'V', long)]
        verbose: bool,
    },
    /// Show attributes
    #[command(alias = "getattr")]
    GetAttr {
        /// Label or UUID of the pool
        pool: String,
        /// name,...; none for all
        names: Option<String>,
    },
    /// Set attributes
    #[command(alias = "setattr")]
    SetAttr {
        /// Label or UUID of the pool
        pool: String,
        /// name:value,...
        pairs: String,
    },
    /// Remove attributes
    #[command(alias = "delattr")]
    DelAttr {
        /// Label or UUID of the pool
        pool: String,
        /// name,...
        names: String,
    },
    /// Try a pool out: containers, objects and values are made, read back and removed
    Autotest {
        /// Label or UUID of the pool
        pool: String,
        /// Leave out values of 1 MiB
        #[arg(short = 'S', long)]
        skip_big: bool,
        /// Seconds that each step may take
        #[arg(short = 'D', long, value_name = "SECONDS", default_value_t = 30)]
        deadline_limit: u64,
    },
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    fn parse(line: &str) -> std::result::Result<Cli, clap::Error> {
        Cli::try_parse_from(line.split(' '))
    }

    /// Aim: the tree is consistent, and the documented spellings parse, with globals anywhere.
    #[test]
    fn command_lines() {
        Cli::command().debug_assert();
        for line in [
            "daos container create dev dev --type POSIX",
            "daos cont create tank home -t POSIX -z 1MiB -o SX -d S1 -f SX -H file:max --properties rd_fac:0 -M balanced",
            "daos cont list-obj tank home",
            "daos container check tank home --epc 0x12",
            "daos cont create tank -g users@ -A acl.txt -a color:red,size:7 -j",
            "daos fs check tank home --flags print,relink --dir-name back",
            "daos filesystem scan tank home",
            "daos cont ls tank -v",
            "daos container list tank -G daos_server",
            "daos cont destroy tank home -f",
            "daos cont query tank home --json",
            "daos cont set-attr tank home color:red",
            "daos cont setattr tank home -a color -v red",
            "daos cont get-attr tank home color",
            "daos cont lsattr tank home -V",
            "daos cont del-attr tank home color,size",
            "daos cont get-prop tank home rd_fac,label",
            "daos cont get-prop tank home --properties rd_fac",
            "daos cont set-prop tank home status:healthy",
            "daos cont get-acl tank home -O out -f",
            "daos cont update-acl tank home -e A::joe@:rw",
            "daos cont delete-acl tank home -P u:joe@",
            "daos cont chown tank home -u joe@ --no-check",
            "daos cont create -p /tmp/new -t POSIX",
            "daos cont link tank home -p /tmp/home",
            "daos cont get-attr -p /tmp/home color",
            "daos cont snap tank home -s before",
            "daos cont destroy-snap tank home -r 0x1-0x2",
            "daos cont list-snaps tank home",
            "daos cont rollback -p /tmp/home -e 17",
            "daos fs copy -s /tmp/a -d daos://tank/home --ignore-unsupported",
            "daos fs get-attr tank home -H /dir",
            "daos fs set-attr -p /tmp/home/dir -z 4MiB -o SX",
            "daos fs reset-chunk-size tank home --dfs-path=/mnt/dir --dfs-prefix=/mnt",
            "daos fs chmod tank home -H /dir -m 0700",
            "daos pool list -v -n",
            "daos pool query tank -t -e",
            "daos pool query-targets tank --rank=0 --target-idx=0-3",
            "daos pool list-cont tank",
            "daos pool set-attr tank a:b",
            "daos sys query",
            "daos cont stat tank home",
            "daos cont clone -S daos://tank/home -D daos://pond",
            "daos cont evict tank home -a",
            "daos cont chown tank home -u joe --uid 7 --no-check",
            "daos fs fix-sb tank home -M balanced -z 1MiB -o SX -D S1 -F SX -H file:max",
            "daos fs fix-root -p /tmp/home",
            "daos fs fix-entry tank home -H /dir/file -t -z 4MiB",
            "daos fs query /mnt --inode 7",
            "daos fs evict /mnt/file",
            "daos obj query tank home 1.2",
            "daos object query -p /tmp/home --oid 1.2",
            "daos pool autotest tank -S -D 10",
            "daos health check -v",
            "daos health net-test -r 0-1 -t 0,1 -s 4KiB -m 8 -c 100 -y -v",
            "daos faults set-param -r 0 -f always -l DAOS_CSUM_CORRUPT_DISK -v 1",
            "daos faults set-param --reset",
            "daos faults container tank home -l 0x10020",
            "daos server-version",
            "daos manpage -o /tmp/daos.1",
            "daos version",
        ] {
            assert!(parse(line).is_ok(), "{line}: {}", parse(line).err().unwrap());
        }
        for line in [
            "daos",
            "daos cont",
            "daos pool query",
            "daos cont set-attr t c -a x",
            "daos cont update-acl t c",
            "daos cont destroy-snap t c",
            "daos cont rollback t c -e 1 -s x",
            "daos fs get-attr t c",
            "daos fs get-attr t c -H /a -p /b",
            "daos fs fix-entry t c -H /a",
            "daos cont chown t c -u joe --uid 7",
            "daos faults set-param --reset -l 1",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
        let query = |line: &str| match parse(line).unwrap().command {
            Command::Container(Container::Query(which)) => which.name().map(|_| ()).map_err(|error| error.code()),
            _ => unreachable!(),
        };
        assert_eq!(query("daos cont query tank home"), Ok(()));
        assert_eq!(query("daos cont query tank"), Err(Der::INVAL));
        assert_eq!(query("daos cont query tank a/b"), Err(Der::INVAL));
        assert_eq!(query("daos cont query -p /mnt/x"), Ok(()));
        assert_eq!(query("daos cont query tank home -p /mnt/x"), Err(Der::INVAL));
    }

    /// Aim: what follows pool and container is found with --path too.
    #[test]
    fn arguments_behind_a_path() {
        let names = |line: &str| match parse(line).unwrap().command {
            Command::Container(Container::GetAttr { mut which, names, .. }) => {
                (which.next(names), which.name().is_ok())
            }
            _ => unreachable!(),
        };
        assert_eq!(names("daos cont get-attr tank home color"), (Some("color".to_string()), true));
        assert_eq!(names("daos cont get-attr -p /mnt/x color"), (Some("color".to_string()), true));
        assert_eq!(names("daos cont get-attr -p /mnt/x"), (None, true));
        assert_eq!(names("daos cont get-attr -p /mnt/x tank home color"), (Some("color".to_string()), false));
    }
}
