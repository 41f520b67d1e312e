//! The driver `awslogs`: CloudWatch Logs, at Amazon or wherever something speaks like it.

use crate::destination::{Destination, Limits, Message};
use crate::error::LogDriverError;
use crate::options::{Container, Options};
use aws_credential_types::Credentials;
use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4::SigningParams;
use serde::Deserialize;
use serde_json::{Value, json};
use std::fmt;
use std::time::{Duration, SystemTime};

/// What `PutLogEvents` takes: so many events, so many bytes with these for each event, so much time from the first to the last.
const EVENTS_MAX: usize = 10_000;
const BATCH_BYTES_MAX: usize = 1_048_576;
const EVENT_OVERHEAD_BYTES: usize = 26;
const EVENT_BYTES_MAX: usize = 262_144;
const SPAN_MS_MAX: u64 = 24 * 60 * 60 * 1000;
/// Events wait so long for others: a stream takes only some calls a second.
const GATHER: Duration = Duration::from_secs(1);

const CALL_TIME_MAX: Duration = Duration::from_secs(20);
/// Answers that nobody understands are shown up to so many characters.
const ANSWER_LENGTH_MAX: usize = 200;

/// Where CloudWatch Logs is, and who calls it.
#[derive(Clone, PartialEq, Eq)]
pub struct CloudWatch {
    /// Address of what speaks CloudWatch Logs, such as `http://10.0.1.10:4566`; Amazon's own of the region if it is `None`.
    pub endpoint: Option<String>,
    /// Signs with this.
    pub access_key_id: String,
    /// Its secret.
    pub secret_access_key: String,
    /// The session token that goes with them; may be empty.
    pub session_token: String,
}

impl fmt::Debug for CloudWatch {
    /// Without the secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("CloudWatch");
        shown
            .field("endpoint", &self.endpoint)
            .field("access_key_id", &self.access_key_id)
            .finish_non_exhaustive()
    }
}

/// One log stream.
pub(crate) struct Awslogs {
    client: reqwest::Client,
    credentials: Credentials,
    endpoint: String,
    region: String,
    group: String,
    /// Empty as long as the container has no id that it could be named after.
    stream: String,
    creates_group: bool,
}

/// What a call was answered instead of a result.
#[derive(Debug)]
struct Refusal {
    /// The exception, without its namespace; empty if there was no answer.
    code: String,
    message: String,
}

#[derive(Deserialize)]
struct Fault {
    #[serde(rename = "__type", default)]
    kind: String,
    #[serde(default, alias = "Message")]
    message: String,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct Put {
    rejected_log_events_info: Option<Rejected>,
}

/// Events that are too old or from the future, by their places in the batch.
#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct Rejected {
    too_new_log_event_start_index: Option<usize>,
    too_old_log_event_end_index: Option<usize>,
    expired_log_event_end_index: Option<usize>,
}

impl Rejected {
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
    ) -> Result<Self, LogDriverError> {
        let no_credentials = || {
            LogDriverError::Options(
                "this machine has no credentials to sign calls of CloudWatch Logs with".into(),
            )
        };
        let access = cloud_watch.ok_or_else(no_credentials)?;
        let region = options.take_required("awslogs-region")?;
        let named = options.take("awslogs-endpoint").or_else(|| access.endpoint.clone());
        let endpoint = named.unwrap_or_else(|| {
            let domain = if region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" };
            format!("https://logs.{region}.{domain}")
        });
        let tag = options.take_tag(container, "{{.FullID}}")?;
        let prefix = options.take("awslogs-stream-prefix");
        let by_prefix = prefix.map(|prefix| format!("{prefix}/{}/{}", container.name, container.task));
        let token = Some(access.session_token.clone()).filter(|token| !token.is_empty());
        // Another part of this program may have chosen it already.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let client = reqwest::Client::builder().timeout(CALL_TIME_MAX).build();
        Ok(Self {
            client: client.map_err(|error| LogDriverError::Unavailable(error.to_string()))?,
            credentials: Credentials::new(
                &access.access_key_id,
                &access.secret_access_key,
                token,
                None,
                "agent",
            ),
            endpoint: format!("{}/", endpoint.trim_end_matches('/')),
            region,
            group: options.take_required("awslogs-group")?,
            // `:` and `*` cannot be in a name.
            stream: options.take("awslogs-stream").or(by_prefix).unwrap_or(tag).replace([':', '*'], "_"),
            creates_group: options.take_flag("awslogs-create-group")?,
        })
    }

    /// Makes the stream, and its group if that is wanted. What is there already is well.
    async fn create(&self) -> Result<(), Refusal> {
        let stream = json!({ "logGroupName": self.group, "logStreamName": self.stream });
        match self.call("CreateLogStream", &stream).await {
            Err(refusal) if refusal.code == "ResourceNotFoundException" && self.creates_group => {
                already(self.call("CreateLogGroup", &json!({ "logGroupName": self.group })).await)?;
                already(self.call("CreateLogStream", &stream).await)
            }
            created => already(created),
        }
    }

    async fn call(&self, operation: &str, input: &Value) -> Result<Vec<u8>, Refusal> {
        let unanswered = |error: &dyn std::error::Error| Refusal {
            code: String::new(),
            message: format!("{}: {}", self.endpoint, causes(error)),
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
            .map_err(|error| unanswered(&error))?
            .into();
        let request =
            SignableRequest::new("POST", &self.endpoint, headers.into_iter(), SignableBody::Bytes(&body));
        let signed =
            request.and_then(|request| sign(request, &params)).map_err(|error| unanswered(&error))?;
        let (signature, _) = signed.into_parts();
        let mut call = self.client.post(&self.endpoint);
        for (name, value) in headers.into_iter().chain(signature.headers()) {
            call = call.header(name, value);
        }
        let answer = call.body(body).send().await.map_err(|error| unanswered(&error))?;
        let status = answer.status();
        let body = answer.bytes().await.map_err(|error| unanswered(&error))?;
        if status.is_success() {
            return Ok(body.into());
        }
        let fault = serde_json::from_slice::<Fault>(&body).ok().filter(|fault| !fault.kind.is_empty());
        Err(match fault {
            Some(Fault { kind, message }) => {
                Refusal { code: kind.rsplit('#').next().unwrap_or_default().to_owned(), message }
            }
            None => {
                let text = String::from_utf8_lossy(&body);
                let text: String = text.trim().chars().take(ANSWER_LENGTH_MAX).collect();
                Refusal { code: String::new(), message: format!("{}: {status}: {text}", self.endpoint) }
            }
        })
    }

    /// In the words by which users of ECS know it.
    fn failed(&self, what: &str, refusal: &Refusal) -> LogDriverError {
        let Refusal { code, message } = refusal;
        let why = if code.is_empty() { message.clone() } else { format!("{code}: {message}") };
        let why = format!("failed to {what} Cloudwatch log stream {}/{}: {why}", self.group, self.stream);
        match code.as_str() {
            "InvalidParameterException" | "SerializationException" => LogDriverError::Refused(why),
            _ => LogDriverError::Unavailable(why),
        }
    }
}

/// What exists already was not to be created, and what was taken already not to be sent.
fn already(answer: Result<Vec<u8>, Refusal>) -> Result<(), Refusal> {
    match answer {
        Err(refusal) if refusal.code != "ResourceAlreadyExistsException" => Err(refusal),
        _ => Ok(()),
    }
}

/// An error with its causes, the innermost of which says most.
fn causes(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

#[async_trait::async_trait]
impl Destination for Awslogs {
    fn limits(&self) -> Limits {
        Limits {
            messages_max: EVENTS_MAX,
            batch_bytes_max: BATCH_BYTES_MAX,
            overhead_bytes: EVENT_OVERHEAD_BYTES,
            text_bytes_max: EVENT_BYTES_MAX - EVENT_OVERHEAD_BYTES,
            span_ms_max: SPAN_MS_MAX,
            gather: GATHER,
        }
    }

    async fn prepare(&mut self) -> Result<(), LogDriverError> {
        if self.stream.is_empty() {
            return Ok(());
        }
        self.create().await.map_err(|refusal| self.failed("create", &refusal))
    }

    async fn send(&mut self, batch: &[Message]) -> Result<u64, LogDriverError> {
        // A clock that was set back would make them unordered, which is refused.
        let mut in_order: Vec<&Message> = batch.iter().collect();
        in_order.sort_by_key(|message| message.at_ms);
        let events: Vec<Value> = in_order
            .iter()
            .map(|message| json!({ "timestamp": message.at_ms, "message": message.text }))
            .collect();
        let input = json!({ "logGroupName": self.group, "logStreamName": self.stream, "logEvents": events });
        let mut answer = self.call("PutLogEvents", &input).await;
        if answer.as_ref().is_err_and(|refusal| refusal.code == "ResourceNotFoundException") {
            self.prepare().await?;
            answer = self.call("PutLogEvents", &input).await;
        }
        match answer {
            Ok(body) => {
                let put: Put = serde_json::from_slice(&body).unwrap_or_default();
                let rejected = put.rejected_log_events_info.map_or(0, |info| info.count(batch.len()));
                Ok(rejected as u64)
            }
            // The answer to an earlier attempt was lost.
            Err(refusal) if refusal.code == "DataAlreadyAcceptedException" => Ok(0),
            Err(refusal) => Err(self.failed("write to", &refusal)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejected_events_are_counted_from_both_ends() {
        let rejected = |text: &str| serde_json::from_str::<Put>(text).unwrap().rejected_log_events_info;
        let info = r#"{"rejectedLogEventsInfo":{"tooOldLogEventEndIndex":2,"tooNewLogEventStartIndex":9}}"#;
        assert_eq!(rejected(info).unwrap().count(10), 3);
        assert!(rejected("{}").is_none());
    }
}
