//! Thousands of connections that nobody needs, on the control port of daos_server and on daos_agent's socket: silent ones, some that
//! send a byte a second, some that ask and don't read. Who works goes on, who comes gets in, and nothing stays behind.

use crate::engines::{Engines, LIBRARIES};
use crate::harness::{cannot_run, compile, text, tree};
use daos_compat_tests::waiting::Waiting;
use rustix::net::{AddressFamily, SendFlags, SocketAddrUnix, SocketType, connect, send, socket};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::io::{BufRead, BufReader};
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::process::Stdio;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// Connections of a flood.
const FLOOD: usize = 10_000;
/// Threads that make them.
const THREADS: usize = 8;
/// How long a condition is waited for.
const LIMIT: Duration = Duration::from_secs(120);
/// Descriptors and memory that a daemon may keep: pools of threads and of memory grow with use.
const KEPT: [usize; 2] = [32, 96 << 10];

/// What a connection sends at once, and what it sends again each second.
struct Words {
    request: Vec<u8>,
    drop: Vec<u8>,
}

/// HTTP/2: a preface, no settings, the head of a `SystemQuery` and its empty message. With certificates it is refused.
fn of_port() -> Words {
    let mut request = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0".to_vec();
    let mut head = vec![0x83, 0x86]; // POST, http
    for (name, value) in
        [(&[0x04][..], "/mgmt.MgmtSvc/SystemQuery"), (&[0x01], "a"), (&[0x0f, 0x10], "application/grpc")]
    {
        head.extend([name, &[value.len() as u8], value.as_bytes()].concat());
    }
    request.extend([&[0, 0, head.len() as u8, 1, 4, 0, 0, 0, 1], &head[..]].concat());
    request.extend([0, 0, 5, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0]);
    Words { drop: request[..1].to_vec(), request }
}

/// dRPC: a call of `GetAttachInfo`; and a datagram with the first byte of a message that is long.
fn of_socket() -> Words {
    let datagram = |total: u64, chunks: u32, data: &[u8]| {
        let numbers = [total.to_le_bytes(), (data.len() as u64).to_le_bytes()].concat();
        [&numbers[..], &0u32.to_le_bytes(), &chunks.to_le_bytes(), data].concat()
    };
    Words { request: datagram(5, 1, &[0x08, 2, 0x10, 0xce, 1]), drop: datagram(60_000, 60_000, &[8]) }
}

/// Says that the flood is over, also when a check has failed.
struct Over<'a>(&'a AtomicBool);

impl Drop for Over<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Descriptors and KiB of memory of a process.
fn used(pid: i32) -> [usize; 2] {
    let descriptors = std::fs::read_dir(format!("/proc/{pid}/fd")).expect("it runs").count();
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("it runs");
    let memory = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.split_whitespace().next()?.parse().ok());
    [descriptors, memory.expect("a size")]
}

/// Makes a part of the connections and holds them until the flood is over.
fn hold(words: &Words, open: &impl Fn() -> OwnedFd, made: &AtomicUsize, over: &AtomicBool) {
    // Those that were cut off have had what they can expect.
    let say = |to: &OwnedFd, words: &[u8]| _ = send(to, words, SendFlags::NOSIGNAL | SendFlags::DONTWAIT);
    let (mut held, mut next) = (Vec::new(), Instant::now());
    while !over.load(Ordering::Relaxed) {
        match held.len() < FLOOD / THREADS {
            true => {
                held.push(open());
                made.fetch_add(1, Ordering::Relaxed);
                if held.len() % 3 == 1 {
                    say(&held[held.len() - 1], &words.request);
                }
            }
            false => std::thread::sleep(Duration::from_millis(10)),
        }
        if next <= Instant::now() {
            held.iter().skip(1).step_by(3).for_each(|slow| say(slow, &words.drop));
            next = Instant::now() + Duration::from_secs(1);
        }
    }
}

/// Floods one listener of a system with a client at work.
fn flood(system: &Engines, what: &str, daemon: i32, words: &Words, open: impl Fn() -> OwnedFd + Sync) {
    let records = compile(&tree().join("compat-tests/c/records.c"), &LIBRARIES, &system.path(""));
    let mut client = system.command(&records);
    let mut client = client.args(["write", "1"]).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("it runs");
    let mut lines = BufReader::new(client.stdout.take().expect("piped")).lines();
    let first = lines.next().expect("a first record").expect("text");
    let acked = system.path("acked");
    std::fs::write(&acked, first.trim_start_matches("ack ")).expect("a file");
    let before = used(daemon);

    let (made, over, longest) = (AtomicUsize::new(0), AtomicBool::new(false), Mutex::new(Duration::ZERO));
    let written = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        // Reads what the client says it has written, until the flood is over.
        let worked = scope.spawn(|| {
            let mut last = Instant::now();
            for line in lines.by_ref().map_while(Result::ok) {
                let mut longest = longest.lock().expect("no panic");
                *longest = last.elapsed().max(*longest);
                last = Instant::now();
                written.fetch_add(1, Ordering::Relaxed);
                if over.load(Ordering::Relaxed) {
                    return line;
                }
            }
            panic!("the client has ended");
        });
        for _ in 0..THREADS {
            scope.spawn(|| hold(words, &open, &made, &over));
        }
        let end = Over(&over);
        let timed = |what: &str, work: &dyn Fn()| {
            let (began, connections) = (Instant::now(), made.load(Ordering::Relaxed));
            work();
            println!("  {what} among {connections} connections: {:.2?}", began.elapsed());
        };
        println!("{what}:");
        let began = Instant::now();
        loop {
            let is_whole = made.load(Ordering::Relaxed) == FLOOD;
            timed("dmg system query", &|| {
                // While the flood arrives faster than a slow host accepts it, the kernel drops the SYNs of all; and the last of it
                // waits in the backlog. These attempts end long before the server closes idle connections.
                for attempt in 1..=3 {
                    let output = system.tool("dmg", &["system", "query"]);
                    let said = text(&output.stderr);
                    let timed_out = said.contains("deadline has elapsed") || said.contains("timed out");
                    if output.status.success() || (timed_out && !is_whole) {
                        break;
                    }
                    assert!(timed_out && attempt < 3, "{said}");
                }
            });
            timed("a new client", &|| {
                let output = system.command(&records).arg("verify").arg(&acked).output().expect("it runs");
                assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
            });
            if is_whole {
                break;
            }
            assert!(began.elapsed() < LIMIT, "only {} connections", made.load(Ordering::Relaxed));
        }
        let earlier = written.load(Ordering::Relaxed);
        system.wait_for("the client writes during the flood", || written.load(Ordering::Relaxed) > earlier);
        println!("  descriptors and KiB: {before:?} before, {:?} in the flood", used(daemon));
        drop(end);
        worked.join().expect("the client goes on");
    });
    let longest = *longest.lock().expect("no panic");
    let _ = (client.kill(), client.wait());
    println!("  the longest pause of the client at work: {longest:.2?}");
    let (began, mut after) = (Instant::now(), used(daemon));
    while after.iter().zip(before).zip(KEPT).any(|((now, before), kept)| *now > before + kept) {
        assert!(began.elapsed() < LIMIT, "{before:?} before, {after:?} afterwards");
        std::thread::sleep(Duration::from_millis(100));
        after = used(daemon);
    }
    println!("  afterwards: {after:?}");
}

fn flood_both(system: &Engines) {
    // A login shell's soft limit is 1,024.
    let maximum = getrlimit(Resource::Nofile).maximum;
    if maximum.is_some_and(|maximum| maximum < FLOOD as u64 + 100) {
        return cannot_run("the hard limit on descriptors is too low for a flood");
    }
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).expect("the soft limit is raised");
    system.said("dmg", &["pool", "create", "tank", "--scm-size", "512M"]);
    system.said("daos", &["container", "create", "tank", "posix", "--type", "POSIX"]);
    let server = &system.hosts[0];
    let control = daos_launcher::config::address(&server.config);
    flood(system, "control port", server.pid(), &of_port(), || TcpStream::connect(&control).expect("accepted").into());
    let address = SocketAddrUnix::new(system.path("run/daos_agent.sock")).expect("short");
    flood(system, "agent's socket", system.agent.pid(), &of_socket(), || {
        let stream = socket(AddressFamily::UNIX, SocketType::SEQPACKET, None).expect("a socket");
        connect(&stream, &address).expect("accepted");
        stream
    });
}

/// Aim: without certificates.
#[test]
fn floods_without_certificates() {
    flood_both(&Engines::start(2));
}

/// Aim: the same with certificates, which the flood has none of.
#[test]
fn floods_with_certificates() {
    flood_both(&Engines::start_secured(2));
}
