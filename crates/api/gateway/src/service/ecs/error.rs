//! How operations fail, in ECS's error types. The only place where this is decided.

use barque_operations::{ErrorKind as Kind, OperationError};
use serde_json::json;

use super::shapes::ErrorKind;
use crate::error::{ApiError, Code};

/// A refusal of one of the declared kinds.
pub(super) fn refuse(kind: ErrorKind, message: impl Into<String>) -> ApiError {
    ApiError::new(Code::Declared { name: kind.name(), fault: kind.is_fault() }, message)
}

impl From<OperationError> for ApiError {
    fn from(error: OperationError) -> Self {
        let kind = match error.kind {
            // No operation declares these two, and every client knows them.
            Kind::AccessDenied => return Self::new(Code::AccessDenied, error.message),
            Kind::Throttled => return Self::new(Code::Throttled, error.message),
            Kind::InvalidParameter => ErrorKind::InvalidParameter,
            Kind::Client => ErrorKind::Client,
            Kind::ClusterNotFound => ErrorKind::ClusterNotFound,
            Kind::ClusterContainsContainerInstances => ErrorKind::ClusterContainsContainerInstances,
            Kind::ClusterContainsServices => ErrorKind::ClusterContainsServices,
            Kind::ClusterContainsTasks => ErrorKind::ClusterContainsTasks,
            Kind::ServiceNotFound => ErrorKind::ServiceNotFound,
            Kind::ServiceNotActive => ErrorKind::ServiceNotActive,
            Kind::TaskSetNotFound => ErrorKind::TaskSetNotFound,
            Kind::ServiceDeploymentNotFound => ErrorKind::ServiceDeploymentNotFound,
            Kind::Conflict => ErrorKind::Conflict,
            Kind::LimitExceeded => ErrorKind::LimitExceeded,
            Kind::ResourceNotFound => ErrorKind::ResourceNotFound,
            Kind::ResourceInUse => ErrorKind::ResourceInUse,
            Kind::TargetNotFound => ErrorKind::TargetNotFound,
            Kind::AttributeLimitExceeded => ErrorKind::AttributeLimitExceeded,
            Kind::NoUpdateAvailable => ErrorKind::NoUpdateAvailable,
            Kind::UpdateInProgress => ErrorKind::UpdateInProgress,
            Kind::UnsupportedFeature => ErrorKind::UnsupportedFeature,
            Kind::TargetNotConnected => ErrorKind::TargetNotConnected,
            // Clients repeat a ServerException by themselves; RunTask and CreateService carry a token for that.
            Kind::Unavailable | Kind::StorageFull | Kind::Timeout | Kind::Server => ErrorKind::Server,
        };
        let refused = refuse(kind, error.message);
        if error.resource_ids.is_empty() {
            refused
        } else {
            refused.with("resourceIds", json!(error.resource_ids))
        }
    }
}

impl From<barque_model::Invalid> for ApiError {
    fn from(invalid: barque_model::Invalid) -> Self {
        OperationError::from(invalid).into()
    }
}
