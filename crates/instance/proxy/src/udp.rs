//! Relays the datagrams of UDP listeners. Each client address is a flow with its own socket to one target.

use crate::activity::Activity;
use crate::group::Upstream;
use crate::ports::Port;
use crate::proxy_protocol;
use crate::service::{Forward, Handler, Service};
use barque_proxy_api::GroupSettings;
use barque_proxy_http::{Lease, Metric, Permit};
use parking_lot::Mutex;
use rustix::net::{RecvFlags, SendFlags};
use std::cell::RefCell;
use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::Interest;
use tokio::net::UdpSocket;
use tokio::sync::Notify;

const DATAGRAM_BYTES_MAX: usize = 65_535;
/// The limit for the flows of one socket. Sources can be forged, and must not exhaust the proxy's connections.
const FLOWS_MAX: usize = 8192;
/// One in this many flows is evicted at a time, so that a search for the idlest serves many new clients.
const EVICTION_DIVISOR: usize = 16;
/// How long a flow that takes no more datagrams waits for late replies.
const LINGER: Duration = Duration::from_secs(1);

thread_local! {
    /// The buffer for replies, which would be too large for each flow to have its own.
    static REPLY: RefCell<Vec<u8>> = RefCell::new(vec![0; DATAGRAM_BYTES_MAX]);
}

struct Relay {
    socket: UdpSocket,
    port: Arc<Port>,
    flows: Mutex<HashMap<SocketAddr, Arc<Flow>>>,
}

struct Flow {
    peer: SocketAddr,
    socket: UdpSocket,
    upstream: Arc<Upstream>,
    lease: Lease,
    activity: Activity,
    /// An eviction returns it at once, because the next flow needs it before this one's task has ended.
    permit: Mutex<Option<Permit>>,
    evicted: Notify,
}

/// Relays datagrams until the port is closed.
pub(crate) async fn serve(socket: UdpSocket, port: Arc<Port>) {
    let relay = Arc::new(Relay { socket, port, flows: Mutex::default() });
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    while let Some(received) =
        relay.port.closed.run_until_cancelled(relay.socket.recv_from(&mut buffer)).await
    {
        if let Ok((length, peer)) = received {
            relay.forward(&buffer[..length], peer);
        }
    }
}

impl Relay {
    /// Sends a client's datagram to its target, or drops it as a router would.
    fn forward(self: &Arc<Self>, datagram: &[u8], peer: SocketAddr) -> Option<()> {
        let service = self.port.routes.read().any_for(peer.ip()).cloned()?;
        let Handler::Forward(forward) = &service.handler else { return None };
        let known = self.flows.lock().get(&peer).cloned();
        if let Some(flow) = known.filter(|flow| flow.lease.is_usable() && forward.includes(&flow.upstream)) {
            return flow.send(datagram);
        }
        let flow = self.open(peer, &service, forward)?;
        let version = flow.upstream.setting(GroupSettings::proxy_protocol);
        let header = proxy_protocol::header(version, peer, self.socket.local_addr().ok()?, true);
        flow.send(&[&header, datagram].concat())
    }

    fn open(self: &Arc<Self>, peer: SocketAddr, service: &Service, forward: &Forward) -> Option<Arc<Flow>> {
        let mut flows = self.flows.lock();
        let total = &self.port.context.connections;
        let holder = service.holder_for(peer.ip(), usize::MAX);

        // The flows leave as many connections free as they take, because only they can make room.
        let has_room = flows.len() < FLOWS_MAX.min(total.free());
        let permit = has_room.then(|| total.acquire(&holder)).flatten().or_else(|| {
            evict_idlest(&mut flows);
            total.acquire(&holder)
        });
        if permit.is_none() {
            service.counters.add(Metric::RejectedConnectionCount, 1);
            return None;
        }

        let (upstream, hash) = forward.select(peer)?;
        let lease = upstream.targets.select(Some(hash), &[])?;
        let socket = upstream.dialer.udp(lease.address()).ok()?;
        let flow = Arc::new(Flow {
            peer,
            socket,
            upstream: Arc::clone(upstream),
            lease,
            activity: Activity::new(),
            permit: Mutex::new(permit),
            evicted: Notify::new(),
        });
        flows.insert(peer, Arc::clone(&flow));
        service.counters.add(Metric::NewFlowCount, 1);
        let relay = Arc::clone(self);
        let running = Arc::clone(&flow);
        let counters = Arc::clone(&service.counters);
        let idle_timeout = forward.idle_timeout;
        self.port.context.spawn(async move {
            tokio::select! {
                _ = relay.return_replies(&running) => {}
                () = running.activity.expired(idle_timeout) => {}
                () = relay.superseded(&running) => {}
                () = running.lease.reset() => {}
                () = running.evicted.notified() => {}
            }
            relay.remove(&running);
            counters.add(Metric::ProcessedBytes, running.activity.bytes());
        });
        Some(flow)
    }

    fn remove(&self, flow: &Arc<Flow>) {
        let mut flows = self.flows.lock();
        if flows.get(&flow.peer).is_some_and(|current| Arc::ptr_eq(current, flow)) {
            flows.remove(&flow.peer);
        }
    }

    /// Passes the target's datagrams to the client until the target is reported as unreachable.
    async fn return_replies(&self, flow: &Flow) -> io::Result<()> {
        let pass_one = || {
            REPLY.with_borrow_mut(|buffer| {
                let (length, _) = rustix::net::recv(&flow.socket, &mut buffer[..], RecvFlags::empty())?;
                flow.activity.record(length);
                // A full send buffer drops the datagram.
                let _ = rustix::net::sendto(&self.socket, &buffer[..length], SendFlags::empty(), &flow.peer);
                Ok(())
            })
        };
        loop {
            flow.socket.async_io(Interest::READABLE | Interest::ERROR, pass_one).await?;
        }
    }

    /// Waits until the flow takes no more datagrams and has gone quiet, so that it does not delay a drain.
    async fn superseded(&self, flow: &Flow) {
        loop {
            tokio::time::sleep(LINGER).await;
            let is_current = flow.lease.is_usable() && !self.port.closed.is_cancelled();
            if !is_current && flow.activity.idle_time() >= LINGER {
                return;
            }
        }
    }
}

/// Evicts the idlest flows of the addresses that have the most, so that a client displaces its own flows first.
fn evict_idlest(flows: &mut HashMap<SocketAddr, Arc<Flow>>) {
    let mut counts = HashMap::<IpAddr, usize>::new();
    flows.keys().for_each(|peer| *counts.entry(peer.ip()).or_default() += 1);

    let mut ranked: Vec<_> =
        flows.iter().map(|(peer, flow)| (counts[&peer.ip()], flow.activity.idle_time(), *peer)).collect();
    ranked.sort_unstable();

    for (.., peer) in ranked.iter().rev().take(flows.len().div_ceil(EVICTION_DIVISOR)) {
        if let Some(flow) = flows.remove(peer) {
            flow.permit.lock().take();
            flow.evicted.notify_one();
        }
    }
}

impl Flow {
    fn send(&self, datagram: &[u8]) -> Option<()> {
        self.activity.record(datagram.len());
        // Tokio's `try_send` fails until its driver has seen the new socket.
        rustix::net::send(&self.socket, datagram, SendFlags::empty()).ok().map(drop)
    }
}
