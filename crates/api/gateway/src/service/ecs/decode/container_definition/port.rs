use barque_model::container_definition::{ApplicationProtocol, PortMapping, PortRange};
use barque_model::{Invalid, Protocol};

use super::word;
use crate::service::ecs::decode::number;
use crate::service::ecs::shapes;

pub(super) fn mapping(given: shapes::PortMapping) -> Result<PortMapping, Invalid> {
    let range = |text: String| {
        PortRange::parse(&text).ok_or_else(|| {
            Invalid::client(format!(
                "Invalid 'containerPortRange' setting: '{text}'. Write the first and the last port, such as 8000-8010."
            ))
        })
    };
    if given.container_port_range.is_some() && (given.container_port.is_some() || given.host_port.is_some()) {
        return Err(Invalid::client("cannot specify both single port and port range"));
    }
    let spoken = given.app_protocol.as_deref();
    Ok(PortMapping {
        container_port: number::port("containerPort", given.container_port.unwrap_or_default())?,
        container_port_range: given.container_port_range.map(range).transpose()?,
        host_port: number::port("hostPort", given.host_port.unwrap_or_default())?,
        protocol: match given.protocol.as_deref() {
            Some("udp") => Protocol::Udp,
            _ => Protocol::Tcp,
        },
        name: given.name.unwrap_or_default(),
        application_protocol: spoken
            .map(|text| word("appProtocol", Some(text), ApplicationProtocol::parse))
            .transpose()?,
    })
}
