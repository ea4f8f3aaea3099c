//! Small data writes that are issued together with their WAL group (`engine/wal/src/data.rs`), on a data tier of two blocks.
//!
//! The device completes writes in any order, and makes them durable in any order. Each state is also checked as a power loss would leave
//! it. The model restates the log's decisions. Checkpoints, torn blocks and a second power loss are left to the WAL's crash test.

use crate::check::{Checkable, exhaust, refute};
use stateright::{Model, Property};

const DURABLE: &str = "replay keeps each acknowledged group";
const WHOLE: &str = "each value that replay leaves has its data";
const READABLE: &str = "a read gets the newest value";
const BLOCKS: usize = 2;

/// The value in each block.
type Blocks = [Option<u8>; BLOCKS];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Planted {
    AcknowledgedWithoutData,
    FlushPassesWrite,
    ReplayTrustsLastGroup,
    ListedBlockReused,
    ReadSkipsMemory,
}

#[derive(Clone, Copy, Debug)]
struct WalData {
    records: u8,
    /// Otherwise one flush follows all writes of a group.
    has_fua: bool,
    planted: Option<Planted>,
}

/// Stores a value in a block, or frees that.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Record {
    block: usize,
    value: Option<u8>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Write {
    Group,
    Data(Record),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Contents {
    groups: usize,
    data: Blocks,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct World {
    records: u8,
    gathered: Vec<Record>,
    groups: Vec<Vec<Record>>,
    acknowledged: usize,
    /// Writes of the last group that haven't completed, and those that aren't durable.
    in_flight: Vec<Write>,
    volatile: Vec<Write>,
    needs_flush: bool,
    /// What the device answers, and what it keeps over a power loss.
    visible: Contents,
    durable: Contents,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Action {
    Append(Record),
    BeginGroup,
    Complete(Write),
    Persist(Write),
    Flush,
    Acknowledge,
}

impl Contents {
    fn apply(&mut self, write: Write) {
        match write {
            Write::Group => self.groups += 1,
            Write::Data(Record { block, value }) => self.data[block] = value,
        }
    }
}

impl World {
    fn unacknowledged(&self) -> impl Iterator<Item = &Record> {
        self.groups[self.acknowledged..].iter().flatten().chain(&self.gathered)
    }

    fn live(&self) -> Blocks {
        values(self.groups.iter().flatten().chain(&self.gathered))
    }

    fn persist(&mut self, is_wanted: impl Fn(Write) -> bool) {
        self.volatile.extract_if(.., |write| is_wanted(*write)).for_each(|write| self.durable.apply(write));
    }
}

fn values<'a>(records: impl Iterator<Item = &'a Record>) -> Blocks {
    let mut blocks = Blocks::default();
    records.for_each(|record| blocks[record.block] = record.value);
    blocks
}

/// The data writes that the last of these groups lists.
fn listed_last(groups: &[Vec<Record>]) -> impl Iterator<Item = Record> {
    groups.last().into_iter().flatten().copied().filter(|record| record.value.is_some())
}

fn has_all(values: Blocks, data: Blocks) -> bool {
    values.iter().zip(data).all(|(value, found)| value.is_none() || *value == found)
}

impl WalData {
    fn has(&self, error: Planted) -> bool {
        self.planted == Some(error)
    }

    /// The groups that a start after a power loss keeps.
    fn replay<'a>(&self, world: &'a World) -> &'a [Vec<Record>] {
        let found = &world.groups[..world.durable.groups];
        let has_data = listed_last(found).all(|record| world.durable.data[record.block] == record.value);
        if has_data || self.has(Planted::ReplayTrustsLastGroup) { found } else { &found[..found.len() - 1] }
    }

    fn read(&self, world: &World) -> Blocks {
        let in_memory = values(world.unacknowledged().filter(|_| !self.has(Planted::ReadSkipsMemory)));
        std::array::from_fn(|block| in_memory[block].or(world.visible.data[block]))
    }
}

impl Checkable for WalData {}

impl Model for WalData {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        vec![World::default()]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        actions.extend(world.in_flight.iter().copied().map(Action::Complete));
        actions.extend(world.volatile.iter().copied().map(Action::Persist));
        let mut allow = |action, condition: bool| actions.extend(condition.then_some(action));
        let pinned = Vec::from_iter(listed_last(&world.groups[..world.acknowledged]).map(|record| record.block));
        for block in (0..BLOCKS).filter(|_| world.records < self.records) {
            let is_used = world.live()[block].is_some();
            let is_free = !is_used && world.unacknowledged().all(|record| record.block != block);
            let is_released = !pinned.contains(&block) || self.has(Planted::ListedBlockReused);
            allow(Action::Append(Record { block, value: None }), is_used);
            allow(Action::Append(Record { block, value: Some(world.records) }), is_free && is_released);
        }
        let is_writing = world.acknowledged < world.groups.len();
        // An empty group releases the blocks that the one before lists.
        allow(Action::BeginGroup, !is_writing && (!world.gathered.is_empty() || !pinned.is_empty()));
        allow(Action::Flush, world.needs_flush && (world.in_flight.is_empty() || self.has(Planted::FlushPassesWrite)));
        let is_awaited = |write: &Write| *write == Write::Group || !self.has(Planted::AcknowledgedWithoutData);
        allow(Action::Acknowledge, is_writing && !world.needs_flush && !world.in_flight.iter().any(is_awaited));
    }

    fn next_state(&self, before: &World, action: Action) -> Option<World> {
        let mut world = before.clone();
        match action {
            Action::Append(record) => {
                world.records += 1;
                world.gathered.push(record);
            }
            Action::BeginGroup => {
                world.groups.push(std::mem::take(&mut world.gathered));
                world.in_flight = listed_last(&world.groups).map(Write::Data).chain([Write::Group]).collect();
                world.volatile = world.in_flight.clone();
                world.needs_flush = !self.has_fua;
            }
            Action::Complete(write) => {
                world.in_flight.retain(|other| *other != write);
                world.visible.apply(write);
                world.persist(|other| self.has_fua && other == write);
            }
            Action::Persist(write) => world.persist(|other| other == write),
            Action::Flush => {
                world.persist(|write| !before.in_flight.contains(&write));
                world.needs_flush = false;
            }
            Action::Acknowledge => world.acknowledged += 1,
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let always = Property::<Self>::always;
        let sometimes = Property::<Self>::sometimes;
        vec![
            always(DURABLE, |model, it| model.replay(it).len() >= it.acknowledged),
            always(WHOLE, |model, it| has_all(values(model.replay(it).iter().flatten()), it.durable.data)),
            always(READABLE, |model, it| has_all(it.live(), model.read(it))),
            sometimes("replay drops a group", |model, it| model.replay(it).len() < it.durable.groups),
            sometimes("a block is reused", |_, it| {
                it.live()[0].zip(it.durable.data[0]).is_some_and(|(new, old)| new != old)
            }),
        ]
    }
}

/// Aim: the invariants hold for four records, with and without FUA, and each planted error violates one.
#[test]
fn holds_and_finds_planted_errors() {
    let [with_fua, without] = [true, false].map(|has_fua| WalData { records: 4, has_fua, planted: None });
    exhaust(&[with_fua, without]);
    let refute_with = |error, model, invariant| refute(WalData { planted: Some(error), ..model }, invariant);
    refute_with(Planted::AcknowledgedWithoutData, with_fua, DURABLE);
    refute_with(Planted::FlushPassesWrite, without, DURABLE);
    refute_with(Planted::ReplayTrustsLastGroup, with_fua, WHOLE);
    refute_with(Planted::ListedBlockReused, with_fua, DURABLE);
    refute_with(Planted::ReadSkipsMemory, with_fua, READABLE);
}
