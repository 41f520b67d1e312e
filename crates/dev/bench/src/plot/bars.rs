//! Draws related measurements as bars that start at zero.

use super::{LEFT, PANEL, RIGHT, TOP, escaped};
use crate::measure::Measure;
use std::fmt::Write as _;

pub(super) const BARS_MAX: usize = 6;
/// Height of a bar with its label.
const ROW: f64 = 34.0;

pub(super) fn panel(title: &str, unit: &str, bars: &[(&str, &Measure)]) -> String {
    let max_value = bars.iter().map(|(_, measure)| measure.value).fold(f64::MIN_POSITIVE, f64::max);
    let mut svg = format!("<text class=\"title\" x=\"{LEFT}\" y=\"16\">{}, {unit}</text>", escaped(title));
    for (row, (name, measure)) in (0_u8..).zip(bars) {
        let y = TOP + f64::from(row) * ROW;
        let width = measure.value / max_value * (PANEL.0 - LEFT - RIGHT);
        let target = measure.target.map(|target| format!(" (target {target})")).unwrap_or_default();
        let _ = write!(svg, "<text x=\"{LEFT}\" y=\"{}\">{}{target}</text>", y - 4.0, escaped(name));
        let _ = write!(
            svg,
            "<g class=\"l0\"><rect x=\"{LEFT}\" y=\"{y}\" width=\"{width:.1}\" height=\"12\"/></g>"
        );
        let _ = write!(
            svg,
            "<text x=\"{:.1}\" y=\"{}\">{}</text>",
            LEFT + width + 5.0,
            y + 10.0,
            measure.rounded()
        );
    }
    svg
}
