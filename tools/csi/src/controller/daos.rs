//! Containers, through `daos --json container`. A command that nobody waits for any more is killed; the agent closes its handles.

use crate::base::calls::Answer;
use crate::base::volume::VolumeId;
use base64::prelude::{BASE64_STANDARD, Engine};
use daos_common::Der;
use daos_common::oclass::{ObjectClass, Redundancy};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;
use std::process::Stdio;
use tokio::sync::Semaphore;
use tonic::{Code, Status};

/// Commands that run at once.
const COMMANDS_MAX: usize = 8;

/// Runs the commands.
pub struct Daos {
    slots: Semaphore,
}

#[derive(Deserialize)]
struct Envelope {
    response: Value,
    error: Option<String>,
    status: i32,
}

#[derive(Deserialize)]
struct Created {
    pool_uuid: String,
    container_uuid: String,
}

#[derive(Deserialize)]
struct Protection {
    redundancy_factor: u32,
    file_object_class: String,
}

#[derive(Deserialize)]
struct Property<T> {
    value: T,
}

impl Daos {
    /// None runs yet.
    pub fn new() -> Daos {
        Daos { slots: Semaphore::new(COMMANDS_MAX) }
    }

    /// Creates a POSIX container; its ID by UUIDs.
    pub async fn create(&self, labelled: &VolumeId, options: &[String]) -> Answer<VolumeId> {
        let command: Vec<&str> =
            ["create", "--type=POSIX"].into_iter().chain(options.iter().map(String::as_str)).collect();
        let created: Created = self.run(&command, labelled, None).await?;
        Ok(VolumeId { pool: created.pool_uuid, container: created.container_uuid })
    }

    /// The ID by UUIDs.
    pub async fn resolve(&self, volume: &VolumeId) -> Answer<VolumeId> {
        let found: Created = self.run(&["query"], volume, None).await?;
        Ok(VolumeId { pool: found.pool_uuid, container: found.container_uuid })
    }

    /// How often a POSIX container stores a byte of a file at most. With erasure coding that is the case of a small file, whose parity
    /// cells are as long as its data.
    pub async fn copies(&self, volume: &VolumeId) -> Answer<i64> {
        let found: Protection = self.run(&["query"], volume, None).await?;
        // A class with a replica in every domain has no fixed number.
        let class = ObjectClass::from_name(&found.file_object_class)
            .ok()
            .filter(|it| it.redundancy() != Redundancy::EveryDomain);
        Ok(i64::from(class.map_or(0, ObjectClass::tolerated_failures).max(found.redundancy_factor)) + 1)
    }

    /// Destroys a container that nobody has open, if it is there.
    pub async fn destroy(&self, volume: &VolumeId) -> Answer<()> {
        match self.run(&["destroy"], volume, None).await {
            Err(status) if status.code() == Code::NotFound => Ok(()),
            destroyed => destroyed,
        }
    }

    /// Closes all handles of a container.
    pub async fn evict(&self, volume: &VolumeId) -> Answer<()> {
        self.run::<Value>(&["evict", "--all"], volume, None).await.map(drop)
    }

    /// The attributes of a container; `None` if it or its pool isn't there.
    pub async fn attributes(&self, volume: &VolumeId) -> Answer<Option<BTreeMap<String, String>>> {
        let listed: Option<BTreeMap<String, String>> = match self.run(&["list-attrs", "--verbose"], volume, None).await
        {
            Err(status) if status.code() == Code::NotFound => return Ok(None),
            listed => listed?,
        };
        let text = |value| String::from_utf8_lossy(&BASE64_STANDARD.decode(value).unwrap_or_default()).into_owned();
        Ok(Some(listed.into_iter().flatten().map(|(name, value)| (name, text(value))).collect()))
    }

    /// Sets an attribute, whose value has no comma.
    pub async fn set_attribute(&self, volume: &VolumeId, name: &str, value: &str) -> Answer<()> {
        self.run(&["set-attr"], volume, Some(&format!("{name}:{value}"))).await
    }

    /// The value of a property.
    pub async fn property<T: DeserializeOwned>(&self, volume: &VolumeId, name: &str) -> Answer<T> {
        let [property]: [Property<T>; 1] = self.run(&["get-prop"], volume, Some(name)).await?;
        Ok(property.value)
    }

    /// Sets a property, whose value has no comma.
    pub async fn set_property(&self, volume: &VolumeId, name: &str, value: &str) -> Answer<()> {
        self.run(&["set-prop"], volume, Some(&format!("{name}:{value}"))).await
    }

    async fn run<T: DeserializeOwned>(&self, command: &[&str], volume: &VolumeId, last: Option<&str>) -> Answer<T> {
        let _slot = self.slots.acquire().await.map_err(|error| Status::internal(error.to_string()))?;
        let mut daos = tokio::process::Command::new("daos");
        daos.args(["--json", "container"]).args(command).args(["--", &volume.pool, &volume.container]).args(last);
        let output = daos.stdin(Stdio::null()).kill_on_drop(true).output().await;
        let output =
            output.map_err(|error| Status::internal(format!("running daos, which must be in PATH: {error}")))?;
        let unexpected = |error| {
            let said = String::from_utf8_lossy(&output.stderr);
            Status::internal(format!("daos container {} ({}): {error}: {}", command[0], output.status, said.trim()))
        };
        let envelope: Envelope = serde_json::from_slice(&output.stdout).map_err(unexpected)?;
        match envelope.status {
            0 => serde_json::from_value(envelope.response).map_err(unexpected),
            status => Err(status_of(Der::from_number(status), &envelope.error.unwrap_or_default())),
        }
    }
}

fn status_of(code: Option<Der>, message: &str) -> Status {
    let (code, remedy) = match code {
        Some(Der::NONEXIST) => (Code::NotFound, ""),
        Some(Der::EXIST) => (Code::AlreadyExists, ""),
        Some(Der::INVAL) => (Code::InvalidArgument, ""),
        Some(Der::NOSPACE) => (Code::ResourceExhausted, "; delete volumes or files, or extend the pool"),
        Some(Der::NO_PERM) => (Code::PermissionDenied, "; the driver's user needs the rights rwd in the pool's ACL"),
        Some(Der::BUSY) => (
            Code::FailedPrecondition,
            "; it is still open. If a node died with it mounted and is still down, `daos container evict --all` closes it",
        ),
        Some(Der::AGENT_COMM) => (Code::Unavailable, "; is the daos_agent beside the driver running?"),
        _ => (Code::Unavailable, "; see `dmg system health`"),
    };
    Status::new(code, format!("{message}{remedy}"))
}
