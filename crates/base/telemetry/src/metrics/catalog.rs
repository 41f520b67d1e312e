//! A Prometheus registry that also describes its metrics, including those that have no series yet.

use prometheus_client::encoding::EncodeMetric;
use prometheus_client::encoding::prometheus_text;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::metrics::{MetricType, TypedMetric};
use prometheus_client::registry::{Metric, Registry};
use std::fmt;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

/// Maximum number of series of a [`Labeled`] metric. Callers pass only values from bounded sets; this limit
/// contains the damage if one does not.
const SERIES_MAX: usize = 2000;
/// The value of every label in the series that absorbs those beyond [`SERIES_MAX`].
const OVERFLOW: &str = "overflow";

type Labels<const N: usize> = [(&'static str, String); N];

/// The documentation of a metric.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Description {
    /// The name that queries use, including the `_total` of a counter.
    pub name: String,
    /// `counter`, `gauge` or `histogram`.
    pub kind: String,
    /// The label names.
    pub labels: Vec<&'static str>,
    /// The help text, without its final period.
    pub help: &'static str,
}

/// A set of metrics.
#[derive(Debug, Default)]
pub struct Catalog {
    registry: Registry,
    descriptions: Vec<Description>,
}

/// A metric with `N` labels.
#[derive(Debug)]
pub struct Labeled<M, const N: usize> {
    names: [&'static str; N],
    family: Family<Labels<N>, M>,
    /// Number of lookups that did not find their series.
    misses: AtomicUsize,
}

impl<M: Clone, const N: usize> Labeled<M, N> {
    /// Returns the series with these label values, and creates it if necessary.
    pub fn with(&self, values: [&str; N]) -> M {
        let labels = labels(self.names, values);
        let existing = self.family.get(&labels).map(|metric| M::clone(&metric));
        existing.unwrap_or_else(|| {
            let is_full = self.misses.fetch_add(1, Ordering::Relaxed) >= SERIES_MAX;
            self.family.get_or_create_owned(&if is_full {
                self::labels(self.names, [OVERFLOW; N])
            } else {
                labels
            })
        })
    }
}

fn labels<const N: usize>(names: [&'static str; N], values: [&str; N]) -> Labels<N> {
    std::array::from_fn(|index| (names[index], values[index].to_owned()))
}

impl Catalog {
    /// The media type of the result of [`Catalog::encode`].
    pub const CONTENT_TYPE: &str = prometheus_text::CONTENT_TYPE;

    /// Adds a metric without labels. A counter's name excludes `_total`.
    pub(crate) fn add<M: Metric + Clone>(&mut self, name: &str, help: &'static str, metric: M) -> M {
        self.describe(name, help, metric.metric_type(), &[]);
        self.registry.register(name, help, metric.clone());
        metric
    }

    /// Adds a metric with labels, whose series `new` creates.
    pub(crate) fn add_labeled<M, const N: usize>(
        &mut self,
        name: &str,
        help: &'static str,
        names: [&'static str; N],
        new: fn() -> M,
    ) -> Labeled<M, N>
    where
        M: EncodeMetric + TypedMetric + fmt::Debug + Send + Sync + 'static,
    {
        let family = Family::<Labels<N>, M>::new_with_constructor(new);
        self.describe(name, help, M::TYPE, &names);
        self.registry.register(name, help, family.clone());
        Labeled { names, family, misses: AtomicUsize::new(0) }
    }

    /// Adds a gauge that was read for this scrape. `None` omits it from the output.
    pub fn gauge(&mut self, name: &str, help: &'static str, value: impl Into<Option<f64>>) {
        self.describe(name, help, MetricType::Gauge, &[]);
        if let Some(value) = value.into() {
            let gauge = Gauge::<f64, AtomicU64>::default();
            gauge.set(value);
            self.registry.register(name, help, gauge);
        }
    }

    /// Adds a counter that was read for this scrape. The name excludes `_total`.
    pub fn counter(&mut self, name: &str, help: &'static str, value: Option<f64>) {
        self.describe(name, help, MetricType::Counter, &[]);
        if let Some(value) = value {
            let counter = Counter::<f64, AtomicU64>::default();
            counter.inc_by(value);
            self.registry.register(name, help, counter);
        }
    }

    /// Adds a labeled gauge that was read for this scrape. Values with the same labels are summed.
    pub fn gauges<'a, const N: usize>(
        &mut self,
        name: &str,
        help: &'static str,
        names: [&'static str; N],
        series: impl IntoIterator<Item = ([&'a str; N], f64)>,
    ) {
        let gauges = self.add_labeled(name, help, names, Gauge::<f64, AtomicU64>::default);
        for (values, value) in series {
            gauges.family.get_or_create(&labels(names, values)).inc_by(value);
        }
    }

    /// Like [`Catalog::gauges`], for counters that another process keeps. `name` excludes `_total`.
    pub fn counters<'a, const N: usize>(
        &mut self,
        name: &str,
        help: &'static str,
        names: [&'static str; N],
        series: impl IntoIterator<Item = ([&'a str; N], u64)>,
    ) {
        let counters = self.add_labeled(name, help, names, Counter::<u64, AtomicU64>::default);
        for (values, value) in series {
            counters.family.get_or_create(&labels(names, values)).inc_by(value);
        }
    }

    fn describe(&mut self, name: &str, help: &'static str, kind: MetricType, labels: &[&'static str]) {
        let name =
            if matches!(kind, MetricType::Counter) { format!("{name}_total") } else { name.to_owned() };
        self.descriptions.push(Description {
            name,
            kind: kind.as_str().to_owned(),
            labels: labels.to_vec(),
            help,
        });
    }

    /// Returns the descriptions of all metrics, in the order in which they were added.
    #[must_use]
    pub fn descriptions(&self) -> &[Description] {
        &self.descriptions
    }

    /// Encodes catalogs as one document in the Prometheus text format.
    ///
    /// # Errors
    ///
    /// Returns an error if the encoder rejects a value.
    pub fn encode(catalogs: &[&Self]) -> Result<String, fmt::Error> {
        let mut text = String::new();
        catalogs.iter().try_for_each(|catalog| prometheus_text::encode(&mut text, &catalog.registry))?;
        Ok(text)
    }
}

/// Creates a histogram for operations that take from a fraction of a millisecond to seconds.
pub(super) fn fast_histogram() -> Histogram {
    Histogram::new([
        0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0,
    ])
}

/// Creates a histogram for operations that take from milliseconds to minutes.
pub(super) fn slow_histogram() -> Histogram {
    Histogram::new([0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_number_of_series_without_losing_counts() {
        let mut catalog = Catalog::default();
        let calls = catalog.add_labeled("calls", "Calls", ["name"], Counter::<u64>::default);
        for number in 0..SERIES_MAX + 500 {
            calls.with([&number.to_string()]).inc();
        }
        calls.with(["0"]).inc();
        let text = Catalog::encode(&[&catalog]).unwrap();
        assert_eq!(text.lines().filter(|line| line.starts_with("calls_total")).count(), SERIES_MAX + 1);
        assert!(text.contains("calls_total{name=\"overflow\"} 500\n"), "{text}");
        assert!(text.contains("calls_total{name=\"0\"} 2\n"), "{text}");
    }

    #[test]
    fn describes_metrics_without_series() {
        let mut catalog = Catalog::default();
        catalog.gauge("absent", "Absent", None);
        catalog.gauges("empty", "Empty", ["name"], []);
        assert_eq!(Catalog::encode(&[&catalog]).unwrap(), "");
        assert_eq!(catalog.descriptions().len(), 2);
    }
}
