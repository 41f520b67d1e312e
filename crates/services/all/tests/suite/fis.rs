//! Tests of the Fault Injection Service, with agents that only record their requests.

mod fleet;

use barque_model::{InstanceStatus, TaskStatus};
use barque_test_support::wait;
use fleet::{ALARM, Fleet, ROLE, allow};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicU32, Ordering};

static NEXT_TOKEN: AtomicU32 = AtomicU32::new(0);

fn tasks(selection_mode: &str) -> Value {
    json!({"resourceType": "aws:ecs:task", "parameters": {"cluster": "default"}, "selectionMode": selection_mode})
}

fn on_tasks(id: &str, parameters: Value, start_after: &[&str]) -> Value {
    let id = format!("aws:ecs:{id}");
    json!({"actionId": id, "parameters": parameters, "targets": {"Tasks": "target"}, "startAfter": start_after})
}

fn loss(duration: &str) -> Value {
    on_tasks("task-network-packet-loss", json!({"duration": duration}), &[])
}

fn cluster() -> Value {
    let arn = "arn:aws:ecs:us-east-1:000000000000:cluster/default";
    json!({"resourceType": "aws:ecs:cluster", "resourceArns": [arn], "selectionMode": "ALL"})
}

fn drain(duration: &str) -> Value {
    json!({"actionId": "aws:ecs:drain-container-instances", "targets": {"Clusters": "target"},
        "parameters": {"duration": duration, "drainagePercentage": "100"}})
}

fn template(target: Value, actions: Value) -> Value {
    json!({
        "clientToken": NEXT_TOKEN.fetch_add(1, Ordering::Relaxed).to_string(),
        "description": "test",
        "roleArn": ROLE,
        "stopConditions": [{"source": "aws:cloudwatch:alarm", "value": ALARM}],
        "targets": {"target": target},
        "actions": actions,
    })
}

fn statuses(experiment: &Value) -> Value {
    let actions = experiment["actions"].as_object().unwrap();
    actions.iter().map(|(name, action)| (name, action["state"]["status"].clone())).collect()
}

fn reason(experiment: &Value) -> &str {
    experiment["state"]["reason"].as_str().unwrap()
}

#[tokio::test]
async fn actions_run_in_order_on_the_same_selection() {
    let fleet = Fleet::start().await;
    let target = json!({"resourceType": "aws:ecs:task", "resourceTags": {"app": "web"}, "selectionMode": "PERCENT(50)",
        "filters": [{"path": "AvailabilityZone", "values": ["zone-1"]}, {"path": "Containers.Name", "values": ["main"]}]});
    let actions = json!({"a-stop": on_tasks("stop-task", json!({}), &["b-loss"]), "b-loss": loss("PT2S")});

    let id = fleet.run(template(target, actions)).await;
    let experiment = fleet.until(&id, "completed").await;
    let time = |action: &str, member: &str| experiment["actions"][action][member].as_f64().unwrap();
    assert!(time("a-stop", "startTime") >= time("b-loss", "endTime"), "{experiment}");
    assert!(time("b-loss", "endTime") - time("b-loss", "startTime") > 1.99, "{experiment}");

    let stopped = fleet.stopped_tasks();
    assert_eq!(stopped.len(), 1);
    assert_eq!(fleet.requests(), [(1, stopped[0].clone(), true), (1, stopped[0].clone(), false)]);

    let resolved = fleet.master.ok("fis:ListExperimentResolvedTargets", json!({"experimentId": id})).await;
    assert!(
        resolved["resolvedTargets"][0]["targetInformation"]["arn"].as_str().unwrap().ends_with(&stopped[0])
    );
}

#[tokio::test]
async fn new_leader_repeats_requests_only_for_the_same_fault() {
    let mut fleet = Fleet::start().await;
    let kill = on_tasks("task-kill-process", json!({"processName": "web"}), &[]);
    let actions = json!({"kill": kill, "stop": on_tasks("stop-task", json!({}), &["kill"])});

    fleet.set_responsive(false);
    let id = fleet.run(template(tasks("COUNT(1)"), actions)).await;
    for count in 1..=8 {
        fleet.until_requests(count).await;
        fleet.replace_worker().await;
    }

    fleet.set_responsive(true);
    fleet.until(&id, "completed").await;
    assert_eq!(fleet.fault_ids().len(), 1);
    assert_eq!(fleet.stopped_tasks().len(), 1);
}

#[tokio::test]
async fn alarm_ends_all_faults_and_cancels_the_rest() {
    let fleet = Fleet::start().await;
    let actions = json!({"loss": loss("PT1H"), "stop": on_tasks("stop-task", json!({}), &["loss"])});
    let id = fleet.run(template(tasks("ALL"), actions.clone())).await;
    fleet.until_requests(4).await;

    // The experiment is not over until the agents have confirmed.
    fleet.set_responsive(false);
    fleet.set_alarm("ALARM").await;
    fleet.until_requests(8).await;
    fleet.until(&id, "stopping").await;

    fleet.set_responsive(true);
    let experiment = fleet.until(&id, "stopped").await;
    assert_eq!(statuses(&experiment), json!({"loss": "stopped", "stop": "cancelled"}));
    assert!(reason(&experiment).contains("stop condition"), "{experiment}");

    let second = fleet.run(template(tasks("ALL"), actions)).await;
    assert!(reason(&fleet.until(&second, "failed").await).contains("already in the state ALARM"));
    assert_eq!(fleet.requests().iter().filter(|(.., is_start)| *is_start).count(), 4);
    assert_eq!(fleet.stopped_tasks(), [""; 0]);
}

#[tokio::test]
async fn stop_reaches_a_task_that_is_stopping() {
    let fleet = Fleet::start().await;
    let id = fleet.run(template(tasks("COUNT(1)"), json!({"loss": loss("PT1H")}))).await;
    fleet.until_requests(1).await;

    let (instance, task, _) = fleet.requests().remove(0);
    fleet.report(instance, &task, TaskStatus::Stopping).await;
    fleet.master.ok("fis:StopExperiment", json!({"id": id})).await;

    fleet.until(&id, "stopped").await;
    assert_eq!(fleet.requests().last(), Some(&(instance, task, false)));
}

#[tokio::test]
async fn lost_agent_does_not_keep_the_faults_of_others_in_effect() {
    let fleet = Fleet::start().await;
    for _ in 0..48 {
        fleet.launch(1, "bridge").await;
    }

    let target = |zone: &str| {
        let mut target = tasks("ALL");
        target["filters"] = json!([{"path": "AvailabilityZone", "values": [zone]}]);
        target
    };
    let mut request = template(target("zone-1"), json!({"a": loss("PT1H"), "b": loss("PT1H")}));
    request["targets"]["other"] = target("zone-2");
    request["actions"]["b"]["targets"]["Tasks"] = json!("other");

    let id = fleet.run(request).await;
    fleet.until_requests(52).await;
    fleet.disconnect(1);
    fleet.master.ok("fis:StopExperiment", json!({"id": id})).await;

    let is_ended = |(instance, _, is_start): &(u128, String, bool)| *instance == 2 && !is_start;
    wait::until_true("the other faults end", async || {
        fleet.requests().iter().filter(|it| is_ended(it)).count() == 2
    })
    .await;
}

#[tokio::test]
async fn experiment_affects_only_what_its_role_may() {
    let fleet = Fleet::start().await;
    let stop = json!({"stop": on_tasks("stop-task", json!({}), &[])});

    fleet.set_policy(json!([allow("ecs:DescribeTasks")])).await;
    for (actions, denied) in
        [(stop.clone(), "ecs:StopTask"), (json!({"loss": loss("PT1H")}), "ssm:SendCommand")]
    {
        let id = fleet.run(template(tasks("ALL"), actions)).await;
        assert!(reason(&fleet.until(&id, "failed").await).contains(denied));
    }

    let condition = json!({"StringEquals": {"aws:ResourceTag/app": "web"}});
    fleet.set_policy(json!([allow("*"), {"Effect": "Deny", "Action": "ssm:*", "Resource": "*", "Condition": condition}])).await;
    let id = fleet.run(template(tasks("ALL"), json!({"loss": loss("PT1H")}))).await;
    assert!(reason(&fleet.until(&id, "failed").await).contains("explicit deny"));

    fleet.set_policy(json!([allow("ecs:StopTask")])).await;
    let id = fleet.run(template(tasks("ALL"), stop)).await;
    assert!(reason(&fleet.until(&id, "failed").await).contains("ecs:DescribeTasks"));

    assert!(fleet.requests().iter().all(|(.., is_start)| !is_start));
    assert_eq!(fleet.stopped_tasks(), [""; 0]);
}

#[tokio::test]
async fn changing_a_template_requires_passing_its_role() {
    let fleet = Fleet::start().await;
    let request = template(tasks("ALL"), json!({"loss": loss("PT1H")}));
    let created = fleet.master.ok("fis:CreateExperimentTemplate", request.clone()).await;
    assert_eq!(fleet.master.ok("fis:CreateExperimentTemplate", request).await, created);

    let user = fleet.master.user("editor", &[allow("fis:*")]).await;
    let update = json!({"id": created["experimentTemplate"]["id"], "targets": {"target": tasks("COUNT(1)")}});
    let error = fleet.master.call_as(&user, "fis:UpdateExperimentTemplate", update).await.unwrap_err();
    assert!(error.message.contains("iam:PassRole"), "{error}");
}

#[tokio::test]
async fn drain_activates_only_the_instances_that_it_drained() {
    let mut fleet = Fleet::start().await;
    fleet.drain(2).await;

    let id = fleet.run(template(cluster(), json!({"drain": drain("PT1H")}))).await;
    fleet.until_instances([InstanceStatus::Draining; 2]).await;

    fleet.replace_worker().await;
    fleet.set_policy(json!([allow("ecs:DescribeTasks")])).await;
    fleet.master.ok("fis:StopExperiment", json!({"id": id})).await;

    fleet.until(&id, "stopped").await;
    fleet.until_instances([InstanceStatus::Active, InstanceStatus::Draining]).await;
}

#[tokio::test]
async fn instance_stays_drained_until_its_last_drain_ends() {
    let fleet = Fleet::start().await;
    let mut long = drain("PT1H");
    long["startAfter"] = json!(["wait"]);
    let wait = json!({"actionId": "aws:fis:wait", "parameters": {"duration": "PT1S"}});

    let actions = json!({"short": drain("PT5S"), "wait": wait, "long": long});
    let id = fleet.run(template(cluster(), actions)).await;
    wait::until_true("the short drain has ended", async || {
        let output = fleet.master.ok("fis:GetExperiment", json!({"id": id})).await;
        statuses(&output["experiment"])["short"] == "completed"
    })
    .await;
    fleet.until_instances([InstanceStatus::Draining; 2]).await;

    fleet.master.ok("fis:StopExperiment", json!({"id": id})).await;
    fleet.until(&id, "stopped").await;
    fleet.until_instances([InstanceStatus::Active; 2]).await;
}

#[tokio::test]
async fn concurrent_experiments_drain_the_same_instances() {
    let fleet = Fleet::start().await;
    let mut late = drain("PT1H");
    late["startAfter"] = json!(["wait"]);
    let actions =
        json!({"wait": {"actionId": "aws:fis:wait", "parameters": {"duration": "PT3S"}}, "drain": late});

    let ids =
        futures::future::join_all((0..4).map(|_| fleet.run(template(cluster(), actions.clone())))).await;
    fleet.until_instances([InstanceStatus::Draining; 2]).await;

    for id in &ids {
        fleet.until(id, "running").await;
        fleet.master.ok("fis:StopExperiment", json!({"id": id})).await;
        fleet.until(id, "stopped").await;
    }
    fleet.until_instances([InstanceStatus::Active; 2]).await;
}

#[tokio::test]
async fn drain_ends_while_a_disk_is_nearly_full() {
    let fleet = Fleet::start().await;
    let id = fleet.run(template(cluster(), json!({"drain": drain("PT5S")}))).await;
    fleet.until_instances([InstanceStatus::Draining; 2]).await;

    // The master measures its disk every second, so each look repeats the false measurement.
    let space = barque_storage::Space { free_bytes: 0, total_bytes: 1 << 40 };
    wait::until_true("the experiment has completed", async || {
        fleet.master.operations.replica().disks().evaluate(space);
        let output = fleet.master.ok("fis:GetExperiment", json!({"id": id})).await;
        output["experiment"]["state"]["status"] == "completed"
    })
    .await;
    fleet.until_instances([InstanceStatus::Active; 2]).await;
}

#[tokio::test]
async fn kill_fails_if_its_task_stopped_before_the_action() {
    let fleet = Fleet::start().await;
    let kill = on_tasks("task-kill-process", json!({"processName": "web"}), &["loss"]);

    fleet.set_responsive(false);
    let id = fleet.run(template(tasks("COUNT(1)"), json!({"loss": loss("PT3S"), "kill": kill}))).await;
    fleet.until_requests(1).await;

    let (instance, task, _) = fleet.requests().remove(0);
    fleet.report(instance, &task, TaskStatus::Stopped).await;
    fleet.set_responsive(true);

    let experiment = fleet.until(&id, "failed").await;
    assert!(reason(&experiment).contains("has stopped"), "{experiment}");
}

#[tokio::test]
async fn zone_with_many_instances_is_a_valid_destination() {
    let fleet = Fleet::start().await;
    fleet.add_zone("large", 300).await;

    let loss = on_tasks("task-network-packet-loss", json!({"duration": "PT1H", "sources": "large"}), &[]);
    fleet.run(template(tasks("COUNT(1)"), json!({"loss": loss}))).await;
    fleet.until_requests(1).await;

    assert_eq!(barque_streams::task_fault::validate(&fleet.first_fault()).err(), None);
}

#[tokio::test]
async fn network_fault_on_the_host_network_is_refused() {
    let fleet = Fleet::start().await;
    let arn = fleet.launch(1, "host").await;
    let target = json!({"resourceType": "aws:ecs:task", "resourceArns": [arn], "selectionMode": "ALL"});

    let parameters = json!({"duration": "PT1M", "port": "7020", "trafficType": "ingress"});
    let id = fleet
        .run(template(target, json!({"raft": on_tasks("task-network-blackhole-port", parameters, &[])})))
        .await;
    assert!(reason(&fleet.until(&id, "failed").await).contains("keeps them off the host"));
    assert!(fleet.requests().iter().all(|(.., is_start)| !is_start));
}

#[tokio::test]
async fn empty_target_fails_the_experiment_or_skips_the_action() {
    let fleet = Fleet::start().await;
    let mut request = template(tasks("PERCENT(10)"), json!({"loss": loss("PT1H")}));

    let id = fleet.run(request.clone()).await;
    assert!(reason(&fleet.until(&id, "failed").await).contains("selects no resource"));

    request["clientToken"] = json!("second");
    request["experimentOptions"] = json!({"emptyTargetResolutionMode": "skip"});
    let id = fleet.run(request).await;
    assert_eq!(statuses(&fleet.until(&id, "completed").await), json!({"loss": "skipped"}));
}

#[tokio::test]
async fn invalid_templates_are_rejected() {
    let fleet = Fleet::start().await;

    for (pointer, value, expected) in [
        ("/actions/loss/actionId", json!("aws:ec2:stop-instances"), "is not supported"),
        ("/actions/loss/parameters", json!({}), "requires the parameter duration"),
        ("/actions/loss/parameters/duration", json!("PT13H"), "ISO 8601"),
        ("/actions/loss/parameters/duration", json!("-PT1M"), "ISO 8601"),
        ("/actions/loss/parameters", json!({"duration": "PT1M", "lossPercent": "101"}), "between 0 and 100"),
        (
            "/actions/loss/parameters",
            json!({"duration": "PT1M", "sources": "10.0.0.0/33"}),
            "not an IPv4 address",
        ),
        ("/actions/loss/parameters", json!({"duration": "PT1M", "percent": "1"}), "has no parameter percent"),
        ("/actions/loss/startAfter", json!(["loss"]), "can never start"),
        ("/actions/loss/targets", json!({"Tasks": "other"}), "must map only Tasks"),
        ("/targets/target/selectionMode", json!("PERCENT(101)"), "selectionMode"),
        ("/targets/target/parameters", json!({}), "Specify either"),
        (
            "/stopConditions/0/value",
            json!("arn:aws:cloudwatch:us-east-1:111111111111:alarm:x"),
            "stop condition",
        ),
        ("/roleArn", json!("arn:aws:iam::111111111111:role/experiments"), "in this account"),
    ] {
        let mut request = template(tasks("ALL"), json!({"loss": loss("PT1H")}));
        *request.pointer_mut(pointer).unwrap() = value;

        let error = fleet.master.rejected("fis:CreateExperimentTemplate", request).await;
        assert!(error.message.contains(expected), "{pointer}: {error}");
    }
}
