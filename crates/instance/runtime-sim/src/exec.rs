//! Simulated exec commands and health checks.
//!
//! `echo WORD...` prints its arguments, `exit N` exits with code N, `true` and `false` exit with 0 and 1,
//! `sleep S` waits, and `cat` echoes its input until that is closed or a signal terminates it with 128 + the
//! signal. `sh -c SCRIPT` runs these commands, joined by `;`, `&&` and `||`.
//!
//! A simulated container stands for a working application, so any other program succeeds without running, and
//! so does a script from the point at which it calls one. `curl -f URL || exit 1` is therefore healthy.

use barque_runtime::{ExecInput, ExecOutput, ExecSpec};
use std::ops::ControlFlow;
use std::time::Duration;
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
    let script = match words.as_slice() {
        [shell, "-c", script, ..] if matches!(file_name(shell), "sh" | "bash" | "ash") => Some(pad(script)),
        _ => None,
    };
    let commands = script.as_deref().map_or_else(|| vec![(";", words)], parse_script);
    let exit_code = tokio::select! {
        () = cancel.cancelled() => return,
        () = outputs.closed() => return,
        exit_code = run_list(&commands, &mut inputs, &outputs) => exit_code,
    };
    // A dropped session is not a failure of the command.
    let _ignored = outputs.send(ExecOutput::Exited { exit_code }).await;
}

fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

/// Surrounds the list operators with spaces.
fn pad(script: &str) -> String {
    script.replace([';', '\n'], " ; ").replace("&&", " && ").replace("||", " || ")
}

/// Splits a padded script into commands, each with the operator before it.
fn parse_script(script: &str) -> Vec<(&str, Vec<&str>)> {
    let mut commands = vec![(";", Vec::new())];
    for word in script.split_whitespace() {
        if matches!(word, ";" | "&&" | "||") {
            commands.push((word, Vec::new()));
        } else if let Some((_, words)) = commands.last_mut() {
            words.push(word);
        }
    }
    commands
}

async fn run_list(
    commands: &[(&str, Vec<&str>)],
    inputs: &mut mpsc::Receiver<ExecInput>,
    outputs: &mpsc::Sender<ExecOutput>,
) -> i32 {
    let mut status = 0;
    for (operator, words) in commands {
        let is_skipped = *operator == if status == 0 { "||" } else { "&&" };
        let Some((program, arguments)) = words.split_first().filter(|_| !is_skipped) else { continue };
        match run_program(program, arguments, inputs, outputs).await {
            ControlFlow::Continue(exit_code) => status = exit_code,
            ControlFlow::Break(exit_code) => return exit_code,
        }
    }
    status
}

/// Returns the exit code, as `Break` if it also ends the script.
async fn run_program(
    program: &str,
    arguments: &[&str],
    inputs: &mut mpsc::Receiver<ExecInput>,
    outputs: &mpsc::Sender<ExecOutput>,
) -> ControlFlow<i32, i32> {
    ControlFlow::Continue(match (file_name(program), arguments) {
        ("exit", [code]) => return ControlFlow::Break(code.parse().unwrap_or(1)),
        ("true", _) => 0,
        ("false", _) => 1,
        ("cat", []) => cat(inputs, outputs).await,
        ("echo", words) => {
            let text = format!("{}\n", words.join(" "));
            let _ignored = outputs.send(ExecOutput::Stdout(text.into_bytes())).await;
            0
        }
        ("sleep", [seconds]) => {
            let duration = seconds.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
            tokio::time::sleep(duration.unwrap_or_default()).await;
            i32::from(duration.is_none())
        }
        _ => {
            let text = format!("{program}: not run, because this container is simulated\n");
            let _ignored = outputs.send(ExecOutput::Stderr(text.into_bytes())).await;
            return ControlFlow::Break(0);
        }
    })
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

#[cfg(test)]
mod tests {
    use super::*;

    async fn exit_code(command: &[&str]) -> i32 {
        let exec = ExecSpec {
            command: command.iter().map(|word| (*word).to_owned()).collect(),
            ..ExecSpec::default()
        };
        let (_input, inputs) = mpsc::channel(1);
        let (outputs, mut output) = mpsc::channel(8);
        run(exec, inputs, outputs, CancellationToken::new()).await;
        loop {
            if let ExecOutput::Exited { exit_code } = output.recv().await.unwrap() {
                return exit_code;
            }
        }
    }

    #[tokio::test]
    async fn usual_health_checks_pass_and_explicit_failures_fail() {
        for (script, expected) in [
            ("exit 0", 0),
            ("curl -f http://localhost/ || exit 1", 0),
            ("wget -qO- localhost:80/health | grep -q ok||exit 1", 0),
            ("if ! pg_isready; then echo down; exit 1; fi", 0),
            ("cat /tmp/healthy", 0),
            ("echo ok || exit 1", 0),
            ("exit 1", 1),
            ("/bin/false", 1),
            ("false && exit 0 || exit 3", 3),
            ("sleep 0; echo down;exit 2;", 2),
        ] {
            assert_eq!(exit_code(&["/bin/sh", "-c", script]).await, expected, "{script}");
        }
        assert_eq!(exit_code(&["/app/healthcheck", "--port", "80"]).await, 0);
        assert_eq!(exit_code(&["false"]).await, 1);
    }
}
