//! AWS Fault Injection Service, API version 2020-12-01, with its actions for ECS.
//!
//! `StartExperiment` stores a copy of the template. A worker on the leader resolves the targets, starts the actions in
//! their order, and ends their faults at the deadline or when a stop condition is met.
//!
//! # Invariants
//! - The targets are committed before the first fault and never resolved again, so a new leader repeats requests only
//!   for the same resources. An agent injects the fault of one ID at most once.
//! - The experiment's role authorizes every fault when it is injected. Ending a fault needs no permission.
//! - A fault in a task ends at its deadline without the masters. A drain is recorded in the log entry that starts it.
//! - An experiment reaches a final status only after all its faults have ended.
//!
//! # Not here
//! The faults themselves (`barque-agent`), and drills (`barque-operations`).

mod action;
mod catalog;
mod definition;
mod experiment;
#[rustfmt::skip]
mod shapes;
mod tags;
mod template;
mod worker;

#[allow(unreachable_pub, reason = "prost generates public items")]
mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.fis.v1.rs"));
}

use barque_service_kit::{Code, Kind, Service, code as generic};
use shapes::{code, op};

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// The service principal that the role of an experiment must trust.
const SERVICE: &str = "fis.amazonaws.com";
/// The default and maximum size of a page.
const PAGE_SIZE: i32 = 100;
/// The index of templates and experiments by the ARN of their creator and its client token.
const TOKEN_INDEX: &str = "token";

/// Returns the `fis` service.
#[must_use]
pub fn service() -> Service {
    Service::new(include_str!("../model/fis.json"))
        .rename(generic::CONFLICT, code::CONFLICT)
        .rename(generic::LIMIT_EXCEEDED, code::SERVICE_QUOTA_EXCEEDED)
        .rename(generic::TOO_MANY_TAGS, Code::Validation)
        .rename(generic::INVALID_TOKEN, Code::Validation)
        .kind(Kind::of::<stored::Template>(DESCRIPTORS))
        .kind(Kind::of::<stored::Experiment>(DESCRIPTORS))
        .mutation::<op::CreateExperimentTemplate>()
        .mutation::<op::UpdateExperimentTemplate>()
        .mutation::<op::DeleteExperimentTemplate>()
        .query::<op::GetExperimentTemplate>()
        .query::<op::ListExperimentTemplates>()
        .mutation::<op::StartExperiment>()
        .mutation::<op::StopExperiment>()
        .query::<op::GetExperiment>()
        .query::<op::ListExperiments>()
        .query::<op::ListExperimentResolvedTargets>()
        .query::<op::GetAction>()
        .query::<op::ListActions>()
        .query::<op::GetTargetResourceType>()
        .query::<op::ListTargetResourceTypes>()
        .mutation::<op::TagResource>()
        .mutation::<op::UntagResource>()
        .query::<op::ListTagsForResource>()
        .recorded_settings(template::recorded_settings)
        .reconciler_with_services(worker::Experiments::new)
}
