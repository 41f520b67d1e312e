//! Encodes container instances.

use std::collections::BTreeMap;

use barque_model::attribute::{AGENT_UPDATE, FULL_DISK};
use barque_model::device::Device;
use barque_model::{Attribute, ContainerInstance, Port, Protocol, Timestamp};
use barque_operations::instance::InstanceView;

use super::scalar::{count, tags, text, time, version};
use crate::shapes;
use crate::verbatim::restore;

pub(crate) fn container_instance(view: &InstanceView, include_tags: bool) -> shapes::ContainerInstance {
    let instance = &view.instance;
    let used_ports: Vec<Port> = instance.reserved_ports.iter().chain(&view.used_ports).copied().collect();
    let shape = shapes::ContainerInstance {
        container_instance_arn: Some(view.arn.clone()),
        ec2_instance_id: text(&instance.name),
        version: version(instance.version),
        version_info: Some(shapes::VersionInfo {
            agent_version: text(&instance.agent_version),
            docker_version: text(&instance.runtime_version),
            ..Default::default()
        }),
        registered_resources: Some(resources(
            instance.registered.cpu_units,
            instance.registered.memory_mib,
            &instance.reserved_ports,
            instance.devices.iter(),
        )),
        remaining_resources: Some(resources(
            view.remaining.cpu_units,
            view.remaining.memory_mib,
            &used_ports,
            instance.devices.iter().filter(|device| !view.used_devices.contains(device)),
        )),
        status: Some(instance.status.to_string()),
        agent_connected: Some(instance.connected),
        agent_update_status: instance
            .attribute(AGENT_UPDATE)
            .and_then(|update| update.split_whitespace().next())
            .map(str::to_owned),
        running_tasks_count: count(view.desired_running_task_count),
        pending_tasks_count: count(view.pending_task_count),
        attributes: Some(instance.attributes.iter().map(attribute).collect()),
        registered_at: Some(time(instance.registered_at)),
        attachments: Some(Vec::new()),
        capacity_provider_name: view.capacity_provider.as_ref().map(ToString::to_string),
        tags: Some(tags(&instance.tags, include_tags).unwrap_or_default()),
        ..Default::default()
    };
    restore(shape, &instance.verbatim)
}

/// Encodes an instance's health as of `now`. ECS has no disk check, so a full disk is reported as an impaired
/// container runtime.
pub(crate) fn health(instance: &ContainerInstance, now: Timestamp) -> shapes::ContainerInstanceHealthStatus {
    let check = |kind: &str, status: &str| shapes::InstanceHealthCheckResult {
        r#type: Some(kind.to_owned()),
        status: Some(status.to_owned()),
        last_updated: Some(time(now)),
        ..Default::default()
    };
    let agent = shapes::InstanceHealthCheckResult {
        last_status_change: Some(time(instance.connectivity_changed_at)),
        ..check("AGENT_CONNECTIVITY", if instance.connected { "OK" } else { "IMPAIRED" })
    };
    let runtime = match instance.attribute(FULL_DISK) {
        _ if !instance.connected => check("CONTAINER_RUNTIME", "INSUFFICIENT_DATA"),
        Some(disk) => shapes::InstanceHealthCheckResult {
            status_reason: Some(format!("A disk is nearly full: {disk}").trim_end_matches(": ").to_owned()),
            ..check("CONTAINER_RUNTIME", "IMPAIRED")
        },
        None => check("CONTAINER_RUNTIME", "OK"),
    };
    let is_healthy = instance.connected && !instance.has_full_disk();
    shapes::ContainerInstanceHealthStatus {
        overall_status: Some(if is_healthy { "OK" } else { "IMPAIRED" }.to_owned()),
        details: Some(vec![agent, runtime]),
    }
}

pub(super) fn attribute(attribute: &Attribute) -> shapes::Attribute {
    shapes::Attribute {
        name: Some(attribute.name.clone()),
        value: attribute.value.clone(),
        ..Default::default()
    }
}

/// Encodes CPU, memory, unavailable ports and device IDs. As in ECS, reserved ports are listed before those
/// used by tasks.
fn resources<'a>(
    cpu_units: u32,
    memory_mib: u32,
    ports: &[Port],
    devices: impl Iterator<Item = &'a Device>,
) -> Vec<shapes::Resource> {
    let resource = |name: &str, kind: &str| shapes::Resource {
        name: Some(name.to_owned()),
        r#type: Some(kind.to_owned()),
        double_value: Some(0.0),
        long_value: Some(0),
        integer_value: Some(0),
        ..Default::default()
    };
    let amount = |name: &str, amount: u32| shapes::Resource {
        integer_value: count(amount),
        ..resource(name, "INTEGER")
    };
    let ports = |name: &str, protocol: Protocol| {
        let matching = ports.iter().filter(|port| port.protocol == protocol);
        let numbers = matching.map(|port| port.number.to_string()).collect();
        shapes::Resource { string_set_value: Some(numbers), ..resource(name, "STRINGSET") }
    };
    let mut resources = vec![
        amount("CPU", cpu_units),
        amount("MEMORY", memory_mib),
        ports("PORTS", Protocol::Tcp),
        ports("PORTS_UDP", Protocol::Udp),
    ];
    let mut ids: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for device in devices {
        ids.entry(device.kind.as_str()).or_default().push(device.id.clone());
    }
    resources.extend(
        ids.into_iter().map(|(kind, ids)| shapes::Resource {
            string_set_value: Some(ids),
            ..resource(kind, "STRINGSET")
        }),
    );
    resources
}
