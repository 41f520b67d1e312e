//! IAM's users, groups and access keys, through the AWS API and the native API.

use barque_model::{Timestamp, UserName};
use barque_operations::access::Principal;
use barque_operations::{Caller, Consistency, ErrorKind, Page};
use serde_json::{Value, json};

use crate::master::Master;

pub(crate) fn root() -> Caller {
    Caller { principal: "root".to_owned() }
}

pub(crate) fn user(name: &str) -> Principal {
    Principal::User(UserName::new(name).unwrap())
}

pub(crate) fn allow(action: &str) -> String {
    let statement = json!({"Effect": "Allow", "Action": action, "Resource": "*"});
    json!({"Version": "2012-10-17", "Statement": [statement]}).to_string()
}

async fn error_of(master: &Master, action: &str, input: Value) -> &'static str {
    master.rejected(action, input).await.code.json_name()
}

/// Returns whether a principal may call an action that takes no input.
pub(crate) async fn is_allowed(master: &Master, principal: &Principal, action: &str) -> bool {
    let result = master.call_as(principal, action, json!({})).await;
    result.inspect_err(|error| assert_eq!(error.code.json_name(), "AccessDeniedException", "{error}")).is_ok()
}

async fn create_key(master: &Master, user: &str) -> (String, String) {
    let key = &master.ok("iam:CreateAccessKey", json!({"UserName": user})).await["AccessKey"];
    (key["AccessKeyId"].as_str().unwrap().to_owned(), key["SecretAccessKey"].as_str().unwrap().to_owned())
}

fn revoked(master: &Master) -> Vec<String> {
    master.operations.replica().with_state(|state| state.revocations().keys().cloned().collect())
}

#[tokio::test]
async fn access_key_signs_only_while_active() {
    let master = Master::start().await;
    master.ok("iam:CreateUser", json!({"UserName": "ann"})).await;
    let (id, secret) = create_key(&master, "ann").await;
    let resolved =
        || master.operations.access_key_secret(&id).map(|(user, secret)| (user.to_string(), secret));
    assert_eq!(resolved(), Some(("ann".to_owned(), secret.clone())));
    let listed = master.ok("iam:ListAccessKeys", json!({"UserName": "ann"})).await.to_string();
    assert!(listed.contains(&id) && !listed.contains(&secret), "{listed}");
    let plaintext = format!("{:?}", secret.as_bytes());
    assert!(!master.rows().concat().contains(plaintext.trim_matches(['[', ']'])));
    for status in ["Inactive", "Active"] {
        master
            .ok("iam:UpdateAccessKey", json!({"UserName": "ann", "AccessKeyId": id, "Status": status}))
            .await;
        assert_eq!(resolved().is_some(), status == "Active");
    }
    create_key(&master, "ann").await;
    assert_eq!(error_of(&master, "iam:CreateAccessKey", json!({"UserName": "ann"})).await, "LimitExceeded");
    master.ok("iam:DeleteAccessKey", json!({"UserName": "ann", "AccessKeyId": id})).await;
    assert_eq!(resolved(), None);
}

#[tokio::test]
async fn user_manages_only_own_keys() {
    let master = Master::start().await;
    let own = "arn:aws:iam::000000000000:user/${aws:username}";
    let ann =
        master.user("ann", &[json!({"Effect": "Allow", "Action": "iam:*AccessKey*", "Resource": own})]).await;
    master.user("bob", &[]).await;
    let (id, _) = create_key(&master, "bob").await;
    let created = master.call_as(&ann, "iam:CreateAccessKey", json!({})).await.unwrap();
    assert_eq!(created["AccessKey"]["UserName"], "ann");
    for (input, code) in [
        (json!({"AccessKeyId": id}), "NoSuchEntity"),
        (json!({"AccessKeyId": id, "UserName": "ann"}), "NoSuchEntity"),
        (json!({"AccessKeyId": id, "UserName": "bob"}), "AccessDeniedException"),
    ] {
        let error = master.call_as(&ann, "iam:DeleteAccessKey", input).await.unwrap_err();
        assert_eq!(error.code.json_name(), code);
    }
    assert!(master.operations.access_key_secret(&id).is_some());
    assert!(master.rejected("iam:CreateAccessKey", json!({})).await.message.contains("userName"));
}

#[tokio::test]
async fn group_policies_apply_to_members_and_their_certificates() {
    let master = Master::start().await;
    master.ok("iam:CreateUser", json!({"UserName": "ann"})).await;
    master.ok("iam:CreateGroup", json!({"GroupName": "readers"})).await;
    let policy =
        json!({"GroupName": "readers", "PolicyName": "list", "PolicyDocument": allow("iam:ListUsers")});
    master.ok("iam:PutGroupPolicy", policy).await;
    let ann = user("ann");
    let operator = Principal::Operator("ann".to_owned(), Timestamp(0));
    assert!(!is_allowed(&master, &ann, "iam:ListUsers").await);
    assert!(!is_allowed(&master, &operator, "iam:ListUsers").await);

    master.ok("iam:AddUserToGroup", json!({"GroupName": "readers", "UserName": "ann"})).await;
    master.ok("iam:UpdateGroup", json!({"GroupName": "readers", "NewGroupName": "Auditors"})).await;
    let group = master.ok("iam:GetGroup", json!({"GroupName": "auditors"})).await;
    assert_eq!(group["Users"][0]["UserName"], "ann");
    for principal in [&ann, &operator] {
        assert!(is_allowed(&master, principal, "iam:ListUsers").await);
        assert!(!is_allowed(&master, principal, "iam:ListGroups").await);
    }

    master.ok("iam:RemoveUserFromGroup", json!({"GroupName": "auditors", "UserName": "ann"})).await;
    for principal in [&ann, &operator] {
        assert!(!is_allowed(&master, principal, "iam:ListUsers").await);
    }
}

#[tokio::test]
async fn delete_conflicts_until_dependents_are_removed() {
    let master = Master::start().await;
    master.user("ann", &[json!({"Effect": "Allow", "Action": "ecs:*", "Resource": "*"})]).await;
    master.ok("iam:CreateGroup", json!({"GroupName": "staff"})).await;
    let membership = json!({"GroupName": "staff", "UserName": "ann"});
    master.ok("iam:AddUserToGroup", membership.clone()).await;
    let (id, _) = create_key(&master, "ann").await;
    assert_eq!(error_of(&master, "iam:DeleteGroup", json!({"GroupName": "staff"})).await, "DeleteConflict");
    for (action, input) in [
        (
            "iam:DetachUserPolicy",
            json!({"UserName": "ann", "PolicyArn": "arn:aws:iam::000000000000:policy/ann"}),
        ),
        ("iam:RemoveUserFromGroup", membership),
        ("iam:DeleteAccessKey", json!({"UserName": "ann", "AccessKeyId": id})),
    ] {
        assert_eq!(error_of(&master, "iam:DeleteUser", json!({"UserName": "ann"})).await, "DeleteConflict");
        master.ok(action, input).await;
    }
    assert_eq!(revoked(&master), [""; 0]);
    master.ok("iam:DeleteUser", json!({"UserName": "ann"})).await;
    assert_eq!(revoked(&master), ["operator/ann"]);
    assert_eq!(error_of(&master, "iam:GetUser", json!({"UserName": "ann"})).await, "NoSuchEntity");
}

#[tokio::test]
async fn rename_keeps_keys_and_policies_and_revokes_old_certificate() {
    let master = Master::start().await;
    master.user("ann", &[json!({"Effect": "Allow", "Action": "iam:ListUsers", "Resource": "*"})]).await;
    master.user("bob", &[]).await;
    let (id, secret) = create_key(&master, "ann").await;
    let before = master.ok("iam:GetUser", json!({"UserName": "ann"})).await;
    let taken = json!({"UserName": "ann", "NewUserName": "BOB"});
    assert_eq!(error_of(&master, "iam:UpdateUser", taken).await, "EntityAlreadyExists");
    master.ok("iam:UpdateUser", json!({"UserName": "ann", "NewPath": "/staff/"})).await;
    assert_eq!(revoked(&master), [""; 0]);
    master.ok("iam:UpdateUser", json!({"UserName": "ann", "NewUserName": "Anna"})).await;
    assert_eq!(revoked(&master), ["operator/ann"]);
    let after = master.ok("iam:GetUser", json!({"UserName": "anna"})).await;
    assert_eq!(after["User"]["UserId"], before["User"]["UserId"]);
    assert_eq!(after["User"]["Arn"], "arn:aws:iam::000000000000:user/staff/Anna");
    assert_eq!(master.operations.access_key_secret(&id), Some((UserName::new("Anna").unwrap(), secret)));
    assert!(is_allowed(&master, &user("Anna"), "iam:ListUsers").await);
}

#[tokio::test]
async fn native_api_shows_and_deletes_iam_user() {
    let master = Master::start().await;
    let operations = &master.operations;
    let managed = "arn:aws:iam::aws:policy/AdministratorAccess";
    master
        .ok("iam:CreateUser", json!({"UserName": "ann", "Path": "/staff/", "PermissionsBoundary": managed}))
        .await;
    master.ok("iam:AttachUserPolicy", json!({"UserName": "ann", "PolicyArn": managed})).await;
    master
        .ok(
            "iam:PutUserPolicy",
            json!({"UserName": "ann", "PolicyName": "own", "PolicyDocument": allow("ecs:*")}),
        )
        .await;
    master.ok("iam:CreateGroup", json!({"GroupName": "staff"})).await;
    master.ok("iam:AddUserToGroup", json!({"GroupName": "staff", "UserName": "ann"})).await;
    let key = operations.create_access_key(&root(), "ann").await.unwrap();
    assert_eq!(operations.access_key_secret(&key.id), Some((key.user, key.secret)));
    assert_eq!(
        operations.create_user(&root(), "ANN", Vec::new()).await.unwrap_err().kind,
        ErrorKind::Conflict
    );

    let listed = operations.list_users(&Page::default(), Consistency::Linearizable).await.unwrap().items;
    let [ann] = listed.as_slice() else { panic!("{listed:?}") };
    assert_eq!(ann.arn, "arn:aws:iam::000000000000:user/staff/ann");
    assert_eq!(
        [&ann.aws_managed_policies, &ann.inline_policies, &ann.groups],
        [&[managed], &["own"], &["staff"]]
    );
    assert_eq!((ann.permissions_boundary.as_str(), &ann.user.access_keys[0].id), (managed, &key.id));

    operations.delete_user(&root(), "ann").await.unwrap();
    assert_eq!(operations.access_key_secret(&key.id), None);
    assert_eq!(revoked(&master), ["operator/ann"]);
    master.ok("iam:DeleteGroup", json!({"GroupName": "staff"})).await;
}

#[tokio::test]
async fn native_put_policy_rotates_versions() {
    let master = Master::start().await;
    let operations = &master.operations;
    let arn = "arn:aws:iam::000000000000:policy/deploy";
    let ann = master.user("ann", &[]).await;
    for number in 1..=6 {
        operations.put_policy(&root(), "deploy", &allow(&format!("ecs:Action{number}"))).await.unwrap();
    }
    operations.change_user_policies(&root(), "ann", &["deploy".to_owned()], &[]).await.unwrap();
    assert!(!is_allowed(&master, &ann, "iam:ListUsers").await);
    operations.put_policy(&root(), "deploy", &allow("iam:ListUsers")).await.unwrap();
    assert!(is_allowed(&master, &ann, "iam:ListUsers").await);
    let versions = master.ok("iam:ListPolicyVersions", json!({"PolicyArn": arn})).await;
    assert_eq!(versions["Versions"].as_array().unwrap().len(), 5);
    assert_eq!(
        master.ok("iam:GetPolicy", json!({"PolicyArn": arn})).await["Policy"]["DefaultVersionId"],
        "v7"
    );

    master.ok("iam:CreateGroup", json!({"GroupName": "staff"})).await;
    let attachment = json!({"GroupName": "staff", "PolicyArn": arn});
    master.ok("iam:AttachGroupPolicy", attachment.clone()).await;
    assert!(operations.delete_policy(&root(), "deploy").await.unwrap_err().message.contains("ann"));
    operations.change_user_policies(&root(), "ann", &[], &["deploy".to_owned()]).await.unwrap();
    assert!(operations.delete_policy(&root(), "deploy").await.unwrap_err().message.contains("staff"));
    master.ok("iam:DetachGroupPolicy", attachment).await;
    operations.delete_policy(&root(), "deploy").await.unwrap();
}
