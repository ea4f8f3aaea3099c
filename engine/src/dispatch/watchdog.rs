//! Watchdog: logs, counts and reports each stall of a serving thread.
//!
//! It posts an empty job to each thread, and counts its own ticks until that has run. So the time in which the whole process is stopped
//! is no stall. Cost: one wake-up of each thread every [`TICK`], and nothing for a request.
//!
//! Metadata that is larger than memory is mapped from its device, so a hung device can block a target in a page fault. Such a thread can
//! neither close its stores nor release its transactions. The watchdog then stops the engine, which restarts without that device.

use crate::node::conditions::{Condition, Kind, Severity};
use crate::process::watch::Event;
use crate::service::state::Service;
use daos_common::{Error, Result};
use daos_datapath::runtime::mailbox::Remote;
use daos_datapath::storage::tier::Tiers;
use daos_datapath::storage::tier::devices::FaultKind;
use daos_datapath::telemetry::Counters;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

const TICK: Duration = Duration::from_secs(1);
/// Ticks without an answer that make a stall.
const STALL_TICKS: u32 = 2;
/// Ticks for which the condition outlasts a stall: the service thread can tell of its own only afterwards.
const LINGER_TICKS: u32 = 20;

/// Watches until it is dropped.
pub(crate) struct Watchdog {
    _stop: Sender<()>,
}

impl Watchdog {
    /// # Errors
    /// Its thread can't be started.
    pub(crate) fn start(
        service: Remote<Service>,
        mut threads: Vec<Watched>,
        events: Sender<Event>,
    ) -> Result<Watchdog> {
        let (stop, stopped) = channel();
        let run = move || {
            while stopped.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
                threads.iter_mut().for_each(|thread| thread.tick(&service));
                if let Some(why) = threads.iter().find_map(Watched::blocked_by_device) {
                    tracing::error!("{why}");
                    // The engine may be stopping already.
                    let _ = events.send(Event::Stop(why));
                    return;
                }
            }
        };
        let started = std::thread::Builder::new().name("watchdog".into()).spawn(run);
        started.map(|_| Watchdog { _stop: stop }).map_err(|error| Error::from(error).at("starting the watchdog"))
    }
}

/// The block devices of one target.
pub(crate) struct TargetDevices {
    pub(crate) tiers: Arc<Tiers>,
    pub(crate) target: u32,
}

/// A serving thread.
pub(crate) struct Watched {
    name: String,
    counters: Arc<Counters>,
    ping: Box<dyn Fn() + Send>,
    has_answered: Arc<AtomicBool>,
    silent_ticks: u32,
    linger_ticks: u32,
    devices: Option<TargetDevices>,
}

impl Watched {
    pub(crate) fn new<S>(name: &str, counters: &Arc<Counters>, remote: Remote<S>) -> Watched {
        let has_answered = Arc::new(AtomicBool::new(true));
        let flag = has_answered.clone();
        let ping = Box::new(move || {
            let flag = flag.clone();
            // The end of a thread ends the engine.
            let _ = remote.post(async move |_| flag.store(true, Ordering::Relaxed));
        });
        Watched {
            name: name.to_owned(),
            counters: counters.clone(),
            ping,
            has_answered,
            silent_ticks: 0,
            linger_ticks: 0,
            devices: None,
        }
    }

    pub(crate) fn on(self, devices: Option<TargetDevices>) -> Watched {
        Watched { devices, ..self }
    }

    /// Why the engine has to stop, if the thread has stalled for the device timeout and one of its devices has failed.
    fn blocked_by_device(&self) -> Option<String> {
        let stalled = TICK * self.silent_ticks;
        let TargetDevices { tiers, target } = self.devices.as_ref().filter(|it| stalled >= it.tiers.timeout())?;
        let fault = tiers.fault_of(*target).filter(|fault| fault.kind != FaultKind::Faulty)?;
        Some(format!("thread {} has been blocked for {stalled:?}, and {}", self.name, fault.error.message()))
    }

    fn tick(&mut self, service: &Remote<Service>) {
        if !self.has_answered.swap(false, Ordering::Relaxed) {
            self.silent_ticks += 1;
            if self.silent_ticks == STALL_TICKS {
                self.counters.stalls.add(1);
                self.report(service, Some((Severity::Error, "it has stalled, and serves no request".to_owned())));
            }
            return;
        }
        (self.ping)();
        let silent_ticks = std::mem::take(&mut self.silent_ticks);
        if silent_ticks >= STALL_TICKS {
            self.linger_ticks = LINGER_TICKS;
            self.report(service, Some((Severity::Warning, format!("it had stalled for {:?}", TICK * silent_ticks))));
        } else if self.linger_ticks == 1 {
            self.report(service, None);
        }
        self.linger_ticks = self.linger_ticks.saturating_sub(1);
    }

    /// Logs and raises the thread's condition, or clears it.
    fn report(&self, service: &Remote<Service>, state: Option<(Severity, String)>) {
        let name = self.name.clone();
        if let Some((_, detail)) = &state {
            tracing::error!("thread {name}: {detail}");
        }
        let _ = service.post(async move |service| {
            let (conditions, subject) =
                (&service.node.conditions, format!("thread {name} of rank {}", service.node.rank()));
            let Some((severity, detail)) = state else { return conditions.clear(Kind::Stall, &subject) };
            let remedy =
                "look for overload, swapping or a slow disk on its host (`vmstat 1`, `iostat -x 1`)".to_owned();
            conditions.raise(Condition { kind: Kind::Stall, severity, subject, detail, remedy });
        });
    }
}
