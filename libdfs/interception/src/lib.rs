//! The interception libraries, `libioil.so` and `libpil4dfs.so`. `docs/interception.md` has their variables, guarantees and limits.
//!
//! One rule holds for every call: it is done right, or left to the kernel, or refused with an errno and a line on stderr.
//!
//! - Over a dfuse mount (`mounted`, both libraries), descriptors, names and the working directory are the kernel's. Only reads and
//!   writes go to the engines directly, when that gives what the kernel would.
//! - Without a mount (`standalone`, libpil4dfs), every call below one directory is answered here. The kernel gets a descriptor and a
//!   working directory that can only give errors.
//!
//! # Where calls are caught
//! At the C library's `syscall` instructions, which are patched in memory before `main` (`hook`). The alternatives are
//! - functions of the same names in front of the C library's: they miss what it calls inside itself, which is most of
//!   `fopen`, `opendir`, `getcwd`, `glob`, `nftw`, `posix_spawn`, and need some two hundred names with all their variants
//!   that the compiler chooses among (`__open64_2`, `__read_chk`, `__fxstatat64`, ...);
//! - Syscall User Dispatch: a signal for every call, microseconds each, also of those that aren't ours; it has to be set up in
//!   every thread, and kills a thread that has blocked all signals, as the C library does at times;
//! - ptrace and seccomp: another process, and slower still.
//!
//! At the instruction there are some hundred calls with one meaning each. One about a descriptor that isn't ours costs some
//! nanoseconds. libdaos and the fabric library run through the same gate (`own`), and are loaded by the first call that needs them
//! (`library`). The file system itself is `daos_dfs`.
//!
//! # Layers
//! Each uses only those in the rows below it.
//!
//! | modules | what |
//! |---|---|
//! | `gate`, `dispatch` | the entry from the patched code, and who answers which call |
//! | `exec`, `exit` | child processes, other programs, and the end of this one |
//! | `standalone`, `mounted` | the calls, without and with a mount |
//! | `work`, `library`, `own` | the critical section of a call; loading libdaos, and its own system calls |
//! | `memory`, `transfer`, `program` | arguments in the caller's memory |
//! | `settings`, `process`, `teardown`, `report` | state of the process |
//! | `hook` | patching, the filter's tables, and a call's registers |

#[cfg(target_arch = "x86_64")]
mod dispatch;
#[cfg(target_arch = "x86_64")]
mod exec;
#[cfg(target_arch = "x86_64")]
mod exit;
#[cfg(target_arch = "x86_64")]
mod gate;
#[cfg(target_arch = "x86_64")]
mod hook;
#[cfg(target_arch = "x86_64")]
mod library;
#[cfg(target_arch = "x86_64")]
mod memory;
#[cfg(target_arch = "x86_64")]
mod mounted;
#[cfg(target_arch = "x86_64")]
mod own;
#[cfg(target_arch = "x86_64")]
mod process;
#[cfg(target_arch = "x86_64")]
mod program;
#[cfg(target_arch = "x86_64")]
mod report;
#[cfg(target_arch = "x86_64")]
mod settings;
#[cfg(target_arch = "x86_64")]
mod standalone;
#[cfg(target_arch = "x86_64")]
mod teardown;
#[cfg(target_arch = "x86_64")]
mod transfer;
#[cfg(target_arch = "x86_64")]
mod work;

use std::ffi::{CStr, c_char, c_int};
use std::io::Write;

/// Which library was loaded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Library {
    /// `libioil.so`
    Ioil,
    /// `libpil4dfs.so`
    Pil4dfs,
}

impl Library {
    fn name(self) -> &'static str {
        if self == Library::Ioil { "libioil" } else { "libpil4dfs" }
    }
}

/// Begins to intercept, if there is anything to intercept in this program. If that can't be done, says so and changes nothing.
///
/// # Safety
/// Called once, before `main`, with the program's `count` arguments.
pub unsafe fn start(library: Library, count: c_int, arguments: *const *const c_char) {
    let argument = |at: c_int| {
        // SAFETY: the caller's promise.
        (at < count && !arguments.is_null()).then(|| unsafe { CStr::from_ptr(*arguments.add(at as usize)) }.to_bytes())
    };
    let started = std::panic::catch_unwind(|| intercept(library, argument(0).unwrap_or_default(), argument(1)));
    if let Err(reason) = started.unwrap_or_else(|_| Err("it has failed by a fault of its own".into())) {
        let _ = writeln!(std::io::stderr(), "{}: nothing is intercepted: {reason}", library.name());
    }
}

#[cfg(target_arch = "x86_64")]
fn intercept(library: Library, program: &[u8], first_argument: Option<&[u8]>) -> Result<(), String> {
    let Some(settings) = settings::read(library, program, first_argument)? else { return Ok(()) };
    let looks = dispatch::looks(settings);
    let patches = hook::patch::plan(gate::gate, |number| looks.iter().any(|(wanted, _)| *wanted == i64::from(number)))?;
    teardown::at_thread_end(exit::end_of_thread);
    if settings.standalone.is_some() {
        standalone::start()?;
    }
    patches.apply()?;
    process::watch_forks();
    if settings.report.is_some() {
        exit::summarise_at_exit();
    }
    looks.into_iter().for_each(|(number, how)| hook::filter::look(number, how));
    Ok(())
}

#[cfg(not(target_arch = "x86_64"))]
fn intercept(_: Library, _: &[u8], _: Option<&[u8]>) -> Result<(), String> {
    Err(format!("it works on x86_64 only, not on {}; use a dfuse mount without it", std::env::consts::ARCH))
}
