//! `barque policy`.

use super::scope::Scope;
use crate::error::Error;
use crate::output::{age, facts, table, time};
use barque_proto::control::v1::policies_client::PoliciesClient;
use barque_proto::control::v1::users_client::UsersClient;
use barque_proto::control::v1::{
    ChangeUserPoliciesRequest, DeletePolicyRequest, GetPolicyRequest, GetPolicyResponse, ListPoliciesRequest,
    ListPoliciesResponse, PutPolicyRequest,
};
use barque_proto::types::v1;
use clap::Subcommand;
use std::path::PathBuf;

/// What to do with policies.
#[derive(Debug, Subcommand)]
pub enum Policy {
    /// Put a policy document (JSON, as IAM has it) under a name
    Put {
        /// The name
        name: String,
        /// The document's file; - is standard input
        file: PathBuf,
        #[command(flatten)]
        scope: Scope,
    },
    /// List policies
    Ls {
        #[command(flatten)]
        scope: Scope,
    },
    /// Show a policy, and who has it
    Show {
        /// Its name
        name: String,
        #[command(flatten)]
        scope: Scope,
    },
    /// Give a user policies: he may do what any of them allows and none denies
    Attach {
        /// The user
        user: String,
        /// Names of policies
        #[arg(required = true, value_name = "POLICY")]
        policies: Vec<String>,
        #[command(flatten)]
        scope: Scope,
    },
    /// Take policies from a user
    Detach {
        /// The user
        user: String,
        /// Names of policies
        #[arg(required = true, value_name = "POLICY")]
        policies: Vec<String>,
        #[command(flatten)]
        scope: Scope,
    },
    /// Delete a policy that no user has
    #[command(visible_alias = "rm")]
    Delete {
        /// Its name
        name: String,
        #[command(flatten)]
        scope: Scope,
    },
}

impl Policy {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Put { name, file, scope: Scope { target, output } } => {
                let document = crate::file::text(&file)?;
                let mut client = PoliciesClient::new(target.connect().await?);
                let put = client.put_policy(PutPolicyRequest { name, document }).await?.into_inner();
                output.print(&put, |put| people(put.policy.as_slice()))
            }
            Self::Ls { scope } => list(scope).await,
            Self::Show { name, scope: Scope { target, output } } => {
                let mut client = PoliciesClient::new(target.connect().await?);
                let found = client.get_policy(GetPolicyRequest { name, stale: false }).await?.into_inner();
                output.print(&found, show)
            }
            Self::Attach { user, policies, scope } => {
                let request = ChangeUserPoliciesRequest { user, attached: policies, detached: Vec::new() };
                change(request, scope).await
            }
            Self::Detach { user, policies, scope } => {
                let request = ChangeUserPoliciesRequest { user, attached: Vec::new(), detached: policies };
                change(request, scope).await
            }
            Self::Delete { name, scope: Scope { target, output } } => {
                let mut client = PoliciesClient::new(target.connect().await?);
                let request = DeletePolicyRequest { name: name.clone() };
                let gone = client.delete_policy(request).await?.into_inner();
                output.print(&gone, |_| format!("policy {name} is deleted"))
            }
        }
    }
}

async fn change(request: ChangeUserPoliciesRequest, Scope { target, output }: Scope) -> Result<(), Error> {
    let mut client = UsersClient::new(target.connect().await?);
    let changed = client.change_user_policies(request).await?.into_inner();
    output.print(&changed, |changed| super::user::people(changed.user.as_slice()))
}

async fn list(Scope { target, output }: Scope) -> Result<(), Error> {
    let mut client = PoliciesClient::new(target.connect().await?);
    let mut all = ListPoliciesResponse::default();
    loop {
        let request =
            ListPoliciesRequest { page_token: all.next_page_token.clone(), ..ListPoliciesRequest::default() };
        let page = client.list_policies(request).await?.into_inner();
        all.policies.extend(page.policies);
        all.next_page_token = page.next_page_token;
        if all.next_page_token.is_empty() {
            return output.print(&all, |all| people(&all.policies));
        }
    }
}

fn people(policies: &[v1::Policy]) -> String {
    let row =
        |policy: &v1::Policy| vec![policy.name.clone(), age(policy.created_at_ms), age(policy.updated_at_ms)];
    table(&["policy", "age", "changed"], policies.iter().map(row))
}

fn show(found: &GetPolicyResponse) -> String {
    let Some(policy) = &found.policy else { return String::new() };
    let about = facts(&[
        ("name", policy.name.clone()),
        ("created", time(policy.created_at_ms)),
        ("changed", time(policy.updated_at_ms)),
        ("users", found.users.join(", ")),
    ]);
    format!("{about}\n{}", policy.document)
}
