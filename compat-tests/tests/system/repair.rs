//! Repair of damaged data on the data tier, with metadata on SSD. The simulator's scenes have the other kinds of damage.

use crate::harness::{System, text};
use std::fs::File;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::time::{Duration, Instant};

const BLOCK: usize = 4096;
/// Between the numbers that the metrics of engines with one index may have.
const ID_STEP: u32 = 256;
/// How long anything waited for may take on a loaded machine.
const LIMIT: Duration = Duration::from_secs(120);

fn block_at(device: &File, at: u64) -> [u8; BLOCK] {
    let mut block = [0; BLOCK];
    device.read_exact_at(&mut block, at).expect("a block");
    block
}

/// Damages the block of a device that has this content; its offset.
fn damage(device: &File, block: &[u8]) -> u64 {
    let mut at = 0;
    while block_at(device, at) != block {
        // SAFETY: a system call on an open descriptor, without pointers.
        let next = unsafe { libc::lseek(device.as_raw_fd(), at as i64 + BLOCK as i64, libc::SEEK_DATA) };
        at = u64::try_from(next).expect("the device has the block");
    }
    device.write_all_at(b"rot", at + 7).and_then(|()| device.sync_all()).expect("written");
    at
}

/// Aim: a file is read right though each replica has a bad chunk, and both are repaired; the scrubber repairs what nobody reads, without
/// a drain; a chunk that is bad everywhere is an error; and the metrics count both.
#[test]
fn the_data_tier_is_repaired() {
    let system =
        System::start(&["--engines", "2", "--targets", "1", "--size", "48M", "--md-on-ssd", "--data-size", "1500M"]);
    let attempt = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        system.tool(words[0], &words[1..])
    };
    let run = |line: &str| {
        let output = attempt(line);
        assert!(output.status.success(), "{line}: {}", text(&output.stderr));
        text(&output.stdout)
    };
    let counts = |engine: usize, name: &str, count: u32| {
        // Engines of other tests take the first numbers.
        let pid = format!(",{}\n", system.engines()[engine]);
        let has_pid = |index: &u32| text(&attempt(&format!("daos_metrics -S {index} -C -p pid")).stdout).contains(&pid);
        let engine = (0..64).flat_map(|step| [step * ID_STEP, step * ID_STEP + 1]).find(has_pid).expect("its metrics");
        let began = Instant::now();
        let is_it = |line: &str| line.contains(&format!("repair/{name}")) && line.ends_with(&format!(",{count}"));
        while !run(&format!("daos_metrics -S {engine} -C")).lines().any(is_it) {
            assert!(began.elapsed() < LIMIT, "{name} of engine {engine} isn't {count}");
            std::thread::sleep(Duration::from_millis(200));
        }
    };
    assert!(run("dmg pool get-prop dev scrub").contains("lazy"));
    // Chunks that begin and end inside of blocks.
    run(
        "daos container create dev c --type POSIX --properties rd_fac:1,rd_lvl:rank,cksum_size:10000 --file-oclass RP_2G1",
    );
    let (path, content) = (system.dir().join("file"), (0..64u32 << 10).flat_map(u32::to_le_bytes).collect::<Vec<u8>>());
    std::fs::write(&path, &content).expect("written");
    run(&format!("daos filesystem copy --src {} --dst daos://dev/c/", path.display()));
    let open = |name| File::options().read(true).write(true).open(system.dir().join(name)).expect("a device");
    let (devices, blocks) = (["data0", "data1"].map(open), content.chunks(BLOCK).collect::<Vec<_>>());
    let read_back = |name: &str| {
        format!("daos filesystem copy --src daos://dev/c/file --dst {}", system.dir().join(name).display())
    };

    let offsets = [damage(&devices[0], blocks[3]), damage(&devices[1], blocks[63])];
    run(&read_back("first"));
    assert!(std::fs::read(system.dir().join("first")).expect("the copy") == content);
    (0..2).for_each(|engine| counts(engine, "repaired_total", 1));
    assert!(block_at(&devices[0], offsets[0]) == blocks[3] && block_at(&devices[1], offsets[1]) == blocks[63]);

    devices.iter().zip([20, 30]).for_each(|(device, block)| _ = damage(device, blocks[block]));
    run("dmg pool set-prop dev scrub:timed,scrub_freq:1000,scrub_thresh:1");
    (0..2).for_each(|engine| counts(engine, "repaired_total", 2));
    run("daos container check dev c");
    assert!(run("dmg pool query dev").contains("Rebuild idle"));

    devices.iter().for_each(|device| _ = damage(device, blocks[40]));
    assert!(!attempt(&read_back("second")).status.success());
    counts(0, "unrepairable_total", 1);
}
