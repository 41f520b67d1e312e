//! `barque key`.

use super::scope::CommonArgs;
use crate::error::Error;
use crate::output::{age, table};
use barque_proto::control::v1::user_service_client::UserServiceClient;
use barque_proto::control::v1::{
    CreateAccessKeyRequest, DeleteAccessKeyRequest, SetAccessKeyStatusRequest, UserView,
};
use clap::Subcommand;

/// Manage access keys.
#[derive(Debug, Subcommand)]
pub enum Key {
    /// Create an access key for a user and print its secret, which is shown only once
    Create {
        /// User name
        user: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// List access keys
    Ls {
        /// Only the keys of this user
        user: Option<String>,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Show an access key, without its secret
    Show {
        /// Access key ID
        id: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Activate an access key
    Activate {
        /// Access key ID
        id: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Deactivate an access key without deleting it
    Deactivate {
        /// Access key ID
        id: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Delete an access key
    #[command(name = "rm")]
    Delete {
        /// Access key ID
        id: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
}

impl Key {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Create { user, scope: CommonArgs { target, output } } => {
                let mut client = UserServiceClient::new(target.connect().await?);
                let created = client
                    .create_access_key(CreateAccessKeyRequest { user, ..Default::default() })
                    .await?
                    .into_inner();
                // The output can be pasted into a shell.
                output.print(&created, |created| {
                    format!(
                        "export AWS_ACCESS_KEY_ID={}\nexport AWS_SECRET_ACCESS_KEY={}",
                        created.access_key_id, created.secret_access_key
                    )
                })?;
                eprintln!("Store the secret now. It cannot be shown again.");
                Ok(())
            }
            Self::Ls { user, scope: CommonArgs { target, output } } => {
                let mut listed = super::user::all(&target).await?;
                listed.users.retain(|candidate| user.as_ref().is_none_or(|user| candidate.name == *user));
                output.print(&listed, |listed| render_table(&listed.users))
            }
            Self::Show { id, scope: CommonArgs { target, output } } => {
                let users = super::user::all(&target).await?.users;
                let keys = users.iter().flat_map(|user| user.access_keys.iter().map(move |key| (user, key)));
                let (user, key) = crate::lookup::find("key", &id, keys, |(_, key)| key.id.clone())?;
                output.print(key, |key| {
                    render_table([&UserView { access_keys: vec![key.clone()], ..user.clone() }])
                })
            }
            Self::Activate { id, scope } => set(id, true, scope).await,
            Self::Deactivate { id, scope } => set(id, false, scope).await,
            Self::Delete { id, scope: CommonArgs { target, output } } => {
                let mut client = UserServiceClient::new(target.connect().await?);
                let request = DeleteAccessKeyRequest { access_key_id: id.clone(), ..Default::default() };
                let deleted = client.delete_access_key(request).await?.into_inner();
                output.print(&deleted, |_| format!("access key {id} is deleted"))
            }
        }
    }
}

async fn set(id: String, is_active: bool, CommonArgs { target, output }: CommonArgs) -> Result<(), Error> {
    let mut client = UserServiceClient::new(target.connect().await?);
    let request = SetAccessKeyStatusRequest { access_key_id: id.clone(), is_active, ..Default::default() };
    let set = client.set_access_key_status(request).await?.into_inner();
    output.print(&set, |_| format!("access key {id} is {}", status_label(is_active)))
}

/// Renders the access keys of these users as a table.
pub(super) fn render_table<'u>(users: impl IntoIterator<Item = &'u UserView>) -> String {
    let keys = users.into_iter().flat_map(|user| user.access_keys.iter().map(move |key| (user, key)));
    let row = |(user, key): (&UserView, &barque_proto::control::v1::AccessKeyView)| {
        vec![key.id.clone(), user.name.clone(), status_label(key.is_active).into(), age(key.created_at_ms)]
    };
    table(&["access key", "user", "status", "age"], keys.map(row))
}

fn status_label(is_active: bool) -> &'static str {
    if is_active { "active" } else { "inactive" }
}
