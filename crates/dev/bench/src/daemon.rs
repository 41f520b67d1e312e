//! Runs the servers of other systems and calls their HTTP APIs.

use crate::control::{TIMEOUT, until};
use anyhow::{Context, anyhow, ensure};
use serde_json::Value;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tonic::Status;

/// Number of log lines that a startup error includes.
const LOG_LINES: usize = 10;
/// The command that installs the util-linux programs.
pub(crate) const INSTALL_UTIL_LINUX: &str = "apt-get install util-linux";

/// Fails with the command that installs `program` if it is not on `PATH`.
pub(crate) fn require(program: &str, install_command: &str) -> anyhow::Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_installed = std::env::split_paths(&path).any(|directory| directory.join(program).is_file());
    ensure!(is_installed, "{program} is not on PATH; install it with `{install_command}`");
    Ok(())
}

/// A process that is killed on drop, and by the kernel if the thread that started it exits.
pub(crate) struct Daemon {
    child: Child,
    log: PathBuf,
}

impl Daemon {
    /// Starts `command`, which is a program and its arguments, with its output in the file `log`.
    pub(crate) fn start(command: &[impl AsRef<OsStr>], log: PathBuf) -> anyhow::Result<Self> {
        let output = File::create(&log)?;
        let mut setpriv = Command::new("setpriv");
        setpriv.args(["--pdeathsig", "KILL"]).args(command).stdin(Stdio::null());
        let child = setpriv.stdout(output.try_clone()?).stderr(output).spawn();
        Ok(Self { child: child.context("failed to run setpriv")?, log })
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Blocks until the process has exited.
    pub(crate) fn wait(&mut self) {
        // An error means that the process has already been reaped.
        let _ = self.child.wait();
    }

    /// Polls until `is_ready` returns true. Errors count as false, because the server may not be listening yet.
    /// A timeout is reported with the end of the log.
    pub(crate) async fn until(
        &self,
        description: &str,
        is_ready: impl AsyncFn() -> anyhow::Result<bool>,
    ) -> anyhow::Result<()> {
        let wait = (TIMEOUT, Duration::from_millis(50));
        poll(description, wait, async || Ok(is_ready().await.unwrap_or(false))).await.map_err(|error| {
            let log = fs::read_to_string(&self.log).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            anyhow!(
                "{error}; the log ends with:\n{}",
                lines[lines.len().saturating_sub(LOG_LINES)..].join("\n")
            )
        })
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        // An error means that the process has already exited.
        let _ = self.child.kill();
        self.wait();
    }
}

/// Polls `condition` with the given time limit and interval until it holds. Any error ends the wait.
pub(crate) async fn poll(
    description: &str,
    wait: (Duration, Duration),
    mut condition: impl AsyncFnMut() -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    let condition = async || condition().await.map_err(|error| Status::internal(format!("{error:#}")));
    until(description, wait, condition).await.map(drop)
}

/// Returns an HTTP client that ignores proxy settings and trusts only `certificate`.
pub(crate) fn http_client(certificate: Option<reqwest::Certificate>) -> anyhow::Result<reqwest::Client> {
    // An error means that a provider is already installed.
    let _ = rustls::crypto::ring::default_provider().install_default();
    Ok(reqwest::Client::builder().no_proxy().tls_certs_only(certificate).timeout(TIMEOUT).build()?)
}

/// Sends a request and returns the body of a successful response.
pub(crate) async fn send(request: reqwest::RequestBuilder) -> anyhow::Result<String> {
    let response = request.send().await?;
    let status = response.status();
    let url = response.url().clone();
    let body = response.text().await?;
    ensure!(status.is_success(), "{url} returned {status}: {body}");
    Ok(body)
}

/// Sends a request and parses the body of a successful response as JSON.
pub(crate) async fn fetch_json(request: reqwest::RequestBuilder) -> anyhow::Result<Value> {
    Ok(serde_json::from_str(&send(request).await?)?)
}
