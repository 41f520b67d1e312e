//! The services that EKS manages: what their tasks obtain without a role, and what callers cannot do to them.

use super::cluster::{Agent, Cluster, OTHER, OWN, request};
use crate::master::Master;
use barque_context::MasterContext;
use barque_identity::Role;
use barque_model::id::ServiceKey;
use barque_model::{Task, Timestamp};
use barque_operations::access::{Principal, Requester};
use barque_operations::managed::{self, SecretSource};
use barque_operations::{Caller, ErrorKind, OperationError};
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{ContainerExecRequest, FilesRequest, PortForwardRequest};
use barque_proto::control::v1::service_service_client::ServiceServiceClient;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::{DeleteServiceRequest, GetFileRequest, StopTaskRequest};
use barque_service_kit::Error;
use barque_state::Command;
use serde_json::{Value, json};
use std::sync::Arc;

const NAME: &str = "barque-eks-etcd";
const DEFINITION: &str = "barque-eks-etcd:1";

struct Keys;

#[async_trait::async_trait]
impl SecretSource for Keys {
    async fn secret(
        &self,
        _: &MasterContext,
        task: &Task,
        reference: &str,
    ) -> Result<Vec<u8>, OperationError> {
        Ok(format!("{reference} of {}", task.id).into_bytes())
    }
}

fn root() -> Requester {
    Requester { principal: Principal::Root, access_key_id: None, source: None, is_tls: false }
}

async fn call(cluster: &Cluster, requester: &Requester, action: &str, input: Value) -> Result<Value, Error> {
    cluster.master.services.invoke(&cluster.master.operations, requester, action, input).await
}

fn container() -> Value {
    json!({"name": "main", "image": "registry.example/eks/etcd:3.5", "memory": 64})
}

fn volume(name: &str) -> Value {
    json!([{"name": name, "dockerVolumeConfiguration": {"scope": "shared", "autoprovision": true}}])
}

/// Applies one plan of the service scheduler, and returns its commands.
async fn schedule(cluster: &Cluster) -> Vec<Command> {
    let key = ServiceKey { cluster: "default".parse().unwrap(), name: NAME.parse().unwrap() };
    let replica = cluster.master.operations.replica();
    let plan = replica.with_state(|state| barque_reconcile::plan(state, &key, Timestamp(state.now().0), 1));
    for command in &plan.commands {
        cluster.master.propose(command.clone()).await;
    }
    plan.commands
}

/// Starts a managed service whose only task is on [`OWN`], and an ordinary service `web` without tasks.
async fn start() -> (Cluster, Arc<Task>) {
    let mut master = Master::start().await;
    master.operations = master.operations.configure(|master| master.with_secret_source(Arc::new(Keys)));
    let cluster = Cluster::with_master(master).await;
    let eks = managed::requester();
    let mut member = container();
    member["secrets"] = json!([{"name": "/pki/key", "valueFrom": "barque:eks:key"}]);
    let mut register = json!({"family": NAME, "containerDefinitions": [member], "volumes": volume("data")});
    let exposed = call(&cluster, &eks, "ecs:RegisterTaskDefinition", register.clone()).await.unwrap_err();
    assert!(exposed.message.contains("must start with"), "{exposed}");
    register["volumes"] = volume(NAME);
    let bounds = json!({"minimumHealthyPercent": 0, "maximumPercent": 100});
    let service = json!({"serviceName": NAME, "taskDefinition": DEFINITION, "desiredCount": 1,
        "deploymentConfiguration": bounds, "enableExecuteCommand": true});
    for (requester, action, input) in [
        (&root(), "ecs:UpdateContainerInstancesState", drain(OTHER)),
        (&eks, "ecs:RegisterTaskDefinition", register),
        (&eks, "ecs:CreateService", service),
        (
            &root(),
            "ecs:RegisterTaskDefinition",
            json!({"family": "web", "containerDefinitions": [container()]}),
        ),
        (
            &root(),
            "ecs:CreateService",
            json!({"serviceName": "web", "taskDefinition": "web", "desiredCount": 0}),
        ),
    ] {
        call(&cluster, requester, action, input).await.unwrap();
    }
    schedule(&cluster).await;
    let task = cluster.master.operations.replica().with_state(|state| state.tasks_on(OWN).next().cloned());
    (cluster, task.unwrap())
}

fn drain(instance: barque_model::InstanceId) -> Value {
    json!({"containerInstances": [instance.to_string()], "status": "DRAINING"})
}

/// Returns the input of `RegisterTaskDefinition` for one container with an additional member.
fn register(family: &str, member: &str, value: Value) -> Value {
    let mut container = container();
    container[member] = value;
    json!({"family": family, "containerDefinitions": [container]})
}

/// Returns the ECS calls that would change or use the managed resources, each with a part of its error.
fn attacks(task: &str) -> Vec<(&'static str, Value, &'static str)> {
    let arn = |resource: String| format!("arn:aws:ecs:us-east-1:000000000000:{resource}");
    let tag = |resource| json!({"resourceArn": arn(resource), "tags": [{"key": "barque:on-disconnect", "value": "keep"}]});
    let managed = "managed by EKS";
    let reserved = "reserved for EKS";
    let own = OWN.to_string();
    let secrets = json!([{"name": "KEY", "valueFrom": "barque:eks:key"}]);
    let node = json!([{"name": barque_model::managed::NODE_CAPABILITY}]);
    vec![
        ("UpdateService", json!({"service": NAME, "desiredCount": 0}), managed),
        ("UpdateService", json!({"service": NAME, "taskDefinition": "web"}), managed),
        ("UpdateService", json!({"service": NAME, "forceNewDeployment": true}), managed),
        ("UpdateService", json!({"service": "web", "taskDefinition": DEFINITION}), managed),
        ("DeleteService", json!({"service": NAME, "force": true}), managed),
        ("CreateService", json!({"serviceName": "copy", "taskDefinition": NAME, "desiredCount": 1}), managed),
        (
            "CreateService",
            json!({"serviceName": "barque-eks-x", "taskDefinition": "web", "desiredCount": 0}),
            reserved,
        ),
        (
            "CreateTaskSet",
            json!({"cluster": "default", "service": "external", "taskDefinition": NAME}),
            managed,
        ),
        ("RunTask", json!({"taskDefinition": NAME}), managed),
        ("StartTask", json!({"taskDefinition": NAME, "containerInstances": [own]}), managed),
        ("StopTask", json!({"task": task}), managed),
        (
            "UpdateTaskProtection",
            json!({"cluster": "default", "tasks": [task], "protectionEnabled": true}),
            managed,
        ),
        ("SubmitTaskStateChange", json!({"task": task, "status": "STOPPED"}), managed),
        (
            "SubmitContainerStateChange",
            json!({"task": task, "containerName": "main", "status": "STOPPED"}),
            managed,
        ),
        ("DeregisterTaskDefinition", json!({"taskDefinition": DEFINITION}), managed),
        ("DeleteTaskDefinitions", json!({"taskDefinitions": [DEFINITION]}), managed),
        ("RegisterTaskDefinition", register(NAME, "cpu", json!(0)), reserved),
        ("RegisterTaskDefinition", register("web", "secrets", secrets), managed),
        (
            "RegisterTaskDefinition",
            register("web", "dockerLabels", json!({"barque.kubernetes.node": ""})),
            reserved,
        ),
        (
            "RegisterTaskDefinition",
            json!({"family": "web", "containerDefinitions": [container()], "volumes": volume(NAME)}),
            reserved,
        ),
        ("TagResource", tag(format!("service/default/{NAME}")), managed),
        ("TagResource", tag(format!("task/default/{task}")), managed),
        ("TagResource", tag(format!("task-definition/{DEFINITION}")), managed),
        (
            "UntagResource",
            json!({"resourceArn": arn(format!("service/default/{NAME}")), "tagKeys": ["a"]}),
            managed,
        ),
        ("RegisterContainerInstance", json!({"attributes": node}), "Only Barque's agent"),
        ("RegisterContainerInstance", json!({"containerInstanceArn": own}), managed),
        (
            "DeregisterContainerInstance",
            json!({"containerInstance": own, "force": true}),
            "Kubernetes cluster",
        ),
    ]
}

#[tokio::test]
async fn callers_can_see_but_not_change_or_use_managed_resources() {
    let (cluster, task) = start().await;
    let root = root();
    let id = task.id.to_string();
    let external = json!({"serviceName": "external", "deploymentController": {"type": "EXTERNAL"}});
    call(&cluster, &root, "ecs:CreateService", external).await.unwrap();
    let describe =
        async || call(&cluster, &root, "ecs:DescribeServices", json!({"services": [NAME]})).await.unwrap();
    let before = describe().await;
    assert_eq!(before["services"][0]["createdBy"], "barque:eks");
    let listed = call(&cluster, &root, "ecs:ListServiceDeployments", json!({"service": NAME})).await.unwrap();
    let abort = json!({"serviceDeploymentArn": listed["serviceDeployments"][0]["serviceDeploymentArn"], "stopType": "ABORT"});
    let mut missed = Vec::new();
    for (operation, input, expected) in
        attacks(&id).into_iter().chain([("StopServiceDeployment", abort, "by EKS")])
    {
        let result = call(&cluster, &root, &format!("ecs:{operation}"), input.clone()).await;
        if !result.as_ref().is_err_and(|error| error.message.contains(expected)) {
            missed.push(format!("{operation} {input}: {result:?}"));
        }
    }
    assert_eq!(missed, [""; 0]);
    let target = json!({"ServiceNamespace": "ecs", "ScalableDimension": "ecs:service:DesiredCount",
        "ResourceId": format!("service/default/{NAME}"), "MinCapacity": 0, "MaxCapacity": 0});
    let scaling = cluster.master.rejected("application-autoscaling:RegisterScalableTarget", target).await;
    assert!(scaling.message.contains("EKS"), "{scaling}");

    let mut tasks = TaskServiceClient::new(cluster.routes.clone());
    let mut services = ServiceServiceClient::new(cluster.routes.clone());
    let stop = StopTaskRequest { task: id.clone(), ..Default::default() };
    let file = GetFileRequest { task: id.clone(), path: "/pki/key".into(), ..Default::default() };
    let delete = DeleteServiceRequest { service: NAME.into(), force: true, ..Default::default() };
    for result in [
        tasks.stop_task(request(Role::Operator, "root:admin", stop)).await.map(drop),
        tasks.get_file(request(Role::Operator, "root:admin", file)).await.map(drop),
        services.delete_service(request(Role::Operator, "root:admin", delete)).await.map(drop),
    ] {
        assert!(result.as_ref().unwrap_err().message().contains("managed by EKS"), "{result:?}");
    }
    assert_eq!(describe().await, before);
    call(&cluster, &managed::requester(), "ecs:StopTask", json!({"task": id})).await.unwrap();
}

#[tokio::test]
async fn only_eks_reaches_containers_and_volumes() {
    let (cluster, task) = start().await;
    let operations = &cluster.master.operations;
    let user = Caller { principal: "root".into() };
    // This master has no agents, so a permitted request fails later.
    for (caller, expected) in
        [(&user, ErrorKind::AccessDenied), (&managed::caller(), ErrorKind::TargetNotConnected)]
    {
        let errors = [
            operations.exec(caller, &task, ContainerExecRequest::default()).await.err(),
            operations.files(caller, &task, FilesRequest::default()).await.err(),
            operations.connect_port(caller, &task, PortForwardRequest::default()).await.err(),
            operations.delete_volume(caller, OTHER, NAME).await.err(),
        ];
        assert_eq!(errors.map(|error| error.unwrap().kind), [expected; 4]);
    }
    let errors = [
        operations.exec_target(None, &task.id.to_string(), None).await.err(),
        operations.attach(&task, StreamRequest::Logs(Default::default())).await.err(),
        operations.delete_volume(&managed::caller(), OWN, NAME).await.err(),
        operations.create_volume(&user, OWN, NAME).await.err(),
        operations.delete_volume(&user, OWN, "../tasks").await.err(),
    ];
    let invalid = ErrorKind::InvalidParameter;
    let expected =
        [ErrorKind::AccessDenied, ErrorKind::TargetNotConnected, ErrorKind::ResourceInUse, invalid, invalid];
    assert_eq!(errors.map(|error| error.unwrap().kind), expected);
}

#[tokio::test]
async fn managed_task_gets_its_keys_and_its_image_without_a_role() {
    let (cluster, task) = start().await;
    let agent = Agent { cluster: &cluster, certificate: OWN, instance: OWN, task: task.id.to_string() };
    assert_eq!(agent.secrets().await.unwrap().secrets["barque:eks:key"].value, format!("key of {}", task.id));
    let operations = &cluster.master.operations;
    let login = operations.verify_bearer_token(&agent.login().await.unwrap().password, "ecr").unwrap();
    for (name, is_allowed) in [("eks/etcd", true), ("shop", false)] {
        cluster.master.ok("ecr:CreateRepository", json!({"repositoryName": name})).await;
        let input = json!({"repositoryName": name, "imageIds": [{"imageTag": "3.5"}]});
        let pulled = call(&cluster, &login, "ecr:BatchGetImage", input).await;
        assert_eq!(pulled.is_ok(), is_allowed, "{pulled:?}");
    }
    call(&cluster, &login, "ecs:ListClusters", json!({})).await.unwrap_err();

    let ordinary = cluster.launch_as("root:admin").await.unwrap().task.parse().unwrap();
    let ordinary = operations.replica().with_state(|state| state.task(ordinary).cloned()).unwrap();
    assert_eq!(operations.managed_secret(&ordinary, "key").await.unwrap_err().kind, ErrorKind::AccessDenied);
}

#[tokio::test]
async fn draining_leaves_an_etcd_member_to_eks_and_says_so() {
    let (cluster, task) = start().await;
    call(&cluster, &root(), "ecs:UpdateContainerInstancesState", drain(OWN)).await.unwrap();
    let commands = schedule(&cluster).await;
    let [Command::RecordServiceEvents(events)] = &commands[..] else { panic!("{commands:?}") };
    assert!(events.messages[0].contains(&format!("keeps (task {})", task.id)), "{events:?}");
    assert_eq!(schedule(&cluster).await, []);
}
