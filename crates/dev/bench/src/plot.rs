//! Plots measurements as SVG, one panel per subject. Series are drawn as log-log curves, whose slope is the
//! scaling exponent. Single values are drawn as bars.
//!
//! Names such as `writes: Barque` and `writes: etcd` share a panel. The plot supports light and dark themes.

mod bars;
pub(crate) mod ratios;

use crate::measure::{CLIENTS, Curve, Measure, curves};
use std::fmt::Write as _;

const PANELS_PER_ROW: usize = 2;
const PANEL: (f64, f64) = (450.0, 250.0);
/// Panel margins, for axis labels, titles and legends.
const LEFT: f64 = 62.0;
const RIGHT: f64 = 86.0;
const TOP: f64 = 44.0;
const BOTTOM: f64 = 40.0;
const LINES_MAX: usize = 4;

/// Colour-blind-safe line colours, for light and dark themes.
const COLOURS: [(&str, &str); LINES_MAX] =
    [("#0b62a8", "#6cb6f5"), ("#b84a00", "#f09a5b"), ("#00745a", "#4fc9a6"), ("#8a3f86", "#dd9ad9")];

fn style() -> String {
    let lines = |colour: fn(&(&'static str, &'static str)) -> &'static str| -> String {
        let rules = COLOURS.iter().map(colour).enumerate().map(|(index, colour)| {
            format!(".l{index} polyline{{stroke:{colour}}}.l{index} circle,.l{index} rect{{fill:{colour}}}")
        });
        rules.collect()
    };
    format!(
        "text{{font:11px system-ui,sans-serif;fill:#333}}.title{{font-weight:600}}.page{{fill:#fff}}.grid{{stroke:#ddd}}\
         polyline{{fill:none;stroke-width:2}}{}\
         @media(prefers-color-scheme:dark){{text{{fill:#ddd}}.page{{fill:#15181c}}.grid{{stroke:#3a3f46}}{}}}",
        lines(|pair| pair.0),
        lines(|pair| pair.1)
    )
}

/// A logarithmic axis.
struct Axis {
    from: f64,
    to: f64,
}

impl Axis {
    fn over(values: impl Iterator<Item = f64>) -> Self {
        let (min, max) = values
            .filter(|value| *value > 0.0)
            .fold((f64::MAX, f64::MIN_POSITIVE), |(min, max), value| (min.min(value), max.max(value)));
        // Pad a narrow range so that a flat line looks flat.
        let (from, to) = if max / min < 4.0 { (min / 2.0, max * 2.0) } else { (min / 1.2, max * 1.2) };
        Self { from, to }
    }

    /// Returns the relative position of `value` on the axis, from 0 to 1.
    fn position(&self, value: f64) -> f64 {
        (value.max(self.from) / self.from).ln() / (self.to / self.from).ln()
    }

    fn ticks(&self) -> Vec<f64> {
        let decades = |steps: &[f64]| -> Vec<f64> {
            let marks = (-6..9).flat_map(|power| steps.iter().map(move |step| step * 10_f64.powi(power)));
            marks.filter(|tick| (self.from..=self.to).contains(tick)).collect()
        };
        let marks = decades(&[1.0, 2.0, 5.0]);
        if marks.len() > 7 { decades(&[1.0]) } else { marks }
    }
}

/// Renders all measurements, grouped into panels.
pub(crate) fn svg(measures: &[Measure]) -> String {
    let curves = curves(measures);
    // A curve that is always zero cannot be drawn on a logarithmic axis.
    let lines = curves.iter().filter(|curve| curve.slope().is_some());
    let lines =
        grouped(lines.map(|curve| (curve.name.as_str(), (curve.unit, curve.dimension), curve)), LINES_MAX);
    let single = measures.iter().filter(|measure| curves.iter().all(|curve| curve.name != measure.name));
    let single =
        grouped(single.map(|measure| (measure.name.as_str(), measure.unit, measure)), bars::BARS_MAX);
    let mut panels: Vec<String> = lines.iter().map(|(title, _, lines)| panel(title, lines)).collect();
    panels.extend(single.iter().map(|(title, unit, bars)| bars::panel(title, unit, bars)));
    #[expect(clippy::cast_precision_loss, reason = "there are few panels")]
    let panel_origin = |number: usize| {
        ((number % PANELS_PER_ROW) as f64 * PANEL.0, (number / PANELS_PER_ROW) as f64 * PANEL.1)
    };
    let width = PANEL.0 * 2.0;
    let height = panel_origin(panels.len().div_ceil(PANELS_PER_ROW) * PANELS_PER_ROW).1;
    let mut svg = String::new();
    for (number, panel) in panels.iter().enumerate() {
        let (x, y) = panel_origin(number);
        let _ = writeln!(svg, "<g transform=\"translate({x} {y})\">{panel}</g>");
    }
    document(width, height, &svg)
}

/// Wraps `content` in an SVG document with the style sheet and a background.
fn document(width: f64, height: f64, content: &str) -> String {
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" width=\"{width}\" height=\"{height}\">\n\
         <style>{}</style>\n<rect class=\"page\" width=\"100%\" height=\"100%\"/>\n{content}</svg>\n",
        style()
    )
}

/// A panel's title, the key that its entries share, and its named entries.
type Group<'a, K, T> = (&'a str, K, Vec<(&'a str, T)>);

fn grouped<'a, K: PartialEq, T>(
    entries: impl Iterator<Item = (&'a str, K, T)>,
    count_max: usize,
) -> Vec<Group<'a, K, T>> {
    let mut groups: Vec<Group<'a, K, T>> = Vec::new();
    for (name, kind, entry) in entries {
        let (title, name) = name.rsplit_once(": ").unwrap_or((name, ""));
        match groups.iter_mut().find(|group| group.0 == title && group.1 == kind && group.2.len() < count_max)
        {
            Some((_, _, others)) => others.push((name, entry)),
            None => groups.push((title, kind, vec![(name, entry)])),
        }
    }
    groups
}

fn panel(title: &str, lines: &[(&str, &Curve)]) -> String {
    let points = || lines.iter().flat_map(|(_, curve)| curve.points.iter());
    let x_axis = Axis::over(points().map(|point| point.0));
    let y_axis = Axis::over(points().map(|point| point.1));
    let x = |value: f64| LEFT + x_axis.position(value) * (PANEL.0 - LEFT - RIGHT);
    let y = |value: f64| PANEL.1 - BOTTOM - y_axis.position(value) * (PANEL.1 - TOP - BOTTOM);
    let (unit, dimension) = lines.first().map(|(_, curve)| (curve.unit, curve.dimension)).unwrap_or_default();
    let mut svg = format!("<text class=\"title\" x=\"{LEFT}\" y=\"16\">{}, {unit}</text>", escaped(title));
    let bottom = PANEL.1 - BOTTOM;
    let right = PANEL.0 - RIGHT;
    for tick in y_axis.ticks() {
        let at = y(tick);
        let text = number(tick);
        let _ = write!(svg, "<path class=\"grid\" d=\"M{LEFT} {at:.1}H{right}\"/>");
        let _ =
            write!(svg, "<text x=\"{}\" y=\"{:.1}\" text-anchor=\"end\">{text}</text>", LEFT - 6.0, at + 4.0);
    }
    let mut sizes: Vec<f64> = points().map(|point| point.0).collect();
    sizes.sort_by(f64::total_cmp);
    sizes.dedup();
    for size in sizes {
        let at = x(size);
        let text = number(size);
        let _ = write!(svg, "<path class=\"grid\" d=\"M{at:.1} {TOP}V{bottom}\"/>");
        let _ =
            write!(svg, "<text x=\"{at:.1}\" y=\"{}\" text-anchor=\"middle\">{text}</text>", bottom + 15.0);
    }
    let _ = write!(svg, "<text x=\"{right}\" y=\"{}\" text-anchor=\"end\">{dimension}</text>", bottom + 31.0);
    let mut legend_x = LEFT;
    let mut slopes = Vec::new();
    for (index, (name, curve)) in lines.iter().enumerate() {
        let at: Vec<String> =
            curve.points.iter().map(|point| format!("{:.1},{:.1}", x(point.0), y(point.1))).collect();
        let _ = write!(svg, "<g class=\"l{index}\"><polyline points=\"{}\"/>", at.join(" "));
        for point in &curve.points {
            let _ = write!(svg, "<circle cx=\"{:.1}\" cy=\"{:.1}\" r=\"3\"/>", x(point.0), y(point.1));
        }
        if let Some((slope, last)) = curve.slope().zip(curve.points.last()).filter(|_| dimension != CLIENTS) {
            let at = reserve_label_position(&mut slopes, y(last.1) + 4.0);
            let _ = write!(svg, "<text x=\"{}\" y=\"{at:.1}\">slope {slope:.2}</text>", right + 4.0);
        }
        if !name.is_empty() {
            let _ = write!(svg, "<rect x=\"{legend_x}\" y=\"25\" width=\"9\" height=\"9\"/>");
            let _ = write!(svg, "<text x=\"{}\" y=\"34\">{}</text>", legend_x + 13.0, escaped(name));
            #[expect(clippy::cast_precision_loss, reason = "names are short")]
            let width = name.len() as f64 * 6.2 + 26.0;
            legend_x += width;
        }
        svg.push_str("</g>");
    }
    svg
}

/// Reserves the first free label position at or below `offset`.
fn reserve_label_position(taken: &mut Vec<f64>, mut at: f64) -> f64 {
    while taken.iter().any(|other| (other - at).abs() < 12.0) {
        at += 1.0;
    }
    taken.push(at);
    at
}

fn number(value: f64) -> String {
    match value {
        ..1.0 => format!("{value:.3}").trim_end_matches('0').to_owned(),
        1e6.. => format!("{} M", value / 1e6),
        1e4.. => format!("{} k", value / 1e3),
        _ => format!("{value}"),
    }
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn related_curves_share_a_panel() {
        let curve = |name: &str, unit| {
            [1, 256].map(|clients| Measure::new(name, 500.0, unit).with_size(clients, CLIENTS))
        };
        let svg =
            svg(&[curve("writes: Barque", "/s"), curve("writes: etcd", "/s"), curve("p99", "ms")].concat());
        assert_eq!(svg.matches("class=\"title\"").count(), 2, "{svg}");
        assert_eq!(svg.matches("<polyline").count(), 3, "{svg}");
        assert!(svg.contains(">etcd</text>") && svg.contains(">clients</text>"), "{svg}");
    }

    #[test]
    fn single_values_become_proportional_bars() {
        let svg = svg(&[
            Measure::new("failover: Barque", 500.0, "ms"),
            Measure::new("failover: etcd", 1000.0, "ms"),
        ]);
        assert_eq!(svg.matches("class=\"title\"").count(), 1, "{svg}");
        assert!(svg.contains("width=\"151.0\"") && svg.contains("width=\"302.0\""), "{svg}");
    }
}
