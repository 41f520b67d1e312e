//! Another program in the part of this one, until it has shown that it reaches whom it must.

use super::{Part, TO_TRY, Update};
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

/// What a program on trial says on standard output when it has been accepted.
const WELCOME: &str = "in session";
/// How long it may take to stop after that.
const STOP_TIME_MAX: Duration = Duration::from_secs(20);

/// Says that this process was accepted, to who has it on trial.
pub(crate) fn pass() {
    // If nobody listens any more, this process is told to stop.
    let _ = writeln!(std::io::stdout(), "{WELCOME}");
}

/// Lets the new program have this part until it has reached whom it must, and ends it then.
///
/// # Errors
/// Why it does not come to that.
pub(crate) async fn run(part: Part, update: &Update, stop: &CancellationToken) -> Result<(), TrialError> {
    // Its input is ours to end, whatever ours is.
    let arguments = std::env::args_os().skip(1).filter(|word| word != "--stop-with-stdin");
    let mut command = Command::new(&update.file);
    command.args(arguments).arg("--on-trial").env_remove(part.outcome).env_remove(TO_TRY);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().map_err(TrialError::Spawn)?;
    let outcome = tokio::select! {
        outcome = tokio::time::timeout(part.time_max, welcome(&mut child, part.whom)) => match outcome {
            Ok(outcome) => outcome,
            Err(_) => Err(TrialError::Timeout { peer: part.whom, seconds: part.time_max.as_secs() }),
        },
        () = stop.cancelled() => Err(TrialError::Cancelled),
    };
    drop(child.stdin.take());
    if tokio::time::timeout(STOP_TIME_MAX, child.wait()).await.is_err() {
        child.kill().await.map_err(TrialError::Kill)?;
    }
    outcome
}

async fn welcome(child: &mut Child, peer: &'static str) -> Result<(), TrialError> {
    let Some(output) = child.stdout.take() else { return Err(TrialError::Exited { peer }) };
    let mut lines = BufReader::new(output).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        if line == WELCOME {
            return Ok(());
        }
    }
    Err(TrialError::Exited { peer })
}
