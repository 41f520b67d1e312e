//! Finds the nodes of load balancers that have failed while no master can report it.

use super::Names;
use barque_proxy_api::dns::{Endpoint, PUBLIC_ZONE};
use futures::StreamExt;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::SocketAddrV4;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::net::TcpStream;

const INTERVAL: Duration = Duration::from_secs(2);
/// The time to connect, which allows for one retransmission.
const TIMEOUT: Duration = Duration::from_millis(1500);
const CONCURRENCY_MAX: usize = 64;

/// Returns the address at which a node is probed, unless it has no TCP listener.
pub(super) fn address(node: &Endpoint) -> Option<SocketAddrV4> {
    let port = u16::try_from(node.port).ok().filter(|port| *port != 0)?;
    Some(SocketAddrV4::new(node.address.into(), port))
}

/// Keeps the set of unreachable nodes up to date. It is empty while a master sends the zones.
pub(super) async fn run(names: &Names) -> Infallible {
    loop {
        let probes = futures::stream::iter(addresses(names)).map(|address| async move {
            let connected = tokio::time::timeout(TIMEOUT, TcpStream::connect(address)).await;
            (!matches!(connected, Ok(Ok(_)))).then_some(address)
        });
        let failures: Vec<_> = probes.buffer_unordered(CONCURRENCY_MAX).collect().await;

        *names.unreachable.write() = Arc::new(failures.into_iter().flatten().collect());
        tokio::time::sleep(INTERVAL).await;
    }
}

fn addresses(names: &Names) -> BTreeSet<SocketAddrV4> {
    let zones = names.zones.read();
    let public = zones.zones.get(PUBLIC_ZONE).filter(|_| !names.expects_zones.load(Ordering::Relaxed));
    let records = public.into_iter().flat_map(|zone| zone.names.values());

    records.flat_map(|records| records.endpoints.values()).filter_map(address).collect()
}
