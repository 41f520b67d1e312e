//! What the README promises, read from its text so that CI cannot drift from it.

/// The command that the README gives for running the tests: the first line of a code block, or the first code span,
/// that begins with `cargo test`. Its words; `None` if there is none.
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
            // What follows `#` is said to the reader.
            let command = command.split('#').next().unwrap_or_default().trim();
            if command == "cargo test" || command.starts_with("cargo test ") {
                return Some(command.split_whitespace().map(Into::into).collect());
            }
        }
    }
    None
}
