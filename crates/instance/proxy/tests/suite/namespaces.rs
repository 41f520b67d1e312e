//! Sockets inside network namespaces.

use crate::fixture::{Fixture, PORT, Plan, WEB, connect_and_ping, named_target, ping};
use barque_proxy::Proxy;
use barque_proxy_api::{LocalUpdate, Namespaces, NodeKind, Protocol};
use barque_test_support::need::{Need, require};
use rustix::thread::CapabilitySet;
use rustix::thread::move_into_link_name_space;
use std::io::{Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::Stdio;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};

/// Starts a process in a new namespace.
async fn namespace() -> Child {
    let mut command = Command::new("unshare");
    command.args(["--net", "sh", "-c", "ip link set lo up && echo && exec cat"]);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true);
    let mut child = command.spawn().unwrap();
    child.stdout.as_mut().unwrap().read_u8().await.unwrap();
    child
}

fn inside<T: Send>(path: &str, work: impl FnOnce() -> T + Send) -> T {
    let enter = || {
        move_into_link_name_space(std::fs::File::open(path).unwrap().as_fd(), None).unwrap();
        work()
    };
    std::thread::scope(|scope| scope.spawn(enter).join().unwrap())
}

#[tokio::test]
#[ignore = "ci: needs root and ip"]
async fn a_node_serves_only_once_it_has_its_namespace_and_connects_from_there() {
    require(&[Need::Root, Need::Programs(&["ip"])]);

    let mut plan = Plan::forwarding(Protocol::Tcp);
    let on_host = named_target(b'h').await;
    plan.register("a", on_host);
    plan.node(WEB).interface = "eni-1".into();
    let mut fixture = Fixture::start(&mut plan);
    assert!(fixture.errors(WEB).contains("eni-1"));
    assert!(TcpStream::connect(plan.address).await.is_err());
    let process = namespace().await;
    let path = format!("/proc/{}/ns/net", process.id().unwrap());
    // Another target has the same address inside the namespace.
    let listener = inside(&path, || std::net::TcpListener::bind(on_host).unwrap());
    listener.set_nonblocking(true).unwrap();
    let listener = TcpListener::from_std(listener).unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            stream.read_u8().await.unwrap();
            stream.write_u8(b'n').await.unwrap();
        }
    });
    let mut apply = |plan: &mut Plan| {
        let namespaces = [(WEB.to_owned(), Namespaces { paths: vec![path.clone()] })].into();
        fixture.proxy.apply(LocalUpdate {
            update: Some(plan.next().snapshot()),
            namespaces,
            ..LocalUpdate::default()
        });
    };
    apply(&mut plan);
    assert_eq!(connect_and_ping(plan.address).await.unwrap(), b'n');
    let client = inside(&path, || std::net::TcpStream::connect(("127.0.0.1", PORT)).unwrap());
    client.set_nonblocking(true).unwrap();
    assert_eq!(ping(&mut TcpStream::from_std(client).unwrap()).await.unwrap(), b'n');
    plan.settings().uses_host_network = true;
    apply(&mut plan);
    assert_eq!(connect_and_ping(plan.address).await.unwrap(), b'h');
}

/// Names the directory and the namespace for the process that [`confined_proxy_uses_namespaces_but_not_the_host`]
/// starts.
const DIR_VARIABLE: &str = "BARQUE_TEST_PROXY_DIR";
const NAMESPACE_VARIABLE: &str = "BARQUE_TEST_PROXY_NAMESPACE";

#[test]
#[ignore = "ci: needs root and ip"]
fn confined_proxy_uses_namespaces_but_not_the_host() {
    require(&[Need::Root, Need::Programs(&["ip"])]);

    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    if let Some(dir) = std::env::var_os(DIR_VARIABLE) {
        return runtime().block_on(serve_confined(Path::new(&dir)));
    }

    // Confinement is irreversible and requires a single thread, so the test runs itself in another process.
    runtime().block_on(async {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("proxy");
        std::fs::create_dir(&dir).unwrap();
        std::fs::write(root.path().join("identity.pem"), "key").unwrap();
        let process = namespace().await;

        let name = "namespaces::confined_proxy_uses_namespaces_but_not_the_host";
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--ignored", "--test-threads=1", "--exact", name]).env(DIR_VARIABLE, dir);
        command.env(NAMESPACE_VARIABLE, format!("/proc/{}/ns/net", process.id().unwrap()));

        let output = command.output().await.unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && text.contains("1 passed"), "{text}{output:?}");
    });
}

async fn serve_confined(dir: &Path) {
    let path = std::env::var(NAMESPACE_VARIABLE).unwrap();
    let target = inside(&path, || std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let client = inside(&path, || tokio::net::TcpSocket::new_v4().unwrap());

    let host_socket = dir.with_file_name("host.sock");
    let _host_listener = UnixListener::bind(&host_socket).unwrap();
    std::fs::set_permissions(&host_socket, std::os::unix::fs::PermissionsExt::from_mode(0o777)).unwrap();
    let status = std::fs::File::open("/proc/thread-self/status").unwrap();

    barque_proxy::confine(dir).unwrap();

    let status = std::io::read_to_string(status).unwrap();
    let permitted = status.lines().find_map(|line| line.strip_prefix("CapPrm:\t")).unwrap();
    let permitted = CapabilitySet::from_bits_retain(u64::from_str_radix(permitted, 16).unwrap());
    let dangerous = CapabilitySet::SYS_ADMIN | CapabilitySet::NET_ADMIN | CapabilitySet::SYS_PTRACE;
    let access = [
        ("capabilities", permitted.intersects(dangerous)),
        ("absolute path", std::fs::read(dir.with_file_name("identity.pem")).is_ok()),
        ("relative path", std::fs::read("../identity.pem").is_ok()),
        ("procfs", std::fs::read("/proc/self/status").is_ok()),
        ("socket", UnixStream::connect(&host_socket).is_ok()),
    ];
    assert!(access.iter().all(|(_, is_granted)| !is_granted), "{access:?}");
    std::fs::write("access-logs/web.log", "line").unwrap();

    // A node of Service Connect needs all three operations: opening a namespace, its redirect, and sockets.
    let mut plan = Plan::forwarding(Protocol::Tcp);
    plan.register("a", target.local_addr().unwrap());
    let node = plan.node(WEB);
    node.set_kind(NodeKind::ServiceConnect);
    node.task = "task".into();
    node.ingress_address.clear();
    plan.listener(WEB).address = "127.255.0.1".into();

    let mut proxy = Proxy::new(Path::new("."));
    let mut apply = |path: &str| {
        let namespaces = [(WEB.to_owned(), Namespaces { paths: vec![path.to_owned()] })].into();
        proxy.apply(LocalUpdate {
            update: Some(plan.next().snapshot()),
            namespaces,
            ..LocalUpdate::default()
        });
        proxy.status().nodes[WEB].errors.clone()
    };
    assert_ne!(apply(dir.with_file_name("identity.pem").to_str().unwrap()), []);
    assert_eq!(apply(&path), []);

    std::thread::spawn(move || {
        let (mut stream, _) = target.accept().unwrap();
        stream.read_exact(&mut [0]).unwrap();
        stream.write_all(b"n").unwrap();
    });
    let mut client = client.connect(([127, 255, 0, 1], PORT).into()).await.unwrap();
    assert_eq!(ping(&mut client).await.unwrap(), b'n');
}
