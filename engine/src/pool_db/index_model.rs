//! Property test of the indexes and steps against a plain model: the stored records, searched from end to end.

use super::props::label;
use super::records::{Change, ContHandle, Container, FORMAT_WITHOUT_LOSSES, Meta, PoolHandle, Snapshot};
use super::snapshots::INLINE_MAX;
use super::state::State;
use super::steps::STEP_RECORDS;
use crate::rsvc::types::Records;
use daos_common::flags::{OPEN_EX, OPEN_RO};
use daos_common::pool_map::{PoolMap, RankPlace};
use daos_common::props::{Prop, PropValue, co, number};
use daos_common::{Epoch, ObjectId, Rank};
use daos_wire::history::SnapshotDigest;

use rand::{RngExt, SeedableRng, rngs::StdRng};

use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// Users, machines and labels.
const NAMES: [&str; 3] = ["", "a", "b"];
const IDS: u128 = 5;
const ONE: Uuid = Uuid::from_u128(1);

#[derive(Default)]
struct Model {
    state: State,
    records: Records,
    /// By container, wherever they are stored.
    snapshots: Vec<(Uuid, Snapshot)>,
}

fn pool_handle(random: &mut StdRng) -> PoolHandle {
    let [user, machine] = [(); 2].map(|()| NAMES[random.random_range(0..NAMES.len())].to_owned());
    let flags = if random.random() { OPEN_EX } else { OPEN_RO };
    PoolHandle { flags, user, groups: Vec::new(), machine, create_cont: true, delete_cont: true }
}

fn container(random: &mut StdRng, snapshots: Vec<Snapshot>) -> Container {
    let numbers = [co::REDUN_FAC, co::STATUS, co::SCRUBBER_DISABLED];
    let mut props = numbers.map(|number| Prop { number, value: PropValue::Number(random.random_range(0..2)) }).to_vec();
    props.push(Prop { number: co::LABEL, value: PropValue::Text(NAMES[random.random_range(0..NAMES.len())].into()) });
    let rolling_back = random.random::<bool>().then_some(1);
    Container {
        props,
        snapshots,
        next_oid: 0,
        open_time: 0,
        modify_time: 0,
        destroying: false,
        founders: 1,
        rolling_back,
    }
}

fn snapshot(epoch: Epoch, operation: u128) -> Snapshot {
    Snapshot { epoch, name: operation.to_string(), operation: Uuid::from_u128(operation), oit: None }
}

fn scan<V>(map: &BTreeMap<Uuid, V>, is_meant: impl Fn(&V) -> bool) -> BTreeSet<Uuid> {
    map.iter().filter(|(_, value)| is_meant(value)).map(|(uuid, _)| *uuid).collect()
}

impl Model {
    fn new() -> Model {
        let map = PoolMap::from_ranks(1, &[RankPlace { rank: Rank(0), targets: 1, fault_domain: String::new() }]);
        let meta = Meta { format: FORMAT_WITHOUT_LOSSES, pool: ONE, service_ranks: Vec::new(), created: 1 };
        let mut model = Model::default();
        model.commit(vec![Change::Meta(meta), Change::Map(map.unwrap())]);
        model
    }

    /// Whether there were any changes.
    fn commit(&mut self, changes: Vec<Change>) -> bool {
        let (count, mut bytes) = (changes.len(), 0);
        for change in changes {
            let (key, value) = change.record().unwrap();
            bytes += key.len() + value.as_ref().map_or(0, Vec::len);
            match value {
                Some(value) => self.records.insert(key, value),
                None => self.records.remove(&key),
            };
            self.state.apply(change);
        }
        assert!(count <= STEP_RECORDS + 2 && bytes < 1 << 20, "{count} records, {bytes} bytes");
        count > 0
    }

    fn random_changes(&mut self, random: &mut StdRng) -> Vec<Change> {
        let [uuid, connection, handle] = [IDS, IDS, 4 * IDS].map(|most| Uuid::from_u128(random.random_range(1..=most)));
        let (state, epoch) = (&self.state, random.random_range(1..50));
        match (random.random_range(0..16), state.live_cont(uuid).cloned()) {
            _ if !state.handles.contains_key(&connection) => {
                vec![Change::Handle(connection, Some(pool_handle(random)))]
            }
            (_, None) if state.is_destroying(uuid) => state.last_destroy_step(uuid),
            (_, None) => {
                let count = random.random_range(0..INLINE_MAX as u64 + 4);
                let inline: Vec<_> = (0..count).map(|epoch| snapshot(epoch, random.random())).collect();
                self.snapshots.extend(inline.iter().map(|it| (uuid, it.clone())));
                vec![Change::Cont(uuid, Some(container(random, inline)))]
            }
            (0, _) => state.eviction_step([connection].into_iter()).changes,
            (1, _) => vec![Change::ContHandle(handle, None)],
            (2, _) => state.snapshot_migration_step(),
            (3, Some(cont)) => vec![Change::Cont(uuid, Some(container(random, cont.snapshots)))],
            (4, Some(cont)) => {
                self.snapshots.retain(|(of, _)| *of != uuid);
                state.first_destroy_step(uuid, cont)
            }
            (5, Some(cont)) => {
                let gone =
                    self.snapshots.extract_if(.., |(of, it)| *of == uuid && (epoch..=epoch + 5).contains(&it.epoch));
                let step = state.snapshot_removal_step(uuid, cont, epoch..=epoch + 5);
                assert_eq!(step.oits.len(), gone.filter(|(_, it)| it.oit.is_some()).count());
                step.changes
            }
            (6, Some(cont)) => {
                let Some((_, last)) = self.snapshots.iter_mut().rfind(|(of, _)| *of == uuid) else { return Vec::new() };
                last.oit = Some(ObjectId { lo: epoch, hi: 0 });
                state.change_snapshot(uuid, cont, last.clone())
            }
            (7..11, Some(cont)) => {
                let new = snapshot(epoch, random.random());
                self.snapshots.push((uuid, new.clone()));
                state.change_snapshot(uuid, cont, new)
            }
            _ => {
                let flags = pool_handle(random).flags;
                vec![Change::ContHandle(
                    handle,
                    Some(ContHandle { cont: uuid, pool_handle: connection, flags, permissions: 0 }),
                )]
            }
        }
    }

    fn check_handles(&self) {
        let State { handles, cont_handles, open, .. } = &self.state;
        assert_eq!(open.exclusive, scan(handles, |it| it.flags == OPEN_EX));
        for uuid in (1..=IDS).map(Uuid::from_u128) {
            assert_eq!(*open.by_pool_handle.get(&uuid), scan(cont_handles, |it| it.pool_handle == uuid));
            assert_eq!(open.of(uuid).count, scan(cont_handles, |it| it.cont == uuid).len());
            assert_eq!(open.of(uuid).exclusive, scan(cont_handles, |it| it.cont == uuid && it.flags == OPEN_EX));
            for name in NAMES {
                let own = scan(cont_handles, |it| it.cont == uuid && handles[&it.pool_handle].user == name);
                assert_eq!(*open.of(uuid).by_user.get(name), own);
                assert_eq!(*open.by_machine.get(name), scan(handles, |it| it.machine == name));
            }
        }
    }

    fn check_containers(&self) {
        let State { conts, index, .. } = &self.state;
        for name in NAMES {
            assert_eq!(
                *index.labels.get(name),
                scan(conts, |it| !it.destroying && label(&it.props, co::LABEL) == name)
            );
        }
        assert_eq!(index.destroying, scan(conts, |it| it.destroying));
        assert_eq!(index.rolling_back, scan(conts, |it| it.rolling_back.is_some()));
        assert_eq!(index.unscrubbed, scan(conts, |it| number(&it.props, co::SCRUBBER_DISABLED) != 0));
        assert_eq!(index.oversized, scan(conts, |it| it.snapshots.len() > INLINE_MAX));
        let is_meant = |it: &Container| u64::from(it.factor()) == number(&it.props, co::STATUS);
        let meant = scan(conts, |it| !it.destroying && is_meant(it));
        assert_eq!(self.state.cont_kinds().any(|(_, it)| is_meant(it)), !meant.is_empty());
        assert_eq!(BTreeSet::from_iter(self.state.conts_of_kinds(is_meant).into_keys()), meant);
    }

    fn check_snapshots(&self) {
        for uuid in (1..=IDS).map(Uuid::from_u128) {
            let mut plain: Vec<_> = self.snapshots.iter().filter(|(of, _)| *of == uuid).map(|(_, it)| it).collect();
            plain.sort_by_key(|it| it.id());
            let found = self.state.snapshots.of(uuid);
            assert_eq!(Vec::from_iter(found.within(0..=Epoch::MAX)), plain);
            assert_eq!(found.digest(), SnapshotDigest::of(&found.epochs()));
            assert!(plain.iter().all(|it| [found.named(&it.name), found.made_by(it.operation)] == [Some(it.epoch); 2]));
        }
        assert!(self.state.has_snapshot_records() || !self.records.keys().any(|key| key.starts_with(b"s/")));
    }
}

/// Aim: after any operations, each index says what a scan says, and a new leader arrives at the same state.
#[test]
fn indexes_match_the_model() {
    for seed in 0..4 {
        println!("seed {seed}");
        let (mut model, mut random) = (Model::new(), StdRng::seed_from_u64(seed));
        for _ in 0..250 {
            let changes = model.random_changes(&mut random);
            model.commit(changes);
            model.check_handles();
            model.check_containers();
            model.check_snapshots();
            assert_eq!(State::from_records(&model.records).unwrap(), model.state);
        }
    }
}

/// Aim: a large container is migrated, loaded and destroyed in bounded steps. Nothing is left of it, although a leader of an older
/// release drops its record on the way.
#[test]
fn large_changes_go_in_steps() {
    let (mut model, mut random, many) = (Model::new(), StdRng::seed_from_u64(0), 2 * STEP_RECORDS as u64 + 100);
    let cont = container(&mut random, (0..many).map(|epoch| snapshot(epoch, epoch.into())).collect());
    model.commit(vec![Change::Cont(ONE, Some(cont)), Change::Handle(ONE, Some(pool_handle(&mut random)))]);
    for number in 0..many {
        let handle = ContHandle { cont: ONE, pool_handle: ONE, flags: OPEN_RO, permissions: 0 };
        model.commit(vec![Change::ContHandle(Uuid::from_u128(number.into()), Some(handle))]);
        model.commit(vec![Change::ContAttr(ONE, format!("{number:511}"), Some(Vec::new()))]);
    }
    let snapshots = model.state.snapshots.clone();
    while model.commit(model.state.snapshot_migration_step()) {}
    model.state = State::from_records(&model.records).unwrap();
    assert!(model.state.conts[&ONE].snapshots.is_empty() && model.state.snapshots == snapshots);

    let step = model.state.eviction_step([ONE].into_iter());
    assert!(step.closed.is_empty() && model.commit(step.changes));
    model.commit(model.state.first_destroy_step(ONE, model.state.conts[&ONE].clone()));
    model.commit(vec![Change::Cont(ONE, None)]);
    assert_eq!((model.state.unfinished_destroys(), model.state.is_destroying(ONE)), (vec![ONE], true));
    while model.commit(model.state.destroy_step(ONE)) {}
    model.commit(model.state.last_destroy_step(ONE));
    assert_eq!(model.records.len(), ["meta", "map", "the pool handle", "the tombstone"].len());
}
