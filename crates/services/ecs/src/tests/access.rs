//! Tests of authorization and the audit trail.

use barque_operations::Consistency;
use barque_operations::access::{Principal, Requester, served_actions};
use barque_operations::access_key::NewAccessKey;
use barque_test_support::aws::{ECS_TARGET, KEY, recorded_at, send, signed_in_session, signed_with};
use expect_test::expect;
use http::Request;
use serde_json::json;

use super::master::{INSTANCE, Master};
use super::*;

/// Builds a request signed with this key.
pub(super) fn request(key: (&str, &str), operation: &str, input: &Value) -> Request<axum::body::Body> {
    let target = format!("{ECS_TARGET}.{operation}");
    signed_with(key, "application/x-amz-json-1.1", &target, input.to_string().into_bytes())
}

impl Master {
    /// Creates a user with these policies, given as name and document, and returns its access key.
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

    /// Creates a role without permissions that tasks may assume.
    pub(super) async fn role(&self, name: &str) {
        let trust = json!({"Version": "2012-10-17", "Statement": [{"Effect": "Allow",
            "Principal": {"Service": "ecs-tasks.amazonaws.com"}, "Action": "sts:AssumeRole"}]});
        self.iam("CreateRole", json!({"RoleName": name, "AssumeRolePolicyDocument": trust.to_string()}))
            .await;
    }

    /// Sets the inline policy `own` of a role.
    pub(super) async fn put_role_policy(&self, name: &str, document: &Value) {
        let input = json!({"RoleName": name, "PolicyName": "own", "PolicyDocument": document.to_string()});
        self.iam("PutRolePolicy", input).await;
    }

    /// Makes an IAM call as the root user that must succeed.
    pub(super) async fn iam(&self, operation: &str, input: Value) {
        let scope = self.operations.scope();
        let caller = barque_service_kit::Caller {
            account: scope.account.clone(),
            arn: Principal::Root.arn(scope),
            user_id: String::new(),
            principal: Principal::Root,
        };
        let requester =
            Requester { principal: Principal::Root, access_key_id: None, source: None, is_tls: false };
        let services = &Services::default();
        let request =
            barque_service_kit::Request { operation, caller: &caller, requester: &requester, services };
        barque_iam::service().call(&self.operations, request, input).await.unwrap();
    }

    /// Sends a request and returns its error type and message, or an empty string on success.
    pub(super) async fn error_text(&self, request: Request<axum::body::Body>) -> String {
        let (status, _, body) = send(self.gateway.router(), request).await;
        let body: Value = serde_json::from_str(&body).unwrap();
        let text = |name: &str| body[name].as_str().unwrap_or_default().to_owned();
        if status == 200 { String::new() } else { format!("{}: {}", text("__type"), text("message")) }
    }

    pub(super) async fn as_user(&self, key: &NewAccessKey, operation: &str, input: Value) -> String {
        self.error_text(request((&key.id, &key.secret), operation, &input)).await
    }
}

#[test]
fn policies_know_every_operation_as_served() {
    for operation in OPERATIONS {
        let action = format!("ecs:{}", operation.name);
        assert!(served_actions().any(|served| served == action), "add {action} to served_actions.txt");
    }
}

#[tokio::test]
async fn policies_allow_only_listed_actions_and_resources() {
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
async fn detached_policy_and_deactivated_key_stop_working() {
    let master = Master::start(recorded_at).await;
    let caller = barque_operations::Caller { principal: "root".to_owned() };
    let all =
        json!({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]});
    let ann = master.user("ann", &[("all", all)]).await;
    assert_eq!(master.as_user(&ann, "ListClusters", json!({})).await, "");
    master.operations.change_user_policies(&caller, "ann", &[], &["all".to_owned()]).await.unwrap();
    let error = master.as_user(&ann, "ListClusters", json!({})).await;
    assert!(
        error.ends_with("on resource: * because no identity-based policy allows the ecs:ListClusters action")
    );
    master.operations.set_access_key_status(&caller, &ann.id, false).await.unwrap();
    let error = master.as_user(&ann, "ListClusters", json!({})).await;
    assert_eq!(error, "UnrecognizedClientException: The security token included in the request is invalid.");
    master.operations.set_access_key_status(&caller, &ann.id, true).await.unwrap();
    master.operations.delete_user(&caller, "ann").await.unwrap();
    assert!(master.as_user(&ann, "ListClusters", json!({})).await.starts_with("UnrecognizedClientException"));
}

/// Permission to start tasks must not grant the permissions of their role.
#[tokio::test]
async fn passing_role_requires_permission() {
    let master = Master::start(recorded_at).await;
    let definition = json!({"family": "web", "taskRoleArn": "arn:aws:iam::123456789012:role/db",
        "containerDefinitions": [{"name": "app", "image": "busybox:1", "memory": 16}]});
    master.ok("RegisterTaskDefinition", definition.clone()).await;
    let ecs = json!({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "ecs:*", "Resource": "*"}]});
    let ann = master.user("ann", &[("ecs", ecs)]).await;
    let error = expect![[
        r#"AccessDeniedException: User: arn:aws:iam::123456789012:user/ann is not authorized to perform: iam:PassRole on resource: arn:aws:iam::123456789012:role/db because no identity-based policy allows the iam:PassRole action"#
    ]];
    for (operation, input) in [
        ("RegisterTaskDefinition", definition),
        ("RunTask", json!({"taskDefinition": "web"})),
        ("CreateService", json!({"serviceName": "web", "taskDefinition": "web:1"})),
    ] {
        error.assert_eq(&master.as_user(&ann, operation, input).await);
    }
}

#[tokio::test]
async fn service_roles_are_passed_to_ecs() {
    let master = Master::start(recorded_at).await;
    let to_ecs = json!({"StringEquals": {"iam:PassedToService": "ecs.amazonaws.com"}});
    let policy = json!({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": "ecs:*", "Resource": "*"},
        {"Effect": "Allow", "Action": "iam:PassRole", "Resource": "arn:aws:iam::*:role/own", "Condition": to_ecs},
    ]});
    let ann = master.user("ann", &[("ecs", policy)]).await;
    for role in ["own", "other"] {
        let group = |name| {
            format!("arn:aws:elasticloadbalancing:us-east-1:000000000000:targetgroup/{name}/0123456789abcdef")
        };
        let rule = "arn:aws:elasticloadbalancing:us-east-1:000000000000:listener-rule/app/web/1/2/3";
        let plain = json!([{"targetGroupArn": group("blue"), "containerName": "main", "containerPort": 80}]);
        let mut advanced = plain.clone();
        advanced[0]["advancedConfiguration"] = json!({"alternateTargetGroupArn": group("green"), "productionListenerRule": rule, "roleArn": role});
        for (operation, input) in [
            (
                "CreateService",
                json!({"serviceName": "web", "taskDefinition": "web", "desiredCount": 0, "loadBalancers": plain, "role": role}),
            ),
            (
                "CreateService",
                json!({"serviceName": "web", "taskDefinition": "web", "desiredCount": 0, "loadBalancers": advanced}),
            ),
            ("UpdateService", json!({"service": "web", "loadBalancers": advanced})),
        ] {
            let error = master.as_user(&ann, operation, input).await;
            assert_eq!(error.contains("iam:PassRole"), role == "other", "{operation} {role}: {error}");
        }
    }
}

/// A role's permissions depend only on its name, not on the account in its ARN.
#[tokio::test]
async fn pass_role_deny_covers_alternative_arns() {
    let master = Master::start(recorded_at).await;
    let admin_arn = |account: &str| format!("arn:aws:iam::{account}:role/admin");
    let policy = json!({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": "*", "Resource": "*"},
        {"Effect": "Deny", "Action": "iam:PassRole", "Resource": admin_arn("123456789012")},
        // A policy imported from AWS together with its task definitions.
        {"Effect": "Deny", "Action": "iam:PassRole", "Resource": "arn:aws:iam::111122223333:role/billing"},
    ]});
    let ann = master.user("ann", &[("all-but-admin", policy)]).await;
    let register = async |role: &str| {
        let definition = json!({"family": "web", "taskRoleArn": role,
            "containerDefinitions": [{"name": "app", "image": "busybox:1", "memory": 16}]});
        master.as_user(&ann, "RegisterTaskDefinition", definition).await
    };
    let others = [
        admin_arn("999999999999"),
        admin_arn("123456789012").replace("arn:aws:", "arn:aws-cn:"),
        "admin".to_owned(),
    ];
    for role in [admin_arn("123456789012")].iter().chain(&others) {
        let error = register(role).await;
        assert!(error.contains("role/admin with an explicit deny"), "{role}: {error}");
    }
    assert!(register("arn:aws:iam::111122223333:role/billing").await.contains("explicit deny"));
    assert_eq!(register("arn:aws:iam::111122223333:role/web").await, "");
}

/// An omitted container name refers to the task's only container.
#[tokio::test]
async fn container_deny_applies_when_name_is_omitted() {
    let master = Master::start(recorded_at).await;
    let task = master.task_with_role("web").await.id.to_string();
    let deny_container = |container: &str| {
        json!({"Version": "2012-10-17", "Statement": [
            {"Effect": "Allow", "Action": "ecs:ExecuteCommand", "Resource": "*"},
            {"Effect": "Deny", "Action": "ecs:ExecuteCommand", "Resource": "*",
             "Condition": {"StringEquals": {"ecs:container-name": container}}}]})
    };
    let ann = master.user("ann", &[("but-main", deny_container("main"))]).await;
    let bob = master.user("bob", &[("but-other", deny_container("other"))]).await;
    let execute = json!({"task": task, "command": "sh", "interactive": true});
    let named = json!({"task": task, "command": "sh", "interactive": true, "container": "main"});
    for input in [execute, named] {
        let error = master.as_user(&ann, "ExecuteCommand", input.clone()).await;
        assert!(error.ends_with("with an explicit deny in an identity-based policy"), "{error}");
        let authorized = master.as_user(&bob, "ExecuteCommand", input).await;
        assert!(
            authorized.starts_with("InvalidParameterException"),
            "the call is authorized but the container is not running: {authorized}"
        );
    }
}

#[tokio::test]
async fn tag_on_create_requires_permission_when_enabled() {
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
async fn audits_allowed_denied_and_unauthenticated_mutations() {
    let master = Master::start(recorded_at).await;
    let ann = master.user("ann", &[]).await;
    let cluster = json!({"clusterName": "prod"});
    master.ok("CreateCluster", cluster.clone()).await;
    master.ok("ListClusters", json!({})).await;
    for _ in 0..3 {
        master.as_user(&ann, "CreateCluster", cluster.clone()).await;
    }
    master.error_text(request((KEY, &"x".repeat(40)), "DeleteCluster", &json!({"cluster": "prod"}))).await;
    master.operations.flush_audit_trail().await;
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

/// The credentials are self-contained and not stored by any master.
#[tokio::test]
async fn task_has_permissions_of_its_role() {
    let master = Master::start(recorded_at).await;
    let task = master.task_with_role("web").await;
    let credentials = master.operations.role_credentials(&task).unwrap();
    let other = master.operations.role_credentials(&task).unwrap();
    let call = async |token: &str| {
        let key = (credentials.access_key_id.as_str(), credentials.secret_access_key.as_str());
        let target = format!("{ECS_TARGET}.ListClusters");
        let headers = ("application/x-amz-json-1.1", target.as_str());
        master.error_text(signed_in_session(key, Some(token), headers, b"{}".to_vec())).await
    };
    let error = call(&credentials.session_token).await;
    assert!(error.contains("assumed-role/web/") && error.starts_with("AccessDenied"), "{error}");
    let reads = json!({ "Version": "2012-10-17",
        "Statement": [{ "Effect": "Allow", "Action": "ecs:List*", "Resource": "*" }] });
    master.put_role_policy("web", &reads).await;
    assert_eq!(call(&credentials.session_token).await, "");
    assert!(call(&other.session_token).await.starts_with("UnrecognizedClient"));

    // An attacker who takes over the host also has its tasks' credentials.
    let caller = barque_operations::Caller { principal: "root".to_owned() };
    master.operations.revoke(&caller, &format!("agent/{INSTANCE}")).await.unwrap();
    assert!(call(&credentials.session_token).await.starts_with("UnrecognizedClient"));
}

#[tokio::test]
async fn task_credentials_expire_when_task_stops() {
    let master = Master::start(recorded_at).await;
    let task = master.task_with_role("web").await;
    let reads = json!({ "Version": "2012-10-17",
        "Statement": [{ "Effect": "Allow", "Action": "ecs:List*", "Resource": "*" }] });
    master.put_role_policy("web", &reads).await;
    let credentials = master.operations.role_credentials(&task).unwrap();
    let call = async || {
        let key = (credentials.access_key_id.as_str(), credentials.secret_access_key.as_str());
        let target = format!("{ECS_TARGET}.ListClusters");
        let headers = ("application/x-amz-json-1.1", target.as_str());
        master
            .error_text(signed_in_session(key, Some(&credentials.session_token), headers, b"{}".to_vec()))
            .await
    };
    assert_eq!(call().await, "");
    master.report(task.id, barque_model::TaskStatus::Stopped).await;
    assert!(call().await.starts_with("UnrecognizedClient"));
    let stopped = master.replica.with_state(|state| state.task(task.id).cloned()).unwrap();
    assert!(master.operations.role_credentials(&stopped).is_err());
}
