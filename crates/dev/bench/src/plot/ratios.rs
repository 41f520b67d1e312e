//! Draws the summary: one bar per comparison, from parity to Barque's ratio on a logarithmic axis.

use super::{Axis, document, escaped, number};
use crate::measure::rounded;
use crate::summary::{Comparison, by_peer};
use std::fmt::Write as _;

const WIDTH: f64 = 960.0;
const MARGIN: f64 = 16.0;
/// Right edges of the two value columns.
const BARQUE_COLUMN: f64 = 388.0;
const PEER_COLUMN: f64 = 480.0;
/// Horizontal extent of the axis.
const LEFT: f64 = 510.0;
const RIGHT: f64 = WIDTH - MARGIN;
const TOP: f64 = 56.0;
const ROW: f64 = 21.0;

pub(crate) fn svg(comparisons: &[Comparison]) -> String {
    // The padding leaves room for the labels, and shows the losing side even if it is empty.
    let extent = comparisons.iter().flat_map(|row| [row.ratio() / 1.4, row.ratio() * 1.4]);
    let axis = Axis::over(extent.chain([0.5, 2.0]));
    let x = |ratio: f64| LEFT + axis.position(ratio) * (RIGHT - LEFT);
    let parity = x(1.0);
    let mut y = TOP - ROW / 2.0;
    let mut rows = String::new();
    for (peer, comparisons) in by_peer(comparisons) {
        y += ROW * 1.4;
        let peer = escaped(peer);
        rows += &text("title", MARGIN, y, "start", &format!("Compared with {peer}"));
        rows += &text("title", BARQUE_COLUMN, y, "end", "Barque");
        rows += &text("title", PEER_COLUMN, y, "end", &peer);
        for row in comparisons {
            y += ROW;
            rows += &text("", MARGIN, y, "start", &escaped(&row.subject));
            rows += &text("", BARQUE_COLUMN, y, "end", &escaped(&row.quantity(row.barque_value)));
            rows += &text("", PEER_COLUMN, y, "end", &escaped(&row.quantity(row.peer_value)));
            let end = x(row.ratio());
            let (class, label_x, anchor) =
                if row.ratio() < 1.0 { ("l1", end - 4.0, "end") } else { ("l0", end + 4.0, "start") };
            let left = end.min(parity);
            let top = y - 10.0;
            let width = (end - parity).abs();
            let _ = write!(
                rows,
                "<g class=\"{class}\"><rect x=\"{left:.1}\" y=\"{top:.1}\" width=\"{width:.1}\" height=\"12\"/></g>"
            );
            rows += &text("", label_x, y, anchor, &format!("{}×", rounded(row.ratio())));
            rows.push('\n');
        }
    }
    let bottom = y + ROW / 2.0;
    let mut svg = text("title", MARGIN, 24.0, "start", "Barque relative to other systems on the same host");
    svg += &text("", MARGIN, 42.0, "start", "Rates are Barque / peer; times and memory are peer / Barque.");
    svg += &text("", parity - 6.0, TOP - 14.0, "end", "← Barque loses");
    svg += &text("", parity + 6.0, TOP - 14.0, "start", "Barque wins →");
    for tick in axis.ticks() {
        let _ = write!(svg, "<path class=\"grid\" d=\"M{:.1} {TOP}V{bottom:.1}\"/>", x(tick));
        svg += &text("", x(tick), bottom + 15.0, "middle", &format!("{}×", number(tick)));
    }
    svg += &text("", RIGHT, bottom + 32.0, "end", "ratio, logarithmic scale");
    let _ = writeln!(svg, "\n{rows}<path stroke=\"#888\" d=\"M{parity:.1} {}V{bottom:.1}\"/>", TOP - 24.0);
    document(WIDTH, (bottom + 44.0).ceil(), &svg)
}

fn text(class: &str, x: f64, y: f64, anchor: &str, content: &str) -> String {
    format!("<text class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"{anchor}\">{content}</text>")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reciprocal_ratios_have_equal_bars_on_opposite_sides() {
        let row = |barque_value| Comparison {
            subject: "start".to_owned(),
            unit: "s".to_owned(),
            barque_value,
            peer: "Nomad".to_owned(),
            peer_value: 4.0,
        };
        let svg = svg(&[row(1.0), row(16.0)]);
        let bar = |class: &str| {
            let (_, attributes) = svg.split_once(&format!("<g class=\"{class}\"><rect ")).unwrap();
            let attribute = |index| attributes.split('"').nth(index).unwrap().parse::<f64>().unwrap();
            (attribute(1), attribute(5))
        };
        let (win_x, win_width) = bar("l0");
        let (loss_x, loss_width) = bar("l1");
        assert!(win_width > 50.0 && (win_width - loss_width).abs() < 0.2, "{svg}");
        assert!((loss_x + loss_width - win_x).abs() < 0.2, "{svg}");
    }
}
