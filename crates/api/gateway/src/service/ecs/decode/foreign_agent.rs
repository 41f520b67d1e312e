//! What agents say that speak only AWS's API.

use barque_model::container_definition::{PortRange, ResourceType};
use barque_model::device::Device;
use barque_model::task::NetworkBinding;
use barque_model::{Attribute, Invalid, Port, Protocol, Resources, TaskStatus, Timestamp};
use barque_operations::foreign_agent::ContainerChange;

use super::number;
use crate::service::ecs::shapes;

/// What agents are answered.
pub(in crate::service::ecs) const ACKNOWLEDGEMENT: &str = "ACCEPT";

/// `status` of a task or container. What agents call the steps of pulling an image is all on the way to RUNNING.
pub(in crate::service::ecs) fn status(text: Option<&str>) -> Result<Option<TaskStatus>, Invalid> {
    let parse = |text: &str| match text {
        "NONE" | "MANIFEST_PULLED" | "PULLED" | "CREATED" => Ok(TaskStatus::Pending),
        text => TaskStatus::parse(text)
            .ok_or_else(|| Invalid::parameter(format!("'{text}' is no status of a task or container."))),
    };
    text.filter(|text| !text.is_empty()).map(parse).transpose()
}

/// Seconds with a fraction.
pub(in crate::service::ecs) fn time(seconds: f64) -> Result<Timestamp, Invalid> {
    let milliseconds = (seconds * 1000.0).round();
    if !(0.0..9e15).contains(&milliseconds) {
        return Err(Invalid::parameter(format!("{seconds} is no time.")));
    }
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "just checked")]
    Ok(Timestamp(milliseconds as u64))
}

/// A container that changed.
pub(in crate::service::ecs) fn container(
    said: shapes::ContainerStateChange,
) -> Result<ContainerChange, Invalid> {
    Ok(ContainerChange {
        name: said.container_name.unwrap_or_default(),
        last_status: status(said.status.as_deref())?,
        exit_code: said.exit_code,
        reason: said.reason.unwrap_or_default(),
        runtime_id: said.runtime_id.unwrap_or_default(),
        image_digest: said.image_digest.unwrap_or_default(),
        network_bindings: bindings(said.network_bindings)?,
    })
}

/// Ports published on the host.
pub(in crate::service::ecs) fn bindings(
    bindings: Option<Vec<shapes::NetworkBinding>>,
) -> Result<Vec<NetworkBinding>, Invalid> {
    let binding = |said: shapes::NetworkBinding| {
        let row = |range: &Option<String>| PortRange::parse(range.as_deref()?);
        let rows = row(&said.container_port_range).zip(row(&said.host_port_range));
        let first = rows.map(|(container, host)| (i32::from(container.first), i32::from(host.first)));
        let single = (said.container_port.unwrap_or_default(), said.host_port.unwrap_or_default());
        let (container_port, host_port) = first.unwrap_or(single);
        Ok(NetworkBinding {
            bind_ip: said.bind_ip.unwrap_or_default(),
            container_port: number::port("containerPort", container_port)?,
            host_port: number::port("hostPort", host_port)?,
            port_count: rows.map_or(1, |(container, _)| container.count()),
            protocol: if said.protocol.as_deref() == Some("udp") { Protocol::Udp } else { Protocol::Tcp },
        })
    };
    bindings.unwrap_or_default().into_iter().map(binding).collect()
}

/// CPU, memory and reserved ports out of `totalResources`.
pub(in crate::service::ecs) fn resources(
    said: Option<Vec<shapes::Resource>>,
) -> Result<(Resources, Vec<Port>), Invalid> {
    let (mut total, mut ports) = (Resources::default(), Vec::new());
    for resource in said.unwrap_or_default() {
        let amount = || number::unsigned("integerValue", resource.integer_value.unwrap_or_default());
        match resource.name.as_deref().unwrap_or_default() {
            "CPU" => total.cpu_units = amount()?,
            "MEMORY" => total.memory_mib = amount()?,
            name @ ("PORTS" | "PORTS_UDP") => {
                let protocol = if name == "PORTS" { Protocol::Tcp } else { Protocol::Udp };
                for text in resource.string_set_value.unwrap_or_default() {
                    let number =
                        text.parse().map_err(|_| Invalid::parameter(format!("'{text}' is no port.")))?;
                    ports.push(Port { protocol, number });
                }
            }
            // Said again, with their kinds, in `platformDevices`.
            "GPU" | "NEURON_DEVICE" => {}
            name => return Err(Invalid::parameter(format!("The resource '{name}' is not supported here."))),
        }
    }
    Ok((total, ports))
}

/// `platformDevices`.
pub(in crate::service::ecs) fn devices(
    said: Option<Vec<shapes::PlatformDevice>>,
) -> Result<Vec<Device>, Invalid> {
    let device = |said: shapes::PlatformDevice| {
        let kind = match said.r#type.as_deref().unwrap_or_default() {
            "GPU" => ResourceType::Gpu,
            "NEURON_DEVICE" => ResourceType::NeuronDevice,
            kind => return Err(Invalid::parameter(format!("Unknown type of device: '{kind}'."))),
        };
        Ok(Device { kind, id: said.id.unwrap_or_default() })
    };
    said.unwrap_or_default().into_iter().map(device).collect()
}

/// Attributes of a machine.
pub(in crate::service::ecs) fn attributes(said: Option<Vec<shapes::Attribute>>) -> Vec<Attribute> {
    let attribute =
        |said: shapes::Attribute| Attribute { name: said.name.unwrap_or_default(), value: said.value };
    said.unwrap_or_default().into_iter().map(attribute).collect()
}

/// The machine's name in a document of EC2, as `instanceId`.
pub(in crate::service::ecs) fn machine_name(document: Option<&str>) -> Result<String, Invalid> {
    let Some(text) = document.filter(|text| !text.is_empty()) else { return Ok(String::new()) };
    let document: serde_json::Value = serde_json::from_str(text)
        .map_err(|_| Invalid::parameter("instanceIdentityDocument is not a JSON document."))?;
    Ok(document.get("instanceId").and_then(serde_json::Value::as_str).unwrap_or_default().to_owned())
}
