//! End-to-end delivery tests with real sockets.

use super::*;
use crate::destination::Limits;
use barque_runtime::LogSource;
use endpoint::{Endpoint, Fault};
use std::io::Read as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, UdpSocket};

mod endpoint;

fn options(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn loopback() -> Access {
    Access { addresses: barque_outbound::AddressPolicy::LoopbackOr(Vec::new()), sockets: Vec::new() }
}

fn container() -> Container {
    Container {
        id: "0123456789abcdef".into(),
        name: "main".into(),
        docker_name: "ecs-web-1-main".into(),
        task: "f00d".into(),
        labels: options(&[("team", "crew")]),
        ..Container::default()
    }
}

fn line(number: u64, text: &str) -> LogLine {
    LogLine {
        at_ms: 1_796_900_000_000 + number,
        source: LogSource::Stdout,
        bytes: text.into(),
        is_partial: false,
        position: LogPosition(number, 0),
    }
}

/// Delivers all lines and returns the final progress.
async fn deliver(delivery: Delivery, lines: impl IntoIterator<Item = LogLine>) -> Progress {
    let (sender, receiver) = mpsc::channel(64);
    let progress = watch::Sender::default();
    let produce = async move {
        for line in lines {
            sender.send(line).await.expect("the delivery is receiving");
        }
    };
    tokio::join!(produce, delivery.run(receiver, &progress));
    progress.borrow().clone()
}

fn awslogs(endpoint: &Endpoint, extra: &[(&str, &str)]) -> Delivery {
    awslogs_of(endpoint, &container(), extra)
}

fn awslogs_of(endpoint: &Endpoint, container: &Container, extra: &[(&str, &str)]) -> Delivery {
    let access = CloudWatch {
        endpoint: Some(endpoint.url()),
        access_key_id: "AKIA".into(),
        secret_access_key: "secret".into(),
        session_token: String::new(),
    };
    let required =
        [("awslogs-group", "app"), ("awslogs-region", "us-east-1"), ("awslogs-stream-prefix", "web")];
    let pairs = options(&[&required, extra].concat());
    Delivery::new("awslogs", pairs, container, Some(&access), &loopback()).expect("the options are valid")
}

#[tokio::test]
async fn delivers_every_line_despite_endpoint_faults() {
    let faults = [Fault::Throttle, Fault::ServerError, Fault::CutBefore, Fault::CutAfter];
    let endpoint = Endpoint::start(&["app"], &faults).await;
    let lines = (1..=100).map(|number| line(number, &format!("line {number}")));
    let progress = deliver(awslogs(&endpoint, &[]), lines).await;
    assert_eq!(progress, Progress { delivered: LogPosition(100, 0), ..Progress::default() });
    // A batch whose response was lost is sent again.
    let mut events = endpoint.events("app", "web/main/f00d");
    assert_eq!(events.len(), 200);
    events.dedup();
    let second = events.split_off(100);
    assert_eq!(events, second);
    let expected: Vec<String> = (1..=100).map(|number| format!("line {number}")).collect();
    assert_eq!(events, expected);
}

#[tokio::test]
async fn batches_respect_cloudwatch_limits() {
    let endpoint = Endpoint::start(&["app"], &[]).await;
    let long = "x".repeat(600_000);
    let short = (1..=25_000).map(|number| line(number, "short"));
    let lines = short.chain((25_001..=25_004).map(|number| line(number, &long)));
    let days =
        (25_005..=25_007).map(|day| LogLine { at_ms: day * 20 * 60 * 60 * 1000, ..line(day, "later") });
    let progress = deliver(awslogs(&endpoint, &[]), lines.chain(days)).await;
    assert_eq!((progress.delivered, progress.dropped_lines), (LogPosition(25_007, 0), 0));
    let bytes: usize = endpoint.events("app", "web/main/f00d").iter().map(String::len).sum();
    assert_eq!(bytes, 25_000 * 5 + 4 * 600_000 + 3 * 5);
}

#[tokio::test]
async fn missing_group_fails_unless_creation_is_enabled() {
    let endpoint = Endpoint::start(&[], &[]).await;
    let error = awslogs(&endpoint, &[]).prepare().await.unwrap_err().to_string();
    let expected = "failed to create Cloudwatch log stream app/web/main/f00d: ResourceNotFoundException: ";
    assert!(error.starts_with(expected), "{error}");
    let mut creating = awslogs(&endpoint, &[("awslogs-create-group", "true")]);
    creating.prepare().await.unwrap();
    creating.prepare().await.unwrap();
    deliver(creating, [line(1, "ahoy")]).await;
    assert_eq!(endpoint.events("app", "web/main/f00d"), ["ahoy"]);
}

#[tokio::test]
async fn stream_named_after_container_id_waits_for_id() {
    let endpoint = Endpoint::start(&["app"], &[]).await;
    let named = [("awslogs-stream-prefix", ""), ("tag", "web-{{.ID}}"), ("mode", "blocking")];
    // In blocking mode the driver is prepared before the container has an ID.
    let without_id = Container { id: String::new(), ..container() };
    awslogs_of(&endpoint, &without_id, &named).prepare().await.unwrap();
    deliver(awslogs(&endpoint, &named), [line(1, "ahoy")]).await;
    assert_eq!(endpoint.events("app", "web-0123456789ab"), ["ahoy"]);
}

#[tokio::test]
async fn full_buffer_drops_nothing() {
    let endpoint = Endpoint::start(&["app"], &[Fault::Throttle; 3]).await;
    let lines = (1..=1000).map(|number| line(number, "0123456789"));
    let progress = deliver(awslogs(&endpoint, &[("max-buffer-size", "1k")]), lines).await;
    let events = endpoint.events("app", "web/main/f00d");
    assert_eq!((events.len(), progress.dropped_lines), (1000, 0));
    assert_eq!(progress.delivered, LogPosition(1000, 0));
}

/// A destination that is always unavailable.
struct UnavailableDestination;

#[async_trait::async_trait]
impl Destination for UnavailableDestination {
    fn limits(&self) -> Limits {
        let gather = Duration::ZERO;
        Limits {
            messages_max: 10,
            batch_bytes_max: 100,
            overhead_bytes: 0,
            text_bytes_max: 100,
            span_ms_max: u64::MAX,
            batch_delay: gather,
        }
    }
    async fn prepare(&mut self) -> Result<(), LogDriverError> {
        Ok(())
    }
    async fn send(&mut self, _: &[Message]) -> Result<u64, LogDriverError> {
        Err(LogDriverError::Unavailable("closed".into()))
    }
}

#[tokio::test]
async fn full_buffer_applies_backpressure_and_reports_error() {
    let buffering = Buffering { bytes_max: 1000, messages_max: usize::MAX };
    let delivery = Delivery {
        destination: Box::new(UnavailableDestination),
        buffering,
        multiline_start: None,
        secrets: Vec::new(),
    };
    let (sender, receiver) = mpsc::channel(1);
    let progress = watch::Sender::default();
    let accepted = async {
        for number in 1.. {
            let sent =
                tokio::time::timeout(Duration::from_millis(500), sender.send(line(number, "0123456789")));
            if sent.await.is_err() {
                return number;
            }
        }
        0
    };
    let accepted = tokio::select! {
        accepted = accepted => accepted,
        () = delivery.run(receiver, &progress) => 0,
    };
    assert!((100..110).contains(&accepted), "{accepted} lines were accepted by a buffer of 100");
    assert_eq!(*progress.borrow(), Progress { error: "closed".into(), ..Progress::default() });
}

#[tokio::test]
async fn syslog_sends_one_record_per_message() {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = format!("udp://{}", socket.local_addr().unwrap());
    let pairs = options(&[("syslog-address", &address), ("syslog-format", "rfc5424"), ("tag", "{{.Name}}")]);
    deliver(
        Delivery::new("syslog", pairs, &container(), None, &loopback()).unwrap(),
        [line(1, "one"), line(2, "two")],
    )
    .await;
    let mut buffer = [0; 1000];
    for text in ["one", "two"] {
        let read = socket.recv(&mut buffer).await.unwrap();
        let record = String::from_utf8_lossy(&buffer[..read]).into_owned();
        assert!(
            record.starts_with("<30>1 ") && record.ends_with(&format!(" ecs-web-1-main - {text}")),
            "{record}"
        );
    }
}

#[tokio::test]
async fn gelf_sends_compressed_json() {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = format!("udp://{}", socket.local_addr().unwrap());
    let pairs = options(&[("gelf-address", &address), ("labels", "team,none")]);
    deliver(Delivery::new("gelf", pairs, &container(), None, &loopback()).unwrap(), [line(1, "ahoy")]).await;
    let mut buffer = [0; 2000];
    let read = socket.recv(&mut buffer).await.unwrap();
    let mut text = String::new();
    flate2::read::GzDecoder::new(&buffer[..read]).read_to_string(&mut text).unwrap();
    let record: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!((&record["short_message"], &record["_team"]), (&"ahoy".into(), &"crew".into()));
    assert_eq!((&record["level"], &record["timestamp"]), (&6.into(), &1_796_900_000.001.into()));
}

#[tokio::test]
async fn fluentd_resends_unacknowledged_batch() {
    type Batch = (String, Vec<(u64, BTreeMap<String, String>)>, BTreeMap<String, serde_json::Value>);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let pairs = options(&[("fluentd-address", &address), ("fluentd-request-ack", "true"), ("tag", "app")]);
    let delivery = Delivery::new("fluentd", pairs, &container(), None, &loopback()).unwrap();
    let serve = async {
        // Close the first connection without an acknowledgement, so that the batch is resent.
        drop(listener.accept().await.unwrap());
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut buffer = vec![0; 10_000];
        let read = stream.read(&mut buffer).await.unwrap();
        let batch: Batch = rmp_serde::from_slice(&buffer[..read]).unwrap();
        let ack = BTreeMap::from([("ack", batch.2["chunk"].as_str().unwrap())]);
        stream.write_all(&rmp_serde::to_vec(&ack).unwrap()).await.unwrap();
        batch
    };
    let (batch, progress) = tokio::join!(serve, deliver(delivery, [line(1, "one"), line(2, "two")]));
    assert_eq!(progress, Progress { delivered: LogPosition(2, 0), ..Progress::default() });
    let logs: Vec<&str> = batch.1.iter().map(|(_, record)| record["log"].as_str()).collect();
    assert_eq!((batch.0.as_str(), logs), ("app", vec!["one", "two"]));
    assert_eq!(batch.1[0].1["container_name"], "/ecs-web-1-main");
}

#[tokio::test]
async fn fluentd_supports_sub_second_precision() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let pairs = options(&[("fluentd-address", &address), ("fluentd-sub-second-precision", "true")]);
    let delivery = Delivery::new("fluentd", pairs, &container(), None, &loopback()).unwrap();
    let serve = async {
        let mut bytes = Vec::new();
        listener.accept().await.unwrap().0.read_to_end(&mut bytes).await.unwrap();
        bytes
    };
    let (bytes, _) = tokio::join!(serve, deliver(delivery, [line(1, "ahoy")]));
    // An 8-byte extension of type 0: 1 796 900 000 seconds and one millisecond.
    let time = [&[0xd7, 0][..], &1_796_900_000_u32.to_be_bytes(), &1_000_000_u32.to_be_bytes()].concat();
    assert!(bytes.windows(time.len()).any(|window| window == time), "{bytes:x?}");
}

#[tokio::test]
async fn buffer_enforces_message_limit() {
    let buffer = Buffer::new(Buffering { bytes_max: 1000, messages_max: 2 });
    for number in 1..=4 {
        let message = Message {
            position: 0,
            at_ms: number,
            source: LogSource::Stdout,
            text: format!("line {number}"),
            lines: 1,
            resume_after: LogPosition(number, 0),
        };
        let put = tokio::time::timeout(Duration::ZERO, buffer.put(message)).await;
        assert_eq!(put.is_ok(), number <= 2);
    }
    buffer.complete();
    let limits = Limits {
        messages_max: 10,
        batch_bytes_max: 1000,
        overhead_bytes: 0,
        text_bytes_max: 100,
        span_ms_max: u64::MAX,
        batch_delay: Duration::ZERO,
    };
    let texts: Vec<String> = buffer.take(&limits).await.into_iter().map(|message| message.text).collect();
    assert_eq!(texts, ["line 1", "line 2"]);
}

/// A store that loses its first response to a batch with events.
#[derive(Default)]
struct LossyStore(parking_lot::Mutex<Vec<Vec<crate::Event>>>);

#[async_trait::async_trait]
impl LogStore for LossyStore {
    async fn put(&self, stream: &Stream, events: Vec<crate::Event>) -> Result<(), LogDriverError> {
        assert_eq!((stream.group.as_str(), stream.name.as_str()), ("app", "web/main/f00d"));
        let mut batches = self.0.lock();
        let is_lost = batches.is_empty() && !events.is_empty();
        batches.extend(Some(events).filter(|events| !events.is_empty()));
        if is_lost { Err(timed_out()) } else { Ok(()) }
    }
}

#[tokio::test]
async fn events_keep_their_positions_when_sent_or_read_again() {
    let store = Arc::new(LossyStore::default());
    let pairs =
        options(&[("awslogs-group", "app"), ("awslogs-region", "x"), ("awslogs-stream-prefix", "web")]);
    let lines = [line(10, "same"), line(20, &"x".repeat(300_000)), line(30, "same")];
    for skipped in [0, 1] {
        let delivery = Delivery::to_store(pairs.clone(), &container(), store.clone()).unwrap();
        assert_eq!(deliver(delivery, lines[skipped..].to_vec()).await.delivered, LogPosition(30, 0));
    }
    let [lost, resent, reread] = store.0.lock().clone().try_into().unwrap();
    assert!(lost.len() == 4 && lost.is_sorted_by(|a, b| a.position < b.position));
    assert!(resent == lost && reread == lost[1..]);
}

#[tokio::test]
async fn response_of_another_service_is_not_quoted() {
    let endpoint = Endpoint::start(&["app"], &[Fault::ServerError]).await;
    let error = awslogs(&endpoint, &[]).destination.send(&[]).await.unwrap_err().to_string();
    assert!(error.contains("503") && !error.contains("out of order"), "{error}");
}
