//! Histograms for openraft's internal statistics. Replaces the upstream crate of the same name (`[patch]` in
//! the workspace manifest).
//!
//! The upstream crate allocates 27 MB of lookup tables in each master for resolutions that are never used.
//! This crate computes bucket bounds instead, and provides only the API that openraft calls.
//!
//! # Invariants
//! - The width of a value's bucket is at most a quarter of the value.
//!
//! # Not here
//! APIs that openraft does not call. This crate can be removed once upstream initializes its tables lazily.

use std::fmt;
use std::marker::PhantomData;

/// Number of buckets per power of two: 2 to the power of [`PART_BITS`].
const PARTS: usize = 1 << PART_BITS;
const PART_BITS: usize = 2;
/// One bucket for each value below [`PARTS`], plus [`PARTS`] buckets for each greater power of two.
const BUCKETS: usize = PARTS + (64 - PART_BITS) * PARTS;

/// An approximate frequency distribution of `u64` values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Histogram<T = ()> {
    counts: Vec<u64>,
    total: u64,
    kind: PhantomData<T>,
}

impl<T> Histogram<T> {
    /// Creates an empty histogram.
    #[must_use]
    pub fn new() -> Self {
        Self { counts: vec![0; BUCKETS], total: 0, kind: PhantomData }
    }

    /// Records a value.
    pub fn record(&mut self, value: u64) {
        self.record_n(value, 1);
    }

    /// Records a value `count` times.
    pub fn record_n(&mut self, value: u64, count: u64) {
        self.counts[bucket(value)] += count;
        self.total += count;
    }

    /// Returns the number of recorded values.
    #[must_use]
    pub const fn total(&self) -> u64 {
        self.total
    }

    /// Returns the lower bound of the bucket that contains the given quantile (0.0 to 1.0), or 0 if the
    /// histogram is empty.
    #[must_use]
    pub fn percentile(&self, quantile: f64) -> u64 {
        let rank = ((self.total as f64 * quantile).ceil() as u64).max(1);
        let mut seen = 0;
        let found = self.counts.iter().position(|count| {
            seen += count;
            seen >= rank
        });
        found.map_or(0, lower_bound)
    }

    /// Returns the commonly used percentiles.
    #[must_use]
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats {
            samples: self.total,
            p0_1: self.percentile(0.001),
            p1: self.percentile(0.01),
            p5: self.percentile(0.05),
            p10: self.percentile(0.1),
            p50: self.percentile(0.5),
            p90: self.percentile(0.9),
            p99: self.percentile(0.99),
            p99_9: self.percentile(0.999),
        }
    }
}

impl<T> Default for Histogram<T> {
    fn default() -> Self {
        Self::new()
    }
}

/// The result of [`Histogram::percentile_stats`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "each field is the percentile it is named after")]
pub struct PercentileStats {
    /// Number of recorded values.
    pub samples: u64,
    pub p0_1: u64,
    pub p1: u64,
    pub p5: u64,
    pub p10: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} values, median {}, p99 {}", self.samples, self.p50, self.p99)
    }
}

/// A summary of several histograms, one per line.
#[derive(Debug, Clone, Default)]
pub struct AsciiChart(Vec<(&'static str, PercentileStats)>);

impl AsciiChart {
    /// Creates an empty chart.
    #[must_use]
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// Appends a line for `histogram`.
    #[must_use]
    pub fn add(mut self, name: &'static str, histogram: Histogram) -> Self {
        self.0.push((name, histogram.percentile_stats()));
        self
    }
}

impl fmt::Display for AsciiChart {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(name, stats)| writeln!(out, "{name}: {stats}"))
    }
}

/// Returns the bucket index of a value, determined by its highest set bit and the two bits below it.
fn bucket(value: u64) -> usize {
    if value < PARTS as u64 {
        return value as usize;
    }
    let shift = value.ilog2() as usize - PART_BITS;
    let part = (value >> shift) as usize % PARTS;
    PARTS + shift * PARTS + part
}

/// Returns the smallest value that falls into `bucket`.
const fn lower_bound(bucket: usize) -> u64 {
    if bucket < PARTS {
        return bucket as u64;
    }
    let shift = (bucket - PARTS) / PARTS;
    let part = bucket % PARTS;
    ((PARTS + part) as u64) << shift
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_are_contiguous() {
        for index in 1..BUCKETS {
            assert_eq!(bucket(lower_bound(index)), index);
            assert_eq!(bucket(lower_bound(index) - 1), index - 1);
        }
        assert_eq!(bucket(u64::MAX), BUCKETS - 1);
    }

    #[test]
    fn percentiles_approximate_recorded_values() {
        let mut histogram = Histogram::<()>::new();
        assert_eq!(histogram.percentile(0.5), 0);
        (1..=1000).for_each(|value| histogram.record(value));
        let found = histogram.percentile_stats();
        for (found, value) in [(found.p10, 100), (found.p50, 500), (found.p99, 990)] {
            assert!(found <= value && value - found <= value / 4, "{found} for {value}");
        }
    }
}
