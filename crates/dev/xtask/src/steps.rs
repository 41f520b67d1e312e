//! Runs a command, logs its full output to a file, and kills it if it stops making progress.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use thiserror::Error;

use crate::stuck;

/// Number of trailing output lines printed for a failed step. The full output is in its log file.
const SHOWN_LINES_MAX: usize = 100;
/// Default time without output after which a step is considered stuck. It is long because some steps run with
/// `--quiet` at the lowest priority.
const SILENCE_MAX: Duration = Duration::from_secs(40 * 60);

/// A named command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// Name used in the summary and for the log file.
    pub name: String,
    /// The executable and its arguments.
    pub command: Vec<String>,
    /// Environment variables added to those of this process.
    pub env: Vec<(&'static str, OsString)>,
    /// The working directory.
    pub dir: PathBuf,
    /// Time without output after which the step is considered stuck.
    pub silence_max: Duration,
}

/// The reason a step failed.
#[derive(Debug, Error)]
pub enum StepError {
    /// The command exited with a failure status.
    #[error("see {} for the output", log.display())]
    Failed { log: PathBuf },
    /// The command stopped producing output and was killed.
    #[error("killed after {} without output; see {}", format_duration(*silence), log.display())]
    Stuck { silence: Duration, log: PathBuf },
    /// The command could not be started, or its output could not be logged.
    #[error("failed to run the command: {0}")]
    Io(#[from] io::Error),
}

/// The output and the result of a step.
#[derive(Debug)]
pub struct Finished {
    /// The lines of standard output and standard error, interleaved.
    pub lines: Vec<String>,
    /// Whether the command succeeded.
    pub result: Result<(), StepError>,
}

impl Step {
    /// Creates a step from a command line, which is split at spaces.
    #[must_use]
    pub fn new(name: &str, command: &str) -> Self {
        Self::of(name, command.split(' ').map(Into::into).collect())
    }

    /// Creates a step from separate arguments, which may contain spaces.
    #[must_use]
    pub fn of(name: &str, command: Vec<String>) -> Self {
        Self { name: name.to_owned(), command, env: Vec::new(), dir: crate::root(), silence_max: SILENCE_MAX }
    }

    /// Runs the command, and prints the end of its output if it fails. The log is `target/verify/NAME.log`.
    #[must_use]
    pub fn run(&self) -> Finished {
        let mut lines = Vec::new();
        let result = self.capture(&mut lines);

        if result.is_err() {
            let tail = &lines[lines.len().saturating_sub(SHOWN_LINES_MAX)..];
            println!("  | {}", tail.join("\n  | "));
        }
        Finished { lines, result }
    }

    fn capture(&self, lines: &mut Vec<String>) -> Result<(), StepError> {
        let log_dir = crate::root().join("target/verify");
        std::fs::create_dir_all(&log_dir)?;
        let log = log_dir.join(format!("{}.log", self.name.replace("::", "-")));
        let mut log_file = File::create(&log)?;

        let (mut child, output) = self.spawn()?;
        loop {
            match output.recv_timeout(self.silence_max) {
                Ok(line) => {
                    let line = String::from_utf8_lossy(&line?).into_owned();
                    writeln!(log_file, "{line}")?;
                    lines.push(line);
                }
                Err(RecvTimeoutError::Disconnected) => break,
                Err(RecvTimeoutError::Timeout) => {
                    lines.push("Processes still running:".to_owned());
                    lines.extend(stuck::kill(child.id()));
                    child.wait()?;
                    return Err(StepError::Stuck { silence: self.silence_max, log });
                }
            }
        }

        if child.wait()?.success() { Ok(()) } else { Err(StepError::Failed { log }) }
    }

    fn spawn(&self) -> io::Result<(Child, Receiver<io::Result<Vec<u8>>>)> {
        let [program, arguments @ ..] = self.command.as_slice() else {
            return Err(io::Error::other("the step has no command"));
        };

        let (reader, writer) = io::pipe()?;
        let child = Command::new(program)
            .args(arguments)
            .envs(self.env.iter().cloned())
            .current_dir(&self.dir)
            .stdin(Stdio::null())
            .stdout(writer.try_clone()?)
            .stderr(writer)
            .spawn()?;

        // The thread exits when the pipe closes, or with this process if a stuck descendant keeps the pipe open.
        let (sender, receiver) = mpsc::channel();
        thread::spawn(move || BufReader::new(reader).split(b'\n').try_for_each(|line| sender.send(line)));
        Ok((child, receiver))
    }
}

/// Runs `steps` in order until one fails. Returns whether all succeeded.
#[must_use]
pub fn run_all(title: &str, steps: &[Step]) -> bool {
    steps.iter().all(|step| {
        println!("{title}: {} ({})", step.name, step.command.join(" "));
        step.run().result.inspect_err(|error| println!("{title}: FAILED {}: {error}", step.name)).is_ok()
    })
}

/// Formats a duration, such as `9m22s` or `3.1s`.
pub(crate) fn format_duration(duration: Duration) -> String {
    match duration.as_secs() {
        seconds @ 60.. => format!("{}m{:02}s", seconds / 60, seconds % 60),
        _ => format!("{:.1}s", duration.as_secs_f64()),
    }
}
