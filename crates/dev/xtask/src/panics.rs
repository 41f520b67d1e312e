//! Extracts the panic messages of failed tests, which are otherwise buried in the interleaved output of a
//! long run.

/// Maximum number of lines shown per panic message, enough for the expected and actual values.
const LINES_MAX: usize = 12;
/// Maximum number of characters shown per line.
const LINE_CHARS_MAX: usize = 300;

/// Returns the name of each failed test in uncaptured `cargo test` output, followed by its indented panic
/// message.
#[must_use]
pub fn summarize_failed_tests(output: &[String]) -> Vec<String> {
    let failed = output.iter().filter_map(|line| line.strip_prefix("test ")?.strip_suffix(" ... FAILED"));
    let summary = failed.flat_map(|test| {
        let prefix = format!("thread '{test}' ");
        let index =
            output.iter().position(|line| line.starts_with(&prefix) && line.contains(" panicked at "));
        let message = index.into_iter().flat_map(|index| {
            let location = output[index].split_once(" panicked at ").map_or("", |(_, location)| location);
            let lines = output[index + 1..].iter().take_while(|line| !is_message_end(line)).take(LINES_MAX);
            std::iter::once(location).chain(lines.map(String::as_str))
        });
        let indented =
            message.map(|line| format!("    {}", line.chars().take(LINE_CHARS_MAX).collect::<String>()));
        std::iter::once(test.to_owned()).chain(indented)
    });
    summary.collect()
}

/// Returns whether `line` marks the end of a panic message.
fn is_message_end(line: &str) -> bool {
    line == "stack backtrace:" || line.starts_with("note: ") || line.starts_with("thread '")
}
