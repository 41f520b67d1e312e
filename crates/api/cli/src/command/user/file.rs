//! `barque user create --file` and `barque user update`.

use crate::command::identity::Identity;
use crate::document::{self, difference};
use crate::error::Error;
use crate::invoke::Invoker;
use barque_client::Channel;
use barque_proto::control::v1::user_service_client::UserServiceClient;
use barque_proto::control::v1::{ChangeUserPoliciesRequest, CreateUserRequest, UserView};
use serde_json::json;
use std::path::Path;

/// The fields that a file can change. Of inline policies, it has only the names.
const EDITABLE: [&str; 5] = ["policies", "aws_managed_policies", "groups", "permissions_boundary", "tags"];

pub(super) async fn create(channel: &Channel, name: &str, file: &Path) -> Result<(), Error> {
    let wanted: UserView = document::read(file, "/user")?;
    document::check_unset(file, "inline_policies", !wanted.inline_policies.is_empty())?;

    let request =
        CreateUserRequest { name: name.to_owned(), tags: wanted.tags.clone(), ..Default::default() };
    let created = UserServiceClient::new(channel.clone()).create_user(request).await?.into_inner();

    let applied = apply(channel, &wanted, &created.user.unwrap_or_default()).await;
    applied.map_err(|error| document::incomplete("user", name, &error))
}

pub(super) async fn update(channel: &Channel, name: &str, file: &Path) -> Result<(), Error> {
    let current = super::get(channel, name).await?.user.unwrap_or_default();
    let wanted = document::read_edit(file, "/user", &current, &EDITABLE)?;

    apply(channel, &wanted, &current).await
}

async fn apply(channel: &Channel, wanted: &UserView, current: &UserView) -> Result<(), Error> {
    let user = Identity { client: &Invoker::new(channel.clone()), kind: "User", name: &current.name };

    // The boundary comes first, so that it limits the new policies from the start.
    user.replace_boundary(&wanted.permissions_boundary, &current.permissions_boundary).await?;
    user.replace_tags(&wanted.tags, &current.tags).await?;

    if wanted.policies != current.policies {
        let request = ChangeUserPoliciesRequest {
            user: current.name.clone(),
            attached: difference(&wanted.policies, &current.policies),
            detached: difference(&current.policies, &wanted.policies),
            ..Default::default()
        };
        UserServiceClient::new(channel.clone()).change_user_policies(request).await?;
    }

    for (operation, member, items, others) in [
        ("DetachUserPolicy", "PolicyArn", &current.aws_managed_policies, &wanted.aws_managed_policies),
        ("AttachUserPolicy", "PolicyArn", &wanted.aws_managed_policies, &current.aws_managed_policies),
        ("RemoveUserFromGroup", "GroupName", &current.groups, &wanted.groups),
        ("AddUserToGroup", "GroupName", &wanted.groups, &current.groups),
    ] {
        for item in difference(items, others) {
            user.call(operation, json!({member: item})).await?;
        }
    }
    Ok(())
}
