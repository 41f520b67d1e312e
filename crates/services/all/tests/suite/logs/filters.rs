//! Metric and subscription filters.

use barque_aws_protocol::shape::Blob;
use barque_monitoring::{Metric, Selection, Statistic};
use barque_operations::Consistency;
use barque_outbox::stored::Delivery;
use barque_service_kit::{StoreError, read};
use barque_test_support::master::until_applied;
use serde_json::{Value, json};

use super::{DAY_MS, GROUP_ARN, in_group, put, start, texts};
use crate::master::Master;

/// Runs the workers of this service alone until `observe` returns a value.
async fn work_until<T>(master: &Master, observe: impl AsyncFn() -> Option<T>) -> T {
    let (service, _) = master.find("logs:PutLogEvents");
    let observed = until_applied(master.operations.replica(), "the workers have a result", async || {
        observe().await.ok_or("none")
    });
    tokio::select! {
        never = crate::master::run(service.loops(&master.operations, &master.services)) => match never {},
        value = observed => value,
    }
}

fn metric_filter(name: &str, pattern: &str, mut transformation: Value) -> Value {
    (transformation["metricName"], transformation["metricNamespace"]) = (name.into(), "App".into());
    in_group(json!({"filterName": name, "filterPattern": pattern, "metricTransformations": [transformation]}))
}

#[tokio::test]
async fn metric_filters_publish_values_dimensions_and_defaults() {
    let (master, now_ms) = start().await;
    put(&master, "s", &[(now_ms, "before 404 1000")]).await;
    let filters = [
        metric_filter(
            "Bytes",
            "[..., status, bytes]",
            json!({"metricValue": "$bytes", "dimensions": {"Status": "$status"}}),
        ),
        metric_filter("Time", "{ $.ms > 1 }", json!({"metricValue": "$.ms", "unit": "Milliseconds"})),
        metric_filter("Errors", "ERROR", json!({"metricValue": "1", "defaultValue": 0.5})),
    ];
    for filter in filters {
        master.ok("logs:PutMetricFilter", filter).await;
    }
    let messages = ["a 404 10", "b 404 20", "c 200 5", "d 404 -", r#"{"ms":7}"#, r#"{"ms":1}"#];
    put(&master, "s", &messages.map(|message| (now_ms, message))).await;
    let metrics = [("Bytes", Some("404")), ("Bytes", Some("200")), ("Time", None), ("Errors", None)];
    let selections = metrics.map(|(name, status)| Selection {
        metric: Metric::new("App", name, status.map(|status| ("Status", status))),
        unit: None,
        start_ms: now_ms - DAY_MS / 2,
        end_ms: now_ms + DAY_MS / 2,
        period_ms: DAY_MS,
    });
    let sums = work_until(&master, async || {
        let series = barque_monitoring::query(&master.operations, &selections).await.unwrap();
        series
            .iter()
            .map(|points| points.first()?.statistics.value(Statistic::Sum))
            .collect::<Option<Vec<_>>>()
    });
    assert_eq!(sums.await, [30.0, 5.0, 7.0, 0.5]);
}

#[tokio::test]
async fn invalid_metric_filters_are_rejected() {
    let (master, _) = start().await;
    let mut reserved = metric_filter("m", "", json!({"metricValue": "1"}));
    reserved["metricTransformations"][0]["metricNamespace"] = "AWS/ECS".into();
    for input in [
        reserved,
        metric_filter("m", "{", json!({"metricValue": "1"})),
        metric_filter("m", "ERROR", json!({"metricValue": "$.ms"})),
        metric_filter("m", "[a, b]", json!({"metricValue": "$c"})),
        metric_filter("m", "[a, b]", json!({"metricValue": "NaN"})),
        metric_filter(
            "m",
            "[a, b]",
            json!({"metricValue": "1", "dimensions": {"A": "$a"}, "defaultValue": 0}),
        ),
    ] {
        let error = master.rejected("logs:PutMetricFilter", input).await;
        assert_eq!(error.code.json_name(), "InvalidParameterException");
    }
}

#[tokio::test]
async fn subscription_needs_permission_and_delivers_matches() {
    let (master, now_ms) = start().await;
    let trust = json!({"Effect": "Allow", "Principal": {"Service": "lambda.amazonaws.com"}, "Action": "sts:AssumeRole"});
    let trust = json!({"Version": "2012-10-17", "Statement": trust}).to_string();
    let role = master.ok("iam:CreateRole", json!({"RoleName": "f", "AssumeRolePolicyDocument": trust})).await;
    let function = json!({"FunctionName": "f", "Role": role["Role"]["Arn"], "PackageType": "Image", "Code": {"ImageUri": "f:1"}});
    let function_arn = master.ok("lambda:CreateFunction", function).await["FunctionArn"].take();
    let subscription =
        in_group(json!({"filterName": "errors", "filterPattern": "ERROR", "destinationArn": function_arn}));
    let error = master.rejected("logs:PutSubscriptionFilter", subscription.clone()).await;
    assert!(error.message.starts_with("Could not execute the lambda function"), "{error}");
    let permission = json!({
        "FunctionName": "f", "StatementId": "logs", "Action": "lambda:InvokeFunction",
        "Principal": "logs.us-east-1.amazonaws.com", "SourceArn": format!("{GROUP_ARN}:*"),
    });
    master.ok("lambda:AddPermission", permission).await;
    master.ok("logs:PutSubscriptionFilter", subscription).await;
    put(&master, "s", &[(now_ms, "ERROR 1"), (now_ms, "INFO")]).await;
    put(&master, "s", &[(now_ms, "ERROR 2")]).await;

    let delivery = work_until(&master, async || {
        let first = read(&master.operations, Consistency::Stale, |view| {
            view.list::<Delivery>("", None).next().transpose()
        });
        Result::<_, StoreError>::unwrap(first.await)
    });
    let delivery = delivery.await.value;
    assert_eq!(
        (function_arn, delivery.service.as_str()),
        (delivery.target_arn.into(), "logs.us-east-1.amazonaws.com")
    );
    let payload: Value = serde_json::from_slice(&delivery.payload).unwrap();
    let compressed = Blob::from_base64(payload["awslogs"]["data"].as_str().unwrap()).unwrap().0;
    let mut data: Value = serde_json::from_reader(flate2::read::GzDecoder::new(&compressed[..])).unwrap();
    let events = data["logEvents"].take();
    let stored = in_group(json!({"filterPattern": "ERROR"}));
    assert_eq!(texts(&events, "message"), ["ERROR 1", "ERROR 2"]);
    assert_eq!(
        texts(&events, "id"),
        texts(&master.ok("logs:FilterLogEvents", stored).await["events"], "eventId")
    );
    let expected = json!({
        "messageType": "DATA_MESSAGE", "owner": "000000000000", "logGroup": "g", "logStream": "s",
        "subscriptionFilters": ["errors"], "logEvents": null,
    });
    assert_eq!(data, expected);
}
