//! Capacity providers: whose machines tasks go to, and how many machines there are.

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

/// A capacity provider: an instance group (what AWS calls an Auto Scaling group) under a name that strategies use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CapacityProvider {
    /// Its name.
    pub name: CapacityProviderName,
    /// The group, as it was given: its name or an ARN.
    pub group: String,
    /// How the group is managed.
    pub settings: ProviderSettings,
    /// What its machines are like, if Barque says so: each for one task of launch type `FARGATE`. `None` leaves that to whoever
    /// starts them.
    pub machine: Option<Machine>,
    /// Its tags.
    pub tags: Vec<Tag>,
    /// What managed scaling has decided.
    pub fleet: Fleet,
    /// Counts changes.
    pub version: u64,
}

impl CapacityProvider {
    /// Name of the group, as agents give it.
    #[must_use]
    pub fn group_name(&self) -> &str {
        group_name(&self.group)
    }

    /// Whether a task goes to the machines of the group.
    #[must_use]
    pub fn serves(&self, task: &Task, network: &Network) -> bool {
        match task.launch_type {
            // Sizes first: the name of a group is made of pieces, and most groups are of another size.
            LaunchType::Fargate => {
                self.machine.as_ref().is_some_and(|machine| machine.size == task.reserved)
                    && self.group == Machine::wanted_by(task, network).group(&task.cluster)
            }
            LaunchType::Ec2 | LaunchType::External => task.capacity_provider.as_ref() == Some(&self.name),
        }
    }
}

/// The name in `arn:...:autoScalingGroupName/NAME`, or the text itself if it is no ARN.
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
    /// How its size follows the tasks.
    pub scaling: ManagedScaling,
    /// Whether instances with tasks are kept when the group shrinks. Barque takes only idle ones in any case.
    pub termination_protection: bool,
    /// Whether instances are drained before they go. Barque drains them in any case.
    pub draining: bool,
}

/// `managedScaling`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ManagedScaling {
    /// Whether Barque decides the size of the group.
    pub enabled: bool,
    /// Which part of the instances should be in use: 1 to 100 percent.
    pub target_percent: u32,
    /// Fewest instances that one step adds.
    pub step_min: u32,
    /// Most instances that one step adds.
    pub step_max: u32,
    /// How long a new instance may take until it counts, and an idle one stays.
    pub warmup_s: u32,
}

impl Default for ManagedScaling {
    /// ECS's defaults.
    fn default() -> Self {
        Self { enabled: false, target_percent: 100, step_min: 1, step_max: 10_000, warmup_s: 300 }
    }
}

impl ManagedScaling {
    /// Checks the numbers.
    ///
    /// # Errors
    /// `InvalidParameterException` that names the field.
    pub fn validate(&self) -> Result<(), Invalid> {
        let within = |field: &str, value: u32, least: u32, most: u32| {
            if (least..=most).contains(&value) {
                return Ok(());
            }
            Err(Invalid::parameter(format!("{field} must be between {least} and {most}.")))
        };
        within("targetCapacity", self.target_percent, 1, 100)?;
        within("maximumScalingStepSize", self.step_max, 1, 10_000)?;
        within("minimumScalingStepSize", self.step_min, 1, self.step_max)?;
        within("instanceWarmupPeriod", self.warmup_s, 0, 10_000)
    }
}

/// What managed scaling wants of an instance group.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Fleet {
    /// How many instances there should be.
    pub size: u32,
    /// When that was decided last.
    pub scaled_at: Timestamp,
    /// Instances that are to go: drained and idle, their machines may be stopped. In order.
    pub leaving: Vec<InstanceId>,
}

/// One provider of a strategy (`capacityProviderStrategy`) with its part of the tasks.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StrategyItem {
    /// The provider.
    pub provider: CapacityProviderName,
    /// So many tasks go to it before weights count.
    pub base: u32,
    /// Its part of the tasks beyond all bases, in relation to the other weights.
    pub weight: u32,
}

/// Checks a strategy by itself: at most 20 providers, each once, all of one kind, one base, and a weight above 0 where there
/// is a choice.
///
/// # Errors
/// `InvalidParameterException` in ECS's words where they are known.
pub fn validate_strategy(strategy: &[StrategyItem]) -> Result<(), Invalid> {
    if strategy.len() > limits::STRATEGY_ITEMS_MAX {
        return Err(Invalid::parameter(
            "A capacity provider strategy can have at most 20 capacity providers.",
        ));
    }
    for (at, item) in strategy.iter().enumerate() {
        if item.base > limits::STRATEGY_BASE_MAX || item.weight > limits::STRATEGY_WEIGHT_MAX {
            return Err(Invalid::parameter("base must be 0 to 100000 and weight 0 to 1000."));
        }
        if strategy.iter().take(at).any(|earlier| earlier.provider == item.provider) {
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
