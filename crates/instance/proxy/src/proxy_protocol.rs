//! The headers of HAProxy's proxy protocol, which pass the client's address to a target.

use barque_proxy_api::ProxyProtocol;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};

/// The version 2 header of a connection that has no client, such as a health check.
pub(crate) const LOCAL_V2: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0";
const SIGNATURE_BYTES: usize = 12;
/// Version 2, command `PROXY`.
const PROXY_V2: u8 = 0x21;

/// Returns the header for a client at `peer` that connected to `local`. It is empty if `version` is unset.
pub(crate) fn header(version: ProxyProtocol, peer: SocketAddr, local: SocketAddr, is_udp: bool) -> Vec<u8> {
    match version {
        ProxyProtocol::Unspecified => Vec::new(),
        ProxyProtocol::V1 => {
            let family = if peer.is_ipv4() { "TCP4" } else { "TCP6" };
            format!("PROXY {family} {} {} {} {}\r\n", peer.ip(), local.ip(), peer.port(), local.port()).into()
        }
        ProxyProtocol::V2 => {
            let (family, addresses, length) = match (peer.ip(), local.ip()) {
                (IpAddr::V4(peer), IpAddr::V4(local)) => (0x10, [peer.octets(), local.octets()].concat(), 12),
                (peer, local) => (0x20, [to_v6(peer).octets(), to_v6(local).octets()].concat(), 36),
            };
            let fixed = [PROXY_V2, family | if is_udp { 2 } else { 1 }, 0, length];
            let ports = [peer.port().to_be_bytes(), local.port().to_be_bytes()].concat();
            [&LOCAL_V2[..SIGNATURE_BYTES], &fixed, &addresses, &ports].concat()
        }
    }
}

fn to_v6(address: IpAddr) -> Ipv6Addr {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped(),
        IpAddr::V6(address) => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodes_both_versions() {
        let peer = "192.0.2.1:258".parse().unwrap();
        let local = "10.0.0.2:80".parse().unwrap();
        assert_eq!(
            header(ProxyProtocol::V1, peer, local, false),
            b"PROXY TCP4 192.0.2.1 10.0.0.2 258 80\r\n"
        );
        assert_eq!(
            header(ProxyProtocol::V2, peer, local, true),
            b"\r\n\r\n\0\r\nQUIT\n\x21\x12\0\x0c\xc0\0\x02\x01\x0a\0\0\x02\x01\x02\0\x50"
        );
        let v6 = "[2001:db8::1]:1".parse().unwrap();
        let encoded = header(ProxyProtocol::V2, v6, v6, false);
        assert_eq!((&encoded[12..16], encoded.len()), (b"\x21\x21\0\x24".as_slice(), 52));
    }
}
