//! Calls the native API with an operator certificate that this host issues from the CA.

use barque_daemon::error::Error;
use barque_daemon::registration::call_any;
use barque_identity::{CertificateAuthority, Credentials, Identity, Security};
use barque_proto::control::v1::master_service_client::MasterServiceClient;
use barque_proto::control::v1::{GetStatusRequest, GetStatusResponse};
use std::time::Duration;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

/// Lifetime of the certificate. It is stored next to the CA key, so a short one would protect nothing.
const CERTIFICATE_LIFETIME: Duration = Duration::from_secs(10 * 365 * 24 * 60 * 60);
/// Timeout of a call on [`Admin::channel`]. A membership change takes up to a minute.
const CALL_TIMEOUT: Duration = Duration::from_secs(70);

/// The operator `root:NAME`, which has all permissions.
pub(super) struct Admin {
    pub(super) credentials: Credentials,
    pub(super) security: Security,
}

impl Admin {
    /// Issues the certificate for the master `name`.
    pub(super) fn new(ca: &CertificateAuthority, name: &str) -> Result<Self, Error> {
        // A user who can read the CA controls the installation, so no policy can lock this operator out.
        let identity = Identity::root(name).or_else(|_| Identity::root("master"))?;
        let credentials = ca.issue(&identity, &[], CERTIFICATE_LIFETIME)?;
        Ok(Self { security: Security::from_credentials(&credentials)?, credentials })
    }

    /// Returns the status from the first of `masters` that has a quorum.
    pub(super) async fn status(&self, masters: &[String]) -> Result<GetStatusResponse, Error> {
        let call =
            async |channel| MasterServiceClient::new(channel).get_status(GetStatusRequest::default()).await;
        call_any(masters, &self.security, call).await
    }

    /// Like [`Self::status`], but prefers the Raft cluster `cluster_id`. A master that was restored from a backup
    /// has the same CA, and may respond at a known address.
    pub(super) async fn status_preferring(
        &self,
        masters: &[String],
        cluster_id: Option<&str>,
    ) -> Result<GetStatusResponse, Error> {
        let first = self.status(masters).await?;
        let Some(cluster_id) = cluster_id.filter(|id| *id != first.cluster_id) else { return Ok(first) };
        let call = async |channel| {
            let response = MasterServiceClient::new(channel).get_status(GetStatusRequest::default()).await?;
            let is_own = response.get_ref().cluster_id == cluster_id;
            is_own.then_some(response).ok_or_else(|| Status::not_found("it belongs to another Raft cluster"))
        };
        Ok(call_any(masters, &self.security, call).await.unwrap_or(first))
    }

    /// Returns a channel to one master.
    pub(super) fn channel(&self, address: &str) -> Result<Channel, Error> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))?.timeout(CALL_TIMEOUT);
        Ok(self.security.connect_lazy(&endpoint))
    }
}
