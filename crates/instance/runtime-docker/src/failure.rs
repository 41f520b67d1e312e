//! Failures of Engine calls in ECS's words, and the deadline of each call.

use std::time::Duration;

use barque_runtime::{RuntimeError, RuntimeErrorKind};
use bollard::errors::Error;

/// HTTP status that the Engine answered with, if it answered at all.
pub(super) fn status(error: &Error) -> Option<u16> {
    if let Error::DockerResponseServerError { status_code, .. } = error { Some(*status_code) } else { None }
}

/// A failed Engine call as a failure of `kind`; failures to reach the Engine keep their own kinds.
pub(super) fn failure(kind: RuntimeErrorKind, error: &Error) -> RuntimeError {
    if let Error::DockerResponseServerError { message, .. } | Error::DockerStreamError { error: message } =
        error
    {
        return RuntimeError::new(kind, format!("Error response from daemon: {message}"));
    }
    if matches!(error, Error::RequestTimeoutError) {
        return RuntimeError::new(RuntimeErrorKind::Timeout, "the Docker Engine did not answer in time");
    }
    if matches!(error, Error::JsonDataError { .. } | Error::JsonSerdeError { .. }) {
        return RuntimeError::new(kind, format!("the Docker Engine's answer is not understood: {error}"));
    }
    RuntimeError::new(
        RuntimeErrorKind::Unavailable,
        format!("cannot talk to the Docker Engine: {}", causes(error)),
    )
}

/// Waits for `call` until `deadline`. `state` is what the call would have reached, as in ECS's
/// `Could not transition to created; timed out after waiting 4m0s`.
pub(super) async fn within<T>(
    deadline: Duration,
    state: &str,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<Result<T, Error>, RuntimeError> {
    tokio::time::timeout(deadline, call).await.map_err(|_| timed_out(state, deadline))
}

/// The failure of a call that reached its deadline.
pub(super) fn timed_out(state: &str, deadline: Duration) -> RuntimeError {
    let seconds = deadline.as_secs();
    let waited =
        if seconds < 60 { format!("{seconds}s") } else { format!("{}m{}s", seconds / 60, seconds % 60) };
    let message = format!("Could not transition to {state}; timed out after waiting {waited}");
    RuntimeError::new(RuntimeErrorKind::Timeout, message)
}

/// An error with its causes: the client's own words alone say only "client error".
fn causes(error: &dyn std::error::Error) -> String {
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
    fn deadlines_are_told_as_ecs_tells_them() {
        let error = timed_out("created", Duration::from_secs(240));
        assert_eq!(
            error.to_string(),
            "DockerTimeoutError: Could not transition to created; timed out after waiting 4m0s"
        );
    }

    #[test]
    fn the_engines_answer_keeps_its_words() {
        let answer =
            Error::DockerResponseServerError { status_code: 404, message: "manifest unknown".into() };
        assert_eq!(
            failure(RuntimeErrorKind::CannotPullContainer, &answer).to_string(),
            "CannotPullContainerError: Error response from daemon: manifest unknown"
        );
    }
}
