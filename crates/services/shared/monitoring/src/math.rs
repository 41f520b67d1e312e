//! Metric math: lists of queries in which expressions combine metrics.
//!
//! A value is a scalar, a time series or an array of time series. In arithmetic on two series a missing datapoint
//! counts as 0, and a result that is not finite, such as that of a division by 0, is dropped.

mod evaluate;
mod function;
mod parse;

use barque_service_kit::Error;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::statistics::Statistic;
use crate::store::{Datapoint, Selection, merge_units};
use crate::stored::{Metric, MetricQuery, MetricStat};
use evaluate::{Evaluator, Value};
use parse::Expression;

/// An invalid list of queries.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("Error in query '{id}': {problem}.")]
pub struct MathError {
    /// The ID of the query.
    pub id: String,
    /// What is wrong with it.
    pub problem: Problem,
}

/// The cause of a [`MathError`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// A member of the query is invalid.
    #[error("{0}")]
    Invalid(&'static str),
    /// The expression is malformed at a byte offset.
    #[error("expected {0} at offset {1}")]
    Syntax(&'static str, usize),
    /// The expression calls a function that is not implemented.
    #[error("the function {0} is not supported")]
    UnknownFunction(String),
    /// The expression refers to no query.
    #[error("the ID '{0}' is not defined")]
    UnknownId(String),
    /// An operator or function has the wrong number or types of arguments.
    #[error("unsupported operand types for {0}")]
    Operands(&'static str),
}

impl From<MathError> for Error {
    fn from(error: MathError) -> Self {
        Self::invalid(error.to_string())
    }
}

/// A result of a query.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TimeSeries {
    /// The label.
    pub label: String,
    /// The length of a period.
    pub period_ms: u64,
    /// Finite values by the start of their period.
    pub points: BTreeMap<u64, f64>,
}

/// A valid list of queries.
#[derive(Debug)]
pub struct Plan {
    queries: Vec<MetricQuery>,
    /// The index of each metric query with its metric and statistic.
    metrics: Vec<(usize, MetricStat, Statistic)>,
    /// The index of each expression with its syntax tree. An expression follows those that it refers to.
    expressions: Vec<(usize, Expression)>,
}

impl Plan {
    /// Validates queries and orders their expressions.
    ///
    /// # Errors
    ///
    /// Returns an error for an invalid ID, metric, period, statistic or expression, and for a cycle.
    pub fn new(queries: Vec<MetricQuery>) -> Result<Self, MathError> {
        let mut metrics = Vec::new();
        let mut pending = Vec::new();
        let mut ids = BTreeSet::new();
        for (index, query) in queries.iter().enumerate() {
            let error = |problem| MathError { id: query.id.clone(), problem };
            let is_word = query.id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
            if !is_word
                || !query.id.starts_with(|first: char| first.is_ascii_lowercase())
                || !ids.insert(&query.id)
            {
                let rule = "an ID must be unique, begin with a lower-case letter, and contain only letters, digits \
                            and underscores";
                return Err(error(Problem::Invalid(rule)));
            }
            match (&query.metric_stat, query.expression.as_str()) {
                (Some(stat), "") if query.period_s == 0 => {
                    metrics.push((index, stat.clone(), check_stat(stat).map_err(error)?));
                }
                (None, text) if !text.is_empty() => pending.push((index, parse::parse(text).map_err(error)?)),
                _ => {
                    return Err(error(Problem::Invalid(
                        "set either MetricStat, or Expression and its Period",
                    )));
                }
            }
        }
        let expressions = sort(&queries, pending)?;
        let plan = Self { queries, metrics, expressions };
        // Types do not depend on data, so an evaluation without data finds the remaining errors.
        plan.evaluate(0..0, &[])?;
        Ok(plan)
    }

    /// Returns the queries.
    #[must_use]
    pub fn queries(&self) -> &[MetricQuery] {
        &self.queries
    }

    /// Returns the metrics and their statistics, in the order of the queries.
    pub fn metrics(&self) -> impl Iterator<Item = (&MetricStat, Statistic)> {
        self.metrics.iter().map(|(_, stat, statistic)| (stat, *statistic))
    }

    /// Returns what to [`query`](crate::query) for a range of milliseconds since the Unix epoch.
    #[must_use]
    pub fn selections(&self, range: &Range<u64>) -> Vec<Selection> {
        let selection = |(stat, _): (&MetricStat, _)| Selection {
            metric: stat.metric.clone().unwrap_or_default(),
            unit: Some(stat.unit.clone()).filter(|unit| !unit.is_empty()),
            start_ms: range.start,
            end_ms: range.end,
            period_ms: u64::from(stat.period_s) * 1000,
        };
        self.metrics().map(selection).collect()
    }

    /// Returns a metric's name together with what distinguishes it from the other metrics of the plan.
    fn default_label(&self, stat: &MetricStat) -> String {
        let metric = stat.metric.clone().unwrap_or_default();
        let others = || self.metrics().map(|(other, _)| other);
        let other_metrics = || others().filter_map(|other| other.metric.as_ref());

        let namespace =
            other_metrics().any(|other| other.namespace != metric.namespace).then_some(&metric.namespace);
        let dimensions = metric.dimensions.iter();
        let dimensions = dimensions
            .filter(|(name, value)| other_metrics().any(|other| other.dimensions.get(*name) != Some(value)));
        let statistic = others().any(|other| other.stat != stat.stat).then_some(&stat.stat);
        let period = others().any(|other| other.period_s != stat.period_s).then(|| stat.period_s.to_string());

        let words = namespace.into_iter().chain(dimensions.map(|(_, value)| value)).chain([&metric.name]);
        Vec::from_iter(words.chain(statistic).chain(&period).map(String::as_str)).join(" ")
    }

    /// Computes the queries that set `return_data` from the results for [`Plan::selections`]. Returns each one's index
    /// with its series: several for an array, and otherwise one.
    ///
    /// # Errors
    ///
    /// Returns an error if the expressions need too much computation.
    pub fn evaluate(
        &self,
        range: Range<u64>,
        data: &[Vec<Datapoint>],
    ) -> Result<Vec<(usize, Vec<TimeSeries>)>, MathError> {
        let mut evaluator = Evaluator::new(range);
        for (position, (index, stat, statistic)) in self.metrics.iter().enumerate() {
            let MetricQuery { id, label, .. } = &self.queries[*index];
            let periods = merge_units(data.get(position).map_or(&[], Vec::as_slice));
            let points =
                periods.iter().filter_map(|(at_ms, values)| Some((*at_ms, values.value(*statistic)?)));
            let label = if label.is_empty() { self.default_label(stat) } else { label.clone() };
            let period_ms = u64::from(stat.period_s) * 1000;
            evaluator.define_metric(id, TimeSeries { label, period_ms, points: points.collect() });
        }
        for (index, expression) in &self.expressions {
            let query = &self.queries[*index];
            evaluator
                .define(query, expression)
                .map_err(|problem| MathError { id: query.id.clone(), problem })?;
        }
        let returned = self.queries.iter().enumerate().filter(|(_, query)| query.return_data);
        returned
            .map(|(index, query)| match evaluator.take(&query.id) {
                Some(Value::Series(series)) => Ok((index, vec![series])),
                Some(Value::Array(all)) => Ok((index, all)),
                Some(Value::Scalar(_)) | None => {
                    let problem = Problem::Invalid("a returned result must not be a scalar; use TIME_SERIES");
                    Err(MathError { id: query.id.clone(), problem })
                }
            })
            .collect()
    }
}

/// Returns whether CloudWatch aggregates by this period.
#[must_use]
pub const fn is_valid_period(period_s: u32) -> bool {
    matches!(period_s, 1 | 5 | 10 | 20 | 30) || (period_s > 0 && period_s.is_multiple_of(60))
}

fn check_stat(stat: &MetricStat) -> Result<Statistic, Problem> {
    if stat.metric.as_ref().map(Metric::validate).is_none_or(|outcome| outcome.is_err()) {
        return Err(Problem::Invalid("the metric needs a valid namespace, name and dimensions"));
    }
    if !is_valid_period(stat.period_s) {
        return Err(Problem::Invalid("the period must be 1, 5, 10, 20, 30 or a multiple of 60"));
    }
    let rule =
        "the statistic must be SampleCount, Average, Sum, Minimum, Maximum, or a percentile such as p99.9";
    Statistic::parse(&stat.stat).ok_or(Problem::Invalid(rule))
}

/// Orders expressions so that each follows those that it refers to.
fn sort(
    queries: &[MetricQuery],
    parsed: Vec<(usize, Expression)>,
) -> Result<Vec<(usize, Expression)>, MathError> {
    let mut undefined: BTreeSet<&str> = parsed.iter().map(|(index, _)| queries[*index].id.as_str()).collect();
    let mut pending: Vec<_> = parsed.into_iter().map(|entry| (entry.1.ids(), entry)).collect();
    let mut sorted = Vec::new();
    while let Some((_, (first, _))) = pending.first() {
        let ready = pending.iter().position(|(ids, _)| !ids.iter().any(|id| undefined.contains(id.as_str())));
        let Some(position) = ready else {
            let problem = Problem::Invalid("its references form a cycle");
            return Err(MathError { id: queries[*first].id.clone(), problem });
        };
        let (_, entry) = pending.remove(position);
        undefined.remove(queries[entry.0].id.as_str());
        sorted.push(entry);
    }
    Ok(sorted)
}
