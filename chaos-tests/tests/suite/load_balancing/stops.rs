//! What happens to a target's traffic when its task stops, and to a task when its target fails.

use super::site::{self, Site, elb, fetch};
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Options, Runtime, workload};
use serde_json::json;

fn one_machine() -> Options {
    Options { masters: 1, agents: 1, ..Options::new(Runtime::Oci) }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn stopped_task_finishes_its_request_before_sigterm() {
    require(&[Need::Root, site::CLIENTS]);

    let site = Site::start(one_machine(), "bridge", &[]).await;
    let task = workload::id(&site.steady().await[0]);
    let url = format!("{}sleep/8", site.url);
    let request = std::thread::spawn(move || fetch(&url));
    let has_arrived =
        async || site.run(&["logs", &task]).contains("sleeping").then_some(()).ok_or("not logged");
    wait::until("the request reaches the task", TIMEOUT, has_arrived).await;
    site.run(&["task", "stop", &task]);
    let shown = site.run(&["lb", "show", "web"]);
    assert!(shown.contains("draining"), "{shown}");
    assert!(request.join().unwrap().unwrap().contains("version 1"));
    workload::wait_for_status(&site.api, &task, "STOPPED").await;
    assert_eq!(
        site.run(&["logs", &task]).lines().skip(1).collect::<Vec<_>>(),
        ["sleeping", "awake", "stopping"]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn reused_host_port_receives_no_request_of_its_previous_service() {
    require(&[Need::Root, site::CLIENTS]);

    let site = Site::start(one_machine(), "bridge", &["--count", "2"]).await;
    let task = site.steady().await.remove(0);
    let load = site.load().await;
    let port = workload::host_port(&task).unwrap();
    let mut other = site.definition("other", "other");
    other.containers[0].port_mappings[0].host_port = port.into();
    site.register(other).await;
    workload::create_service(&site.api, "other", "other", 1).await;
    site.run(&["task", "stop", &workload::id(&task)]);
    wait::until("the other service has the port", TIMEOUT, async || {
        let page = fetch(&format!("http://127.0.0.1:{port}/"))?;
        anyhow::ensure!(page.contains("version other"), page);
        Ok(())
    })
    .await;
    let outcome = load.finish().await;
    outcome.assert_no_failures("the reuse of a host port");
    assert!(outcome.responses.iter().all(|response| response.body.ends_with("version 1")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn unhealthy_task_is_replaced() {
    require(&[Need::Root, site::CLIENTS]);

    let site = Site::start(Options::new(Runtime::Oci), "awsvpc", &["--health-path", "/"]).await;
    let task = workload::id(&site.steady().await[0]);
    let groups = workload::invoke(&site.api, &elb("DescribeTargetGroups"), json!({})).await;
    let arn = groups["TargetGroups"][0]["TargetGroupArn"].as_str().unwrap();
    let check = async |path| {
        let input = json!({"TargetGroupArn": arn, "HealthCheckPath": path});
        workload::invoke(&site.api, &elb("ModifyTargetGroup"), input).await
    };
    check("/missing").await;
    let reason = "Health checks failed with these codes: [404]";
    wait::until("`lb show` explains the failure", TIMEOUT, async || {
        let shown = site.run(&["lb", "show", "web"]);
        if shown.contains(&format!("{reason} (HTTP /missing must return 200-399")) {
            Ok(())
        } else {
            Err(shown)
        }
    })
    .await;
    assert!(fetch(&site.url).is_ok(), "a group without healthy targets fails open");

    let settings = barque_proto::types::v1::ServiceSettings {
        health_check_grace_period_s: Some(1),
        ..Default::default()
    };
    let request = barque_proto::control::v1::UpdateServiceRequest {
        service: "web".into(),
        settings: Some(settings),
        ..Default::default()
    };
    site.api.services().update_service(request).await.unwrap();
    wait::until("ECS's event is recorded", TIMEOUT, async || {
        let shown = site.run(&["service", "show", "web"]);
        let event = format!("(port 80) is unhealthy in (target-group {arn}) due to (reason {reason})");
        if shown.contains(&event) { Ok(()) } else { Err(shown) }
    })
    .await;
    let stopped = workload::wait_for_status(&site.api, &task, "STOPPED").await.task.unwrap();
    assert_eq!(stopped.stopped_reason, format!("Task failed ELB health checks in (target-group {arn})"));
    check("/").await;
    assert_ne!(workload::id(&site.steady().await[0]), task);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn request_does_not_hold_up_a_replacement_that_needs_the_same_host_port() {
    require(&[Need::Root, site::CLIENTS]);

    let site = Site::start(one_machine(), "bridge", &["--min-healthy", "0"]).await;
    let groups = workload::invoke(&site.api, &elb("DescribeTargetGroups"), json!({})).await;
    let attributes = json!([{"Key": "deregistration_delay.timeout_seconds", "Value": "3600"}]);
    let input =
        json!({"TargetGroupArn": groups["TargetGroups"][0]["TargetGroupArn"], "Attributes": attributes});
    workload::invoke(&site.api, &elb("ModifyTargetGroupAttributes"), input).await;

    let balancers = workload::invoke(&site.api, &elb("DescribeLoadBalancers"), json!({})).await;
    let attributes = json!([{"Key": "idle_timeout.timeout_seconds", "Value": "3600"}]);
    let input = json!({"LoadBalancerArn": balancers["LoadBalancers"][0]["LoadBalancerArn"], "Attributes": attributes});
    workload::invoke(&site.api, &elb("ModifyLoadBalancerAttributes"), input).await;

    let mut fixed = site.definition("web", "1");
    fixed.containers[0].port_mappings[0].host_port = site.installation.ports().extra(1).into();
    site.register(fixed).await;
    site.run(&["service", "update", "web", "--taskdef", "web"]);
    let task = workload::id(&site.steady().await[0]);

    let mut request =
        std::net::TcpStream::connect(("127.0.0.1", site.installation.ports().extra(0))).unwrap();
    std::io::Write::write_all(&mut request, b"GET /sleep/3600 HTTP/1.1\r\nHost: web\r\n\r\n").unwrap();
    assert!(wait::blocking(TIMEOUT, || site.run(&["logs", &task]).contains("sleeping")));

    site.run(&["service", "update", "web", "--force"]);
    assert_ne!(workload::id(&site.steady().await[0]), task);
}
