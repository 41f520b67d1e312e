//! Sends the events that this master stores to an OTLP/HTTP endpoint. Events that do not fit in the queue are dropped.

use barque_context::MasterContext;
use bytes::Bytes;
use opentelemetry_proto::tonic::collector::logs::v1::{ExportLogsServiceRequest, ExportLogsServiceResponse};
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, ArrayValue, KeyValue};
use opentelemetry_proto::tonic::logs::v1::{LogRecord, ResourceLogs, ScopeLogs};
use opentelemetry_proto::tonic::resource::v1::Resource;
use parking_lot::Mutex;
use prost::Message as _;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Client, StatusCode, Url};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

use crate::append::Appended;
use crate::blocking;
use crate::event::EventId;
use crate::queue::Queue;
use crate::status::{Counter, count, report};

/// A request ends with the batch that takes it to this size. Collectors accept 4 MiB by default.
const REQUEST_BYTES: usize = 512 << 10;
const TIMEOUT: Duration = Duration::from_secs(10);
/// The delay before a retry doubles from one second, so a request is retried for about a minute.
const RETRIES_MAX: u32 = 6;

/// The export cannot be configured, or a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// The endpoint is not a URL.
    #[error("the OTLP endpoint must be an http or https URL, such as http://collector:4318/v1/logs")]
    Endpoint,
    /// A line of the headers is malformed. Its text may be secret.
    #[error("line {0} of the OTLP headers does not have the form NAME: VALUE")]
    Header(usize),
    /// The client cannot be created, or cannot reach the endpoint.
    #[error("the OTLP request failed: {0:?}")]
    Request(reqwest::Error),
    /// The endpoint refused a request.
    #[error("the OTLP endpoint answered {0}")]
    Status(StatusCode),
}

impl From<reqwest::Error> for ExportError {
    fn from(error: reqwest::Error) -> Self {
        Self::Request(error.without_url())
    }
}

#[derive(Default)]
struct Export {
    endpoint: Mutex<Option<ExportEndpoint>>,
    queue: Queue,
}

/// An OTLP/HTTP endpoint.
#[derive(Clone)]
pub struct ExportEndpoint(Client, Url);

/// Sets the endpoint to which this master exports the events that it stores from now on.
pub fn set_export(master: &MasterContext, endpoint: Option<ExportEndpoint>) {
    *master.local::<Export>().endpoint.lock() = endpoint;
}

/// Returns the endpoint at `url`. `headers` has one `NAME: VALUE` per line.
///
/// # Errors
///
/// Returns an error if the URL or a header is malformed.
pub fn export_endpoint(url: &str, headers: &str) -> Result<ExportEndpoint, ExportError> {
    let url = Url::parse(url)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https"))
        .ok_or(ExportError::Endpoint)?;
    let mut map = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static("application/x-protobuf"))]);
    for (number, line) in (1..).zip(headers.lines()).filter(|(_, line)| !line.trim().is_empty()) {
        let parse = |(name, value): (&str, &str)| {
            name.trim().parse::<HeaderName>().ok().zip(value.trim().parse().ok())
        };
        let (name, value) = line.split_once(':').and_then(parse).ok_or(ExportError::Header(number))?;
        map.append(name, value);
    }
    // The provider may already be installed.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let builder = Client::builder().user_agent(concat!("barque/", env!("CARGO_PKG_VERSION")));
    let client =
        builder.default_headers(map).timeout(TIMEOUT).redirect(reqwest::redirect::Policy::none()).build()?;
    Ok(ExportEndpoint(client, url))
}

pub(crate) fn offer(master: &MasterContext, batch: &Arc<Appended>) {
    let export = master.local::<Export>();
    if export.queue.is_full() {
        let cause = "the OTLP endpoint is unreachable or too slow";
        report(master, Counter::NotExported, batch.events.len(), &batch.group.name, cause);
    } else if export.endpoint.lock().is_some() {
        export.queue.push(Arc::clone(batch));
    }
}

pub(crate) async fn run(master: MasterContext) -> Infallible {
    let export = master.local::<Export>();
    loop {
        export.queue.wait().await;
        let batches = export.queue.take(REQUEST_BYTES);
        let owned = master.clone();
        let events: usize = batches.iter().map(|batch| batch.events.len()).sum();
        let body = blocking(move || {
            let resource_logs = batches.iter().map(|batch| encode(&owned, batch)).collect();
            ExportLogsServiceRequest { resource_logs }.encode_to_vec()
        });
        let endpoint = export.endpoint.lock().clone();
        let Some((endpoint, body)) = endpoint.zip(body.await.ok()) else { continue };
        match send_with_retries(&endpoint, body.into()).await {
            Ok(rejected) => {
                count(&master, Counter::Exported, events.saturating_sub(rejected));
                report(
                    &master,
                    Counter::NotExported,
                    rejected.min(events),
                    "",
                    "the OTLP endpoint rejected them",
                );
            }
            Err(error) => report(&master, Counter::NotExported, events, "", error),
        }
    }
}

async fn send_with_retries(endpoint: &ExportEndpoint, body: Bytes) -> Result<usize, ExportError> {
    for retry in 0..RETRIES_MAX {
        match send(endpoint, body.clone()).await {
            Err(ExportError::Request(_)) => {}
            // The statuses that the OTLP specification calls retryable.
            Err(ExportError::Status(status)) if matches!(status.as_u16(), 429 | 502..=504) => {}
            outcome => return outcome,
        }
        sleep(Duration::from_secs(1 << retry)).await;
    }
    send(endpoint, body).await
}

/// Returns the number of events that the endpoint rejected.
async fn send(ExportEndpoint(client, url): &ExportEndpoint, body: Bytes) -> Result<usize, ExportError> {
    let mut response = client.post(url.clone()).body(body).send().await?;
    if !response.status().is_success() {
        return Err(ExportError::Status(response.status()));
    }
    // A response is small, so its first part bounds the memory without losing anything.
    let content = response.chunk().await.ok().flatten().unwrap_or_default();
    let partial = ExportLogsServiceResponse::decode(content).unwrap_or_default().partial_success;
    Ok(partial.and_then(|partial| partial.rejected_log_records.try_into().ok()).unwrap_or_default())
}

/// Uses the attributes of OpenTelemetry's semantic conventions.
fn encode(master: &MasterContext, batch: &Appended) -> ResourceLogs {
    let text = |text: &str| AnyValue { value: Some(Value::StringValue(text.to_owned())) };
    let list =
        |item: &str| AnyValue { value: Some(Value::ArrayValue(ArrayValue { values: vec![text(item)] })) };
    #[allow(clippy::needless_update, reason = "later versions of OTLP add fields")]
    let attribute =
        |key: &str, value| KeyValue { key: key.to_owned(), value: Some(value), ..KeyValue::default() };
    let record = |(id, message): (EventId, &str)| LogRecord {
        time_unix_nano: id.timestamp_ms * 1_000_000,
        observed_time_unix_nano: batch.events.ingested_at_ms * 1_000_000,
        body: Some(text(message)),
        attributes: vec![attribute("log.record.uid", text(&id.to_string()))],
        ..LogRecord::default()
    };
    let attributes = vec![
        attribute("service.name", text(&batch.group.name)),
        attribute("cloud.account.id", text(&master.scope().account)),
        attribute("cloud.region", text(&master.scope().region)),
        attribute("aws.log.group.names", list(&batch.group.name)),
        attribute("aws.log.stream.names", list(&batch.events.stream)),
    ];
    ResourceLogs {
        resource: Some(Resource { attributes, ..Resource::default() }),
        scope_logs: vec![ScopeLogs {
            log_records: batch.iter().map(record).collect(),
            ..ScopeLogs::default()
        }],
        ..ResourceLogs::default()
    }
}
