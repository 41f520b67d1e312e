//! What every API of a master shares: the replica, the scope, streams to agents, the sealer, blobs, settings,
//! authorization, role sessions, the audit trail and rate limits. [`MasterContext`] provides them.
//!
//! **Invariants**
//! - A caller's call changes nothing before it has been authorized ([`access`]). Surfaces check rate limits ([`rate`]).
//! - A caller's state change and the audit record of the call are written in the same log entry ([`call`]).
//! - A call's expected version or client token is checked in the log entry of its first change ([`precondition`]).
//! - Only EKS can change, use or access the services and tasks that it manages ([`managed`]).
//! - Rejections are mapped to error types in one place: [`error`].
//! - Services reach ECS through traits ([`ecs`], [`ecs_api`]), so a change to an ECS operation rebuilds none of them.
//!
//! **Not here**: the operations of ECS and of administration (`barque-operations`), and transactions over the
//! resource store (`barque-service-kit`).

pub mod access;
pub mod access_key;
pub mod audit;
pub mod bearer_token;
pub mod blobs;
pub mod call;
pub mod ecs;
pub mod ecs_api;
pub mod error;
pub mod function;
pub mod instance_profile;
pub mod log_grant;
pub mod managed;
pub mod precondition;
pub mod rate;
pub mod resolve;
pub mod resource_usage;
pub mod role_session;
pub mod routing_validator;
pub mod settings;
pub mod task_fault;
pub mod task_role;
pub mod user_store;
pub mod volume;
pub mod webhook;

mod attach;
mod local;
mod presigned_token;
mod share;
mod store;

pub use barque_replica::Consistency;
pub use error::{ErrorKind, OperationError};

use access::Access;
use audit::Trail;
use barque_identity::Sealer;
use barque_model::Scope;
use barque_replica::{AlarmKind, Health, HealthAlarm, Replica};
use barque_state::State;
use barque_state::store::Commit;
use barque_streams::Streams;
use rate::RateLimiter;
use std::sync::Arc;

/// The identity of a caller. Every mutation records it in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller {
    /// An ARN, such as `arn:aws:iam::000000000000:user/dev`.
    pub principal: String,
}

/// The parts of a master that all services share. Cheap to clone.
#[derive(Clone)]
pub struct MasterContext {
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
    package_source: Option<Arc<dyn function::PackageSource>>,
    secret_source: Option<Arc<dyn managed::SecretSource>>,
    mount_authorizer: Option<Arc<dyn volume::MountAuthorizer>>,
    pending_commit: Option<Arc<Commit>>,
    webhooks: Arc<webhook::Implementations>,
    locals: Arc<local::Locals>,
}

/// The domain of load balancers' DNS names, unless the settings name another.
pub const DEFAULT_LOAD_BALANCER_DOMAIN: &str = "barque.internal";

impl std::fmt::Debug for MasterContext {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MasterContext").field("scope", &self.scope).finish_non_exhaustive()
    }
}

impl MasterContext {
    /// Creates the context for one region and account, backed by `replica`. `streams` provides connections
    /// to agents.
    #[must_use]
    pub fn new(replica: Replica, scope: Scope, streams: Arc<dyn Streams>, ecs: ecs::EcsFactory) -> Self {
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
            ecs,
            ecs_api: None,
            package_source: None,
            secret_source: None,
            mount_authorizer: None,
            pending_commit: None,
            webhooks: Arc::default(),
            locals: Arc::default(),
        }
    }

    /// Sets the sealer that encrypts secret access keys. Access keys cannot be created without one.
    #[must_use]
    pub fn with_sealer(self, sealer: Sealer) -> Self {
        self.with_access(|access| access.sealer = Some(Arc::new(sealer)))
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

    /// Returns the health of the installation with every active alarm, without waiting.
    #[must_use]
    pub fn health(&self) -> Health {
        let mut health = self.replica.health();
        let alarm = |message| HealthAlarm::new(AlarmKind::DuplicateAgent, "", message);
        health.alarms.extend(self.streams.alarms().into_iter().map(alarm));
        health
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

    /// Runs `read` on a state that satisfies `consistency`.
    ///
    /// # Errors
    ///
    /// Returns the error of `read`, or an unavailable error if no leader confirms the read.
    pub async fn read<R>(
        &self,
        consistency: Consistency,
        read: impl FnOnce(&State) -> Result<R, OperationError>,
    ) -> Result<R, OperationError> {
        self.ready(consistency).await?;
        self.replica.with_state(read)
    }
}
