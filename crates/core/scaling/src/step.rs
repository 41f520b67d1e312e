//! Step scaling: an adjustment that depends on how far a metric is from its alarm's threshold.

use crate::Arithmetic;
use alloc::vec::Vec;
use thiserror::Error;

/// The meaning of an adjustment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AdjustmentType {
    /// It is added to the capacity.
    ChangeInCapacity,
    /// It is a percentage of the capacity, which is added to it.
    PercentChangeInCapacity,
    /// It is the new capacity.
    ExactCapacity,
}

impl AdjustmentType {
    /// Parses AWS's name of the type.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        match name {
            "ChangeInCapacity" => Some(Self::ChangeInCapacity),
            "PercentChangeInCapacity" => Some(Self::PercentChangeInCapacity),
            "ExactCapacity" => Some(Self::ExactCapacity),
            _ => None,
        }
    }

    /// Returns `capacity` after `adjustment`, and at least 0. A percentage is truncated towards zero, but
    /// changes the capacity by at least 1 or `min_magnitude`.
    #[must_use]
    pub fn apply(self, capacity: u32, adjustment: i32, min_magnitude: u32) -> u32 {
        let capacity = i64::from(capacity);
        let adjustment = i64::from(adjustment);
        let result = match self {
            Self::ChangeInCapacity => capacity + adjustment,
            Self::PercentChangeInCapacity => {
                let magnitude = (capacity * adjustment.abs() / 100).max(i64::from(min_magnitude.max(1)));
                capacity + adjustment.signum() * magnitude
            }
            Self::ExactCapacity => adjustment,
        };
        u32::try_from(result.max(0)).unwrap_or(u32::MAX)
    }
}

/// One `StepAdjustment`. The bounds are offsets from the alarm's threshold, and the one nearer to the
/// threshold is inclusive.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Step {
    /// `MetricIntervalLowerBound`, or `None` for negative infinity.
    pub lower: Option<f64>,
    /// `MetricIntervalUpperBound`, or `None` for infinity.
    pub upper: Option<f64>,
    /// `ScalingAdjustment`.
    pub adjustment: i32,
}

impl Step {
    fn range(&self) -> (f64, f64) {
        (self.lower.unwrap_or(f64::NEG_INFINITY), self.upper.unwrap_or(f64::INFINITY))
    }
}

/// A step scaling policy.
#[derive(Debug, Clone, PartialEq)]
pub struct StepPolicy {
    /// The meaning of the steps' adjustments.
    pub adjustment_type: AdjustmentType,
    /// The steps, in any order.
    pub steps: Vec<Step>,
    /// `MinAdjustmentMagnitude`, or 0.
    pub min_adjustment_magnitude: u32,
}

/// Why a step scaling policy is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum StepError {
    #[error("There must be at least one step adjustment.")]
    Empty,
    #[error("A step adjustment must have a lower or an upper bound.")]
    Unbounded,
    #[error("The lower bound of a step adjustment must be less than its upper bound.")]
    Inverted,
    #[error("The intervals of step adjustments cannot overlap.")]
    Overlap,
    #[error("The intervals of step adjustments cannot have gaps between them.")]
    Gap,
    #[error("If a step adjustment has a negative lower bound, one must have an unspecified lower bound.")]
    NoLowestStep,
    #[error("If a step adjustment has a positive upper bound, one must have an unspecified upper bound.")]
    NoHighestStep,
    #[error("The scaling adjustment cannot be negative if the adjustment type is ExactCapacity.")]
    NegativeCapacity,
    #[error("MinAdjustmentMagnitude requires the adjustment type PercentChangeInCapacity.")]
    UnusedMagnitude,
}

impl StepPolicy {
    /// Checks the rules that AWS documents for `StepAdjustment`.
    ///
    /// # Errors
    ///
    /// Returns the first rule that the policy breaks.
    pub fn validate(&self) -> Result<(), StepError> {
        let mut ranges: Vec<(f64, f64)> = self.steps.iter().map(Step::range).collect();
        ranges.sort_by(|a, b| a.0.total_cmp(&b.0));
        let (Some(&(lowest, _)), Some(&(_, highest))) = (ranges.first(), ranges.last()) else {
            return Err(StepError::Empty);
        };
        let is_exact = self.adjustment_type == AdjustmentType::ExactCapacity;
        let is_percent = self.adjustment_type == AdjustmentType::PercentChangeInCapacity;
        let rules = [
            (
                self.steps.iter().any(|step| step.lower.is_none() && step.upper.is_none()),
                StepError::Unbounded,
            ),
            (!ranges.iter().all(|(lower, upper)| lower < upper), StepError::Inverted),
            (ranges.windows(2).any(|pair| pair[0].1 > pair[1].0), StepError::Overlap),
            (ranges.windows(2).any(|pair| pair[0].1 < pair[1].0), StepError::Gap),
            (lowest < 0.0 && lowest.is_finite(), StepError::NoLowestStep),
            (highest > 0.0 && highest.is_finite(), StepError::NoHighestStep),
            (is_exact && self.steps.iter().any(|step| step.adjustment < 0), StepError::NegativeCapacity),
            (!is_percent && self.min_adjustment_magnitude > 0, StepError::UnusedMagnitude),
        ];
        rules.into_iter().find(|(is_broken, _)| *is_broken).map_or(Ok(()), |(_, error)| Err(error))
    }

    /// Returns the adjustment of `capacity` for a metric `value` and its alarm's `threshold`, or `None` if no
    /// step contains their difference.
    #[must_use]
    pub fn propose(&self, capacity: u32, value: f64, threshold: f64) -> Option<Arithmetic> {
        let offset = Some(value - threshold).filter(|offset| offset.is_finite())?;
        let above = || self.steps.iter().find(|step| step.range().0 <= offset && offset < step.range().1);
        let below = || self.steps.iter().find(|step| step.range().0 < offset && offset <= step.range().1);
        // At the threshold itself, a policy may have steps on one side only.
        let step = *if offset > 0.0 {
            above()
        } else if offset < 0.0 {
            below()
        } else {
            above().or_else(below)
        }?;
        let adjustment_type = self.adjustment_type;
        let result = adjustment_type.apply(capacity, step.adjustment, self.min_adjustment_magnitude);
        Some(Arithmetic::Step { capacity, value, threshold, step, adjustment_type, result })
    }
}
