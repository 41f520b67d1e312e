//! The `awslogs` driver, for Amazon CloudWatch Logs and compatible services.

use crate::access::Access;
use crate::destination::{Destination, Limits, Message};
use crate::error::LogDriverError;
use crate::options::{Container, Options, invalid_value};
use aws_credential_types::Credentials;
use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4::SigningParams;
use barque_outbound::{AddressPolicy, Client, Proxies};
use reqwest::{Method, Url};
use serde::Deserialize;
use serde_json::{Value, json};
use std::fmt;
use std::time::{Duration, SystemTime};

/// Limits of `PutLogEvents`: events and bytes per batch, overhead and bytes per event, and the time span of a
/// batch.
const EVENTS_MAX: usize = 10_000;
const BATCH_BYTES_MAX: usize = 1_048_576;
const EVENT_OVERHEAD_BYTES: usize = 26;
const EVENT_BYTES_MAX: usize = 262_144;
const SPAN_MS_MAX: u64 = 24 * 60 * 60 * 1000;
/// How long events wait to be batched, because a log stream accepts only a few calls per second.
const BATCH_DELAY: Duration = Duration::from_secs(1);

pub(crate) const LIMITS: Limits = Limits {
    messages_max: EVENTS_MAX,
    batch_bytes_max: BATCH_BYTES_MAX,
    overhead_bytes: EVENT_OVERHEAD_BYTES,
    text_bytes_max: EVENT_BYTES_MAX - EVENT_OVERHEAD_BYTES,
    span_ms_max: SPAN_MS_MAX,
    batch_delay: BATCH_DELAY,
};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum size of a response. Those of CloudWatch Logs have a few hundred bytes.
const RESPONSE_BYTES_MAX: usize = 16 << 10;

/// The endpoint and credentials for CloudWatch Logs.
#[derive(Clone, PartialEq, Eq)]
pub struct CloudWatch {
    /// URL of a compatible service, such as `http://10.0.1.10:4566`. With `None`, AWS's regional endpoint is
    /// used.
    pub endpoint: Option<String>,
    /// The access key ID for signing requests.
    pub access_key_id: String,
    /// The secret access key.
    pub secret_access_key: String,
    /// The session token; may be empty.
    pub session_token: String,
}

impl fmt::Debug for CloudWatch {
    /// Omits the secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("CloudWatch");
        debug
            .field("endpoint", &self.endpoint)
            .field("access_key_id", &self.access_key_id)
            .finish_non_exhaustive()
    }
}

/// The log stream that a container's options select.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stream {
    /// The name of the log group.
    pub group: String,
    /// The name of the stream. It is empty while the container has no ID from which to derive it.
    pub name: String,
    /// Whether the group is created if it does not exist.
    pub creates_group: bool,
}

impl Stream {
    pub(crate) fn take(options: &mut Options, container: &Container) -> Result<Self, LogDriverError> {
        let tag = options.take_tag(container, "{{.FullID}}")?;
        let prefix = options.take("awslogs-stream-prefix");
        let by_prefix = prefix.map(|prefix| format!("{prefix}/{}/{}", container.name, container.task));
        Ok(Self {
            group: options.take_required("awslogs-group")?,
            // Stream names cannot contain `:` or `*`.
            name: options.take("awslogs-stream").or(by_prefix).unwrap_or(tag).replace([':', '*'], "_"),
            creates_group: options.take_flag("awslogs-create-group")?,
        })
    }
}

/// A destination for one log stream.
pub(crate) struct Awslogs {
    client: Client,
    credentials: Credentials,
    endpoint: Url,
    region: String,
    stream: Stream,
}

/// An error from a CloudWatch Logs call.
#[derive(Debug)]
struct ApiError {
    /// The exception name without its namespace, or empty if there was no structured error response.
    code: String,
    message: String,
}

#[derive(Deserialize)]
struct ErrorBody {
    #[serde(rename = "__type", default)]
    kind: String,
    #[serde(default, alias = "Message")]
    message: String,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct PutResponse {
    rejected_log_events_info: Option<RejectedEvents>,
}

/// Batch indexes of events that were rejected as too old or too new.
#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct RejectedEvents {
    too_new_log_event_start_index: Option<usize>,
    too_old_log_event_end_index: Option<usize>,
    expired_log_event_end_index: Option<usize>,
}

impl RejectedEvents {
    fn count(&self, events: usize) -> usize {
        let old = self.too_old_log_event_end_index.max(self.expired_log_event_end_index).unwrap_or(0);
        let new = self.too_new_log_event_start_index.map_or(0, |start| events.saturating_sub(start));
        (old + new).min(events)
    }
}

impl Awslogs {
    pub(crate) fn new(
        options: &mut Options,
        container: &Container,
        cloud_watch: Option<&CloudWatch>,
        access: &Access,
    ) -> Result<Self, LogDriverError> {
        let no_credentials = || {
            LogDriverError::Options("this host has no credentials to sign CloudWatch Logs requests".into())
        };
        let cloud_watch = cloud_watch.ok_or_else(no_credentials)?;
        let region = options.take_required("awslogs-region")?;
        let (endpoint, policy) = endpoint(options, &region, cloud_watch, access)?;

        let token = Some(cloud_watch.session_token.clone()).filter(|token| !token.is_empty());
        let client = Client::new(policy, &Proxies::from_env(), |builder| builder.timeout(REQUEST_TIMEOUT));
        Ok(Self {
            client: client.map_err(|error| LogDriverError::Unavailable(error.to_string()))?,
            credentials: Credentials::new(
                &cloud_watch.access_key_id,
                &cloud_watch.secret_access_key,
                token,
                None,
                "agent",
            ),
            endpoint,
            region,
            stream: Stream::take(options, container)?,
        })
    }

    /// Creates the stream and, if configured, its group. Existing ones are not an error.
    async fn create(&self) -> Result<(), ApiError> {
        let stream = json!({ "logGroupName": self.stream.group, "logStreamName": self.stream.name });
        match self.call("CreateLogStream", &stream).await {
            Err(error) if error.code == "ResourceNotFoundException" && self.stream.creates_group => {
                ignore_already_exists(
                    self.call("CreateLogGroup", &json!({ "logGroupName": self.stream.group })).await,
                )?;
                ignore_already_exists(self.call("CreateLogStream", &stream).await)
            }
            created => ignore_already_exists(created),
        }
    }

    async fn call(&self, operation: &str, input: &Value) -> Result<Vec<u8>, ApiError> {
        let request_error = |error: &dyn std::error::Error| ApiError {
            code: String::new(),
            message: format!("{}: {}", self.endpoint, root_cause(error)),
        };
        let body = input.to_string().into_bytes();
        let target = format!("Logs_20140328.{operation}");
        let headers = [("content-type", "application/x-amz-json-1.1"), ("x-amz-target", &target)];
        let identity = self.credentials.clone().into();
        let params = SigningParams::builder()
            .identity(&identity)
            .region(&self.region)
            .name("logs")
            .time(SystemTime::now())
            .settings(SigningSettings::default())
            .build()
            .map_err(|error| request_error(&error))?
            .into();
        let request = SignableRequest::new(
            "POST",
            self.endpoint.as_str(),
            headers.into_iter(),
            SignableBody::Bytes(&body),
        );
        let signed =
            request.and_then(|request| sign(request, &params)).map_err(|error| request_error(&error))?;
        let (signature, _) = signed.into_parts();
        let call = self.client.request(Method::POST, self.endpoint.clone()).await;
        let mut call = call.map_err(|error| request_error(&error))?;
        for (name, value) in headers.into_iter().chain(signature.headers()) {
            call = call.header(name, value);
        }
        let response = call.body(body).send().await.map_err(|error| request_error(&error))?;
        let status = response.status();
        let body = barque_outbound::read(response, RESPONSE_BYTES_MAX)
            .await
            .map_err(|error| request_error(&error))?;
        if status.is_success() {
            return Ok(body);
        }
        let fault = serde_json::from_slice::<ErrorBody>(&body).ok().filter(|fault| !fault.kind.is_empty());
        Err(match fault {
            Some(ErrorBody { kind, message }) => {
                ApiError { code: kind.rsplit('#').next().unwrap_or_default().to_owned(), message }
            }
            // The server may be another kind of service, whose pages the task must not read.
            None => ApiError { code: String::new(), message: format!("{}: {status}", self.endpoint) },
        })
    }

    /// Converts an API error, using the wording that ECS users know.
    fn to_driver_error(&self, operation: &str, error: &ApiError) -> LogDriverError {
        let ApiError { code, message } = error;
        let reason = if code.is_empty() { message.clone() } else { format!("{code}: {message}") };
        let reason = format!(
            "failed to {operation} Cloudwatch log stream {}/{}: {reason}",
            self.stream.group, self.stream.name
        );
        match code.as_str() {
            "InvalidParameterException" | "SerializationException" => LogDriverError::Rejected(reason),
            _ => LogDriverError::Unavailable(reason),
        }
    }
}

/// Returns the URL of the service, and the addresses that it may have.
fn endpoint(
    options: &mut Options,
    region: &str,
    cloud_watch: &CloudWatch,
    access: &Access,
) -> Result<(Url, AddressPolicy), LogDriverError> {
    if let Some(text) = options.take("awslogs-endpoint") {
        // A task may choose the server of a signed request, but not its path.
        let is_origin = |url: &Url| url.as_str() == format!("{}/", url.origin().ascii_serialization());
        let url = Url::parse(&text).ok().filter(is_origin);
        return Ok((
            url.ok_or_else(|| invalid_value("awslogs-endpoint", &text))?,
            access.for_signed_requests(),
        ));
    }

    // The region is a part of the host name.
    if !region.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
        return Err(invalid_value("awslogs-region", region));
    }

    let domain = if region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" };
    let text = cloud_watch.endpoint.clone().unwrap_or_else(|| format!("https://logs.{region}.{domain}"));
    let url = Url::parse(&format!("{}/", text.trim_end_matches('/')));
    Ok((url.map_err(|_| invalid_value("awslogs.endpoint", &text))?, AddressPolicy::Unrestricted))
}

/// Treats `ResourceAlreadyExistsException` as success.
fn ignore_already_exists(response: Result<Vec<u8>, ApiError>) -> Result<(), ApiError> {
    match response {
        Err(error) if error.code != "ResourceAlreadyExistsException" => Err(error),
        _ => Ok(()),
    }
}

/// Returns the message of the innermost cause, which is the most informative.
fn root_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

#[async_trait::async_trait]
impl Destination for Awslogs {
    fn limits(&self) -> Limits {
        LIMITS
    }

    async fn prepare(&mut self) -> Result<(), LogDriverError> {
        if self.stream.name.is_empty() {
            return Ok(());
        }
        self.create().await.map_err(|error| self.to_driver_error("create", &error))
    }

    async fn send(&mut self, batch: &[Message]) -> Result<u64, LogDriverError> {
        // CloudWatch Logs rejects unordered events, which occur if the clock was set back.
        let mut in_order: Vec<&Message> = batch.iter().collect();
        in_order.sort_by_key(|message| message.at_ms);
        let events: Vec<Value> = in_order
            .iter()
            .map(|message| json!({ "timestamp": message.at_ms, "message": message.text }))
            .collect();
        let input = json!({ "logGroupName": self.stream.group, "logStreamName": self.stream.name, "logEvents": events });
        let mut response = self.call("PutLogEvents", &input).await;
        if response.as_ref().is_err_and(|error| error.code == "ResourceNotFoundException") {
            self.prepare().await?;
            response = self.call("PutLogEvents", &input).await;
        }
        match response {
            Ok(body) => {
                let put: PutResponse = serde_json::from_slice(&body).unwrap_or_default();
                let rejected = put.rejected_log_events_info.map_or(0, |info| info.count(batch.len()));
                Ok(rejected as u64)
            }
            // The response to an earlier attempt was lost.
            Err(error) if error.code == "DataAlreadyAcceptedException" => Ok(0),
            Err(error) => Err(self.to_driver_error("write to", &error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_rejected_events_at_both_ends() {
        let rejected =
            |text: &str| serde_json::from_str::<PutResponse>(text).unwrap().rejected_log_events_info;
        let info = r#"{"rejectedLogEventsInfo":{"tooOldLogEventEndIndex":2,"tooNewLogEventStartIndex":9}}"#;
        assert_eq!(rejected(info).unwrap().count(10), 3);
        assert!(rejected("{}").is_none());
    }
}
