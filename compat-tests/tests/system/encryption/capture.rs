//! A network namespace of the test's own, and the packets on its loopback interface.

use std::io::Read;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::process::Command;

/// Packets that wait in the kernel until they are read.
pub struct Capture(std::fs::File);

impl Capture {
    /// Moves this thread, and the programs that it will start, to a new network. `None`: this user may not.
    pub fn in_new_network() -> Option<Capture> {
        // SAFETY: a system call without pointers.
        if unsafe { libc::unshare(libc::CLONE_NEWNET) } != 0 {
            return None;
        }
        assert!(Command::new("ip").args(["link", "set", "lo", "up"]).status().expect("ip runs").success());
        let (protocol, bytes) = (i32::from((libc::ETH_P_ALL as u16).to_be()), 256i32 << 20);
        // SAFETY: the new descriptor is owned by nothing else, and the option points to an integer of that length.
        unsafe {
            let socket =
                libc::socket(libc::AF_PACKET, libc::SOCK_RAW | libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC, protocol);
            assert!(socket >= 0, "{}", std::io::Error::last_os_error());
            let socket = OwnedFd::from_raw_fd(socket);
            let option = (&raw const bytes).cast();
            assert_eq!(libc::setsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, libc::SO_RCVBUFFORCE, option, 4), 0);
            Some(Capture(socket.into()))
        }
    }

    /// The packets since the last call, one behind the other.
    pub fn take(&mut self) -> Vec<u8> {
        let (mut all, mut packet) = (Vec::new(), vec![0; 1 << 20]);
        while let Ok(bytes) = self.0.read(&mut packet) {
            all.extend_from_slice(&packet[..bytes]);
        }
        all
    }
}
