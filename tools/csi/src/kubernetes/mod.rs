//! The provisioner and resizer: follows the cluster's claims and persistent volumes, and calls the [`Controller`] for them.
//!
//! Watches only say which object to look at; [`reconcile`] reads it anew and does what is missing, so every step may be repeated.
//!
//! Cost: one list of all claims and volumes at the start, in pages, and then their changes. Memory is taken only for objects with work
//! to do. DAOS isn't asked about the others.

mod api;
mod objects;
mod quantity;
mod queue;
mod reconcile;

use crate::controller::Controller;
use api::{Api, Result, WatchEvent};
use objects::{Claim, List, Metadata, PersistentVolume};
use queue::Queue;
use reconcile::Reconciler;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::Duration;

const PAGE_ITEMS: usize = 500;
/// Between a failed list or watch and the next list.
const RELIST_DELAY: Duration = Duration::from_secs(5);

/// A kind of object that is followed.
trait Kind: DeserializeOwned + Send + Sync + 'static {
    const NAME: &str;
    /// Its name in paths.
    const PLURAL: &str;

    fn metadata(&self) -> &Metadata;
    fn has_work(&self) -> bool;
    fn reconcile(&self, reconciler: &Reconciler) -> impl Future<Output = Result<()>> + Send;

    fn path(&self) -> String {
        match self.metadata() {
            Metadata { namespace, name, .. } if namespace.is_empty() => format!("/api/v1/{}/{name}", Self::PLURAL),
            Metadata { namespace, name, .. } => format!("/api/v1/namespaces/{namespace}/{}/{name}", Self::PLURAL),
        }
    }
}

#[derive(Clone)]
struct Follower {
    reconciler: Arc<Reconciler>,
    queue: Arc<Queue>,
}

/// Starts following the cluster that this pod is in.
///
/// # Errors
/// This is no pod with a service account.
pub fn start(controller: Arc<Controller>) -> daos_common::Result<()> {
    let follower =
        Follower { reconciler: Arc::new(Reconciler { api: Api::of_pod()?, controller }), queue: Queue::new() };
    tokio::spawn(follower.clone().follow::<Claim>());
    tokio::spawn(follower.follow::<PersistentVolume>());
    Ok(())
}

impl Follower {
    async fn follow<K: Kind>(self) {
        loop {
            let Err(error) = self.list_and_watch::<K>().await;
            tracing::warn!("following {}: {}", K::PLURAL, daos_cli::printable(&error.to_string()));
            tokio::time::sleep(RELIST_DELAY).await;
        }
    }

    async fn list_and_watch<K: Kind>(&self) -> Result<std::convert::Infallible> {
        let (api, path) = (&self.reconciler.api, format!("/api/v1/{}", K::PLURAL));
        let mut next = String::new();
        let mut version = loop {
            let page = format!("{path}?limit={PAGE_ITEMS}&continue={}", urlencoding::encode(&next));
            let list: List<K> = api.get(&page).await?.ok_or("the API server has none")?;
            list.items.iter().for_each(|object| self.notice(object));
            next = list.metadata.r#continue;
            if next.is_empty() {
                break list.metadata.resource_version;
            }
        };
        loop {
            let since = version.clone();
            let each = |event: WatchEvent| {
                if event.r#type == "ERROR" {
                    return Err(event.object["message"].as_str().unwrap_or("the watch has failed").into());
                }
                let object: K = serde_json::from_value(event.object)?;
                version.clone_from(&object.metadata().resource_version);
                self.notice(&object);
                Ok(())
            };
            api.watch(&path, &since, each).await?;
            // A server that is stopping ends each watch at once.
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    fn notice<K: Kind>(&self, object: &K) {
        if !object.has_work() {
            return;
        }
        let (reconciler, path) = (self.reconciler.clone(), object.path());
        self.queue.add(path.clone(), move || {
            let (reconciler, path) = (reconciler.clone(), path.clone());
            async move { reconciler.reconcile::<K>(&path).await }
        });
    }
}
