//! `daos container send` and `receive`, against a model of the objects that `contents.c` writes and reads by the public API.

mod decisions;
mod interruptions;
mod model;
mod site;
mod times;

use crate::harness::{text, tree};
use daos_common::ObjectId;
use daos_compat_tests::waiting::Waiting;
use model::{DATA, Model, object};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use site::{Pipe, Site, failed};
use std::io::Read;

const MIB: u64 = 1 << 20;
/// Akeys 0 and 1 hold single values, the others records of these sizes.
const RECORD_SIZES: [u64; 3] = [1, 8, 300];
/// More than a frame, what a pipe holds, and the beginning of the next frame: the receiver has written something by then.
const PAST_A_FRAME: u64 = 14 * MIB;

/// Random changes of a container, and the second system that gets them.
struct Run {
    random: StdRng,
    source: Site,
    backup: Site,
    objects: Vec<ObjectId>,
    model: Model,
    /// The snapshots that were sent.
    history: Vec<(&'static str, Model)>,
}

impl Run {
    fn change(&mut self, steps: u64) {
        let (random, model) = (&mut self.random, &mut self.model);
        for _ in 0..steps {
            let oid = self.objects[random.random_range(0..self.objects.len())];
            let akey @ (_, dkey, number) = (oid, random.random_range(0..4), random.random_range(0..5u64));
            let (offset, is_large) = (random.random_range(0..MIB), random.random_ratio(1, 6));
            let bytes = random.random_range(1..if is_large { 60_000 } else { 600 });
            match (random.random_range(0..100), number.checked_sub(2)) {
                (0..2, _) => model.punch(oid, &[]),
                (2..7, _) => model.punch(oid, &[dkey]),
                (7..14, _) => model.punch(oid, &[dkey, number]),
                (kind, None) => model.value(akey, if kind < 35 { 0 } else { bytes }, offset),
                (kind, Some(array)) => {
                    let size = RECORD_SIZES[array as usize];
                    let (first, count) = (random.random_range(0..20_000 / size), bytes.div_ceil(size));
                    // Holes are wider, so that they hit something.
                    match kind < 35 {
                        true => model.extent(akey, 0, 0, first, count * 8),
                        false => model.extent(akey, size, offset, first, count),
                    }
                }
            }
        }
    }

    /// Random changes with more than two frames of data, in extents that frames end inside of.
    fn change_much(&mut self) {
        self.change(100);
        for _ in 0..2 {
            let akey =
                (self.objects[self.random.random_range(0..self.objects.len())], 4 + self.history.len() as u64, 3);
            let first = self.random.random_range(0..MIB) + self.model.script.len() as u64 * 8 * MIB;
            self.model.extent(akey, 8, self.random.random_range(0..MIB), first, 11 * MIB / 8);
        }
    }

    /// Makes the next snapshot; the options that send it.
    fn snapshot(&mut self, name: &'static str) -> String {
        let base = self.history.last().map(|(base, _)| format!("--from-snap {base}")).unwrap_or_default();
        self.history.push((name, self.source.snapshot("live", name, &mut self.model)));
        format!("--snap {name} {base}")
    }

    fn pipe(&self, send: &str, receive: &str) -> Pipe {
        let sender = self.source.command(&format!("daos container send dev live {send}"));
        Pipe::start(sender, self.backup.command(&format!("daos container receive dev copy {receive}")))
    }

    /// A resumable pipe, at a random place behind its first frame.
    fn pipe_under_way(&mut self, send: &str) -> Pipe {
        let (mut pipe, bytes) = (self.pipe(send, "--resumable --checkpoint 1"), self.random.random_range(0..6 * MIB));
        assert_eq!(pipe.pass(PAST_A_FRAME + bytes), PAST_A_FRAME + bytes);
        pipe
    }

    /// Sends what the backup lacks, which is less than all.
    fn resume(&self) {
        let token = self.backup.run("daos container receive dev copy --token");
        let bytes = self.pipe(&format!("--resume-token {token}"), "").complete();
        assert!(bytes < 16 * MIB, "{bytes} bytes were sent again");
    }

    fn wait_for_pool(&self, holds: impl Fn(&serde_json::Value) -> bool) {
        self.source.wait_for("the pool's state", || holds(&self.source.json("dmg pool query dev")));
    }
}

/// Aim: after random changes of objects of all kinds, whole and incremental streams make a smaller system equal at every snapshot:
/// with sender or receiver killed and resumed, after aggregation, from a degraded pool and after its rebuild. `SEED` gives another run.
#[test]
fn random_changes_arrive() {
    let seed = daos_seeds::seed();
    println!("SEED={seed}");
    let (source, backup) = std::thread::scope(|scope| {
        let backup = scope.spawn(|| Site::start(3));
        (Site::start(4), backup.join().expect("it starts"))
    });
    let classes = ["RP_2G1", "RP_2G3", "RP_3G2", "EC_2P1G1", "EC_2P1G2", "EC_2P1G2"];
    // Hashed, integer and lexical keys.
    let objects =
        classes.iter().zip([0, 4, 7, 7, 0, 4]).zip(1..).map(|((class, kind), number)| object(number, kind, class));
    let (random, model) = (StdRng::seed_from_u64(seed), Model::default());
    let mut run = Run { random, source, backup, objects: objects.collect(), model, history: Vec::new() };
    run.source.run("daos container create dev live --properties rd_fac:1,rd_lvl:rank,ec_cell_sz:4096");

    // A whole stream whose receiver is killed; the container has no label until it is complete.
    run.change(150);
    run.change_much();
    let send = run.snapshot("whole");
    let mut pipe = run.pipe_under_way(&send);
    pipe.receiver.kill().expect("it is ours");
    failed(&pipe.end()[0], "the pipe's reader has gone");
    run.backup.refuses("daos container query dev copy", "NONEXIST");
    run.resume();

    // An incremental one whose sender is killed, and whose source is aggregated and written before it goes on.
    run.change_much();
    let send = run.snapshot("sender-killed");
    let mut pipe = run.pipe_under_way(&send);
    pipe.sender.kill().expect("it is ours");
    failed(&pipe.end()[1], "what has arrived is kept");
    run.change(60);
    run.source.snapshot("live", "passed-over", &mut run.model);
    run.change(60);
    run.source.change("live", &mut run.model);
    run.source.script("live", "aggregate\n");
    run.resume();

    // Over a snapshot that isn't sent. What others write to an unfinished container doesn't stay.
    run.change_much();
    let send = run.snapshot("receiver-killed");
    let mut pipe = run.pipe_under_way(&send);
    pipe.receiver.kill().expect("it is ours");
    pipe.end();
    run.backup.run("daos container receive dev copy --token");
    let mut stray = Model::default();
    run.objects.iter().for_each(|oid| stray.value((*oid, 99, 0), 5, 0));
    run.backup.change("copy", &mut stray);
    run.resume();

    lose_a_rank(&mut run);
    let history: Vec<_> = run.history.iter().map(|(name, model)| (*name, model)).collect();
    run.backup.has_history("copy", &history);
    run.backup.run("daos container check dev copy");
}

/// Streams of a degraded pool, and of one whose shards were rebuilt and aggregated; then what a smaller pool can't take.
fn lose_a_rank(run: &mut Run) {
    run.source.run("daos container create dev plain --properties rd_fac:0,rd_lvl:rank");
    let mut wide = Model::default();
    wide.value((object(1, 0, "S8"), 0, 0), 5, 0);
    run.source.snapshot("plain", "one", &mut wide);
    let sender = run.source.command("daos container send dev plain --snap one");
    let mut pipe = Pipe::start(sender, run.backup.command("daos container receive dev plain --resumable"));
    pipe.pass(u64::MAX);
    failed(&pipe.end()[1], "class S8 needs 8 targets, the pool has 6");
    assert!(!run.backup.run("daos container list dev").contains("plain"));

    // Large extents go, so that little is rebuilt.
    for (oid, dkey) in run.objects.iter().flat_map(|oid| (4..7).map(move |dkey| (*oid, dkey))) {
        run.model.punch(oid, &[dkey]);
    }
    run.change(120);
    let degraded = run.snapshot("degraded");
    run.change(120);
    let rebuilt = run.snapshot("rebuilt");
    let listed = run.source.snapshots("live");
    run.source.run(&format!("daos container destroy-snap dev live --epcrange 1-{}", listed[2].1));
    let rank = if run.source.json("dmg pool query dev")["svc_ldr"] == 3 { 2 } else { 3 };
    run.source.run("dmg pool set-prop dev self_heal:exclude");
    run.source.run(&format!("dmg system stop --force --ranks {rank}"));
    run.pipe(&degraded, "").complete();
    assert_eq!(run.source.json("dmg pool query dev")["rebuild"]["degraded"], true);
    run.source.refuses("daos container send dev plain --snap one", "unclean");

    run.source.run("dmg pool set-prop dev self_heal:exclude;rebuild");
    run.source.run(&format!("dmg pool exclude dev --ranks {rank}"));
    run.wait_for_pool(|pool| pool["rebuild"]["state"] == "done" && pool["rebuild"]["degraded"] == false);
    run.source.script("live", "aggregate\n");
    run.pipe(&rebuilt, "").complete();
}

/// Two snapshots with every kind of change between them: those of the stored streams, too.
fn two_states(mut snapshot: impl FnMut(&str, &mut Model) -> Model) -> [Model; 2] {
    let (model, [one, two, three]) =
        (&mut Model::default(), [(1, 0), (2, 4), (3, 7)].map(|(n, kind)| object(n, kind, "S2")));
    for (oid, dkey) in [(one, 0), (one, 1), (two, 0), (two, 1), (three, 5)] {
        model.value((oid, dkey, 0), 20, dkey);
        model.extent((oid, dkey, 3), 8, 100, 2, 6);
    }
    model.extent((one, 0, 3), 8, 7, 1 << 60, 1);
    let first = snapshot("first", model);
    model.punch(three, &[]);
    model.value((three, 6, 0), 3, 0);
    model.punch(one, &[1]);
    model.punch(two, &[0, 3]);
    model.value((two, 1, 0), 0, 0);
    model.extent((one, 0, 3), 0, 0, 3, 2);
    model.extent((one, 0, 3), 8, 300, 7, 3);
    [first, snapshot("second", model)]
}

/// Aim: streams of format 1, as they were first written, are received.
#[test]
fn stored_streams_are_received() {
    let (site, [first, second]) = (Site::start(1), two_states(|_, model| model.clone()));
    for name in ["whole", "incremental"] {
        let path = tree().join(format!("compat-tests/tests/system/backups/format-1.{name}"));
        std::fs::copy(path, site.path(name)).expect("a stored stream");
        site.run(&format!("daos container receive dev copy --input {name}"));
    }
    site.has_history("copy", &[("first", &first), ("second", &second)]);
    assert!(site.run("daos container get-attr dev copy colour").contains("red"));
    assert!(site.run("daos container get-prop dev copy cksum").contains("crc64"));
}

/// Aim: a stream that is damaged, cut, or doesn't fit its destination is refused with the reason, and all stays as it was.
#[test]
fn refusals_leave_all_as_it_was() {
    let site = Site::start(1);
    site.run("daos container create dev live");
    let [first, mut model] = two_states(|name, model| site.snapshot("live", name, model));
    let second = model.clone();
    (0..2).for_each(|dkey| model.extent((object(1, 0, "S2"), dkey, 2), 1, 0, 0, 6 * MIB));
    let third = site.snapshot("live", "third", &mut model);
    site.run("daos container send dev live --snap first --output first");
    site.run("daos container send dev live --snap second --from-snap first --output second");
    site.run("daos container send dev live --snap third --from-snap second --output third");
    site.run("daos container send dev live --snap third --output whole");
    site.refuses("daos container send dev live --snap third --output whole", "it exists");
    site.refuses("daos container send dev live --snap first --output whole --resume", "the file has another stream");
    site.refuses("daos container send dev live --snap first --from-snap second", "is not older");
    site.refuses("daos container send dev live --snap fourth --output fourth", "there is no snapshot");
    site.refuses("daos container send dev live --resume-token 1-00", "no resume token");
    assert!(!site.path("fourth").exists());

    site.refuses("daos container receive dev copy --input data", "this is no stream");
    site.refuses("daos container receive dev copy --input second", "receive a whole one first");
    site.refuses("daos container receive dev live --input first", "it exists");
    site.run("daos container receive dev copy --input first");
    site.refuses("daos container receive dev copy --input third", "lacks the stream's base");
    site.run("daos container receive dev copy --input second");
    site.refuses("daos container receive dev copy --input second", "already");

    // In the last frame of changes, so that the one before is written first; and in the end.
    let containers = site.run("daos container list dev");
    for (name, cont) in [("whole", "other"), ("third", "copy")] {
        let mut bytes = std::fs::read(site.path(name)).expect("a stream");
        std::fs::write(site.path("cut"), &bytes[..bytes.len() - 1]).expect("written");
        site.refuses(&format!("daos container receive dev {cont} --input cut"), "the stream is cut");
        bytes[11 * MIB as usize] ^= 4;
        std::fs::write(site.path("damaged"), bytes).expect("written");
        site.refuses(&format!("daos container receive dev {cont} --input damaged"), "the stream is damaged");
    }
    assert_eq!(site.run("daos container list dev"), containers);
    site.refuses("daos container receive dev copy --token", "no receive into it is unfinished");
    let before = [("first", &first), ("second", &second)];
    site.has_history("copy", &before);
    site.refuses("daos container receive dev copy --input cut --resumable", "what has arrived is kept");
    site.run("daos container receive dev copy --abort");
    site.has_history("copy", &before);

    changed_destinations(&site, &second);
    site.has_history("copy", &[("first", &first), ("second", &second), ("third", &third)]);
    interrupted_files(&site, &third);
}

/// `copy` is at `second`, and ends at `third`.
fn changed_destinations(site: &Site, second: &Model) {
    // It makes a table of objects, which is no change.
    site.run("daos container list-objects dev copy");
    site.run("daos container set-attr dev copy local:yes");
    site.refuses("daos container receive dev copy --input third", "its attributes are others");
    site.run("daos container del-attr dev copy local");
    let mut changed = second.clone();
    changed.punch(object(2, 4, "S2"), &[1, 3]);
    site.change("copy", &mut changed);
    site.refuses("daos container receive dev copy --input third", "was written. --rollback discards that");
    site.run("daos container create-snap dev copy --snap local");
    site.refuses("daos container receive dev copy --input third", "the later snapshot \"local\"");
    site.refuses("daos container receive dev copy --input damaged --rollback", "the stream is damaged");
    site.holds("copy", 0, &changed);
    site.run("daos container receive dev copy --input third --rollback");
}

/// A file whose sender was killed is completed, and a receive of its beginning goes on with the whole of it.
fn interrupted_files(site: &Site, third: &Model) {
    let mut sender = site.command("daos container send dev live --snap third").spawn().expect("it runs");
    let mut beginning = vec![0; 10 * MIB as usize + MIB as usize / 2];
    sender.stdout.as_mut().expect("piped").read_exact(&mut beginning).expect("so much comes");
    sender.kill().and_then(|()| sender.wait()).expect("it is ours");
    std::fs::write(site.path("part"), &beginning).expect("written");
    site.refuses("daos container receive dev other --input part --resumable", "what has arrived is kept");
    site.refuses("daos container receive dev other --input first", "another stream is unfinished");
    site.run("daos container send dev live --snap third --output part --resume");
    assert!(std::fs::read(site.path("part")).expect("a stream").starts_with(&beginning));
    site.run("daos container receive dev other --input part");
    site.has_history("other", &[("third", third)]);
}

/// Aim: a POSIX container arrives with its files, properties, attributes and allocator; a change of 1 % takes at most 3 % of the
/// whole stream; and the copy can be used, and sent back.
#[test]
fn a_file_system_goes_there_and_back() {
    let site = Site::start(1);
    let pipe = |send: &str, receive: &str| {
        let sender = site.command(&format!("daos container send dev {send}"));
        Pipe::start(sender, site.command(&format!("daos container receive dev {receive}"))).complete()
    };
    let copy_in = |cont: &str, name: &str, bytes: &[u8]| {
        std::fs::write(site.path(name), bytes).expect("written");
        site.run(&format!("daos filesystem copy --src {name} --dst daos://dev/{cont}"));
    };
    let has_files = |cont: &str, names: &[&str]| {
        site.run(&format!("daos filesystem copy --src daos://dev/{cont} --dst {cont}"));
        let read = |path: &str| std::fs::read(site.path(path)).expect("a file");
        names.iter().for_each(|name| assert!(read(&format!("{cont}/{name}")) == read(name), "{name} of {cont}"));
    };
    let described = |cont: &str| {
        let mut props = site.json(&format!("daos container get-prop dev {cont}"));
        props.as_array_mut().expect("a list").retain(|prop| prop["name"] != "label");
        (props, site.json(&format!("daos container list-attr dev {cont} --verbose")))
    };
    site.run("daos container create dev live --type POSIX --properties cksum:crc64,cksum_size:8192 --attrs a:1,b:2");
    let mut model = Model::default();
    (0..10).for_each(|dkey| model.extent((object(1 << 40, 4, "S2"), dkey, 2), 1, dkey, 0, MIB));
    copy_in("live", "old", &DATA[..3_000_000]);
    site.snapshot("live", "one", &mut model);
    let whole = pipe("live --snap one", "copy");
    assert_eq!(described("copy"), described("live"));

    (0..whole / 100 / 4096)
        .for_each(|at| model.extent((object(1 << 40, 4, "S2"), at % 10, 2), 1, at, at * 30_000, 4096));
    copy_in("live", "new", b"new");
    site.run("daos container set-attr dev live a:3,c:4");
    site.run("daos container del-attr dev live b");
    site.run("daos container update-acl dev live --entry A::joe@:r");
    site.snapshot("live", "two", &mut model);
    let incremental = pipe("live --snap two --from-snap one", "copy");
    assert!(incremental * 100 <= whole * 3, "{incremental} of {whole} bytes");
    assert_eq!(described("copy"), described("live"));
    site.holds("copy", 0, &model);

    copy_in("copy", "newest", &DATA[5..2_000_000]);
    site.run("daos container create-snap dev copy --snap three");
    let sent =
        site.command("daos container send dev copy --snap three --from-snap two --output back --progress").output();
    assert!(text(&sent.expect("it runs").stderr).starts_with("sending copy: "));
    site.run("daos container receive dev live --input back");
    has_files("live", &["old", "new", "newest"]);
    has_files("copy", &["old", "new", "newest"]);

    pipe("live --snap three", "other --properties cksum:off");
    assert!(site.run("daos container get-prop dev other cksum").contains("off"));
    has_files("other", &["old", "new", "newest"]);
}

/// Aim: an akey that has got another kind or record size in the source, after aggregation, gets it in the copy once no snapshot there
/// has the old one.
#[test]
fn akeys_change_their_kind() {
    let (site, mut model, oid) = (Site::start(1), Model::default(), object(1, 0, "S1"));
    site.run("daos container create dev live");
    model.value((oid, 0, 0), 5, 0);
    model.extent((oid, 1, 0), 8, 0, 0, 5);
    site.snapshot("live", "one", &mut model);
    model.punch(oid, &[]);
    site.snapshot("live", "two", &mut model);
    site.run("daos container send dev live --snap one --output one");
    site.run("daos container send dev live --snap two --from-snap one --output two");
    site.run("daos container destroy-snap dev live --snap one");
    let two = model.clone();
    model.script.push_str("aggregate\n");
    model.extent((oid, 0, 0), 1, 0, 0, 5);
    model.extent((oid, 1, 0), 3, 0, 0, 5);
    let three = site.snapshot("live", "three", &mut model);
    site.run("daos container send dev live --snap three --from-snap two --output three");
    site.run("daos container receive dev copy --input one");
    site.run("daos container receive dev copy --input two");
    site.refuses("daos container receive dev copy --input three", "another kind or record size");
    site.run("daos container destroy-snap dev copy --snap one");
    site.run("daos container receive dev copy --input three");
    site.has_history("copy", &[("two", &two), ("three", &three)]);
}

/// Aim: more objects, keys and extents than fit one answer of a target or one frame arrive, also when resumed among them.
#[test]
fn many_small_things() {
    let (site, mut model, large) = (Site::start(1), Model::default(), object(0, 0, "S1"));
    site.run("daos container create dev live");
    for number in 1..600 {
        model.value((large, number, 0), 3, number);
        model.extent((large, 0, 2), 1, number, 5 * number, 3);
    }
    (1..2300).for_each(|number| model.value((object(number, 0, "S1"), 0, 0), 9, number));
    site.snapshot("live", "one", &mut model);
    site.run("daos container send dev live --snap one --output whole");
    let whole = std::fs::read(site.path("whole")).expect("a stream");
    std::fs::write(site.path("cut"), &whole[..whole.len() * 9 / 10]).expect("written");
    site.refuses("daos container receive dev copy --input cut --resumable", "what has arrived is kept");
    let token = site.run("daos container receive dev copy --token");
    let rest = site.json(&format!("daos container send dev live --resume-token {token} --output rest"));
    assert!(rest["objects"] == 2300 && rest["bytes"].as_u64() < Some(whole.len() as u64 / 2), "{rest}");
    site.refuses("daos container receive dev other --input rest", "resumes at a place where the destination isn't");
    site.run("daos container receive dev copy --input rest");
    // Reading each object would take longer than all the rest.
    let again = site.json("daos container send dev copy --snap one --output again");
    assert_eq!(again["objects"], 2300);
    model.keep(|oid| oid.lo % 16 == 0);
    site.holds("copy", 0, &model);
}
