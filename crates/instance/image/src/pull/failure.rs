//! Classifies registry errors as transient or permanent, and explains them to the user.

use std::io;

use barque_outbound::Error;
use barque_runtime::registry::access_denied_hint;
use oci_client::Reference;
use reqwest::{Response, StatusCode};

use crate::ImageError;

/// Maximum size of an error response that is read for its message.
const RESPONSE_BYTES_MAX: usize = 16 << 10;
/// Maximum length of a quoted message.
const MESSAGE_LENGTH_MAX: usize = 200;

/// The reason that a request to a registry failed.
#[derive(Debug)]
pub(super) enum Failure {
    /// The content is invalid.
    Image(ImageError),
    /// The registry is unreachable, or the client refused it.
    Client(Error),
    /// The registry responded with an error.
    Status { status: StatusCode, message: String, is_manifest: bool },
    /// The index has no manifest for this host.
    NoPlatform,
}

impl From<ImageError> for Failure {
    fn from(error: ImageError) -> Self {
        Self::Image(error)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Client(error)
    }
}

impl Failure {
    /// Keeps only a message in a registry's format, so that a pull does not disclose the pages of other servers.
    pub(super) async fn of_response(path: &str, response: Response) -> Self {
        let status = response.status();
        let body = barque_outbound::read(response, RESPONSE_BYTES_MAX).await.unwrap_or_default();
        let body: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();

        let message = body["errors"][0]["message"].as_str().unwrap_or("no reason given");
        let message = message.chars().take(MESSAGE_LENGTH_MAX).collect();
        Self::Status { status, message, is_manifest: path.starts_with("manifests/") }
    }

    /// Returns whether retrying the request may succeed.
    pub(super) fn is_transient(&self) -> bool {
        match self {
            Self::Client(Error::Request(source)) => !source.is_builder() && tls_failure(source).is_none(),
            Self::Status { status, .. } | Self::Client(Error::NoToken(status)) => {
                status.is_server_error() || *status == StatusCode::TOO_MANY_REQUESTS
            }
            Self::Image(_) | Self::Client(_) | Self::NoPlatform => false,
        }
    }

    /// Converts the failure into a message that includes a remedy.
    pub(super) fn explain(self, image: &Reference, user: Option<&str>) -> ImageError {
        let name = image.whole();
        let registry = image.registry();
        let denied = |reason: &str| {
            format!("the registry {registry} refused \"{name}\": {} ({reason})", access_denied_hint(user))
        };

        ImageError::Registry(match self {
            Self::Image(error) => return error,
            Self::NoPlatform => {
                let architecture = crate::platform::host_architecture();
                format!("no matching manifest for linux/{architecture} in the index of \"{name}\"")
            }
            Self::Status { status: StatusCode::NOT_FOUND, is_manifest: true, .. } => match image.digest() {
                None => format!("no image \"{name}\" in the registry {registry}; check its name and tag"),
                Some(_) => format!(
                    "no image \"{name}\" in the registry {registry} any more; a new deployment of the service \
                     resolves its tag again"
                ),
            },
            Self::Status { status: StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, message, .. } => {
                denied(&message)
            }
            Self::Client(error @ Error::NoToken(StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN)) => {
                denied(&error.to_string())
            }
            Self::Client(Error::Request(source)) => match tls_failure(&source) {
                Some(failure) => explain_tls_failure(registry, failure),
                None => format!(
                    "the registry {registry} cannot be reached for \"{name}\": {}",
                    error_chain(&source)
                ),
            },
            Self::Status { status, message, .. } => {
                format!("failed to pull \"{name}\" from {registry}: {status}: {message}")
            }
            Self::Client(error) => format!("failed to pull \"{name}\" from {registry}: {error}"),
        })
    }
}

/// Returns the message and remedy for a TLS failure.
fn explain_tls_failure(registry: &str, failure: &rustls::Error) -> String {
    if matches!(failure, rustls::Error::InvalidMessage(_)) {
        return format!(
            "the registry {registry} does not speak TLS; if that is intended, set `plain_http = true` \
             for it in the agent's `[registries]`"
        );
    }
    format!(
        "the registry {registry} is not trusted: {failure}; set its `certificate_authority` in the \
         agent's `[registries]`"
    )
}

fn tls_failure<'a>(error: &'a (dyn std::error::Error + 'static)) -> Option<&'a rustls::Error> {
    let mut next = Some(error);
    while let Some(error) = next {
        // `io::Error::source` skips the wrapped error, so check it explicitly.
        let wrapped = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        let found = wrapped.and_then(|inner| inner.downcast_ref()).or_else(|| error.downcast_ref());
        if found.is_some() {
            return found;
        }
        next = error.source();
    }
    None
}

/// Formats an error with its source chain, because the outermost error reports only that a request failed.
fn error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text = format!("{text}: {cause}");
        source = cause.source();
    }
    text
}
