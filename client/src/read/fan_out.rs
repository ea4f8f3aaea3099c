//! Enumeration fan-out: lists several redundancy groups at once when each holds few keys.
//!
//! Fan-out = free buffer space / mean entries per group so far, at most [`CONCURRENT_SHARDS`]. So full groups are listed one after another,
//! and a small file on all targets takes one round trip for that many.

use crate::object::anchor::Anchor;
use daos_common::Result;
use futures_util::future::join_all;
use std::collections::VecDeque;

/// The first answers of the groups that one call of a listing comes to next.
pub(crate) struct FanOut<R> {
    /// Groups of the object.
    groups: u32,
    /// Those that the call has listed from their beginning.
    begun: usize,
    answers: VecDeque<(u32, Result<R>)>,
}

impl<R> FanOut<R> {
    pub(crate) fn new(groups: u32) -> FanOut<R> {
        FanOut { groups, begun: 0, answers: VecDeque::new() }
    }

    /// The answer for `anchor` if its group is one of several, each listed from its beginning by `ask`. The call has `found` entries,
    /// and room for `left`; an answer that was asked for earlier may have more.
    ///
    /// # Errors
    /// That of this group.
    pub(crate) async fn answer<F: Future<Output = Result<R>>>(
        &mut self,
        anchor: &Anchor,
        (found, left): (usize, usize),
        ask: impl Fn(u32) -> F,
    ) -> Result<Option<R>> {
        if !anchor.position.is_empty() {
            return Ok(None);
        }
        let needed = left.saturating_mul(self.begun) / (found + 1);
        let next = (anchor.group..self.groups).take(needed.min(CONCURRENT_SHARDS));
        if self.answers.is_empty() && next.len() > 1 {
            self.answers = next.clone().zip(join_all(next.map(ask)).await).collect();
        }
        self.begun += 1;
        self.answers.pop_front_if(|(group, _)| *group == anchor.group).map(|(_, answer)| answer).transpose()
    }
}

/// Requests of one operation under way at once.
pub(crate) const CONCURRENT_SHARDS: usize = 32;

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::cell::Cell;

    /// Messages and round trips of one call over 1000 groups.
    fn cost(limit: usize, held: impl Fn(u32) -> usize) -> (u32, u32) {
        let (mut fan_out, mut anchor, mut found) = (FanOut::new(1000), Anchor::default(), 0);
        let (messages, mut round_trips) = (Cell::new(0), 0);
        while found < limit && anchor.group < 1000 {
            let before = messages.get();
            let ask = |group| {
                messages.set(messages.get() + 1);
                std::future::ready(Ok(group))
            };
            match fan_out.answer(&anchor, (found, limit - found), ask).now_or_never().unwrap().unwrap() {
                Some(group) => assert_eq!(group, anchor.group),
                None => messages.set(before + 1),
            }
            round_trips += u32::from(messages.get() > before);
            found += held(anchor.group);
            anchor.group += 1;
        }
        (messages.get(), round_trips)
    }

    /// Aim: groups with little take few round trips, and few are asked in vain.
    #[test]
    fn as_many_as_are_needed() {
        assert_eq!(cost(4096, |_| 0), (1000, 33));
        assert_eq!(cost(100, |_| 60), (2, 2));
        assert_eq!(cost(100, |_| 10), (10, 3));
        assert_eq!(cost(1, |group| usize::from(group == 5)), (8, 4));
    }
}
