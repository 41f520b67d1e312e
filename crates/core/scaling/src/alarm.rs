//! The evaluation of CloudWatch alarms: "M out of N" datapoints for metric alarms, and [`Rule`] for composite ones.
//!
//! The treatment of missing data follows the examples in the CloudWatch User Guide, "Configuring how CloudWatch
//! alarms treat missing data".

mod rule;

pub use rule::{Rule, RuleError};

use alloc::vec::Vec;

/// Number of periods that are read beyond the evaluation periods, so that older datapoints replace missing ones.
pub const EXTRA_PERIODS: usize = 2;

/// The state of an alarm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// The threshold is not breached.
    Ok,
    /// The threshold is breached.
    Alarm,
    /// There are no datapoints.
    InsufficientData,
}

/// How a datapoint is compared with the threshold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    /// `GreaterThanThreshold`.
    Greater,
    /// `GreaterThanOrEqualToThreshold`.
    GreaterOrEqual,
    /// `LessThanThreshold`.
    Less,
    /// `LessThanOrEqualToThreshold`.
    LessOrEqual,
}

impl Comparison {
    /// Parses a `ComparisonOperator`. Those of anomaly detection yield `None`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "GreaterThanThreshold" => Some(Self::Greater),
            "GreaterThanOrEqualToThreshold" => Some(Self::GreaterOrEqual),
            "LessThanThreshold" => Some(Self::Less),
            "LessThanOrEqualToThreshold" => Some(Self::LessOrEqual),
            _ => None,
        }
    }

    /// Returns the comparison in words, such as `greater than`.
    #[must_use]
    pub const fn words(self) -> &'static str {
        match self {
            Self::Greater => "greater than",
            Self::GreaterOrEqual => "greater than or equal to",
            Self::Less => "less than",
            Self::LessOrEqual => "less than or equal to",
        }
    }
}

/// `TreatMissingData`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MissingData {
    /// Without any datapoint, the state is `INSUFFICIENT_DATA`.
    Missing,
    /// Without any datapoint, the state is kept.
    Ignore,
    /// A missing datapoint breaches the threshold.
    Breaching,
    /// A missing datapoint does not breach the threshold.
    NotBreaching,
}

impl MissingData {
    /// Parses AWS's value. An empty string is the default, `missing`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "" | "missing" => Some(Self::Missing),
            "ignore" => Some(Self::Ignore),
            "breaching" => Some(Self::Breaching),
            "notBreaching" => Some(Self::NotBreaching),
            _ => None,
        }
    }
}

/// What is known about one period.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Sample {
    /// The period's datapoint.
    Value(f64),
    /// No point was published.
    Missing,
    /// The datapoint could be anything: the masters were down, or a percentile has too few samples.
    Unknown,
}

/// The condition of a metric alarm.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Condition {
    /// How datapoints are compared with `threshold`.
    pub comparison: Comparison,
    /// The threshold.
    pub threshold: f64,
    /// Number of datapoints that are evaluated (N).
    pub evaluation_periods: usize,
    /// Number of them that must breach (M), from 1 to N.
    pub datapoints_to_alarm: usize,
    /// The treatment of missing datapoints.
    pub missing_data: MissingData,
}

/// The result of an evaluation.
#[derive(Debug, Clone, PartialEq)]
pub struct Evaluation {
    /// The new state, or `None` if the alarm keeps its state.
    pub state: Option<State>,
    /// The evaluated datapoints, newest first, each with its age in periods. The newest period has age 0.
    pub datapoints: Vec<(usize, f64)>,
    /// Number of them that breach the threshold.
    pub breaches: usize,
}

impl Condition {
    /// Returns whether `value` breaches the threshold.
    #[must_use]
    pub fn is_breached_by(&self, value: f64) -> bool {
        match self.comparison {
            Comparison::Greater => value > self.threshold,
            Comparison::GreaterOrEqual => value >= self.threshold,
            Comparison::Less => value < self.threshold,
            Comparison::LessOrEqual => value <= self.threshold,
        }
    }

    /// Evaluates `samples`, which are N + [`EXTRA_PERIODS`] consecutive periods, oldest first.
    #[must_use]
    pub fn evaluate(&self, samples: &[Sample]) -> Evaluation {
        let periods = self.evaluation_periods;
        let needed = self.datapoints_to_alarm;
        let has_unknown = samples.iter().rev().take(periods).any(|sample| *sample == Sample::Unknown);
        // Older datapoints replace missing ones, but not unknown ones.
        let range = samples.iter().rev().take(if has_unknown { periods } else { samples.len() });
        let values = range.enumerate().filter_map(|(age, sample)| match sample {
            Sample::Value(value) => Some((age, *value)),
            Sample::Missing | Sample::Unknown => None,
        });
        let datapoints: Vec<_> = values.take(periods).collect();
        let breaches = datapoints.iter().filter(|(_, value)| self.is_breached_by(*value)).count();
        let shortfall = periods - datapoints.len();
        let could_breach = breaches + shortfall >= needed;

        let state = match self.missing_data {
            _ if breaches >= needed => Some(State::Alarm),
            _ if !could_breach => Some(State::Ok),
            _ if has_unknown => None,
            MissingData::Breaching => Some(State::Alarm),
            MissingData::NotBreaching => Some(State::Ok),
            MissingData::Missing | MissingData::Ignore if breaches < datapoints.len() => Some(State::Ok),
            MissingData::Ignore => None,
            // Every datapoint breaches. Wait until the oldest has had time to be followed by M - 1 others.
            MissingData::Missing => match datapoints.last() {
                Some((age, _)) => (age + 1 >= needed).then_some(State::Alarm),
                None => Some(State::InsufficientData),
            },
        };
        Evaluation { state, datapoints, breaches }
    }
}

#[cfg(test)]
mod tests;
