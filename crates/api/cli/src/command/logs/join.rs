//! Reassembles long lines, which agents send in parts.

use barque_proto::agent::v1::LogLine;
use barque_proto::control::v1::LogsResponse;
use futures::stream::{Fuse, Stream, StreamExt};
use tonic::{Status, Streaming};

/// Size in bytes at which an unterminated line is printed anyway, to bound memory.
const LINE_BYTES_MAX: usize = 64 << 20;

/// The log of one task as whole lines. A line has the timestamp of its first part.
pub(super) struct WholeLines<S = Streaming<LogsResponse>> {
    parts: Fuse<S>,
    /// The incomplete lines: at most one per container and stream.
    pending: Vec<LogLine>,
}

impl<S: Stream<Item = Result<LogsResponse, Status>> + Unpin> WholeLines<S> {
    pub(super) fn new(parts: S) -> Self {
        Self { parts: parts.fuse(), pending: Vec::new() }
    }

    /// Returns the next line. Lines that are still incomplete at the end of the log come last.
    pub(super) async fn next(&mut self) -> Result<Option<LogLine>, Status> {
        while let Some(response) = self.parts.next().await {
            let mut line = response?.line.unwrap_or_default();
            let continues =
                |start: &LogLine| start.container == line.container && start.stderr == line.stderr;
            if let Some(index) = self.pending.iter().position(continues) {
                let start = self.pending.remove(index);
                let mut text = Vec::from(start.line);
                text.extend_from_slice(&line.line);
                line = LogLine { at_ms: start.at_ms, line: text.into(), ..line };
            }
            if !line.is_partial || line.line.len() >= LINE_BYTES_MAX {
                return Ok(Some(line));
            }
            self.pending.push(line);
        }
        Ok((!self.pending.is_empty()).then(|| self.pending.remove(0)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn joins_parts_per_container_and_stream() {
        let parts = [
            ("web", false, "one ", true),
            ("web", true, "error", false),
            ("db", false, "unterminated", true),
            ("web", false, "long ", true),
            ("web", false, "line", false),
            ("web", false, "short", false),
        ];
        let parts = parts.into_iter().zip(1..).map(|((container, stderr, text, is_partial), at_ms)| {
            let container = container.into();
            let line = text.into();
            let line = LogLine { container, at_ms, stderr, line, is_partial, is_agent_message: false };
            Ok(LogsResponse { line: Some(line) })
        });
        let mut lines = WholeLines::new(futures::stream::iter(parts));
        let mut joined = Vec::new();
        while let Some(line) = lines.next().await.unwrap() {
            joined.push(format!("{} {}", line.at_ms, String::from_utf8_lossy(&line.line)));
        }
        assert_eq!(joined, ["2 error", "1 one long line", "6 short", "3 unterminated"]);
    }
}
