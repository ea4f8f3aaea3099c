//! The log writer of engine, server and agent: a bounded queue, and a thread that writes it to a file or to standard error.
//!
//! Whoever logs never waits for a disk or a pipe. Lines that don't fit the queue, or can't be written, are dropped and counted, and the
//! log says how many. A process has one log.
#![forbid(unsafe_code)]

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

const QUEUE_BYTES_MAX: usize = 8 << 20;
/// How long the end of a process waits for its log.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
/// Between attempts to tell of lost lines.
const RETRY: Duration = Duration::from_secs(1);

static LOG: OnceLock<Log> = OnceLock::new();

enum Order {
    Line(Vec<u8>),
    Reopen,
    /// Dropped when all before it is written.
    Flush(Sender<()>),
}

#[derive(Default)]
struct Counts {
    queued_bytes: AtomicUsize,
    lost_lines: AtomicU64,
}

/// The queue. Each call of [`Write::write`] is one line.
pub struct Log {
    orders: Sender<Order>,
    counts: Arc<Counts>,
}

/// Starts the log of this process, in a file or on standard error. A second call gives the same log.
///
/// # Errors
/// What opening the file or starting the thread says.
pub fn start(path: Option<&Path>) -> io::Result<&'static Log> {
    let log = match path.map(Path::to_owned) {
        Some(path) => Log::new(move || File::options().create(true).append(true).open(&path))?,
        None => Log::new(|| Ok(io::stderr()))?,
    };
    Ok(LOG.get_or_init(|| log))
}

/// Has later lines go to the file that has the log's name now.
pub fn reopen() {
    LOG.get().inspect(|log| log.send(Order::Reopen));
}

/// Waits until all lines are written, for a few seconds at most.
pub fn flush() {
    LOG.get().inspect(|log| log.drain(FLUSH_TIMEOUT));
}

/// Lines that were dropped since the log last worked.
pub fn lost_lines() -> u64 {
    LOG.get().map_or(0, |log| log.counts.lost_lines.load(Relaxed))
}

impl Log {
    fn new<W: Write + Send + 'static>(open: impl Fn() -> io::Result<W> + Send + 'static) -> io::Result<Log> {
        let (out, (orders, queue), counts) = (open()?, channel(), Arc::<Counts>::default());
        let log = Log { orders, counts: counts.clone() };
        std::thread::Builder::new().name("log".into()).spawn(move || write_queue(out, open, &queue, &counts))?;
        Ok(log)
    }

    fn send(&self, order: Order) {
        // The thread lives as long as the sender.
        let _ = self.orders.send(order);
    }

    fn drain(&self, timeout: Duration) {
        let (sender, dropped) = channel();
        self.send(Order::Flush(sender));
        let _ = dropped.recv_timeout(timeout);
    }
}

impl Write for &Log {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if self.counts.queued_bytes.load(Relaxed) < QUEUE_BYTES_MAX {
            self.counts.queued_bytes.fetch_add(line.len(), Relaxed);
            self.send(Order::Line(line.to_vec()));
        } else {
            self.counts.lost_lines.fetch_add(1, Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn write_queue<W: Write>(mut out: W, open: impl Fn() -> io::Result<W>, queue: &Receiver<Order>, counts: &Counts) {
    loop {
        let lost = counts.lost_lines.load(Relaxed);
        if lost > 0
            && out.write_all(format!("{lost} lines are lost: the log's disk was full or slow\n").as_bytes()).is_ok()
        {
            counts.lost_lines.fetch_sub(lost, Relaxed);
        }
        match queue.recv_timeout(if lost > 0 { RETRY } else { Duration::MAX }) {
            Ok(Order::Line(line)) => {
                counts.lost_lines.fetch_add(out.write_all(&line).is_err().into(), Relaxed);
                counts.queued_bytes.fetch_sub(line.len(), Relaxed);
            }
            Ok(Order::Reopen) => match open() {
                Ok(new) => out = new,
                Err(error) => _ = writeln!(out, "the log can't be reopened, and goes on here: {error}"),
            },
            Ok(Order::Flush(waiter)) => drop(waiter),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a log that nobody takes blocks no writer and stays bounded; afterwards each line is there, or is counted as lost.
    #[test]
    fn a_hung_log_drops_lines() {
        let (reader, writer) = io::pipe().unwrap();
        let log = Log::new(move || writer.try_clone()).unwrap();
        let line = "x".repeat(QUEUE_BYTES_MAX / 100) + "\n";
        (0..300).for_each(|_| (&log).write_all(line.as_bytes()).unwrap());
        drop(log);
        let text = io::read_to_string(reader).unwrap();
        let lost: usize =
            text.lines().filter_map(|line| line.split_once(" lines are lost")?.0.parse::<usize>().ok()).sum();
        assert!(lost > 150);
        assert_eq!(text.matches("x\n").count() + lost, 300);
    }

    /// Aim: lines that a full disk refuses are counted.
    #[test]
    fn a_full_log_counts_lines() {
        let log = Log::new(|| Ok(io::Cursor::new([0; 4]))).unwrap();
        (0..3).for_each(|_| (&log).write_all(b"one\n").unwrap());
        log.drain(Duration::MAX);
        assert_eq!(log.counts.lost_lines.load(Relaxed), 2);
    }
}
