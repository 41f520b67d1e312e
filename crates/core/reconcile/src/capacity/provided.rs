//! Machines that come for tasks of launch type `FARGATE`, each for one of them.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::fargate::Machine;
use barque_model::id::{ClusterName, InstanceId};
use barque_model::{Attribute, ContainerInstance, InstanceStatus, LaunchType, Service, Timestamp, attribute};
use barque_placement::Request;

/// What a task of such a request needs.
pub(super) fn machine_for(request: &Request) -> Machine {
    Machine { size: request.resources, zones: request.zones.clone().unwrap_or_default() }
}

/// The machine that would come for a task of such a request, as if it were there: it has the name of its group, and the zone if
/// there is but one.
#[must_use]
pub fn machine_to_come(cluster: &ClusterName, request: &Request) -> ContainerInstance {
    let machine = machine_for(request);
    let zone = if let [only] = machine.zones.as_slice() { Some(only.clone()) } else { None };
    let zone = zone.map(|zone| Attribute { name: attribute::AVAILABILITY_ZONE.into(), value: Some(zone) });
    ContainerInstance {
        // Ids are drawn at random: none is the very last.
        id: InstanceId(u128::MAX),
        cluster: cluster.clone(),
        name: machine.group(cluster),
        status: InstanceStatus::Active,
        connected: true,
        connectivity_changed_at: Timestamp::default(),
        registered: machine.size,
        reserved_ports: Vec::new(),
        devices: Vec::new(),
        attributes: zone.into_iter().collect(),
        agent_version: String::new(),
        runtime_version: String::new(),
        registered_at: Timestamp::default(),
        version: 0,
        tags: Vec::new(),
    }
}

/// The machines that could come for one more task of a service: one for each zone that its subnets are in. Services of other launch
/// types have none.
pub(crate) fn machines_to_come(service: &Service, request: &Request) -> Vec<Arc<ContainerInstance>> {
    let zones = request.zones.iter().flatten().filter(|_| service.launch_type == LaunchType::Fargate);
    let machine = |(number, zone): (u128, &String)| {
        let request = Request { zones: Some(Vec::from([zone.clone()])), ..request.clone() };
        let machine = machine_to_come(&service.key.cluster, &request);
        Arc::new(ContainerInstance { id: InstanceId(machine.id.0 - number), ..machine })
    };
    (0..).zip(zones).map(machine).collect()
}
