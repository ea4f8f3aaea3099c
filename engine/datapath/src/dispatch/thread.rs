//! Start and stop of a target's thread.

use super::requests::accept;
use crate::background::aggregation;
use crate::dtx::deferred;
use crate::rebuild::pull;
use crate::runtime::admission::Admission;
use crate::runtime::clock::Clock;
use crate::runtime::lease::ReadLease;
use crate::runtime::mailbox::{Inbox, Remote, mailbox};
use crate::runtime::slots;
use crate::shard::table::Shards;
use crate::storage::media::{Media, WalStores};
use crate::storage::tier::Tiers;
use crate::telemetry::Counters;
use crate::xstream::count_cache::Counts;
use crate::xstream::lease_waiters::LeaseWaiters;
use crate::xstream::load::Load;
use crate::xstream::lock_waiters::LockWaiters;
use crate::xstream::peers::Peers;
use crate::xstream::resends::Operations;
use crate::xstream::service_link::ServiceSlot;
use crate::xstream::state::Target;
use daos_blob::{Ring, Timer};
use daos_common::{Rank, Result};
use daos_fabric::{Endpoint, FabricConfig, Poller, Runtime, Task};
use daos_metrics::{Metrics, Requests};
use daos_vos::Durability;
use futures_channel::oneshot;
use futures_util::future::LocalBoxFuture;
use std::cell::{Cell, RefCell};
use std::os::fd::RawFd;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::SyncSender;
use std::time::{Duration, Instant};

/// Bytes of data that requests of one target may have in flight.
const IN_FLIGHT_BYTES: u64 = 64 << 20;
/// Requests that a target works on at once; more wait for their turn.
const IN_FLIGHT_REQUESTS: u64 = 1024;
/// Depth of the ring to the data tier.
const RING_DEPTH: u32 = 128;

/// What a target thread is started with.
pub struct TargetSetup {
    /// Number within the engine.
    pub index: u32,
    /// The engine's clock.
    pub clock: Arc<Clock>,
    /// The block tiers.
    pub tier: Option<Arc<Tiers>>,
    /// Devices for MD-on-SSD in their place.
    pub wal_stores: Option<Box<dyn WalStores>>,
    /// What commits survive.
    pub durability: Durability,
    /// The memory tier's directory.
    pub memory: PathBuf,
    /// Its counters.
    pub counters: Arc<Counters>,
    /// Metrics of its updates.
    pub updates: Requests,
    /// Metrics of its fetches.
    pub fetches: Requests,
    /// Where metrics of its pool shards go.
    pub pool_metrics: Metrics,
    /// Age that versions reach before they are aggregated in the background.
    pub aggregation_gap: Duration,
    /// Whether the engine is in contact with the others.
    pub lease: Arc<ReadLease>,
}

/// What a started target thread tells.
pub struct TargetReady {
    /// URI of its context.
    pub uri: String,
    /// Its door.
    pub remote: Remote<Target>,
}

/// The ring as a source of completions of the runtime.
struct RingPoller {
    ring: Ring,
}

impl Poller for RingPoller {
    fn poll(&self) -> usize {
        self.ring.poll()
    }

    fn fd(&self) -> Option<RawFd> {
        Some(self.ring.fd())
    }

    fn is_awaited(&self) -> bool {
        self.ring.in_flight() > 0
    }

    fn must_be_polled(&self) -> bool {
        self.ring.must_be_polled()
    }
}

/// The runtime as the ring's timer.
struct RingTimer(Runtime);

impl Timer for RingTimer {
    fn now(&self) -> Instant {
        self.0.now()
    }

    fn sleep(&self, duration: Duration) -> LocalBoxFuture<'static, ()> {
        Box::pin(self.0.sleep(duration))
    }
}

fn open_ring(tier: &Tiers, runtime: &Runtime) -> Result<Ring> {
    let ring = if tier.is_emulated() { Ring::on_threads(RING_DEPTH)? } else { Ring::new(RING_DEPTH)? };
    if !tier.is_emulated() {
        // The runtime sleeps only after a turn in which it has polled, and no task has run.
        ring.submit_in_batches();
        runtime.add_poller(Rc::new(RingPoller { ring: ring.clone() }))?;
    }
    runtime.spawn(ring.drive(Rc::new(RingTimer(runtime.clone())))).detach();
    Ok(ring)
}

/// The target thread, from start to stop. Tells `ready` once, when it serves or why it can't.
///
/// # Errors
/// What opening the endpoint or the ring says.
pub fn run(setup: TargetSetup, fabric: &FabricConfig, ready: &SyncSender<Result<TargetReady>>) -> Result<()> {
    let opened = match Endpoint::open(fabric).and_then(|endpoint| Opened::new(setup, endpoint)) {
        Ok(opened) => opened,
        Err(error) => {
            let _ = ready.send(Err(error.clone()));
            return Err(error);
        }
    };
    let Opened { target, remote, stopped, serving } = opened;
    let _ = ready.send(Ok(TargetReady { uri: target.runtime.endpoint().uri(), remote }));
    target.runtime.clone().block_on(async {
        let _ = stopped.await;
        drop(serving);
        target.drain().await;
        // Replicas would hold the keys of the last updates until this engine is back.
        target.runtime.sleep(deferred::DELAY_MAX + daos_wal::log::LINGER).await;
    });
    target.close();
    Ok(())
}

/// A target on a runtime that its owner turns: a thread of its own, or a simulation.
pub struct Opened {
    /// The target.
    pub target: Rc<Target>,
    /// Its door.
    pub remote: Remote<Target>,
    /// Tells when the target is to end.
    pub stopped: oneshot::Receiver<()>,
    /// Dropped, no more requests are taken.
    pub serving: Vec<Task<()>>,
}

impl Opened {
    /// Begins to serve on an endpoint.
    ///
    /// # Errors
    /// `NOMEM`, `IO`: no descriptors left, or no ring.
    pub fn new(setup: TargetSetup, endpoint: Endpoint) -> Result<Opened> {
        let gap = setup.aggregation_gap;
        let (target, remote, inbox, stopped) = open(setup, endpoint)?;
        let runtime = target.runtime.clone();
        runtime.spawn(inbox.serve(target.clone(), runtime.clone())).detach();
        let accepting = runtime.spawn(accept(target.clone()));
        let merging = runtime.spawn(aggregation::run(Rc::downgrade(&target), gap));
        Ok(Opened { target, remote, stopped, serving: vec![accepting, merging] })
    }
}

type Parts = (Rc<Target>, Remote<Target>, Inbox<Target>, oneshot::Receiver<()>);

fn open(setup: TargetSetup, endpoint: Endpoint) -> Result<Parts> {
    let runtime = Runtime::new(endpoint)?;
    let ring = setup.tier.as_deref().map(|tier| open_ring(tier, &runtime)).transpose()?;
    let (remote, inbox) = mailbox(&runtime);
    let (stop, stopped) = oneshot::channel();
    let service = Rc::new(ServiceSlot::default());
    let target = Rc::new(Target {
        index: setup.index,
        clock: setup.clock,
        counters: setup.counters,
        updates: setup.updates,
        fetches: setup.fetches,
        pool_metrics: setup.pool_metrics,
        budget: Admission::new(IN_FLIGHT_BYTES, runtime.clone()),
        operations: Operations::default(),
        counts: Counts::default(),
        codec: RefCell::default(),
        peers: Peers::new(&runtime, &service),
        lock_waiters: LockWaiters::new(&runtime),
        lease_waiters: LeaseWaiters::new(&runtime),
        leading: slots::Slots::default(),
        rank: Cell::new(Rank::NONE),
        load: Load::new(IN_FLIGHT_REQUESTS, &runtime),
        media: Media::new(
            setup.index,
            &runtime,
            setup.tier.zip(ring),
            setup.wal_stores,
            setup.durability,
            setup.memory,
        ),
        shards: Shards::new(setup.index),
        lease: setup.lease,
        on_new_map: pull::on_new_map,
        service,
        stop: RefCell::new(Some(stop)),
        runtime,
    });
    Ok((target, remote, inbox, stopped))
}
