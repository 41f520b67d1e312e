//! The single mapping from operation errors to ECS's error types.

use std::ops::Deref;

use barque_aws_protocol::{Code, Error};
use barque_operations::{ErrorKind as Kind, OperationError};
use serde_json::json;

use super::shapes::ErrorKind;

/// A protocol error. The wrapper lets this crate define conversions from the errors of other crates.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ApiError(pub(crate) Error);

impl ApiError {
    pub(crate) fn new(code: Code, message: impl Into<String>) -> Self {
        Self(Error::new(code, message))
    }
}

impl From<Error> for ApiError {
    fn from(error: Error) -> Self {
        Self(error)
    }
}

impl Deref for ApiError {
    type Target = Error;

    fn deref(&self) -> &Error {
        &self.0
    }
}

/// Creates an error of a type that the service model declares.
pub(super) fn declared_error(kind: ErrorKind, message: impl Into<String>) -> ApiError {
    ApiError::new(code(kind), message)
}

pub(super) fn code(kind: ErrorKind) -> Code {
    Code::Declared { name: kind.name(), status: if kind.is_fault() { 500 } else { 400 } }
}

impl From<OperationError> for ApiError {
    fn from(error: OperationError) -> Self {
        let kind = match error.kind {
            // No operation declares these two errors, but every client recognizes them.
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
            // Clients retry `ServerException` automatically. `RunTask` and `CreateService` use a client token
            // to make that safe.
            Kind::Unavailable | Kind::StorageFull | Kind::Timeout | Kind::Server => ErrorKind::Server,
        };
        let api_error = declared_error(kind, error.message);
        if error.resource_ids.is_empty() {
            api_error
        } else {
            Self(api_error.0.with("resourceIds", json!(error.resource_ids)))
        }
    }
}

impl From<barque_model::Invalid> for ApiError {
    fn from(invalid: barque_model::Invalid) -> Self {
        OperationError::from(invalid).into()
    }
}
