//! The system call that a program waits in, by `/proc`. A FUSE request tells only a part of it.
//!
//! It can be seen only if the program is in dfuse's PID namespace or below, and dfuse may trace it.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::mpsc;
use std::time::{Duration, Instant};

/// How long a thread may take to go to sleep after it has sent its request.
const SLEEP_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for a thread that blocks until the reply. On a busy host it can stay runnable for seconds before it sleeps.
const BLOCKING_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to poll without sleeping.
const SPIN_TIME: Duration = Duration::from_micros(200);
/// How long reading a program's memory may take. It includes page faults that wait for the engines.
const MEMORY_TIMEOUT: Duration = Duration::from_secs(30);
const WORD_BYTES: usize = size_of::<u64>();

/// Number, arguments and place of a thread's call, as text. `None`: it can't be seen.
pub fn line_of(thread: u32) -> Option<String> {
    line_within(thread, SLEEP_TIMEOUT)
}

fn line_within(thread: u32, timeout: Duration) -> Option<String> {
    let file = File::open(format!("/proc/{thread}/syscall")).ok()?;
    let began = Instant::now();
    let mut line = [0; 256];
    loop {
        let bytes = file.read_at(&mut line, 0).ok()?;
        if !line.starts_with(b"running") {
            return String::from_utf8(line[..bytes].to_vec()).ok();
        }
        match began.elapsed() {
            waited if waited < SPIN_TIME => std::thread::yield_now(),
            waited if waited < timeout => std::thread::sleep(SPIN_TIME),
            _ => return None,
        }
    }
}

/// Whether such a line is of an open with `O_CREAT`.
pub fn is_creating_open(line: &str) -> bool {
    let mut words = line.split_ascii_whitespace();
    let flags = match words.next().and_then(|number| number.parse().ok()) {
        Some(libc::SYS_openat) => words.nth(2),
        #[cfg(target_arch = "x86_64")]
        Some(libc::SYS_open) => words.nth(1),
        #[cfg(target_arch = "x86_64")]
        Some(libc::SYS_creat) => return true,
        _ => None,
    };
    flags.and_then(parse_word).is_some_and(|flags| flags & libc::O_CREAT as u64 != 0)
}

/// Whether a thread is seen in a call of the `read` family.
pub fn is_reading(thread: u32) -> bool {
    let number = line_of(thread).and_then(|line| line.split(' ').next()?.parse().ok());
    matches!(number, Some(libc::SYS_read | libc::SYS_pread64 | libc::SYS_readv | libc::SYS_preadv | libc::SYS_preadv2))
}

fn parse_word(word: &str) -> Option<u64> {
    u64::from_str_radix(word.strip_prefix("0x")?, 16).ok()
}

/// Reads the memory or the mappings of a program whose buffered write is being served. `None` also if that takes too long.
///
/// It could otherwise deadlock: it may wait for a page fault of the program, and that for this write.
pub fn beside_write<T: Send + 'static>(read: impl FnOnce() -> Option<T> + Send + 'static) -> Option<T> {
    within(MEMORY_TIMEOUT, read)
}

fn within<T: Send + 'static>(timeout: Duration, read: impl FnOnce() -> Option<T> + Send + 'static) -> Option<T> {
    let (give, take) = mpsc::channel();
    std::thread::Builder::new().name("dfuse-memory".into()).spawn(move || drop(give.send(read()))).ok()?;
    take.recv_timeout(timeout).ok()?
}

/// A mapping of a program.
struct Mapping {
    addresses: Range<u64>,
    is_readable: bool,
    inode: u64,
}

/// Those of a thread, in order.
fn mappings(thread: u32) -> Option<Vec<Mapping>> {
    let parse = |line: &str| {
        let mut fields = line.split_ascii_whitespace();
        let (start, end) = fields.next()?.split_once('-')?;
        let addresses = u64::from_str_radix(start, 16).ok()?..u64::from_str_radix(end, 16).ok()?;
        Some(Mapping { addresses, is_readable: fields.next()?.starts_with('r'), inode: fields.nth(2)?.parse().ok()? })
    };
    String::from_utf8_lossy(&std::fs::read(format!("/proc/{thread}/maps")).ok()?).lines().map(parse).collect()
}

/// Whether a thread has a file with this inode number mapped, or can't be seen.
pub fn may_map(thread: u32, number: u64) -> bool {
    mappings(thread).is_none_or(|all| all.iter().any(|mapping| mapping.inode == number))
}

/// A call of the `write` family.
#[derive(Clone, Copy)]
pub struct WriteCall {
    thread: u32,
    descriptor: i32,
    source: Source,
    /// `None`: it writes at the descriptor's position.
    offset: Option<u64>,
    /// The `RWF_*` flags of `pwritev2`.
    pub flags: Option<i32>,
}

#[derive(Clone, Copy)]
enum Source {
    Buffer(Buffer),
    Vector { address: u64, count: usize },
}

/// Memory of the program.
#[derive(Clone, Copy)]
pub struct Buffer {
    address: u64,
    pub bytes: usize,
}

impl WriteCall {
    /// `None`: the thread can't be seen, or is in another call.
    pub fn of(thread: u32) -> Option<WriteCall> {
        WriteCall::parse(thread, &line_of(thread)?)
    }

    /// As [`WriteCall::of`], with a longer timeout. Only for threads that block until the reply: others would use it up.
    pub fn of_blocking(thread: u32) -> Option<WriteCall> {
        WriteCall::parse(thread, &line_within(thread, BLOCKING_TIMEOUT)?)
    }

    fn parse(thread: u32, line: &str) -> Option<WriteCall> {
        let mut words = line.split_ascii_whitespace();
        let number: i64 = words.next()?.parse().ok()?;
        let arguments: Vec<u64> = words.map_while(parse_word).collect();
        let [descriptor, address, count, offset, _, flags, ..] = arguments[..] else { return None };
        let source = match number {
            libc::SYS_write | libc::SYS_pwrite64 => Source::Buffer(Buffer { address, bytes: count as usize }),
            libc::SYS_writev | libc::SYS_pwritev | libc::SYS_pwritev2 if count <= libc::UIO_MAXIOV as u64 => {
                Source::Vector { address, count: count as usize }
            }
            _ => return None,
        };
        let flags = (number == libc::SYS_pwritev2).then_some(flags as i32);
        let has_offset = !matches!(number, libc::SYS_write | libc::SYS_writev) && offset as i64 != -1;
        Some(WriteCall { thread, descriptor: descriptor as i32, source, offset: has_offset.then_some(offset), flags })
    }

    /// Where in the file it begins, unless it appends. The kernel moves a descriptor's position only at the end of the call.
    pub fn offset(&self) -> Option<u64> {
        self.offset.or_else(|| self.descriptor_field("pos:")?.parse().ok())
    }

    /// How much it writes, unless it takes a vector.
    pub fn plain_bytes(&self) -> Option<u64> {
        if let Source::Buffer(buffer) = self.source { Some(buffer.bytes as u64) } else { None }
    }

    /// Where its data is.
    pub fn buffers(&self) -> Option<Vec<Buffer>> {
        let vector = match self.source {
            Source::Buffer(buffer) => return Some(vec![buffer]),
            Source::Vector { address, count } => self.read(&[Buffer { address, bytes: count * 2 * WORD_BYTES }])?,
        };
        let words: Vec<u64> = vector.as_chunks().0.iter().copied().map(u64::from_ne_bytes).collect();
        Some(
            words
                .as_chunks::<2>()
                .0
                .iter()
                .map(|iovec| Buffer { address: iovec[0], bytes: iovec[1] as usize })
                .collect(),
        )
    }

    /// Where a part of its data is.
    pub fn buffers_of(&self, part: Range<usize>) -> Option<Vec<Buffer>> {
        let mut before: usize = 0;
        let cut = |buffer: Buffer| {
            let start = part.start.saturating_sub(before);
            let end = part.end.saturating_sub(before).min(buffer.bytes);
            before = before.saturating_add(buffer.bytes);
            (start < end).then(|| Buffer { address: buffer.address.wrapping_add(start as u64), bytes: end - start })
        };
        Some(self.buffers()?.into_iter().filter_map(cut).collect())
    }

    /// Copies memory of the program. That may fault pages in from this mount.
    pub fn read(&self, buffers: &[Buffer]) -> Option<Vec<u8>> {
        let memory = File::open(format!("/proc/{}/mem", self.thread)).ok()?;
        let mut data = Vec::new();
        for buffer in buffers {
            let start = data.len();
            data.resize(start + buffer.bytes, 0);
            memory.read_exact_at(&mut data[start..], buffer.address).ok()?;
        }
        Some(data)
    }

    /// Whether the program may read all of these buffers, which `/proc` doesn't check, and none is in a mapping of the file `avoided`.
    pub fn may_read(&self, buffers: &[Buffer], avoided: Option<u64>) -> bool {
        let mut usable = mappings(self.thread).unwrap_or_default();
        usable.retain(|mapping| mapping.is_readable && Some(mapping.inode) != avoided);
        let further =
            |end, mapping: &Mapping| if mapping.addresses.contains(&end) { mapping.addresses.end } else { end };
        buffers.iter().all(|buffer| usable.iter().fold(buffer.address, further) - buffer.address >= buffer.bytes as u64)
    }

    /// Whether the kernel is going to write all of it, and to the file with this inode number.
    pub fn goes_whole_to(&self, number: u64) -> bool {
        self.field("limits", "Max file size").is_some_and(|limit| limit == "unlimited") && self.goes_to(number)
    }

    /// Whether it writes to the file with this inode number. Linux before 5.14 doesn't tell, which counts as yes.
    pub fn goes_to(&self, number: u64) -> bool {
        self.descriptor_field("ino:").is_none_or(|inode| inode.parse() == Ok(number))
    }

    fn descriptor_field(&self, name: &str) -> Option<String> {
        self.field(&format!("fdinfo/{}", self.descriptor), name)
    }

    /// The word after `name` in a file of the thread's directory in `/proc`.
    fn field(&self, file: &str, name: &str) -> Option<String> {
        let text = std::fs::read_to_string(format!("/proc/{}/{file}", self.thread)).ok()?;
        Some(text.lines().find_map(|line| line.strip_prefix(name))?.split_ascii_whitespace().next()?.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};

    /// Aim: a read of memory that waits for the write itself is given up.
    #[test]
    fn a_deadlocked_read_ends() {
        let (answer, answered) = mpsc::channel();
        assert_eq!(within(Duration::from_millis(10), move || answered.recv().ok()), None);
        assert!(answer.send(()).is_ok());
        assert_eq!(beside_write(|| Some(7)), Some(7));
    }

    /// Aim: the call of a thread is seen, even if the thread runs for more than `SLEEP_TIMEOUT` before it blocks.
    #[test]
    fn a_late_sleeper_is_seen() {
        const BYTES: usize = 4 << 20;
        let (mut reader, mut writer) = std::io::pipe().unwrap();
        let (thread, data) = (&std::sync::OnceLock::new(), vec![0; BYTES]);
        let call = std::thread::scope(|scope| {
            scope.spawn(move || {
                thread.get_or_init(|| rustix::thread::gettid().as_raw_pid() as u32);
                let began = Instant::now();
                while began.elapsed() < SLEEP_TIMEOUT * 3 / 2 {}
                writer.write_all(&data).unwrap();
            });
            let thread = *thread.wait();
            // Skip the futex call by which the writer has woken this thread.
            std::thread::sleep(SLEEP_TIMEOUT / 4);
            let call = WriteCall::of_blocking(thread);
            reader.read_to_end(&mut Vec::new()).unwrap();
            call
        });
        assert_eq!(call.and_then(|call| call.plain_bytes()), Some(BYTES as u64));
    }
}
