//! Adaptive spinning: how long an idle runtime polls before it sleeps.
//!
//! Waking from sleep costs 20 to 35 us on a virtual machine, and a fruitless spin costs its length. The window grows when a sleep turns
//! out to have been short, and shrinks when spinning finds nothing.
//!
//! A peer may share the core, so a spinning thread offers it with `sched_yield`: after each turn if somebody took it lately, else
//! seldom, because an offer takes as long as a look at the endpoint.
//!
//! From a deep sleep, waking takes up to 2 ms. Client and engine would then both sleep for every message, since each finds the other
//! slow. So a thread that waits for an answer, a transfer or a device spins that long, if nobody else wants its core.
//!
//! A computing process that is offered the core keeps it for its whole time slice. The thread that has yielded is still runnable, so a
//! message doesn't wake it, and it can't preempt. Beside such processes, spinning is therefore suspended ([`Suspension`]).

use std::time::{Duration, Instant};

/// Turns that bring nothing between two offers of the core that nobody wants.
const TURNS_PER_YIELD: u32 = 16;
/// An offer of the core that takes longer has been accepted.
const YIELD_ALONE: Duration = Duration::from_micros(5);
/// Offers in a row that nobody takes before the core counts as ours: the scheduler passes some over.
const OFFERS_REFUSED: u32 = 4;

/// How long to spin before sleeping, by what spinning and sleeping have brought lately.
#[derive(Clone, Copy)]
pub(crate) struct SpinWindow {
    window: Duration,
    /// When the spin of the current idle time began.
    since: Option<Instant>,
    /// Turns since the core was offered to others.
    turns: u32,
    /// Offers in a row that nobody took.
    refused: u32,
    suspension: Suspension,
}

/// Exponential backoff from spinning, while offers of the core cost whole time slices.
#[derive(Clone, Copy, Default)]
struct Suspension {
    until: Option<Instant>,
    /// Of the next one. Zero at first: an idle host has a long interruption now and then, too.
    length: Duration,
    /// Offers since one has cost a time slice.
    quick_offers: u32,
}

impl Suspension {
    /// About the shortest time slice of Linux.
    const TIME_SLICE: Duration = Duration::from_micros(700);
    const SHORTEST: Duration = Duration::from_millis(16);
    /// Finding out whether the host is still busy costs a few time slices after each.
    const LONGEST: Duration = Duration::from_secs(1);
    const GROWTH: u32 = 4;
    /// So many quick offers in a row show that no process is computing on this core. They take longer than a time slice, because a
    /// process in another cgroup or session takes an offer only when ours has ended.
    const QUICK_OFFERS: u32 = 256;

    fn note_offer(&mut self, began: Instant, took: Duration) {
        if took < Suspension::TIME_SLICE {
            self.quick_offers = self.quick_offers.saturating_add(1);
            return;
        }
        if std::mem::take(&mut self.quick_offers) >= Suspension::QUICK_OFFERS {
            self.length = Duration::ZERO;
        }
        self.until = Some(began + took + self.length);
        self.length = (self.length * Suspension::GROWTH).clamp(Suspension::SHORTEST, Suspension::LONGEST);
    }
}

impl SpinWindow {
    /// As long as waking a sleeper costs: no spin that is shorter pays.
    const SHORTEST: Duration = Duration::from_micros(20);
    /// Beyond this a sleep costs little in comparison, where waking is quick.
    const LONG: Duration = Duration::from_micros(200);
    /// Longer than waking takes where it is slow.
    const LONGEST: Duration = Duration::from_millis(2);

    pub(crate) fn new() -> SpinWindow {
        SpinWindow { window: SpinWindow::LONG, since: None, turns: 0, refused: 0, suspension: Suspension::default() }
    }

    pub(crate) fn busy(&mut self) {
        self.since = None;
    }

    /// A turn brought nothing; whether to spin on.
    pub(crate) fn idle(&mut self, now: Instant, awaits_answer: bool) -> bool {
        if Some(now) < self.suspension.until {
            return false;
        }
        let limit = if awaits_answer { self.limit() } else { SpinWindow::LONG };
        now < *self.since.get_or_insert(now) + self.window.min(limit)
    }

    /// A core that others want doesn't fall asleep, and is not to be kept from them.
    fn limit(&self) -> Duration {
        if self.refused < OFFERS_REFUSED { SpinWindow::LONG } else { SpinWindow::LONGEST }
    }

    /// Whether it is time to offer the core to others.
    pub(crate) fn offers_core(&mut self) -> bool {
        self.turns += 1;
        let is_time = self.refused < OFFERS_REFUSED || self.turns >= TURNS_PER_YIELD;
        if is_time {
            self.turns = 0;
        }
        is_time
    }

    /// An offer `took` so long.
    pub(crate) fn offered(&mut self, began: Instant, took: Duration) {
        self.suspension.note_offer(began, took);
        self.refused = if took > YIELD_ALONE { 0 } else { self.refused.saturating_add(1) };
    }

    /// A sleep of `length` ended, because of `something` or its time limit.
    pub(crate) fn slept(&mut self, something: bool, length: Duration) {
        self.window = match something && length < self.limit() {
            // Spinning longer would have spared it, or most of it was waking up.
            true => (self.window * 2).min(self.limit()),
            false => (self.window.min(self.limit()) / 2).max(SpinWindow::SHORTEST),
        };
        // What woke us is worth a turn before the next sleep, not a spin.
        self.since = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const US: Duration = Duration::from_micros(1);

    /// That of a runtime which was idle, on a core of its own.
    fn alone() -> SpinWindow {
        SpinWindow { window: SpinWindow::SHORTEST, refused: OFFERS_REFUSED, ..SpinWindow::new() }
    }

    /// Waits for a message that comes `after` the last one; how much later it is seen, where waking takes `waking`.
    fn delay(spin: &mut SpinWindow, awaits_answer: bool, after: Duration, waking: Duration) -> Duration {
        let start = Instant::now();
        spin.busy();
        if spin.idle(start, awaits_answer) && spin.idle(start + after, awaits_answer) {
            return Duration::ZERO;
        }
        let spun = (0..).map(|micros| micros * US).find(|spun| !spin.idle(start + *spun, awaits_answer)).unwrap();
        spin.slept(true, after - spun + waking);
        waking
    }

    /// Aim: a client and a server that were idle are both awake after a few calls, also where waking is slow.
    #[test]
    fn two_that_talk_get_awake() {
        for waking in [30 * US, 300 * US, 800 * US] {
            let [mut client, mut server] = [alone(); 2];
            let (work, mut of_client, mut of_server) = (25 * US, waking, waking);
            for _ in 0..10 {
                of_server = delay(&mut server, false, of_client + work, waking);
                of_client = delay(&mut client, true, of_server + work, waking);
            }
            assert_eq!((of_client, of_server), (Duration::ZERO, Duration::ZERO), "waking takes {waking:?}");
        }
    }

    /// Aim: nobody spins long who awaits no answer, or whose core is wanted, and nobody at all where messages are seldom.
    #[test]
    fn spinning_has_limits() {
        let mut spin = alone();
        assert!((0..10).all(|_| !delay(&mut spin, false, 300 * US, 30 * US).is_zero()));
        assert!(delay(&mut spin, true, 300 * US, 30 * US).is_zero());
        spin.offered(Instant::now(), 10 * YIELD_ALONE);
        assert!((0..10).all(|_| !delay(&mut spin, true, 300 * US, 30 * US).is_zero()));
        let mut spin = SpinWindow { window: SpinWindow::LONGEST, ..alone() };
        assert!((0..10).all(|_| !delay(&mut spin, true, 5000 * US, 30 * US).is_zero()));
        assert_eq!(spin.window, SpinWindow::SHORTEST);
    }

    /// Waits for so many answers that take 100 us each; how many of the waits began with a spin.
    fn spins(spin: &mut SpinWindow, now: &mut Instant, answers: u32, offer_takes: impl Fn(u32) -> Duration) -> u32 {
        let mut spins = 0;
        for _ in 0..answers {
            spin.busy();
            if spin.idle(*now, true) {
                spin.offered(*now, offer_takes(spins));
                *now += offer_takes(spins);
                spins += 1;
            }
            *now += 100 * US;
        }
        spins
    }

    /// Aim: computing processes get few time slices from a runtime, which spins again when they end, and despite rare interruptions.
    #[test]
    fn no_spinning_beside_computing_processes() {
        let mut spin = SpinWindow::new();
        let mut now = Instant::now();
        let slice_every = |period: u32| move |offer: u32| if offer.is_multiple_of(period) { 3000 * US } else { US };
        assert_eq!(spins(&mut spin, &mut now, 100_000, slice_every(500)), 100_000);
        assert!(spins(&mut spin, &mut now, 100_000, slice_every(3)) < 50);
        assert!(spins(&mut SpinWindow::new(), &mut now, 100_000, slice_every(60)) < 1500, "they are in another cgroup");
        assert!(spins(&mut spin, &mut now, 100_000, |_| US) >= 90_000);
    }
}
