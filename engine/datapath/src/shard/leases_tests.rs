//! Tests of the lease table.

use super::*;
use daos_common::head::Seed;
use daos_common::ids::TYPE_BYTE_ARRAY;
use daos_common::oclass::ObjectClass;

const OBJECT: ObjectId = ObjectId { lo: 1, hi: 0 };
const ONE: User = User { cont: Uuid::from_u128(9), handle: Uuid::from_u128(1) };
const OTHER: User = User { handle: Uuid::from_u128(2), ..ONE };

struct Rig {
    leases: Leases,
    start: Instant,
    tokens: Cell<u64>,
}

impl Rig {
    fn new() -> Rig {
        Rig { leases: Leases::default(), start: Instant::now(), tokens: Cell::new(0) }
    }

    fn at(&self, ms: u64) -> Instant {
        self.start + Duration::from_millis(ms)
    }

    fn grant(&self, user: User, oid: ObjectId, mode: Mode, known: Option<Token>, ms: u64) -> Option<Token> {
        let fresh = Token(self.tokens.replace(self.tokens.get() + 1));
        self.leases.grant(user, Wanted { oid, mode, known, fresh, map_version: 1 }, self.at(ms))
    }

    fn write(&self, user: User, oid: ObjectId, ms: u64) -> Option<Instant> {
        self.leases.clear_way(user, oid, Access::Write, self.at(ms))
    }

    fn recalls(&self, user: User, ms: u64) -> Vec<Lease> {
        match self.leases.watch(user.handle, self.at(ms)) {
            Watch::Answer(recalls) => recalls,
            Watch::Wait(..) => Vec::new(),
        }
    }
}

/// Aim: a token lasts through expiry and the holder's own writes, and not through another's.
#[test]
fn tokens_end_with_foreign_writes() {
    let rig = Rig::new();
    let token = rig.grant(ONE, OBJECT, Mode::Shared, None, 0);
    assert_eq!(rig.write(ONE, OBJECT, 10), None);
    assert_eq!(rig.grant(ONE, OBJECT, Mode::Shared, token, 5000), token);
    assert_eq!(rig.write(OTHER, OBJECT, 6000), None);
    assert_eq!(rig.grant(ONE, OBJECT, Mode::Shared, token, 6100), None, "another has just written it");
    let next = rig.grant(ONE, OBJECT, Mode::Shared, token, 6250);
    assert!(next.is_some() && next != token);
}

/// Aim: a writer waits for the release of the current token, and nobody gets a lease meanwhile.
#[test]
fn writers_wait_for_a_release() {
    let rig = Rig::new();
    let stale = rig.grant(ONE, OBJECT, Mode::Shared, None, 0).unwrap();
    let token = rig.grant(ONE, OBJECT, Mode::Shared, None, 0).unwrap();
    let Watch::Wait(mut woken, _) = rig.leases.watch(ONE.handle, rig.at(1)) else { panic!("nothing is recalled") };
    assert_eq!(rig.write(OTHER, OBJECT, 100), Some(rig.at(1000)));
    assert_eq!(woken.try_recv(), Ok(Some(())));
    assert_eq!(rig.recalls(ONE, 101), [Lease { oid: OBJECT, token }]);
    assert_eq!(rig.grant(User { handle: Uuid::from_u128(3), ..ONE }, OBJECT, Mode::Shared, None, 900), None);
    rig.leases.release(ONE, &[Lease { oid: OBJECT, token: stale }]);
    assert!(rig.write(OTHER, OBJECT, 901).is_some());
    rig.leases.release(ONE, &[Lease { oid: OBJECT, token }]);
    assert_eq!(rig.write(OTHER, OBJECT, 902), None);
}

/// Aim: a holder that doesn't answer delays a writer for one term, and can't do so again soon.
#[test]
fn silent_holders_are_barred() {
    let (rig, second) = (Rig::new(), ObjectId { lo: 2, hi: 0 });
    rig.grant(ONE, OBJECT, Mode::Shared, None, 0).unwrap();
    assert!(rig.write(OTHER, OBJECT, 1).is_some());
    assert_eq!(rig.write(OTHER, OBJECT, 1000), None);
    assert_eq!(rig.grant(ONE, second, Mode::Shared, None, 9000), None);
    assert!(rig.grant(ONE, second, Mode::Shared, None, 11_000).is_some());
}

/// Aim: an exclusive lease on a head recalls the shared ones on its family, and keeps readers waiting.
#[test]
fn exclusive_leases() {
    let file = OBJECT.with_class(TYPE_BYTE_ARRAY, ObjectClass::from_name("RP_2G1").unwrap().id());
    let (rig, head) = (Rig::new(), head::of(Seed::from_hash_of(file).give_to(file)).unwrap());
    let shared = rig.grant(OTHER, head::family(head), Mode::Shared, None, 0).unwrap();
    assert!(!rig.leases.concerns(Access::Read));
    assert_eq!(rig.grant(ONE, head, Mode::Exclusive, None, 1), None);
    let recalled = rig.recalls(OTHER, 2);
    assert_eq!(recalled, [Lease { oid: head::family(head), token: shared }]);
    rig.leases.release(OTHER, &recalled);
    rig.grant(ONE, head, Mode::Exclusive, None, 10).unwrap();
    assert_eq!(rig.leases.clear_way(ONE, head, Access::Read, rig.at(11)), None);
    assert_eq!(rig.leases.clear_way(OTHER, head, Access::Read, rig.at(12)), Some(rig.at(1010)));
    rig.leases.release(ONE, &rig.recalls(ONE, 13));
    assert_eq!(rig.leases.clear_way(OTHER, head, Access::Read, rig.at(14)), None);
    assert_eq!(rig.grant(ONE, head, Mode::Exclusive, None, 100), None, "another has just read it");
}

/// Aim: forgotten leases hold up requests and rebuilds for one term, and then cost nothing.
#[test]
fn restarts_and_new_maps() {
    let rig = Rig::new();
    rig.leases.note_restart(rig.at(0));
    assert_eq!(rig.write(ONE, OBJECT, 1), Some(rig.at(1000)));
    assert!(!rig.leases.is_past(2, rig.at(999)));
    assert_eq!(rig.write(ONE, OBJECT, 1000), None);
    assert!(!rig.leases.concerns(Access::Write) && !rig.leases.concerns(Access::Read));
    rig.grant(ONE, OBJECT, Mode::Shared, None, 2000).unwrap();
    assert!(rig.leases.is_past(1, rig.at(2001)) && !rig.leases.is_past(2, rig.at(2999)));
    assert!(rig.leases.is_past(2, rig.at(3000)));
}

/// Aim: a full table refuses, and makes space only from leases that have expired.
#[test]
fn the_table_is_bounded() {
    let rig = Rig::new();
    let ask = |lo: usize, ms| rig.grant(ONE, ObjectId { lo: lo as u64, hi: 0 }, Mode::Shared, None, ms).is_some();
    assert!((0..RECORDS_MAX).all(|lo| ask(lo, 0)));
    assert!(!ask(RECORDS_MAX, 500));
    assert!(ask(7, 500), "a renewal needs no space");
    assert!(rig.write(OTHER, OBJECT, 600).is_some());
    assert!(ask(RECORDS_MAX, 1000));
}
