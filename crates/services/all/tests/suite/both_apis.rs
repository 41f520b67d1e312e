//! Sends the same requests through the AWS API and through gRPC, under generated policies, and compares the decisions.

use std::collections::{BTreeMap, BTreeSet};

use barque_control::{InProcess, NodeIdentity};
use barque_model::{Timestamp, UserName};
use barque_operations::access::{Principal, Requester, served_actions};
use barque_operations::{Caller, Operations};
use barque_rng::Random;
use barque_state::store::{BASE_LEVEL, Commit, Condition, Key, Selector};
use barque_test_support::master::{create_cluster, register_instance};
use prost::Message as _;
use prost_reflect::{DescriptorPool, DynamicMessage};
use serde_json::{Value, json};
use tonic::service::Routes;
use tower::ServiceExt as _;

use crate::examples::{self, Replay};
use crate::master::Master;

/// One line for each RPC that AWS has an action for: the AWS call, and the same request as that RPC.
const PAIRS: &str = include_str!("both_apis.txt");
const ECS: &str = "arn:aws:ecs:us-east-1:000000000000";
const IAM: &str = "arn:aws:iam::000000000000";
const POLICIES: u64 = 40;

/// Both APIs of a master that rejects every change after its authorization, so that all calls see the same state.
struct Apis<'a> {
    master: &'a Master,
    operations: Operations,
    routes: Routes,
    descriptors: DescriptorPool,
}

fn requester(principal: Principal) -> Requester {
    Requester { principal, access_key_id: None, source: None, is_tls: true }
}

impl<'a> Apis<'a> {
    async fn new(master: &'a Master) -> Self {
        master.user("caller", &[json!({"Effect": "Allow", "Action": "*", "Resource": "*"})]).await;
        let never =
            Condition { selector: Selector::Key(Key::new("test:none", "none")), count: 1, version: 1 };
        let commit = Commit { level: BASE_LEVEL, conditions: vec![never], writes: Vec::new() };
        let operations = master.operations.clone().configure(|context| context.with_commit(commit));

        let node = NodeIdentity { cluster_id: "test".into(), version: "1".into() };
        let catalog = barque_services::catalog(&master.services);
        let routes = barque_control::routes(operations.clone(), node, catalog, master.services.clone());
        Self {
            master,
            operations,
            routes,
            descriptors: DescriptorPool::decode(barque_proto::DESCRIPTORS).unwrap(),
        }
    }

    async fn set_policy(&self, statements: &[Value]) {
        let document = json!({"Version": "2012-10-17", "Statement": statements}).to_string();
        let root = Caller { principal: "root".to_owned() };
        self.master.operations.put_policy(&root, "caller", &document).await.unwrap();
    }

    /// Returns whether the AWS API refuses a call that is signed with an access key.
    async fn aws_denies(&self, action: &str, input: &Value) -> bool {
        let user = requester(Principal::User(UserName::new("caller").unwrap()));
        let result = self.master.services.invoke(&self.operations, &user, action, input.clone()).await;
        result.is_err_and(|error| error.message.contains("is not authorized to perform"))
    }

    /// Returns whether the native API refuses a call that is made with a certificate.
    async fn grpc_denies(&self, rpc: &str, input: &Value) -> bool {
        let (service, name) = rpc.split_once('/').unwrap();
        let service = self.descriptors.get_service_by_name(&format!("barque.control.v1.{service}")).unwrap();
        let method = service.methods().find(|method| method.name() == name).unwrap();
        let message = DynamicMessage::deserialize(method.input(), input)
            .unwrap_or_else(|error| panic!("{rpc}: {error}"));
        let message = message.encode_to_vec();
        let frame = [&[0], u32::try_from(message.len()).unwrap().to_be_bytes().as_slice(), &message].concat();

        let request = axum::http::Request::post(format!("/barque.control.v1.{rpc}"))
            .header("content-type", "application/grpc")
            .extension(InProcess(requester(Principal::Operator("caller".to_owned(), Timestamp(0)))));
        let response =
            self.routes.clone().oneshot(request.body(axum::body::Body::from(frame)).unwrap()).await.unwrap();
        let status = tonic::Status::from_header_map(response.headers());
        status.is_some_and(|status| status.message().contains("is not authorized to perform"))
    }
}

/// Returns a policy that allows most calls and denies some, by every kind of element.
fn generate(rng: &mut Random, actions: &[&str], values: &BTreeMap<&str, String>) -> Vec<Value> {
    let ecs = |resource: &str| format!("{ECS}:{resource}");
    let resources = [
        "*".to_owned(),
        ecs("cluster/default"),
        ecs("*/default/*"),
        ecs("service/default/site"),
        ecs("task-definition/web:*"),
        ecs("capacity-provider/*"),
        ecs(&format!("task/default/{}", values["$TASK"])),
        ecs(&format!("container-instance/default/{}", values["$INSTANCE"])),
        format!("{IAM}:user/bob"),
        format!("{IAM}:policy/bob"),
        format!("{IAM}:role/admin"),
        format!("arn:aws:ec2:*:*:security-group/{}", values["$GROUP"]),
        "arn:aws:ec2:*:*:subnet/*".to_owned(),
    ];
    let conditions = [
        json!({"ArnEquals": {"ecs:cluster": ecs("cluster/default")}}),
        json!({"ArnLike": {"ecs:task": ecs("task/*")}}),
        json!({"ArnLike": {"ecs:service": ecs("service/*")}}),
        json!({"ArnLike": {"ecs:task-definition": ecs("task-definition/web:1")}}),
        json!({"ArnLike": {"ecs:container-instances": ecs("container-instance/*")}}),
        json!({"ForAnyValue:ArnEquals": {"ecs:capacity-provider": ecs("capacity-provider/FARGATE")}}),
        json!({"ForAnyValue:StringEquals": {"ecs:subnet": values["$SUBNET"]}}),
        json!({"ForAnyValue:StringEquals": {"aws:TagKeys": "team"}}),
        json!({"StringEquals": {"aws:RequestTag/team": "red"}}),
        json!({"StringNotEquals": {"aws:ResourceTag/team": "red"}}),
        json!({"StringEquals": {"ecs:container-name": "main"}}),
        json!({"StringEquals": {"ecs:account-setting": "containerInsights"}}),
        json!({"StringEquals": {"ecs:propagate-tags": "TASK_DEFINITION"}}),
        json!({"StringEquals": {"ec2:SecurityGroupID": values["$GROUP"]}}),
        json!({"Null": {"ec2:Vpc": "false"}}),
        json!({"Null": {"iam:PolicyARN": "false"}}),
        json!({"Bool": {"ecs:enable-execute-command": "true"}}),
        json!({"Bool": {"ecs:privileged": "true"}}),
        json!({"NumericGreaterThan": {"ecs:task-cpu": "512"}}),
    ];

    let mut pick = |count: usize| usize::try_from(rng.below(count as u64)).unwrap();
    let mut statement = |effect: &str| {
        let mut statement = json!({"Effect": effect, "Action": actions[pick(actions.len())]});
        let is_conditional = pick(2) == 0;
        let element = if !is_conditional && pick(4) == 0 { "NotResource" } else { "Resource" };
        statement[element] = resources[if is_conditional { 0 } else { pick(resources.len()) }].clone().into();
        if is_conditional {
            statement["Condition"] = conditions[pick(conditions.len())].clone();
        }
        statement
    };
    let mut statements = ["Allow", "Allow", "Deny", "Deny"].map(&mut statement).to_vec();
    statements.extend((pick(3) > 0).then(|| json!({"Effect": "Allow", "Action": "*", "Resource": "*"})));
    statements
}

/// Creates the resources that the requests name, and returns the values of the placeholders.
async fn prepare(master: &Master) -> BTreeMap<&'static str, String> {
    master.propose(create_cluster("default")).await;
    master.propose(register_instance(1, 1024, 1024)).await;
    master.user("bob", &[json!({"Effect": "Allow", "Action": "ecs:ListTasks", "Resource": "*"})]).await;

    let root = requester(Principal::Root);
    let call =
        async |action, input| master.services.invoke(&master.operations, &root, action, input).await.unwrap();
    let text = |value: &Value| value.as_str().unwrap().rsplit('/').next().unwrap().to_owned();
    let tags = json!([{"key": "team", "value": "red"}]);
    let containers = json!([{"name": "main", "image": "x", "memory": 16}]);
    call("ecs:RegisterTaskDefinition", json!({"family": "web", "containerDefinitions": containers})).await;
    call(
        "ecs:CreateService",
        json!({"serviceName": "site", "taskDefinition": "web", "desiredCount": 0, "tags": tags}),
    )
    .await;
    let task =
        call("ecs:RunTask", json!({"taskDefinition": "web", "enableExecuteCommand": true, "tags": tags}))
            .await;
    let group = call("ec2:CreateSecurityGroup", json!({"GroupName": "web", "Description": "d"})).await;
    let subnets = call("ec2:DescribeSubnets", json!({})).await;
    let key = call("iam:CreateAccessKey", json!({"UserName": "bob"})).await;

    let rules =
        json!([{"IpProtocol": "tcp", "FromPort": 80, "ToPort": 80, "IpRanges": [{"CidrIp": "10.0.0.0/8"}]}]);
    BTreeMap::from([
        ("$ECS", ECS.to_owned()),
        ("$GROUP", text(&group["GroupId"])),
        ("$IAM", IAM.to_owned()),
        ("$INSTANCE", text(&task["tasks"][0]["containerInstanceArn"])),
        ("$KEY", text(&key["AccessKey"]["AccessKeyId"])),
        ("$RULE", r#""protocol": "tcp", "first_port": 80, "last_port": 80, "peer": "10.0.0.0/8""#.to_owned()),
        ("$RULES", rules.to_string()),
        ("$SUBNET", text(&subnets["Subnets"][0]["SubnetId"])),
        ("$TAGS", tags.to_string()),
        ("$TASK", text(&task["tasks"][0]["taskArn"])),
    ])
}

fn parse(call: &str) -> (&str, Value) {
    let (name, input) = call.split_once(' ').unwrap();
    (name, serde_json::from_str(input).unwrap_or_else(|error| panic!("{call}: {error}")))
}

#[tokio::test]
async fn rpcs_decide_as_their_aws_actions() {
    let master = Master::start().await;
    let values = prepare(&master).await;
    let apis = Apis::new(&master).await;
    let text = values.iter().rev().fold(PAIRS.to_owned(), |text, (name, value)| text.replace(name, value));
    let pairs = text.lines().map(|line| line.split_once(" | ").unwrap());
    let pairs: Vec<_> = pairs.map(|(aws, grpc)| (parse(aws), parse(grpc))).collect();

    let mut decisions = BTreeSet::new();
    for seed in 0..POLICIES {
        let policy =
            generate(&mut Random::new(seed), &["*", "*", "ecs:*", "ecs:*Task*", "ec2:*", "iam:*"], &values);
        apis.set_policy(&policy).await;

        for (index, ((action, aws_input), (rpc, grpc_input))) in pairs.iter().enumerate() {
            let is_denied = apis.aws_denies(action, aws_input).await;
            assert_eq!(
                apis.grpc_denies(rpc, grpc_input).await,
                is_denied,
                "{action} and {rpc} under {}",
                json!(policy)
            );
            decisions.insert((index, is_denied));
        }
    }

    for (index, ((action, _), _)) in pairs.iter().enumerate() {
        assert!(
            [false, true].iter().all(|it| decisions.contains(&(index, *it))),
            "{action} always got one decision"
        );
    }
}

#[test]
fn every_rpc_with_an_aws_action_is_compared() {
    let descriptors = DescriptorPool::decode(barque_proto::DESCRIPTORS).unwrap();
    for service in descriptors.services() {
        for method in service.methods() {
            let rpc = format!("| {}/{} ", service.name(), method.name());
            let actions = barque_control::actions(&format!("/{}/{}", service.full_name(), method.name()));

            for action in actions.iter().filter(|action| !action.starts_with("barque:")) {
                let is_compared = |line: &str| line.starts_with(&format!("{action} ")) && line.contains(&rpc);
                assert!(PAIRS.lines().any(is_compared), "add {action} {rpc}to both_apis.txt");
            }
        }
    }
}

/// The other services have no RPCs of their own. Each of their actions is sent through `ResourceService.Invoke`.
#[tokio::test]
async fn invoke_decides_as_the_aws_api() {
    let mut replay = Replay::start().await;
    let values =
        BTreeMap::from(["$TASK", "$INSTANCE", "$GROUP", "$SUBNET"].map(|name| (name, "none".to_owned())));
    let master = Master {
        operations: replay.master.operations.clone(),
        services: replay.master.services.clone(),
        data: tempfile::tempdir().unwrap(),
    };
    let apis = Apis::new(&master).await;

    let mut rng = Random::new(0);
    let mut denials = 0;
    for (action, template) in examples::all() {
        let input = replay.input(template);
        let (service, operation) = master.find(action);
        let permission = format!("{}:{operation}", service.schema().action_prefix());
        let is_served = served_actions().any(|served| served == permission) || action == "lambda:Invoke";
        assert!(is_served, "add {permission} to served_actions.txt");

        apis.set_policy(&generate(&mut rng, &["*", &permission], &values)).await;
        let is_denied = apis.aws_denies(action, &input).await;
        let invoke = json!({"action": action, "input_json": input.to_string()});
        assert_eq!(apis.grpc_denies("ResourceService/Invoke", &invoke).await, is_denied, "{action}");

        denials += usize::from(is_denied);
        replay.run(action, input).await;
    }
    assert!((50..examples::all().count() - 50).contains(&denials), "{denials}");
}
