//! Runs external commands.

use crate::control::PATIENCE;
use anyhow::anyhow;
use std::process::Stdio;
use tokio::process::Command;
use tokio::time::timeout;

/// Runs a program to its end; what it says counts only if it fails.
pub(crate) async fn said(program: &str, arguments: &[&str]) -> anyhow::Result<()> {
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
    let output = timeout(PATIENCE, command.kill_on_drop(true).output()).await;
    let output = output.map_err(|_| anyhow!("{program} has not ended within {PATIENCE:?}"))?;
    let output = output.map_err(|error| anyhow!("cannot run {program}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    Err(anyhow!("{program}: {}", String::from_utf8_lossy(&output.stderr).trim()))
}
