//! Measurements and their output formats.

use crate::load::{largest, median};
use crate::run_info::RunInfo;
use crate::summary::comparisons;
use serde_json::json;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// Dimension name for the number of clients.
pub(crate) const CLIENTS: &str = "clients";

/// A single measurement.
#[derive(Debug, Clone)]
pub(crate) struct Measure {
    pub(crate) name: String,
    pub(crate) value: f64,
    pub(crate) unit: &'static str,
    /// Target value: a minimum for rates, a maximum for times.
    pub(crate) target: Option<f64>,
    /// The scaled parameter, if the measurement is part of a series.
    pub(crate) size: Option<Size>,
    /// The system that the summary compares this measurement with.
    pub(crate) peer: Option<&'static str>,
}

/// A parameter value, such as 5 000 instances or 64 clients.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Size {
    pub(crate) count: f64,
    pub(crate) dimension: &'static str,
}

impl Measure {
    pub(crate) fn new(name: impl Into<String>, value: f64, unit: &'static str) -> Self {
        Self { name: name.into(), value, unit, target: None, size: None, peer: None }
    }

    pub(crate) fn with_target(self, target: f64) -> Self {
        Self { target: Some(target), ..self }
    }

    pub(crate) fn with_size(self, count: impl Into<f64>, dimension: &'static str) -> Self {
        Self { size: Some(Size { count: count.into(), dimension }), ..self }
    }

    /// Adds a measurement named `SUBJECT: Barque` to the summary, beside the one named `SUBJECT: {peer}`.
    pub(crate) fn compared_with(self, peer: &'static str) -> Self {
        Self { peer: Some(peer), ..self }
    }

    /// Appends the name of the measured system, giving `SUBJECT: SYSTEM`.
    pub(crate) fn of(self, system: &str) -> Self {
        Self { name: format!("{}: {system}", self.name), ..self }
    }

    pub(crate) fn rounded(&self) -> String {
        rounded(self.value)
    }

    /// Returns the name with the size.
    pub(crate) fn label(&self) -> String {
        match self.size {
            Some(Size { count: 1.0, dimension: CLIENTS }) => format!("{}, 1 client", self.name),
            Some(Size { count, dimension }) => format!("{}, {count} {dimension}", self.name),
            None => self.name.clone(),
        }
    }
}

/// Formats a value with about three significant digits.
pub(crate) fn rounded(value: f64) -> String {
    let digits =
        usize::from(value < 0.1 && value > 0.0) + usize::from(value < 10.0) + usize::from(value < 100.0);
    format!("{value:.digits$}")
}

/// Aggregates rounds into one value per measurement: the median, or the maximum if the target is zero.
pub(crate) fn medians(rounds: Vec<Measure>) -> Vec<Measure> {
    let mut figures: Vec<(Measure, Vec<f64>)> = Vec::new();
    for measure in rounds {
        let value = measure.value;
        match figures
            .iter_mut()
            .find(|(existing, _)| (&existing.name, existing.size) == (&measure.name, measure.size))
        {
            Some((_, values)) => values.push(value),
            None => figures.push((measure, vec![value])),
        }
    }
    let aggregate = |(measure, values): (Measure, Vec<f64>)| {
        let value = if measure.target == Some(0.0) { largest(values) } else { median(values) };
        Measure { value, ..measure }
    };
    figures.into_iter().map(aggregate).collect()
}

/// One measurement across several sizes.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Curve {
    pub(crate) name: String,
    pub(crate) unit: &'static str,
    pub(crate) dimension: &'static str,
    /// (size, value) pairs, sorted by size.
    pub(crate) points: Vec<(f64, f64)>,
}

impl Curve {
    /// Returns the scaling exponent from a log-log fit: 0 for constant, 1 for linear growth.
    pub(crate) fn slope(&self) -> Option<f64> {
        let logarithms = self.points.iter().filter(|(size, value)| *size > 0.0 && *value > 0.0);
        let logarithms: Vec<(f64, f64)> = logarithms.map(|(size, value)| (size.ln(), value.ln())).collect();
        #[expect(clippy::cast_precision_loss, reason = "a curve has few points")]
        let count = logarithms.len() as f64;
        let mean = |part: fn(&(f64, f64)) -> f64| logarithms.iter().map(part).sum::<f64>() / count;
        let x = mean(|point| point.0);
        let y = mean(|point| point.1);
        let variance: f64 = logarithms.iter().map(|point| (point.0 - x).powi(2)).sum();
        let covariance: f64 = logarithms.iter().map(|point| (point.0 - x) * (point.1 - y)).sum();
        (variance > 0.0).then(|| covariance / variance)
    }
}

/// Returns the curves of measurements with more than one size, in order of first appearance.
pub(crate) fn curves(measures: &[Measure]) -> Vec<Curve> {
    let mut curves: Vec<Curve> = Vec::new();
    let mut indices: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    for measure in measures {
        let Some(Size { count, dimension }) = measure.size else { continue };
        let index = *indices.entry((&measure.name, dimension)).or_insert_with(|| {
            let name = measure.name.clone();
            let unit = measure.unit;
            curves.push(Curve { name, unit, dimension, points: Vec::new() });
            curves.len() - 1
        });
        curves[index].points.push((count, measure.value));
    }
    for curve in &mut curves {
        curve.points.sort_by(|a, b| a.0.total_cmp(&b.0));
    }
    curves.retain(|curve| curve.points.len() > 1);
    curves
}

/// Formats the measurements as a text table.
pub(crate) fn table(measures: &[Measure]) -> String {
    let width = measures.iter().map(|measure| measure.label().len()).max().unwrap_or_default();
    let mut text = String::new();
    for measure in measures {
        let target = measure.target.map(|target| format!("   target {target}")).unwrap_or_default();
        let label = measure.label();
        let value = measure.rounded();
        let unit = measure.unit;
        // Writing to a String cannot fail.
        let _ = writeln!(text, "{label:width$}  {value:>10} {unit}{target}");
    }
    // The client count scales the load, not the installation.
    for curve in curves(measures).iter().filter(|curve| curve.dimension != CLIENTS) {
        let Some(slope) = curve.slope() else { continue };
        let _ = writeln!(text, "{}: scaling exponent {slope:.2} in {}", curve.name, curve.dimension);
    }
    text
}

/// Formats the measurements as JSON.
pub(crate) fn json(run_info: &RunInfo, measures: &[Measure]) -> String {
    let to_json = |measure: &Measure| {
        let mut value = json!({ "name": measure.name, "value": measure.value, "unit": measure.unit, "aim": measure.target });
        if let Some(Size { count, dimension }) = measure.size {
            value[dimension] = json!(count);
        }
        value
    };
    let comparisons = comparisons(measures);
    let measures: Vec<_> = measures.iter().map(to_json).collect();
    format!("{:#}\n", json!({ "sitting": run_info, "measures": measures, "comparisons": comparisons }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_worst_round_for_zero_targets() {
        let round = |value: f64| {
            let took = |size: f64| Measure::new("took", value * size, "s").with_size(size, "tasks");
            [took(1.0), took(10.0), Measure::new("lost", value, "").with_target(0.0)]
        };
        let figures = medians([7.0, 0.0, 2.0].into_iter().flat_map(round).collect());
        assert_eq!(figures.iter().map(|figure| figure.value).collect::<Vec<_>>(), [2.0, 20.0, 7.0]);
    }

    #[test]
    fn median_of_two_rounds_is_their_mean() {
        let figures = medians(vec![Measure::new("start", 1.0, "s"), Measure::new("start", 2.0, "s")]);
        assert_eq!(figures[0].value, 1.5);
    }

    #[test]
    fn computes_scaling_exponent() {
        let square = |size: f64| Measure::new("cost", size * size * 3.0, "s").with_size(size, "tasks");
        let measures = [square(100.0), Measure::new("alone", 1.0, "s"), square(10.0), square(1000.0)];
        let curves = curves(&measures);
        assert_eq!(curves.len(), 1);
        assert_eq!(curves[0].points[0], (10.0, 300.0));
        let slope = curves[0].slope().unwrap();
        assert!((slope - 2.0).abs() < 1e-9, "{slope}");
    }
}
