//! Files and directories after a loss beyond the redundancy, by the commands of `docs/lost-data.md`.

use crate::dfuse::{Mount, there_is_fuse};
use crate::harness::text;
use crate::healing::Site;
use daos_compat_tests::waiting::Waiting;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

/// One group in three is lost: of so many objects, some are and some aren't.
const FILES: usize = 60;

fn content(name: &str) -> Vec<u8> {
    name.repeat(1000).into_bytes()
}

/// The objects that `list-lost` names, by path.
fn listed(site: &Site) -> BTreeMap<String, String> {
    let output = site.system.tool("daos", &["--json", "container", "list-lost", "dev", "c"]);
    let said: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let objects = said["response"]["objects"].as_array().unwrap_or_else(|| panic!("{said}"));
    assert_eq!(output.status.success(), objects.is_empty());
    let field = |object: &Value, name: &str| object[name].as_str().expect("text").to_owned();
    objects.iter().map(|object| (field(object, "path")[1..].to_owned(), field(object, "oid"))).collect()
}

fn shell(mount: &Mount, line: &str) {
    let output = Command::new("sh").args(["-ec", line]).current_dir(mount.path("")).output().expect("it runs");
    assert!(output.status.success(), "{line}: {}", text(&output.stderr));
}

/// Makes files, and directories that are no safer than they; then loses two ranks of three. The mount stays.
fn lose_some(site: &Site) -> Mount {
    site.run("daos container create dev c --type POSIX --properties rd_fac:1,rd_lvl:rank,compression:lz4 --oclass RP_3G1 --dir-oclass RP_3G1 --file-oclass RP_2G1");
    fs::create_dir(site.system.dir().join("mount")).expect("a directory");
    let mount = Mount::at(&site.system, site.system.dir().join("mount"), &["dev", "c", "--disable-caching"]);
    shell(&mount, "mkdir files weak");
    site.run(&format!("daos filesystem set-attr --path {} --oclass RP_2G1", mount.path("weak").display()));
    for number in 0..FILES {
        fs::create_dir(mount.path(&format!("weak/{number}"))).expect("a directory");
        for name in [format!("files/{number}"), format!("weak/{number}/below")] {
            fs::write(mount.path(&name), content(&name)).expect("a file");
        }
    }
    site.run("daos container create dev bare --type POSIX --properties rd_fac:0 --oclass SX --dir-oclass SX");
    site.run("dmg pool exclude dev --ranks 1,2");
    site.wait_for_rebuild(1);
    site.run("daos container set-prop dev c status:healthy");
    site.run("daos container set-prop dev bare status:healthy");
    site.wait_for("the losses are recorded", || site.attempt("daos container list-lost dev bare").0.contains(": /\n"));
    site.wait_for_rebuild(1);
    mount
}

/// Aim: a file reads right or is listed and gives EIO; damaged ones can be replaced and removed; new ones are sound; the checkers name
/// all, and keep what was below a lost directory; a container without its root is salvaged.
#[test]
fn damaged_files_are_listed_and_replaced() {
    if !there_is_fuse() {
        return;
    }
    let site = Site::start(3);
    let mount = lose_some(&site);
    shell(&mount, "for n in $(seq 20); do echo new > new$n; grep -q new new$n; done");
    let lost = listed(&site);
    for name in (0..FILES).map(|number| format!("files/{number}")) {
        let expected = if lost.contains_key(&name) { Err(Some(libc::EIO)) } else { Ok(content(&name)) };
        assert!(fs::read(mount.path(&name)).map_err(|error| error.raw_os_error()) == expected, "{name}");
    }
    let (said, succeeded) = site.attempt("daos container check dev c");
    assert!(!succeeded && lost.keys().all(|path| said.contains(&format!("/{path}\n"))), "{said}");
    assert!(site.run("daos container query dev c").contains("Lost data"));
    site.run("daos container create-snap dev c --snap s");
    for line in ["daos container send dev c --snap s", "daos container clone --src daos://dev/c --dst daos://dev/copy"]
    {
        let (said, succeeded) = site.attempt(line);
        assert!(!succeeded && said.contains("lost data"), "{line}: {said}");
    }

    let files: Vec<&String> = lost.keys().filter(|path| path.starts_with("files/")).collect();
    let [a, b, c, d, ..] = files[..] else { panic!("{lost:?}") };
    shell(&mount, &format!("ls -l files; cp new1 {a}; cmp new1 {a}; mv new2 {b}; cmp new1 {b}; rm {c}"));
    assert_eq!(listed(&site).len(), lost.len() - 3);
    let backup = site.system.dir().join("backup");
    fs::write(&backup, "new\n").expect("a file");
    site.run(&format!("daos filesystem copy --src {} --dst daos://dev/c/{d}", backup.display()));
    shell(&mount, &format!("cmp new1 {d}; rm -r files"));
    let (directory, oid) = lost.iter().find(|(path, _)| path.ends_with('/')).expect("a lost directory");
    let error = fs::metadata(mount.path(directory).join("below")).expect_err("no entry");
    assert_eq!(error.raw_os_error(), Some(libc::EIO));
    site.run(&format!("daos container forget-lost dev c --oid {oid}"));
    shell(&mount, &format!("rm -r {directory}"));
    drop(mount);

    let (said, succeeded) = site.attempt("daos filesystem check dev c --flags evict,verify,remove");
    assert!(!succeeded && said.contains("are kept"), "{said}");
    assert!(listed(&site).keys().all(|path| said.contains(&format!("/{path}\n"))), "{said}");
    let (said, _) = site.attempt("daos filesystem check dev c --flags relink");
    assert!(said.contains("inserted in /lost+found"), "{said}");
    site.run("daos container forget-lost dev c");
    assert!(listed(&site).is_empty());
    assert!(site.run("daos filesystem check dev c --flags verify").contains("namespace = 0"));

    let (said, _) = site.attempt("daos container list-lost dev bare");
    for (oid, _) in said.lines().filter_map(|line| line.split_once(" has lost data: ")) {
        site.run(&format!("daos container forget-lost dev bare --oid {oid}"));
    }
    site.run("daos filesystem fix-sb dev bare");
    site.run("daos filesystem check dev bare");
}

/// Goes on without the excluded ranks, and waits for the loss records.
fn accept_loss(site: &Site, containers: &[&str], targets_left: u32) {
    site.wait_for_rebuild(targets_left);
    for cont in containers {
        site.run(&format!("daos container set-prop dev {cont} status:healthy"));
    }
    for cont in containers {
        site.wait_for("the loss is recorded", || {
            site.attempt(&format!("daos container query dev {cont}")).0.contains("Lost data")
        });
    }
    site.wait_for_rebuild(targets_left);
}

/// Aim: no snapshot from before a forgotten loss is the base of a stream, on either side. Later ones are.
#[test]
fn backups_begin_again_after_a_loss() {
    let site = Site::start(3);
    let dir = site.system.dir().display();
    let send = |snap: &str, options: &str| {
        site.run(&format!("daos container create-snap dev c --snap {snap}"));
        site.attempt(&format!("daos container send dev c --snap {snap} --output {dir}/{snap}{options}"))
    };
    let receive =
        |cont: &str, input: &str| site.attempt(&format!("daos container receive dev {cont} --input {dir}/{input}"));
    let succeeds = |(said, succeeded): (String, bool)| assert!(succeeded, "{said}");
    let is_refused =
        |(said, succeeded): (String, bool)| assert!(!succeeded && said.contains("a whole stream"), "{said}");
    site.run("daos container create dev c --type POSIX --properties rd_fac:0,rd_lvl:rank --dir-oclass RP_2G1 --file-oclass S1");
    site.run(&format!("daos filesystem copy --src {dir}/files --dst daos://dev/c"));
    succeeds(send("mon", ""));
    succeeds(send("tue", " --from-snap mon"));
    succeeds(receive("copy", "mon"));

    site.run("dmg pool exclude dev --force --ranks 2");
    accept_loss(&site, &["c", "copy"], 2);
    let warns = |cont| {
        text(&site.system.tool("daos", &["container", "list-lost", "dev", cont]).stderr).contains("original times")
    };
    assert_eq!(["c", "copy"].map(warns), [false, true]);
    // The second time there is no record to drop.
    for cont in ["c", "c", "copy"] {
        site.run(&format!("daos container forget-lost dev {cont}"));
    }
    is_refused(send("wed", " --from-snap tue"));
    is_refused(receive("copy", "tue"));
    is_refused(receive("copy", "tue --rollback"));

    succeeds(send("thu", ""));
    site.run(&format!("daos filesystem copy --src {dir}/files/1 --dst daos://dev/c/new"));
    succeeds(send("fri", " --from-snap thu"));
    succeeds(receive("again", "thu"));
    succeeds(receive("again", "fri"));
    site.run(&format!("daos filesystem copy --src daos://dev/again/new --dst {dir}/back"));
    assert!(
        fs::read(site.system.path("back")).expect("a file") == fs::read(site.system.path("files/1")).expect("a file")
    );
}

/// Small files that aren't listed after a loss grow in several ways, and equal local files that get the same commands.
fn grow_after_a_loss(factor: u32) {
    const WAYS: [&str; 5] = [
        "cat $LARGE >> $file",
        "cat $LARGE > $file",
        "truncate -s 3M $file",
        "echo far | dd of=$file bs=1M seek=4 conv=notrunc",
        "for n in 1 2 3 4; do dd if=$LARGE of=$file bs=512K seek=$n conv=notrunc & done; wait",
    ];
    if !there_is_fuse() {
        return;
    }
    let site = Site::start(5);
    let local = site.system.path("small");
    fs::create_dir(&local).expect("a directory");
    for number in 0..FILES {
        fs::write(local.join(number.to_string()), content(&number.to_string())).expect("a file");
    }
    site.run(&format!(
        "daos container create dev c --type POSIX --properties rd_fac:{factor},rd_lvl:rank --dir-oclass RP_3G1"
    ));
    site.run(&format!("daos filesystem copy --src {} --dst daos://dev/c", local.display()));
    site.run("dmg pool exclude dev --force --ranks 3,4");
    accept_loss(&site, &["c"], 3);

    let lost = listed(&site);
    let names = (0..FILES).map(|number| format!("small/{number}"));
    let sound: Vec<String> = names.filter(|name| !lost.contains_key(name)).take(3 * WAYS.len()).collect();
    assert!(sound.len() >= WAYS.len(), "{lost:?}");
    fs::create_dir(site.system.path("mount")).expect("a directory");
    let mount = Mount::at(&site.system, site.system.path("mount"), &["dev", "c", "--disable-caching"]);
    let dir = site.system.dir().display();
    for (name, way) in sound.iter().zip(WAYS.iter().cycle()) {
        shell(
            &mount,
            &format!("for n in 1 2 3 4; do dd if={name} of={dir}/beyond bs=1M skip=$n; test ! -s {dir}/beyond; done"),
        );
        shell(&mount, &format!("LARGE={dir}/files/1; for file in {name} {dir}/{name}; do {way}; done"));
        assert!(fs::read(mount.path(name)).expect(way) == fs::read(site.system.path(name)).expect("a file"), "{way}");
    }
    assert_eq!(listed(&site), lost);
}

/// Aim: [`grow_after_a_loss`] without redundancy, where every body has a lost group.
#[test]
fn sound_small_files_grow() {
    grow_after_a_loss(0);
}

/// Aim: the same with replicated heads and erasure-coded bodies.
#[test]
fn sound_redundant_small_files_grow() {
    grow_after_a_loss(1);
}

/// Aim: sound files can be locked, linked and removed while open, though the objects for that count as lost. Files that have lost their
/// shared inodes hide no other names, and don't come back with older permissions.
#[test]
fn hard_links_and_locks_after_a_loss() {
    if !there_is_fuse() {
        return;
    }
    let site = Site::start(3);
    site.run("daos container create dev c --type POSIX --properties rd_fac:1,rd_lvl:rank --dir-oclass RP_2G1 --file-oclass RP_3G1");
    fs::create_dir(site.system.path("mount")).expect("a directory");
    let mount = || Mount::at(&site.system, site.system.path("mount"), &["dev", "c"]);
    let for_each = |mount: &Mount, line: &str| shell(mount, &format!("for n in $(seq 30); do {line}; done"));
    let before = mount();
    for_each(&before, "echo $n >plain$n; echo $n >open$n; echo $n >one$n; ln one$n two$n; chmod 600 one$n");
    before.end();
    site.run(&format!("dmg pool exclude dev --force --ranks {}", ranks_beside_the_root(&site)));
    accept_loss(&site, &["c"], 1);

    let during = mount();
    let lost = listed(&site);
    assert!(!lost.is_empty(), "one shared inode in three is lost");
    assert_eq!(fs::read_dir(during.path("")).expect("a listing").map_while(Result::ok).count(), 120);
    for_each(&during, "flock plain$n sh -c \"! flock -n plain$n true\"; ln plain$n new$n; grep -qx $n new$n");
    for_each(&during, "{ rm open$n; grep -qx $n; } <open$n");
    assert_eq!(listed(&site), lost);
    during.end();

    site.run("daos container forget-lost dev c");
    let (said, succeeded) = site.attempt("daos filesystem check dev c");
    assert!(!succeeded && said.contains("has 2 names and says 0"), "{said}");
    assert!(site.run("daos filesystem check dev c --flags relink").contains("has lost its owner"));
    for_each(&mount(), "grep -qx $n one$n; test $(stat -c %a.%h two$n) = 600.2");
}

/// Two ranks of three, without which superblock and root directory still have a replica each.
fn ranks_beside_the_root(site: &Site) -> String {
    let ask = |arguments: &[&str]| crate::tools::ask(&site.system, "daos", arguments);
    let objects = ask(&["container", "list-objects", "dev", "c"]);
    let is_root =
        |oid: &&str| oid.strip_suffix(".0").and_then(|hi| hi.parse::<u64>().ok()).is_some_and(|hi| (hi as u32) < 2);
    let roots = objects.as_array().expect("a list").iter().filter_map(Value::as_str).filter(is_root);
    let layouts: Vec<String> =
        roots.map(|oid| ask(&["object", "query", "dev", "c", "--oid", oid]).to_string()).collect();
    assert_eq!(layouts.len(), 2, "{objects}");
    let has_both = |rank: &u32| layouts.iter().all(|layout| layout.contains(&format!("\"rank\":{rank}")));
    let kept = (0..3).find(has_both).unwrap_or_else(|| panic!("{layouts:?}"));
    format!("{},{}", (kept + 1) % 3, (kept + 2) % 3)
}
