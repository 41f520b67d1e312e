//! Amazon EC2 Auto Scaling, API version 2011-01-01: groups of machines that a machine driver launches.
//!
//! Operations only change rows. On the leader, [`loops`] makes the decisions of `barque_scaling::group` and orders
//! machines from the same driver that capacity providers use.
//!
//! # Invariants
//! - The desired capacity is always between the minimum and the maximum size.
//! - An instance is committed before it is ordered, and its name makes the order idempotent, so a leader change
//!   neither loses nor duplicates a machine.
//! - A machine is terminated only after its tasks have stopped and its hooks have ended, unless its agent is lost,
//!   the drain times out or the group is deleted by force.
//! - The trigger of an alarm and the slot of a scheduled action are consumed in the transaction that applies them.
//! - A master without groups runs no timer.
//!
//! # Not here
//! Launch templates (`barque-compute` and `barque-ec2`), the drivers (`barque`), and the sizes that managed scaling
//! computes (`barque-reconcile`).

mod activity;
mod control;
mod group;
mod hook;
mod instance;
mod launch_configuration;
mod lifecycle;
mod policy;
mod recorded;
mod refresh;
mod request;
mod scheduled_action;
#[rustfmt::skip]
mod shapes;
mod source;
mod stored;

pub use control::loops;

use barque_service_kit::{Kind, Service, View, code as generic};
use shapes::{code, op};

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// The `source` of the service's events.
const EVENT_SOURCE: &str = "aws.autoscaling";

fn arn(view: &View<'_>, resource: &str) -> String {
    view.scope().arn("autoscaling", resource)
}

/// Returns the `autoscaling` service.
#[must_use]
pub fn service() -> Service {
    Service::new(include_str!("../model/autoscaling.json"))
        .rename(generic::CONFLICT, code::RESOURCE_CONTENTION_FAULT)
        .rename(generic::TOO_MANY_TAGS, code::LIMIT_EXCEEDED_FAULT)
        .kind(Kind::of::<stored::Activity>(DESCRIPTORS))
        .kind(Kind::of::<stored::Group>(DESCRIPTORS))
        .kind(Kind::of::<stored::Hook>(DESCRIPTORS))
        .kind(Kind::of::<stored::LaunchConfiguration>(DESCRIPTORS))
        .kind(Kind::of::<stored::Policy>(DESCRIPTORS))
        .kind(Kind::of::<stored::Refresh>(DESCRIPTORS))
        .kind(Kind::of::<stored::ScheduledAction>(DESCRIPTORS))
        .mutation::<op::CancelInstanceRefresh>()
        .mutation::<op::CompleteLifecycleAction>()
        .mutation::<op::CreateAutoScalingGroup>()
        .mutation::<op::CreateLaunchConfiguration>()
        .mutation::<op::CreateOrUpdateTags>()
        .mutation::<op::DeleteAutoScalingGroup>()
        .mutation::<op::DeleteLaunchConfiguration>()
        .mutation::<op::DeleteLifecycleHook>()
        .mutation::<op::DeletePolicy>()
        .mutation::<op::DeleteScheduledAction>()
        .mutation::<op::DeleteTags>()
        .query::<op::DescribeAutoScalingGroups>()
        .query::<op::DescribeAutoScalingInstances>()
        .query::<op::DescribeInstanceRefreshes>()
        .query::<op::DescribeLaunchConfigurations>()
        .query::<op::DescribeLifecycleHooks>()
        .query::<op::DescribePolicies>()
        .query::<op::DescribeScalingActivities>()
        .query::<op::DescribeScheduledActions>()
        .query::<op::DescribeTags>()
        .mutation::<op::ExecutePolicy>()
        .mutation::<op::PutLifecycleHook>()
        .mutation::<op::PutScalingPolicy>()
        .mutation::<op::PutScheduledUpdateGroupAction>()
        .mutation::<op::RecordLifecycleActionHeartbeat>()
        .mutation::<op::ResumeProcesses>()
        .mutation::<op::SetDesiredCapacity>()
        .mutation::<op::SetInstanceHealth>()
        .mutation::<op::SetInstanceProtection>()
        .mutation::<op::StartInstanceRefresh>()
        .mutation::<op::SuspendProcesses>()
        .mutation::<op::TerminateInstanceInAutoScalingGroup>()
        .mutation::<op::UpdateAutoScalingGroup>()
        .mutation::<op::EnableMetricsCollection>()
        .mutation::<op::DisableMetricsCollection>()
        .recorded_fields(&recorded::GROUP)
        .recorded_fields(&recorded::POLICY)
        .recorded_kind(recorded::METRICS)
        .recorded_settings(source::recorded_weights)
}
