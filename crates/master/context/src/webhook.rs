//! The webhooks of Kubernetes API servers, which EKS implements, and the verification of presigned URLs that they
//! need, which the gateway implements.

use crate::access::Requester;
use crate::{ErrorKind, MasterContext, OperationError};
use barque_model::Task;
use parking_lot::Mutex;
use std::sync::{Arc, OnceLock, Weak};

/// Answers the reviews of Kubernetes API servers.
#[async_trait::async_trait]
pub trait Reviewer: Send + Sync {
    /// Returns the JSON response to a `TokenReview`, a `SubjectAccessReview` or a request for a pod's credentials
    /// that `task` sent. The caller has performed a linearizable read.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` unless `task` is an API server or, for credentials, a node. Returns
    /// `InvalidParameterException` for a malformed review.
    async fn review(
        &self,
        master: &MasterContext,
        task: &Task,
        review: &[u8],
    ) -> Result<Vec<u8>, OperationError>;

    /// Returns the JSON Web Key Set of the cluster whose OpenID Connect issuer is `https://ISSUER`, if there is one.
    ///
    /// # Errors
    ///
    /// Returns an error if the cluster's keys cannot be read.
    async fn issuer_keys(
        &self,
        master: &MasterContext,
        issuer: &str,
    ) -> Result<Option<Vec<u8>>, OperationError>;
}

/// Verifies presigned STS requests without executing them.
#[async_trait::async_trait]
pub trait PresignedUrlVerifier: Send + Sync {
    /// Returns who signed a GET request of `url` with the header `name: value`. The signature is valid for 15
    /// minutes, whatever `X-Amz-Expires` says.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` with the cause if the signature is invalid or does not cover the header.
    async fn verify(&self, url: &str, name: &'static str, value: &str) -> Result<Requester, OperationError>;
}

#[derive(Default)]
pub(crate) struct Implementations {
    reviewer: OnceLock<Arc<dyn Reviewer>>,
    /// The reference is weak because the verifier holds the context.
    verifier: Mutex<Option<Weak<dyn PresignedUrlVerifier>>>,
}

fn unsupported() -> OperationError {
    OperationError::new(
        ErrorKind::UnsupportedFeature,
        "This master does not serve Kubernetes webhooks or verify tokens.",
    )
}

impl MasterContext {
    /// Sets the reviewer, unless this master has one.
    #[must_use]
    pub fn with_reviewer(self, reviewer: Arc<dyn Reviewer>) -> Self {
        self.webhooks.reviewer.get_or_init(|| reviewer);
        self
    }

    /// Sets the verifier of presigned URLs, which is used for as long as it exists.
    pub fn set_presigned_url_verifier(&self, verifier: Weak<dyn PresignedUrlVerifier>) {
        *self.webhooks.verifier.lock() = Some(verifier);
    }

    /// Returns the reviewer.
    ///
    /// # Errors
    ///
    /// Returns an error if this master has none.
    pub fn reviewer(&self) -> Result<Arc<dyn Reviewer>, OperationError> {
        self.webhooks.reviewer.get().cloned().ok_or_else(unsupported)
    }

    pub(crate) fn presigned_url_verifier(&self) -> Result<Arc<dyn PresignedUrlVerifier>, OperationError> {
        self.webhooks.verifier.lock().as_ref().and_then(Weak::upgrade).ok_or_else(unsupported)
    }
}
