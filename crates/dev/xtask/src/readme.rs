//! Reads the test command from the README so that CI runs exactly the documented command.

/// Returns the words of the README's test command, which is the first code block line or code span that
/// starts with `cargo test`. Returns `None` if there is none.
#[must_use]
pub fn test_command(readme: &str) -> Option<Vec<String>> {
    let mut in_block = false;
    for line in readme.lines() {
        let line = line.trim();
        if line.starts_with("```") {
            in_block = !in_block;
            continue;
        }
        let candidates: Vec<&str> =
            if in_block { vec![line] } else { line.split('`').skip(1).step_by(2).collect() };
        for candidate in candidates {
            let command = candidate.strip_prefix("$ ").unwrap_or(candidate);
            // Strip a trailing shell comment.
            let command = command.split('#').next().unwrap_or_default().trim();
            if command == "cargo test" || command.starts_with("cargo test ") {
                return Some(command.split_whitespace().map(Into::into).collect());
            }
        }
    }
    None
}
