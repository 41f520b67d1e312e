//! A host and a client in their own network namespaces, and a server that reports its peer's address.

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::process::Command;
use std::sync::Once;
use std::time::Duration;

use barque_image::{ImageFile, ImageRecipe, ImageStore};
use barque_runtime::{ContainerId, ContainerSpec, NetworkMode, PortMapping, Protocol, Runtime};
use nix::sched::{CloneFlags, setns, unshare};

use crate::world::*;

pub(super) const HOST: &str = "192.168.191.1";
pub(super) const HOST_SECOND: &str = "192.168.191.2";
pub(super) const HOST_IPV6: [&str; 2] = ["fd00:191::1", "fd00:191::2"];
pub(super) const CLIENT: &str = "192.168.191.9";
pub(super) const GATEWAY: &str = "10.177.0.1";
/// The changes that Docker Engine makes to the `filter` table.
pub(super) const DOCKER_FIREWALL: &str = "iptables -P FORWARD DROP; iptables -N DOCKER-USER
    iptables -A DOCKER-USER -j RETURN; iptables -I FORWARD -j DOCKER-USER";

const SERVER_IMAGE: &str = "ports:test";
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);

/// A network namespace.
pub(super) struct Netns(File);

impl Netns {
    pub(super) fn current() -> Self {
        Self(File::open("/proc/thread-self/ns/net").unwrap())
    }

    pub(super) fn of_process(pid: u32) -> Self {
        Self(File::open(format!("/proc/{pid}/ns/net")).unwrap())
    }

    /// Runs `work` in the namespace. Sockets that it creates stay there.
    pub(super) fn run<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        let enter = || {
            setns(&self.0, CloneFlags::CLONE_NEWNET).unwrap();
            work()
        };
        std::thread::scope(|scope| scope.spawn(enter).join().unwrap())
    }
}

/// Runs a test on a new host with Docker's firewall, and gives it the namespace of another machine.
pub(super) fn on_own_host<F: Future<Output = ()> + 'static>(test: fn(Netns) -> F) -> Result<(), String> {
    let host = move || {
        unshare(CloneFlags::CLONE_NEWNET).unwrap();
        let client = Netns::current();
        unshare(CloneFlags::CLONE_NEWNET).unwrap();
        let path = format!("/proc/{}/fd/{}", std::process::id(), client.0.as_raw_fd());
        let [first, second] = HOST_IPV6;
        shell(&format!(
            "ip link set lo up; ip link add wire up type veth peer name wire netns {path}
            ip address add {HOST}/24 dev wire; ip address add {HOST_SECOND}/24 dev wire
            ip address add {first}/64 dev wire nodad; ip address add {second}/64 dev wire nodad
            {DOCKER_FIREWALL}"
        ));
        client.run(|| {
            shell(&format!(
                "ip link set wire up; ip address add {CLIENT}/24 dev wire
                ip address add fd00:191::9/64 dev wire nodad; ip route add default via {HOST}"
            ))
        });
        run(Box::pin(async move {
            test(client).await;
            Ok(())
        }))
    };
    std::thread::spawn(host).join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

pub(super) fn shell(script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).output().unwrap();
    assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// A running `server.c`.
pub(super) struct Server {
    pub(super) id: ContainerId,
    pub(super) pid: u32,
    /// The first host port of each protocol.
    pub(super) tcp: u16,
    pub(super) udp: u16,
}

impl Server {
    /// Publishes `port_count` ports for both protocols from `host_port`, which is 0 for dynamic ports.
    pub(super) async fn start(world: &mut World, host_port: u16, port_count: u16) -> Self {
        static BUILD: Once = Once::new();
        BUILD.call_once(|| {
            let contents = compile_c(include_str!("server.c"), &["-static"]).unwrap();
            let files = vec![ImageFile { path: "server".into(), contents, mode: 0o755 }];
            let recipe = ImageRecipe { files, ..ImageRecipe::default() };
            ImageStore::open(images()).unwrap().build(SERVER_IMAGE, &recipe).unwrap();
        });
        let task = world.task(NetworkMode::Bridge).await;
        let mapping = |protocol| PortMapping { container_port: 80, host_port, port_count, protocol };
        let spec = ContainerSpec {
            image: SERVER_IMAGE.into(),
            port_mappings: vec![mapping(Protocol::Tcp), mapping(Protocol::Udp)],
            ..container(&task, "server", &["/server", &port_count.to_string()])
        };
        let started = world.start_spec(&spec).await;
        world.wait_for_line(&spec.id, "listening").await;
        Self {
            id: spec.id,
            pid: started.pid,
            tcp: started.ports[0].host_port,
            udp: started.ports[1].host_port,
        }
    }

    pub(super) async fn kill(&self, world: &mut World) {
        world.runtime.signal_container(&self.id, 9).await.unwrap();
        world.wait_for_exit(&self.id).await;
    }

    /// Returns the client address that the server sees, which must be the same for TCP and UDP.
    pub(super) fn observed_peer(&self, host: &str) -> String {
        let over_tcp = request(&mut connect(host, self.tcp).unwrap());
        assert_eq!(exchange(&udp_client(host, self.udp)).unwrap(), over_tcp, "through {host}");
        over_tcp.strip_suffix(" 80").unwrap().to_owned()
    }
}

pub(super) fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&SocketAddr::new(host.parse().unwrap(), port), TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    Ok(stream)
}

pub(super) fn request(stream: &mut TcpStream) -> String {
    let mut response = [0; 64];
    stream.write_all(b"peer").unwrap();
    let length = stream.read(&mut response).unwrap();
    String::from_utf8_lossy(&response[..length]).into_owned()
}

/// Returns a connected socket, which ignores replies from any other address.
pub(super) fn udp_client(host: &str, port: u16) -> UdpSocket {
    let host: IpAddr = host.parse().unwrap();
    let socket = UdpSocket::bind(if host.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).unwrap();
    socket.connect((host, port)).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket
}

pub(super) fn exchange(socket: &UdpSocket) -> io::Result<String> {
    let mut response = [0; 64];
    socket.send(b"peer")?;
    let length = socket.recv(&mut response)?;
    Ok(String::from_utf8_lossy(&response[..length]).into_owned())
}
