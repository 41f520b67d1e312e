//! Where tasks get their interfaces.

use barque_model::{Invalid, NetworkConfiguration};

use crate::service::ecs::shapes;

/// `networkConfiguration`; an empty one says nothing.
pub(in crate::service::ecs) fn configuration(
    given: Option<shapes::NetworkConfiguration>,
) -> Result<Option<NetworkConfiguration>, Invalid> {
    let Some(given) = given.and_then(|given| given.awsvpc_configuration) else { return Ok(None) };
    let subnets = given.subnets.unwrap_or_default();
    let security_groups = given.security_groups.unwrap_or_default();
    Ok(Some(NetworkConfiguration {
        subnets: subnets.iter().map(|id| id.parse()).collect::<Result<_, Invalid>>()?,
        security_groups: security_groups.iter().map(|id| id.parse()).collect::<Result<_, Invalid>>()?,
        assign_public_ip: given.assign_public_ip.as_deref() == Some("ENABLED"),
    }))
}
