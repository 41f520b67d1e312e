//! `barque security-group create --file` and `barque security-group update`.

use crate::document::{self, difference};
use crate::error::Error;
use barque_client::Channel;
use barque_proto::control::v1::security_group_service_client::SecurityGroupServiceClient;
use barque_proto::control::v1::{ChangeSecurityGroupRulesRequest, CreateSecurityGroupRequest};
use barque_proto::types::v1::{SecurityGroup, SecurityGroupRule};
use std::path::Path;

pub(super) async fn create(channel: &Channel, name: &str, file: &Path) -> Result<(), Error> {
    let mut wanted: SecurityGroup = document::read(file, "")?;
    document::check_unset(file, "vpc", !wanted.vpc.is_empty())?;
    document::check_unset(file, "details", wanted.details.iter().any(|rule| !rule.description.is_empty()))?;

    let request = CreateSecurityGroupRequest {
        name: name.to_owned(),
        description: wanted.description,
        ..Default::default()
    };
    let created = SecurityGroupServiceClient::new(channel.clone()).create_security_group(request).await?;
    let current = created.into_inner().group.unwrap_or_default();

    // A rule for traffic within the original group applies within the new one.
    for rule in wanted.rules.iter_mut().filter(|rule| rule.peer == wanted.id) {
        rule.peer.clone_from(&current.id);
    }
    let applied = replace_rules(channel, &wanted.rules, &current).await;
    applied.map_err(|error| document::incomplete("security-group", name, &error))
}

pub(super) async fn update(channel: &Channel, current: &SecurityGroup, file: &Path) -> Result<(), Error> {
    let wanted = document::read_edit(file, "", current, &["rules"])?;
    replace_rules(channel, &wanted.rules, current).await
}

async fn replace_rules(
    channel: &Channel,
    wanted: &[SecurityGroupRule],
    current: &SecurityGroup,
) -> Result<(), Error> {
    let request = ChangeSecurityGroupRulesRequest {
        group: current.id.clone(),
        allow: difference(wanted, &current.rules),
        revoke: difference(&current.rules, wanted),
        expected_version: Some(current.version),
    };

    if !request.allow.is_empty() || !request.revoke.is_empty() {
        SecurityGroupServiceClient::new(channel.clone()).change_security_group_rules(request).await?;
    }
    Ok(())
}
