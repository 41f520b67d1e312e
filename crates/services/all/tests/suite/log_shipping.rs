//! Tests of who may write the log events that agents send.

use barque_identity::{Caller, Identity, Peer, Role};
use barque_model::{ClusterName, InstanceId, Resources, TaskId, TaskStatus, Timestamp, Verbatim};
use barque_proto::agent::v1::log_service_server::LogService as _;
use barque_proto::agent::v1::{PutLogsRequest, ShippedLogEvent};
use barque_proto::control::v1::RegisterTaskDefinitionRequest;
use barque_proto::control::v1::task_definition_service_client::TaskDefinitionServiceClient;
use barque_proto::types::v1 as wire;
use barque_services::LogServer;
use barque_state::Command;
use barque_state::builder::{new_task, task_report};
use barque_state::command::{CreateCluster, PurgeStoppedTasks, RegisterInstance, ReportTasks, StartTasks};
use serde_json::{Value, json};
use tonic::{Code, Request};

use crate::master::Master;

const HOST: InstanceId = InstanceId(1);
const OTHER_HOST: InstanceId = InstanceId(2);

fn from<T>(role: Role, name: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    let caller = Caller::Authenticated(format!("{}/{name}", role.as_str()).parse::<Identity>().unwrap());
    request.extensions_mut().insert(Peer { address: None, caller, issued_at: None, expires_at: None });
    request
}

async fn start() -> Master {
    let master = Master::start().await;
    let cluster = ClusterName::new("default").unwrap();
    master.propose(Command::CreateCluster(CreateCluster { name: cluster.clone(), tags: vec![] })).await;
    let instance = RegisterInstance {
        id: HOST,
        cluster,
        name: "host".into(),
        registered: Resources { cpu_units: 2048, memory_mib: 2048 },
        reserved_ports: vec![],
        attributes: [
            "com.amazonaws.ecs.capability.logging-driver.awslogs",
            "ecs.capability.execution-role-awslogs",
        ]
        .map(|name| barque_model::Attribute { name: name.into(), value: None })
        .into(),
        devices: vec![],
        agent_version: "1".into(),
        runtime_version: "1".into(),
        verbatim: Verbatim::default(),
    };
    master.propose(Command::RegisterInstance(instance)).await;
    master
}

/// Runs a task that logs to `group` until it has stopped, and returns a batch of it.
async fn stopped_task(master: &Master, number: u128, group: &str, role: &str) -> PutLogsRequest {
    let options = [("awslogs-group", group), ("awslogs-region", "us-east-1")];
    let options = options.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let container = wire::ContainerDefinition {
        name: "main".into(),
        image: "web:1".into(),
        memory_mib: Some(64),
        essential: Some(true),
        log_configuration: Some(wire::LogConfiguration {
            driver: "awslogs".into(),
            options,
            ..Default::default()
        }),
        ..Default::default()
    };
    let family = format!("task-{number}");
    let execution_role_arn = role.to_owned();
    let spec = wire::TaskDefinitionSpec {
        family,
        execution_role_arn,
        containers: vec![container],
        ..Default::default()
    };
    let node = barque_control::NodeIdentity { cluster_id: "test".into(), version: "1".into() };
    let catalog = barque_services::catalog(&master.services);
    let services = master.services.clone();
    let routes = barque_control::routes(master.operations.clone(), node, catalog, services);
    let register = from(
        Role::Operator,
        "root:admin",
        RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() },
    );
    TaskDefinitionServiceClient::new(routes).register_task_definition(register).await.unwrap();
    let definition = barque_model::TaskDefinitionId {
        family: barque_model::Family::new(&format!("task-{number}")).unwrap(),
        revision: 1,
    };
    let cluster = ClusterName::new("default").unwrap();
    let tasks = vec![new_task(number, &definition, HOST)];
    master.propose(Command::StartTasks(StartTasks { cluster, tasks, token: None })).await;
    let reports = vec![task_report(TaskId(number), TaskStatus::Stopped)];
    master.propose(Command::ReportTasks(ReportTasks { instance: HOST, reports })).await;
    let timestamp_ms = master.operations.replica().now().0;
    PutLogsRequest {
        instance: HOST.to_string(),
        task: TaskId(number).to_string(),
        container: "main".into(),
        group: group.into(),
        stream: "out".into(),
        create_group: true,
        events: vec![ShippedLogEvent { position: 1, timestamp_ms, message: "last".into() }],
    }
}

async fn put(master: &Master, agent: InstanceId, batch: &PutLogsRequest) -> Result<(), Code> {
    let request = from(Role::Agent, &agent.to_string(), batch.clone());
    LogServer::new(master.operations.to_context())
        .put_logs(request)
        .await
        .map(drop)
        .map_err(|status| status.code())
}

async fn events(master: &Master, group: &str) -> Vec<Value> {
    let found = master.ok("logs:FilterLogEvents", json!({"logGroupName": group})).await;
    found["events"].as_array().unwrap().clone()
}

#[tokio::test]
async fn agent_writes_only_to_groups_of_its_tasks() {
    let master = start().await;
    let batch = stopped_task(&master, 1, "/ecs/web", "").await;
    assert_eq!(put(&master, OTHER_HOST, &batch).await, Err(Code::PermissionDenied));
    let foreign = PutLogsRequest { instance: OTHER_HOST.to_string(), ..batch.clone() };
    assert_eq!(put(&master, OTHER_HOST, &foreign).await, Err(Code::NotFound));
    let elsewhere = PutLogsRequest { group: "/ecs/other".into(), ..batch.clone() };
    assert_eq!(put(&master, HOST, &elsewhere).await, Err(Code::PermissionDenied));
    for _ in 0..2 {
        assert_eq!(put(&master, HOST, &batch).await, Ok(()));
    }
    assert_eq!(put(&master, HOST, &PutLogsRequest { task: String::new(), ..batch }).await, Ok(()));
    assert_eq!(events(&master, "/ecs/web").await.len(), 1);
    assert_eq!(events(&master, "/barque/agents").await[0]["logStreamName"], format!("default/host/{HOST}"));
}

#[tokio::test]
async fn lines_of_an_archived_task_are_accepted() {
    let master = start().await;
    let batch = stopped_task(&master, 1, "/ecs/web", "").await;

    let purge = PurgeStoppedTasks { stopped_before: Timestamp(u64::MAX), count_max: 1 };
    master.propose(Command::PurgeStoppedTasks(purge)).await;

    let foreign = PutLogsRequest { instance: OTHER_HOST.to_string(), ..batch.clone() };
    assert_eq!(put(&master, OTHER_HOST, &foreign).await, Err(Code::NotFound));
    assert_eq!(put(&master, HOST, &batch).await, Ok(()));
    assert_eq!(events(&master, "/ecs/web").await.len(), 1);
}

#[tokio::test]
async fn task_without_role_has_fixed_permissions() {
    let master = start().await;
    let own = "app";
    let reserved = "/aws/lambda/hook";
    let batch = stopped_task(&master, 1, own, "").await;
    assert_eq!(put(&master, HOST, &batch).await, Err(Code::FailedPrecondition));
    for group in [own, reserved] {
        master.ok("logs:CreateLogGroup", json!({"logGroupName": group})).await;
    }
    assert_eq!(put(&master, HOST, &batch).await, Ok(()));
    let batch = stopped_task(&master, 2, reserved, "").await;
    assert_eq!(put(&master, HOST, &batch).await, Err(Code::PermissionDenied));
}

#[tokio::test]
async fn execution_role_authorizes_last_lines_of_stopped_task() {
    let master = start().await;
    let policy = |statement: Value| json!({"Version": "2012-10-17", "Statement": [statement]}).to_string();
    let principal = json!({"Service": "ecs-tasks.amazonaws.com"});
    let trust = policy(json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": principal}));
    let role =
        master.ok("iam:CreateRole", json!({"RoleName": "run", "AssumeRolePolicyDocument": trust})).await;
    master.ok("logs:CreateLogGroup", json!({"logGroupName": "/ecs/web"})).await;
    let batch = stopped_task(&master, 1, "/ecs/web", role["Role"]["Arn"].as_str().unwrap()).await;
    assert_eq!(put(&master, HOST, &batch).await, Err(Code::FailedPrecondition));
    let actions = ["logs:CreateLogStream", "logs:PutLogEvents"];
    let group = "arn:aws:logs:*:*:log-group:/ecs/web:*";
    let document = policy(json!({"Effect": "Allow", "Action": actions, "Resource": group}));
    master
        .ok("iam:PutRolePolicy", json!({"RoleName": "run", "PolicyName": "logs", "PolicyDocument": document}))
        .await;
    assert_eq!(put(&master, HOST, &batch).await, Ok(()));
    assert_eq!(events(&master, "/ecs/web").await.len(), 1);
}
