//! `barque user`.

mod file;

use super::scope::CommonArgs;
use crate::connection::Target;
use crate::document::Edit;
use crate::error::Error;
use crate::output::{age, key_values, print, table, time};
use barque_client::Channel;
use barque_proto::control::v1::user_service_client::UserServiceClient;
use barque_proto::control::v1::{
    CreateUserRequest, DeleteUserRequest, GetUserRequest, GetUserResponse, ListUsersRequest,
    ListUsersResponse, UserView,
};
use clap::Subcommand;
use std::path::PathBuf;

/// Manage users.
#[derive(Debug, Subcommand)]
pub enum User {
    /// Create a user, who has no permissions until a policy is attached (`barque policy attach`)
    Create {
        /// User name; an operator certificate with this name acts as this user
        name: String,
        /// Tag that policy conditions can refer to; may be repeated
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
        /// Take the settings from the output of `barque user show -o json`; - is standard input
        #[arg(long, conflicts_with = "tags")]
        file: Option<PathBuf>,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// List users
    Ls {
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Show a user with its policies and access keys
    Show {
        /// User name
        name: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Change a user's policies, groups, permissions boundary and tags
    Update {
        /// User name
        name: String,
        #[command(flatten)]
        edit: Edit,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Delete a user and its access keys
    #[command(name = "rm")]
    Delete {
        /// User name
        name: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
}

impl User {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Create { name, file: Some(file), scope, .. } => {
                file::create(&scope.target.connect().await?, &name, &file).await?;
                show(&name, scope).await
            }
            Self::Update { name, edit, scope } => {
                file::update(&scope.target.connect().await?, &name, &edit.file).await?;
                show(&name, scope).await
            }
            Self::Create { name, tags, file: None, scope: CommonArgs { target, output } } => {
                let tags = tags.iter().map(|text| super::tag::tag(text)).collect();
                let mut client = UserServiceClient::new(target.connect().await?);
                let created = client
                    .create_user(CreateUserRequest { name, tags, ..Default::default() })
                    .await?
                    .into_inner();
                output.print(&created, |created| render_table(created.user.as_slice()))
            }
            Self::Ls { scope: CommonArgs { target, output } } => {
                output.print(&all(&target).await?, |listed| render_table(&listed.users))
            }
            Self::Show { name, scope } => show(&name, scope).await,
            Self::Delete { name, scope: CommonArgs { target, output } } => {
                let mut client = UserServiceClient::new(target.connect().await?);
                let deleted = client
                    .delete_user(DeleteUserRequest { name: name.clone(), ..Default::default() })
                    .await?
                    .into_inner();
                output.print(&deleted, |_| format!("user {name} is deleted"))
            }
        }
    }
}

async fn get(channel: &Channel, name: &str) -> Result<GetUserResponse, Error> {
    let request = GetUserRequest { name: name.to_owned(), stale: false };
    Ok(UserServiceClient::new(channel.clone()).get_user(request).await?.into_inner())
}

async fn show(name: &str, CommonArgs { target, output }: CommonArgs) -> Result<(), Error> {
    let channel = target.connect().await?;
    let found = get(&channel, name).await?;

    if output.is_json() {
        return print(&format!("{:#}", file::describe(&channel, &found).await?));
    }
    print(&found.user.as_ref().map(render_details).unwrap_or_default())
}

/// Lists all users.
pub(super) async fn all(target: &Target) -> Result<ListUsersResponse, Error> {
    Ok(target.connect().await?.list(ListUsersRequest::default()).await?)
}

/// Renders users as a table.
pub(super) fn render_table(users: &[UserView]) -> String {
    let row = |user: &UserView| {
        let keys = user.access_keys.iter().filter(|key| key.is_active).count();
        vec![user.name.clone(), policy_list(user), keys.to_string(), age(user.created_at_ms)]
    };
    table(&["user", "policies", "active keys", "age"], users.iter().map(row))
}

fn policy_list(user: &UserView) -> String {
    let managed = user.policies.iter().chain(&user.aws_managed_policies).cloned();
    let inline = user.inline_policies.iter().map(|name| format!("{name} (inline)"));
    let groups = user.groups.iter().map(|name| format!("{name} (group)"));
    let boundary = Some(&user.permissions_boundary).filter(|arn| !arn.is_empty());
    let boundary = boundary.map(|arn| format!("{arn} (boundary)"));
    let all: Vec<String> = managed.chain(inline).chain(groups).chain(boundary).collect();
    if all.is_empty() { "none".into() } else { all.join(", ") }
}

fn render_details(user: &UserView) -> String {
    let tags: Vec<String> = user.tags.iter().map(|tag| format!("{}={}", tag.key, tag.value)).collect();
    let header = key_values(&[
        ("name", user.name.clone()),
        ("arn", user.arn.clone()),
        ("created", time(user.created_at_ms)),
        ("policies", policy_list(user)),
        ("tags", tags.join(" ")),
    ]);
    format!("{header}\n{}", super::key::render_table([user]))
}
