//! The calculation behind a new capacity, as data.

use crate::Bounds;
use crate::step::{AdjustmentType, Step};
use core::fmt;

/// Whether capacity is added or removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// Capacity is added.
    Out,
    /// Capacity is removed.
    In,
}

/// The inputs and the result of a policy's calculation, before the bounds are applied. `Display` writes it
/// as a formula for users.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Arithmetic {
    /// Target tracking: `ceil(capacity * value / target)`.
    Tracking {
        /// The capacity at which the metric was measured.
        capacity: u32,
        /// The metric's value.
        value: f64,
        /// The metric's target value.
        target: f64,
        /// The proposed capacity.
        result: u32,
    },
    /// Target tracking found demand at a capacity of zero, and proposes 1.
    FromZero {
        /// The metric's value.
        value: f64,
    },
    /// Step scaling.
    Step {
        /// The capacity that the adjustment applies to.
        capacity: u32,
        /// The metric's value.
        value: f64,
        /// The alarm's threshold.
        threshold: f64,
        /// The step that contains `value - threshold`.
        step: Step,
        /// The meaning of the step's adjustment.
        adjustment_type: AdjustmentType,
        /// The proposed capacity.
        result: u32,
    },
    /// The capacity was outside new bounds.
    Clamp {
        /// The previous capacity.
        capacity: u32,
        /// The new bounds.
        bounds: Bounds,
    },
}

impl Arithmetic {
    /// Returns the proposed capacity.
    #[must_use]
    pub fn result(&self) -> u32 {
        match *self {
            Self::Tracking { result, .. } | Self::Step { result, .. } => result,
            Self::FromZero { .. } => 1,
            Self::Clamp { capacity, bounds } => bounds.clamp(capacity),
        }
    }

    /// Returns the metric value that the calculation used, if any.
    #[must_use]
    pub fn value(&self) -> Option<f64> {
        match *self {
            Self::Tracking { value, .. } | Self::Step { value, .. } | Self::FromZero { value } => Some(value),
            Self::Clamp { .. } => None,
        }
    }
}

/// Displays a number with at most four decimal places.
struct Number(f64);

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 != 0.0 && self.0.abs() < 0.001 {
            return write!(f, "{:.3e}", self.0);
        }
        f.write_str(alloc::format!("{:.4}", self.0).trim_end_matches('0').trim_end_matches('.'))
    }
}

impl fmt::Display for Arithmetic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Tracking { capacity, value, target, result } => {
                write!(f, "ceil({capacity} * {} / {}) = {result}", Number(value), Number(target))
            }
            Self::FromZero { value } => write!(f, "{} shows demand at a capacity of 0, so 1", Number(value)),
            Self::Step { capacity, value, threshold, step, adjustment_type, result } => {
                let lower = Number(step.lower.unwrap_or(f64::NEG_INFINITY));
                let upper = Number(step.upper.unwrap_or(f64::INFINITY));
                let offset = Number(value - threshold);
                let value = Number(value);
                let threshold = Number(threshold);
                write!(f, "{value} - {threshold} = {offset} is in the step from {lower} to {upper}, so ")?;
                let sign = if step.adjustment < 0 { '-' } else { '+' };
                let size = step.adjustment.unsigned_abs();
                match adjustment_type {
                    AdjustmentType::ChangeInCapacity => write!(f, "{capacity} {sign} {size} = {result}"),
                    AdjustmentType::PercentChangeInCapacity => {
                        write!(f, "{capacity} {sign} {size}% = {result}")
                    }
                    AdjustmentType::ExactCapacity => write!(f, "exactly {result}"),
                }
            }
            Self::Clamp { capacity, bounds: Bounds { min, max } } => {
                write!(f, "{capacity} is outside the range from {min} to {max}, so {}", self.result())
            }
        }
    }
}
