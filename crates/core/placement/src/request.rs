//! What to place.

use crate::devices::Devices;
use crate::workload::Workload;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use barque_model::placement::{PlacementConstraint, PlacementStrategy, SpreadField};
use barque_model::task_definition::{NetworkMode, TaskDefinitionSpec};
use barque_model::{Attribute, InstanceId, Port, Resources, TaskOverride, attribute, capability};
use barque_query::{Expr, ParseError};

/// A batch of tasks that are all alike.
#[derive(Debug, Clone)]
pub struct Request {
    /// How many.
    pub count: u32,
    /// What each of them reserves.
    pub resources: Resources,
    /// GPUs and other devices that each of them takes.
    pub devices: Devices,
    /// Host ports that each of them takes, in order. An instance can hold one task per port.
    pub ports: Vec<Port>,
    /// Interfaces that each of them takes: 1 in network mode `awsvpc`, else 0.
    pub interfaces: u32,
    /// Zones whose subnets it may be in; `None` means any.
    pub zones: Option<Vec<String>>,
    /// Their group: `family:NAME`, `service:NAME` or the caller's. `spread` and `distinctInstance` count within it.
    pub group: String,
    /// Attributes that an instance must have; one with a value must have that value.
    pub attributes: Vec<Attribute>,
    /// Every task of the group on an instance of its own.
    pub distinct_instance: bool,
    /// Expressions that an instance must match, all of them.
    pub member_of: Vec<Expr>,
    /// Preferences in order; those beyond ECS's limit of five are passed over. None means any instance.
    pub strategies: Vec<PlacementStrategy>,
    /// Goes before all strategies: keep the GPUs usable for these kinds of tasks.
    pub workload: Option<Arc<Workload>>,
    /// Tasks of the group that `spread` does not count, per instance, because this batch or a later one replaces them.
    pub outgoing: BTreeMap<InstanceId, u32>,
    /// Instances that are used only if no other fits, those with the lowest penalty first.
    pub penalties: BTreeMap<InstanceId, u8>,
}

/// Which groups a request looks at, so that a view need count no others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupsWanted {
    /// None.
    None,
    /// The request's own.
    Own,
    /// All: an expression asks for `task:group`.
    All,
}

impl Request {
    /// Tasks of a definition, with the constraints that the definition itself makes, no strategy yet.
    ///
    /// # Errors
    /// A constraint of the definition cannot be read.
    pub fn new(spec: &TaskDefinitionSpec, group: impl Into<String>, count: u32) -> Result<Self, ParseError> {
        let request = Self {
            count,
            resources: spec.reserved(),
            devices: Devices::wanted_by(spec, &TaskOverride::default()),
            ports: spec.static_ports(),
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

    /// Adds constraints: those of the call to those of the definition.
    ///
    /// # Errors
    /// The first expression that cannot be read.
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

    /// Adds what the definition asks of an instance, as far as an instance must say that it has it.
    #[must_use]
    pub fn with_attributes(mut self, required: &[Attribute]) -> Self {
        let advertised = required.iter().filter(|attribute| capability::must_be_advertised(attribute));
        self.attributes.extend(advertised.cloned());
        self
    }

    /// Changes what each of them takes and asks for as its overrides say.
    #[must_use]
    pub fn with_overrides(mut self, spec: &TaskDefinitionSpec, overrides: &TaskOverride) -> Self {
        self.resources = spec.reserved_with(overrides);
        self.devices = Devices::wanted_by(spec, overrides);
        self.with_attributes(&capability::required_by_overrides(spec, overrides))
    }

    /// Bounds them to the zones of their subnets. Tasks without an interface of their own are in none.
    #[must_use]
    pub fn with_zones(mut self, zones: Option<Vec<String>>) -> Self {
        self.zones = zones.filter(|_| self.interfaces > 0);
        self
    }

    /// Bounds them to instances that keep from them what their security groups do not allow, if there is anything.
    #[must_use]
    pub fn with_filter(mut self, is_filtered: bool) -> Self {
        if is_filtered && self.interfaces > 0 {
            self.attributes.push(Attribute { name: capability::SECURITY_GROUPS.into(), value: None });
        }
        self
    }

    /// Sets the strategies.
    #[must_use]
    pub fn with_strategies(mut self, strategies: Vec<PlacementStrategy>) -> Self {
        self.strategies = strategies;
        self
    }

    /// Which groups of tasks must be counted in the view for this request.
    #[must_use]
    pub fn groups_wanted(&self) -> GroupsWanted {
        let spreads = self.strategies.iter().any(|each| matches!(each, PlacementStrategy::Spread(_)));
        if self.member_of.iter().any(asks_for_groups) {
            GroupsWanted::All
        } else if self.distinct_instance || spreads {
            GroupsWanted::Own
        } else {
            GroupsWanted::None
        }
    }
}

/// The strategies of a service: those it names, else ECS's default for services, which is to spread over zones and in
/// a zone to favour the instance with the fewest tasks of the service.
#[must_use]
pub fn service_strategies(named: &[PlacementStrategy]) -> Vec<PlacementStrategy> {
    if !named.is_empty() {
        return named.to_vec();
    }
    vec![
        PlacementStrategy::Spread(SpreadField::Attribute(attribute::AVAILABILITY_ZONE.into())),
        PlacementStrategy::Spread(SpreadField::Instance),
    ]
}

fn asks_for_groups(expression: &Expr) -> bool {
    use barque_query::{Test, TextField};
    match expression {
        Expr::Test(test) => matches!(test, Test::Text(TextField::TaskGroup, _)),
        Expr::Not(inner) => asks_for_groups(inner),
        Expr::And(parts) | Expr::Or(parts) => parts.iter().any(asks_for_groups),
    }
}
