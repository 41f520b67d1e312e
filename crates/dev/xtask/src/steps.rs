//! Runs commands one after the other, keeps their whole output in files, and shows people what matters of it.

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

/// How much of a failed step's output is shown; the rest is in its file.
const SHOWN_LINES_MAX: usize = 150;
/// A step that says nothing for so long is stuck. Some are told to say nothing at all while they go well, at the lowest priority.
const SILENCE_MAX: Duration = Duration::from_secs(40 * 60);

/// One command with a name that people know it by.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// The name in the summary, and of the file with its output.
    pub name: &'static str,
    /// The program and its arguments.
    pub command: Vec<String>,
    /// Variables it gets besides those of this process.
    pub env: Vec<(&'static str, &'static str)>,
    /// After how much silence it counts as stuck.
    pub silence_max: Duration,
}

impl Step {
    /// A command in words that spaces part.
    #[must_use]
    pub fn new(name: &'static str, command: &str) -> Self {
        Self::of(name, command.split(' ').map(Into::into).collect())
    }

    /// A command in words that may have spaces in them.
    #[must_use]
    pub fn of(name: &'static str, command: Vec<String>) -> Self {
        Self { name, command, env: Vec::new(), silence_max: SILENCE_MAX }
    }
}

/// Why the steps did not all succeed.
#[derive(Debug, Error)]
pub enum StepError {
    /// A step ended with a failure.
    #[error("{command} failed; its whole output is in {}", log.display())]
    Failed { name: &'static str, command: String, log: PathBuf },
    /// A step said nothing any more, and was killed.
    #[error("{command} has said nothing for {} and was killed; its whole output is in {}", readable(*silence), log.display())]
    Stuck { name: &'static str, command: String, silence: Duration, log: PathBuf },
    /// A step could not be run.
    #[error("{command} could not be run: {source}")]
    NotRun { name: &'static str, command: String, source: std::io::Error },
}

impl StepError {
    fn step(&self) -> &'static str {
        match self {
            Self::Failed { name, .. } | Self::Stuck { name, .. } | Self::NotRun { name, .. } => name,
        }
    }
}

/// Runs all steps until one fails. The last line says how it went; returns whether it went well.
#[must_use]
pub fn run_all(title: &str, steps: &[Step]) -> bool {
    run_beside(title, steps, &[])
}

/// Runs all steps until one fails, and from the first test on, which leaves much of the processor idle, those of `beside`.
/// The last line says how it went; returns whether it went well.
#[must_use]
pub fn run_beside(title: &str, steps: &[Step], beside: &[Step]) -> bool {
    let begun = Instant::now();
    let report = Mutex::new(Report::default());
    let (tests_run, may_begin) = mpsc::channel();
    thread::scope(|scope| {
        let report = &report;
        // Without a first test the sender is dropped, and nothing is left to do beside it.
        scope.spawn(move || {
            if may_begin.recv().is_ok() {
                run_lane(title, beside, report, None);
            }
        });
        run_lane(title, steps, report, Some(tests_run));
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
    let total = readable(begun.elapsed());
    for error in &failures {
        println!("{title}: FAILED at {} after {total}: {error}", error.step());
    }
    if failures.is_empty() {
        println!("{title}: ok in {total}");
    }
    failures.is_empty()
}

/// What is said at the end.
#[derive(Default)]
struct Report {
    times: Vec<String>,
    skipped: Vec<String>,
    failures: Vec<StepError>,
    /// Why tests failed.
    panics: Vec<String>,
}

/// Runs steps one after the other until one fails; tells `tests_run` when tests do.
fn run_lane(title: &str, steps: &[Step], report: &Mutex<Report>, tests_run: Option<Sender<()>>) {
    for step in steps {
        println!("{title}: {} ({})", step.name, step.command.join(" "));
        let (begun, mut own) = (Instant::now(), Report::default());
        let outcome = run(step, &mut own, tests_run.as_ref());
        let mut report = report.lock();
        report.times.push(format!("{} {}", step.name, readable(begun.elapsed())));
        report.skipped.append(&mut own.skipped);
        report.panics.append(&mut own.panics);
        if let Err(error) = outcome {
            report.failures.push(error);
            return;
        }
    }
}

/// Runs one step. What tests said of themselves is added to `report`.
fn run(step: &Step, report: &mut Report, tests_run: Option<&Sender<()>>) -> Result<(), StepError> {
    let command = step.command.join(" ");
    let not_run = |source| StepError::NotRun { name: step.name, command: command.clone(), source };
    let folder = crate::root().join("target").join("verify");
    let log = folder.join(format!("{}.log", step.name));
    let lines = (|| {
        std::fs::create_dir_all(&folder)?;
        capture(step, File::create(&log)?, &mut report.skipped, tests_run)
    })()
    .map_err(not_run)?;
    let Output { lines, end } = lines;
    if end == End::Succeeded {
        return Ok(());
    }
    for line in lines.iter().skip(lines.len().saturating_sub(SHOWN_LINES_MAX)) {
        println!("  | {line}");
    }
    report.panics = panics::of_failed_tests(&lines);
    let name = step.name;
    Err(match end {
        End::Stuck => StepError::Stuck { name, command, silence: step.silence_max, log },
        End::Succeeded | End::Failed => StepError::Failed { name, command, log },
    })
}

struct Output {
    lines: Vec<String>,
    end: End,
}

#[derive(PartialEq, Eq)]
enum End {
    Succeeded,
    Failed,
    Stuck,
}

fn capture(
    step: &Step,
    mut log: File,
    skipped: &mut Vec<String>,
    tests_run: Option<&Sender<()>>,
) -> std::io::Result<Output> {
    let [program, arguments @ ..] = step.command.as_slice() else {
        return Err(std::io::Error::other("the step has no command"));
    };
    let (reader, writer) = std::io::pipe()?;
    let mut child = {
        // Both ends of the pipe are with the child alone, so that reading ends when it does.
        let mut command = Command::new(program);
        command.args(arguments).envs(step.env.iter().copied()).current_dir(crate::root());
        command.stdout(writer.try_clone()?).stderr(writer).spawn()?
    };
    let (heard, said) = mpsc::channel();
    // Ends with the pipe, or with this process if something that was stuck keeps it open.
    thread::spawn(move || BufReader::new(reader).split(b'\n').try_for_each(|line| heard.send(line)));
    let mut lines = Vec::new();
    loop {
        let line = match said.recv_timeout(step.silence_max) {
            Ok(line) => String::from_utf8_lossy(&line?).into_owned(),
            Err(RecvTimeoutError::Disconnected) => break,
            Err(RecvTimeoutError::Timeout) => {
                lines.push(format!("Nothing was said for {}. What ran then:", readable(step.silence_max)));
                lines.extend(stuck::kill(child.id()));
                child.wait()?;
                return Ok(Output { lines, end: End::Stuck });
            }
        };
        writeln!(log, "{line}")?;
        if let Some(reason) = skip_reason(&line) {
            skipped.push(reason.into());
        }
        if is_progress(&line) {
            // Nobody may listen any more, or yet.
            let _ = tests_run.map(|listener| listener.send(()));
            println!("  {}", line.trim());
        }
        lines.push(line);
    }
    let end = if child.wait()?.success() { End::Succeeded } else { End::Failed };
    Ok(Output { lines, end })
}

/// What a test says when it cannot run here: `skipped: no Docker Engine answers`.
#[must_use]
pub fn skip_reason(line: &str) -> Option<&str> {
    line.split_once("skipped: ").map(|(_, reason)| reason.trim()).filter(|reason| !reason.is_empty())
}

/// Lines that show that a long step lives and how far it is.
fn is_progress(line: &str) -> bool {
    let line = line.trim_start();
    line.starts_with("Running ")
        || line.starts_with("test result:")
        || line.starts_with("Doc-tests ")
        || line.ends_with("... FAILED")
        || line.starts_with("FAILED ")
        || line.contains(counts::MARK)
}

/// `9m22s`, `3.1s`.
fn readable(duration: Duration) -> String {
    match duration.as_secs() {
        seconds @ 60.. => format!("{}m{:02}s", seconds / 60, seconds % 60),
        _ => format!("{:.1}s", duration.as_secs_f64()),
    }
}
