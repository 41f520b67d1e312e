//! Figures of one kind as bars that begin at nought.

use super::{LEFT, PANEL, RIGHT, TOP, escaped};
use crate::measure::Measure;
use std::fmt::Write as _;

pub(super) const BARS_MAX: usize = 6;
/// A bar with its name above it.
const ROW: f64 = 34.0;

pub(super) fn panel(title: &str, unit: &str, bars: &[(&str, &Measure)]) -> String {
    let most = bars.iter().map(|(_, measure)| measure.value).fold(f64::MIN_POSITIVE, f64::max);
    let mut svg = format!("<text class=\"title\" x=\"{LEFT}\" y=\"16\">{}, {unit}</text>", escaped(title));
    for (row, (name, measure)) in (0_u8..).zip(bars) {
        let (y, width) = (TOP + f64::from(row) * ROW, measure.value / most * (PANEL.0 - LEFT - RIGHT));
        let aim = measure.aim.map(|aim| format!(" (aim {aim})")).unwrap_or_default();
        let _ = write!(svg, "<text x=\"{LEFT}\" y=\"{}\">{}{aim}</text>", y - 4.0, escaped(name));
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
