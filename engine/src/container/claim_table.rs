//! The claims on open files that a pool's leader has in its memory (`daos_wire::claims`).

use daos_common::{Der, ObjectId, Result};
use daos_wire::claims::{BATCH, ClaimFilesReply, ClaimFilesRequest, Coverage, LEASE, RENEW_EVERY};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Claims in a pool, and of one client.
const CLAIMS_MAX: usize = 1 << 22;
const CLAIMS_OF_ONE_MAX: usize = 1 << 18;
/// Clients with claims in a pool.
const CLAIMANTS_MAX: usize = 1 << 18;
/// How long a new leader waits for renewals before it lets kept files go, and before it lets any. Writers may be waiting for the space.
const KEPT_GRACE: Duration = RENEW_EVERY.saturating_mul(6);
const GRACE: Duration = RENEW_EVERY.saturating_mul(2);

/// Those of one tenure.
pub(crate) struct ClaimTable {
    pub(super) tenure: u64,
    began: Instant,
    /// The containers of that time, and whether each was open. Of the others, mounts may be evicted and about to return.
    inherited: BTreeMap<Uuid, bool>,
    /// By container and name.
    claimants: BTreeMap<(Uuid, Uuid), Claimant>,
    counts: Counts,
    expired_at: Instant,
}

struct Claimant {
    files: BTreeSet<ObjectId>,
    next_sequence: u64,
    renewed: Instant,
}

/// How many claims there are on each file of each container.
#[derive(Default)]
struct Counts {
    by_file: BTreeMap<(Uuid, ObjectId), u32>,
    total: usize,
}

impl Counts {
    fn add(&mut self, cont: Uuid, file: ObjectId) {
        *self.by_file.entry((cont, file)).or_default() += 1;
        self.total += 1;
    }

    fn remove(&mut self, cont: Uuid, file: ObjectId) {
        let Entry::Occupied(mut count) = self.by_file.entry((cont, file)) else {
            unreachable!("each claim is counted")
        };
        *count.get_mut() -= 1;
        self.total -= 1;
        if *count.get() == 0 {
            count.remove();
        }
    }
}

impl ClaimTable {
    pub(super) fn new(tenure: u64, inherited: BTreeMap<Uuid, bool>, now: Instant) -> ClaimTable {
        ClaimTable {
            tenure,
            began: now,
            inherited,
            claimants: BTreeMap::new(),
            counts: Counts::default(),
            expired_at: now,
        }
    }

    /// # Errors
    /// `INVAL`: the lists are too long; `OVERFLOW`: the new claims are too many. The old ones are renewed even then.
    pub(super) fn change(&mut self, cont: Uuid, request: &ClaimFilesRequest, now: Instant) -> Result<ClaimFilesReply> {
        let ClaimFilesRequest { add, remove, sequence, .. } = request;
        if add.len().max(remove.len()) > BATCH {
            return Err(Der::INVAL.err(format!("a change of more than {BATCH} claims on files")));
        }
        self.expire(now);
        let key = (cont, request.claimant);
        let (next_sequence, own) = self.claimants.get_mut(&key).map_or((0, 0), |known| {
            known.renewed = now;
            (known.next_sequence, known.files.len())
        });
        if *sequence != next_sequence {
            return Ok(if *sequence < next_sequence { ClaimFilesReply::Renewed } else { ClaimFilesReply::Unknown });
        }
        let is_one_too_many = own == 0 && self.claimants.len() >= CLAIMANTS_MAX;
        if is_one_too_many || own + add.len() > CLAIMS_OF_ONE_MAX || self.counts.total + add.len() > CLAIMS_MAX {
            return Err(Der::OVERFLOW.err(format!(
                "a mount can claim {CLAIMS_OF_ONE_MAX} open files, and a pool has room for {CLAIMS_MAX}; close some"
            )));
        }
        let mut files = self.claimants.remove(&key).map(|known| known.files).unwrap_or_default();
        remove.iter().filter(|file| files.remove(file)).for_each(|file| self.counts.remove(cont, *file));
        add.iter().filter(|file| files.insert(**file)).for_each(|file| self.counts.add(cont, *file));
        if !files.is_empty() {
            self.claimants.insert(key, Claimant { files, next_sequence: sequence + 1, renewed: now });
        }
        Ok(ClaimFilesReply::Renewed)
    }

    /// Those of some files that are claimed.
    pub(super) fn claimed(&mut self, cont: Uuid, mut files: Vec<ObjectId>, now: Instant) -> Vec<ObjectId> {
        self.expire(now);
        files.retain(|file| self.counts.by_file.contains_key(&(cont, *file)));
        files
    }

    pub(super) fn coverage(&self, cont: Uuid, now: Instant) -> Coverage {
        match now - self.began {
            age if age >= KEPT_GRACE || !self.inherited.contains_key(&cont) => Coverage::All,
            age if age >= GRACE || !self.inherited[&cont] => Coverage::Most,
            _ => Coverage::Few,
        }
    }

    fn expire(&mut self, now: Instant) {
        if now - self.expired_at < RENEW_EVERY {
            return;
        }
        self.expired_at = now;
        self.claimants.retain(|(cont, _), claimant| {
            let is_alive = now - claimant.renewed < LEASE;
            if !is_alive {
                claimant.files.iter().for_each(|file| self.counts.remove(*cont, *file));
            }
            is_alive
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONT: Uuid = Uuid::from_u128(1);

    fn files(numbers: &[u64]) -> Vec<ObjectId> {
        numbers.iter().map(|lo| ObjectId { lo: *lo, hi: 0 }).collect()
    }

    fn request(claimant: u128, sequence: u64, add: &[u64], remove: &[u64]) -> ClaimFilesRequest {
        let claimant = Uuid::from_u128(claimant);
        ClaimFilesRequest { claimant, sequence, add: files(add), remove: files(remove), ..Default::default() }
    }

    /// Aim: a file is claimed while any client renews it; a repeated request changes nothing, and a gap is told.
    #[test]
    fn claims_count_and_expire() {
        let start = Instant::now();
        let mut table = ClaimTable::new(1, BTreeMap::new(), start);
        let removal = request(1, 1, &[], &[2]);
        for each in
            [&request(1, 0, &[1, 2], &[]), &removal, &request(1, 2, &[2], &[]), &removal, &request(2, 0, &[1, 3], &[])]
        {
            assert_eq!(table.change(CONT, each, start).unwrap(), ClaimFilesReply::Renewed);
        }
        let all = files(&[1, 2, 3, 4]);
        assert_eq!(table.claimed(CONT, all.clone(), start), all[..3]);
        assert_eq!(table.claimed(Uuid::nil(), all.clone(), start), []);
        table.change(CONT, &request(1, 3, &[], &[]), start + LEASE / 2).unwrap();
        assert_eq!(table.claimed(CONT, all.clone(), start + LEASE), all[..2]);
        assert_eq!(table.change(CONT, &request(2, 1, &[], &[]), start + LEASE).unwrap(), ClaimFilesReply::Unknown);
    }

    /// Aim: a client at its limit gets no more, and can give some up.
    #[test]
    fn claims_are_limited() {
        let now = Instant::now();
        let mut table = ClaimTable::new(1, BTreeMap::new(), now);
        let numbers = Vec::from_iter(0..CLAIMS_OF_ONE_MAX as u64);
        assert_eq!(table.change(CONT, &request(1, 0, &numbers, &[]), now).unwrap_err().code(), Der::INVAL);
        for (sequence, some) in (0..).zip(numbers.chunks(BATCH)) {
            table.change(CONT, &request(1, sequence, some, &[]), now).unwrap();
        }
        let next = (CLAIMS_OF_ONE_MAX / BATCH) as u64;
        assert_eq!(table.change(CONT, &request(1, next, &[u64::MAX], &[]), now).unwrap_err().code(), Der::OVERFLOW);
        table.change(CONT, &request(1, next, &[], &[0]), now).unwrap();
        assert_eq!(table.claimed(CONT, files(&[0, 1, u64::MAX]), now), files(&[1]));
    }
}
