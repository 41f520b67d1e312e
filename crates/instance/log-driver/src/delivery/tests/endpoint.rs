//! Something that speaks CloudWatch Logs as far as the driver does, keeps to its limits, and fails as it is told.

use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::task::AbortOnDropHandle;

/// What happens to a `PutLogEvents` instead of an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Throttle,
    Broken,
    /// The connection ends, and nothing is taken.
    CutBefore,
    /// The events are taken, and the connection ends.
    CutAfter,
}

#[derive(Default)]
struct Store {
    faults: VecDeque<Fault>,
    /// By group and stream.
    groups: BTreeMap<String, BTreeMap<String, Vec<String>>>,
}

pub(super) struct Endpoint {
    address: SocketAddr,
    store: Arc<Mutex<Store>>,
    _server: AbortOnDropHandle<()>,
}

impl Endpoint {
    pub(super) async fn start(groups: &[&str], faults: &[Fault]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let groups = groups.iter().map(|group| ((*group).to_owned(), BTreeMap::new())).collect();
        let store = Arc::new(Mutex::new(Store { faults: faults.iter().copied().collect(), groups }));
        let address = listener.local_addr().unwrap();
        let shared = Arc::clone(&store);
        let server = tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                // One caller after the other is enough.
                serve(stream, &shared).await;
            }
        });
        Self { address, store, _server: AbortOnDropHandle::new(server) }
    }

    pub(super) fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub(super) fn events(&self, group: &str, stream: &str) -> Vec<String> {
        self.store.lock().groups[group][stream].clone()
    }
}

/// Answers one connection until it ends or is cut.
async fn serve(stream: TcpStream, store: &Mutex<Store>) {
    let mut stream = BufReader::new(stream);
    loop {
        let mut headers = BTreeMap::new();
        loop {
            let mut line = String::new();
            if stream.read_line(&mut line).await.unwrap_or(0) == 0 {
                return;
            }
            if line == "\r\n" {
                break;
            }
            let (name, value) = line.trim().split_once(':').unwrap_or((line.trim(), ""));
            headers.insert(name.to_lowercase(), value.trim().to_owned());
        }
        assert!(headers["authorization"].contains("/us-east-1/logs/aws4_request"), "{headers:?}");
        let mut body = vec![0; headers["content-length"].parse().unwrap()];
        stream.read_exact(&mut body).await.unwrap();
        let operation = headers["x-amz-target"].trim_start_matches("Logs_20140328.");
        let Some((status, answer)) =
            answer(operation, &serde_json::from_slice(&body).unwrap(), &mut store.lock())
        else {
            return;
        };
        let text = answer.to_string();
        let head = format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n", text.len());
        stream.write_all((head + &text).as_bytes()).await.unwrap();
    }
}

/// Status and body; `None` cuts the connection.
fn answer(operation: &str, input: &Value, store: &mut Store) -> Option<(u16, Value)> {
    let refuse = |status, kind: &str| Some((status, json!({ "__type": kind, "message": "no" })));
    let group = input["logGroupName"].as_str().unwrap().to_owned();
    let stream = input["logStreamName"].as_str().unwrap_or_default().to_owned();
    let fault = if operation == "PutLogEvents" { store.faults.pop_front() } else { None };
    match fault {
        Some(Fault::Throttle) => return refuse(400, "ThrottlingException"),
        Some(Fault::Broken) => return Some((503, json!("out of order"))),
        Some(Fault::CutBefore) => return None,
        Some(Fault::CutAfter) | None => {}
    }
    if operation == "CreateLogGroup" {
        store.groups.entry(group).or_default();
        return Some((200, json!({})));
    }
    if stream.is_empty() {
        return refuse(400, "InvalidParameterException");
    }
    let Some(streams) = store.groups.get_mut(&group) else {
        return refuse(400, "com.amazonaws.logs#ResourceNotFoundException");
    };
    if operation == "CreateLogStream" {
        if streams.contains_key(&stream) {
            return refuse(400, "ResourceAlreadyExistsException");
        }
        streams.insert(stream, Vec::new());
        return Some((200, json!({})));
    }
    let Some(events) = streams.get_mut(&stream) else {
        return refuse(400, "ResourceNotFoundException");
    };
    let given = input["logEvents"].as_array().unwrap();
    let texts: Vec<String> =
        given.iter().map(|event| event["message"].as_str().unwrap().to_owned()).collect();
    let times: Vec<u64> = given.iter().map(|event| event["timestamp"].as_u64().unwrap()).collect();
    let bytes: usize = texts.iter().map(|text| text.len() + 26).sum();
    let is_right = (1..=10_000).contains(&given.len())
        && bytes <= 1_048_576
        && texts.iter().all(|text| (1..=262_144 - 26).contains(&text.len()))
        && times.is_sorted()
        && times[times.len() - 1] - times[0] <= 24 * 60 * 60 * 1000;
    if !is_right {
        return refuse(400, "InvalidParameterException");
    }
    events.extend(texts);
    (fault != Some(Fault::CutAfter)).then(|| (200, json!({})))
}
