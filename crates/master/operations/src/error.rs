//! The errors of all operations, in ECS's terms. The one place where refusals become ECS's error types.

use barque_model::Invalid;
use barque_replica::{ArchiveError, ProposeError, ReadError};
use barque_state::{AccessRejection, CapacityRejection, Rejection};
use barque_streams::NotConnected;
use thiserror::Error;

/// ECS's error types, without `Exception`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ErrorKind {
    /// The policies of the caller do not allow it.
    AccessDenied,
    /// He calls too often.
    Throttled,
    /// A parameter is not acceptable.
    InvalidParameter,
    /// The action or the resource does not allow it.
    Client,
    /// No such cluster.
    ClusterNotFound,
    /// The cluster has instances.
    ClusterContainsContainerInstances,
    /// The cluster has services.
    ClusterContainsServices,
    /// The cluster has tasks.
    ClusterContainsTasks,
    /// No such service.
    ServiceNotFound,
    /// The service is not ACTIVE.
    ServiceNotActive,
    /// No such task set of a service.
    TaskSetNotFound,
    /// No such deployment of a service.
    ServiceDeploymentNotFound,
    /// The same token came with other parameters.
    Conflict,
    /// A limit is reached.
    LimitExceeded,
    /// Something else that does not exist.
    ResourceNotFound,
    /// The resource is in use.
    ResourceInUse,
    /// The instance that something is about does not exist.
    TargetNotFound,
    /// The instance has as many attributes as it may.
    AttributeLimitExceeded,
    /// The agent is as new as it can be.
    NoUpdateAvailable,
    /// The agent is being updated already.
    UpdateInProgress,
    /// Not an ability of this installation.
    UnsupportedFeature,
    /// The container cannot be reached.
    TargetNotConnected,
    /// The masters cannot answer now. Try again.
    Unavailable,
    /// A master's disk is nearly full: nothing new is taken.
    StorageFull,
    /// Nobody answered in time; the outcome is unknown.
    Timeout,
    /// This master is broken.
    Server,
}

/// An operation was refused or could not be carried out.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{message}")]
pub struct OperationError {
    /// What kind.
    pub kind: ErrorKind,
    /// In ECS's words where they are known; says what to do where that is not obvious.
    pub message: String,
    /// ARNs that a `ConflictException` names.
    pub resource_ids: Vec<String>,
    /// The state's refusal behind it, for surfaces with finer words than ECS's.
    pub rejection: Option<Rejection>,
}

impl OperationError {
    /// An error of this kind with its message.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into(), resource_ids: Vec::new(), rejection: None }
    }

    /// `InvalidParameterException`.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::InvalidParameter, message)
    }

    /// `ClientException`.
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
            Rejection::TokenConflict(_) => ErrorKind::Conflict,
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
            | Rejection::NoRoom { .. }
            | Rejection::PortTaken { .. }
            | Rejection::AttributeMissing { .. }
            | Rejection::NotDistinct(_)
            | Rejection::TaskExists(_)
            | Rejection::DeploymentNotFound(..)
            | Rejection::DeploymentHasTasks(..)
            | Rejection::ServiceHasTasks(_)
            | Rejection::ServiceChanged(_)
            | Rejection::Network(_)
            | Rejection::FeatureLevelTooLow(_) => ErrorKind::Client,
            Rejection::Capacity(rejection) => kind_of(rejection),
            Rejection::Access(rejection) => kind_of_access(rejection),
        };
        Self { rejection: Some(rejection), ..Self::new(kind, message) }
    }
}

fn kind_of(rejection: &CapacityRejection) -> ErrorKind {
    match rejection {
        CapacityRejection::TooManyAttributes(_) => ErrorKind::AttributeLimitExceeded,
        CapacityRejection::ProviderInUse(_) => ErrorKind::ResourceInUse,
        CapacityRejection::TaskNotWaiting(_)
        | CapacityRejection::ProviderNotFound(_)
        | CapacityRejection::ProviderExists(_)
        | CapacityRejection::GroupTaken(_)
        | CapacityRejection::ProviderAssociated(..)
        | CapacityRejection::NoDevice(..)
        | CapacityRejection::InstanceNotIdle(_) => ErrorKind::Client,
    }
}

fn kind_of_access(rejection: &AccessRejection) -> ErrorKind {
    match rejection {
        AccessRejection::UserNotFound(_)
        | AccessRejection::KeyNotFound(_)
        | AccessRejection::PolicyNotFound(_) => ErrorKind::ResourceNotFound,
        AccessRejection::UserExists(_) => ErrorKind::Conflict,
        AccessRejection::TooManyKeys(_) | AccessRejection::TooManyPolicies(_) => ErrorKind::LimitExceeded,
        AccessRejection::PolicyInUse(..) => ErrorKind::ResourceInUse,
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
