//! Tests of access entries and the association of access policies.

use barque_service_kit::Code;
use serde_json::{Value, json};

use super::{ROLE, assert_refused, merge, start_with_cluster};

const INVALID: &str = "InvalidParameterException";
const VIEW: &str = "arn:aws:eks::aws:cluster-access-policy/AmazonEKSViewPolicy";

fn entry(overrides: Value) -> Value {
    merge(json!({"clusterName": "shop", "principalArn": ROLE}), overrides)
}

#[tokio::test]
async fn entries_cannot_name_unknown_principals_or_reserved_users() {
    let master = start_with_cluster().await;
    master.user("ann", &[]).await;
    for (overrides, reason) in [
        (json!({"principalArn": format!("{ROLE}-missing")}), "existing user or role"),
        (json!({"principalArn": ROLE.replace("000000000000", "111111111111")}), "existing user or role"),
        (
            json!({"principalArn": "arn:aws:sts::000000000000:assumed-role/kubernetes/ann"}),
            "existing user or role",
        ),
        (json!({"kubernetesGroups": ["system:masters"]}), "cannot start with system:"),
        (json!({"username": "system:kube-scheduler"}), "cannot start with system:"),
        (json!({"username": "{{SessionName}}:kube-scheduler"}), "placeholder"),
        (json!({"username": "a:{{AccountID}}"}), "placeholder"),
        (
            json!({"principalArn": "arn:aws:iam::000000000000:user/ann", "username": "a:{{SessionName}}"}),
            "placeholder",
        ),
        (json!({"type": "EC2_LINUX"}), "type"),
    ] {
        assert_refused(&master, "CreateAccessEntry", entry(overrides), INVALID, reason).await;
    }
    let created = master.ok("eks:CreateAccessEntry", entry(json!({}))).await["accessEntry"].take();
    assert_eq!(created["username"], "arn:aws:sts::000000000000:assumed-role/kubernetes/{{SessionName}}");
    master.ok("eks:TagResource", json!({"resourceArn": created["accessEntryArn"], "tags": {"a": "b"}})).await;
    assert_eq!(
        master.ok("eks:DescribeAccessEntry", entry(json!({}))).await["accessEntry"]["tags"],
        json!({"a": "b"})
    );
    assert_refused(&master, "CreateAccessEntry", entry(json!({})), "ResourceInUseException", ROLE).await;
    let masters = entry(json!({"kubernetesGroups": ["system:masters"]}));
    assert_refused(&master, "UpdateAccessEntry", masters, INVALID, "system:").await;

    for scope in [
        json!({"type": "namespace"}),
        json!({"type": "cluster", "namespaces": ["web"]}),
        json!({"type": "namespace", "namespaces": [""]}),
        json!({"type": "namespace", "namespaces": ["*-web"]}),
    ] {
        let input = entry(json!({"policyArn": VIEW, "accessScope": scope}));
        assert_refused(&master, "AssociateAccessPolicy", input, INVALID, "namespace").await;
    }
}

#[tokio::test]
async fn condition_keys_limit_what_a_caller_can_grant() {
    let master = start_with_cluster().await;
    let allow = |action: Value, condition: Value| json!({"Effect": "Allow", "Action": action, "Resource": "*", "Condition": condition});
    let groups = json!({"ForAllValues:StringEquals": {"eks:kubernetesGroups": "viewers"}});
    let scope = json!({
        "StringEquals": {"eks:policyArn": VIEW, "eks:accessScope": "namespace"},
        "ForAllValues:StringLike": {"eks:namespaces": "web-*"},
    });
    let statements = [
        allow(json!(["eks:CreateAccessEntry", "eks:UpdateAccessEntry"]), groups),
        allow(json!("eks:AssociateAccessPolicy"), scope),
    ];
    let user = master.user("ann", &statements).await;
    let within = |namespace: &str| json!({"type": "namespace", "namespaces": [namespace]});
    for (operation, members, is_allowed) in [
        ("CreateAccessEntry", json!({"kubernetesGroups": ["viewers", "admins"]}), false),
        ("CreateAccessEntry", json!({"kubernetesGroups": ["viewers"]}), true),
        ("UpdateAccessEntry", json!({"kubernetesGroups": ["admins"]}), false),
        ("UpdateAccessEntry", json!({"kubernetesGroups": []}), true),
        ("AssociateAccessPolicy", json!({"policyArn": VIEW, "accessScope": {"type": "cluster"}}), false),
        ("AssociateAccessPolicy", json!({"policyArn": VIEW, "accessScope": within("*")}), false),
        (
            "AssociateAccessPolicy",
            json!({"policyArn": VIEW.replace("View", "Edit"), "accessScope": within("web-1")}),
            false,
        ),
        ("AssociateAccessPolicy", json!({"policyArn": VIEW, "accessScope": within("web-1")}), true),
    ] {
        let result = master.call_as(&user, &format!("eks:{operation}"), entry(members.clone())).await;
        let expected = if is_allowed { Ok(()) } else { Err(Code::AccessDenied) };
        assert_eq!(result.map(drop).map_err(|error| error.code), expected, "{operation} {members}");
    }
}
