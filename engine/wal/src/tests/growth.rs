//! Growth of a store with its checkpoint.

use super::*;
use daos_vos::TierBytes;
use rand::SeedableRng;
use rand::rngs::StdRng;

/// Each needs more blocks of sums.
const ARENAS: [u64; 2] = [3 << 20, 5 << 20];

fn disk_sizes() -> [u64; 3] {
    [LOG, Keeper::<Range>::checkpoint_bytes(ARENAS[1]), 2 * DATA]
}

fn whole_disks(machine: &Machine) -> Ranges {
    let [log, image, data] = [0, 1, 2].map(|disk| machine.range(disk, 0, disk_sizes()[disk]));
    Ranges { log, image, data }
}

async fn open(machine: &Machine, path: PathBuf, sizes: TierBytes) -> Keeper<Range> {
    let allocate = async |bytes| Memory::File(path).allocate(bytes);
    Keeper::open_with(allocate, whole_disks(machine).devices(), sizes).await.unwrap()
}

/// Overwrites all keys; the second half only in the WAL.
fn write_all(keeper: Keeper<Range>, machine: &Machine, version: u8) -> Model {
    let keeper = Rc::new(keeper);
    let (mut tasks, cont) = (tasks_of(&keeper, machine), keeper.vos().container(CONT, true).unwrap());
    let iods = [single(300)];
    for key in 0..KEYS {
        let dkey = [b'd', key];
        let mut update = cont.reserve_update(object(), version.into(), &dkey, 0, &iods).unwrap();
        update.bytes_mut(update.places()[0]).fill(version + key);
        update.commit().unwrap();
        if key == KEYS / 2 {
            settle_at_once(&keeper, &mut tasks);
            at_once(keeper.checkpoint()).unwrap();
        }
    }
    settle_at_once(&keeper, &mut tasks);
    (0..KEYS).map(|key| (key, vec![version + key; 300])).collect()
}

/// Aim: after a power loss at any write, a growing store is whole, with or without another attempt.
#[test]
fn power_loss_during_growth() {
    let (dir, mut rng) = (folder(), StdRng::seed_from_u64(daos_seeds::seed()));
    let machine = Machine::new(disk_sizes().map(|bytes| vec![0x5a; bytes as usize]).into());
    let path = |name| dir.path().join(name);
    let check = |disks: Vec<Vec<u8>>, sizes, model: &Model| {
        let machine = Machine::new(disks);
        let keeper = at_once(open(&machine, path("copy"), sizes));
        assert!(keeper.vos().check().is_sound() && keeper.vos().grown_sizes(sizes) == Ok(None));
        let cont = keeper.vos().container(CONT, false).unwrap();
        assert_eq!(&contents(&keeper, &cont, &whole_disks(&machine).data), model);
    };
    let memory = Memory::File(path("arena"));
    let keeper = at_once(Keeper::create(&config(dir.path()), &memory, whole_disks(&machine).devices())).unwrap();
    let mut model = write_all(keeper, &machine, 1);
    for (version, arena) in (2..).zip(ARENAS) {
        let sizes = TierBytes { arena, blob: 2 * DATA };
        machine.set_instant(false);
        let mut growth = pin!(open(&machine, path("arena"), sizes));
        let keeper = loop {
            if let Some(keeper) = poll_once(growth.as_mut()) {
                break keeper;
            }
            check(machine.lose_power(&mut rng), TierBytes::default(), &model);
            check(machine.lose_power(&mut rng), sizes, &model);
            assert!(machine.complete(&mut rng), "it waits for nothing");
        };
        assert_eq!(keeper.vos().arena_bytes(), arena);
        machine.set_instant(true);
        model = write_all(keeper, &machine, version);
    }
    check(machine.lose_power(&mut rng), TierBytes::default(), &model);
}
