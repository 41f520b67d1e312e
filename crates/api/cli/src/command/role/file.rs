//! The document that `barque role show` prints, and that `create --file` and `update` read.

use super::grant::{self, Grant};
use crate::command::identity::Identity;
use crate::document::{self, difference};
use crate::error::Error;
use crate::invoke::{Invoker, text};
use barque_proto::types::v1::Tag;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::path::Path;

/// The place of the trust policy in the document.
pub(super) const TRUST_POLICY: &str = "/Role/AssumeRolePolicyDocument";

/// The fields that a file can change.
const EDITABLE: [&str; 6] = [
    "Role/AssumeRolePolicyDocument",
    "Role/Description",
    "Role/MaxSessionDuration",
    "Role/PermissionsBoundary",
    "Role/Tags",
    "Policies",
];

/// Returns the document of a role, and its grants.
pub(super) async fn describe(client: &Invoker, name: &str) -> Result<(Value, Vec<Grant>), Error> {
    let mut shown = client.call("iam:GetRole", json!({"RoleName": name})).await?;
    let grants = grant::list(client, name).await?;

    shown["Role"]["AssumeRolePolicyDocument"] = super::decode(&shown["Role"]["AssumeRolePolicyDocument"]);
    shown["Policies"] = grants.iter().map(Grant::to_json).collect();
    // IAM has no version of a role, so a digest reveals an outdated file.
    shown["version"] = hex::encode(&Sha256::digest(shown.to_string())[..8]).into();
    Ok((shown, grants))
}

/// Returns the input of `CreateRole`, without a name, and the grants of the role in `file`.
pub(super) fn read(file: &Path) -> Result<(Value, Vec<Grant>), Error> {
    let shown = document::read_json(file, TRUST_POLICY)?;
    let role = &shown["Role"];
    let (mut input, _) = super::trusting(&role["AssumeRolePolicyDocument"].to_string());

    let settings = ["Path", "Description", "MaxSessionDuration", "Tags"].map(|name| (name, &role[name]));
    let boundary = ("PermissionsBoundary", &role["PermissionsBoundary"]["PermissionsBoundaryArn"]);
    for (name, value) in settings.into_iter().chain([boundary]).filter(|(_, value)| !value.is_null()) {
        input[name] = value.clone();
    }
    Ok((input, grants(&shown)))
}

pub(super) async fn update(client: &Invoker, name: &str, file: &Path) -> Result<(), Error> {
    let wanted = document::read_json(file, TRUST_POLICY)?;
    let (current, _) = describe(client, name).await?;
    document::check_edit(file, &wanted, &current, &EDITABLE)?;

    let role = Identity { client, kind: "Role", name };
    let boundary = |shown: &Value| text(&shown["Role"]["PermissionsBoundary"]["PermissionsBoundaryArn"]);

    let applied =
        role.within_boundary(&boundary(&wanted), &boundary(&current), apply(&role, &wanted, &current)).await;
    applied.map_err(|error| document::interrupted("role", name, &error))
}

async fn apply(role: &Identity<'_>, wanted: &Value, current: &Value) -> Result<(), Error> {
    let &Identity { client, name, .. } = role;
    let [new, old] = [&wanted["Role"], &current["Role"]];
    role.replace_tags(&tags(new), &tags(old)).await?;

    let settings = |role: &Value| json!({"Description": text(&role["Description"]), "MaxSessionDuration": role["MaxSessionDuration"]});
    let trust = |role: &Value| json!({"PolicyDocument": role["AssumeRolePolicyDocument"].to_string()});
    for (operation, new, old) in
        [("UpdateRole", settings(new), settings(old)), ("UpdateAssumeRolePolicy", trust(new), trust(old))]
    {
        if new != old {
            role.call(operation, new).await?;
        }
    }

    // Adding comes first, so that an invalid policy does not leave running tasks without the old one.
    let [new, old] = [grants(wanted), grants(current)];
    grant::add(client, name, &difference(&new, &old)).await?;

    let is_inline = |grant: &&Grant| matches!(grant, Grant::Inline { .. });
    let replaced = Vec::from_iter(new.iter().filter(is_inline).map(|grant| grant.name().to_lowercase()));
    let mut removed = difference(&old, &new);
    removed.retain(|grant| !is_inline(&grant) || !replaced.contains(&grant.name().to_lowercase()));
    grant::remove(client, name, &removed).await
}

fn grants(shown: &Value) -> Vec<Grant> {
    shown["Policies"].as_array().into_iter().flatten().map(Grant::from_json).collect()
}

fn tags(role: &Value) -> Vec<Tag> {
    let tag = |tag: &Value| Tag { key: text(&tag["Key"]), value: text(&tag["Value"]) };
    role["Tags"].as_array().into_iter().flatten().map(tag).collect()
}
