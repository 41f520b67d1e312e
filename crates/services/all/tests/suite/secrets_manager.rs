//! Secrets Manager's own rules.

use barque_model::Timestamp;
use barque_service_kit::{Code, Transaction, View};
use serde_json::{Value, json};

use crate::master::Master;

const PARTIAL_ARN: &str = "arn:aws:secretsmanager:us-east-1:000000000000:secret:";

fn token(number: usize) -> String {
    format!("{number:032}")
}

async fn create(master: &Master, name: &str, value: &str) -> Value {
    let input = json!({"Name": name, "SecretString": value, "ClientRequestToken": token(0)});
    master.ok("secretsmanager:CreateSecret", input).await["ARN"].take()
}

async fn value(master: &Master, input: Value) -> Value {
    master.ok("secretsmanager:GetSecretValue", input).await["SecretString"].take()
}

async fn error(master: &Master, operation: &str, input: Value) -> &'static str {
    master.rejected(&format!("secretsmanager:{operation}"), input).await.code.json_name()
}

#[tokio::test]
async fn finds_secret_by_name_and_by_arn_with_or_without_suffix() {
    let master = Master::start().await;
    let pem = "-----BEGIN KEY-----\n$HOME\n-----END KEY-----\n";
    create(&master, "xyz", "shorter").await;
    let arn = create(&master, "xyz-secret", pem).await;
    for id in [json!("xyz-secret"), json!(format!("{PARTIAL_ARN}xyz-secret")), arn.clone()] {
        assert_eq!(value(&master, json!({"SecretId": id})).await, pem);
    }
    assert!(!master.rows().concat().contains(&format!("{:?}", b"BEGIN KEY").replace(['[', ']'], "")));
    master
        .ok("secretsmanager:DeleteSecret", json!({"SecretId": arn, "ForceDeleteWithoutRecovery": true}))
        .await;
    create(&master, "xyz-secret", "recreated").await;
    assert_eq!(error(&master, "GetSecretValue", json!({"SecretId": arn})).await, "ResourceNotFoundException");
}

#[tokio::test]
async fn request_token_makes_writes_idempotent() {
    let master = Master::start().await;
    let arn = create(&master, "db", "one").await;
    let before = master.rows();
    assert_eq!(create(&master, "db", "one").await, arn);
    let put = |value: &str| json!({"SecretId": "db", "SecretString": value, "ClientRequestToken": token(0)});
    master.ok("secretsmanager:PutSecretValue", put("one")).await;
    assert_eq!(master.rows(), before);
    assert_eq!(error(&master, "PutSecretValue", put("two")).await, "ResourceExistsException");
    assert_eq!(error(&master, "CreateSecret", json!({"Name": "db"})).await, "ResourceExistsException");
}

#[tokio::test]
async fn moving_current_moves_previous_and_labelled_versions_are_kept() {
    let master = Master::start().await;
    create(&master, "db", "0").await;
    let pin = json!({"SecretId": "db", "VersionStage": "pinned", "MoveToVersionId": token(0)});
    master.ok("secretsmanager:UpdateSecretVersionStage", pin).await;
    for number in 1..=101 {
        let put = json!({"SecretId": "db", "SecretString": number.to_string(), "ClientRequestToken": token(number)});
        master.ok("secretsmanager:PutSecretValue", put).await;
    }
    for (stage, expected) in [("AWSCURRENT", "101"), ("AWSPREVIOUS", "100"), ("pinned", "0")] {
        assert_eq!(value(&master, json!({"SecretId": "db", "VersionStage": stage})).await, expected);
    }
    assert_eq!(value(&master, json!({"SecretId": "db", "VersionId": token(3)})).await, "3");
    let pruned = json!({"SecretId": "db", "VersionId": token(2)});
    assert_eq!(error(&master, "GetSecretValue", pruned).await, "ResourceNotFoundException");
    let mismatched = json!({"SecretId": "db", "VersionId": token(3), "VersionStage": "AWSCURRENT"});
    assert_eq!(error(&master, "GetSecretValue", mismatched).await, "InvalidRequestException");
    for (member, version) in
        [("MoveToVersionId", 3), ("RemoveFromVersionId", 101), ("RemoveFromVersionId", 3)]
    {
        let input = json!({"SecretId": "db", "VersionStage": "AWSCURRENT", member: token(version)});
        assert_eq!(error(&master, "UpdateSecretVersionStage", input).await, "InvalidParameterException");
    }
}

#[tokio::test]
async fn deleted_secret_is_restorable_until_its_window_ends() {
    let master = Master::start().await;
    create(&master, "db", "one").await;
    let id = json!({"SecretId": "db"});
    let delete = json!({"SecretId": "db", "RecoveryWindowInDays": 7});
    master.ok("secretsmanager:DeleteSecret", delete.clone()).await;
    assert!(master.ok("secretsmanager:DescribeSecret", id.clone()).await["DeletedDate"].is_number());
    assert_eq!(master.ok("secretsmanager:ListSecrets", json!({})).await["SecretList"], json!([]));
    assert_eq!(error(&master, "GetSecretValue", id.clone()).await, "InvalidRequestException");
    let reused = master.rejected("secretsmanager:CreateSecret", json!({"Name": "db"})).await;
    assert!(reused.message.contains("scheduled for deletion"), "{reused}");
    master.ok("secretsmanager:RestoreSecret", id.clone()).await;
    assert_eq!(value(&master, id).await, "one");

    master.ok("secretsmanager:DeleteSecret", delete).await;
    let replica = master.operations.replica();
    let scope = master.operations.scope();
    let purge_after = |days: u64| {
        let now = Timestamp(replica.now().0 + days * 24 * 60 * 60 * 1000);
        let mut tx =
            Transaction::new(replica.with_state(|state| View::new(state, now, scope, None)), [0; 32]);
        barque_secrets_manager::purge_expired(&mut tx, "db").unwrap();
        tx.into_command()
    };
    assert!(purge_after(6).is_none());
    let caller = barque_operations::Caller { principal: "test".to_owned() };
    master.operations.commit_transaction(&caller, purge_after(8).unwrap()).await.unwrap();
    assert!(!master.rows().concat().contains("secretsmanager:"));
}

#[tokio::test]
async fn policies_match_suffix_and_denials_do_not_reveal_it() {
    let master = Master::start().await;
    let resource = format!("{PARTIAL_ARN}db-??????");
    let user = master
        .user("ann", &[json!({"Effect": "Allow", "Action": "secretsmanager:*", "Resource": resource})])
        .await;
    let get = |name: &str| master.call_as(&user, "secretsmanager:GetSecretValue", json!({"SecretId": name}));
    assert_eq!(get("db").await.unwrap_err().code.json_name(), "ResourceNotFoundException");
    let missing = get("db-backup").await.unwrap_err();
    create(&master, "db", "one").await;
    create(&master, "db-backup", "two").await;
    assert_eq!(get("db").await.unwrap()["SecretString"], "one");
    let existing = get("db-backup").await.unwrap_err();
    assert_eq!((existing.code, existing.message), (Code::AccessDenied, missing.message));
}

#[tokio::test]
async fn batch_requires_permission_for_each_secret() {
    let master = Master::start().await;
    create(&master, "a", "one").await;
    create(&master, "b", "two").await;
    let statements = [
        json!({"Effect": "Allow", "Action": "secretsmanager:*", "Resource": "*"}),
        json!({"Effect": "Deny", "Action": "secretsmanager:GetSecretValue", "Resource": format!("{PARTIAL_ARN}b-*")}),
    ];
    let user = master.user("ann", &statements).await;
    let batch = |input: Value| master.call_as(&user, "secretsmanager:BatchGetSecretValue", input);
    let filter = |value: &str| json!({"Filters": [{"Key": "name", "Values": [value]}]});
    assert_eq!(batch(filter("!b")).await.unwrap()["SecretValues"][0]["SecretString"], "one");
    assert_eq!(batch(filter("!a")).await.unwrap_err().code, Code::AccessDenied);
    assert_eq!(batch(json!({"SecretIdList": ["a", "b"]})).await.unwrap_err().code, Code::AccessDenied);
}

#[tokio::test]
async fn resource_policy_allows_and_denies() {
    let master = Master::start().await;
    create(&master, "db", "one").await;
    let ann = master.user("ann", &[]).await;
    let bob = master.user("bob", &[json!({"Effect": "Allow", "Action": "*", "Resource": "*"})]).await;
    let statement = |effect: &str, principal: &str| json!({"Effect": effect, "Principal": {"AWS": principal}, "Action": "secretsmanager:GetSecretValue", "Resource": "*"});
    let put = |statements: Value| {
        let policy = json!({"Version": "2012-10-17", "Statement": statements}).to_string();
        json!({"SecretId": "db", "ResourcePolicy": policy, "BlockPublicPolicy": true})
    };
    assert_eq!(
        error(&master, "PutResourcePolicy", put(json!([statement("Allow", "*")]))).await,
        "PublicPolicyException"
    );
    let user = |name: &str| format!("arn:aws:iam::000000000000:user/{name}");
    let statements = json!([statement("Allow", &user("ann")), statement("Deny", &user("bob"))]);
    master.ok("secretsmanager:PutResourcePolicy", put(statements)).await;
    let get =
        |principal| master.call_as(principal, "secretsmanager:GetSecretValue", json!({"SecretId": "db"}));
    assert_eq!(get(&ann).await.unwrap()["SecretString"], "one");
    assert_eq!(get(&bob).await.unwrap_err().code, Code::AccessDenied);
}

#[tokio::test]
async fn generated_password_has_each_included_type() {
    let master = Master::start().await;
    let input = |length: u32| json!({"PasswordLength": length, "ExcludePunctuation": true, "ExcludeCharacters": "012345678"});
    let password = master.ok("secretsmanager:GetRandomPassword", input(3)).await["RandomPassword"].take();
    let mut bytes = password.as_str().unwrap().as_bytes().to_vec();
    bytes.sort_unstable();
    assert!(matches!(bytes[..], [b'9', b'A'..=b'Z', b'a'..=b'z']), "{password}");
    assert_eq!(error(&master, "GetRandomPassword", input(2)).await, "InvalidParameterException");
}
