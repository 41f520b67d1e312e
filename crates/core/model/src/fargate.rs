//! The `FARGATE` launch type and its predefined capacity providers.
//!
//! Fargate tasks still run on container instances, in one of two ways:
//!
//! - Without a machine driver, the tasks of all clusters share the **pool**: the instances with [`POOL_ATTRIBUTE`].
//! - With a driver, each task gets a machine of its size. Identical machines form an instance group, which is created
//!   for the first task that needs it, sized by managed scaling, closed to all other tasks and visible only to operators.

use crate::capacity_provider::StrategyItem;
use crate::id::{CapacityProviderName, ClusterName, is_name};
use crate::network::{Network, fnv1a};
use crate::resource::Resources;
use crate::status::LaunchType;
use crate::task::Task;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// The predefined capacity providers. AWS interrupts `FARGATE_SPOT` tasks to reclaim capacity; here both
/// providers use the same machines and tasks are never interrupted.
pub const PROVIDERS: [&str; 2] = ["FARGATE", "FARGATE_SPOT"];

/// The `platformVersion` that Barque implements, which is also `LATEST`.
pub const PLATFORM_VERSION: &str = "1.4.0";
/// The `platformFamily` of all Fargate tasks.
pub const PLATFORM_FAMILY: &str = "Linux";

/// The attribute of the pool's instances. Only a host whose grant includes the role `fargate` keeps it.
pub const POOL_ATTRIBUTE: &str = "barque.capability.fargate";

/// The ephemeral storage of a task that does not specify any, in GiB.
pub const EPHEMERAL_STORAGE_DEFAULT_GIB: u32 = 20;

const GROUP_PREFIX: &str = "FARGATE-";
/// Longer names do not fit in a group name, which is an attribute value.
const CLUSTER_LENGTH_MAX: usize = 72;
const ZONE_LENGTH_MAX: usize = 32;

/// Returns whether `name` is a predefined Fargate capacity provider.
#[must_use]
pub fn is_provider(name: &CapacityProviderName) -> bool {
    PROVIDERS.contains(&name.as_str())
}

/// Returns the name under which the state indexes the instances of the pool, as if they formed a cluster. It is not a
/// valid name, so no cluster has it.
#[must_use]
pub fn pool() -> ClusterName {
    ClusterName::reserved("(fargate)")
}

/// Returns the name under which instances count the `FARGATE` tasks of a group. The clusters that share an instance may
/// use the same group names, and no other task can have this one.
#[must_use]
pub fn placement_group(cluster: &ClusterName, group: &str) -> String {
    format!("service:{cluster}/{group}")
}

/// A machine for one task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Machine {
    /// Resources of the machine, equal to those of its task.
    pub size: Resources,
    /// Allowed availability zones; empty means any.
    pub zones: Vec<String>,
}

impl Machine {
    /// Returns the machine that a `FARGATE` task requires.
    #[must_use]
    pub fn required_by(task: &Task, network: &Network) -> Self {
        Self { size: task.reserved, zones: network.zones(task.network.as_ref()).unwrap_or_default() }
    }

    /// Returns the instance group for machines like this one in `cluster`, such as `FARGATE-default-256x512`
    /// (CPU units and MiB). A single zone is appended by name, and several zones as a hash.
    #[must_use]
    pub fn group(&self, cluster: &ClusterName) -> String {
        let cluster = cluster.as_str();
        let cluster = if cluster.len() <= CLUSTER_LENGTH_MAX { cluster.into() } else { hash_hex(cluster) };
        let Resources { cpu_units, memory_mib } = self.size;
        let group = format!("{GROUP_PREFIX}{cluster}-{cpu_units}x{memory_mib}");
        match self.zones.as_slice() {
            [] => group,
            [zone] if is_safe_zone_suffix(zone) => format!("{group}-{zone}"),
            zones => format!("{group}-{}", hash_hex(&zones.join("/"))),
        }
    }
}

fn hash_hex(name: &str) -> String {
    format!("{:016x}", fnv1a(name))
}

/// Returns whether a zone can be appended verbatim. One that looks like a size could make two group names
/// collide.
fn is_safe_zone_suffix(zone: &str) -> bool {
    let is_size = |window: &[u8]| matches!(window, [a, b'x', b] if a.is_ascii_digit() && b.is_ascii_digit());
    is_name(zone) && zone.len() <= ZONE_LENGTH_MAX && !zone.as_bytes().windows(3).any(is_size)
}

/// Returns whether `group` is a Fargate instance group.
#[must_use]
pub fn is_group(group: &str) -> bool {
    group.starts_with(GROUP_PREFIX)
}

/// Returns the launch type implied by `strategy`, whose providers are all of one kind, or `requested` if the
/// strategy is empty.
#[must_use]
pub fn launch_type(requested: LaunchType, strategy: &[StrategyItem]) -> LaunchType {
    match strategy.first() {
        None => requested,
        Some(item) if is_provider(&item.provider) => LaunchType::Fargate,
        Some(_) if requested == LaunchType::Fargate => LaunchType::Ec2,
        Some(_) => requested,
    }
}
