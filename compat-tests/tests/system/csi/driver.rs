//! The processes of `daos_csi`, and calls to them that block.

use crate::dfuse::wait_until;
use crate::harness::{System, processes, stage};
use daos_csi::csi::controller_client::ControllerClient;
use daos_csi::csi::node_client::NodeClient;
use daos_csi::csi::volume_capability::AccessType;
use daos_csi::csi::{
    AccessMode, CapacityRange, CreateVolumeRequest, DeleteVolumeRequest, ExpandRequest, Mode, MountVolume,
    PublishRequest, StageRequest, ValidateRequest, ValidateResponse, Volume, VolumeAtPath, VolumeCapability,
    VolumeStats,
};
use daos_csi::tonic::transport::Channel;
use daos_csi::tonic::{Response, Status};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

pub const MIB: i64 = 1 << 20;

/// How often a volume is mounted.
pub fn mounts_of(id: &str) -> usize {
    std::fs::read_to_string("/proc/thread-self/mounts").expect("mounts").lines().filter(|it| it.starts_with(id)).count()
}

pub fn capability(options: &[&str]) -> VolumeCapability {
    let mount = MountVolume { fs_type: String::new(), mount_flags: options.iter().map(|it| it.to_string()).collect() };
    let access_mode = Some(AccessMode { mode: Mode::MultiNodeMultiWriter.into() });
    VolumeCapability { access_type: Some(AccessType::Mount(mount)), access_mode }
}

pub fn request(name: &str, required_bytes: i64) -> CreateVolumeRequest {
    CreateVolumeRequest {
        name: name.into(),
        capacity_range: Some(CapacityRange { required_bytes, limit_bytes: 0 }),
        volume_capabilities: vec![capability(&[])],
        parameters: [("pool".into(), "dev".into())].into(),
        ..Default::default()
    }
}

/// One process; killed when this drops, so that it leaves its socket behind.
pub struct Daemon {
    process: Child,
    socket: PathBuf,
}

impl Daemon {
    fn command(system: &System, arguments: &[&str]) -> Command {
        let mut command = system.command(stage().join("bin/daos_csi"));
        command.args(arguments);
        command
    }

    fn start(mut command: Command, socket: PathBuf) -> Daemon {
        let mut process =
            command.arg(format!("--endpoint=unix://{}", socket.display())).spawn().expect("daos_csi runs");
        wait_until("the start of daos_csi", || {
            assert_eq!(process.try_wait().expect("its state"), None, "daos_csi has ended");
            UnixStream::connect(&socket).is_ok()
        });
        Daemon { process, socket }
    }

    fn call<T>(&self, call: impl AsyncFnOnce(Channel) -> Result<Response<T>, Status>) -> Result<T, Status> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime
            .block_on(async { call(daos_csi::channel(&self.socket).expect("a socket")).await })
            .map(Response::into_inner)
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

pub struct Controller(Daemon);

impl Controller {
    pub fn start(system: &System, timeout_s: u32) -> Controller {
        let command = Daemon::command(system, &["controller", &format!("--timeout={timeout_s}")]);
        Controller(Daemon::start(command, system.dir().join(format!("controller-{timeout_s}.sock"))))
    }

    pub fn start_evicting(system: &System) -> Controller {
        let command = Daemon::command(system, &["controller", "--evict-after=1"]);
        Controller(Daemon::start(command, system.dir().join("evicting.sock")))
    }

    pub fn start_without_agent(system: &System) -> Controller {
        let mut command = Daemon::command(system, &["controller"]);
        command.env("DAOS_AGENT_DRPC_DIR", system.dir().join("nowhere"));
        Controller(Daemon::start(command, system.dir().join("alone.sock")))
    }

    pub fn create(&self, request: &CreateVolumeRequest) -> Result<Volume, Status> {
        let created = self.0.call(async |to| ControllerClient::new(to).create_volume(request.clone()).await)?;
        Ok(created.volume.expect("a volume"))
    }

    pub fn validate(&self, id: &str, capability: VolumeCapability) -> Result<ValidateResponse, Status> {
        let request = ValidateRequest { volume_id: id.into(), volume_capabilities: vec![capability] };
        self.0.call(async |to| ControllerClient::new(to).validate_volume_capabilities(request).await)
    }

    pub fn expand(&self, id: &str, bytes: i64) -> Result<i64, Status> {
        let request = ExpandRequest { volume_id: id.into(), capacity_range: request("", bytes).capacity_range };
        Ok(self.0.call(async |to| ControllerClient::new(to).controller_expand_volume(request).await)?.capacity_bytes)
    }

    pub fn delete(&self, id: &str) -> Result<(), Status> {
        let request = DeleteVolumeRequest { volume_id: id.into() };
        self.0.call(async |to| ControllerClient::new(to).delete_volume(request).await).map(drop)
    }
}

/// A node plugin with its mounter, and one staging path.
pub struct Node<'a> {
    system: &'a System,
    plugin: Option<Daemon>,
    pub mounter: Option<Daemon>,
    /// Of the next plugin.
    pub timeout_s: u32,
    staging: String,
}

impl Node<'_> {
    pub fn start(system: &System) -> Node<'_> {
        let staging = system.dir().join("staging").to_string_lossy().into_owned();
        let mut node = Node { system, plugin: None, mounter: None, timeout_s: 60, staging };
        node.start_mounter();
        node.restart_plugin();
        node
    }

    pub fn start_mounter(&mut self) {
        let command = Daemon::command(self.system, &["mounter"]);
        self.mounter = Some(Daemon::start(command, self.system.dir().join("mounter.sock")));
    }

    pub fn restart_plugin(&mut self) {
        self.plugin = None;
        let mut command = Daemon::command(self.system, &["node", "--node-id=here"]);
        command
            .arg(format!("--timeout={}", self.timeout_s))
            .arg("--mounter")
            .arg(self.system.dir().join("mounter.sock"));
        self.plugin = Some(Daemon::start(command, self.system.dir().join("node.sock")));
    }

    /// The processes that serve the staging path.
    pub fn dfuse(&self) -> Vec<i32> {
        processes("dfuse", &self.staging)
    }

    pub fn stage(&self, id: &str, options: &[&str]) -> Result<(), Status> {
        let (staging_target_path, volume_capability) = (self.staging.clone(), Some(capability(options)));
        let request = StageRequest { volume_id: id.into(), staging_target_path, volume_capability };
        self.call(async |mut node| node.node_stage_volume(request).await).map(drop)
    }

    pub fn publishing(&self, id: &str, target: &Path) -> PublishRequest {
        PublishRequest {
            volume_id: id.into(),
            staging_target_path: self.staging.clone(),
            target_path: target.to_string_lossy().into_owned(),
            volume_capability: Some(capability(&[])),
            readonly: false,
        }
    }

    pub fn publish(&self, request: &PublishRequest) -> Result<(), Status> {
        self.call(async |mut node| node.node_publish_volume(request.clone()).await).map(drop)
    }

    pub fn stats(&self, id: &str, path: &Path) -> Result<VolumeStats, Status> {
        self.call(async |mut node| node.node_get_volume_stats(at(id, path)).await)
    }

    pub fn unpublish(&self, id: &str, path: &Path) -> Result<(), Status> {
        self.call(async |mut node| node.node_unpublish_volume(at(id, path)).await).map(drop)
    }

    pub fn unstage(&self, id: &str) -> Result<(), Status> {
        self.call(async |mut node| node.node_unstage_volume(at(id, Path::new(&self.staging))).await).map(drop)
    }

    fn call<T>(&self, call: impl AsyncFnOnce(NodeClient<Channel>) -> Result<Response<T>, Status>) -> Result<T, Status> {
        self.plugin.as_ref().expect("it runs").call(async |to| call(NodeClient::new(to)).await)
    }
}

impl Drop for Node<'_> {
    /// After a failure, so that the system's folder can be removed.
    fn drop(&mut self) {
        self.mounter = None;
        self.dfuse().into_iter().for_each(crate::harness::kill);
        for entry in std::fs::read_dir(self.system.dir()).into_iter().flatten().flatten() {
            let _ = rustix::mount::unmount(entry.path(), rustix::mount::UnmountFlags::DETACH);
        }
    }
}

fn at(id: &str, path: &Path) -> VolumeAtPath {
    VolumeAtPath { volume_id: id.into(), path: path.to_string_lossy().into_owned() }
}
