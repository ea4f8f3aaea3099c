//! Commands to block devices of the kernel that aren't reads or writes: discard, and NVMe's SMART log. Both block.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;

/// `BLKDISCARD` of `linux/fs.h`, `NVME_IOCTL_ADMIN_CMD` of `linux/nvme_ioctl.h`.
const DISCARD: libc::Ioctl = 0x1277;
const NVME_ADMIN: libc::Ioctl = 0xc048_4e41_u32 as libc::Ioctl;
const GET_LOG_PAGE: u8 = 0x02;
pub(crate) const SMART_PAGE: u32 = 0x02;
/// Bytes of that page.
pub(crate) const SMART_BYTES: usize = 512;
/// Word 10 of the command that reads it.
const SMART_COMMAND_WORD: u32 = SMART_PAGE | (SMART_BYTES as u32 / 4 - 1) << 16;

/// `struct nvme_passthru_cmd`.
#[repr(C)]
#[derive(Default)]
struct NvmeCommand {
    opcode: u8,
    _flags: [u8; 3],
    namespace: u32,
    _unused: [u64; 2],
    data: u64,
    _metadata_len: u32,
    data_len: u32,
    words_from_10: [u32; 6],
    timeout_ms: u32,
    _result: u32,
}

/// Tells a block device that a range holds nothing.
pub(crate) fn discard(device: &File, offset: u64, len: u64) -> io::Result<()> {
    // SAFETY: the request reads two numbers.
    match unsafe { libc::ioctl(device.as_raw_fd(), DISCARD, [offset, len].as_ptr()) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// The SMART / Health Information log of the controller behind an NVMe namespace. It takes `CAP_SYS_ADMIN`.
pub(crate) fn smart_log(device: &File) -> io::Result<[u8; SMART_BYTES]> {
    let mut page = [0; SMART_BYTES];
    let mut command = NvmeCommand {
        opcode: GET_LOG_PAGE,
        namespace: u32::MAX,
        data: page.as_mut_ptr() as u64,
        data_len: SMART_BYTES as u32,
        words_from_10: [SMART_COMMAND_WORD, 0, 0, 0, 0, 0],
        ..NvmeCommand::default()
    };
    // SAFETY: the command has the kernel's layout, and names room for the page.
    match unsafe { libc::ioctl(device.as_raw_fd(), NVME_ADMIN, &raw mut command) } {
        0 => Ok(page),
        status if status > 0 => Err(io::Error::other(format!("NVMe status {status:#x}"))),
        _ => Err(io::Error::last_os_error()),
    }
}
