//! Tests service scaling end to end: requests, CPU usage, metrics, alarms, the policy and new containers.

use barque_proto::control::v1::RegisterTaskDefinitionRequest;
use chaos_tests::api::Api;
use chaos_tests::command_line::text;
use chaos_tests::need::{Need, require};
use chaos_tests::{Installation, Options, Runtime, report, wait, workload};
use serde_json::{Value, json};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;

const TIMEOUT: Duration = Duration::from_secs(300);
/// Each request takes 10 ms of CPU time, so 25 requests per second use all that four tasks have reserved.
const CPU_UNITS: u32 = 64;
const LOW_RATE: u32 = 8;
const HIGH_RATE: u32 = 19;

/// Sends requests at the given rate, whether or not earlier ones have finished.
async fn send_requests(port: u16, mut rate: watch::Receiver<u32>) {
    let interval = |rate: &u32| tokio::time::interval(Duration::from_secs(1) / *rate);
    let mut ticks = interval(&rate.borrow());
    let mut requests = tokio::task::JoinSet::new();
    loop {
        if rate.has_changed().unwrap() {
            ticks = interval(&rate.borrow_and_update());
        }
        ticks.tick().await;
        while requests.try_join_next().is_some() {}
        requests.spawn(async move {
            let mut stream = tokio::net::TcpStream::connect(("127.0.0.1", port)).await?;
            stream.write_all(b"GET / HTTP/1.1\r\nHost: web\r\nConnection: close\r\n\r\n").await?;
            stream.read_to_end(&mut Vec::new()).await
        });
    }
}

/// Returns a statistic of the recent periods that have ended, oldest first.
async fn recent(api: &Api, metric: &Value, statistic: &str, period_s: u64) -> Vec<f64> {
    let end_s = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() / period_s * period_s;
    let query = json!({"Id": "m", "MetricStat": {"Metric": metric, "Period": period_s, "Stat": statistic}});
    let input = json!({"MetricDataQueries": [query], "StartTime": end_s - 600, "EndTime": end_s, "ScanBy": "TimestampAscending"});
    let output = workload::invoke(api, "cloudwatch:GetMetricData", input).await;
    output["MetricDataResults"][0]["Values"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_f64)
        .collect()
}

/// Creates the service `web` with four tasks, and a policy that keeps its CPU utilization at 60 %.
async fn create_service(installation: &Installation, api: &Api, port: u16) {
    workload::load_image(installation);
    let mut spec = workload::definition(&installation.image(), "web", &["work", &workload::PORT.to_string()]);
    spec.containers[0].cpu_units = CPU_UNITS;
    api.task_definitions()
        .register_task_definition(RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() })
        .await
        .unwrap();
    let ports = format!("{port}:{}", workload::PORT);
    text(
        installation,
        &["service", "create", "web", "--taskdef", "web", "--count", "4", "--publish", &ports, "--wait"],
    );
    let monitoring =
        json!({"metricConfigurations": [{"metricNames": ["CPUUtilization"], "resolutionSeconds": 20}]});
    workload::invoke(api, "ecs:UpdateService", json!({"service": "web", "monitoring": monitoring})).await;

    let target = json!({"ServiceNamespace": "ecs", "ScalableDimension": "ecs:service:DesiredCount", "ResourceId": "service/default/web"});
    let mut bounds = target.clone();
    let mut policy = target;
    (bounds["MinCapacity"], bounds["MaxCapacity"]) = (4.into(), 10.into());
    policy["PolicyName"] = "cpu".into();
    policy["TargetTrackingScalingPolicyConfiguration"] = json!({
        "TargetValue": 60, "ScaleOutCooldown": 0,
        "PredefinedMetricSpecification": {"PredefinedMetricType": "ECSServiceAverageCPUUtilizationHighResolution"},
    });
    workload::invoke(api, "application-autoscaling:RegisterScalableTarget", bounds).await;
    workload::invoke(api, "application-autoscaling:PutScalingPolicy", policy).await;
}

/// Writes the timeline to `service-scaling.csv` in Cargo's directory for the files of tests.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn load_step_adds_tasks() {
    require(&[Need::Root]);

    let installation =
        Installation::start(Options { masters: 3, agents: 2, ..Options::new(Runtime::Oci) }).await;
    let api = Api::first(&installation);
    let port = installation.ports().extra(0);
    create_service(&installation, &api, port).await;
    let rate = watch::Sender::new(LOW_RATE);
    let client = tokio::spawn(send_requests(port, rate.subscribe()));

    let dimensions =
        json!([{"Name": "ClusterName", "Value": "default"}, {"Name": "ServiceName", "Value": "web"}]);
    let cpu = json!({"Namespace": "AWS/ECS", "MetricName": "CPUUtilization", "Dimensions": dimensions});
    let started = Instant::now();
    let mut rows = std::collections::BTreeMap::new();
    let mut observe = async || {
        let view = api.service("web").await?;
        let percents = recent(&api, &cpu, "Average", 20).await;
        let desired = view.service.unwrap_or_default().desired_count;
        let percent = percents.last().map(|percent| format!("{percent:.1}")).unwrap_or_default();
        rows.insert(
            started.elapsed().as_secs(),
            format!("{},{percent},{desired},{}", *rate.borrow(), view.running_count),
        );
        anyhow::Ok((desired, percents))
    };
    let mut until = async |description, holds: fn(u32, &[f64]) -> bool| {
        wait::until(description, TIMEOUT, async || {
            let (desired, percents) = observe().await?;
            anyhow::ensure!(holds(desired, &percents), "{desired} desired at {percents:?} %");
            Ok(desired)
        })
        .await
    };
    assert_eq!(until("three periods have utilization", |_, percents| percents.len() >= 3).await, 4);
    rate.send_replace(HIGH_RATE);
    let stepped = Instant::now();
    until("the desired count rises", |desired, _| desired > 4).await;
    report::figure("from a load step to the new desired count (target 90 s)", stepped.elapsed());
    let is_on_target = |_, percents: &[f64]| percents.iter().rev().take(3).all(|percent| *percent <= 60.0);
    assert_eq!(until("utilization is back at the target", is_on_target).await, 6);
    workload::steady(&api, "web", 6).await;

    let shown = text(&installation, &["service", "show", "web"]);
    assert!(shown.contains("4 to 6 tasks") && shown.contains("ceil(4 * "), "{shown}");
    let input = json!({"Namespace": "AWS/ApplicationELB", "MetricName": "RequestCount"});
    let listed = workload::invoke(&api, "cloudwatch:ListMetrics", input).await;
    let requests = recent(&api, &listed["Metrics"][0], "Sum", 60).await;
    assert!(
        requests.last().is_some_and(|count| (count / f64::from(60 * HIGH_RATE) - 1.0).abs() < 0.2),
        "{requests:?}"
    );
    client.abort();

    let rows: String = rows.iter().map(|(second, row)| format!("{second},{row}\n")).collect();
    let path = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join("service-scaling.csv");
    std::fs::write(&path, format!("seconds,requests_per_second,cpu_percent,desired,running\n{rows}"))
        .unwrap();
    report::print(&format!("{shown}\ntimeline: {}", path.display()));
}
