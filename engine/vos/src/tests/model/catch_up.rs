//! A store that was away catches up by the outlines of dkeys, and then shows the same as its source.

use super::Run;
use crate::tests::audit::audit;
use crate::tests::env;
use crate::{Aggregation, Comparison, Decision, Discard, Versions};
use daos_common::{Epoch, OperationId, UnitOid};
use daos_wire::tx::TxWrite;
use rand::RngExt;
use uuid::Uuid;

struct Pair {
    source: Run,
    copy: Run,
    now: Epoch,
    snapshots: Vec<Epoch>,
    /// Dkeys that a catch-up has left alone.
    kept: usize,
}

fn aggregate(run: &Run, snapshots: &[Epoch], until: Epoch) {
    let ends = Vec::from_iter(snapshots.iter().copied().filter(|epoch| *epoch < until).chain([until]));
    let mut pass = ends.windows(2).fold(Aggregation::new(0..=ends[0]), |pass, pair| pass.and(pair[0] + 1..=pair[1]));
    while !run.cont.aggregate(&mut pass, 50).unwrap() {}
}

fn discard(run: &Run, mut pass: Discard) {
    while !run.cont.discard(&mut pass, 3).unwrap() {}
}

impl Pair {
    /// Punches of objects are rare, since they end all comparing.
    fn random_writes(&mut self) -> Vec<TxWrite> {
        loop {
            let writes = self.source.random_writes();
            if !matches!(&writes[0], TxWrite::Punch { dkeys, .. } if dkeys.is_empty())
                || self.source.rng.random_bool(0.1)
            {
                return writes;
            }
        }
    }

    fn change(&mut self, with_copy: bool) {
        let (writes, dice) = (self.random_writes(), self.source.rng.random_range(0..40));
        self.now += 1;
        match dice {
            0 => self.snapshots.push(self.now),
            1 => self.snapshots.retain(|_| self.source.rng.random()),
            2..6 => aggregate(&self.source, &self.snapshots, self.now),
            6 if with_copy => aggregate(&self.copy, &self.snapshots, self.now),
            6 => self
                .snapshots
                .last()
                .iter()
                .for_each(|to| discard(&self.source, Discard::new(**to, self.now, |_, _| false))),
            _ => {
                let outcome = self.source.store(self.now, writes.clone(), self.source.cont.out_of_line());
                assert!(!with_copy || self.copy.store(self.now, writes, self.copy.cont.out_of_line()) == outcome);
            }
        }
    }

    /// The copy leaves without a prepared punch, but with later writes. The source commits it afterwards, by a clock that is behind.
    fn leave_before_resync(&mut self) -> Epoch {
        let is_of_akey = |writes: &Vec<_>| matches!(&writes[0], TxWrite::Punch { akeys, .. } if !akeys.is_empty());
        let punch = std::iter::repeat_with(|| self.source.random_writes()).find(is_of_akey).unwrap();
        let tx = Uuid::from_u128(self.now.into());
        let epoch = self.now + 1;
        self.source.cont.dtx().prepare(tx, epoch, b"", &punch).unwrap();
        let whole_until = epoch + 30;
        self.now = whole_until + 10;
        for at in epoch + 1..=self.now {
            let writes = self.random_writes();
            if self.source.store(at, writes.clone(), self.source.cont.out_of_line()).is_ok() && at <= whole_until {
                self.copy.store(at, writes, self.copy.cont.out_of_line()).unwrap();
            }
        }
        let decision = Decision { tx, epoch, operation: OperationId::NONE, body: None, found_at: whole_until + 1 };
        assert!(self.source.cont.dtx().commit_decided(&decision, &punch).unwrap());
        whole_until
    }

    fn stale_dkeys(&mut self, oid: UnitOid, whole_until: Epoch) -> Option<Vec<Vec<u8>>> {
        let comparison = Comparison { order: oid.oid.dkey_order(), whole_until, is_replica: self.source.rng.random() };
        let (mut stale, mut kept, mut from) = (Vec::new(), 0, None::<Vec<u8>>);
        loop {
            let [own, source] = [&self.copy, &self.source].map(|run| [run.cont.outline(oid, from.as_deref()).unwrap()]);
            let compared = comparison.compare(&own, &source).unwrap()?;
            stale.extend(compared.stale);
            (kept, from) = (kept + compared.kept, compared.next);
            if from.is_none() {
                self.kept += kept;
                return (kept > 0).then_some(stale);
            }
        }
    }

    fn catch_up(&mut self, whole_until: Epoch) {
        let listed = self.source.cont.objects(None, 100).unwrap();
        for oid in self.source.oids.clone() {
            let stale = self.stale_dkeys(oid, whole_until);
            discard(&self.copy, Discard::object(oid, self.now).of_dkeys(stale.clone()));
            self.copy.replay(&self.source, oid, Versions::new(oid, self.now).of_dkeys(stale));
            if let Some((_, changed)) = listed.iter().find(|(other, _)| *other == oid) {
                self.copy.take_times(&self.source, oid, *changed, self.now, &self.snapshots);
            }
        }
    }
}

/// Aim: replacing only the stale dkeys misses no write, dropped punch, rollback or resync, now or in a snapshot.
#[test]
fn stale_dkeys_are_found() {
    let (first, mut kept) = (daos_seeds::seed(), 0);
    for seed in first..first + env("VOS_RUNS", 12) {
        println!("SEED={seed} VOS_RUNS=1");
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        // Of format 9.
        let [source, copy] =
            dirs.each_ref().map(|dir| Run::of_size(dir.path(), seed % (1 << 60) * 3 + 1, 4 << 20, 16 << 20));
        let mut pair = Pair { source, copy, now: 1, snapshots: Vec::new(), kept };
        for round in 0..12 {
            (0..40).for_each(|_| pair.change(true));
            let whole_until = if round % 4 == 3 { pair.leave_before_resync() } else { pair.now - round % 3 };
            (0..20).for_each(|_| pair.change(false));
            pair.catch_up(whole_until);
            audit(&pair.copy.pool);
            for &epoch in pair.snapshots.iter().chain(&[Epoch::MAX]) {
                assert_eq!(pair.copy.contents(epoch), pair.source.contents(epoch), "round {round}, at {epoch}");
                assert_eq!(pair.copy.times(epoch), pair.source.times(epoch), "round {round}, at {epoch}");
            }
        }
        kept = pair.kept;
    }
    assert!(kept > 0, "every object was replaced as a whole");
}
