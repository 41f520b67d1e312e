//! Continuous HTTP load from `wrk`, with a record of every response.

use crate::processes::Process;
use crate::wait::{self, TIMEOUT};
use nix::sys::signal::Signal;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

/// The number of responses after which [`Load::flows`] returns.
const FLOW_RESPONSES: usize = 50;

/// The number of connections of a [`Load`]. Each has at most one request in flight.
pub const CONNECTIONS: usize = 8;

/// A response that `wrk` received.
#[derive(Debug, Clone)]
pub struct Response {
    /// The time of its arrival, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// The HTTP status.
    pub status: u16,
    /// The first line of the body.
    pub body: String,
}

/// The result of a run.
#[derive(Debug)]
pub struct Outcome {
    /// All responses, in the order of arrival.
    pub responses: Vec<Response>,
    /// The requests that ended in a failed connection, read or write, or in a timeout.
    pub socket_errors: u64,
    /// The longest time that a request took.
    pub latency_max_ms: u64,
}

/// Keep-alive connections that each send up to 100 requests per second. `wrk` is killed on drop.
#[derive(Debug)]
pub struct Load {
    wrk: Child,
    log: PathBuf,
}

impl Load {
    /// Starts sending requests for `/` to a port of 127.0.0.1, and waits until they are answered.
    ///
    /// # Panics
    ///
    /// Panics if `wrk` does not start or receives no responses.
    pub async fn start(dir: &Path, port: u16) -> Self {
        let script = dir.join("load.lua");
        let log = dir.join(format!("load-{}.log", now_ms()));
        fs::write(&script, include_str!("load/record.lua")).expect("the file should be writable");
        let mut command = Command::new("wrk");
        command.args([
            "--threads",
            "1",
            "--connections",
            &CONNECTIONS.to_string(),
            "--duration",
            "1h",
            "--timeout",
            "90s",
            "--script",
        ]);
        command.arg(script).arg(format!("http://127.0.0.1:{port}/")).stdin(Stdio::null());
        command.stdout(File::create(&log).expect("the file should be created"));
        let load = Self { wrk: command.spawn().expect("wrk should start"), log };
        load.flows().await;
        load
    }

    /// Returns the responses so far.
    #[must_use]
    pub fn responses(&self) -> Vec<Response> {
        let text = fs::read_to_string(&self.log).unwrap_or_default();
        let parse = |line: &str| {
            let mut words = line.strip_prefix("response ")?.strip_suffix('\n')?.splitn(3, ' ');
            let at_ms = words.next()?.parse().ok()?;
            let status = words.next()?.parse().ok()?;
            Some(Response { at_ms, status, body: words.next()?.to_owned() })
        };
        text.split_inclusive('\n').filter_map(parse).collect()
    }

    /// Waits for further responses and returns them.
    pub async fn flows(&self) -> Vec<Response> {
        let before = self.responses().len();
        wait::until("wrk receives responses", TIMEOUT, async || {
            let new = self.responses().split_off(before);
            if new.len() >= FLOW_RESPONSES { Ok(new) } else { Err(format!("{} responses", new.len())) }
        })
        .await
    }

    /// Waits for further responses, and then stops `wrk`.
    ///
    /// # Panics
    ///
    /// Panics if `wrk` has failed.
    pub async fn finish(mut self) -> Outcome {
        self.flows().await;
        Process::find(self.wrk.id().cast_signed()).expect("wrk should be running").signal(Signal::SIGINT);
        wait::until("wrk exits", TIMEOUT, async || self.wrk.try_wait().ok().flatten().ok_or("still running"))
            .await;
        let text = fs::read_to_string(&self.log).expect("the log should exist");
        let summary = text.lines().find_map(|line| line.strip_prefix("summary ")?.split_once(' '));
        let (errors, latency) = summary.expect("wrk should print a summary");
        let number = |text: &str| text.parse().expect("the summary should consist of numbers");
        Outcome {
            responses: self.responses(),
            socket_errors: number(errors),
            latency_max_ms: number(latency),
        }
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        let _ = self.wrk.kill();
        let _ = self.wrk.wait();
    }
}

impl Outcome {
    /// Returns the responses whose status is not 200.
    #[must_use]
    pub fn failures(&self) -> Vec<&Response> {
        self.responses.iter().filter(|response| response.status != 200).collect()
    }

    /// Reports the number of requests.
    ///
    /// # Panics
    ///
    /// Panics if any request failed.
    #[track_caller]
    pub fn assert_no_failures(&self, scenario: &str) {
        let failures = self.failures();
        let errors = self.socket_errors;
        let count = failures.len();
        let first = failures.first();
        assert!(
            count == 0 && errors == 0,
            "{scenario}: {errors} socket errors and {count} responses like {first:?}"
        );
        let total = self.responses.len();
        let latency_ms = self.latency_max_ms;
        crate::report::print(&format!(
            "{scenario}: 0 of {total} requests failed; the slowest took {latency_ms} ms"
        ));
    }
}

/// Returns the time in the unit of [`Response::at_ms`].
#[must_use]
pub fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |elapsed| elapsed.as_millis() as u64)
}
