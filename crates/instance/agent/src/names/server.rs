//! The DNS server for one set of container-facing sockets.

use super::Names;
use super::relay::{self, Transport};
use super::table::{Reply, ServiceKey};
use barque_runtime::DnsSockets;
use simple_dns::{Packet, PacketFlag, RCODE};
use std::future::Future;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinSet;

/// Maximum query size, in bytes.
const QUERY_BYTES_MAX: usize = 4096;
/// Maximum pending UDP queries, and maximum TCP connections, per server. Clients retry excess queries.
const PENDING_MAX: usize = 64;
/// The UDP payload size that every DNS client accepts, in bytes.
const PACKET_BYTES: u16 = 512;
/// Idle timeout for TCP connections.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Retry backoff after a socket error, which may be caused by temporary resource exhaustion.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// Returns a future that serves the sockets until it is dropped.
pub(crate) fn open(names: &Arc<Names>, sockets: DnsSockets) -> io::Result<impl Future<Output = ()> + use<>> {
    let (udp, tcp) = (UdpSocket::from_std(sockets.udp)?, TcpListener::from_std(sockets.tcp)?);
    let names = Resolver { names: Arc::clone(names), host_address: sockets.host_address };
    Ok(async move {
        tokio::join!(serve_packets(&names, Arc::new(udp)), serve_connections(&names, tcp));
    })
}

/// The state needed to answer queries on one set of sockets.
#[derive(Clone)]
struct Resolver {
    names: Arc<Names>,
    /// The address at which this server's clients reach the host.
    host_address: Option<Ipv4Addr>,
}

async fn serve_packets(resolver: &Resolver, socket: Arc<UdpSocket>) {
    let mut pending = JoinSet::new();
    let mut buffer = vec![0; QUERY_BYTES_MAX];
    loop {
        tokio::select! {
            received = socket.recv_from(&mut buffer) => match received {
                Ok((length, from)) => {
                    let question = buffer[..length].to_vec();
                    if let Lookup::Answer(answer) = resolver.lookup(&question, Transport::Udp) {
                        send(&socket, &answer, from).await;
                    } else if pending.len() < PENDING_MAX {
                        let (resolver, socket) = (resolver.clone(), Arc::clone(&socket));
                        pending.spawn(async move {
                            let answer = resolver.answer(&question, Transport::Udp).await;
                            send(&socket, &answer.unwrap_or_default(), from).await;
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
        let Some(answer) = resolver.answer(&question, Transport::Tcp).await else { return };
        if relay::write_message(&mut stream, &answer).await.is_err() {
            return;
        }
    }
}

/// The result of looking up a query without waiting.
enum Lookup {
    Answer(Vec<u8>),
    /// The service must first be fetched from a master.
    Unresolved(ServiceKey),
    /// The query must be forwarded to the host's resolvers.
    Forward,
}

impl Resolver {
    /// Resolves a query, consulting a master or the host's resolvers if needed.
    async fn answer(&self, question: &[u8], transport: Transport) -> Option<Vec<u8>> {
        let mut outcome = self.lookup(question, transport);
        if let Lookup::Unresolved(service) = &outcome {
            self.names.wait_for_service(service).await;
            outcome = self.lookup(question, transport);
        }
        match outcome {
            Lookup::Answer(answer) => Some(answer),
            Lookup::Unresolved(_) => server_failure(question),
            Lookup::Forward => relay::forward(question, transport).await.or_else(|| server_failure(question)),
        }
    }

    fn lookup(&self, question: &[u8], transport: Transport) -> Lookup {
        let Ok(question) = Packet::parse(question) else { return Lookup::Forward };
        // All servers share the table, so release the lock before encoding the response.
        let reply =
            self.names.table.lock().reply(&question, self.host_address, Instant::now(), &mut rand::rng());
        match reply {
            Reply::Answer(answer) => {
                encode_response(&question, answer, transport).map_or(Lookup::Forward, Lookup::Answer)
            }
            Reply::CacheMiss(service) => Lookup::Unresolved(service),
            Reply::OutOfZone => Lookup::Forward,
        }
    }
}

/// Encodes a response. One that is too large for UDP is marked as truncated, so that the client retries over
/// TCP.
fn encode_response(question: &Packet<'_>, mut answer: Packet<'_>, transport: Transport) -> Option<Vec<u8>> {
    let bytes = answer.build_bytes_vec_compressed().ok()?;
    let size_max = question.opt().map_or(PACKET_BYTES, |opt| opt.udp_packet_size.max(PACKET_BYTES));
    if matches!(transport, Transport::Tcp) || bytes.len() <= size_max.into() {
        return Some(bytes);
    }
    answer.answers.clear();
    answer.additional_records.clear();
    answer.set_flags(PacketFlag::TRUNCATION);
    answer.build_bytes_vec_compressed().ok()
}

/// Builds a SERVFAIL response, so that the client can try another server immediately.
fn server_failure(question: &[u8]) -> Option<Vec<u8>> {
    let question = Packet::parse(question).ok()?;
    let mut answer = Packet::new_reply(question.id());
    *answer.rcode_mut() = RCODE::ServerFailure;
    answer.questions = question.questions;
    answer.build_bytes_vec_compressed().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_proto::agent::v1::{NamedPort, NamedService, NamedServices, TaskAddress};
    use simple_dns::{CLASS, Name, Question, TYPE};
    use std::net;
    use tokio_util::task::AbortOnDropHandle;

    /// Starts a local server with a service `web` whose task has many ports, and returns its address.
    fn start_server() -> (SocketAddr, AbortOnDropHandle<()>) {
        let ports = (1..=20).map(|number| NamedPort { name: String::new(), number, is_udp: false }).collect();
        let task = TaskAddress { task: "0a".into(), address: 0x0a00_0001, ports };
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
        let serving = open(&names, DnsSockets { udp, tcp, host_address: None }).unwrap();
        (address, AbortOnDropHandle::new(tokio::spawn(serving)))
    }

    fn question(kind: TYPE) -> Vec<u8> {
        let mut question = Packet::new_query(7);
        let name = Name::new_unchecked("web.default.barque.internal");
        question.questions.push(Question::new(name, kind.into(), CLASS::IN.into(), false));
        question.build_bytes_vec().unwrap()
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
