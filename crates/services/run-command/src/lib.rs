//! AWS Systems Manager, API version 2014-11-06: Run Command with the document `AWS-RunShellScript`.
//!
//! `SendCommand` stores a command and one invocation per instance. A worker on the leader releases invocations
//! under [`rate_control`], and polls each agent until it has the result.
//!
//! # Invariants
//! - A command reaches only the container instances that were authorized when it was sent, and only agents
//!   that advertise that they accept commands.
//! - An invocation is committed as sent before its agent receives it, so rate control holds across leader
//!   changes. The agent runs a command ID at most once.
//! - Parameters and output are stored only encrypted, and appear in no log, error or audit record.
//! - Quotas and a size budget bound the space that commands take in the store.
//!
//! # Not here
//! The execution of scripts (`barque-agent`), and Parameter Store (`barque-ssm`).

pub mod rate_control;

mod command;
mod document;
mod instance;
mod lifecycle;
mod read;
mod send;
#[rustfmt::skip]
mod shapes;
mod worker;

#[allow(unreachable_pub, reason = "prost generates public items")]
mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.run_command.v1.rs"));
}

use barque_service_kit::{Code, Kind, Service};
use shapes::{code, op};

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Returns the Run Command part of the `ssm` service.
#[must_use]
pub fn service() -> Service {
    Service::new(include_str!("../model/ssm.json"))
        .rename(Code::Internal, code::INTERNAL_SERVER_ERROR)
        .kind(Kind::of::<stored::Command>(DESCRIPTORS))
        .kind(Kind::of::<stored::ActiveCommand>(DESCRIPTORS))
        .kind(Kind::of::<stored::Invocation>(DESCRIPTORS))
        .kind(Kind::of::<stored::Content>(DESCRIPTORS))
        .kind(Kind::of::<stored::Usage>(DESCRIPTORS))
        .mutation::<op::SendCommand>()
        .mutation::<op::CancelCommand>()
        .query::<op::ListCommands>()
        .query::<op::ListCommandInvocations>()
        .query::<op::GetCommandInvocation>()
        .query::<op::DescribeInstanceInformation>()
        .reconciler(worker::Commands::new)
        .reconciler(worker::Retention)
}
