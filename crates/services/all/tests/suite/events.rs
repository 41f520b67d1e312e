//! EventBridge and Scheduler, with their loops running.

mod functions;
mod patterns;
mod schedules;
mod topics;
pub(crate) mod webhooks;

use barque_model::{ClusterName, InstanceId, Resources, Verbatim};
use barque_operations::access::{Principal, Requester};
use barque_service_kit::{Code, Key};
use barque_state::Command;
use barque_state::command::RegisterInstance;
use barque_test_support::master::until_applied;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::master::Master;

const ROLE: &str = "arn:aws:iam::000000000000:role/timetable";

/// A master with a cluster, the task definition `job`, and a role that may do anything.
struct Fixture {
    master: Master,
    workers: JoinSet<()>,
}

impl Fixture {
    async fn start() -> Self {
        let mut fixture = Self { master: Master::start().await, workers: JoinSet::new() };
        let policy = |statement: Value| json!({"Version": "2012-10-17", "Statement": statement}).to_string();
        let services = ["events.amazonaws.com", "scheduler.amazonaws.com"];
        let trust = policy(
            json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": services}}),
        );
        fixture
            .ok("iam:CreateRole", json!({"RoleName": "timetable", "AssumeRolePolicyDocument": trust}))
            .await;
        let all = policy(json!({"Effect": "Allow", "Action": "*", "Resource": "*"}));
        fixture
            .ok(
                "iam:PutRolePolicy",
                json!({"RoleName": "timetable", "PolicyName": "all", "PolicyDocument": all}),
            )
            .await;
        fixture.ok("ecs:CreateCluster", json!({})).await;
        let container = json!({"name": "job", "image": "job:1", "memory": 64});
        fixture
            .ok("ecs:RegisterTaskDefinition", json!({"family": "job", "containerDefinitions": [container]}))
            .await;
        fixture.start_workers();
        fixture
    }

    fn start_workers(&mut self) {
        let loops = self.master.services.loops(&self.master.operations);
        self.workers.spawn(async move { match crate::master::run(loops).await {} });
    }

    async fn ok(&self, action: &str, input: Value) -> Value {
        let root = Requester { principal: Principal::Root, access_key_id: None, source: None, is_tls: true };
        let output = self.master.services.invoke(&self.master.operations, &root, action, input).await;
        output.unwrap_or_else(|error| panic!("{action}: {error}"))
    }

    async fn add_instance(&self) {
        let instance = RegisterInstance {
            id: InstanceId(1),
            cluster: ClusterName::new("default").unwrap(),
            name: "host-1".into(),
            registered: Resources { cpu_units: 2048, memory_mib: 2048 },
            reserved_ports: vec![],
            attributes: vec![],
            devices: vec![],
            agent_version: "1".into(),
            runtime_version: "1".into(),
            verbatim: Verbatim::default(),
        };
        self.master.propose(Command::RegisterInstance(instance)).await;
    }

    async fn add_rule(&self, name: &str, pattern: Value, mut target: Value) {
        target["Id"] = "1".into();
        self.ok("events:PutRule", json!({"Name": name, "EventPattern": pattern.to_string()})).await;
        self.ok("events:PutTargets", json!({"Rule": name, "Targets": [target]})).await;
    }

    async fn put_event(&self, source: &str, detail: Value) -> Value {
        let entry = json!({"Source": source, "DetailType": "Test", "Detail": detail.to_string()});
        self.ok("events:PutEvents", json!({"Entries": [entry]})).await["Entries"][0].take()
    }

    /// Returns the rows of a kind as JSON.
    fn rows(&self, kind: &str) -> Vec<Value> {
        static CATALOG: std::sync::LazyLock<barque_service_kit::Catalog> =
            std::sync::LazyLock::new(|| barque_services::catalog(&barque_services::build()));
        let store = self.master.operations.replica().with_state(|state| state.store().clone());
        let rows = store.rows().filter(|each| each.row.key.kind == kind);
        rows.map(|each| CATALOG.to_json(&each.row).unwrap().parse().unwrap()).collect()
    }

    fn task_count(&self) -> usize {
        self.master.operations.replica().with_state(|state| state.tasks().count())
    }

    /// Waits until a condition on the replicated state holds.
    async fn until(&self, description: &str, condition: impl Fn() -> bool) {
        until_applied(self.master.operations.replica(), description, async || {
            condition().then_some(()).ok_or_else(|| format!("{:?}", self.rows("events:target-status")))
        })
        .await;
    }

    async fn until_failure(&self, part: &str) {
        let has_part =
            |status: &Value| status["lastFailure"].as_str().is_some_and(|cause| cause.contains(part));
        self.until(part, || self.rows("events:target-status").iter().any(has_part)).await;
    }
}

fn ecs_target(count: u32) -> Value {
    json!({
        "Arn": "arn:aws:ecs:us-east-1:000000000000:cluster/default",
        "RoleArn": ROLE,
        "EcsParameters": {"TaskDefinitionArn": "job", "TaskCount": count},
    })
}

#[tokio::test]
async fn overlapping_workers_start_each_task_once() {
    let mut fixture = Fixture::start().await;
    fixture.start_workers();
    fixture.add_instance().await;
    fixture.add_rule("jobs", json!({"source": ["shop"]}), ecs_target(2)).await;
    fixture.put_event("shop", json!({})).await;
    fixture.put_event("other", json!({})).await;
    fixture.until("the queue is empty", || fixture.rows("events:delivery").is_empty()).await;
    assert_eq!(fixture.task_count(), 2);
}

#[tokio::test]
async fn target_is_authorized_when_stored_and_when_called() {
    let fixture = Fixture::start().await;
    fixture.add_instance().await;
    fixture.add_rule("jobs", json!({"source": ["shop"]}), ecs_target(1)).await;
    let user = fixture
        .master
        .user("ann", &[json!({"Effect": "Allow", "Action": "events:*", "Resource": "*"})])
        .await;
    let mut target = ecs_target(1);
    target["Id"] = "2".into();
    let input = json!({"Rule": "jobs", "Targets": [target]});
    let denied = fixture.master.call_as(&user, "events:PutTargets", input).await.unwrap_err();
    assert!(denied.code == Code::AccessDenied && denied.message.contains("iam:PassRole"), "{denied}");

    fixture.ok("iam:DeleteRolePolicy", json!({"RoleName": "timetable", "PolicyName": "all"})).await;
    fixture.put_event("shop", json!({})).await;
    fixture.until_failure("not authorized to perform: ecs:RunTask").await;
    assert_eq!((fixture.task_count(), fixture.rows("events:delivery").len()), (0, 0));
    assert_eq!(fixture.put_event("aws.ecs", json!({})).await["ErrorCode"], "NotAuthorizedForSourceException");
}

#[tokio::test]
async fn ecs_events_reach_log_group_although_no_worker_ran_when_they_occurred() {
    let mut fixture = Fixture::start().await;
    fixture.workers.shutdown().await;
    fixture.ok("logs:CreateLogGroup", json!({"logGroupName": "ecs"})).await;
    let target = json!({"Arn": "arn:aws:logs:us-east-1:000000000000:log-group:ecs", "RoleArn": ROLE});
    fixture.add_rule("ecs", json!({"source": ["aws.ecs"]}), target).await;
    fixture.add_instance().await;
    let task =
        fixture.ok("ecs:RunTask", json!({"taskDefinition": "job"})).await["tasks"][0]["taskArn"].take();
    fixture.ok("ecs:StopTask", json!({"task": task})).await;
    fixture
        .ok("ecs:CreateService", json!({"serviceName": "web", "taskDefinition": "job", "desiredCount": 0}))
        .await;
    fixture.start_workers();
    let is_done = || fixture.rows("events:target-status").iter().any(|status| status["successCount"] == "5");
    fixture.until("five events are written", is_done).await;

    let logged = fixture.ok("logs:FilterLogEvents", json!({"logGroupName": "ecs"})).await;
    let parse = |logged: &Value| logged["message"].as_str().unwrap().parse::<Value>().unwrap();
    let events: Vec<_> = logged["events"].as_array().unwrap().iter().map(parse).collect();
    let has = |kind: &str, member: &str, value: &str| {
        events.iter().any(|event| event["detail-type"] == kind && event["detail"][member] == value)
    };
    assert!(has("ECS Task State Change", "desiredStatus", "RUNNING"), "{events:?}");
    assert!(has("ECS Task State Change", "desiredStatus", "STOPPED"));
    assert!(has("ECS Container Instance State Change", "status", "ACTIVE"));
    assert!(has("ECS Deployment State Change", "eventName", "SERVICE_DEPLOYMENT_IN_PROGRESS"));
    assert!(
        events.iter().all(
            |event| event["detail"]["updatedAt"].is_string() && !event["detail"]["createdAt"].is_number()
        )
    );
}

#[tokio::test]
async fn full_queue_drops_events_visibly() {
    let mut fixture = Fixture::start().await;
    fixture.workers.shutdown().await;
    fixture.add_rule("jobs", json!({"source": ["shop"]}), ecs_target(1)).await;
    let entries = vec![json!({"Source": "shop", "DetailType": "Test", "Detail": "{}"}); 10];
    for _ in 0..=barque_outbox::QUEUE_LENGTH_MAX / entries.len() {
        fixture.ok("events:PutEvents", json!({"Entries": entries})).await;
    }
    assert_eq!(fixture.rows("events:delivery").len(), barque_outbox::QUEUE_LENGTH_MAX);
    fixture.start_workers();
    let is_reported =
        || fixture.rows("events:target-status").iter().any(|status| status["failureCount"] == "10");
    fixture.until("the drops are reported", is_reported).await;
}

#[tokio::test]
async fn stuck_target_leaves_blob_space_for_others() {
    let mut fixture = Fixture::start().await;
    fixture.workers.shutdown().await;
    barque_outbox::set_budget(&fixture.master.operations, 1 << 20);

    let mut target = ecs_target(1);
    target["InputPath"] = "$.detail".into();
    for source in ["stuck", "other"] {
        fixture.add_rule(source, json!({"source": [source]}), target.clone()).await;
    }

    let detail = json!({"filler": "x".repeat(200_000)}).to_string();
    let mut refusals = Vec::new();
    for source in ["stuck", "stuck", "stuck", "stuck", "other"] {
        let entry = json!({"Source": source, "DetailType": "Test", "Detail": detail});
        let response = fixture.ok("events:PutEvents", json!({"Entries": [entry]})).await;
        refusals.push(response["Entries"][0]["ErrorCode"] == "ThrottlingException");
    }

    assert_eq!(refusals, [false, false, false, true, false]);
    assert_eq!(fixture.rows("events:delivery").len(), 4);
    let alarms = fixture.master.operations.health().alarms;
    assert!(alarms.iter().any(|alarm| alarm.message.contains("stuck")), "{alarms:?}");
}

#[tokio::test]
async fn bad_target_does_not_affect_the_other_targets_of_its_rule() {
    let mut fixture = Fixture::start().await;
    fixture.workers.shutdown().await;
    fixture.add_rule("jobs", json!({"source": ["shop"]}), ecs_target(1)).await;
    crate::bad_rows::put(&fixture.master, Key::new("events:target", "default/jobs/0")).await;

    fixture.put_event("shop", json!({})).await;
    assert_eq!(fixture.rows("events:delivery").len(), 1);
}

#[tokio::test]
async fn enabling_a_rule_again_does_not_revive_its_waiting_runs() {
    let mut fixture = Fixture::start().await;
    fixture.workers.shutdown().await;
    fixture.add_instance().await;
    fixture.add_rule("jobs", json!({"source": ["shop"]}), ecs_target(1)).await;

    fixture.put_event("shop", json!({})).await;
    fixture.ok("events:DisableRule", json!({"Name": "jobs"})).await;
    fixture.ok("events:EnableRule", json!({"Name": "jobs"})).await;
    fixture.put_event("shop", json!({})).await;

    fixture.start_workers();
    fixture.until("the queue is empty", || fixture.rows("events:delivery").is_empty()).await;
    assert_eq!(fixture.task_count(), 1);
}
