//! `barque user create --file` and `barque user update`.

use crate::command::identity::Identity;
use crate::document::{self, difference};
use crate::error::Error;
use crate::invoke::Invoker;
use barque_client::Channel;
use barque_proto::control::v1::user_service_client::UserServiceClient;
use barque_proto::control::v1::{ChangeUserPoliciesRequest, UserView};
use serde_json::json;
use std::path::Path;

/// The fields that a file can change. Of inline policies, it has only the names.
const EDITABLE: [&str; 5] = ["policies", "aws_managed_policies", "groups", "permissions_boundary", "tags"];

pub(super) async fn create(channel: &Channel, name: &str, file: &Path) -> Result<(), Error> {
    let wanted: UserView = document::read(file, "/user")?;
    document::check_unset(file, "inline_policies", !wanted.inline_policies.is_empty())?;

    // Only the ARN has the path, as in `user/team/ann`.
    let path =
        wanted.arn.split_once(":user").and_then(|(_, rest)| rest.rsplit_once('/')).map(|(path, _)| path);
    let input = json!({"UserName": name, "Path": format!("{}/", path.unwrap_or_default())});
    Invoker::new(channel.clone()).call("iam:CreateUser", input).await?;

    let created = super::get(channel, name).await?.user.unwrap_or_default();
    let applied = apply(channel, &wanted, &created).await;
    applied.map_err(|error| document::incomplete("user", name, &error))
}

pub(super) async fn update(channel: &Channel, name: &str, file: &Path) -> Result<(), Error> {
    let current = super::get(channel, name).await?.user.unwrap_or_default();
    let wanted = document::read_edit(file, "/user", &current, &EDITABLE)?;

    apply(channel, &wanted, &current).await.map_err(|error| document::interrupted("user", name, &error))
}

async fn apply(channel: &Channel, wanted: &UserView, current: &UserView) -> Result<(), Error> {
    let user = Identity { client: &Invoker::new(channel.clone()), kind: "User", name: &current.name };

    let changes = apply_policies(channel, &user, wanted, current);
    user.within_boundary(&wanted.permissions_boundary, &current.permissions_boundary, changes).await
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
