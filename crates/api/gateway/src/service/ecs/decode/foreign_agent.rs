//! Decodes requests from agents that use only the AWS API.

use barque_model::container_definition::{PortRange, ResourceType};
use barque_model::device::Device;
use barque_model::task::NetworkBinding;
use barque_model::{Attribute, Invalid, Port, Protocol, Resources, TaskStatus, Timestamp};
use barque_operations::foreign_agent::ContainerChange;

use super::number;
use crate::service::ecs::shapes;

/// The acknowledgment returned to agents.
pub(in crate::service::ecs) const ACKNOWLEDGEMENT: &str = "ACCEPT";

/// Decodes the `status` of a task or container. The agent's image pull and creation states map to PENDING.
pub(in crate::service::ecs) fn status(text: Option<&str>) -> Result<Option<TaskStatus>, Invalid> {
    let parse = |text: &str| match text {
        "NONE" | "MANIFEST_PULLED" | "PULLED" | "CREATED" => Ok(TaskStatus::Pending),
        text => TaskStatus::parse(text)
            .ok_or_else(|| Invalid::parameter(format!("'{text}' is not a valid task or container status."))),
    };
    text.filter(|text| !text.is_empty()).map(parse).transpose()
}

/// Decodes a timestamp given in fractional seconds.
pub(in crate::service::ecs) fn time(seconds: f64) -> Result<Timestamp, Invalid> {
    let milliseconds = (seconds * 1000.0).round();
    if !(0.0..9e15).contains(&milliseconds) {
        return Err(Invalid::parameter(format!("{seconds} is not a valid timestamp.")));
    }
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the range is checked above")]
    Ok(Timestamp(milliseconds as u64))
}

/// Decodes a container state change.
pub(in crate::service::ecs) fn container(
    input: shapes::ContainerStateChange,
) -> Result<ContainerChange, Invalid> {
    Ok(ContainerChange {
        name: input.container_name.unwrap_or_default(),
        last_status: status(input.status.as_deref())?,
        exit_code: input.exit_code,
        reason: input.reason.unwrap_or_default(),
        runtime_id: input.runtime_id.unwrap_or_default(),
        image_digest: input.image_digest.unwrap_or_default(),
        network_bindings: bindings(input.network_bindings)?,
    })
}

/// Decodes the ports published on the host.
pub(in crate::service::ecs) fn bindings(
    bindings: Option<Vec<shapes::NetworkBinding>>,
) -> Result<Vec<NetworkBinding>, Invalid> {
    let binding = |input: shapes::NetworkBinding| {
        let parse_range = |range: &Option<String>| PortRange::parse(range.as_deref()?);
        let ranges = parse_range(&input.container_port_range).zip(parse_range(&input.host_port_range));
        let first = ranges.map(|(container, host)| (i32::from(container.first), i32::from(host.first)));
        let single = (input.container_port.unwrap_or_default(), input.host_port.unwrap_or_default());
        let (container_port, host_port) = first.unwrap_or(single);
        Ok(NetworkBinding {
            bind_ip: input.bind_ip.unwrap_or_default(),
            container_port: number::port("containerPort", container_port)?,
            host_port: number::port("hostPort", host_port)?,
            port_count: ranges.map_or(1, |(container, _)| container.count()),
            protocol: if input.protocol.as_deref() == Some("udp") { Protocol::Udp } else { Protocol::Tcp },
        })
    };
    bindings.unwrap_or_default().into_iter().map(binding).collect()
}

/// Decodes CPU, memory and reserved ports from `totalResources`.
pub(in crate::service::ecs) fn resources(
    input: Option<Vec<shapes::Resource>>,
) -> Result<(Resources, Vec<Port>), Invalid> {
    let (mut total, mut ports) = (Resources::default(), Vec::new());
    for resource in input.unwrap_or_default() {
        let amount = || number::unsigned("integerValue", resource.integer_value.unwrap_or_default());
        match resource.name.as_deref().unwrap_or_default() {
            "CPU" => total.cpu_units = amount()?,
            "MEMORY" => total.memory_mib = amount()?,
            name @ ("PORTS" | "PORTS_UDP") => {
                let protocol = if name == "PORTS" { Protocol::Tcp } else { Protocol::Udp };
                for text in resource.string_set_value.unwrap_or_default() {
                    let number = text
                        .parse()
                        .map_err(|_| Invalid::parameter(format!("'{text}' is not a valid port.")))?;
                    ports.push(Port { protocol, number });
                }
            }
            // Devices are read from `platformDevices`, which also gives their types.
            "GPU" | "NEURON_DEVICE" => {}
            name => return Err(Invalid::parameter(format!("The resource '{name}' is not supported here."))),
        }
    }
    Ok((total, ports))
}

/// Decodes `platformDevices`.
pub(in crate::service::ecs) fn devices(
    input: Option<Vec<shapes::PlatformDevice>>,
) -> Result<Vec<Device>, Invalid> {
    let device = |input: shapes::PlatformDevice| {
        let kind = match input.r#type.as_deref().unwrap_or_default() {
            "GPU" => ResourceType::Gpu,
            "NEURON_DEVICE" => ResourceType::NeuronDevice,
            kind => return Err(Invalid::parameter(format!("Unknown device type: '{kind}'."))),
        };
        Ok(Device { kind, id: input.id.unwrap_or_default() })
    };
    input.unwrap_or_default().into_iter().map(device).collect()
}

/// Decodes instance attributes.
pub(in crate::service::ecs) fn attributes(input: Option<Vec<shapes::Attribute>>) -> Vec<Attribute> {
    let attribute =
        |input: shapes::Attribute| Attribute { name: input.name.unwrap_or_default(), value: input.value };
    input.unwrap_or_default().into_iter().map(attribute).collect()
}

/// Extracts the host name (`instanceId`) from an EC2 instance identity document.
pub(in crate::service::ecs) fn machine_name(document: Option<&str>) -> Result<String, Invalid> {
    let Some(text) = document.filter(|text| !text.is_empty()) else { return Ok(String::new()) };
    let document: serde_json::Value = serde_json::from_str(text)
        .map_err(|_| Invalid::parameter("instanceIdentityDocument is not a JSON document."))?;
    Ok(document.get("instanceId").and_then(serde_json::Value::as_str).unwrap_or_default().to_owned())
}
