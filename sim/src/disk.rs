//! Persistent memory of a simulated thread, in the place of libpmem's functions: what was flushed and waited for survives a
//! loss of power, and of all else some cache lines do. Every other thread of the process gets libpmem's.

use daos_common::Result;
use rand::{RngExt, rngs::StdRng};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ffi::{CStr, OsStr, c_char, c_int, c_void};
use std::fs::{File, OpenOptions, read_link};
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::sync::OnceLock;

/// What memory keeps or loses as one.
const LINE: usize = 64;
const PAGE: usize = 4096;
/// What is read at once.
const RUN_BYTES: usize = 16 * PAGE;

/// A file that is or was mapped.
struct Store {
    /// Open, so that no other file gets its number.
    file: File,
    inode: u64,
    /// Where it is mapped, while it is.
    base: Option<usize>,
    len: usize,
    /// What a loss of power leaves of it for sure, by the offsets of pages. The others have zeros.
    safe: BTreeMap<usize, Box<[u8; PAGE]>>,
    /// On its way there: offsets and bytes.
    flushed: Vec<(usize, Vec<u8>)>,
}

thread_local! {
    static STORES: RefCell<Option<Vec<Store>>> = const { RefCell::new(None) };
}

/// Begins with no files, for this thread.
pub(crate) fn enter() {
    STORES.set(Some(Vec::new()));
}

/// What a loss of power does to files below a directory, which nobody has mapped any more; `random` chooses what is left.
///
/// # Errors
/// What reading and writing the files says.
pub(crate) fn lose_power(folder: &Path, random: &mut StdRng) -> Result<()> {
    STORES.with_borrow_mut(|stores| {
        for store in stores.iter_mut().flatten() {
            let place = read_link(format!("/proc/self/fd/{}", store.file.as_raw_fd()))?;
            if place.starts_with(folder) && place.exists() {
                store.lose_power(random)?;
            }
        }
        Ok(())
    })
}

/// Gives a file that nobody has mapped an earlier content, durably.
///
/// # Errors
/// What writing it says.
pub fn restore(path: &Path, content: &[u8]) -> Result<()> {
    std::fs::write(path, content)?;
    let inode = path.metadata()?.ino();
    STORES.with_borrow_mut(|stores| {
        for store in stores.iter_mut().flatten().filter(|store| store.inode == inode) {
            store.safe.clear();
            store.flushed.clear();
            store.persist(0, content);
        }
    });
    Ok(())
}

impl Store {
    fn new(path: &Path, len: usize) -> std::io::Result<Store> {
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        let inode = file.metadata()?.ino();
        // The first time it is mapped it is new.
        Ok(Store { file, inode, base: None, len, safe: BTreeMap::new(), flushed: Vec::new() })
    }

    fn safe_page(&mut self, offset: usize) -> &mut [u8; PAGE] {
        self.safe.entry(offset).or_insert_with(|| Box::new([0; PAGE]))
    }

    fn persist(&mut self, offset: usize, lines: &[u8]) {
        let (first, rest) = lines.split_at(lines.len().min(PAGE - offset % PAGE));
        let page = offset / PAGE * PAGE;
        self.safe_page(page)[offset - page..][..first.len()].copy_from_slice(first);
        for (page, part) in (page + PAGE..).step_by(PAGE).zip(rest.chunks(PAGE)) {
            self.safe_page(page)[..part.len()].copy_from_slice(part);
        }
    }

    /// Runs of whole pages that aren't holes.
    fn written_runs(&self) -> Vec<Range<usize>> {
        let seek = |from: usize, what| {
            // SAFETY: an open descriptor.
            usize::try_from(unsafe { libc::lseek(self.file.as_raw_fd(), from as libc::off_t, what) }).ok()
        };
        let (mut runs, mut end) = (Vec::new(), 0);
        while let Some(start) = seek(end, libc::SEEK_DATA) {
            end = seek(start, libc::SEEK_HOLE).expect("a file ends with a hole");
            let last = end.min(self.len) / PAGE * PAGE;
            runs.extend((start..last).step_by(RUN_BYTES).map(|first| first..last.min(first + RUN_BYTES)));
        }
        runs
    }

    fn lose_power(&mut self, random: &mut StdRng) -> Result<()> {
        self.flushed.clear();
        let mut buffer = vec![0; RUN_BYTES];
        for run in self.written_runs() {
            self.file.read_exact_at(&mut buffer[..run.len()], run.start as u64)?;
            for (offset, page) in run.step_by(PAGE).zip(buffer.as_chunks_mut::<PAGE>().0) {
                if page == self.safe.get(&offset).map_or(&[0; PAGE], |safe| &**safe) {
                    continue;
                }
                let safe = self.safe_page(offset);
                for (line, safe) in page.as_chunks_mut::<LINE>().0.iter_mut().zip(safe.as_chunks_mut::<LINE>().0) {
                    if line != safe && random.random_bool(0.5) {
                        line.copy_from_slice(safe);
                    }
                }
                safe.copy_from_slice(page);
                self.file.write_all_at(page, offset as u64)?;
            }
        }
        Ok(())
    }
}

/// Does something with the simulated store that an address is in, and the address's offset; `None` if there is none.
fn at<R>(address: *const c_void, does: impl FnOnce(&mut Store, usize) -> R) -> Option<R> {
    STORES.with_borrow_mut(|stores| {
        let offset = |store: &Store| (address as usize).checked_sub(store.base?).filter(|at| *at < store.len);
        let (store, offset) =
            stores.as_mut()?.iter_mut().find_map(|store| offset(store).map(|offset| (store, offset)))?;
        Some(does(store, offset))
    })
}

type MapFile = unsafe extern "C" fn(*const c_char, usize, c_int, libc::mode_t, *mut usize, *mut c_int) -> *mut c_void;

/// libpmem's own function of a name.
fn real(name: &'static CStr, found: &'static OnceLock<usize>) -> usize {
    *found.get_or_init(|| {
        // SAFETY: a NUL-terminated name.
        let address = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) } as usize;
        assert_ne!(address, 0, "libpmem has no {name:?}");
        address
    })
}

/// In the place of libpmem's function.
///
/// # Safety
/// As pmem_map_file(3).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn pmem_map_file(
    path: *const c_char,
    len: usize,
    flags: c_int,
    mode: libc::mode_t,
    mapped_len: *mut usize,
    is_pmem: *mut c_int,
) -> *mut c_void {
    static REAL: OnceLock<usize> = OnceLock::new();
    // SAFETY: libpmem's function of this name.
    let real: MapFile = unsafe { std::mem::transmute(real(c"pmem_map_file", &REAL)) };
    // SAFETY: the caller's contract.
    let base = unsafe { real(path, len, flags, mode, mapped_len, is_pmem) };
    STORES.with_borrow_mut(|stores| {
        let Some(stores) = stores.as_mut().filter(|_| !base.is_null()) else { return };
        // SAFETY: by the caller's contract a NUL-terminated path, and room for the results.
        let (path, len) = unsafe { (Path::new(OsStr::from_bytes(CStr::from_ptr(path).to_bytes())), *mapped_len) };
        let Ok(new) = Store::new(path, len) else { return };
        stores.retain(|store| store.base.is_some() || store.file.metadata().is_ok_and(|file| file.nlink() > 0));
        let known = stores.iter().position(|store| store.inode == new.inode);
        let place = known.unwrap_or_else(|| {
            stores.push(new);
            stores.len() - 1
        });
        stores[place].base = Some(base as usize);
        stores[place].len = len;
        // SAFETY: as above.
        unsafe { *is_pmem = 1 };
    });
    base
}

/// In the place of libpmem's function.
///
/// # Safety
/// As pmem_unmap(3).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn pmem_unmap(address: *mut c_void, len: usize) -> c_int {
    static REAL: OnceLock<usize> = OnceLock::new();
    at(address, |store, _| store.base = None);
    // SAFETY: libpmem's function of this name, and the caller's contract.
    unsafe {
        let real: unsafe extern "C" fn(*mut c_void, usize) -> c_int = std::mem::transmute(real(c"pmem_unmap", &REAL));
        real(address, len)
    }
}

/// In the place of libpmem's function.
///
/// # Safety
/// As pmem_flush(3).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn pmem_flush(address: *const c_void, len: usize) {
    static REAL: OnceLock<usize> = OnceLock::new();
    let simulated = at(address, |store, offset| {
        let begin = offset / LINE * LINE;
        let end = (offset + len).next_multiple_of(LINE).min(store.len);
        // SAFETY: inside of the mapping, which nobody else changes: all that is simulated is in this thread.
        let lines =
            unsafe { std::slice::from_raw_parts(address.cast::<u8>().wrapping_sub(offset - begin), end - begin) };
        store.flushed.push((begin, lines.to_vec()));
    });
    if simulated.is_none() {
        // SAFETY: libpmem's function of this name, and the caller's contract.
        unsafe {
            let real: unsafe extern "C" fn(*const c_void, usize) = std::mem::transmute(real(c"pmem_flush", &REAL));
            real(address, len);
        }
    }
}

/// In the place of libpmem's function.
#[unsafe(no_mangle)]
pub extern "C" fn pmem_drain() {
    static REAL: OnceLock<usize> = OnceLock::new();
    let simulated = STORES.with_borrow_mut(|stores| {
        for store in stores.as_mut()? {
            for (offset, lines) in std::mem::take(&mut store.flushed) {
                store.persist(offset, &lines);
            }
        }
        Some(())
    });
    if simulated.is_none() {
        // SAFETY: libpmem's function of this name.
        let real: extern "C" fn() = unsafe { std::mem::transmute(real(c"pmem_drain", &REAL)) };
        real();
    }
}
