//! Answers the questions that come through one door.

use super::Names;
use super::relay::{self, Way};
use super::table::{Reply, ServiceKey};
use barque_runtime::NameSockets;
use simple_dns::{Packet, PacketFlag, RCODE};
use std::future::Future;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinSet;

/// Longest question.
const QUESTION_BYTES_MAX: usize = 4096;
/// Questions and connections of one door that may wait for somebody at a time. Who asks for more asks again.
const WAITING_MAX: usize = 64;
/// What every program takes in one packet.
const PACKET_BYTES: u16 = 512;
/// A connection that says nothing for so long is closed.
const IDLE_MAX: Duration = Duration::from_secs(10);
/// Pause after a socket has failed: it may be short of something that comes back.
const AGAIN_AFTER: Duration = Duration::from_millis(100);

/// Serves the sockets of a door until it is dropped.
pub(crate) fn open(names: &Arc<Names>, sockets: NameSockets) -> io::Result<impl Future<Output = ()> + use<>> {
    let (udp, tcp) = (UdpSocket::from_std(sockets.udp)?, TcpListener::from_std(sockets.tcp)?);
    let names = Visited { names: Arc::clone(names), machine: sockets.machine };
    Ok(async move {
        tokio::join!(serve_packets(&names, Arc::new(udp)), serve_connections(&names, tcp));
    })
}

/// What one door needs to answer.
#[derive(Clone)]
struct Visited {
    names: Arc<Names>,
    /// Where who comes through it reaches this machine.
    machine: Option<Ipv4Addr>,
}

async fn serve_packets(names: &Visited, socket: Arc<UdpSocket>) {
    let mut waiting = JoinSet::new();
    let mut buffer = vec![0; QUESTION_BYTES_MAX];
    loop {
        tokio::select! {
            received = socket.recv_from(&mut buffer) => match received {
                Ok((length, from)) => {
                    let question = buffer[..length].to_vec();
                    if let Said::Answer(answer) = names.say(&question, Way::Udp) {
                        send(&socket, &answer, from).await;
                    } else if waiting.len() < WAITING_MAX {
                        let (names, socket) = (names.clone(), Arc::clone(&socket));
                        waiting.spawn(async move {
                            let answer = names.answer(&question, Way::Udp).await;
                            send(&socket, &answer.unwrap_or_default(), from).await;
                        });
                    }
                }
                // Such as the word of the kernel that somebody did not wait for his answer.
                Err(_) => tokio::time::sleep(AGAIN_AFTER).await,
            },
            Some(_) = waiting.join_next() => {}
        }
    }
}

async fn send(socket: &UdpSocket, answer: &[u8], to: SocketAddr) {
    if !answer.is_empty() {
        // Who does not wait for it needs none.
        let _ = socket.send_to(answer, to).await;
    }
}

async fn serve_connections(names: &Visited, listener: TcpListener) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < WAITING_MAX => match accepted {
                Ok((stream, _)) => drop(connections.spawn(converse(names.clone(), stream))),
                Err(_) => tokio::time::sleep(AGAIN_AFTER).await,
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Answers one question after the other; ends with the connection.
async fn converse(names: Visited, mut stream: TcpStream) {
    while let Ok(Ok(question)) = tokio::time::timeout(IDLE_MAX, relay::read_message(&mut stream)).await {
        let Some(answer) = names.answer(&question, Way::Tcp).await else { return };
        if relay::write_message(&mut stream, &answer).await.is_err() {
            return;
        }
    }
}

/// What can be said to a question at once.
enum Said {
    Answer(Vec<u8>),
    /// A master has to tell of this service first.
    Unheard(ServiceKey),
    /// Others have to be asked.
    Foreign,
}

impl Visited {
    /// The answer to a question, whoever has to be asked for it.
    async fn answer(&self, question: &[u8], way: Way) -> Option<Vec<u8>> {
        let mut said = self.say(question, way);
        if let Said::Unheard(service) = &said {
            self.names.hear_of(service).await;
            said = self.say(question, way);
        }
        match said {
            Said::Answer(answer) => Some(answer),
            Said::Unheard(_) => no_answer(question),
            Said::Foreign => relay::ask(question, way).await.or_else(|| no_answer(question)),
        }
    }

    fn say(&self, question: &[u8], way: Way) -> Said {
        let Ok(question) = Packet::parse(question) else { return Said::Foreign };
        // All doors share the table: it is free again before the answer is written.
        let reply = self.names.table.lock().reply(&question, self.machine, Instant::now(), &mut rand::rng());
        match reply {
            Reply::Answer(answer) => written(&question, answer, way).map_or(Said::Foreign, Said::Answer),
            Reply::Unheard(service) => Said::Unheard(service),
            Reply::Foreign => Said::Foreign,
        }
    }
}

/// An answer that is too long for a packet says so, and the question comes again over TCP.
fn written(question: &Packet<'_>, mut answer: Packet<'_>, way: Way) -> Option<Vec<u8>> {
    let bytes = answer.build_bytes_vec_compressed().ok()?;
    let most = question.opt().map_or(PACKET_BYTES, |opt| opt.udp_packet_size.max(PACKET_BYTES));
    if matches!(way, Way::Tcp) || bytes.len() <= most.into() {
        return Some(bytes);
    }
    answer.answers.clear();
    answer.additional_records.clear();
    answer.set_flags(PacketFlag::TRUNCATION);
    answer.build_bytes_vec_compressed().ok()
}

/// Says that no resolver answers: whoever asks can try another at once.
fn no_answer(question: &[u8]) -> Option<Vec<u8>> {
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

    /// A door of this machine, with a service `web` whose tasks have many ports; where it is.
    fn door() -> (SocketAddr, AbortOnDropHandle<()>) {
        let ports = (1..=20).map(|number| NamedPort { name: String::new(), number, is_udp: false }).collect();
        let task = TaskAddress { task: "0a".into(), address: 0x0a00_0001, ports };
        let web = NamedService {
            cluster: "default".into(),
            name: "web".into(),
            tasks: vec![task],
            ..NamedService::default()
        };
        let names = Arc::new(Names::default());
        names.table.lock().ask_for(&("default".into(), "web".into()), Instant::now());
        names.table.lock().learn(NamedServices { services: vec![web] });
        let tcp = net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = tcp.local_addr().unwrap();
        let udp = net::UdpSocket::bind(address).unwrap();
        tcp.set_nonblocking(true).unwrap();
        udp.set_nonblocking(true).unwrap();
        let serving = open(&names, NameSockets { udp, tcp, machine: None }).unwrap();
        (address, AbortOnDropHandle::new(tokio::spawn(serving)))
    }

    fn question(kind: TYPE) -> Vec<u8> {
        let mut question = Packet::new_query(7);
        let name = Name::new_unchecked("web.default.barque.internal");
        question.questions.push(Question::new(name, kind.into(), CLASS::IN.into(), false));
        question.build_bytes_vec().unwrap()
    }

    #[tokio::test]
    async fn what_is_too_long_for_a_packet_comes_over_a_connection() {
        let (address, _serving) = door();
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let mut buffer = [0; 4096];
        for (kind, answers, is_cut) in [(TYPE::A, 1, false), (TYPE::SRV, 0, true)] {
            socket.send_to(&question(kind), address).await.unwrap();
            let (length, _) = socket.recv_from(&mut buffer).await.unwrap();
            let answer = Packet::parse(&buffer[..length]).unwrap();
            assert_eq!((answer.id(), answer.answers.len()), (7, answers));
            assert_eq!(answer.has_flags(PacketFlag::TRUNCATION), is_cut);
        }
        let mut stream = TcpStream::connect(address).await.unwrap();
        // One after the other over the same connection.
        for _ in 0..2 {
            relay::write_message(&mut stream, &question(TYPE::SRV)).await.unwrap();
            let answer = relay::read_message(&mut stream).await.unwrap();
            assert_eq!(Packet::parse(&answer).unwrap().answers.len(), 20);
        }
    }
}
