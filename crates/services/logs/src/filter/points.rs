//! Turns matching events into metric points.

use barque_context::MasterContext;
use barque_monitoring::{Metric, Point, Statistics};
use barque_service_kit::Error;
use std::collections::BTreeMap;
use std::time::Duration;

use crate::append::Appended;
use crate::pattern::{Field, Match, Pattern};
use crate::status::{Counter, report};
use crate::stored::MetricFilter;

const DIMENSIONS_MAX: usize = 3;
const DIMENSION_BYTES_MAX: usize = 1024;
/// Maximum number of points that one group yields per pass, and that are published together.
const POINTS_MAX: usize = 1000;
const RETRIES_MAX: u32 = 3;
const MINUTE_MS: u64 = 60_000;

enum Operand {
    Constant(f64),
    Field(Field),
}

/// A metric filter whose pattern and fields are parsed.
pub(super) struct Compiled<'a> {
    filter: &'a MetricFilter,
    pattern: Pattern,
    value: Operand,
    dimensions: Vec<(&'a str, Field)>,
}

fn number(text: &str) -> Option<f64> {
    text.parse().ok().filter(|number: &f64| number.is_finite())
}

impl<'a> Compiled<'a> {
    /// Fails if the filter is not valid.
    pub(super) fn new(filter: &'a MetricFilter) -> Result<Self, Error> {
        if filter.metric.is_empty() || filter.namespace.is_empty() || filter.namespace.starts_with("AWS/") {
            return Err(Error::invalid(
                "A metricName and a metricNamespace that does not begin with AWS/ are required.",
            ));
        }
        if filter.dimensions.len() > DIMENSIONS_MAX
            || !filter.dimensions.is_empty() && !filter.default_value.is_empty()
        {
            return Err(Error::invalid(format!(
                "A metric can have up to {DIMENSIONS_MAX} dimensions, or a defaultValue."
            )));
        }
        let pattern = Pattern::parse(&filter.pattern)?;
        let field = |member: &str, reference: &str| {
            let invalid = || {
                Error::invalid(format!(
                    "Invalid {member}: '{reference}' is not a field of the filter pattern."
                ))
            };
            pattern.field(reference).ok_or_else(invalid)
        };
        let value = match number(&filter.value) {
            Some(constant) => Operand::Constant(constant),
            None => Operand::Field(field("metricValue", &filter.value)?),
        };
        let dimensions = filter
            .dimensions
            .iter()
            .map(|(name, reference)| Ok((name.as_str(), field("dimensions", reference)?)));
        let dimensions = dimensions.collect::<Result<_, Error>>()?;
        Ok(Self { filter, pattern, value, dimensions })
    }

    /// Returns the values of the dimensions and of the metric, unless the event lacks one.
    fn extract(&self, found: &Match<'_>) -> Option<(Vec<String>, f64)> {
        let value = match &self.value {
            Operand::Constant(constant) => *constant,
            Operand::Field(field) => number(&found.get(field)?)?,
        };
        let dimension = |(_, field): &(&str, Field)| {
            found.get(field).filter(|text| (1..=DIMENSION_BYTES_MAX).contains(&text.len())).map(Into::into)
        };
        Some((self.dimensions.iter().map(dimension).collect::<Option<_>>()?, value))
    }
}

/// A namespace, a metric name, a unit, dimensions, and the start of a minute.
type Slot = (String, String, String, Vec<(String, String)>, u64);

#[derive(Default)]
pub(super) struct Points {
    /// The statistics of each slot, and the number of events behind them.
    slots: BTreeMap<Slot, (Statistics, usize)>,
    /// The number of matching events for which there was no room.
    dropped: usize,
}

impl Points {
    pub(super) fn add(&mut self, compiled: &Compiled<'_>, batch: &Appended) {
        let mut values = BTreeMap::<_, Vec<f64>>::new();
        let mut last_ms = 0;
        for (id, message) in batch.iter() {
            last_ms = id.timestamp_ms / MINUTE_MS * MINUTE_MS;
            if let Some((dimensions, value)) =
                compiled.pattern.find(message).and_then(|found| compiled.extract(&found))
            {
                values.entry((dimensions, last_ms)).or_default().push(value);
            }
        }
        let MetricFilter { namespace, metric, unit, default_value, .. } = compiled.filter;
        if let Some(default) = number(default_value).filter(|_| values.is_empty()) {
            values.insert((Vec::new(), last_ms), vec![default]);
        }
        for ((dimensions, at_ms), values) in values {
            let dimensions =
                compiled.dimensions.iter().map(|(name, _)| (*name).to_owned()).zip(dimensions).collect();
            let slot = (namespace.clone(), metric.clone(), unit.clone(), dimensions, at_ms);
            if self.slots.len() >= POINTS_MAX && !self.slots.contains_key(&slot) {
                self.dropped += values.len();
                continue;
            }
            let (statistics, events) = self.slots.entry(slot).or_default();
            *events += values.len();
            values.into_iter().for_each(|value| statistics.add(value, 1.0));
        }
    }

    pub(super) fn extend(&mut self, other: Self) {
        self.dropped += other.dropped;
        for (slot, (added, added_events)) in other.slots {
            let (statistics, events) = self.slots.entry(slot).or_default();
            statistics.merge(&added);
            *events += added_events;
        }
    }

    /// A retry can count an event twice, which AWS also permits.
    pub(super) async fn publish(self, master: &MasterContext) {
        report(master, Counter::NotFiltered, self.dropped, "", "metric filters yield too many series");
        let slots: Vec<_> = self.slots.into_iter().collect();
        let point =
            |((namespace, name, unit, dimensions, at_ms), (statistics, _)): &(Slot, (Statistics, usize))| {
                let dimensions = dimensions.iter().map(|(name, value)| (name.as_str(), value.as_str()));
                let point = Point::with_statistics(
                    Metric::new(namespace, name, dimensions),
                    *at_ms,
                    statistics.clone(),
                );
                if unit.is_empty() { point } else { point.unit(unit) }
            };
        for slots in slots.chunks(POINTS_MAX) {
            for retry in 0..=RETRIES_MAX {
                let Err(error) = barque_monitoring::put(master, slots.iter().map(point).collect()).await
                else {
                    break;
                };
                if retry == RETRIES_MAX {
                    report(
                        master,
                        Counter::NotFiltered,
                        slots.iter().map(|(_, (_, events))| events).sum(),
                        "",
                        error,
                    );
                } else {
                    tokio::time::sleep(Duration::from_secs(1 << retry)).await;
                }
            }
        }
    }
}
