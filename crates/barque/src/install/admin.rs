//! Calls the native API with an operator certificate that this host issues from the CA.

use crate::error::Error;
use crate::registration::call_any;
use barque_identity::{CertificateAuthority, Credentials, Identity, Role, Security};
use barque_proto::control::v1::masters_client::MastersClient;
use barque_proto::control::v1::{GetStatusRequest, GetStatusResponse};
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};

/// Lifetime of the certificate. It is stored next to the CA key, so a short one would protect nothing.
const CERTIFICATE_LIFETIME: Duration = Duration::from_secs(10 * 365 * 24 * 60 * 60);
/// Timeout of a call on [`Admin::channel`]. A membership change takes up to a minute.
const CALL_TIMEOUT: Duration = Duration::from_secs(70);

/// The operator `root@NAME`, which has all permissions.
pub(super) struct Admin {
    pub(super) credentials: Credentials,
    pub(super) security: Security,
}

impl Admin {
    /// Issues the certificate for the master `name`.
    pub(super) fn new(ca: &CertificateAuthority, name: &str) -> Result<Self, Error> {
        let identity = Identity::new(Role::Operator, &format!("root@{name}"));
        // The prefix can make a long name invalid.
        let identity = identity.or_else(|_| Identity::new(Role::Operator, "root@master"))?;
        let credentials = ca.issue(&identity, &[], CERTIFICATE_LIFETIME)?;
        Ok(Self { security: Security::from_credentials(&credentials)?, credentials })
    }

    /// Returns the status from the first of `masters` that has a quorum.
    pub(super) async fn status(&self, masters: &[String]) -> Result<GetStatusResponse, Error> {
        let call = async |channel| MastersClient::new(channel).get_status(GetStatusRequest::default()).await;
        call_any(masters, &self.security, call).await
    }

    /// Returns a channel to one master.
    pub(super) fn channel(&self, address: &str) -> Result<Channel, Error> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))?.timeout(CALL_TIMEOUT);
        Ok(self.security.connect_lazy(&endpoint))
    }
}
