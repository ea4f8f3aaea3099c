//! Distributed transactions over the two targets of an engine: conflicts, resends, waiting readers and writers, and
//! crashes between the steps. The test plays the client, and where one died, the leader.

use super::data::write_nvme;
use super::world::{POOL, World, code, header, operation};
use daos_common::checksum::{Kind, Scheme, Sums};
use daos_common::props::co;
use daos_common::props::{Prop, PropValue};
use daos_common::{Der, Epoch, Iod, IodKind, OperationId, Rank, Result, flags, hlc};
use daos_datapath::storage::directory::Storage;
use daos_fabric::Access;
use daos_vos::{Aggregation, Durability, VosPool};
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::direct::encode_parts;
use daos_wire::object::{DataPath, ObjFetchReply, ObjFetchRequest, ObjUpdateReply, ObjUpdateRequest};
use daos_wire::pool::{TargetSpaceReply, TargetSpaceRequest};
use daos_wire::tx::{
    ReadScope, TxCommitReply, TxCommitRequest, TxDecideRequest, TxEpochReply, TxEpochRequest, TxGroup, TxHeader,
    TxOutcome, TxPart, TxPartPlace, TxParty, TxPrepareRequest, TxRead, TxStageRequest, TxStatusReply, TxStatusRequest,
    TxTarget, TxWrite,
};
use uuid::Uuid;

const OBJECT: u64 = 40;
/// Bytes of a value that belongs on the data tier.
const LARGE: usize = 10_000;

/// A replicated group.
fn group_of(number: u32) -> TxGroup {
    TxGroup { number, needed: 1 }
}

fn iod(size: usize) -> Iod {
    Iod { akey: b"a".into(), kind: IodKind::Single, size: size as u64, recxs: Vec::new(), flags: 0 }
}

fn target(index: u32) -> TxTarget {
    TxTarget { rank: Rank(0), target: index }
}

fn part(handle: Uuid, index: u32, reads: &[&str], writes: &[(&str, &str)]) -> TxPart {
    let oid = header(handle, OBJECT).oid;
    let reads = reads.iter().map(|dkey| TxRead { oid, scope: ReadScope::Dkey(dkey.as_bytes().to_vec()) }).collect();
    let writes = writes.iter().map(|(dkey, value)| TxWrite::Update {
        oid,
        dkey: dkey.as_bytes().to_vec().into(),
        flags: 0,
        iods: vec![iod(value.len())].into(),
        data: value.as_bytes().to_vec(),
    });
    TxPart { target: target(index), reads, writes: writes.collect() }
}

fn tx_header(handle: Uuid, tx: Uuid, read_epoch: Epoch) -> TxHeader {
    let operation = OperationId { session: tx.as_u64_pair().0 | 1, slot: 0, sequence: 1 };
    let read_version = u32::from(read_epoch != 0);
    TxHeader { pool: POOL, cont_handle: handle, map_version: 1, tx, operation, read_epoch, read_version, waits: false }
}

fn commit(world: &World, handle: Uuid, tx: Uuid, read_epoch: Epoch, parts: Vec<TxPart>) -> Result<Epoch> {
    let context = 1 + parts[0].target.target as usize;
    let parts = parts.into_iter().enumerate().map(|(group, part)| (part, vec![group_of(group as u32)].into()));
    let (parts, payload) = encode_parts(parts);
    let body = wire::encode(&TxCommitRequest {
        unlink: None,
        header: tx_header(handle, tx, read_epoch),
        parts,
        peek: None,
        is_resent: false,
    })
    .unwrap();
    let reply = world.send(context, Opcode::TxCommit as u16, body, &[&payload])?;
    Ok(wire::decode::<TxCommitReply>(reply.body())?.epoch)
}

/// Prepares for the leader `leader`; reads were at `at.0`, and this is try `at.1`.
fn prepare(world: &World, handle: Uuid, tx: Uuid, leader: u32, at: (Epoch, Epoch), part: &TxPart) -> Result<Epoch> {
    let context = 1 + part.target.target as usize;
    let request = TxPrepareRequest {
        header: tx_header(handle, tx, at.0),
        leader: TxParty { target: target(leader), groups: vec![group_of(0)].into() },
        attempt: at.1,
        participants: vec![TxParty { target: part.target, groups: vec![group_of(1)].into() }],
        heard: Vec::new(),
        committed: Vec::new(),
        is_deferred: false,
        is_parallel: false,
    };
    let body = wire::encode(&request).unwrap();
    let reply = world.send(context, Opcode::TxPrepare as u16, body, &[&wire::encode(part).unwrap()])?;
    Ok(wire::decode::<TxEpochReply>(reply.body())?.epoch)
}

fn tell(world: &World, index: u32, cont: Uuid, tx: Uuid, attempt: Epoch, outcome: TxOutcome) -> Result<()> {
    let request = TxDecideRequest { pool: POOL, cont, tx, attempt, outcome, found_at: 0 };
    world.ask(1 + index as usize, Opcode::TxDecide, &request)
}

fn ask_outcome(world: &World, index: u32, cont: Uuid, tx: Uuid) -> TxOutcome {
    let request = TxStatusRequest { pool: POOL, cont, tx, placed_by: None, lost_in: 0, resumed: 0, fence: None };
    world.ask::<_, TxStatusReply>(1 + index as usize, Opcode::TxStatus, &request).unwrap().outcome
}

fn epoch(world: &World, handle: Uuid, index: u32) -> Epoch {
    let request = TxEpochRequest { pool: POOL, cont_handle: handle };
    world.ask::<_, TxEpochReply>(1 + index as usize, Opcode::TxEpoch, &request).unwrap().epoch
}

fn put(world: &World, handle: Uuid, index: u32, dkey: &str, value: &str) -> Result<Epoch> {
    let request = ObjUpdateRequest {
        header: header(handle, OBJECT),
        operation: operation(),
        dkey: dkey.as_bytes().to_vec().into(),
        iods: vec![iod(value.len())].into(),
        data: DataPath::Inline,
        sums: None,
    };
    let body = wire::encode(&request).unwrap();
    let reply = world.send(1 + index as usize, Opcode::ObjUpdate as u16, body, &[value.as_bytes()])?;
    Ok(wire::decode::<ObjUpdateReply>(reply.body())?.epoch)
}

fn get(world: &World, handle: Uuid, index: u32, dkey: &str, at: Epoch) -> Result<String> {
    let mut head = header(handle, OBJECT);
    (head.epoch, head.flags) = (at, if at == 0 { 0 } else { flags::IN_TRANSACTION });
    let dkey = dkey.as_bytes().to_vec();
    let request = ObjFetchRequest {
        header: head,
        dkey: dkey.into(),
        iods: vec![iod(0)].into(),
        data: DataPath::Inline,
        rooms: vec![LARGE as u64].into(),
        verify: false,
    };
    let reply = world.send(1 + index as usize, Opcode::ObjFetch as u16, wire::encode(&request).unwrap(), &[])?;
    let size = wire::decode::<ObjFetchReply>(reply.body())?.iods[0].size as usize;
    Ok(String::from_utf8_lossy(&reply.payload()[..size]).into_owned())
}

fn container(world: &World, pool_handle: Uuid) -> Uuid {
    world.open_cont(pool_handle, "box", flags::OPEN_RO).unwrap().1.cont
}

/// Aim: a transaction on one target takes effect whole, is refused when what it read has changed, and a resend, also
/// after a restart of the engine, gets the first answer.
#[test]
fn on_one_target() {
    let (mut world, _, handle) = World::ready_to_write(0, |_| None);
    put(&world, handle, 0, "x", "1").unwrap();
    let read = epoch(&world, handle, 0);
    assert_eq!(get(&world, handle, 0, "x", read).unwrap(), "1");
    let tx = Uuid::new_v4();
    let parts = vec![part(handle, 0, &["x", "y"], &[("x", "2"), ("y", "3"), ("y", "4")])];
    let done = commit(&world, handle, tx, read, parts.clone()).unwrap();
    assert!(done > read);
    assert_eq!(
        (get(&world, handle, 0, "x", 0).unwrap(), get(&world, handle, 0, "y", 0).unwrap()),
        ("2".into(), "4".into())
    );
    assert_eq!(get(&world, handle, 0, "x", read).unwrap(), "1");
    assert_eq!(commit(&world, handle, tx, read, parts.clone()).unwrap(), done, "a resend");
    // Another transaction that read before it, and one that read what is not there and came to be.
    let late = vec![part(handle, 0, &["y"], &[("z", "5")])];
    assert_eq!(code(commit(&world, handle, Uuid::new_v4(), read, late)), Der::TX_RESTART);
    assert_eq!(get(&world, handle, 0, "z", 0).unwrap(), "");
    world.stop();
    world.start();
    let again = vec![part(handle, 0, &["x", "y"], &[("x", "2"), ("y", "3"), ("y", "4")])];
    assert_eq!(commit(&world, handle, tx, read, again).unwrap(), done, "a resend after a restart");
}

/// Aim: over two targets all or nothing; a conflict at either is the end of it, and leaves no key locked.
#[test]
fn on_two_targets() {
    let (world, pool_handle, handle) = World::ready_to_write(0, |_| None);
    let read = epoch(&world, handle, 0);
    let tx = Uuid::new_v4();
    let parts = |a: &str, b: &str| vec![part(handle, 0, &["a"], &[("a", a)]), part(handle, 1, &["b"], &[("b", b)])];
    let done = commit(&world, handle, tx, read, parts("1", "2")).unwrap();
    assert_eq!(
        (get(&world, handle, 0, "a", 0).unwrap(), get(&world, handle, 1, "b", 0).unwrap()),
        ("1".into(), "2".into())
    );
    assert_eq!(get(&world, handle, 1, "b", done - 1).unwrap(), "");
    assert_eq!(get(&world, handle, 1, "b", done).unwrap(), "2");
    assert_eq!(commit(&world, handle, tx, read, parts("1", "2")).unwrap(), done, "a resend");
    assert_eq!(code(commit(&world, handle, Uuid::new_v4(), read, parts("8", "9"))), Der::TX_RESTART);
    // A conflict at the participant alone.
    let read = epoch(&world, handle, 0);
    put(&world, handle, 1, "b", "3").unwrap();
    let aborted = Uuid::new_v4();
    assert_eq!(code(commit(&world, handle, aborted, read, parts("8", "9"))), Der::TX_RESTART);
    assert_eq!(
        (get(&world, handle, 0, "a", 0).unwrap(), get(&world, handle, 1, "b", 0).unwrap()),
        ("1".into(), "3".into())
    );
    let cont = container(&world, pool_handle);
    assert_eq!(ask_outcome(&world, 0, cont, aborted), TxOutcome::Aborted);
    assert_eq!(ask_outcome(&world, 0, cont, tx), TxOutcome::Committed(done));
    put(&world, handle, 0, "a", "4").unwrap();
    // Tried again at a new epoch it passes.
    let read = epoch(&world, handle, 1);
    commit(&world, handle, Uuid::new_v4(), read, parts("8", "9")).unwrap();
    assert_eq!(
        (get(&world, handle, 0, "a", 0).unwrap(), get(&world, handle, 1, "b", 0).unwrap()),
        ("8".into(), "9".into())
    );
}

/// Aim: while a part is prepared, writers and readers of its keys wait, readers before it do not, transactions are
/// refused; a leader that knows nothing means "aborted"; a late abort of an earlier try undoes no later one.
#[test]
fn prepared_parts_hold_their_keys() {
    let (world, pool_handle, handle) = World::ready_to_write(0, |_| None);
    let cont = container(&world, pool_handle);
    put(&world, handle, 1, "p", "old").unwrap();
    let before = epoch(&world, handle, 1);
    // Nobody leads this one: the participant asks, and hears that it is aborted. Until then the key is held.
    let tx = Uuid::new_v4();
    let wanted = part(handle, 1, &["q"], &[("p", "new")]);
    let prepared = prepare(&world, handle, tx, 0, (before, 10), &wanted).unwrap();
    assert!(prepared > before);
    assert_eq!(get(&world, handle, 1, "p", before).unwrap(), "old", "no wait before its epoch");
    assert_eq!(get(&world, handle, 1, "p", 0).unwrap(), "old", "after the wait");
    put(&world, handle, 1, "q", "1").unwrap();
    // What it read has changed now.
    assert_eq!(code(prepare(&world, handle, tx, 0, (before, 20), &wanted)), Der::TX_RESTART);
    // Led by the test, in the name of a target that isn't there: held until the word comes.
    let tx = Uuid::new_v4();
    let now = epoch(&world, handle, 1);
    let prepared = prepare(&world, handle, tx, 9, (now, 10), &wanted).unwrap();
    for (reads, writes) in [(vec!["p"], vec![("r", "1")]), (vec![], vec![("q", "1")]), (vec![], vec![("p", "1")])] {
        let other = vec![part(handle, 1, &reads, &writes)];
        let now = epoch(&world, handle, 1);
        assert_eq!(code(commit(&world, handle, Uuid::new_v4(), now, other)), Der::TX_RESTART);
    }
    commit(&world, handle, Uuid::new_v4(), now, vec![part(handle, 1, &["q"], &[("r", "1")])]).unwrap();
    // The word is of the try that it is of.
    prepare(&world, handle, tx, 9, (now, 20), &wanted).unwrap();
    tell(&world, 1, cont, tx, 10, TxOutcome::Aborted).unwrap();
    assert_eq!(code(prepare(&world, handle, tx, 9, (now, 15), &wanted)), Der::INPROGRESS);
    assert_eq!(code(prepare(&world, handle, tx, 0, (now, 30), &wanted)), Der::INPROGRESS, "another leader");
    let committed = prepared + 5;
    tell(&world, 1, cont, tx, 20, TxOutcome::Committed(committed)).unwrap();
    assert_eq!(get(&world, handle, 1, "p", 0).unwrap(), "new");
    assert_eq!(get(&world, handle, 1, "p", committed - 1).unwrap(), "old");
    assert!(put(&world, handle, 1, "p", "newer").unwrap() > committed);
    // A word that comes twice, and a prepare that comes after it: nothing is done twice, and no key stays held.
    tell(&world, 1, cont, tx, 20, TxOutcome::Committed(committed)).unwrap();
    let late = prepare(&world, handle, tx, 9, (0, 20), &part(handle, 1, &[], &[("p", "new")]));
    assert_eq!(code(late), Der::INPROGRESS);
    tell(&world, 1, cont, tx, 20, TxOutcome::Committed(committed)).unwrap();
    assert_eq!(get(&world, handle, 1, "p", 0).unwrap(), "newer");
}

/// Aim: a participant that was restarted holds its promise: committed by its leader, which died before it told, and
/// aborted by one that died before it decided.
#[test]
fn promises_survive_restarts() {
    let (mut world, pool_handle, handle) = World::ready_to_write(0, |_| None);
    let cont = container(&world, pool_handle);
    for dkey in ["kept", "lost"] {
        put(&world, handle, 1, dkey, "old").unwrap();
    }
    let (kept, lost) = (Uuid::new_v4(), Uuid::new_v4());
    let epoch = epoch(&world, handle, 0);
    world.stop();
    let open = |index: u32| {
        let path = Storage::target_path(&world.dir.path().join("scm").join(POOL.to_string()), index);
        VosPool::open(&path, Durability::Process).unwrap()
    };
    {
        // What the participant kept, and what the leader did before it died: decided one, told nobody.
        let (leader, participant) = (open(0), open(1));
        let prepared = participant.container(cont, false).unwrap();
        for (tx, dkey) in [(kept, "kept"), (lost, "lost")] {
            let part = part(handle, 1, &[], &[(dkey, "new")]);
            let party = |index| TxParty { target: target(index), groups: vec![group_of(index)].into() };
            // Leader, participants, version of the map, operation.
            let promise = (party(0), vec![party(1)], 1u32, OperationId::NONE);
            let body = wire::encode(&(promise, wire::encode(&part).unwrap())).unwrap();
            prepared.dtx().prepare(tx, epoch, &body, &part.writes).unwrap();
        }
        let own = part(handle, 0, &[], &[("own", "mine")]);
        // Who else has to hear.
        let others = wire::encode(&(0u8, vec![target(1)])).unwrap();
        leader.container(cont, true).unwrap().dtx().decide(kept, epoch, &others, &own.writes).unwrap();
    }
    world.start();
    assert_eq!(get(&world, handle, 1, "kept", 0).unwrap(), "new");
    assert_eq!(get(&world, handle, 1, "lost", 0).unwrap(), "old");
    assert_eq!(get(&world, handle, 0, "own", 0).unwrap(), "mine");
    put(&world, handle, 1, "lost", "newer").unwrap();
    assert_eq!(get(&world, handle, 1, "kept", epoch).unwrap(), "new");
    assert_eq!(ask_outcome(&world, 0, cont, kept), TxOutcome::Committed(epoch));
    assert_eq!(ask_outcome(&world, 0, cont, lost), TxOutcome::Aborted);
}

/// Aim: large values are on the data tier: of a leader's part, of a participant's, and of a promise that was made before a
/// restart; one that was not kept takes no space.
#[test]
fn large_values() {
    let (mut world, pool_handle, handle) = World::ready_to_write(64 << 20, write_nvme);
    let cont = container(&world, pool_handle);
    let free = |world: &World| -> Vec<u64> {
        let reply: TargetSpaceReply =
            world.ask(0, Opcode::PoolTargetQuery, &TargetSpaceRequest { pool: POOL, handle: None }).unwrap();
        reply.targets.iter().map(|tiers| tiers[1].free).collect()
    };
    let used = |units: [u64; 2], since: &[u64]| {
        since.iter().zip(units).map(|(free, units)| free - units * 4096).collect::<Vec<_>>()
    };
    let (one, two, small) = ("1".repeat(LARGE), "2".repeat(LARGE), "s");
    let before = free(&world);
    let parts =
        vec![part(handle, 0, &[], &[("x", &one), ("y", small)]), part(handle, 1, &[], &[("x", &two), ("y", small)])];
    commit(&world, handle, Uuid::new_v4(), 0, parts).unwrap();
    let units = LARGE.div_ceil(4096) as u64;
    let (kept, lost) = (Uuid::new_v4(), Uuid::new_v4());
    let prepared = prepare(&world, handle, kept, 9, (0, 10), &part(handle, 1, &[], &[("x", &one)])).unwrap();
    prepare(&world, handle, lost, 9, (0, 10), &part(handle, 1, &[], &[("z", &one)])).unwrap();
    assert_eq!(free(&world), used([units, 3 * units], &before));
    world.stop();
    world.start();
    assert_eq!(free(&world), used([units, 3 * units], &before));
    tell(&world, 1, cont, kept, 10, TxOutcome::Committed(prepared)).unwrap();
    assert_eq!(code(tell(&world, 1, cont, kept, 10, TxOutcome::Aborted)), Der::STALE);
    // The restart has lost the number of the attempt, so an abort counts only once the leader has repeated that.
    assert_eq!(code(tell(&world, 1, cont, lost, 10, TxOutcome::Aborted)), Der::INPROGRESS);
    prepare(&world, handle, lost, 9, (0, 10), &part(handle, 1, &[], &[("z", &one)])).unwrap();
    tell(&world, 1, cont, lost, 10, TxOutcome::Aborted).unwrap();
    let read = |index, dkey| get(&world, handle, index, dkey, 0).unwrap();
    assert!(read(0, "x") == one && read(1, "x") == one && read(1, "z").is_empty());
    assert_eq!([read(0, "y"), read(1, "y")], [small, small]);
    assert_eq!(free(&world), used([units, 2 * units], &before));
}

/// Has target 1 read a value of dkey `x` for an operation; the part that names it.
fn stage(world: &World, handle: Uuid, operation: OperationId, value: &str, sums: Option<Sums>) -> Result<TxPart> {
    let memory = [(value.as_ptr().cast_mut(), value.len())];
    // SAFETY: the value outlives the exposure, and is only read.
    let exposed = unsafe { world.runtime.endpoint().expose(&memory, Access::RemoteRead) }.unwrap();
    let mut part = part(handle, 1, &[], &[("x", value)]);
    let TxWrite::Update { data, .. } = &mut part.writes[0] else { panic!() };
    data.clear();
    part.writes.splice(..0, sums.clone().map(TxWrite::Sums).into_iter().chain([TxWrite::Staged(7)]));
    let (iods, regions) = (vec![iod(value.len())], exposed.descriptors());
    let request = TxStageRequest { pool: POOL, cont_handle: handle, operation, id: 7, iods, sums, regions };
    world.ask(2, Opcode::TxStage, &request).map(|()| part)
}

fn new_transaction() -> (Uuid, OperationId) {
    let tx = Uuid::new_v4();
    (tx, tx_header(Uuid::nil(), tx, 0).operation)
}

/// Aim: on either tier, staged data is committed by a leader and by a participant; a crash keeps what is prepared, and has the
/// client send the rest again.
#[test]
fn staged_data() {
    for data_bytes in [0, 64 << 20] {
        let (mut world, pool_handle, handle) = World::ready_to_write(data_bytes, write_nvme);
        let cont = container(&world, pool_handle);
        let values = ["1", "2", "3", "4"].map(|digit| digit.repeat(LARGE));
        let [alone, led, kept, lost] = values.each_ref().map(|value| {
            let (tx, operation) = new_transaction();
            (tx, stage(&world, handle, operation, value, None).unwrap())
        });
        assert_eq!(get(&world, handle, 1, "x", 0).unwrap(), "");
        let epoch = commit(&world, handle, alone.0, 0, vec![alone.1.clone()]).unwrap();
        assert_eq!(commit(&world, handle, alone.0, 0, vec![alone.1]).unwrap(), epoch, "a resend");
        assert!(get(&world, handle, 1, "x", 0).unwrap() == values[0]);
        let leaders = part(handle, 0, &[], &[("y", "y")]);
        commit(&world, handle, led.0, 0, vec![leaders.clone(), led.1]).unwrap();
        assert!(get(&world, handle, 1, "x", 0).unwrap() == values[1]);
        let prepared = prepare(&world, handle, kept.0, 9, (0, 10), &kept.1).unwrap();
        world.stop();
        world.start();
        for dkey in ["a", "b", "c"] {
            put(&world, handle, 1, dkey, &values[0]).unwrap();
        }
        tell(&world, 1, cont, kept.0, 10, TxOutcome::Committed(prepared)).unwrap();
        assert_eq!(code(commit(&world, handle, lost.0, 0, vec![leaders.clone(), lost.1])), Der::INPROGRESS);
        assert!(get(&world, handle, 1, "x", 0).unwrap() == values[2]);
        // The abort may still be on its way to the participant.
        let parts = vec![leaders, part(handle, 1, &[], &[("x", &values[3])])];
        super::history::patiently(|| commit(&world, handle, lost.0, 0, parts.clone())).unwrap();
        assert!(get(&world, handle, 1, "x", 0).unwrap() == values[3]);
    }
}

/// Aim: data is staged only with the right to write and undamaged, and is used only as it was described: else a part could
/// show what was in its space before.
#[test]
fn staged_nonsense_is_refused() {
    let (world, pool_handle, handle) = World::ready_to_write(0, |_| None);
    let (tx, operation) = new_transaction();
    let (reader, _) = world.open_cont(pool_handle, "box", flags::OPEN_RO).unwrap();
    assert_eq!(code(stage(&world, reader, operation, "value", None)), Der::NO_PERM);
    let mut longer = stage(&world, handle, operation, "value", None).unwrap();
    let TxWrite::Update { iods, .. } = &mut longer.writes[1] else { panic!() };
    iods[0].size += 1;
    assert_eq!(code(commit(&world, handle, tx, 0, vec![longer])), Der::INVAL);

    let crc = Prop { number: co::CSUM, value: PropValue::Number(Kind::Crc32 as u64) };
    world.create_cont_with(pool_handle, "summed", crc).unwrap();
    let (handle, _) = world.open_cont(pool_handle, "summed", flags::OPEN_RW).unwrap();
    let sums =
        |value: &[u8]| Sums::of(Scheme { kind: Kind::Crc32, chunk_bytes: 32 << 10 }, &[iod(5)], &[value]).unwrap();
    assert_eq!(code(stage(&world, handle, operation, "value", Some(sums(b"other")))), Der::CSUM);
    let mut other = stage(&world, handle, operation, "value", Some(sums(b"value"))).unwrap();
    other.writes[0] = TxWrite::Sums(sums(b"other"));
    assert_eq!(code(commit(&world, handle, tx, 0, vec![other])), Der::INVAL);
}

/// Aim: a read moves the clock past its epoch, also that of the target's next life, one from too far ahead is refused, and a
/// transaction whose epoch was aggregated away is restarted, at its next read and at its commit.
#[test]
fn epochs_of_reads() {
    let (mut world, pool_handle, handle) = World::ready_to_write(0, |_| None);
    let cont = container(&world, pool_handle);
    put(&world, handle, 0, "k", "1").unwrap();
    let read = epoch(&world, handle, 0);
    let second = 1_000_000_000 * hlc::UNITS_PER_NS;
    let ahead = read + second / 2;
    assert_eq!(get(&world, handle, 0, "k", ahead).unwrap(), "1");
    assert!(put(&world, handle, 0, "k", "2").unwrap() > ahead);
    assert_eq!(get(&world, handle, 0, "k", ahead).unwrap(), "1", "as before");
    assert_eq!(code(get(&world, handle, 0, "k", read + 100 * second)), Der::HLC_SYNC);
    let ahead = ahead + second / 4;
    assert_eq!(get(&world, handle, 0, "k", ahead).unwrap(), "2");
    world.stop();
    world.start();
    assert!(put(&world, handle, 0, "k", "3").unwrap() > ahead);
    world.stop();
    {
        let path = Storage::target_path(&world.dir.path().join("scm").join(POOL.to_string()), 0);
        let vos = VosPool::open(&path, Durability::Process).unwrap();
        let mut pass = Aggregation::new(0..=read + 1);
        while !vos.container(cont, false).unwrap().aggregate(&mut pass, 100).unwrap() {}
    }
    world.start();
    assert_eq!(code(get(&world, handle, 0, "k", read)), Der::TX_RESTART);
    let late = vec![part(handle, 0, &["k"], &[("l", "1")])];
    assert_eq!(code(commit(&world, handle, Uuid::new_v4(), read, late)), Der::TX_RESTART);
}

/// Aim: requests that make no sense are refused whole: parts for other targets, twice the same, none, bad keys, data of
/// another length, also on the data tier, reads without an epoch, without the right to write.
#[test]
fn nonsense_is_refused() {
    let (world, pool_handle, handle) = World::ready_to_write(64 << 20, write_nvme);
    let good = part(handle, 0, &[], &[("k", "v")]);
    let elsewhere = TxPart { target: TxTarget { rank: Rank(7), target: 0 }, ..good.clone() };
    assert_eq!(code(commit(&world, handle, Uuid::new_v4(), 0, vec![elsewhere])), Der::BAD_TARGET);
    let twice = vec![good.clone(), good.clone()];
    assert_eq!(code(commit(&world, handle, Uuid::new_v4(), 0, twice)), Der::INVAL);
    let raw = |lens: &[u64], payload: &[u8]| {
        let parts =
            lens.iter().map(|len| TxPartPlace { target: target(0), len: *len, groups: Default::default() }).collect();
        let request = TxCommitRequest {
            unlink: None,
            header: tx_header(handle, Uuid::new_v4(), 0),
            parts,
            peek: None,
            is_resent: false,
        };
        code(world.send(1, Opcode::TxCommit as u16, wire::encode(&request).unwrap(), &[payload]))
    };
    assert_eq!(raw(&[], &[]), Der::INVAL);
    for (lens, payload) in [(&[3][..], &[9; 3][..]), (&[], &[9; 3]), (&[2], &[9; 3]), (&[2, u64::MAX], &[9; 3])] {
        assert_eq!(raw(lens, payload), Der::PROTO, "{lens:?}");
    }
    assert_eq!(code(commit(&world, handle, Uuid::new_v4(), 0, vec![part(handle, 0, &[], &[("", "v")])])), Der::INVAL);
    let mut long = good.clone();
    if let TxWrite::Update { data, .. } = &mut long.writes[0] {
        data.push(1);
    }
    assert_eq!(code(commit(&world, handle, Uuid::new_v4(), 0, vec![long])), Der::INVAL);
    let mut placed = good.clone();
    placed.writes.insert(0, TxWrite::OutOfLine);
    assert_eq!(code(commit(&world, handle, Uuid::new_v4(), 0, vec![placed])), Der::INVAL);
    for size in [LARGE as u64, 1 << 50, u64::MAX] {
        let mut empty = good.clone();
        if let TxWrite::Update { iods, .. } = &mut empty.writes[0] {
            iods.insert(0, Iod { size, ..iods[0].clone() });
        }
        assert_eq!(code(commit(&world, handle, Uuid::new_v4(), 0, vec![empty])), Der::INVAL, "{size}");
    }
    let blind = part(handle, 0, &["k"], &[("k", "v")]);
    assert_eq!(code(commit(&world, handle, Uuid::new_v4(), 0, vec![blind.clone()])), Der::INVAL);
    let ahead = epoch(&world, handle, 0) + 3 * hlc::MAX_OFFSET;
    assert_eq!(code(commit(&world, handle, Uuid::new_v4(), ahead, vec![blind])), Der::HLC_SYNC);
    let (reader, _) = world.open_cont(pool_handle, "box", flags::OPEN_RO).unwrap();
    assert_eq!(code(commit(&world, reader, Uuid::new_v4(), 0, vec![good.clone()])), Der::NO_PERM);
    assert_eq!(code(commit(&world, Uuid::new_v4(), Uuid::new_v4(), 0, vec![good])), Der::NO_HDL);
    assert_eq!(get(&world, handle, 0, "k", 0).unwrap(), "");
}
