//! How many flushes a change waits for.

use super::*;

/// Device operations in a row.
#[derive(Default)]
struct Waits {
    all: u32,
    flushes: u32,
    /// Also those that are under way at the same time.
    flushes_in_all: u64,
}

/// Stores a value of so many bytes on the data tier, right after a record that nobody waited for.
fn waits_of_update(bytes: u64, shared: bool) -> Waits {
    waits_on(&Machine::new(blank_disks(shared)), bytes, shared)
}

fn waits_on(machine: &Machine, bytes: u64, shared: bool) -> Waits {
    let dir = folder();
    let (ranges, memory) = (ranges(machine, shared), Memory::File(dir.path().join("arena")));
    let keeper = Rc::new(at_once(Keeper::create(&config(dir.path()), &memory, ranges.devices())).unwrap());
    let mut tasks = tasks_of(&keeper, machine);
    machine.set_instant(false);
    let cont = keeper.vos().container(CONT, true).unwrap();
    run_tasks(&mut tasks);
    assert!(!machine.complete_round(), "nobody waits for the container");

    let iods = [single(bytes)];
    let mut put = pin!(async {
        let update = cont.reserve_update(object(), 5, b"d\0", 0, &iods).unwrap();
        let Place::Blob { offset, len } = update.places()[0] else { panic!("it is large") };
        keeper.log().write_data(&ranges.data, offset, vec![7; len as usize]).await.unwrap();
        update.commit().unwrap();
        keeper.settled().await.unwrap();
    });
    let mut waits = Waits::default();
    let flushes_before = machine.flushes();
    while poll_once(put.as_mut()).is_none() {
        run_tasks(&mut tasks);
        waits.flushes += u32::from(machine.complete_round());
        waits.all += 1;
        run_tasks(&mut tasks);
    }
    Waits { flushes_in_all: machine.flushes() - flushes_before, ..waits }
}

/// Aim: a large value and its record take one flush in a row, on one disk or several.
#[test]
fn one_flush_in_a_row() {
    assert_eq!([true, false].map(|shared| waits_of_update(68 << 10, shared).flushes), [1, 1]);
}

/// Aim: a block and its record wait for the devices once.
#[test]
fn a_small_write_waits_once() {
    assert_eq!([true, false].map(|shared| waits_of_update(BLOCK, shared).all), [1, 1]);
}

/// Aim: a disk without FUA gets the block and the record at once, and then one flush instead of one for each.
#[test]
fn a_small_write_takes_one_flush_without_fua() {
    let machine = Machine::new(blank_disks(true));
    machine.set_lacks_fua(true);
    let waits = waits_on(&machine, BLOCK, true);
    assert_eq!((waits.all - waits.flushes, waits.flushes_in_all), (1, 1));
}
