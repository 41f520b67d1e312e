//! The functions of metric math.

use std::collections::BTreeMap;

use super::evaluate::{Evaluator, Value};
use super::{Problem, TimeSeries};
use crate::statistics::{Statistic, Statistics};

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Function {
    Negate,
    Abs,
    Ceil,
    Floor,
    /// Of a series, a scalar; of an array, a series.
    Aggregate(Statistic),
    Diff,
    Rate,
    Fill,
    FillRepeat,
    FillLinear,
    If,
    Period,
    TimeSeries,
}

const NAMES: [(&str, Function); 17] = [
    ("-", Function::Negate),
    ("ABS", Function::Abs),
    ("AVG", Function::Aggregate(Statistic::Average)),
    ("CEIL", Function::Ceil),
    ("DATAPOINT_COUNT", Function::Aggregate(Statistic::SampleCount)),
    ("DIFF", Function::Diff),
    ("FILL", Function::Fill),
    ("FILL", Function::FillRepeat),
    ("FILL", Function::FillLinear),
    ("FLOOR", Function::Floor),
    ("IF", Function::If),
    ("MAX", Function::Aggregate(Statistic::Maximum)),
    ("MIN", Function::Aggregate(Statistic::Minimum)),
    ("PERIOD", Function::Period),
    ("RATE", Function::Rate),
    ("SUM", Function::Aggregate(Statistic::Sum)),
    ("TIME_SERIES", Function::TimeSeries),
];

impl Function {
    pub(super) fn parse(name: &str) -> Option<Self> {
        NAMES.iter().find(|(known, _)| *known == name).map(|(_, function)| *function)
    }

    pub(super) fn call(self, evaluator: &mut Evaluator<'_>, arguments: &[Value]) -> Result<Value, Problem> {
        let name = NAMES.iter().find(|(_, function)| *function == self).map_or("", |(name, _)| name);
        let is_flat = |values: &[Value]| !values.iter().any(|value| matches!(value, Value::Array(_)));
        match (self, arguments) {
            (Self::Negate, [value]) => map(value, |number| -number),
            (Self::Abs, [value]) => map(value, f64::abs),
            (Self::Ceil, [value]) => map(value, f64::ceil),
            (Self::Floor, [value]) => map(value, f64::floor),
            (Self::Aggregate(statistic), [Value::Series(series)]) => {
                Ok(Value::Scalar(aggregate(series.points.values(), statistic)))
            }
            (Self::Aggregate(statistic), [Value::Array(all)]) => {
                Ok(Value::Series(aggregate_across(all, statistic, evaluator.period_ms)))
            }
            (Self::Period, [Value::Series(series)]) => Ok(Value::Scalar(series.period_ms as f64 / 1000.0)),
            (Self::TimeSeries, [Value::Scalar(value)]) => {
                let series = TimeSeries { period_ms: evaluator.period_ms, ..TimeSeries::default() };
                Ok(Value::Series(
                    series.with(evaluator.periods(series.period_ms)?.map(|at_ms| (at_ms, *value))),
                ))
            }
            (Self::If, [condition, branches @ ..])
                if matches!(branches.len(), 1 | 2) && is_flat(arguments) =>
            {
                choose(condition, branches).ok_or(Problem::Operands(name))
            }
            (_, [Value::Scalar(_), ..]) => Err(Problem::Operands(name)),
            (Self::Diff | Self::Rate, [value]) => {
                each(value, |series| Ok(changes(series, self == Self::Rate)))
            }
            (Self::Fill, [value, filler]) if is_flat(&arguments[1..]) => {
                each(value, |series| fill(evaluator, series, |at_ms| filler.at(at_ms)))
            }
            (Self::FillRepeat, [value]) => each(value, |series| {
                fill(evaluator, series, |at_ms| {
                    series.points.range(..at_ms).next_back().map(|(_, value)| *value)
                })
            }),
            (Self::FillLinear, [value]) => {
                each(value, |series| fill(evaluator, series, |at_ms| interpolate(series, at_ms)))
            }
            _ => Err(Problem::Operands(name)),
        }
    }
}

/// Applies a function to a series or to each series of an array. A scalar is returned as it is.
fn each(
    value: &Value,
    mut function: impl FnMut(&TimeSeries) -> Result<TimeSeries, Problem>,
) -> Result<Value, Problem> {
    Ok(match value {
        Value::Scalar(number) => Value::Scalar(*number),
        Value::Series(series) => Value::Series(function(series)?),
        Value::Array(all) => Value::Array(all.iter().map(function).collect::<Result<_, _>>()?),
    })
}

fn map(value: &Value, function: fn(f64) -> f64) -> Result<Value, Problem> {
    if let Value::Scalar(number) = value {
        return Ok(Value::Scalar(function(*number)));
    }
    each(value, |series| Ok(series.map(|_, number| function(number))))
}

fn aggregate<'a>(values: impl IntoIterator<Item = &'a f64>, statistic: Statistic) -> f64 {
    let mut all = Statistics::default();
    values.into_iter().for_each(|value| all.add(*value, 1.0));
    all.value(statistic).unwrap_or(if statistic == Statistic::SampleCount { 0.0 } else { f64::NAN })
}

fn aggregate_across(all: &[TimeSeries], statistic: Statistic, default_period_ms: u64) -> TimeSeries {
    let mut periods = BTreeMap::<u64, Vec<f64>>::new();
    for (at_ms, value) in all.iter().flat_map(|series| &series.points) {
        periods.entry(*at_ms).or_default().push(*value);
    }
    let period_ms = all.first().map_or(default_period_ms, |series| series.period_ms);
    let points = periods.iter().map(|(at_ms, values)| (*at_ms, aggregate(values, statistic)));
    TimeSeries { period_ms, ..TimeSeries::default() }.with(points)
}

/// Returns the difference between each datapoint and the previous one, or that difference per second.
fn changes(series: &TimeSeries, is_per_second: bool) -> TimeSeries {
    let pairs = series.points.iter().zip(series.points.iter().skip(1));
    series.with(pairs.map(|((previous_ms, previous), (at_ms, value))| {
        let divisor = if is_per_second { (at_ms - previous_ms) as f64 / 1000.0 } else { 1.0 };
        (*at_ms, (value - previous) / divisor)
    }))
}

fn fill(
    evaluator: &mut Evaluator<'_>,
    series: &TimeSeries,
    filler: impl Fn(u64) -> Option<f64>,
) -> Result<TimeSeries, Problem> {
    let mut filled =
        series.with(evaluator.periods(series.period_ms)?.filter_map(|at_ms| Some((at_ms, filler(at_ms)?))));
    filled.points.extend(&series.points);
    Ok(filled)
}

fn interpolate(series: &TimeSeries, at_ms: u64) -> Option<f64> {
    let (before_ms, before) = series.points.range(..at_ms).next_back()?;
    let (after_ms, after) = series.points.range(at_ms..).next()?;
    Some(before + (after - before) * (at_ms - before_ms) as f64 / (after_ms - before_ms) as f64)
}

/// Evaluates `IF`. Where the chosen series has no datapoint, the first branch yields 0 and the second yields nothing.
/// Returns `None` for a scalar condition whose result would have no definite type.
fn choose(condition: &Value, branches: &[Value]) -> Option<Value> {
    let first = branches.first()?;
    let second = branches.get(1);
    if let Value::Series(series) = condition {
        return Some(Value::Series(series.map(|at_ms, value| {
            let chosen = if value == 0.0 {
                second.and_then(|value| value.at(at_ms))
            } else {
                first.at(at_ms).or(Some(0.0))
            };
            chosen.unwrap_or(f64::NAN)
        })));
    }
    let is_true = condition.at(0).is_some_and(|value| value != 0.0 && !value.is_nan());
    match (first, second) {
        (Value::Series(series), None) => {
            Some(Value::Series(series.map(|_, value| if is_true { value } else { f64::NAN })))
        }
        (Value::Series(_), Some(second @ Value::Series(_)))
        | (Value::Scalar(_), Some(second @ Value::Scalar(_))) => {
            Some(if is_true { first } else { second }.clone())
        }
        _ => None,
    }
}
