//! Tasks without instances of one's own: launch type `FARGATE`, and the capacity providers that nobody has to create.
//!
//! They run on container instances all the same, one task to a machine of its size. Machines that are alike make a group,
//! known from the first task on that wants one, sized by managed scaling, closed to all other tasks and shown to operators
//! only.

use crate::capacity_provider::StrategyItem;
use crate::id::{CapacityProviderName, ClusterName, is_name};
use crate::network::{Network, fnv1a};
use crate::resource::Resources;
use crate::status::LaunchType;
use crate::task::Task;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// The capacity providers that are always there. AWS interrupts tasks of the second one when it needs the machines; here
/// both have the same machines and nobody does.
pub const PROVIDERS: [&str; 2] = ["FARGATE", "FARGATE_SPOT"];

/// The `platformVersion` whose behaviour tasks find, which is also the `LATEST` one.
pub const PLATFORM_VERSION: &str = "1.4.0";
/// The `platformFamily` of all of them.
pub const PLATFORM_FAMILY: &str = "Linux";

const GROUP_PREFIX: &str = "FARGATE-";
/// Longer names do not fit into the name of a group, which is the value of an attribute.
const CLUSTER_LENGTH_MAX: usize = 72;
const ZONE_LENGTH_MAX: usize = 32;

/// Whether a capacity provider is one of those that are always there.
#[must_use]
pub fn is_provider(name: &CapacityProviderName) -> bool {
    PROVIDERS.contains(&name.as_str())
}

/// A machine for one task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Machine {
    /// What it offers: as much as its task takes.
    pub size: Resources,
    /// The availability zones that it may be in; none means any.
    pub zones: Vec<String>,
}

impl Machine {
    /// What a task of launch type `FARGATE` needs.
    #[must_use]
    pub fn wanted_by(task: &Task, network: &Network) -> Self {
        Self { size: task.reserved, zones: network.zones(task.network.as_ref()).unwrap_or_default() }
    }

    /// The group of all machines of a cluster that are like this one: `FARGATE-default-256x512`, of CPU units and MiB, with the
    /// zone behind it, or a number that stands for several.
    #[must_use]
    pub fn group(&self, cluster: &ClusterName) -> String {
        let cluster = cluster.as_str();
        let cluster = if cluster.len() <= CLUSTER_LENGTH_MAX { cluster.into() } else { number_of(cluster) };
        let Resources { cpu_units, memory_mib } = self.size;
        let group = format!("{GROUP_PREFIX}{cluster}-{cpu_units}x{memory_mib}");
        match self.zones.as_slice() {
            [] => group,
            [zone] if is_plain(zone) => format!("{group}-{zone}"),
            zones => format!("{group}-{}", number_of(&zones.join("/"))),
        }
    }
}

fn number_of(name: &str) -> String {
    format!("{:016x}", fnv1a(name))
}

/// What looks like a size could make two groups one.
fn is_plain(zone: &str) -> bool {
    let is_size = |three: &[u8]| matches!(three, [a, b'x', b] if a.is_ascii_digit() && b.is_ascii_digit());
    is_name(zone) && zone.len() <= ZONE_LENGTH_MAX && !zone.as_bytes().windows(3).any(is_size)
}

/// Whether an instance group has such machines.
#[must_use]
pub fn is_group(group: &str) -> bool {
    group.starts_with(GROUP_PREFIX)
}

/// The launch type of tasks with a capacity provider strategy: that of its providers, who are all of one kind. Without
/// one it is what was `given`.
#[must_use]
pub fn launch_type(given: LaunchType, strategy: &[StrategyItem]) -> LaunchType {
    match strategy.first() {
        None => given,
        Some(item) if is_provider(&item.provider) => LaunchType::Fargate,
        Some(_) if given == LaunchType::Fargate => LaunchType::Ec2,
        Some(_) => given,
    }
}
