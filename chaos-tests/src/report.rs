//! Prints measurements and notes directly to standard error, because the test harness captures `println!` in
//! passing tests.

use std::io::Write;
use std::time::Duration;

/// Prints a line that bypasses output capture.
pub fn print(line: &str) {
    let _ = writeln!(std::io::stderr().lock(), "{line}");
}

/// Prints the minimum, median and maximum of `times`, followed by all values.
pub fn distribution(label: &str, times: &[Duration]) {
    let mut sorted = times.to_vec();
    sorted.sort();
    let (Some(first), Some(last)) = (sorted.first(), sorted.last()) else { return };
    let all: Vec<String> = times.iter().map(|time| seconds(*time)).collect();
    print(&format!(
        "figure: {label}: min {} median {} max {} of {} ({})",
        seconds(*first),
        seconds(sorted[sorted.len() / 2]),
        seconds(*last),
        sorted.len(),
        all.join(" ")
    ));
}

/// Prints a single measured duration.
pub fn figure(label: &str, time: Duration) {
    print(&format!("figure: {label}: {}", seconds(time)));
}

fn seconds(time: Duration) -> String {
    format!("{:.2}s", time.as_secs_f64())
}
