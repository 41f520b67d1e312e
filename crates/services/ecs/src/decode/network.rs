//! Decodes network configurations.

use barque_model::{Invalid, NetworkConfiguration, Protocol};

use crate::shapes;

/// Decodes the `protocol` of a port. As in ECS, every word other than `udp` means TCP.
pub(super) fn protocol(text: Option<&str>) -> Protocol {
    if text.is_some_and(|text| text.eq_ignore_ascii_case("udp")) { Protocol::Udp } else { Protocol::Tcp }
}

/// Decodes `networkConfiguration`. An empty one is treated as absent.
pub(crate) fn configuration(
    input: Option<shapes::NetworkConfiguration>,
) -> Result<Option<NetworkConfiguration>, Invalid> {
    let Some(input) = input.and_then(|input| input.awsvpc_configuration) else { return Ok(None) };
    let subnets = input.subnets.unwrap_or_default();
    let security_groups = input.security_groups.unwrap_or_default();
    Ok(Some(NetworkConfiguration {
        subnets: subnets.iter().map(|id| id.parse()).collect::<Result<_, Invalid>>()?,
        security_groups: security_groups.iter().map(|id| id.parse()).collect::<Result<_, Invalid>>()?,
        assign_public_ip: input.assign_public_ip.as_deref() == Some("ENABLED"),
    }))
}
