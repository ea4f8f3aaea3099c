//! Watches the targets that have granted leases, and releases what they recall.

use crate::cache::table::Cache;
use crate::container::handle::Container;
use crate::runtime::context::Context;
use daos_common::{Der, ObjectId, Result};
use daos_wire::lease::{LEASES_MAX, Lease, LeaseReleaseRequest, LeaseWatchReply, TERM, WATCH_TIME};
use daos_wire::tx::TxTarget;
use daos_wire::{Opcode, decode, encode};
use futures_channel::oneshot;
use futures_util::future::{Either, FutureExt, LocalBoxFuture, join_all, select};
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

/// Pause after a watch that has brought nothing.
const PAUSE: Duration = Duration::from_millis(5);
/// The same after one that has failed.
const FAILURE_PAUSE: Duration = Duration::from_millis(100);

/// A target with what it has recalled.
type Recalled = (TxTarget, Vec<Lease>);

impl Container {
    /// Answers recalls until [`Container::end_cache`], and then releases all leases. Without it, other clients wait for their expiry.
    ///
    /// # Errors
    /// `NOTSUPPORTED`: it has no cache.
    pub async fn serve_recalls(&self, context: &Rc<Context>) -> Result<()> {
        let cache = self.require_cache()?;
        let mut tasks = FuturesUnordered::<LocalBoxFuture<'_, Option<Recalled>>>::new();
        loop {
            let (sender, changed) = oneshot::channel();
            let (is_ended, unwatched) = {
                let mut table = cache.lock();
                table.server = Some(sender);
                (table.is_ended, std::mem::take(&mut table.unwatched))
            };
            if is_ended {
                let all = cache.lock().objects();
                self.give_back(context, cache, &all, BTreeMap::new()).await;
                return Ok(());
            }
            tasks.extend(unwatched.into_iter().map(|to| self.watch(context, cache, to).boxed_local()));
            if tasks.is_empty() {
                let _ = changed.await;
            } else if let Either::Left((Some(Some((to, recalled))), _)) = select(tasks.next(), changed).await {
                tasks.push(self.watch(context, cache, to).boxed_local());
                for lease in recalled {
                    let release = async move {
                        self.give_back(context, cache, &[lease.oid], BTreeMap::from([(to, vec![lease])])).await;
                        None
                    };
                    tasks.push(release.boxed_local());
                }
            }
        }
    }

    /// Waits for a target's next recalls; `None` when its leases have expired.
    async fn watch(&self, context: &Context, cache: &Cache, to: TxTarget) -> Option<Recalled> {
        loop {
            let ask = async {
                let reply = context.send(
                    to.rank,
                    to.target + 1,
                    Opcode::LeaseWatch,
                    encode(&self.holder())?,
                    &[],
                    WATCH_TIME + TERM,
                );
                decode::<LeaseWatchReply>(reply.await?.message.body())
            };
            match ask.await {
                Ok(LeaseWatchReply { recalled }) if !recalled.is_empty() => return Some((to, recalled)),
                Ok(_) => context.runtime().sleep(PAUSE).await,
                Err(error) => {
                    tracing::debug!("watching for recalls: {error}");
                    context.runtime().sleep(FAILURE_PAUSE).await;
                }
            }
            let watched = &mut cache.lock().watched;
            if watched.get(&to).is_none_or(|until| *until <= context.runtime().now()) {
                watched.remove(&to);
                return None;
            }
        }
    }

    /// Ends the leases on some objects. Releases them and `leases` once their promises are kept and their writes are sent.
    async fn give_back(
        &self,
        context: &Context,
        cache: &Cache,
        objects: &[ObjectId],
        mut leases: BTreeMap<TxTarget, Vec<Lease>>,
    ) {
        let (now, mut returns) = (context.runtime().now(), Vec::new());
        let mut free_at = now;
        for oid in objects {
            let mut table = cache.lock();
            let (granted, promised_until) = table.recall(*oid, now);
            granted.into_iter().for_each(|(to, lease)| leases.entry(to).or_default().push(lease));
            free_at = free_at.max(promised_until);
            returns.extend(table.exclusives.recall(oid.file(), now));
        }
        if let Either::Right(_) = select(join_all(returns), pin!(context.runtime().sleep(TERM))).await {
            return;
        }
        context.runtime().sleep(free_at.saturating_duration_since(context.runtime().now())).await;
        let releases = leases.iter().flat_map(|(to, all)| all.chunks(LEASES_MAX).map(move |some| (to, some))).map(
            async |(to, some)| {
                let body = encode(&LeaseReleaseRequest { holder: self.holder(), leases: some.to_vec() })?;
                context.send(to.rank, to.target + 1, Opcode::LeaseRelease, body, &[], TERM).await.map(drop)
            },
        );
        // What isn't released expires.
        join_all(releases)
            .await
            .into_iter()
            .filter_map(Result::err)
            .for_each(|error| tracing::debug!("releasing leases: {error}"));
    }

    /// Waits until the writes that are held back of an object have to be sent. [`Container::return_due`] has to follow.
    ///
    /// # Errors
    /// `CANCELED`: the cache has ended; `NOTSUPPORTED`: there is none.
    pub async fn next_due(&self, context: &Rc<Context>) -> Result<ObjectId> {
        let cache = self.require_cache()?;
        loop {
            let ((sender, changed), now) = (oneshot::channel(), context.runtime().now());
            let next = {
                let mut table = cache.lock();
                if table.is_ended {
                    return Err(Der::CANCELED.err("the cache has ended"));
                }
                table.exclusives.user = Some(sender);
                table.exclusives.take_due(now)
            };
            match next {
                Ok(oid) => return Ok(oid),
                Err(Some(due)) => drop(select(changed, pin!(context.runtime().sleep(due - now))).await),
                Err(None) => drop(changed.await),
            }
        }
    }

    /// Says that no write of an object is held back any more.
    ///
    /// # Errors
    /// `NOTSUPPORTED`: it has no cache.
    pub fn return_due(&self, oid: ObjectId) -> Result<()> {
        self.require_cache().map(|cache| cache.lock().exclusives.remove(oid))
    }
}
