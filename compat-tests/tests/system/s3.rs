//! The S3 gateway of `daos_server dev --s3`, with curl as its client. `compat-tests/consumers/s3.sh` has the tests of the protocol.

use crate::harness::{System, metrics_numbers, text};
use daos_compat_tests::requests::Engines;
use std::io::{Read, Write};
use std::process::{Command, Stdio};

const MIB: usize = 1 << 20;
const UNSIGNED: &str = "x-amz-content-sha256: UNSIGNED-PAYLOAD";

/// A signed request to the system's gateway; its status goes to standard error.
fn curl(system: &System, path: &str, arguments: &[&str]) -> Command {
    let variable = |name: &str| &system.environment[name];
    assert!(variable("AWS_ENDPOINT_URL").starts_with("http://127.0.0.1:"));
    let mut curl = system.command("curl");
    curl.args(["--disable", "--silent", "--noproxy", "*", "--write-out", "%{stderr}%{http_code}"]);
    curl.args(["--aws-sigv4", &format!("aws:amz:{}:s3", variable("AWS_REGION"))]);
    curl.args(["--user", &format!("{}:{}", variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"))]);
    curl.args(arguments).arg(format!("{}/{path}", variable("AWS_ENDPOINT_URL")));
    curl.stdout(Stdio::piped()).stderr(Stdio::piped());
    curl
}

/// Status and body of the answer.
fn request(system: &System, path: &str, arguments: &[&str]) -> (String, String) {
    let output = curl(system, path, &[&["-H", UNSIGNED], arguments].concat()).output().expect("curl runs");
    (text(&output.stderr), text(&output.stdout))
}

/// Puts so many MiB, each filled with its number, between two texts; status and body of the answer.
fn put(system: &System, path: &str, mebibytes: usize, around: [&str; 2], headers: &[&str]) -> (String, String) {
    let mut file = tempfile::NamedTempFile::new_in(system.dir()).expect("a file");
    let data = (0..mebibytes).map(|number| vec![number as u8; MIB]);
    for bytes in [around[0].into()].into_iter().chain(data).chain([around[1].into()]) {
        file.write_all(&bytes).expect("space for it");
    }
    let name = file.path().to_string_lossy();
    let arguments: Vec<&str> = headers.iter().flat_map(|header| ["-H", header]).chain(["-T", &name]).collect();
    let output = curl(system, path, &arguments).output().expect("curl runs");
    (text(&output.stderr), text(&output.stdout))
}

/// Checks that an object is as [`put`] makes it.
fn check(system: &System, path: &str, mebibytes: usize) {
    let mut child = curl(system, path, &["-H", UNSIGNED]).spawn().expect("curl runs");
    let (mut output, mut piece) = (child.stdout.take().expect("piped"), vec![0; MIB]);
    for number in 0..mebibytes {
        output.read_exact(&mut piece).expect("a whole object");
        assert!(piece == vec![number as u8; MIB], "{path}: MiB {number}");
    }
    assert_eq!(output.read(&mut piece).expect("its end"), 0);
    assert!(child.wait().expect("curl ends").success());
}

/// Aim: the gateway's memory doesn't grow with an object: put plainly or as one chunk, copied, or read.
#[test]
fn memory_is_bounded() {
    let system = System::start_in_memory(&["--s3"]);
    let gateway = system.processes("daos_s3");
    let peak_after = |mebibytes: usize| {
        assert_eq!(put(&system, "dev/plain", mebibytes, ["", ""], &[UNSIGNED]).0, "200");
        let (line, decoded) = (format!("{:x}\r\n", mebibytes * MIB), mebibytes * MIB);
        let decoded = format!("x-amz-decoded-content-length: {decoded}");
        let chunked = [
            "x-amz-content-sha256: STREAMING-UNSIGNED-PAYLOAD-TRAILER",
            "x-amz-trailer: x-amz-checksum-crc32",
            &decoded,
        ];
        // All of it goes through the gateway before the checksum can be found wrong.
        let (_, answer) =
            put(&system, "dev/chunk", mebibytes, [&line, "\r\n0\r\nx-amz-checksum-crc32:AAAAAA==\r\n\r\n"], &chunked);
        assert!(answer.contains("BadDigest"), "{answer}");
        assert_eq!(request(&system, "dev/copy", &["-X", "PUT", "-H", "x-amz-copy-source: dev/plain"]).0, "200");
        check(&system, "dev/copy", mebibytes);
        let status = std::fs::read_to_string(format!("/proc/{}/status", gateway[0])).expect("the gateway runs");
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).expect("a peak");
        peak.trim_end_matches("kB").trim().parse::<usize>().expect("kilobytes") / 1024
    };
    let (small, large) = (peak_after(40), peak_after(240));
    println!("peak of the gateway: {small} MiB with objects of 40 MiB, {large} MiB with 240 MiB");
    assert!(large < small + 80, "{small} MiB, then {large} MiB");
}

/// Aim: a PUT that the pool has no space for says so, and the key keeps its object.
#[test]
fn a_full_pool() {
    let system = System::start_in_memory(&["--s3", "--targets", "1", "--size", "128M"]);
    assert_eq!(put(&system, "dev/key", 1, ["", ""], &[UNSIGNED]).0, "200");
    let (status, answer) = put(&system, "dev/key", 200, ["", ""], &[UNSIGNED]);
    assert!(status == "507" && answer.contains("InsufficientStorage"), "{status} {answer}");
    check(&system, "dev/key", 1);
}

/// Aim: a bucket over several engines is a container for the other tools, and the gateway ends with its system.
#[test]
fn several_engines() {
    let system = System::start_in_memory(&["--s3", "--engines", "2", "--targets", "1", "--size", "128M"]);
    assert_eq!(request(&system, "new", &["-X", "PUT"]).0, "200");
    assert_eq!(put(&system, "new/a/b", 3, ["", ""], &[UNSIGNED]).0, "200");
    check(&system, "new/a/b", 3);
    let properties = text(&system.tool("daos", &["container", "get-prop", "dev", "new"]).stdout);
    assert!(properties.contains("POSIX") && properties.contains("rank"), "{properties}");
    let gateway = system.processes("daos_s3")[0];
    drop(system);
    assert!(!std::path::Path::new(&format!("/proc/{gateway}")).exists());
}

/// Aim: a small PUT takes two commits, which spread over the pool, and has its MD5 as its ETag.
#[test]
fn small_puts_take_two_commits() {
    const PUTS: usize = 40;
    let system = System::start_in_memory(&["--s3", "--engines", "3", "--targets", "4", "--size", "256M"]);
    system.said("daos", &["container", "create", "dev", "bucket", "--type=POSIX", "--properties=rd_fac:1,rd_lvl:rank"]);
    let put_all = |name: &str| {
        let (statuses, _) = put(&system, &format!("bucket/d[1-{PUTS}]/{name}"), 0, ["abc", ""], &[UNSIGNED]);
        assert_eq!(statuses, "200".repeat(PUTS));
    };
    put_all("first");
    let engines = Engines { numbers: &metrics_numbers(&system), daos_metrics: &|| system.command("daos_metrics") };
    let commits = engines.commits_during(|| put_all("second"));
    assert_eq!(commits.iter().sum::<u64>(), 2 * PUTS as u64, "{commits:?}");
    assert!(commits.iter().all(|led| *led < PUTS as u64), "{commits:?}");
    let (_, answer) = request(&system, "bucket/d7/second", &["--include"]);
    assert!(answer.contains("900150983cd24fb0d6963f7d28e17f72") && answer.ends_with("abc"), "{answer}");
}
