//! Mergeable aggregates of values, and the statistics that they yield.

use std::collections::BTreeMap;

use crate::stored::StoredPoint;

/// The ratio between the bounds of a bucket of a sketch, which gives percentiles a relative error of 1 %. Stored
/// sketches depend on it.
const BUCKET_RATIO: f64 = 1.02;
/// Maximum number of buckets. They cover 17 orders of magnitude; smaller values share the lowest bucket.
const BUCKETS_MAX: usize = 2048;
/// Maximum length of a percentile's number. AWS allows ten decimal places. Responses repeat it in every datapoint.
const PERCENT_BYTES_MAX: usize = 20;
const ZERO_BUCKET: i32 = i32::MIN;

/// A statistic of the values in a period.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Statistic {
    /// Number of values.
    SampleCount,
    /// `Sum` divided by `SampleCount`.
    Average,
    /// Their sum.
    Sum,
    /// The smallest value.
    Minimum,
    /// The largest value.
    Maximum,
    /// A percentile, as a fraction from 0 to 1.
    Percentile(f64),
}

impl Statistic {
    /// Parses a name such as `Average` or `p99.9`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "SampleCount" => Some(Self::SampleCount),
            "Average" => Some(Self::Average),
            "Sum" => Some(Self::Sum),
            "Minimum" => Some(Self::Minimum),
            "Maximum" => Some(Self::Maximum),
            _ => {
                let is_decimal = |digits: &&str| {
                    digits.len() <= PERCENT_BYTES_MAX
                        && digits.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'.'))
                };
                let percent: f64 = text.strip_prefix(['p', 'P']).filter(is_decimal)?.parse().ok()?;
                (percent <= 100.0).then_some(Self::Percentile(percent / 100.0))
            }
        }
    }
}

/// The aggregate of any number of values.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Statistics {
    count: f64,
    sum: f64,
    minimum: f64,
    maximum: f64,
    /// A DDSketch (Masson et al., 2019) that is sparse and has fractional counts, as PutMetricData allows. It is
    /// empty if all values are equal, and if their distribution is unknown.
    sketch: BTreeMap<i32, f64>,
}

impl Statistics {
    /// Describes values by their aggregates. They have percentiles only if `minimum` equals `maximum`.
    #[must_use]
    pub const fn summary(count: f64, sum: f64, minimum: f64, maximum: f64) -> Self {
        Self { count, sum, minimum, maximum, sketch: BTreeMap::new() }
    }

    /// Adds `count` occurrences of a value.
    pub fn add(&mut self, value: f64, count: f64) {
        self.merge(&Self::summary(count, value * count, value, value));
    }

    /// Adds the values of `other`.
    pub fn merge(&mut self, other: &Self) {
        if other.is_empty() {
            return;
        }
        if self.is_empty() {
            return self.clone_from(other);
        }
        let minimum = self.minimum.min(other.minimum);
        let maximum = self.maximum.max(other.maximum);
        if self.has_percentiles() && other.has_percentiles() && minimum < maximum {
            self.sketch.extend(self.only_bucket());
            for (bucket, count) in other.buckets() {
                *self.sketch.entry(bucket).or_default() += count;
            }
            while self.sketch.len() > BUCKETS_MAX {
                let lowest = self.sketch.pop_first().map_or(0.0, |(_, count)| count);
                self.sketch.values_mut().take(1).for_each(|count| *count += lowest);
            }
        } else {
            self.sketch.clear();
        }
        (self.count, self.sum) = (self.count + other.count, self.sum + other.sum);
        (self.minimum, self.maximum) = (minimum, maximum);
    }

    /// Returns a statistic, or `None` if there are no values. As on AWS, there are no percentiles of negative values
    /// or of summaries.
    #[must_use]
    pub fn value(&self, statistic: Statistic) -> Option<f64> {
        let value = match statistic {
            Statistic::SampleCount => self.count,
            Statistic::Average => self.sum / self.count,
            Statistic::Sum => self.sum,
            Statistic::Minimum => self.minimum,
            Statistic::Maximum => self.maximum,
            Statistic::Percentile(fraction) => self.percentile(fraction)?,
        };
        (!self.is_empty() && value.is_finite()).then_some(value)
    }

    /// Returns whether there are no values.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.count <= 0.0
    }

    /// Returns whether the aggregates are finite and ordered.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        [self.count, self.sum, self.minimum, self.maximum].iter().all(|number| number.is_finite())
            && self.count >= 0.0
            && self.minimum <= self.maximum
    }

    /// Estimates the memory of a datapoint with these values.
    pub(crate) fn size_bytes(&self) -> usize {
        if self.is_empty() { 0 } else { 128 + 24 * self.sketch.len() }
    }

    fn has_percentiles(&self) -> bool {
        self.minimum >= 0.0 && (self.minimum == self.maximum || !self.sketch.is_empty())
    }

    fn percentile(&self, fraction: f64) -> Option<f64> {
        if !self.has_percentiles() {
            return None;
        }
        if fraction <= 0.0 {
            return Some(self.minimum);
        }
        let mut seen = 0.0;
        let found = self.buckets().find(|(_, count)| {
            seen += count;
            seen >= fraction * self.count
        });
        let middle = |(bucket, _)| if bucket == ZERO_BUCKET { 0.0 } else { BUCKET_RATIO.powi(bucket) };
        Some(
            found.filter(|_| fraction < 1.0).map_or(self.maximum, middle).max(self.minimum).min(self.maximum),
        )
    }

    fn buckets(&self) -> impl Iterator<Item = (i32, f64)> {
        self.sketch.iter().map(|(bucket, count)| (*bucket, *count)).chain(self.only_bucket())
    }

    /// Returns the bucket that an empty sketch implies.
    fn only_bucket(&self) -> Option<(i32, f64)> {
        let bucket =
            || if self.minimum > 0.0 { self.minimum.log(BUCKET_RATIO).round() as i32 } else { ZERO_BUCKET };
        self.sketch.is_empty().then(|| (bucket(), self.count))
    }

    pub(crate) fn into_stored(self, at_ms: u64) -> StoredPoint {
        let Self { count, sum, minimum, maximum, sketch } = self;
        StoredPoint { at_ms, count, sum, minimum, maximum, sketch }
    }
}

impl From<StoredPoint> for Statistics {
    fn from(StoredPoint { count, sum, minimum, maximum, sketch, .. }: StoredPoint) -> Self {
        Self { count, sum, minimum, maximum, sketch }
    }
}
