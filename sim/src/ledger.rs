//! Transactions of clients, and whether they could have happened one after another, each after all that were acknowledged before it
//! began (strict serialisability).
//!
//! Every transaction reads what it writes, and writes its own number; so each value tells who wrote it, and each writer which
//! value it replaced. From that follows who comes before whom; there must be no circle.

use std::collections::HashMap;
use std::time::Duration;

/// A transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Deal {
    /// Who did it.
    pub client: u32,
    /// What it wrote; no other one wrote the same.
    pub number: u64,
    /// When it was begun.
    pub called: Duration,
    /// When its commit was answered; `None`: it never was, and may have happened or not.
    pub answered: Option<Duration>,
    /// Keys, each with what was read; 0: nothing was there.
    pub reads: Vec<(u64, u64)>,
    /// Keys that it wrote, all of them read.
    pub writes: Vec<u64>,
}

/// That there is an order of the transactions.
///
/// # Errors
/// Why there is none.
pub fn check(deals: &[Deal]) -> Result<(), String> {
    let deals = happened(deals);
    let (mut writers, mut successors) = (HashMap::new(), HashMap::new());
    for (index, deal) in deals.iter().enumerate() {
        for key in &deal.writes {
            writers.insert((*key, deal.number), index);
            let replaced = deal.reads.iter().find(|(read, _)| read == key).map_or(0, |(_, number)| *number);
            if let Some(other) = successors.insert((*key, replaced), index) {
                return Err(format!("two replaced the same value of key {key}:\n  {:?}\n  {deal:?}", deals[other]));
            }
        }
    }
    let mut after: Vec<Vec<usize>> = vec![Vec::new(); deals.len()];
    for (index, deal) in deals.iter().enumerate() {
        for read in &deal.reads {
            match writers.get(read) {
                Some(writer) => after[*writer].push(index),
                None if read.1 == 0 => {}
                None => return Err(format!("key {} had a value that nobody has written:\n  {deal:?}", read.0)),
            }
            after[index].extend(successors.get(read).filter(|successor| **successor != index));
        }
        let earlier = |other: &Deal| other.answered.is_some_and(|answered| answered < deal.called);
        deals.iter().enumerate().filter(|(_, other)| earlier(other)).for_each(|(other, _)| after[other].push(index));
    }
    match circle(&after) {
        None => Ok(()),
        Some(circle) => {
            let lines: Vec<String> = circle.into_iter().map(|index| format!("  {:?}", deals[index])).collect();
            Err(format!("these can't have followed one another:\n{}", lines.join("\n")))
        }
    }
}

/// Those that were answered, and those without an answer whose values were read by one that happened.
fn happened(deals: &[Deal]) -> Vec<&Deal> {
    let (mut sure, mut open): (Vec<&Deal>, Vec<&Deal>) = deals.iter().partition(|deal| deal.answered.is_some());
    loop {
        let is_seen = |deal: &&Deal| {
            let wrote = |read: &(u64, u64)| read.1 == deal.number;
            sure.iter().any(|other| other.reads.iter().any(wrote))
        };
        let (seen, rest): (Vec<&Deal>, Vec<&Deal>) = open.into_iter().partition(is_seen);
        if seen.is_empty() {
            return sure;
        }
        sure.extend(seen);
        open = rest;
    }
}

/// Nodes of a circle, if there is one.
fn circle(after: &[Vec<usize>]) -> Option<Vec<usize>> {
    #[derive(Clone, Copy, PartialEq)]
    enum Seen {
        Never,
        Above,
        Done,
    }
    let mut seen = vec![Seen::Never; after.len()];
    for start in 0..after.len() {
        let mut way = vec![(start, 0)];
        while let Some((node, next)) = way.last().copied() {
            if next == 0 && seen[node] == Seen::Done {
                way.pop();
                continue;
            }
            seen[node] = Seen::Above;
            let Some(&child) = after[node].get(next) else {
                seen[node] = Seen::Done;
                way.pop();
                continue;
            };
            if let Some(last) = way.last_mut() {
                last.1 += 1;
            }
            match seen[child] {
                Seen::Never => way.push((child, 0)),
                Seen::Above => {
                    let begin = way.iter().position(|(node, _)| *node == child).unwrap_or_default();
                    return Some(way[begin..].iter().map(|(node, _)| *node).collect());
                }
                Seen::Done => {}
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deal(number: u64, times: (u64, u64), reads: &[(u64, u64)], writes: &[u64]) -> Deal {
        let (called, answered) = (Duration::from_secs(times.0), Some(Duration::from_secs(times.1)));
        Deal { client: 0, number, called, answered, reads: reads.to_vec(), writes: writes.to_vec() }
    }

    /// Aim: orders that there are, are found; lost updates, skewed writes, stale and torn reads are not taken for orders.
    #[test]
    fn what_has_an_order() {
        let first = deal(1, (0, 1), &[(0, 0), (1, 0)], &[0, 1]);
        let fine = [first.clone(), deal(2, (2, 5), &[(0, 1)], &[0]), deal(3, (3, 4), &[(0, 2), (1, 1)], &[])];
        assert_eq!(check(&fine), Ok(()));
        let lost = [first.clone(), deal(2, (2, 5), &[(0, 1)], &[0]), deal(3, (3, 4), &[(0, 1)], &[0])];
        assert!(check(&lost).unwrap_err().contains("replaced the same"));
        let skewed =
            [first.clone(), deal(2, (2, 5), &[(0, 1), (1, 1)], &[0]), deal(3, (3, 4), &[(0, 1), (1, 1)], &[1])];
        assert!(check(&skewed).unwrap_err().contains("followed"));
        let mut stale = [first.clone(), deal(2, (2, 3), &[(0, 1)], &[0]), deal(3, (4, 5), &[(0, 1)], &[])];
        assert!(check(&stale).is_err());
        stale[2].client = 1;
        assert!(check(&stale).is_err());
        // A long reader sees the later of two writes and misses the earlier one.
        let reversed = [
            deal(1, (1, 2), &[(0, 0)], &[0]),
            deal(2, (3, 4), &[(1, 0)], &[1]),
            deal(3, (0, 5), &[(0, 0), (1, 2)], &[]),
        ];
        assert!(check(&reversed).is_err());
        let torn =
            [first.clone(), deal(2, (2, 5), &[(0, 1), (1, 1)], &[0, 1]), deal(3, (3, 4), &[(0, 2), (1, 1)], &[])];
        assert!(check(&torn).is_err());
        assert!(check(&[deal(3, (3, 4), &[(0, 9)], &[])]).unwrap_err().contains("nobody"));
    }

    /// Aim: one without an answer counts when somebody has seen it, and only then.
    #[test]
    fn what_may_have_happened() {
        let silent = Deal { answered: None, ..deal(1, (0, 1), &[(0, 0)], &[0]) };
        let other = deal(2, (2, 3), &[(0, 0)], &[0]);
        assert_eq!(check(&[silent.clone(), other.clone()]), Ok(()));
        assert!(check(&[silent, other, deal(3, (4, 5), &[(0, 1)], &[])]).is_err());
    }
}
