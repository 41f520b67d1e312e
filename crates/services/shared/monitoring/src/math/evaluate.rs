//! Values and operators.

use std::collections::BTreeMap;
use std::ops::Range;

use super::parse::{Expression, Operator};
use super::{Problem, TimeSeries, is_valid_period};
use crate::MINUTE_MS;
use crate::stored::MetricQuery;

/// Maximum number of datapoints that the expressions of one list may compute, including intermediate results.
const WORK_MAX: usize = 2_000_000;
/// The work that a series counts as, besides its datapoints.
const SERIES_WORK: usize = 20;

#[derive(Debug, Clone)]
pub(super) enum Value {
    /// NaN if it was computed from no datapoints.
    Scalar(f64),
    Series(TimeSeries),
    Array(Vec<TimeSeries>),
}

impl Value {
    /// Returns the value at a time. An array has none.
    pub(super) fn at(&self, at_ms: u64) -> Option<f64> {
        match self {
            Self::Scalar(value) => Some(*value),
            Self::Series(series) => series.points.get(&at_ms).copied(),
            Self::Array(_) => None,
        }
    }

    pub(super) fn series(&self) -> &[TimeSeries] {
        match self {
            Self::Scalar(_) => &[],
            Self::Series(series) => std::slice::from_ref(series),
            Self::Array(all) => all,
        }
    }

    pub(super) fn work(&self) -> usize {
        self.series().iter().map(|series| series.points.len() + SERIES_WORK).sum()
    }
}

impl TimeSeries {
    /// Returns a series with this label and period, and those of `points` that are finite.
    pub(super) fn with(&self, points: impl Iterator<Item = (u64, f64)>) -> Self {
        let points = points.filter(|(_, value)| value.is_finite()).collect();
        Self { label: self.label.clone(), period_ms: self.period_ms, points }
    }

    pub(super) fn map(&self, function: impl Fn(u64, f64) -> f64) -> Self {
        self.with(self.points.iter().map(|(at_ms, value)| (*at_ms, function(*at_ms, *value))))
    }
}

pub(super) struct Evaluator<'a> {
    range: Range<u64>,
    values: BTreeMap<&'a str, Value>,
    metric_ids: Vec<&'a str>,
    /// The longest period of the metrics.
    metric_period_ms: Option<u64>,
    /// The period of the series that the current expression makes from scalars.
    pub(super) period_ms: u64,
    work: usize,
}

impl<'a> Evaluator<'a> {
    pub(super) fn new(range: Range<u64>) -> Self {
        let values = BTreeMap::new();
        let metric_ids = Vec::new();
        Self { range, values, metric_ids, metric_period_ms: None, period_ms: MINUTE_MS, work: 0 }
    }

    pub(super) fn define_metric(&mut self, id: &'a str, series: TimeSeries) {
        self.metric_period_ms = self.metric_period_ms.max(Some(series.period_ms));
        self.metric_ids.push(id);
        self.values.insert(id, Value::Series(series));
    }

    pub(super) fn define(&mut self, query: &'a MetricQuery, expression: &Expression) -> Result<(), Problem> {
        self.period_ms = match query.period_s {
            0 => self.metric_period_ms.unwrap_or(MINUTE_MS),
            period_s if is_valid_period(period_s) => u64::from(period_s) * 1000,
            _ => return Err(Problem::Invalid("the period must be 1, 5, 10, 20, 30 or a multiple of 60")),
        };
        let mut value = self.evaluate(expression)?;
        match &mut value {
            Value::Scalar(_) => {}
            Value::Series(series) => {
                series.label.clone_from(if query.label.is_empty() { &query.id } else { &query.label });
            }
            Value::Array(all) => {
                for series in all {
                    series.label = format!("{:.255} {:.255}", query.label, series.label).trim().to_owned();
                }
            }
        }
        self.values.insert(&query.id, value);
        Ok(())
    }

    pub(super) fn take(&mut self, id: &str) -> Option<Value> {
        self.values.remove(id)
    }

    /// Returns the start of every period of the range.
    pub(super) fn periods(&mut self, period_ms: u64) -> Result<impl Iterator<Item = u64> + use<>, Problem> {
        let periods = self.range.clone().step_by(period_ms as usize);
        self.charge(periods.size_hint().0)?;
        Ok(periods)
    }

    pub(super) fn charge(&mut self, work: usize) -> Result<(), Problem> {
        self.work = self.work.saturating_add(work);
        if self.work > WORK_MAX {
            return Err(Problem::Invalid("the expressions compute too many datapoints; use a longer period"));
        }
        Ok(())
    }

    fn evaluate(&mut self, expression: &Expression) -> Result<Value, Problem> {
        let value = match expression {
            Expression::Number(number) => Value::Scalar(*number),
            Expression::Id(id) => {
                self.values.get(id.as_str()).ok_or_else(|| Problem::UnknownId(id.clone()))?.clone()
            }
            Expression::Metrics(filter) => {
                let ids = self.metric_ids.iter().filter(|id| id.contains(filter.as_str()));
                Value::Array(ids.flat_map(|id| self.values[id].series()).cloned().collect())
            }
            Expression::Array(items) => array(&self.evaluate_all(items)?)?,
            Expression::Binary(operator, operands) => {
                let operands = (self.evaluate(&operands[0])?, self.evaluate(&operands[1])?);
                self.binary(*operator, operands)?
            }
            Expression::Call(function, arguments) => {
                let arguments = self.evaluate_all(arguments)?;
                function.call(self, &arguments)?
            }
        };
        self.charge(value.work()).map(|()| value)
    }

    fn evaluate_all(&mut self, expressions: &[Expression]) -> Result<Vec<Value>, Problem> {
        expressions.iter().map(|expression| self.evaluate(expression)).collect()
    }

    fn binary(&mut self, operator: Operator, operands: (Value, Value)) -> Result<Value, Problem> {
        // A comparison would turn the NaN of a scalar without data into a number.
        let apply = |a: f64, b: f64| if a.is_nan() || b.is_nan() { f64::NAN } else { (operator.apply)(a, b) };
        let mut combine = |series: &TimeSeries, other: &Value, is_left: bool| {
            self.charge(other.work())?;
            let times = other.series().iter().chain([series]).flat_map(|series| series.points.keys());
            Ok(series.with(times.map(|at_ms| {
                let own = series.points.get(at_ms).map_or(0.0, |own| *own);
                let other = other.at(*at_ms).unwrap_or(0.0);
                (*at_ms, if is_left { apply(own, other) } else { apply(other, own) })
            })))
        };
        Ok(match operands {
            (Value::Scalar(left), Value::Scalar(right)) => Value::Scalar(apply(left, right)),
            (Value::Array(_), Value::Array(_)) => return Err(Problem::Operands(operator.symbol)),
            (Value::Array(all), right) => Value::Array(
                all.iter().map(|left| combine(left, &right, true)).collect::<Result<_, Problem>>()?,
            ),
            (left, Value::Array(all)) => Value::Array(
                all.iter().map(|right| combine(right, &left, false)).collect::<Result<_, Problem>>()?,
            ),
            (Value::Series(left), right) => Value::Series(combine(&left, &right, true)?),
            (left, Value::Series(right)) => Value::Series(combine(&right, &left, false)?),
        })
    }
}

fn array(items: &[Value]) -> Result<Value, Problem> {
    if items.iter().any(|item| matches!(item, Value::Scalar(_))) {
        return Err(Problem::Operands("an array"));
    }
    Ok(Value::Array(items.iter().flat_map(Value::series).cloned().collect()))
}
