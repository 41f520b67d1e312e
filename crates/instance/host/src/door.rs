//! The door from a container to its agent: an address that every container has for itself, or together with those that it
//! shares its network with.
//!
//! It listens inside the container's own network, on loopback alone, so nobody else can come through it, and whoever comes is
//! known by the door. Containers that share the machine's network have one door together ([`MachineDoor`]), which cannot tell who
//! comes.
//!
//! The port is the agent's own, so that a container may serve on its port 80. Where Amazon's agent is, at port 80 of the same
//! address, packet rules lead to the door too (`door/port_80.rs`).
//!
//! Questions for names have to go to port 53. A task that serves there itself is not given a way for them.

mod machine;
mod port_80;

pub use machine::MachineDoor;
pub use port_80::is_led as leads_port_80;

use std::fs;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4, TcpListener, UdpSocket};

use barque_runtime::{ContainerId, ContainerState, DOOR, Door, NAMES, NameSockets, ObservedContainer};
use parking_lot::Mutex;
use rtnetlink::Handle;
use tokio::net::TcpSocket;
use tokio::sync::mpsc;

use crate::NetworkError;
use crate::netns::{
    LOOPBACK, addresses, existing_index, exists_is_fine, inside, is_ours, netlink, network_of,
};

/// Doors that may wait for whoever serves them.
const DOORS_MAX: usize = 1024;
/// Connections that may wait at a door.
const WAITING_MAX: u32 = 128;

/// What a door is to be.
#[derive(Debug, Clone, Copy, Default)]
pub struct Ways {
    /// All containers of the task come through it.
    pub is_shared: bool,
    /// They ask for names there.
    pub has_names: bool,
}

/// Opens doors for whoever serves them; without anybody, there are none.
#[derive(Debug, Default)]
pub struct Doors {
    server: Mutex<Option<mpsc::Sender<Door>>>,
}

impl Doors {
    /// From now on doors are opened, and come here.
    pub fn subscribe(&self) -> mpsc::Receiver<Door> {
        let (sender, receiver) = mpsc::channel(DOORS_MAX);
        *self.server.lock() = Some(sender);
        receiver
    }

    /// Whether anybody serves them.
    pub fn are_served(&self) -> bool {
        self.server.lock().as_ref().is_some_and(|server| !server.is_closed())
    }

    /// Opens the door of a container if it runs already: it was gone with whoever served it before.
    pub async fn open_running(&self, container: &ObservedContainer, ways: Ways) {
        if let ContainerState::Running { pid, .. } = container.state {
            self.open(&container.id, pid, ways).await;
        }
    }

    /// Opens the door of a container whose first process is `pid`. One that cannot be opened is missed by the container
    /// alone, if at all, and so no reason not to run it. Where several share their network, it stays as the first opened it.
    pub async fn open(&self, container: &ContainerId, pid: u32, ways: Ways) {
        let server = self.server.lock().clone();
        let Some(server) = server.filter(|_| has_own_network(pid)) else { return };
        match inside(pid, move || listen(ways)).await {
            Ok(None) => {}
            Ok(Some((listeners, addresses, names))) => {
                let is_shared = ways.is_shared;
                let door = Door { container: container.clone(), is_shared, listeners, addresses, names };
                // Whoever served them may be gone; then so are all doors.
                let _ = server.send(door).await;
            }
            Err(error) => tracing::warn!(%container, %error, "the container cannot reach its agent"),
        }
    }
}

type Opened = (Vec<TcpListener>, Vec<Ipv4Addr>, Option<NameSockets>);

/// `None` if another container has opened it for all that share their network.
async fn listen(ways: Ways) -> Result<Option<Opened>, NetworkError> {
    let handle = netlink()?;
    let own = own_addresses(&handle).await?;
    take_address(&handle).await?;
    let listener = match listen_at(DOOR.port()) {
        Err(err) if ways.is_shared && err.kind() == ErrorKind::AddrInUse => return Ok(None),
        listening => listening.map_err(|source| NetworkError::Listen { address: DOOR, source })?,
    };
    let names = ways.has_names.then(listen_for_names).transpose().unwrap_or_else(|error| {
        tracing::warn!(%error, "a container finds no services by name");
        None
    });
    Ok(Some(([Some(listener), port_80::listen()].into_iter().flatten().collect(), own, names)))
}

/// Addresses of the network that a process is in, but for loopback and its door. None if nobody may look.
pub async fn addresses_of(pid: u32) -> Vec<Ipv4Addr> {
    inside(pid, || async { own_addresses(&netlink()?).await }).await.unwrap_or_default()
}

async fn own_addresses(handle: &Handle) -> Result<Vec<Ipv4Addr>, NetworkError> {
    let mut own = addresses(handle).await?;
    own.retain(|address| !address.is_loopback() && address != DOOR.ip());
    Ok(own)
}

/// Gives the network of this thread the door's address.
async fn take_address(handle: &Handle) -> Result<(), NetworkError> {
    let loopback = existing_index(handle, LOOPBACK).await?;
    exists_is_fine(handle.address().add(loopback, IpAddr::V4(*DOOR.ip()), 32).execute().await)
        .map_err(NetworkError::netlink(format!("add address {}", DOOR.ip())))
}

/// Listens at the door's address, in the network of this thread, for whoever is in it: Linux would also let neighbours in who send
/// packets for an address that is not theirs.
fn listen_at(port: u16) -> io::Result<TcpListener> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind_device(Some(LOOPBACK.as_bytes()))?;
    socket.bind(SocketAddrV4::new(*DOOR.ip(), port).into())?;
    socket.listen(WAITING_MAX)?.into_std()
}

fn listen_for_names() -> io::Result<NameSockets> {
    let (udp, tcp) = (UdpSocket::bind(NAMES)?, TcpListener::bind(NAMES)?);
    udp.set_nonblocking(true)?;
    tcp.set_nonblocking(true)?;
    // Of this thread, which is in the container's network.
    let machine = gateway(&fs::read_to_string("/proc/thread-self/net/route")?);
    Ok(NameSockets { udp, tcp, machine })
}

/// The gateway of the default route in a table of the kernel's, which shows addresses as numbers in the order of the machine.
fn gateway(routes: &str) -> Option<Ipv4Addr> {
    let mut routes = routes.lines().map(|line| line.split_whitespace().skip(1));
    let gateway = routes.find_map(|mut route| (route.next()? == "00000000").then(|| route.next())?)?;
    Some(Ipv4Addr::from(u32::from_str_radix(gateway, 16).ok()?.to_ne_bytes()))
}

/// Whether the process is in another network than this one. A process that is gone, or somebody else's, has none for us.
fn has_own_network(pid: u32) -> bool {
    network_of(pid).and_then(|network| is_ours(&network)).is_ok_and(|is_ours| !is_ours)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_way_out_leads_through_the_machine() {
        let number = u32::from_ne_bytes([10, 177, 0, 1]);
        let head = "Iface\tDestination\tGateway \tFlags\n";
        let own = "eth0\t0000B10A\t00000000\t0001\n";
        assert_eq!(gateway(&format!("{head}{own}")), None);
        let routes = format!("{head}{own}eth0\t00000000\t{number:08X}\t0003\n");
        assert_eq!(gateway(&routes), Some(Ipv4Addr::new(10, 177, 0, 1)));
    }
}
