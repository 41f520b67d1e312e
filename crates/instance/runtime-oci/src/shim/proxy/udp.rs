//! Forwards UDP datagrams. Each flow has its own socket to the container, which identifies its replies.

use std::collections::BTreeMap;
use std::io::{self, IoSlice, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::future::{AbortHandle, abortable};
use futures::stream::FuturesUnordered;
use nix::libc::{in_addr, in_pktinfo, in6_addr, in6_pktinfo};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt, sockopt,
};
use parking_lot::Mutex;
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// Time without a datagram in either direction after which a flow is evicted.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);
const DATAGRAM_BYTES_MAX: usize = 65_536;

/// A client, and the host address that it sends to. It accepts replies only from that address.
type Flow = (SocketAddr, Option<IpAddr>);

struct Upstream {
    socket: UdpSocket,
    last_used: Mutex<Instant>,
}

/// Forwards datagrams until the future is dropped. At `flows_max` flows, the least recently used are evicted.
pub(super) async fn serve(listener: UdpSocket, target: SocketAddr, flows_max: usize) {
    // Only the option of the socket's own family takes effect.
    let _ = setsockopt(&listener, sockopt::Ipv6RecvPacketInfo, &true)
        .or_else(|_| setsockopt(&listener, sockopt::Ipv4PacketInfo, &true));
    let mut flows: BTreeMap<Flow, (Arc<Upstream>, AbortHandle)> = BTreeMap::new();
    let mut replies = FuturesUnordered::new();
    let mut idle_check = tokio::time::interval(IDLE_TIMEOUT / 3);
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    loop {
        let received = tokio::select! {
            received = listener.async_io(Interest::READABLE, || receive(&listener, &mut buffer)) => received,
            Some(_) = replies.next() => continue,
            _ = idle_check.tick(), if !flows.is_empty() => {
                evict(&mut flows, |last_used| last_used.elapsed() > IDLE_TIMEOUT);
                continue;
            }
        };
        let Ok((length, flow)) = received else { continue };
        if !flows.contains_key(&flow) {
            if flows.len() >= flows_max {
                evict_oldest(&mut flows);
            }
            let mut connected = connect(target).await;
            // TCP connections or other ports may have used up the descriptors.
            while connected.is_err() && !flows.is_empty() {
                evict_oldest(&mut flows);
                // An evicted flow closes its socket when its future ends.
                while replies.len() > flows.len() {
                    replies.next().await;
                }
                connected = connect(target).await;
            }
            let Ok(upstream) = connected else { continue };
            let (forwarding, abort) = abortable(forward_replies(&listener, upstream.clone(), flow));
            replies.push(forwarding);
            flows.insert(flow, (upstream, abort));
        }
        let Some((upstream, _)) = flows.get(&flow) else { continue };
        *upstream.last_used.lock() = Instant::now();
        // The first attempt may only report an ICMP error for an earlier datagram.
        if upstream.socket.send(&buffer[..length]).await.is_err() {
            let _ = upstream.socket.send(&buffer[..length]).await;
        }
    }
}

/// Evicts a quarter of the flows, which amortizes the cost of finding the oldest.
fn evict_oldest(flows: &mut BTreeMap<Flow, (Arc<Upstream>, AbortHandle)>) {
    let mut times: Vec<Instant> = flows.values().map(|(upstream, _)| *upstream.last_used.lock()).collect();
    times.sort_unstable();
    if let Some(cutoff) = times.get(times.len() / 4) {
        evict(flows, |last_used| last_used <= *cutoff);
    }
}

fn evict(flows: &mut BTreeMap<Flow, (Arc<Upstream>, AbortHandle)>, is_old: impl Fn(Instant) -> bool) {
    flows.retain(|_, (upstream, forwarding)| {
        if is_old(*upstream.last_used.lock()) {
            forwarding.abort();
        }
        !forwarding.is_aborted()
    });
}

async fn connect(target: SocketAddr) -> io::Result<Arc<Upstream>> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?;
    socket.connect(target).await?;
    Ok(Arc::new(Upstream { socket, last_used: Mutex::new(Instant::now()) }))
}

async fn forward_replies(listener: &UdpSocket, upstream: Arc<Upstream>, (client, source): Flow) {
    while upstream.socket.readable().await.is_ok() {
        let mut reply = Vec::with_capacity(DATAGRAM_BYTES_MAX);
        if upstream.socket.try_recv_buf(&mut reply).is_err() {
            continue;
        }
        *upstream.last_used.lock() = Instant::now();
        let sent = listener.async_io(Interest::WRITABLE, || send(listener, &reply, client, source)).await;
        if sent.is_err() {
            // The request may have been sent to a broadcast address, which cannot be a source.
            let _ = listener.send_to(&reply, client).await;
        }
    }
}

fn receive(listener: &UdpSocket, buffer: &mut [u8]) -> io::Result<(usize, Flow)> {
    let mut buffers = [IoSliceMut::new(buffer)];
    let mut control = nix::cmsg_space!(in6_pktinfo);
    let message = recvmsg::<SockaddrStorage>(
        listener.as_raw_fd(),
        &mut buffers,
        Some(&mut control),
        MsgFlags::empty(),
    )?;
    let client = message.address.and_then(|address| {
        let ipv4 = address.as_sockaddr_in().map(|address| SocketAddr::V4((*address).into()));
        ipv4.or_else(|| address.as_sockaddr_in6().map(|address| SocketAddr::V6((*address).into())))
    });
    let destination = message.cmsgs()?.find_map(|control| {
        if let ControlMessageOwned::Ipv6PacketInfo(info) = control {
            return Some(IpAddr::from(info.ipi6_addr.s6_addr));
        }
        let ControlMessageOwned::Ipv4PacketInfo(info) = control else { return None };
        Some(IpAddr::from(info.ipi_spec_dst.s_addr.to_ne_bytes()))
    });
    Ok((message.bytes, (client.ok_or(io::ErrorKind::InvalidData)?, destination)))
}

fn send(listener: &UdpSocket, reply: &[u8], client: SocketAddr, source: Option<IpAddr>) -> io::Result<usize> {
    let send_with = |control: &[ControlMessage<'_>]| {
        let reply = [IoSlice::new(reply)];
        let client = SockaddrStorage::from(client);
        sendmsg(listener.as_raw_fd(), &reply, control, MsgFlags::empty(), Some(&client))
    };
    let sent = match source {
        None => send_with(&[]),
        Some(IpAddr::V4(source)) => {
            let source = in_addr { s_addr: u32::from_ne_bytes(source.octets()) };
            let info = in_pktinfo { ipi_ifindex: 0, ipi_spec_dst: source, ipi_addr: source };
            send_with(&[ControlMessage::Ipv4PacketInfo(&info)])
        }
        Some(IpAddr::V6(source)) => {
            let info = in6_pktinfo { ipi6_ifindex: 0, ipi6_addr: in6_addr { s6_addr: source.octets() } };
            send_with(&[ControlMessage::Ipv6PacketInfo(&info)])
        }
    };
    Ok(sent?)
}
