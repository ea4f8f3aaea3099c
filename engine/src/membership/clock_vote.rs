//! The rules by which an engine finds the system's time from clock readings. All engines come to the same result, within [`TOLERANCE`].
//!
//! Epochs can't go back, so a jump forward is for good. Therefore:
//!
//! - The time of day is the median of the hosts' clocks. One that has stepped counts only once it has kept its new time for a while.
//! - Epochs that exist raise the time: by any amount if half of the engines that hold data have such epochs, else by `max_jump` at most.
//! - Engines that don't answer count against a jump.

use daos_common::Epoch;
use daos_common::hlc::MAX_OFFSET;
use daos_wire::peers::ClockReading;

/// Differences up to this are left alone.
pub(super) const TOLERANCE: Epoch = MAX_OFFSET / 4;
/// Seconds after which a stepped clock counts again: if it is within `max_jump`, and if it is beyond.
const SMALL_STEP_HOLD_S: u64 = 60;
const LARGE_STEP_HOLD_S: u64 = 600;

/// Readings of one moment.
#[derive(Default)]
pub(super) struct Ballot {
    pub(super) own: ClockReading,
    /// Of the voters that have answered; this engine may be one.
    pub(super) votes: Vec<ClockReading>,
    /// The number of the others.
    pub(super) silent: usize,
    /// Of engines without a vote.
    pub(super) bystanders: Vec<ClockReading>,
}

/// The result of a ballot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Agreement {
    /// The time that this engine should have.
    pub(super) goal: Epoch,
    /// The others don't follow an engine that is beyond this.
    pub(super) ceiling: Epoch,
}

/// The time before which an engine can't go; 0 if it holds no data.
fn floor(reading: &ClockReading) -> Epoch {
    reading.stored.max(if reading.is_used { reading.time } else { 0 })
}

/// The lower and the upper median.
fn medians(mut times: Vec<Epoch>) -> Option<(Epoch, Epoch)> {
    times.sort_unstable();
    Some((times[times.len().checked_sub(1)? / 2], times[times.len() / 2]))
}

impl Ballot {
    pub(super) fn has_majority(&self) -> bool {
        self.votes.len() > self.silent
    }

    pub(super) fn count(&self, max_jump: Epoch) -> Agreement {
        let time_of_day = self.time_of_day(max_jump);
        let ceiling = time_of_day.max(self.floor_of_half()).saturating_add(max_jump);
        let all = || self.votes.iter().chain(&self.bystanders).chain([&self.own]);
        // The slack lets engines that are all ahead slow down together.
        let running = all().filter(|it| it.is_used).map(|it| it.time.saturating_sub(TOLERANCE));
        let floors = all().map(|it| it.stored).chain(running).filter(|floor| *floor <= ceiling);
        let preferred = if self.own.host.abs_diff(time_of_day) <= TOLERANCE { self.own.host } else { time_of_day };
        Agreement { goal: floors.fold(preferred, Epoch::max), ceiling }
    }

    fn time_of_day(&self, max_jump: Epoch) -> Epoch {
        let vote = |reading: &ClockReading| {
            let hold_s = if reading.host.saturating_sub(reading.time) > max_jump {
                LARGE_STEP_HOLD_S
            } else {
                SMALL_STEP_HOLD_S
            };
            let is_held = reading.since_step_s.is_some_and(|since_s| since_s < hold_s);
            match (is_held, reading.is_used) {
                (false, _) => reading.host,
                (true, true) => reading.time,
                // The step may have corrected a clock that was ahead at the start.
                (true, false) => reading.host.min(reading.time),
            }
        };
        let running = self.votes.iter().chain([&self.own]).filter(|it| it.is_used).map(|it| it.time);
        let running = medians(running.collect()).map(|(lower, _)| lower);
        let votes = self.votes.iter().map(vote).chain(running.into_iter().cycle().take(self.silent));
        let Some((lower, upper)) = medians(votes.collect()) else { return vote(&self.own) };
        // A tie changes nothing. At a start the earlier time wins, which can still be corrected, unless the stores refute it.
        match running {
            Some(running) => running.clamp(lower, upper),
            None if lower.saturating_add(max_jump) < self.floor_of_half() => upper,
            None => lower,
        }
    }

    /// The latest floor that half of those have that hold data, or may.
    fn floor_of_half(&self) -> Epoch {
        let mut floors: Vec<Epoch> = self.votes.iter().map(floor).filter(|floor| *floor > 0).collect();
        floors.resize(floors.len() + self.silent, 0);
        floors.sort_unstable();
        floors.get(floors.len() / 2).copied().unwrap_or_else(|| floor(&self.own))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_datapath::runtime::clock::SECOND;

    const HOUR: Epoch = 3600 * SECOND;
    const NOW: Epoch = 50_000 * HOUR;
    const FUTURE: Epoch = NOW + 9000 * HOUR;

    fn booting(host: Epoch, stored: Epoch) -> ClockReading {
        ClockReading { time: host, host, stored, ..ClockReading::default() }
    }

    fn stepped(host: Epoch, since_s: u64) -> ClockReading {
        ClockReading { time: NOW, is_used: true, stored: 0, host, since_step_s: Some(since_s) }
    }

    /// The goal, which has to be the same for each voter.
    fn goal(votes: &[ClockReading], silent: usize) -> Epoch {
        let of = |own: &ClockReading| {
            Ballot { own: *own, votes: votes.to_vec(), silent, bystanders: Vec::new() }.count(HOUR)
        };
        assert!(votes.iter().all(|own| of(own) == of(&votes[0])));
        of(&votes[0]).goal
    }

    /// Aim: a step is followed only if most hosts have made it, and have kept it.
    #[test]
    fn steps() {
        let (right, wrong) = (stepped(NOW, 9999), stepped(FUTURE, 9999));
        assert_eq!(goal(&[right, wrong], 0), NOW);
        assert_eq!(goal(&[right, stepped(0, 9999)], 0), NOW);
        assert_eq!(goal(&[wrong], 2), NOW);
        assert_eq!(goal(&[right, wrong, wrong], 0), FUTURE);
        assert_eq!(goal(&[stepped(FUTURE, 599); 3], 0), NOW);
        assert_eq!(goal(&[stepped(NOW + HOUR, 60)], 0), NOW + HOUR);
        assert_eq!(goal(&[stepped(0, 9999); 3], 0), NOW - TOLERANCE);
    }

    /// Aim: a minority's stores move the time by a bounded amount, and those of half of the engines by any.
    #[test]
    fn stores() {
        let (sound, stamped) = (booting(NOW, NOW - HOUR), booting(NOW, FUTURE));
        assert_eq!(goal(&[sound, sound, stamped], 0), NOW);
        assert_eq!(goal(&[sound, stamped], 1), NOW);
        assert_eq!(goal(&[sound, stamped], 0), FUTURE);
        assert_eq!(goal(&[sound, sound, booting(NOW, NOW + HOUR)], 0), NOW + HOUR);
        assert_eq!(goal(&[sound, booting(0, NOW - HOUR)], 0), NOW);
        assert_eq!(goal(&[booting(0, NOW); 3], 0), NOW);
        assert_eq!(goal(&[sound, booting(FUTURE, NOW - HOUR)], 1), NOW);
    }
}
