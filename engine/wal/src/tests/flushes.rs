//! How many flushes a change waits for.

use super::*;

/// Aim: a large value and its record take one flush in a row, on one disk or several, also right after a record that nobody waited for.
#[test]
fn one_flush_in_a_row() {
    for shared in [true, false] {
        let (dir, machine) = (folder(), Machine::new(blank_disks(shared)));
        let (ranges, memory) = (ranges(&machine, shared), Memory::File(dir.path().join("arena")));
        let keeper = Rc::new(at_once(Keeper::create(&config(dir.path()), &memory, ranges.devices())).unwrap());
        let mut tasks = tasks_of(&keeper, &machine);
        machine.set_instant(false);
        let cont = keeper.vos().container(CONT, true).unwrap();
        run_tasks(&mut tasks);
        assert!(!machine.complete_round(), "nobody waits for the container");

        let iods = [single(64 << 10)];
        let mut put = pin!(async {
            let update = cont.reserve_update(object(), 5, b"d\0", 0, &iods).unwrap();
            let Place::Blob { offset, len } = update.places()[0] else { panic!("it is large") };
            keeper.log().write_data(&ranges.data, offset, vec![7; len as usize]).await.unwrap();
            update.commit().unwrap();
            keeper.settled().await.unwrap();
        });
        let mut flushes = 0;
        while poll_once(put.as_mut()).is_none() {
            run_tasks(&mut tasks);
            flushes += u32::from(machine.complete_round());
            run_tasks(&mut tasks);
        }
        assert_eq!(flushes, 1, "shared: {shared}");
    }
}
