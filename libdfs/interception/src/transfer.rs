//! The arguments of the read and write system calls, in one form.

use crate::hook::frame::Frame;
use crate::hook::raw;
use crate::memory::check_memory;
use daos_dfs::errno::{Errno, Result};

/// Reads and writes.
pub const TRANSFERS: [i64; 10] = [
    libc::SYS_read,
    libc::SYS_write,
    libc::SYS_pread64,
    libc::SYS_pwrite64,
    libc::SYS_readv,
    libc::SYS_writev,
    libc::SYS_preadv,
    libc::SYS_pwritev,
    libc::SYS_preadv2,
    libc::SYS_pwritev2,
];

/// A read or write as the program has asked for it, unchecked.
#[derive(Clone, Copy)]
pub struct Request {
    /// It writes.
    pub is_write: bool,
    /// `address` is that of `count` `iovec`s, not of so many bytes.
    pub is_vector: bool,
    /// Of the program's memory.
    pub address: u64,
    /// Bytes, or buffers.
    pub count: u64,
    /// Where; `None` for the descriptor's offset.
    pub offset: Option<u64>,
}

/// A read or write, in any of its forms.
pub struct Transfer {
    /// It writes.
    pub is_write: bool,
    /// The buffers that aren't empty.
    pub buffers: Vec<libc::iovec>,
    /// Their bytes.
    pub bytes: usize,
    /// Where; `None` for the descriptor's offset.
    pub offset: Option<u64>,
    /// `RWF_*`
    pub flags: i32,
}

impl Transfer {
    /// Most buffers of one call (`UIO_MAXIOV`).
    const BUFFERS_MAX: u64 = 1024;
    /// Most bytes that Linux transfers in one call.
    const BYTES_MAX: usize = 0x7fff_f000;

    /// Takes a call of [`TRANSFERS`] apart.
    ///
    /// # Errors
    /// As [`Transfer::new`].
    pub fn of(frame: &Frame) -> Result<Transfer> {
        let (number, [_, address, count, offset, _, flags]) = (frame.call(), frame.arguments);
        let is_write = [libc::SYS_write, libc::SYS_writev, libc::SYS_pwrite64, libc::SYS_pwritev, libc::SYS_pwritev2]
            .contains(&number);
        let is_vector = ![libc::SYS_read, libc::SYS_write, libc::SYS_pread64, libc::SYS_pwrite64].contains(&number);
        let (offset, flags) = match number {
            libc::SYS_read | libc::SYS_write | libc::SYS_readv | libc::SYS_writev => (None, 0),
            libc::SYS_preadv2 | libc::SYS_pwritev2 => ((offset != u64::MAX).then_some(offset), flags as i32),
            _ => (Some(offset), 0),
        };
        Ok(Transfer { flags, ..Transfer::new(Request { is_write, is_vector, address, count, offset })? })
    }

    /// A transfer of one buffer, or of a vector of them, by address and length as the program gave them.
    ///
    /// # Errors
    /// EINVAL: too many buffers, or a negative offset; EFAULT: memory that the program doesn't have.
    pub fn new(Request { is_write, is_vector, address, count, offset }: Request) -> Result<Transfer> {
        if offset.is_some_and(|offset| (offset as i64) < 0)
            || (count as i64) < 0
            || is_vector && count > Transfer::BUFFERS_MAX
        {
            return Errno::err(libc::EINVAL);
        }
        let one = [libc::iovec { iov_base: raw::pointer(address), iov_len: count as usize }];
        let given = match is_vector {
            true if count == 0 => &[][..],
            true => {
                check_memory(address, count as usize * size_of::<libc::iovec>(), false)?;
                // SAFETY: the program's vector, which is there.
                unsafe { std::slice::from_raw_parts(raw::pointer(address), count as usize) }
            }
            false => &one,
        };
        let (mut buffers, mut bytes) = (Vec::with_capacity(given.len()), 0);
        for buffer in given {
            let iov_len = buffer.iov_len.min(Transfer::BYTES_MAX - bytes);
            if iov_len > 0 {
                check_memory(raw::address(buffer.iov_base), iov_len, !is_write)?;
                buffers.push(libc::iovec { iov_len, ..*buffer });
                bytes += iov_len;
            }
        }
        Ok(Transfer { is_write, buffers, bytes, offset, flags: 0 })
    }

    /// Calls `io` with the buffers as libdaos takes them.
    pub fn with_list<T>(&self, io: impl FnOnce(*mut daos_sys::d_sg_list_t) -> T) -> T {
        let iov =
            |it: &libc::iovec| daos_sys::d_iov_t { iov_buf: it.iov_base, iov_buf_len: it.iov_len, iov_len: it.iov_len };
        let mut iovs: Vec<_> = self.buffers.iter().map(iov).collect();
        io(&mut daos_sys::d_sg_list_t { sg_nr: iovs.len() as u32, sg_nr_out: 0, sg_iovs: iovs.as_mut_ptr() })
    }
}
