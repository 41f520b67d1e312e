//! The error type of all operations, and the single mapping from rejections to ECS error types.

use barque_backup::BackupError;
use barque_consensus::MembershipError;
use barque_model::Invalid;
use barque_replica::{ArchiveError, ProposeError, ReadError};
use barque_state::store::StoreRejection;
use barque_state::{CapacityRejection, Rejection};
use barque_streams::{DrillError, NotConnected};
use thiserror::Error;

/// ECS error types, without the `Exception` suffix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ErrorKind {
    /// The caller's policies do not allow the call.
    AccessDenied,
    /// The caller exceeded a rate limit.
    Throttled,
    /// A parameter is invalid.
    InvalidParameter,
    /// The action is not permitted on the resource in its current state.
    Client,
    /// The cluster does not exist.
    ClusterNotFound,
    /// The cluster has instances.
    ClusterContainsContainerInstances,
    /// The cluster has services.
    ClusterContainsServices,
    /// The cluster has tasks.
    ClusterContainsTasks,
    /// The service does not exist.
    ServiceNotFound,
    /// The service is not ACTIVE.
    ServiceNotActive,
    /// The task set does not exist.
    TaskSetNotFound,
    /// The service deployment does not exist.
    ServiceDeploymentNotFound,
    /// The client token was reused with different parameters, or the resource already exists.
    Conflict,
    /// A quota was exceeded.
    LimitExceeded,
    /// A resource of another type does not exist.
    ResourceNotFound,
    /// The resource is in use.
    ResourceInUse,
    /// The target instance does not exist.
    TargetNotFound,
    /// The instance has the maximum number of attributes.
    AttributeLimitExceeded,
    /// The agent is up to date.
    NoUpdateAvailable,
    /// An update of the agent is already in progress.
    UpdateInProgress,
    /// This installation does not support the feature.
    UnsupportedFeature,
    /// The container is unreachable.
    TargetNotConnected,
    /// The masters are temporarily unavailable. The call can be retried.
    Unavailable,
    /// A master's disk is nearly full, so new resources are rejected.
    StorageFull,
    /// The call timed out and its outcome is unknown.
    Timeout,
    /// An internal error occurred on this master.
    Server,
}

/// The error of a rejected or failed operation.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{message}")]
pub struct OperationError {
    /// The ECS error type.
    pub kind: ErrorKind,
    /// ECS's own message where it is known. Includes a remedy if that is not obvious.
    pub message: String,
    /// The ARNs reported in a `ConflictException`.
    pub resource_ids: Vec<String>,
    /// The underlying state machine rejection, for surfaces with more specific errors than ECS.
    pub rejection: Option<Rejection>,
}

impl OperationError {
    /// Creates an error with the given kind and message.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into(), resource_ids: Vec::new(), rejection: None }
    }

    /// Creates an `InvalidParameterException`.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::InvalidParameter, message)
    }

    /// Creates a `ClientException`.
    pub fn client(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Client, message)
    }
}

impl From<Invalid> for OperationError {
    fn from(invalid: Invalid) -> Self {
        match invalid {
            Invalid::Parameter(message) => Self::invalid(message),
            Invalid::Client(message) => Self::client(message),
        }
    }
}

impl From<Rejection> for OperationError {
    fn from(rejection: Rejection) -> Self {
        let message = rejection.to_string();
        let kind = match &rejection {
            Rejection::Invalid(invalid) => return invalid.clone().into(),
            Rejection::ClusterNotFound(_) | Rejection::ClusterInactive(_) => ErrorKind::ClusterNotFound,
            Rejection::ClusterContainsInstances(_) => ErrorKind::ClusterContainsContainerInstances,
            Rejection::ClusterContainsServices(_) => ErrorKind::ClusterContainsServices,
            Rejection::ClusterContainsTasks(_) => ErrorKind::ClusterContainsTasks,
            Rejection::ServiceNotFound(_) => ErrorKind::ServiceNotFound,
            Rejection::ServiceNotActive(_) => ErrorKind::ServiceNotActive,
            Rejection::TokenConflict(_) | Rejection::VersionConflict(_) => ErrorKind::Conflict,
            Rejection::TooManyTaskSets(_) => ErrorKind::LimitExceeded,
            Rejection::InstanceNotFound(_)
            | Rejection::TaskNotFound(_)
            | Rejection::ServiceExists(_)
            | Rejection::ServiceScaledAboveZero(_)
            | Rejection::InstanceHasTasks(_)
            | Rejection::InstanceInOtherCluster(..) => ErrorKind::InvalidParameter,
            Rejection::TaskDefinitionNotFound(_)
            | Rejection::TaskDefinitionInactive(_)
            | Rejection::InstanceNotActive(_)
            | Rejection::InstanceDisconnected(_)
            | Rejection::InsufficientResources { .. }
            | Rejection::PortInUse { .. }
            | Rejection::AttributeMissing { .. }
            | Rejection::NotDistinct(_)
            | Rejection::TaskExists(_)
            | Rejection::DeploymentNotFound(..)
            | Rejection::DeploymentHasTasks(..)
            | Rejection::ServiceHasTasks(_)
            | Rejection::ServiceChanged(_)
            | Rejection::Network(_)
            | Rejection::FeatureLevelTooLow(_) => ErrorKind::Client,
            Rejection::Capacity(rejection) => capacity_error_kind(rejection),
            Rejection::Store(rejection) => store_error_kind(rejection),
        };
        Self { rejection: Some(rejection), ..Self::new(kind, message) }
    }
}

fn capacity_error_kind(rejection: &CapacityRejection) -> ErrorKind {
    match rejection {
        CapacityRejection::TooManyAttributes(_) => ErrorKind::AttributeLimitExceeded,
        CapacityRejection::ProviderInUse(_) => ErrorKind::ResourceInUse,
        CapacityRejection::TaskNotWaiting(_)
        | CapacityRejection::ProviderNotFound(_)
        | CapacityRejection::ProviderExists(_)
        | CapacityRejection::GroupInUse(_)
        | CapacityRejection::ProviderAssociated(..)
        | CapacityRejection::InsufficientDevices(..)
        | CapacityRejection::InstanceNotIdle(_) => ErrorKind::Client,
    }
}

fn store_error_kind(rejection: &StoreRejection) -> ErrorKind {
    match rejection {
        // Nothing was changed, and SDKs retry throttling errors with backoff.
        StoreRejection::Conflict => ErrorKind::Throttled,
        StoreRejection::Duplicate { .. } => ErrorKind::Conflict,
        StoreRejection::MissingReference(_) => ErrorKind::ResourceNotFound,
        StoreRejection::InUse { .. } => ErrorKind::ResourceInUse,
        StoreRejection::QuotaExceeded { .. } | StoreRejection::Full => ErrorKind::LimitExceeded,
        StoreRejection::Invalid(_) => ErrorKind::InvalidParameter,
    }
}

impl From<ProposeError> for OperationError {
    fn from(error: ProposeError) -> Self {
        let kind = match &error {
            ProposeError::NoLeader | ProposeError::Overloaded(_) => ErrorKind::Unavailable,
            ProposeError::DiskFull(_) => ErrorKind::StorageFull,
            ProposeError::OutcomeUnknown => ErrorKind::Timeout,
            ProposeError::TooLarge { .. } => ErrorKind::InvalidParameter,
            ProposeError::FeatureLevel { .. } => ErrorKind::UnsupportedFeature,
            ProposeError::Stopped(_) => ErrorKind::Server,
        };
        Self::new(kind, error.to_string())
    }
}

impl From<NotConnected> for OperationError {
    fn from(error: NotConnected) -> Self {
        Self::new(ErrorKind::TargetNotConnected, error.to_string())
    }
}

impl From<ArchiveError> for OperationError {
    fn from(error: ArchiveError) -> Self {
        Self::new(ErrorKind::Unavailable, error.to_string())
    }
}

impl From<ReadError> for OperationError {
    fn from(error: ReadError) -> Self {
        let kind = match &error {
            ReadError::NoLeader => ErrorKind::Unavailable,
            ReadError::Behind => ErrorKind::Timeout,
            ReadError::Stopped(_) => ErrorKind::Server,
        };
        Self::new(kind, error.to_string())
    }
}

impl From<MembershipError> for OperationError {
    fn from(error: MembershipError) -> Self {
        let kind = match &error {
            MembershipError::NoLeader => ErrorKind::Unavailable,
            MembershipError::Rejected(_) => ErrorKind::InvalidParameter,
            MembershipError::Halted(_) => ErrorKind::Server,
        };
        Self::new(kind, error.to_string())
    }
}

impl From<BackupError> for OperationError {
    fn from(error: BackupError) -> Self {
        let kind = match &error {
            BackupError::Store { .. } | BackupError::NotReady(_) => ErrorKind::Unavailable,
            BackupError::Source(_) => ErrorKind::Client,
            BackupError::WrongSecret
            | BackupError::Incomplete { .. }
            | BackupError::Damaged(_)
            | BackupError::DroppedFormat(_) => ErrorKind::Server,
        };
        Self::new(kind, error.to_string())
    }
}

impl From<DrillError> for OperationError {
    fn from(error: DrillError) -> Self {
        Self::client(error.to_string())
    }
}
