//! The document that `barque user show` prints, and that `create --file` and `update` read.

use crate::command::identity::Identity;
use crate::document::{self, difference};
use crate::error::Error;
use crate::invoke::Invoker;
use barque_client::Channel;
use barque_proto::control::v1::user_service_client::UserServiceClient;
use barque_proto::control::v1::{ChangeUserPoliciesRequest, GetUserResponse, UserView};
use serde_json::{Map, Value, json};
use std::path::Path;

/// The member beside `user` that has the documents of the inline policies by name. `user` has only their names.
const INLINE: &str = "inline_policy_documents";
/// The fields of `user` that a file can change.
const EDITABLE: [&str; 5] = ["policies", "aws_managed_policies", "groups", "permissions_boundary", "tags"];

/// A user and the documents of its inline policies.
struct Settings {
    user: UserView,
    inline: Map<String, Value>,
}

/// Returns the document of a user.
pub(super) async fn describe(channel: &Channel, found: &GetUserResponse) -> Result<Value, Error> {
    let settings = settings(channel, found.user.clone().unwrap_or_default()).await?;

    let mut shown = document::to_value(found)?;
    shown[INLINE] = settings.inline.into();
    Ok(shown)
}

async fn settings(channel: &Channel, user: UserView) -> Result<Settings, Error> {
    let client = Invoker::new(channel.clone());
    let mut inline = Map::new();

    for name in &user.inline_policies {
        let policy =
            client.call("iam:GetUserPolicy", json!({"UserName": user.name, "PolicyName": name})).await?;
        inline.insert(name.clone(), crate::command::role::decode(&policy["PolicyDocument"]));
    }
    Ok(Settings { user, inline })
}

/// Reads a file only once, because it may be standard input.
fn read(file: &Path) -> Result<Settings, Error> {
    let shown = document::read_json(file, "/user")?;
    let user: UserView = crate::file::message(file, &shown["user"].to_string())?;

    // Without the member, an update would delete every inline policy, including those with `Deny` statements.
    if !shown[INLINE].is_object() && !user.inline_policies.is_empty() {
        return Err(document::invalid(
            file,
            format!("{INLINE} is missing; pass the output of `barque user show -o json`"),
        ));
    }
    Ok(Settings { user, inline: shown[INLINE].as_object().cloned().unwrap_or_default() })
}

pub(super) async fn create(channel: &Channel, name: &str, file: &Path) -> Result<(), Error> {
    let wanted = read(file)?;

    // Only the ARN has the path, as in `user/team/ann`.
    let path =
        wanted.user.arn.split_once(":user").and_then(|(_, rest)| rest.rsplit_once('/')).map(|(path, _)| path);
    let input = json!({"UserName": name, "Path": format!("{}/", path.unwrap_or_default())});
    Invoker::new(channel.clone()).call("iam:CreateUser", input).await?;

    let created = super::get(channel, name).await?.user.unwrap_or_default();
    let applied = apply(channel, &wanted, &Settings { user: created, inline: Map::new() }).await;
    applied.map_err(|error| document::incomplete("user", name, &error))
}

pub(super) async fn update(channel: &Channel, name: &str, file: &Path) -> Result<(), Error> {
    let wanted = read(file)?;
    let current = settings(channel, super::get(channel, name).await?.user.unwrap_or_default()).await?;
    document::check_edit(
        file,
        &document::to_value(&wanted.user)?,
        &document::to_value(&current.user)?,
        &EDITABLE,
    )?;

    apply(channel, &wanted, &current).await.map_err(|error| document::interrupted("user", name, &error))
}

async fn apply(channel: &Channel, wanted: &Settings, current: &Settings) -> Result<(), Error> {
    let user = Identity { client: &Invoker::new(channel.clone()), kind: "User", name: &current.user.name };

    let changes = async {
        for (name, policy) in
            wanted.inline.iter().filter(|(name, policy)| current.inline.get(*name) != Some(policy))
        {
            user.call("PutUserPolicy", json!({"PolicyName": name, "PolicyDocument": policy.to_string()}))
                .await?;
        }

        apply_policies(channel, &user, &wanted.user, &current.user).await?;

        // Policy names ignore case, so a policy whose name only changed in case has just been replaced.
        let is_kept = |name: &str| wanted.inline.keys().any(|kept| kept.eq_ignore_ascii_case(name));
        for name in current.inline.keys().filter(|name| !is_kept(name)) {
            user.call("DeleteUserPolicy", json!({"PolicyName": name})).await?;
        }
        Ok(())
    };
    user.within_boundary(&wanted.user.permissions_boundary, &current.user.permissions_boundary, changes).await
}

async fn apply_policies(
    channel: &Channel,
    user: &Identity<'_>,
    wanted: &UserView,
    current: &UserView,
) -> Result<(), Error> {
    let call_each = async |operation, member: &str, items: Vec<String>| {
        for item in items {
            user.call(operation, json!({member: item})).await?;
        }
        Ok::<(), Error>(())
    };
    user.replace_tags(&wanted.tags, &current.tags).await?;

    // Additions come first, because a mistyped name must not cost the user a policy with `Deny` statements.
    let [new, old] = [&wanted.aws_managed_policies, &current.aws_managed_policies];
    call_each("AddUserToGroup", "GroupName", difference(&wanted.groups, &current.groups)).await?;
    call_each("AttachUserPolicy", "PolicyArn", difference(new, old)).await?;

    if wanted.policies != current.policies {
        let request = ChangeUserPoliciesRequest {
            user: current.name.clone(),
            attached: difference(&wanted.policies, &current.policies),
            detached: difference(&current.policies, &wanted.policies),
            ..Default::default()
        };
        UserServiceClient::new(channel.clone()).change_user_policies(request).await?;
    }

    call_each("DetachUserPolicy", "PolicyArn", difference(old, new)).await?;
    call_each("RemoveUserFromGroup", "GroupName", difference(&current.groups, &wanted.groups)).await
}
