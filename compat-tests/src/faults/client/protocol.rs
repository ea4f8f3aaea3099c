//! What the harness and a client process tell each other: arguments, commands and messages.

use crate::class::Class;
use clap::{Args, ValueEnum};
use daos_compat_tests::checks::ledger::Ledger;
use serde::{Deserialize, Serialize};
use std::io::Write;
use std::path::PathBuf;

/// What a client does.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Single values and extents: update, fetch, punch.
    Objects,
    /// libdfs: create, write, read, rename, unlink, readdir.
    Files,
    /// Transactions that move money.
    Accounts,
    /// A history of reads, writes and swaps of single values.
    Registers,
    /// A history of transactions that append to lists.
    Lists,
}

/// What a client is told when it starts.
#[derive(Clone, Args)]
pub struct Setup {
    /// Its workload.
    #[arg(long)]
    pub kind: Kind,
    /// Its number among those with this workload in this container.
    #[arg(long)]
    pub index: u64,
    /// Class of its objects, and label of the container.
    #[arg(long)]
    pub class: Class,
    /// Seed of its choices.
    #[arg(long)]
    pub seed: u64,
    /// Folder of journals and histories.
    #[arg(long)]
    pub folder: PathBuf,
    /// Read back what the journal of an earlier process with this setup says, and end.
    #[arg(long)]
    pub read_back: bool,
    /// Punch an object of the client with this setup behind its back, and end.
    #[arg(long)]
    pub harm: bool,
}

impl Setup {
    /// Name of the client, of its journal and of its history.
    pub fn name(&self) -> String {
        format!("{:?}-{}-{}", self.kind, self.class, self.index).to_lowercase()
    }

    pub(super) fn ledger(&self) -> Ledger {
        let path = self.folder.join(format!("journal-{}", self.name()));
        if self.read_back { Ledger::replay(&path) } else { Ledger::create(&path) }.expect("a journal")
    }
}

/// What the harness says to a client, each a line.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Command {
    /// Read everything back, say so, and wait for `Go`.
    Check,
    /// Go on.
    Go,
    /// End.
    End,
}

/// What a client says to the harness.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Message {
    /// The first steps are done.
    Ready,
    /// An operation has failed, or took long.
    Slow {
        /// What it was.
        operation: String,
        /// When it ended, by the monotonic clock.
        ended_ns: u64,
        /// How long it took.
        took_ns: u64,
        /// Why it failed.
        error: Option<String>,
    },
    /// Lost or wrong data.
    Wrong(String),
    /// Everything was read back.
    Checked {
        /// Places compared.
        places: u64,
        /// Operations since the last time.
        operations: u64,
    },
}

/// Tells the harness of lost or wrong data.
pub(super) fn wrong(what: String) {
    tell(&Message::Wrong(what));
}

pub(super) fn tell(message: &Message) {
    let line = serde_json::to_string(message).expect("a message is JSON");
    // Nobody listens any more when the harness is gone, and then this process is about to be killed.
    let _ = writeln!(std::io::stdout().lock(), "{line}");
}

/// The monotonic clock, which all processes of a machine share.
pub fn now_ns() -> u64 {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64
}
