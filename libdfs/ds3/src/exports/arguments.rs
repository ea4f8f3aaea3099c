//! Arguments and results between C and Rust: handles, texts, records, and the arrays of listings.

use crate::keys::KEY_MAX_BYTES;
use crate::page::{Page, Query};
use daos_dfs::errno::{Errno, Result};
use daos_sys as sys;
use libc::{c_char, c_void};
use std::ffi::CStr;

const INVALID: Errno = Errno(libc::EINVAL);

/// A new handle for the caller.
pub fn give<T, C>(value: T) -> *mut C {
    Box::into_raw(Box::new(value)).cast()
}

/// What a handle points to.
///
/// # Safety
/// NULL, or from [`give`] of a `T` and not yet taken back.
pub unsafe fn handle<'a, T, C>(pointer: *mut C) -> Result<&'a T> {
    // SAFETY: the caller's promise.
    unsafe { pointer.cast::<T>().as_ref() }.ok_or(INVALID)
}

/// Takes a handle back.
///
/// # Safety
/// As [`handle`].
pub unsafe fn take<T, C>(pointer: *mut C) -> Result<Box<T>> {
    // SAFETY: the caller's promise.
    if pointer.is_null() { Err(INVALID) } else { Ok(unsafe { Box::from_raw(pointer.cast()) }) }
}

/// A structure that is only read.
///
/// # Safety
/// NULL, or valid for reads.
pub unsafe fn input<'a, T>(pointer: *const T) -> Result<&'a T> {
    // SAFETY: the caller's promise.
    unsafe { pointer.as_ref() }.ok_or(INVALID)
}

/// A place for a result.
///
/// # Safety
/// NULL, or valid for writes.
pub unsafe fn out<'a, T>(pointer: *mut T) -> Result<&'a mut T> {
    // SAFETY: the caller's promise.
    unsafe { pointer.as_mut() }.ok_or(INVALID)
}

/// An array that is only read; NULL if it is empty.
///
/// # Safety
/// NULL, or valid for reads of `count` elements.
pub unsafe fn slice<'a, T>(pointer: *const T, count: usize) -> Result<&'a [T]> {
    match count {
        0 => Ok(&[]),
        _ if pointer.is_null() || count > isize::MAX as usize / size_of::<T>() => Err(INVALID),
        // SAFETY: the caller's promise.
        _ => Ok(unsafe { std::slice::from_raw_parts(pointer, count) }),
    }
}

/// An array for results.
///
/// # Safety
/// NULL, or valid for writes of `count` elements.
pub unsafe fn slots<'a, T>(pointer: *mut T, count: usize) -> Result<&'a mut [T]> {
    // SAFETY: the caller's promise.
    unsafe {
        Ok(if slice(pointer, count)?.is_empty() { &mut [] } else { std::slice::from_raw_parts_mut(pointer, count) })
    }
}

/// The bytes of a C string.
///
/// # Safety
/// NULL, or NUL-terminated.
pub unsafe fn text<'a>(text: *const c_char) -> Result<&'a [u8]> {
    // SAFETY: the caller's promise.
    unsafe { optional_text(text) }.ok_or(INVALID)
}

/// As [`text`]; `None` for NULL.
///
/// # Safety
/// As [`text`].
pub unsafe fn optional_text<'a>(text: *const c_char) -> Option<&'a [u8]> {
    // SAFETY: the caller's promise.
    (!text.is_null()).then(|| unsafe { CStr::from_ptr(text) }.to_bytes())
}

/// As [`text`], of at most `limit` bytes.
///
/// # Safety
/// NULL, or NUL-terminated, or longer than `limit` bytes.
pub unsafe fn text_within<'a>(text: *const c_char, limit: usize) -> Result<&'a [u8]> {
    // SAFETY: the caller's promise.
    unsafe {
        let length = if text.is_null() { usize::MAX } else { libc::strnlen(text, limit + 1) };
        if length > limit { Err(INVALID) } else { slice(text.cast(), length) }
    }
}

/// A key.
///
/// # Safety
/// As [`text_within`].
pub unsafe fn key_of<'a>(key: *const c_char) -> Result<&'a [u8]> {
    // SAFETY: the caller's promise.
    unsafe { text_within(key, KEY_MAX_BYTES) }
}

/// Stores a text with its NUL; ENAMETOOLONG if that doesn't fit.
pub fn put_text(to: &mut [c_char], text: &[u8]) -> Result<()> {
    let place = to.get_mut(..=text.len()).ok_or(Errno(libc::ENAMETOOLONG))?;
    place.iter_mut().zip(text.iter().chain(&[0])).for_each(|(to, byte)| *to = *byte as c_char);
    Ok(())
}

/// Stores a record and its length; into no room the length alone. E2BIG if it doesn't fit.
///
/// # Safety
/// The buffer is NULL, or valid for writes of `length` bytes.
pub unsafe fn put_record(buffer: *mut c_void, length: &mut usize, record: &[u8]) -> Result<()> {
    // SAFETY: the caller's promise.
    let room = unsafe { slots(buffer.cast::<u8>(), *length) }?;
    *length = record.len();
    if !room.is_empty() {
        room.get_mut(..record.len()).ok_or(Errno(libc::E2BIG))?.copy_from_slice(record);
    }
    Ok(())
}

/// The arguments that the listings of objects and of uploads share.
pub struct Listing {
    /// Elements of the array of entries, then how many were filled.
    pub count: *mut u32,
    /// The same for `prefixes`.
    pub prefix_count: *mut u32,
    /// Array of common prefixes.
    pub prefixes: *mut sys::ds3_common_prefix_info,
    /// What keys begin with; may be NULL.
    pub prefix: *const c_char,
    /// What groups them; may be NULL.
    pub delimiter: *const c_char,
    /// `DS3_MAX_KEY_BUFF` bytes; may be NULL.
    pub marker: *mut c_char,
    /// May be NULL.
    pub is_truncated: *mut bool,
}

impl Listing {
    /// Gets a page from `list` and stores it, each entry by `put`.
    ///
    /// # Safety
    /// Each pointer is as `daos_s3.h` asks.
    pub unsafe fn answer<T, C>(
        self,
        entries: *mut C,
        list: impl FnOnce(&Query<'_>) -> Result<Page<T>>,
        put: impl Fn(&mut C, &T) -> Result<()>,
    ) -> Result<()> {
        const MARKER_BYTES: usize = sys::DS3_MAX_KEY_BUFF as usize;
        // SAFETY: the caller's promise.
        unsafe {
            let or_empty =
                |text: *const c_char, limit| if text.is_null() { Ok(&[][..]) } else { text_within(text, limit) };
            let (count, prefix_count) = (out(self.count)?, out(self.prefix_count)?);
            let (entries, prefixes) = (slots(entries, *count as usize)?, slots(self.prefixes, *prefix_count as usize)?);
            let query = Query {
                prefix: or_empty(self.prefix, KEY_MAX_BYTES)?,
                delimiter: or_empty(self.delimiter, KEY_MAX_BYTES)?,
                marker: or_empty(self.marker, MARKER_BYTES - 1)?,
                limit: entries.len(),
                prefix_limit: prefixes.len(),
            };
            // S3 answers a request for no keys with a page that isn't truncated.
            let page = if entries.is_empty() { Page::new(&query) } else { list(&query)? };
            entries.iter_mut().zip(&page.entries).try_for_each(|(slot, entry)| put(slot, entry))?;
            prefixes
                .iter_mut()
                .zip(&page.prefixes)
                .try_for_each(|(slot, prefix)| put_text(&mut slot.prefix, prefix))?;
            put_end(&page, (self.marker, MARKER_BYTES), self.is_truncated)?;
            (*count, *prefix_count) = (page.entries.len() as u32, page.prefixes.len() as u32);
        }
        Ok(())
    }
}

/// Stores whether a page is truncated, and if so where the next begins.
///
/// # Safety
/// Each is NULL or valid for writes, the marker for so many bytes.
pub unsafe fn put_end<T>(page: &Page<T>, (marker, bytes): (*mut c_char, usize), is_truncated: *mut bool) -> Result<()> {
    // SAFETY: the caller's promise.
    unsafe {
        if page.is_truncated && !marker.is_null() {
            put_text(slots(marker, bytes)?, &page.marker)?;
        }
        if !is_truncated.is_null() {
            is_truncated.write(page.is_truncated);
        }
    }
    Ok(())
}
