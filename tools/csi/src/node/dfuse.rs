//! A dfuse process of the mounter: its start, its log and its end.

use super::ledger::Staged;
use super::mounts::Mount;
use crate::base::calls::{Answer, blocking};
use crate::base::volume::VolumeId;
use rustix::process::{Pid, Signal, kill_process};
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, ChildStderr, Command};
use tokio::task::JoinHandle;
use tonic::Status;

/// How often the mount table is read while dfuse starts.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long dfuse gets to write back and end when the mounter stops.
const STOP_GRACE: Duration = Duration::from_secs(10);

/// A dfuse; killed when this drops.
pub struct Dfuse {
    pub child: Child,
    /// Ends with the process, and gives its last line.
    log: JoinHandle<String>,
}

impl Dfuse {
    pub fn start(staged: &Staged) -> Answer<Dfuse> {
        let Staged { volume, path, options } = staged;
        let mut command = Command::new("dfuse");
        command.args(["--foreground", "--multi-user", "--isolated"]);
        command.args([format!("--pool={}", volume.pool), format!("--container={}", volume.container)]);
        command
            .arg(format!("--options={}", [&[format!("fsname={volume}")], &options[..]].concat().join(",")))
            .arg(path);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
        let started = command.spawn();
        let mut child =
            started.map_err(|error| Status::internal(format!("running dfuse, which must be in PATH: {error}")))?;
        let log = tokio::spawn(forward(child.stderr.take(), volume.clone()));
        Ok(Dfuse { child, log })
    }

    /// Waits for its mount; the device.
    pub async fn mounted(&mut self, staged: &Staged) -> Answer<String> {
        loop {
            if let Ok(ended) = tokio::time::timeout(POLL_INTERVAL, self.child.wait()).await {
                let said = (&mut self.log).await.unwrap_or_default();
                return Err(match ended {
                    _ if said.contains("DER_NONEXIST") => Status::not_found(said),
                    Ok(status) if said.is_empty() => Status::unavailable(format!("dfuse has ended: {status}")),
                    _ => Status::unavailable(said),
                });
            }
            let Staged { volume, path, .. } = staged.clone();
            if let Some(mount) = blocking(move || Mount::of(&volume, &path)).await? {
                return Ok(mount.device);
            }
        }
    }

    pub async fn terminate(&mut self) {
        if let Some(pid) = self.child.id().and_then(|id| Pid::from_raw(id as i32)) {
            let _ = kill_process(pid, Signal::TERM);
        }
        let _ = tokio::time::timeout(STOP_GRACE, self.child.wait()).await;
    }
}

/// Logs what dfuse says; its last line.
async fn forward(stderr: Option<ChildStderr>, volume: VolumeId) -> String {
    let mut last = String::new();
    let Some(stderr) = stderr else { return last };
    let mut lines = BufReader::new(stderr).split(b'\n');
    while let Ok(Some(line)) = lines.next_segment().await {
        last = daos_cli::printable(&String::from_utf8_lossy(&line)).to_string();
        tracing::warn!(%volume, "{last}");
    }
    last
}
