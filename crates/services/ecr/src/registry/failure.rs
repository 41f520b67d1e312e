//! The error documents of the distribution protocol.

use axum::Json;
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use barque_service_kit::{Code, Error, StoreError, code};
use serde_json::json;
use std::io;

use crate::error::EcrError;
use crate::manifest::ManifestError;

/// A failed request. It wraps the kit's error, whose code becomes the outcome in the audit trail, and whose members
/// become response headers.
#[derive(Debug, Clone)]
pub(super) struct Failure(pub(super) Error);

impl Failure {
    pub(super) fn new(status: StatusCode, name: &'static str, message: impl Into<String>) -> Self {
        Self(Error::new(Code::Declared { name, status: status.as_u16() }, message))
    }

    pub(super) fn overloaded() -> Self {
        let message = "The registry has too many concurrent requests. Try again in a moment.";
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "UNAVAILABLE", message).with_header("retry-after", "5")
    }

    pub(super) fn with_header(self, name: &str, value: impl Into<String>) -> Self {
        Self(self.0.with(name, value.into().into()))
    }

    pub(super) fn is_denied(&self) -> bool {
        self.0.code == Code::AccessDenied
    }

    pub(super) fn status_and_code(&self) -> (StatusCode, &'static str) {
        let code = self.0.code;
        if code == Code::AccessDenied || code == code::LIMIT_EXCEEDED {
            (StatusCode::FORBIDDEN, "DENIED")
        } else if code == Code::Throttled {
            (StatusCode::TOO_MANY_REQUESTS, "TOOMANYREQUESTS")
        } else if code == code::UNSUPPORTED {
            (StatusCode::METHOD_NOT_ALLOWED, "UNSUPPORTED")
        } else if code == code::CONFLICT || code.is_fault() && !matches!(code, Code::Declared { .. }) {
            (StatusCode::SERVICE_UNAVAILABLE, "UNAVAILABLE")
        } else {
            (code.json_status(), code.json_name())
        }
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let (status, code) = self.status_and_code();
        let document = json!({"errors": [{"code": code, "message": self.0.message}]});
        let mut response = (status, Json(document)).into_response();
        response.headers_mut().extend(self.0.members.iter().filter_map(|(name, value)| {
            Some((HeaderName::try_from(name).ok()?, HeaderValue::try_from(value.as_str()?).ok()?))
        }));
        response
    }
}

impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Self {
        Self(error.into())
    }
}

impl From<ManifestError> for Failure {
    fn from(error: ManifestError) -> Self {
        EcrError::from(error).into()
    }
}

impl From<EcrError> for Failure {
    fn from(error: EcrError) -> Self {
        let (status, name) = match &error {
            EcrError::Store(error) => return error.clone().into(),
            EcrError::InvalidName => (400, "NAME_INVALID"),
            EcrError::InvalidTag | EcrError::ImmutableTag(_) => (400, "TAG_INVALID"),
            EcrError::InvalidDigest | EcrError::DigestMismatch { .. } => (400, "DIGEST_INVALID"),
            EcrError::InvalidManifest(ManifestError::TooLarge) => (413, "MANIFEST_INVALID"),
            EcrError::InvalidManifest(_) => (400, "MANIFEST_INVALID"),
            EcrError::RepositoryNotFound(_) => (404, "NAME_UNKNOWN"),
            EcrError::ImageNotFound(_) => (404, "MANIFEST_UNKNOWN"),
            EcrError::BlobNotFound(_) => (404, "BLOB_UNKNOWN"),
            EcrError::UploadNotFound => (404, "BLOB_UPLOAD_UNKNOWN"),
            EcrError::InvalidOffset { .. } => (416, "BLOB_UPLOAD_INVALID"),
            EcrError::MissingBlob(_) | EcrError::MissingChild(_) => (400, "MANIFEST_BLOB_UNKNOWN"),
            EcrError::ReferencedByIndex(_) => (405, "UNSUPPORTED"),
            EcrError::LimitExceeded { .. } => (403, "DENIED"),
            EcrError::Interrupted(_) => (400, "BLOB_UPLOAD_INVALID"),
            // Clients would send the whole layer again after a server error.
            EcrError::BlobStore(cause) if is_storage_full(cause) => (403, "DENIED"),
            EcrError::BlobStore(_) => (503, "UNAVAILABLE"),
        };
        let failure = Self(Error::new(Code::Declared { name, status }, error.to_string()));
        let EcrError::InvalidOffset { size_bytes } = error else { return failure };
        failure.with_header("range", super::uploads::received_range(size_bytes))
    }
}

fn is_storage_full(error: &(dyn std::error::Error + 'static)) -> bool {
    let mut causes = std::iter::successors(Some(error), |error| error.source());
    causes.any(|cause| {
        cause.downcast_ref().is_some_and(|io: &io::Error| io.kind() == io::ErrorKind::StorageFull)
    })
}
