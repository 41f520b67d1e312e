//! Periods on a common time axis.

use askama::Template;

use crate::ui::Tone;

/// The width of a momentary event, in percent.
const WIDTH_MIN: f64 = 0.5;

#[derive(Template)]
#[template(path = "pages/timeline.html")]
pub(crate) struct Timeline {
    duration_ms: u64,
    rows: Vec<(String, Vec<Span>)>,
}

/// Positions are in percent.
struct Span {
    x: f64,
    width: f64,
    tone: Tone,
    title: String,
}

/// Formats milliseconds as `1.5 s`.
pub(crate) fn seconds(ms: u64) -> String {
    format!("{:.1} s", ms as f64 / 1000.0)
}

impl Timeline {
    pub(crate) fn new(duration_ms: u64) -> Self {
        Self { duration_ms: duration_ms.max(1000), rows: Vec::new() }
    }

    /// Adds a row of periods, each with its start and end in milliseconds. Later ones cover earlier ones.
    pub(crate) fn push(&mut self, label: &str, spans: impl IntoIterator<Item = (u64, u64, Tone)>) {
        let percent = |ms: u64| (ms as f64 * 100.0 / self.duration_ms as f64).min(100.0);
        let span = |(start_ms, end_ms, tone)| Span {
            x: percent(start_ms).min(100.0 - WIDTH_MIN),
            width: (percent(end_ms) - percent(start_ms)).max(WIDTH_MIN),
            tone,
            title: format!("{} to {}", seconds(start_ms), seconds(end_ms)),
        };

        let spans = spans.into_iter().map(span).collect();
        self.rows.push((label.to_owned(), spans));
    }

    fn ticks(&self) -> [String; 3] {
        [0, self.duration_ms / 2, self.duration_ms].map(seconds)
    }
}
