//! Decodes requests from agents that use only the AWS API.

use barque_model::container_definition::{PortRange, ResourceType};
use barque_model::device::Device;
use barque_model::task::NetworkBinding;
use barque_model::{Attribute, Invalid, Port, Protocol, Resources, TaskStatus, Timestamp, attribute};
use barque_operations::foreign_agent::ContainerChange;
use serde::Deserialize;

use super::number;
use crate::shapes;

/// The acknowledgment returned to agents.
pub(crate) const ACKNOWLEDGEMENT: &str = "ACCEPT";

/// Decodes the `status` of a task or container. The agent's image pull and creation states map to PENDING.
pub(crate) fn status(text: Option<&str>) -> Result<Option<TaskStatus>, Invalid> {
    let parse = |text: &str| match text {
        "NONE" | "MANIFEST_PULLED" | "PULLED" | "CREATED" => Ok(TaskStatus::Pending),
        text => TaskStatus::parse(text)
            .ok_or_else(|| Invalid::parameter(format!("'{text}' is not a valid task or container status."))),
    };
    text.filter(|text| !text.is_empty()).map(parse).transpose()
}

/// Decodes a timestamp given in fractional seconds.
pub(crate) fn time(seconds: f64) -> Result<Timestamp, Invalid> {
    let milliseconds = (seconds * 1000.0).round();
    if !(0.0..9e15).contains(&milliseconds) {
        return Err(Invalid::parameter(format!("{seconds} is not a valid timestamp.")));
    }
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the range is checked above")]
    Ok(Timestamp(milliseconds as u64))
}

/// Decodes a container state change.
pub(crate) fn container(input: shapes::ContainerStateChange) -> Result<ContainerChange, Invalid> {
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
pub(crate) fn bindings(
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
            protocol: super::network::protocol(input.protocol.as_deref()),
        })
    };
    bindings.unwrap_or_default().into_iter().map(binding).collect()
}

/// Decodes CPU, memory and reserved ports from `totalResources`.
pub(crate) fn resources(input: Option<Vec<shapes::Resource>>) -> Result<(Resources, Vec<Port>), Invalid> {
    let mut total = Resources::default();
    let mut ports = Vec::new();
    for resource in input.unwrap_or_default() {
        check_value_type(&resource)?;
        let amount = || number::unsigned("integerValue", resource.integer_value.unwrap_or_default());
        match resource.name.as_deref().unwrap_or_default() {
            "CPU" => total.cpu_units = amount()?,
            "MEMORY" => total.memory_mib = amount()?,
            name @ ("PORTS" | "PORTS_UDP") => {
                let protocol = if name == "PORTS" { Protocol::Tcp } else { Protocol::Udp };
                for text in resource.string_set_value.unwrap_or_default() {
                    let number = text.parse().map_err(|_| {
                        Invalid::parameter(format!("'{text}' in totalResources is not a valid port."))
                    })?;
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

/// Rejects a resource whose value is in a member other than the one that its name implies.
fn check_value_type(resource: &shapes::Resource) -> Result<(), Invalid> {
    let name = resource.name.as_deref().unwrap_or_default();
    let (kind, member, has_other_value) = if matches!(name, "CPU" | "MEMORY") {
        ("INTEGER", "integerValue", resource.string_set_value.as_ref().is_some_and(|set| !set.is_empty()))
    } else {
        ("STRINGSET", "stringSetValue", resource.integer_value.is_some_and(|value| value != 0))
    };
    if has_other_value
        || resource.long_value.is_some_and(|value| value != 0)
        || resource.double_value.is_some_and(|value| value != 0.0)
        || resource.r#type.as_deref().is_some_and(|given| given != kind)
    {
        return Err(Invalid::parameter(format!(
            "The resource '{name}' in totalResources must have the type {kind} and no value other than {member}."
        )));
    }
    Ok(())
}

/// Decodes `platformDevices`.
pub(crate) fn devices(input: Option<Vec<shapes::PlatformDevice>>) -> Result<Vec<Device>, Invalid> {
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

/// Decodes instance attributes, and adds those of the identity document that the request does not set.
pub(crate) fn attributes(
    input: Option<Vec<shapes::Attribute>>,
    identity: IdentityDocument,
) -> Vec<Attribute> {
    let decode =
        |input: shapes::Attribute| Attribute { name: input.name.unwrap_or_default(), value: input.value };
    let mut attributes: Vec<Attribute> = input.unwrap_or_default().into_iter().map(decode).collect();
    for (name, value) in [
        (attribute::AVAILABILITY_ZONE, identity.availability_zone),
        (attribute::INSTANCE_TYPE, identity.instance_type),
        (attribute::AMI_ID, identity.image_id),
    ] {
        let is_set = attributes.iter().any(|attribute| attribute.name == name);
        if !is_set && value.as_ref().is_some_and(|value| !value.is_empty()) {
            attributes.push(Attribute { name: name.to_owned(), value });
        }
    }
    attributes
}

/// The members of an EC2 instance identity document that ECS uses.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct IdentityDocument {
    pub(crate) instance_id: Option<String>,
    availability_zone: Option<String>,
    instance_type: Option<String>,
    image_id: Option<String>,
}

/// Decodes `instanceIdentityDocument`.
pub(crate) fn identity(document: Option<&str>) -> Result<IdentityDocument, Invalid> {
    let Some(text) = document.filter(|text| !text.is_empty()) else { return Ok(IdentityDocument::default()) };
    serde_json::from_str(text)
        .map_err(|error| Invalid::parameter(format!("instanceIdentityDocument is malformed: {error}.")))
}
