//! The operations that callers can perform on clusters: one method per operation, shared by all API surfaces.
//!
//! A surface (the AWS gateway, the gRPC API) decodes a request, calls a method of [`Operations`] and encodes
//! the response. This crate validates the input, resolves names, generates IDs and seeds, proposes the
//! command and reads back the result.
//!
//! **Invariants**
//! - Invalid input is rejected here, with ECS's message, before anything is proposed.
//! - Reads are linearizable unless the caller requests a stale read.
//! - A rejected call has changed nothing. If the outcome of a call is unknown, its error states that.
//! - Each operation authorizes its typed input before it reads or changes anything, so a surface cannot omit that
//!   or ask another question. Surfaces check rate limits ([`rate`]) and call [`Operations::for_call`].
//!
//! **Not here**: policy decisions and audit (`barque-context`), wire formats (`barque-ecs`, `barque-control`),
//! state transition rules (`barque-state`), and service reconciliation (`barque-reconcile`).

pub mod account_setting;
pub mod alarm;
pub mod attribute;
pub mod backup;
pub mod capacity_provider;
pub mod cluster;
pub mod drill;
pub mod exec;
pub mod foreign_agent;
pub mod history;
pub mod instance;
pub mod machine;
pub mod master;
pub mod network;
pub mod page;
pub mod past_event;
pub mod persistent_volume;
pub mod placement;
pub mod policy;
pub mod revocation;
pub mod routing;
pub mod run_task;
pub mod security_group;
pub mod service;
pub mod service_deployment;
pub mod tag;
pub mod task;
pub mod task_definition;
pub mod task_protection;
pub mod task_set;
pub mod upgrade;
pub mod usage;
pub mod user;
pub mod volume;
pub mod volume_backup;
pub mod watch;

mod authorization;
mod described;
mod failure;
mod function_task;
mod internal;
mod launch_type;
mod token;

pub use authorization::{Authorized, Readable};
pub use barque_context::{
    Caller, DEFAULT_LOAD_BALANCER_DOMAIN, ErrorKind, MasterContext, OperationError, access, access_key,
    audit, bearer_token, blobs, call, ecs_api, error, function, instance_profile, managed, precondition,
    rate, resolve, resource_usage, role_session, routing_validator, settings, user_store, webhook,
};
pub use page::{Page, Paged};

use barque_model::Scope;
use barque_replica::Replica;
use barque_streams::Streams;
use std::sync::Arc;
use tokio::sync::Semaphore;

pub use barque_model::Failure;
pub use barque_replica::Consistency;

/// The result of a `Describe*` operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Described<T> {
    /// The resources that were found, in request order.
    pub found: Vec<T>,
    /// One failure for each resource that was not found.
    pub failures: Vec<Failure>,
}

/// The entry point for all operations. It dereferences to its [`MasterContext`], and is cheap to clone.
#[derive(Clone)]
pub struct Operations {
    context: MasterContext,
    /// The call whose sender the operations act for. Without one, they act as the master itself.
    call: Option<call::CallHandle>,
    /// This master's binary, if the master runs as a standalone executable.
    binary: Option<Arc<dyn upgrade::MasterBinary>>,
    /// Serializes binary updates.
    update_permit: Arc<Semaphore>,
    /// Set only while [`Operations::start_function_task`] runs.
    is_starting_function: bool,
}

impl Operations {
    /// Creates the operations for one region and account, backed by `replica`. `streams` provides connections
    /// to agents.
    #[must_use]
    pub fn new(replica: Replica, scope: Scope, streams: Arc<dyn Streams>) -> Self {
        MasterContext::new(replica, scope, streams, |context| Box::new(Self::from(context))).into()
    }

    /// Replaces the context with the result of `configure`. Earlier clones keep theirs.
    #[must_use]
    pub fn configure(self, configure: impl FnOnce(MasterContext) -> MasterContext) -> Self {
        Self { context: configure(self.context), ..self }
    }

    /// Returns a clone of the context.
    #[must_use]
    pub fn to_context(&self) -> MasterContext {
        self.context.clone()
    }
}

impl From<MasterContext> for Operations {
    fn from(context: MasterContext) -> Self {
        Self {
            context,
            call: None,
            binary: None,
            update_permit: Arc::new(Semaphore::new(1)),
            is_starting_function: false,
        }
    }
}

impl std::ops::Deref for Operations {
    type Target = MasterContext;

    fn deref(&self) -> &MasterContext {
        &self.context
    }
}

impl std::fmt::Debug for Operations {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Operations").field(&self.context).finish_non_exhaustive()
    }
}
