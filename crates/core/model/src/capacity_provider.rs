//! Capacity providers: which instance groups tasks run on, and how those groups are sized.

use crate::error::Invalid;
use crate::fargate::{self, Machine};
use crate::id::{CapacityProviderName, InstanceId};
use crate::limits;
use crate::network::Network;
use crate::status::LaunchType;
use crate::tag::Tag;
use crate::task::Task;
use crate::time::Timestamp;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// A capacity provider: a named instance group (an Auto Scaling group in AWS) that strategies refer to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CapacityProvider {
    /// The name.
    pub name: CapacityProviderName,
    /// The group's name or ARN, as specified.
    pub group: String,
    /// How the group is managed.
    pub settings: ProviderSettings,
    /// Machine specification if the provider launches one machine per `FARGATE` task. `None` leaves the
    /// choice to the provisioner.
    pub machine: Option<Machine>,
    /// Resource tags.
    pub tags: Vec<Tag>,
    /// The latest managed scaling decision.
    pub fleet: Fleet,
    /// Version, incremented on every change.
    pub version: u64,
    /// The last version of the deleted provider that had this name, or 0. Versions continue after it.
    pub predecessor_version: u64,
}

impl CapacityProvider {
    /// Returns the group's name, as agents report it.
    #[must_use]
    pub fn group_name(&self) -> &str {
        group_name(&self.group)
    }

    /// Returns whether `task` runs on this provider's group.
    #[must_use]
    pub fn serves(&self, task: &Task, network: &Network) -> bool {
        match task.launch_type {
            // Compare sizes first: building a group name allocates, and most groups have a different size.
            LaunchType::Fargate => {
                self.machine.as_ref().is_some_and(|machine| machine.size == task.reserved)
                    && self.group == Machine::required_by(task, network).group(&task.cluster)
            }
            LaunchType::Ec2 | LaunchType::External => task.capacity_provider.as_ref() == Some(&self.name),
        }
    }
}

/// Returns `NAME` from `arn:...:autoScalingGroupName/NAME`, or `group` itself if it is not an ARN.
#[must_use]
pub fn group_name(group: &str) -> &str {
    match group.rsplit_once("autoScalingGroupName/") {
        Some((_, name)) if group.starts_with("arn:") => name,
        _ => group,
    }
}

/// How an instance group is managed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ProviderSettings {
    /// Managed scaling settings.
    pub scaling: ManagedScaling,
    /// Whether instances with tasks are kept when the group shrinks. Barque removes only idle instances
    /// regardless.
    pub termination_protection: bool,
    /// Whether instances are drained before termination. Barque drains them regardless.
    pub draining: bool,
}

/// `managedScaling`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ManagedScaling {
    /// Whether Barque manages the size of the group.
    pub enabled: bool,
    /// Target utilization of the instances: 1 to 100 percent.
    pub target_percent: u32,
    /// Minimum number of instances added in one step.
    pub step_min: u32,
    /// Maximum number of instances added in one step.
    pub step_max: u32,
    /// Warm-up period of a new instance; also how long an idle instance is kept.
    pub warmup_s: u32,
}

impl Default for ManagedScaling {
    /// ECS's defaults.
    fn default() -> Self {
        Self { enabled: false, target_percent: 100, step_min: 1, step_max: 10_000, warmup_s: 300 }
    }
}

impl ManagedScaling {
    /// Validates the numeric ranges.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException`, naming the field that is out of range.
    pub fn validate(&self) -> Result<(), Invalid> {
        let check_range = |field: &str, value: u32, min: u32, max: u32| {
            if (min..=max).contains(&value) {
                return Ok(());
            }
            Err(Invalid::parameter(format!("{field} must be between {min} and {max}.")))
        };
        check_range("targetCapacity", self.target_percent, 1, 100)?;
        check_range("maximumScalingStepSize", self.step_max, 1, 10_000)?;
        check_range("minimumScalingStepSize", self.step_min, 1, self.step_max)?;
        check_range("instanceWarmupPeriod", self.warmup_s, 0, 10_000)
    }
}

/// The desired state of an instance group, as set by managed scaling.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Fleet {
    /// Desired number of instances.
    pub size: u32,
    /// When that was decided last.
    pub scaled_at: Timestamp,
    /// Drained, idle instances whose machines may be terminated, sorted.
    pub leaving: Vec<InstanceId>,
}

/// A provider and its share of the tasks in a `capacityProviderStrategy`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StrategyItem {
    /// The provider.
    pub provider: CapacityProviderName,
    /// Number of tasks assigned before weights apply.
    pub base: u32,
    /// Relative share of the tasks that remain after all bases.
    pub weight: u32,
}

/// Validates a strategy in isolation.
///
/// # Errors
///
/// Returns `InvalidParameterException` for more than 20 providers, a duplicate, a base or weight out of
/// range, a mix of Fargate and other providers, more than one base, or several providers without a positive
/// weight.
pub fn validate_strategy(strategy: &[StrategyItem]) -> Result<(), Invalid> {
    if strategy.len() > limits::STRATEGY_ITEMS_MAX {
        return Err(Invalid::parameter(
            "A capacity provider strategy can have at most 20 capacity providers.",
        ));
    }
    for (index, item) in strategy.iter().enumerate() {
        if item.base > limits::STRATEGY_BASE_MAX || item.weight > limits::STRATEGY_WEIGHT_MAX {
            return Err(Invalid::parameter("base must be 0 to 100000 and weight 0 to 1000."));
        }
        if strategy.iter().take(index).any(|earlier| earlier.provider == item.provider) {
            let name = &item.provider;
            return Err(Invalid::parameter(format!(
                "The capacity provider '{name}' is in the strategy twice."
            )));
        }
    }
    let is_fargate = |item: &StrategyItem| fargate::is_provider(&item.provider);
    if strategy.iter().any(is_fargate) && !strategy.iter().all(is_fargate) {
        return Err(Invalid::parameter(
            "The provided capacity provider strategy cannot contain a mix of capacity providers using Auto Scaling groups \
             and Fargate capacity providers. Specify one or the other and try again.",
        ));
    }
    if strategy.iter().filter(|item| item.base > 0).count() > 1 {
        return Err(Invalid::parameter(
            "Only one capacity provider in a capacity provider strategy can have a base defined.",
        ));
    }
    if strategy.len() > 1 && strategy.iter().all(|item| item.weight == 0) {
        return Err(Invalid::parameter(
            "At least one capacity provider in the strategy must have a weight value greater than zero.",
        ));
    }
    Ok(())
}
