//! Starts, restarts and upgrades. The proxy processes are tasks, which use the real control sockets.

use crate::fixture::{Plan, busy_targets, connect_and_ping, get, named_target, ping, read_head, target};
use barque_proxy::{Launcher, Supervisor};
use barque_proxy_api::{Protocol, ProxyLink};
use barque_runtime_sim::{SimConfig, SimRuntime};
use barque_test_support::wait;
use parking_lot::Mutex;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

type Processes = Arc<Mutex<Vec<JoinHandle<io::Result<()>>>>>;

/// Starts proxies as tasks. The build `broken` exits at once.
struct Tasks(&'static str, Processes);

impl Launcher for Tasks {
    fn build(&self) -> &str {
        self.0
    }

    fn launch(&self, listener: UnixListener, path: &Path) -> io::Result<()> {
        let path = path.to_owned();
        let is_broken = self.0 == "broken";
        let serve =
            async move { if is_broken { Ok(()) } else { barque_proxy::serve(listener, &path).await } };
        self.1.lock().push(tokio::spawn(serve));
        Ok(())
    }
}

struct Machine {
    dir: TempDir,
    processes: Processes,
    link: ProxyLink,
    agent: Option<JoinHandle<Infallible>>,
}

impl Machine {
    async fn start(plan: &mut Plan) -> Self {
        // The path is too long for a socket address.
        let dir = tempfile::Builder::new().prefix(&"d".repeat(120)).tempdir().unwrap();
        let mut machine =
            Self { dir, processes: Processes::default(), link: ProxyLink::default(), agent: None };
        machine.start_agent("1");
        machine.apply(plan).await;
        machine
    }

    /// Starts an agent that has not heard from a master.
    fn start_agent(&mut self, build: &'static str) {
        self.link = ProxyLink::default();
        let supervisor = Supervisor {
            dir: self.dir.path().into(),
            secret: vec![7; 32],
            link: self.link.clone(),
            runtime: Arc::new(SimRuntime::new(SimConfig::default())),
            reserved_ports: Vec::new(),
            launcher: Box::new(Tasks(build, Arc::clone(&self.processes))),
        };
        self.agent = Some(tokio::spawn(supervisor.run()));
    }

    async fn stop_agent(&mut self) {
        let agent = self.agent.take().unwrap();
        agent.abort();
        agent.await.unwrap_err();
    }

    async fn apply(&self, plan: &mut Plan) {
        self.link.config.send_replace(Some(Arc::new(plan.next())));
        self.applied(plan).await;
    }

    async fn applied(&self, plan: &Plan) {
        wait::until_true("the index is applied", async || {
            self.link.status.borrow().applied_index == plan.config.index
        })
        .await;
    }

    /// Returns whether each process that was ever started is running.
    fn running(&self) -> Vec<bool> {
        self.processes.lock().iter().map(|process| !process.is_finished()).collect()
    }

    async fn kill_proxy(&self, address: SocketAddr) {
        self.processes.lock().iter().for_each(JoinHandle::abort);
        wait::until_true("the port is closed", async || TcpStream::connect(address).await.is_err()).await;
    }
}

async fn tcp_plan() -> Plan {
    let mut plan = Plan::forwarding(Protocol::Tcp);
    plan.register("a", named_target(b'a').await);
    plan
}

#[tokio::test]
async fn a_proxy_runs_only_while_there_is_something_to_serve() {
    let mut plan = tcp_plan().await;
    let nodes = std::mem::take(&mut plan.config.nodes);
    let machine = Machine::start(&mut plan).await;
    assert_eq!((machine.running().len(), machine.dir.path().read_dir().unwrap().count()), (0, 0));
    plan.config.nodes = nodes;
    machine.apply(&mut plan).await;
    assert_eq!(connect_and_ping(plan.address).await.unwrap(), b'a');
    plan.config.nodes.clear();
    machine.apply(&mut plan).await;
    wait::until_true("the proxy has exited", async || machine.running() == [false]).await;
}

#[tokio::test]
async fn the_proxy_outlives_its_agent_and_is_adopted_by_the_next() {
    let mut plan = tcp_plan().await;
    let mut machine = Machine::start(&mut plan).await;
    let mut client = TcpStream::connect(plan.address).await.unwrap();
    machine.stop_agent().await;
    assert_eq!(connect_and_ping(plan.address).await.unwrap(), b'a');
    machine.start_agent("1");
    machine.apply(&mut plan).await;
    assert_eq!((ping(&mut client).await.unwrap(), machine.running()), (b'a', vec![true]));
    machine.stop_agent().await;
    barque_proxy::stop(machine.dir.path()).await;
    wait::until_true("the proxy has exited", async || machine.running() == [false]).await;
}

#[tokio::test]
async fn a_dead_proxy_restarts_from_the_sealed_configuration_without_a_master() {
    let mut plan = tcp_plan().await;
    crate::tls::import(&mut plan, crate::fixture::WEB, "c", "a.test", true);
    let mut machine = Machine::start(&mut plan).await;
    let stored = std::fs::read(machine.dir.path().join("config.sealed")).unwrap();
    assert!(!String::from_utf8_lossy(&stored).contains("PRIVATE KEY"));
    machine.stop_agent().await;
    machine.kill_proxy(plan.address).await;
    machine.start_agent("1");
    machine.applied(&plan).await;
    assert_eq!(connect_and_ping(plan.address).await.unwrap(), b'a');
    machine.processes.lock()[1].abort();
    wait::until_true("a third process serves", async || {
        machine.running().last() == Some(&true)
            && machine.running().len() > 2
            && connect_and_ping(plan.address).await.is_ok()
    })
    .await;
}

#[tokio::test]
async fn the_old_proxy_keeps_serving_if_the_new_build_fails_to_start() {
    let mut plan = tcp_plan().await;
    let mut machine = Machine::start(&mut plan).await;
    machine.stop_agent().await;
    machine.start_agent("broken");
    plan.deregister("a");
    plan.register("b", named_target(b'b').await);
    machine.apply(&mut plan).await;
    assert_eq!(machine.running()[..2], [true, false]);
    assert_eq!(connect_and_ping(plan.address).await.unwrap(), b'b');
}

/// Starts an HTTP target that echoes the bytes of an upgraded connection.
async fn web_target() -> SocketAddr {
    target(|mut stream| async move {
        while !read_head(&mut stream).await?.contains("websocket") {
            stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok").await?;
        }
        stream.write_all(b"HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n").await?;
        loop {
            let byte = stream.read_u8().await?;
            stream.write_u8(byte).await?;
        }
    })
    .await
}

/// Sends requests until `stop`, and panics if one fails.
async fn load(address: SocketAddr, keeps_alive: bool, count: Arc<AtomicU64>, stop: CancellationToken) {
    let mut client = TcpStream::connect(address).await.unwrap();
    while !stop.is_cancelled() {
        let (head, body) = get(&mut client, "any").await.unwrap();
        assert_eq!(body, "ok", "{head}");
        count.fetch_add(1, Ordering::Relaxed);
        if !keeps_alive || head.contains("connection: close") {
            client = TcpStream::connect(address).await.unwrap();
        }
    }
}

#[tokio::test]
async fn an_upgrade_under_load_fails_no_request_and_keeps_a_websocket_open() {
    let mut plan = Plan::forwarding(Protocol::Http);
    plan.register("a", web_target().await);
    let mut machine = Machine::start(&mut plan).await;
    let mut websocket = TcpStream::connect(plan.address).await.unwrap();
    websocket
        .write_all(b"GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
        .await
        .unwrap();
    assert!(read_head(&mut websocket).await.unwrap().starts_with("HTTP/1.1 101"));
    let count = Arc::new(AtomicU64::new(0));
    let stop = CancellationToken::new();
    let clients = [true, true, false, false]
        .map(|keeps_alive| tokio::spawn(load(plan.address, keeps_alive, Arc::clone(&count), stop.clone())));
    // The second process has no lasting connection, so it exits when the third has replaced it.
    for (build, running) in [("2", vec![true, true]), ("3", vec![true, false, true])] {
        machine.stop_agent().await;
        machine.start_agent(build);
        machine.applied(&plan).await;
        let goal = count.load(Ordering::Relaxed) + 100;
        wait::until_true("the new process serves", async || {
            machine.running() == running
                && (count.load(Ordering::Relaxed) > goal || clients.iter().any(JoinHandle::is_finished))
        })
        .await;
    }
    stop.cancel();
    for client in clients {
        client.await.unwrap();
    }
    plan.deregister("a");
    machine.apply(&mut plan).await;
    assert_eq!(ping(&mut websocket).await.unwrap(), 0);
    assert_eq!(busy_targets(&machine.link.status.borrow()), ["a"], "the old process should delay the drain");
    drop(websocket);
    wait::until_true("the old process has exited", async || machine.running() == [false, false, true]).await;
    wait::until_true("the target is idle", async || busy_targets(&machine.link.status.borrow()).is_empty())
        .await;
}

#[tokio::test]
async fn proxy_exits_when_another_socket_takes_the_name_of_its_own() {
    let mut machine = Machine::start(&mut tcp_plan().await).await;
    machine.stop_agent().await;

    let other = machine.dir.path().join("other");
    std::fs::write(&other, "").unwrap();
    std::fs::rename(other, machine.dir.path().join("0-1.sock")).unwrap();
    wait::until_true("the proxy has exited", async || machine.running() == [false]).await;
}
