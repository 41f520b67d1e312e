//! The evaluation of one metric alarm over one sliding window.

use barque_model::AlarmState;
use barque_monitoring::alarm::{Class, Definition};
use barque_monitoring::{Alarm, Datapoint, MINUTE_MS, Selection, Statistic, Trigger, merge_units};
use barque_scaling::alarm::{EXTRA_PERIODS, Evaluation, Sample, State};
use barque_service_kit::Error;
use serde_json::json;
use std::collections::BTreeSet;
use std::ops::Range;

use crate::alarm::transition::{Cause, format_time, scales};

/// Maximum number of datapoints in the text of a reason, and in its data and the trigger.
const LISTED_MAX: usize = 5;
const RECENT_MAX: usize = 30;
/// The longest time that one point stands for, which is the interval of AWS's basic monitoring.
const POINT_SPAN_MS_MAX: u64 = 5 * MINUTE_MS;

pub(super) struct Window {
    pub(super) alarm: Alarm,
    pub(super) range: Range<u64>,
    definition: Definition,
    period_ms: u64,
}

impl Window {
    /// Returns the alarm's latest window that ends by `end_ms`.
    pub(super) fn new(alarm: Alarm, end_ms: u64) -> Result<Self, Error> {
        let definition = Definition::of(&alarm)?;
        let period_ms = u64::from(alarm.period_s()) * 1000;
        let end_ms = if alarm.class() == Class::Standard { end_ms - end_ms % MINUTE_MS } else { end_ms };
        let length_ms = (definition.condition.evaluation_periods + EXTRA_PERIODS) as u64 * period_ms;
        Ok(Self { alarm, range: end_ms.saturating_sub(length_ms)..end_ms, definition, period_ms })
    }

    pub(super) const fn periods(&self) -> usize {
        self.definition.condition.evaluation_periods + EXTRA_PERIODS
    }

    /// Returns the namespace of the first metric.
    pub(super) fn namespace(&self) -> Option<String> {
        self.definition.plan.metrics().find_map(|(stat, _)| Some(stat.metric.as_ref()?.namespace.clone()))
    }

    pub(super) fn selections(&self) -> Vec<Selection> {
        self.definition.plan.selections(&self.range)
    }

    /// Returns whether the result is a transition, or is due to invoke scaling policies again.
    pub(super) fn needs_commit(&self, cause: &Cause) -> bool {
        let elapsed_ms = self.range.end.saturating_sub(self.alarm.evaluated_until_ms);
        if cause.state == self.alarm.state() {
            scales(&self.alarm) && elapsed_ms >= MINUTE_MS
        } else {
            elapsed_ms > 0
        }
    }

    /// Evaluates the results for [`Window::selections`]. Returns `None` if they do not determine the state.
    pub(super) fn evaluate(
        &self,
        data: &[Vec<Datapoint>],
        outage: &Range<u64>,
    ) -> Result<Option<Cause>, Error> {
        let results = self.definition.plan.evaluate(self.range.clone(), data)?;
        let series = results.into_iter().flat_map(|(_, series)| series).next().unwrap_or_default();
        let sparse = self.sparse_periods(data);
        let starts = self.range.clone().step_by(self.period_ms as usize);
        let samples = starts.map(|start_ms| {
            let outage_ms =
                outage.end.min(start_ms + self.period_ms).saturating_sub(outage.start.max(start_ms));
            // The inputs decide, because an expression such as FILL would turn an outage into zeros.
            let lacks_input = |points: &Vec<Datapoint>| {
                points.binary_search_by_key(&start_ms, |point| point.at_ms).is_err()
            };
            if sparse.contains(&start_ms) || (outage_ms * 2 >= self.period_ms && data.iter().any(lacks_input))
            {
                return Sample::Unknown;
            }
            series.points.get(&start_ms).map_or(Sample::Missing, |value| Sample::Value(*value))
        });
        let evaluation = self.definition.condition.evaluate(&Vec::from_iter(samples));
        Ok(evaluation.state.map(|state| self.cause(state, &evaluation, data)))
    }

    /// Returns the periods that `EvaluateLowSampleCountPercentile` excludes: those in which fewer than 10 samples are
    /// expected beyond the percentile.
    fn sparse_periods(&self, data: &[Vec<Datapoint>]) -> BTreeSet<u64> {
        let mut sparse = BTreeSet::new();
        for ((_, statistic), datapoints) in self.definition.plan.metrics().zip(data) {
            if let (Statistic::Percentile(fraction), "ignore") =
                (statistic, self.alarm.evaluate_low_sample_count_percentile.as_str())
                && let needed = (10.0 / fraction.min(1.0 - fraction)).round()
                && needed.is_finite()
            {
                let periods = merge_units(datapoints).into_iter();
                let few = periods.filter(|(_, values)| values.value(Statistic::SampleCount) < Some(needed));
                sparse.extend(few.map(|(at_ms, _)| at_ms));
            }
        }
        sparse
    }

    fn cause(&self, state: State, evaluation: &Evaluation, inputs: &[Vec<Datapoint>]) -> Cause {
        let datapoints = &evaluation.datapoints;
        let threshold = self.alarm.threshold;
        let values: Vec<f64> = datapoints.iter().take(RECENT_MAX).rev().map(|(_, value)| *value).collect();
        let data = json!({
            "version": "1.0",
            "queryDate": format_time(self.range.end),
            "statistic": self.alarm.metric.as_ref().map(|metric| &metric.stat),
            "period": self.alarm.period_s(),
            "recentDatapoints": values,
            "threshold": threshold,
        });
        let newest_period_end_ms =
            datapoints.first().map_or(0, |(age, _)| self.covered_until_ms(*age, inputs));
        Cause {
            state: match state {
                State::Ok => AlarmState::Ok,
                State::Alarm => AlarmState::Alarm,
                State::InsufficientData => AlarmState::InsufficientData,
            },
            reason: self.reason(state, evaluation),
            reason_data: data.to_string(),
            trigger: Trigger { values, newest_period_end_ms, threshold, ..Trigger::default() },
        }
    }

    fn reason(&self, state: State, Evaluation { datapoints, breaches, .. }: &Evaluation) -> String {
        let condition = &self.definition.condition;
        let periods = condition.evaluation_periods;
        let missing = condition.evaluation_periods - datapoints.len();
        if state == State::InsufficientData {
            return format!("Insufficient Data: {periods} datapoints were unknown.");
        }
        let is_alarm = state == State::Alarm;
        let (count, negation) =
            if is_alarm { (*breaches, "") } else { (datapoints.len() - breaches, "not ") };
        let listed = datapoints.iter().filter(|(_, value)| condition.is_breached_by(*value) == is_alarm);
        let listed = listed
            .take(LISTED_MAX)
            .map(|(age, value)| format!("{value:?} ({:.19})", format_time(self.period_start_ms(*age))));
        let mut reason = format!(
            "Threshold Crossed: {count} out of the last {periods} datapoints [{}] were {negation}{} the threshold ({:?}).",
            Vec::from_iter(listed).join(", "),
            condition.comparison.words(),
            condition.threshold,
        );
        if missing > 0 {
            let treatment = Some(self.alarm.treat_missing_data.as_str()).filter(|text| !text.is_empty());
            reason +=
                &format!(" {missing} had no data, which is treated as {}.", treatment.unwrap_or("missing"));
        }
        reason
    }

    /// Returns the time up to which the points of a period describe the metric. The window slides, so the end of a long
    /// period is recent even if the metric stopped long before it.
    fn covered_until_ms(&self, age: usize, inputs: &[Vec<Datapoint>]) -> u64 {
        let start_ms = self.period_start_ms(age);
        let end_ms = start_ms + self.period_ms;

        // FILL with REPEAT takes a period's value from an earlier point. With a constant, the value is a current one.
        let repeats = self.alarm.metrics.iter().any(|query| query.expression.contains("REPEAT"));
        let first_ms = if repeats { self.range.start } else { start_ms };

        let sources = inputs.iter().flatten().filter(|point| (first_ms..=start_ms).contains(&point.at_ms));
        let newest_at_ms = sources.map(|point| point.newest_at_ms).max();
        newest_at_ms.map_or(end_ms, |at_ms| end_ms.min(at_ms + POINT_SPAN_MS_MAX))
    }

    const fn period_start_ms(&self, age: usize) -> u64 {
        self.range.end.saturating_sub((age as u64 + 1) * self.period_ms)
    }
}
