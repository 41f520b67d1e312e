//! Network interfaces, which are derived from `awsvpc` tasks and load balancer nodes.

use std::net::Ipv4Addr;
use std::sync::Arc;

use barque_model::network::{attachment_id, interface_id};
use barque_model::{ManagedInterface, SecurityGroupId, SubnetId, Task};
use barque_service_kit::{Error, View};

use crate::describe::{Items, describe};
use crate::filter::Table;
use crate::resource::{Type, related_id};
use crate::shapes::{self, NetworkInterfaceType};

/// Describes what all interfaces have in common. `requester` is the service that manages the interface.
fn common(
    view: &View<'_>,
    (id, requester): (&str, &str),
    (subnet, address): (SubnetId, Ipv4Addr),
    groups: &[SecurityGroupId],
) -> shapes::NetworkInterface {
    let subnet_id = Some(subnet.to_string());
    let subnet = view.network().subnet(subnet);
    let groups = groups.iter().map(|id| shapes::GroupIdentifier {
        group_id: Some(id.to_string()),
        group_name: view.security_group(*id).map(|group| group.name.clone()),
    });
    let primary = shapes::NetworkInterfacePrivateIpAddress {
        primary: Some(true),
        private_ip_address: Some(address.to_string()),
        ..Default::default()
    };
    shapes::NetworkInterface {
        attachment: Some(shapes::NetworkInterfaceAttachment {
            attachment_id: Some(related_id("eni-attach-", id)),
            delete_on_termination: Some(false),
            device_index: Some(1),
            instance_owner_id: Some(requester.to_owned()),
            status: Some(shapes::AttachmentStatus::Attached),
            ..Default::default()
        }),
        availability_zone: subnet.map(|subnet| subnet.zone.clone()),
        groups: Some(groups.collect()),
        interface_type: Some(NetworkInterfaceType::Interface),
        ipv6_addresses: Some(Vec::new()),
        network_interface_id: Some(id.to_owned()),
        owner_id: Some(view.scope().account.clone()),
        private_ip_address: Some(address.to_string()),
        private_ip_addresses: Some(vec![primary]),
        requester_id: Some(requester.to_owned()),
        requester_managed: Some(true),
        source_dest_check: Some(true),
        status: Some(shapes::NetworkInterfaceStatus::InUse),
        subnet_id,
        tag_set: Some(Vec::new()),
        vpc_id: subnet.map(|subnet| subnet.vpc.to_string()),
        ..Default::default()
    }
}

fn of_task(view: &View<'_>, task: &Task) -> Option<(String, shapes::NetworkInterface)> {
    let id = interface_id(task.id);
    let interface = task.interface?;
    let scope = view.scope();
    let attachment = attachment_id(task.id);
    let described = shapes::NetworkInterface {
        description: Some(scope.arn("ecs", format_args!("attachment/{attachment}"))),
        mac_address: Some(interface.mac_string()),
        private_dns_name: Some(interface.private_dns_name(&scope.region)),
        ..common(view, (&id, &scope.account), (interface.subnet, interface.address), &task.security_groups())
    };
    Some((id, described))
}

fn of_node(view: &View<'_>, interface: &ManagedInterface) -> (String, shapes::NetworkInterface) {
    let id = interface.id.to_string();
    let name =
        interface.owner.split_once(":loadbalancer/").map_or(interface.owner.as_str(), |(_, name)| name);
    let is_network = name.starts_with("net/");
    let kind =
        if is_network { NetworkInterfaceType::NetworkLoadBalancer } else { NetworkInterfaceType::Interface };
    let described = shapes::NetworkInterface {
        description: Some(format!("ELB {name}")),
        interface_type: Some(kind),
        mac_address: Some(interface.mac_string()),
        ..common(view, (&id, "amazon-elb"), (interface.subnet, interface.address), &interface.security_groups)
    };
    (id, described)
}

fn describe_all(view: &View<'_>) -> Items<shapes::NetworkInterface> {
    let tasks: Option<Vec<Arc<Task>>> = view
        .with_state(|state| state.tasks().filter(|task| task.held_address().is_some()).cloned().collect());
    let nodes = view.network().interfaces().map(|interface| of_node(view, interface));
    tasks.iter().flatten().filter_map(|task| of_task(view, task)).chain(nodes).collect()
}

const FILTERS: Table = &[
    ("addresses.primary", "PrivateIpAddresses.Primary"),
    ("addresses.private-ip-address", "PrivateIpAddresses.PrivateIpAddress"),
    ("association.allocation-id", "Association.AllocationId"),
    ("association.public-ip", "Association.PublicIp"),
    ("attachment.attachment-id", "Attachment.AttachmentId"),
    ("attachment.instance-id", "Attachment.InstanceId"),
    ("attachment.instance-owner-id", "Attachment.InstanceOwnerId"),
    ("attachment.status", "Attachment.Status"),
    ("availability-zone", "AvailabilityZone"),
    ("description", "Description"),
    ("group-id", "Groups.GroupId"),
    ("group-name", "Groups.GroupName"),
    ("interface-type", "InterfaceType"),
    ("mac-address", "MacAddress"),
    ("network-interface-id", "NetworkInterfaceId"),
    ("owner-id", "OwnerId"),
    ("private-dns-name", "PrivateDnsName"),
    ("private-ip-address", "PrivateIpAddress"),
    ("requester-id", "RequesterId"),
    ("requester-managed", "RequesterManaged"),
    ("status", "Status"),
    ("subnet-id", "SubnetId"),
    ("tag", "TagSet"),
    ("vpc-id", "VpcId"),
];

describe!(
    DescribeNetworkInterfaces, Type::NetworkInterface, FILTERS, |view, _| Ok(describe_all(view)),
    ids: network_interface_ids = "NetworkInterfaceIds", filters: filters = "Filters",
    output: DescribeNetworkInterfacesResult.network_interfaces, also: "IncludeManagedResources"
);
