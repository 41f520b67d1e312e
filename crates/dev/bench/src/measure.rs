//! A figure, and how figures are shown.

use crate::load::{largest, median};
use crate::sitting::Sitting;
use serde_json::json;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// What callers are counted as.
pub(crate) const CLIENTS: &str = "clients";

/// One figure.
#[derive(Debug, Clone)]
pub(crate) struct Measure {
    pub(crate) name: String,
    pub(crate) value: f64,
    pub(crate) unit: &'static str,
    /// What we want: at least so much of a rate, at most so much of a time.
    pub(crate) aim: Option<f64>,
    /// What it was measured with more and less of, if that was so.
    pub(crate) size: Option<Size>,
}

/// How much of something there was: 5 000 instances, 64 clients.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Size {
    pub(crate) count: f64,
    pub(crate) of: &'static str,
}

impl Measure {
    pub(crate) fn new(name: impl Into<String>, value: f64, unit: &'static str) -> Self {
        Self { name: name.into(), value, unit, aim: None, size: None }
    }

    pub(crate) fn aiming_at(self, aim: f64) -> Self {
        Self { aim: Some(aim), ..self }
    }

    pub(crate) fn with(self, count: impl Into<f64>, of: &'static str) -> Self {
        Self { size: Some(Size { count: count.into(), of }), ..self }
    }

    /// The value with as many digits as mean something.
    pub(crate) fn rounded(&self) -> String {
        let digits = usize::from(self.value < 10.0) + usize::from(self.value < 100.0);
        format!("{:.digits$}", self.value)
    }

    fn label(&self) -> String {
        match self.size {
            Some(Size { count, of }) => format!("{}, {count} {of}", self.name),
            None => self.name.clone(),
        }
    }
}

/// One figure for each that was measured in several rounds: the median, and of what must never happen the most.
pub(crate) fn medians(rounds: Vec<Measure>) -> Vec<Measure> {
    let mut figures: Vec<(Measure, Vec<f64>)> = Vec::new();
    for measure in rounds {
        let value = measure.value;
        match figures.iter_mut().find(|(known, _)| (&known.name, known.size) == (&measure.name, measure.size))
        {
            Some((_, values)) => values.push(value),
            None => figures.push((measure, vec![value])),
        }
    }
    let one = |(measure, values): (Measure, Vec<f64>)| {
        let value = if measure.aim == Some(0.0) { largest(values) } else { median(values) };
        Measure { value, ..measure }
    };
    figures.into_iter().map(one).collect()
}

/// The same figure for several sizes.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Curve {
    pub(crate) name: String,
    pub(crate) unit: &'static str,
    pub(crate) of: &'static str,
    /// Size and value, in the order of sizes.
    pub(crate) points: Vec<(f64, f64)>,
}

impl Curve {
    /// The power of the size that the value grows with: 0 if it stays the same, 1 if it doubles with the size.
    pub(crate) fn slope(&self) -> Option<f64> {
        let logarithms = self.points.iter().filter(|(size, value)| *size > 0.0 && *value > 0.0);
        let logarithms: Vec<(f64, f64)> = logarithms.map(|(size, value)| (size.ln(), value.ln())).collect();
        #[expect(clippy::cast_precision_loss, reason = "a curve has some points")]
        let count = logarithms.len() as f64;
        let mean = |part: fn(&(f64, f64)) -> f64| logarithms.iter().map(part).sum::<f64>() / count;
        let (x, y) = (mean(|point| point.0), mean(|point| point.1));
        let across: f64 = logarithms.iter().map(|point| (point.0 - x).powi(2)).sum();
        let along: f64 = logarithms.iter().map(|point| (point.0 - x) * (point.1 - y)).sum();
        (across > 0.0).then(|| along / across)
    }
}

/// What was measured for more than one size, in the order in which it was measured first.
pub(crate) fn curves(measures: &[Measure]) -> Vec<Curve> {
    let mut curves: Vec<Curve> = Vec::new();
    let mut places: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    for measure in measures {
        let Some(Size { count, of }) = measure.size else { continue };
        let place = *places.entry((&measure.name, of)).or_insert_with(|| {
            let (name, unit) = (measure.name.clone(), measure.unit);
            curves.push(Curve { name, unit, of, points: Vec::new() });
            curves.len() - 1
        });
        curves[place].points.push((count, measure.value));
    }
    for curve in &mut curves {
        curve.points.sort_by(|a, b| a.0.total_cmp(&b.0));
    }
    curves.retain(|curve| curve.points.len() > 1);
    curves
}

/// For people.
pub(crate) fn table(measures: &[Measure]) -> String {
    let width = measures.iter().map(|measure| measure.label().len()).max().unwrap_or_default();
    let mut text = String::new();
    for measure in measures {
        let aim = measure.aim.map(|aim| format!("   aim {aim}")).unwrap_or_default();
        let (label, value, unit) = (measure.label(), measure.rounded(), measure.unit);
        // Writing to a String cannot fail.
        let _ = writeln!(text, "{label:width$}  {value:>10} {unit}{aim}");
    }
    // More clients are more load, not a larger installation.
    for curve in curves(measures).iter().filter(|curve| curve.of != CLIENTS) {
        let Some(slope) = curve.slope() else { continue };
        let _ = writeln!(text, "{}: grows with the power {slope:.2} of {}", curve.name, curve.of);
    }
    text
}

/// For machines.
pub(crate) fn json(sitting: &Sitting, measures: &[Measure]) -> String {
    let each = |measure: &Measure| {
        let mut value =
            json!({ "name": measure.name, "value": measure.value, "unit": measure.unit, "aim": measure.aim });
        if let Some(Size { count, of }) = measure.size {
            value[of] = json!(count);
        }
        value
    };
    let measures: Vec<_> = measures.iter().map(each).collect();
    format!("{:#}\n", json!({ "sitting": sitting, "measures": measures }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn good_rounds_hide_no_loss() {
        let round = |value: f64| {
            let took = |size: f64| Measure::new("took", value * size, "s").with(size, "tasks");
            [took(1.0), took(10.0), Measure::new("lost", value, "").aiming_at(0.0)]
        };
        let figures = medians([7.0, 0.0, 2.0].into_iter().flat_map(round).collect());
        assert_eq!(figures.iter().map(|figure| figure.value).collect::<Vec<_>>(), [2.0, 20.0, 7.0]);
    }

    #[test]
    fn a_curve_knows_how_it_grows() {
        let square = |size: f64| Measure::new("cost", size * size * 3.0, "s").with(size, "tasks");
        let measures = [square(100.0), Measure::new("alone", 1.0, "s"), square(10.0), square(1000.0)];
        let curves = curves(&measures);
        assert_eq!(curves.len(), 1);
        assert_eq!(curves[0].points[0], (10.0, 300.0));
        let slope = curves[0].slope().unwrap();
        assert!((slope - 2.0).abs() < 1e-9, "{slope}");
    }
}
