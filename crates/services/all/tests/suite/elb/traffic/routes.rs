//! The endpoints of stopped tasks stay reserved while a proxy is cut off.

use barque_context::access::{Principal, Requester};
use barque_model::task::NetworkBinding;
use barque_model::{
    ContainerReport, HealthStatus, InstanceId, Port, Protocol, TaskId, TaskReport, TaskStatus,
};
use barque_routing::elb::Route;
use barque_service_kit::{Resource, control};
use barque_state::builder::{Builder, new_task, task_report};
use barque_state::command::{NewTask, ReportTasks, SetInstancesConnected, StartTasks};
use barque_state::{Command, routes};
use barque_test_support::master::until_applied;
use serde_json::{Value, json};

use super::{Agent, Elb, forward};

const PROXIES: [InstanceId; 2] = [InstanceId(1), InstanceId(2)];
const HOST: InstanceId = InstanceId(3);
const PORT: Port = Port { protocol: Protocol::Tcp, number: 40_000 };

/// Runs task 1 of the service `web` on [`PORT`], and cuts off the proxies. Returns the load balancer's ARN.
async fn start_partitioned(elb: &Elb, host_port: u16) -> Value {
    let traffic = elb.start_traffic().await;
    let balancer = elb.balancer("web", "application").await;
    let group = elb.group("web", json!({"TargetType": "instance"})).await;
    elb.listener(&balancer, json!({"DefaultActions": forward(&group)})).await;

    let mut agent = Agent::connect(&traffic, PROXIES[0], PROXIES[0]).await.unwrap();
    agent.until(|config| !config.target_groups.is_empty()).await;

    let mapping = json!({"containerPort": 80, "hostPort": host_port});
    let container = json!({"name": "main", "image": "web", "memory": 16, "portMappings": [mapping]});
    call_ecs(elb, "RegisterTaskDefinition", json!({"family": "web", "containerDefinitions": [container]}))
        .await;

    let target = json!({"targetGroupArn": group, "containerName": "main", "containerPort": 80});
    let service =
        json!({"serviceName": "web", "taskDefinition": "web", "desiredCount": 1, "loadBalancers": [target]});
    call_ecs(elb, "CreateService", service).await;

    start_task(elb, TaskId(1)).await;
    report(elb, TaskId(1), TaskStatus::Running).await;

    let changes = PROXIES.map(|id| (id, false)).to_vec();
    elb.propose(Command::SetInstancesConnected(SetInstancesConnected { changes })).await;
    balancer
}

async fn call_ecs(elb: &Elb, operation: &str, input: Value) {
    let root = Requester { principal: Principal::Root, access_key_id: None, source: None, is_tls: false };
    elb.services.invoke(&elb.operations, &root, &format!("ecs:{operation}"), input).await.unwrap();
}

async fn start_task(elb: &Elb, id: TaskId) {
    let key = Builder::new("default").key("web");
    let task = elb.operations.replica().with_state(|state| {
        let primary = state.service(&key).unwrap().primary().unwrap();
        NewTask { service: Some((key.name.clone(), primary.id)), ..new_task(id.0, &primary.definition, HOST) }
    });

    elb.propose(Command::StartTasks(StartTasks { cluster: key.cluster, tasks: vec![task], token: None }))
        .await;
    until_route(elb, id, true).await;
}

async fn report(elb: &Elb, id: TaskId, status: TaskStatus) {
    let binding = NetworkBinding {
        bind_ip: "0.0.0.0".into(),
        container_port: 80,
        host_port: PORT.number,
        port_count: 1,
        protocol: PORT.protocol,
    };
    let container = ContainerReport {
        name: "main".into(),
        last_status: status,
        runtime_id: String::new(),
        image_digest: String::new(),
        is_from_registry: false,
        exit_code: None,
        reason: String::new(),
        health: HealthStatus::Unknown,
        network_bindings: vec![binding],
        restart_count: 0,
    };

    let reports = vec![TaskReport { containers: vec![container], ..task_report(id, status) }];
    elb.propose(Command::ReportTasks(ReportTasks { instance: HOST, reports })).await;
}

async fn until_route(elb: &Elb, id: TaskId, exists: bool) {
    let replica = elb.operations.replica();
    let key = Route::key(&id.to_string());

    until_applied(replica, &format!("the existence of the route of {id} is {exists}"), async || {
        let found = replica.with_state(|state| control::keys::<Route>(state, "").contains(&key));
        (found == exists).then_some(()).ok_or(found)
    })
    .await;
}

/// Stops task 1, and then waits for the release of a task that the proxies never had.
async fn stop_and_reconcile(elb: &Elb) {
    report(elb, TaskId(1), TaskStatus::Stopped).await;

    let replica = elb.operations.replica();
    let stopped_at = replica.with_state(barque_state::State::now);
    while replica.now() <= stopped_at {
        tokio::task::yield_now().await;
    }

    start_task(elb, TaskId(2)).await;
    report(elb, TaskId(2), TaskStatus::Stopped).await;
    until_route(elb, TaskId(2), false).await;
}

#[tokio::test]
async fn route_outlives_its_load_balancer_while_a_proxy_is_cut_off() {
    let elb = Elb::start().await;
    let balancer = start_partitioned(&elb, PORT.number).await;

    elb.call("DeleteLoadBalancer", json!({"LoadBalancerArn": balancer})).await;
    stop_and_reconcile(&elb).await;

    let held =
        elb.operations.replica().with_state(|state| Vec::from_iter(routes::instances(state, PORT, None)));
    assert_eq!(held, [HOST]);
}

#[tokio::test]
async fn dynamic_port_is_kept_from_other_services_while_a_proxy_is_cut_off() {
    let elb = Elb::start().await;
    start_partitioned(&elb, 0).await;
    stop_and_reconcile(&elb).await;

    let owner = Builder::new("default").key("web");
    let state = elb.operations.replica().with_state(barque_state::State::clone);
    assert_eq!(Vec::from_iter(routes::instances(&state, PORT, None)), [HOST]);
    assert_eq!(Vec::from_iter(routes::host_ports(&state, HOST, None)), [PORT.number]);
    assert!(routes::host_ports(&state, HOST, Some((&owner.cluster, &owner.name))).is_empty());
}

#[tokio::test]
async fn service_that_leaves_its_load_balancer_does_not_inherit_its_routes() {
    let elb = Elb::start().await;
    start_partitioned(&elb, 0).await;
    stop_and_reconcile(&elb).await;

    call_ecs(&elb, "UpdateService", json!({"service": "web", "loadBalancers": []})).await;

    let key = Builder::new("default").key("web");
    let claimant = Some((&key.cluster, &key.name));
    let held = elb.operations.replica().with_state(|state| routes::host_ports(state, HOST, claimant));
    assert_eq!(Vec::from_iter(held), [PORT.number]);
}
