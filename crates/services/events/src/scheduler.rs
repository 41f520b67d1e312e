//! EventBridge Scheduler.

mod group;
mod schedule;
#[rustfmt::skip]
mod shapes;

use barque_model::{Scope, Timestamp};
use barque_outbox::{Authority, Event, Target, format_time};
use barque_service_kit::{Code, Kind, Resource, Service, code as generic};
use serde_json::{Value, json};

use crate::resource::uuid;
use crate::stored::{Schedule, ScheduleGroup};
use crate::target::definition::{Definition, TargetKind};
use crate::{DESCRIPTORS, target};
use shapes::{code, op};

/// The service principal of schedules.
pub(crate) const SERVICE: &str = "scheduler.amazonaws.com";
/// The context attribute that is replaced at each attempt.
pub(crate) const ATTEMPT_NUMBER: &str = "<aws.scheduler.attempt-number>";

/// Returns the `scheduler` service. The loops of the `events` service run its schedules.
#[must_use]
pub fn service() -> Service {
    Service::new(include_str!("../model/scheduler.json"))
        .rename(Code::Internal, code::INTERNAL_SERVER)
        .rename(generic::CONFLICT, code::CONFLICT)
        .rename(generic::LIMIT_EXCEEDED, code::SERVICE_QUOTA_EXCEEDED)
        .rename(generic::TOO_MANY_TAGS, code::VALIDATION)
        .rename(generic::INVALID_TOKEN, code::VALIDATION)
        .kind(Kind::of::<ScheduleGroup>(DESCRIPTORS))
        .kind(Kind::of::<Schedule>(DESCRIPTORS))
        .action::<op::CreateSchedule>(schedule::Save)
        .action::<op::UpdateSchedule>(schedule::Save)
        .mutation::<op::DeleteSchedule>()
        .mutation::<op::CreateScheduleGroup>()
        .mutation::<op::DeleteScheduleGroup>()
        .mutation::<op::TagResource>()
        .mutation::<op::UntagResource>()
        .query::<op::GetSchedule>()
        .query::<op::ListSchedules>()
        .query::<op::GetScheduleGroup>()
        .query::<op::ListScheduleGroups>()
        .query::<op::ListTagsForResource>()
}

/// Returns the target and the input of the run of a schedule for one slot.
pub(crate) fn invocation(scope: &Scope, schedule: &Schedule, slot_ms: u64) -> (Target<'static>, String) {
    let definition = Definition::parse(&schedule.target);
    let arn = schedule::arn(scope, &schedule.id());
    let id = uuid();
    let input = definition
        .text("Input")
        .replace("<aws.scheduler.schedule-arn>", &arn)
        .replace("<aws.scheduler.scheduled-time>", &format_time(slot_ms - slot_ms % 1000))
        .replace("<aws.scheduler.execution-id>", &id);
    let (parameters, default_input) = match TargetKind::of(scope, definition.text("Arn")) {
        Some(TargetKind::Cluster) => {
            (target::ecs::request(&definition, &format!("chronos-schedule/{}", schedule.name)), String::new())
        }
        Some(TargetKind::EventBus) => {
            let given = &definition.0["EventBridgeParameters"];
            let entry = json!({
                "EventBusName": definition.text("Arn"),
                "Source": given["Source"],
                "DetailType": given["DetailType"],
                "Resources": [arn],
            });
            (entry, "{}".to_owned())
        }
        _ => {
            let event = Event {
                source: "aws.scheduler",
                detail_type: "Scheduled Event",
                resources: vec![arn],
                detail: "{}".into(),
            };
            (Value::Null, event.into_document(scope, &id, Timestamp(slot_ms)).to_string())
        }
    };
    let role_arn = definition.text("RoleArn").to_owned();
    let source_arn = group::arn(scope, &schedule.group);
    let target = Target {
        arn: definition.text("Arn").to_owned(),
        queue: Schedule::key(&schedule.id()).to_string(),
        authority: Authority::Role { service: SERVICE, role_arn, source_arn },
        retry: definition.retry(),
        parameters: parameters.to_string(),
        delay_ms: rand::random_range(0..=u64::from(schedule.window_minutes) * 60_000),
    };
    (target, if input.is_empty() { default_input } else { input })
}
