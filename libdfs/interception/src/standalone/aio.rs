//! Linux's asynchronous I/O (`io_submit`, libaio). A request about a file of ours is carried out at once, as the kernel does with
//! buffered files. Then a write of as many bytes to `/dev/null` is submitted in its place, so that the kernel delivers its completion:
//! with the request's own address, data and eventfd, and in the ring that libaio reads by itself.

use super::open_file::Descriptor;
use super::placeholder::{self, Name};
use super::{cache, data};
use crate::hook::frame::{Frame, Outcome};
use crate::hook::raw;
use crate::memory::{get, put};
use crate::report;
use crate::transfer::{self, Transfer};
use crate::work::at_work;
use daos_dfs::errno::{Errno, Result};

/// `IOCB_CMD_*`
const READ: u16 = 0;
const WRITE: u16 = 1;
const SYNC: u16 = 2;
const SYNC_DATA: u16 = 3;
const READ_VECTOR: u16 = 7;
const WRITE_VECTOR: u16 = 8;

/// The kernel's `struct iocb`.
#[derive(Clone, Copy)]
#[repr(C)]
struct Request {
    data: u64,
    key: u32,
    transfer_flags: i32,
    command: u16,
    priority: i16,
    fd: i32,
    buffer: u64,
    count: u64,
    offset: u64,
    rest: [u64; 2],
}

/// `io_submit`
pub fn submit(frame: &mut Frame) -> Outcome {
    let [context, count, list, ..] = frame.arguments;
    let request_at = |at: u64| get::<u64>(list + 8 * at).and_then(|address| Ok((address, get::<Request>(address)?)));
    let mut requests = (0..(count as i64).max(0) as u64).map_while(|at| request_at(at).ok());
    if !requests.any(|(_, request)| placeholder::name_of(request.fd).is_some()) {
        return Outcome::Pass;
    }
    at_work(frame, |_| {
        // SAFETY: one of the caller's requests.
        let submit_one =
            |at: u64| raw::checked(unsafe { raw::call(libc::SYS_io_submit, [context, 1, list + 8 * at, 0, 0, 0]) });
        // Nothing is done for a context that isn't one.
        raw::checked(raw::numbers(libc::SYS_io_submit, context, 0, 0))?;
        let null = std::fs::File::options().write(true).open("/dev/null")?;
        let one = |at: u64| {
            let (address, request) = request_at(at)?;
            let Some(name) = placeholder::name_of(request.fd) else { return submit_one(at) };
            let (fd, count) = (std::os::fd::AsRawFd::as_raw_fd(&null), carry_out(name, &request)?);
            // Its bytes are never read, but have to be at an address of the program.
            put(address, Request { transfer_flags: 0, command: WRITE, fd, buffer: 4096, count, offset: 0, ..request })?;
            let submitted = submit_one(at);
            put(address, Request { key: get::<Request>(address)?.key, ..request }).and(submitted)
        };
        match (0..count).find_map(|at| one(at).err().map(|error| (at, error))) {
            Some((0, error)) => Err(error),
            failed => Ok(Outcome::Done(failed.map_or(count, |(at, _)| at) as i64)),
        }
    })
}

/// How many bytes.
fn carry_out(name: Name, request: &Request) -> Result<u64> {
    let descriptor = Descriptor::of(name)?;
    let (is_write, is_vector) = match request.command {
        SYNC | SYNC_DATA => return cache::write_back_file(&descriptor.file).map(|()| 0),
        READ | READ_VECTOR if descriptor.file.is_directory() => return Errno::err(libc::EINVAL),
        READ | WRITE => (request.command == WRITE, false),
        READ_VECTOR | WRITE_VECTOR => (request.command == WRITE_VECTOR, true),
        _ => return Errno::err(libc::EINVAL),
    };
    report::count(if is_write { libc::SYS_write } else { libc::SYS_read }, 0);
    let (address, count, offset) = (request.buffer, request.count, Some(request.offset));
    let transfer = Transfer::new(transfer::Request { is_write, is_vector, address, count, offset })?;
    data::transfer(&descriptor, &Transfer { flags: request.transfer_flags, ..transfer }).map(|bytes| bytes as u64)
}
