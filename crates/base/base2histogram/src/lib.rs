//! Histograms for openraft's own statistics, in the place of the crate of this name (`[patch]` in the workspace's manifest).
//!
//! That one fills 27 MB of tables in each master for resolutions that nobody asks for. This one computes the bounds of its buckets, and has
//! what openraft calls, under the names that it calls it by.
//!
//! # Invariants
//! - A value is in a bucket whose bounds are at most a quarter of it apart.
//!
//! # Not here
//! Anything that openraft does not call. It can go as soon as the original fills its tables on demand.

use std::fmt;
use std::marker::PhantomData;

/// Each power of two is divided into so many buckets, 2 to the power of [`PART_BITS`].
const PARTS: usize = 1 << PART_BITS;
const PART_BITS: usize = 2;
/// The values below [`PARTS`], and the parts of all greater powers of two.
const BUCKETS: usize = PARTS + (64 - PART_BITS) * PARTS;

/// How often which values were seen, roughly.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Histogram<T = ()> {
    counts: Vec<u64>,
    total: u64,
    kind: PhantomData<T>,
}

impl<T> Histogram<T> {
    /// Without any value.
    #[must_use]
    pub fn new() -> Self {
        Self { counts: vec![0; BUCKETS], total: 0, kind: PhantomData }
    }

    /// Counts a value.
    pub fn record(&mut self, value: u64) {
        self.record_n(value, 1);
    }

    /// Counts a value several times.
    pub fn record_n(&mut self, value: u64, count: u64) {
        self.counts[bucket(value)] += count;
        self.total += count;
    }

    /// How many values were counted.
    #[must_use]
    pub const fn total(&self) -> u64 {
        self.total
    }

    /// The least value of the bucket below which this share of all values lies; 0 without any.
    #[must_use]
    pub fn percentile(&self, share: f64) -> u64 {
        let rank = ((self.total as f64 * share).ceil() as u64).max(1);
        let mut seen = 0;
        let found = self.counts.iter().position(|count| {
            seen += count;
            seen >= rank
        });
        found.map_or(0, least)
    }

    /// The usual ones.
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

/// What [`Histogram::percentile_stats`] found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "each is the percentile of its name")]
pub struct PercentileStats {
    /// How many values were counted.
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
        write!(out, "{} values, median {}, 99 % up to {}", self.samples, self.p50, self.p99)
    }
}

/// The medians of several histograms, one in a line.
#[derive(Debug, Clone, Default)]
pub struct AsciiChart(Vec<(&'static str, PercentileStats)>);

impl AsciiChart {
    /// Without any line.
    #[must_use]
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// With a line more.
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

/// Where a value is counted: its highest bit and the two after it say that.
fn bucket(value: u64) -> usize {
    if value < PARTS as u64 {
        return value as usize;
    }
    let above = value.ilog2() as usize - PART_BITS;
    let part = (value >> above) as usize % PARTS;
    PARTS + above * PARTS + part
}

/// The least value that is counted there.
const fn least(bucket: usize) -> u64 {
    if bucket < PARTS {
        return bucket as u64;
    }
    let (above, part) = ((bucket - PARTS) / PARTS, bucket % PARTS);
    ((PARTS + part) as u64) << above
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_follow_each_other_without_gaps() {
        for index in 1..BUCKETS {
            assert_eq!(bucket(least(index)), index);
            assert_eq!(bucket(least(index) - 1), index - 1);
        }
        assert_eq!(bucket(u64::MAX), BUCKETS - 1);
    }

    #[test]
    fn percentiles_are_near_what_was_counted() {
        let mut histogram = Histogram::<()>::new();
        assert_eq!(histogram.percentile(0.5), 0);
        (1..=1000).for_each(|value| histogram.record(value));
        let found = histogram.percentile_stats();
        for (found, value) in [(found.p10, 100), (found.p50, 500), (found.p99, 990)] {
            assert!(found <= value && value - found <= value / 4, "{found} for {value}");
        }
    }
}
