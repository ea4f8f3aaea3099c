//! [`ClockState`]: what clock synchronisation remembers between two votes.

use daos_common::{Epoch, Rank};
use std::cell::Cell;
use std::time::Instant;
use tokio::sync::Notify;

/// State of the synchronisation.
#[derive(Default)]
pub(super) struct ClockState {
    /// The host's time of day and its uptime, as last seen.
    pub(super) host: Cell<Option<(Epoch, Epoch)>>,
    /// The uptime at the last step of the time of day.
    pub(super) stepped_at: Cell<Option<Epoch>>,
    /// An engine that has told another time.
    pub(super) dissenter: Cell<Option<Rank>>,
    /// Whether other engines have confirmed the time.
    pub(super) is_confirmed: Cell<bool>,
    pub(super) settles_at: Cell<Option<Instant>>,
    pub(super) is_reported: Cell<bool>,
    /// Has the clock looked at now.
    pub(super) wake: Notify,
    pub(super) was_set: Notify,
}
