//! Amazon EventBridge, API version 2015-10-07, EventBridge Scheduler, API version 2021-06-30, and Amazon SNS.
//!
//! ```text
//! ECS's changes, the outbox's events --router--.
//! PutEvents -----------------------------------+--> rules --> one queue per target --dispatcher--> calls
//! rules and schedules ----------------timers---'                                                      ^
//! Publish, health alarms --> topics --> one queue per subscription -----------------------dispatcher---'
//! ```
//!
//! # Invariants
//! - A slot's deliveries are committed together with the timer's next slot, and an event's deliveries together with
//!   the router's position, so a leader change neither loses nor repeats them.
//! - A task starts in the log entry that consumes its delivery, so it starts exactly once. Other targets are called
//!   at least once.
//! - Every call is authorized when it is made. Storing a role requires `iam:PassRole`.
//! - Queues, retries and the rate of calls are bounded for each target, and no target waits for another.
//! - Only AWS services publish events with the source `aws.*`.
//! - A subscription receives no notification before its endpoint, or an administrator, has confirmed it.
//! - The credentials of a connection are stored only encrypted, and are never sent to where a redirect points.
//!
//! # Not here
//! Schedule expressions (`barque-schedule`), and the rows that other services write (`barque-outbox`).

mod bus;
mod call;
mod connection;
mod dead_letter;
mod destination;
mod ecs_events;
mod pattern;
mod put_events;
mod report;
mod resource;
mod route;
mod rule;
mod scheduler;
#[rustfmt::skip]
mod shapes;
mod sns;
mod tagging;
mod target;
mod timer;
mod transformer;
mod worker;

#[allow(unreachable_pub, reason = "prost generates public items")]
mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.events.v1.rs"));
}

pub use call::{MailRelay, MailTls, allow_networks, configure_mail};
pub use ipnet::IpNet;
pub use pattern::{Pattern, PatternError};
pub use scheduler::service as scheduler_service;
pub use sns::service as sns_service;
pub use sns::signing::routes as sns_routes;
pub use transformer::{TransformError, Transformer};

use barque_service_kit::{Code, Kind, Service, code as generic};
use shapes::{code, op};

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Returns the `events` service.
#[must_use]
pub fn service() -> Service {
    let service = worker::add_to(Service::new(include_str!("../model/events.json")));
    barque_outbox::KINDS
        .into_iter()
        .fold(service, Service::kind)
        .rename(Code::Internal, code::INTERNAL)
        .rename(generic::CONFLICT, code::CONCURRENT_MODIFICATION)
        .rename(generic::LIMIT_EXCEEDED, code::LIMIT_EXCEEDED)
        .rename(generic::TOO_MANY_TAGS, code::LIMIT_EXCEEDED)
        .rename(generic::INVALID_TOKEN, Code::Validation)
        .kind(Kind::of::<stored::EventBus>(DESCRIPTORS))
        .kind(Kind::of::<stored::Rule>(DESCRIPTORS))
        .kind(Kind::of::<stored::Target>(DESCRIPTORS))
        .kind(Kind::of::<stored::Connection>(DESCRIPTORS))
        .kind(Kind::of::<stored::ApiDestination>(DESCRIPTORS))
        .kind(Kind::of::<stored::Timer>(DESCRIPTORS))
        .kind(Kind::of::<stored::TargetStatus>(DESCRIPTORS))
        .kind(Kind::of::<stored::Cursor>(DESCRIPTORS))
        .mutation::<op::CreateEventBus>()
        .mutation::<op::UpdateEventBus>()
        .recorded_fields(&bus::RECORDED)
        .mutation::<op::DeleteEventBus>()
        .mutation::<op::PutRule>()
        .mutation::<op::EnableRule>()
        .mutation::<op::DisableRule>()
        .mutation::<op::DeleteRule>()
        .mutation::<op::RemoveTargets>()
        .mutation::<op::CreateConnection>()
        .mutation::<op::UpdateConnection>()
        .mutation::<op::DeleteConnection>()
        .mutation::<op::CreateApiDestination>()
        .mutation::<op::UpdateApiDestination>()
        .mutation::<op::DeleteApiDestination>()
        .mutation::<op::TagResource>()
        .mutation::<op::UntagResource>()
        .query::<op::DescribeEventBus>()
        .query::<op::ListEventBuses>()
        .query::<op::DescribeRule>()
        .query::<op::ListRules>()
        .query::<op::ListRuleNamesByTarget>()
        .query::<op::ListTargetsByRule>()
        .query::<op::TestEventPattern>()
        .query::<op::DescribeConnection>()
        .query::<op::ListConnections>()
        .query::<op::DescribeApiDestination>()
        .query::<op::ListApiDestinations>()
        .query::<op::ListTagsForResource>()
        .action::<op::PutTargets>(target::PutTargets)
        .action::<op::PutEvents>(put_events::PutEvents)
}
