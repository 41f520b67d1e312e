//! The secrets that hold a project's files, and the execution role that reads them.

use super::session::{Session, error_at};
use crate::error::Error;
use crate::invoke::{optional, text};
use barque_compose::{Project, Reference, Resolved};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

/// The name of the role's inline policy.
const POLICY: &str = "compose";
const NOT_FOUND: &str = "ResourceNotFoundException";

/// Stores the files that have changed. Task definitions name a version, so a change is deployed and can be rolled back.
pub(super) async fn put(session: &Session, project: &Project, resolved: &mut Resolved) -> Result<(), Error> {
    for (name, content) in &project.files {
        // Secrets Manager rejects an empty value, but not an empty JSON member.
        let (member, value, key) = match str::from_utf8(content) {
            Ok("") => ("SecretString", json!({"content": ""}).to_string(), "content"),
            Ok(content) => ("SecretString", content.to_owned(), ""),
            Err(_) => ("SecretBinary", BASE64_STANDARD.encode(content), ""),
        };
        let current = session.invoker.call("secretsmanager:GetSecretValue", json!({"SecretId": name})).await;
        let version = match optional(current, NOT_FOUND)? {
            Some(current) if current[member] == value => current,
            Some(_) => {
                let described =
                    session.invoker.call("secretsmanager:DescribeSecret", json!({"SecretId": name})).await?;
                session.require_owned(format!("secret {name}"), &described["Tags"])?;
                let input = json!({"SecretId": name, member: value});
                session.change(format!("~ secret {name}"), "secretsmanager:PutSecretValue", input).await?
            }
            None => {
                let input = json!({"Name": name, member: value, "Tags": session.tags()});
                session.change(format!("+ secret {name}"), "secretsmanager:CreateSecret", input).await?
            }
        };
        let value_from =
            version["ARN"].as_str().map(|arn| format!("{arn}:{key}::{}", text(&version["VersionId"])));
        resolve(resolved, Reference::Secret(name.clone()), value_from);
    }
    let is_used =
        |name: &String| project.services.iter().any(|service| service.files.values().any(|it| it == name));
    for (name, location) in project.external_secrets.iter().filter(|(name, _)| is_used(name)) {
        let described =
            session.invoker.call("secretsmanager:DescribeSecret", json!({"SecretId": name})).await;
        let described = optional(described, NOT_FOUND)?.unwrap_or_default();
        let mut versions = described["VersionIdsToStages"].as_object().into_iter().flatten();
        let Some((version, _)) =
            versions.find(|(_, it)| it.as_array().is_some_and(|it| it.contains(&json!("AWSCURRENT"))))
        else {
            let message =
                format!("the external secret {name} does not exist; create it with `barque secret put`");
            return Err(error_at(location, message));
        };
        resolved
            .values
            .insert(Reference::Secret(name.clone()), format!("{}:::{version}", text(&described["ARN"])));
    }
    Ok(())
}

/// Records that a resource is used. A pass that does not create it keeps the placeholder.
pub(super) fn resolve(resolved: &mut Resolved, reference: Reference, value: Option<String>) -> String {
    let value = value.unwrap_or_else(|| resolved.get(&reference));
    resolved.values.insert(reference, value.clone());
    value
}

pub(super) async fn prune(session: &Session, used: &[Reference]) -> Result<(), Error> {
    let input = json!({"Filters": [{"Key": "name", "Values": [session.names.secret_prefix()]}]});
    for secret in
        session.invoker.list("secretsmanager:ListSecrets", input, ("SecretList", "NextToken")).await?
    {
        let name = text(&secret["Name"]);
        if session.owns(&secret["Tags"]) && !used.contains(&Reference::Secret(name.clone())) {
            let input = json!({"SecretId": secret["ARN"], "ForceDeleteWithoutRecovery": true});
            session.change(format!("- secret {name}"), "secretsmanager:DeleteSecret", input).await?;
        }
    }
    Ok(())
}

/// Returns the project's role, if it exists.
async fn role(session: &Session) -> Result<Option<Value>, Error> {
    optional(
        session.invoker.call("iam:GetRole", json!({"RoleName": session.names.role()})).await,
        "NoSuchEntity",
    )
}

/// Creates or updates the role that may pull images, write the project's logs and read its secrets.
pub(super) async fn put_role(session: &Session, project: &Project) -> Result<(), Error> {
    let name = session.names.role();
    let names = &session.names;
    let patterns = project.external_secrets.keys().map(|name| format!("{name}-??????"));
    let secrets = patterns
        .chain([names.secret_prefix() + "*"])
        .map(|it| format!("arn:aws:secretsmanager:*:*:secret:{it}"));
    let group = format!("arn:aws:logs:*:*:log-group:{}", names.log_group());
    let policy = json!({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Resource": "*", "Action": ["ecr:GetAuthorizationToken", "ecr:BatchGetImage",
            "ecr:BatchCheckLayerAvailability", "ecr:GetDownloadUrlForLayer"]},
        {"Effect": "Allow", "Resource": [format!("{group}:*"), group],
            "Action": ["logs:CreateLogGroup", "logs:CreateLogStream", "logs:PutLogEvents"]},
        {"Effect": "Allow", "Resource": secrets.collect::<Vec<_>>(), "Action": "secretsmanager:GetSecretValue"},
    ]});
    let mut input = json!({"RoleName": name, "PolicyName": POLICY});
    if let Some(existing) = role(session).await? {
        session.require_owned(format!("role {name}"), &existing["Role"]["Tags"])?;
        let current =
            optional(session.invoker.call("iam:GetRolePolicy", input.clone()).await, "NoSuchEntity")?;
        let encoded = text(&current.unwrap_or_default()["PolicyDocument"]);
        if percent_decode_str(&encoded)
            .decode_utf8_lossy()
            .parse::<Value>()
            .is_ok_and(|current| current == policy)
        {
            return Ok(());
        }
        session.announce(format!("~ role {name}"))?;
    } else {
        let trust = json!({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "sts:AssumeRole",
            "Principal": {"Service": "ecs-tasks.amazonaws.com"}}]});
        let input =
            json!({"RoleName": name, "AssumeRolePolicyDocument": trust.to_string(), "Tags": session.tags()});
        session.change(format!("+ role {name}"), "iam:CreateRole", input).await?;
    }
    input["PolicyDocument"] = json!(policy.to_string());
    session.write("iam:PutRolePolicy", input).await.map(drop)
}

pub(super) async fn delete_role(session: &Session) -> Result<(), Error> {
    // A caller who deploys with --execution-role may have no access to IAM.
    let found = optional(role(session).await.map(Option::unwrap_or_default), "AccessDenied")?;
    if found.is_some_and(|found| session.owns(&found["Role"]["Tags"])) {
        let name = session.names.role();
        let input = json!({"RoleName": name, "PolicyName": POLICY});
        optional(
            session.change(format!("- role {name}"), "iam:DeleteRolePolicy", input).await,
            "NoSuchEntity",
        )?;
        session.write("iam:DeleteRole", json!({"RoleName": name})).await?;
    }
    Ok(())
}
