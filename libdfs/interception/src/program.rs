//! The path, arguments and environment of an `execve`, in a form that can be edited before the call is made.

use crate::settings;
use daos_dfs::errno::{Errno, Result};
use std::ffi::{CStr, CString, c_char};

/// What a process is about to become, with the strings that the pointers lead to.
pub struct Program {
    /// The directory that `path` starts at, or the program itself.
    pub from: i32,
    /// The path.
    pub path: CString,
    /// `AT_*`
    pub flags: u64,
    /// `from` is a copy of a program of the container, which nothing else closes.
    pub is_copy: bool,
    /// The arguments, without the NULL behind them.
    pub arguments: Vec<Pointer>,
    /// The environment, likewise.
    pub environment: Vec<Pointer>,
    strings: Vec<CString>,
}

/// A C string of the caller or of a [`Program`].
#[derive(Clone, Copy)]
#[repr(transparent)]
pub struct Pointer(*const c_char);

// SAFETY: looked at by the kernel alone, when the thread that made it becomes another program.
unsafe impl Send for Pointer {}

// SAFETY: as above.
unsafe impl Sync for Pointer {}

impl Program {
    /// A program with the caller's arguments and environment.
    ///
    /// # Safety
    /// `arguments` and `environment` are addresses of arrays of C strings that end in NULL, or 0.
    pub unsafe fn new(from: i32, path: CString, flags: u64, arguments: u64, environment: u64) -> Program {
        // SAFETY: the caller's promise.
        let (arguments, environment) = unsafe { (pointers(arguments), pointers(environment)) };
        Program { from, path, flags, is_copy: false, arguments, environment, strings: Vec::new() }
    }

    /// Appends the NULL that the kernel expects behind the arguments and the environment.
    pub fn terminate_lists(&mut self) {
        self.arguments.push(Pointer(std::ptr::null()));
        self.environment.push(Pointer(std::ptr::null()));
    }

    /// Keeps a string until the program has started.
    ///
    /// # Errors
    /// EINVAL: it has a NUL.
    pub fn keep(&mut self, text: Vec<u8>) -> Result<Pointer> {
        let text = CString::new(text).map_err(|_| Errno(libc::EINVAL))?;
        let pointer = Pointer(text.as_ptr());
        self.strings.push(text);
        Ok(pointer)
    }

    /// Sets a variable, or removes it.
    ///
    /// # Errors
    /// As [`Program::keep`].
    pub fn set_variable(&mut self, name: &[u8], value: Option<&[u8]>) -> Result<()> {
        self.environment.retain(|pair| pair.value_of(name).is_none());
        let pair = value.map(|value| self.keep([name, b"=", value].concat())).transpose()?;
        self.environment.extend(pair);
        Ok(())
    }

    /// Adds the variables that must not be missing.
    ///
    /// # Errors
    /// As [`Program::keep`].
    pub fn keep_variables(&mut self) -> Result<()> {
        for kept in settings::get().keep.iter().map(|pair| pair.to_bytes()) {
            let Some((name, value)) = memchr::memchr(b'=', kept).map(|at| (&kept[..at], &kept[at + 1..])) else {
                continue;
            };
            match self.environment.iter().find_map(|pair| pair.value_of(name)).map(<[u8]>::to_vec) {
                None => self.set_variable(name, Some(value))?,
                // Libraries to be loaded first come together.
                Some(given) if name == b"LD_PRELOAD" && memchr::memmem::find(&given, b"libpil4dfs").is_none() => {
                    self.set_variable(name, Some(&[&given, &b":"[..], value].concat()))?;
                }
                Some(_) => {}
            }
        }
        Ok(())
    }
}

impl Pointer {
    /// The value, if it is `NAME=VALUE` with this name.
    fn value_of(&self, name: &[u8]) -> Option<&[u8]> {
        // SAFETY: a C string of the caller or the program.
        unsafe { CStr::from_ptr(self.0) }.to_bytes().strip_prefix(name)?.strip_prefix(b"=")
    }
}

/// # Safety
/// `address` is that of an array that ends in NULL, or 0.
unsafe fn pointers(address: u64) -> Vec<Pointer> {
    let array: *const Pointer = std::ptr::with_exposed_provenance(address as usize);
    let mut found = Vec::new();
    if !array.is_null() {
        // SAFETY: the caller's promise: there is an element up to the first NULL.
        while let Pointer(pointer) = unsafe { array.add(found.len()).read() }
            && !pointer.is_null()
        {
            found.push(Pointer(pointer));
        }
    }
    found
}
