//! Encodes network configurations and task network interfaces.

use barque_model::network::{attachment_id, interface_id};
use barque_model::{NetworkConfiguration, Task, TaskStatus};

use super::scalar::pair;
use crate::shapes;

/// Encodes `networkConfiguration`.
pub(crate) fn configuration(network: Option<&NetworkConfiguration>) -> Option<shapes::NetworkConfiguration> {
    let network = network?;
    let public = if network.assign_public_ip { "ENABLED" } else { "DISABLED" };
    let configuration = shapes::AwsVpcConfiguration {
        subnets: Some(network.subnets.iter().map(ToString::to_string).collect()),
        security_groups: Some(network.security_groups.iter().map(ToString::to_string).collect()),
        assign_public_ip: Some(public.to_owned()),
    };
    Some(shapes::NetworkConfiguration { awsvpc_configuration: Some(configuration) })
}

/// Encodes a task's `attachments[]`: its network interface, if it has one.
pub(super) fn attachments(task: &Task, region: &str) -> Vec<shapes::Attachment> {
    let Some(interface) = &task.interface else { return Vec::new() };
    let status = if interface.is_released {
        "DELETED"
    } else if task.last_status < TaskStatus::Activating {
        "ATTACHING"
    } else {
        "ATTACHED"
    };
    let details = [
        ("subnetId", interface.subnet.to_string()),
        ("networkInterfaceId", interface_id(task.id)),
        ("macAddress", interface.mac_string()),
        ("privateDnsName", interface.private_dns_name(region)),
        ("privateIPv4Address", interface.address.to_string()),
    ];
    Vec::from([shapes::Attachment {
        id: Some(attachment_id(task.id)),
        r#type: Some("ElasticNetworkInterface".to_owned()),
        status: Some(status.to_owned()),
        details: Some(details.map(|(name, value)| pair(name, value)).into()),
    }])
}

/// Encodes a container's `networkInterfaces[]`. All containers share the task's interface.
pub(super) fn interfaces(task: &Task) -> Vec<shapes::NetworkInterface> {
    let interface = task.interface.iter().map(|interface| shapes::NetworkInterface {
        attachment_id: Some(attachment_id(task.id)),
        private_ipv4_address: Some(interface.address.to_string()),
        ..Default::default()
    });
    interface.collect()
}
