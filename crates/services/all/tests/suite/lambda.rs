//! Lambda's API, and the tasks that it starts on a simulated agent.

use crate::master::Master;
use barque_model::function::CAPABILITY;
use barque_model::{Attribute, ClusterName, InstanceId, Resources, Task, Verbatim};
use barque_operations::access::Requester;
use barque_proto::agent::v1::function_result::Status;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{
    Connected, ContainerExecRequest, FunctionResult, Output, StreamEnd, StreamFrame,
};
use barque_service_kit::{Code, Error};
use barque_state::Command;
use barque_state::command::{CreateCluster, RegisterInstance};
use barque_streams::{AgentStream, NotConnected, Streams};
use base64::prelude::{BASE64_STANDARD, Engine};
use prost::Message;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};

const ROLE: &str = "arn:aws:iam::000000000000:role/function";
const FUNCTION: &str = "arn:aws:lambda:us-east-1:000000000000:function:f";
/// A zip file with one empty file.
const ZIP: &str = "UEsDBAoAAAAAAAAAAAAAAAAAAAAAAAAAAAABAAAAYVBLAQIKAAoAAAAAAAAAAAAAAAAAAAAAAAAAAAABAAAAAAAAAAAAAAAAAAAAAABhUEsFBgAAAAABAAEALwAAAB8AAAAAAA==";

/// An agent whose functions return their task's ID. It holds the tasks that are serving another master.
#[derive(Default)]
pub(crate) struct Agent(watch::Sender<BTreeSet<String>>);

/// An agent whose tasks fail to start.
pub(crate) struct FailingAgent;

#[async_trait::async_trait]
impl Streams for FailingAgent {
    async fn open(&self, _: InstanceId, _: StreamRequest) -> Result<AgentStream, NotConnected> {
        Ok(respond(Status::Gone, "CannotPullContainerError".to_owned()))
    }
}

#[async_trait::async_trait]
impl Streams for Agent {
    async fn open(&self, instance: InstanceId, request: StreamRequest) -> Result<AgentStream, NotConnected> {
        let StreamRequest::Function(request) = request else { return Err(NotConnected(instance)) };
        let is_busy = self.0.borrow().contains(&request.task);
        let status = if is_busy { Status::Busy } else { Status::Succeeded };
        Ok(respond(status, request.task))
    }
}

fn respond(status: Status, payload: String) -> AgentStream {
    let result = FunctionResult { status: status.into(), payload: payload.into(), ..Default::default() };
    let output = Frame::Output(Output { data: result.encode_to_vec().into(), stderr: false });
    let connected = (status == Status::Succeeded).then_some(Frame::Connected(Connected {}));

    let (to_agent, _) = mpsc::channel(1);
    let (frames, from_agent) = mpsc::channel(3);
    for frame in connected.into_iter().chain([output, Frame::End(StreamEnd::default())]) {
        frames.try_send(StreamFrame { frame: Some(frame) }).unwrap();
    }
    AgentStream { to_agent, from_agent }
}

fn definition(name: &str) -> Value {
    let code = json!({"ImageUri": "images.example/f:1"});
    let environment = json!({"Variables": {"TOKEN": "hunter2"}});
    json!({"FunctionName": name, "Role": ROLE, "PackageType": "Image", "Code": code, "Environment": environment})
}

async fn create_role(master: &Master, name: &str, service: &str) {
    let statement = json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": service}});
    let trust = json!({"Version": "2012-10-17", "Statement": statement}).to_string();
    master.ok("iam:CreateRole", json!({"RoleName": name, "AssumeRolePolicyDocument": trust})).await;
}

/// Starts a master with the function `f`.
pub(crate) async fn start(agent: &Arc<Agent>) -> Master {
    start_with_agents(agent.clone()).await
}

pub(crate) async fn start_with_agents(agents: Arc<dyn Streams>) -> Master {
    let master = Master::start_with_agents(agents).await;
    create_role(&master, "function", "lambda.amazonaws.com").await;
    master.ok("lambda:CreateFunction", definition("f")).await;
    master
}

pub(crate) async fn add_instance(master: &Master) {
    let cluster = ClusterName::new("default").unwrap();
    master.propose(Command::CreateCluster(CreateCluster { name: cluster.clone(), tags: vec![] })).await;
    let capabilities = [
        CAPABILITY,
        "com.amazonaws.ecs.capability.task-iam-role",
        "com.amazonaws.ecs.capability.logging-driver.awslogs",
        "ecs.capability.execution-role-awslogs",
    ];
    let instance = RegisterInstance {
        id: InstanceId(1),
        cluster,
        name: "host".into(),
        registered: Resources { cpu_units: 2048, memory_mib: 2048 },
        reserved_ports: vec![],
        attributes: capabilities.map(|name| Attribute { name: name.into(), value: None }).into(),
        devices: vec![],
        agent_version: "1".into(),
        runtime_version: "1".into(),
        verbatim: Verbatim::default(),
    };
    master.propose(Command::RegisterInstance(instance)).await;
}

/// Invokes `f`, and returns the task that responded.
pub(crate) async fn invoke(master: &Master) -> Arc<Task> {
    let output = master.ok("lambda:Invoke", json!({"FunctionName": "f"})).await;
    let id = String::from_utf8(BASE64_STANDARD.decode(output["Payload"].as_str().unwrap()).unwrap()).unwrap();
    master.operations.replica().with_state(|state| state.task(id.parse().unwrap()).cloned().unwrap())
}

async fn ecs(master: &Master, requester: &Requester, operation: &str, input: Value) -> Result<Value, Error> {
    master.services.invoke(&master.operations, requester, &format!("ecs:{operation}"), input).await
}

fn requester(principal: barque_operations::access::Principal) -> Requester {
    Requester { principal, access_key_id: None, source: None, is_tls: false }
}

fn allow(action: &str) -> Value {
    json!({"Effect": "Allow", "Action": action, "Resource": "*"})
}

#[tokio::test]
async fn reuses_free_tasks_up_to_concurrency_and_replaces_outdated_ones() {
    let agent = Arc::default();
    let master = start(&agent).await;
    let error = master.rejected("lambda:Invoke", json!({"FunctionName": "f"})).await;
    assert!(error.message.contains("[functions]"), "{error}");
    add_instance(&master).await;
    master
        .ok("lambda:PutFunctionConcurrency", json!({"FunctionName": "f", "ReservedConcurrentExecutions": 2}))
        .await;

    let first = invoke(&master).await;
    assert_eq!(invoke(&master).await.id, first.id);
    agent.0.send_modify(|busy| busy.extend([first.id.to_string()]));
    let second = invoke(&master).await;
    assert_eq!((second.id == first.id, &second.definition), (false, &first.definition));
    agent.0.send_modify(|busy| busy.extend([second.id.to_string()]));
    let error = master.rejected("lambda:Invoke", json!({"FunctionName": "f"})).await;
    assert_eq!(error.code.json_name(), "TooManyRequestsException");

    master.ok("lambda:UpdateFunctionConfiguration", json!({"FunctionName": "f", "Timeout": 9})).await;
    assert_ne!(invoke(&master).await.definition, first.definition);
    assert!(master.operations.function_package(&first).await.is_err());
    master.ok("lambda:DeleteFunction", json!({"FunctionName": FUNCTION})).await;
    assert!(master.operations.replica().with_state(|state| state.tasks().all(|task| task.is_terminating())));
}

#[tokio::test]
async fn only_own_tasks_get_role_environment_and_invocations() {
    let master = start(&Arc::default()).await;
    add_instance(&master).await;
    let operations = &master.operations;
    let task = invoke(&master).await;
    assert_eq!(operations.role_credentials(&task).unwrap().role_arn, ROLE);
    assert_eq!(operations.function_package(&task).await.unwrap().environment["TOKEN"], "hunter2");
    let contains_secret = |bytes: &[u8]| bytes.windows(7).any(|window| window == b"hunter2");
    operations.replica().with_state(|state| {
        assert!(
            !state
                .store()
                .rows()
                .any(|stored| contains_secret(&stored.row.body) || contains_secret(&stored.row.secret))
        );
        assert!(!format!("{:?}", state.task_definition(&task.definition).unwrap()).contains("hunter2"));
    });
    let exec = operations.attach(&task, StreamRequest::Exec(ContainerExecRequest::default())).await;
    assert!(exec.unwrap_err().message.contains("Lambda"));

    let root = requester(barque_operations::access::Principal::Root);
    let run = json!({"taskDefinition": task.definition.family.as_str(), "group": task.group, "startedBy": "lambda"});
    assert!(
        ecs(&master, &root, "RunTask", run.clone()).await.unwrap_err().message.contains("Lambda function")
    );
    // An exact copy in the same family is an ordinary definition, whose role must trust ECS.
    let caller = barque_operations::Caller { principal: "root".into() };
    let mut copy = operations
        .replica()
        .with_state(|state| state.task_definition(&task.definition).unwrap().spec.clone());
    operations.register_task_definition(&caller, copy.clone()).await.unwrap();
    assert!(
        ecs(&master, &root, "RunTask", run.clone()).await.unwrap_err().message.contains("unable to assume")
    );
    (copy.task_role_arn, copy.execution_role_arn) = Default::default();
    operations.register_task_definition(&caller, copy).await.unwrap();
    ecs(&master, &root, "RunTask", run).await.unwrap();
    let other =
        operations.replica().with_state(|state| state.tasks().find(|other| other.id != task.id).cloned());
    assert!(operations.function_package(&other.unwrap()).await.is_err());
    operations.stop_task(&caller, None, &task.id.to_string(), None).await.unwrap();
    assert_eq!(invoke(&master).await.definition, task.definition);
}

#[tokio::test]
async fn roles_must_be_passed_but_invoking_needs_only_its_own_permission() {
    let master = start(&Arc::default()).await;
    add_instance(&master).await;
    let user = master.user("ann", &[allow("lambda:*"), allow("ecs:*")]).await;
    let update = json!({"FunctionName": "f", "Role": ROLE});
    for (action, input) in
        [("lambda:CreateFunction", definition("g")), ("lambda:UpdateFunctionConfiguration", update)]
    {
        assert!(master.call_as(&user, action, input).await.unwrap_err().message.contains("iam:PassRole"));
    }
    master.call_as(&user, "lambda:Invoke", json!({"FunctionName": "f"})).await.unwrap();

    let user = requester(user);
    let container = json!({"name": "web", "image": "web", "memory": 64});
    ecs(
        &master,
        &user,
        "RegisterTaskDefinition",
        json!({"family": "web", "containerDefinitions": [container]}),
    )
    .await
    .unwrap();
    let hook =
        json!({"hookTargetArn": FUNCTION, "roleArn": ROLE, "lifecycleStages": ["PRODUCTION_TRAFFIC_SHIFT"]});
    let configuration = json!({"strategy": "BLUE_GREEN", "lifecycleHooks": [hook]});
    let service = json!({"serviceName": "web", "taskDefinition": "web", "desiredCount": 0, "deploymentConfiguration": configuration});
    assert!(
        ecs(&master, &user, "CreateService", service).await.unwrap_err().message.contains("iam:PassRole")
    );

    let private = json!({"FunctionName": "f", "ImageUri": "127.0.0.1:7030/private:1"});
    let error = master.call_as(&user.principal, "lambda:UpdateFunctionCode", private).await.unwrap_err();
    assert!(error.code == Code::AccessDenied && error.message.contains("ecr:BatchGetImage"), "{error}");
}

#[tokio::test]
async fn resource_policy_admits_a_service_for_one_source() {
    let master = start(&Arc::default()).await;
    let rule = |name: &str| format!("arn:aws:events:us-east-1:000000000000:rule/{name}");
    let is_allowed = async |service: &'static str, name: &str| {
        let requester = Requester::service(service, &rule(name));
        let input = json!({"FunctionName": FUNCTION, "InvocationType": "DryRun"});
        master.services.invoke(&master.operations, &requester, "lambda:Invoke", input).await.is_ok()
    };
    let events = "events.amazonaws.com";
    assert!(!is_allowed(events, "orders").await);
    let permission = json!({"FunctionName": "f", "StatementId": "orders", "Action": "lambda:InvokeFunction",
        "Principal": events, "SourceArn": rule("orders"), "SourceAccount": "000000000000"});
    master.ok("lambda:AddPermission", permission.clone()).await;
    assert_eq!(
        master.rejected("lambda:AddPermission", permission).await.code.json_name(),
        "ResourceConflictException"
    );
    assert!(is_allowed(events, "orders").await);
    assert!(!is_allowed(events, "other").await && !is_allowed("logs.amazonaws.com", "orders").await);
    master.ok("lambda:RemovePermission", json!({"FunctionName": "f", "StatementId": "orders"})).await;
    assert!(!is_allowed(events, "orders").await);
}

#[tokio::test]
async fn rejects_invalid_input_with_its_cause() {
    let master = start(&Arc::default()).await;
    create_role(&master, "task", "ecs-tasks.amazonaws.com").await;
    let zipped = |zip: &str| json!({"PackageType": "Zip", "Code": {"ZipFile": zip}, "Runtime": "python3.13", "Handler": "a.b"});
    let cases = [
        (json!({"FunctionName": "f"}), "already exist"),
        (json!({"Role": "arn:aws:iam::000000000000:role/task"}), "cannot be assumed by Lambda"),
        (json!({"Environment": {"Variables": {"AWS_LAMBDA_RUNTIME_API": "x"}}}), "is reserved"),
        (json!({"Environment": {"Variables": {"LONG": "x".repeat(4096)}}}), "4 KB"),
        (json!({"Timeout": 901}), "Timeout"),
        (json!({"VpcConfig": {"SubnetIds": ["subnet-1"]}}), "VpcConfig"),
        (zipped("AAAA"), "Could not unzip"),
    ];
    for (changes, cause) in cases {
        let mut input = definition("g");
        input.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        let error = master.rejected("lambda:CreateFunction", input).await;
        assert!(error.message.contains(cause) && !error.code.is_fault(), "{changes:.100}: {error}");
    }
    assert_eq!(futures::StreamExt::count(master.operations.blobs().unwrap().list(None)).await, 0);
    let large = BASE64_STANDARD.encode(json!("x".repeat(1 << 20)).to_string());
    for (input, code) in [
        (json!({"FunctionName": "f:1"}), "ResourceNotFoundException"),
        (json!({"FunctionName": FUNCTION.replace("us-east-1", "us-east-2")}), "ResourceNotFoundException"),
        (json!({"FunctionName": "f", "Payload": "eA=="}), "InvalidRequestContentException"),
        (
            json!({"FunctionName": "f", "InvocationType": "Event", "Payload": large}),
            "RequestTooLargeException",
        ),
    ] {
        assert_eq!(master.rejected("lambda:Invoke", input).await.code.json_name(), code);
    }
}

#[tokio::test]
async fn upload_deletes_old_zip_files_that_no_function_names() {
    use object_store::ObjectStoreExt as _;
    let master = start(&Arc::default()).await;
    let runtimes = [("python3.13".to_owned(), "python:1".to_owned())].into();
    let settings = barque_operations::function::FunctionSettings { runtimes, ..Default::default() };
    master.operations.update_settings(|all| all.functions = settings);
    let blobs = master.operations.blobs().unwrap();
    let now_ms = master.operations.replica().now().0;
    let paths = [1, now_ms].map(|at_ms| object_store::path::Path::from(format!("lambda/{at_ms}-0")));
    for path in &paths {
        blobs.put(path, "zip".into()).await.unwrap();
    }
    let input = json!({"FunctionName": "g", "Role": ROLE, "Code": {"ZipFile": ZIP}, "Runtime": "python3.13", "Handler": "a.b"});
    master.ok("lambda:CreateFunction", input).await;
    assert_eq!([blobs.head(&paths[0]).await.is_ok(), blobs.head(&paths[1]).await.is_ok()], [false, true]);
}

#[tokio::test]
async fn function_without_a_runtime_image_fails_only_when_invoked() {
    let master = start(&Arc::default()).await;
    let input = json!({"FunctionName": "g", "Role": ROLE, "Code": {"ZipFile": ZIP}, "Runtime": "python3.13", "Handler": "a.b"});
    master.ok("lambda:CreateFunction", input).await;

    let error = master.rejected("lambda:Invoke", json!({"FunctionName": "g"})).await;
    assert!(error.message.contains("[functions.runtimes]"), "{error}");
}

#[tokio::test]
async fn version_keeps_its_configuration_and_its_tasks_across_updates() {
    let master = start(&Arc::default()).await;
    add_instance(&master).await;
    let function = json!({"FunctionName": "f"});
    for _ in 0..2 {
        assert_eq!(master.ok("lambda:PublishVersion", function.clone()).await["Version"], "1");
    }
    master
        .ok("lambda:CreateAlias", json!({"FunctionName": "f", "Name": "live", "FunctionVersion": "1"}))
        .await;
    let live = json!({"FunctionName": format!("{FUNCTION}:live")});
    let before = master.ok("lambda:Invoke", live.clone()).await;

    master
        .ok(
            "lambda:UpdateFunctionConfiguration",
            json!({"FunctionName": "f", "Environment": {"Variables": {}}, "TracingConfig": {"Mode": "Active"}}),
        )
        .await;
    assert_eq!(master.ok("lambda:Invoke", live.clone()).await, before);
    assert_eq!(before["ExecutedVersion"], "1");
    assert_ne!(master.ok("lambda:Invoke", function.clone()).await["Payload"], before["Payload"]);
    let published = master.ok("lambda:GetFunctionConfiguration", live.clone()).await;
    assert_eq!(published["Environment"]["Variables"]["TOKEN"], "hunter2");
    assert_eq!(published["TracingConfig"]["Mode"], "PassThrough");

    assert_eq!(master.ok("lambda:PublishVersion", function.clone()).await["TracingConfig"]["Mode"], "Active");
    let routing = json!({"AdditionalVersionWeights": {"2": 1.0}});
    master
        .ok("lambda:UpdateAlias", json!({"FunctionName": "f", "Name": "live", "RoutingConfig": routing}))
        .await;
    assert_eq!(master.ok("lambda:Invoke", live.clone()).await["ExecutedVersion"], "2");

    for qualifier in ["1", "2", "live", "$LATEST"] {
        master.rejected("lambda:DeleteFunction", json!({"FunctionName": "f", "Qualifier": qualifier})).await;
    }
    master.rejected("lambda:UpdateFunctionConfiguration", json!({"FunctionName": "f:1", "Timeout": 9})).await;

    // As on AWS, a permission on the function does not extend to its aliases.
    let user =
        master.user("ann", &[json!({"Effect": "Allow", "Action": "lambda:*", "Resource": FUNCTION})]).await;
    assert_eq!(master.call_as(&user, "lambda:Invoke", live).await.unwrap_err().code, Code::AccessDenied);

    let on_versions = json!({"Effect": "Allow", "Action": "lambda:*", "Resource": format!("{FUNCTION}:*")});
    let user = master.user("bob", &[on_versions]).await;
    assert_eq!(
        master.call_as(&user, "lambda:DeleteFunction", function).await.unwrap_err().code,
        Code::AccessDenied
    );
}

#[tokio::test]
async fn zip_file_is_kept_until_no_version_names_it() {
    let master = start(&Arc::default()).await;
    let count = async || futures::StreamExt::count(master.operations.blobs().unwrap().list(None)).await;
    let input = json!({"FunctionName": "g", "Role": ROLE, "Code": {"ZipFile": ZIP}, "Runtime": "python3.13", "Handler": "a.b", "Publish": true});
    master.ok("lambda:CreateFunction", input).await;

    master
        .ok("lambda:UpdateFunctionCode", json!({"FunctionName": "g", "ZipFile": ZIP, "Publish": true}))
        .await;
    assert_eq!(count().await, 2);
    master.ok("lambda:DeleteFunction", json!({"FunctionName": "g:2"})).await;
    assert_eq!(count().await, 2);
    master.ok("lambda:DeleteFunction", json!({"FunctionName": "g"})).await;
    assert_eq!(count().await, 0);
}
