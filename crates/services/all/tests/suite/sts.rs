//! Tests of `AssumeRole` and of the sessions that it creates.

use barque_identity::Sealer;
use barque_model::Timestamp;
use barque_operations::access::{Principal, Requester};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use crate::master::Master;

pub(crate) const ROLE: &str = "arn:aws:iam::000000000000:role/ci/deploy";
const OTHER_ROLE: &str = "arn:aws:iam::000000000000:role/ci/other";
const ANN: &str = "arn:aws:iam::000000000000:user/ann";

pub(crate) fn document(statement: &Value) -> String {
    json!({"Version": "2012-10-17", "Statement": statement}).to_string()
}

fn allow(action: &str) -> Value {
    json!({"Effect": "Allow", "Action": action, "Resource": "*"})
}

fn trusting(principal: &str) -> Value {
    json!({"Effect": "Allow", "Action": "sts:*", "Principal": {"AWS": principal}})
}

/// Creates a role with the path `/ci/` that may call Parameter Store.
pub(crate) async fn create_role(master: &Master, name: &str, trust: &Value) {
    let role = json!({"RoleName": name, "Path": "/ci/", "AssumeRolePolicyDocument": document(trust), "MaxSessionDuration": 7200});
    master.ok("iam:CreateRole", role).await;
    set_policy(master, name, &allow("ssm:*")).await;
}

async fn set_policy(master: &Master, role: &str, statement: &Value) {
    master
        .ok(
            "iam:PutRolePolicy",
            json!({"RoleName": role, "PolicyName": "own", "PolicyDocument": document(statement)}),
        )
        .await;
}

/// Authenticates the credentials in a response, as the gateway does.
pub(crate) fn authenticate(master: &Master, response: &Value) -> Option<Principal> {
    let member = |name: &str| response["Credentials"][name].as_str().expect("the response has credentials");
    let (principal, secret) =
        master.operations.role_session(member("AccessKeyId"), member("SessionToken"))?;
    assert_eq!(secret, member("SecretAccessKey"));
    Some(principal)
}

/// Adds the members of `more` to an object.
pub(crate) fn merged(mut object: Value, more: &Value) -> Value {
    more.as_object().into_iter().flatten().for_each(|(name, value)| object[name] = value.clone());
    object
}

fn input(more: &Value) -> Value {
    merged(json!({"RoleArn": ROLE, "RoleSessionName": "build"}), more)
}

async fn assume(master: &Master, caller: &Principal, more: Value) -> Principal {
    let response = master.call_as(caller, "sts:AssumeRole", input(&more)).await.expect("the role is assumed");
    authenticate(master, &response).expect("new credentials are valid")
}

/// Returns the error code of `AssumeRole`, or `OK`.
async fn outcome(master: &Master, caller: &Principal, more: Value) -> &'static str {
    master
        .call_as(caller, "sts:AssumeRole", input(&more))
        .await
        .map_or_else(|error| error.code.query_name(), |_| "OK")
}

pub(crate) async fn can_read(master: &Master, caller: &Principal) -> bool {
    let result = master.call_as(caller, "ssm:DescribeParameters", json!({})).await;
    result.inspect_err(|error| assert_eq!(error.code.query_name(), "AccessDenied", "{error}")).is_ok()
}

/// Starts a master with the user `ann`, who has no policy, and a role that trusts that user.
async fn start() -> (Master, Principal) {
    let master = Master::start().await;
    let ann = master.user("ann", &[]).await;
    create_role(&master, "deploy", &trusting(ANN)).await;
    (master, ann)
}

#[tokio::test]
async fn trust_policy_decides_who_assumes_role() {
    let (master, ann) = start().await;
    let bob = master.user("bob", &[]).await;
    let administrator = master.user("admin", &[allow("*")]).await;
    let session = assume(&master, &ann, json!({})).await;
    assert_eq!(session.arn(master.operations.scope()), "arn:aws:sts::000000000000:assumed-role/deploy/build");
    assert!(can_read(&master, &session).await && !can_read(&master, &ann).await);
    assert_eq!(outcome(&master, &administrator, json!({})).await, "AccessDenied");
    for arn in
        [OTHER_ROLE, "arn:aws:iam::000000000000:role/deploy", "arn:aws:iam::111111111111:role/ci/deploy"]
    {
        assert_eq!(outcome(&master, &ann, json!({"RoleArn": arn})).await, "AccessDenied", "{arn}");
    }

    let condition = json!({"Condition": {"StringEquals": {"sts:ExternalId": "acme"}}});
    create_role(&master, "other", &merged(trusting("000000000000"), &condition)).await;
    for (caller, id, expected) in [
        (&administrator, json!("acme"), "OK"),
        (&administrator, json!("evil"), "AccessDenied"),
        (&administrator, Value::Null, "AccessDenied"),
        (&bob, json!("acme"), "AccessDenied"),
    ] {
        assert_eq!(
            outcome(&master, caller, json!({"RoleArn": OTHER_ROLE, "ExternalId": id})).await,
            expected,
            "{id}"
        );
    }
}

#[tokio::test]
async fn rejects_invalid_session_parameters() {
    let (master, ann) = start().await;
    let tag = |key: &str| json!({"Key": key, "Value": "v".repeat(256)});
    let many: Vec<Value> = (0..50).map(|number| tag(&number.to_string())).collect();
    for (more, expected) in [
        (json!({"DurationSeconds": 7200}), "OK"),
        (json!({"DurationSeconds": 7201}), "ValidationError"),
        (json!({"RoleArn": "arn:aws:iam::000000000000:user/ann"}), "ValidationError"),
        (json!({"Policy": "{}"}), "MalformedPolicyDocument"),
        (json!({"Policy": document(&json!(vec![allow("ssm:*"); 50]))}), "PackedPolicyTooLarge"),
        (json!({"PolicyArns": [{"arn": "arn:aws:iam::000000000000:policy/missing"}]}), "ValidationError"),
        (json!({"PolicyArns": [{}]}), "ValidationError"),
        (json!({"Tags": many}), "PackedPolicyTooLarge"),
        (json!({"Tags": [tag("team"), tag("Team")]}), "ValidationError"),
        (json!({"TransitiveTagKeys": ["team"]}), "ValidationError"),
        (json!({"TokenCode": "123456"}), "ValidationError"),
    ] {
        assert_eq!(outcome(&master, &ann, more.clone()).await, expected, "{:.200}", more.to_string());
    }
}

#[tokio::test]
async fn session_policies_only_narrow_permissions() {
    let (master, ann) = start().await;
    let inline =
        async |action: &str| assume(&master, &ann, json!({"Policy": document(&allow(action))})).await;
    assert!(!can_read(&master, &inline("ssm:Get*").await).await);
    let wide = inline("*").await;
    assert!(can_read(&master, &wide).await);
    assert!(master.call_as(&wide, "iam:ListRoles", json!({})).await.is_err());

    let policy = json!({"PolicyName": "read", "PolicyDocument": document(&allow("ssm:Describe*"))});
    let arn = master.ok("iam:CreatePolicy", policy).await["Policy"]["Arn"].clone();
    let managed = assume(&master, &ann, json!({"PolicyArns": [{"arn": arn}]})).await;
    assert!(can_read(&master, &managed).await);
    let denial = master.call_as(&managed, "ssm:GetParameter", json!({"Name": "a"})).await.unwrap_err();
    assert!(denial.message.contains("no session policy allows"), "{denial}");
    master.ok("iam:DeletePolicy", json!({"PolicyArn": arn})).await;
    assert!(!can_read(&master, &managed).await);
}

#[tokio::test]
async fn chaining_keeps_transitive_tags_and_source_identity() {
    let (master, ann) = start().await;
    create_role(&master, "other", &trusting(ROLE)).await;
    let condition = json!({"Condition": {
        "StringEquals": {"aws:PrincipalTag/team": "red", "aws:SourceIdentity": "ann", "aws:PrincipalArn": OTHER_ROLE},
        "Null": {"aws:PrincipalTag/job": "true"},
    }});
    set_policy(&master, "other", &merged(allow("ssm:*"), &condition)).await;
    let tags = json!([{"Key": "team", "Value": "red"}, {"Key": "job", "Value": "1"}]);
    let first =
        assume(&master, &ann, json!({"Tags": tags, "TransitiveTagKeys": ["team"], "SourceIdentity": "ann"}))
            .await;
    let other = json!({"RoleArn": OTHER_ROLE});
    assert!(can_read(&master, &assume(&master, &first, other.clone()).await).await);
    let plain = assume(&master, &ann, json!({})).await;
    assert!(!can_read(&master, &assume(&master, &plain, other.clone()).await).await);
    for more in [
        json!({"DurationSeconds": 3601}),
        json!({"SourceIdentity": "bob"}),
        json!({"Tags": [{"Key": "TEAM", "Value": "blue"}]}),
    ] {
        assert_eq!(outcome(&master, &first, merged(other.clone(), &more)).await, "ValidationError", "{more}");
    }

    let without_tags = document(&merged(trusting(ANN), &json!({"Action": "sts:AssumeRole"})));
    master
        .ok("iam:UpdateAssumeRolePolicy", json!({"RoleName": "deploy", "PolicyDocument": without_tags}))
        .await;
    assert_eq!(outcome(&master, &ann, json!({"Tags": tags})).await, "AccessDenied");
    assert_eq!(outcome(&master, &ann, json!({"SourceIdentity": "ann"})).await, "AccessDenied");
}

#[tokio::test]
async fn recreated_role_ends_old_sessions_and_their_bearer_tokens() {
    let (master, ann) = start().await;
    let response = master.call_as(&ann, "sts:AssumeRole", input(&json!({}))).await.unwrap();
    let old = authenticate(&master, &response).unwrap();
    let requester = Requester { principal: old.clone(), access_key_id: None, source: None, is_tls: true };
    let bearer = master.operations.issue_bearer_token(&requester, "ecr", Timestamp(u64::MAX)).unwrap();
    let verify = |audience: &str| {
        master.operations.verify_bearer_token(&bearer, audience).map(|found| found.principal)
    };
    assert_eq!((verify("ecr"), verify("other")), (Some(old.clone()), None));

    master.ok("iam:DeleteRolePolicy", json!({"RoleName": "deploy", "PolicyName": "own"})).await;
    master.ok("iam:DeleteRole", json!({"RoleName": "deploy"})).await;
    create_role(&master, "deploy", &trusting(ANN)).await;
    assert_eq!((authenticate(&master, &response), verify("ecr")), (None, None));
    assert!(!can_read(&master, &old).await);
    assert!(can_read(&master, &assume(&master, &ann, json!({})).await).await);
}

#[tokio::test]
async fn recreated_user_is_not_trusted() {
    let (master, _) = start().await;
    master.ok("iam:DeleteUser", json!({"UserName": "ann"})).await;
    let namesake = master.user("ann", &[allow("*")]).await;
    assert_eq!(outcome(&master, &namesake, json!({})).await, "AccessDenied");
}

#[tokio::test]
async fn deny_on_token_issue_time_revokes_only_older_sessions() {
    let (master, ann) = start().await;
    let issued_at_ms = |session: &Principal| session.expires_at().unwrap().0 - 3_600_000;
    let old = assume(&master, &ann, json!({})).await;
    let mut new = old.clone();
    while issued_at_ms(&new) <= issued_at_ms(&old) {
        new = assume(&master, &ann, json!({})).await;
    }
    let time = jiff::Timestamp::from_millisecond(issued_at_ms(&new).try_into().unwrap()).unwrap().to_string();
    let condition = json!({"DateLessThan": {"aws:TokenIssueTime": time}});
    let deny = json!({"Effect": "Deny", "Action": "*", "Resource": "*", "Condition": condition});
    set_policy(&master, "deploy", &json!([allow("ssm:*"), deny])).await;
    assert_eq!((can_read(&master, &old).await, can_read(&master, &new).await), (false, true));
}

/// Unlike a signature's scope, the ticket of a terminal session can have any text as its access key ID.
#[tokio::test]
async fn ciphertext_of_a_parameter_is_not_a_session_token() {
    let (master, _) = start().await;
    let claims =
        json!({"role": ROLE, "session": "forged", "until": u64::MAX, "index": u64::MAX, "secret": "known"});
    master
        .ok("ssm:PutParameter", json!({"Name": "own", "Type": "SecureString", "Value": claims.to_string()}))
        .await;
    let sealed = &master.ok("ssm:GetParameter", json!({"Name": "own"})).await["Parameter"]["Value"];
    let sealed = BASE64_STANDARD.decode(sealed.as_str().unwrap()).unwrap();
    let owner = format!("resource/ssm:parameter-version/own:{:019}", 1);
    assert!(Sealer::from_secret(b"test").unwrap().open(&owner, &sealed).is_some());
    assert_eq!(master.operations.role_session(&owner, &hex::encode(sealed)), None);
}
