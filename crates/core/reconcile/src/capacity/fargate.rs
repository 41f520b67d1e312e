//! Machines launched on demand for `FARGATE` tasks, one per task.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::fargate::Machine;
use barque_model::id::{ClusterName, InstanceId};
use barque_model::{
    Attribute, ContainerInstance, InstanceStatus, LaunchType, Service, Timestamp, Verbatim, attribute,
};
use barque_placement::Request;
use barque_state::State;

/// Returns the machine that a task of this request needs.
pub(super) fn machine_for(request: &Request) -> Machine {
    Machine { size: request.resources, zones: request.zones.clone().unwrap_or_default() }
}

/// Returns a placeholder for the instance that would be launched for this request. It is named after its
/// group, and has a zone if only one is allowed.
#[must_use]
pub fn prospective_instance(cluster: &ClusterName, request: &Request) -> ContainerInstance {
    let machine = machine_for(request);
    let zone = if let [only] = machine.zones.as_slice() { Some(only.clone()) } else { None };
    let zone = zone.map(|zone| Attribute { name: attribute::AVAILABILITY_ZONE.into(), value: Some(zone) });
    ContainerInstance {
        // Real IDs are random, so the maximum value does not collide.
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
        verbatim: Verbatim::default(),
    }
}

/// Returns the instances that could be launched for one more task of a service, one per zone of its subnets.
/// Empty for the pool, and for launch types other than `FARGATE`.
pub(crate) fn prospective_instances(
    state: &State,
    service: &Service,
    request: &Request,
) -> Vec<Arc<ContainerInstance>> {
    let has_machines = service.launch_type == LaunchType::Fargate
        && !state.uses_pool_with(service.launch_type, request.volumes.is_some());
    let zones = request.zones.iter().flatten().filter(|_| has_machines);
    let machine = |(number, zone): (u128, &String)| {
        let request = Request { zones: Some(Vec::from([zone.clone()])), ..request.clone() };
        let machine = prospective_instance(&service.key.cluster, &request);
        Arc::new(ContainerInstance { id: InstanceId(machine.id.0 - number), ..machine })
    };
    (0..).zip(zones).map(machine).collect()
}
