//! `libpil4dfs.so`: preloaded into a program, it serves reads and writes of files on dfuse mounts from the engines directly, and all
//! calls below `D_IL_MOUNT_POINT` without any mount. All of it is in `daos_interception`.

use daos_interception::Library;
use std::ffi::{c_char, c_int};

/// Run by the loader before `main`.
#[used]
#[unsafe(link_section = ".init_array")]
static START: extern "C" fn(c_int, *const *const c_char) = start;

extern "C" fn start(count: c_int, arguments: *const *const c_char) {
    // SAFETY: the loader gives the program's arguments.
    unsafe { daos_interception::start(Library::Pil4dfs, count, arguments) }
}
