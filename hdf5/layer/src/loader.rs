//! The shared libraries of the process. Python loads HDF5 with `RTLD_LOCAL`, where `RTLD_NEXT` doesn't see it.

use std::ffi::{CStr, CString, c_int, c_void};
use std::io::Write;
use std::mem::MaybeUninit;
use std::ptr::NonNull;

/// A library that stays loaded.
#[derive(Clone, Copy)]
pub struct Library(NonNull<c_void>);

// SAFETY: a handle of the loader, which any thread may use.
unsafe impl Send for Library {}
// SAFETY: as above.
unsafe impl Sync for Library {}

impl Library {
    /// Loads a library with all its symbols bound; the error is the loader's text.
    pub fn load(path: &CStr) -> Result<Library, String> {
        // SAFETY: a string. The library is the one that the user has named.
        let handle = unsafe { libc::dlopen(path.as_ptr(), libc::RTLD_NOW) };
        // SAFETY: after a failure `dlerror` gives a string.
        let reason = || unsafe { CStr::from_ptr(libc::dlerror()) }.to_string_lossy().into_owned();
        NonNull::new(handle).map(Library).ok_or_else(reason)
    }

    /// A library that is loaded already, by its path or soname.
    pub fn loaded(name: &CStr) -> Option<Library> {
        // SAFETY: a string; nothing is loaded.
        NonNull::new(unsafe { libc::dlopen(name.as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD) }).map(Library)
    }

    /// A symbol of the library or of its dependencies, never one that is preloaded.
    pub fn symbol(self, name: &CStr) -> Option<NonNull<c_void>> {
        // SAFETY: a handle and a string.
        NonNull::new(unsafe { libc::dlsym(self.0.as_ptr(), name.as_ptr()) })
    }
}

/// The paths of the loaded libraries that define `H5open`, in the order of loading.
pub fn hdf5_libraries() -> Vec<CString> {
    libraries_with(c"H5open")
}

/// Those of HDF5's libraries that define a symbol.
pub fn libraries_with(symbol: &CStr) -> Vec<CString> {
    let mut paths: Vec<CString> = Vec::new();
    // SAFETY: `collect` takes this vector.
    unsafe { libc::dl_iterate_phdr(Some(collect), (&raw mut paths).cast()) };
    paths.retain(|path| path.to_string_lossy().contains("libhdf5") && defines(path, symbol));
    paths
}

unsafe extern "C" fn collect(library: *mut libc::dl_phdr_info, _: usize, paths: *mut c_void) -> c_int {
    // SAFETY: the loader's record, and the vector of `libraries_with`.
    unsafe { (*paths.cast::<Vec<CString>>()).push(CStr::from_ptr((*library).dlpi_name).into()) };
    0
}

fn defines(path: &CStr, name: &CStr) -> bool {
    let Some(symbol) = Library::loaded(path).and_then(|library| library.symbol(name)) else { return false };
    let mut place = MaybeUninit::uninit();
    // SAFETY: on success `dladdr` has filled in the record, with a path.
    unsafe {
        libc::dladdr(symbol.as_ptr(), place.as_mut_ptr()) != 0 && CStr::from_ptr(place.assume_init().dli_fname) == path
    }
}

/// Ends a process whose HDF5 can't use the connector. An error would not do: h5py goes on after one, with local files.
pub fn fatal(reason: &str) -> ! {
    let _ = writeln!(std::io::stderr(), "daos_hdf5: {reason}");
    // SAFETY: no exit handlers, since HDF5's would wait for a lock that this thread holds.
    unsafe { libc::_exit(1) }
}

/// Declares functions that `$resolve` finds by their names, at first use.
macro_rules! functions {
    (from $resolve:ident; $(fn $name:ident($($parameter:ident: $kind:ty),*) -> $result:ty;)*) => {$(
        /// # Safety
        /// As its library documents it.
        #[allow(clippy::too_many_arguments)]
        pub unsafe fn $name($($parameter: $kind),*) -> $result {
            use std::sync::atomic::{AtomicPtr, Ordering};
            static ADDRESS: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
            let mut address = ADDRESS.load(Ordering::Relaxed);
            if address.is_null() {
                let name = CStr::from_bytes_with_nul(concat!(stringify!($name), "\0").as_bytes());
                address = $resolve(name.unwrap_or_default()).as_ptr();
                ADDRESS.store(address, Ordering::Relaxed);
            }
            // SAFETY: the function has this signature, and the caller keeps its contract.
            unsafe {
                std::mem::transmute::<*mut c_void, unsafe extern "C" fn($($kind),*) -> $result>(address)($($parameter),*)
            }
        }
    )*};
}

pub(crate) use functions;
