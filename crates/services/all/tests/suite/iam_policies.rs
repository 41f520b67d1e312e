//! IAM's managed and inline policies.

use serde_json::{Value, json};

use crate::iam_roles::{ARN, allow, decode, document, error, list, role};
use crate::master::Master;

async fn create(master: &Master, name: &str, text: &str) -> Value {
    master.ok("iam:CreatePolicy", json!({"PolicyName": name, "PolicyDocument": text})).await["Policy"]["Arn"]
        .take()
}

/// Ceph decoded documents twice (issue 55329).
#[tokio::test]
async fn documents_are_read_back_as_submitted() {
    let master = Master::start().await;
    let condition = r#""Condition": {"StringEquals": {"aws:PrincipalTag/a": "a%2Fb + c  100% é&<="}}"#;
    let text = |members: &str| {
        format!(
            "{{ \"Version\": \"2012-10-17\",\n\t\"Statement\": {{\"Effect\": \"Allow\", {members}, {condition}}} }}"
        )
    };
    let policy = text(r#""Action": "s3:GetObject", "Resource": "arn:aws:s3:::bucket/a%2Fb+c d""#);
    let trust = text(r#""Action": "sts:AssumeRole", "Principal": {"AWS": "000000000000"}"#);

    master.ok("iam:CreateRole", json!({"RoleName": "web", "AssumeRolePolicyDocument": trust})).await;
    let found = master.ok("iam:GetRole", json!({"RoleName": "web"})).await;
    assert_eq!(decode(&found["Role"]["AssumeRolePolicyDocument"]), trust);

    master
        .ok("iam:PutRolePolicy", json!({"RoleName": "web", "PolicyName": "p", "PolicyDocument": policy}))
        .await;
    let found = master.ok("iam:GetRolePolicy", json!({"RoleName": "web", "PolicyName": "p"})).await;
    assert_eq!(decode(&found["PolicyDocument"]), policy);

    let arn = create(&master, "p", &policy).await;
    let found = master.ok("iam:GetPolicyVersion", json!({"PolicyArn": arn, "VersionId": "v1"})).await;
    assert_eq!(decode(&found["PolicyVersion"]["Document"]), policy);
}

#[tokio::test]
async fn policy_has_five_versions_whose_numbers_are_not_reused() {
    let master = Master::start().await;
    let text = document(&allow("ecs:*", "*"));
    let arn = create(&master, "p", &text).await;
    let policy = json!({"PolicyArn": arn});
    let new = json!({"PolicyArn": arn, "PolicyDocument": text});
    let version = |id: &str| json!({"PolicyArn": arn, "VersionId": id});
    for _ in 2..=5 {
        master.ok("iam:CreatePolicyVersion", new.clone()).await;
    }
    assert_eq!(error(&master, "CreatePolicyVersion", new.clone()).await, "LimitExceeded");
    assert_eq!(error(&master, "DeletePolicyVersion", version("v1")).await, "DeleteConflict");
    assert_eq!(error(&master, "DeletePolicy", policy.clone()).await, "DeleteConflict");
    master.ok("iam:DeletePolicyVersion", version("v5")).await;
    assert_eq!(error(&master, "SetDefaultPolicyVersion", version("v5")).await, "NoSuchEntity");
    master.ok("iam:CreatePolicyVersion", new).await;
    let ids = list(&master, "ListPolicyVersions", policy, "Versions", "VersionId").await;
    assert_eq!(ids, ["v6", "v4", "v3", "v2", "v1"]);
}

#[tokio::test]
async fn default_version_determines_permissions() {
    let master = Master::start().await;
    let ann = master.user("ann", &[]).await;
    let may_list = async || master.call_as(&ann, "iam:ListRoles", json!({})).await.is_ok();
    let arn = create(&master, "p", &document(&allow("iam:ListRoles", "*"))).await;
    master.ok("iam:AttachUserPolicy", json!({"UserName": "ann", "PolicyArn": arn})).await;
    let narrower = json!({"PolicyArn": arn, "PolicyDocument": document(&allow("ecs:*", "*"))});
    master.ok("iam:CreatePolicyVersion", narrower).await;
    assert!(may_list().await);
    master.ok("iam:SetDefaultPolicyVersion", json!({"PolicyArn": arn, "VersionId": "v2"})).await;
    assert!(!may_list().await);
}

#[tokio::test]
async fn policy_in_use_is_counted_and_cannot_be_deleted() {
    let master = Master::start().await;
    let arn = create(&master, "Shared", &document(&allow("ecs:*", "*"))).await;
    let policy = json!({"PolicyArn": arn});
    create(&master, "unused", &document(&allow("ecs:*", "*"))).await;
    master.ok("iam:CreateRole", role("/", "a")).await;
    master.ok("iam:CreateRole", role("/", "b")).await;
    for spelling in ["Shared", "sHARED"] {
        master
            .ok(
                "iam:AttachRolePolicy",
                json!({"RoleName": "a", "PolicyArn": format!("{ARN}:policy/{spelling}")}),
            )
            .await;
    }
    master.ok("iam:PutRolePermissionsBoundary", json!({"RoleName": "b", "PermissionsBoundary": arn})).await;
    let found = master.ok("iam:GetPolicy", policy.clone()).await["Policy"].take();
    assert_eq!((&found["AttachmentCount"], &found["PermissionsBoundaryUsageCount"]), (&json!(1), &json!(1)));
    assert_eq!(
        list(&master, "ListEntitiesForPolicy", policy.clone(), "PolicyRoles", "RoleName").await,
        ["a", "b"]
    );
    assert_eq!(
        list(&master, "ListPolicies", json!({"OnlyAttached": true}), "Policies", "PolicyName").await,
        ["Shared"]
    );

    assert_eq!(error(&master, "DeletePolicy", policy.clone()).await, "DeleteConflict");
    master.ok("iam:DetachRolePolicy", json!({"RoleName": "a", "PolicyArn": arn})).await;
    assert_eq!(error(&master, "DeletePolicy", policy.clone()).await, "DeleteConflict");
    master.ok("iam:DeleteRole", json!({"RoleName": "b"})).await;
    master.ok("iam:DeletePolicy", policy).await;
}

#[tokio::test]
async fn policy_arn_must_have_the_right_account_and_path() {
    let master = Master::start().await;
    master.ok("iam:CreateRole", role("/", "web")).await;
    create(&master, "p", &document(&allow("ecs:*", "*"))).await;
    for (arn, code) in [
        (format!("{ARN}:policy/other/p").as_str(), "NoSuchEntity"),
        ("arn:aws:iam::111111111111:policy/p", "NoSuchEntity"),
        ("arn:aws:iam::aws:policy/p", "NoSuchEntity"),
        ("arn:aws:iam::aws:policy/AmazonECSTaskExecutionRolePolicy", "NoSuchEntity"),
        ("arn:aws:iam::000000000000:role/web", "InvalidInput"),
    ] {
        assert_eq!(error(&master, "GetPolicy", json!({"PolicyArn": arn})).await, code, "{arn}");
        assert_eq!(
            error(&master, "AttachRolePolicy", json!({"RoleName": "web", "PolicyArn": arn})).await,
            code
        );
    }
}

#[tokio::test]
async fn inline_policies_share_a_size_limit() {
    let master = Master::start().await;
    master.ok("iam:CreateRole", role("/", "web")).await;
    let put =
        |name: &str, text: String| json!({"RoleName": "web", "PolicyName": name, "PolicyDocument": text});
    let sized = |size: usize| document(&allow("s3:*", &format!("arn:aws:s3:::b/{}", "x".repeat(size))));
    master.ok("iam:PutRolePolicy", put("a", sized(7000))).await;
    master.ok("iam:PutRolePolicy", put("a", sized(7001))).await;
    assert_eq!(error(&master, "PutRolePolicy", put("b", sized(4000))).await, "LimitExceeded");
    assert_eq!(error(&master, "PutRolePolicy", put("a", "{}".to_owned())).await, "MalformedPolicyDocument");
    let managed = json!({"PolicyName": "a", "PolicyDocument": sized(7000)});
    assert_eq!(error(&master, "CreatePolicy", managed).await, "LimitExceeded");
}

#[tokio::test]
async fn aws_managed_policies_are_valid_and_read_only() {
    let master = Master::start().await;
    let first = master.ok("iam:ListPolicies", json!({"Scope": "AWS", "MaxItems": 1000})).await;
    let second = master.ok("iam:ListPolicies", json!({"MaxItems": 1000, "Marker": first["Marker"]})).await;
    let policies = [&first, &second].into_iter().flat_map(|page| page["Policies"].as_array().unwrap());
    let arns = Vec::from_iter(policies.map(|policy| policy["Arn"].clone()));
    for name in [
        "AdministratorAccess",
        "AmazonECS_FullAccess",
        "AmazonEC2ContainerRegistryPowerUser",
        "AmazonEC2ContainerRegistryReadOnly",
        "AmazonSSMManagedInstanceCore",
        "service-role/AmazonEC2ContainerServiceEventsRole",
        "service-role/AmazonEC2ContainerServiceforEC2Role",
        "service-role/AmazonECSTaskExecutionRolePolicy",
    ] {
        assert!(arns.contains(&json!(format!("arn:aws:iam::aws:policy/{name}"))), "{name}");
    }
    for (number, arn) in
        arns.iter().filter(|arn| arn.as_str().unwrap().contains("AmazonEC2Container")).enumerate()
    {
        let found = master.ok("iam:GetPolicyVersion", json!({"PolicyArn": arn, "VersionId": "v1"})).await;
        let text = decode(&found["PolicyVersion"]["Document"]);
        create(&master, &format!("copy-{number}"), &text).await;
        let version = json!({"PolicyArn": arn, "PolicyDocument": text});
        assert_eq!(error(&master, "CreatePolicyVersion", version).await, "InvalidInput");
        assert_eq!(error(&master, "DeletePolicy", json!({"PolicyArn": arn})).await, "InvalidInput");
    }
}
