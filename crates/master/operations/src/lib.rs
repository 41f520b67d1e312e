//! The operations that callers can perform on clusters: one method per operation, shared by all API surfaces.
//!
//! A surface (the AWS gateway, the gRPC API) decodes a request, calls a method of [`Operations`] and encodes
//! the response. This crate validates the input, resolves names, generates IDs and seeds, proposes the
//! command and reads back the result.
//!
//! **Invariants**
//! - Invalid input is rejected here, with ECS's message, before anything is proposed.
//! - Reads are linearizable unless the caller requests a stale read.
//! - Rejections are mapped to ECS error types in one place: [`error`].
//! - A rejected call has changed nothing. If the outcome of a call is unknown, its error states that.
//! - Surfaces check authorization ([`access`]) and rate limits ([`rate`]) before they call anything else in
//!   this crate.
//! - A caller's state change and the audit record of the call are written in the same log entry ([`call`]).
//! - Only EKS can change, use or access the services and tasks that it manages ([`managed`]).
//!
//! **Not here**: wire formats (`barque-gateway`, `barque-control`), state transition rules (`barque-state`),
//! and service reconciliation (`barque-reconcile`).

pub mod access;
pub mod access_key;
pub mod account_setting;
pub mod alarm;
pub mod attribute;
pub mod audit;
pub mod backup;
pub mod bearer_token;
pub mod blobs;
pub mod call;
pub mod capacity_provider;
pub mod cluster;
pub mod drill;
pub mod ecs;
pub mod ecs_api;
pub mod error;
pub mod exec;
pub mod foreign_agent;
pub mod function;
pub mod history;
pub mod instance;
pub mod instance_profile;
mod local;
pub mod machine;
pub mod managed;
pub mod master;
pub mod network;
pub mod page;
pub mod past_event;
pub mod placement;
pub mod policy;
pub mod rate;
pub mod resource_usage;
pub mod revocation;
pub mod role_session;
pub mod routing;
pub mod routing_validator;
pub mod run_task;
pub mod security_group;
pub mod service;
pub mod service_deployment;
pub mod settings;
pub mod tag;
pub mod task;
pub mod task_definition;
pub mod task_protection;
pub mod task_role;
pub mod task_set;
pub mod upgrade;
pub mod usage;
pub mod user;
pub mod user_store;
pub mod volume;
pub mod watch;
pub mod webhook;

mod attach;
mod described;
mod failure;
mod function_task;
mod internal;
mod launch_type;
mod resolve;
mod store;
mod token;

pub use error::{ErrorKind, OperationError};
pub use page::{Page, Paged};

use access::Access;
use audit::Trail;
use barque_identity::Sealer;
use barque_model::Scope;
use barque_replica::Replica;
use barque_state::State;
use barque_streams::Streams;
use rate::RateLimiter;
use std::sync::Arc;
use tokio::sync::Semaphore;

pub use barque_model::Failure;
pub use barque_replica::Consistency;

/// The identity of a caller. Every mutation records it in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller {
    /// An ARN, such as `arn:aws:iam::000000000000:user/dev`.
    pub principal: String,
}

/// The result of a `Describe*` operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Described<T> {
    /// The resources that were found, in request order.
    pub found: Vec<T>,
    /// One failure for each resource that was not found.
    pub failures: Vec<Failure>,
}

/// The entry point for all operations. Cheap to clone.
#[derive(Clone)]
pub struct Operations {
    replica: Replica,
    scope: Arc<Scope>,
    streams: Arc<dyn Streams>,
    access: Arc<Access>,
    trail: Arc<Trail>,
    rates: Arc<RateLimiter>,
    settings: Arc<parking_lot::Mutex<Arc<settings::Settings>>>,
    registry_address: Arc<str>,
    removal_guard: Option<Arc<dyn blobs::RemovalGuard>>,
    user_store: Option<Arc<dyn user_store::UserStore>>,
    routing_validator: Option<Arc<dyn routing_validator::RoutingValidator>>,
    ecs: ecs::EcsFactory,
    ecs_api: Option<ecs_api::EcsApiFactory>,
    /// This master's binary, if the master runs as a standalone executable.
    binary: Option<Arc<dyn upgrade::MasterBinary>>,
    /// Serializes binary updates.
    update_permit: Arc<Semaphore>,
    /// Set only while [`Operations::start_function_task`] runs.
    is_starting_function: bool,
    package_source: Option<Arc<dyn function::PackageSource>>,
    secret_source: Option<Arc<dyn managed::SecretSource>>,
    locals: Arc<local::Locals>,
}

/// The domain of load balancers' DNS names, unless the settings name another.
pub const DEFAULT_LOAD_BALANCER_DOMAIN: &str = "barque.internal";

impl std::fmt::Debug for Operations {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Operations").field("scope", &self.scope).finish_non_exhaustive()
    }
}

impl Operations {
    /// Creates the operations for one region and account, backed by `replica`. `streams` provides connections
    /// to agents.
    #[must_use]
    pub fn new(replica: Replica, scope: Scope, streams: Arc<dyn Streams>) -> Self {
        Self {
            replica,
            scope: Arc::new(scope),
            streams,
            access: Arc::default(),
            trail: Arc::default(),
            rates: Arc::default(),
            settings: Arc::default(),
            registry_address: blobs::DEFAULT_REGISTRY_ADDRESS.into(),
            removal_guard: None,
            user_store: None,
            routing_validator: None,
            ecs: |operations| Box::new(operations),
            ecs_api: None,
            binary: None,
            is_starting_function: false,
            package_source: None,
            secret_source: None,
            update_permit: Arc::new(Semaphore::new(1)),
            locals: Arc::default(),
        }
    }

    /// Sets the sealer that encrypts secret access keys. Access keys cannot be created without one.
    #[must_use]
    pub fn with_sealer(self, sealer: Sealer) -> Self {
        Self { access: Arc::new(self.access.with_sealer(sealer)), ..self }
    }

    /// Returns the region and account used in ARNs.
    #[must_use]
    pub fn scope(&self) -> &Scope {
        &self.scope
    }

    /// Returns the underlying replica.
    #[must_use]
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Returns the streams to agents, used for logs, exec and images.
    #[must_use]
    pub fn streams(&self) -> &Arc<dyn Streams> {
        &self.streams
    }

    /// Returns the sealer that encrypts secrets.
    ///
    /// # Errors
    ///
    /// Returns an error if this master has none.
    pub fn sealer(&self) -> Result<&Sealer, OperationError> {
        self.access.sealer.as_deref().ok_or_else(|| {
            OperationError::new(
                ErrorKind::UnsupportedFeature,
                "This master has no key for encrypting secrets.",
            )
        })
    }

    async fn read<R>(
        &self,
        consistency: Consistency,
        read: impl FnOnce(&State) -> Result<R, OperationError>,
    ) -> Result<R, OperationError> {
        self.ready(consistency).await?;
        self.replica.with_state(read)
    }
}
