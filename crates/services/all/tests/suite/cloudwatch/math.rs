//! Metric math, without a master.

use barque_monitoring::math::{MathError, Plan};
use barque_monitoring::{Datapoint, MINUTE_MS, Metric, MetricQuery, MetricStat, Statistics};

/// Evaluates `expression` over four minutes in which `a` is `1 2 - 8` and `b` is `- 0 3 4`. Prints `-` for a missing
/// datapoint, and `|` between the series of an array.
fn evaluate(expression: &str) -> Result<String, MathError> {
    let metric = Some(Metric::new("Shop", "Orders", [("Site", "a")]));
    let stat = Some(MetricStat { metric, period_s: 60, stat: "Sum".into(), unit: String::new() });
    let query = |id: &str| MetricQuery { id: id.into(), ..MetricQuery::default() };
    let plan = Plan::new(vec![
        MetricQuery { expression: expression.into(), return_data: true, ..query("result") },
        MetricQuery { expression: "a * 2".into(), ..query("twice") },
        MetricQuery { metric_stat: stat.clone(), ..query("a") },
        MetricQuery { metric_stat: stat, ..query("b") },
    ])?;
    let datapoint = |(minute, value): (u64, f64)| Datapoint {
        at_ms: minute * MINUTE_MS,
        newest_at_ms: minute * MINUTE_MS,
        unit: "None".into(),
        statistics: Statistics::summary(1.0, value, value, value),
    };
    let data = [[(0, 1.0), (1, 2.0), (3, 8.0)], [(1, 0.0), (2, 3.0), (3, 4.0)]]
        .map(|all| all.map(datapoint).to_vec());
    let results = plan.evaluate(0..4 * MINUTE_MS, &data)?;
    let rows = results[0].1.iter().map(|series| {
        [0, 1, 2, 3]
            .map(|minute| series.points.get(&(minute * MINUTE_MS)).map_or("-".to_owned(), f64::to_string))
            .join(" ")
    });
    Ok(Vec::from_iter(rows).join(" | "))
}

#[test]
fn evaluates_operators_and_functions() {
    for (expression, expected) in [
        ("a + b", "1 2 3 12"),
        ("a / b", "- - 0 2"),
        ("10 - twice - 1", "7 5 - -7"),
        ("-a^2 + 2^3^0 * 3", "5 2 - -58"),
        ("a > 1 AND b >= 4 OR a == 1", "1 0 0 1"),
        ("IF(a > 1, b, 7)", "7 0 - 4"),
        ("IF(b, a)", "- - 0 8"),
        ("IF(MAX(a) > 9, a, b)", "- 0 3 4"),
        ("FILL(b, 5)", "5 0 3 4"),
        ("FILL(a, b)", "1 2 3 8"),
        ("FILL(a, REPEAT)", "1 2 2 8"),
        ("FILL(a, LINEAR)", "1 2 5 8"),
        ("RATE(a) * PERIOD(a)", "- 1 - 3"),
        ("DIFF(b)", "- - 3 1"),
        ("SUM(METRICS())", "1 2 3 12"),
        ("AVG([a, b])", "1 1 3 6"),
        ("MIN([a, b]) + MAX(b)", "5 4 7 8"),
        ("METRICS() * 2", "2 4 - 16 | - 0 6 8"),
        ("ABS(-METRICS('b'))", "- 0 3 4"),
        ("TIME_SERIES(SUM(a) + DATAPOINT_COUNT(b))", "14 14 14 14"),
        ("CEIL(a / 3) + FLOOR(1.5e0)", "2 2 - 4"),
    ] {
        assert_eq!(evaluate(expression).as_deref(), Ok(expected), "{expression}");
    }
}

#[test]
fn rejects_invalid_expressions() {
    let nested = "(".repeat(2000);
    let long = "a+".repeat(1000) + "a";
    for (expression, expected) in [
        ("a +", "expected a number, an ID or a function at offset 3"),
        ("a b", "expected an operator or the end"),
        ("c", "the ID 'c' is not defined"),
        ("result + 1", "cycle"),
        ("SEARCH('x')", "the function SEARCH is not supported"),
        ("SUM(a)", "must not be a scalar"),
        ("METRICS() + METRICS()", "unsupported operand types for +"),
        ("RATE(1)", "unsupported operand types for RATE"),
        (&nested, "32 levels"),
        (&long, "200 operands"),
    ] {
        let error = evaluate(expression).unwrap_err().to_string();
        assert!(error.contains(expected), "{expression:.20}: {error}");
    }
}
