//! `barque user`.

use super::scope::Scope;
use crate::connection::Target;
use crate::error::Error;
use crate::output::{age, facts, table, time};
use barque_proto::control::v1::users_client::UsersClient;
use barque_proto::control::v1::{
    CreateUserRequest, DeleteUserRequest, GetUserRequest, ListUsersRequest, ListUsersResponse, UserView,
};
use clap::Subcommand;

/// What to do with users.
#[derive(Debug, Subcommand)]
pub enum User {
    /// Create a user: he may do nothing until he has a policy (`barque policy attach`)
    Create {
        /// His name; an operator whose certificate has it is the same person
        name: String,
        /// Tags, which policies can ask for
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
        #[command(flatten)]
        scope: Scope,
    },
    /// List users
    Ls {
        #[command(flatten)]
        scope: Scope,
    },
    /// Show a user with his policies and access keys
    Show {
        /// His name
        name: String,
        #[command(flatten)]
        scope: Scope,
    },
    /// Delete a user with his access keys
    #[command(visible_alias = "rm")]
    Delete {
        /// His name
        name: String,
        #[command(flatten)]
        scope: Scope,
    },
}

impl User {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Create { name, tags, scope: Scope { target, output } } => {
                let tags = tags.iter().map(|text| super::tag::tag(text)).collect();
                let mut client = UsersClient::new(target.connect().await?);
                let created = client.create_user(CreateUserRequest { name, tags }).await?.into_inner();
                output.print(&created, |created| people(created.user.as_slice()))
            }
            Self::Ls { scope: Scope { target, output } } => {
                output.print(&all(&target).await?, |listed| people(&listed.users))
            }
            Self::Show { name, scope: Scope { target, output } } => {
                let mut client = UsersClient::new(target.connect().await?);
                let found = client.get_user(GetUserRequest { name, stale: false }).await?.into_inner();
                output.print(&found, |found| found.user.as_ref().map(show).unwrap_or_default())
            }
            Self::Delete { name, scope: Scope { target, output } } => {
                let mut client = UsersClient::new(target.connect().await?);
                let gone = client.delete_user(DeleteUserRequest { name: name.clone() }).await?.into_inner();
                output.print(&gone, |_| format!("user {name} is deleted"))
            }
        }
    }
}

/// Every user.
pub(super) async fn all(target: &Target) -> Result<ListUsersResponse, Error> {
    let mut client = UsersClient::new(target.connect().await?);
    let mut all = ListUsersResponse::default();
    loop {
        let request =
            ListUsersRequest { page_token: all.next_page_token.clone(), ..ListUsersRequest::default() };
        let page = client.list_users(request).await?.into_inner();
        all.users.extend(page.users);
        all.next_page_token = page.next_page_token;
        if all.next_page_token.is_empty() {
            return Ok(all);
        }
    }
}

/// Users as a table; after a change of one, how he is then.
pub(super) fn people(users: &[UserView]) -> String {
    let row = |user: &UserView| {
        let keys = user.access_keys.iter().filter(|key| key.is_active).count();
        vec![user.name.clone(), rights(user), keys.to_string(), age(user.created_at_ms)]
    };
    table(&["user", "policies", "active keys", "age"], users.iter().map(row))
}

fn rights(user: &UserView) -> String {
    if user.policies.is_empty() { "none".into() } else { user.policies.join(", ") }
}

fn show(user: &UserView) -> String {
    let as_operator =
        if user.is_limited { "what his policies allow" } else { "everything: he never had a policy" };
    let tags: Vec<String> = user.tags.iter().map(|tag| format!("{}={}", tag.key, tag.value)).collect();
    let about = facts(&[
        ("name", user.name.clone()),
        ("arn", user.arn.clone()),
        ("created", time(user.created_at_ms)),
        ("policies", rights(user)),
        ("may, as operator", as_operator.into()),
        ("tags", tags.join(" ")),
    ]);
    format!("{about}\n{}", super::key::people([user]))
}
