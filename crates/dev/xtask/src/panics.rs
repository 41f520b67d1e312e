//! What failed tests said when they failed, in few lines: the log of a long run shows it far above its end, among that of others.

/// Lines of a panic's message that are shown: with what was expected, and what there was.
const LINES_MAX: usize = 12;
/// Characters of each.
const LINE_MAX: usize = 300;

/// Each failed test of an output of `cargo test` without capture, followed by the message of its panic, indented.
#[must_use]
pub fn of_failed_tests(output: &[String]) -> Vec<String> {
    let failed = output.iter().filter_map(|line| line.strip_prefix("test ")?.strip_suffix(" ... FAILED"));
    let told = failed.flat_map(|test| {
        let begins = format!("thread '{test}' ");
        let at = output.iter().position(|line| line.starts_with(&begins) && line.contains(" panicked at "));
        let message = at.into_iter().flat_map(|at| {
            let place = output[at].split_once(" panicked at ").map_or("", |(_, place)| place);
            let lines = output[at + 1..].iter().take_while(|line| !ends(line)).take(LINES_MAX);
            std::iter::once(place).chain(lines.map(String::as_str))
        });
        let shown = message.map(|line| format!("    {}", line.chars().take(LINE_MAX).collect::<String>()));
        std::iter::once(test.to_owned()).chain(shown)
    });
    told.collect()
}

/// Whether a panic's message is over.
fn ends(line: &str) -> bool {
    line == "stack backtrace:" || line.starts_with("note: ") || line.starts_with("thread '")
}
