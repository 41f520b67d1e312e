//! Who may do what: what policies allow, and what is known of it afterwards.

use barque_operations::Consistency;
use barque_operations::access::{Effect, Reading, Rule};
use barque_operations::user::NewAccessKey;
use expect_test::expect;
use http::Request;
use serde_json::json;

use super::master::{INSTANCE, Master};
use super::*;
use crate::service::ecs::access::{VOCABULARY, rule};
use crate::service::ecs::operation::Operation;
use crate::testing::{ECS_TARGET, KEY, recorded_at, send, signed_in_session, signed_with};

/// A call as this key makes it.
pub(super) fn request(key: (&str, &str), operation: &str, input: &Value) -> Request<axum::body::Body> {
    let target = format!("{ECS_TARGET}.{operation}");
    signed_with(key, "application/x-amz-json-1.1", &target, input.to_string().into_bytes())
}

impl Master {
    /// A user with these policies, by name and document.
    pub(super) async fn user(&self, name: &str, policies: &[(&str, Value)]) -> NewAccessKey {
        let caller = barque_operations::Caller { principal: "root".to_owned() };
        self.operations.create_user(&caller, name, Vec::new()).await.unwrap();
        let mut names = Vec::new();
        for (name, document) in policies {
            self.operations.put_policy(&caller, name, &document.to_string()).await.unwrap();
            names.push((*name).to_owned());
        }
        self.operations.change_user_policies(&caller, name, &names, &[]).await.unwrap();
        self.operations.create_access_key(&caller, name).await.unwrap()
    }

    /// Type and message of what a request is answered with; empty if it is done.
    pub(super) async fn answer(&self, request: Request<axum::body::Body>) -> String {
        let (status, _, body) = send(&self.gateway, request).await;
        let body: Value = serde_json::from_str(&body).unwrap();
        let text = |name: &str| body[name].as_str().unwrap_or_default().to_owned();
        if status == 200 { String::new() } else { format!("{}: {}", text("__type"), text("message")) }
    }

    pub(super) async fn as_user(&self, key: &NewAccessKey, operation: &str, input: Value) -> String {
        self.answer(request((&key.id, &key.secret), operation, &input)).await
    }
}

#[test]
fn every_operation_has_a_rule_whose_fields_exist() {
    let schema = schema();
    for operation in OPERATIONS {
        let Some(Rule { resources, also, fields, effect, .. }) = rule(operation.name) else {
            panic!("{} has no rule in access.rs", operation.name)
        };
        let is_named = !resources.is_empty() || !also.is_empty();
        assert!(
            *effect == Effect::Reads || is_named,
            "the record of {} lacks what is changed",
            operation.name
        );
        let input = schema.operation(operation.name).unwrap().input.unwrap();
        let named = resources.iter().chain(*also).map(|(_, path)| *path);
        let paths = named.chain(fields.iter().map(|field| field.path));
        let paths: Vec<&str> = paths.filter(|path| !path.is_empty()).collect();
        assert_eq!(unknown_paths(&schema, input, &paths), [""; 0], "{}", operation.name);
    }
    for field in VOCABULARY.fields {
        let is_known = |operation: &&Operation| {
            let input = schema.operation(operation.name).unwrap().input.unwrap();
            unknown_paths(&schema, input, &[field.path]).is_empty()
        };
        assert!(OPERATIONS.iter().any(|operation| is_known(&operation)), "{}", field.path);
        assert!(!matches!(field.reading, Reading::Each(_)), "{}: only rules multiply questions", field.path);
    }
}

#[tokio::test]
async fn policies_allow_what_they_say_and_no_more() {
    let master = Master::start(recorded_at).await;
    let definition = json!({"family": "web", "containerDefinitions": [{"name": "app", "image": "busybox:1", "memory": 16}]});
    master.ok("RegisterTaskDefinition", definition).await;
    master.ok("CreateCluster", json!({"clusterName": "prod"})).await;
    let deployer = json!({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": ["ecs:RunTask", "ecs:DescribeTasks", "ecs:StopTask"], "Resource": "*",
         "Condition": {"ArnEquals": {"ecs:cluster": "arn:aws:ecs:us-east-1:123456789012:cluster/default"}}},
        {"Effect": "Allow", "Action": "ecs:*Service*", "Resource": "arn:aws:ecs:*:*:service/default/web-*"},
        {"Effect": "Deny", "Action": "ecs:DeleteService", "Resource": "*"},
    ]});
    let ann = master.user("ann", &[("deployer", deployer)]).await;
    let run = json!({"taskDefinition": "web"});
    assert_eq!(master.as_user(&ann, "RunTask", run).await, "");
    let check = async |operation: &str, input: Value, expected: expect_test::Expect| {
        expected.assert_eq(&master.as_user(&ann, operation, input).await);
    };
    check("RunTask", json!({"taskDefinition": "web", "cluster": "prod"}), expect!["AccessDeniedException: User: arn:aws:iam::123456789012:user/ann is not authorized to perform: ecs:RunTask on resource: arn:aws:ecs:us-east-1:123456789012:task-definition/web:1 because no identity-based policy allows the ecs:RunTask action"]).await;
    let service = json!({"serviceName": "web-1", "taskDefinition": "web", "desiredCount": 0});
    assert_eq!(master.as_user(&ann, "CreateService", service).await, "");
    check("CreateService", json!({"serviceName": "api", "taskDefinition": "web"}), expect!["AccessDeniedException: User: arn:aws:iam::123456789012:user/ann is not authorized to perform: ecs:CreateService on resource: arn:aws:ecs:us-east-1:123456789012:service/default/api because no identity-based policy allows the ecs:CreateService action"]).await;
    check("DescribeServices", json!({"services": ["web-1", "api"]}), expect!["AccessDeniedException: User: arn:aws:iam::123456789012:user/ann is not authorized to perform: ecs:DescribeServices on resource: arn:aws:ecs:us-east-1:123456789012:service/default/api because no identity-based policy allows the ecs:DescribeServices action"]).await;
    check("DeleteService", json!({"service": "web-1", "force": true}), expect!["AccessDeniedException: User: arn:aws:iam::123456789012:user/ann is not authorized to perform: ecs:DeleteService on resource: arn:aws:ecs:us-east-1:123456789012:service/default/web-1 with an explicit deny in an identity-based policy"]).await;
    check("ListClusters", json!({}), expect!["AccessDeniedException: User: arn:aws:iam::123456789012:user/ann is not authorized to perform: ecs:ListClusters on resource: * because no identity-based policy allows the ecs:ListClusters action"]).await;
}

#[tokio::test]
async fn a_key_is_good_until_it_is_deactivated_and_a_policy_until_it_is_detached() {
    let master = Master::start(recorded_at).await;
    let caller = barque_operations::Caller { principal: "root".to_owned() };
    let all =
        json!({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]});
    let ann = master.user("ann", &[("all", all)]).await;
    assert_eq!(master.as_user(&ann, "ListClusters", json!({})).await, "");
    master.operations.change_user_policies(&caller, "ann", &[], &["all".to_owned()]).await.unwrap();
    let refused = master.as_user(&ann, "ListClusters", json!({})).await;
    assert!(
        refused
            .ends_with("on resource: * because no identity-based policy allows the ecs:ListClusters action")
    );
    master.operations.set_access_key_status(&caller, &ann.id, false).await.unwrap();
    let refused = master.as_user(&ann, "ListClusters", json!({})).await;
    assert_eq!(
        refused,
        "UnrecognizedClientException: The security token included in the request is invalid."
    );
    master.operations.set_access_key_status(&caller, &ann.id, true).await.unwrap();
    master.operations.delete_user(&caller, "ann").await.unwrap();
    assert!(master.as_user(&ann, "ListClusters", json!({})).await.starts_with("UnrecognizedClientException"));
}

/// Whoever may start tasks must not get the rights of a role through them.
#[tokio::test]
async fn roles_are_passed_by_those_who_may_pass_them() {
    let master = Master::start(recorded_at).await;
    let definition = json!({"family": "web", "taskRoleArn": "arn:aws:iam::123456789012:role/db",
        "containerDefinitions": [{"name": "app", "image": "busybox:1", "memory": 16}]});
    master.ok("RegisterTaskDefinition", definition.clone()).await;
    let ecs = json!({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "ecs:*", "Resource": "*"}]});
    let ann = master.user("ann", &[("ecs", ecs)]).await;
    let refused = expect![
        "AccessDeniedException: User: arn:aws:iam::123456789012:user/ann is not authorized to perform: iam:PassRole on resource: arn:aws:iam::123456789012:role/db because no identity-based policy allows the iam:PassRole action"
    ];
    for (operation, input) in [
        ("RegisterTaskDefinition", definition),
        ("RunTask", json!({"taskDefinition": "web"})),
        ("CreateService", json!({"serviceName": "web", "taskDefinition": "web:1"})),
    ] {
        refused.assert_eq(&master.as_user(&ann, operation, input).await);
    }
}

/// A role has its rights by its name, whatever account stands before that.
#[tokio::test]
async fn a_role_that_may_not_be_passed_may_not_under_any_other_arn() {
    let master = Master::start(recorded_at).await;
    let of = |account: &str| format!("arn:aws:iam::{account}:role/admin");
    let policy = json!({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": "*", "Resource": "*"},
        {"Effect": "Deny", "Action": "iam:PassRole", "Resource": of("123456789012")},
        // As it was written for AWS, and came here together with its definitions.
        {"Effect": "Deny", "Action": "iam:PassRole", "Resource": "arn:aws:iam::111122223333:role/billing"},
    ]});
    let ann = master.user("ann", &[("all-but-admin", policy)]).await;
    let register = async |role: &str| {
        let definition = json!({"family": "web", "taskRoleArn": role,
            "containerDefinitions": [{"name": "app", "image": "busybox:1", "memory": 16}]});
        master.as_user(&ann, "RegisterTaskDefinition", definition).await
    };
    let others =
        [of("999999999999"), of("123456789012").replace("arn:aws:", "arn:aws-cn:"), "admin".to_owned()];
    for role in [of("123456789012")].iter().chain(&others) {
        let refused = register(role).await;
        assert!(refused.contains("role/admin with an explicit deny"), "{role}: {refused}");
    }
    assert!(register("arn:aws:iam::111122223333:role/billing").await.contains("explicit deny"));
    assert_eq!(register("arn:aws:iam::111122223333:role/web").await, "");
}

/// Whoever names no container means the only one.
#[tokio::test]
async fn a_container_that_takes_no_commands_takes_none_by_leaving_its_name_out() {
    let master = Master::start(recorded_at).await;
    let task = master.task_with_role("web").await.id.to_string();
    let but = |container: &str| {
        json!({"Version": "2012-10-17", "Statement": [
            {"Effect": "Allow", "Action": "ecs:ExecuteCommand", "Resource": "*"},
            {"Effect": "Deny", "Action": "ecs:ExecuteCommand", "Resource": "*",
             "Condition": {"StringEquals": {"ecs:container-name": container}}}]})
    };
    let ann = master.user("ann", &[("but-main", but("main"))]).await;
    let bob = master.user("bob", &[("but-other", but("other"))]).await;
    let execute = json!({"task": task, "command": "sh", "interactive": true});
    let named = json!({"task": task, "command": "sh", "interactive": true, "container": "main"});
    for input in [execute, named] {
        let refused = master.as_user(&ann, "ExecuteCommand", input.clone()).await;
        assert!(refused.ends_with("with an explicit deny in an identity-based policy"), "{refused}");
        let let_in = master.as_user(&bob, "ExecuteCommand", input).await;
        assert!(let_in.starts_with("InvalidParameterException"), "the container does not run: {let_in}");
    }
}

#[tokio::test]
async fn tags_need_a_right_of_their_own_where_the_account_says_so() {
    let master = Master::start(recorded_at).await;
    let create = json!({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "ecs:CreateCluster", "Resource": "*",
            "Condition": {"ForAllValues:StringEquals": {"aws:TagKeys": ["team"]}}}]});
    let ann = master.user("ann", &[("create", create)]).await;
    let cluster = |name: &str, key: &str| json!({"clusterName": name, "tags": [{"key": key, "value": "x"}]});
    assert_eq!(master.as_user(&ann, "CreateCluster", cluster("a", "team")).await, "");
    assert!(master.as_user(&ann, "CreateCluster", cluster("b", "cost")).await.contains("ecs:CreateCluster"));
    let on = json!({"name": "tagResourceAuthorization", "value": "on"});
    master.ok("PutAccountSettingDefault", on).await;
    expect!["AccessDeniedException: User: arn:aws:iam::123456789012:user/ann is not authorized to perform: ecs:TagResource on resource: arn:aws:ecs:us-east-1:123456789012:cluster/c because no identity-based policy allows the ecs:TagResource action"].assert_eq(&master.as_user(&ann, "CreateCluster", cluster("c", "team")).await);
    assert_eq!(master.as_user(&ann, "CreateCluster", json!({"clusterName": "d"})).await, "");
}

#[tokio::test]
async fn changes_are_in_the_audit_trail_whoever_asked_for_them() {
    let master = Master::start(recorded_at).await;
    let ann = master.user("ann", &[]).await;
    let cluster = json!({"clusterName": "prod"});
    master.ok("CreateCluster", cluster.clone()).await;
    master.ok("ListClusters", json!({})).await;
    for _ in 0..3 {
        master.as_user(&ann, "CreateCluster", cluster.clone()).await;
    }
    master.answer(request((KEY, &"x".repeat(40)), "DeleteCluster", &json!({"cluster": "prod"}))).await;
    master.operations.write_audit_trail().await;
    let trail = master.operations.audit_trail(0, 100, Consistency::Linearizable);
    let line = |call: &barque_model::ChainedRecord| {
        let barque_model::AuditRecord { principal, action, resources, outcome, count, .. } = &call.record;
        format!("{principal} {action} {resources} {outcome} {count}\n")
    };
    expect![[r#"
        arn:aws:iam::123456789012:root ecs:CreateCluster arn:aws:ecs:us-east-1:123456789012:cluster/prod OK 1
        arn:aws:iam::123456789012:user/ann ecs:CreateCluster arn:aws:ecs:us-east-1:123456789012:cluster/prod AccessDeniedException 3
         ecs:DeleteCluster  InvalidSignatureException 1
    "#]].assert_eq(&trail.await.unwrap().0.iter().map(line).collect::<String>());
}

/// With a key and a token that nobody remembers.
#[tokio::test]
async fn a_task_may_do_what_its_role_may() {
    let master = Master::start(recorded_at).await;
    let task = master.task_with_role("web").await;
    let (given, other) = (
        master.operations.role_credentials(&task).unwrap(),
        master.operations.role_credentials(&task).unwrap(),
    );
    let call = async |token: &str| {
        let key = (given.access_key_id.as_str(), given.secret_access_key.as_str());
        let target = format!("{ECS_TARGET}.ListClusters");
        let what = ("application/x-amz-json-1.1", target.as_str());
        master.answer(signed_in_session(key, Some(token), what, b"{}".to_vec())).await
    };
    let refused = call(&given.session_token).await;
    assert!(refused.contains("assumed-role/web/") && refused.starts_with("AccessDenied"), "{refused}");
    let reads = json!({ "Version": "2012-10-17",
        "Statement": [{ "Effect": "Allow", "Action": "ecs:List*", "Resource": "*" }] });
    master.user("web", &[("reads", reads)]).await;
    assert_eq!(call(&given.session_token).await, "");
    assert!(call(&other.session_token).await.starts_with("UnrecognizedClient"));

    // Whoever stole the machine has its credentials, too.
    let caller = barque_operations::Caller { principal: "root".to_owned() };
    master.operations.revoke(&caller, &format!("agent/{INSTANCE}")).await.unwrap();
    assert!(call(&given.session_token).await.starts_with("UnrecognizedClient"));
}

#[tokio::test]
async fn credentials_of_a_task_end_with_it() {
    let master = Master::start(recorded_at).await;
    let task = master.task_with_role("web").await;
    let reads = json!({ "Version": "2012-10-17",
        "Statement": [{ "Effect": "Allow", "Action": "ecs:List*", "Resource": "*" }] });
    master.user("web", &[("reads", reads)]).await;
    let given = master.operations.role_credentials(&task).unwrap();
    let call = async || {
        let key = (given.access_key_id.as_str(), given.secret_access_key.as_str());
        let target = format!("{ECS_TARGET}.ListClusters");
        let what = ("application/x-amz-json-1.1", target.as_str());
        master.answer(signed_in_session(key, Some(&given.session_token), what, b"{}".to_vec())).await
    };
    assert_eq!(call().await, "");
    master.report(task.id, barque_model::TaskStatus::Stopped).await;
    assert!(call().await.starts_with("UnrecognizedClient"));
    let stopped = master.replica.with_state(|state| state.task(task.id).cloned()).unwrap();
    assert!(master.operations.role_credentials(&stopped).is_err());
}
