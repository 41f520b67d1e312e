//! Simulated exec commands, sufficient for testing the code that relays their streams.
//!
//! `echo WORD...` prints its arguments, `exit N` exits with code N, and `cat` echoes its input until that is
//! closed or a signal terminates it with 128 + the signal. Any other command is not found (127).

use barque_runtime::{ExecInput, ExecOutput, ExecSpec};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// Runs a simulated command to completion.
pub(super) async fn run(
    exec: ExecSpec,
    mut inputs: mpsc::Receiver<ExecInput>,
    outputs: mpsc::Sender<ExecOutput>,
    cancel: CancellationToken,
) {
    let words: Vec<&str> = exec.command.iter().map(String::as_str).collect();
    let exit_code = match words.as_slice() {
        ["exit", code] => code.parse().unwrap_or(1),
        ["echo", words @ ..] => {
            let text = format!("{}\n", words.join(" "));
            // A dropped session is not a failure of the command.
            let _ignored = outputs.send(ExecOutput::Stdout(text.into_bytes())).await;
            0
        }
        ["cat"] => tokio::select! {
            () = cancel.cancelled() => return,
            () = outputs.closed() => return,
            exit_code = cat(&mut inputs, &outputs) => exit_code,
        },
        _ => {
            let text = format!("{}: not found in this simulated container\n", words.first().unwrap_or(&""));
            let _ignored = outputs.send(ExecOutput::Stderr(text.into_bytes())).await;
            127
        }
    };
    let _ignored = outputs.send(ExecOutput::Exited { exit_code }).await;
}

async fn cat(inputs: &mut mpsc::Receiver<ExecInput>, outputs: &mpsc::Sender<ExecOutput>) -> i32 {
    while let Some(input) = inputs.recv().await {
        match input {
            ExecInput::Stdin(bytes) => {
                let _ignored = outputs.send(ExecOutput::Stdout(bytes)).await;
            }
            ExecInput::StdinEnd => return 0,
            ExecInput::Resize { .. } => {}
            ExecInput::Signal(signal) => return 128 + signal,
        }
    }
    0
}
