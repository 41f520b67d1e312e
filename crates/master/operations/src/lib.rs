//! What a caller may ask of the clusters: one method per operation, shared by every surface.
//!
//! A surface (AWS wire, gRPC) decodes a request, calls a method of [`Operations`] and encodes the answer. Here the input is
//! validated, names are resolved, ids and seeds drawn, the command proposed, and the answer read back.
//!
//! **Invariants**
//! - Whatever can be refused by looking at the input is refused here, with ECS's message, before anything is proposed.
//! - Reads are linearizable unless the caller asks for stale ones.
//! - Refusals are turned into ECS's error types in one place: [`error`].
//! - A call that was refused has changed nothing. A call whose outcome is unknown says so.
//! - Who may do what is asked in one place, [`access`], by the surfaces before they call anything else here; and how often, in [`rate`].
//! - What changes the state for a caller and the record of his call are one entry of the log ([`call`]).
//!
//! **Not here**: wire formats (`barque-gateway`, `barque-control`), the rules of the state (`barque-state`), how
//! services are kept at their count (`barque-reconcile`).

pub mod access;
pub mod account_setting;
pub mod alarm;
pub mod attribute;
pub mod audit;
pub mod backup;
pub mod call;
pub mod capacity_provider;
pub mod cluster;
pub mod error;
pub mod exec;
pub mod foreign_agent;
pub mod history;
pub mod instance;
pub mod machine;
pub mod master;
pub mod network;
pub mod page;
pub mod past_event;
pub mod placement;
pub mod policy;
pub mod rate;
pub mod revocation;
pub mod role_session;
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
pub mod watch;

mod failure;
mod launch_type;
mod resolve;
mod token;

pub use error::{ErrorKind, OperationError};
pub use page::{Page, Paged};

use access::Access;
use audit::Trail;
use barque_backup::Backups;
use barque_identity::Sealer;
use barque_model::Scope;
use barque_model::healthy_after::HEALTHY_AFTER_S;
use barque_replica::Replica;
use barque_state::State;
use barque_streams::Streams;
use rate::Rates;
use std::sync::Arc;
use tokio::sync::Semaphore;

pub use barque_model::Failure;
pub use barque_replica::Consistency;

/// Who calls. Every mutation carries it into the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller {
    /// An ARN, such as `arn:aws:iam::000000000000:user/dev`.
    pub principal: String,
}

/// What was found of what was asked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Described<T> {
    /// What was found, in the order asked for.
    pub found: Vec<T>,
    /// What was not.
    pub failures: Vec<Failure>,
}

/// All operations. Cheap to clone.
#[derive(Clone)]
pub struct Operations {
    replica: Replica,
    scope: Arc<Scope>,
    streams: Arc<dyn Streams>,
    access: Arc<Access>,
    trail: Arc<Trail>,
    rates: Arc<Rates>,
    /// What new services get that do not say when their tasks count as healthy.
    healthy_after_s: Option<u32>,
    backups: Option<Backups>,
    /// The program of this master, where it is one of its own.
    program: Option<Arc<dyn upgrade::Program>>,
    /// One program at a time.
    updating: Arc<Semaphore>,
}

impl std::fmt::Debug for Operations {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Operations").field("scope", &self.scope).finish_non_exhaustive()
    }
}

impl Operations {
    /// Operations over a replica, for one region and account, with the way to reach agents.
    #[must_use]
    pub fn new(replica: Replica, scope: Scope, streams: Arc<dyn Streams>) -> Self {
        Self {
            replica,
            scope: Arc::new(scope),
            streams,
            access: Arc::default(),
            trail: Arc::default(),
            rates: Arc::default(),
            healthy_after_s: Some(HEALTHY_AFTER_S),
            backups: None,
            program: None,
            updating: Arc::new(Semaphore::new(1)),
        }
    }

    /// The same with what encrypts the secrets of access keys. Without it nobody gets one.
    #[must_use]
    pub fn with_sealer(self, sealer: Sealer) -> Self {
        Self { access: Arc::new(Access::new(sealer)), ..self }
    }

    /// The same, but tasks without a health check count as healthy after so many seconds, in services that are created from now
    /// on and say nothing of it, instead of ECS's 40. 0 means at once, unless a circuit breaker is on.
    #[must_use]
    pub fn with_healthy_after(self, seconds: u32) -> Self {
        Self { healthy_after_s: Some(seconds).filter(|seconds| *seconds > 0), ..self }
    }

    /// Region and account, for ARNs.
    #[must_use]
    pub fn scope(&self) -> &Scope {
        &self.scope
    }

    /// The replica behind it.
    #[must_use]
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Streams to agents: logs, exec, images.
    #[must_use]
    pub fn streams(&self) -> &Arc<dyn Streams> {
        &self.streams
    }

    fn sealer(&self) -> Result<&Sealer, OperationError> {
        self.access.sealer.as_ref().ok_or_else(|| {
            OperationError::new(
                ErrorKind::UnsupportedFeature,
                "This master has nothing to encrypt secrets with.",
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
