//! Commands about the files of POSIX containers.

use super::ContArgs;
use clap::{Args, Subcommand};
use std::path::PathBuf;

/// What `filesystem check` does beside counting.
#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub enum CheckFlag {
    /// Tell each object
    Print,
    /// Remove what no name leads to
    Remove,
    /// Give it names below /lost+found
    Relink,
    /// Compare the replicas of every object
    Verify,
    /// Revoke other handles of the container first
    Evict,
}

/// A file or directory of a POSIX container.
#[derive(Args, Debug)]
#[command(group(clap::ArgGroup::new("where").required(true).args(["dfs_path", "path"])))]
pub struct FileArgs {
    /// The container; with --path that of the file or directory at that path
    #[command(flatten)]
    pub which: ContArgs,
    /// Path from the container's root, with pool and container
    #[arg(short = 'H', long)]
    pub dfs_path: Option<String>,
    /// Begin of the path that is cut off
    #[arg(short = 'I', long, requires = "dfs_path")]
    pub dfs_prefix: Option<String>,
}

/// Commands of POSIX containers.
#[derive(Subcommand, Debug)]
#[allow(missing_docs)] // the documentation is the help
pub enum Filesystem {
    /// Copy files and directories from or to POSIX containers
    ///
    /// SRC and DST are daos://POOL/CONTAINER[/PATH], paths that stand for containers or lie in them, or any other path. A copy
    /// goes into a DST that is a directory, and makes a DST that isn't there; a missing container is created. Modes, times,
    /// symlinks and extended attributes are kept. A copy that was interrupted goes on when it is started again: files that are
    /// there with the source's size and time are taken as copied.
    Copy {
        /// What to copy
        #[arg(short = 's', long)]
        src: String,
        /// Where to
        #[arg(short = 'd', long)]
        dst: String,
        /// File that keeps a container's properties and attributes: written by a copy out of a container, read by one that
        /// creates a container
        #[arg(short = 'm', long, value_name = "FILE")]
        preserve_props: Option<PathBuf>,
        /// Succeed although something of an entry could not be kept
        #[arg(long)]
        ignore_unsupported: bool,
        /// Copy what is in the source directory into the destination, and not the directory itself
        #[arg(long)]
        contents: bool,
    },
    /// Show object class and chunk size
    GetAttr(FileArgs),
    /// Set object class and chunk size of what is made in a directory; or make a file that has them
    SetAttr {
        #[command(flatten)]
        file: FileArgs,
        /// Bytes of a file's chunk
        #[arg(short = 'z', long, value_name = "SIZE")]
        chunk_size: Option<String>,
        /// Object class
        #[arg(short = 'o', long, value_name = "CLASS")]
        oclass: Option<String>,
    },
    /// Let a directory hand down the container's object class and chunk size again
    ResetAttr(FileArgs),
    /// Let a directory hand down the container's chunk size again
    ResetChunkSize(FileArgs),
    /// Let a directory hand down the container's object class again
    ResetOclass(FileArgs),
    /// Change permissions
    Chmod {
        #[command(flatten)]
        file: FileArgs,
        /// The new ones, octal, e.g. 0755
        #[arg(short = 'm', long)]
        mode: String,
    },
    /// Find what no name leads to, and remove it or give it names
    Check {
        #[command(flatten)]
        which: ContArgs,
        /// print, remove, relink, verify, evict; several with commas
        #[arg(short = 'f', long, value_name = "FLAGS", value_delimiter = ',')]
        flags: Vec<CheckFlag>,
        /// With relink: name of the new directory below /lost+found instead of the time
        #[arg(short = 'n', long, value_name = "NAME")]
        dir_name: Option<String>,
    },
    /// Count what is in a container
    Scan {
        #[command(flatten)]
        which: ContArgs,
        /// Directory to begin in
        #[arg(short = 'n', long, value_name = "PATH", default_value = "/")]
        dir_name: String,
    },
    /// Write the superblock again, with attributes as at the container's creation
    FixSb {
        #[command(flatten)]
        which: ContArgs,
        /// Consistency: relaxed or balanced
        #[arg(short = 'M', long)]
        mode: Option<String>,
        /// Bytes of a file's chunk
        #[arg(short = 'z', long, value_name = "SIZE")]
        chunk_size: Option<String>,
        /// Object class
        #[arg(short = 'o', long, value_name = "CLASS")]
        oclass: Option<String>,
        /// Object class of directories
        #[arg(short = 'D', long, value_name = "CLASS")]
        dir_oclass: Option<String>,
        /// Object class of files
        #[arg(short = 'F', long, value_name = "CLASS")]
        file_oclass: Option<String>,
        /// Hints, e.g. file:max,dir:single
        #[arg(short = 'H', long)]
        hints: Option<String>,
    },
    /// Tie the root directory to the superblock again
    FixRoot(ContArgs),
    /// Mend type or chunk size of an entry
    #[command(group(clap::ArgGroup::new("what").required(true).multiple(true)))]
    FixEntry {
        #[command(flatten)]
        file: FileArgs,
        /// Bytes of a chunk that the file was written with
        #[arg(short = 'z', long, value_name = "SIZE", group = "what")]
        chunk_size: Option<String>,
        /// Make the entry what its object is: a file, directory or symlink
        #[arg(short = 't', long = "type", group = "what")]
        kind: bool,
    },
    /// Show what dfuse has in memory
    Query {
        /// Any path of the mount
        path: PathBuf,
        /// Tell whether this inode is in memory
        #[arg(long, value_name = "NUMBER")]
        inode: Option<u64>,
    },
    /// Have dfuse forget a path with all below it, until it is used again
    Evict {
        /// The path
        path: PathBuf,
    },
}
