//! Parses tables of calls. Each call is a line with a name and an input, followed by an indented line with
//! the expected outcome. Lines that start with `#` are comments.

/// Prefix of the outcome lines.
const INDENT: &str = "    ";

fn is_call(line: &str) -> bool {
    !line.is_empty() && !line.starts_with('#') && !line.starts_with(INDENT)
}

/// Returns the name and input of each call.
///
/// # Panics
///
/// Panics if a call has no input.
pub(super) fn calls(table: &'static str) -> Vec<(&'static str, &'static str)> {
    table.lines().filter(|line| is_call(line)).map(|line| line.split_once(' ').expect(line)).collect()
}

/// Returns the table with its outcome lines replaced by `outcomes`, for comparison with the original.
pub(super) fn with_outcomes(table: &str, outcomes: Vec<String>) -> String {
    let mut outcomes = outcomes.into_iter();
    let mut lines = Vec::new();
    for line in table.lines().filter(|line| !line.starts_with(INDENT)) {
        lines.push(line.to_owned());
        if is_call(line) {
            let outcome = outcomes.next().unwrap_or_default();
            lines.push(format!("{INDENT}{}", outcome.replace('\n', "\\n")));
        }
    }
    lines.join("\n") + "\n"
}
