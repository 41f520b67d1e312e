//! The decisions of an Auto Scaling group: which instances to launch, advance and terminate.
//!
//! [`plan`] is level-triggered. The caller applies all steps of a plan atomically, and plans again. It also makes
//! the two transitions that a machine driver confirms: out of [`Phase::Pending`] and [`Phase::TerminatingProceed`].

mod lifecycle;
mod policy;
mod refresh;
#[cfg(test)]
mod simulation;
mod size;
#[cfg(test)]
mod tests;

pub use policy::{Capacity, LOW_RATIO, Proposal};
pub use refresh::Refresh;

use alloc::string::String;
use alloc::vec::Vec;

/// Time that a machine has to be accepted by the driver, and again for its agent to register.
pub const LAUNCH_TIMEOUT_MS: u64 = 600_000;
/// Time after which an instance whose agent is disconnected is unhealthy.
pub const LOST_AFTER_MS: u64 = 120_000;
/// Time after which an instance is terminated even though it still has tasks.
pub const DRAIN_TIMEOUT_MS: u64 = 3_600_000;
/// Maximum number of steps of each kind in one plan, which bounds the size of its transaction.
pub const BATCH_MAX: usize = 20;

/// The lifecycle state of an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Phase {
    /// The driver has not accepted the launch yet.
    #[default]
    Pending,
    /// Launch hooks are running.
    PendingWait,
    /// The agent has yet to register.
    PendingProceed,
    /// The instance is in service.
    InService,
    /// The instance is draining, and termination hooks are running.
    TerminatingWait,
    /// The driver has yet to terminate the machine.
    TerminatingProceed,
}

impl Phase {
    /// Returns whether the instance counts towards the desired capacity.
    #[must_use]
    pub const fn is_live(self) -> bool {
        !matches!(self, Self::TerminatingWait | Self::TerminatingProceed)
    }
}

/// The state of an instance's agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Agent {
    /// It has not registered, or was deregistered.
    #[default]
    Absent,
    /// It has a session.
    Connected,
    /// It has had no session since this time, in milliseconds.
    DisconnectedSince(u64),
}

/// A lifecycle action that has not been completed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hook {
    /// When the default result applies.
    pub deadline_ms: u64,
    /// Whether the default result is `ABANDON`.
    pub abandons: bool,
}

/// An instance of a group.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[allow(clippy::struct_excessive_bools, reason = "the properties are independent")]
pub struct Member {
    /// The availability zone.
    pub zone: String,
    /// The lifecycle state.
    pub phase: Phase,
    /// When the instance entered `phase`.
    pub phase_at_ms: u64,
    /// When the group decided to launch it.
    pub launched_at_ms: u64,
    /// Whether it is protected from scale-in.
    pub is_protected: bool,
    /// Whether it has the only copy of a volume. The group then terminates it only if it is marked unhealthy.
    pub has_volumes: bool,
    /// Whether it has been marked unhealthy.
    pub is_unhealthy: bool,
    /// Whether its launch template or configuration differs from the one that the group would use now.
    pub is_outdated: bool,
    /// Whether managed scaling has selected it for removal.
    pub is_surplus: bool,
    /// Its agent.
    pub agent: Agent,
    /// Whether it is registered but not yet draining, or has tasks that have not stopped.
    pub needs_draining: bool,
    /// The open lifecycle actions.
    pub hooks: Vec<Hook>,
}

/// The suspended scaling processes that affect a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[allow(clippy::struct_excessive_bools, reason = "each process is suspended independently")]
pub struct Suspended {
    /// `Launch`.
    pub launch: bool,
    /// `Terminate`.
    pub terminate: bool,
    /// `HealthCheck`.
    pub health_check: bool,
    /// `ReplaceUnhealthy`.
    pub replace_unhealthy: bool,
    /// `InstanceRefresh`.
    pub instance_refresh: bool,
}

/// A criterion for choosing among the instances of the fullest zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TerminationPolicy {
    /// Instances of an earlier launch template or configuration go first.
    OldestTemplate,
    /// The oldest instance goes first.
    OldestInstance,
    /// The newest instance goes first.
    NewestInstance,
}

/// The settings of a group.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Group {
    /// The desired capacity.
    pub desired: u32,
    /// The zones for new instances.
    pub zones: Vec<String>,
    /// The suspended processes.
    pub suspended: Suspended,
    /// Time in service before a lost agent makes an instance unhealthy.
    pub grace_period_ms: u64,
    /// The termination policies in order. Ties go to outdated instances, then to the oldest.
    pub termination_policies: Vec<TerminationPolicy>,
    /// The instance refresh in progress.
    pub refresh: Option<Refresh>,
    /// Whether the group is being deleted, which terminates all instances without draining or hooks.
    pub is_deleting: bool,
}

/// Why an instance is terminated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// The group has more instances than desired.
    ScaleIn,
    /// The instance is unhealthy.
    Unhealthy,
    /// The instance did not enter service in time.
    LaunchTimeout,
    /// A launch hook ended with `ABANDON`.
    Abandoned,
    /// An instance refresh replaces it.
    Refresh,
    /// The group is being deleted.
    GroupDeleted,
}

/// A change. Instances are identified by their index in the list of members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Launches an instance in this zone.
    Launch(String),
    /// Moves an instance to its next phase, which ends its lifecycle actions.
    Advance(usize, Phase),
    /// Begins the termination of an instance.
    Terminate(usize, Reason),
    /// Marks an instance whose agent is lost as unhealthy.
    MarkUnhealthy(usize),
    /// Ends the instance refresh successfully.
    CompleteRefresh,
    /// Fails the instance refresh, which has made no progress for an hour.
    FailRefresh,
}

/// Returns the next changes to a group. A plan changes each instance at most once.
#[must_use]
pub fn plan(group: &Group, members: &[Member], now_ms: u64) -> Vec<Step> {
    // Sizes are decided only on instances whose lifecycle is up to date.
    let mut steps = lifecycle::plan(group, members, now_ms);
    if steps.is_empty() && !group.is_deleting {
        steps = size::plan(group, members);
    }
    if steps.is_empty() && !group.is_deleting {
        steps = refresh::plan(group, members, now_ms);
    }
    steps
}
