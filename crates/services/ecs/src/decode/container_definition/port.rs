use barque_model::Invalid;
use barque_model::container_definition::{ApplicationProtocol, PortMapping, PortRange};

use super::enum_value;
use crate::decode::network::protocol;
use crate::decode::number;
use crate::shapes;

pub(super) fn mapping(input: shapes::PortMapping) -> Result<PortMapping, Invalid> {
    let range = |text: String| {
        PortRange::parse(&text).ok_or_else(|| {
            Invalid::client(format!(
                "Invalid 'containerPortRange' setting: '{text}'. Specify the first and last port, \
                 such as 8000-8010."
            ))
        })
    };
    if input.container_port_range.is_some() && (input.container_port.is_some() || input.host_port.is_some()) {
        return Err(Invalid::client("cannot specify both single port and port range"));
    }
    let app_protocol = input.app_protocol.as_deref();
    Ok(PortMapping {
        container_port: number::port("containerPort", input.container_port.unwrap_or_default())?,
        container_port_range: input.container_port_range.map(range).transpose()?,
        host_port: number::port("hostPort", input.host_port.unwrap_or_default())?,
        protocol: protocol(input.protocol.as_deref()),
        name: input.name.unwrap_or_default(),
        application_protocol: app_protocol
            .map(|text| enum_value("appProtocol", Some(text), ApplicationProtocol::parse))
            .transpose()?,
    })
}
