//! Conversions between `barque-model` types and their protobuf messages, shared by masters, agents and the
//! CLI.
//!
//! **Invariants**
//! - Every value that [`ToProto`] encodes is accepted by [`FromProto`].
//! - An unknown enumeration value or variant is an error ([`DecodeError::needs_upgrade`]); it is never
//!   ignored.
//! - No input panics.
//! - This crate does not depend on `barque-state`, so agents and the CLI do not depend on the state machine.
//!
//! **Not here**: log entries, snapshots and feature level checks (`barque-codec`, whose round-trip and golden
//! tests also cover these conversions).
//!
//! Map: [`convert`] defines the traits, [`id`] parses identifiers, [`batch`] limits message sizes and
//! [`release`] reads the release stamp. Every other module converts the model type of the same name.

mod account_setting;
mod audit;
pub mod batch;
pub mod capacity_provider;
pub mod cluster;
mod container_definition;
mod container_instance;
pub mod convert;
mod deployment;
mod describe;
pub mod error;
pub mod id;
mod network;
mod past_event;
mod persistent_volume;
mod placement;
pub mod release;
mod report;
mod resource;
mod rollout;
mod routing;
mod security_group;
mod service;
pub mod task;
mod task_definition;
pub mod task_set;
mod user;
mod volume;
pub mod vpc;

pub use convert::{FromProto, ToProto};
pub use error::DecodeError;
pub use release::{Release, UpgradeError};
