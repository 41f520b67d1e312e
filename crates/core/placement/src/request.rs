//! Placement requests.

use crate::devices::Devices;
use crate::workload::Workload;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use barque_model::placement::{PlacementConstraint, PlacementStrategy, SpreadField};
use barque_model::task_definition::{NetworkMode, TaskDefinitionSpec};
use barque_model::{
    Attribute, ClusterName, InstanceId, Port, Resources, Routing, TaskOverride, VolumeConstraint, VpcId,
    attribute, capability, fargate,
};
use barque_query::{Expr, ParseError};

/// A batch of identical tasks to place.
#[derive(Debug, Clone)]
pub struct Request {
    /// Number of tasks.
    pub count: u32,
    /// Resources that each task reserves.
    pub resources: Resources,
    /// GPUs and other devices that each task requires.
    pub devices: Devices,
    /// Static host ports of each task, sorted. An instance can hold one task per port.
    pub ports: Vec<Port>,
    /// Those of `ports` on which a load balancer listens, with the instance of each of its nodes.
    pub listener_ports: BTreeSet<(InstanceId, Port)>,
    /// What the persistent volumes of the tasks require, if they have any.
    pub volumes: Option<VolumeConstraint>,
    /// Network interfaces per task: 1 in `awsvpc` mode, otherwise 0.
    pub interfaces: u32,
    /// Zones of the allowed subnets; `None` means any.
    pub zones: Option<Vec<String>>,
    /// The task group: `family:NAME`, `service:NAME` or caller-defined. `spread` and `distinctInstance` apply
    /// within it.
    pub group: String,
    /// Attributes that an instance must have; one with a value must have that value.
    pub attributes: Vec<Attribute>,
    /// Each task of the group runs on a different instance.
    pub distinct_instance: bool,
    /// Expressions that an instance must all match.
    pub member_of: Vec<Expr>,
    /// Strategies, in order; those beyond ECS's limit of five are ignored. Empty means any instance.
    pub strategies: Vec<PlacementStrategy>,
    /// The workload for which GPUs are kept usable. Takes precedence over all strategies.
    pub workload: Option<Arc<Workload>>,
    /// Per instance, the group's tasks that `spread` ignores because this or a later batch replaces them.
    pub outgoing: BTreeMap<InstanceId, u32>,
    /// Instances that are used only if no other fits, those with the lowest penalty first.
    pub penalties: BTreeMap<InstanceId, u8>,
}

/// The task groups that a request depends on, so that a view need not count others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequiredGroups {
    /// No groups.
    None,
    /// Only the request's own group.
    Own,
    /// All groups, because an expression queries `task:group`.
    All,
}

impl Request {
    /// Creates a request for tasks of a definition, with the definition's constraints and no strategies.
    ///
    /// # Errors
    ///
    /// Returns an error if a constraint of the definition cannot be parsed.
    pub fn new(spec: &TaskDefinitionSpec, group: impl Into<String>, count: u32) -> Result<Self, ParseError> {
        let request = Self {
            count,
            resources: spec.reserved(),
            devices: Devices::required_by(spec, &TaskOverride::default()),
            ports: spec.static_ports(),
            listener_ports: BTreeSet::new(),
            volumes: None,
            interfaces: u32::from(spec.network_mode == NetworkMode::Awsvpc),
            zones: None,
            group: group.into(),
            attributes: Vec::new(),
            distinct_instance: false,
            member_of: Vec::new(),
            strategies: Vec::new(),
            workload: None,
            outgoing: BTreeMap::new(),
            penalties: BTreeMap::new(),
        };
        request.with_constraints(&spec.placement_constraints)
    }

    /// Adds constraints to the existing ones.
    ///
    /// # Errors
    ///
    /// Returns the error of the first expression that cannot be parsed.
    pub fn with_constraints(mut self, constraints: &[PlacementConstraint]) -> Result<Self, ParseError> {
        for constraint in constraints {
            match constraint {
                PlacementConstraint::DistinctInstance => self.distinct_instance = true,
                PlacementConstraint::MemberOf(text) => {
                    self.member_of.push(barque_query::parse_canonical(text)?);
                }
            }
        }
        Ok(self)
    }

    /// Adds those required attributes that an instance must advertise.
    #[must_use]
    pub fn with_attributes(mut self, required: &[Attribute]) -> Self {
        let advertised = required.iter().filter(|attribute| capability::must_be_advertised(attribute));
        self.attributes.extend(advertised.cloned());
        self
    }

    /// Applies task overrides to the resources, devices and required attributes.
    #[must_use]
    pub fn with_overrides(mut self, spec: &TaskDefinitionSpec, overrides: &TaskOverride) -> Self {
        self.resources = spec.reserved_with(overrides);
        self.devices = Devices::required_by(spec, overrides);
        self.with_attributes(&capability::required_by_overrides(spec, overrides))
    }

    /// Restricts the tasks to the zones of their subnets. Has no effect unless they use `awsvpc` mode.
    #[must_use]
    pub fn with_zones(mut self, zones: Option<Vec<String>>) -> Self {
        self.zones = zones.filter(|_| self.interfaces > 0);
        self
    }

    /// Restricts `awsvpc` tasks to instances that enforce security groups, if `is_filtered` is set.
    #[must_use]
    pub fn with_security_group_filter(mut self, is_filtered: bool) -> Self {
        if is_filtered && self.interfaces > 0 {
            self.attributes.push(Attribute { name: capability::SECURITY_GROUPS.into(), value: None });
        }
        self
    }

    /// Restricts `awsvpc` tasks to instances that have a WireGuard key, if task traffic is encrypted.
    #[must_use]
    pub fn with_encryption(mut self, is_encrypted: bool) -> Self {
        if is_encrypted && self.interfaces > 0 {
            self.attributes.push(Attribute { name: attribute::WIREGUARD_KEY.into(), value: None });
        }
        self
    }

    /// Restricts `awsvpc` tasks of a VPC other than the default one to instances that isolate VPCs.
    #[must_use]
    pub fn with_vpc(mut self, vpc: VpcId) -> Self {
        if vpc != VpcId::DEFAULT && self.interfaces > 0 {
            self.attributes.push(Attribute { name: capability::VPCS.into(), value: None });
        }
        self
    }

    /// Restricts tasks that use Service Connect to instances that can serve it.
    #[must_use]
    pub fn with_routing(mut self, routing: Option<&Routing>) -> Self {
        if routing.and_then(Routing::enabled_service_connect).is_some() {
            self.attributes.push(Attribute { name: capability::SERVICE_CONNECT.into(), value: None });
        }
        self
    }

    /// Keeps the tasks off the instances on which a load balancer listens on one of their static host ports.
    /// `nodes` returns those instances for a port.
    #[must_use]
    pub fn with_listeners<I: Iterator<Item = InstanceId>>(mut self, nodes: impl Fn(Port) -> I) -> Self {
        let taken = self.ports.iter().flat_map(|&port| nodes(port).map(move |instance| (instance, port)));
        self.listener_ports = taken.collect();
        self
    }

    /// Keeps the tasks with their persistent volumes.
    #[must_use]
    pub fn with_volumes(self, volumes: Option<VolumeConstraint>) -> Self {
        Self { volumes, ..self }
    }

    /// Adapts the request to `FARGATE` tasks of `cluster` on the pool. It must have its strategies.
    #[must_use]
    pub fn on_fargate_pool(mut self, cluster: &ClusterName) -> Self {
        self.group = fargate::placement_group(cluster, &self.group);
        self.attributes.push(Attribute { name: capability::EPHEMERAL_STORAGE.into(), value: None });
        self.strategies = service_strategies(&self.strategies);
        self
    }

    /// Sets the strategies.
    #[must_use]
    pub fn with_strategies(mut self, strategies: Vec<PlacementStrategy>) -> Self {
        self.strategies = strategies;
        self
    }

    /// Returns the task groups that the view must count for this request.
    #[must_use]
    pub fn required_groups(&self) -> RequiredGroups {
        let spreads = self.strategies.iter().any(|strategy| matches!(strategy, PlacementStrategy::Spread(_)));
        if self.member_of.iter().any(queries_task_groups) {
            RequiredGroups::All
        } else if self.distinct_instance || spreads {
            RequiredGroups::Own
        } else {
            RequiredGroups::None
        }
    }
}

/// Returns a service's effective strategies: those specified, or else ECS's default, which spreads over zones
/// and then prefers the instance with the fewest tasks of the service.
#[must_use]
pub fn service_strategies(specified: &[PlacementStrategy]) -> Vec<PlacementStrategy> {
    if !specified.is_empty() {
        return specified.to_vec();
    }
    vec![
        PlacementStrategy::Spread(SpreadField::Attribute(attribute::AVAILABILITY_ZONE.into())),
        PlacementStrategy::Spread(SpreadField::Instance),
    ]
}

/// Returns whether an expression depends on the tasks of an instance.
#[must_use]
pub fn queries_task_groups(expression: &Expr) -> bool {
    use barque_query::{Test, TextField};
    match expression {
        Expr::Test(test) => matches!(test, Test::Text(TextField::TaskGroup, _)),
        Expr::Not(inner) => queries_task_groups(inner),
        Expr::And(parts) | Expr::Or(parts) => parts.iter().any(queries_task_groups),
    }
}
