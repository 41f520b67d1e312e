//! Alarms. The tests call the evaluator with times of their own, within the last two hours.

use barque_cloudwatch::{evaluate_metric_alarms, reconcile_alarm};
use barque_monitoring::{Alarm, EVALUATION_DELAY_MS, Trigger};
use barque_operations::Consistency;
use barque_outbox::stored::{Delivery, PendingEvent, Subscription};
use barque_service_kit::{Code, Resource, StoreError, read, transact};
use barque_test_support::master::NoAgents;
use serde_json::{Value, json};
use std::sync::Arc;

use super::{column, datum, metric_query, put, start_ms, with};
use crate::master::Master;

const POLICY: &str =
    "arn:aws:autoscaling:us-east-1:000000000000:scalingPolicy:1:resource/ecs/service/a/b:policyName/c";
const FUNCTION: &str = "arn:aws:lambda:us-east-1:000000000000:function:page";

struct Fixture {
    master: Master,
    start_ms: u64,
}

/// An alarm on two minutes in which `Errors` exceeds 5.
fn definition(changes: Value) -> Value {
    let base = json!({"AlarmName": "errors", "Namespace": "Shop", "MetricName": "Errors", "Statistic": "Sum", "Period": 60,
        "EvaluationPeriods": 2, "Threshold": 5, "ComparisonOperator": "GreaterThanThreshold"});
    with(base, changes)
}

fn math(queries: Value) -> Value {
    json!({"Namespace": null, "MetricName": null, "Statistic": null, "Period": null, "Metrics": queries})
}

fn hidden(id: &str, name: &str) -> Value {
    with(metric_query(id, name), json!({"ReturnData": false}))
}

impl Fixture {
    /// Creates the alarm, and points of `Errors` from pairs of a second and a value.
    async fn start(changes: Value, points: &[(u64, f64)]) -> Self {
        let master = Master::start().await;
        let start_ms = start_ms(&master);
        master.ok("cloudwatch:PutMetricAlarm", definition(changes)).await;
        if !points.is_empty() {
            put(
                &master,
                points.iter().map(|(second, value)| datum("Errors", start_ms + second * 1000, *value)),
            )
            .await;
        }
        Self { master, start_ms }
    }

    /// Evaluates the windows that end at these seconds, and returns the initial of each resulting state.
    async fn evaluate(&self, seconds: impl IntoIterator<Item = u64>) -> String {
        let mut states = String::new();
        for second in seconds {
            let now_ms = self.start_ms + second * 1000 + EVALUATION_DELAY_MS;
            evaluate_metric_alarms(&self.master.operations, now_ms).await.unwrap();
            states += &self.state("errors").await[..1];
        }
        states
    }

    async fn rows<R: Resource>(&self) -> Vec<R> {
        read(&self.master.operations, Consistency::Linearizable, |view| {
            view.list::<R>("", None).map(|row| row.map(|row| row.value)).collect::<Result<_, StoreError>>()
        })
        .await
        .unwrap()
    }

    async fn state(&self, name: &str) -> &'static str {
        self.rows::<Alarm>().await.iter().find(|alarm| alarm.name == name).unwrap().state().as_str()
    }

    async fn trigger(&self) -> Option<Trigger> {
        self.rows::<Alarm>().await[0].trigger_for(POLICY).cloned()
    }

    async fn set(&self, name: &str, state: &str) {
        let input = json!({"AlarmName": name, "StateValue": state, "StateReason": "test"});
        self.master.ok("cloudwatch:SetAlarmState", input).await;
    }
}

fn minutes(range: std::ops::RangeInclusive<u64>) -> impl Iterator<Item = u64> {
    range.map(|minute| minute * 60)
}

#[tokio::test]
async fn transition_commits_history_event_and_action_once() {
    let points = [(0, 1.0), (60, 9.0), (120, 9.0), (180, 9.0), (240, 1.0)];
    let fixture = Fixture::start(json!({"AlarmActions": [FUNCTION]}), &points).await;
    let operations = &fixture.master.operations;
    transact(operations, &barque_monitoring::caller(), |tx| tx.put(&Subscription {})).await.unwrap();
    // The repeated and the outdated window are those of a new and a former leader.
    assert_eq!(fixture.evaluate([60, 120, 180, 180, 120, 240]).await, "OOAAAA");
    assert_eq!(fixture.evaluate(minutes(5..=9)).await, "OOOOI");

    let input = json!({"AlarmName": "errors", "ScanBy": "TimestampAscending"});
    let history = fixture.master.ok("cloudwatch:DescribeAlarmHistory", input).await;
    let expected = json!([
        "Alarm \"errors\" created",
        "Alarm updated from INSUFFICIENT_DATA to OK",
        "Alarm updated from OK to ALARM",
        format!("Successfully executed action {FUNCTION}"),
        "Alarm updated from ALARM to OK",
        "Alarm updated from OK to INSUFFICIENT_DATA",
    ]);
    assert_eq!(column(&history["AlarmHistoryItems"], "HistorySummary"), expected);

    let [delivery] = &fixture.rows::<Delivery>().await[..] else { panic!("expected one delivery") };
    assert_eq!(
        [&delivery.target_arn, &delivery.service],
        [FUNCTION, "lambda.alarms.cloudwatch.amazonaws.com"]
    );
    let payload: Value = serde_json::from_slice(&delivery.payload).unwrap();
    assert_eq!(payload["alarmArn"], delivery.source_arn);
    let events = fixture.rows::<PendingEvent>().await;
    let events =
        Vec::from_iter(events.iter().map(|event| serde_json::from_str::<Value>(&event.document).unwrap()));
    assert_eq!(events.len(), 4);
    let event = events.iter().find(|event| event["detail"]["state"]["value"] == "ALARM").unwrap();
    assert_eq!(event["detail-type"], "CloudWatch Alarm State Change");
    assert_eq!(event["detail"], payload["alarmData"]);
    assert_eq!(event["detail"]["previousState"]["value"], "OK");
}

#[tokio::test]
async fn high_resolution_alarm_renews_trigger_every_minute() {
    let points =
        Vec::from_iter((0..10).map(|step| (step * 10, if step < 9 { 6.0 + step as f64 } else { 0.0 })));
    let fixture = Fixture::start(json!({"Period": 10, "AlarmActions": [POLICY]}), &points).await;
    assert_eq!(fixture.evaluate([10, 20]).await, "IA");
    let first = fixture.trigger().await.unwrap();
    assert_eq!((&first.values[..], first.threshold), (&[6.0, 7.0][..], 5.0));
    assert_eq!(first.newest_period_end_ms, fixture.start_ms + 20_000);
    assert_eq!(fixture.evaluate([30, 40, 50, 60, 70]).await, "AAAAA");
    assert_eq!(fixture.trigger().await.unwrap(), first);
    fixture.evaluate([80]).await;
    let second = fixture.trigger().await.unwrap();
    assert!(second.sequence > first.sequence && second.values == [12.0, 13.0], "{second:?}");

    fixture.master.ok("cloudwatch:DisableAlarmActions", json!({"AlarmNames": ["errors"]})).await;
    assert_eq!(fixture.trigger().await, None);
    assert_eq!(fixture.evaluate([90, 100]).await, "AO");
}

#[tokio::test]
async fn old_point_in_a_long_period_is_stale() {
    let changes = json!({"Period": 3600, "EvaluationPeriods": 1, "AlarmActions": [POLICY]});
    let fixture = Fixture::start(changes, &[(0, 9.0)]).await;

    for minute in 1..=9 {
        assert_eq!(fixture.evaluate([minute * 60]).await, "A");

        let trigger = fixture.trigger().await.unwrap();
        assert_eq!(trigger.is_stale(fixture.start_ms + minute * 60_000), minute >= 8, "minute {minute}");
    }
}

#[tokio::test]
async fn old_point_that_an_expression_repeats_is_stale() {
    let repeated = math(json!([hidden("m", "Errors"), {"Id": "e", "Expression": "FILL(m, REPEAT)"}]));
    let changes = json!({"EvaluationPeriods": 10, "DatapointsToAlarm": 1, "AlarmActions": [POLICY]});
    let fixture = Fixture::start(with(changes, repeated), &[(0, 9.0)]).await;

    for minute in 1..=9 {
        assert_eq!(fixture.evaluate([minute * 60]).await, "A");

        let trigger = fixture.trigger().await.unwrap();
        assert_eq!(trigger.is_stale(fixture.start_ms + minute * 60_000), minute >= 8, "minute {minute}");
    }
}

#[tokio::test]
async fn constant_that_an_expression_fills_in_is_current() {
    let filled = math(json!([hidden("m", "Errors"), {"Id": "e", "Expression": "FILL(m, 9)"}]));
    let changes = json!({"EvaluationPeriods": 10, "DatapointsToAlarm": 1, "AlarmActions": [POLICY]});
    let fixture = Fixture::start(with(changes, filled), &[(0, 9.0)]).await;

    assert_eq!(fixture.evaluate(minutes(1..=9)).await, "AAAAAAAAA");
    assert!(!fixture.trigger().await.unwrap().is_stale(fixture.start_ms + 9 * 60_000));
}

#[tokio::test]
async fn outage_of_masters_is_not_missing_data() {
    let filled = math(json!([hidden("m", "Errors"), {"Id": "e", "Expression": "FILL(m, 0)"}]));
    for (changes, expected) in [(json!({"TreatMissingData": "notBreaching"}), "AAO"), (filled, "AOO")] {
        let fixture = Fixture::start(changes, &[(0, 9.0), (60, 9.0)]).await;
        assert_eq!(fixture.evaluate([120]).await, "A");
        // No master evaluates for 18 minutes. The minutes after that have no errors.
        assert_eq!(fixture.evaluate(minutes(20..=22)).await, expected);
    }
}

#[tokio::test]
async fn failed_read_keeps_state() {
    let mut fixture = Fixture::start(json!({"TreatMissingData": "breaching"}), &[(0, 1.0), (60, 1.0)]).await;
    fixture.set("errors", "OK").await;
    let lost = Arc::new(object_store::memory::InMemory::new());
    let replica = fixture.master.operations.replica().clone();
    let scope = fixture.master.operations.scope().clone();
    fixture.master.operations = barque_operations::Operations::new(replica, scope, Arc::new(NoAgents))
        .configure(|master| {
            master.with_sealer(barque_identity::Sealer::from_secret(b"test").unwrap()).with_blobs(lost)
        });
    assert_eq!(fixture.evaluate(minutes(2..=6)).await, "OOOOA", "the last window needs no chunk");
}

#[tokio::test]
async fn alarm_that_cannot_be_stored_does_not_freeze_others() {
    let fixture = Fixture::start(json!({}), &[(0, 9.0), (60, 9.0)]).await;
    let other = Alarm { name: "big".to_owned(), ..fixture.rows::<Alarm>().await.remove(0) };
    // The row has no room left for the reason of a transition.
    let fill = |tx: &mut barque_service_kit::Transaction<'_>| {
        let mut sizes = (0..256 << 10).rev().step_by(64);
        let size =
            sizes.find(|size| tx.put(&Alarm { description: "x".repeat(*size), ..other.clone() }).is_ok());
        Ok::<_, StoreError>(size)
    };
    transact(&fixture.master.operations, &barque_monitoring::caller(), fill).await.unwrap().unwrap();
    assert_eq!(fixture.evaluate([120]).await, "A");
    assert_eq!(fixture.state("big").await, "INSUFFICIENT_DATA");
}

#[tokio::test]
async fn manual_state_survives_update_until_next_evaluation() {
    let fixture = Fixture::start(json!({"AlarmActions": [POLICY]}), &[(0, 1.0)]).await;
    let data = json!({"recentDatapoints": [70], "threshold": 50}).to_string();
    let input =
        json!({"AlarmName": "errors", "StateValue": "ALARM", "StateReason": "test", "StateReasonData": data});
    fixture.master.ok("cloudwatch:SetAlarmState", input).await;
    let trigger = fixture.trigger().await.unwrap();
    assert_eq!((trigger.values, trigger.threshold), (vec![70.0], 50.0));
    fixture.master.ok("cloudwatch:PutMetricAlarm", definition(json!({"Threshold": 6}))).await;
    assert_eq!(fixture.state("errors").await, "ALARM");
    assert_eq!(fixture.evaluate([60]).await, "O");
}

#[tokio::test]
async fn evaluates_math_and_skips_sparse_percentiles() {
    let ratio = json!([hidden("bad", "Errors"), hidden("all", "Calls"), {"Id": "e", "Expression": "100 * bad / all"}]);
    let fixture = Fixture::start(math(ratio), &[(0, 1.0), (60, 1.0), (120, 1.0)]).await;
    let calls = [(0, 100.0), (60_000, 10.0), (120_000, 10.0)];
    put(&fixture.master, calls.map(|(offset_ms, value)| datum("Calls", fixture.start_ms + offset_ms, value)))
        .await;
    assert_eq!(fixture.evaluate(minutes(1..=3)).await, "OOA");

    let percentile = json!({"Statistic": null, "ExtendedStatistic": "p90", "EvaluationPeriods": 1,
        "EvaluateLowSampleCountPercentile": "ignore"});
    let fixture = Fixture::start(percentile, &[vec![(0, 9.0); 99], vec![(60, 9.0); 100]].concat()).await;
    assert_eq!(fixture.evaluate(minutes(1..=2)).await, "IA");
}

#[tokio::test]
async fn rejects_invalid_alarms() {
    let master = Master::start().await;
    for (changes, expected) in [
        (json!({"Period": 45}), "multiple of 60"),
        (json!({"Period": 5}), "multiple of 60"),
        (json!({"EvaluationPeriods": 1441}), "one day"),
        (json!({"DatapointsToAlarm": 3}), "DatapointsToAlarm"),
        (json!({"TreatMissingData": "zero"}), "TreatMissingData"),
        (json!({"Threshold": null}), "Threshold"),
        (json!({"Statistic": null, "ExtendedStatistic": "tm99"}), "ExtendedStatistic"),
        (json!({"Statistic": null, "ExtendedStatistic": format!("p{:0>99}", 9)}), "ExtendedStatistic"),
        (math(vec![metric_query("a", "Errors"); 11].into()), "1 to 10 metrics"),
        (json!({"ComparisonOperator": "LessThanLowerThreshold"}), "anomaly detection"),
        (json!({"OKActions": ["arn:aws:automate:us-east-1:ec2:reboot"]}), "not supported"),
        (json!({"Metrics": [metric_query("a", "Errors")]}), "either"),
        (math(json!([metric_query("a", "Errors"), metric_query("b", "Calls")])), "Exactly one"),
    ] {
        let error = master.rejected("cloudwatch:PutMetricAlarm", definition(changes.clone())).await;
        assert!(error.code == Code::Validation && error.message.contains(expected), "{changes}: {error}");
    }
}

#[tokio::test]
async fn composite_alarms_follow_their_children() {
    let fixture = Fixture::start(json!({}), &[]).await;
    let master = &fixture.master;
    let composite = |name, rule| json!({"AlarmName": name, "AlarmRule": rule});
    let by_arn = "ALARM(arn:aws:cloudwatch:us-east-1:000000000000:alarm:errors)";
    master.ok("cloudwatch:PutCompositeAlarm", composite("inner", by_arn)).await;
    master.ok("cloudwatch:PutCompositeAlarm", composite("outer", "NOT OK(\"inner\")")).await;
    let settle = async || {
        reconcile_alarm(&master.operations, "inner").await.unwrap();
        reconcile_alarm(&master.operations, "outer").await.unwrap();
        [fixture.state("inner").await, fixture.state("outer").await]
    };
    assert_eq!(fixture.state("outer").await, "OK");
    fixture.set("errors", "ALARM").await;
    assert_eq!(settle().await, ["ALARM", "ALARM"]);
    fixture.set("inner", "OK").await;
    assert_eq!(settle().await, ["OK", "OK"], "a manual state lasts until a child changes");

    let parents = master.ok("cloudwatch:DescribeAlarms", json!({"ParentsOfAlarmName": "errors"})).await;
    assert_eq!(column(&parents["CompositeAlarms"], "AlarmName"), json!(["inner"]));
    assert_eq!(master.ok("cloudwatch:DescribeAlarms", json!({})).await["CompositeAlarms"], json!([]));
    for (input, expected) in [
        (composite("inner", "ALARM(outer)"), "itself"),
        (composite("new", "ALARM(absent)"), "does not exist"),
        (composite("errors", "TRUE"), "another type"),
        (composite("new", "ALARM(errors) AND"), "offset 17"),
        (with(composite("new", "TRUE"), json!({"AlarmActions": [POLICY]})), "scaling"),
    ] {
        let error = master.rejected("cloudwatch:PutCompositeAlarm", input).await;
        assert!(error.message.contains(expected), "{error}");
    }
    master.rejected("cloudwatch:DeleteAlarms", json!({"AlarmNames": ["errors", "inner"]})).await;
    master.ok("cloudwatch:DeleteAlarms", json!({"AlarmNames": ["errors", "inner", "outer"]})).await;
    assert_eq!(fixture.rows::<Alarm>().await, []);
}
