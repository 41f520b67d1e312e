//! Addresses for tasks in network mode `awsvpc`. Several installations may run on one machine and share its kernel, so each
//! has a range of its own.

use super::layout::Layout;
use super::ready;
use crate::error::Error;
use barque_model::Network;
use barque_proto::control::v1::networks_client::NetworksClient;
use barque_proto::control::v1::{GetNetworkRequest, SetNetworkRangeRequest};
use sha2::{Digest, Sha256};
use std::net::Ipv4Addr;
use std::path::Path;

/// Bits that the addresses of a range share: 251 tasks in each of 16 zones.
const PREFIX: u32 = 20;
/// Ranges are taken from `10.128.0.0/9`, of which there are so many.
const RANGES: u32 = 1 << (PREFIX - 9);
/// Of those, the ones that other bridges of Barque take: `10.176.0.0` to `10.179.255.255`.
const TAKEN: std::ops::Range<u32> = 48 << 4..52 << 4;

/// Sees to it that the installation has a range of its own, unless somebody has chosen one already.
pub(super) async fn settle(layout: &Layout) -> Result<(), Error> {
    let channel =
        ready::channels(layout, ready::CALL_TIME_MAX)?.into_iter().next().ok_or("there is no master")?;
    let mut client = NetworksClient::new(channel);
    let known = client.get_network(GetNetworkRequest::default()).await?.into_inner().network;
    if known.is_some_and(|network| network.range == Network::default().range().to_string()) {
        let request = SetNetworkRangeRequest { range: range(&layout.data_dir) };
        client.set_network_range(request).await?;
    }
    Ok(())
}

/// The range of a data directory: always the same.
fn range(data_dir: &Path) -> String {
    let digest = Sha256::digest(data_dir.as_os_str().as_encoded_bytes());
    let drawn = digest.iter().take(4).fold(0, |number, byte| number << 8 | u32::from(*byte)) % RANGES;
    let number = if TAKEN.contains(&drawn) { drawn - TAKEN.start } else { drawn };
    let first = Ipv4Addr::new(10, 128, 0, 0).to_bits() + (number << (32 - PREFIX));
    format!("{}/{PREFIX}", Ipv4Addr::from_bits(first))
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_model::network::AddressRange;

    #[test]
    fn installations_have_ranges_of_their_own() {
        let (one, other) = (range(Path::new("/one")), range(Path::new("/other")));
        assert_ne!(one, other);
        for number in 0..2000 {
            let range: AddressRange = range(Path::new(&format!("/{number}"))).parse().unwrap();
            let [a, b, ..] = range.first().octets();
            assert!(a == 10 && b >= 128 && !(176..180).contains(&b), "{range}");
        }
    }
}
