//! Generates HTTP load with `wrk`, which takes less CPU time from the servers than a general HTTP client.

use anyhow::{Context, ensure};
use http::Request;
use serde::Deserialize;
use std::fmt::Write as _;
use std::fs;
use tokio::process::Command;

/// The last line that `wrk.lua` prints.
#[derive(Debug, Deserialize)]
pub(super) struct Report {
    pub(super) responses: f64,
    duration_us: f64,
    /// Responses with a status of 400 or above.
    error_responses: u64,
    /// Failed connections and timeouts.
    socket_errors: u64,
}

impl Report {
    /// Parses the output of `wrk`. Fails unless there were responses and all of them were successful.
    fn parse(output: &str) -> anyhow::Result<Self> {
        let report: Self = serde_json::from_str(output.lines().last().unwrap_or_default())
            .with_context(|| format!("failed to parse the output of wrk: {output}"))?;
        let Self { responses, error_responses, socket_errors, .. } = report;
        ensure!(
            responses > 0.0 && error_responses == 0 && socket_errors == 0,
            "wrk counted {responses} responses, {error_responses} error responses and {socket_errors} socket errors"
        );
        Ok(report)
    }

    pub(super) fn per_second(&self) -> f64 {
        self.responses * 1e6 / self.duration_us
    }
}

/// Sends `requests`, which must address one server, in rotation over `clients` keep-alive connections.
pub(super) async fn run(
    requests: &[Request<String>],
    clients: u32,
    duration_s: u64,
) -> anyhow::Result<Report> {
    let directory = tempfile::tempdir()?;
    let script = directory.path().join("wrk.lua");
    fs::write(&script, include_str!("wrk.lua"))?;
    let mut command = Command::new("wrk");
    command.args(["--threads=1", "--timeout=10s"]).arg("--script").arg(script);
    command.args([format!("--connections={clients}"), format!("--duration={duration_s}s")]);
    command.arg(requests.first().context("no request was given")?.uri().to_string()).arg("--");
    for (number, request) in requests.iter().enumerate() {
        let file = directory.path().join(number.to_string());
        fs::write(&file, encode(request)?)?;
        command.arg(file);
    }
    let output = command.kill_on_drop(true).output().await.context("failed to run wrk")?;
    ensure!(output.status.success(), "wrk failed: {}", String::from_utf8_lossy(&output.stderr).trim());
    Report::parse(&String::from_utf8_lossy(&output.stdout))
}

/// Encodes a request as HTTP/1.1.
fn encode(request: &Request<String>) -> anyhow::Result<String> {
    let uri = request.uri();
    let body = request.body();
    let host = uri.authority().context("the request has no host")?;
    let mut text = format!("{} {} HTTP/1.1\r\nhost: {host}\r\n", request.method(), uri.path());
    for (name, value) in request.headers() {
        write!(text, "{name}: {}\r\n", value.to_str()?)?;
    }
    write!(text, "content-length: {}\r\n\r\n{body}", body.len())?;
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_error_fails_the_run() {
        let parse = |responses: u32, error_responses: u32, socket_errors: u32| {
            Report::parse(&format!(
                "Running 2s test\n{{\"responses\":{responses},\"duration_us\":2000000,\
                 \"error_responses\":{error_responses},\"socket_errors\":{socket_errors}}}\n"
            ))
        };
        assert_eq!(parse(100, 0, 0).unwrap().per_second(), 50.0);
        assert!(parse(100, 1, 0).is_err());
        assert!(parse(100, 0, 1).is_err());
        assert!(parse(0, 0, 0).is_err());
    }
}
