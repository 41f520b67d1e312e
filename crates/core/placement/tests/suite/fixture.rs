//! A text notation for clusters: `i1 zone=a cpu=1024 mem=2048 port=80 task=web:2 stack=prod draining
//! disconnected`. Instances are named `i` and a number, `cpu` and `mem` are the free amounts, and any other
//! word is an attribute.

use barque_model::container_definition::ResourceType;
use barque_model::placement::{PlacementConstraint, PlacementStrategy};
use barque_model::{
    Attribute, ClusterName, ContainerInstance, InstanceId, InstanceStatus, Port, Protocol, Resources,
    Timestamp, Verbatim, attribute,
};
use barque_placement::{Candidate, Devices, GroupCount, Request, View};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) fn view(text: &str) -> View {
    View::new(text.lines().map(str::trim).filter(|line| !line.is_empty()).map(candidate))
}

pub(crate) fn name(id: InstanceId) -> String {
    format!("i{}", id.0)
}

pub(crate) fn candidate(line: &str) -> Candidate {
    let mut words = line.split_whitespace();
    let id = words
        .next()
        .and_then(|name| name.strip_prefix('i'))
        .expect("iN")
        .parse()
        .expect("instance ID should be a number");
    let mut instance = ContainerInstance {
        id: InstanceId(id),
        cluster: ClusterName::new("default").unwrap(),
        name: format!("host-{id}"),
        status: InstanceStatus::Active,
        connected: true,
        connectivity_changed_at: Timestamp(0),
        registered: Resources { cpu_units: 1024, memory_mib: 2048 },
        reserved_ports: Vec::new(),
        attributes: Vec::new(),
        devices: Vec::new(),
        agent_version: "1.0.0".into(),
        runtime_version: String::new(),
        registered_at: Timestamp(0),
        version: 1,
        tags: Vec::new(),
        verbatim: Verbatim::default(),
    };
    let mut free = instance.registered;
    let mut used_ports = BTreeSet::new();
    let mut groups: BTreeMap<String, GroupCount> = BTreeMap::new();
    let mut gpus = Vec::new();
    let mut free_interfaces = 2;
    for word in words {
        let (key, value) = word.split_once('=').unwrap_or((word, ""));
        match key {
            "cpu" => free.cpu_units = value.parse().unwrap(),
            "mem" => free.memory_mib = value.parse().unwrap(),
            "gpus" => gpus = parts(value),
            "interfaces" => free_interfaces = value.parse().unwrap(),
            "port" => drop(used_ports.insert(port(value))),
            "reserved" => instance.reserved_ports.push(port(value)),
            "draining" => instance.status = InstanceStatus::Draining,
            "disconnected" => instance.connected = false,
            "task" => {
                let (group, count) = value.split_once(':').unwrap_or((value, "1"));
                let count = count.parse().unwrap();
                groups.insert(group.into(), GroupCount { present: count, staying: count });
            }
            "zone" => instance
                .attributes
                .push(Attribute { name: attribute::AVAILABILITY_ZONE.into(), value: Some(value.into()) }),
            _ => instance.attributes.push(Attribute { name: key.into(), value: Some(value.into()) }),
        }
    }
    instance.attributes.sort();
    let task_count = groups.values().map(|count| count.present).sum();
    let devices = Devices::of(ResourceType::Gpu, gpus);
    let instance = Arc::new(instance);
    Candidate { instance, free, devices, used_ports, free_interfaces, task_count, groups, after_stops: None }
}

/// Parses GPU amounts in thousandths, such as `1000,500`.
fn parts(text: &str) -> Vec<u32> {
    text.split(',').map(|part| part.parse().unwrap()).collect()
}

fn port(text: &str) -> Port {
    Port { protocol: Protocol::Tcp, number: text.parse().unwrap() }
}

/// Parses a request for the group `web`, such as `count=3 cpu=256 mem=512 port=80 needs=stack distinct
/// by=spread:host by=binpack:memory`.
pub(crate) fn request(text: &str) -> Request {
    let mut request = Request {
        count: 1,
        resources: Resources { cpu_units: 0, memory_mib: 0 },
        ports: Vec::new(),
        listener_ports: Default::default(),
        volumes: None,
        interfaces: 0,
        zones: None,
        group: "web".into(),
        attributes: Vec::new(),
        distinct_instance: false,
        member_of: Vec::new(),
        strategies: Vec::new(),
        devices: Devices::default(),
        workload: None,
        outgoing: Default::default(),
        penalties: Default::default(),
    };
    for word in text.split_whitespace() {
        let (key, value) = word.split_once('=').unwrap_or((word, ""));
        match key {
            "count" => request.count = value.parse().unwrap(),
            "cpu" => request.resources.cpu_units = value.parse().unwrap(),
            "mem" => request.resources.memory_mib = value.parse().unwrap(),
            "gpus" => request.devices = Devices::of(ResourceType::Gpu, parts(value)),
            "port" => request.ports.push(port(value)),
            "needs" => request.attributes.push(Attribute { name: value.into(), value: None }),
            "interface" => request.interfaces = 1,
            "subnet-of" => request.zones.get_or_insert_default().push(value.into()),
            "distinct" => request.distinct_instance = true,
            "where" => {
                let constraint = PlacementConstraint::MemberOf(value.replace('_', " "));
                request = request.with_constraints(&[constraint]).unwrap();
            }
            "by" => {
                let (kind, field) = value.split_once(':').unwrap_or((value, ""));
                request.strategies.push(PlacementStrategy::parse(kind, Some(field)).unwrap());
            }
            "service" => request.strategies = barque_placement::service_strategies(&[]),
            other => panic!("unknown word {other}"),
        }
    }
    request
}
