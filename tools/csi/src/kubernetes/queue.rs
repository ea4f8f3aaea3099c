//! A work queue: each object is worked on by one task at a time, and again until that succeeds.

use super::api::Result;
use crate::base::calls::locked;
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Semaphore, watch};

/// Objects that are worked on at once.
const WORKERS: usize = 4;
const BACKOFF_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(300);

/// The queue.
pub struct Queue {
    /// By the objects' paths. The sender tells their task of a change.
    pending: Mutex<HashMap<String, watch::Sender<()>>>,
    workers: Semaphore,
}

impl Queue {
    /// An empty one.
    pub fn new() -> Arc<Queue> {
        Arc::new(Queue { pending: Mutex::default(), workers: Semaphore::new(WORKERS) })
    }

    /// Has `work` run at least once after now, and with exponential backoff while it fails.
    pub fn add<F>(self: &Arc<Self>, key: String, work: impl Fn() -> F + Send + 'static)
    where
        F: Future<Output = Result<()>> + Send,
    {
        let mut pending = locked(&self.pending);
        if let Some(changes) = pending.get(&key) {
            return changes.send_replace(());
        }
        let (queue, (changes, mut changed)) = (self.clone(), watch::channel(()));
        pending.insert(key.clone(), changes);
        tokio::spawn(async move {
            let mut backoff = BACKOFF_MIN;
            loop {
                let worker = queue.workers.acquire().await;
                changed.mark_unchanged();
                let done = work().await;
                drop(worker);
                match done {
                    Ok(()) if queue.finish(&key, &changed) => return,
                    Ok(()) => {}
                    Err(error) => {
                        let why = daos_cli::printable(&error.to_string()).to_string();
                        tracing::warn!(object = key, retry_s = backoff.as_secs(), "{why}");
                        let _ = tokio::time::timeout(backoff, changed.changed()).await;
                        backoff = BACKOFF_MAX.min(2 * backoff);
                    }
                }
            }
        });
    }

    /// Forgets an object, unless it has changed again.
    fn finish(&self, key: &str, changed: &watch::Receiver<()>) -> bool {
        let mut pending = locked(&self.pending);
        !changed.has_changed().unwrap_or(false) && pending.remove(key).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::{mpsc, oneshot};

    /// Aim: a failure is tried again, changes during a run cause one more run, and then the object is forgotten.
    #[tokio::test]
    async fn retries_and_changes() {
        let (queue, (started, mut runs)) = (Queue::new(), mpsc::unbounded_channel());
        let add = move |queue: &Arc<Queue>| {
            let started = started.clone();
            queue.add("claim".into(), move || {
                let (end, ended) = oneshot::channel::<Result<()>>();
                started.send(end).unwrap();
                async { ended.await.unwrap() }
            });
        };
        add(&queue);
        runs.recv().await.unwrap().send(Err("no".into())).unwrap();
        let second = runs.recv().await.unwrap();
        add(&queue);
        add(&queue);
        drop(add);
        second.send(Ok(())).unwrap();
        runs.recv().await.unwrap().send(Ok(())).unwrap();
        assert!(runs.recv().await.is_none());
        assert!(locked(&queue.pending).is_empty());
    }
}
