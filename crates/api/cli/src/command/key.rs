//! `barque key`.

use super::scope::Scope;
use crate::error::Error;
use crate::output::{age, table};
use barque_proto::control::v1::users_client::UsersClient;
use barque_proto::control::v1::{
    CreateAccessKeyRequest, DeleteAccessKeyRequest, SetAccessKeyStatusRequest, UserView,
};
use clap::Subcommand;

/// What to do with access keys.
#[derive(Debug, Subcommand)]
pub enum Key {
    /// Make an access key for a user, and print its secret this once
    Create {
        /// The user
        user: String,
        #[command(flatten)]
        scope: Scope,
    },
    /// List access keys
    Ls {
        /// Only those of this user
        user: Option<String>,
        #[command(flatten)]
        scope: Scope,
    },
    /// Let an access key be used again
    Activate {
        /// Its id
        id: String,
        #[command(flatten)]
        scope: Scope,
    },
    /// Let an access key not be used for now
    Deactivate {
        /// Its id
        id: String,
        #[command(flatten)]
        scope: Scope,
    },
    /// Delete an access key
    #[command(visible_alias = "rm")]
    Delete {
        /// Its id
        id: String,
        #[command(flatten)]
        scope: Scope,
    },
}

impl Key {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Create { user, scope: Scope { target, output } } => {
                let mut client = UsersClient::new(target.connect().await?);
                let made = client.create_access_key(CreateAccessKeyRequest { user }).await?.into_inner();
                // For a shell: what is printed can be pasted.
                output.print(&made, |made| {
                    format!(
                        "export AWS_ACCESS_KEY_ID={}\nexport AWS_SECRET_ACCESS_KEY={}",
                        made.access_key_id, made.secret_access_key
                    )
                })?;
                eprintln!("Nobody can show the secret again: keep it.");
                Ok(())
            }
            Self::Ls { user, scope: Scope { target, output } } => {
                let mut listed = super::user::all(&target).await?;
                listed.users.retain(|known| user.as_ref().is_none_or(|user| known.name == *user));
                output.print(&listed, |listed| people(&listed.users))
            }
            Self::Activate { id, scope } => set(id, true, scope).await,
            Self::Deactivate { id, scope } => set(id, false, scope).await,
            Self::Delete { id, scope: Scope { target, output } } => {
                let mut client = UsersClient::new(target.connect().await?);
                let request = DeleteAccessKeyRequest { access_key_id: id.clone() };
                let gone = client.delete_access_key(request).await?.into_inner();
                output.print(&gone, |_| format!("access key {id} is deleted"))
            }
        }
    }
}

async fn set(id: String, is_active: bool, Scope { target, output }: Scope) -> Result<(), Error> {
    let mut client = UsersClient::new(target.connect().await?);
    let request = SetAccessKeyStatusRequest { access_key_id: id.clone(), is_active };
    let set = client.set_access_key_status(request).await?.into_inner();
    output.print(&set, |_| format!("access key {id} is {}", word(is_active)))
}

/// The keys of these users.
pub(super) fn people<'u>(users: impl IntoIterator<Item = &'u UserView>) -> String {
    let keys = users.into_iter().flat_map(|user| user.access_keys.iter().map(move |key| (user, key)));
    let row = |(user, key): (&UserView, &barque_proto::control::v1::AccessKeyView)| {
        vec![key.id.clone(), user.name.clone(), word(key.is_active).into(), age(key.created_at_ms)]
    };
    table(&["access key", "user", "status", "age"], keys.map(row))
}

fn word(is_active: bool) -> &'static str {
    if is_active { "active" } else { "inactive" }
}
