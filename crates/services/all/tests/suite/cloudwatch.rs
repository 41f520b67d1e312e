//! CloudWatch metrics.

mod alarms;
mod math;

use barque_chunks::Maintenance;
use barque_monitoring::{
    CUSTOM_SERIES_MAX, DAY_MS, HOUR_MS, METRICS, MINUTE_MS, Metric, Point, Selection, Statistic,
};
use barque_operations::access::{Principal, Requester};
use barque_service_kit::Code;
use serde_json::{Value, json};
use std::collections::BTreeSet;

use crate::master::Master;

/// Returns the start of an hour that began one to two hours ago.
fn start_ms(master: &Master) -> u64 {
    (master.operations.replica().now().0 / HOUR_MS - 1) * HOUR_MS
}

async fn put(master: &Master, data: impl IntoIterator<Item = Value>) {
    master
        .ok("cloudwatch:PutMetricData", json!({"Namespace": "Shop", "MetricData": Value::from_iter(data)}))
        .await;
}

fn datum(name: &str, at_ms: u64, value: f64) -> Value {
    json!({"MetricName": name, "Timestamp": at_ms / 1000, "Value": value, "StorageResolution": 1})
}

/// Returns `base` with the members of `changes`.
fn with(mut base: Value, changes: Value) -> Value {
    base.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    base
}

fn column(list: &Value, member: &str) -> Value {
    list.as_array().unwrap().iter().map(|item| item[member].clone()).collect()
}

fn metric_query(id: &str, name: &str) -> Value {
    json!({"Id": id, "MetricStat": {"Metric": {"Namespace": "Shop", "MetricName": name}, "Period": 60, "Stat": "Sum"}})
}

#[tokio::test]
async fn aggregates_by_period_dimensions_and_unit() {
    let master = Master::start().await;
    let start_ms = start_ms(&master);
    let site = json!([{"Name": "Site", "Value": "a"}]);
    let at = |offset_s: u64, members| {
        with(json!({"MetricName": "Delay", "Timestamp": start_ms / 1000 + offset_s}), members)
    };
    let summary = json!({"SampleCount": 2, "Sum": 10, "Minimum": 1, "Maximum": 9});
    put(
        &master,
        [at(0, json!({"Values": Vec::from_iter(1..=100)})), at(0, json!({"Value": 7, "Dimensions": site}))],
    )
    .await;
    put(
        &master,
        [
            at(59, json!({"Values": [0, 1000], "Counts": [99, 1]})),
            at(120, json!({"StatisticValues": summary})),
        ],
    )
    .await;
    put(&master, [at(120, json!({"Value": 5, "Unit": "Seconds"}))]).await;

    let request = json!({"Namespace": "Shop", "MetricName": "Delay", "Period": 60, "StartTime": start_ms / 1000 + 30,
        "EndTime": start_ms / 1000 + 600, "Statistics": ["Sum", "SampleCount", "Average", "Maximum"],
        "ExtendedStatistics": ["p25", "p90", "p100"]});
    let get = async |changes| {
        master.ok("cloudwatch:GetMetricStatistics", with(request.clone(), changes)).await["Datapoints"].take()
    };
    let all = get(json!({})).await;
    assert_eq!(column(&all, "Sum"), json!([6050.0, 10.0, 5.0]), "the empty minute is absent");
    assert_eq!(column(&all, "Unit"), json!(["None", "None", "Seconds"]));
    assert_eq!([&all[0]["SampleCount"], &all[0]["Average"], &all[0]["Maximum"]], [200.0, 30.25, 1000.0]);
    let percentile = |name: &str| all[0]["ExtendedStatistics"][name].as_f64().unwrap();
    assert_eq!((percentile("p25"), percentile("p100")), (0.0, 1000.0));
    assert!((percentile("p90") / 81.0 - 1.0).abs() <= 0.01, "{all}");
    assert!(all[0]["Minimum"].is_null() && all[1]["ExtendedStatistics"].is_null(), "{all}");
    assert_eq!(column(&get(json!({"Dimensions": site})).await, "Sum"), json!([7.0]));
    assert_eq!(column(&get(json!({"Unit": "Seconds"})).await, "Sum"), json!([5.0]));
}

#[tokio::test]
async fn rejects_whole_batch_with_invalid_datum() {
    let master = Master::start().await;
    let valid = json!({"MetricName": "Orders", "Value": 1});
    let dimension = json!({"Name": "a", "Value": "b"});
    for (changes, code) in [
        (json!({"Timestamp": 1}), "InvalidParameterValue"),
        (json!({"Value": 1e200}), "InvalidParameterValue"),
        (json!({"MetricName": "a\nb"}), "InvalidParameterValue"),
        (json!({"Dimensions": [dimension, dimension]}), "InvalidParameterValue"),
        (json!({"StorageResolution": 10}), "InvalidParameterValue"),
        (json!({"Value": null, "Values": [1], "Counts": [1, 2]}), "InvalidParameterValue"),
        (json!({"Values": [1]}), "InvalidParameterCombination"),
        (json!({"Value": null}), "InvalidParameterCombination"),
    ] {
        let input = json!({"Namespace": "Shop", "MetricData": [valid, with(valid.clone(), changes.clone())]});
        assert_eq!(
            master.rejected("cloudwatch:PutMetricData", input).await.code.query_name(),
            code,
            "{changes}"
        );
    }
    master.rejected("cloudwatch:PutMetricData", json!({"Namespace": "AWS/ECS", "MetricData": [valid]})).await;

    let condition = json!({"StringEquals": {"cloudwatch:namespace": "Shop"}});
    let statement = json!({"Effect": "Allow", "Action": "cloudwatch:PutMetricData", "Resource": "*", "Condition": condition});
    let user = master.user("shop", &[statement]).await;
    let put = |namespace| {
        master.call_as(
            &user,
            "cloudwatch:PutMetricData",
            json!({"Namespace": namespace, "MetricData": [valid]}),
        )
    };
    put("Shop").await.unwrap();
    assert_eq!(put("Other").await.unwrap_err().code, Code::AccessDenied);
}

#[tokio::test]
async fn pages_return_each_datapoint_once() {
    let master = Master::start().await;
    let start_ms = start_ms(&master);
    put(&master, (0..3).map(|minute| datum("Orders", start_ms + minute * MINUTE_MS, minute as f64))).await;
    let queries = json!([metric_query("m", "Orders"), {"Id": "e", "Expression": "m + 10"}]);
    let mut input = json!({"MetricDataQueries": queries, "StartTime": start_ms / 1000, "EndTime": start_ms / 1000 + 600,
        "MaxDatapoints": 4});
    let first = master.ok("cloudwatch:GetMetricData", input.clone()).await;
    assert_eq!(column(&first["MetricDataResults"], "Values"), json!([[2.0, 1.0, 0.0], [12.0]]));
    assert_eq!(column(&first["MetricDataResults"], "StatusCode"), json!(["Complete", "PartialData"]));
    assert_eq!(column(&first["MetricDataResults"], "Label"), json!(["Orders", "e"]));
    input["NextToken"] = first["NextToken"].clone();
    let second = master.ok("cloudwatch:GetMetricData", input).await;
    assert_eq!(column(&second["MetricDataResults"], "Values"), json!([[], [11.0, 10.0]]));
    assert!(second["NextToken"].is_null());
}

#[tokio::test]
async fn lists_active_metrics() {
    let master = Master::start().await;
    let start_ms = start_ms(&master);
    let site = with(datum("Orders", start_ms, 1.0), json!({"Dimensions": [{"Name": "Site", "Value": "a"}]}));
    put(&master, [site, datum("Returns", start_ms - DAY_MS, 1.0)]).await;
    let list =
        async |input| column(&master.ok("cloudwatch:ListMetrics", input).await["Metrics"], "MetricName");
    assert_eq!(list(json!({"Namespace": "Shop"})).await, json!(["Orders", "Returns"]));
    assert_eq!(list(json!({"Namespace": "Sho"})).await, json!([]));
    assert_eq!(list(json!({"RecentlyActive": "PT3H"})).await, json!(["Orders"]));
    assert_eq!(list(json!({"Dimensions": [{"Name": "Site"}]})).await, json!(["Orders"]));
    assert_eq!(list(json!({"Dimensions": [{"Name": "Site", "Value": "b"}]})).await, json!([]));
    barque_monitoring::expire_series(&master.operations, start_ms + 14 * DAY_MS).await.unwrap();
    assert_eq!(list(json!({})).await, json!(["Orders", "Returns"]));
    barque_monitoring::expire_series(&master.operations, start_ms + 16 * DAY_MS).await.unwrap();
    assert_eq!(list(json!({})).await, json!([]));
}

#[tokio::test]
#[ignore = "full/services: slow"]
async fn explosion_of_dimensions_meets_quota() {
    let master = Master::start().await;
    let operations = &master.operations;
    let start_ms = start_ms(&master);
    let point = |namespace, id: u32| {
        Point::new(Metric::new(namespace, "Hits", [("Id", id.to_string())]), start_ms, 1.0)
    };
    let flood = (0..CUSTOM_SERIES_MAX + 5).map(|id| point("Shop", id)).collect();
    assert_eq!(barque_monitoring::put(operations, flood).await.unwrap().rejected, 5);
    let input = json!({"Namespace": "Shop", "MetricData": [datum("New", start_ms, 1.0)]});
    assert_eq!(
        master.rejected("cloudwatch:PutMetricData", input.clone()).await.code.query_name(),
        "LimitExceeded"
    );
    let known = vec![point("Shop", 0), point("AWS/ECS", 0)];
    assert_eq!(barque_monitoring::put(operations, known).await.unwrap().rejected, 0);
    barque_monitoring::expire_series(operations, start_ms + 16 * DAY_MS).await.unwrap();
    master.ok("cloudwatch:PutMetricData", input).await;
}

#[tokio::test]
async fn rolls_up_with_age_and_keeps_totals() {
    let master = Master::start().await;
    let operations = &master.operations;
    let start_ms = start_ms(&master);
    put(&master, (0..120).map(|step| datum("Orders", start_ms + step * 30_000, step as f64))).await;
    let metric = Metric { namespace: "Shop".into(), name: "Orders".into(), ..Metric::default() };
    let selection = [Selection { metric, unit: None, start_ms, end_ms: start_ms + HOUR_MS, period_ms: 1000 }];
    let mut last = Vec::new();
    for (age_ms, count) in [(2 * HOUR_MS, 120), (5 * HOUR_MS, 60), (16 * DAY_MS, 12), (64 * DAY_MS, 1)] {
        Maintenance::new(&METRICS, operations).expire(start_ms + age_ms).await.unwrap();
        last = barque_monitoring::query(operations, &selection).await.unwrap().concat();
        let sum: f64 = last.iter().filter_map(|datapoint| datapoint.statistics.value(Statistic::Sum)).sum();
        assert_eq!((last.len(), sum), (count, 7140.0));
    }
    assert!((last[0].statistics.value(Statistic::Percentile(0.5)).unwrap() / 59.0 - 1.0).abs() <= 0.01);
}

#[tokio::test]
async fn exports_last_complete_minute_to_authorized_callers() {
    let master = Master::start().await;
    let start_ms = start_ms(&master);
    let dimensions = json!({"Dimensions": [{"Name": "QueueName", "Value": "a\"b"}]});
    let data = [(0, 9.0), (60_000, 1.0), (61_000, 3.0), (120_000, 9.0)];
    put(
        &master,
        data.map(|(offset_ms, value)| with(datum("Depth", start_ms + offset_ms, value), dimensions.clone())),
    )
    .await;
    let export = async |principal, namespaces: &[&str]| {
        let requester = Requester { principal, access_key_id: None, source: None, is_tls: false };
        let namespaces = BTreeSet::from_iter(namespaces.iter().map(|name| (*name).to_owned()));
        barque_cloudwatch::export(&master.operations, &requester, &namespaces, start_ms + 150_000).await
    };
    let labels = r#"dimension_queue_name="a\"b",metric_name="Depth",namespace="Shop",unit="None""#;
    let text = export(Principal::Root, &[]).await.unwrap();
    assert!(text.contains(&format!("cloudwatch_metric{{{labels},statistic=\"Average\"}} 2.0\n")), "{text}");
    assert!(!export(Principal::Root, &["AWS/ECS"]).await.unwrap().contains("Depth"));
    assert_eq!(export(master.user("ann", &[]).await, &[]).await.unwrap_err().code, Code::AccessDenied);
}
