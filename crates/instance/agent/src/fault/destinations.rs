//! Resolves the destinations of a network fault. Names resolve as they do for the task, and only once.

use super::FaultError;
use barque_host::fault::{Destinations, FaultNamespace, NetworkFault};
use barque_proto::types::v1::task_fault::{self as wire, Kind};
use barque_runtime::{DNS_ADDR, Protocol};
use ipnet::Ipv4Net;
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, TYPE};
use std::net::Ipv4Addr;
use std::time::Duration;
use tokio::net::UdpSocket;

/// Timeout for all names of a list. The task is locked meanwhile, and it may control the name server.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a DNS response without EDNS.
const RESPONSE_BYTES_MAX: usize = 512;

/// Returns the network fault that a valid `kind` describes, if it is one.
pub(super) async fn resolve(
    namespace: &FaultNamespace,
    kind: &Kind,
) -> Result<Option<NetworkFault>, FaultError> {
    Ok(Some(match kind {
        Kind::KillProcess(_) | Kind::CpuStress(_) => return Ok(None),
        Kind::BlackholePort(blackhole) => NetworkFault::Blackhole {
            protocol: if blackhole.udp { Protocol::Udp } else { Protocol::Tcp },
            port: u16::try_from(blackhole.port).unwrap_or_default(),
            is_egress: blackhole.egress,
            excluded: networks(namespace, &blackhole.excluded).await?,
        },
        Kind::PacketLoss(loss) => NetworkFault::Loss {
            percent: loss.percent,
            destinations: destinations(namespace, loss.destinations.clone()).await?,
        },
        Kind::Latency(latency) => NetworkFault::Latency {
            delay: Duration::from_millis(latency.delay_ms.into()),
            jitter: Duration::from_millis(latency.jitter_ms.into()),
            destinations: destinations(namespace, latency.destinations.clone()).await?,
        },
    }))
}

async fn destinations(
    namespace: &FaultNamespace,
    requested: Option<wire::Destinations>,
) -> Result<Destinations, FaultError> {
    let wire::Destinations { included, excluded, flows_percent } = requested.unwrap_or_default();

    Ok(Destinations {
        included: if included.is_empty() {
            vec![Ipv4Net::default()]
        } else {
            networks(namespace, &included).await?
        },
        excluded: networks(namespace, &excluded).await?,
        flows_percent: if flows_percent == 0 { 100 } else { flows_percent },
    })
}

async fn networks(namespace: &FaultNamespace, destinations: &[String]) -> Result<Vec<Ipv4Net>, FaultError> {
    let deadline = tokio::time::Instant::now() + LIST_TIMEOUT;
    let mut networks = Vec::new();

    for text in destinations {
        if let Ok(network) = text.parse().or_else(|_| text.parse::<Ipv4Addr>().map(Ipv4Net::from)) {
            networks.push(network);
            continue;
        }

        let query = look_up(namespace.udp_socket().await?, text);
        let addresses = tokio::time::timeout_at(deadline, query).await.ok().flatten();
        let addresses = addresses.filter(|addresses| !addresses.is_empty());
        networks.extend(addresses.ok_or_else(|| FaultError::Unresolved(text.clone()))?);
    }
    Ok(networks)
}

async fn look_up(socket: std::net::UdpSocket, name: &str) -> Option<Vec<Ipv4Net>> {
    socket.set_nonblocking(true).ok()?;
    let socket = UdpSocket::from_std(socket).ok()?;
    socket.connect(DNS_ADDR).await.ok()?;

    let mut query = Packet::new_query(rand::random());
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    query.questions.push(Question::new(Name::new(name).ok()?, TYPE::A.into(), CLASS::IN.into(), false));
    socket.send(&query.build_bytes_vec().ok()?).await.ok()?;

    let mut buffer = [0; RESPONSE_BYTES_MAX];
    let length = socket.recv(&mut buffer).await.ok()?;
    let answers = Packet::parse(buffer.get(..length)?).ok()?.answers;

    let address = |data: RData<'_>| if let RData::A(record) = data { Some(record.address) } else { None };
    let addresses = answers.into_iter().filter_map(|answer| address(answer.rdata));
    Some(addresses.map(|bits| Ipv4Addr::from_bits(bits).into()).collect())
}
