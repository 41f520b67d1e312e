//! Parses the table of faults and guarantees in `/chaos-tests/README.md`, runs its tests and prints a
//! summary.

use crate::report::print;
use anyhow::{Context, bail};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

const README: &str = include_str!("../README.md");
/// Heading of the section that contains the table.
const TITLE: &str = "## The scenarios";

/// A row of the table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scenario {
    /// The injected fault.
    pub fault: String,
    /// The guarantee that holds despite the fault.
    pub guarantee: String,
    /// The test that verifies it, as `file::name`.
    pub test: String,
}

/// Result of a scenario.
enum Outcome {
    Passed,
    Failed,
}

/// Returns all rows of the table.
///
/// # Panics
///
/// Panics if the README has no scenarios section.
#[must_use]
pub fn all() -> Vec<Scenario> {
    let rest = README.split_once(TITLE).expect("the README should have a scenarios section").1;
    let section = rest.split("\n## ").next().unwrap_or_default();
    let rows = section.lines().filter_map(|line| {
        let cells: Vec<&str> = line.strip_prefix("| ")?.strip_suffix(" |")?.split(" | ").collect();
        let [fault, guarantee, test] = cells.as_slice() else { return None };
        let test = test.strip_prefix('`')?.strip_suffix('`')?;
        Some(Scenario { fault: (*fault).into(), guarantee: (*guarantee).into(), test: test.into() })
    });
    rows.collect()
}

/// Sequentially runs the scenarios whose row contains every one of `parts`, including slow ones. Returns
/// whether at least one passed and none failed.
///
/// # Errors
///
/// Returns an error if no scenario matches or the tests cannot be built or started.
pub fn run(parts: &[String]) -> anyhow::Result<bool> {
    let has_all = |scenario: &Scenario| {
        let line = format!("{} {} {}", scenario.fault, scenario.guarantee, scenario.test);
        parts.iter().all(|part| line.contains(part.as_str()))
    };
    let selected: Vec<Scenario> = all().into_iter().filter(has_all).collect();
    if selected.is_empty() {
        bail!("no scenario matches: see the list in chaos-tests/README.md");
    }
    let suite = suite()?;
    let logs = suite.with_file_name("scenarios");
    fs::create_dir_all(&logs).with_context(|| logs.display().to_string())?;
    let started = Instant::now();
    let mut summary = Vec::new();
    let mut passed = 0;
    let mut failed = 0;
    for (number, scenario) in selected.iter().enumerate() {
        print(&format!("{} of {}: {}: {}", number + 1, selected.len(), scenario.fault, scenario.guarantee));
        let log = logs.join(format!("{}.log", scenario.test.replace("::", "-")));
        let (outcome, elapsed, figures) = run_test(&suite, &scenario.test, &log)?;
        let (status, remark) = match outcome {
            Outcome::Passed => (("ok", &mut passed), figures),
            Outcome::Failed => (("BROKEN", &mut failed), format!("see {}", log.display())),
        };
        *status.1 += 1;
        summary.push(format!("{:7} {:4.0} s  {}  {remark}", status.0, elapsed.as_secs_f64(), scenario.test));
    }
    println!("\n{}\n", summary.join("\n"));
    println!("{passed} passed, {failed} failed in {:.0} s", started.elapsed().as_secs_f64());
    Ok(failed == 0 && passed > 0)
}

/// Builds the test suite if necessary and returns its executable.
fn suite() -> anyhow::Result<PathBuf> {
    let mut cargo = crate::cargo::command();
    cargo.args(["test", "--quiet", "--package", "chaos-tests", "--test", "suite", "--no-run"]);
    cargo.arg("--message-format=json").stderr(std::process::Stdio::inherit());
    let output = cargo.output().context("failed to run cargo")?;
    let messages = String::from_utf8_lossy(&output.stdout).into_owned();
    let mut messages = messages.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let built = messages.find_map(|message| {
        let is_suite = message["target"]["name"] == "suite";
        message["executable"].as_str().filter(|_| is_suite).map(PathBuf::from)
    });
    built.context("failed to build the test suite")
}

fn run_test(suite: &Path, test: &str, log: &Path) -> anyhow::Result<(Outcome, Duration, String)> {
    let started = Instant::now();
    let mut command = Command::new(suite);
    command.args(["--exact", test, "--include-ignored", "--nocapture"]);
    let output = command.output().with_context(|| suite.display().to_string())?;
    let combined = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    fs::write(log, &combined).with_context(|| log.display().to_string())?;
    let after = |marker: &'static str| {
        combined.lines().filter_map(move |line| line.split_once(marker).map(|(_, rest)| rest))
    };
    let has_passed = output.status.success() && combined.contains("1 passed");
    let outcome = if has_passed { Outcome::Passed } else { Outcome::Failed };
    // Omit the individual samples of a distribution, which are in the log.
    let figures: Vec<&str> =
        after("figure: ").map(|figure| figure.split(" (").next().unwrap_or_default()).collect();
    Ok((outcome, started.elapsed(), figures.join("; ")))
}
