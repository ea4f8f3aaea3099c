//! Claims the files of a container that are in use, so that they stay readable when they are removed (`daos_wire::claims`).
//!
//! The engines keep a removed file for some seconds anyway. So only one that is in use for a whole [`TICK`] is claimed, and no open waits.
//! A thread sends the changes and renewals. It ends when nothing is in use.

use crate::base::log::log;
use crate::base::outage::Wait;
use crate::base::sync::locked;
use daos_api::ContRef;
use daos_common::{Der, ObjectId};
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, mpsc};
use std::time::{Duration, Instant};

const TICK: Duration = Duration::from_millis(400);
const SETTLE_TIMEOUT: Duration = Duration::from_millis(200);
/// As `daos_cont_claim_files` asks.
const RENEW_EVERY: Duration = Duration::from_secs(4);

/// The claims of one container handle.
pub struct Claims {
    uses: Mutex<Uses>,
    /// Locked during a request, before `uses`.
    sender: Mutex<Sender>,
}

#[derive(Default)]
struct Uses {
    files: HashMap<ObjectId, Use>,
    /// Claimed files that are no longer in use.
    ended: HashSet<ObjectId>,
    has_thread: bool,
}

struct Use {
    count: usize,
    since: Instant,
    is_claimed: bool,
}

struct Sender {
    /// `None` once it is closed.
    cont: Option<ContRef>,
    sent: Instant,
    /// Why the last request has failed.
    failure: Option<Der>,
}

/// A use of a file, until it is dropped.
pub struct Claim {
    all: Arc<Claims>,
    file: ObjectId,
}

impl Claims {
    pub fn new(cont: ContRef) -> Arc<Claims> {
        let sender = Sender { cont: Some(cont), sent: Instant::now(), failure: None };
        Arc::new(Claims { uses: Mutex::default(), sender: Mutex::new(sender) })
    }

    /// Begins a use. It doesn't wait.
    pub fn claim(self: &Arc<Self>, file: ObjectId) -> Claim {
        let mut uses = locked(&self.uses);
        uses.files.entry(file).or_insert_with(|| Use { count: 0, since: Instant::now(), is_claimed: false }).count += 1;
        if !uses.has_thread {
            let own = self.clone();
            let started = std::thread::Builder::new().name("dfuse-claims".into()).spawn(move || own.run());
            uses.has_thread = started.inspect_err(|error| log!("open files are not claimed: {error}")).is_ok();
        }
        Claim { all: self.clone(), file }
    }

    /// Gives up the claim on a removed file now, if it has ended: its space may be needed at once.
    pub fn settle(self: &Arc<Self>, file: ObjectId) {
        if !locked(&self.uses).ended.contains(&file) {
            return;
        }
        let own = self.clone();
        let (done, wait) = mpsc::channel::<()>();
        // Otherwise it goes with the next tick.
        let _ = std::thread::Builder::new().name("dfuse-claims".into()).spawn(move || {
            let _scope = Wait::OF_MOUNT.bounded().enter();
            if let Ok(mut sender) = own.sender.try_lock() {
                own.send(&mut sender);
            }
            drop(done);
        });
        let _ = wait.recv_timeout(SETTLE_TIMEOUT);
    }

    /// Gives up the rest, before the handle is closed.
    pub fn close(&self) {
        let mut sender = locked(&self.sender);
        if sender.failure.is_none() {
            self.send(&mut sender);
        }
        sender.cont = None;
    }

    fn run(&self) {
        let _scope = Wait::OF_MOUNT.bounded().enter();
        loop {
            std::thread::sleep(TICK);
            self.send(&mut locked(&self.sender));
            let mut uses = locked(&self.uses);
            if uses.files.is_empty() && uses.ended.is_empty() {
                uses.has_thread = false;
                return;
            }
        }
    }

    /// Tells the pool service, if anything has changed or a renewal is due.
    fn send(&self, sender: &mut Sender) {
        let now = Instant::now();
        let mut uses = locked(&self.uses);
        let mut has_changed = !std::mem::take(&mut uses.ended).is_empty();
        let mut files = Vec::new();
        for (file, used) in uses.files.iter_mut().filter(|(_, used)| now - used.since >= TICK) {
            has_changed |= !std::mem::replace(&mut used.is_claimed, true);
            files.push(*file);
        }
        drop(uses);
        let is_due = has_changed || (!files.is_empty() && now - sender.sent >= RENEW_EVERY);
        let Some(cont) = sender.cont.filter(|_| is_due) else { return };
        let error = cont.claim_files(&files).err();
        if let Some(error) = error.as_ref().filter(|error| sender.failure != Some(error.code())) {
            let cause =
                if error.code() == Der::UNREG { "the pool service is of an older release" } else { error.message() };
            log!("open files may give ESTALE if another client removes them: {cause}");
        }
        sender.failure = error.map(|error| error.code());
        sender.sent = now;
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let mut uses = locked(&self.all.uses);
        let used = uses.files.get_mut(&self.file).expect("it is known while it is in use");
        used.count -= 1;
        if used.count == 0 {
            if used.is_claimed {
                uses.ended.insert(self.file);
            }
            uses.files.remove(&self.file);
        }
    }
}
