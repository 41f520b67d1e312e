//! Application Auto Scaling, API version 2016-02-06, for the desired count of ECS services.
//!
//! ```text
//! alarm triggers + schedules + tasks --plan--> one transaction: desired count, activity, cooldown
//! ```
//!
//! # Invariants
//! - A new desired count is committed together with its activity and with the triggers that it consumed, so a change
//!   of leader neither loses nor repeats one.
//! - Scaling acts as the service-linked role. A caller that configures it therefore needs `ecs:UpdateService` on the service.
//! - A target tracking policy and its alarms are created and deleted in one transaction.
//! - A target does not outlive its service, and has at most 50 activities.
//!
//! # Not here
//! The arithmetic (`barque-scaling`), and alarm evaluation (`barque-cloudwatch`). Predictive policies are only recorded.

mod activity;
mod plan;
mod policy;
mod scaler;
mod scheduled_action;
mod selection;
#[rustfmt::skip]
mod shapes;
mod tagging;
mod target;

#[allow(unreachable_pub, reason = "prost generates public items")]
mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.application_autoscaling.v1.rs"));
}

pub use scaler::reconcile;

use barque_service_kit::{Code, Kind, Service, code as generic};
use shapes::{code, op};

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Returns the `application-autoscaling` service.
#[must_use]
pub fn service() -> Service {
    Service::new(include_str!("../model/application-autoscaling.json"))
        .rename(Code::Internal, code::INTERNAL_SERVICE)
        .rename(generic::CONFLICT, code::CONCURRENT_UPDATE)
        .rename(generic::INVALID_TOKEN, code::INVALID_NEXT_TOKEN)
        .rename(generic::LIMIT_EXCEEDED, code::LIMIT_EXCEEDED)
        .rename(generic::TOO_MANY_TAGS, code::TOO_MANY_TAGS)
        .kind(Kind::of::<stored::ScalableTarget>(DESCRIPTORS))
        .kind(Kind::of::<stored::ScalingPolicy>(DESCRIPTORS))
        .kind(Kind::of::<stored::ScheduledAction>(DESCRIPTORS))
        .kind(Kind::of::<stored::ScalingActivity>(DESCRIPTORS))
        .mutation::<op::RegisterScalableTarget>()
        .mutation::<op::DeregisterScalableTarget>()
        .mutation::<op::PutScalingPolicy>()
        .mutation::<op::DeleteScalingPolicy>()
        .mutation::<op::PutScheduledAction>()
        .mutation::<op::DeleteScheduledAction>()
        .mutation::<op::TagResource>()
        .mutation::<op::UntagResource>()
        .query::<op::DescribeScalableTargets>()
        .query::<op::DescribeScalingPolicies>()
        .query::<op::DescribeScheduledActions>()
        .query::<op::DescribeScalingActivities>()
        .query::<op::ListTagsForResource>()
        .recorded_fields(&policy::RECORDED)
        .reconciler(scaler::Scaler)
}
