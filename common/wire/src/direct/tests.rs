//! The direct encoding beside serde's.

use super::*;
use crate::tx::{Precondition, TxGroups};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;
use std::fmt::Debug;

/// Numbers of every encoded length.
fn number() -> impl Strategy<Value = u64> {
    (any::<u64>(), 0..64).prop_map(|(bits, shift)| bits >> shift)
}

fn small() -> impl Strategy<Value = u32> {
    number().prop_map(|number| number as u32)
}

fn bytes() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![9 => vec(any::<u8>(), 0..20), 1 => vec(any::<u8>(), 120..140)]
}

fn uuid() -> impl Strategy<Value = Uuid> {
    any::<u128>().prop_map(Uuid::from_u128)
}

fn target() -> impl Strategy<Value = TxTarget> {
    (small(), small()).prop_map(|(rank, target)| TxTarget { rank: Rank(rank), target })
}

fn party() -> impl Strategy<Value = TxParty> {
    let group = (small(), small()).prop_map(|(number, needed)| TxGroup { number, needed });
    (target(), vec(group, 0..4)).prop_map(|(target, groups)| TxParty { target, groups: TxGroups::from(groups) })
}

fn shard() -> impl Strategy<Value = UnitOid> {
    (number(), number(), small(), any::<u16>()).prop_map(|(lo, hi, shard, layout)| UnitOid {
        oid: ObjectId { lo, hi },
        shard,
        layout,
    })
}

fn recxs() -> impl Strategy<Value = Vec<Recx>> {
    vec((number(), number()).prop_map(|(idx, nr)| Recx { idx, nr }), 0..3)
}

fn read() -> impl Strategy<Value = TxRead> {
    let scope = prop_oneof![
        Just(ReadScope::Object),
        bytes().prop_map(ReadScope::Dkey),
        (bytes(), bytes(), recxs()).prop_map(|(dkey, akey, recxs)| ReadScope::Akey { dkey, akey, recxs }),
        bytes().prop_map(|dkey| ReadScope::Presumed { dkey: dkey.into(), precondition: Precondition::Absent }),
    ];
    (shard(), scope).prop_map(|(oid, scope)| TxRead { oid, scope })
}

fn variant<T: DeserializeOwned + Debug>() -> impl Strategy<Value = T> {
    (0..8u8).prop_filter_map("no such variant", |number| postcard::from_bytes(&[number]).ok())
}

fn write() -> impl Strategy<Value = TxWrite> {
    let iod = (bytes(), variant(), number(), recxs(), number());
    let iod = iod.prop_map(|(akey, kind, size, recxs, flags)| Iod { akey: akey.into(), kind, size, recxs, flags });
    let update = (shard(), bytes(), number(), vec(iod, 0..3), bytes());
    let scheme = (variant(), small()).prop_map(|(kind, chunk_bytes)| Scheme { kind, chunk_bytes });
    let punch = (shard(), vec(bytes(), 0..2), vec(bytes(), 0..2), number());
    prop_oneof![
        update.prop_map(|(oid, dkey, flags, iods, data)| TxWrite::Update {
            oid,
            dkey: dkey.into(),
            flags,
            iods: iods.into(),
            data
        }),
        punch.prop_map(|(oid, dkeys, akeys, flags)| TxWrite::Punch { oid, dkeys, akeys, flags }),
        (scheme, bytes()).prop_map(|(scheme, bytes)| TxWrite::Sums(Sums { scheme, bytes: bytes.into() })),
        number().prop_map(TxWrite::Staged),
        Just(TxWrite::OutOfLine),
        Just(TxWrite::Elsewhere),
    ]
}

prop_compose! {
    fn header()(
        (pool, cont_handle, tx) in (uuid(), uuid(), uuid()),
        (session, read_epoch) in (number(), number()),
        (map_version, slot, sequence, read_version) in (small(), small(), small(), small()),
        waits in any::<bool>(),
    ) -> TxHeader {
        TxHeader { pool, cont_handle, map_version, tx, operation: OperationId { session, slot, sequence }, read_epoch, read_version, waits }
    }
}

/// A byte of a message, and what takes its place.
type Damage = (Index, Vec<u8>);

fn damages() -> impl Strategy<Value = Vec<Damage>> {
    let padded = (1..11usize, 0..3u8).prop_map(|(len, last)| [vec![0x80; len], vec![last]].concat());
    vec((any::<Index>(), prop_oneof![vec(any::<u8>(), 0..3), padded]), 24)
}

fn agrees<T: Put + Take + Serialize + DeserializeOwned + PartialEq + Debug>(value: &T, damages: &[Damage]) {
    let bytes = body::encode(value).unwrap();
    assert_eq!(encode(value), bytes);
    assert_eq!(take_body::<T>(&bytes).as_ref(), Some(value));
    for (at, instead) in damages {
        let at = at.index(bytes.len());
        for damaged in [&bytes[..at], &[&bytes[..at], instead, &bytes[at + 1..]].concat()] {
            assert_eq!(decode::<T>(damaged).ok(), body::decode::<T>(damaged).ok(), "{damaged:?}");
        }
    }
}

proptest! {
    /// Aim: a part has the same bytes both ways, and a damaged one is accepted only if serde reads the same from it.
    #[test]
    fn parts_agree(target in target(), reads in vec(read(), 0..3), writes in vec(write(), 0..6), damages in damages()) {
        agrees(&TxPart { target, reads, writes }, &damages);
    }

    /// Aim: a part whose last data was moved out of line is stored with all else that it had; a plain update without encoding it again.
    #[test]
    fn placed_parts_keep_the_rest(
        target in target(), reads in vec(read(), 0..2), before in vec(write(), 0..3), oid in shard(), key in bytes(), size in 1..20_000u64,
    ) {
        let iods = vec![Iod { akey: key[..].into(), kind: IodKind::Single, size, recxs: Vec::new(), flags: 0 }];
        let update = |len| [TxWrite::Update { oid, dkey: key[..].into(), flags: 0, iods: iods.clone().into(), data: vec![0x80; len] }];
        let part = |writes: [&[TxWrite]; 3]| TxPart { target, reads: reads.clone(), writes: writes.concat() };
        let (received, placed) = (part([&before, &[], &update(size as usize)]), part([&before, &[TxWrite::OutOfLine], &update(0)]));
        let stored: TxPart = body::decode_stored(&encode_placed(&placed, &encode(&received))).unwrap();
        let is_plain = reads.is_empty() && matches!(before[..], [] | [TxWrite::Sums(_)]);
        prop_assert_eq!(stored, if is_plain { part([&[TxWrite::OutOfLine], &before, &update(0)]) } else { placed });
    }

    /// Aim: a client's requests agree with serde too, whole and damaged.
    #[test]
    fn commits_agree(
        header in header(), parts in vec((party(), number()), 0..4), keys in [proptest::option::of(bytes()), proptest::option::of(bytes())],
        (leader, parity, bystanders) in (target(), vec(target(), 0..3), vec(target(), 0..3)), number in number(), damages in damages(),
    ) {
        let parts = parts.into_iter().map(|(TxParty { target, groups }, len)| TxPartPlace { target, len, groups }).collect();
        let [akey, mask] = keys;
        let (peek, unlink) = (akey.map(|akey| Peek { akey: akey.into(), bytes: number }), mask.map(|mask| Unlink { mask, except: Vec::new() }));
        let is_resent = number % 2 == 1;
        agrees(&TxCommitRequest { header: header.clone(), parts, peek, unlink, is_resent }, &damages);
        agrees(&TxColumnRequest { header, leader, parity, bystanders, cell_records: number, is_resent }, &damages);
    }

    /// Aim: the same of a prepare, in both its forms, and of its reply.
    #[test]
    fn prepares_agree(
        header in header(), leader in party(), attempt in number(), participants in vec(party(), 0..4), heard in vec(uuid(), 0..3),
        committed in vec((uuid(), number()), 0..3), (is_deferred, is_parallel) in any::<(bool, bool)>(), damages in damages(),
    ) {
        let shared = TxPrepareOf { header: &header, leader: &leader, attempt, participants: &participants, is_deferred, is_parallel };
        let sent = SharedPrepare::new(&shared).with(&heard, &committed);
        let request = TxPrepareRequest { header, leader, attempt, participants, heard, committed, is_deferred, is_parallel };
        prop_assert_eq!(sent, body::encode(&request).unwrap());
        agrees(&request, &damages);
        agrees(&TxEpochReply { epoch: attempt }, &damages);
    }
}
