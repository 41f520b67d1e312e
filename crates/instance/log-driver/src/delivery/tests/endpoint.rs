//! A fake CloudWatch Logs endpoint that enforces the API's limits and injects faults.

use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::task::AbortOnDropHandle;

/// A fault injected into a `PutLogEvents` call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Throttle,
    ServerError,
    /// Closes the connection without storing the events.
    CutBefore,
    /// Stores the events and closes the connection without responding.
    CutAfter,
}

#[derive(Default)]
struct Store {
    faults: VecDeque<Fault>,
    /// Events by group and stream.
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
                // Serving one connection at a time is sufficient.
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

/// Serves one connection until it is closed.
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
        let Some((status, response)) =
            respond(operation, &serde_json::from_slice(&body).unwrap(), &mut store.lock())
        else {
            return;
        };
        let text = response.to_string();
        let head = format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n", text.len());
        stream.write_all((head + &text).as_bytes()).await.unwrap();
    }
}

/// Returns the status and body of the response, or `None` to close the connection.
fn respond(operation: &str, input: &Value, store: &mut Store) -> Option<(u16, Value)> {
    let reject = |status, kind: &str| Some((status, json!({ "__type": kind, "message": "no" })));
    let group = input["logGroupName"].as_str().unwrap().to_owned();
    let stream = input["logStreamName"].as_str().unwrap_or_default().to_owned();
    let fault = if operation == "PutLogEvents" { store.faults.pop_front() } else { None };
    match fault {
        Some(Fault::Throttle) => return reject(400, "ThrottlingException"),
        Some(Fault::ServerError) => return Some((503, json!("out of order"))),
        Some(Fault::CutBefore) => return None,
        Some(Fault::CutAfter) | None => {}
    }
    if operation == "CreateLogGroup" {
        store.groups.entry(group).or_default();
        return Some((200, json!({})));
    }
    if stream.is_empty() {
        return reject(400, "InvalidParameterException");
    }
    let Some(streams) = store.groups.get_mut(&group) else {
        return reject(400, "com.amazonaws.logs#ResourceNotFoundException");
    };
    if operation == "CreateLogStream" {
        if streams.contains_key(&stream) {
            return reject(400, "ResourceAlreadyExistsException");
        }
        streams.insert(stream, Vec::new());
        return Some((200, json!({})));
    }
    let Some(events) = streams.get_mut(&stream) else {
        return reject(400, "ResourceNotFoundException");
    };
    let batch = input["logEvents"].as_array().unwrap();
    let texts: Vec<String> =
        batch.iter().map(|event| event["message"].as_str().unwrap().to_owned()).collect();
    let times: Vec<u64> = batch.iter().map(|event| event["timestamp"].as_u64().unwrap()).collect();
    let bytes: usize = texts.iter().map(|text| text.len() + 26).sum();
    let is_valid = (1..=10_000).contains(&batch.len())
        && bytes <= 1_048_576
        && texts.iter().all(|text| (1..=262_144 - 26).contains(&text.len()))
        && times.is_sorted()
        && times[times.len() - 1] - times[0] <= 24 * 60 * 60 * 1000;
    if !is_valid {
        return reject(400, "InvalidParameterException");
    }
    events.extend(texts);
    (fault != Some(Fault::CutAfter)).then(|| (200, json!({})))
}
