//! The locks of one file, and the rules of fcntl(2) for them.
//!
//! Stored as, little endian:
//!
//! | offset | type | field |
//! |---|---|---|
//! | 0 | u32 | version 1 |
//! | 4 | u32 | number of locks |
//! | 8 + 48 i | u64 ×2 | session, an object id: low, high |
//! | 24 + 48 i | u64 | owner |
//! | 32 + 48 i | u64 ×2 | first and last byte |
//! | 48 + 48 i | u32 | 1 shared, 2 exclusive |
//! | 52 + 48 i | u32 | process id |

use daos_common::ObjectId;

/// Longest stored form.
pub const BYTES_MAX: usize = 32 << 10;
const HEAD_BYTES: usize = 8;
const LOCK_BYTES: usize = 48;
const VERSION: u32 = 1;

/// A lock on a range of bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Lock {
    /// Who has it, as the mount that it is held through names owners.
    pub owner: u64,
    /// First byte.
    pub first: u64,
    /// Last byte; `u64::MAX` for all there will be.
    pub last: u64,
    /// Nobody else may have a lock in the range; else nobody else may have an exclusive one.
    pub exclusive: bool,
    /// Process to tell who asks.
    pub pid: u32,
}

/// The locks of a file with the sessions that hold them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Table(Vec<(ObjectId, Lock)>);

impl Lock {
    fn touches(&self, first: u64, last: u64) -> bool {
        self.first <= last && first <= self.last
    }
}

impl Table {
    /// Whether there is no lock.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Each lock with its session.
    pub fn iter(&self) -> impl Iterator<Item = (ObjectId, Lock)> {
        self.0.iter().copied()
    }

    /// A lock of somebody else that does not go together with `wanted`.
    pub fn blocker(&self, session: ObjectId, wanted: &Lock) -> Option<(ObjectId, Lock)> {
        let blocks = |(holder, lock): &&(ObjectId, Lock)| {
            (*holder, lock.owner) != (session, wanted.owner)
                && lock.touches(wanted.first, wanted.last)
                && (lock.exclusive || wanted.exclusive)
        };
        self.0.iter().find(blocks).copied()
    }

    /// Gives an owner a lock in place of what it has in the range; joins it with those of the same kind beside it.
    pub fn put(&mut self, session: ObjectId, mut lock: Lock) {
        self.clear(session, lock.owner, lock.first, lock.last);
        self.0.retain(|(holder, other)| {
            let joins = (*holder, other.owner, other.exclusive) == (session, lock.owner, lock.exclusive)
                && other.touches(lock.first.saturating_sub(1), lock.last.saturating_add(1));
            if joins {
                (lock.first, lock.last) = (lock.first.min(other.first), lock.last.max(other.last));
            }
            !joins
        });
        self.0.push((session, lock));
    }

    /// Takes a range from an owner's locks; what is left of one on both sides becomes two.
    pub fn clear(&mut self, session: ObjectId, owner: u64, first: u64, last: u64) {
        let mut left = Vec::with_capacity(self.0.len() + 1);
        for (holder, lock) in self.0.drain(..) {
            if (holder, lock.owner) != (session, owner) || !lock.touches(first, last) {
                left.push((holder, lock));
                continue;
            }
            if lock.first < first {
                left.push((holder, Lock { last: first - 1, ..lock }));
            }
            if lock.last > last {
                left.push((holder, Lock { first: last + 1, ..lock }));
            }
        }
        self.0 = left;
    }

    /// Takes all locks of a session away.
    pub fn drop_session(&mut self, session: ObjectId) {
        self.0.retain(|(holder, _)| *holder != session);
    }

    /// The stored form; `None`: too many locks.
    pub fn pack(&self) -> Option<Vec<u8>> {
        let mut bytes = Vec::with_capacity(HEAD_BYTES + self.0.len() * LOCK_BYTES);
        bytes.extend(VERSION.to_le_bytes());
        bytes.extend((self.0.len() as u32).to_le_bytes());
        for (session, lock) in &self.0 {
            for word in [session.lo, session.hi, lock.owner, lock.first, lock.last] {
                bytes.extend(word.to_le_bytes());
            }
            bytes.extend((1 + u32::from(lock.exclusive)).to_le_bytes());
            bytes.extend(lock.pid.to_le_bytes());
        }
        (bytes.len() <= BYTES_MAX).then_some(bytes)
    }

    /// From the stored form; nothing stored is no locks. `None`: damaged, or of another version.
    pub fn unpack(bytes: &[u8]) -> Option<Table> {
        if bytes.is_empty() {
            return Some(Table::default());
        }
        let half = |at: usize| Some(u32::from_le_bytes(bytes.get(at..at + 4)?.try_into().ok()?));
        let word = |at: usize| Some(u64::from_le_bytes(bytes.get(at..at + 8)?.try_into().ok()?));
        let count = half(4)? as usize;
        if half(0)? != VERSION || bytes.len() != HEAD_BYTES + count.checked_mul(LOCK_BYTES)? {
            return None;
        }
        let lock = |at: usize| {
            let session = ObjectId { lo: word(at)?, hi: word(at + 8)? };
            let (owner, first, last) = (word(at + 16)?, word(at + 24)?, word(at + 32)?);
            Some((session, Lock { owner, first, last, exclusive: half(at + 40)? == 2, pid: half(at + 44)? }))
        };
        (0..count).map(|number| lock(HEAD_BYTES + number * LOCK_BYTES)).collect::<Option<Vec<_>>>().map(Table)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: ObjectId = ObjectId { lo: 1, hi: 0 };
    const THERE: ObjectId = ObjectId { lo: 2, hi: 0 };

    fn lock(owner: u64, first: u64, last: u64, exclusive: bool) -> Lock {
        Lock { owner, first, last, exclusive, pid: 7 }
    }

    /// Aim: shared locks go together, exclusive ones with nobody else's; the same owner number in another session is
    /// somebody else.
    #[test]
    fn conflicts() {
        let mut table = Table::default();
        table.put(HERE, lock(1, 0, 9, false));
        assert_eq!(table.blocker(THERE, &lock(1, 5, 5, false)), None);
        assert_eq!(table.blocker(THERE, &lock(1, 9, 20, true)), Some((HERE, lock(1, 0, 9, false))));
        assert_eq!(table.blocker(THERE, &lock(1, 10, 20, true)), None);
        assert_eq!(table.blocker(HERE, &lock(1, 0, u64::MAX, true)), None);
        table.drop_session(HERE);
        assert!(table.is_empty());
    }

    /// Aim: after any sequence of locks and releases each byte has the lock that a byte-by-byte model says; the stored
    /// form reads back the same, and neighbours of one kind are joined.
    #[test]
    fn model() {
        let seed = daos_seeds::seed() | 1;
        println!("seed {seed}");
        let mut random = seed;
        let mut next = |limit: u64| {
            random ^= random << 13;
            random ^= random >> 7;
            random ^= random << 17;
            random % limit
        };
        let mut table = Table::default();
        let mut model = [[0u8; 32]; 3];
        for _ in 0..20_000 {
            let (owner, first) = (next(3), next(32));
            let last = first + next(32 - first);
            let kind = next(3) as u8;
            if kind == 0 {
                table.clear(HERE, owner, first, last);
            } else {
                table.put(HERE, lock(owner, first, last, kind == 2));
            }
            model[owner as usize][first as usize..=last as usize].fill(kind);
            for (owner, bytes) in model.iter().enumerate() {
                for (at, kind) in bytes.iter().enumerate() {
                    let at = at as u64;
                    let found: Vec<u8> = table
                        .0
                        .iter()
                        .filter(|(_, lock)| lock.owner == owner as u64 && lock.touches(at, at))
                        .map(|(_, lock)| 1 + u8::from(lock.exclusive))
                        .collect();
                    assert_eq!(found, if *kind == 0 { vec![] } else { vec![*kind] }, "owner {owner} byte {at}");
                }
                let runs = bytes.chunk_by(|a, b| a == b).filter(|run| run[0] != 0).count();
                assert_eq!(table.0.iter().filter(|(_, lock)| lock.owner == owner as u64).count(), runs);
            }
            assert_eq!(Table::unpack(&table.pack().unwrap()), Some(table.clone()));
        }
    }

    /// Aim: damaged tables are refused.
    #[test]
    fn damaged() {
        let mut table = Table::default();
        table.put(HERE, lock(1, 0, u64::MAX, true));
        let bytes = table.pack().unwrap();
        assert_eq!(Table::unpack(&bytes[..bytes.len() - 1]), None);
        assert_eq!(Table::unpack(&[2, 0, 0, 0, 0, 0, 0, 0]), None);
        assert_eq!(Table::unpack(&[1, 0, 0, 0, 0xff, 0xff, 0xff, 0xff]), None);
        assert_eq!(Table::unpack(&[]), Some(Table::default()));
    }
}
