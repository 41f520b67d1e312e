//! `barque role`.

mod file;
mod grant;

use super::scope::CommonArgs;
use crate::document::Edit;
use crate::error::Error;
use crate::invoke::{Invoker, error_code, print_document, text, timestamp_ms};
use crate::output::{age, key_values, table, time};
use barque_client::Channel;
use barque_client::image::{EXECUTION_ROLE, create_execution_role};
use clap::{Subcommand, ValueEnum};
use grant::{Grant, GrantArgs};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use std::path::PathBuf;

/// Manage IAM roles.
#[derive(Debug, Subcommand)]
pub enum Role {
    /// Create a role and print its ARN
    Create {
        /// Role name
        name: String,
        /// What assumes the role, which determines its trust policy and initial permissions
        #[arg(long = "for", value_enum, default_value_t = Purpose::Task)]
        purpose: Purpose,
        /// Trust policy file, or - for standard input, instead of --for
        #[arg(long, value_name = "FILE", conflicts_with = "purpose")]
        trust: Option<PathBuf>,
        /// Take the settings from the output of `barque role show -o json`; - is standard input
        #[arg(long, conflicts_with = "trust")]
        file: Option<PathBuf>,
        #[command(flatten)]
        grants: GrantArgs,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Change a role's trust policy, policies, settings and tags
    Update {
        /// Role name
        name: String,
        #[command(flatten)]
        edit: Edit,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Add permissions to a role. They also apply to running tasks
    #[command(visible_alias = "attach")]
    Grant {
        /// Role name
        name: String,
        #[command(flatten)]
        grants: GrantArgs,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Remove policies from a role
    #[command(visible_alias = "detach")]
    Revoke {
        /// Role name
        name: String,
        /// Names of managed or inline policies, as `barque role show` prints them
        #[arg(required = true, value_name = "POLICY")]
        policies: Vec<String>,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// List roles
    Ls {
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Show a role and its policies
    Show {
        /// Role name
        name: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Delete a role, its inline policies and the instance profile of its name. Tasks lose its permissions
    #[command(name = "rm")]
    Delete {
        /// Role name
        name: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
}

/// What assumes a role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Purpose {
    /// The containers of a task; the role has no initial permissions
    Task,
    /// The agent when it starts a task; the role may pull images and write logs
    Execution,
    /// A container instance; also creates an instance profile of the same name
    Instance,
}

impl Purpose {
    fn trust_policy(self) -> String {
        let service = if self == Self::Instance { "ec2.amazonaws.com" } else { "ecs-tasks.amazonaws.com" };
        let statement =
            json!({"Effect": "Allow", "Principal": {"Service": service}, "Action": "sts:AssumeRole"});
        json!({"Version": "2012-10-17", "Statement": [statement]}).to_string()
    }

    fn grant(self) -> Option<Grant> {
        let name = match self {
            Self::Task => return None,
            Self::Execution => "AmazonECSTaskExecutionRolePolicy",
            Self::Instance => "AmazonEC2ContainerServiceforEC2Role",
        };
        Some(Grant::Managed { arn: format!("arn:aws:iam::aws:policy/service-role/{name}") })
    }
}

impl Role {
    pub(super) async fn run(self) -> Result<(), Error> {
        let (Self::Create { scope, .. }
        | Self::Update { scope, .. }
        | Self::Grant { scope, .. }
        | Self::Revoke { scope, .. }
        | Self::Ls { scope }
        | Self::Show { scope, .. }
        | Self::Delete { scope, .. }) = &self;
        let client = Invoker::connect(&scope.target).await?;
        let output = scope.output;
        let name = match self {
            Self::Create { name, purpose, trust, file, grants, .. } => {
                let (mut input, mut all) = match (file, trust) {
                    (Some(file), _) => file::read(&file)?,
                    (None, Some(file)) => trusting(&crate::file::member(&file, file::TRUST_POLICY)?),
                    (None, None) => trusting(&purpose.trust_policy()),
                };
                input["RoleName"] = name.into();
                all.extend(purpose.grant().into_iter().chain(grants.resolve(&client).await?));

                let created = create(&client, input, &all, purpose == Purpose::Instance).await?;
                return print_document(output, &created, |created| text(&created["Role"]["Arn"]));
            }
            Self::Ls { .. } => {
                let roles = client.list("iam:ListRoles", json!({}), ("Roles", "Marker")).await?;
                return print_document(output, &json!({"Roles": roles}), |_| render_list(&roles));
            }
            Self::Delete { name, .. } => {
                delete(&client, &name).await?;
                return print_document(output, &json!({}), |_| format!("role {name} is deleted"));
            }
            Self::Grant { name, grants, .. } => {
                let grants = grants.resolve(&client).await?;
                if grants.is_empty() {
                    return Err(Error::Input(
                        "specify --policy, --policy-file, --secret or --parameter".into(),
                    ));
                }
                grant::add(&client, &name, &grants).await?;
                name
            }
            Self::Revoke { name, policies, .. } => {
                let grants = grant::select(&grant::list(&client, &name).await?, &policies)?;
                grant::remove(&client, &name, &grants).await?;
                name
            }
            Self::Update { name, edit, .. } => {
                file::update(&client, &name, &edit.file).await?;
                name
            }
            Self::Show { name, .. } => name,
        };
        let (role, grants) = file::describe(&client, &name).await?;
        print_document(output, &role, |role| render_details(&role["Role"], &grants))
    }
}

/// Returns the ARN of the execution role for images in the built-in registry, and creates the role if it is missing.
/// The result is empty if the caller may not do that, because an instance profile can also pull images.
pub(super) async fn default_execution_role(channel: &Channel) -> Result<String, Error> {
    let client = Invoker::new(channel.clone());
    let mut role = client.call("iam:GetRole", json!({"RoleName": EXECUTION_ROLE})).await;

    if role.as_ref().is_err_and(|error| error_code(error) == Some("NoSuchEntity")) {
        role = create_execution_role(&client).await.map_err(Error::from);
        if role.is_ok() {
            eprintln!("Created the role {EXECUTION_ROLE}, with which tasks pull images and write logs.");
        }
    }

    match role {
        Err(error) if error_code(&error).is_some_and(|code| code.starts_with("AccessDenied")) => {
            eprintln!(
                "barque: warning: the task has no execution role; pass --execution-role if the pull fails: {error}"
            );
            Ok(String::new())
        }
        role => Ok(text(&role?["Role"]["Arn"])),
    }
}

/// Returns the input of `CreateRole`, without a name, and the grants of a role that has only a trust policy.
fn trusting(policy: &str) -> (Value, Vec<Grant>) {
    (json!({"AssumeRolePolicyDocument": policy}), Vec::new())
}

/// Creates a role with its grants. If a step fails, the role is deleted, so that the command can be repeated.
async fn create(client: &Invoker, input: Value, grants: &[Grant], has_profile: bool) -> Result<Value, Error> {
    let name = &text(&input["RoleName"]);
    let created = client.call("iam:CreateRole", input).await?;
    let complete = async {
        grant::add(client, name, grants).await?;
        if has_profile {
            client.call("iam:CreateInstanceProfile", json!({"InstanceProfileName": name})).await?;
            let input = json!({"InstanceProfileName": name, "RoleName": name});
            if let Err(error) = client.call("iam:AddRoleToInstanceProfile", input).await {
                report_leftover(delete_profile(client, name).await, "instance profile", name);
                return Err(error);
            }
        }
        Ok(created)
    };
    let result = complete.await;
    if result.is_err() {
        report_leftover(delete(client, name).await, "role", name);
    }
    result
}

fn report_leftover(deletion: Result<(), Error>, noun: &str, name: &str) {
    if let Err(error) = deletion {
        eprintln!("barque: failed to delete the incomplete {noun} {name}: {error}");
    }
}

async fn delete_profile(client: &Invoker, name: &str) -> Result<(), Error> {
    client.call("iam:DeleteInstanceProfile", json!({"InstanceProfileName": name})).await.map(drop)
}

pub(super) async fn delete(client: &Invoker, name: &str) -> Result<(), Error> {
    let input = json!({"RoleName": name});
    // Trying first avoids removing the policies of a role that the caller may not delete.
    match client.call("iam:DeleteRole", input.clone()).await {
        Err(error) if error_code(&error) == Some("DeleteConflict") => {}
        result => return result.map(drop),
    }
    grant::remove(client, name, &grant::list(client, name).await?).await?;
    let members = ("InstanceProfiles", "Marker");
    for profile in client.list("iam:ListInstanceProfilesForRole", input.clone(), members).await? {
        let profile = text(&profile["InstanceProfileName"]);
        let input = json!({"InstanceProfileName": profile, "RoleName": name});
        client.call("iam:RemoveRoleFromInstanceProfile", input).await?;
        if profile.eq_ignore_ascii_case(name) {
            delete_profile(client, &profile).await?;
        }
    }
    client.call("iam:DeleteRole", input).await.map(drop)
}

/// Parses a percent-encoded policy document.
pub(super) fn decode(encoded: &Value) -> Value {
    serde_json::from_str(&percent_decode_str(&text(encoded)).decode_utf8_lossy()).unwrap_or_default()
}

fn render_list(roles: &[Value]) -> String {
    let row = |role: &Value| {
        vec![text(&role["RoleName"]), age(timestamp_ms(&role["CreateDate"])), text(&role["Arn"])]
    };
    table(&["role", "age", "arn"], roles.iter().map(row))
}

fn render_details(role: &Value, grants: &[Grant]) -> String {
    let header = key_values(&[
        ("name", text(&role["RoleName"])),
        ("arn", text(&role["Arn"])),
        ("description", text(&role["Description"])),
        ("created", time(timestamp_ms(&role["CreateDate"]))),
        ("longest session", format!("{} s", role["MaxSessionDuration"])),
        ("boundary", text(&role["PermissionsBoundary"]["PermissionsBoundaryArn"])),
        ("trust policy", role["AssumeRolePolicyDocument"]["Statement"].to_string()),
    ]);
    format!("{header}\n{}", table(&["policy", "type", "definition"], grants.iter().map(Grant::to_row)))
}
