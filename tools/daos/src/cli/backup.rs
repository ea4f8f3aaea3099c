//! Options of `container send` and `container receive`.

use super::ContArgs;
use clap::{ArgGroup, Args};
use std::path::PathBuf;

/// Options of `container send`.
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("what").required(true)), group(ArgGroup::new("base").conflicts_with("resume_token")))]
pub struct ContSend {
    /// The container.
    #[command(flatten)]
    pub which: ContArgs,
    /// The snapshot of this name
    #[arg(short = 's', long, value_name = "NAME", group = "what")]
    pub snap: Option<String>,
    /// The snapshot of this epoch
    #[arg(short = 'e', long, value_name = "EPOCH", group = "what")]
    pub epc: Option<String>,
    /// Only its difference from the earlier snapshot of this name
    #[arg(long, value_name = "NAME", group = "base")]
    pub from_snap: Option<String>,
    /// Only its difference from the earlier snapshot of this epoch
    #[arg(long, value_name = "EPOCH", group = "base")]
    pub from_epc: Option<String>,
    /// What an unfinished receive lacks, by what `receive --token` has printed
    #[arg(short = 't', long, value_name = "TOKEN", group = "what")]
    pub resume_token: Option<String>,
    /// New file to write to; without, standard output
    #[arg(short = 'o', long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Complete the file, which an interrupted send of the same snapshots has left
    #[arg(long, requires = "output", conflicts_with = "resume_token")]
    pub resume: bool,
    /// Write a line of progress every second, as for a log
    #[arg(long)]
    pub progress: bool,
}

/// Options of `container receive`.
#[derive(Args, Debug)]
#[command(group(
    ArgGroup::new("unfinished").conflicts_with_all(["input", "rollback", "resumable", "checkpoint", "properties", "progress"])
))]
pub struct ContReceive {
    /// Label or UUID of the pool
    pub pool: String,
    /// Label of the new container; for an incremental stream, label or UUID of the one with its base
    pub cont: String,
    /// File to read; without, standard input
    #[arg(short = 'i', long, value_name = "FILE")]
    pub input: Option<PathBuf>,
    /// Discard what the container has after the stream's base: changes, snapshots, an unfinished receive
    #[arg(long)]
    pub rollback: bool,
    /// After a failure keep what has arrived, so that the stream can be resumed
    #[arg(short = 'r', long)]
    pub resumable: bool,
    /// Bytes of the stream after which a killed receive can be resumed [default: 1GiB]
    #[arg(long, value_name = "SIZE", requires = "resumable")]
    pub checkpoint: Option<String>,
    /// Properties in the place of the source's, name:value,...
    #[arg(long, value_name = "PROPS")]
    pub properties: Option<String>,
    /// Write a line of progress every second, as for a log
    #[arg(long)]
    pub progress: bool,
    /// Read no stream, but print the token for `send --resume-token`
    #[arg(long, group = "unfinished")]
    pub token: bool,
    /// Read no stream, but take back an unfinished receive
    #[arg(long, group = "unfinished")]
    pub abort: bool,
}
