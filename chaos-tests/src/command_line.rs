//! Runs the `barque` CLI against an installation.

use crate::command_timeout::CommandTimeout;
use crate::{Installation, binary};
use serde_json::Value;
use std::process::{Command, Output, Stdio};

/// Returns a `barque` command configured with the installation's endpoints and identity.
#[must_use]
pub fn command(installation: &Installation) -> Command {
    let mut command = Command::new(binary::path());
    let file = installation.file();
    command.env("BARQUE_ENDPOINT", file.grpc.join(",")).stdin(Stdio::null());
    command.envs(file.identity.map(|identity| ("BARQUE_IDENTITY", identity)));
    command
}

/// Runs `barque ARGUMENTS`.
///
/// # Panics
///
/// Panics if the binary cannot be started.
#[must_use]
pub fn run(installation: &Installation, arguments: &[&str]) -> Output {
    command(installation).args(arguments).output_with_timeout().expect("barque should start")
}

/// The exit code of `barque status` if the installation is degraded.
pub const DEGRADED: i32 = 3;

/// Runs `barque ARGUMENTS` and returns its standard output. `barque status` may report a degraded installation.
///
/// # Panics
///
/// Panics if the command fails.
pub fn text(installation: &Installation, arguments: &[&str]) -> String {
    let output = run(installation, arguments);
    let error = String::from_utf8_lossy(&output.stderr);
    let is_degraded = arguments.first() == Some(&"status") && output.status.code() == Some(DEGRADED);
    assert!(output.status.success() || is_degraded, "barque {} failed: {error}", arguments.join(" "));
    String::from_utf8(output.stdout).expect("the output should be UTF-8")
}

/// Runs `barque ARGUMENTS -o json` and parses the output.
///
/// # Panics
///
/// Panics if the command fails.
pub fn json(installation: &Installation, arguments: &[&str]) -> Value {
    // Arguments after `--` are not parsed by barque.
    let end = arguments.iter().position(|argument| *argument == "--").unwrap_or(arguments.len());
    let text = text(installation, &[&arguments[..end], &["-o", "json"], &arguments[end..]].concat());
    serde_json::from_str(&text).expect("-o json prints JSON")
}

/// Runs `barque ARGUMENTS`, expecting failure, and returns its standard error.
///
/// # Panics
///
/// Panics if the command succeeds.
pub fn failure(installation: &Installation, arguments: &[&str]) -> String {
    let output = run(installation, arguments);
    assert!(!output.status.success(), "barque {} unexpectedly succeeded", arguments.join(" "));
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Lets the masters use upstream registries and OpenID Connect providers on loopback.
///
/// # Panics
///
/// Panics if the setting cannot be changed.
pub fn allow_loopback(installation: &Installation) {
    let config = installation.data_dir().join("masters/master-1.toml").display().to_string();
    text(installation, &["config", "set", "outbound_networks=['127.0.0.0/8']", "--config", &config]);
}
