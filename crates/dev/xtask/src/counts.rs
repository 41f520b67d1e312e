//! Instructions that the hot paths of the pure crates take, beside those that were recorded. Unlike times they are the same on a busy
//! machine; another compiler changes them.

use anyhow::{Context, bail};
use cargo_metadata::MetadataCommand;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

/// Where the counts are recorded.
const RECORDED: &str = "crates/dev/bench/counts.txt";
/// What `hot_paths` is told, and what it does then.
const PATHS: [(&str, &str); 3] = [
    ("life", "entries of one task: start, RUNNING, STOPPED"),
    ("place", "a place for one task among 100 instances"),
    ("plan", "a plan for a service of 50 tasks, nothing to do"),
];
/// The difference between two runs is what so many times take: what comes before and after is the same in both.
const TIMES: u64 = 100;

/// In each line of the table.
pub(crate) const MARK: &str = " instructions ";

/// Whether there is what it takes to count.
#[must_use]
pub fn can_count() -> bool {
    Command::new("valgrind").arg("--version").output().is_ok_and(|output| output.status.success())
}

/// Counts, and answers with a table. With `record` it is what the next ones are compared with.
///
/// # Errors
/// What is missing or went wrong, in words.
pub fn compare(root: &Path, record: bool) -> anyhow::Result<String> {
    let built = Command::new("cargo")
        .args(["build", "--quiet", "--release", "--package", "barque-reconcile", "--example", "hot_paths"])
        .current_dir(root)
        .status();
    if !built.is_ok_and(|status| status.success()) {
        bail!("the example hot_paths of barque-reconcile cannot be built");
    }
    let metadata = MetadataCommand::new().current_dir(root).no_deps().exec();
    let target = metadata?.target_directory;
    let program = target.join("release/examples/hot_paths");
    let before = std::fs::read_to_string(root.join(RECORDED)).unwrap_or_default();
    let before = read(&before);
    let (mut table, mut recorded) = (String::new(), String::new());
    for (path, words) in PATHS {
        let count = |times| instructions(program.as_std_path(), path, times);
        let now = count(2 * TIMES)?.saturating_sub(count(TIMES)?) / TIMES;
        // Writing to a String cannot fail.
        let _ = writeln!(recorded, "{now} {words}");
        let _ = writeln!(table, "{now:>6}{MARK}({}): {words}", difference(before.get(words).copied(), now));
    }
    if record {
        std::fs::write(root.join(RECORDED), recorded).context(RECORDED)?;
    }
    Ok(table)
}

fn read(recorded: &str) -> BTreeMap<&str, u64> {
    let counts = recorded.lines().filter_map(|line| line.split_once(' '));
    counts.filter_map(|(count, words)| Some((words, count.parse().ok()?))).collect()
}

#[expect(clippy::cast_precision_loss, reason = "it is for people")]
fn difference(before: Option<u64>, now: u64) -> String {
    match before {
        Some(before) if before > 0 => format!("{:+.1} %", (now as f64 / before as f64 - 1.0) * 100.0),
        _ => "new".to_owned(),
    }
}

fn instructions(program: &Path, path: &str, times: u64) -> anyhow::Result<u64> {
    let mut valgrind = Command::new("valgrind");
    valgrind.args(["--tool=callgrind", "--callgrind-out-file=/dev/null"]).arg(program);
    let output = valgrind.args([path, &times.to_string()]).output();
    let output = output.context("failed to run valgrind (on Debian: apt-get install valgrind)")?;
    let said = String::from_utf8_lossy(&output.stderr);
    collected(&said).with_context(|| format!("valgrind counted nothing:\n{said}"))
}

/// What callgrind says at its end: `==123== Collected : 4567`.
fn collected(said: &str) -> Option<u64> {
    said.lines().find_map(|line| line.split_once("Collected :")?.1.trim().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_compared_with_those_that_were_recorded() {
        let recorded = read("200 a life\n7 a plan\n");
        assert_eq!(recorded.get("a life"), Some(&200));
        assert_eq!(difference(recorded.get("a life").copied(), 190), "-5.0 %");
        assert_eq!(difference(recorded.get("a place").copied(), 190), "new");
        assert_eq!(collected("==7== \n==7== Collected : 4567\n"), Some(4567));
        assert_eq!(collected("valgrind: no such file"), None);
    }
}
