//! Runs commands in sequence, logs their full output to files, and prints progress and a summary.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::PathBuf;
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

use crate::{counts, panics, stuck};
use parking_lot::Mutex;
use thiserror::Error;

/// Number of trailing output lines printed for a failed step. The full output is in its log file.
const SHOWN_LINES_MAX: usize = 150;
/// Default time without output after which a step is considered stuck. It is long because some steps run with
/// `--quiet` at the lowest priority.
const SILENCE_MAX: Duration = Duration::from_secs(40 * 60);

/// A named command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// Name used in the summary and for the log file.
    pub name: &'static str,
    /// The executable and its arguments.
    pub command: Vec<String>,
    /// Environment variables added to those of this process.
    pub env: Vec<(&'static str, &'static str)>,
    /// Time without output after which the step is considered stuck.
    pub silence_max: Duration,
}

impl Step {
    /// Creates a step from a command line, which is split at spaces.
    #[must_use]
    pub fn new(name: &'static str, command: &str) -> Self {
        Self::of(name, command.split(' ').map(Into::into).collect())
    }

    /// Creates a step from separate arguments, which may contain spaces.
    #[must_use]
    pub fn of(name: &'static str, command: Vec<String>) -> Self {
        Self { name, command, env: Vec::new(), silence_max: SILENCE_MAX }
    }
}

/// The reason a step failed.
#[derive(Debug, Error)]
pub enum StepError {
    /// The command exited with a failure status.
    #[error("{command} failed; see {} for the full output", log.display())]
    Failed { name: &'static str, command: String, log: PathBuf },
    /// The command stopped producing output and was killed.
    #[error("{command} produced no output for {} and was killed; see {} for the full output", format_duration(*silence), log.display())]
    Stuck { name: &'static str, command: String, silence: Duration, log: PathBuf },
    /// The command could not be run.
    #[error("failed to run {command}: {source}")]
    NotRun { name: &'static str, command: String, source: std::io::Error },
}

impl StepError {
    fn step(&self) -> &'static str {
        match self {
            Self::Failed { name, .. } | Self::Stuck { name, .. } | Self::NotRun { name, .. } => name,
        }
    }
}

/// Runs `steps` in order until one fails, then prints a summary. Returns whether all succeeded.
#[must_use]
pub fn run_all(title: &str, steps: &[Step]) -> bool {
    run_with_background(title, steps, &[])
}

/// Runs `steps` in order until one fails, then prints a summary. The steps in `background_steps` run
/// concurrently once the first test starts, because tests leave the CPU mostly idle. Returns whether all
/// steps succeeded.
#[must_use]
pub fn run_with_background(title: &str, steps: &[Step], background_steps: &[Step]) -> bool {
    let start = Instant::now();
    let report = Mutex::new(Report::default());
    let (tests_started, start_signal) = mpsc::channel();
    thread::scope(|scope| {
        let report = &report;
        // If no test ever starts, the sender is dropped and the background steps are skipped.
        scope.spawn(move || {
            if start_signal.recv().is_ok() {
                run_sequence(title, background_steps, report, None);
            }
        });
        run_sequence(title, steps, report, Some(tests_started));
    });
    let Report { times, mut skipped, failures, panics } = report.into_inner();
    println!("\n{title}: times: {}", times.join(", "));
    skipped.sort();
    skipped.dedup();
    for reason in &skipped {
        println!("{title}: skipped: {reason}");
    }
    if skipped.is_empty() {
        println!("{title}: nothing was skipped");
    }
    for line in &panics {
        println!("{title}: {line}");
    }
    let total = format_duration(start.elapsed());
    for error in &failures {
        println!("{title}: FAILED at {} after {total}: {error}", error.step());
    }
    if failures.is_empty() {
        println!("{title}: ok in {total}");
    }
    failures.is_empty()
}

/// Results collected for the final summary.
#[derive(Default)]
struct Report {
    times: Vec<String>,
    skipped: Vec<String>,
    failures: Vec<StepError>,
    /// Panic messages of the failed tests.
    panics: Vec<String>,
}

/// Runs `steps` in order until one fails. Signals `tests_started` when tests start.
fn run_sequence(title: &str, steps: &[Step], report: &Mutex<Report>, tests_started: Option<Sender<()>>) {
    for step in steps {
        println!("{title}: {} ({})", step.name, step.command.join(" "));
        let (start, mut step_report) = (Instant::now(), Report::default());
        let outcome = run(step, &mut step_report, tests_started.as_ref());
        let mut report = report.lock();
        report.times.push(format!("{} {}", step.name, format_duration(start.elapsed())));
        report.skipped.append(&mut step_report.skipped);
        report.panics.append(&mut step_report.panics);
        if let Err(error) = outcome {
            report.failures.push(error);
            return;
        }
    }
}

/// Runs one step and adds the skip reasons and panic messages of its tests to `report`.
fn run(step: &Step, report: &mut Report, tests_started: Option<&Sender<()>>) -> Result<(), StepError> {
    let command = step.command.join(" ");
    let not_run = |source| StepError::NotRun { name: step.name, command: command.clone(), source };
    let log_dir = crate::root().join("target").join("verify");
    let log = log_dir.join(format!("{}.log", step.name));
    let lines = (|| {
        std::fs::create_dir_all(&log_dir)?;
        capture(step, File::create(&log)?, &mut report.skipped, tests_started)
    })()
    .map_err(not_run)?;
    let Output { lines, outcome } = lines;
    if outcome == Outcome::Succeeded {
        return Ok(());
    }
    for line in lines.iter().skip(lines.len().saturating_sub(SHOWN_LINES_MAX)) {
        println!("  | {line}");
    }
    report.panics = panics::summarize_failed_tests(&lines);
    let name = step.name;
    Err(match outcome {
        Outcome::Stuck => StepError::Stuck { name, command, silence: step.silence_max, log },
        Outcome::Succeeded | Outcome::Failed => StepError::Failed { name, command, log },
    })
}

struct Output {
    lines: Vec<String>,
    outcome: Outcome,
}

#[derive(PartialEq, Eq)]
enum Outcome {
    Succeeded,
    Failed,
    Stuck,
}

fn capture(
    step: &Step,
    mut log: File,
    skipped: &mut Vec<String>,
    tests_started: Option<&Sender<()>>,
) -> std::io::Result<Output> {
    let [program, arguments @ ..] = step.command.as_slice() else {
        return Err(std::io::Error::other("the step has no command"));
    };
    let (reader, writer) = std::io::pipe()?;
    let mut child = {
        // Drop `command` after spawning so that only the child holds the pipe's write ends, and reading ends
        // when it exits.
        let mut command = Command::new(program);
        command.args(arguments).envs(step.env.iter().copied()).current_dir(crate::root());
        command.stdout(writer.try_clone()?).stderr(writer).spawn()?
    };
    let (line_sender, line_receiver) = mpsc::channel();
    // The thread exits when the pipe closes, or with this process if a stuck descendant keeps the pipe open.
    thread::spawn(move || BufReader::new(reader).split(b'\n').try_for_each(|line| line_sender.send(line)));
    let mut lines = Vec::new();
    loop {
        let line = match line_receiver.recv_timeout(step.silence_max) {
            Ok(line) => String::from_utf8_lossy(&line?).into_owned(),
            Err(RecvTimeoutError::Disconnected) => break,
            Err(RecvTimeoutError::Timeout) => {
                lines.push(format!(
                    "No output for {}. Processes still running:",
                    format_duration(step.silence_max)
                ));
                lines.extend(stuck::kill(child.id()));
                child.wait()?;
                return Ok(Output { lines, outcome: Outcome::Stuck });
            }
        };
        writeln!(log, "{line}")?;
        if let Some(reason) = skip_reason(&line) {
            skipped.push(reason.into());
        }
        if is_progress(&line) {
            // The receiver may already have been dropped.
            let _ = tests_started.map(|sender| sender.send(()));
            println!("  {}", line.trim());
        }
        lines.push(line);
    }
    let outcome = if child.wait()?.success() { Outcome::Succeeded } else { Outcome::Failed };
    Ok(Output { lines, outcome })
}

/// Returns the reason from a line such as `skipped: Docker is not running`, which a test prints if it cannot
/// run on this host.
#[must_use]
pub fn skip_reason(line: &str) -> Option<&str> {
    line.split_once("skipped: ").map(|(_, reason)| reason.trim()).filter(|reason| !reason.is_empty())
}

/// Returns whether `line` shows the progress of a long step.
fn is_progress(line: &str) -> bool {
    let line = line.trim_start();
    line.starts_with("Running ")
        || line.starts_with("test result:")
        || line.starts_with("Doc-tests ")
        || line.ends_with("... FAILED")
        || line.starts_with("FAILED ")
        || line.contains(counts::MARK)
}

/// Formats a duration, such as `9m22s` or `3.1s`.
fn format_duration(duration: Duration) -> String {
    match duration.as_secs() {
        seconds @ 60.. => format!("{}m{:02}s", seconds / 60, seconds % 60),
        _ => format!("{:.1}s", duration.as_secs_f64()),
    }
}
