//! Verifies presigned STS requests that are used as bearer tokens, and are never executed.

use std::sync::Arc;

use async_trait::async_trait;
use barque_aws_protocol::Error;
use barque_context::access::Requester;
use barque_context::webhook::PresignedUrlVerifier;
use barque_context::{ErrorKind, OperationError};
use bytes::Bytes;
use http::Request;

use crate::clock::Clock;
use crate::credentials::Credentials;
use crate::query_string::parameter;
use crate::sigv4;

pub(crate) struct Verifier {
    pub(crate) credentials: Arc<dyn Credentials>,
    pub(crate) region: String,
    pub(crate) clock: Clock,
}

#[async_trait]
impl PresignedUrlVerifier for Verifier {
    async fn verify(&self, url: &str, name: &'static str, value: &str) -> Result<Requester, OperationError> {
        let request = Request::get(url).header(name, value).body(());
        let (parts, ()) =
            request.map_err(|error| denied(format!("The URL is invalid: {error}.")))?.into_parts();
        let scope = sigv4::scope(&parts).map_err(to_operation_error)?;
        let scope = scope.filter(|scope| scope.service == "sts");
        let scope = scope.ok_or_else(|| denied("The URL is not signed for STS.".to_owned()))?;
        let signed = parameter(&parts, "X-Amz-SignedHeaders").unwrap_or_default();
        if !signed.split(';').any(|header| header == name) {
            return Err(denied(format!("The signature does not cover the header {name}.")));
        }
        let body = Bytes::new();
        let now = (self.clock)();
        let verified =
            sigv4::verify_signature(&parts, &body, &scope, &self.region, &self.credentials, now).await;
        Ok(verified.map_err(to_operation_error)?.0.requester())
    }
}

fn denied(message: String) -> OperationError {
    OperationError::new(ErrorKind::AccessDenied, message)
}

fn to_operation_error(error: Error) -> OperationError {
    let kind = if error.code.is_fault() { ErrorKind::Server } else { ErrorKind::AccessDenied };
    OperationError::new(kind, error.message)
}
