//! The DNS server for one set of sockets.

use super::Names;
use super::relay::{self, Transport};
use super::resolver::{Lookup, Origin, Resolver};
use barque_runtime::DnsSockets;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::task::JoinSet;

/// Maximum query size, in bytes.
const QUERY_BYTES_MAX: usize = 4096;
/// The pending UDP queries, and the TCP connections, that each server can always have.
const PENDING_MAX: usize = 64;
/// The pending UDP queries of one server in a burst, as in Docker. Clients retry excess queries.
const BURST_MAX: usize = 1024;
/// Limits the queries of all servers beyond [`PENDING_MAX`], because each holds a socket and a buffer.
static BURSTS: Semaphore = Semaphore::const_new(4 * BURST_MAX);
/// Idle timeout for TCP connections.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Retry backoff after a socket error, which may be caused by temporary resource exhaustion.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// Returns a future that serves `sockets` until it is dropped.
pub(super) fn open(
    names: &Arc<Names>,
    origin: Origin,
    sockets: &DnsSockets,
) -> io::Result<impl Future<Output = ()> + use<>> {
    let udp = Arc::new(UdpSocket::from_std(sockets.udp.try_clone()?)?);
    let tcp = TcpListener::from_std(sockets.tcp.try_clone()?)?;
    let resolver = Resolver { names: Arc::clone(names), origin };

    Ok(async move {
        tokio::select! {
            () = serve_packets(&resolver, udp) => {}
            () = serve_connections(&resolver, tcp) => {}
            never = super::probe::run(&resolver.names), if matches!(origin, Origin::External) => match never {},
        }
    })
}

async fn serve_packets(resolver: &Resolver, socket: Arc<UdpSocket>) {
    let mut pending = JoinSet::new();
    let mut buffer = vec![0; QUERY_BYTES_MAX];
    loop {
        tokio::select! {
            received = socket.recv_from(&mut buffer) => match received {
                Ok((length, from)) => {
                    let question = buffer[..length].to_vec();
                    if let Lookup::Answer(answer) = resolver.lookup(&question, Transport::Udp, true) {
                        send(&socket, &answer, from).await;
                    } else if let Some(permit) = admit(pending.len()) {
                        let resolver = resolver.clone();
                        let socket = Arc::clone(&socket);
                        pending.spawn(async move {
                            let answer = resolver.answer(&question, Transport::Udp).await;
                            send(&socket, &answer.unwrap_or_default(), from).await;
                            drop(permit);
                        });
                    }
                }
                // For example, the kernel reports that an earlier client closed its port.
                Err(_) => tokio::time::sleep(RETRY_BACKOFF).await,
            },
            Some(_) = pending.join_next() => {}
        }
    }
}

/// Returns the share of [`BURSTS`] that a server needs for another query, unless it has too many.
fn admit(pending: usize) -> Option<SemaphorePermit<'static>> {
    BURSTS.try_acquire_many(u32::from(pending >= PENDING_MAX)).ok().filter(|_| pending < BURST_MAX)
}

async fn send(socket: &UdpSocket, answer: &[u8], to: SocketAddr) {
    if !answer.is_empty() {
        // A client that has gone away needs no response.
        let _ = socket.send_to(answer, to).await;
    }
}

async fn serve_connections(resolver: &Resolver, listener: TcpListener) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < PENDING_MAX => match accepted {
                Ok((stream, _)) => drop(connections.spawn(serve_connection(resolver.clone(), stream))),
                Err(_) => tokio::time::sleep(RETRY_BACKOFF).await,
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Answers queries in sequence until the connection closes.
async fn serve_connection(resolver: Resolver, mut stream: TcpStream) {
    while let Ok(Ok(question)) = tokio::time::timeout(IDLE_TIMEOUT, relay::read_message(&mut stream)).await {
        // Compression pointers make the cost of parsing quadratic in the size.
        if question.len() > QUERY_BYTES_MAX {
            return;
        }
        let Some(answer) = resolver.answer(&question, Transport::Tcp).await else { return };
        let written = tokio::time::timeout(IDLE_TIMEOUT, relay::write_message(&mut stream, &answer)).await;
        if !matches!(written, Ok(Ok(()))) {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_proto::agent::v1::{NamedPort, NamedService, NamedServices, TaskAddress};
    use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE};
    use std::net;
    use std::time::Instant;
    use tokio_util::task::AbortOnDropHandle;

    /// Starts a local server with a service `web` whose task has many ports, and returns its address.
    fn start_server() -> (SocketAddr, AbortOnDropHandle<()>) {
        let ports = (1..=20).map(|number| NamedPort { name: String::new(), number, is_udp: false }).collect();
        let task = TaskAddress { task: "0a".into(), address: 0x0a00_0001, ports, vpc: String::new() };
        let web = NamedService {
            cluster: "default".into(),
            name: "web".into(),
            tasks: vec![task],
            ..NamedService::default()
        };
        let names = Arc::new(Names::default());
        names.table.lock().record_query(&("default".into(), "web".into()), Instant::now());
        names.table.lock().apply_update(NamedServices { services: vec![web] });
        let tcp = net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = tcp.local_addr().unwrap();
        let udp = net::UdpSocket::bind(address).unwrap();
        tcp.set_nonblocking(true).unwrap();
        udp.set_nonblocking(true).unwrap();
        let serving = open(
            &names,
            Origin::Container { task: None, host_address: None },
            &DnsSockets { udp, tcp, host_address: None },
        )
        .unwrap();
        (address, AbortOnDropHandle::new(tokio::spawn(serving)))
    }

    fn question(kind: TYPE) -> Vec<u8> {
        let mut question = Packet::new_query(7);
        let name = Name::new_unchecked("web.default.barque.internal");
        question.questions.push(Question::new(name, kind.into(), CLASS::IN.into(), false));
        question.build_bytes_vec().unwrap()
    }

    #[test]
    fn outside_resolver_gets_no_other_names() {
        let names = Arc::new(Names::default());
        let resolver = Resolver { names, origin: Origin::External };
        let respond = |query: &[u8]| match resolver.lookup(query, Transport::Udp, true) {
            Lookup::Answer(answer) => answer,
            Lookup::Early | Lookup::Unresolved(_) | Lookup::Forward => {
                panic!("the query is not answered at once")
            }
        };
        let refusal = respond(&question(TYPE::A));
        assert_eq!(Packet::parse(&refusal).unwrap().rcode(), RCODE::Refused);
        assert_eq!([respond(&refusal), respond(b"junk")], [[0; 0]; 2]);
    }

    #[tokio::test]
    async fn burst_of_slow_queries_is_answered() {
        let (address, _serving) = start_server();

        // Without a master, a query for another service fails only after a timeout.
        let mut query = question(TYPE::A);
        let name_at = query.windows(3).position(|label| label == b"web").unwrap();
        query[name_at..][..3].copy_from_slice(b"api");

        let mut clients = Vec::new();
        for _ in 0..150 {
            let client = UdpSocket::bind("127.0.0.1:0").await.unwrap();
            client.send_to(&query, address).await.unwrap();
            clients.push(client);
            tokio::task::yield_now().await;
        }
        for client in clients {
            let answered = tokio::time::timeout(Duration::from_secs(30), client.readable()).await;
            answered.expect("the query was dropped").unwrap();
        }
    }

    #[tokio::test]
    async fn large_response_is_truncated_on_udp_and_complete_on_tcp() {
        let (address, _serving) = start_server();
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let mut buffer = [0; 4096];
        for (kind, answers, is_truncated) in [(TYPE::A, 1, false), (TYPE::SRV, 0, true)] {
            socket.send_to(&question(kind), address).await.unwrap();
            let (length, _) = socket.recv_from(&mut buffer).await.unwrap();
            let answer = Packet::parse(&buffer[..length]).unwrap();
            assert_eq!((answer.id(), answer.answers.len()), (7, answers));
            assert_eq!(answer.has_flags(PacketFlag::TRUNCATION), is_truncated);
        }
        let mut stream = TcpStream::connect(address).await.unwrap();
        // Send consecutive queries over the same connection.
        for _ in 0..2 {
            relay::write_message(&mut stream, &question(TYPE::SRV)).await.unwrap();
            let answer = relay::read_message(&mut stream).await.unwrap();
            assert_eq!(Packet::parse(&answer).unwrap().answers.len(), 20);
        }
    }
}
