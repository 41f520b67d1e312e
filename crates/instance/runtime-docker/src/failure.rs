//! Maps Docker API failures to ECS errors and applies per-call timeouts.

use std::time::Duration;

use barque_runtime::{RuntimeError, RuntimeErrorKind};
use bollard::errors::Error;

/// Returns the HTTP status of the Docker Engine's response, if there was one.
pub(super) fn status(error: &Error) -> Option<u16> {
    if let Error::DockerResponseServerError { status_code, .. } = error { Some(*status_code) } else { None }
}

/// Converts a failed Docker API call into an error of `kind`. Timeouts and connection failures keep their own
/// kinds.
pub(super) fn failure(kind: RuntimeErrorKind, error: &Error) -> RuntimeError {
    if let Error::DockerResponseServerError { message, .. } | Error::DockerStreamError { error: message } =
        error
    {
        return RuntimeError::new(kind, format!("Error response from daemon: {message}"));
    }
    if matches!(error, Error::RequestTimeoutError) {
        return RuntimeError::new(RuntimeErrorKind::Timeout, "the request to the Docker Engine timed out");
    }
    if matches!(error, Error::JsonDataError { .. } | Error::JsonSerdeError { .. }) {
        return RuntimeError::new(kind, format!("failed to parse the Docker Engine's response: {error}"));
    }
    RuntimeError::new(
        RuntimeErrorKind::Unavailable,
        format!("failed to reach the Docker Engine: {}", error_chain(error)),
    )
}

/// Awaits `call` with a timeout. `state` is the target state for the error message, as in ECS's `Could not
/// transition to created; timed out after waiting 4m0s`.
pub(super) async fn with_timeout<T>(
    timeout: Duration,
    state: &str,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<Result<T, Error>, RuntimeError> {
    tokio::time::timeout(timeout, call).await.map_err(|_| timed_out(state, timeout))
}

/// Returns the error for a call that timed out.
pub(super) fn timed_out(state: &str, timeout: Duration) -> RuntimeError {
    let seconds = timeout.as_secs();
    let waited =
        if seconds < 60 { format!("{seconds}s") } else { format!("{}m{}s", seconds / 60, seconds % 60) };
    let message = format!("Could not transition to {state}; timed out after waiting {waited}");
    RuntimeError::new(RuntimeErrorKind::Timeout, message)
}

/// Formats an error with its source chain, because the client's own message is only "client error".
fn error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(inner) = cause {
        let inner_text = inner.to_string();
        if !text.ends_with(&inner_text) {
            text = format!("{text}: {inner_text}");
        }
        cause = inner.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_message_matches_ecs() {
        let error = timed_out("created", Duration::from_secs(240));
        assert_eq!(
            error.to_string(),
            "DockerTimeoutError: Could not transition to created; timed out after waiting 4m0s"
        );
    }

    #[test]
    fn preserves_daemon_error_message() {
        let response =
            Error::DockerResponseServerError { status_code: 404, message: "manifest unknown".into() };
        assert_eq!(
            failure(RuntimeErrorKind::CannotPullContainer, &response).to_string(),
            "CannotPullContainerError: Error response from daemon: manifest unknown"
        );
    }
}
