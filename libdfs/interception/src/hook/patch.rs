//! Patching the C library (and the loader, which opens libraries by itself) in memory: each system call that is looked at
//! gets a jump to a stub, and each stub ends in the gate.
//!
//! Everything is worked out before the first byte is changed. Patching happens once, before `main`; the pages touched are this
//! process's own from then on.

use super::raw;
use super::sites::{self, Code, STUB_BYTES, Site};
use libc::{c_int, c_void};
use std::ffi::CStr;
use std::ops::Range;

/// First bytes of the stubs' memory: the gate's address.
const GATE_BYTES: usize = 16;
const PAGE: usize = 4096;
/// A C library without these is not one that is known.
const NEEDED: [i64; 4] = [libc::SYS_read, libc::SYS_write, libc::SYS_pread64, libc::SYS_close];
/// Most code between the end of a function's unwind information and the next function, as in `clone`. Behind more lies data.
const UNDESCRIBED_MAX_BYTES: usize = 512;

/// A segment of code of a loaded library.
pub struct Library {
    name: &'static str,
    pub(super) code: Code<'static>,
    /// Address of its `.eh_frame_hdr`, and that section's table of functions and their unwind information.
    functions: (usize, &'static [[i32; 2]]),
}

/// The routine that stubs jump to.
pub type Gate = unsafe extern "C" fn();

/// Jumps to stubs, each with its address.
type Jumps = Vec<(usize, Vec<u8>)>;

/// What is to be written.
pub struct Patches(Vec<(Code<'static>, Jumps)>);

/// Makes stubs for the system calls that may be `wanted`; each ends in a jump to `gate`. Changes no code yet.
///
/// # Errors
/// Why not all of them can be hooked.
pub fn plan(gate: Gate, wanted: impl Fn(u32) -> bool) -> Result<Patches, String> {
    let (mut patches, mut numbers) = (Vec::new(), Vec::new());
    for library in loaded() {
        let sites = library.sites(&wanted).map_err(|address| {
            let offset = address - library.code.address;
            format!("the system call at {offset:#x} in the code of {} can't be hooked", library.name)
        })?;
        numbers.extend(sites.iter().filter_map(|site| site.number));
        let jumps =
            make_stubs(gate, library.code, &sites).ok_or_else(|| format!("no memory is free near {}", library.name))?;
        patches.push((library.code, jumps));
    }
    match NEEDED.into_iter().find(|number| !numbers.contains(&(*number as u32))) {
        Some(number) => {
            Err(format!("system call {number} is not found: this is no glibc, or another library has hooked it"))
        }
        None => Ok(Patches(patches)),
    }
}

impl Patches {
    /// Writes the jumps. The gate lets every call pass until it is told otherwise.
    ///
    /// # Errors
    /// The code can't be written to.
    pub fn apply(self) -> Result<(), String> {
        const WRITABLE: c_int = libc::PROT_READ | libc::PROT_WRITE;
        for (code, jumps) in self.0 {
            let first = code.address / PAGE * PAGE;
            let pages = (code.address + code.bytes.len()).next_multiple_of(PAGE) - first;
            // It stays executable: what runs here calls into it.
            if !protect(first, pages, WRITABLE | libc::PROT_EXEC) {
                return Err("this machine's security policy forbids changing the code of the C library".into());
            }
            jumps.iter().for_each(|(address, jump)| write(*address, jump));
            protect(first, pages, libc::PROT_READ | libc::PROT_EXEC);
        }
        Ok(())
    }
}

impl Library {
    pub(super) fn sites(&self, wanted: impl Fn(u32) -> bool) -> Result<Vec<Site>, usize> {
        sites::find(self.code, |address| self.function_at(address), wanted)
    }

    fn function_at(&self, address: usize) -> Option<Range<usize>> {
        let (header, table) = self.functions;
        let absolute = |relative: i32| header.wrapping_add_signed(relative as isize);
        let next = table.partition_point(|[start, _]| absolute(*start) <= address);
        let [start, description] = table[next.checked_sub(1)?].map(absolute);
        // SAFETY: a frame description entry of the library: length, parent, start, then the bytes that it covers.
        let covered = unsafe { std::ptr::with_exposed_provenance::<u32>(description + 12).read_unaligned() };
        let code_end = self.code.address + self.code.bytes.len();
        let end = match (start + covered as usize, table.get(next).map(|[start, _]| absolute(*start))) {
            (end, Some(next)) if next <= end + UNDESCRIBED_MAX_BYTES => next,
            (end, _) => end,
        };
        (start >= self.code.address && address < end).then(|| start..end.min(code_end))
    }
}

/// The code of the C library, of its threads (a library of its own before 2.34), and of the loader.
pub(super) fn loaded() -> Vec<Library> {
    let mut libraries: Vec<Library> = Vec::new();
    // SAFETY: the callback gets the vector that it expects.
    unsafe { libc::dl_iterate_phdr(Some(collect), std::ptr::from_mut(&mut libraries).cast()) };
    libraries
}

unsafe extern "C" fn collect(info: *mut libc::dl_phdr_info, _size: usize, libraries: *mut c_void) -> c_int {
    // SAFETY: `loaded` gives the vector, the loader a valid structure with a name.
    let (info, libraries) = unsafe { (&*info, &mut *libraries.cast::<Vec<Library>>()) };
    if info.dlpi_name.is_null() {
        return 0;
    }
    // SAFETY: as above.
    let path = unsafe { CStr::from_ptr(info.dlpi_name) }.to_bytes();
    let file = path.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
    let known = ["libc.so", "libc-2", "libpthread", "ld-linux", "ld-2"];
    let Some(name) = known.into_iter().find(|known| file.starts_with(known.as_bytes())) else { return 0 };
    // SAFETY: as above: `dlpi_phnum` headers.
    let headers = unsafe { std::slice::from_raw_parts(info.dlpi_phdr, info.dlpi_phnum.into()) };
    let address_of = |header: &libc::Elf64_Phdr| (info.dlpi_addr + header.p_vaddr) as usize;
    let unwinding = headers.iter().find(|header| header.p_type == libc::PT_GNU_EH_FRAME).map(address_of);
    // SAFETY: the library's own `.eh_frame_hdr`.
    let functions = unwinding.map_or((0, &[][..]), |header| (header, unsafe { function_table(header) }));
    for header in headers.iter().filter(|header| header.p_type == libc::PT_LOAD && header.p_flags & libc::PF_X != 0) {
        let address = address_of(header);
        // SAFETY: a loaded segment of code, which stays; it is changed only after it was last read through this.
        let bytes =
            unsafe { std::slice::from_raw_parts(std::ptr::with_exposed_provenance(address), header.p_memsz as usize) };
        libraries.push(Library { name, code: Code { bytes, address }, functions });
    }
    0
}

/// The table of an `.eh_frame_hdr`; empty if it has other encodings than those that all linkers write.
///
/// # Safety
/// `header` is the address of such a section, which stays loaded.
unsafe fn function_table(header: usize) -> &'static [[i32; 2]] {
    // SAFETY: the caller's promise. Version and encodings, the address of `.eh_frame`, the length of the table, the table.
    unsafe {
        let [encodings, _, count] = std::ptr::with_exposed_provenance::<[u32; 3]>(header).read();
        let count = if encodings.to_le_bytes() == [1, 0x1b, 0x03, 0x3b] { count as usize } else { 0 };
        std::slice::from_raw_parts(std::ptr::with_exposed_provenance(header + 12), count)
    }
}

/// Writes the stubs of some sites to new memory.
fn make_stubs(gate: Gate, code: Code<'_>, sites: &[Site]) -> Option<Jumps> {
    let bytes = (GATE_BYTES + sites.len() * STUB_BYTES).next_multiple_of(PAGE);
    let stubs = memory_near(code, bytes)?;
    write(stubs, &(gate as usize).to_le_bytes());
    let (mut next, mut jumps) = (stubs + GATE_BYTES, Vec::with_capacity(sites.len()));
    for site in sites {
        let stub = sites::stub(code, site, next, stubs)?;
        write(next, &stub);
        jumps.push((site.moved.start, sites::jump(site, next)?));
        next += stub.len().next_multiple_of(16);
    }
    protect(stubs, bytes, libc::PROT_READ | libc::PROT_EXEC).then_some(jumps)
}

fn write(to: usize, bytes: &[u8]) {
    // SAFETY: the place is a stub or a site, and was made writable.
    unsafe { std::ptr::copy_nonoverlapping(bytes.as_ptr(), std::ptr::with_exposed_provenance_mut(to), bytes.len()) };
}

fn protect(start: usize, bytes: usize, how: c_int) -> bool {
    raw::numbers(libc::SYS_mprotect, start as u64, bytes as u64, how as u64) == 0
}

/// Fresh memory within reach of a jump from all of the code: first wherever the kernel likes, which is below the
/// libraries as a rule, then at places asked for.
fn memory_near(code: Code<'_>, bytes: usize) -> Option<usize> {
    const STEP: usize = 32 << 20;
    let near =
        |at: usize| at.abs_diff(code.address).max(at.abs_diff(code.address + code.bytes.len())) < (1 << 31) - (1 << 20);
    let wishes = (1..60).flat_map(|step| [code.address.saturating_sub(step * STEP), code.address + step * STEP]);
    for wish in std::iter::once(0).chain(wishes.map(|wish| wish / PAGE * PAGE)) {
        let how = (libc::PROT_READ | libc::PROT_WRITE) as u64;
        let kind = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
        // SAFETY: a new mapping; nothing is replaced.
        let at = unsafe { raw::call(libc::SYS_mmap, [wish as u64, bytes as u64, how, kind, u64::MAX, 0]) };
        match usize::try_from(at) {
            Ok(at) if near(at) => return Some(at),
            Ok(at) => _ = raw::numbers(libc::SYS_munmap, at as u64, bytes as u64, 0),
            Err(_) => {}
        }
    }
    None
}
