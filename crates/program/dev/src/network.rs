//! Chooses the address range for `awsvpc` tasks. Installations on one host share its kernel, so each needs
//! its own range.

use super::layout::Layout;
use super::ready;
use barque_daemon::error::Error;
use barque_model::Network;
use barque_proto::control::v1::network_service_client::NetworkServiceClient;
use barque_proto::control::v1::{GetNetworkRequest, SetNetworkRangeRequest};
use sha2::{Digest, Sha256};
use std::net::Ipv4Addr;
use std::path::Path;

/// Prefix length of a range, which allows 251 tasks in each of 16 zones.
const PREFIX: u32 = 20;
/// Number of available ranges in `10.128.0.0/9`.
const RANGES: u32 = 1 << (PREFIX - 9);
/// Indices of the ranges reserved for Barque's other bridges: `10.176.0.0` to `10.179.255.255`.
const RESERVED: std::ops::Range<u32> = 48 << 4..52 << 4;

/// Assigns the installation its own range, unless the default range has already been changed.
pub(super) async fn assign_range(layout: &Layout) -> Result<(), Error> {
    let channel =
        ready::channels(layout, ready::CALL_TIMEOUT)?.into_iter().next().ok_or("no master is configured")?;
    let mut client = NetworkServiceClient::new(channel);
    let current = client.get_network(GetNetworkRequest::default()).await?.into_inner().network;
    if current.is_some_and(|network| network.range == Network::default().range().to_string()) {
        let request = SetNetworkRangeRequest { range: range(&layout.data_dir), ..Default::default() };
        client.set_network_range(request).await?;
    }
    Ok(())
}

/// Derives a range deterministically from the data directory path.
fn range(data_dir: &Path) -> String {
    let digest = Sha256::digest(data_dir.as_os_str().as_encoded_bytes());
    let candidate = digest.iter().take(4).fold(0, |number, byte| number << 8 | u32::from(*byte)) % RANGES;
    let number = if RESERVED.contains(&candidate) { candidate - RESERVED.start } else { candidate };
    let first = Ipv4Addr::new(10, 128, 0, 0).to_bits() + (number << (32 - PREFIX));
    format!("{}/{PREFIX}", Ipv4Addr::from_bits(first))
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_model::network::AddressRange;

    #[test]
    fn derives_distinct_unreserved_ranges() {
        let one = range(Path::new("/one"));
        let other = range(Path::new("/other"));
        assert_ne!(one, other);
        for number in 0..2000 {
            let range: AddressRange = range(Path::new(&format!("/{number}"))).parse().unwrap();
            let [a, b, ..] = range.first().octets();
            assert!(a == 10 && b >= 128 && !(176..180).contains(&b), "{range}");
        }
    }
}
