//! The mounter: the parent of a node's dfuse processes.
//!
//! A FUSE mount dies with its process, and a process with its pod. So dfuse runs in a pod that is left alone when the driver is
//! restarted or upgraded. Whatever waits for dfuse is here too: the kernel doesn't let such a process be killed.
//!
//! Cost: one dfuse for each volume that pods of the node use.

use super::mounts::{self, Mount, check_path, failed};
use crate::base::calls::{Answer, InFlight, call, locked};
use crate::base::socket::Socket;
use crate::base::volume::VolumeId;
use crate::csi::{Empty, Unit, VolumeStats, VolumeUsage};
use crate::packages::mounter::mounter_server::{self, MounterServer};
use crate::packages::mounter::{MountRequest, UsageRequest};
use rustix::process::{Pid, Signal, kill_process};
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, ChildStderr, Command};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tonic::service::Routes;
use tonic::{Request, Response, Status};

/// How often the mount table is read while dfuse starts.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long dfuse gets to write back and end when the mounter stops.
const STOP_GRACE: Duration = Duration::from_secs(10);

struct Mounter {
    /// By device. An entry goes when its process has ended.
    running: Arc<Mutex<HashMap<String, Arc<Staged>>>>,
    in_flight: InFlight,
    /// Each running dfuse has a receiver.
    stop: watch::Sender<bool>,
}

#[derive(PartialEq, Eq)]
struct Staged {
    volume: VolumeId,
    path: PathBuf,
    options: Vec<String>,
}

/// A dfuse; killed when this drops.
struct Dfuse {
    child: Child,
    /// Ends with the process, and gives its last line.
    log: JoinHandle<String>,
}

/// Serves until SIGTERM or SIGINT, and then ends all its mounts.
///
/// # Errors
/// The socket can't be made.
pub async fn serve(endpoint: &Path) -> daos_common::Result<()> {
    let stop = watch::Sender::new(false);
    let mounter = Mounter { running: Arc::default(), in_flight: InFlight::default(), stop: stop.clone() };
    let served = Socket::bind(endpoint).await?.serve(Routes::new(MounterServer::new(mounter))).await;
    stop.send_replace(true);
    stop.closed().await;
    served
}

impl Mounter {
    async fn mount(&self, request: &MountRequest) -> Answer<Empty> {
        let (volume, path) = (VolumeId::parse(&request.volume_id)?, check_path("staging path", &request.path)?);
        let found = look(&volume, &path).await?;
        let wanted = Arc::new(Staged { volume, path: found.path, options: request.options.clone() });
        // Without the key, so that pods that start together don't turn each other away.
        if self.serves(found.mount, &wanted)? {
            return Ok(Empty {});
        }
        let guard = self.in_flight.take(&wanted.path.to_string_lossy())?;
        if self.serves(look(&wanted.volume, &wanted.path).await?.mount, &wanted)? {
            return Ok(Empty {});
        }
        let staged = wanted.clone();
        let clear = move || {
            mounts::detach_volume(&staged.volume, &staged.path)?;
            mounts::make_directory(&staged.path)
        };
        guard.blocking(clear).await?;
        let mut dfuse = Dfuse::start(&wanted)?;
        let device = dfuse.mounted(&wanted).await?;
        tracing::info!(volume = %wanted.volume, path = ?wanted.path, "mounted");
        self.keep(dfuse, device, wanted);
        Ok(Empty {})
    }

    /// Whether a mount is one of a running dfuse.
    fn serves(&self, mount: Option<Mount>, wanted: &Staged) -> Answer<bool> {
        match mount.and_then(|mount| locked(&self.running).get(&mount.device).cloned()) {
            Some(staged) if *staged != *wanted => {
                Err(Status::already_exists(format!("it is mounted with other options: {:?}", staged.options)))
            }
            staged => Ok(staged.is_some()),
        }
    }

    fn keep(&self, mut dfuse: Dfuse, device: String, staged: Arc<Staged>) {
        locked(&self.running).insert(device.clone(), staged.clone());
        let (running, mut stop) = (self.running.clone(), self.stop.subscribe());
        tokio::spawn(async move {
            let stopping = async { drop(stop.wait_for(|stop| *stop).await) };
            tokio::select! {
                ended = dfuse.child.wait() => match ended {
                    Ok(status) if status.success() => tracing::info!(volume = %staged.volume, "unmounted"),
                    _ => tracing::warn!(volume = %staged.volume, ?ended, "dfuse has died: restart the pods that use the volume"),
                },
                () = stopping => dfuse.terminate().await,
            }
            // The kernel may have given the device to a new mount already.
            locked(&running).retain(|_, other| !Arc::ptr_eq(other, &staged));
        });
    }

    async fn usage(&self, request: &UsageRequest) -> Answer<VolumeStats> {
        let dead = || Status::failed_precondition("the dfuse of this mount has ended: restart the pod");
        let staged = locked(&self.running).get(&request.device).cloned();
        let staged = staged.filter(|staged| staged.volume.to_string() == request.volume_id).ok_or_else(dead)?;
        let guard = self.in_flight.take(&format!("usage of {}", staged.volume))?;
        let device = request.device.clone();
        let measure = move || {
            Mount::at(&staged.path)?.filter(|mount| mount.device == device).ok_or_else(dead)?;
            rustix::fs::statvfs(&staged.path).map_err(|errno| failed("statfs of", &staged.path, errno.into()))
        };
        let space = guard.blocking(measure).await?;
        let count = |units: u64, size: u64| i64::try_from(units.saturating_mul(size)).unwrap_or(i64::MAX);
        let mut usage = vec![VolumeUsage {
            available: count(space.f_bavail, space.f_frsize),
            total: count(space.f_blocks, space.f_frsize),
            used: count(space.f_blocks.saturating_sub(space.f_bfree), space.f_frsize),
            unit: Unit::Bytes.into(),
        }];
        // Files are counted only under a quota of objects.
        if space.f_files > 0 {
            usage.push(VolumeUsage {
                available: count(space.f_ffree, 1),
                total: count(space.f_files, 1),
                used: count(space.f_files.saturating_sub(space.f_ffree), 1),
                unit: Unit::Inodes.into(),
            });
        }
        Ok(VolumeStats { usage })
    }
}

struct Found {
    /// As the mount table has it.
    path: PathBuf,
    mount: Option<Mount>,
}

async fn look(volume: &VolumeId, path: &Path) -> Answer<Found> {
    let (volume, path) = (volume.clone(), path.to_owned());
    let looking = tokio::task::spawn_blocking(move || {
        let path = mounts::resolve(&path)?;
        Ok(Found { mount: Mount::of(&volume, &path)?, path })
    });
    looking.await.map_err(|error| Status::internal(error.to_string()))?
}

impl Dfuse {
    fn start(staged: &Staged) -> Answer<Dfuse> {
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
    async fn mounted(&mut self, staged: &Staged) -> Answer<String> {
        loop {
            if let Ok(ended) = tokio::time::timeout(POLL_INTERVAL, self.child.wait()).await {
                let said = (&mut self.log).await.unwrap_or_default();
                return Err(match ended {
                    _ if said.contains("DER_NONEXIST") => Status::not_found(said),
                    Ok(status) if said.is_empty() => Status::unavailable(format!("dfuse has ended: {status}")),
                    _ => Status::unavailable(said),
                });
            }
            if let Some(mount) = look(&staged.volume, &staged.path).await?.mount {
                return Ok(mount.device);
            }
        }
    }

    async fn terminate(&mut self) {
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

#[tonic::async_trait]
impl mounter_server::Mounter for Mounter {
    async fn mount(&self, request: Request<MountRequest>) -> Answer<Response<Empty>> {
        let request = request.get_ref();
        call("mounter", Duration::from_millis(request.timeout_ms), Mounter::mount(self, request)).await
    }

    async fn usage(&self, request: Request<UsageRequest>) -> Answer<Response<VolumeStats>> {
        let request = request.get_ref();
        call("mounter", Duration::from_millis(request.timeout_ms), Mounter::usage(self, request)).await
    }
}
