//! A client for the gRPC API of Barque.
//!
//! A [`Channel`] serves the generated clients in [`control`]. It selects a ready master, and repeats a call on another
//! one if that is safe. A [`Watch`] resumes after a failover, and a [`Mirror`] keeps a local copy of a cluster.
//!
//! ```no_run
//! use barque_client::Config;
//! use barque_client::control::task_service_client::TaskServiceClient;
//! use barque_client::control::{ListTasksRequest, RunTaskRequest};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let channel = Config::from_env()?.connect().await?;
//!
//! // The channel adds a client token, so the task starts once even if a master fails during the call.
//! let request = RunTaskRequest { task_definition: "web".into(), ..Default::default() };
//! TaskServiceClient::new(channel.clone()).run_task(request).await?;
//!
//! let tasks = channel.list(ListTasksRequest::default()).await?.tasks;
//! # Ok(())
//! # }
//! ```
//!
//! **Invariants**
//! - A call is repeated only if it was never sent, has a client token, or is a read or an unconditional idempotent
//!   write. The `.proto` files say which RPCs those are.
//! - The library spawns no task of its own: watches and mirrors advance while they are awaited.
//! - It depends on no crate of the server other than the generated code.
//!
//! **Not here**: the CLI's contexts (`barque-cli`), and the tests that need masters (`barque-control` and
//! `chaos-tests`).
#![warn(missing_docs)]

mod channel;
mod config;
mod credentials;
mod failure;
pub mod image;
mod invoke;
mod masters;
mod method;
mod mirror;
mod pages;
mod watch;

pub use barque_proto::control::v1 as control;
pub use barque_proto::read_mask;
pub use barque_proto::types::v1 as types;
pub use channel::Channel;
pub use config::{Config, Error};
pub use credentials::kubernetes_token;
pub use failure::{DeploymentFailures, TaskFailure};
pub use invoke::Invoke;
pub use mirror::{Kind, Mirror};
pub use pages::Paginated;
pub use watch::{Watch, WatchEvent};

use tonic::metadata::MetadataMap;
use tonic::{Response, Status};

/// Returns the log index that a response reflects. A [`Watch`] after this index misses no later change.
#[must_use]
pub fn index<T>(response: &Response<T>) -> Option<u64> {
    number(response.metadata(), "barque-index")
}

/// Returns the version that a resource has, if `status` rejects a call that expected another.
#[must_use]
pub fn current_version(status: &Status) -> Option<u64> {
    number(status.metadata(), "barque-version")
}

/// Returns AWS's error type, such as `ClusterNotFoundException`, if a master has rejected the call with one.
#[must_use]
pub fn error_type(status: &Status) -> Option<&str> {
    status.metadata().get("barque-error")?.to_str().ok()
}

fn number(metadata: &MetadataMap, key: &str) -> Option<u64> {
    metadata.get(key)?.to_str().ok()?.parse().ok()
}
