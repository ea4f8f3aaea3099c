//! The mounter: the parent of a node's dfuse processes.
//!
//! A FUSE mount dies with its process, and a process with its pod. So dfuse runs in a pod that is left alone when the driver is
//! restarted or upgraded. Whatever waits for dfuse is here too: the kernel doesn't let such a process be killed.
//!
//! When a dfuse ends while pods have its mount, another takes its place at their paths. A container gets that at its next start.
//!
//! Cost: one dfuse for each volume that pods of the node use.

use super::dfuse::Dfuse;
use super::ledger::{Entry, Ledger, Staged, Target};
use super::mounts::{self, Mount, check_path, failed};
use crate::base::calls::{Answer, InFlight, blocking, call};
use crate::base::socket::Socket;
use crate::base::volume::VolumeId;
use crate::csi::{Empty, Unit, VolumeStats, VolumeUsage};
use crate::packages::mounter::mounter_server::{self, MounterServer};
use crate::packages::mounter::{MountRequest, UsageRequest};
use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tonic::service::Routes;
use tonic::{Request, Response, Status};

/// Before the first attempt to mount again; it doubles with each that fails.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// Of one such attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone)]
struct Mounter {
    ledger: Arc<Ledger>,
    in_flight: Arc<InFlight>,
    /// Each task of [`Mounter::supervise`] has a receiver.
    stop: watch::Sender<bool>,
}

/// Serves until SIGTERM or SIGINT, and then ends all its mounts.
///
/// # Errors
/// The socket can't be made.
pub async fn serve(endpoint: &Path) -> daos_common::Result<()> {
    // First, so that the ledger isn't that of a running mounter.
    let socket = Socket::bind(endpoint).await?;
    let stop = watch::Sender::new(false);
    let mounter = Mounter { ledger: Arc::new(Ledger::open(endpoint)), in_flight: Arc::default(), stop: stop.clone() };
    mounter.ledger.ended().into_iter().for_each(|entry| mounter.supervise(entry, None));
    let served = socket.serve(Routes::new(MounterServer::new(mounter))).await;
    stop.send_replace(true);
    stop.closed().await;
    served
}

impl Mounter {
    async fn mount(&self, request: &MountRequest) -> Answer<Empty> {
        let (volume, path) = (VolumeId::parse(&request.volume_id)?, check_path("staging path", &request.path)?);
        let path = blocking(move || mounts::resolve(&path)).await?;
        let running = self.stage(&Staged { volume, path, options: request.options.clone() }).await?;
        probe(&running).await.map(|()| Empty {})
    }

    /// Starts a dfuse, unless one runs there.
    async fn stage(&self, wanted: &Staged) -> Answer<Arc<Entry>> {
        // Without the key, so that pods that start together don't turn each other away.
        if let Some(running) = self.running(wanted).await? {
            return Ok(running);
        }
        let guard = self.in_flight.take(&wanted.path.to_string_lossy())?;
        if let Some(running) = self.running(wanted).await? {
            return Ok(running);
        }
        let staged = wanted.clone();
        let clear = move || {
            mounts::detach_volume(&staged.volume, &staged.path)?;
            mounts::make_directory(&staged.path)
        };
        guard.blocking(clear).await?;
        let mut dfuse = Dfuse::start(wanted)?;
        let device = dfuse.mounted(wanted).await?;
        tracing::info!(volume = %wanted.volume, path = ?wanted.path, "mounted");
        let entry = self.ledger.add(wanted.clone(), device);
        self.supervise(entry.clone(), Some(dfuse));
        Ok(entry)
    }

    /// The dfuse that runs at a staging path.
    async fn running(&self, wanted: &Staged) -> Answer<Option<Arc<Entry>>> {
        let Staged { volume, path, .. } = wanted.clone();
        let mount = blocking(move || Mount::of(&volume, &path)).await?;
        match mount.and_then(|mount| self.ledger.running(&mount.device)) {
            Some(entry) if entry.staged != *wanted => {
                Err(Status::already_exists(format!("it is mounted with other options: {:?}", entry.staged.options)))
            }
            entry => Ok(entry),
        }
    }

    /// Starts the task that waits for the end of a dfuse, and then restores the mounts that it has left to pods.
    fn supervise(&self, entry: Arc<Entry>, mut dfuse: Option<Dfuse>) {
        let own = self.clone();
        let mut stop = self.stop.subscribe();
        tokio::spawn(async move {
            let life = async {
                if let Some(dfuse) = &mut dfuse {
                    match dfuse.child.wait().await {
                        Ok(status) if status.success() => tracing::info!(volume = %entry.staged.volume, "unmounted"),
                        ended => tracing::warn!(volume = %entry.staged.volume, ?ended, "dfuse has died"),
                    }
                }
                entry.note_end();
                own.restore(&entry).await;
            };
            let stopping = async { drop(stop.wait_for(|stop| *stop).await) };
            tokio::select! {
                () = life => return,
                () = stopping => {}
            }
            if let Some(dfuse) = &mut dfuse {
                dfuse.terminate().await;
            }
        });
    }

    async fn restore(&self, ended: &Arc<Entry>) {
        let what = format!("mounting volume {} again", ended.staged.volume);
        let mut pause = FIRST_PAUSE;
        loop {
            tokio::time::sleep(pause).await;
            if call(&what, ATTEMPT_TIMEOUT, self.restore_once(ended.clone())).await.is_ok() {
                return self.ledger.remove(ended);
            }
            pause = LONGEST_PAUSE.min(2 * pause);
        }
    }

    async fn restore_once(&self, ended: Arc<Entry>) -> Answer<()> {
        let entry = ended.clone();
        let ledger = self.ledger.clone();
        if blocking(move || dead_targets(&ledger, &entry)).await?.is_empty() {
            return Ok(());
        }
        let running = self.stage(&ended.staged).await?;
        let guard = self.in_flight.take(&ended.staged.path.to_string_lossy())?;
        let ledger = self.ledger.clone();
        guard.blocking(move || rebind(&ledger, &ended, &running)).await
    }

    async fn usage(&self, request: &UsageRequest) -> Answer<VolumeStats> {
        let dead = || Status::failed_precondition("the dfuse of this mount has ended: restart the pod");
        let staged = self.ledger.running(&request.device).map(|entry| entry.staged.clone());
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

/// Checks that a dfuse serves requests. However often it is asked, one that hangs holds one thread.
async fn probe(entry: &Entry) -> Answer<()> {
    let probing = entry.probing.clone().lock_owned().await;
    let path = entry.staged.path.clone();
    blocking(move || {
        let _held = probing;
        statx(CWD, &path, AtFlags::STATX_FORCE_SYNC, StatxFlags::BASIC_STATS).map(drop).map_err(|errno| {
            Status::unavailable(format!(
                "its mount on this node fails ({errno}), and the mounter's log says why; it is mounted anew once no pod here has it"
            ))
        })
    })
    .await
}

/// The paths of pods that an ended dfuse has left without a working mount.
fn dead_targets(ledger: &Ledger, ended: &Entry) -> Answer<Vec<Target>> {
    let Staged { volume, path, .. } = &ended.staged;
    let all = Mount::all()?;
    // Asked afterwards: a dfuse is recorded before a pod gets its mount.
    let is_reused = ledger.running(&ended.device).is_some();
    // Unpublishing removes the directory.
    let bare = ended.replacing().filter(|it| all.iter().all(|mount| mount.point != it.point) && it.point.is_dir());
    let is_dead =
        |it: &Mount| !is_reused && it.device == ended.device && it.shows(volume) && it.is_whole && it.point != *path;
    let dead = all.into_iter().filter(is_dead).map(|it| Target { point: it.point, restrictions: it.restrictions });
    Ok(bare.into_iter().chain(dead).collect())
}

/// Replaces the dead mounts of pods by the new one at the staging path.
fn rebind(ledger: &Ledger, ended: &Entry, running: &Entry) -> Answer<()> {
    let Staged { volume, path, .. } = &ended.staged;
    for target in dead_targets(ledger, ended)? {
        ledger.set_replacing(ended, Some(target.clone()));
        // Not on top of the dead one: that would propagate to the other pods' mounts, and give them this one's restrictions.
        mounts::detach_volume(volume, &target.point)?;
        mounts::bind_device(path, &running.device, &target.point, target.restrictions)?;
        ledger.set_replacing(ended, None);
        tracing::info!(%volume, target = ?target.point, "mounted again");
    }
    // The kubelet may have unstaged it while nothing was mounted. If not, the next pod has it mounted again.
    if !Mount::all()?.iter().any(|it| it.device == running.device && it.point != *path) {
        mounts::detach_volume(volume, path)?;
    }
    Ok(())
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
