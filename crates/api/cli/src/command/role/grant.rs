//! The managed and inline policies of a role.

use crate::error::Error;
use crate::invoke::{Invoker, text};
use clap::Args;
use serde_json::{Value, json};
use std::path::PathBuf;

/// Leaves room for a prefix in a policy name of 128 characters.
const SECRET_NAME_LENGTH_MAX: usize = 120;

/// Permissions to add to a role.
#[derive(Debug, Args)]
pub struct GrantArgs {
    /// Attach a managed policy, by name or ARN; repeatable
    #[arg(long, value_name = "POLICY")]
    policy: Vec<String>,
    /// Add or replace an inline policy that is named after the file; repeatable
    #[arg(long, value_name = "FILE")]
    policy_file: Vec<PathBuf>,
    /// Allow reading a secret, by name or ARN; repeatable
    #[arg(long)]
    secret: Vec<String>,
    /// Allow reading a parameter by name, or several by a pattern such as /shop/*; repeatable
    #[arg(long, value_name = "NAME")]
    parameter: Vec<String>,
}

/// A policy of a role.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Grant {
    Managed { arn: String },
    Inline { name: String, document: String },
}

impl GrantArgs {
    /// Reads the files and looks up the names, without changing anything.
    pub(super) async fn resolve(self, client: &Invoker) -> Result<Vec<Grant>, Error> {
        let mut grants = Vec::new();
        for policy in self.policy {
            let arn = if policy.starts_with("arn:") { policy } else { find_policy(client, &policy).await? };
            grants.push(Grant::Managed { arn });
        }
        for file in self.policy_file {
            let stem = file.file_stem().unwrap_or_default().to_string_lossy();
            let name = if stem == "-" { "inline".to_owned() } else { policy_name(&stem) };
            grants.push(Grant::Inline { name, document: crate::file::text(&file)? });
        }
        for secret in self.secret {
            let secret = client.call("secretsmanager:DescribeSecret", json!({"SecretId": secret})).await?;
            grants.push(read_secret(&text(&secret["ARN"])));
        }
        grants.extend(self.parameter.iter().map(|name| read_parameter(name)));
        Ok(grants)
    }
}

/// Returns the ARN for a name. A customer managed policy takes precedence, because it is listed first.
async fn find_policy(client: &Invoker, name: &str) -> Result<String, Error> {
    let policies = client.list("iam:ListPolicies", json!({"MaxItems": 1000}), ("Policies", "Marker")).await?;
    let found = policies.iter().find(|policy| text(&policy["PolicyName"]).eq_ignore_ascii_case(name));
    found.map(|policy| text(&policy["Arn"])).ok_or_else(|| {
        Error::Input(format!("no managed policy is named {name}; to use a file, specify --policy-file"))
    })
}

/// Replaces the characters that a policy name cannot contain.
fn policy_name(text: &str) -> String {
    text.replace(|character: char| !character.is_ascii_alphanumeric() && !"+=,.@_-".contains(character), ".")
}

/// Returns a policy for one secret. Its name ends in the random suffix of the ARN, so it is unique.
fn read_secret(arn: &str) -> Grant {
    let name = policy_name(arn.rsplit(':').next().unwrap_or_default());
    let name = format!("secret-{}", &name[name.len().saturating_sub(SECRET_NAME_LENGTH_MAX)..]);
    allow(name, &["secretsmanager:GetSecretValue"], arn)
}

/// Returns a policy for the parameters that match `pattern`. The policy's name replaces `/` and `*` with characters
/// that no parameter name has, so that different patterns do not replace each other.
fn read_parameter(pattern: &str) -> Grant {
    let path = pattern.split_once(":parameter/").map_or(pattern.trim_start_matches('/'), |(_, path)| path);
    let name = policy_name(&format!("parameter-{}", path.replace('/', "+").replace('*', "@")));
    allow(name, &["ssm:GetParameter", "ssm:GetParameters"], &format!("arn:aws:ssm:*:*:parameter/{path}"))
}

fn allow(name: String, actions: &[&str], resource: &str) -> Grant {
    let statement = json!({"Effect": "Allow", "Action": actions, "Resource": resource});
    Grant::Inline { name, document: json!({"Version": "2012-10-17", "Statement": [statement]}).to_string() }
}

impl Grant {
    pub(super) fn name(&self) -> &str {
        match self {
            Self::Managed { arn } => arn.rsplit('/').next().unwrap_or_default(),
            Self::Inline { name, .. } => name,
        }
    }

    pub(super) fn to_json(&self) -> Value {
        match self {
            Self::Managed { arn } => json!({"PolicyName": self.name(), "PolicyArn": arn}),
            Self::Inline { name, document } => {
                let document: Value = serde_json::from_str(document).unwrap_or_default();
                json!({"PolicyName": name, "PolicyDocument": document})
            }
        }
    }

    /// Reverses [`Self::to_json`].
    pub(super) fn from_json(policy: &Value) -> Self {
        match policy["PolicyArn"].as_str() {
            Some(arn) => Self::Managed { arn: arn.to_owned() },
            None => Self::Inline {
                name: text(&policy["PolicyName"]),
                document: policy["PolicyDocument"].to_string(),
            },
        }
    }

    pub(super) fn to_row(&self) -> Vec<String> {
        let (kind, definition) = match self {
            Self::Managed { arn } => ("managed", arn.clone()),
            Self::Inline { .. } => ("inline", self.to_json()["PolicyDocument"]["Statement"].to_string()),
        };
        vec![self.name().to_owned(), kind.to_owned(), definition]
    }
}

pub(super) async fn list(client: &Invoker, role: &str) -> Result<Vec<Grant>, Error> {
    let input = json!({"RoleName": role});
    let attached =
        client.list("iam:ListAttachedRolePolicies", input.clone(), ("AttachedPolicies", "Marker")).await?;
    let mut grants: Vec<Grant> =
        attached.iter().map(|policy| Grant::Managed { arn: text(&policy["PolicyArn"]) }).collect();
    for name in client.list("iam:ListRolePolicies", input, ("PolicyNames", "Marker")).await? {
        let policy = client.call("iam:GetRolePolicy", json!({"RoleName": role, "PolicyName": name})).await?;
        let document = super::decode(&policy["PolicyDocument"]).to_string();
        grants.push(Grant::Inline { name: text(&name), document });
    }
    Ok(grants)
}

/// Returns the grants with these names. Fails if a name matches none.
pub(super) fn select(grants: &[Grant], names: &[String]) -> Result<Vec<Grant>, Error> {
    let matches = |grant: &Grant, name: &String| grant.name().eq_ignore_ascii_case(name);
    if let Some(name) = names.iter().find(|name| !grants.iter().any(|grant| matches(grant, name))) {
        return Err(Error::Input(format!(
            "the role has no policy named {name}; `barque role show` lists them"
        )));
    }
    Ok(grants.iter().filter(|grant| names.iter().any(|name| matches(grant, name))).cloned().collect())
}

pub(super) async fn add(client: &Invoker, role: &str, grants: &[Grant]) -> Result<(), Error> {
    for grant in grants {
        let (action, input) = match grant {
            Grant::Managed { arn } => ("iam:AttachRolePolicy", json!({"RoleName": role, "PolicyArn": arn})),
            Grant::Inline { name, document } => (
                "iam:PutRolePolicy",
                json!({"RoleName": role, "PolicyName": name, "PolicyDocument": document}),
            ),
        };
        client.call(action, input).await?;
    }
    Ok(())
}

pub(super) async fn remove(client: &Invoker, role: &str, grants: &[Grant]) -> Result<(), Error> {
    for grant in grants {
        let (action, input) = match grant {
            Grant::Managed { arn } => ("iam:DetachRolePolicy", json!({"RoleName": role, "PolicyArn": arn})),
            Grant::Inline { name, .. } => {
                ("iam:DeleteRolePolicy", json!({"RoleName": role, "PolicyName": name}))
            }
        };
        client.call(action, input).await?;
    }
    Ok(())
}
