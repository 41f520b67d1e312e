//! Runs a new binary in this process's role until it proves that it can reach its peers.

use super::{TRIAL_BINARY_VARIABLE, TrialRole, Update};
use crate::systemd;
use std::io::Write;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio_util::sync::CancellationToken;

/// A new binary failed its trial run.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TrialError {
    #[error("failed to start the new binary: {0}")]
    Spawn(#[source] std::io::Error),
    #[error("the new binary exited before it reached {peer}")]
    Exited { peer: &'static str },
    #[error("the new binary did not reach {peer} within {seconds} s")]
    Timeout { peer: &'static str, seconds: u64 },
    #[error("the trial run was cancelled by a shutdown")]
    Cancelled,
    #[error("failed to stop the trial run: {0}")]
    Kill(#[source] std::io::Error),
}

/// Line that the binary under trial prints on standard output once its peers have accepted it.
const PASSED_LINE: &str = "in session";
/// Time that the trial process has to exit afterwards.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// Reports to the parent process that the trial has passed.
pub(crate) fn report_passed() {
    // If the parent is gone, standard input closes and this process stops.
    let _ = writeln!(std::io::stdout(), "{PASSED_LINE}");
}

/// Runs the new binary until it has reached its peer, then stops it.
///
/// # Errors
///
/// Returns an error if the binary cannot be started, exits early, times out or cannot be stopped, or if
/// `stop` is cancelled.
pub(crate) async fn run(
    role: TrialRole,
    update: &Update,
    stop: &CancellationToken,
) -> Result<(), TrialError> {
    // `--on-trial` already stops the child when its standard input closes.
    let arguments = std::env::args_os().skip(1).filter(|argument| argument != "--stop-with-stdin");
    let mut command = Command::new(&update.file);
    command
        .args(arguments)
        .arg("--on-trial")
        .env_remove(role.outcome_variable)
        .env_remove(TRIAL_BINARY_VARIABLE);
    systemd::detach(command.as_std_mut());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().map_err(TrialError::Spawn)?;
    let outcome = tokio::select! {
        outcome = tokio::time::timeout(role.timeout, wait_until_passed(&mut child, role.peer)) => match outcome {
            Ok(outcome) => outcome,
            Err(_) => Err(TrialError::Timeout { peer: role.peer, seconds: role.timeout.as_secs() }),
        },
        () = stop.cancelled() => Err(TrialError::Cancelled),
    };
    drop(child.stdin.take());
    if tokio::time::timeout(STOP_TIMEOUT, child.wait()).await.is_err() {
        child.kill().await.map_err(TrialError::Kill)?;
    }
    outcome
}

async fn wait_until_passed(child: &mut Child, peer: &'static str) -> Result<(), TrialError> {
    let Some(output) = child.stdout.take() else { return Err(TrialError::Exited { peer }) };
    let mut lines = BufReader::new(output).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        if line == PASSED_LINE {
            return Ok(());
        }
    }
    Err(TrialError::Exited { peer })
}
