//! TCP connections of a provider, which it doesn't show: found among the process's descriptors by their addresses.
//!
//! What the provider can't be told and the kernel can:
//! - An address that is cut off for a while loses every packet, and the kernel repeats them ever more seldom: a connection would
//!   take as long again to come back as its host was away. [`Hurried`] has it try every second (Linux 6.15 and later; before that
//!   it stays so).
//! - A provider refuses a new connection while it believes in the old one. So connections that others began are asked now and
//!   then whether the other end still knows them ([`accept_well`]).

use super::address::socket_address;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};

/// `TCP_RTO_MAX_MS` of `linux/tcp.h`.
const TCP_RTO_MAX_MS: libc::c_int = 44;
/// The longest time between two attempts to get a packet through.
const REPEAT_MS: libc::c_int = 1000;
/// Seconds without a word after which the other end is asked, between questions, and questions before a connection is given up.
const ASK: [(libc::c_int, libc::c_int); 3] =
    [(libc::TCP_KEEPIDLE, 3), (libc::TCP_KEEPINTVL, 1), (libc::TCP_KEEPCNT, 120)];

/// Descriptors that one step of [`Hurried`] looks at: about 50 us.
const STEP: RawFd = 128;

/// The addresses of one endpoint and of its peers, with their reference counts: other connections are not ours to touch.
///
/// Endpoints share nothing here, since a forked child would inherit a lock that another thread holds.
#[derive(Default)]
pub(crate) struct Addresses(BTreeMap<SocketAddr, u32>);

impl Addresses {
    pub(crate) fn note(&mut self, address: &[u8]) {
        if let Some(address) = socket_address(address) {
            *self.0.entry(address).or_default() += 1;
        }
    }

    /// Undoes one [`Addresses::note`].
    pub(crate) fn forget(&mut self, address: &[u8]) {
        if let Some(Entry::Occupied(mut count)) = socket_address(address).map(|address| self.0.entry(address)) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

/// Prepares the socket that listens at `own`: the connections that it accepts inherit what it has.
pub(crate) fn accept_well(own: &[u8]) {
    let Some(own) = socket_address(own) else { return };
    for socket in sockets(|fd| address_by(libc::getsockname, fd) == Some(own)) {
        set(&socket, libc::IPPROTO_TCP, TCP_RTO_MAX_MS, REPEAT_MS);
        set(&socket, libc::SOL_SOCKET, libc::SO_KEEPALIVE, 1);
        ASK.iter().for_each(|(option, value)| set(&socket, libc::IPPROTO_TCP, *option, *value));
    }
}

/// Hosts to which what is sent is to be repeated every second until it is there. Their connections are looked for among the process's
/// descriptors by steps, for all hosts at once: an engine may have tens of thousands.
#[derive(Default)]
pub(crate) struct Hurried {
    hosts: HashSet<IpAddr>,
    /// The size of the table of descriptors, the next one to look at, and how many are still to be.
    size: RawFd,
    next: RawFd,
    left: RawFd,
}

impl Hurried {
    /// Adds the host of a peer.
    pub(crate) fn add(&mut self, peer: &[u8]) {
        if socket_address(peer).is_some_and(|peer| self.hosts.insert(peer.ip())) {
            let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
            let size = status.lines().find_map(|line| line.strip_prefix("FDSize:")?.trim().parse().ok());
            self.size = size.unwrap_or(0);
            self.left = self.size;
        }
    }

    /// Looks at the next descriptors.
    pub(crate) fn step(&mut self, ours: &Addresses) {
        for _ in 0..self.left.min(STEP) {
            let fits = |fd| ends(ours, fd, |host| self.hosts.contains(&host)).is_some();
            if let Some(connection) = claim(self.next, fits) {
                set(&connection, libc::IPPROTO_TCP, TCP_RTO_MAX_MS, REPEAT_MS);
            }
            (self.next, self.left) = ((self.next + 1) % self.size, self.left - 1);
        }
        if self.left == 0 {
            self.hosts.clear();
        }
    }
}

/// Ends the connections between the endpoint at `own` and `peer`. What has arrived already is still read.
pub(crate) fn hang_up(ours: &Addresses, own: &[u8], peer: &[u8]) {
    let (Some(own), Some(peer)) = (socket_address(own), socket_address(peer)) else { return };
    // One that the peer began comes from any of its host's ports.
    shut_down(ours, peer.ip(), |(here, there)| there == peer || here == own);
}

/// Ends only the connections that were begun here to `peer`.
pub(crate) fn disconnect(ours: &Addresses, peer: &[u8]) {
    if let Some(peer) = socket_address(peer) {
        shut_down(ours, peer.ip(), |(_, there)| there == peer);
    }
}

fn shut_down(ours: &Addresses, host: IpAddr, fits: impl Fn((SocketAddr, SocketAddr)) -> bool) {
    for connection in sockets(|fd| ends(ours, fd, |other| other == host).is_some_and(&fits)) {
        // SAFETY: an open descriptor.
        unsafe { libc::shutdown(connection.as_raw_fd(), libc::SHUT_RDWR) };
    }
}

/// The address here and the one there, if a descriptor is a connection of an endpoint to a host that fits.
fn ends(Addresses(ours): &Addresses, fd: RawFd, fits: impl Fn(IpAddr) -> bool) -> Option<(SocketAddr, SocketAddr)> {
    let there = address_by(libc::getpeername, fd).filter(|there| fits(there.ip()))?;
    let here = address_by(libc::getsockname, fd)?;
    (ours.contains_key(&here) || ours.contains_key(&there)).then_some((here, there))
}

/// Descriptors that fit.
fn sockets(fits: impl Fn(RawFd) -> bool) -> Vec<OwnedFd> {
    let Ok(entries) = std::fs::read_dir("/proc/self/fd") else { return Vec::new() };
    let descriptors = entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse::<RawFd>().ok());
    descriptors.filter_map(|fd| claim(fd, &fits)).collect()
}

/// A duplicate of a descriptor that fits. A descriptor may be closed, and its number be another's, at any time; a duplicate stays what
/// it is.
fn claim(fd: RawFd, fits: impl Fn(RawFd) -> bool) -> Option<OwnedFd> {
    fits(fd).then(|| duplicate(fd)).flatten().filter(|duplicate| fits(duplicate.as_raw_fd()))
}

fn duplicate(fd: RawFd) -> Option<OwnedFd> {
    // SAFETY: no pointers.
    let duplicate = unsafe { libc::fcntl(fd, libc::F_DUPFD_CLOEXEC, 0) };
    // SAFETY: just opened, owned by nothing else.
    (duplicate >= 0).then(|| unsafe { OwnedFd::from_raw_fd(duplicate) })
}

/// Sets an option; kernels that don't know it leave things as they are.
fn set(socket: &OwnedFd, level: libc::c_int, option: libc::c_int, value: libc::c_int) {
    let len = size_of_val(&value) as libc::socklen_t;
    // SAFETY: an open descriptor, a value of this length.
    unsafe { libc::setsockopt(socket.as_raw_fd(), level, option, (&raw const value).cast(), len) };
}

type NameCall = unsafe extern "C" fn(libc::c_int, *mut libc::sockaddr, *mut libc::socklen_t) -> libc::c_int;

fn address_by(call: NameCall, fd: RawFd) -> Option<SocketAddr> {
    let mut bytes = [0u8; size_of::<libc::sockaddr_storage>()];
    let mut len = bytes.len() as libc::socklen_t;
    // SAFETY: room for any address; what is no socket is refused.
    match unsafe { call(fd, bytes.as_mut_ptr().cast(), &mut len) } {
        0 => socket_address(bytes.get(..len as usize)?),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ofi::address::sockaddr_bytes;
    use std::io::Read;
    use std::net::{TcpListener, TcpStream};

    fn listen(address: &str) -> (TcpListener, SocketAddr) {
        let listener = TcpListener::bind((address, 0)).unwrap();
        let address = listener.local_addr().unwrap();
        (listener, address)
    }

    fn idle_limit(stream: &TcpStream) -> libc::c_int {
        let (mut value, mut len) = (0, size_of::<libc::c_int>() as libc::socklen_t);
        let (fd, value_at) = (stream.as_raw_fd(), (&raw mut value).cast());
        // SAFETY: valid for writing an int.
        let rc = unsafe { libc::getsockopt(fd, libc::IPPROTO_TCP, libc::TCP_KEEPIDLE, value_at, &mut len) };
        assert_eq!(rc, 0);
        value
    }

    fn is_open(stream: &mut TcpStream) -> bool {
        stream.set_nonblocking(true).unwrap();
        stream.read(&mut [0]).is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
    }

    /// Aim: connections between two are ended whoever began them, and no others; accepted ones inherit what was set.
    #[test]
    fn connections_between_two_are_found() {
        let ((own, own_at), (_peer, peer_at), (_other, other_at)) =
            (listen("127.0.0.1"), listen("127.0.0.2"), listen("127.0.0.2"));
        accept_well(&sockaddr_bytes(own_at));
        let mut to_peer = TcpStream::connect(peer_at).unwrap();
        let mut to_other = TcpStream::connect(other_at).unwrap();
        let _from_here = TcpStream::connect(own_at).unwrap();
        let (mut accepted, from) = own.accept().unwrap();
        assert_eq!(idle_limit(&accepted), ASK[0].1);
        let mut ours = Addresses::default();

        hang_up(&ours, &sockaddr_bytes(own_at), &sockaddr_bytes(peer_at));
        assert!(is_open(&mut to_peer), "nobody has noted these addresses");
        ours.note(&sockaddr_bytes(own_at));
        ours.note(&sockaddr_bytes(peer_at));
        let mut hurried = Hurried::default();
        hurried.add(&sockaddr_bytes(peer_at));
        let steps = (1..).find(|_| {
            hurried.step(&ours);
            hurried.hosts.is_empty()
        });
        assert_eq!(steps, Some((hurried.size + STEP - 1) / STEP));
        hang_up(&ours, &sockaddr_bytes(own_at), &sockaddr_bytes(peer_at));
        assert!(!is_open(&mut to_peer) && is_open(&mut to_other) && is_open(&mut accepted));
        ours.note(&sockaddr_bytes(other_at));
        disconnect(&ours, &sockaddr_bytes(other_at));
        disconnect(&ours, &sockaddr_bytes(SocketAddr::new(from.ip(), 1)));
        assert!(!is_open(&mut to_other) && is_open(&mut accepted), "others on the peer's host keep their connections");
        hang_up(&ours, &sockaddr_bytes(own_at), &sockaddr_bytes(SocketAddr::new(from.ip(), 1)));
        assert!(!is_open(&mut accepted));
        hang_up(&ours, b"shm", b"shm");
    }
}
