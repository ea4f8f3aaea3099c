//! Network interfaces and their IP addresses, by `getifaddrs`.

use std::ffi::CStr;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// A network interface.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Interface {
    /// Its name, such as `eth0`.
    pub name: String,
    /// Whether it is administratively up.
    pub is_up: bool,
    /// Its IP addresses, in the kernel's order.
    pub addresses: Vec<IpAddr>,
}

impl Interface {
    /// Its first IPv4 address.
    pub fn ipv4(&self) -> Option<Ipv4Addr> {
        self.addresses.iter().find_map(|address| match address {
            IpAddr::V4(address) => Some(*address),
            IpAddr::V6(_) => None,
        })
    }

    /// The address for a URI: the first one, IPv4 before IPv6. Link-local IPv6 addresses are left out, since a URI has no scope.
    pub fn uri_address(&self) -> Option<IpAddr> {
        let is_unscoped = |address: &IpAddr| matches!(address, IpAddr::V6(v6) if !v6.is_unicast_link_local());
        self.ipv4().map(IpAddr::V4).or_else(|| self.addresses.iter().copied().find(is_unscoped))
    }
}

/// All interfaces, each once, in the kernel's order.
///
/// # Errors
/// What `getifaddrs` says.
pub fn list() -> io::Result<Vec<Interface>> {
    let mut list: *mut libc::ifaddrs = std::ptr::null_mut();
    // SAFETY: `list` receives a list that is freed below.
    if unsafe { libc::getifaddrs(&raw mut list) } != 0 {
        return Err(io::Error::last_os_error());
    }
    let (mut found, mut next) = (Vec::<Interface>::new(), list);
    // SAFETY: null, or an entry of the list.
    while let Some(entry) = unsafe { next.as_ref() } {
        // SAFETY: an entry has a NUL-terminated name, and an address or null.
        let (name, address) =
            unsafe { (CStr::from_ptr(entry.ifa_name).to_string_lossy(), sockaddr_ip(entry.ifa_addr)) };
        match found.iter_mut().find(|known| known.name == name) {
            Some(known) => known.addresses.extend(address),
            None => {
                let is_up = entry.ifa_flags & libc::IFF_UP as u32 != 0;
                found.push(Interface { name: name.into_owned(), is_up, addresses: Vec::from_iter(address) });
            }
        }
        next = entry.ifa_next;
    }
    // SAFETY: the list of `getifaddrs`, to which nothing refers any more.
    unsafe { libc::freeifaddrs(list) };
    Ok(found)
}

/// # Safety
/// `address` is null or points to a whole sockaddr of its family.
unsafe fn sockaddr_ip(address: *const libc::sockaddr) -> Option<IpAddr> {
    if address.is_null() {
        return None;
    }
    // SAFETY: the caller's promise; the family tells the type.
    unsafe {
        match i32::from((*address).sa_family) {
            libc::AF_INET => {
                let v4 = address.cast::<libc::sockaddr_in>().read_unaligned();
                Some(IpAddr::V4(Ipv4Addr::from(u32::from_be(v4.sin_addr.s_addr))))
            }
            libc::AF_INET6 => {
                let v6 = address.cast::<libc::sockaddr_in6>().read_unaligned();
                Some(IpAddr::V6(Ipv6Addr::from(v6.sin6_addr.s6_addr)))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a URI gets IPv4 before IPv6, and never a link-local IPv6 address.
    #[test]
    fn uri_addresses() {
        let chosen = |addresses: &[&str]| {
            let addresses = addresses.iter().map(|text| text.parse().unwrap()).collect();
            Interface { name: "eth0".into(), is_up: true, addresses }.uri_address().map(|address| address.to_string())
        };
        assert_eq!(chosen(&["fd00::1", "10.0.0.1", "10.0.0.2"]).as_deref(), Some("10.0.0.1"));
        assert_eq!(chosen(&["fe80::1", "fd00::1"]).as_deref(), Some("fd00::1"));
        assert_eq!(chosen(&["fe80::1"]), None);
    }
}
