//! Encrypted and compressed containers, against plain ones and the models, and as an eavesdropper or a thief of disks sees them.

mod capture;

use crate::dfuse::{Mount, there_is_fuse, wait_until};
use crate::harness::{System, cannot_run, compile, text, tree};
use capture::Capture;
use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// A system whose agent has the master key `first`.
pub struct Site {
    pub system: System,
}

impl Site {
    pub fn of(system: System) -> Site {
        let site = Site { system };
        site.set_keys(&[("first", 1)]);
        site
    }

    pub fn set_keys(&self, keys: &[(&str, u8)]) {
        let (path, line) =
            (self.system.dir().join("master_keys"), |(name, digit): &(&str, u8)| format!("{name} {digit:064x}\n"));
        std::fs::write(&path, keys.iter().map(line).collect::<String>()).expect("written");
        std::fs::set_permissions(path, PermissionsExt::from_mode(0o600)).expect("set");
    }

    fn shell(&self, line: &str) -> Output {
        self.system.command("sh").args(["-ec", line]).current_dir(self.system.dir()).output().expect("sh runs")
    }

    pub fn said(&self, line: &str) -> String {
        succeeded(line, &self.shell(line))
    }

    pub fn refusal(&self, line: &str) -> String {
        let output = self.shell(line);
        assert_eq!(output.status.code(), Some(1), "{line}: {}", text(&output.stdout));
        text(&output.stderr)
    }

    pub fn create(&self, label: &str, properties: &str) {
        self.said(&format!("daos container create dev {label} --type POSIX --properties {properties}"));
    }

    pub fn compile(&self, source: &str) -> PathBuf {
        compile(&tree().join(source), &["daos", "dfs", "daos_common", "gurt", "uuid", "pthread"], self.system.dir())
    }

    pub fn run(&self, program: impl AsRef<Path>, container: &str, arguments: &[&str]) {
        let program = program.as_ref();
        let output =
            self.system.command(program).args(arguments).env("DAOS_CONT", container).output().expect("it runs");
        succeeded(&format!("{} {arguments:?} in {container}", program.display()), &output);
    }
}

fn succeeded(what: &str, output: &Output) -> String {
    assert!(output.status.success(), "{what}: {}{}", text(&output.stdout), text(&output.stderr));
    text(&output.stdout)
}

fn own(name: &str) -> String {
    format!("compat-tests/tests/system/encryption/{name}.c")
}

/// Aim: objects, arrays, key-value objects, pipelines and files keep to their models, and the tests of the C API pass, in frames.
#[test]
fn the_models_hold() {
    let mut site = Site::of(System::start_in_memory(&["--targets", "4"]));
    site.create("secret", "encryption:aes-gcm256,compression:zstd");
    for test in ["global", "kv", "list_object", "object", "pipeline", "snapshots"] {
        site.run(site.compile(&format!("libdaos/tests/c/{test}.c")), "secret", &[]);
    }
    for (model, steps) in [("object", "600"), ("array", "100"), ("kv", "300"), ("pipeline", "30"), ("posix", "200")] {
        site.system.environment.insert("STEPS".to_owned(), std::env::var("STEPS").unwrap_or_else(|_| steps.to_owned()));
        site.run(env!("CARGO_BIN_EXE_api-models"), "secret", &[model]);
    }
}

/// Aim: random changes across blocks read back as in a plain container, with each cipher, codec and kind of redundancy; writers of one
/// block lose nothing. `SEED` and `STEPS` go through.
#[test]
fn frames_behave_as_plain_values() {
    let site = Site::of(System::start_in_memory(&["--engines", "3", "--targets", "1"]));
    let (compare, neighbours) = (site.compile(&own("compare")), site.compile(&own("neighbours")));
    let (seed, steps) = (daos_seeds::seed().to_string(), std::env::var("STEPS").unwrap_or_else(|_| "20".to_owned()));
    println!("SEED={seed}");
    site.create("plain", "rd_fac:0,rd_lvl:rank");
    for (label, properties, class) in [
        ("a", "encryption:aes-gcm256", "S1"),
        ("b", "encryption:aes-gcm128,compression:lz4", "RP_2G1"),
        ("c", "encryption:aes-gcm256,compression:zstd", "EC_2P1G1"),
        ("d", "compression:deflate", "S1"),
    ] {
        site.create(label, &format!("{properties},rd_fac:0,rd_lvl:rank"));
        site.run(&compare, label, &["plain", class, &seed, &steps]);
    }
    site.run(&neighbours, "a", &["RP_2G1"]);
}

/// Aim: what each API writes is in no file of the engines and no packet, although the same search finds it for a plain container.
#[test]
fn markers_stay_hidden() {
    let Some(mut capture) = Capture::in_new_network().filter(|_| there_is_fuse()) else {
        return cannot_run("it takes root to capture packets");
    };
    let site = Site::of(System::start_in_memory(&["--engines", "2", "--targets", "1", "--size", "512M"]));
    let marker = site.compile(&own("marker"));
    for (label, cipher) in [("open", "off"), ("secret", "aes-gcm256")] {
        site.create(label, &format!("encryption:{cipher},rd_fac:1,rd_lvl:rank"));
        site.run(&marker, label, &[&format!("Marker{label}")]);
        std::fs::create_dir(site.system.dir().join(label)).expect("made");
        let mount = Mount::at(&site.system, site.system.dir().join(label), &["--pool", "dev", "--container", label]);
        std::fs::write(mount.path("mounted"), format!("Marker{label}-dfuse ").repeat(9)).expect("written");
    }
    let apis = "array attribute dfuse extent file kv symlink transaction value xattr".split(' ');
    let expected: BTreeSet<String> = apis.map(|api| format!("Markeropen-{api}")).collect();
    let packets = site.system.dir().join("packets");
    std::fs::write(&packets, capture.take()).expect("written");
    let search = |places: &[&std::ffi::OsStr]| {
        let found = Command::new("grep")
            .env("LC_ALL", "C")
            .args(["-rhaoE", "Marker(open|secret)-[a-z]+ "])
            .args(places)
            .output();
        text(&found.expect("grep runs").stdout).split_whitespace().map(str::to_owned).collect::<BTreeSet<_>>()
    };
    let in_files = search(&["--exclude=packets".as_ref(), site.system.dir().as_ref()]);
    // A buffer that was overwritten in part has clipped markers too.
    for (found, place) in [(search(&[packets.as_ref()]), "on the network"), (in_files, "in the engines' files")] {
        assert!(
            found.is_superset(&expected) && found.iter().all(|it| it.starts_with("Markeropen")),
            "{place}: {found:?}"
        );
    }
}

/// Aim: a changed frame, a wrong key and a missing key give errors that say so; keys rotate; unsafe ciphers are refused.
#[test]
fn wrong_keys_and_changed_bits_give_errors() {
    let site = Site::of(System::start_in_memory(&[]));
    site.create("changed", "encryption:aes-gcm256");
    site.run(site.compile(&own("tamper")), "changed", &[]);
    site.create("secret", "encryption:aes-gcm256");
    site.said("mkdir tree; echo text > tree/file; daos filesystem copy -s tree -d daos://dev/secret");
    let read = "rm -rf back; daos filesystem copy -s daos://dev/secret/tree -d back; cmp tree/file back/file";
    site.set_keys(&[("first", 2)]);
    assert!(site.refusal(read).contains("is the wrong key"));
    site.set_keys(&[("second", 2)]);
    assert!(site.refusal(read).contains("has no master key first"));
    assert!(!site.system.dir().join("back").exists());
    site.said("daos container create-snap dev secret; daos container list-snap dev secret");
    assert!(site.said("daos container query dev secret").contains("aes-gcm256, master key first"));

    site.set_keys(&[("first", 1), ("second", 2)]);
    site.said("daos container rekey dev secret");
    site.set_keys(&[("second", 2)]);
    site.said(read);
    assert!(site.refusal("daos container rekey dev dev").contains("isn't encrypted"));
    site.said("daos container clone --src daos://dev/secret --dst daos://dev/copy");
    assert!(site.said("daos container query dev copy").contains("aes-gcm256, master key second"));

    site.said("daos filesystem copy -s daos://dev/secret -d out --preserve-props props");
    site.said("daos filesystem copy -s out -d daos://dev/restored --preserve-props props");
    assert!(site.said("daos container query dev restored").contains("aes-gcm256"));

    assert!(site.refusal("daos container create dev xts --properties encryption:aes-xts256").contains("aes-gcm256"));
    site.set_keys(&[]);
    assert!(site.refusal("daos container create dev none --properties encryption:aes-gcm256").contains("has no key"));
    site.said("daos container destroy dev secret");
}

/// Aim: an encrypted container is sent and received without any key, whole and as a difference, and its stream has no clear text.
#[test]
fn backups_need_no_key() {
    let site = Site::of(System::start_in_memory(&[]));
    site.create("secret", "encryption:aes-gcm256,compression:lz4");
    let write = |count: u32, snapshot: &str| {
        site.said(&format!("mkdir -p tree; seq -f Marker%g {count} > tree/{snapshot}; daos filesystem copy -s tree -d daos://dev/secret"));
        site.said(&format!("daos container set-attr dev secret a:Marker{count}; daos container create-snap dev secret --snap {snapshot}"));
    };
    write(30_000, "one");
    write(7, "two");
    site.set_keys(&[]);
    site.said("daos container send dev secret --snap one -o whole; daos container receive dev copy -i whole");
    site.said("daos container send dev secret --snap two --from-snap one -o difference");
    site.said("daos container receive dev copy -i difference");
    assert_eq!(site.said("cat whole difference | grep -ac Marker || true"), "0\n");
    assert!(
        site.refusal("daos container receive dev other -i whole --properties encryption:off")
            .contains("encryption and compression")
    );
    site.set_keys(&[("first", 1)]);
    site.said("daos filesystem copy -s daos://dev/copy/tree -d back; diff -r tree back");
    assert!(site.said("daos container get-attr dev copy a").contains("Marker7"));
}

/// Aim: erasure-coded frames are reconstructed and rebuilt while no key is anywhere: a second rank can be lost afterwards.
#[test]
fn rebuild_needs_no_key() {
    let site = Site::of(System::start_in_memory(&["--engines", "5", "--targets", "1", "--size", "1G"]));
    let properties = "encryption:aes-gcm256,compression:lz4,rd_fac:1,rd_lvl:rank,ec_cell_sz:16384";
    site.create("secret", &format!("{properties} --file-oclass EC_2P1G1"));
    site.said(
        "mkdir tree; for n in 1 2 3 4 5 6 7 8; do (seq ${n}0000; head -c ${n}00001 /dev/urandom) > tree/$n; done",
    );
    site.said("daos filesystem copy -s tree -d daos://dev/secret");
    let read = "rm -rf back; daos filesystem copy -s daos://dev/secret/tree -d back; diff -r tree back";
    let pool = || serde_json::from_str::<serde_json::Value>(&site.said("dmg -j pool query dev")).expect("JSON");
    site.set_keys(&[]);
    site.said("dmg system stop --force --ranks 4; dmg pool exclude dev --ranks 4");
    wait_until("the rebuild", || pool()["response"]["rebuild"]["state"] == "done");
    site.said("dmg pool set-prop dev self_heal:exclude; dmg system stop --force --ranks 3");
    site.set_keys(&[("first", 1)]);
    site.said(read);
}

/// Aim: source text takes at most 0.4 of its size with zstd, by the pool's own account of its space.
#[test]
fn source_text_shrinks() {
    let site = Site::of(System::start_in_memory(&[]));
    site.create("small", "compression:zstd,encryption:aes-gcm256");
    site.said(&format!("find {:?} -name '*.rs' | sort | xargs cat > text", tree().join("engine")));
    let free = || {
        let pool: serde_json::Value = serde_json::from_str(&site.said("dmg -j pool query dev")).expect("JSON");
        pool["response"]["tier_stats"][0]["free"].as_u64().expect("free space")
    };
    let (before, bytes) = (free(), std::fs::metadata(site.system.dir().join("text")).expect("written").len());
    site.said("daos filesystem copy -s text -d daos://dev/small");
    let taken = before - free();
    assert!(bytes > 1 << 20 && (bytes / 10..=bytes * 4 / 10).contains(&taken), "{taken} bytes for {bytes}");
    site.said("daos filesystem copy -s daos://dev/small/text -d back; cmp text back");
}
