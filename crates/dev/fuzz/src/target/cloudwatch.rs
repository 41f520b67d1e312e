//! CloudWatch's metric math and the rules of composite alarms.

use barque_monitoring::math::Plan;
use barque_monitoring::{Datapoint, Metric, MetricQuery, MetricStat, Statistics};
use barque_scaling::alarm::{Rule, State};

/// Evaluates each line as the expression `e1`, `e2` and so on, over the metrics `m1` and `m2`. Every result is finite,
/// and whether a list is valid does not depend on the data.
pub fn math(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let metric = Some(Metric::new("Shop", "Orders", [("Site", "a")]));
    let stat = MetricStat { metric, period_s: 60, stat: "Sum".to_owned(), unit: String::new() };
    let metrics = ["m1", "m2"].map(|id| MetricQuery {
        id: id.to_owned(),
        metric_stat: Some(stat.clone()),
        ..MetricQuery::default()
    });
    let expressions = text.lines().take(8).zip(1..).map(|(line, number)| MetricQuery {
        id: format!("e{number}"),
        expression: line.to_owned(),
        return_data: number == 1,
        ..MetricQuery::default()
    });
    let Ok(plan) = Plan::new(metrics.into_iter().chain(expressions).collect()) else { return };
    let datapoint = |(minute, value): (u64, f64)| {
        let statistics = Statistics::summary(1.0, value, value, value);
        Datapoint {
            at_ms: minute * 60_000,
            newest_at_ms: minute * 60_000,
            unit: "None".to_owned(),
            statistics,
        }
    };
    let data = [[(0, 0.0), (1, -2.5), (4, 1e108)], [(1, 0.0), (2, 3.0), (5, 1e-108)]]
        .map(|all| all.map(datapoint).to_vec());
    match plan.evaluate(0..360_000, &data) {
        Ok(results) => {
            let mut points = results.iter().flat_map(|(_, all)| all).flat_map(|series| &series.points);
            assert!(points.all(|(at_ms, value)| *at_ms < 360_000 && value.is_finite()), "{text}");
        }
        Err(error) => assert!(error.to_string().contains("too many datapoints"), "{text}: {error}"),
    }
}

/// Parses a rule. Its negation has the opposite value.
pub fn rule(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let Ok(rule) = Rule::parse(text) else { return };
    let state_of = |name: &str| [State::Ok, State::Alarm, State::InsufficientData][name.len() % 3];
    // The negation may exceed the limit on nesting.
    if let Ok(negated) = Rule::parse(&format!("NOT ({text})")) {
        assert_ne!(rule.evaluate(&state_of), negated.evaluate(&state_of), "{text}");
        assert_eq!(rule.alarms(), negated.alarms(), "{text}");
    }
}
