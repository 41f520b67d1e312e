//! `barque policy`.

use super::scope::CommonArgs;
use crate::error::Error;
use crate::output::{age, key_values, table, time};
use barque_proto::control::v1::policy_service_client::PolicyServiceClient;
use barque_proto::control::v1::user_service_client::UserServiceClient;
use barque_proto::control::v1::{
    ChangeUserPoliciesRequest, DeletePolicyRequest, GetPolicyRequest, GetPolicyResponse, ListPoliciesRequest,
    PutPolicyRequest,
};
use barque_proto::types::v1;
use clap::Subcommand;
use std::path::PathBuf;

/// Manage policies.
#[derive(Debug, Subcommand)]
pub enum Policy {
    /// Create or replace a policy from an IAM JSON document
    Put {
        /// Policy name
        name: String,
        /// Policy document file, or - for standard input
        file: PathBuf,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// List policies
    Ls {
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Show a policy and the users it is attached to
    Show {
        /// Policy name
        name: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Attach policies to a user, who may then do what any policy allows and none denies
    Attach {
        /// User name
        user: String,
        /// Policy names
        #[arg(required = true, value_name = "POLICY")]
        policies: Vec<String>,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Detach policies from a user
    Detach {
        /// User name
        user: String,
        /// Policy names
        #[arg(required = true, value_name = "POLICY")]
        policies: Vec<String>,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Delete a policy that is not attached to any user, group or role
    #[command(name = "rm")]
    Delete {
        /// Policy name
        name: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
}

impl Policy {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Put { name, file, scope: CommonArgs { target, output } } => {
                let document = crate::file::member(&file, "/policy/document")?;
                let mut client = PolicyServiceClient::new(target.connect().await?);
                let put = client
                    .put_policy(PutPolicyRequest { name, document, ..Default::default() })
                    .await?
                    .into_inner();
                output.print(&put, |put| render_table(put.policy.as_slice()))
            }
            Self::Ls { scope } => list(scope).await,
            Self::Show { name, scope: CommonArgs { target, output } } => {
                let mut client = PolicyServiceClient::new(target.connect().await?);
                let found = client.get_policy(GetPolicyRequest { name, stale: false }).await?.into_inner();
                output.print(&found, render_details)
            }
            Self::Attach { user, policies, scope } => {
                let request = ChangeUserPoliciesRequest {
                    user,
                    attached: policies,
                    detached: Vec::new(),
                    ..Default::default()
                };
                change(request, scope).await
            }
            Self::Detach { user, policies, scope } => {
                let request = ChangeUserPoliciesRequest {
                    user,
                    attached: Vec::new(),
                    detached: policies,
                    ..Default::default()
                };
                change(request, scope).await
            }
            Self::Delete { name, scope: CommonArgs { target, output } } => {
                let mut client = PolicyServiceClient::new(target.connect().await?);
                let request = DeletePolicyRequest { name: name.clone(), ..Default::default() };
                let deleted = client.delete_policy(request).await?.into_inner();
                output.print(&deleted, |_| format!("policy {name} is deleted"))
            }
        }
    }
}

async fn change(
    request: ChangeUserPoliciesRequest,
    CommonArgs { target, output }: CommonArgs,
) -> Result<(), Error> {
    let mut client = UserServiceClient::new(target.connect().await?);
    let changed = client.change_user_policies(request).await?.into_inner();
    output.print(&changed, |changed| super::user::render_table(changed.user.as_slice()))
}

async fn list(CommonArgs { target, output }: CommonArgs) -> Result<(), Error> {
    let all = target.connect().await?.list(ListPoliciesRequest::default()).await?;
    output.print(&all, |all| render_table(&all.policies))
}

fn render_table(policies: &[v1::Policy]) -> String {
    let row =
        |policy: &v1::Policy| vec![policy.name.clone(), age(policy.created_at_ms), age(policy.updated_at_ms)];
    table(&["policy", "age", "changed"], policies.iter().map(row))
}

fn render_details(found: &GetPolicyResponse) -> String {
    let Some(policy) = &found.policy else { return String::new() };
    let header = key_values(&[
        ("name", policy.name.clone()),
        ("created", time(policy.created_at_ms)),
        ("changed", time(policy.updated_at_ms)),
        ("users", found.users.join(", ")),
    ]);
    format!("{header}\n{}", policy.document)
}
