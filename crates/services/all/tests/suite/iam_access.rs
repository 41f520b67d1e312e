//! The authorization of IAM's own operations, which decides whether a user can raise its own permissions.

use barque_model::Timestamp;
use barque_operations::access::{Principal, Requester};
use barque_service_kit::Code;
use serde_json::{Value, json};

use crate::iam_roles::{ARN, allow, role};
use crate::master::Master;

const ADMINISTRATOR_ACCESS: &str = "arn:aws:iam::aws:policy/AdministratorAccess";
const READ_ONLY_ACCESS: &str = "arn:aws:iam::aws:policy/ReadOnlyAccess";

/// Returns whether a call succeeds. Any error other than a denial fails the test.
async fn is_allowed(master: &Master, principal: &Principal, operation: &str, input: Value) -> bool {
    let error = master.call_as(principal, &format!("iam:{operation}"), input).await.err();
    error.inspect(|error| assert_eq!(error.code, Code::AccessDenied, "{operation}: {error}")).is_none()
}

fn with(mut object: Value, member: &str, value: Value) -> Value {
    object[member] = value;
    object
}

fn deny(action: &str, resource: &str) -> Value {
    with(allow(action, resource), "Effect", json!("Deny"))
}

#[tokio::test]
async fn calls_are_authorized_against_the_real_arn() {
    let master = Master::start().await;
    master.ok("iam:CreateRole", role("/team/", "web")).await;
    master.ok("iam:CreateRole", role("/admin/", "Deploy")).await;
    let team = master.user("team", &[allow("iam:*", &format!("{ARN}:role/team/*"))]).await;
    let pathless = master.user("pathless", &[allow("iam:*", &format!("{ARN}:role/web"))]).await;
    let broad = master
        .user("broad", &[allow("iam:*", "*"), deny("iam:*", &format!("{ARN}:role/admin/Deploy"))])
        .await;
    for (principal, name, expected) in [
        (&team, "web", true),
        (&team, "WEB", true),
        (&team, "Deploy", false),
        (&pathless, "web", false),
        (&broad, "web", true),
        (&broad, "Deploy", false),
        (&broad, "dEPLOY", false),
    ] {
        let input = json!({"RoleName": name, "Description": "changed"});
        assert_eq!(
            is_allowed(&master, principal, "UpdateRole", input).await,
            expected,
            "{principal:?} {name}"
        );
    }
    assert!(is_allowed(&master, &team, "CreateRole", role("/team/a/", "api")).await);
    assert!(!is_allowed(&master, &team, "CreateRole", role("/", "other")).await);
}

/// A path may contain any printable character, including those that have a meaning in ARNs and patterns.
#[tokio::test]
async fn unusual_paths_neither_gain_an_allow_nor_evade_a_deny() {
    let master = Master::start().await;
    let team = master.user("team", &[allow("iam:*", &format!("{ARN}:role/team/*"))]).await;
    let denied = master.user("denied", &[allow("iam:*", "*"), deny("iam:*", &format!("{ARN}:role/*"))]).await;
    for (number, path) in
        ["/*/", "/te?m/", "/a:b/", "/${aws:username}/", "/a/../team/", "/a//"].into_iter().enumerate()
    {
        let name = format!("role-{number}");
        for principal in [&team, &denied] {
            assert!(!is_allowed(&master, principal, "CreateRole", role(path, &name)).await, "{path}");
        }
        assert!(
            is_allowed(&master, &team, "CreateRole", role(&format!("/team{path}"), &name)).await,
            "{path}"
        );
    }
}

#[tokio::test]
async fn adding_a_role_to_a_profile_requires_pass_role() {
    let master = Master::start().await;
    master.ok("iam:CreateRole", role("/hosts/", "web")).await;
    master.ok("iam:CreateInstanceProfile", json!({"InstanceProfileName": "web"})).await;
    let pass = |path: &str, service: &str| {
        let condition = json!({"StringEquals": {"iam:PassedToService": service}});
        with(allow("iam:PassRole", &format!("{ARN}:role{path}web")), "Condition", condition)
    };
    for (name, statement, expected) in [
        ("none", allow("iam:GetRole", "*"), false),
        ("tasks", pass("/hosts/", "ecs-tasks.amazonaws.com"), false),
        ("pathless", pass("/", "ec2.amazonaws.com"), false),
        ("instances", pass("/hosts/", "ec2.amazonaws.com"), true),
    ] {
        let user = master.user(name, &[allow("iam:AddRoleToInstanceProfile", "*"), statement]).await;
        let input = json!({"InstanceProfileName": "web", "RoleName": "web"});
        assert_eq!(is_allowed(&master, &user, "AddRoleToInstanceProfile", input).await, expected, "{name}");
    }
}

#[tokio::test]
async fn policy_arn_condition_ignores_the_spelling_of_the_request() {
    let master = Master::start().await;
    master.ok("iam:CreateRole", role("/", "web")).await;
    let condition = json!({"ArnEquals": {"iam:PolicyARN": ADMINISTRATOR_ACCESS}});
    let ann =
        master.user("ann", &[allow("iam:*", "*"), with(deny("iam:*", "*"), "Condition", condition)]).await;
    for (arn, expected) in [
        (ADMINISTRATOR_ACCESS, false),
        (&ADMINISTRATOR_ACCESS.to_lowercase(), false),
        (READ_ONLY_ACCESS, true),
    ] {
        let input = json!({"RoleName": "web", "PolicyArn": arn});
        assert_eq!(is_allowed(&master, &ann, "AttachRolePolicy", input).await, expected, "{arn}");
    }
}

#[tokio::test]
async fn delegated_administrator_must_keep_the_boundary() {
    let master = Master::start().await;
    master.ok("iam:CreateRole", role("/", "unbounded")).await;
    let condition = json!({"StringEquals": {"iam:PermissionsBoundary": READ_ONLY_ACCESS}});
    let ann = master.user("ann", &[with(allow("iam:*", "*"), "Condition", condition)]).await;
    let bounded = |arn: &str| with(role("/", "web"), "PermissionsBoundary", json!(arn));
    let attach = |name: &str| json!({"RoleName": name, "PolicyArn": ADMINISTRATOR_ACCESS});
    let widen = json!({"RoleName": "web", "PermissionsBoundary": ADMINISTRATOR_ACCESS});
    for (operation, input, expected) in [
        ("CreateRole", role("/", "web"), false),
        ("CreateRole", bounded(ADMINISTRATOR_ACCESS), false),
        ("CreateRole", bounded(READ_ONLY_ACCESS), true),
        ("AttachRolePolicy", attach("web"), true),
        ("AttachRolePolicy", attach("unbounded"), false),
        ("PutRolePermissionsBoundary", widen, false),
    ] {
        assert_eq!(
            is_allowed(&master, &ann, operation, input.clone()).await,
            expected,
            "{operation} {input}"
        );
    }
}

#[tokio::test]
async fn boundary_limits_but_grants_nothing() {
    let master = Master::start().await;
    let ann = master.user("ann", &[allow("*", "*")]).await;
    let bob = master.user("bob", &[]).await;
    for name in ["ann", "bob"] {
        master
            .ok(
                "iam:PutUserPermissionsBoundary",
                json!({"UserName": name, "PermissionsBoundary": READ_ONLY_ACCESS}),
            )
            .await;
    }
    assert!(is_allowed(&master, &ann, "ListRoles", json!({})).await);
    assert!(!is_allowed(&master, &bob, "ListRoles", json!({})).await);
    assert!(!is_allowed(&master, &ann, "CreateRole", role("/", "web")).await);
    master.ok("iam:DeleteUserPermissionsBoundary", json!({"UserName": "ann"})).await;
    assert!(is_allowed(&master, &ann, "CreateRole", role("/", "web")).await);
}

#[tokio::test]
async fn tags_need_their_own_permission() {
    let master = Master::start().await;
    let tagged = with(role("/", "web"), "Tags", json!([{"Key": "Team", "Value": "red"}]));
    let creator = master.user("creator", &[allow("iam:CreateRole", "*")]).await;
    assert!(!is_allowed(&master, &creator, "CreateRole", tagged.clone()).await);
    master.ok("iam:CreateRole", tagged).await;

    let is_red = json!({"StringEquals": {"aws:ResourceTag/team": "red"}});
    let changes_team = json!({"ForAnyValue:StringEquals": {"aws:TagKeys": "Team"}});
    let statements =
        [with(allow("iam:*", "*"), "Condition", is_red), with(deny("iam:*", "*"), "Condition", changes_team)];
    let red = master.user("red", &statements).await;
    for (key, expected) in [("env", true), ("Team", false), ("TEAM", false)] {
        let input = json!({"RoleName": "web", "TagKeys": [key]});
        assert_eq!(is_allowed(&master, &red, "UntagRole", input).await, expected, "{key}");
    }
}

/// The connections of an operator outlive the revocation for a moment.
#[tokio::test]
async fn operator_gains_nothing_by_renaming_its_user() {
    let master = Master::start().await;
    master.user("ann", &[allow("iam:UpdateUser", "*")]).await;
    let operator = |issued_at| Principal::Operator("ann".to_owned(), issued_at);
    let ann = operator(Timestamp(1));
    assert!(is_allowed(&master, &ann, "UpdateUser", json!({"UserName": "ann", "NewUserName": "bob"})).await);
    let attach = json!({"UserName": "bob", "PolicyArn": ADMINISTRATOR_ACCESS});
    assert!(!is_allowed(&master, &ann, "AttachUserPolicy", attach.clone()).await);
    let requester = Requester { principal: ann, access_key_id: None, source: None, is_tls: true };
    let token = master.operations.issue_bearer_token(&requester, "ecr", Timestamp(u64::MAX)).unwrap();
    assert_eq!(master.operations.verify_bearer_token(&token, "ecr"), None);

    let revoked_at =
        master.operations.replica().with_state(|state| state.revocations()["operator/ann"].revoked_at);
    assert!(!is_allowed(&master, &operator(revoked_at.plus_ms(1)), "AttachUserPolicy", attach).await);
}

#[tokio::test]
async fn joining_the_fargate_pool_needs_its_own_permission() {
    let master = Master::start().await;
    let services = barque_services::build();
    let call = async |user: &str, actions: &[&str], action: &str, input: Value| {
        let principal =
            master.user(user, &[json!({"Effect": "Allow", "Action": actions, "Resource": "*"})]).await;
        let requester = Requester { principal, access_key_id: None, source: None, is_tls: false };
        services.invoke(&master.operations, &requester, action, input).await
    };
    call("creator", &["ecs:*"], "ecs:CreateCluster", json!({"clusterName": "team"})).await.unwrap();

    let resource = |name| json!({"name": name, "type": "INTEGER", "integerValue": 1024});
    let host = json!({"cluster": "team", "totalResources": [resource("CPU"), resource("MEMORY")],
        "attributes": [{"name": barque_model::fargate::POOL_ATTRIBUTE}]});
    let register = "ecs:RegisterContainerInstance";

    let error = call("team", &["ecs:*", "barque:GrantHostRoles"], register, host.clone()).await.unwrap_err();
    assert!(error.message.contains("barque:GrantFargateRole"), "{error}");
    call("operator", &["ecs:*", "barque:Grant*"], register, host).await.unwrap();
}
