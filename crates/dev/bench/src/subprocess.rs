//! Runs external commands.

use crate::control::TIMEOUT;
use anyhow::anyhow;
use std::process::Stdio;
use tokio::process::Command;
use tokio::time::timeout;

/// Runs a program to completion. Its standard error is returned if it fails.
pub(crate) async fn run_command(program: &str, arguments: &[&str]) -> anyhow::Result<()> {
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
    let output = timeout(TIMEOUT, command.kill_on_drop(true).output()).await;
    let output = output.map_err(|_| anyhow!("{program} timed out after {TIMEOUT:?}"))?;
    let output = output.map_err(|error| anyhow!("failed to run {program}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    Err(anyhow!("{program}: {}", String::from_utf8_lossy(&output.stderr).trim()))
}
