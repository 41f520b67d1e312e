//! Sockets inside network namespaces.

use crate::fixture::{Fixture, PORT, Plan, WEB, connect_and_ping, named_target, ping};
use barque_proxy_api::{LocalUpdate, Namespaces, Protocol};
use barque_test_support::need::{Need, require};
use rustix::thread::move_into_link_name_space;
use std::os::fd::AsFd;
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
