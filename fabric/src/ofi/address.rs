//! Addresses: interface names, sockaddrs as libfabric has them, and URIs.

use crate::wire::{ADDRESS_MAX_BYTES, padded_address_len};
use daos_common::{Der, Error, Result, hex};
use std::net::{IpAddr, SocketAddr};

/// The first address of a network interface, IPv4 before IPv6.
///
/// # Errors
/// `INVAL`: no such interface, or it has no address.
pub(crate) fn interface_address(name: &str) -> Result<IpAddr> {
    let all = daos_os::interfaces::list().map_err(|error| Error::from(error).at("list of network interfaces"))?;
    let Some(interface) = all.iter().find(|interface| interface.name == name) else {
        let known: Vec<&str> = all.iter().map(|interface| interface.name.as_str()).collect();
        return Err(Der::INVAL.err(format!("no network interface {name}; this machine has {}", known.join(", "))));
    };
    interface.uri_address().ok_or_else(|| Der::INVAL.err(format!("network interface {name} has no IP address")))
}

/// The bytes of a `sockaddr_in` or `sockaddr_in6`.
pub(crate) fn sockaddr_bytes(address: SocketAddr) -> Vec<u8> {
    match address {
        SocketAddr::V4(v4) => {
            let mut out = vec![0u8; 16];
            out[0..2].copy_from_slice(&(libc::AF_INET as u16).to_ne_bytes());
            out[2..4].copy_from_slice(&v4.port().to_be_bytes());
            out[4..8].copy_from_slice(&v4.ip().octets());
            out
        }
        SocketAddr::V6(v6) => {
            let mut out = vec![0u8; 28];
            out[0..2].copy_from_slice(&(libc::AF_INET6 as u16).to_ne_bytes());
            out[2..4].copy_from_slice(&v6.port().to_be_bytes());
            out[8..24].copy_from_slice(&v6.ip().octets());
            out
        }
    }
}

/// The address in the bytes of a `sockaddr_in` or `sockaddr_in6`.
pub(crate) fn socket_address(bytes: &[u8]) -> Option<SocketAddr> {
    let family = u16::from_ne_bytes(bytes.get(0..2)?.try_into().ok()?);
    let port = u16::from_be_bytes(bytes.get(2..4)?.try_into().ok()?);
    match (i32::from(family), bytes.len()) {
        (libc::AF_INET, 16) => {
            let octets: [u8; 4] = bytes[4..8].try_into().ok()?;
            Some(SocketAddr::from((octets, port)))
        }
        (libc::AF_INET6, 28) => {
            let octets: [u8; 16] = bytes[8..24].try_into().ok()?;
            Some(SocketAddr::from((octets, port)))
        }
        _ => None,
    }
}

/// An address as messages and URIs carry it: a sockaddr as it is, any other without the zeros at its end.
pub(crate) fn shortened(native: &[u8]) -> Vec<u8> {
    let mut address = native.to_vec();
    if socket_address(native).is_none() {
        address.resize(padded_address_len(native.iter().rposition(|byte| *byte != 0).map_or(1, |last| last + 1)), 0);
    }
    address
}

/// `provider://host:port` for sockaddrs, `provider://hex:...` for any other kind of address.
pub(crate) fn format_uri(provider: &str, address: &[u8]) -> String {
    match socket_address(address) {
        Some(socket) => format!("{provider}://{socket}"),
        None => format!("{provider}://hex:{}", hex::encode(address)),
    }
}

/// The address in a URI of `provider`.
///
/// # Errors
/// `INVAL`: another provider's URI, or none at all.
pub(crate) fn parse_uri(provider: &str, uri: &str) -> Result<Vec<u8>> {
    let Some((scheme, place)) = uri.split_once("://") else {
        return Err(Error::new(Der::INVAL, format!("{uri:?} is not a fabric URI; expected {provider}://host:port")));
    };
    if scheme != provider {
        return Err(Error::new(
            Der::INVAL,
            format!("{uri}: this side's provider is {provider}; both sides must use the same"),
        ));
    }
    let address = match place.strip_prefix("hex:") {
        Some(digits) => hex::decode(digits).filter(|address| (1..=ADDRESS_MAX_BYTES).contains(&address.len())),
        None => place.parse::<SocketAddr>().ok().map(sockaddr_bytes),
    };
    address.ok_or_else(|| Error::new(Der::INVAL, format!("{uri}: {place:?} is not an IP address and port")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: URIs of IPv4, IPv6 and opaque addresses come back to the same bytes; wrong ones are INVAL.
    #[test]
    fn uris() {
        for place in ["127.0.0.1:31416", "[::1]:7", "hex:00ff10"] {
            let uri = format!("ofi+tcp://{place}");
            assert_eq!(format_uri("ofi+tcp", &parse_uri("ofi+tcp", &uri).unwrap()), uri);
        }
        let wrong = ["", "127.0.0.1:1", "ofi+verbs://127.0.0.1:1", "ofi+tcp://host", "ofi+tcp://127.0.0.1:70000"];
        for uri in wrong.into_iter().chain(["ofi+tcp://hex:", "ofi+tcp://hex:xyz", "ofi+tcp://hex:\u{e9}\u{e9}"]) {
            assert_eq!(parse_uri("ofi+tcp", uri).unwrap_err().code(), Der::INVAL, "{uri}");
        }
    }

    /// Aim: `lo` is 127.0.0.1; an unknown interface is an error that lists the known ones.
    #[test]
    fn interfaces() {
        assert_eq!(interface_address("lo").unwrap(), IpAddr::from([127, 0, 0, 1]));
        let error = interface_address("nosuch0").unwrap_err();
        assert_eq!(error.code(), Der::INVAL);
        assert!(error.message().contains("nosuch0") && error.message().contains("lo"));
    }
}
