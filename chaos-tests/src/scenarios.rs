//! Faults and what is promised under them: the table in `/chaos-tests/README.md`, and a run of all of it with a verdict of one page.

use crate::report::say;
use anyhow::{Context, bail};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

const PAGE: &str = include_str!("../README.md");
/// Where the table is.
const TITLE: &str = "## The scenarios";

/// A line of the table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scenario {
    /// What happens.
    pub fault: String,
    /// What holds nevertheless.
    pub promise: String,
    /// The test that shows it: `file::name`.
    pub test: String,
}

/// How a scenario went.
enum Verdict {
    Holds,
    Broken,
    /// With what this machine lacks.
    Skipped(String),
}

/// All of the table.
///
/// # Panics
/// If the page has none.
#[must_use]
pub fn all() -> Vec<Scenario> {
    let below = PAGE.split_once(TITLE).expect("the page has the scenarios").1;
    let section = below.split("\n## ").next().unwrap_or_default();
    let rows = section.lines().filter_map(|line| {
        let cells: Vec<&str> = line.strip_prefix("| ")?.strip_suffix(" |")?.split(" | ").collect();
        let [fault, promise, test] = cells.as_slice() else { return None };
        let test = test.strip_prefix('`')?.strip_suffix('`')?;
        Some(Scenario { fault: (*fault).into(), promise: (*promise).into(), test: test.into() })
    });
    rows.collect()
}

/// Runs those whose line contains every one of `parts`, one after the other, the long ones too. Tells whether all hold.
///
/// # Errors
/// Why the tests cannot be run.
pub fn run(parts: &[String]) -> anyhow::Result<bool> {
    let has_all = |scenario: &Scenario| {
        let line = format!("{} {} {}", scenario.fault, scenario.promise, scenario.test);
        parts.iter().all(|part| line.contains(part.as_str()))
    };
    let chosen: Vec<Scenario> = all().into_iter().filter(has_all).collect();
    if chosen.is_empty() {
        bail!("no scenario is called so: chaos-tests/README.md lists them");
    }
    let suite = suite()?;
    let logs = suite.with_file_name("scenarios");
    fs::create_dir_all(&logs).with_context(|| logs.display().to_string())?;
    let (begun, mut page) = (Instant::now(), Vec::new());
    let (mut held, mut broken, mut skipped) = (0, 0, 0);
    for (number, scenario) in chosen.iter().enumerate() {
        say(&format!("{} of {}: {}: {}", number + 1, chosen.len(), scenario.fault, scenario.promise));
        let log = logs.join(format!("{}.log", scenario.test.replace("::", "-")));
        let (verdict, took, figures) = attempt(&suite, &scenario.test, &log)?;
        let (word, remark) = match verdict {
            Verdict::Holds => (("ok", &mut held), figures),
            Verdict::Broken => (("BROKEN", &mut broken), format!("see {}", log.display())),
            Verdict::Skipped(why) => (("skipped", &mut skipped), why),
        };
        *word.1 += 1;
        page.push(format!("{:7} {:4.0} s  {}  {remark}", word.0, took.as_secs_f64(), scenario.test));
    }
    println!("\n{}\n", page.join("\n"));
    println!(
        "{held} hold, {broken} are broken, {skipped} skipped, in {:.0} s",
        begun.elapsed().as_secs_f64()
    );
    Ok(broken == 0 && held > 0)
}

/// The program with the tests, which cargo builds if it must.
fn suite() -> anyhow::Result<PathBuf> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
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

fn attempt(suite: &Path, test: &str, log: &Path) -> anyhow::Result<(Verdict, Duration, String)> {
    let begun = Instant::now();
    let mut command = Command::new(suite);
    command.args(["--exact", test, "--include-ignored", "--nocapture"]);
    let output = command.output().with_context(|| suite.display().to_string())?;
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    fs::write(log, &said).with_context(|| log.display().to_string())?;
    let after =
        |word: &'static str| said.lines().filter_map(move |line| line.split_once(word).map(|(_, rest)| rest));
    let verdict = match after("skipped: ").next() {
        _ if !output.status.success() || !said.contains("1 passed") => Verdict::Broken,
        Some(why) => Verdict::Skipped(why.to_owned()),
        None => Verdict::Holds,
    };
    // Single times of a distribution are in the log.
    let figures: Vec<&str> =
        after("figure: ").map(|figure| figure.split(" (").next().unwrap_or_default()).collect();
    Ok((verdict, begun.elapsed(), figures.join("; ")))
}
