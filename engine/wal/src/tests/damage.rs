//! Disks that rot or break.

use super::*;
use daos_common::Der;
use rand::{RngExt, SeedableRng, rngs::StdRng};

/// A store with some values, everything durable; with a checkpoint after half of them.
fn filled(path: &Path, machine: &Machine) -> (Rc<Keeper<Range>>, Tasks) {
    let ranges = ranges(machine, false);
    let keeper = Rc::new(
        at_once(Keeper::create(&config(path.parent().unwrap()), &Memory::from(path), ranges.devices())).unwrap(),
    );
    let tasks = Tasks::new();
    let own = keeper.clone();
    tasks.push(Box::pin(async move { own.write_log(|_| async {}).await }));
    let mut tasks = tasks;
    let cont = keeper.vos().container(CONT, true).unwrap();
    for key in 0..KEYS {
        let iods = [single(500)];
        let dkey = [b'd', key];
        let mut update = cont.reserve_update(object(), 5, &dkey, 0, &iods).unwrap();
        let place = update.places()[0];
        update.bytes_mut(place).fill(key + 1);
        update.commit().unwrap();
        run_tasks(&mut tasks);
        if key == KEYS / 2 {
            at_once(keeper.checkpoint()).unwrap();
        }
    }
    assert!(keeper.is_settled());
    (keeper, tasks)
}

/// Aim: a flipped bit anywhere in image or log is found, or makes no difference. Only in the last group of the log it may
/// look like a crash while that was written.
#[test]
fn flipped_bits() {
    let flips = env("JOURNAL_FLIPS", 1500);
    let seed = daos_seeds::seed();
    println!("SEED={seed} JOURNAL_FLIPS={flips}");
    let mut rng = StdRng::seed_from_u64(seed);
    let dir = folder();
    let path = dir.path().join("vos-0");
    let machine = Machine::new(blank_disks(false));
    let (keeper, tasks) = filled(&path, &machine);
    let disks = machine.lose_power(&mut rng);
    let last_group = ((keeper.log_end() - BLOCK) % LOG) as usize;
    drop((keeper, tasks));
    let whole = recover(&path, disks.clone(), false).unwrap();
    assert_eq!(whole.len(), usize::from(KEYS));
    let (mut found, mut harmless, mut last) = (0, 0, 0);
    for _ in 0..flips {
        let disk = rng.random_range(0..2);
        let at = rng.random_range(0..disks[disk].len());
        let mut rotten = disks.clone();
        rotten[disk][at] ^= 1 << rng.random_range(0..8);
        match recover(&path, rotten, false) {
            Err(error) => {
                assert_eq!(error.code(), Der::DF_INVAL, "{error}");
                found += 1;
            }
            Ok(contents) if contents == whole => harmless += 1,
            Ok(_) if disk == 0 && at / BLOCK as usize == last_group / BLOCK as usize => last += 1,
            Ok(_) => panic!("a flipped bit at byte {at} of disk {disk} was not noticed"),
        }
    }
    println!(
        "{flips} flipped bits: {found} found, {harmless} where nothing is read, {last} in the last group, 0 missed"
    );
    assert!(found > 0 && harmless > 0);
}

/// Aim: when a disk breaks, what waits for it gets the error, nothing more is taken, and what was durable is there.
#[test]
fn broken_disk() {
    let dir = folder();
    let path = dir.path().join("vos-0");
    let machine = Machine::new(blank_disks(false));
    let (keeper, mut tasks) = filled(&path, &machine);
    let cont = keeper.vos().container(CONT, false).unwrap();
    machine.break_disks();
    let iods = [single(3)];
    let put = || cont.reserve_update(object(), 6, b"late", 0, &iods)?.commit();
    put().unwrap();
    let mut settled = pin!(keeper.settled());
    assert!(poll_once(settled.as_mut()).is_none());
    run_tasks(&mut tasks);
    assert_eq!(poll_once(settled.as_mut()).unwrap().unwrap_err().code(), Der::IO);
    assert_eq!(put().unwrap_err().code(), Der::IO);
    assert_eq!(at_once(keeper.admit(1)).err().unwrap().code(), Der::IO);
    let left = machine.lose_power(&mut StdRng::seed_from_u64(1));
    assert_eq!(recover(&path.with_extension("again"), left, false).unwrap().len(), usize::from(KEYS));
}

/// Aim: a change that the log can never hold is refused with the remedy, and one beyond its room now comes back.
#[test]
fn full_log() {
    let dir = folder();
    let path = dir.path().join("vos-0");
    let machine = Machine::new(blank_disks(false));
    let (keeper, mut tasks) = filled(&path, &machine);
    let error = at_once(keeper.admit(LOG)).err().unwrap();
    assert!(error.code() == Der::NOSPACE && error.message().contains("data tier"), "{error}");
    let cont = keeper.vos().container(CONT, false).unwrap();
    let iods = [single(500)];
    let mut put = || {
        let outcome = cont.reserve_update(object(), 5, b"again", 0, &iods)?.commit();
        run_tasks(&mut tasks);
        outcome
    };
    let refused = std::iter::repeat_with(&mut put).find_map(|outcome| outcome.err()).unwrap();
    assert_eq!(refused.code(), Der::AGAIN);
    at_once(keeper.checkpoint()).unwrap();
    put().unwrap();
}

/// Aim: whichever writes of a checkpoint the device loses, the store opens with all that it had or not at all.
#[test]
fn lost_writes_of_a_checkpoint() {
    let (dir, mut rng) = (folder(), StdRng::seed_from_u64(1));
    let path = dir.path().join("vos-0");
    let machine = Machine::new(blank_disks(false));
    let (keeper, tasks) = filled(&path, &machine);
    let before = machine.lose_power(&mut rng);
    at_once(keeper.checkpoint()).unwrap();
    let after = machine.lose_power(&mut rng);
    drop((keeper, tasks));
    let whole = recover(&path, after.clone(), false).unwrap();
    let block = BLOCK as usize;
    let bounds = [0, 2 * block, (3 + 2 * crate::checkpoint::STEP_PAGES) * block, after[1].len()];
    let mut found = 0;
    // Each set of: the superblocks, the step beside, the pages with their sums.
    for lost in 1..8 {
        let mut disks = after.clone();
        for range in (0..3).filter(|part| lost >> part & 1 == 1).map(|part| bounds[part]..bounds[part + 1]) {
            disks[1][range.clone()].copy_from_slice(&before[1][range]);
        }
        match recover(&path, disks, false) {
            Ok(contents) => assert_eq!(contents, whole, "lost parts {lost:03b}"),
            Err(error) => {
                assert_eq!(error.code(), Der::DF_INVAL, "{error}");
                found += 1;
            }
        }
    }
    assert!(found > 0);
}

/// Aim: pages and sums that have rotted are written again from memory.
#[test]
fn a_checkpoint_is_scrubbed() {
    use crate::Media;
    let (dir, mut rng) = (folder(), StdRng::seed_from_u64(1));
    let path = dir.path().join("vos-0");
    let machine = Machine::new(blank_disks(false));
    let (keeper, _tasks) = filled(&path, &machine);
    let whole = recover(&path, machine.lose_power(&mut rng), false).unwrap();
    let image = ranges(&machine, false).devices().image;
    at_once(image.write(2 * BLOCK, vec![0x5a; (image.bytes() - 2 * BLOCK) as usize])).unwrap();
    assert_eq!(recover(&path, machine.lose_power(&mut rng), false).unwrap_err().code(), Der::DF_INVAL);
    (0..=image.bytes() >> 20).for_each(|round| at_once(keeper.scrub(round)).unwrap());
    assert_eq!(recover(&path, machine.lose_power(&mut rng), false).unwrap(), whole);
}
