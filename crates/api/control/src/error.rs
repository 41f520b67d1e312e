//! The single mapping from errors to gRPC statuses.

use barque_model_codec::DecodeError;
use barque_operations::{ErrorKind, OperationError};
use barque_state::{CapacityRejection, Rejection};
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Status};

/// Status metadata key for the ECS error type, such as `ClusterNotFoundException`.
pub const ERROR_KEY: &str = "barque-error";

/// Response metadata key for the log index up to which the response is current.
pub const INDEX_KEY: &str = "barque-index";

/// Status metadata key for the current version of a resource, after a conditional write has failed.
pub const VERSION_KEY: &str = "barque-version";

/// Converts an error to a status, with the ECS error type in its metadata.
pub(crate) fn status(error: OperationError) -> Status {
    let (mut code, error_type) = code_and_error_type(error.kind);
    if let Some(specific) = error.rejection.as_ref().and_then(specific_code) {
        code = specific;
    }
    let mut metadata = MetadataMap::new();
    metadata.insert(ERROR_KEY, MetadataValue::from_static(error_type));
    if let Some(Rejection::VersionConflict(current)) = error.rejection {
        metadata.insert(VERSION_KEY, current.into());
    }
    Status::with_metadata(code, error.message, metadata)
}

/// Converts the error of an AWS operation to a status, with its error code in the metadata.
pub(crate) fn service_status(error: barque_service_kit::Error) -> Status {
    let name = error.code.json_name();
    let has = |words: &[&str]| words.iter().any(|word| name.contains(word));
    let code = match error.code.json_status().as_u16() {
        503 => Code::Unavailable,
        500.. => Code::Internal,
        _ if has(&["AccessDenied"]) => Code::PermissionDenied,
        _ if has(&["NotFound", "NoSuch", "DoesNotExist"]) => Code::NotFound,
        _ if has(&["Exists"]) => Code::AlreadyExists,
        _ if has(&["Throttling", "LimitExceeded"]) => Code::ResourceExhausted,
        _ if has(&["UnknownOperation"]) => Code::Unimplemented,
        _ if has(&["Validation", "InvalidParameter", "InvalidInput", "Malformed", "Serialization"]) => {
            Code::InvalidArgument
        }
        _ => Code::FailedPrecondition,
    };
    let mut metadata = MetadataMap::new();
    metadata.insert(ERROR_KEY, MetadataValue::from_static(name));
    Status::with_metadata(code, error.message, metadata)
}

/// Returns the status for a request that cannot be decoded.
pub(crate) fn malformed(error: DecodeError) -> Status {
    status(OperationError::invalid(error.to_string()))
}

const fn code_and_error_type(kind: ErrorKind) -> (Code, &'static str) {
    match kind {
        ErrorKind::AccessDenied => (Code::PermissionDenied, "AccessDeniedException"),
        ErrorKind::Throttled => (Code::ResourceExhausted, "ThrottlingException"),
        ErrorKind::InvalidParameter => (Code::InvalidArgument, "InvalidParameterException"),
        ErrorKind::Client => (Code::FailedPrecondition, "ClientException"),
        ErrorKind::ClusterNotFound => (Code::NotFound, "ClusterNotFoundException"),
        ErrorKind::ClusterContainsContainerInstances => {
            (Code::FailedPrecondition, "ClusterContainsContainerInstancesException")
        }
        ErrorKind::ClusterContainsServices => (Code::FailedPrecondition, "ClusterContainsServicesException"),
        ErrorKind::ClusterContainsTasks => (Code::FailedPrecondition, "ClusterContainsTasksException"),
        ErrorKind::ServiceNotFound => (Code::NotFound, "ServiceNotFoundException"),
        ErrorKind::ServiceNotActive => (Code::FailedPrecondition, "ServiceNotActiveException"),
        ErrorKind::ServiceDeploymentNotFound => (Code::NotFound, "ServiceDeploymentNotFoundException"),
        ErrorKind::TaskSetNotFound => (Code::NotFound, "TaskSetNotFoundException"),
        ErrorKind::Conflict => (Code::AlreadyExists, "ConflictException"),
        ErrorKind::LimitExceeded => (Code::ResourceExhausted, "LimitExceededException"),
        ErrorKind::ResourceNotFound => (Code::NotFound, "ResourceNotFoundException"),
        ErrorKind::ResourceInUse => (Code::FailedPrecondition, "ResourceInUseException"),
        ErrorKind::TargetNotFound => (Code::NotFound, "TargetNotFoundException"),
        ErrorKind::AttributeLimitExceeded => (Code::ResourceExhausted, "AttributeLimitExceededException"),
        ErrorKind::NoUpdateAvailable => (Code::FailedPrecondition, "NoUpdateAvailableException"),
        ErrorKind::UpdateInProgress => (Code::FailedPrecondition, "UpdateInProgressException"),
        ErrorKind::UnsupportedFeature => (Code::Unimplemented, "UnsupportedFeatureException"),
        ErrorKind::TargetNotConnected => (Code::Unavailable, "TargetNotConnectedException"),
        ErrorKind::Unavailable => (Code::Unavailable, "ServerException"),
        ErrorKind::StorageFull => (Code::ResourceExhausted, "ServerException"),
        ErrorKind::Timeout => (Code::DeadlineExceeded, "ServerException"),
        ErrorKind::Server => (Code::Internal, "ServerException"),
    }
}

/// Returns a more specific code where ECS uses one error type for cases that gRPC distinguishes.
fn specific_code(rejection: &Rejection) -> Option<Code> {
    match rejection {
        Rejection::InstanceNotFound(_)
        | Rejection::TaskNotFound(_)
        | Rejection::TaskDefinitionNotFound(_)
        | Rejection::DeploymentNotFound(..) => Some(Code::NotFound),
        Rejection::Capacity(CapacityRejection::ProviderNotFound(_)) => Some(Code::NotFound),
        Rejection::Capacity(CapacityRejection::ProviderExists(_)) => Some(Code::AlreadyExists),
        Rejection::ServiceExists(_) | Rejection::TaskExists(_) => Some(Code::AlreadyExists),
        Rejection::VersionConflict(_) => Some(Code::Aborted),
        Rejection::InstanceHasTasks(_)
        | Rejection::InstanceInOtherCluster(..)
        | Rejection::ServiceScaledAboveZero(_) => Some(Code::FailedPrecondition),
        Rejection::Invalid(_)
        | Rejection::ClusterNotFound(_)
        | Rejection::ClusterInactive(_)
        | Rejection::ClusterContainsInstances(_)
        | Rejection::ClusterContainsServices(_)
        | Rejection::ClusterContainsTasks(_)
        | Rejection::TaskDefinitionInactive(_)
        | Rejection::InstanceNotActive(_)
        | Rejection::InstanceDisconnected(_)
        | Rejection::InsufficientResources { .. }
        | Rejection::PortInUse { .. }
        | Rejection::AttributeMissing { .. }
        | Rejection::NotDistinct(_)
        | Rejection::ServiceNotFound(_)
        | Rejection::ServiceNotActive(_)
        | Rejection::DeploymentHasTasks(..)
        | Rejection::ServiceHasTasks(_)
        | Rejection::ServiceChanged(_)
        | Rejection::TooManyTaskSets(_)
        | Rejection::TokenConflict(_)
        | Rejection::FeatureLevelTooLow(_)
        | Rejection::Network(_)
        | Rejection::Store(_)
        | Rejection::Capacity(_) => None,
    }
}
