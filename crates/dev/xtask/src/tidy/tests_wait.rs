//! Tests wait for conditions. A sleep is either too short (the test is flaky) or too long (everybody waits).

use super::size::test_lines;
use super::source_file::SourceFile;
use crate::Finding;

/// What stands in the comment above the one kind of sleep that is allowed: between two looks at a condition.
pub const MARK: &str = "polls:";

const SLEEPS: [&str; 2] = ["sleep(", "sleep_until("];

/// No sleeping in tests and in the harness of the chaos tests, but for a primitive that polls a condition and says so.
#[must_use]
pub fn check(file: &SourceFile) -> Vec<Finding> {
    if !file.is_rust() {
        return Vec::new();
    }
    let is_harness = file.path.starts_with("chaos-tests/");
    let lines: Vec<&str> = file.text.lines().collect();
    let sleeps = (0..).zip(test_lines(file)).filter(|(position, is_test)| {
        (*is_test || is_harness) && lines.get(*position).is_some_and(|line| calls_sleep(line))
    });
    let message = "sleeps: wait until a condition holds; a primitive that looks again after a pause says \
                   `// polls: WHAT` in the line above";
    sleeps
        .filter(|(position, _)| !is_marked(&lines, *position))
        .map(|(position, _)| Finding::new(&file.path, position + 1, message))
        .collect()
}

fn calls_sleep(line: &str) -> bool {
    let line = line.trim_start();
    if line.starts_with("//") || line.contains("fn sleep") {
        return false;
    }
    let is_call = |position: usize| {
        let before = line.get(..position).and_then(|before| before.chars().next_back());
        !before.is_some_and(|before| before.is_alphanumeric() || "_.\"'`".contains(before))
    };
    SLEEPS.iter().any(|sleep| line.match_indices(sleep).any(|(position, _)| is_call(position)))
}

/// Whether the comment right above the line, of any length, holds the mark.
fn is_marked(lines: &[&str], position: usize) -> bool {
    lines
        .iter()
        .take(position)
        .rev()
        .take_while(|line| line.trim_start().starts_with("//"))
        .any(|line| line.contains(MARK))
}
