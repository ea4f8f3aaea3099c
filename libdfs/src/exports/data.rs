//! Reading and writing files.

use super::{guard, mount, not_null, open_node, store};
use daos_api::{Buffers, Event, Transfer};
use daos_common::ObjectId;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::mount::dfs::Dfs;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::io;
use daos_dfs::ops::size;
use daos_export::export;
use daos_sys as sys;
use libc::c_int;

export! { Errno;
    fn dfs_read(
        dfs: *mut sys::dfs_t,
        obj: *mut sys::dfs_obj_t,
        sgl: *mut sys::d_sg_list_t,
        off: sys::daos_off_t,
        read_size: *mut sys::daos_size_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        guard(|| {
            not_null(read_size)?;
            // SAFETY: the caller's promise.
            unsafe { read(mount(dfs)?, open_node(obj)?, Transfer::at(off, Buffers::from_list(sgl)?)?, read_size, ev) }
        })
    }
}

export! { Errno;
    fn dfs_readx(
        dfs: *mut sys::dfs_t,
        obj: *mut sys::dfs_obj_t,
        iod: *mut sys::dfs_iod_t,
        sgl: *mut sys::d_sg_list_t,
        read_size: *mut sys::daos_size_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        guard(|| {
            not_null(read_size)?;
            not_null(sgl)?;
            // SAFETY: the caller's promise.
            unsafe { read(mount(dfs)?, open_node(obj)?, of_ranges(ranges_of(iod)?, Buffers::from_list(sgl)?)?, read_size, ev) }
        })
    }
}

export! { Errno;
    fn dfs_write(
        dfs: *mut sys::dfs_t,
        obj: *mut sys::dfs_obj_t,
        sgl: *mut sys::d_sg_list_t,
        off: sys::daos_off_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe {
            io::write(mount(dfs)?, open_node(obj)?, Transfer::at(off, Buffers::from_list(sgl)?)?, Event::from_raw(ev))
        })
    }
}

export! { Errno;
    fn dfs_writex(
        dfs: *mut sys::dfs_t,
        obj: *mut sys::dfs_obj_t,
        iod: *mut sys::dfs_iod_t,
        sgl: *mut sys::d_sg_list_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        guard(|| {
            not_null(sgl)?;
            // SAFETY: the caller's promise.
            unsafe {
                let transfer = of_ranges(ranges_of(iod)?, Buffers::from_list(sgl)?)?;
                io::write(mount(dfs)?, open_node(obj)?, transfer, Event::from_raw(ev))
            }
        })
    }
}

/// Unequal lengths are refused here rather than through the event, whose error ROMIO doesn't read.
fn of_ranges<'a>(ranges: &[sys::daos_range_t], buffers: Buffers<'a>) -> Result<Transfer<'a>> {
    Some(Transfer::new(ranges, buffers)).filter(Transfer::fits_buffers).ok_or(Errno(libc::EINVAL))
}

/// Reads, and stores how many bytes: at once, or with an event before that completes.
///
/// # Safety
/// The mount, the buffers, `size` and the event are valid until then.
pub(super) unsafe fn read<'a>(
    dfs: &'a Dfs,
    node: &Node,
    transfer: Transfer<'a>,
    size: *mut u64,
    event: *mut sys::daos_event_t,
) -> Result<()> {
    // SAFETY: the caller's promise.
    let (tell, event) = unsafe { (move |bytes| store(size, bytes), Event::from_raw(event)) };
    match event {
        Some(event) => io::start_read(dfs, node, transfer, event, tell),
        None => io::read(dfs, node, transfer).map(tell),
    }
}

/// The ranges of a C descriptor.
///
/// # Safety
/// NULL, or a valid descriptor with `iod_nr` ranges.
unsafe fn ranges_of<'a>(iod: *mut sys::dfs_iod_t) -> Result<&'a [sys::daos_range_t]> {
    // SAFETY: the caller's promise.
    let iod = unsafe { iod.as_ref() }.ok_or(Errno(libc::EINVAL))?;
    if iod.iod_nr == 0 {
        return Ok(&[]);
    }
    not_null(iod.iod_rgs)?;
    // SAFETY: the descriptor has `iod_nr` ranges.
    Ok(unsafe { std::slice::from_raw_parts(iod.iod_rgs, iod.iod_nr as usize) })
}

export! { Errno;
    fn dfs_get_size(
        dfs: *mut sys::dfs_t,
        obj: *mut sys::dfs_obj_t,
        size: *mut sys::daos_size_t,
    ) -> c_int {
        guard(|| {
            not_null(size)?;
            // SAFETY: the caller's promise.
            unsafe { store(size, size::of(mount(dfs)?, open_node(obj)?)?) };
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_get_size_by_oid(
        dfs: *mut sys::dfs_t,
        oid: sys::daos_obj_id_t,
        chunk_size: sys::daos_size_t,
        size: *mut sys::daos_size_t,
    ) -> c_int {
        guard(|| {
            not_null(size)?;
            // SAFETY: the caller's promise.
            let mounted = unsafe { mount(dfs) }?;
            let oid = ObjectId { lo: oid.lo, hi: oid.hi };
            if oid.type_byte() != 13 {
                return Errno::err(libc::EINVAL);
            }
            let chunk = if chunk_size == 0 { mounted.attributes.chunk_bytes } else { chunk_size };
            let mode = daos_api::ObjectMode::ReadOnly;
            let array = daos_api::Array::open_with_attr(mounted.cont, oid, mounted.tx, mode, 1, chunk)?;
            // SAFETY: checked above.
            unsafe { store(size, array.size(mounted.tx)?) };
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_punch(
        dfs: *mut sys::dfs_t,
        obj: *mut sys::dfs_obj_t,
        offset: sys::daos_off_t,
        len: sys::daos_size_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { size::punch(mount(dfs)?, open_node(obj)?, offset, len) })
    }
}

export! { Errno;
    fn dfs_sync(dfs: *mut sys::dfs_t) -> c_int {
        // An update is durable when it is acknowledged: there is nothing left to flush.
        // SAFETY: the caller's promise.
        guard(|| unsafe { mount(dfs) }?.check_writable())
    }
}
