//! IAM roles, trust policies, instance profiles, identity providers and tags.

use barque_service_kit::Code;
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use crate::master::Master;

pub(crate) const ARN: &str = "arn:aws:iam::000000000000";
const GITHUB: &str = "token.actions.githubusercontent.com";

pub(crate) fn document(statement: &Value) -> String {
    json!({"Version": "2012-10-17", "Statement": statement}).to_string()
}

pub(crate) fn allow(action: &str, resource: &str) -> Value {
    json!({"Effect": "Allow", "Action": action, "Resource": resource})
}

pub(crate) fn trust(principal: &Value) -> String {
    document(&json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": principal}))
}

/// Decodes a document in a response as the SDKs do, some of which read `+` as a space.
pub(crate) fn decode(encoded: &Value) -> String {
    let encoded = encoded.as_str().expect("the document is a string").replace('+', " ");
    percent_decode_str(&encoded).decode_utf8().expect("the document is UTF-8").into_owned()
}

/// Returns the input that creates a role for tasks.
pub(crate) fn role(path: &str, name: &str) -> Value {
    let trust = trust(&json!({"Service": "ecs-tasks.amazonaws.com"}));
    json!({"RoleName": name, "Path": path, "AssumeRolePolicyDocument": trust})
}

/// Makes a call that must fail and change nothing, and returns its error code.
pub(crate) async fn error(master: &Master, operation: &str, input: Value) -> &'static str {
    master.rejected(&format!("iam:{operation}"), input).await.code.query_name()
}

/// Returns one member of every item of a list, which it reads one item at a time.
pub(crate) async fn list(
    master: &Master,
    operation: &str,
    mut input: Value,
    items: &str,
    member: &str,
) -> Vec<Value> {
    let mut all = Vec::new();
    input["MaxItems"] = json!(1);
    loop {
        let page = master.ok(&format!("iam:{operation}"), input.clone()).await;
        all.extend(
            page[items].as_array().expect("the page has a list").iter().map(|item| item[member].clone()),
        );
        assert_eq!(page["IsTruncated"], page["Marker"].is_string(), "{page}");
        let Some(marker) = page.get("Marker") else { return all };
        input["Marker"] = marker.clone();
    }
}

#[tokio::test]
async fn role_names_ignore_case_and_path() {
    let master = Master::start().await;
    for (path, name) in [("/team/a/", "Web"), ("/", "api"), ("/team/", "worker")] {
        master.ok("iam:CreateRole", role(path, name)).await;
    }
    assert_eq!(error(&master, "CreateRole", role("/", "WEB")).await, "EntityAlreadyExists");
    let found = master.ok("iam:GetRole", json!({"RoleName": "wEB"})).await;
    assert_eq!(found["Role"]["Arn"], format!("{ARN}:role/team/a/Web"));
    assert_eq!(found["Role"]["MaxSessionDuration"], 3600);
    assert_eq!(list(&master, "ListRoles", json!({}), "Roles", "RoleName").await, ["api", "Web", "worker"]);
    let in_team = list(&master, "ListRoles", json!({"PathPrefix": "/team/"}), "Roles", "RoleName").await;
    assert_eq!(in_team, ["Web", "worker"]);
    assert_eq!(error(&master, "ListRoles", json!({"Marker": "x"})).await, "ValidationError");
    let missing = master.rejected("iam:GetRole", json!({"RoleName": "other"})).await.code;
    assert_eq!((missing.query_name(), missing.query_status().as_u16()), ("NoSuchEntity", 404));
}

#[tokio::test]
async fn role_in_use_cannot_be_deleted() {
    let master = Master::start().await;
    master.ok("iam:CreateRole", role("/", "web")).await;
    master.ok("iam:CreateInstanceProfile", json!({"InstanceProfileName": "hosts"})).await;
    let name = json!({"RoleName": "web"});
    let attachment = json!({"RoleName": "web", "PolicyArn": "arn:aws:iam::aws:policy/ReadOnlyAccess"});
    let membership = json!({"RoleName": "web", "InstanceProfileName": "hosts"});
    let inline =
        json!({"RoleName": "web", "PolicyName": "p", "PolicyDocument": document(&allow("ecs:*", "*"))});
    for (add, input, remove, reference) in [
        ("iam:AttachRolePolicy", &attachment, "iam:DetachRolePolicy", &attachment),
        ("iam:AddRoleToInstanceProfile", &membership, "iam:RemoveRoleFromInstanceProfile", &membership),
        (
            "iam:PutRolePolicy",
            &inline,
            "iam:DeleteRolePolicy",
            &json!({"RoleName": "web", "PolicyName": "p"}),
        ),
    ] {
        master.ok(add, input.clone()).await;
        let code = master.rejected("iam:DeleteRole", name.clone()).await.code;
        assert_eq!((code.query_name(), code.query_status().as_u16()), ("DeleteConflict", 409), "{add}");
        master.ok(remove, reference.clone()).await;
        assert_eq!(master.rejected(remove, reference.clone()).await.code.query_name(), "NoSuchEntity");
    }
    master.ok("iam:DeleteRole", name.clone()).await;
    assert_eq!(error(&master, "DeleteRole", name).await, "NoSuchEntity");
}

#[tokio::test]
async fn instance_profile_holds_one_role() {
    let master = Master::start().await;
    let profile = json!({"InstanceProfileName": "hosts"});
    let membership = |role: &str| json!({"InstanceProfileName": "hosts", "RoleName": role});
    master.ok("iam:CreateInstanceProfile", profile.clone()).await;
    assert_eq!(error(&master, "AddRoleToInstanceProfile", membership("a")).await, "NoSuchEntity");
    master.ok("iam:CreateRole", role("/", "a")).await;
    master.ok("iam:CreateRole", role("/", "b")).await;
    master.ok("iam:AddRoleToInstanceProfile", membership("A")).await;
    assert_eq!(error(&master, "AddRoleToInstanceProfile", membership("b")).await, "LimitExceeded");
    assert_eq!(error(&master, "RemoveRoleFromInstanceProfile", membership("b")).await, "NoSuchEntity");
    assert_eq!(error(&master, "DeleteInstanceProfile", profile.clone()).await, "DeleteConflict");
    let found = master.ok("iam:GetInstanceProfile", profile).await;
    assert_eq!(found["InstanceProfile"]["Roles"][0]["RoleName"], "a");
    for (role, expected) in [("a", &["hosts"][..]), ("b", &[])] {
        let operation = "ListInstanceProfilesForRole";
        let input = json!({"RoleName": role});
        assert_eq!(
            list(&master, operation, input, "InstanceProfiles", "InstanceProfileName").await,
            expected
        );
    }
}

#[tokio::test]
async fn rejects_invalid_trust_policies() {
    let master = Master::start().await;
    for text in [
        "{".to_owned(),
        document(&allow("sts:AssumeRole", "*")),
        trust(&json!({})),
        trust(&json!({"AWS": format!("{ARN}:user/missing")})),
        trust(&json!({"AWS": format!("{ARN}:role/*")})),
        document(
            &json!({"Effect": "Allow", "Action": "sts:AssumeRole", "NotPrincipal": {"AWS": "000000000000"}}),
        ),
    ] {
        let input = json!({"RoleName": "web", "AssumeRolePolicyDocument": text});
        assert_eq!(error(&master, "CreateRole", input).await, "MalformedPolicyDocument", "{text}");
    }
}

/// Every repository on GitHub can obtain a token for any audience (Datadog Security Labs, 2023).
#[tokio::test]
async fn github_trust_policy_must_limit_the_subject() {
    let master = Master::start().await;
    let policy = |claim: &str, value: &str| {
        document(&json!({
            "Effect": "Allow",
            "Action": "sts:AssumeRoleWithWebIdentity",
            "Principal": {"Federated": format!("{ARN}:oidc-provider/{GITHUB}")},
            "Condition": {"StringLike": {format!("{GITHUB}:{claim}"): value}},
        }))
    };
    let create = |name: &str, policy: &str| json!({"RoleName": name, "AssumeRolePolicyDocument": policy});
    master.ok("iam:CreateRole", create("a", &policy("sub", "repo:shop/web:*"))).await;
    master.ok("iam:CreateRole", create("b", &policy("job_workflow_ref", "shop/ci/*"))).await;
    for open in [policy("aud", "sts.amazonaws.com"), policy("sub", "*")] {
        let rejection = master.rejected("iam:CreateRole", create("c", &open)).await;
        assert_eq!(rejection.code.query_name(), "MalformedPolicyDocument");
        assert!(
            rejection.message.contains(":sub") && rejection.message.contains(":job_workflow_ref"),
            "{rejection}"
        );
        let update = json!({"RoleName": "a", "PolicyDocument": open});
        assert_eq!(error(&master, "UpdateAssumeRolePolicy", update).await, "MalformedPolicyDocument");
    }
}

#[tokio::test]
async fn recreated_namesake_is_not_trusted() {
    let master = Master::start().await;
    let ann = master.user("ann", &[]).await;
    let name = json!({"UserName": "ann"});
    let first_id = master.ok("iam:GetUser", name.clone()).await["User"]["UserId"].take();
    let policy = trust(&json!({"AWS": format!("{ARN}:user/ann")}));
    master.ok("iam:CreateRole", json!({"RoleName": "web", "AssumeRolePolicyDocument": policy})).await;
    let input = json!({"RoleArn": format!("{ARN}:role/web"), "RoleSessionName": "test"});
    let assume = async || master.call_as(&ann, "sts:AssumeRole", input.clone()).await;
    let shown = async || {
        decode(
            &master.ok("iam:GetRole", json!({"RoleName": "web"})).await["Role"]["AssumeRolePolicyDocument"],
        )
    };
    assume().await.unwrap();
    assert_eq!(shown().await, policy);

    master.ok("iam:DeleteUser", name.clone()).await;
    master.ok("iam:CreateUser", name).await;
    assert_eq!(assume().await.unwrap_err().code, Code::AccessDenied);
    assert_eq!(shown().await, trust(&json!({"AWS": first_id})));

    master.ok("iam:UpdateAssumeRolePolicy", json!({"RoleName": "web", "PolicyDocument": policy})).await;
    assume().await.unwrap();
}

#[tokio::test]
async fn service_linked_role_is_protected() {
    let master = Master::start().await;
    let create = json!({"AWSServiceName": "ecs.amazonaws.com"});
    let name = json!({"RoleName": "AWSServiceRoleForECS"});
    let created = master.ok("iam:CreateServiceLinkedRole", create.clone()).await;
    assert_eq!(
        created["Role"]["Arn"],
        format!("{ARN}:role/aws-service-role/ecs.amazonaws.com/AWSServiceRoleForECS")
    );
    assert_eq!(error(&master, "CreateServiceLinkedRole", create).await, "InvalidInput");
    assert_eq!(error(&master, "CreateRole", role("/aws-service-role/x/", "web")).await, "InvalidInput");
    assert_eq!(error(&master, "DeleteRole", name.clone()).await, "UnmodifiableEntity");
    let attach =
        json!({"RoleName": name["RoleName"], "PolicyArn": "arn:aws:iam::aws:policy/AdministratorAccess"});
    assert_eq!(error(&master, "AttachRolePolicy", attach).await, "UnmodifiableEntity");
    let task = master.ok("iam:DeleteServiceLinkedRole", name.clone()).await;
    assert_eq!(master.ok("iam:GetServiceLinkedRoleDeletionStatus", task).await["Status"], "SUCCEEDED");
    assert_eq!(error(&master, "GetRole", name).await, "NoSuchEntity");

    master.ok("iam:CreateRole", role("/", "web")).await;
    assert_eq!(error(&master, "DeleteServiceLinkedRole", json!({"RoleName": "web"})).await, "NoSuchEntity");
}

#[tokio::test]
async fn identity_provider_keeps_audiences_and_thumbprints() {
    let master = Master::start().await;
    let create = |url: &str| json!({"Url": url, "ClientIDList": ["a", "b"]});
    for url in [
        "http://issuer.test",
        "https://",
        "https://user@issuer.test",
        "https://issuer.test/?a",
        "https://é.test",
    ] {
        assert_eq!(
            error(&master, "CreateOpenIDConnectProvider", create(url)).await,
            "ValidationError",
            "{url}"
        );
    }
    let url = "https://issuer.test:8443/Realms/ci";
    let provider = master.ok("iam:CreateOpenIDConnectProvider", create(url)).await;
    assert_eq!(
        provider["OpenIDConnectProviderArn"],
        format!("{ARN}:oidc-provider/issuer.test:8443/Realms/ci")
    );
    assert_eq!(error(&master, "CreateOpenIDConnectProvider", create(url)).await, "EntityAlreadyExists");
    let with = |member: &str, value: Value| json!({"OpenIDConnectProviderArn": provider["OpenIDConnectProviderArn"], member: value});
    master.ok("iam:AddClientIDToOpenIDConnectProvider", with("ClientID", json!("b"))).await;
    master.ok("iam:RemoveClientIDFromOpenIDConnectProvider", with("ClientID", json!("a"))).await;
    let thumbprints = |digit: &str| with("ThumbprintList", json!([digit.repeat(40)]));
    master.ok("iam:UpdateOpenIDConnectProviderThumbprint", thumbprints("f")).await;
    assert_eq!(
        error(&master, "UpdateOpenIDConnectProviderThumbprint", thumbprints("g")).await,
        "InvalidInput"
    );
    let found = master.ok("iam:GetOpenIDConnectProvider", provider).await;
    assert_eq!((&found["ClientIDList"], &found["ThumbprintList"]), (&json!(["b"]), &json!(["f".repeat(40)])));
}

#[tokio::test]
async fn role_tag_keys_ignore_case() {
    let master = Master::start().await;
    master.ok("iam:CreateRole", role("/", "web")).await;
    let tag = |keys: &[String]| {
        let tags: Vec<Value> = keys.iter().map(|key| json!({"Key": key, "Value": ""})).collect();
        json!({"RoleName": "web", "Tags": tags})
    };
    let keys = async || list(&master, "ListRoleTags", json!({"RoleName": "web"}), "Tags", "Key").await;
    master.ok("iam:TagRole", tag(&["team".into(), "env".into()])).await;
    master.ok("iam:TagRole", tag(&["Team".into()])).await;
    assert_eq!(keys().await, ["Team", "env"]);
    assert_eq!(error(&master, "TagRole", tag(&["a".into(), "A".into()])).await, "InvalidInput");
    let many: Vec<String> = (0..49).map(|number| number.to_string()).collect();
    assert_eq!(error(&master, "TagRole", tag(&many)).await, "LimitExceeded");
    master.ok("iam:UntagRole", json!({"RoleName": "web", "TagKeys": ["ENV", "missing"]})).await;
    assert_eq!(keys().await, ["Team"]);
}
