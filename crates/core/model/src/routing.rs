//! How traffic reaches the tasks of a service: load balancers, Cloud Map registries and Service Connect.
//!
//! Target groups, listener rules and namespaces are rows of other services, so they appear here only as ARNs.

mod service_connect;
mod target;
mod validate;

pub use service_connect::{ClientAlias, ServiceConnect, ServiceConnectService};
pub use target::{DRAIN_MS_MAX, Drain, NAME_DRAIN_MS, Target, TargetFailure, TargetHealth};

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

/// The routing configuration of a service, service revision, task set or task.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Routing {
    /// `loadBalancers`, as given.
    pub load_balancers: Vec<LoadBalancer>,
    /// `serviceRegistries`, as given; at most one.
    pub registries: Vec<ServiceRegistry>,
    /// `serviceConnectConfiguration`, as given.
    pub service_connect: Option<ServiceConnect>,
    /// The ARNs of the alternate target groups that are used in place of their primary groups. In a command,
    /// these are the alternates that received production traffic when the request was validated.
    pub active_alternates: BTreeSet<String>,
}

/// What tasks are registered with.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum TargetGroup {
    /// The ARN of a target group (`targetGroupArn`).
    Arn(String),
    /// The name of a Classic Load Balancer (`loadBalancerName`).
    Classic(String),
}

/// An entry of `loadBalancers`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoadBalancer {
    /// The primary target group, or the Classic Load Balancer.
    pub group: TargetGroup,
    /// The container that receives the traffic.
    pub container_name: String,
    /// The port inside the container.
    pub container_port: u16,
    /// The resources with which deployments shift traffic.
    pub advanced: Option<AdvancedConfiguration>,
}

/// `advancedConfiguration` of a load balancer.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AdvancedConfiguration {
    /// The target group that alternates with the primary one in each deployment.
    pub alternate_target_group_arn: String,
    /// The ARN of the listener rule (ALB) or listener (NLB) of production traffic.
    pub production_listener_rule: String,
    /// The same for test traffic; may be empty.
    pub test_listener_rule: String,
    /// The infrastructure role; may be empty.
    pub role_arn: String,
}

/// An entry of `serviceRegistries`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ServiceRegistry {
    /// The ARN of the Cloud Map service.
    pub registry_arn: String,
    /// The port of SRV records, for `awsvpc` tasks.
    pub port: Option<u16>,
    /// The container whose port SRV records name; may be empty.
    pub container_name: String,
    /// The port inside that container.
    pub container_port: Option<u16>,
}

/// An update of a [`Routing`]. `None` keeps the current value, and an empty list removes all entries.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RoutingChange {
    /// `loadBalancers`.
    pub load_balancers: Option<Vec<LoadBalancer>>,
    /// `serviceRegistries`.
    pub registries: Option<Vec<ServiceRegistry>>,
    /// `serviceConnectConfiguration`.
    pub service_connect: Option<ServiceConnect>,
    /// See [`Routing::active_alternates`]. Used only together with `load_balancers`.
    pub active_alternates: BTreeSet<String>,
}

impl Routing {
    /// Returns whether nothing is configured.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns whether both have the same members, whichever target groups are active.
    #[must_use]
    pub fn has_same_members(&self, other: &Self) -> bool {
        (&self.load_balancers, &self.registries, &self.service_connect)
            == (&other.load_balancers, &other.registries, &other.service_connect)
    }

    /// Returns the Service Connect configuration if it is enabled.
    #[must_use]
    pub fn enabled_service_connect(&self) -> Option<&ServiceConnect> {
        self.service_connect.as_ref().filter(|configuration| configuration.enabled)
    }

    /// Returns whether proxies or Cloud Map clients send traffic to the tasks.
    #[must_use]
    pub fn receives_traffic(&self) -> bool {
        !self.load_balancers.is_empty()
            || !self.registries.is_empty()
            || self.enabled_service_connect().is_some_and(|connect| !connect.services.is_empty())
    }

    /// Returns the registrations of each task: one for each load balancer, in its active target group.
    pub fn targets(&self) -> impl Iterator<Item = Target> {
        self.load_balancers.iter().map(|balancer| Target {
            group: self.active_group(balancer),
            container_name: balancer.container_name.clone(),
            container_port: balancer.container_port,
        })
    }

    /// Returns the target group of `balancer` that tasks are registered with.
    #[must_use]
    pub fn active_group(&self, balancer: &LoadBalancer) -> TargetGroup {
        match balancer.alternate().filter(|arn| self.active_alternates.contains(*arn)) {
            Some(arn) => TargetGroup::Arn(arn.into()),
            None => balancer.group.clone(),
        }
    }

    /// Returns whether tasks are registered with the target group that has this ARN.
    #[must_use]
    pub fn uses(&self, arn: &str) -> bool {
        self.targets().any(|target| target.group.arn() == Some(arn))
    }

    /// Chooses the target groups of a new revision. `serving` is the routing of the revision that receives
    /// production traffic, if any. A revision that runs side by side with it takes the other group of each
    /// pair, and one that replaces it task by task takes the same group.
    pub fn choose_groups(&mut self, serving: Option<&Self>, is_side_by_side: bool) {
        let is_chosen = |balancer: &&LoadBalancer| {
            let (Some(primary), Some(alternate)) = (balancer.group.arn(), balancer.alternate()) else {
                return false;
            };
            let is_alternate_serving = match serving {
                Some(serving) if serving.uses(alternate) => true,
                Some(serving) if serving.uses(primary) => false,
                _ => self.active_alternates.contains(alternate),
            };
            is_alternate_serving != is_side_by_side
        };
        let chosen = self.load_balancers.iter().filter(is_chosen).filter_map(LoadBalancer::alternate);
        self.active_alternates = chosen.map(String::from).collect();
    }

    /// Returns whether `other` uses the target group of a pair that this configuration leaves idle.
    #[must_use]
    pub fn alternates_with(&self, other: &Self) -> bool {
        let pairs = self.load_balancers.iter().filter_map(|entry| entry.group.arn().zip(entry.alternate()));
        pairs.flat_map(<[&str; 2]>::from).any(|arn| other.uses(arn) && !self.uses(arn))
    }
}

impl LoadBalancer {
    /// Returns the ARN of the alternate target group, if there is one.
    #[must_use]
    pub fn alternate(&self) -> Option<&str> {
        self.advanced.as_ref().map(|advanced| advanced.alternate_target_group_arn.as_str())
    }
}

impl TargetGroup {
    /// Returns the ARN, or `None` for a Classic Load Balancer.
    #[must_use]
    pub fn arn(&self) -> Option<&str> {
        match self {
            Self::Arn(arn) => Some(arn),
            Self::Classic(_) => None,
        }
    }
}

impl fmt::Display for TargetGroup {
    /// Formats the group as in ECS's events: `(target-group ARN)` or `(elb NAME)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Arn(arn) => write!(f, "(target-group {arn})"),
            Self::Classic(name) => write!(f, "(elb {name})"),
        }
    }
}

impl RoutingChange {
    /// Returns whether the update changes nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the routing after the update.
    #[must_use]
    pub fn applied_to(&self, before: &Routing) -> Routing {
        let (load_balancers, active_alternates) = match &self.load_balancers {
            Some(balancers) if *balancers != before.load_balancers => (balancers, &self.active_alternates),
            _ => (&before.load_balancers, &before.active_alternates),
        };
        // The default configuration is disabled, which is the same as having none.
        let connect = self.service_connect.as_ref().or(before.service_connect.as_ref());
        Routing {
            load_balancers: load_balancers.clone(),
            registries: self.registries.as_ref().unwrap_or(&before.registries).clone(),
            service_connect: connect.filter(|connect| **connect != ServiceConnect::default()).cloned(),
            active_alternates: active_alternates.clone(),
        }
    }
}
