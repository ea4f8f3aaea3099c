//! `mmap` and its relatives: a mapping of a file is a real mapping of its pages in the session ([`super::cache`]).
//!
//! This process notes which addresses are such mappings only to know when to write back, and what `mremap` has to read. Memory is
//! mapped and unmapped from within `malloc`, so who only looks takes no lock and no memory: the ranges also stand in an array of atomics.

use super::cache::{self, Pages, Source};
use super::open_file::Descriptor;
use super::{placeholder, unlinked};
use crate::hook::frame::{Frame, Outcome};
use crate::hook::raw;
use crate::process::{self, locked};
use crate::report;
use crate::work::at_work;
use daos_dfs::errno::{Errno, Result};
use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};

const PAGE: u64 = 4096;
/// Mappings of one process at a time.
const MAPPINGS_MAX: usize = 8192;

#[derive(Clone)]
struct Mapping {
    addresses: Range<u64>,
    /// Number of its cache.
    cache: usize,
    /// Of its first byte in the file.
    offset: u64,
    is_shared: bool,
}

static MAPPINGS: Mutex<Vec<Option<Mapping>>> = Mutex::new(Vec::new());
/// Start and end of each of [`MAPPINGS`].
static RANGES: [[AtomicU64; 2]; MAPPINGS_MAX] = [const { [const { AtomicU64::new(0) }; 2] }; MAPPINGS_MAX];
/// How many of [`RANGES`] were ever set.
static RANGES_USED: AtomicUsize = AtomicUsize::new(0);

/// `mmap`
pub fn map(frame: &mut Frame) -> Outcome {
    let [address, bytes, _, flags, fd, _] = frame.arguments;
    let name = if flags as i32 & libc::MAP_ANONYMOUS == 0 { placeholder::name_of(fd as i32) } else { None };
    if name.is_none() && !(flags as i32 & libc::MAP_FIXED != 0 && touches_any(&pages(address, bytes))) {
        return Outcome::Pass;
    }
    at_work(frame, |frame| match name {
        Some(_) if process::is_borrower() => report::refuse(libc::ENOTSUP, "mapping a file between vfork and exec"),
        Some(name) => map_file(frame.arguments, &Descriptor::of(name)?),
        None => Ok(Outcome::Done(remap(libc::SYS_mmap, frame.arguments, &pages(address, bytes), |_| None)?)),
    })
}

fn map_file(mut arguments: [u64; 6], descriptor: &Descriptor) -> Result<Outcome> {
    let ([address, bytes, access, flags, _, offset], file) = (arguments, &descriptor.file);
    let is_shared = flags as i32 & libc::MAP_TYPE != libc::MAP_PRIVATE;
    let is_writable = is_shared && descriptor.is_writable();
    match () {
        () if descriptor.flags() & libc::O_PATH != 0 => return Errno::err(libc::EBADF),
        () if bytes == 0 || offset % PAGE != 0 => return Errno::err(libc::EINVAL),
        () if !descriptor.is_readable() || (is_shared && access as i32 & libc::PROT_WRITE != 0 && !is_writable) => {
            return Errno::err(libc::EACCES);
        }
        () if file.is_directory() => return Errno::err(libc::ENODEV),
        () => {}
    }
    report::count(libc::SYS_mmap, 0);
    let cached = Pages::make(file)?;
    cached.load(&mut Source::Open(file), pages(offset, bytes))?;
    let ((fd, start), cache) = (cached.open(is_writable)?, cached.index());
    drop(cached);
    if descriptor.slot.file.may_be_orphan.load(SeqCst) {
        cache::keep(file.node.oid);
    }
    (arguments[4], arguments[5]) = (fd as u64, start + offset);
    let replaced = if flags as i32 & libc::MAP_FIXED != 0 { pages(address, bytes) } else { 0..0 };
    let mapped = remap(libc::SYS_mmap, arguments, &replaced, |at| {
        Some(Mapping { addresses: pages(at, bytes), cache, offset, is_shared })
    });
    raw::close(fd);
    mapped.map(Outcome::Done)
}

/// `munmap`, `msync`, `mremap`
pub fn change(frame: &mut Frame) -> Outcome {
    let (number, [start, bytes, new_bytes, flags, target, _]) = (frame.call(), frame.arguments);
    let moves_onto =
        number == libc::SYS_mremap && flags as i32 & libc::MREMAP_FIXED != 0 && touches_any(&pages(target, new_bytes));
    let range = pages(start, bytes.max(1));
    if !(moves_onto || touches_any(&range)) || process::is_borrower() {
        return Outcome::Pass;
    }
    at_work(frame, |frame| {
        let touched = parts_in(&locked(&MAPPINGS), &range);
        let grown = touched.first().filter(|_| number == libc::SYS_mremap);
        if let Some(Mapping { cache, offset, .. }) = grown.filter(|_| new_bytes > bytes) {
            Pages::at(*cache)
                .ok_or(Errno(libc::EFAULT))?
                .load(&mut Source::Described(None), pages(*offset, new_bytes))?;
        }
        match number {
            libc::SYS_msync => touched.iter().try_for_each(write_back).map(|()| Outcome::Pass),
            _ => {
                let moved = |at| grown.map(|old| Mapping { addresses: pages(at, new_bytes), ..old.clone() });
                remap(number, frame.arguments, &pages(start, bytes), moved).map(Outcome::Done)
            }
        }
    })
}

/// Makes a call that ends what is mapped at `ended`, and may give the address of a mapping that is `made`.
fn remap(
    number: i64,
    arguments: [u64; 6],
    ended: &Range<u64>,
    made: impl FnOnce(u64) -> Option<Mapping>,
) -> Result<i64> {
    let mut mappings = locked(&MAPPINGS);
    // One may fall into two parts, and one may be new.
    if mappings.iter().flatten().count() + 3 > MAPPINGS_MAX {
        return report::refuse(libc::ENOMEM, &format!("keeping more than {MAPPINGS_MAX} mappings in one process"));
    }
    // SAFETY: the caller's call, perhaps with the session's file in the place of a placeholder.
    let result = raw::checked(unsafe { raw::call(number, arguments) })?;
    let mut gone = take_out(&mut mappings, ended);
    if number == libc::SYS_mremap {
        gone.extend(take_out(&mut mappings, &pages(result, arguments[2])));
    }
    made(result).into_iter().for_each(|mapping| insert(&mut mappings, mapping));
    drop(mappings);
    gone.iter().for_each(release);
    Ok(result as i64)
}

/// After a part of a mapping has ended. As on any file system, only `msync` and `fsync` return the errors of writing back.
fn release(mapping: &Mapping) {
    let _ = write_back(mapping);
    Pages::at(mapping.cache).and_then(Pages::free_if_unmapped).into_iter().for_each(unlinked::destroy_if_closed);
}

fn write_back(mapping: &Mapping) -> Result<()> {
    let range = mapping.offset..mapping.offset + (mapping.addresses.end - mapping.addresses.start);
    let cached = if mapping.is_shared { Pages::at(mapping.cache) } else { None };
    cached.map_or(Ok(()), |cached| cached.write_back(&mut Source::Described(None), range))
}

/// Writes every shared mapping of this process back.
pub fn write_back_all() {
    for mapping in all() {
        if let Err(Errno(errno)) = write_back(&mapping) {
            report::say_once(format!("a mapping can't be written back: {}", std::io::Error::from_raw_os_error(errno)));
        }
    }
}

/// At the end of the process: puts other memory in the place of its shared mappings of orphans, so that they can be destroyed.
pub fn unmap_orphans() {
    const ACCESS: u64 = (libc::PROT_READ | libc::PROT_WRITE) as u64;
    const KIND: u64 = (libc::MAP_FIXED | libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE) as u64;
    for Mapping { addresses, .. } in
        all().into_iter().filter(|mapping| mapping.is_shared && cache::may_be_orphan(mapping.cache))
    {
        // SAFETY: the program has ended; its other threads may touch it for a moment, which does no harm.
        unsafe {
            raw::call(libc::SYS_mmap, [addresses.start, addresses.end - addresses.start, ACCESS, KIND, u64::MAX, 0])
        };
    }
}

fn all() -> Vec<Mapping> {
    if RANGES_USED.load(SeqCst) == 0 { Vec::new() } else { locked(&MAPPINGS).iter().flatten().cloned().collect() }
}

/// The whole pages of so many bytes from a start.
fn pages(start: u64, bytes: u64) -> Range<u64> {
    start..start.saturating_add(bytes.checked_next_multiple_of(PAGE).unwrap_or(u64::MAX))
}

fn touches_any(range: &Range<u64>) -> bool {
    RANGES[..RANGES_USED.load(SeqCst)]
        .iter()
        .any(|[start, end]| start.load(SeqCst) < range.end && range.start < end.load(SeqCst))
}

impl Mapping {
    /// Its part within some addresses.
    fn within(&self, range: &Range<u64>) -> Option<Mapping> {
        let addresses = self.addresses.start.max(range.start)..self.addresses.end.min(range.end);
        (!addresses.is_empty()).then(|| Mapping {
            offset: self.offset + addresses.start - self.addresses.start,
            addresses,
            ..*self
        })
    }
}

fn parts_in(mappings: &[Option<Mapping>], range: &Range<u64>) -> Vec<Mapping> {
    let mut parts: Vec<Mapping> = mappings.iter().flatten().filter_map(|mapping| mapping.within(range)).collect();
    parts.sort_by_key(|part| part.addresses.start);
    parts
}

/// Takes the parts within a range out of the mappings.
fn take_out(mappings: &mut Vec<Option<Mapping>>, range: &Range<u64>) -> Vec<Mapping> {
    let gone = parts_in(mappings, range);
    for at in 0..mappings.len() {
        if let Some(old) = mappings[at].clone().filter(|mapping| mapping.within(range).is_some()) {
            // What stays is entered first: too much may be said in between, never too little.
            [0..range.start, range.end..u64::MAX]
                .iter()
                .filter_map(|side| old.within(side))
                .for_each(|part| insert(mappings, part));
            mappings[at] = None;
            RANGES[at][1].store(0, SeqCst);
        }
    }
    gone
}

fn insert(mappings: &mut Vec<Option<Mapping>>, mapping: Mapping) {
    let at = mappings.iter().position(Option::is_none).unwrap_or(mappings.len());
    mappings.resize(mappings.len().max(at + 1), None);
    RANGES[at][0].store(mapping.addresses.start, SeqCst);
    RANGES[at][1].store(mapping.addresses.end, SeqCst);
    RANGES_USED.fetch_max(at + 1, SeqCst);
    mappings[at] = Some(mapping);
}
