//! Target for the HTTP data plane of load balancers.
//!
//! The input is what a client sends, optionally followed by a line `===` and the target's response to every request.
//! The target has its own strict parser, and checks that each request that it finds has passed the rules.

use barque_proxy_api as api;
use barque_proxy_http::{Client, Connected, Connector, Listener, NodeResources, TargetGroup, serve};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, DuplexStream, duplex};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Inputs do not contain this port, so `X-Forwarded-Port` proves that the proxy wrote a head.
const PORT: u16 = 47113;
const DEFAULT_RESPONSE: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

/// Runs the input as it is, and with CRLF for each line feed.
pub fn http(data: &[u8]) {
    let with_crlf = data.split(|byte| *byte == b'\n').collect::<Vec<_>>().join(b"\r\n".as_slice());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime").block_on(async {
        exchange(data, b"\n===\n").await;
        exchange(&with_crlf, b"\r\n===\r\n").await;
    });
}

async fn exchange(data: &[u8], separator: &[u8]) {
    let (requests, response) = match data.windows(separator.len()).position(|window| window == separator) {
        Some(position) => (&data[..position], &data[position + separator.len()..]),
        None => (data, DEFAULT_RESPONSE),
    };
    let (connector, mut accepted) = mpsc::channel(1);
    let group = TargetGroup::new(api::NodeKind::Application, Arc::new(Pipes(connector)));
    let listener = listener(&group);
    // The size of the pipe varies the boundaries of reads.
    let (near, far) = duplex([7, 64, 1 << 16][data.len() % 3]);
    let (mut reader, mut writer) = tokio::io::split(near);
    let peer = ([192, 0, 2, 1], 1).into();
    let local = ([192, 0, 2, 2], PORT).into();
    let client = async {
        let route = move |_: Option<&str>| Some(listener.clone());
        let serving =
            serve(far, Client { peer, local, tls: None, requests: None }, route, CancellationToken::new());
        let mut sink = tokio::io::sink();
        let _ = tokio::join!(serving, writer.write_all(requests), tokio::io::copy(&mut reader, &mut sink));
        assert_eq!(group.in_flight(), 0);
        // Closes the pool and the connector, which ends the targets.
        drop(group);
    };
    let targets = async {
        let mut targets = JoinSet::new();
        while let Some(stream) = accepted.recv().await {
            targets.spawn(run_target(BufReader::new(stream), response.to_vec()));
        }
        targets.join_all().await;
    };
    tokio::join!(client, targets);
}

/// Returns a listener that forwards everything but `/admin`.
fn listener(group: &Arc<TargetGroup>) -> Arc<Listener> {
    let target = api::Target { address: "192.0.2.3".into(), port: 80, ..Default::default() };
    group.update(&api::TargetGroup { settings: None, targets: [("0".into(), target)].into() });
    let field = api::Field::PathPattern.into();
    let conditions = vec![api::Condition { field, values: vec!["/admin".into()], ..Default::default() }];
    let deny = api::rule::Action::FixedResponse(api::FixedResponse { status: 403, ..Default::default() });
    let groups = vec![api::WeightedGroup { target_group: "web".into(), weight: 1 }];
    let forward = api::rule::Action::Forward(api::Forward { groups, ..Default::default() });
    let mut rules = [deny, forward].map(|action| api::Rule { action: Some(action), ..Default::default() });
    rules[0].conditions = conditions;
    let http = api::HttpSettings { idle_timeout_ms: 1000, ..Default::default() };
    let node = api::Node { kind: api::NodeKind::Application.into(), http: Some(http), ..Default::default() };
    let resources = NodeResources { groups: [("web".into(), group.clone())].into(), ..Default::default() };
    Listener::compile(&node, &api::Listener { rules: rules.into(), ..Default::default() }, &resources)
        .expect("a valid listener")
}

struct Pipes(mpsc::Sender<DuplexStream>);

#[async_trait::async_trait]
impl Connector for Pipes {
    async fn connect(&self, _: SocketAddr) -> std::io::Result<Connected> {
        let (near, far) = duplex(23);
        self.0.send(far).await.map_err(std::io::Error::other)?;
        Ok((Box::new(near), None))
    }
}

/// Checks and answers requests until the connection ends.
async fn run_target(mut stream: BufReader<DuplexStream>, response: Vec<u8>) -> Option<()> {
    loop {
        let start = read_line(&mut stream).await?;
        let [_, target, "http/1.1"] = start.split(' ').collect::<Vec<_>>()[..] else { panic!("{start:?}") };
        let mut headers = Vec::new();
        while let Some(line) = Some(read_line(&mut stream).await?).filter(|line| !line.is_empty()) {
            let (name, value) = line.split_once(": ").expect("a header");
            assert!(!name.is_empty() && name.bytes().all(|byte| byte.is_ascii_graphic()), "{line:?}");
            headers.push((name.to_owned(), value.to_owned()));
        }
        let values = |name: &str| -> Vec<&str> {
            headers.iter().filter(|(found, _)| found == name).map(|(_, value)| value.as_str()).collect()
        };
        assert_eq!(values("x-forwarded-port"), [PORT.to_string()], "{start:?} was smuggled");
        assert!(values("host").len() == 1 && target.starts_with(['/', '*']), "{start:?} {headers:?}");
        match (&values("content-length")[..], &values("transfer-encoding")[..]) {
            ([], []) => {}
            ([length], []) => skip(&mut stream, length.parse().expect("a length")).await?,
            ([], ["chunked"]) => skip_chunks(&mut stream).await?,
            framing => panic!("ambiguous framing {framing:?}"),
        }
        stream.write_all(&response).await.ok()?;
        if values("upgrade") == ["websocket"] && response.windows(4).any(|window| window == b" 101") {
            return None;
        }
        assert!(matches!(values("upgrade")[..], [] | ["websocket"]), "{headers:?}");
    }
}

/// Returns a line in lower case, or `None` if the connection ends first.
async fn read_line(stream: &mut BufReader<DuplexStream>) -> Option<String> {
    let mut bytes = Vec::new();
    stream.read_until(b'\n', &mut bytes).await.ok()?;
    let line = bytes.strip_suffix(b"\n")?.strip_suffix(b"\r").expect("CRLF");
    let line = String::from_utf8_lossy(line);
    assert!(!line.contains(['\r', '\0']), "{line:?}");
    assert!(
        !matches!(line.split([' ', '?']).collect::<Vec<_>>()[..], [method, "/admin", ..] if !method.contains(':'))
    );
    Some(line.to_ascii_lowercase())
}

async fn skip(stream: &mut BufReader<DuplexStream>, length: u64) -> Option<()> {
    let copied = tokio::io::copy(&mut stream.take(length), &mut tokio::io::sink()).await.ok()?;
    (copied == length).then_some(())
}

async fn skip_chunks(stream: &mut BufReader<DuplexStream>) -> Option<()> {
    loop {
        let size = u64::from_str_radix(&read_line(stream).await?, 16).expect("a chunk size");
        skip(stream, size).await?;
        assert_eq!(read_line(stream).await?, "");
        if size == 0 {
            return Some(());
        }
    }
}
