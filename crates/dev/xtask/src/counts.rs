//! Counts the instructions executed by the hot paths of the pure crates and compares them with a recorded
//! baseline. Unlike timings, the counts do not depend on host load, but they do change with the compiler
//! version.

use anyhow::{Context, bail};
use cargo_metadata::MetadataCommand;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

/// Path of the baseline file, relative to the workspace root.
const BASELINE_PATH: &str = "crates/dev/bench/counts.txt";
/// Arguments of the `hot_paths` example, each with a description that is also its key in the baseline file.
const PATHS: [(&str, &str); 3] = [
    ("life", "entries of one task: start, RUNNING, STOPPED"),
    ("place", "a place for one task among 100 instances"),
    ("plan", "a plan for a service of 50 tasks, nothing to do"),
];
/// Number of measured iterations. Subtracting a run of this many iterations from a run of twice as many
/// cancels out setup and teardown.
const ITERATIONS: u64 = 100;

/// Largest accepted increase over the baseline. It leaves room for the differences between compiler versions.
const INCREASE_PERCENT_MAX: u64 = 10;

/// Counts the instructions and returns a table that compares them with the baseline. If `record` is set,
/// saves the counts as the new baseline.
///
/// # Errors
///
/// Returns an error if the example fails to build, valgrind fails, the baseline cannot be written, or a count
/// exceeds its baseline by more than a tenth.
pub fn compare(root: &Path, record: bool) -> anyhow::Result<String> {
    let build_status = Command::new("cargo")
        .args(["build", "--quiet", "--release", "--package", "barque-reconcile", "--example", "hot_paths"])
        .current_dir(root)
        .status();
    if !build_status.is_ok_and(|status| status.success()) {
        bail!("failed to build the hot_paths example of barque-reconcile");
    }
    let metadata = MetadataCommand::new().current_dir(root).no_deps().exec();
    let target = metadata?.target_directory;
    let binary = target.join("release/examples/hot_paths");
    let baseline = std::fs::read_to_string(root.join(BASELINE_PATH)).unwrap_or_default();
    let baseline = parse_baseline(&baseline);

    let mut table = String::new();
    let mut recorded = String::new();
    let mut has_regressed = false;
    for (path, description) in PATHS {
        let count = |iterations| count_instructions(binary.as_std_path(), path, iterations);
        let current = count(2 * ITERATIONS)?.saturating_sub(count(ITERATIONS)?) / ITERATIONS;
        has_regressed |= baseline.get(description).is_none_or(|baseline| is_regression(*baseline, current));

        // Writing to a String cannot fail.
        let _ = writeln!(recorded, "{current} {description}");
        let _ = writeln!(
            table,
            "{current:>6} instructions ({}): {description}",
            format_change(baseline.get(description).copied(), current)
        );
    }
    if record {
        std::fs::write(root.join(BASELINE_PATH), recorded).context(BASELINE_PATH)?;
    } else if has_regressed {
        bail!(
            "a count exceeds its baseline; if that is intended, run `cargo xtask counts --record`\n{table}"
        );
    }
    Ok(table)
}

fn is_regression(baseline: u64, current: u64) -> bool {
    current * 100 > baseline * (100 + INCREASE_PERCENT_MAX)
}

fn parse_baseline(recorded: &str) -> BTreeMap<&str, u64> {
    let counts = recorded.lines().filter_map(|line| line.split_once(' '));
    counts.filter_map(|(count, description)| Some((description, count.parse().ok()?))).collect()
}

#[expect(clippy::cast_precision_loss, reason = "the percentage is only displayed")]
fn format_change(baseline: Option<u64>, current: u64) -> String {
    match baseline {
        Some(baseline) if baseline > 0 => {
            format!("{:+.1} %", (current as f64 / baseline as f64 - 1.0) * 100.0)
        }
        _ => "new".to_owned(),
    }
}

fn count_instructions(binary: &Path, path: &str, iterations: u64) -> anyhow::Result<u64> {
    let mut valgrind = Command::new("valgrind");
    valgrind.args(["--tool=callgrind", "--callgrind-out-file=/dev/null"]).arg(binary);
    let output = valgrind.args([path, &iterations.to_string()]).output();
    let output = output.context("failed to run valgrind (on Debian: apt-get install valgrind)")?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    parse_instruction_count(&stderr)
        .with_context(|| format!("valgrind reported no instruction count:\n{stderr}"))
}

/// Parses the instruction count from callgrind's summary line, `==123== Collected : 4567`.
fn parse_instruction_count(stderr: &str) -> Option<u64> {
    stderr.lines().find_map(|line| line.split_once("Collected :")?.1.trim().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compares_counts_with_baseline() {
        let recorded = parse_baseline("200 a life\n7 a plan\n");
        assert_eq!(recorded.get("a life"), Some(&200));
        assert_eq!(format_change(recorded.get("a life").copied(), 190), "-5.0 %");
        assert_eq!(format_change(recorded.get("a place").copied(), 190), "new");
        assert!(!is_regression(200, 220));
        assert!(is_regression(200, 221));
        assert_eq!(parse_instruction_count("==7== \n==7== Collected : 4567\n"), Some(4567));
        assert_eq!(parse_instruction_count("valgrind: no such file"), None);
    }
}
